//! The files of version 0.1 open with the values in `tests/fixtures/format-1/README.md`.

use midge::council::{CouncilId, State};

use super::*;

pub(super) fn fixture(name: &str) -> Vec<u8> {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/format-1");
    fs::read(format!("{root}/{name}/council")).unwrap()
}

fn address(host: u8) -> Address {
    Address::v4([127, 0, 88, host], 6434)
}

/// The record of a fixture, which has to belong to the node at this address.
fn open(name: &str, host: u8) -> Record {
    let folder = Folder::new();
    fs::write(folder.file(), fixture(name)).unwrap();
    let owner = Owner { cluster: "fixture", address: address(host), machine: 0xdc81_ee6d };
    let mut file = CouncilFile::new(owner, fork);
    file.read(folder.fd.as_fd()).unwrap();
    let (record, new_id) = file.begin(owner.address).unwrap();
    assert_eq!(new_id, None, "{name}");
    record
}

fn constants([lease_ms, promise_ms, drift_ppm, heartbeat_ms]: [u32; 4], voters: u8) -> Constants {
    Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters, claim_lease_ms: None }
}

/// The host and the node id of each fixture that has a vote.
const VOTERS: [(&str, u8, u64); 11] = [
    ("voter-1", 1, 0x9666_2e80_50db_039d),
    ("voter-2", 2, 0x9408_13f9_b2c0_b274),
    ("voter-3", 3, 0xd3a8_284f_6fc3_b188),
    ("only-voter", 11, 0x01f1_050d_cbf4_edde),
    ("joint-1", 21, 0xd31f_5200_2bba_2a6b),
    ("joint-2", 22, 0xde25_5598_6e31_932b),
    ("joint-3", 23, 0x9e4d_54f5_89bf_8acc),
    ("joint-4", 24, 0xf383_589f_fb84_6d1b),
    ("with-claim", 31, 0xba48_ab78_12c2_5b31),
    ("recovered", 41, 0xbb6c_d937_b18f_5be8),
    ("with-keys", 51, 0x1eb2_e299_7895_f135),
];

#[test]
fn voters_open_with_their_id_term_vote_voters_and_constants() {
    let id = |host| VOTERS.iter().find(|it| it.1 == host).map_or(NOBODY, |it| it.2);
    let set = |hosts: &[u8]| -> Voters {
        hosts.iter().map(|host| Voter { id: id(*host), address: address(*host) }).collect()
    };
    for (name, host, node) in VOTERS {
        let usual = constants([1_001, 1_501, 500, 250], 0);
        let (council, token, seq, constants) = match host {
            1..=3 => {
                let constants = constants([1_600, 4_000, 700, 300], 3);
                (0x6648_9175_0000_0000, 3_773_525_706_092_060, 6, constants)
            }
            11 => (0x1702_d965_0000_0000, 3_773_525_706_092_063, 1, usual),
            21..=24 => (0x542c_d41a_0000_0000, 3_773_525_706_092_059, 3, usual),
            31 => {
                let constants = constants([1_200, 1_800, 500, 300], 0);
                (0xba48_ab78_0000_0000, 3_773_525_706_092_059, 1, constants)
            }
            41 => {
                let constants = Constants { promise_ms: 2_001, ..usual };
                (0x3834_ab82_d793_4b12, 3_774_625_217_719_855, 1, constants)
            }
            _ => (0x01c1_3336_0000_0000, 3_773_525_706_092_063, 1, usual),
        };
        let (old, new, voted_for) = match host {
            1..=3 => (set(&[1, 2, 3]), set(&[]), id(1)),
            21..=23 => (set(&[21, 22, 23]), set(&[21, 23, 24]), id(23)),
            24 => (set(&[21, 22, 23]), set(&[21, 23, 24]), NOBODY),
            _ => (set(&[host]), set(&[]), node),
        };
        let council = CouncilId { recoveries: if host == 41 { 3_433 } else { 3_432 }, id: council };
        let (term, configuration) = (term(token), Configuration { old, new });
        let state = State { version: Version { term, seq }, configuration, constants };
        let mut opened = open(name, host);
        // The README lists the voters by address.
        let Configuration { old, new } = &mut opened.state.configuration;
        [old, new].into_iter().for_each(|set| set.sort_unstable_by_key(|it| it.address));
        assert_eq!(opened, Record { council, node, term, voted_for, state }, "{name}");
    }
}

fn without_council(node: u64, token: u64, constants: Constants) -> Record {
    Record { node, term: term(token), state: State { constants, ..State::EMPTY }, ..Record::EMPTY }
}

#[test]
fn member_opens_with_the_council_of_its_voters_and_its_constants() {
    let (member, voter) = (open("member", 4), open("voter-1", 1));
    let state = State { constants: constants([1_600, 4_000, 700, 300], 3), ..State::EMPTY };
    assert_eq!((member.council, member.state), (voter.council, state));
    assert_eq!((member.node, member.term.token()), (0xf8b6_5fb8_a327_29c0, 3_773_525_706_092_059));
}

#[test]
fn ended_council_and_unfinished_founding_open_as_no_council() {
    for (name, host, node, token, times, voters) in [
        ("ended", 31, 0xbf80_bc99_d41e_aad1, 3_773_525_706_092_072, [1_200, 1_800, 500, 300], 0),
        ("unfinished-founding", 61, 0xcdfe_6d44_1005_dcc3, 0, [1_400, 2_100, 500, 350], 0),
    ] {
        assert_eq!(open(name, host), without_council(node, token, constants(times, voters)));
    }
}

#[test]
fn replaced_council_opens_as_none_with_a_new_id_and_the_term_of_its_successor() {
    let record = open("with-successor", 42);
    let usual = constants([1_001, 1_501, 500, 250], 0);
    assert_eq!(record, without_council(record.node, 3_774_625_217_719_855, usual));
    assert_ne!(record.node, 0x9639_0f9d_a08b_d42f);
}

#[test]
fn record_that_ends_before_its_constants_is_damaged() {
    let mut slot: Slot = fixture("only-voter")[..SLOT_BYTES].try_into().unwrap();
    let whole = slot::record(&slot).unwrap();
    for len in 0..slot[10] {
        let mut cut = slot;
        cut[10] = len;
        assert!(slot::record(&cut).is_none_or(|it| it == whole), "{len} bytes");
    }
    slot[10] = 40;
    assert_eq!(slot::record(&slot), None);
}
