//! The sections of the council: the values of their golden vectors, and what their decoder refuses.

use midge::Address;
use midge::council::{
    Ack, Announcement, Answered, Append, Ask, Beat, Body, ChangeError, Changes, Configuration,
    Constants, CouncilId, Intent, LeaderRequest, Message, Mood, NO_TRUE_TIME, NOBODY,
    PROMISE_MS_MAX, Report, Section, Standing, State, Term, Version, Voter, Voters, Word,
};
use midge::limits::MTU_BYTES;
use midge::wire::{Builder, PartSection, kind, open};

use crate::vectors::vector;

pub(crate) const COUNCIL: CouncilId = CouncilId { recoveries: 1, id: 0x1122_3344_5566_7788 };
pub(crate) const A: u64 = 0xa1a2_a3a4_a5a6_a7a8;
pub(crate) const B: u64 = 0xb1b2_b3b4_b5b6_b7b8;
const C: u64 = 0xc1c2_c3c4_c5c6_c7c8;
const TOKEN: [u8; 4] = [0x11, 0x12, 0x13, 0x14];
const TERM: Term = Term::at_unix_secs(1_700_000_000);
const VERSION: Version = Version { term: TERM, seq: 3 };
const BEAT: Beat = Beat { round: 2, sent_ms: 3_000_000_000, span_ms: 1_000, true_ns: NO_TRUE_TIME };
const HEARTBEAT: Append = Append {
    beat: BEAT,
    has_committed: true,
    leads: true,
    elects: false,
    dismisses: Mood::Stays,
    state: None,
};

fn v4(id: u64, host: u8) -> Voter {
    Voter { id, address: Address::v4([10, 0, 0, host], 6434) }
}

fn v6(id: u64) -> Voter {
    Voter { id, address: Address::v6((0x2001_0db8 << 96 | 1_u128).to_be_bytes(), 6434) }
}

fn state() -> State {
    let configuration = Configuration::of([v4(A, 1), v4(B, 2), v4(C, 3)].into());
    State { version: VERSION, configuration, constants: Constants::DEFAULT }
}

fn joint() -> State {
    State {
        version: Version { seq: 4, ..VERSION },
        configuration: Configuration { old: [v4(A, 1)].into(), new: [v6(B)].into() },
        constants: Constants { claim_lease_ms: Some(60_000), ..Constants::DEFAULT },
    }
}

fn largest() -> State {
    State {
        version: Version { seq: 1 << 38, ..VERSION },
        configuration: Configuration {
            old: (1..8).map(v6).collect(),
            new: (8..15).map(v6).collect(),
        },
        constants: Constants {
            drift_ppm: 100_000,
            voters: 7,
            claim_lease_ms: Some(3_600_000),
            ..Constants::of_lease(400_000)
        },
    }
}

fn message(from: u64, body: Body) -> Section {
    Section::Message(Message { council: COUNCIL, from, term: TERM, body })
}

fn append(append: Append) -> Section {
    message(A, Body::Append(append))
}

fn ack(beat: Option<Beat>, mood: Mood, standing: Standing, has_window: bool) -> Section {
    let report = Report { mood, is_able: true, standing, has_window };
    message(B, Body::Ack(Ack { beat, stored: VERSION, report }))
}

fn announcement(council: CouncilId, word: Option<Word>) -> Section {
    Section::Announcement(Announcement { council, has_leader: word.is_some(), word })
}

fn answer(outcome: Result<(), ChangeError>, constants: Constants) -> Section {
    Section::Answered(Answered { token: midge::wire::Token(TOKEN), outcome, term: TERM, constants })
}

pub(crate) fn vectors() -> Vec<(&'static str, Section)> {
    let ask =
        |request| Section::Ask(Ask { token: midge::wire::Token(TOKEN), version: VERSION, request });
    let timed = Beat { true_ns: 1_700_000_000_000_000_000, ..BEAT };
    let changes = Changes { promise_ms: Some(4_000), voters: Some(5), ..Changes::default() };
    let word = |leader, serial, state| Some(Word { leader, serial, state });
    let oldest = CouncilId { recoveries: u32::MAX, ..COUNCIL };
    let first = Append { has_committed: false, leads: false, state: Some(joint()), ..HEARTBEAT };
    vec![
        ("pre_vote", message(A, Body::PreVote { version: VERSION })),
        ("pre_voted", message(B, Body::PreVoted { is_granted: true, stored: VERSION })),
        ("vote", message(A, Body::Vote { version: VERSION, is_transfer: true })),
        ("voted", message(B, Body::Voted { candidate: A })),
        ("append", append(HEARTBEAT)),
        ("append_true_time", append(Append { beat: timed, ..HEARTBEAT })),
        ("append_elects", append(Append { leads: false, elects: true, ..HEARTBEAT })),
        (
            "append_state",
            append(Append { dismisses: Mood::Leaves, state: Some(state()), ..HEARTBEAT }),
        ),
        ("append_joint", append(first)),
        ("append_ack", ack(Some(BEAT), Mood::Stays, Standing::Locks, false)),
        ("append_ack_news", ack(None, Mood::Stops, Standing::Job, true)),
        ("announcement", announcement(COUNCIL, word(A, 1, state()))),
        ("announcement_none", announcement(CouncilId::NONE, None)),
        ("announcement_largest", announcement(oldest, word(1, u32::MAX, largest()))),
        ("intent", Section::Intent(Intent { is_answer: false, founder: A, list: C })),
        ("intent_answer", Section::Intent(Intent { is_answer: true, founder: 1, list: 0 })),
        ("ask_confirm", ask(LeaderRequest::Confirm { for_ms: 500 })),
        ("ask_transfer", ask(LeaderRequest::Transfer { to: B })),
        ("ask_change", ask(LeaderRequest::Change(changes))),
        ("answer", answer(Ok(()), Constants::DEFAULT)),
        ("answer_too_soon", answer(Err(ChangeError::TooSoon), Constants::DEFAULT)),
    ]
}

/// The type and the body of the section in a golden vector.
fn golden(name: &str) -> (u8, Vec<u8>) {
    let vector = vector(name);
    let datagram = open(vector.cluster, &vector.bytes).expect(name);
    let section = datagram.sections().of_part(kind::COUNCIL).next().expect(name);
    (section.kind(), section.body().to_vec())
}

#[test]
fn later_fields_are_skipped_but_a_short_body_or_the_other_type_is_refused() {
    let decode = |kind, body: &[u8]| Section::decode(&PartSection::new(kind, body));
    for (name, section) in vectors() {
        let (kind, body) = golden(name);
        assert_eq!(decode(kind, &[&body[..], &[1, 2]].concat()), Some(section), "{name}");
        assert_eq!(decode(kind::COUNCIL_REQUEST + kind::COUNCIL_NOTE - kind, &body), None);
        assert!((0..body.len()).all(|len| decode(kind, &body[..len]).is_none()), "{name}");
    }
}

#[test]
fn section_that_no_node_can_have_sent_is_refused() {
    let with = |state| append(Append { state: Some(state), ..HEARTBEAT });
    let of = |old: Voters| with(State { configuration: Configuration::of(old), ..state() });
    let too_long = Beat { span_ms: PROMISE_MS_MAX + 1, ..BEAT };
    let body = Body::Voted { candidate: A };
    let refused = [
        message(NOBODY, body.clone()),
        Section::Message(Message { council: CouncilId::NONE, from: A, term: TERM, body }),
        message(A, Body::PreVote { version: Version { seq: u64::MAX, ..VERSION } }),
        append(Append { beat: too_long, ..HEARTBEAT }),
        ack(Some(too_long), Mood::Stays, Standing::Plain, false),
        with(State { version: Version { term: TERM.next(), seq: 0 }, ..state() }),
        with(State { constants: Constants { voters: 2, ..Constants::DEFAULT }, ..state() }),
        of(Voters::new()),
        of([v4(A, 1), v4(A, 2)].into()),
        of([v4(NOBODY, 1)].into()),
        of([Voter { id: A, address: Address::NONE }].into()),
        announcement(COUNCIL, Some(Word { leader: 1, serial: 1, state: state() })),
        announcement(CouncilId::NONE, Some(Word { leader: A, serial: 1, state: state() })),
        answer(Ok(()), Constants::NONE),
    ];
    for section in refused {
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        assert!(section.encode(&mut builder));
        let body = crate::model::bodies(builder.bytes())[0];
        assert_eq!(Section::decode(&PartSection::new(section.kind(), body)), None, "{section:?}");
    }
}
