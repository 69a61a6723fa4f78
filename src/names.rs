//! The rules for tags, and for the names of clusters, nodes and locks.
//!
//! A node also checks the names and tags in received datagrams by these rules. Do not make a rule stricter: members
//! that run an earlier release may have names and tags that break the new rule, and this node would reject them. A new
//! rule for the node's own name or tags belongs in [`validate_name`](crate::config::validate_name) or
//! [`validate_tags`](crate::config::validate_tags): see `docs/architecture.md`.

use crate::limits::{CLUSTER_NAME_BYTES, LOCK_NAME_BYTES, LOCK_NOTE_BYTES, NAME_BYTES, TAGS_BYTES};

fn is_word(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(b))
}

/// Whether the text has control characters. Those from U+0080 to U+009F have two bytes in UTF-8: 0xC2, and a byte below
/// 0xA0.
fn has_control(text: &str) -> bool {
    let text = text.as_bytes();
    let one_byte = text.iter().any(u8::is_ascii_control);
    one_byte || text.windows(2).any(|pair| pair[0] == 0xC2 && pair[1] < 0xA0)
}

pub(crate) fn is_cluster(name: &str) -> bool {
    name.len() <= CLUSTER_NAME_BYTES && is_word(name.as_bytes())
}

/// Whether this is a valid name of a node.
pub(crate) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_BYTES && !has_control(name)
}

pub(crate) fn is_lock(name: &str) -> bool {
    !name.is_empty() && name.len() <= LOCK_NAME_BYTES && !has_control(name)
}

pub(crate) fn is_note(note: &str) -> bool {
    note.len() <= LOCK_NOTE_BYTES && !has_control(note)
}

/// The tags that [`next_tag`] has not returned yet. They are in two parts, because a datagram has the tags of a node in
/// two fields. A part without further tags is `None`.
type Parts<'t> = [Option<&'t str>; 2];

#[inline(never)]
fn next_tag<'t>(parts: &mut Parts<'t>) -> Option<&'t str> {
    let part = parts.iter_mut().find(|part| part.is_some())?;
    let text = part.take()?;
    let Some(end) = text.bytes().position(|byte| byte == b',') else { return Some(text) };
    *part = text.get(end + 1..);
    text.get(..end)
}

fn key_of(tag: &str) -> Option<&[u8]> {
    let tag = tag.as_bytes();
    tag.get(..tag.iter().position(|b| *b == b'=')?)
}

/// Returns the value of the tag with this key. `tags` must be valid.
pub fn tag<'t>(tags: &'t str, key: &str) -> Option<&'t str> {
    let mut rest = [Some(tags), None];
    let mut tags = core::iter::from_fn(|| next_tag(&mut rest));
    tags.find_map(|tag| tag.strip_prefix(key)?.strip_prefix("="))
}

/// Whether these tags are valid: at most [`TAGS_BYTES`] of `key=value`, separated by commas. A key has characters of
/// `[A-Za-z0-9._-]` and occurs once. A value has no control characters.
pub fn are_tags(tags: &str) -> bool {
    are_tags_in_parts([tags, ""])
}

/// The length of both parts, plus the comma between them if neither is empty.
pub(crate) fn len_of_parts([first, rest]: [&str; 2]) -> usize {
    first.len() + usize::from(!first.is_empty() && !rest.is_empty()) + rest.len()
}

#[inline(never)]
pub(crate) fn are_tags_in_parts(parts: [&str; 2]) -> bool {
    if len_of_parts(parts) > TAGS_BYTES || parts.into_iter().any(has_control) {
        return false;
    }
    let all: Parts<'_> = parts.map(|part| Some(part).filter(|part| !part.is_empty()));
    let (mut rest, mut count) = (all, 0);
    // The hashes of the earlier keys, modulo 64, as bits. If the bit for a new key is not set, the key differs from all
    // earlier ones.
    let mut hashes = 0_u64;
    while let Some(tag) = next_tag(&mut rest) {
        let Some(key) = key_of(tag).filter(|key| is_word(key)) else { return false };
        let hash = key.iter().fold(0_u8, |hash, byte| hash.wrapping_mul(31).wrapping_add(*byte));
        let mut before = all;
        if hashes & 1 << (hash % 64) != 0
            && (0..count).any(|_| next_tag(&mut before).and_then(key_of) == Some(key))
        {
            return false;
        }
        hashes |= 1 << (hash % 64);
        count += 1;
    }
    true
}

/// The names and tags in a member table share one store, which has this many bytes for each row of the table.
pub(crate) const TEXT_BYTES_A_ROW: usize = 108;

/// Whether a member table with this many rows has room for the node's own name and tags, even if all other members have
/// the longest names.
pub(crate) fn has_room_for_own_texts(rows: usize, name: &str, tags: &str) -> bool {
    name.len() + tags.len() <= NAME_BYTES + rows * (TEXT_BYTES_A_ROW - NAME_BYTES)
}

/// The first tags that fit in `room` bytes. No tag is cut.
#[inline(never)]
pub(crate) fn first_tags(tags: &[u8], room: usize) -> &[u8] {
    // `begin` has `room + 1` bytes, because its last byte may be the comma after the last tag that fits.
    let Some(begin) = tags.get(..=room) else { return tags };
    let end = begin.iter().rposition(|byte| *byte == b',').unwrap_or(0);
    begin.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::string::String;

    #[test]
    fn control_characters_are_the_same_as_in_the_standard_library() {
        for c in ('\0'..='\u{2FF}').chain(['\u{2028}', '\u{FFFD}', '\u{1F980}']) {
            let text: String = ['a', c, 'b'].iter().collect();
            assert_eq!(has_control(&text), c.is_control(), "{:?}", c);
        }
    }

    #[test]
    fn tags_need_unique_valid_keys_and_valid_values() {
        for good in ["", "a=", "zone=a", "zone=a,role=b", "a.b_c-1=x=y z", "k=\u{fc}"] {
            assert!(are_tags(good), "{good}");
        }
        for bad in ["a", "=a", ",", "a=1,", ",a=1", "a=1,a=2", "a b=1", "a=1,b", "a=\n", "\u{fc}=1"]
        {
            assert!(!are_tags(bad), "{bad}");
        }
        let longest = std::format!("k={}", "v".repeat(TAGS_BYTES - 2));
        assert!(are_tags(&longest));
        assert!(!are_tags(&(longest + "v")));
    }

    #[test]
    fn tags_in_two_parts_are_valid_if_the_joined_text_is() {
        for (first, rest) in [
            ("", ""),
            ("a=1", ""),
            ("", "a=1"),
            ("a=1", "b=2"),
            ("a=1,b=2", "c=3,a=4"),
            ("a=1", "a=1"),
            ("a=1,", "b=2"),
            ("a=1", ",b=2"),
            ("a=1", "b"),
        ] {
            let comma = if first.is_empty() || rest.is_empty() { "" } else { "," };
            let joined = std::format!("{first}{comma}{rest}");
            assert_eq!(are_tags_in_parts([first, rest]), are_tags(&joined), "{joined}");
            assert_eq!(len_of_parts([first, rest]), joined.len());
        }
        let half = std::format!("k={}", "v".repeat(TAGS_BYTES / 2 - 2));
        let other = half.replace('k', "l");
        assert!(!are_tags_in_parts([&half, &other]), "the comma is one byte too many");
        assert!(are_tags_in_parts([&half, &other[..other.len() - 1]]));
    }

    /// Some of these keys have the same hash.
    #[test]
    fn repeated_key_is_found_among_many() {
        let keys: std::vec::Vec<String> = (0..100).map(|at| std::format!("{at:x}=")).collect();
        let all = keys.join(",");
        assert!(are_tags(&all));
        for key in &keys {
            assert!(!are_tags(&std::format!("{all},{key}")), "{key}");
        }
    }

    #[test]
    fn first_tags_are_not_cut() {
        for (tags, room, first) in [
            ("a=1,b=2", 7, "a=1,b=2"),
            ("a=1,b=2", 6, "a=1"),
            ("a=1,b=2", 3, "a=1"),
            ("a=1,b=2", 2, ""),
            ("a=1,b=2,c=3", 7, "a=1,b=2"),
            ("a=1", 0, ""),
            ("", 0, ""),
        ] {
            assert_eq!(first_tags(tags.as_bytes(), room), first.as_bytes(), "{tags} {room}");
        }
    }
}
