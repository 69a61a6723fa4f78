//! The rules that a council rests on.

use crate::rules::RuleSet;

/// A rule of `docs/council.md`, with its number there if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// Election timeouts are random. The model checker breaks this rule, and chooses the candidates itself.
    WaitByChance,
    /// 1: a voter votes only once in a term.
    VoteOnce,
    /// 1: a voter does not vote for a candidate whose version is older than its own.
    VoteForCurrent,
    /// 3: while voters change, a quorum is a majority of the old voters and a majority of the new ones.
    BothMajorities,
    /// 4: a new leader keeps the joint configuration that it finds.
    InheritJoint,
    /// 5: a voter stores a version only if it is newer than its own.
    AcceptNewer,
    /// 7: voters change through a joint configuration.
    JointFirst,
    /// 7: a leader abandons only a change that it has proposed in this term.
    AbandonOwn,
    /// 7: the only old voter abandons its change before it steps down.
    AbandonBeforeStepDown,
    /// 8 (a): a heartbeat carries the greatest promise that its leader has requested so far.
    CarryPromise,
    /// 8 (b): a heartbeat also says when the leases of earlier leaders end.
    CarryFloor,
    /// 8: when the leader changes, a voter keeps its promises to earlier leaders.
    KeepFloor,
    /// 8, 12: a new leader waits until the promises that its voters made to other leaders are over.
    WaitForPromises,
    /// 9: a node that restarts assumes that it has made the longest possible promise.
    RestartAtMost,
    /// 9: while a voter writes a new version, a crash can leave the old one on its disk. Until the write has ended, the
    /// voter acknowledges heartbeats only if the old version allows their promises, too.
    DurableBound,
    /// 9: a large change of constants takes several steps.
    ConstantsInSteps,
    /// 10: an acknowledgement is valid only in its own term.
    AckOfTerm,
    /// 10: an acknowledgement is valid only for its own heartbeat.
    AckOfNumber,
    /// 12: a leader that has released its leadership does not claim to lead.
    ReleaseEnds,
    /// 12: after a release, the successor waits until the former leader's client leases have ended.
    WaitForClientLeases,
    /// 13: when a leader is asked to confirm its leadership, only acknowledgements of later heartbeats count.
    ConfirmAfterRequest,
    /// In monotonic time, a leader counts a shorter lease than its voters, because their clocks may drift apart.
    AllowForDrift,
    /// Votes and acknowledgements wait until the disk has the record on which they depend.
    DurableFirst,
    /// No node founds a council while a member remembers one.
    AwaitRememberedCouncil,
    /// A founder that has met other members still leaves its seeds time to answer.
    AwaitSeeds,
    /// A founder needs the answer of each founder whose final intention it has received.
    AwaitFinalFounder,
    /// The first term of a council, and the first one after a restart, is at least the Unix time.
    TermsFromTime,
    /// Founders with a list begin no lower than the time that most of their clocks show.
    TimeOfMostFounders,
    /// The check before a forced recovery counts old and new voters separately, as an election does.
    RecoveryCountsBothSets,
    /// The election timeout begins when the record is on the disk.
    TimeoutFromDurable,
    /// After a slow write of its vote, a voter leaves the other voters time for theirs.
    AwaitVotes,
    /// A voter with a slow disk helps no candidate a second time, until the other voters have had a turn.
    TakeTurns,
    /// A new leader waits for voters that still write its first version, even after it has had a lease.
    AwaitSlowVoters,
    /// A leader that takes too long for its first commit does not keep voters from elections.
    DoubtLeader,
    /// A leader changes constants only if they have not changed since the version that the sender has read.
    CompareVersions,
    /// A former leader tells all members that it leads no more, the voters repeat what they know of the leader,
    /// and members in doubt ask for a confirmation.
    RetractLeadership,
    /// A node does not vote while another live member has its id.
    SharedIdAbstains,
    /// Voters that have been away leave time for the news of a forced recovery, before one of them leads.
    AwaitNews,
    /// In an inquiry, an elected node waits for other members that are still asking their seeds.
    AwaitMembers,
    /// It also waits for members of which only other voters know that.
    ShareSeekers,
    /// An elected node waits for the clients of a predecessor of which it hears.
    AwaitPredecessor,
    /// A voter that stops stays while the quorum needs it, and the leader can change that.
    StayForQuorum,
    /// Voters that stop together do not count each other, and the leader replaces them if the quorum needs that.
    ReplaceStoppingVoters,
    /// A voter that stops waits for the silent members that its replacement needs.
    AwaitSilentMembers,
    /// A voter that stops does not count voters that lack their clocks, or do not answer the leader in time.
    CountUsefulVoters,
    /// When a voter stops, the other voters check their disks.
    CheckDisksAtStop,
    /// The last voter leaves only after the other members, which may tell new nodes of the council.
    OutlastLeavers,
    /// The last voter does not lead while it only waits to leave.
    RestAsLastVoter,
    /// When it expects no successor, it announces the council only to members that may vote or found one.
    TellOnlySuccessors,
    /// A leader without locks gives way to a voter that has them.
    PreferLeaderWithLocks,
    /// A node forgets a council that the mark in the founding claim replaces.
    GiveWayToMark,
    /// After its voters have returned, a leader also gives way to a mark that comes a little later.
    AwaitLateMark,
    /// It tells the other voters for how long it still does so.
    TellOfWatch,
    /// A voter doubts the news of a mark even if it has just read the claim.
    DoubtNewMark,
    /// A council takes a later generation than a mark that is gone.
    RiseAboveMark,
    /// Voters that return to a removed claim take a term of the present time.
    RiseAfterRemoval,
    /// A leader does so again after the next removal.
    RiseAfterEachRemoval,
    /// But it first reads the claim itself if only a member has told of that removal.
    ReadBeforeFurtherRise,
    /// They do not if the mark in that claim replaces their council.
    JudgeMarkBeforeRise,
    /// A reading does not confirm the council of a voter if its mark has a later generation.
    CompareHeldGeneration,
    /// They also do so if only another member can read the claim.
    ShareRemoval,
    /// A voter reads the claim before it believes an end that another node has inferred.
    DoubtEnd,
    /// A node without a claim stores the council that another member remembers.
    AdoptRememberedCouncil,
    /// A leader that leaves, and is elected again, does not repeat the transfer that has failed.
    TryOtherSuccessors,
    /// A leader that could go on leading checks the disks of the voters before a transfer.
    CheckDisksBeforeTransfer,
    /// A leader whose disk has failed also checks that its successor reaches a quorum.
    CheckLinksBeforeTransfer,
    /// A node without heartbeats stops naming a leader that nobody confirms.
    ConfirmLeader,
    /// A voter that cannot read the claim asks the other members before it believes an inferred end.
    AskForClaim,
    /// A node refuses a message with the id of a voter from another address. The first release does not.
    VoterAtItsAddress,
    /// While its inquiry keeps an elected node from leading, it does not hand over to nodes of the first release.
    InquireBeforeHandover,
    /// While a voter leaves or stops, an elected node may change the voters before a late claim arrives.
    ChangeBeforeLateClaim,
    /// While an elected node waits for the claim, each quorum of new voters has a node that reads it.
    KeepReaderOfClaim,
    /// If an earlier request may block the reading of the claim, the next attempt gets time after its end.
    AwaitBlockedReading,
    /// The reading of another member is enough for a change of voters.
    ShareReading,
    /// While a voter leaves, the leader tries members whose disks are writing last.
    PreferReadyLearner,
    /// If a learner of the first release is late, it soon removes the voters that leave, without a replacement.
    RemoveBesideLateOldLearner,
    /// A member that gets a vote at the end of an inquiry goes on with that one.
    ResumeInquiry,
    /// A member that is still asking its seeds takes the age of the next inquiry.
    TakeAgeOfNextInquiry,
    /// A founder on a list makes one of the first release take a term of the present time.
    RaiseOldFounder,
    /// A voter that reaches no quorum does not hold a candidate of the first release back.
    HelpOldCandidate,
    /// Beside a voter of the first release, a voter whose disk has failed does not answer requests for pre-votes.
    AbsentWithoutDisk,
    /// A node that knows of a successor lets no node of the first release lead before its council has overtaken that.
    OvertakeBeforeOldLeader,
    /// A leader overtakes a rival whose leader runs the first release, even if that rival has the greater cluster id.
    OvertakeOldRival,
    /// A node that leaves or stops first asks its seeds, and reads the claim, for an open inquiry.
    StayWhileSeeking,
    /// An elected node that knows of a removal of the claim raises its term before it hands over to any node.
    RiseBeforeHandover,
    /// A voter holds its inquiry for a candidate of the first release.
    InquireForOldCandidate,
    /// A voter with a slow disk stores its vote before it gives such a candidate a pre-vote.
    VoteInAdvance,
    /// It keeps the term of that vote from the other voters.
    HideTerm,
    /// A voter becomes a candidate when voters of the first release begin term after term among themselves.
    TakeOverOldRace,
    /// If it needs one of them instead, and has a slow disk, it stores its vote for a term well ahead.
    VoteAheadOfOldRace,
    /// A voter tells one that doubts an end that most voters are live. The first release does not.
    TellOfMajority,
    /// A voter that doubts an end counts the candidates of the first release that it does not know as voters.
    CountNewerVoters,
    /// The leader does not shorten the lease so far that another voter's bounded clock would be of no use.
    LeaseFitsAllClocks,
    /// When a voter of the first release has been leaving for a while, old members come before one that is writing.
    TryOldMemberInTime,
    /// An elected node gives way to a claim that a member has read in the inquiry.
    JudgeToldClaim,
    /// It first doubts that end, because a later reading may refute it.
    DoubtToldClaim,
    /// A member tells of such a claim after the inquiry, too, because the leader may have had no reading.
    WarnLeader,
    /// Silence does not make a voter believe a single reading of which a member has told.
    AwaitSecondReading,
    /// A voter that has restarted during its doubt votes again if another one could not be replaced otherwise.
    VoteInDoubt,
    /// A voter that doubts an end passes the doubt on with each message.
    HandDoubtOn,
    /// The nodes tell each other when their council last held the claim, and whether it leads without a reading.
    ShareHeldClaim,
    /// The members tell each other which council has given the claim back before theirs.
    SharePredecessor,
    /// Promises get margins while a voter may run the first release, whose clock a time service can slew.
    AllowForSlewing,
    /// During a race of old voters, a voter that has reached no quorum asks whether it does again.
    ProbeReach,
    /// A slow voter without which an old candidate cannot win votes ahead at the first request.
    VoteAheadAtOnce,
    /// A voter takes over in the second term of a race if all disks seem to be slow.
    TakeOverAtOnce,
    /// A leader that has not stored its newest version stays without a lease while old voters write it.
    OutlastOldWrites,
    /// A leader chooses again before an old learner with a slow disk replaces it.
    MeasureSuccessor,
    /// The only voter waits for a member of a later release before it takes an old one with a slow disk.
    WaitForLaterSuccessor,
    /// A member keeps the constants that come with an announcement.
    RememberConstants,
    /// A voter stops helping an old candidate that never asks for votes, if a later release can win instead.
    PreferLaterCandidate,
    /// A voter that lacks the newest version leaves the first attempts to end a race to the others.
    NewestTakesOverFirst,
    /// A candidate goes on waiting for slow old voters if a voter with a newer version refuses it.
    HoldDespiteNewerVoter,
    /// A voter leaves no trace if the claim shows its council in a later generation.
    NoTraceWhenOutrun,
    /// The leader moves votes to members with disks, and spreads them over the zones.
    ImprovePlacement,
    /// It moves a vote for that only to a member that writes fast, and reaches the other voters.
    TestOptionalLearner,
    /// While voters go, a leader that does not reach a learner chooses among the members that answer it.
    SearchReachableMembers,
    /// A voter that leaves waits for minutes if members need its vote, even if the council makes no progress.
    OutlastOutage,
    /// A node stores that its council has a successor.
    RememberSuccessor,
    /// A node keeps a longer promise that is announced without its constants.
    RememberPromise,
    /// If voters that the quorum needs leave beside slow disks, the leader removes all of them in one step.
    HandOverInOneStep,
    /// The successor of a leader that leaves need not wait until a check of the disks is committed.
    LearnBeforeCommit,
    /// Such a leader soon takes the joint configuration back if its successor falls silent.
    GiveUpSilentSuccessor,
    /// The leader replaces followers that could not elect its successor, because they do not reach each other.
    KeepFollowersLinked,
    /// One of several voters becomes the only one only if its disk has lately stored a version.
    CheckDiskOfLastVoter,
    /// Of two unrelated councils, one joins the other.
    MergeCouncils,
    /// Its nodes wait until the other one has greater fencing tokens.
    RiseBeforeMerge,
    /// That council takes their drift limit if an operator has raised it, and they wait for this, too.
    KeepDriftInMerge,
    /// Its voters also wait until they have met most voters of the other one.
    MeetVotersBeforeMerge,
    /// The members of the remaining council stay in it during the election for these tokens.
    AwaitOwnElection,
    /// The leader checks the disks before it starts an election for greater tokens.
    CheckDisksForRise,
    /// An elected node that knows of the other leader rises before it begins to lead.
    RiseBeforeLeading,
    /// An elected node waits for the leases of an unrelated council, unless its own council has led beside that one.
    AwaitUnrelatedLeader,
    /// An elected node does not wait without end for another one that waits, too.
    BreakTieOfWaits,
    /// It does not wait for a leader of the first release, or if claims bind both councils and its own token is greater.
    LeadBesideLastingLeader,
    /// If the other council has lost its leader, the waiting node rises before it begins to lead.
    RiseAboveLostLeader,
    /// It also rises above the last lease there if the next elected node there gets none.
    RiseAboveStuckCouncil,
    /// It does not check the disks before such a rise, because its wait might end meanwhile.
    RiseBeforeWaitEnds,
    /// A member that goes on announcing a lost leader says that this leader has no lease.
    TellOfLostLeader,
    /// So does a member that misses the broadcasts of its elected node, if a voter has told it of the wait.
    TellOfMissedWait,
    /// A member says so if it cannot confirm the leader that it announces, so it does not contradict one that has lost it.
    TellOfUnconfirmedLeader,
    /// An elected node leaves an unrelated council time for an election after its leader has stepped down.
    AwaitElectionThere,
    /// A node that has merged does not take the leases of its former council for those of the new one.
    ForgetFormerLeader,
    /// Nor does it take the tokens there for those of the new one, so it tells its elected node of the former leader.
    ForgetFormerTerm,
    /// While its elected node waits, a voter adds the announcement to each datagram.
    RepeatWait,
    /// The time for a tie of two elected nodes does not run while they wait for a third council.
    BreakTiesInOrder,
    /// What a node or its follower has heard of an unrelated council before the last lease of its own delays no election.
    YieldOnlyAfterAbsence,
    /// A member that passes on the announcement of a leader of the first release says so.
    TellOfOldLeader,
    /// A follower tells its elected node of an unrelated leader for which that node has to wait.
    TellOfUnrelatedLeader,
    /// It does so only if it has lately heard that leader itself.
    TellOnlyOfHeardLeader,
    /// It does so only if that leader has a greater token than its own council may have used.
    TellOnlyOfUsableLeader,
    /// The record of an unrelated council that replaces another one takes over the time of its tie.
    KeepTieInFullList,
    /// A leader that asks another one to rise says that it is still elected.
    StayElectedInRequest,
    /// A council that a founding claim binds has a higher rank than any council without one.
    RankByClaim,
    /// The members of a council of the first release tell each other of that origin once the council has risen.
    TellOldOrigin,
    /// After a merge, a node asks for no lock while those of its former council may last.
    AwaitFormerLocks,
    /// A node that changes over to another council loses its locks.
    LoseLocksOfFormerCouncil,
    /// A founder with a longer period waits longer for the members of an existing cluster.
    AwaitProbes,
    /// So does one with a silent seed, or with an introduction that is not complete.
    AwaitHellos,
    /// A node answers a datagram that it cannot accept because of a key.
    SendKeyNotice,
    /// So does a node whose driver has dropped the datagram because of a filter.
    SendFilterNotice,
    /// A node that requires sealing sends plain pings to its silent seeds.
    SendKeyProbe,
    /// A node asks its silent seeds whether one of them is an outsider that sends from another address.
    SendSourceProbe,
    /// A founder waits while an outsider knows a council, or may found one.
    AwaitOutsider,
    /// The members of a node with a key notice wait, too.
    RelayKeyNotice,
    /// A node refuses a recovery while an outsider knows a council.
    RecoveryAwaitsOutsider,
    /// A node of the first release learns that it has no vote in the council that has ended.
    DismissOldVoters,
    /// A leader does without true time if its window and the round trip to a quorum leave too little of a lease.
    IgnoreCostlyWindow,
    /// A lease that has certainly passed in true time stays over when the leader does without true time.
    ExpireHeartbeats,
    /// If a node or its voters may have been restored, it takes the number of its term from the time.
    RiseAfterRestore,
    /// A node keeps the latest generation that members have announced for its council.
    RememberGeneration,
    /// 9: a restarted voter learns which leader may rely on its forgotten promises, so that a release cancels them.
    ReleaseAfterRestart,
    /// A voter with a slow disk does not wait for the result of an election that nobody can win.
    EndFutileWait,
    /// A transfer to a node ends its absence, so it does not wait for the clients of a predecessor.
    HandoverShowsLeader,
    /// 9: a leader's own work comes before a loop of requests for other constants, or for a transfer.
    OwnWorkFirst,
    /// The members learn that an elected node has no lease yet.
    TellOfWait,
    /// An elected node also tells the members of a wait whose end it does not know.
    TellOfOpenWait,
    /// A node adds up the silence of a voter over its own terms.
    AddUpSilence,
    /// A node does not announce the generation of a recovery that it can still give up.
    TellOnlyOfCommittedRecovery,
    /// A node follows a leader without the tag `voter=keep` only to the address in the state of that leader.
    LeaderAtItsAddress,
    /// The id of an earlier node at a member's address does not show where a voter is.
    MoveByPresentId,
    /// Nor does it make a conflict of ids certain.
    ConflictByPresentId,
    /// A disruption counts as a long pause, even if the clocks show none.
    DisruptionIsPause,
    /// A node keeps two founders if it cannot tell which reading is the later one.
    KeepSecondFounder,
    /// A leader announces a change of the voters to each member at once.
    BroadcastVoters,
    /// A voter that stops counts only the answers that it has got since then.
    CountOnlyNewAnswers,
    /// A node that leaves stays until the removal that it has proposed is committed, even if all voters leave.
    CommitOwnRemoval,
    /// A member that knows of an end does not store a council that has begun before that end.
    AdoptNoEarlierCouncil,
    /// A voter that stops gives a leader of the first release more time to replace a lost voter.
    StayForOldLeader,
    /// Of the councils that other members remember, a node keeps the latest one.
    KeepLatestMemory,
    /// Of the councils that other members remember, a node prefers one that a founder would store to a first version.
    KeepStoredMemory,
    /// A node keeps a second remembered council, for the case that the first one turns out to have ended.
    KeepSecondMemory,
    /// The holder of the claim waits for a second remembered council that had no claim.
    AwaitSecondMemory,
    /// A member that knows no leader announces the council that it remembers whenever it sends its details.
    TellMemoryWithDetails,
    /// A node that has transferred its leadership in order to stop follows no transfer to itself.
    RefuseReturnedLeadership,
    /// A leader that is not to vote does not repeat a failed transfer, even while another voter leaves.
    PauseUrgentTransfers,
    /// An elected node that does not lead yet tells new voters when it last knew a leader.
    TellOfLastLeader,
}

impl From<Rule> for u32 {
    fn from(rule: Rule) -> Self {
        rule as Self
    }
}

/// Which of these rules hold. Only tests break some, to show that they are needed.
pub type Rules = RuleSet<Rule>;
