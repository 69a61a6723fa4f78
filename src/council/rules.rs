//! The parts of the rules of `docs/council.md` that a test can turn off, to show that each is needed.

use crate::rules::RuleSet;

/// A part of a rule. The number is that of the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rule {
    /// 1: a voter gives one vote a term.
    VoteOnce,
    /// 1: a vote counts when it is on the disk.
    StoreVote,
    /// 1: a vote counts only for its candidate, and in its term.
    MatchVote,
    /// 1: a voter votes only for a candidate whose version is at least its own.
    CompareVersions,
    /// 1: a voter helps no election while its promise lasts.
    KeepPromise,
    /// 3: a new leader leads once it has committed a version.
    CommitFirst,
    /// 3: a voter takes only a newer version than its own.
    TakeNewer,
    /// 3: a voter acknowledges the version on its disk, not the one in its memory.
    StoreVersion,
    /// 3: a voter acknowledges only heartbeats that it accepts.
    RefuseOldTerm,
    /// 3: an acknowledgement counts only in its term.
    MatchTerm,
    /// 3: a leader proposes one version at a time.
    ProposeOne,
    /// 4: the leader makes the promise, too.
    OwnPromise,
    /// 4: the leader counts a promise less the drift.
    AllowForDrift,
    /// 4: a promise counts in true time, too.
    BothClocks,
    /// 4: a lease ends in true time with the first of the promises that it rests on.
    LeastTrueTime,
    /// 4: a heartbeat asks for all that the leader has told clients.
    AskForTold,
    /// 4: no promise ever gets shorter.
    NeverShorten,
    /// 4: a voter accepts no promise that is longer than the `P` on its disk.
    PromiseWithinDisk,
    /// 4: a node is asked for a promise only if it has the last committed version, or gets the newest one.
    PromiseWithState,
    /// 4: `P` falls only when the leader's promises are that short.
    LowerPromiseLate,
    /// 4: after a start or a disruption, a node assumes a promise of `P`.
    AssumePromise,
    /// 4: after a disruption, a node is a follower.
    StepDownAtDisruption,
    /// 4: a confirmation rests on heartbeats that left after it was asked for.
    ConfirmAnew,
    /// 5: the voters change through a joint configuration.
    Joint,
    /// 5: a joint configuration needs a majority of each set.
    BothMajorities,
    /// 5: a node without a vote gets only committed versions.
    CommittedForGuests,
    /// 6: a leader that transfers stops leading.
    StopAtTransfer,
    /// 6: a leader that transfers waits until all that it has told clients is over.
    AwaitTold,
    /// 8: a voter that stops or leaves waits for its dismissal.
    AwaitDismissal,
    /// 9: the first leader after a forced recovery waits for `P`.
    WaitAfterRecovery,
    /// 12: a reading of an entry with a challenge gives no right to lead.
    HeedChallenge,
    /// 12: the right to lead counts from the start of a reading.
    CountFromStart,
    /// 12: a takeover waits for `D`.
    AwaitClaimLease,
    /// 12: the last leader ends its council only when all that it has told clients is over.
    AwaitToldAtEnd,
}

impl From<Rule> for u32 {
    fn from(rule: Rule) -> Self {
        rule as Self
    }
}

/// The rules that a node follows: all of them, except in a test that breaks one.
pub type Rules = RuleSet<Rule>;
