//! Changes the tags of this node.

use heapless::String;
use midge::config::{has_keep_tag, tag};
use midge::limits::TAGS_BYTES;

use crate::text::{cut, parts};

/// The error if [`add_keep_tag`] fails for a node with `--keep-vote`.
pub(crate) const NO_ROOM_FOR_KEEP_TAG: &str =
    "--keep-vote: shorten the tags, because this option needs 14 of their 512 bytes";

/// Adds [the tag](has_keep_tag) by which other members find this node at a new address. The tag `voter` may have another
/// value, which has to stay. Returns `false` if there is no room. The section "Voters that move" of `docs/council.md` has
/// the rules.
#[must_use]
#[inline(never)]
pub(crate) fn add_keep_tag(tags: &mut String<TAGS_BYTES>) -> bool {
    let missing = match tag(tags, "voter") {
        None => "voter=keep",
        Some(_) if has_keep_tag(tags) => return true,
        Some(_) => "keep-vote=yes",
    };
    change(tags, missing, false).map(|changed| *tags = changed).is_some()
}

/// Sets or removes `tag` in the list `present`. If the node `keeps_vote`, the new list has [a tag that says
/// so](add_keep_tag). Returns the new list, or `None` if it is too long.
pub(crate) fn changed_tags(
    present: &str,
    tag: &str,
    is_removed: bool,
    keeps_vote: bool,
) -> Option<String<TAGS_BYTES>> {
    let mut tags = change(present, tag, is_removed)?;
    (!keeps_vote || add_keep_tag(&mut tags)).then_some(tags)
}

/// A tag that is set moves to the end of the list. Only the tag `voter` moves to the start: a member whose table is
/// short of room drops the last tags, and must not miss `voter=never`.
fn change(present: &str, tag: &str, is_removed: bool) -> Option<String<TAGS_BYTES>> {
    let key = if is_removed { tag } else { cut(tag, b'=').map_or(tag, |(key, _)| key) };
    let is_first = !is_removed && key == "voter";
    let mut tags = String::new();
    if is_first {
        append(&mut tags, tag)?;
    }
    for pair in parts(present, b',') {
        if !pair.is_empty() && cut(pair, b'=').is_none_or(|(other, _)| other != key) {
            append(&mut tags, pair)?;
        }
    }
    if !is_removed && !is_first {
        append(&mut tags, tag)?;
    }
    Some(tags)
}

/// Returns `None` if the tag does not fit.
fn append(tags: &mut String<TAGS_BYTES>, tag: &str) -> Option<()> {
    tags.push_str(if tags.is_empty() { "" } else { "," }).ok()?;
    tags.push_str(tag).ok()
}
