//! Fencing tokens rise after the disks or the memory of voters were restored.

use super::*;
use crate::council::{Body, Message};
use crate::wire::{council as codec, kind};

impl Cluster {
    fn restore(&mut self, hosts: core::ops::Range<usize>, is_certain: bool) {
        for host in &mut self.hosts[hosts] {
            host.node.handle_restore(self.now, is_certain);
        }
    }

    fn set_clocks(&mut self, to: Instant) {
        for host in &mut self.hosts {
            host.node.handle_unix_time(self.now, to.as_micros() / 1_000);
        }
    }
}

/// The backup is older than the last elections, so it lacks their terms.
#[test]
fn tokens_rise_if_all_disks_are_restored_from_a_backup() {
    let mut cluster = Cluster::with_voters_in_2027();
    let backup: List<_> = cluster.hosts.iter().map(|host| host.disk.clone()).collect();
    (0..3).for_each(|_| cluster.cut_leader_for(10_000));
    let last = cluster.token(cluster.leader().unwrap());
    let mut restored = Cluster { now: cluster.now, ..Cluster::new() };
    for (host, record) in (1..).zip(&backup) {
        restored.start(host, record.as_ref());
    }
    restored.run_until("a leader", |cluster| cluster.leader().is_some());
    let next = restored.token(restored.leader().unwrap());
    assert!(next > last, "{next:x} after {last:x}");
    assert_eq!(next >> 40, last >> 40, "a restart does not change the generation");
}

#[test]
fn tokens_fall_if_terms_ignore_the_time() {
    assert_needed(Rule::TermsFromTime, tokens_rise_if_all_disks_are_restored_from_a_backup);
}

/// The machines of the snapshot continue with its time, and their clocks are corrected after `stale_ms`.
#[test]
fn tokens_rise_once_if_all_machines_are_restored_from_a_snapshot() {
    let mut original = Cluster::with_voters_in_2027();
    (0..20).for_each(|_| original.cut_leader_for(10_000));
    let tokens = |it: &Cluster| (it.token(it.leader().unwrap()), it.lock_block());
    let last = tokens(&original);
    for stale_ms in [0, 30_000] {
        let mut restored = Cluster::with_voters_in_2027();
        restored.restore(0..3, true);
        restored.run(stale_ms);
        restored.set_clocks(original.now + Duration::from_millis(stale_ms));
        restored.run(2_000);
        restored.run_until("a leader", |cluster| cluster.leader().is_some());
        let next = tokens(&restored);
        assert!(next.0 > last.0 && next.1 > last.1, "{next:x?} after {last:x?}, {stale_ms} ms");
        restored.run(60_000);
        assert_eq!(tokens(&restored), next);
    }
}

/// The third voter has been cut off since the snapshot. The others begin no election, so that it wins.
#[test]
fn tokens_rise_if_restored_voters_elect_one_that_was_cut_off() {
    for is_certain in [true, false] {
        let mut cluster = Cluster::with_voters_in_2027();
        let first = cluster.token(0);
        cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
        cluster.restore(0..2, is_certain);
        cluster.hosts[..2].iter_mut().for_each(|it| it.node.stop_leading(cluster.now));
        cluster.run_until("the third voter leads", |it| it.leader() == Some(2));
        assert!(cluster.token(2) > first + 1_000);
    }
}

/// The first two voters go on without the third one, restart from a backup, and elect it. Its clock is `behind`.
fn check_restored_disks(behind: Duration, go_on: fn(&mut Cluster)) {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.run(60_000);
    cluster.hosts[2].cut = true;
    let backup = [0, 1].map(|at| cluster.hosts[at].disk.clone());
    go_on(&mut cluster);
    let (last, last_block) = (cluster.token(cluster.leader().unwrap()), cluster.lock_block());
    cluster.hosts.drain(..2);
    cluster.set_clocks(cluster.now - behind);
    // The third voter is migrated meanwhile.
    cluster.hosts[0].node.handle_disruption(cluster.now, None);
    cluster.hosts[0].cut = false;
    for (host, record) in (1..).zip(&backup) {
        let at = cluster.start(host, record.as_ref());
        cluster.hosts[at].node.stop_leading(cluster.now);
    }
    cluster.run_until("the third voter leads", |it| it.leader() == Some(0));
    assert!(cluster.token(0) > last, "{:x} after {last:x}", cluster.token(0));
    assert!(cluster.lock_block() > last_block);
}

#[test]
fn tokens_rise_if_voters_with_restored_disks_elect_one_that_was_cut_off() {
    for behind in [0, 3_000].map(Duration::from_secs) {
        check_restored_disks(behind, |it| (0..3).for_each(|_| it.cut_leader_for(10_000)));
    }
}

#[test]
fn tokens_rise_if_disks_are_restored_right_after_the_backup() {
    check_restored_disks(Duration::ZERO, |cluster| {
        for next in [1, 0] {
            cluster.transfer_to(next);
            cluster.run_until("the successor leads", |it| it.leader() == Some(next));
        }
    });
}

#[test]
fn tokens_rise_if_restored_disks_lack_a_term_that_came_from_the_clock() {
    check_restored_disks(Duration::ZERO, |cluster| {
        cluster.restore(0..2, false);
        cluster.run(10_000);
    });
}

/// The backup has a vote that never reached its candidate. The candidate has been cut off since.
#[test]
fn vote_from_a_backup_elects_nobody() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.remove(0);
    cluster.hosts[0].node.stop_leading(cluster.now);
    cluster.hosts[0].write_time = Duration::from_millis(100);
    let term = |it: &Cluster| it.hosts[0].node.council().record().term;
    let first = term(&cluster);
    cluster.run_until("a vote", |it| term(it) > first);
    cluster.hosts[1].cut = true;
    cluster.run(60_000);
    let backup = cluster.hosts.remove(0).disk;
    cluster.hosts[0].cut = false;
    let at = cluster.start(2, backup.as_ref());
    cluster.hosts[at].node.stop_leading(cluster.now);
    cluster.run_until("the candidate leads", |it| it.leader() == Some(0));
    assert!(cluster.token(0) > first.token() + 60);
}

/// The leader cannot read the `VMClock`. The third voter either is restored, too, or never returns.
#[test]
fn leader_that_has_missed_its_restore_rises_once_for_its_followers() {
    for is_third_lost in [false, true] {
        let mut cluster = Cluster::with_voters_in_2027();
        let first = cluster.token(0);
        cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
        cluster.restore(1..3, true);
        cluster.hosts[2].cut = is_third_lost;
        cluster.run(10_000);
        let next = cluster.token(0);
        assert!(next > first + 1_000, "{next:x} after {first:x}");
        cluster.run(60_000);
        assert_eq!((cluster.leader(), cluster.token(0)), (Some(0), next));
    }
}

#[test]
fn failure_of_a_follower_after_the_restore_of_the_other_one_starts_no_election() {
    let mut cluster = Cluster::with_voters_in_2027();
    let token = cluster.token(0);
    cluster.restore(1..2, true);
    cluster.run(10_000);
    cluster.remove(2);
    cluster.run(20_000);
    assert_eq!((cluster.leader(), cluster.token(0)), (Some(0), token));
}

/// The successor has no majority without the restored follower, so it would have to rise.
#[test]
fn transfer_beside_a_restored_follower_needs_one_election() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.restore(1..2, true);
    cluster.run(15_000);
    cluster.transfer_to(2);
    cluster.run_until("the successor leads", |it| it.leader() == Some(2));
    let token = cluster.token(2);
    cluster.remove(0);
    cluster.run(15_000);
    assert_eq!((cluster.leader(), cluster.token(1)), (Some(1), token));
}

/// The leader may have been restored much later than the follower.
#[test]
fn leader_rises_to_the_present_time_for_an_earlier_restore() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.restore(1..2, true);
    cluster.hosts[1].cut = true;
    cluster.run(60_000);
    cluster.hosts[1].cut = false;
    cluster.remove(2);
    cluster.run(15_000);
    assert!(cluster.token(cluster.leader().unwrap()) > first + 60);
}

/// While the first follower tells of its restore, the second one still has the clock of the snapshot. The clock of the
/// leader stays behind.
#[test]
fn restored_followers_do_not_confirm_a_low_term_in_turn() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    let right_ms = |now: Instant| now.as_micros() / 1_000 + 1_000_000;
    cluster.hosts[1].node.handle_unix_time(cluster.now, right_ms(cluster.now));
    cluster.hosts[2].node.handle_unix_time(cluster.now, IN_2027.as_micros() / 1_000);
    cluster.restore(1..3, true);
    cluster.run(20_000);
    assert_eq!(cluster.token(0), first);
    cluster.hosts[2].node.handle_unix_time(cluster.now, right_ms(cluster.now));
    cluster.run(10_000);
    assert!(cluster.token(cluster.leader().unwrap()) > first + 1_000);
}

/// In the snapshot, the follower still tells of an earlier restore, after which the third voter has answered.
#[test]
fn answer_from_before_the_snapshot_does_not_confirm_a_restored_leader() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.restore(1..2, true);
    cluster.run(5_000);
    cluster.remove(2);
    cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
    cluster.restore(1..2, true);
    cluster.run(10_000);
    assert!(cluster.token(cluster.leader().unwrap()) > first + 1_000);
}

#[test]
fn voter_that_boots_with_a_wrong_clock_does_not_bring_it_into_the_token_of_another_one() {
    let mut cluster = Cluster::with_voters_in_2027();
    let disk = cluster.remove(1).disk;
    cluster.remove(0);
    let at = cluster.start(2, disk.as_ref());
    let (now, node) = (cluster.now, &mut cluster.hosts[at].node);
    node.handle_unix_time(now, now.as_micros() / 1_000 + 7_200_000);
    node.stop_leading(now);
    cluster.run_until("the third voter leads", |it| it.leader() == Some(0));
    let secs = |at: Instant| at.as_micros() / 1_000_000;
    let number = cluster.hosts[0].node.council().record().term.number();
    assert!((secs(now)..=secs(cluster.now)).contains(&number), "{number}");
}

/// Such a voter would not tell of a restore.
#[test]
fn token_comes_from_the_clock_if_an_old_voter_ends_a_long_outage() {
    let mut cluster = Cluster::with_voters_in_2027();
    let disk = cluster.remove(2).disk;
    cluster.first_release.push(3);
    cluster.start(3, disk.as_ref());
    cluster.run(10_000);
    cluster.remove(1);
    cluster.hosts[1].node.stop_leading(cluster.now);
    let first = cluster.token(0);
    for is_cut in [true, false] {
        cluster.hosts[0].cut = is_cut;
        cluster.run(20_000);
    }
    assert_eq!(cluster.leader(), Some(0));
    assert!(cluster.token(0) > first + 20);
}

#[test]
fn outage_does_not_bring_a_wrong_clock_into_the_tokens() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.set_clocks(cluster.now + Duration::from_secs(86_400));
    for is_cut in [true, false] {
        cluster.hosts.iter_mut().for_each(|it| it.cut = is_cut);
        cluster.run(20_000);
    }
    assert!(cluster.lock_block() < cluster.now.as_micros() / 1_000_000);
}

/// The hypervisor reports a mere pause, and the voters elect a leader before their clocks are corrected. The
/// successor was paused with them, or was cut off.
#[test]
fn transfer_raises_the_token_after_a_late_correction_of_paused_clocks() {
    for paused in [3, 2] {
        let mut cluster = Cluster::with_voters_in_2027();
        let first = cluster.token(0);
        cluster.restore(0..paused, false);
        cluster.hosts[2].cut = true;
        cluster.run(10_000);
        cluster.hosts[2].cut = false;
        cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
        cluster.run(10_000);
        cluster.transfer_to(2);
        cluster.run_until("the successor leads", |it| it.leader() == Some(2));
        assert!(cluster.token(2) > first + 1_000, "{paused} voters were paused");
    }
}

/// The snapshot was taken during an election. After the restore, a vote request arrives before any timer is due.
#[test]
fn tokens_rise_if_a_vote_request_is_the_first_input_after_a_restore() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.remove(0);
    cluster.hosts[0].node.stop_leading(cluster.now);
    cluster.distant.push((3, Duration::from_millis(2)));
    cluster.run_until("a candidate", |it| it.hosts[1].node.council().role() == Role::Candidate);
    cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
    cluster.restore(0..1, true);
    cluster.run_until("the candidate leads", |it| it.leader() == Some(1));
    assert!(cluster.token(1) > first + 1_000);
}

/// The last voter knows of no restore, so the others have to tell it of their least term.
#[test]
fn restored_voters_with_slow_disks_have_a_leader_within_10_seconds() {
    let cases = |ms| [(3, 1_000, ms), (5, 1_000, ms), (5, 2_000, ms)];
    for (voters, lease_ms, phase_ms) in (0..1_200).step_by(100).flat_map(cases) {
        let mut cluster =
            Cluster::founded_in_2027(voters, Constants { voters, ..Constants::of_lease(lease_ms) });
        cluster.run(phase_ms);
        let first = cluster.token(0);
        cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::from_secs(2));
        cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
        cluster.restore(0..usize::from(voters) - 1, true);
        let ms = cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(ms < 10_000, "{ms} ms: {voters} voters, lease {lease_ms} ms, phase {phase_ms} ms");
        assert!(cluster.token(cluster.leader().unwrap()) > first + 1_000);
    }
}

/// The two followers give each other pre-votes.
#[test]
fn restored_minority_does_not_depose_the_leader() {
    let mut cluster = Cluster::with_voters_in_2027();
    (4..=5).for_each(|host| _ = cluster.start(host, None));
    cluster.ask(0, LeaderRequest::Change(Constants { voters: 5, ..Constants::DEFAULT }));
    cluster.run(60_000);
    assert_eq!(cluster.voters(0).len(), 5);
    let token = cluster.token(0);
    cluster.restore(3..5, true);
    cluster.walls = [[1, 4], [1, 5]].into();
    cluster.run(5_000);
    cluster.walls.clear();
    cluster.run(10_000);
    assert_eq!((cluster.leader(), cluster.token(0)), (Some(0), token));
}

#[test]
fn tokens_rise_if_restored_voters_get_their_network_after_more_than_an_hour() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
    cluster.restore(0..3, true);
    cluster.now += Duration::from_secs(3_700);
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(cluster.token(cluster.leader().unwrap()) > first + 1_000);
}

/// Only the very next term inherits the locks.
#[test]
fn paused_voter_that_has_followed_its_leader_again_skips_no_term() {
    let mut cluster = Cluster::with_voters_in_2027();
    let token = cluster.token(0);
    cluster.restore(1..2, false);
    cluster.run(10_000);
    cluster.transfer_to(1);
    cluster.run(1_000);
    assert_eq!((cluster.leader(), cluster.token(1)), (Some(1), token + 1));
}

#[test]
fn step_of_the_clock_after_a_mere_pause_starts_no_election() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.restore(0..3, false);
    cluster.run(10_000);
    let token = cluster.token(cluster.leader().unwrap());
    cluster.set_clocks(cluster.now + Duration::from_secs(86_400));
    cluster.run(10_000);
    assert_eq!(cluster.token(cluster.leader().unwrap()), token);
}

#[test]
fn tokens_fall_if_terms_ignore_a_restore() {
    let test = tokens_rise_once_if_all_machines_are_restored_from_a_snapshot;
    assert_needed(Rule::RiseAfterRestore, test);
    let test = tokens_rise_if_voters_with_restored_disks_elect_one_that_was_cut_off;
    assert_needed(Rule::RiseAfterRestore, test);
    let test = leader_that_has_missed_its_restore_rises_once_for_its_followers;
    assert_needed(Rule::RiseAfterRestore, test);
}

/// A message must not count as one without limits only because its limits cannot be read.
#[test]
fn message_with_malformed_limits_is_ignored() {
    for (limits, is_read) in [([5, 7], true), ([5, 0], false)] {
        let mut cluster = Cluster::with_voters_in_2027();
        let [leader, follower, ..] = &mut cluster.hosts[..] else {
            panic!("there are three hosts")
        };
        let Record { cluster: own, term, .. } = *leader.node.council().record();
        let message = Message {
            cluster: own,
            from: follower.node.council().me(),
            to: leader.node.council().me(),
            term: term.next(),
            body: Body::Voted { report: None },
        };
        let (swim, mut buffer) = (&mut follower.node.protocols.swim, [0; MTU_BYTES]);
        let mut out = swim.start_transmit(&mut buffer);
        assert!(swim.start_datagram(&leader.address, &mut out));
        assert!(codec::encode(&message, &mut out.builder));
        assert!(out.builder.section(kind::VOTER_LIMITS, |builder| {
            limits.into_iter().for_each(|number: u32| builder.put_varint(number));
            true
        }));
        let Transmit { len, .. } = swim.close(out);
        let _ = leader.node.handle_datagram(cluster.now, follower.address, &buffer[..len]);
        assert_eq!(leader.node.council().record().term > term, is_read, "{limits:?}");
    }
}

#[test]
fn leader_gives_up_a_low_token_although_a_needed_disk_hangs() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.remove(2);
    cluster.set_clocks(cluster.now + Duration::from_secs(1_000));
    cluster.hosts[1].disk_hangs = true;
    cluster.restore(1..2, true);
    cluster.run(3 * u64::from(Constants::DEFAULT.lease_ms));
    assert_eq!(cluster.leader(), None);
    cluster.hosts[1].disk_hangs = false;
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(cluster.token(cluster.leader().unwrap()) > first + 1_000);
}

/// The clocks of the leader and its successor still show the time of the snapshot.
#[test]
fn transfer_passes_on_the_time_of_a_restored_follower() {
    let mut cluster = Cluster::with_voters_in_2027();
    let first = cluster.token(0);
    cluster.hosts[1]
        .node
        .handle_unix_time(cluster.now, cluster.now.as_micros() / 1_000 + 1_000_000);
    cluster.restore(1..2, true);
    cluster.run(15_000);
    cluster.transfer_to(2);
    cluster.run_until("the successor leads", |it| it.leader() == Some(2));
    assert!(cluster.token(2) > first + 1_000);
}
