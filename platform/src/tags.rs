//! Changes the tags of this node.

use heapless::String;
use midge::config::tag;
use midge::limits::TAGS_BYTES;

use crate::http::TextBuffer;
use crate::text::{cut, parts};

/// The error if [`add_keep_tag`] fails for a node with `--keep-vote`.
pub(crate) const NO_ROOM_FOR_KEEP_TAG: &str =
    "--keep-vote: shorten the tags, because this option needs 14 of their 512 bytes";

/// The tag that a node with these `tags` still needs, so that other members find it at a new address; `None` if it needs
/// none. The tag `voter` may have another value, which has to stay. The section "Voters that move" of `docs/council.md`
/// has the rules.
fn missing_keep_tag(tags: &str) -> Option<&'static str> {
    match (tag(tags, "voter"), tag(tags, "keep-vote")) {
        (None, _) => Some("voter=keep"),
        (Some("keep"), _) | (_, Some("yes")) => None,
        (Some(_), _) => Some("keep-vote=yes"),
    }
}

/// Adds [the tag of a node that keeps its vote](missing_keep_tag). Returns `false` if there is no room for it.
#[must_use]
#[inline(never)]
pub(crate) fn add_keep_tag(tags: &mut String<TAGS_BYTES>) -> bool {
    let Some(missing) = missing_keep_tag(tags) else { return true };
    let mut space = [0; TAGS_BYTES];
    let changed = change(tags, missing, false, &mut space);
    changed.and_then(|changed| changed.try_into().ok()).map(|changed| *tags = changed).is_some()
}

/// Sets or removes `tag` in the list `present`. If the node `keeps_vote`, the new list has [a tag that says
/// so](missing_keep_tag). Returns the new list, or `None` if it is too long.
pub(crate) fn changed_tags<'s>(
    present: &str,
    tag: &str,
    is_removed: bool,
    keeps_vote: bool,
    space: &'s mut [[u8; TAGS_BYTES]; 2],
) -> Option<&'s str> {
    let [first, second] = space;
    let tags = change(present, tag, is_removed, first)?;
    match missing_keep_tag(tags).filter(|_| keeps_vote) {
        Some(missing) => change(tags, missing, false, second),
        None => Some(tags),
    }
}

/// A tag that is set moves to the end of the list. Only the tag `voter` moves to the start: earlier releases read only
/// the first 128 bytes of the list, and must not miss `voter=never`.
fn change<'s>(
    present: &str,
    tag: &str,
    is_removed: bool,
    space: &'s mut [u8; TAGS_BYTES],
) -> Option<&'s str> {
    let key = if is_removed { tag } else { cut(tag, b'=').map_or(tag, |(key, _)| key) };
    let is_first = !is_removed && key == "voter";
    let mut tags = TextBuffer::new(space);
    if is_first {
        append(&mut tags, tag);
    }
    for pair in parts(present, b',') {
        if !pair.is_empty() && cut(pair, b'=').is_none_or(|(other, _)| other != key) {
            append(&mut tags, pair);
        }
    }
    if !is_removed && !is_first {
        append(&mut tags, tag);
    }
    let (len, is_overfull) = (tags.written().len(), tags.is_overfull());
    core::str::from_utf8(&space[..len]).ok().filter(|_| !is_overfull)
}

fn append(tags: &mut TextBuffer<'_>, tag: &str) {
    tags.push(if tags.is_empty() { b"" } else { b"," });
    tags.push(tag.as_bytes());
}
