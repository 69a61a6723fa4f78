//! The notes in the leader's table. Most rows have none, and a program gives the same one to all its locks. So each
//! text is stored once, and the rows refer to it.

use core::num::NonZeroU16;

use heapless::Vec;

use super::Note;

/// The index of a note, plus 1. `None` is the empty note.
pub(super) type NoteId = Option<NonZeroU16>;

/// Up to `K` different notes, each with the number of rows that have it.
#[derive(Debug)]
pub(super) struct Notes<const K: usize>(Vec<(Note, u16), K>);

impl<const K: usize> Notes<K> {
    pub(super) const EMPTY: Self = Self(Vec::new());

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns `None` if there is no room.
    pub(super) fn add(&mut self, text: &str) -> Option<NoteId> {
        if text.is_empty() {
            return Some(None);
        }
        let known = self.0.iter().position(|(note, _)| note == text);
        let at = known.or_else(|| self.0.iter().position(|(_, rows)| *rows == 0));
        let at = at.or_else(|| self.0.push((Note::new(), 0)).ok().map(|()| self.0.len() - 1))?;
        self.0[at] = (Note::try_from(text).ok()?, self.0[at].1 + 1);
        Some(NonZeroU16::new(at as u16 + 1))
    }

    pub(super) fn remove(&mut self, id: NoteId) {
        if let Some(id) = id {
            self.0[usize::from(id.get()) - 1].1 -= 1;
        }
    }

    pub(super) fn get(&self, id: NoteId) -> &str {
        id.map_or("", |id| &self.0[usize::from(id.get()) - 1].0)
    }
}
