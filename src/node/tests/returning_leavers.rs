//! Nodes of a small cluster leave, and return at once with their disks, as in an upgrade with `--on-term leave`.

use super::*;

fn three_voters() -> Cluster {
    let mut cluster = Cluster::founded(2);
    cluster.run(60_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    cluster.distant = (1..=3).map(|host| (host, Duration::from_micros(500))).collect();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(5));
    cluster
}

impl Cluster {
    fn begin_to_leave(&mut self, host: u8) {
        let at = self.position(host);
        self.hosts[at].node.leave(self.now);
    }

    fn return_after_leaving(&mut self, host: u8) {
        let at = self.position(host);
        self.run_until("it has left", |it| it.hosts[at].node.has_left());
        let record = self.remove(at).disk;
        self.run(300);
        self.start(host, record.as_ref());
    }

    /// How many milliseconds it takes until a leader has three voters.
    fn time_until_three_voters(&mut self) -> u64 {
        self.run_until("three voters", |it| it.leader().is_some_and(|at| it.voters(at).len() == 3))
    }
}

/// Until then, the crash of the only voter would leave two healthy nodes without a leader.
#[test]
fn voter_that_leaves_and_returns_has_a_vote_again_at_the_next_check() {
    for hosts in [&[1][..], &[2], &[3], &[2, 3], &[1, 2], &[3, 1]] {
        for offset_ms in [0, 250, 500, 750] {
            let mut cluster = three_voters();
            cluster.run(offset_ms);
            for host in hosts {
                cluster.begin_to_leave(*host);
                cluster.return_after_leaving(*host);
                cluster.run(100);
            }
            let ms = cluster.time_until_three_voters();
            assert!(ms < 2_500, "{ms} ms after {hosts:?}, offset {offset_ms} ms");
        }
    }
}

#[test]
fn learner_that_leaves_and_returns_is_not_passed_over() {
    let mut cluster = Cluster::founded(1);
    cluster.run(60_000);
    // The leader still waits for this learner when the other one begins to leave.
    cluster.hosts[1].disk_hangs = true;
    let leaver = cluster.start(3, None);
    cluster.run_until("learners", |it| it.hosts[0].node.council().awaits_learners());
    let id = cluster.hosts[leaver].node.council().me().id;
    cluster.begin_to_leave(3);
    cluster.run_until("a failure", |it| it.hosts[0].node.council().has_failed_to_join(it.now, id));
    cluster.hosts[1].disk_hangs = false;
    cluster.return_after_leaving(3);
    let ms = cluster.time_until_three_voters();
    assert!(ms < 2_500, "{ms} ms");
}
