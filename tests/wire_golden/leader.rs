//! Council announcements, requests to the leader and its answers: the values of the golden vectors,
//! and random ones.

use midge::Address;
use midge::council::{
    AnnouncedLeader, AwaitedLeader, ClaimCheck, ClaimStep, Constants, EndedCouncil, Inquiry,
    KnownConstants, NOBODY, PROMISE_MS_MAX, Reading, Remarks, ToldEnd, Version, VoterLimits,
};
use midge::limits::BEACON_ADDRESSES;
use midge::node::Announcement;
use midge::node::requests::{Answered, LeaderRequest, Outcome};
use proptest::prelude::*;

use crate::council::{C, CLUSTER, V6, any_term, any_version, constants, last_term, term, version};
use crate::model::{OwnedSection, RECEIVER, SENDER};

/// The token of a request. The answer has the same token. This is not a fencing token.
const TOKEN: [u8; 4] = [0x11, 0x12, 0x13, 0x14];

const INQUIRY: Inquiry = Inquiry {
    cluster: 7 << 32,
    from: 9,
    age_ms: 1_250,
    is_asking: true,
    is_seeking: false,
    only_reads: false,
    reads_claim: true,
    knows_seeker: true,
    removal: None,
    removal_age_ms: 0,
    reading: Reading::None,
    founder: 0,
    founder_age_ms: 0,
    founder_span_ms: 0,
};

/// The name of each golden vector in `vectors.txt`, and the section that it encodes.
pub(crate) fn vectors() -> Vec<(&'static str, OwnedSection)> {
    let beacon = |announcement| OwnedSection::Announcement(Box::new(announcement));
    let ask = |request| OwnedSection::Ask(TOKEN, request);
    let answer = |outcome, fencing_token, constants| {
        let term = term(fencing_token);
        OwnedSection::Answer(TOKEN, Answered { outcome, term, constants })
    };
    let constants = Constants {
        lease_ms: 10_000,
        promise_ms: 20_000,
        drift_ppm: 1_000,
        heartbeat_ms: 2_500,
        voters: 3,
    };
    let third = Address::v4([192, 168, 255, 254], 65_535);
    // The lower half of a cluster id is 0 until a forced recovery.
    let never_recovered = CLUSTER >> 32 << 32;
    vec![
        (
            "beacon",
            beacon(Announcement {
                cluster: never_recovered,
                leader_id: C,
                id: version(7, 302),
                promise_ms: 3_000,
                addresses: [SENDER, RECEIVER, third].into_iter().collect(),
            }),
        ),
        // A restarted voter remembers the council, but knows no leader.
        (
            "beacon_kept",
            beacon(Announcement {
                cluster: never_recovered,
                leader_id: NOBODY,
                id: version(7, 302),
                promise_ms: 3_000,
                addresses: [SENDER].into_iter().collect(),
            }),
        ),
        (
            "beacon_recovered",
            beacon(Announcement {
                cluster: CLUSTER,
                leader_id: C,
                id: version(1 << 40 | 1, 303),
                promise_ms: 20_000,
                addresses: [Address::v6(V6, 6434)].into_iter().collect(),
            }),
        ),
        ("beacon_largest", beacon(largest())),
        ("ask_confirm", ask(LeaderRequest::Confirm { for_ms: 1_500 })),
        ("ask_transfer", ask(LeaderRequest::Transfer { to: C })),
        ("ask_change", ask(LeaderRequest::Change(constants))),
        ("change_from", OwnedSection::ChangeFrom(version(7, 300))),
        ("inquiry", OwnedSection::Inquiry(INQUIRY)),
        (
            "inquiry_seeking",
            OwnedSection::Inquiry(Inquiry {
                cluster: 0,
                is_asking: false,
                is_seeking: true,
                reads_claim: false,
                knows_seeker: false,
                ..INQUIRY
            }),
        ),
        (
            "inquiry_removal",
            OwnedSection::Inquiry(Inquiry { removal: Some(term(7)), removal_age_ms: 6, ..INQUIRY }),
        ),
        (
            "inquiry_founder",
            OwnedSection::Inquiry(Inquiry {
                founder: 8,
                founder_age_ms: 5,
                founder_span_ms: 100,
                ..INQUIRY
            }),
        ),
        (
            "ended",
            OwnedSection::Ended(ToldEnd {
                ended: EndedCouncil { cluster: 7 << 32, term: term(7) },
                leases_ms: 100,
                age_ms: 5,
                is_final: true,
                id: 0,
            }),
        ),
        (
            "claim_check",
            OwnedSection::ClaimCheck(ClaimCheck {
                cluster: 7 << 32,
                age_ms: 5,
                step: ClaimStep::Answer,
            }),
        ),
        ("shortest_lease", voter_limits((960, 0))),
        ("least_term", voter_limits((0, 1_800_000_000))),
        (
            "predecessor",
            OwnedSection::Predecessor(EndedCouncil { cluster: 7 << 32, term: term(7) }),
        ),
        (
            "constants",
            OwnedSection::Constants(KnownConstants {
                id: Version { term: term(7), seq: 3 },
                constants: Constants::DEFAULT,
            }),
        ),
        ("answer", answer(Outcome::Done, 7, Constants::DEFAULT)),
        ("answer_too_soon", answer(Outcome::TooSoon, 1 << 40 | 9, constants)),
    ]
}

/// The longest announcement: the most addresses, all IPv6, and the greatest numbers.
fn largest() -> Announcement {
    let address = |last: u8| {
        let mut ip = V6;
        ip[15] = last;
        Address::v6(ip, 65_535)
    };
    Announcement {
        cluster: u64::MAX,
        leader_id: u64::MAX,
        id: Version { term: last_term(), seq: u64::MAX },
        promise_ms: 600_000,
        addresses: (1..=BEACON_ADDRESSES as u8).map(address).collect(),
    }
}

fn any_announcement() -> impl Strategy<Value = Announcement> {
    let count = 1..=BEACON_ADDRESSES;
    let address =
        (any::<bool>(), any::<[u8; 3]>(), 1..=u16::MAX).prop_map(|(v6, [a, b, c], port)| {
            if v6 {
                Address::v6([0x20, a, b, c, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], port)
            } else {
                Address::v4([10, a, b, c], port)
            }
        });
    let id =
        any_version().prop_filter("the term is not 0", |id| id.term > midge::council::Term::ZERO);
    let cluster = 1..=u64::MAX;
    (cluster, any::<u64>(), id, 0..=600_000_u32, prop::collection::vec(address, count)).prop_map(
        |(cluster, leader_id, id, promise_ms, addresses)| Announcement {
            cluster,
            leader_id,
            id,
            promise_ms,
            addresses: addresses.into_iter().collect(),
        },
    )
}

fn any_request() -> impl Strategy<Value = LeaderRequest> {
    prop_oneof![
        (0..=LeaderRequest::CONFIRM_MS_MAX).prop_map(|for_ms| LeaderRequest::Confirm { for_ms }),
        any::<u64>().prop_map(|to| LeaderRequest::Transfer { to }),
        constants().prop_map(LeaderRequest::Change),
    ]
}

/// A random section of one of the types in [`vectors`].
pub(crate) fn arbitrary() -> impl Strategy<Value = OwnedSection> {
    let token = any::<[u8; 4]>;
    let outcome = prop::sample::select(Outcome::ALL.to_vec());
    prop_oneof![
        any_announcement().prop_map(|value| OwnedSection::Announcement(Box::new(value))),
        (token(), any_request()).prop_map(|(token, request)| OwnedSection::Ask(token, request)),
        (token(), outcome, any_term(), constants()).prop_map(
            |(token, outcome, term, constants)| {
                OwnedSection::Answer(token, Answered { outcome, term, constants })
            }
        ),
        any_version().prop_map(OwnedSection::ChangeFrom),
        (any_announcement(), constants()).prop_map(|(Announcement { id, .. }, constants)| {
            OwnedSection::Constants(KnownConstants { id, constants })
        }),
        (any::<u32>(), prop_oneof![Just(0), any::<u32>()]).prop_map(voter_limits),
        (1..=u64::MAX, any_term())
            .prop_map(|(cluster, term)| OwnedSection::Predecessor(EndedCouncil { cluster, term })),
        (1..=u64::MAX, any::<[u32; 2]>(), any_announcement(), any_remarks(), 0..18_usize).prop_map(
            |(cluster, [age_ms, news], other, remarks, step)| {
                let (term, version, address) = (other.id.term, other.id, other.addresses[0]);
                let step = [
                    ClaimStep::Question,
                    ClaimStep::QuestionOfElected,
                    ClaimStep::Answer,
                    ClaimStep::QuestionAfterRestart { term, news, delays_election: false },
                    ClaimStep::QuestionAfterRestart { term, news, delays_election: true },
                    ClaimStep::Denial,
                    ClaimStep::Majority,
                    ClaimStep::Watch,
                    ClaimStep::LastLeader { term, is_unchecked: false },
                    ClaimStep::LastLeader { term, is_unchecked: true },
                    ClaimStep::HeldQuestion,
                    ClaimStep::Refutation { news },
                    ClaimStep::Held { is_unchecked: false, generation: term.generation() },
                    ClaimStep::Held { is_unchecked: true, generation: 0 },
                    ClaimStep::FirstFounder { founder: !cluster },
                    ClaimStep::Announced(remarks),
                    ClaimStep::Awaited(AwaitedLeader { address, version, rises: false }),
                    ClaimStep::Awaited(AwaitedLeader { address, version, rises: true }),
                ][step];
                OwnedSection::ClaimCheck(ClaimCheck { cluster, age_ms, step })
            }
        ),
        (1..=u64::MAX, any_term(), 0..=PROMISE_MS_MAX, any::<(u32, bool)>(), 0..1_u32 << 31)
            .prop_map(|(cluster, term, leases_ms, (age_ms, is_final), id)| {
                OwnedSection::Ended(ToldEnd {
                    ended: EndedCouncil { cluster, term },
                    leases_ms,
                    age_ms,
                    is_final,
                    id,
                })
            }),
        (
            1..=u64::MAX,
            1..=u64::MAX,
            any::<u32>(),
            any::<[bool; 5]>(),
            prop::option::of(any_term()),
            prop::sample::select(
                &[Reading::None, Reading::Failing, Reading::UnderWay, Reading::Done][..]
            )
        )
            .prop_map(|(cluster, from, age_ms, flags, removal, reading)| {
                let [is_asking, is_seeking, only_reads, reads_claim, knows_seeker] = flags;
                OwnedSection::Inquiry(Inquiry {
                    cluster,
                    from,
                    age_ms,
                    is_asking,
                    is_seeking,
                    only_reads: only_reads && is_seeking,
                    reads_claim,
                    knows_seeker,
                    removal,
                    removal_age_ms: removal.map_or(0, |_| !age_ms),
                    reading,
                    founder: from.rotate_left(age_ms),
                    founder_age_ms: age_ms.reverse_bits(),
                    founder_span_ms: age_ms.swap_bytes(),
                })
            }),
    ]
}

const fn voter_limits((shortest_lease_ms, least_term_secs): (u32, u32)) -> OwnedSection {
    OwnedSection::VoterLimits(VoterLimits { shortest_lease_ms, least_term_secs })
}

fn any_remarks() -> impl Strategy<Value = Remarks> {
    use AnnouncedLeader::{Believed, Lost, Unconfirmed, Waiting};
    let leaders = prop::sample::select(&[Believed, Unconfirmed, Waiting, Lost][..]);
    (any::<[bool; 4]>(), leaders).prop_map(
        |([has_old_origin, is_bound, has_old_leader, is_of_elected], leader)| Remarks {
            has_old_origin,
            is_bound,
            has_old_leader,
            is_of_elected,
            leader,
        },
    )
}
