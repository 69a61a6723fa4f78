//! Chooses the next event for each hook. The hooks are the programs of `--on-event` and `--on-leader`. Each hook gets
//! its events one at a time, in order.
//!
//! A hook skips an event that a later event replaces. For example, `member_failed` replaces `member_suspected`;
//! `docs/programs.md` has the whole list. If events come faster than `--on-event` handles them, the oldest are lost.
//! The log says how many.

use log::Level;
use midge::{Duration, Instant};

use crate::api::HookStats;
use crate::api::events::{EventRecord, Events, Kind};
use crate::sys::logger::say;

/// The log reports lost events at most this often.
const LOST_INTERVAL: Duration = Duration::from_secs(60);

/// The position of one hook in the ring of events.
#[derive(Debug)]
pub(crate) struct HookQueue {
    /// Whether this is the hook of `--on-leader`.
    of_leader: bool,
    /// The sequence number of the next event to read.
    next: u64,
    pub(crate) stats: HookStats,
    /// How many of the lost events the log has reported.
    lost_logged: u64,
    next_log: Instant,
}

impl HookQueue {
    pub(crate) fn new(of_leader: bool) -> Self {
        Self {
            of_leader,
            next: 1,
            stats: HookStats::default(),
            lost_logged: 0,
            next_log: Instant::ZERO,
        }
    }

    /// The next event that a program has to run for. When the program has started, call
    /// [`mark_started`](Self::mark_started).
    pub(crate) fn next<'e>(&mut self, now: Instant, events: &'e Events) -> Option<&'e EventRecord> {
        if self.of_leader {
            return self.next_of_leader(events);
        }
        self.count_lost(now, events.first());
        loop {
            let record = events.get(self.next)?;
            if !is_replaced(events, record) {
                return Some(record);
            }
            self.next += 1;
            self.stats.merged += 1;
        }
    }

    /// The newest event about the leader, unless a program has run for this event already. The event cannot be lost,
    /// because [`Events`] keeps it apart from the others.
    fn next_of_leader<'e>(&mut self, events: &'e Events) -> Option<&'e EventRecord> {
        let newest = events.last_of_leader().filter(|record| record.seq >= self.next)?;
        let earlier = (self.next.max(events.first())..newest.seq).filter_map(|seq| events.get(seq));
        self.stats.merged += earlier.filter(|record| record.kind.is_about_leader()).count() as u64;
        self.next = newest.seq;
        Some(newest)
    }

    pub(crate) fn mark_started(&mut self) {
        self.next += 1;
        self.stats.runs += 1;
    }

    fn count_lost(&mut self, now: Instant, first: u64) {
        self.stats.lost += first.saturating_sub(self.next);
        self.next = self.next.max(first);
        let lost = self.stats.lost - self.lost_logged;
        if lost > 0 && now >= self.next_log {
            self.lost_logged = self.stats.lost;
            self.next_log = now + LOST_INTERVAL;
            say(
                Level::Warn,
                format_args!(
                    "event=hooks_late lost={lost} note=\"events come faster than hooks run; \
                     midge members shows the present state\""
                ),
            );
        }
    }
}

/// The subject of each kind of event, from [`Kind::MemberJoined`] to [`Kind::MemberForgotten`]. A new event about a
/// member replaces the earlier events about this member that have the same subject. An event with the subject
/// [`MEMBERSHIP`] replaces all earlier events about the member.
const SUBJECTS: [u8; 7] = [MEMBERSHIP, HEALTH, HEALTH, MEMBERSHIP, MEMBERSHIP, NAME, MEMBERSHIP];
const MEMBERSHIP: u8 = 0;
const HEALTH: u8 = 1;
const NAME: u8 = 2;

fn subject(record: &EventRecord) -> Option<u8> {
    let at = (record.kind as usize).checked_sub(Kind::MemberJoined as usize)?;
    SUBJECTS.get(at).copied()
}

fn is_replaced(events: &Events, record: &EventRecord) -> bool {
    let Some(old) = subject(record) else { return false };
    let mut seq = record.seq;
    loop {
        seq += 1;
        let Some(later) = events.get(seq) else { return false };
        if later.member.address == record.member.address
            // Another epoch means another run of the node, or another host at the same address.
            && later.member.incarnation.epoch == record.member.incarnation.epoch
            && let Some(new) = subject(later)
            && (new == old || new == MEMBERSHIP)
        {
            return true;
        }
    }
}

#[cfg(test)]
mod tests {
    use midge::council::Term;
    use midge::event::{Change, Event};
    use midge::{Address, Config, Incarnation, Node, State};

    use super::*;
    use crate::api::events::KEPT;

    const NOW: Instant = Instant::ZERO;

    fn node() -> Box<Node<16>> {
        let mut node = Box::new(Node::EMPTY);
        let config = Config::new("a", Address::v4([10, 0, 0, 1], 6434));
        node.init(&config, [1; 32], 1, NOW).unwrap();
        node
    }

    fn ring() -> Box<Events> {
        let mut events = Box::new(Events::EMPTY);
        events.begin(1);
        events
    }

    fn member(last: u8, change: Change) -> Event {
        member_of(1, last, change)
    }

    fn member_of(epoch: u64, last: u8, change: Change) -> Event {
        let address = Address::v4([10, 0, 0, last], 6434);
        let incarnation = Incarnation { epoch, ..Incarnation::ZERO };
        Event::Member { change, address, state: State::Alive, incarnation }
    }

    /// Adds an event for each change. Returns the events for which a program runs, and the counters. A member is given
    /// by the last number of its address.
    fn run_hook(changes: &[(u8, Change)]) -> (Vec<(u8, &'static str)>, HookStats) {
        let (node, mut events, mut hooks) = (node(), ring(), HookQueue::new(false));
        for (last, change) in changes {
            events.add(&*node, &member(*last, *change), 1);
        }
        let mut runs = Vec::new();
        while let Some(record) = hooks.next(NOW, &events) {
            let octets = record.member.address.octets_v4().unwrap();
            runs.push((octets[3], record.kind.name()));
            hooks.mark_started();
        }
        (runs, hooks.stats)
    }

    #[test]
    fn only_newest_event_about_each_subject_runs_a_program() {
        use Change::{Failed, Forgotten, Joined, Left, Recovered, Suspected, Updated};
        for (changes, expected) in [
            (&[Joined, Updated][..], &["member_joined", "member_updated"][..]),
            (&[Joined, Updated, Updated], &["member_joined", "member_updated"]),
            (&[Joined, Suspected, Recovered], &["member_joined", "member_recovered"]),
            (&[Suspected, Failed], &["member_failed"]),
            (&[Joined, Updated, Suspected, Failed], &["member_failed"]),
            (&[Failed, Joined], &["member_joined"]),
            (&[Left, Forgotten], &["member_forgotten"]),
            (&[Failed, Joined, Suspected], &["member_joined", "member_suspected"]),
        ] {
            // Events about other members replace nothing.
            let mut all = vec![(9, Joined)];
            all.extend(changes.iter().map(|change| (2, *change)));
            all.push((8, Left));
            let (runs, stats) = run_hook(&all);
            let kinds = runs.iter().filter(|(last, _)| *last == 2).map(|(_, kind)| *kind);
            assert!(kinds.eq(expected.iter().copied()), "{changes:?}: {runs:?}");
            assert_eq!(runs.len(), expected.len() + 2);
            assert_eq!(stats.runs + stats.merged, all.len() as u64);
        }
    }

    #[test]
    fn event_replaces_only_events_with_the_same_epoch() {
        use Change::{Failed, Joined, Left, Updated};
        let (node, mut events, mut hooks) = (node(), ring(), HookQueue::new(false));
        for (epoch, change) in [(1, Joined), (1, Left), (2, Joined), (2, Updated), (3, Failed)] {
            events.add(&*node, &member_of(epoch, 2, change), 1);
        }
        let mut runs = Vec::new();
        while let Some(record) = hooks.next(NOW, &events) {
            runs.push((record.member.incarnation.epoch, record.kind.name()));
            hooks.mark_started();
        }
        let expected =
            [(1, "member_left"), (2, "member_joined"), (2, "member_updated"), (3, "member_failed")];
        assert_eq!(runs, expected);
    }

    /// A hook that raises an alarm needs `lost_leader`, even if a node leads again.
    #[test]
    fn each_event_that_is_not_about_a_member_runs_a_program() {
        let (node, mut events, mut hooks) = (node(), ring(), HookQueue::new(false));
        let leader = Event::Leader { address: Some(node.status().own.address), term: Term::ZERO };
        let lost_leader = Event::Leader { address: None, term: Term::ZERO };
        for event in [Event::Isolated, lost_leader, leader, Event::Joined, Event::Isolated] {
            events.add(&*node, &event, 1);
        }
        let mut kinds = Vec::new();
        while let Some(record) = hooks.next(NOW, &events) {
            kinds.push(record.kind.name());
            hooks.mark_started();
        }
        assert_eq!(kinds, ["isolated", "lost_leader", "leader", "joined", "isolated"]);
    }

    #[test]
    fn overwritten_events_are_counted_as_lost() {
        let (node, mut events, mut hooks) = (node(), ring(), HookQueue::new(false));
        for at in 0..KEPT + 44 {
            events.add(&*node, &member(at as u8, Change::Updated), 1);
        }
        // A repeated call returns the same event.
        for _ in 0..2 {
            assert_eq!(hooks.next(NOW, &events).unwrap().seq, 45);
        }
        assert_eq!(hooks.stats.runs, 0);
        hooks.mark_started();
        assert_eq!(hooks.stats.runs, 1);
        assert_eq!((hooks.stats.lost, hooks.lost_logged), (44, 44));
        for _ in 0..KEPT {
            events.add(&*node, &Event::Isolated, 1);
        }
        let soon = NOW + Duration::from_secs(59);
        assert!(hooks.next(soon, &events).is_some());
        assert_eq!((hooks.stats.lost, hooks.lost_logged), (44 + KEPT as u64 - 1, 44));
        assert!(hooks.next(NOW + LOST_INTERVAL, &events).is_some());
        assert_eq!(hooks.lost_logged, hooks.stats.lost);
    }
}
