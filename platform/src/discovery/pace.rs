//! How often a node asks its sources again.

use midge::council::Role;
use midge::{Duration, Instant, Node, Status, Validity};

use crate::sys::os;

/// How much a node needs to find other nodes.
///
/// The members that it knows may be only a part of the cluster. So the leader and nodes without one go on asking. All
/// others do not, so that a large cluster does not overload the sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    None,
    /// The node leads, is alone, or has lost its leader.
    Some,
    /// It is a founder, or a voter without a leader. Nobody leads until such nodes find each other.
    Urgent,
}

impl Need {
    pub(super) fn of<const N: usize>(
        now: Instant,
        node: &Node<N>,
        status: &Status<'_>,
        seeks_founders: bool,
    ) -> Self {
        let is_alone = status.isolated || status.alive + status.suspect < 2;
        let window = node.clock().map(|(_, window)| window);
        let lacks_leader = node.knows_council() && node.leader(now, window).valid == Validity::No;
        if lacks_leader && node.record().has_vote() || node.is_founding() || seeks_founders {
            Self::Urgent
        } else if lacks_leader || is_alone || node.kernel().role() == Role::Leader {
            Self::Some
        } else {
            Self::None
        }
    }
}

/// Turns with pauses that double. Each pause is up to a quarter longer at random, so that not all nodes ask at once.
#[derive(Debug)]
pub(super) struct Pace {
    next: Instant,
    pause_s: u16,
    /// The first and the longest pause.
    pauses_s: (u16, u16),
}

impl Pace {
    /// The first turn comes at `first`, or after the first pause if that is earlier.
    pub(super) const fn new(first: Instant) -> Self {
        Self { next: first, pause_s: 0, pauses_s: (0, 0) }
    }

    pub(super) const fn next(&self) -> Instant {
        self.next
    }

    /// If the pauses are others than before, they begin again with the first one. A planned turn never comes later.
    pub(super) fn set_pauses(&mut self, now: Instant, pauses_s: (u16, u16)) {
        if self.pauses_s != pauses_s {
            let planned = self.next;
            (self.pauses_s, self.pause_s) = (pauses_s, pauses_s.0);
            self.postpone(now);
            self.next = self.next.min(planned);
        }
    }

    /// Whether a turn is due. If so, plans the next one.
    pub(super) fn take_turn(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next;
        if is_due {
            self.pause_s = (2 * self.pause_s).min(self.pauses_s.1);
            self.postpone(now);
        }
        is_due
    }

    /// Lets the present pause begin now.
    pub(super) fn postpone(&mut self, now: Instant) {
        let pause = Duration::from_secs(self.pause_s.into());
        self.next = now + pause + random_part(pause.scale(1, 4));
    }
}

pub(super) fn random_part(whole: Duration) -> Duration {
    whole.scale((os::random_or_time() & 0xffff) as u32, 1 << 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_begin_again_when_the_need_changes() {
        let (mut pace, mut now) = (Pace::new(Instant::FAR_FUTURE), Instant::ZERO);
        for (pauses, expected) in
            [((1, 30), &[1, 2, 4, 8, 16, 30, 30][..]), ((2, 8), &[2, 4, 8, 8])]
        {
            for secs in expected {
                pace.set_pauses(now, pauses);
                let least = Duration::from_secs(*secs);
                assert!((least..=least.scale(5, 4)).contains(&pace.next().since(now)), "{pace:?}");
                assert!(!pace.take_turn(now));
                now = pace.next();
                assert!(pace.take_turn(now));
            }
        }
        let planned = pace.next();
        pace.set_pauses(now, (300, 300));
        assert_eq!(pace.next(), planned);
    }
}
