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
    /// Host 1 founds a council of three voters. Each value of `run` gives other random numbers.
    fn new(run: u64, need_clocks: bool) -> Self {
        let need_clocks = (1..=3).filter(|_| need_clocks).collect();
        let mut cluster = Cluster { nodes_started: 10 * run, need_clocks, ..Cluster::new() };
        (1..=3).for_each(|host| _ = cluster.start(host, None));
        let mut clocked = Self { cluster, ahead_ms: [Some(0); 4] };
        clocked.run(20);
        let Cluster { hosts, now, .. } = &mut clocked.cluster;
        hosts[0].node.found_by_claim(*now, Constants::of_lease(1_000)).unwrap();
        clocked.run(6_000 + 20 * run);
        assert_eq!((clocked.leaders(), clocked.cluster.voters(0)), (1, [1, 2, 3].to_vec()));
        clocked
    }

    fn window(&self, host: &Host) -> Option<TimeWindow> {
        let ahead_ms = self.ahead_ms[usize::from(host.address.octets()[15])]?;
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

    fn transfer_to_host_2(&mut self) {
        let Cluster { hosts, now, .. } = &mut self.cluster;
        let to = hosts[1].node.council().me().id;
        hosts[0].node.ask(*now, LeaderRequest::Transfer { to }).unwrap();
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

/// The other voters refuse the promises of host 2, so it gets no lease if it is elected.
#[test]
fn voter_whose_window_is_ahead_does_not_keep_others_from_leading() {
    for run in 0..4 {
        let mut clocked = Clocked::new(run, true);
        clocked.ahead_ms[2] = Some(5_000);
        assert_eq!(clocked.run(1_000), 0);
        clocked.transfer_to_host_2();
        let leaderless_ms = clocked.run(8_000);
        assert!((20..3_000).contains(&leaderless_ms), "run {run}: {leaderless_ms} ms");
    }
}

#[test]
fn doubt_about_a_leader_without_a_lease_is_needed() {
    assert_needed(Rule::DoubtLeader, voter_whose_window_is_ahead_does_not_keep_others_from_leading);
}

/// Host 2 refuses the promises of the leader, and asks for pre-votes all the time.
#[test]
fn voter_whose_window_is_behind_does_not_disturb_the_leader() {
    let mut clocked = Clocked::new(0, true);
    clocked.ahead_ms[2] = Some(-5_000);
    assert_eq!(clocked.run(15_000), 0);
    let Cluster { hosts, now, .. } = &clocked.cluster;
    assert_eq!(hosts[1].node.leader(*now, None).leader, Some(address(1)));
}

#[test]
fn leader_whose_window_was_ahead_soon_has_a_lease_in_true_time_again() {
    let mut clocked = Clocked::new(0, false);
    clocked.ahead_ms[2] = Some(3_600_000);
    clocked.transfer_to_host_2();
    clocked.run(3_000);
    assert_eq!(clocked.cluster.hosts[1].node.council().role(), Role::Leader);
    clocked.ahead_ms[2] = Some(0);
    clocked.run(5_000);
    let is_safe = |host: &Host| {
        let now = Now { mono: clocked.cluster.now, window: clocked.window(host) };
        host.node.council().claim(&now).is_ok() && host.node.council().is_safe_on_either(&now)
    };
    assert!(clocked.cluster.hosts.iter().any(is_safe));
}

#[test]
fn window_that_returns_while_a_voter_is_down_does_not_interrupt_the_lease() {
    let mut clocked = Clocked::new(0, false);
    clocked.cluster.distant = [(2, Duration::from_millis(70))].to_vec();
    clocked.cluster.remove(2);
    for away_ms in [800, 1_000, 1_500, 3_000] {
        clocked.ahead_ms[1] = None;
        assert_eq!(clocked.run(away_ms), 0);
        clocked.ahead_ms[1] = Some(0);
        assert_eq!(clocked.run(2_000), 0, "after {away_ms} ms without a window");
    }
}
