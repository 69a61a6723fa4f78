//! The rules that the safety of locks rests on.

use crate::rules::RuleSet;

/// A rule for locks. Each description begins with the number of its section in `docs/locks.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// 1: a leader answers a request only while it has a valid claim to lead.
    ClaimFirst,
    /// 2: the leader keeps a lease in its table for the whole length, counted from when the request arrives.
    KeepWholeLease,
    /// 2: the holder counts its lease from when it sent the request.
    CountFromSending,
    /// 2: a lease is shorter for the holder than for the leader, because their clocks may drift.
    AllowForDrift,
    /// 2: a node with a bounded clock counts leases on this clock and on the monotonic one. A lease ends for the holder
    /// when it has ended on one of the two clocks, and for the leader when it has ended on both.
    UseBothClocks,
    /// 3: while a lock is held, the leader refuses requests for it with a different number of slots.
    SameSlots,
    /// 4: a lease that has ended is lost for good.
    LoseForGood,
    /// 5: an answer is valid only for the open request that it names.
    MatchRequest,
    /// 5: a node does not give back a grant on which a client may still rely.
    LetGrantExpire,
    /// 6: a new leader grants nothing until all earlier leases are over.
    WaitForLeases,
    /// 6: a new leader accepts every lease that a holder renews, even if there are more holders than slots.
    EvictNobody,
    /// 6: the leader refuses a renewal if leases with greater tokens take all slots.
    RefuseSurplus,
    /// 7: a new leader uses the table of the previous leader only when it has the whole table.
    InheritWhole,
    /// 7: a new leader uses the table of another leader only if that leader led in the previous term.
    InheritNextTerm,
    /// 7: a leader passes its table on only if its own wait for earlier leases (rule 6) is over.
    InheritAfterWait,
    /// 8: a node forgets its leases when its clock may have missed their end.
    ForgetAfterDisruption,
    /// 9: a leader begins a new block of tokens with each version of the replicated state.
    CountInBlock,
    /// 10: a lease is resumed only before its end.
    ResumeInTime,
    /// 10: one request at a time has a token.
    ResumeOnce,
    /// 11: a new leader does not say who holds a lock while it may not know all holders.
    ReportAfterWait,
    /// 12: a revoked lease stays in the table until it is given back, or has ended.
    KeepRevoked,
}

impl From<Rule> for u32 {
    fn from(rule: Rule) -> Self {
        rule as Self
    }
}

/// The rules that a node follows: all of them, except in a test that breaks one.
pub type Rules = RuleSet<Rule>;
