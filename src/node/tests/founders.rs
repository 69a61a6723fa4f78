//! Which node founds a council, and which nodes must not found a second one.

use std::collections::BTreeMap;

use super::*;
use crate::wire::{Builder, Details, Header, Rumour, header};
use crate::{Incarnation, State as MemberState};

impl Cluster {
    fn start_founder(&mut self, host: u8) -> usize {
        let at = self.start(host, None);
        found_alone(&mut self.hosts[at].node, self.now);
        at
    }
}

/// Starts a cluster, and founds a council with `found`. The first founder has the tag `voter=never`.
fn with_founder_without_vote(found: impl Fn(&mut Cluster)) -> Cluster {
    let mut cluster = Cluster::new();
    for host in 1..6 {
        cluster.start(host, None);
    }
    let now = cluster.now;
    cluster.hosts[0].node.set_tags(now, "voter=never").unwrap();
    found(&mut cluster);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.run(40_000);
    cluster
}

#[test]
fn founder_that_is_not_to_vote_is_replaced() {
    let alone = |cluster: &mut Cluster| cluster.found_at_once(0);
    let list = |cluster: &mut Cluster| {
        let (now, list) = (cluster.now, [1, 2, 3].map(address));
        for host in &mut cluster.hosts[..3] {
            host.node.found_with(now, &list, Constants::DEFAULT).unwrap();
        }
    };
    for cluster in [with_founder_without_vote(alone), with_founder_without_vote(list)] {
        let leader = cluster.leader().unwrap();
        let voters = cluster.voters(leader);
        assert!(leader != 0 && voters.len() == 3 && !voters.contains(&1), "{leader} of {voters:?}");
    }
}

#[test]
fn leader_that_is_not_to_vote_stays_until_another_member_can_vote() {
    let mut cluster = Cluster::founded(2);
    cluster.run(40_000);
    let now = cluster.now;
    for host in &mut cluster.hosts {
        host.node.set_tags(now, "voter=never").unwrap();
    }
    cluster.run(20_000);
    let leader = cluster.leader();
    cluster.run(20_000);
    assert!(leader.is_some() && cluster.leader() == leader);
    let now = cluster.now;
    let other = (0..3).find(|at| Some(*at) != cluster.leader()).unwrap();
    cluster.hosts[other].node.set_tags(now, "").unwrap();
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(other));
}

#[test]
fn founder_without_the_clock_that_it_needs_leaves_the_founding_to_others() {
    let mut cluster = Cluster::new();
    cluster.need_clocks = [1].to_vec();
    cluster.start_founder(1);
    cluster.run(20_000);
    cluster.start_founder(2);
    cluster.start_founder(3);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

/// The time window of the founder's clock may be at most half as wide as the lease of the new council. With the lease
/// of `Constants::DEFAULT`, 2 s, each case would have the opposite result.
#[test]
fn founder_needs_a_clock_that_is_good_enough_for_the_lease_of_its_council() {
    for (lease_ms, window_ms, leads) in [(10_000, 1_500, true), (1_000, 800, false)] {
        let mut cluster = Cluster::new();
        cluster.need_clocks = [1].to_vec();
        cluster.start(1, None);
        let now = cluster.now;
        let node = &mut cluster.hosts[0].node;
        node.found(now, Constants::of_lease(lease_ms)).unwrap();
        for _ in 0..20 {
            let now = cluster.now;
            let true_ns = now.as_micros() as i64 * 1_000;
            let window = TimeWindow::new(true_ns, true_ns + window_ms * 1_000_000);
            cluster.hosts[0].node.handle_clock(now, window);
            cluster.run(1_000);
        }
        let council = cluster.hosts[0].node.council();
        let state = (council.has_council(), council.role() == Role::Leader);
        assert_eq!(state, (leads, leads), "lease {lease_ms} ms, window {window_ms} ms");
    }
}

/// Replaces the founder by a new node without seeds. The other members have to find this node before it founds a second
/// council.
fn replace_founder(cluster: &mut Cluster, found: impl Fn(&mut Node<16>, Instant)) -> usize {
    cluster.run(10_000);
    cluster.remove(0);
    cluster.run(20_000);
    let seed = cluster.hosts[0].address;
    let at = cluster.start(1, None);
    let node = &mut cluster.hosts[at].node;
    node.drop_seed(seed);
    found(node, cluster.now);
    at
}

fn expect_one_council(cluster: &mut Cluster) {
    cluster.run(30_000);
    assert!(cluster.leader().is_some());
    assert!(!cluster.has_event(|event| matches!(event, Event::OtherCouncil { .. })));
}

fn found_with_list_of_itself(node: &mut Node<16>, now: Instant) {
    node.found_with(now, &[address(1)], Constants::of_lease(200)).unwrap();
}

#[test]
fn replacement_founder_that_lists_only_itself_founds_no_second_council() {
    for wait_ms in [0, 200, 400, 600, 800] {
        let mut cluster = Cluster::founded(4);
        cluster.run(wait_ms);
        replace_founder(&mut cluster, found_with_list_of_itself);
        expect_one_council(&mut cluster);
    }
}

/// Starts a founder at the address of host 1, with the seeds 2 and 3. The new host 6 joins it.
fn start_founder_and_new_node(cluster: &mut Cluster, found: fn(&mut Node<16>, Instant)) {
    let others = core::mem::take(&mut cluster.hosts);
    cluster.start(1, None);
    let node = &mut cluster.hosts[0].node;
    [2, 3].into_iter().for_each(|seed| node.join(cluster.now, address(seed)).unwrap());
    found(node, cluster.now);
    cluster.start(6, None);
    cluster.hosts.extend(others);
}

fn address_v6(host: u8) -> Address {
    Address::v6([0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, host], 6434)
}

fn found_alone(node: &mut Node<16>, now: Instant) {
    node.found(now, Constants::DEFAULT).unwrap();
}

#[test]
fn replacement_founder_that_meets_only_a_new_node_waits_for_its_seeds() {
    for found in [found_alone, found_with_list_of_itself] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        cluster.remove(0);
        cluster.walls = [[1, 2], [1, 3], [6, 2], [6, 3]].to_vec();
        start_founder_and_new_node(&mut cluster, found);
        cluster.run(55_000);
        cluster.walls.clear();
        expect_one_council(&mut cluster);
    }
}

/// The founder has been alone for long, cannot resolve its seeds, or is on a list together with the new nodes.
#[test]
fn every_kind_of_founder_waits_a_minute_after_it_has_met_new_nodes() {
    for (alone_ms, is_seeking, is_listed) in
        [(70_000, false, false), (0, true, false), (0, false, true)]
    {
        let mut cluster = Cluster::new();
        for (host, ms) in [(1, alone_ms), (2, 0), (3, 0)] {
            let at = cluster.start(host, None);
            let (node, now) = (&mut cluster.hosts[at].node, cluster.now);
            node.set_seeking(now, is_seeking);
            (4..9).filter(|_| !is_seeking).for_each(|seed| node.join(now, address(seed)).unwrap());
            if is_listed {
                node.found_with(now, &[1, 2, 3].map(address), Constants::DEFAULT).unwrap();
            } else if host == 1 {
                found_alone(node, now);
            }
            cluster.run(ms);
        }
        cluster.run(59_000);
        let ms = 59_000 + cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        assert!((60_000..70_000).contains(&ms), "{ms} ms: {alone_ms}, {is_seeking}, {is_listed}");
    }
}

/// The names of the seeds also have IPv6 addresses, at which no node listens.
#[test]
fn founder_does_not_wait_for_seeds_of_the_other_address_family() {
    let mut cluster = Cluster::new();
    cluster.start_founder(1);
    cluster.hosts[0].node.join(cluster.now, address(1)).unwrap();
    for host in 1..=3 {
        cluster.hosts[0].node.join(cluster.now, address_v6(host)).unwrap();
    }
    cluster.start(2, None);
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Host 2 is one of three seeds. With the founder itself, half of a list of four would be there.
#[test]
fn founder_counts_itself_only_if_it_is_a_seed() {
    for (seeds, waits) in [(2..=4, true), (1..=4, false)] {
        let mut cluster = Cluster::new();
        cluster.start_founder(1);
        seeds.for_each(|seed| cluster.hosts[0].node.join(cluster.now, address(seed)).unwrap());
        cluster.start(2, None);
        cluster.run_without_leader(founding::DISCOVERY_TIME.as_millis());
        cluster.run(3_000);
        assert_eq!(cluster.leader().is_none(), waits);
    }
}

#[test]
fn minute_for_seeds_does_not_begin_again_after_short_outages() {
    let mut cluster = Cluster::new();
    start_founder_and_new_node(&mut cluster, found_alone);
    for _ in 0..3 {
        cluster.run(15_000);
        cluster.hosts[0].cut = true;
        cluster.run(3_000);
        cluster.hosts[0].cut = false;
    }
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// The founder only remembers hosts 2 and 3, or has only IPv6 addresses for them. It also remembers three new members.
#[test]
fn founder_without_listed_seeds_of_its_family_waits_for_those_that_it_has() {
    for is_remembered in [true, false] {
        let mut cluster = Cluster::new();
        cluster.start_founder(1);
        (4..7).for_each(|host| _ = cluster.start(host, None));
        let node = &mut cluster.hosts[0].node;
        for host in 2..7 {
            let seed = if is_remembered || host > 3 { address(host) } else { address_v6(host) };
            node.join(cluster.now, seed).unwrap();
        }
        node.describe_seeds(&Address::is_v4, false);
        cluster.run(55_000);
        assert_eq!(cluster.leader(), None, "{is_remembered}");
    }
}

#[test]
fn minute_for_seeds_does_not_run_while_the_founder_is_alone_or_paused() {
    for is_paused in [false, true] {
        let mut cluster = Cluster::new();
        start_founder_and_new_node(&mut cluster, found_alone);
        cluster.run(1_000);
        if is_paused {
            cluster.now += Duration::from_secs(70);
        } else {
            cluster.hosts[1].node.leave(cluster.now);
            cluster.run(70_000);
            cluster.start(7, None);
        }
        cluster.run(55_000);
        assert_eq!(cluster.leader(), None, "{is_paused}");
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn founder_goes_on_waiting_if_its_driver_drops_the_silent_seeds() {
    let mut cluster = Cluster::new();
    start_founder_and_new_node(&mut cluster, found_alone);
    cluster.run(10_000);
    [2, 3].into_iter().for_each(|seed| cluster.hosts[0].node.drop_seed(address(seed)));
    let ms = 10_000 + cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert!((60_000..65_000).contains(&ms), "{ms} ms");
}

#[test]
fn waiting_for_seeds_is_needed() {
    let test = replacement_founder_that_meets_only_a_new_node_waits_for_its_seeds;
    assert_needed(Rule::AwaitSeeds, test);
}

#[test]
fn founder_whose_seeds_are_gone_founds_a_council_with_other_members_after_a_minute() {
    for found in [found_alone, found_with_list_of_itself] {
        let mut cluster = Cluster::new();
        start_founder_and_new_node(&mut cluster, found);
        cluster.run(59_000);
        let awaited: List<_> = cluster.hosts[0].node.awaited_seeds().unwrap().collect();
        assert_eq!((awaited, cluster.leader()), ([2, 3].map(address).to_vec(), None));
        cluster.run(4_000);
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// While the founder is paused, another member founds a council. After the pause, news of this council takes 200 ms to
/// reach the founder.
#[test]
fn paused_founder_that_lists_only_itself_founds_no_second_council() {
    for met_ms in [200, 500, 900] {
        let mut cluster = Cluster::new();
        cluster.start(1, None);
        cluster.start(2, None);
        cluster.run(met_ms);
        let now = cluster.now;
        found_with_list_of_itself(&mut cluster.hosts[0].node, now);
        cluster.run(50);
        let paused = cluster.remove(0);
        cluster.found_at_once(0);
        cluster.run(4_000);
        cluster.hosts.push(paused);
        cluster.distant = [(1, Duration::from_millis(200))].to_vec();
        expect_one_council(&mut cluster);
    }
}

/// The pause is longer than the time for which a founder waits for other members.
#[test]
fn replacement_founder_that_is_paused_founds_no_second_council() {
    for wait_ms in [0, 200, 400, 600, 800] {
        let mut cluster = Cluster::founded(4);
        cluster.run(wait_ms);
        let at = replace_founder(&mut cluster, |node, now| {
            node.found(now, Constants::DEFAULT).unwrap();
        });
        let paused = cluster.remove(at);
        cluster.run(6_000);
        cluster.hosts.push(paused);
        expect_one_council(&mut cluster);
    }
}

/// A node that knows 1,000 other members. This function uses only the membership, so that the compiler need not
/// optimise the whole node for a further table size.
fn node_among_1000(mut now: Instant) -> Box<Node<1024>> {
    let member = |at: u16| Address::v4([10, 1, (at >> 8) as u8, at as u8], 6434);
    let start = |at| {
        let mut node = Box::new(Node::<1024>::EMPTY);
        node.init(&Config::new("n", member(at)), [at as u8; 32], 1, now).unwrap();
        node
    };
    let (mut whole, mut other) = (start(0), start(1));
    let (node, peer) = (&mut whole.protocols.swim, &mut other.protocols.swim);
    node.join(now, member(1)).unwrap();
    let mut buffer = [0; MTU_BYTES];
    while node.status().alive < 2 {
        now += Duration::from_millis(1);
        node.handle_timeout(now);
        while let Some(Transmit { len, .. }) = node.poll_transmit(now, &mut buffer) {
            peer.handle_datagram(now, member(0), &buffer[..len]).unwrap();
        }
        while let Some(Transmit { len, .. }) = peer.poll_transmit(now, &mut buffer) {
            node.handle_datagram(now, member(1), &buffer[..len]).unwrap();
        }
    }
    let incarnation = Incarnation::default();
    for first in (2..=1_000).step_by(50) {
        let mut builder = Builder::new(&mut buffer);
        assert!(Header { partial: true, ..Header::default() }.encode(&mut builder));
        assert!(builder.section(kind::RUMOURS, |builder| {
            (first..(first + 50).min(1_001)).all(|at| {
                let (address, state) = (member(at), MemberState::Alive);
                Rumour { address, incarnation, state, accuser: None }.encode(builder)
            })
        }));
        header::write_checksum("default", &mut builder);
        node.handle_datagram(now, member(1), builder.bytes()).unwrap();
    }
    assert_eq!(node.status().alive, 1_001);
    whole
}

/// Answers each datagram of the node that asks for details.
fn answer_requests_for_details(node: &mut Node<1024>, now: Instant) {
    let mut buffer = [0; MTU_BYTES];
    while let Some(Transmit { to, len }) = node.protocols.swim.poll_transmit(now, &mut buffer) {
        if wire::read(&buffer[..len]).unwrap().header.wants_details {
            let details = Details {
                life: [1; 4],
                id: u64::from(u16::from_be_bytes([to.octets()[14], to.octets()[15]])),
                protocol_low: 1,
                protocol_high: 1,
                period_ms: 1_000,
                name: "n",
                tags: "",
                later: &[],
            };
            let mut builder = Builder::new(&mut buffer);
            assert!(Header { partial: true, ..Header::default() }.encode(&mut builder));
            assert!(details.encode(&mut builder));
            header::write_checksum("default", &mut builder);
            node.protocols.swim.handle_datagram(now, to, builder.bytes()).unwrap();
        }
    }
}

#[test]
fn founder_announces_its_final_intention_twice_to_each_of_1000_members_within_6_seconds() {
    let mut now = START;
    let mut node = node_among_1000(now);
    let mut announced = BTreeMap::new();
    // `7 << 32` is an example of a cluster id.
    while !node.announcements.announce_founding(&mut node.protocols, now, 7 << 32) {
        assert!(now.since(START) < Duration::from_secs(6));
        answer_requests_for_details(&mut node, now);
        let Node { protocols, announcements, .. } = &mut *node;
        let mut buffer = [0; MTU_BYTES];
        let mut out = protocols.swim.start_transmit(&mut buffer);
        while announcements.encode_announcement(protocols, now, &mut out) {
            *announced.entry(out.to).or_insert(0) += 1;
            out = protocols.swim.start_transmit(&mut buffer);
        }
        now += Duration::from_millis(1);
    }
    assert_eq!(announced.len(), 1_000);
    // The first half also gets the intention before it is final.
    assert!(announced.values().all(|times| (2..=3).contains(times)), "{announced:?}");
}

impl Cluster {
    /// Starts one of three hosts that know the addresses of the others.
    fn start_one_of_three(&mut self, host: u8) -> usize {
        let at = self.start(host, None);
        let (node, now) = (&mut self.hosts[at].node, self.now);
        (1..=3).filter(|seed| *seed != host).for_each(|seed| {
            node.join(now, address(seed)).unwrap();
        });
        at
    }

    fn start_founding(&mut self, at: usize) {
        let now = self.now;
        self.hosts[at].node.found(now, Constants::DEFAULT).unwrap();
    }
}

#[test]
fn only_one_of_several_founders_founds_a_council() {
    for order in [[1, 2, 3], [3, 2, 1], [2, 3, 1], [3, 1, 2]] {
        for pause_ms in [0, 300, 950, 1_900] {
            let mut cluster = Cluster::new();
            for (host, started) in (1..).zip(order) {
                // Node ids rise with `nodes_started`. So `order` decides which founder has the least id.
                cluster.nodes_started = started;
                let at = cluster.start_one_of_three(host);
                cluster.start_founding(at);
                cluster.run(pause_ms);
            }
            cluster.run_until("a leader", |cluster| cluster.leader().is_some());
            cluster.run(20_000);
            let is_other = |e: &Event| matches!(e, Event::OtherCouncil { .. });
            let is_reported = cluster.hosts.iter().any(|host| host.events.iter().any(is_other));
            assert!(!is_reported, "{order:?} {pause_ms}");
            assert_eq!(cluster.voters(0), [1, 2, 3]);
        }
    }
}

/// The founder is paused while its disk stores the first version of its council. During the pause, an operator
/// forgets it, and another member founds a council. After the pause, the founder first learns that its own version is
/// on the disk. Only then does it hear of the other council.
#[test]
fn founder_that_is_paused_before_its_first_commit_founds_no_second_council() {
    let mut cluster = Cluster::new();
    for host in 1..=3 {
        let at = cluster.start_one_of_three(host);
        cluster.start_founding(at);
    }
    cluster.hosts[0].disk_hangs = true;
    let has_first_version = |record: &Record| record.state.id.seq == 1;
    for ms in 0.. {
        assert!(ms < 10_000, "the first founder never proposes a version");
        cluster.run(1);
        let (now, node) = (cluster.now, &mut cluster.hosts[0].node);
        match node.poll_persist() {
            Some((_, record)) if has_first_version(record) => break,
            Some((change, _)) => node.handle_persisted(now, change),
            None => {}
        }
    }
    let mut paused = cluster.remove(0);
    cluster.run(10_000);
    cluster.hosts[0].node.forget(cluster.now, address(1)).unwrap();
    cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    paused.disk_hangs = false;
    cluster.hosts.push(paused);
    expect_one_council(&mut cluster);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

/// If the founder left as the only voter, its council would have no leader. Members that remember this council would
/// not found another one. So before the founder leaves, it makes another member a voter, or gives up its founding.
#[test]
fn cluster_gets_a_leader_after_its_founder_has_left() {
    for disk_hangs in [false, true] {
        for ms in (0..3_000).step_by(50) {
            let mut cluster = Cluster::new();
            for host in 1..=3 {
                cluster.start_one_of_three(host);
            }
            cluster.start_founding(0);
            cluster.hosts[0].disk_hangs = disk_hangs;
            cluster.run(ms);
            let now = cluster.now;
            cluster.hosts[0].node.leave(now);
            cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
            cluster.remove(0);
            let at = cluster.start(4, None);
            cluster.start_founding(at);
            cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        }
    }
}

/// Hosts 1 to 10 have lesser ids than the founders, but are not told to found a council. Of the three founders, host 11
/// has the least id.
#[test]
fn only_one_of_several_founders_founds_a_council_in_a_larger_cluster() {
    let mut cluster = Cluster::new();
    for host in 1..=10 {
        cluster.start(host, None);
    }
    cluster.run(10_000);
    for host in 11..=13 {
        let (at, now) = (cluster.start(host, None), cluster.now);
        cluster.hosts[at].node.found(now, Constants::DEFAULT).unwrap();
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(cluster.position(11)));
}

/// A founding needs all votes. When the cut ends, all founders get their last pre-vote at the same moment.
#[test]
fn listed_founders_with_slow_disks_elect_a_leader_soon_after_an_outage() {
    for count in [3, 5, 7] {
        for cut_after_ms in (500..9_000).step_by(1_400) {
            let mut cluster = Cluster::new();
            cluster.distant = (1..=count).map(|host| (host, Duration::from_millis(1))).collect();
            let list: List<_> = (1..=count).map(address).collect();
            for host in 1..=count {
                let at = cluster.start(host, None);
                cluster.hosts[at].write_time = Duration::from_secs(2);
                cluster.hosts[at].node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
            }
            cluster.run(cut_after_ms);
            cluster.hosts[1].cut = true;
            cluster.run(10_000);
            cluster.hosts[1].cut = false;
            cluster.run(15_000);
            assert!(cluster.leader().is_some(), "{count} founders, cut after {cut_after_ms} ms");
        }
    }
}

/// The founder has met nobody yet. Its driver drops its seeds, or gives up their names.
#[test]
fn lone_founder_waits_a_minute_after_it_has_lost_its_seeds() {
    for found in [found_alone, found_with_list_of_itself] {
        for has_address in [true, false] {
            let mut cluster = Cluster::new();
            cluster.start(1, None);
            let node = &mut cluster.hosts[0].node;
            node.set_seeking(cluster.now, !has_address);
            if has_address {
                node.join(cluster.now, address(2)).unwrap();
            }
            found(node, cluster.now);
            cluster.run(100_000);
            let node = &mut cluster.hosts[0].node;
            if has_address {
                node.drop_seed(address(2));
            } else {
                node.note_lost_seed();
                node.set_seeking(cluster.now, false);
            }
            cluster.run(59_000);
            assert_eq!(cluster.leader(), None);
            cluster.run(4_000);
            assert_eq!(cluster.leader(), Some(0));
        }
    }
}
