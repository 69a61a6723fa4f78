//! The names and tags of all members.
//!
//! The name and the tags of a member form one text. All texts share one store, which has [`TEXT_BYTES_A_ROW`] bytes for
//! each row of the member table. If the store is full, this node drops the last tags of members with long texts.

use super::row::{Flags, Row, Slot};
use crate::limits::{NAME_BYTES, TAGS_BYTES};
use crate::names::{TEXT_BYTES_A_ROW, first_tags, len_of_parts};

/// The size of the [`Head`] in front of each text.
const HEAD_BYTES: usize = 4;
/// A [`Head`] stores two lengths in 16 bits: that of the tags in the lower 10, and that of the name in the upper 6.
const LENGTH_BITS: u32 = 10;
const TAGS_MASK: u16 = (1 << LENGTH_BITS) - 1;

const _: () = assert!(TAGS_BYTES <= TAGS_MASK as usize && NAME_BYTES < 1 << (16 - LENGTH_BITS));

/// The store of all texts. `Row::text` is the position at which the text of a row begins, right after its [`Head`];
/// 0 = the row has no text.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Texts<const N: usize> {
    /// The end of the last text.
    used: u32,
    /// The texts without gaps, each after its head. A text that no row uses any more stays until `compact` removes it.
    bytes: [[u8; HEAD_BYTES + TEXT_BYTES_A_ROW]; N],
}

/// The slot of a row, and the lengths of its name and its tags.
struct Head {
    slot: u16,
    name: usize,
    tags: usize,
}

impl Head {
    fn read([a, b, c, d]: [u8; HEAD_BYTES]) -> Self {
        let lengths = u16::from_le_bytes([c, d]);
        let (name, tags) = (lengths >> LENGTH_BITS, lengths & TAGS_MASK);
        Self { slot: u16::from_le_bytes([a, b]), name: name.into(), tags: tags.into() }
    }

    fn bytes(&self) -> [u8; HEAD_BYTES] {
        let [a, b] = self.slot.to_le_bytes();
        let [c, d] = ((self.name as u16) << LENGTH_BITS | self.tags as u16).to_le_bytes();
        [a, b, c, d]
    }
}

impl<const N: usize> Texts<N> {
    pub(super) const EMPTY: Self = Self { used: 0, bytes: [[0; HEAD_BYTES + TEXT_BYTES_A_ROW]; N] };

    const CAPACITY: usize = N * (HEAD_BYTES + TEXT_BYTES_A_ROW);

    /// Removes all texts. The caller must have emptied all rows.
    pub(super) fn clear(&mut self) {
        self.used = 0;
    }

    /// The name and the tags of a row, in UTF-8; empty until they are known.
    pub(super) fn get(&self, row: &Row) -> (&[u8], &[u8]) {
        let split = self.bytes.as_flattened().split_at_checked(row.text as usize);
        let Some((before, text)) = split else { return (&[], &[]) };
        let Some(head) = before.last_chunk() else { return (&[], &[]) };
        let Head { name, tags, .. } = Head::read(*head);
        text.get(..name + tags).and_then(|text| text.split_at_checked(name)).unwrap_or_default()
    }

    /// Stores the name and the tags of a row. The tags are in two parts, as in a datagram.
    ///
    /// If the store is full, and the text of this row is longer than its share of the store, the row loses its last
    /// tags. If there is still no room, all other long texts are shortened in the same way. Returns a row that has lost
    /// tags, if any has. The node itself always keeps its tags: see
    /// [`has_room_for_own_texts`](crate::names::has_room_for_own_texts).
    pub(super) fn set(
        &mut self,
        rows: &mut [Row],
        slot: Slot,
        name: &str,
        mut tags: [&str; 2],
    ) -> Option<Slot> {
        let row = &mut rows[slot.index()];
        // No row uses the former text after this, so `compact` can remove it.
        row.text = 0;
        row.flags.clear(Flags::TAGS_CUT);
        let bytes = HEAD_BYTES + name.len() + len_of_parts(tags);
        if bytes > self.room() {
            self.compact(rows, usize::MAX);
        }
        let mut cut = None;
        if bytes > self.room() {
            let is_own = slot == Slot::OWN;
            let own_bytes = if is_own { bytes } else { self.bytes_of(&rows[Slot::OWN.index()]) };
            // The node's own text comes first. The other members have equal shares of the rest.
            let share = (Self::CAPACITY - own_bytes) / N.saturating_sub(1).max(1);
            if !is_own && bytes > share {
                let room = (share - HEAD_BYTES).saturating_sub(name.len());
                let kept = first_tags(tags[0].as_bytes(), room).len();
                tags = [tags[0].get(..kept).unwrap_or_default(), ""];
                rows[slot.index()].flags.set(Flags::TAGS_CUT);
                cut = Some(slot);
            }
            if HEAD_BYTES + name.len() + len_of_parts(tags) > self.room() {
                let other = self.compact(rows, share - HEAD_BYTES);
                cut = cut.or(other);
            }
        }
        self.push(rows, slot, name, tags);
        cut
    }

    fn room(&self) -> usize {
        Self::CAPACITY - self.used as usize
    }

    fn bytes_of(&self, row: &Row) -> usize {
        let (name, tags) = self.get(row);
        HEAD_BYTES + name.len() + tags.len()
    }

    /// Removes the texts that no row uses any more. If the name and the tags of a member have more than `limit` bytes,
    /// the member loses its last tags. The node itself keeps all its tags. Returns a member that has lost tags, if any
    /// has.
    #[inline(never)]
    fn compact(&mut self, rows: &mut [Row], limit: usize) -> Option<Slot> {
        let bytes = self.bytes.as_flattened_mut();
        let (mut from, mut to, mut cut) = (0, 0, None);
        while from < self.used as usize
            && let Some(head) = bytes.get(from..).and_then(<[u8]>::first_chunk)
        {
            let Head { slot, name, mut tags } = Head::read(*head);
            let text = from + HEAD_BYTES;
            let tags_at = text + name;
            from = tags_at + tags;
            let row = rows.get_mut(usize::from(slot));
            let Some(row) = row.filter(|row| row.text as usize == text) else { continue };
            if name + tags > limit && usize::from(slot) != Slot::OWN.index() {
                let all = bytes.get(tags_at..from).unwrap_or_default();
                tags = first_tags(all, limit.saturating_sub(name)).len();
                row.flags.set(Flags::TAGS_CUT);
                cut = Slot::new(slot.into());
            }
            // `copy_within` would add 1.5 kB to firmware.
            for at in 0..name + tags {
                bytes[to + HEAD_BYTES + at] = bytes[text + at];
            }
            if let Some(place) = bytes.get_mut(to..).and_then(<[u8]>::first_chunk_mut) {
                *place = Head { slot, name, tags }.bytes();
            }
            row.text = (to + HEAD_BYTES) as u32;
            to += HEAD_BYTES + name + tags;
        }
        self.used = to as u32;
        cut
    }

    /// Appends a text. There must be room for it.
    fn push(&mut self, rows: &mut [Row], slot: Slot, name: &str, [first, rest]: [&str; 2]) {
        let tags = len_of_parts([first, rest]);
        let comma = if tags > first.len() + rest.len() { "," } else { "" };
        let head = Head { slot: slot.index() as u16, name: name.len(), tags }.bytes();
        let start = self.used as usize;
        let mut end = start;
        for part in
            [&head[..], name.as_bytes(), first.as_bytes(), comma.as_bytes(), rest.as_bytes()]
        {
            let place = self.bytes.as_flattened_mut().get_mut(end..end + part.len());
            debug_assert!(place.is_some(), "there is room");
            let Some(place) = place else { return };
            place.copy_from_slice(part);
            end += part.len();
        }
        self.used = end as u32;
        rows[slot.index()].text = (start + HEAD_BYTES) as u32;
    }
}

#[cfg(test)]
mod tests {
    use std::string::{String, ToString};
    use std::vec::Vec;
    use std::{format, vec};

    use super::*;
    use crate::rng::Rng;

    /// The store, and a simple model with which it is compared.
    struct Pair<const N: usize> {
        texts: Texts<N>,
        rows: Vec<Row>,
        /// The name and the tags that each row was given.
        model: Vec<Option<(String, String)>>,
    }

    impl<const N: usize> Pair<N> {
        fn new() -> Self {
            let rows = (0..N).map(|_| Row::EMPTY).collect();
            Self { texts: Texts::EMPTY, rows, model: vec![None; N] }
        }

        fn set(&mut self, at: usize, name: &str, tags: [&str; 2]) {
            let [first, rest] = tags;
            let comma = if first.is_empty() || rest.is_empty() { "" } else { "," };
            self.texts.set(&mut self.rows, Slot::new(at).unwrap(), name, tags);
            self.model[at] = Some((name.to_string(), format!("{first}{comma}{rest}")));
        }

        fn remove(&mut self, at: usize) {
            self.rows[at] = Row::EMPTY;
            self.model[at] = None;
        }

        fn held(&self, at: usize) -> (&str, &str) {
            let (name, tags) = self.texts.get(&self.rows[at]);
            (str::from_utf8(name).unwrap(), str::from_utf8(tags).unwrap())
        }

        /// Compares all rows with the model. Returns how many rows have lost tags.
        fn check(&self) -> usize {
            let mut cut = 0;
            for (at, expected) in self.model.iter().enumerate() {
                let (name, tags) = expected.as_ref().map_or(("", ""), |(name, tags)| (name, tags));
                let held = self.held(at);
                assert_eq!(held.0, name, "row {at}");
                if self.rows[at].flags.has(Flags::TAGS_CUT) {
                    assert!(tags.starts_with(held.1) && held.1.len() < tags.len(), "row {at}");
                    assert!(held.1.is_empty() || tags[held.1.len()..].starts_with(','), "row {at}");
                    cut += 1;
                } else {
                    assert_eq!(held.1, tags, "row {at}");
                }
            }
            cut
        }
    }

    /// Random tags, with at most `max_bytes` in all.
    fn tags(rng: &mut Rng, max_bytes: u32) -> String {
        let mut tags = String::new();
        let length = rng.below(max_bytes + 1) as usize;
        for at in 0.. {
            let comma = if tags.is_empty() { "" } else { "," };
            let tag = format!("{comma}k{at}={}", "v".repeat(rng.below(40) as usize));
            if tags.len() + tag.len() > length {
                break;
            }
            tags += &tag;
        }
        tags
    }

    #[test]
    fn rows_keep_their_texts_while_others_change() {
        let mut rng = Rng::new(1);
        let mut pair = Pair::<16>::new();
        pair.set(0, "own", ["", ""]);
        for _ in 0..20_000 / crate::MIRI_DIVISOR {
            let at = rng.below(16) as usize;
            if at > 0 && rng.below(4) == 0 {
                pair.remove(at);
            } else {
                let name = "n".repeat(1 + rng.below(NAME_BYTES as u32) as usize);
                // No text is longer than its share, so there is always room.
                let all = tags(&mut rng, (TEXT_BYTES_A_ROW - name.len()) as u32);
                pair.set(at, &name, [&all, ""]);
            }
            assert_eq!(pair.check(), 0);
        }
    }

    #[test]
    fn long_tags_are_kept_while_the_store_has_room() {
        let long = format!("k={}", "v".repeat(TAGS_BYTES - 2));
        let name = "n".repeat(NAME_BYTES);
        let mut pair = Pair::<16>::new();
        pair.set(0, &name, [&long, ""]);
        for at in 1..3 {
            pair.set(at, &name, ["", &long]);
        }
        assert_eq!(pair.check(), 0);
        // There is no room for a fourth long text.
        pair.set(3, &name, ["a=1", &long[..TAGS_BYTES - 4]]);
        assert!(pair.check() > 0);
        assert_eq!(pair.held(3), (&*name, "a=1"));
        assert_eq!(pair.held(0).1, long, "the node keeps its own tags");
    }

    #[test]
    fn full_store_keeps_all_names_and_the_tags_of_the_node_itself() {
        let mut rng = Rng::new(2);
        let mut pair = Pair::<12>::new();
        let mut cut = 0;
        for _ in 0..20_000 / crate::MIRI_DIVISOR {
            let at = rng.below(12) as usize;
            let name = "n".repeat(1 + rng.below(NAME_BYTES as u32) as usize);
            let (first, rest) = (tags(&mut rng, 128), tags(&mut rng, 383));
            pair.set(at, &name, [&first, &rest]);
            cut += pair.check();
            assert!(!pair.rows[0].flags.has(Flags::TAGS_CUT));
        }
        assert!(cut > 0, "the store was never full");
    }
}
