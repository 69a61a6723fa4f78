use std::boxed::Box;
use std::vec::Vec;

use super::*;
use crate::address::Address;
use crate::council::codec::failure;
use crate::council::{Constants, Message, Version};
use crate::limits::MTU_BYTES;
use crate::wire::Section;
use crate::wire::tests::flip_each_bit;

const TOKEN: Token = Token([1, 2, 3, 4]);

/// The offset of the body, after the type and the length.
const BODY: usize = 2;

#[derive(Clone, Debug, PartialEq)]
enum Content {
    Announcement(Box<Announcement>),
    Ask(Token, LeaderRequest),
    Answer(Token, Answered),
    /// The version from which a change starts.
    ChangeFrom(Version),
    Inquiry(Inquiry),
    Ended(ToldEnd),
}

fn term(token: u64) -> Term {
    Term::from_token(token).unwrap()
}

/// A council announcement with this number of addresses.
fn beacon(count: u8) -> Announcement {
    let address = |host: u8| {
        if host.is_multiple_of(2) {
            Address::v6([host; 16], 6434)
        } else {
            Address::v4([10, 0, 0, host], 6434)
        }
    };
    let id = Version { term: term(1 << 40 | 7), seq: 300 };
    Announcement {
        cluster: 7 << 32,
        leader_id: 9,
        id,
        promise_ms: 3_000,
        addresses: (1..=count).map(address).collect(),
    }
}

fn answer(outcome: Outcome) -> Content {
    Content::Answer(TOKEN, Answered { outcome, term: term(300), constants: Constants::DEFAULT })
}

fn all() -> Vec<Content> {
    let mut all: Vec<Content> = Outcome::ALL.map(answer).into();
    all.extend(
        [1, 3, BEACON_ADDRESSES as u8].map(|count| Content::Announcement(beacon(count).into())),
    );
    all.extend(
        [
            LeaderRequest::Confirm { for_ms: 0 },
            LeaderRequest::Confirm { for_ms: LeaderRequest::CONFIRM_MS_MAX },
            LeaderRequest::Transfer { to: 0 },
            LeaderRequest::Transfer { to: u64::MAX },
            LeaderRequest::Change(Constants::DEFAULT),
        ]
        .map(|ask| Content::Ask(TOKEN, ask)),
    );
    all.extend([Version::ZERO, beacon(1).id].map(Content::ChangeFrom));
    all.extend([true, false].map(|is_asking| {
        let (is_seeking, reads_claim) = (!is_asking, is_asking);
        Content::Inquiry(Inquiry {
            cluster: 7 << 32,
            from: 9,
            age_ms: 300,
            is_asking,
            is_seeking,
            only_reads: is_seeking,
            reads_claim,
            knows_seeker: is_asking,
            removal: is_seeking.then(|| term(300)),
            removal_age_ms: if is_seeking { 400 } else { 0 },
            reading: if is_asking { Reading::Done } else { Reading::Failing },
            founder: 0,
            founder_age_ms: 0,
            founder_span_ms: 0,
        })
    }));
    all.push(Content::Inquiry(Inquiry {
        reads_claim: true,
        reading: Reading::Done,
        founder: 7 << 32 | 5,
        founder_age_ms: u32::MAX,
        founder_span_ms: u32::MAX,
        ..Inquiry::without_news(0, 9)
    }));
    let ended = EndedCouncil { cluster: 7 << 32, term: term(300) };
    all.extend([(0, true), (22_000, false)].map(|(age_ms, is_final)| {
        Content::Ended(ToldEnd { ended, leases_ms: 1_500, age_ms, is_final, id: age_ms })
    }));
    all
}

fn encoded(content: &Content) -> Vec<u8> {
    let mut buffer = [0xAA; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    assert!(encode(content, &mut builder), "{content:?}");
    builder.bytes().to_vec()
}

fn encode(content: &Content, builder: &mut Builder<'_>) -> bool {
    match content {
        Content::Announcement(beacon) => encode_beacon(beacon, builder),
        Content::Ask(token, ask) => encode_ask(*token, ask, builder),
        Content::Answer(token, answer) => encode_answer(*token, answer, builder),
        Content::ChangeFrom(from) => encode_change_from(*from, builder),
        Content::Inquiry(inquiry) => encode_inquiry(inquiry, builder),
        Content::Ended(told) => encode_ended(told, builder),
    }
}

/// Decodes a single section. Exactly one decoder has to accept a valid section, and none may accept a flawed one.
fn decoded(bytes: &[u8]) -> Option<Content> {
    let mut reader = Reader::new(bytes);
    let section = Section::read(&mut reader, false);
    if !reader.is_empty() || reader.failure().is_some() {
        return None;
    }
    let Section::Council(section) = section else { return None };
    let message: Option<Message> = section.decode(Address::NONE, Address::NONE);
    let beacon = section.beacon().map(|beacon| Content::Announcement(beacon.into()));
    let ask = section.ask().map(|(token, ask)| Content::Ask(token, ask));
    let answer = section.answer().map(|(token, answer)| Content::Answer(token, answer));
    let from = section.change_from().map(Content::ChangeFrom);
    let inquiry = section.inquiry().map(Content::Inquiry);
    let ended = section.ended().map(Content::Ended);
    let contents: Vec<Content> =
        [beacon, ask, answer, from, inquiry, ended].into_iter().flatten().collect();
    let count = contents.len() + usize::from(message.is_some());
    assert_eq!(count, usize::from(failure(&section).is_none()), "{bytes:02x?}");
    contents.into_iter().next()
}

#[test]
fn encoded_sections_decode_to_the_same_content() {
    for content in all() {
        assert_eq!(decoded(&encoded(&content)), Some(content));
    }
}

#[test]
fn section_without_room_is_not_appended() {
    for content in all() {
        let mut buffer = [0xAA; MTU_BYTES];
        let len = encoded(&content).len();
        let mut builder = Builder::new(&mut buffer[..len - 1]);
        assert!(!encode(&content, &mut builder) && builder.bytes().is_empty());
    }
}

#[test]
fn section_of_a_wrong_length_is_refused() {
    for content in all() {
        let bytes = encoded(&content);
        for end in 0..bytes.len() {
            assert_eq!(decoded(&bytes[..end]), None);
        }
        // Cuts or extends the body, and sets the length field to the new length. Sections with a long body are left
        // out, because their length field has two bytes.
        if bytes.len() < BODY + 127 {
            for end in BODY..bytes.len() {
                let mut cut = bytes[..end].to_vec();
                cut[1] = (end - BODY) as u8;
                assert_eq!(decoded(&cut), None);
            }
            let mut longer = [&bytes[..], &[0]].concat();
            longer[1] += 1;
            assert_eq!(decoded(&longer), None);
        }
    }
}

#[test]
fn section_with_a_flipped_bit_is_refused_or_decodes_to_another_value() {
    let (mut refused, mut accepted) = (0, 0);
    for content in all() {
        let counts = flip_each_bit(&content, encoded, decoded);
        (refused, accepted) = (refused + counts.0, accepted + counts.1);
    }
    assert!(refused > 300 && accepted > 1_000, "{refused} {accepted}");
}

#[test]
fn section_with_invalid_values_is_refused() {
    // An announcement has these fields: cluster (8 bytes), leader (8), term (6), `seq` (2), promise (2), number of
    // addresses. A request or an answer begins with its token (4) and its type or outcome (1). In an answer, a term (2)
    // follows. The default constants have 8 bytes before the number of voters.
    let [promise, count] = [BODY + 16 + 6 + 2, BODY + 16 + 6 + 2 + 2];
    for (content, at, byte, why) in [
        (Content::Announcement(beacon(1).into()), BODY + 4, 0, "no cluster"),
        (
            Content::Announcement(beacon(1).into()),
            promise + 1,
            0x00,
            "a promise with more bytes than it needs",
        ),
        (Content::Announcement(beacon(1).into()), count, 0, "no address"),
        (Content::Announcement(beacon(3).into()), count, 2, "more addresses than the number says"),
        (Content::Announcement(beacon(3).into()), count, 4, "fewer addresses than the number says"),
        (Content::Announcement(beacon(1).into()), count + 1, 5, "an unknown address family"),
        (
            Content::Ask(TOKEN, LeaderRequest::Confirm { for_ms: 1 }),
            BODY + 4,
            3,
            "an unknown request",
        ),
        (
            Content::Ask(TOKEN, LeaderRequest::Change(Constants::DEFAULT)),
            BODY + 4 + 1 + 8,
            2,
            "two voters",
        ),
        (Content::ChangeFrom(Version::ZERO), BODY + 1, 0x80, "a version that is cut off"),
        (answer(Outcome::Done), BODY + 4, 6, "an unknown outcome"),
        (answer(Outcome::Done), BODY + 4 + 1 + 2 + 8, 2, "two voters in an answer"),
    ] {
        let mut bytes = encoded(&content);
        assert_ne!(bytes[at], byte, "{why}");
        bytes[at] = byte;
        assert_eq!(decoded(&bytes), None, "{why}");
    }
    let longest = LeaderRequest::Confirm { for_ms: LeaderRequest::CONFIRM_MS_MAX };
    let mut bytes = encoded(&Content::Ask(TOKEN, longest));
    bytes[BODY + 5] += 1;
    assert_eq!(decoded(&bytes), None, "`for_ms` above its limit");
    let longest = Announcement { promise_ms: PROMISE_MS_MAX, ..beacon(1) };
    let mut bytes = encoded(&Content::Announcement(longest.into()));
    bytes[promise] += 1;
    assert_eq!(decoded(&bytes), None, "`promise_ms` above its limit");
}

#[test]
fn outcomes_are_listed_in_the_order_of_their_numbers() {
    for (number, outcome) in Outcome::ALL.iter().enumerate() {
        assert_eq!(*outcome as usize, number);
    }
}

#[test]
fn voter_limits_have_one_encoding() {
    let read = |body| PartSection::new(kind::VOTER_LIMITS, body).voter_limits();
    assert_eq!(read(&[5]), Some(VoterLimits { shortest_lease_ms: 5, least_term_secs: 0 }));
    assert_eq!(read(&[5, 7]), Some(VoterLimits { shortest_lease_ms: 5, least_term_secs: 7 }));
    for malformed in [&[][..], &[5, 0], &[5, 0x80], &[5, 7, 1]] {
        assert_eq!(read(malformed), None, "{malformed:?}");
    }
}
