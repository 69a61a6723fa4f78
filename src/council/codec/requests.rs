//! Encodes and decodes the council announcement (*beacon*), requests to the leader (*ask*), its answers, and inquiries.
//! `docs/wire.md` has their bytes (1.9) and rules (2.12, 2.13 and 2.16).

use super::{
    put_constants, put_ids, put_term, put_version, read_constants, read_term, read_version,
};
use crate::council::{
    AnnouncedLeader, Announcement, Answered, AwaitedLeader, ClaimCheck, ClaimStep, EndedCouncil,
    Inquiry, KnownConstants, LeaderRequest, NOBODY, Outcome, PROMISE_MS_MAX, Reading, Remarks,
    Term, ToldEnd, Version, VoterLimits,
};
use crate::limits::BEACON_ADDRESSES;
use crate::wire::codec::{Builder, Reader, Token};
use crate::wire::{PartSection, kind};

#[cfg(test)]
mod tests;

// The kinds of requests to the leader, one byte each.
const CONFIRM: u8 = 0;
const TRANSFER: u8 = 1;
const CHANGE: u8 = 2;

// The flags of an inquiry; the other bits are 0.
const ASKING: u8 = 1;
const SEEKING: u8 = 2;
const READS_CLAIM: u8 = 4;
const KNOWS_SEEKER: u8 = 8;
const KNOWS_REMOVAL: u8 = 16;
const ONLY_READS: u8 = 128;

/// The two bits in between have the position of the reading in this list.
const READINGS: [Reading; 4] = [Reading::None, Reading::Failing, Reading::UnderWay, Reading::Done];
const READING_SHIFT: u8 = 5;

/// The steps of a claim check.
const QUESTION: u8 = 0;
const ANSWER: u8 = 1;
const QUESTION_AFTER_RESTART: u8 = 2;
const DENIAL: u8 = 3;
const REFUTATION: u8 = 4;
const QUESTION_FOR_ELECTION: u8 = 5;
const MAJORITY: u8 = 6;
const HELD: u8 = 7;
const HELD_UNCHECKED: u8 = 8;
const HELD_QUESTION: u8 = 9;
const QUESTION_OF_ELECTED: u8 = 10;
const FIRST_FOUNDER: u8 = 11;
const LAST_LEADER: u8 = 12;
const LAST_LEADER_UNCHECKED: u8 = 13;
const WATCH: u8 = 14;
const AWAITED: u8 = 20;
const AWAITED_WITH_RISE: u8 = 21;
/// The steps from the first to the last of these follow an announcement. Their lower six bits are the remarks.
const ANNOUNCED: u8 = 128;
const LAST_ANNOUNCED: u8 = 191;

// The flags of the remarks.
const OLD_ORIGIN: u8 = 1;
const BOUND: u8 = 2;
const OLD_LEADER: u8 = 4;
const OF_ELECTED: u8 = 8;

/// The next two bits have a position in this list.
const ANNOUNCED_LEADERS: [AnnouncedLeader; 4] = [
    AnnouncedLeader::Believed,
    AnnouncedLeader::Unconfirmed,
    AnnouncedLeader::Waiting,
    AnnouncedLeader::Lost,
];
const ANNOUNCED_LEADER_SHIFT: u8 = 4;

impl PartSection<'_> {
    /// The council announcement; `None` if the section has none.
    #[must_use]
    pub fn beacon(&self) -> Option<Announcement> {
        let mut beacon = Announcement::NONE;
        self.read_as(kind::BEACON, |r| read_beacon(r, &mut beacon))?;
        Some(beacon)
    }

    /// A request to the leader, and its token; `None` if the section has none.
    #[must_use]
    pub fn ask(&self) -> Option<(Token, LeaderRequest)> {
        self.read_as(kind::ASK, |r| (r.token(), read_ask(r)))
    }

    /// An answer of the leader, and the token of the request; `None` if the section has none.
    #[must_use]
    pub fn answer(&self) -> Option<(Token, Answered)> {
        self.read_as(kind::ANSWER, |r| (r.token(), read_answer(r)))
    }

    /// The version from which a change starts. If the constants may have changed since then, the leader refuses the
    /// change. `None` if the section has no such version.
    #[must_use]
    pub fn change_from(&self) -> Option<Version> {
        self.read_as(kind::CHANGE_FROM, read_version)
    }

    /// What the sender tells of its inquiry; `None` if the section has no inquiry.
    #[must_use]
    pub fn inquiry(&self) -> Option<Inquiry> {
        self.read_as(kind::INQUIRY, read_inquiry)
    }

    /// The news that a council has ended; `None` if the section has no such news.
    #[must_use]
    pub fn ended(&self) -> Option<ToldEnd> {
        self.read_as(kind::ENDED, read_ended)
    }

    /// A question about the founding claim, or an answer; `None` if the section has neither.
    #[must_use]
    pub fn claim_check(&self) -> Option<ClaimCheck> {
        self.read_as(kind::CLAIM_CHECK, read_claim_check)
    }

    /// The limits of the sender; `None` if the section has none.
    #[must_use]
    pub fn voter_limits(&self) -> Option<VoterLimits> {
        self.read_as(kind::VOTER_LIMITS, read_voter_limits)
    }

    /// The last council that has given the founding claim back; `None` if the section names none.
    #[must_use]
    pub fn predecessor(&self) -> Option<EndedCouncil> {
        self.read_as(kind::PREDECESSOR, read_ended_council)
    }

    /// The newest constants of the council that the same datagram announces; `None` if the section has none.
    #[must_use]
    pub fn known_constants(&self) -> Option<KnownConstants> {
        self.read_as(kind::CONSTANTS, read_known_constants)
    }
}

/// Reads a section to check whether it is valid. If not, [`Reader::failure`] then says why.
pub(super) fn read_any(kind: u8, r: &mut Reader<'_>) {
    match kind {
        kind::BEACON => read_beacon(r, &mut Announcement::NONE.clone()),
        kind::ASK => drop((r.token(), read_ask(r))),
        kind::ANSWER => drop((r.token(), read_answer(r))),
        kind::INQUIRY => drop(read_inquiry(r)),
        kind::ENDED => drop(read_ended(r)),
        kind::CLAIM_CHECK => drop(read_claim_check(r)),
        kind::VOTER_LIMITS => drop(read_voter_limits(r)),
        kind::CHANGE_FROM => drop(read_version(r)),
        _ => drop(read_ended_council(r)),
    }
}

fn read_voter_limits(r: &mut Reader<'_>) -> VoterLimits {
    let shortest_lease_ms = r.varint();
    let has_term = !r.is_empty();
    let least_term_secs = if has_term { r.varint() } else { 0 };
    r.check(has_term == (least_term_secs != 0));
    VoterLimits { shortest_lease_ms, least_term_secs }
}

fn read_known_constants(r: &mut Reader<'_>) -> KnownConstants {
    let known = KnownConstants { id: read_version(r), constants: read_constants(r) };
    r.check(known.is_valid());
    known
}

#[inline(never)]
fn read_beacon(r: &mut Reader<'_>, beacon: &mut Announcement) {
    beacon.cluster = r.u64();
    beacon.leader_id = r.u64();
    beacon.id = read_version(r);
    beacon.promise_ms = r.varint();
    let count = r.byte();
    r.check(beacon.cluster != 0 && beacon.id.term > Term::ZERO);
    r.check((1..=BEACON_ADDRESSES).contains(&usize::from(count)));
    r.check(beacon.promise_ms <= PROMISE_MS_MAX);
    for _ in 0..count {
        if beacon.addresses.push(r.address_with_family()).is_err() {
            break;
        }
    }
}

fn read_ask(r: &mut Reader<'_>) -> LeaderRequest {
    match r.byte() {
        CONFIRM => {
            let for_ms = r.varint();
            r.check(for_ms <= LeaderRequest::CONFIRM_MS_MAX);
            LeaderRequest::Confirm { for_ms }
        }
        TRANSFER => LeaderRequest::Transfer { to: r.u64() },
        what => {
            r.check(what == CHANGE);
            LeaderRequest::Change(read_constants(r))
        }
    }
}

fn read_answer(r: &mut Reader<'_>) -> Answered {
    let outcome = Outcome::ALL.get(usize::from(r.byte()));
    r.check(outcome.is_some());
    Answered {
        outcome: outcome.copied().unwrap_or(Outcome::NotLeader),
        term: read_term(r),
        constants: read_constants(r),
    }
}

fn read_inquiry(r: &mut Reader<'_>) -> Inquiry {
    let (cluster, from) = (r.u64(), r.u64());
    r.check(from != NOBODY);
    let (age_ms, flags) = (r.varint(), r.byte());
    let [is_asking, is_seeking, only_reads, reads_claim, knows_seeker, knows_removal] =
        [ASKING, SEEKING, ONLY_READS, READS_CLAIM, KNOWS_SEEKER, KNOWS_REMOVAL]
            .map(|bit| flags & bit != 0);
    let reading = READINGS[usize::from(flags >> READING_SHIFT) % READINGS.len()];
    r.check(is_seeking || !only_reads);
    r.check(cluster != 0 || !is_asking);
    let removal = knows_removal.then(|| read_term(r));
    let removal_age_ms = if knows_removal { r.varint() } else { 0 };
    let founder = r.u64();
    let (founder_age_ms, founder_span_ms) =
        if founder == NOBODY { (0, 0) } else { (r.varint(), r.varint()) };
    Inquiry {
        cluster,
        from,
        age_ms,
        is_asking,
        is_seeking,
        only_reads,
        reads_claim,
        knows_seeker,
        removal,
        removal_age_ms,
        reading,
        founder,
        founder_age_ms,
        founder_span_ms,
    }
}

fn read_ended_council(r: &mut Reader<'_>) -> EndedCouncil {
    let ended = EndedCouncil { cluster: r.u64(), term: read_term(r) };
    r.check(ended.cluster != 0);
    ended
}

fn read_ended(r: &mut Reader<'_>) -> ToldEnd {
    let ended = read_ended_council(r);
    let leases_ms = r.varint();
    r.check(leases_ms <= PROMISE_MS_MAX);
    let (age_ms, last) = (r.varint(), r.varint());
    ToldEnd { ended, leases_ms, age_ms, is_final: last & 1 == 1, id: last >> 1 }
}

fn read_claim_check(r: &mut Reader<'_>) -> ClaimCheck {
    let cluster = r.u64();
    r.check(cluster != 0);
    let age_ms = r.varint();
    let step = match r.byte() {
        QUESTION => ClaimStep::Question,
        QUESTION_OF_ELECTED => ClaimStep::QuestionOfElected,
        ANSWER => ClaimStep::Answer,
        step @ (QUESTION_AFTER_RESTART | QUESTION_FOR_ELECTION) => {
            let delays_election = step == QUESTION_FOR_ELECTION;
            ClaimStep::QuestionAfterRestart {
                term: read_term(r),
                news: r.varint(),
                delays_election,
            }
        }
        DENIAL => ClaimStep::Denial,
        step @ ANNOUNCED..=LAST_ANNOUNCED => ClaimStep::Announced(Remarks {
            has_old_origin: step & OLD_ORIGIN != 0,
            is_bound: step & BOUND != 0,
            has_old_leader: step & OLD_LEADER != 0,
            is_of_elected: step & OF_ELECTED != 0,
            leader: ANNOUNCED_LEADERS[usize::from(step >> ANNOUNCED_LEADER_SHIFT & 3)],
        }),
        step @ (AWAITED | AWAITED_WITH_RISE) => {
            let (version, address) = (read_version(r), r.address_with_family());
            ClaimStep::Awaited(AwaitedLeader { address, version, rises: step == AWAITED_WITH_RISE })
        }
        MAJORITY => ClaimStep::Majority,
        WATCH => ClaimStep::Watch,
        step @ (LAST_LEADER | LAST_LEADER_UNCHECKED) => ClaimStep::LastLeader {
            term: read_term(r),
            is_unchecked: step == LAST_LEADER_UNCHECKED,
        },
        HELD_QUESTION => ClaimStep::HeldQuestion,
        FIRST_FOUNDER => ClaimStep::FirstFounder { founder: r.u64() },
        step @ (HELD | HELD_UNCHECKED) => {
            ClaimStep::Held { is_unchecked: step == HELD_UNCHECKED, generation: r.u16() }
        }
        step => {
            r.check(step == REFUTATION);
            ClaimStep::Refutation { news: r.varint() }
        }
    };
    ClaimCheck { cluster, age_ms, step }
}

/// Appends a council announcement, or returns `false` if there is no room.
pub fn encode_beacon(beacon: &Announcement, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::BEACON, |b| {
        put_ids(b, [beacon.cluster, beacon.leader_id]);
        put_version(b, beacon.id);
        b.put_varint(beacon.promise_ms);
        b.put(&[beacon.addresses.len() as u8]);
        for address in &beacon.addresses {
            b.put_address_with_family(address);
        }
        true
    })
}

/// Appends a request to the leader, or returns `false` if there is no room.
pub fn encode_ask(Token(token): Token, ask: &LeaderRequest, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::ASK, |b| {
        b.put(&token);
        match ask {
            LeaderRequest::Confirm { for_ms } => {
                b.put(&[CONFIRM]);
                b.put_varint(*for_ms);
            }
            LeaderRequest::Transfer { to } => {
                b.put(&[TRANSFER]);
                put_ids(b, [*to]);
            }
            LeaderRequest::Change(constants) => {
                debug_assert!(constants.are_valid(), "these constants are invalid");
                b.put(&[CHANGE]);
                put_constants(b, constants);
            }
        }
        true
    })
}

/// Appends an answer of the leader, or returns `false` if there is no room.
pub fn encode_answer(Token(token): Token, answer: &Answered, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::ANSWER, |b| {
        b.put(&token);
        b.put(&[answer.outcome as u8]);
        put_term(b, answer.term);
        put_constants(b, &answer.constants);
        true
    })
}

/// Appends the version from which a change starts, or returns `false` if there is no room.
pub fn encode_change_from(from: Version, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::CHANGE_FROM, |b| {
        put_version(b, from);
        true
    })
}

/// Appends the newest constants of the announced council, or returns `false` if there is no room.
pub fn encode_known_constants(known: &KnownConstants, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::CONSTANTS, |b| {
        put_version(b, known.id);
        put_constants(b, &known.constants);
        true
    })
}

/// Appends the limits of a voter, or returns `false` if there is no room.
pub fn encode_voter_limits(limits: VoterLimits, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::VOTER_LIMITS, |b| {
        b.put_varint(limits.shortest_lease_ms);
        if limits.least_term_secs != 0 {
            b.put_varint(limits.least_term_secs);
        }
        true
    })
}

/// Appends an inquiry, or returns `false` if there is no room.
pub fn encode_inquiry(inquiry: &Inquiry, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::INQUIRY, |b| {
        let flag = |is_set, bit| if is_set { bit } else { 0 };
        put_ids(b, [inquiry.cluster, inquiry.from]);
        b.put_varint(inquiry.age_ms);
        let flags = flag(inquiry.is_asking, ASKING)
            | flag(inquiry.is_seeking, SEEKING)
            | flag(inquiry.only_reads, ONLY_READS)
            | flag(inquiry.reads_claim, READS_CLAIM)
            | flag(inquiry.knows_seeker, KNOWS_SEEKER)
            | flag(inquiry.removal.is_some(), KNOWS_REMOVAL)
            | (inquiry.reading as u8) << READING_SHIFT;
        b.put(&[flags]);
        if let Some(term) = inquiry.removal {
            put_term(b, term);
            b.put_varint(inquiry.removal_age_ms);
        }
        put_ids(b, [inquiry.founder]);
        if inquiry.founder != NOBODY {
            b.put_varint(inquiry.founder_age_ms);
            b.put_varint(inquiry.founder_span_ms);
        }
        true
    })
}

/// Appends the news that a council has ended, or returns `false` if there is no room.
pub fn encode_ended(told: &ToldEnd, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::ENDED, |b| {
        put_ids(b, [told.ended.cluster]);
        put_term(b, told.ended.term);
        b.put_varint(told.leases_ms);
        b.put_varint(told.age_ms);
        b.put_varint(told.id << 1 | u32::from(told.is_final));
        true
    })
}

/// Appends the last council that has given the founding claim back, or returns `false` if there is no room.
pub fn encode_predecessor(ended: &EndedCouncil, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::PREDECESSOR, |b| {
        put_ids(b, [ended.cluster]);
        put_term(b, ended.term);
        true
    })
}

/// Appends a question about the founding claim or an answer, or returns `false` if there is no room.
pub fn encode_claim_check(check: &ClaimCheck, builder: &mut Builder<'_>) -> bool {
    builder.section(kind::CLAIM_CHECK, |b| {
        put_ids(b, [check.cluster]);
        b.put_varint(check.age_ms);
        match check.step {
            ClaimStep::Question => b.put(&[QUESTION]),
            ClaimStep::QuestionOfElected => b.put(&[QUESTION_OF_ELECTED]),
            ClaimStep::Answer => b.put(&[ANSWER]),
            ClaimStep::QuestionAfterRestart { term, news, delays_election } => {
                b.put(&[if delays_election {
                    QUESTION_FOR_ELECTION
                } else {
                    QUESTION_AFTER_RESTART
                }]);
                put_term(b, term);
                b.put_varint(news);
            }
            ClaimStep::Announced(remarks) => {
                let flags = (u8::from(remarks.has_old_origin) * OLD_ORIGIN)
                    | (u8::from(remarks.is_bound) * BOUND)
                    | (u8::from(remarks.has_old_leader) * OLD_LEADER)
                    | (u8::from(remarks.is_of_elected) * OF_ELECTED);
                b.put(&[ANNOUNCED | flags | (remarks.leader as u8) << ANNOUNCED_LEADER_SHIFT]);
            }
            ClaimStep::Awaited(AwaitedLeader { address, version, rises }) => {
                b.put(&[if rises { AWAITED_WITH_RISE } else { AWAITED }]);
                put_version(b, version);
                b.put_address_with_family(&address);
            }
            ClaimStep::Denial => b.put(&[DENIAL]),
            ClaimStep::Majority => b.put(&[MAJORITY]),
            ClaimStep::Watch => b.put(&[WATCH]),
            ClaimStep::LastLeader { term, is_unchecked } => {
                b.put(&[if is_unchecked { LAST_LEADER_UNCHECKED } else { LAST_LEADER }]);
                put_term(b, term);
            }
            ClaimStep::HeldQuestion => b.put(&[HELD_QUESTION]),
            ClaimStep::Held { is_unchecked, generation } => {
                b.put(&[if is_unchecked { HELD_UNCHECKED } else { HELD }]);
                b.put(&generation.to_le_bytes());
            }
            ClaimStep::FirstFounder { founder } => {
                b.put(&[FIRST_FOUNDER]);
                put_ids(b, [founder]);
            }
            ClaimStep::Refutation { news } => {
                b.put(&[REFUTATION]);
                b.put_varint(news);
            }
        }
        true
    })
}
