//! Agents start with the state directories of version 0.1: see `../fixtures/format-1/README.md`, which has the tokens.
//!
//! The fixtures name the addresses 127.0.88.N, and no two tests use the same ones.

use std::fs;
use std::path::{Path, PathBuf};

use crate::claim_store::{CLAIM_LEASE, Store};
use crate::electing::{Council, hosts, voter};
use crate::harness::{Directory, Options, add_key};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/format-1").join(name)
}

fn at(host: u8) -> String {
    format!("127.0.88.{host}:6434")
}

/// Starts an agent on a copy of each fixture. Checks that they get greater tokens than the last ones of a `leader` and
/// of a `lock`, also after a restart with the files that they have written.
fn assert_tokens_rise(nodes: &[(&str, String)], more: &[&str], leader: u64, lock: u64) {
    let mut council = Council::start(Vec::new());
    for (number, (name, _)) in nodes.iter().enumerate() {
        fs::create_dir(council.state(number)).unwrap();
        for file in fs::read_dir(fixture(name)).unwrap().map(Result::unwrap) {
            let copy = council.state(number).join(file.file_name());
            fs::copy(file.path(), &copy).unwrap();
            // git does not keep this mode, which the file `keys` needs.
            fs::set_permissions(copy, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        }
    }
    // The fixtures are from another machine.
    let more = [&["--state-dir=STATE", "--keep-vote"], more].concat();
    let options = |(_, bind): &(_, String)| Options {
        bind: bind.clone(),
        cluster: "fixture".into(),
        ..voter(&more)
    };
    council.join(nodes.iter().map(options).collect());
    let first = council.leader_after(leader);
    let first_lock = council.lock_token(first.agent);
    assert!(first_lock > lock, "{first_lock}");
    let last = council.wait_for_one_leader();
    council.agents.iter_mut().for_each(|agent| agent.crash());
    council.restart(&Vec::from_iter(0..nodes.len()));
    let second = council.leader_after(last);
    assert!(council.lock_token(second.agent) > first_lock);
    council.check_claims();
}

#[test]
fn three_voters_and_a_member_lead_again() {
    let nodes = [("voter-1", at(1)), ("voter-2", at(2)), ("voter-3", at(3)), ("member", at(4))];
    assert_tokens_rise(&nodes, &[], 3_773_525_706_092_060, 3_773_960_984_461_313);
}

#[test]
fn voters_in_the_middle_of_a_change_lead_again() {
    let nodes =
        [("joint-1", at(21)), ("joint-2", at(22)), ("joint-3", at(23)), ("joint-4", at(24))];
    assert_tokens_rise(&nodes, &[], 3_773_525_706_092_059, 3_773_960_980_267_009);
}

#[test]
fn only_voter_leads_again() {
    let nodes = [("only-voter", at(11))];
    assert_tokens_rise(&nodes, &[], 3_773_525_706_092_063, 3_773_960_986_558_465);
}

/// The other voter has heard that its council was replaced.
#[test]
fn recovered_voter_leads_again() {
    let nodes = [("recovered", at(41)), ("with-successor", at(42))];
    assert_tokens_rise(&nodes, &[], 3_774_625_217_719_855, 3_773_961_020_112_897);
}

fn store_with(entry: &str) -> Store {
    let store = Store::new();
    store.put_claim(&fs::read_to_string(fixture(entry)).unwrap());
    store
}

#[test]
fn last_node_of_an_ended_cluster_founds_the_next_one() {
    let (store, nodes) = (store_with("claim-ended.txt"), [("ended", hosts(1).remove(0))]);
    let more = [&store.option(), CLAIM_LEASE];
    assert_tokens_rise(&nodes, &more, 3_773_525_706_092_071, 3_773_961_003_335_681);
}

#[test]
fn voter_with_a_claim_takes_the_old_entry_over() {
    let (store, nodes) = (store_with("claim-living.txt"), [("with-claim", at(31))]);
    let more = [&store.option(), CLAIM_LEASE];
    assert_tokens_rise(&nodes, &more, 3_773_525_706_092_059, 3_773_960_978_169_857);
}

#[test]
fn voter_with_keys_leads_again() {
    let directory = Directory::new();
    let keys = directory.path("keys");
    add_key(&keys, &fs::read_to_string(fixture("test-keys.txt")).unwrap());
    let more = [&format!("--key-file={}", keys.display()), "--seal=require"];
    let nodes = [("with-keys", at(51))];
    assert_tokens_rise(&nodes, &more, 3_773_525_706_092_063, 3_773_960_986_558_465);
}
