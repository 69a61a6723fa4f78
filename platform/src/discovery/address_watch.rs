//! The agent regularly checks its advertised address. A check is *doubtful* if other nodes may be unable to reach this
//! node there. This module measures for how long all checks have been doubtful.

use midge::{Duration, Instant};

/// How often the agent checks the address.
const INTERVAL: Duration = Duration::from_secs(2);

/// If all checks are doubtful for this long, the node chooses its address again. It does not do so earlier, because a
/// voter that changes its address may lose its vote. A machine that only restarts its network soon has the old address
/// again.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct AddressWatch {
    next_check: Instant,
    /// Since when all checks have been doubtful; `None` if the last one was not.
    doubted_since: Option<Instant>,
    /// Whether the machine lacked the address at the last check.
    pub(crate) is_lost: bool,
}

impl AddressWatch {
    pub(crate) const NEW: Self =
        Self { next_check: Instant::ZERO, doubted_since: None, is_lost: false };

    /// Whether a check is due. If it is, plans the next one.
    pub(crate) fn start_check_if_due(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next_check;
        if is_due {
            self.next_check = now + INTERVAL;
        }
        is_due
    }

    /// Notes whether the machine lacks the address. Returns `true` if the machine has lost it since the last check.
    pub(crate) fn note_lost(&mut self, is_lost: bool) -> bool {
        let was_lost = core::mem::replace(&mut self.is_lost, is_lost);
        is_lost && !was_lost
    }

    /// Notes whether a check is doubtful. Returns `true` if all checks have been doubtful for [`PATIENCE`]. Then the
    /// node should choose its address again.
    pub(crate) fn note_doubt(&mut self, now: Instant, is_doubtful: bool) -> bool {
        if !is_doubtful {
            self.doubted_since = None;
            return false;
        }
        now.since(*self.doubted_since.get_or_insert(now)) >= PATIENCE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_chosen_again_after_ten_seconds_of_doubt() {
        let mut watch = AddressWatch::NEW;
        let mut now = Instant::from_micros(1);
        // Makes a check `seconds` after the previous one.
        let mut chooses_again = |seconds, is_doubtful| {
            now += Duration::from_secs(seconds);
            assert!(watch.start_check_if_due(now) && !watch.start_check_if_due(now));
            watch.note_doubt(now, is_doubtful)
        };
        assert!(!chooses_again(2, true) && !chooses_again(8, true) && !chooses_again(2, false));
        assert!(!chooses_again(2, true) && !chooses_again(9, true) && chooses_again(2, true));
        assert!(chooses_again(2, true), "each further doubtful check has the same result");
    }
}
