//! A voter has to store its vote. If its disk fails, it does not vote, but stays a member.

use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::process::Command;

use nix::sys::signal::Signal;

use crate::electing::{Council, hosts, voter, voters_at};
use crate::harness::{Directory, Options, eventually, midge, skip, stderr};
use crate::state_dir::{mounted, small_disk};

/// [`Council`] replaces STATE by the path of a directory.
const DURABLE: &[&str] = &["--state-dir=STATE"];

#[test]
fn voter_with_a_stalled_disk_does_not_vote() {
    let disks = [(); 3].map(|()| SlowDisk::new());
    let mut council = found_on(disks.each_ref());
    let leader = council.leader_after(0);
    let [stalled, healthy] = [1, 2].map(|next| (leader.agent + next) % 3);
    let (disk, file) = (&disks[stalled], council.state(stalled).join("council"));
    let before = fs::File::open(&file).unwrap();
    disk.stall();
    council.agents[leader.agent].crash();
    let stalled = &council.agents[stalled];
    stalled.wait_for_log(&[
        "warn event=no_vote reason=\"the disk does not answer\"",
        "still a member",
    ]);
    assert_eq!(council.claims().last().expect("a node has led").token, leader.token);
    assert_eq!(stalled.member(council.agents[healthy].addr()).unwrap().state, "alive");
    disk.end_stall();
    stalled.wait_for_log(&["event=votes"]);
    council.leader_after(leader.token);
    let longest_us = stalled.get("/v1/stats").unwrap()["sync_longest_us"].as_u64();
    assert!(longest_us >= Some(1_000_000), "{longest_us:?}");
    assert!(fs::metadata(&file).unwrap().is_file());
    assert_eq!(before.metadata().unwrap().nlink(), 0, "a new file follows the failed write");
    council.check_claims();
}

/// Otherwise a power cut could take the new directory away, and the vote in it.
#[test]
fn new_state_directory_is_synced_in_its_parent_before_the_node_leads() {
    let disk = SlowDisk::new();
    fs::write(disk.0.path("synced"), "").unwrap();
    let council = Council::found_by(disk.voter(&["--state-dir=STATE", "--bootstrap"]), []);
    council.leader_after(0);
    let synced = fs::read_to_string(disk.0.path("synced")).unwrap();
    let state = council.state(0).canonicalize().unwrap();
    for directory in state.ancestors().take(2) {
        assert!(synced.lines().any(|line| Path::new(line) == directory), "{synced}");
    }
}

/// Starts three voters with these disks, and waits until any two of them can elect a leader.
fn found_on([first, others @ ..]: [&SlowDisk; 3]) -> Council {
    let founder = first.voter(&["--state-dir=STATE", "--bootstrap"]);
    let council = Council::found_by(founder, others.map(|disk| disk.voter(DURABLE)));
    council.wait_for_voters(3);
    eventually("all voters have stored their last version", || {
        let answer = council.agents[council.leader_after(0).agent].get("/v1/voters")?;
        let newest = &answer["accepted"];
        let mut voters = answer["voters"].as_array().into_iter().flatten();
        if answer["fault_tolerant"] == true && voters.all(|it| it["accepted"] == *newest) {
            Ok(())
        } else {
            Err(answer.to_string())
        }
    });
    council
}

/// A disk whose syncs the library `slow_disk.c` can delay.
struct SlowDisk(Directory);

impl SlowDisk {
    fn new() -> Self {
        let directory = Directory::new();
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/slow_disk.c");
        let library = directory.path("slow_disk.so");
        let built =
            Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(library).arg(source).status();
        assert!(built.expect("a C compiler, which Rust also needs for linking").success());
        Self(directory)
    }

    /// Options of a voter with this disk. `MIDGE_BIN` may name a static binary, which ignores `LD_PRELOAD`. So the
    /// voter runs the binary that cargo has built.
    fn voter(&self, more: &[&str]) -> Options {
        let path = |name| self.0.path(name).to_str().expect("UTF-8").to_string();
        Options {
            program: env!("CARGO_BIN_EXE_midge").into(),
            environment: vec![
                ("LD_PRELOAD", path("slow_disk.so")),
                ("SLOW_DISK", path("slow")),
                ("STALLED_DISK", path("stalled")),
                ("SYNCED", path("synced")),
            ],
            ..voter(more)
        }
    }

    /// From now on, each sync takes 2 s longer.
    fn slow_down(&self) {
        fs::write(self.0.path("slow"), "").unwrap();
    }

    /// From now on, each sync hangs.
    fn stall(&self) {
        fs::write(self.0.path("stalled"), "").unwrap();
    }

    /// The syncs that hang fail, and later ones succeed.
    fn end_stall(&self) {
        fs::remove_file(self.0.path("stalled")).unwrap();
    }
}

#[test]
fn slow_disks_only_delay_an_election() {
    let disk = SlowDisk::new();
    let mut council = found_on([&disk; 3]);
    let leader = council.leader_after(0);
    disk.slow_down();
    council.agents[leader.agent].crash();
    let next = council.leader_after(leader.token);
    council.agents[next.agent].wait_for_log(&["event=no_vote", "the disk is slow"]);
    council.check_claims();
}

#[test]
fn voter_with_a_full_or_read_only_disk_does_not_vote() {
    let mut council = Council::found(1, DURABLE);
    let state = council.state(1);
    let Some(_disk) = small_disk(&state, "64k") else { return skip("full-disk") };
    fs::write(state.join("filler"), [0; 65_536]).unwrap();
    let seed = council.agents[0].addr().to_string();
    let join = |more: &[&str]| Options { join: vec![seed.clone()], ..voter(more) };
    council.join(vec![join(DURABLE), join(DURABLE)]);
    let full = &council.agents[1];
    full.wait_for_log(&["warn event=no_vote reason=\"No space left on device\"", "still a member"]);
    council.agents[2].wait_for_state(full.addr(), "alive");
    fs::remove_file(state.join("filler")).unwrap();
    full.wait_for_log(&["event=votes"]);
    council.wait_for_voters(3);
    eventually("the agent has no file open for writing", || {
        mounted(&["-o", "remount,ro"], &state).ok_or_else(String::new)
    });
    // The new election gives the remaining voters a new term to store.
    let leader = council.leader_other_than(1);
    council.agents[leader.agent].crash();
    council.agents[1].wait_for_log(&["event=no_vote reason=\"Read-only file system\""]);
    assert!(council.agents[1].get("/v1/stats").unwrap()["state_errors"].as_u64() > Some(0));
    assert!(mounted(&["-o", "remount,rw"], &state));
    council.leader_after(leader.token);
    council.check_claims();
}

#[test]
fn voter_whose_disk_has_filled_up_leads_after_a_restart() {
    let directory = Directory::new();
    let state = directory.path("state");
    let Some(_disk) = small_disk(&state, "64k") else { return skip("full-disk") };
    let state_dir = format!("--state-dir={}", state.display());
    let mut council = Council::start(voters_at(&hosts(1), &["--bootstrap", &state_dir]));
    let mut token = council.leader_after(0).token;
    for (round, damaged_at) in [None, Some(80), Some(4_096 + 80)].into_iter().enumerate() {
        // Another program may have taken the reserved space.
        let _ = fs::remove_file(state.join("council.new"));
        assert!(fs::write(state.join(round.to_string()), [0; 65_536]).is_err(), "the disk is full");
        if let Some(offset) = damaged_at {
            let file = fs::File::options().write(true).open(state.join("council")).unwrap();
            file.write_all_at(b"damage", offset).unwrap();
        }
        council.restart(&[0]);
        token = council.leader_after(token).token;
    }
}

/// Operators restart the next voter when this one is ready. A directory in place of the new file keeps the agent from
/// storing its record.
#[test]
fn restarted_voter_is_ready_when_it_has_stored_its_record() {
    let mut council = Council::found(3, DURABLE);
    let at = (council.leader_after(0).agent + 1) % 3;
    council.agents[at].crash();
    let in_the_way = council.state(at).join("council.new");
    let _ = fs::remove_file(&in_the_way);
    fs::create_dir(&in_the_way).unwrap();
    council.restart(&[at]);
    let agent = &council.agents[at];
    agent.wait_for_log(&["event=leader "]);
    agent.wait_until_unready("disk");
    fs::remove_dir(&in_the_way).unwrap();
    agent.wait_until_ready();
}

/// Checks that an agent refuses to start with this state directory. Its error has to be a single line that contains
/// `piece`.
fn refused(state: &Path, address: &str, cluster: &str, piece: &str) {
    let (state, bind) = (format!("--state-dir={}", state.display()), format!("--bind={address}"));
    let cluster = format!("--cluster={cluster}");
    // If the agent accepted the directory, it would end with another error: it cannot create a socket in `/proc`.
    let output = midge(&["agent", "--api=/proc/none", &bind, &state, &cluster]);
    let error = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert_eq!(error.lines().count(), 1, "{error}");
    assert!(error.starts_with("midge: --state-dir: ") && error.contains(piece), "{error}");
}

#[test]
fn agent_refuses_a_council_file_that_is_damaged_or_of_another_cluster() {
    let mut council = Council::found(1, DURABLE);
    council.leader_after(0);
    let (state, address) = (council.state(0), council.agents[0].addr().to_string());
    council.agents[0].signal(Signal::SIGTERM);
    assert!(council.agents[0].wait_for_end().success());
    let file = state.join("council");
    let good = fs::read(&file).unwrap();
    let write = |bytes: &[u8]| fs::write(&file, bytes).unwrap();
    // The file has two slots, and the agent would start with one good slot. So both are damaged here.
    let mut damaged = good.clone();
    for slot in [0, 4_096] {
        damaged[slot + 80] ^= 1;
    }
    write(&damaged);
    refused(&state, &address, "test", "`council` in it is damaged");
    assert_eq!(fs::read(&file).unwrap(), damaged, "the agent leaves the file as it is");
    // The file `peers` also names the cluster, and the agent reads it first. This test is about the file `council`.
    write(&good);
    fs::remove_file(state.join("peers")).unwrap();
    refused(&state, &address, "other", "belongs to another cluster; give each cluster a directory");
    council.restart(&[0]);
    let token = council.claims()[0].token;
    council.leader_after(token);
    council.check_claims();
}

#[test]
fn node_with_the_council_file_of_another_address_gets_a_new_node_id() {
    let council = Council::found(1, DURABLE);
    council.leader_after(0);
    let directory = Directory::new();
    let copy = directory.path("copy");
    fs::create_dir(&copy).unwrap();
    fs::copy(council.state(0).join("council"), copy.join("council")).unwrap();
    let state = format!("--state-dir={}", copy.display());
    let other = Council::start(vec![Options {
        join: vec![council.agents[0].addr().into()],
        ..voter(&[&state, "--voter=never"])
    }]);
    other.agents[0].wait_for_log(&[
        "a new node id: the file `council` is from another address",
        "--keep-vote",
    ]);
    other.agents[0].wait_for_log(&["event=leader ", "self=false"]);
    assert_eq!(other.claims(), []);
}
