//! Chooses the next event for each hook, and describes it.
//!
//! A hook skips an event that a later event replaces. For example, `member_failed` replaces `member_suspected`;
//! `docs/programs.md` has the whole list. If events come faster than `--on-event` handles them, the oldest are lost.

use core::fmt;

use midge::limits::TAGS_BYTES;

use crate::programs::hooks::{Feed, Hook};
use crate::services::events::{EventRecord, Events, Kind, Snapshot};
use crate::sys::buffer::TextBuffer;

impl Feed for Events {
    fn next(&self, hook: &mut Hook) -> Option<&'static str> {
        if hook.of_leader {
            // Only the newest event about the leader counts. It cannot be lost, because it is kept apart.
            let newest = self.last_of_leader().filter(|record| record.seq >= hook.next)?;
            hook.next = newest.seq;
            return Some(newest.kind.name());
        }
        hook.stats.lost += self.first().saturating_sub(hook.next);
        hook.next = hook.next.max(self.first());
        loop {
            let record = self.get(hook.next)?;
            if !is_replaced(self, record) {
                return Some(record.kind.name());
            }
            hook.next += 1;
            hook.stats.merged += 1;
        }
    }

    fn describe(&self, hook: &Hook, variables: &mut dyn fmt::Write, input: &mut [u8]) -> usize {
        let record = if hook.of_leader { self.last_of_leader() } else { self.get(hook.next) };
        let Some(record) = record else { return 0 };
        let mut input = TextBuffer::new(input);
        let (id, time) = (self.id(record), record.time_ms);
        // The longest variables fit.
        let _ = write!(variables, "MIDGE_EVENT_TIME={time}\0MIDGE_EVENT_ID={id}\0");
        if record.has_member() {
            let Snapshot { address, state, incarnation, name, .. } = &record.member;
            let mut space = [0; TAGS_BYTES];
            let (tags, epoch) = (self.tags(record, &mut space), incarnation.epoch);
            let _ = write!(
                variables,
                "MIDGE_EVENT_ADDR={address}\0MIDGE_EVENT_STATE={state}\0MIDGE_EVENT_EPOCH={epoch}\0\
                 MIDGE_EVENT_NAME={name}\0MIDGE_EVENT_TAGS={tags}\0"
            );
        }
        self.json(record, &mut input);
        input.push(b"\n");
        input.len()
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
    use midge::{Address, Config, Incarnation, Instant, Node, State};
    use midge::{Change, Event};

    use super::*;
    use crate::programs::children::{INPUT_BYTES, VARIABLES_BYTES};
    use crate::programs::hooks::HookStats;
    use crate::services::events::KEPT;
    use crate::sys::socket::PATH_BYTES;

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
        let (node, mut events, mut hooks) = (node(), ring(), Hook::new(false));
        for (last, change) in changes {
            events.add(&*node, &member(*last, *change), 1);
        }
        let mut runs = Vec::new();
        while let Some(record) = events.next(&mut hooks).and(events.get(hooks.next)) {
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
        let (node, mut events, mut hooks) = (node(), ring(), Hook::new(false));
        for (epoch, change) in [(1, Joined), (1, Left), (2, Joined), (2, Updated), (3, Failed)] {
            events.add(&*node, &member_of(epoch, 2, change), 1);
        }
        let mut runs = Vec::new();
        while let Some(record) = events.next(&mut hooks).and(events.get(hooks.next)) {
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
        let (node, mut events, mut hooks) = (node(), ring(), Hook::new(false));
        let leader = Event::Leader { address: Some(node.status().own.address), term: Term::ZERO };
        let lost_leader = Event::Leader { address: None, term: Term::ZERO };
        for event in [Event::Isolated, lost_leader, leader, Event::Joined, Event::Isolated] {
            events.add(&*node, &event, 1);
        }
        let mut kinds = Vec::new();
        while let Some(record) = events.next(&mut hooks).and(events.get(hooks.next)) {
            kinds.push(record.kind.name());
            hooks.mark_started();
        }
        assert_eq!(kinds, ["isolated", "lost_leader", "leader", "joined", "isolated"]);
    }

    #[test]
    fn overwritten_events_are_counted_as_lost() {
        let (node, mut events, mut hooks) = (node(), ring(), Hook::new(false));
        for at in 0..KEPT + 44 {
            events.add(&*node, &member(at as u8, Change::Updated), 1);
        }
        // A repeated call returns the same event.
        for _ in 0..2 {
            assert!(events.next(&mut hooks).is_some());
            assert_eq!((hooks.next, hooks.stats.lost), (45, 44));
        }
    }

    #[test]
    fn longest_event_fits_into_the_variables_and_the_input() {
        let (mut node, mut events) = (node(), ring());
        let tags = format!("k={}", "t".repeat(TAGS_BYTES - 2));
        node.set_tags(NOW, &tags).unwrap();
        events.add(&*node, &member(1, Change::Recovered), u64::MAX);
        let (mut variables, mut input) = (String::new(), [0; INPUT_BYTES]);
        let len = events.describe(&Hook::new(false), &mut variables, &mut input);
        assert!(input[..len].ends_with(b"}\n"));
        let others = "MIDGE_API=\0MIDGE_EVENT_KIND=parameter_mismatch\0".len() + PATH_BYTES;
        // The longest address, name, epoch and id are longer than those here.
        let growth = 48 + midge::limits::NAME_BYTES + 20 + 20;
        let tags = if variables.contains(&tags) { 0 } else { TAGS_BYTES };
        assert!(variables.len() + others + growth + tags <= VARIABLES_BYTES, "{variables}");
    }
}
