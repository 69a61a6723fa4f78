//! What a node knows of a removal of the founding claim. `council/removal.rs` has the rules.

use heapless::Vec;

use crate::council::term::Term;
use crate::limits::VOTERS;
use crate::time::{Duration, Instant};

/// A leader leaves its own reading this much time. Members repeat the news of a removal after 10 to 15 s.
const READING_TIME: Duration = Duration::from_secs(9);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RemovalStage {
    Unknown,
    /// The node has found the removal, or has been told of it.
    Known,
    /// As an elected node, it has taken a term of the present time, or already had one.
    Risen,
    /// It has led since then.
    Settled,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Removal {
    pub(crate) stage: RemovalStage,
    /// When the stage [`RemovalStage::Known`] has begun.
    pub(crate) known_at: Instant,
    /// When the reading began that has shown the removal, on this node or another one.
    pub(crate) read_at: Instant,
    /// The term of this node at the start of the stage [`RemovalStage::Risen`] or [`RemovalStage::Settled`].
    pub(crate) risen_in: Term,
    /// When this node has found that the claim no longer shows an earlier removal.
    cleared_at: Instant,
    /// When this leader has put off the news of a further removal, to read the claim itself.
    pub(crate) doubted_at: Option<Instant>,
    /// The ids of other voters, and by how many seconds their clocks are ahead of this node's monotonic clock. A time
    /// service may step its own Unix time meanwhile.
    clocks: Vec<(u64, i64), VOTERS>,
}

impl Removal {
    pub(crate) const NONE: Self = Self {
        stage: RemovalStage::Unknown,
        known_at: Instant::ZERO,
        read_at: Instant::ZERO,
        risen_in: Term::ZERO,
        cleared_at: Instant::ZERO,
        doubted_at: None,
        clocks: Vec::new(),
    };

    /// Returns `false`, and changes nothing, if this node already knows of the removal, or has seen it cleared.
    pub(crate) fn learn(&mut self, now: Instant, read_at: Instant) -> bool {
        let is_news = self.stage == RemovalStage::Unknown && !self.is_cleared_since(read_at);
        if is_news {
            *self = Self { stage: RemovalStage::Known, known_at: now, read_at, ..Self::NONE };
        }
        is_news
    }

    pub(crate) fn is_cleared_since(&self, read_at: Instant) -> bool {
        read_at < self.cleared_at
    }

    /// Whether this node has cleared a removal, and knows of no further one.
    pub(crate) fn is_cleared(&self) -> bool {
        self.stage == RemovalStage::Unknown && self.cleared_at != Instant::ZERO
    }

    /// Notes the news of a further removal. Returns `false` if it has waited for a reading of this node for too long.
    pub(crate) fn doubt(&mut self, now: Instant) -> bool {
        now.since(*self.doubted_at.get_or_insert(now)) < READING_TIME
    }

    /// Whether a reading that began at `read_at` can refute that news.
    pub(crate) fn is_doubted_before(&self, read_at: Instant) -> bool {
        self.doubted_at.is_some_and(|at| at <= read_at)
    }

    /// Lets a removal count as news again.
    pub(crate) fn forget(&mut self) {
        *self = Self { cleared_at: self.cleared_at, ..Self::NONE };
    }

    /// The same, but only for readings that begin from `now` on.
    pub(crate) fn clear(&mut self, now: Instant) {
        *self = Self { cleared_at: now, ..Self::NONE };
    }

    /// The clock of the voter `id` shows the term `told`.
    pub(crate) fn note_clock(&mut self, now: Instant, id: u64, told: Term) {
        self.clocks.retain(|(other, _)| *other != id);
        // A joint configuration may have more voters. The first ones are enough to outvote a wrong clock.
        let _ = self.clocks.push((id, lead(now, told)));
    }

    pub(crate) fn has_clock(&self, id: u64) -> bool {
        self.clocks.iter().any(|(other, _)| *other == id)
    }

    /// The term of the present time, by the median of the clocks. Of two in the middle, the later one counts.
    pub(crate) fn median_term(&self, now: Instant, own: Term) -> Term {
        let leads = || self.clocks.iter().map(|(_, secs)| *secs).chain([lead(now, own)]);
        let most_below = leads().count() / 2;
        let is_low_enough = |secs: &i64| leads().filter(|it| it < secs).count() <= most_below;
        let median = leads().filter(is_low_enough).max().unwrap_or(0);
        Term::at_unix_secs(seconds(now).saturating_add_signed(median))
    }
}

/// By how many seconds a clock that shows this term is ahead of the monotonic clock.
fn lead(now: Instant, term: Term) -> i64 {
    term.number() as i64 - seconds(now) as i64
}

const fn seconds(now: Instant) -> u64 {
    now.as_micros() / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_of_the_clocks_decides() {
        const NOW: u64 = 1_800_000_000;
        for (own, others, expected) in [
            (NOW, &[][..], NOW),
            (NOW - 30, &[NOW], NOW),
            (NOW, &[NOW - 30], NOW),
            (0, &[NOW, NOW], NOW),
            (NOW, &[NOW + 9_000_000, NOW], NOW),
            (NOW + 9, &[NOW - 9, NOW + 1, 0, NOW], NOW),
        ] {
            let (mut removal, own) = (Removal::NONE, Term::at_unix_secs(own));
            for (id, secs) in (1..).zip(others) {
                // The voters have told their time 2 s ago.
                removal.note_clock(
                    Instant::from_micros(5_000_000),
                    id,
                    Term::at_unix_secs(secs.saturating_sub(2)),
                );
            }
            assert_eq!(
                removal.median_term(Instant::from_micros(7_000_000), own),
                Term::at_unix_secs(expected),
                "{others:?}"
            );
        }
    }
}
