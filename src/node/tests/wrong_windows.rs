//! Bounded clocks that are wrong, or that come and go.

use super::*;
use crate::council::Now;

/// A cluster with a lease of 1 s, in which each host has a bounded clock.
struct Clocked {
    cluster: Cluster,
    /// By how many milliseconds the window of each host is ahead; `None` = the host has no window.
    ahead_ms: [Option<i64>; 4],
}

impl Clocked {
    /// Host 1 founds a council of three voters.
    fn new(need_clocks: bool) -> Self {
        let need_clocks = (1..=3).filter(|_| need_clocks).collect();
        let mut cluster = Cluster { need_clocks, ..Cluster::new() };
        (1..=3).for_each(|host| _ = cluster.start(host, None));
        let mut clocked = Self { cluster, ahead_ms: [Some(0); 4] };
        clocked.run(20);
        let Cluster { hosts, now, .. } = &mut clocked.cluster;
        hosts[0].node.found_by_claim(*now, Constants::of_lease(1_000)).unwrap();
        clocked.run(6_000);
        assert_eq!((clocked.leaders(), clocked.cluster.voters(0)), (1, [1, 2, 3].to_vec()));
        clocked
    }

    fn window(&self, host: &Host) -> Option<TimeWindow> {
        let ahead_ms = self.ahead_ms[usize::from(host.number())]?;
        let micros = 1_790_000_000_000_000 + self.cluster.now.as_micros() as i64 + 1_000 * ahead_ms;
        TimeWindow::new(1_000 * (micros - 500), 1_000 * (micros + 500))
    }

    fn leaders(&self) -> usize {
        let leadership = |host: &Host| host.node.leader(self.cluster.now, self.window(host));
        self.cluster
            .hosts
            .iter()
            .filter(|it| matches!(leadership(it).valid, Validity::Yes(_)))
            .count()
    }

    /// Returns for how many milliseconds nobody has led.
    fn run(&mut self, ms: u64) -> u64 {
        let mut leaderless_ms = 0;
        for _ in 0..ms / 20 {
            self.cluster.run(20);
            for at in 0..self.cluster.hosts.len() {
                let window = self.window(&self.cluster.hosts[at]);
                self.cluster.hosts[at].node.handle_clock(self.cluster.now, window);
            }
            let leaders = self.leaders();
            assert!(leaders <= 1, "one leader at most");
            leaderless_ms += 20 * u64::from(leaders == 0);
        }
        leaderless_ms
    }
}

/// Hosts 2 and 3 each lead once, and need the acknowledgements of the other one.
#[test]
fn voters_that_need_clocks_have_a_leader_although_their_windows_contradict_each_other() {
    for ahead_ms in [-5_000, -700, 700, 5_000] {
        let mut clocked = Clocked::new(true);
        clocked.ahead_ms[2] = Some(ahead_ms);
        clocked.run(1_000);
        clocked.cluster.remove(0);
        clocked.run(4_000);
        for at in 0..2 {
            clocked.cluster.transfer_to(at);
            clocked.run(2_000);
            assert_eq!(clocked.run(2_000), 0, "{ahead_ms} ms");
            // The machine of the leader is paused, and only its bounded clock notices this.
            let host = &clocked.cluster.hosts[at];
            let later_ns = clocked.window(host).unwrap().latest_ns() + 1_000_000_000;
            let valid = |window| host.node.leader(clocked.cluster.now, window).valid;
            assert!(matches!(valid(clocked.window(host)), Validity::Yes(_)), "{ahead_ms} ms");
            assert_eq!(valid(TimeWindow::new(later_ns, later_ns)), Validity::No, "{ahead_ms} ms");
        }
    }
}

#[test]
fn leader_whose_window_was_ahead_soon_has_a_lease_in_true_time_again() {
    let mut clocked = Clocked::new(false);
    clocked.ahead_ms[2] = Some(3_600_000);
    clocked.cluster.transfer_to(1);
    clocked.run(3_000);
    assert_eq!(clocked.cluster.hosts[1].node.council().role(), Role::Leader);
    clocked.ahead_ms[2] = Some(0);
    clocked.run(5_000);
    let leader = &clocked.cluster.hosts[1];
    let window = clocked.window(leader);
    let (council, now) = (leader.node.council(), Now { mono: clocked.cluster.now, window });
    assert!(council.is_safe_on_either(&now));
    let left_ns = council.claim(&now).unwrap().true_ns - window.unwrap().earliest_ns();
    assert!((1..=1_000_000_000).contains(&left_ns), "{left_ns} ns");
}

#[test]
fn window_that_returns_while_a_voter_is_down_does_not_interrupt_the_lease() {
    let mut clocked = Clocked::new(false);
    clocked.cluster.distant = [(2, Duration::from_millis(70))].to_vec();
    clocked.cluster.remove(2);
    for away_ms in [800, 1_000, 1_500, 3_000] {
        clocked.ahead_ms[1] = None;
        assert_eq!(clocked.run(away_ms), 0);
        clocked.ahead_ms[1] = Some(0);
        assert_eq!(clocked.run(2_000), 0, "after {away_ms} ms without a window");
    }
}

/// Host 3 fails while the window of the leader is an hour ahead.
#[test]
fn failed_voter_does_not_extend_the_lease_in_true_time() {
    let mut clocked = Clocked::new(true);
    clocked.ahead_ms[2] = Some(3_600_000);
    clocked.cluster.transfer_to(1);
    clocked.run(3_000);
    clocked.cluster.remove(2);
    clocked.ahead_ms[2] = Some(0);
    clocked.run(5_000);
    let acknowledged_ns = clocked.window(&clocked.cluster.hosts[1]).unwrap().earliest_ns();
    clocked.cluster.hosts[1].cut = true;
    clocked.run(500);
    let leader = &clocked.cluster.hosts[1];
    let now = Now { mono: clocked.cluster.now, window: clocked.window(leader) };
    assert!(leader.node.council().claim(&now).unwrap().true_ns <= acknowledged_ns + 1_000_000_000);
}

/// The machine of the leader is paused. Only one reading shows this, and no heartbeat is due then.
#[test]
fn lease_that_a_window_has_ended_stays_over_without_a_window() {
    let mut clocked = Clocked::new(false);
    let later_ns = clocked.window(&clocked.cluster.hosts[0]).unwrap().latest_ns() + 2_000_000_000;
    let (node, now) = (&mut clocked.cluster.hosts[0].node, clocked.cluster.now);
    assert!(matches!(node.leader(now, None).valid, Validity::Yes(_)));
    node.handle_clock(now, TimeWindow::new(later_ns, later_ns));
    node.handle_clock(now, None);
    assert_eq!(node.leader(now, None).valid, Validity::No);
}
