//! An operator asks this agent to give all members a new [`Choice`] of keys.
//!
//! 1. The agent asks all live members which keys they have, and asks them to reserve a version for the new choice. If a
//!    member objects, nothing changes.
//! 2. The agent sends the new choice to all live members, and waits until they have stored it.
//!
//! Of two changes at the same time, the one with the later version wins. `docs/messages.md` has the rules.

use heapless::Vec;
use midge::limits::KEYS;
use midge::message::Failure;
use midge::seal::Fingerprint;
use midge::{Address, Instant, Member};

use super::choice::{Choice, Version};
use super::question::{Question, Report};
use crate::services::messages::TOO_MANY_CALLS;
use crate::services::refusal::{Cause, Refusal};

/// How many objections the operator sees. Further ones are only counted.
const NAMED: usize = 8;

/// How many members an operator can exclude by their addresses.
const EXCLUDED: usize = 16;

/// Members that the agent does not ask, such as a stranger with a leaked key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Excluded {
    pub(crate) members: Vec<Address, EXCLUDED>,
    /// Also excludes all members with the tag `locks=no`. They do not handle messages, so they cannot answer.
    /// There may be more of them than fit into `members`.
    pub(crate) without_locks: bool,
}

impl Excluded {
    pub(super) fn contains(&self, member: &Member<'_>) -> bool {
        self.members.contains(&member.address) || self.without_locks && member.refuses_locks()
    }
}

/// How often the agent tries to reserve a version, at most. It tries again if a member knows a later version.
const TRIES: u8 = 5;

/// What the operator wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wish {
    /// All members seal with this key.
    Use(Fingerprint),
    /// No member accepts this key.
    Remove(Fingerprint),
}

impl Wish {
    pub(crate) const fn key(self) -> Fingerprint {
        match self {
            Self::Use(key) | Self::Remove(key) => key,
        }
    }
}

/// Why a member prevents a change, or has not stored the new choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Objection {
    /// It lacks the key with which all members are to seal.
    Lacks,
    /// It seals with the key that is to be removed.
    Seals,
    /// It would have no key in common with the members that have answered before it.
    NoCommonKey,
    /// It cannot write to its state directory.
    CannotStore,
    /// It has not answered, for this reason.
    Silent(Failure),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Objections {
    pub(crate) first: Vec<(Address, Objection), NAMED>,
    pub(crate) count: u32,
}

impl Objections {
    fn add(&mut self, member: Address, why: Objection) {
        self.count += 1;
        let _ = self.first.push((member, why));
    }
}

/// How a change has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// This many members have stored the new choice.
    Done(u32),
    /// Nothing has changed, because members object.
    Refused,
    /// Nothing has changed, because no member has the key.
    Unknown,
    /// Nothing has changed, because the key was removed earlier.
    Removed,
    /// Members have reserved or stored a later version, because of another change. That change wins.
    Outvoted,
    /// Nothing has changed, because this agent has too many requests.
    Busy,
}

impl End {
    /// How many members have stored the new choice, or why the change has failed.
    pub(crate) const fn result(self) -> Result<u32, Refusal> {
        let (cause, why) = match self {
            Self::Done(stored) => return Ok(stored),
            Self::Busy => return Err(TOO_MANY_CALLS),
            Self::Refused => (Cause::Conflict, "nothing has changed"),
            Self::Unknown => (
                Cause::NotFound,
                "no member has this key; see midge key list. To add a new key, write it to the key file of each \
                 node, and wait 10 s",
            ),
            Self::Removed => (
                Cause::Conflict,
                "this key was removed, and no member accepts it any more; make another one with midge keygen",
            ),
            Self::Outvoted => (
                Cause::Conflict,
                "somebody else has changed the keys at the same time; see midge key list",
            ),
        };
        Err(Refusal::new(cause, why))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Asking,
    Storing,
    Over(End, Instant),
}

#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) wish: Wish,
    pub(super) excluded: Excluded,
    /// The number by which the waiting client finds this change.
    pub(super) number: u32,
    /// The number of the request to the members, while the agent waits for their answers.
    pub(super) call: Option<u32>,
    /// The version of the new choice.
    pub(crate) version: Version,
    phase: Phase,
    tries: u8,
    /// The newest choice that a member has reported.
    newest: Choice,
    /// The latest version that a member has reserved or stored.
    latest: Version,
    /// A member has the key, knows that it was removed, or has not answered.
    may_know_key: bool,
    /// The keys that would remain on all members that have agreed to the removal; `None` until one has agreed.
    common_keys: Option<Vec<Fingerprint, KEYS>>,
    stored: u32,
    pub(crate) objections: Objections,
}

impl Change {
    pub(super) fn new(wish: Wish, excluded: Excluded, number: u32, version: Version) -> Self {
        Self {
            wish,
            excluded,
            number,
            call: None,
            version,
            phase: Phase::Asking,
            tries: 1,
            newest: Choice::NONE,
            latest: Version::NONE,
            may_know_key: false,
            common_keys: None,
            stored: 0,
            objections: Objections::default(),
        }
    }

    pub(crate) const fn end(&self) -> Option<(End, Instant)> {
        match self.phase {
            Phase::Over(end, at) => Some((end, at)),
            _ => None,
        }
    }

    pub(super) fn finish(&mut self, now: Instant, end: End) {
        self.phase = Phase::Over(end, now);
    }

    pub(super) fn add(&mut self, member: Address, answer: Result<Report, Failure>) {
        let report = match answer {
            Ok(report) => report,
            Err(failure) => {
                self.may_know_key = true;
                return self.objections.add(member, Objection::Silent(failure));
            }
        };
        let (key, chosen) = (self.wish.key(), report.choice.version);
        self.latest = self.latest.max(report.reserved);
        if self.phase == Phase::Storing {
            if chosen >= self.version {
                self.stored += 1;
            } else {
                self.objections.add(member, Objection::CannotStore);
            }
            return;
        }
        let has_key = report.keys.contains(&key);
        self.may_know_key |= has_key || report.choice.has_removed(key);
        match self.wish {
            Wish::Use(_) if !has_key => self.objections.add(member, Objection::Lacks),
            Wish::Remove(_) if report.keys.first() == Some(&key) => {
                self.objections.add(member, Objection::Seals);
            }
            Wish::Remove(_) => self.keep_common_key(member, &report.keys),
            Wish::Use(_) => {}
        }
        if chosen > self.newest.version {
            self.newest = report.choice;
        }
    }

    /// Members that seal with different keys may reach each other only under the key that is to be removed.
    fn keep_common_key(&mut self, member: Address, keys: &[Fingerprint]) {
        let is_common = |key: &Fingerprint| {
            *key != self.wish.key() && self.common_keys.as_ref().is_none_or(|all| all.contains(key))
        };
        let common: Vec<_, KEYS> = keys.iter().copied().filter(is_common).collect();
        if common.is_empty() {
            self.objections.add(member, Objection::NoCommonKey);
        } else {
            self.common_keys = Some(common);
        }
    }

    /// Returns the next question to the members; `None` if the change is over. Call this when all answers to the last
    /// question are added.
    pub(super) fn advance(&mut self, now: Instant, random: u32) -> Option<Question> {
        let is_latest = self.latest <= self.version;
        let end = match self.phase {
            Phase::Over(..) => return None,
            Phase::Storing if is_latest => End::Done(self.stored),
            Phase::Storing => End::Outvoted,
            Phase::Asking => match self.wish {
                Wish::Use(key) if self.newest.has_removed(key) => End::Removed,
                _ if !self.may_know_key => End::Unknown,
                _ if self.objections.count > 0 => End::Refused,
                _ if is_latest => return self.store(),
                _ if self.tries == TRIES => End::Outvoted,
                _ => {
                    self.version = self.latest.next(random);
                    self.tries += 1;
                    return Some(Question::Reserve(self.version));
                }
            },
        };
        self.finish(now, end);
        None
    }

    fn store(&mut self) -> Option<Question> {
        self.phase = Phase::Storing;
        let mut choice = Choice { version: self.version, ..self.newest.clone() };
        match self.wish {
            Wish::Use(key) => choice.in_use = key,
            Wish::Remove(key) => {
                if choice.in_use == key {
                    choice.in_use = Choice::FIRST_KEY;
                }
                choice.remove(key);
            }
        }
        Some(Question::Adopt(choice))
    }
}

#[cfg(test)]
mod tests {
    use midge::seal::Sealing;

    use super::*;

    const NOW: Instant = Instant::from_micros(1);
    const OLD: Fingerprint = Fingerprint(1);
    const NEW: Fingerprint = Fingerprint(2);
    const THIRD: Fingerprint = Fingerprint(3);

    fn member(host: u8) -> Address {
        Address::v4([10, 0, 0, host], 6434)
    }

    fn report(keys: &[Fingerprint], reserved: Version, choice: Choice) -> Report {
        let keys = keys.iter().copied().collect();
        Report { sealing: Sealing::Require, keys, reserved: reserved.max(choice.version), choice }
    }

    /// How a change ends after these answers to its first question; `None` if it goes on.
    fn end(wish: Wish, answers: &[Result<Report, Failure>]) -> Option<End> {
        let mut change = Change::new(wish, Excluded::default(), 1, Version::NONE.next(7));
        for (host, answer) in answers.iter().enumerate() {
            change.add(member(host as u8), answer.clone());
        }
        change.advance(NOW, 7);
        change.end().map(|(end, _)| end)
    }

    #[test]
    fn every_live_member_has_to_agree() {
        let has = |keys: &[Fingerprint]| Ok(report(keys, Version::NONE, Choice::NONE));
        let silent = Err(Failure::Lost);
        let mut removed = Choice::NONE;
        removed.remove(NEW);
        removed.version = Version::NONE.next(1);
        let removed = Ok(report(&[OLD], Version::NONE, removed));
        for (wish, answers, expected) in [
            (Wish::Use(NEW), [has(&[OLD, NEW]), has(&[NEW, OLD])], None),
            (Wish::Use(NEW), [has(&[OLD, NEW]), has(&[OLD])], Some(End::Refused)),
            (Wish::Use(NEW), [has(&[OLD, NEW]), silent.clone()], Some(End::Refused)),
            (Wish::Use(NEW), [has(&[OLD]), silent.clone()], Some(End::Refused)),
            (Wish::Use(NEW), [has(&[OLD]), has(&[OLD])], Some(End::Unknown)),
            (Wish::Use(NEW), [has(&[OLD, NEW]), removed.clone()], Some(End::Removed)),
            (Wish::Remove(OLD), [has(&[NEW, OLD]), has(&[NEW])], None),
            (Wish::Remove(OLD), [has(&[NEW, OLD]), has(&[OLD, NEW])], Some(End::Refused)),
            (Wish::Remove(OLD), [has(&[NEW, OLD]), has(&[THIRD, OLD])], Some(End::Refused)),
            (Wish::Remove(OLD), [has(&[NEW, OLD]), has(&[THIRD, OLD, NEW])], None),
            (Wish::Remove(OLD), [has(&[NEW, OLD]), silent], Some(End::Refused)),
            (Wish::Remove(OLD), [has(&[NEW]), has(&[NEW])], Some(End::Unknown)),
            // No member has the key, but one knows that it was removed. The operator can repeat the removal, because
            // other members may have missed it.
            (Wish::Remove(NEW), [has(&[OLD]), removed], None),
        ] {
            assert_eq!(end(wish, &answers), expected, "{wish:?} {answers:?}");
        }
    }

    #[test]
    fn key_is_not_unknown_while_a_member_is_silent_even_if_many_others_lack_the_key() {
        let lacks = Ok(report(&[OLD], Version::NONE, Choice::NONE));
        let mut answers = [const { Err(Failure::Lost) }; NAMED + 2];
        answers[..=NAMED].fill(lacks);
        assert_eq!(end(Wish::Use(NEW), &answers), Some(End::Refused));
        assert_eq!(end(Wish::Use(NEW), &answers[..=NAMED]), Some(End::Unknown));
    }

    #[test]
    fn later_version_wins() {
        let mut change = Change::new(Wish::Use(NEW), Excluded::default(), 1, Version::NONE.next(7));
        let other = Version::NONE.next(u32::MAX);
        change.add(member(1), Ok(report(&[OLD, NEW], other, Choice::NONE)));
        let Some(Question::Reserve(version)) = change.advance(NOW, 7) else {
            panic!("the agent should ask again: {change:?}");
        };
        assert!(version > other);
        change.add(member(1), Ok(report(&[OLD, NEW], version, Choice::NONE)));
        let Some(Question::Adopt(choice)) = change.advance(NOW, 7) else {
            panic!("the agent should send the choice: {change:?}");
        };
        assert_eq!((choice.version, choice.in_use), (version, NEW));
        // Meanwhile, the member has reserved a later version for the change of another agent.
        change.add(member(1), Ok(report(&[OLD, NEW], version.next(0), Choice::NONE)));
        change.advance(NOW, 7);
        assert_eq!(change.end(), Some((End::Outvoted, NOW)));
    }
}
