//! Clusters in which some members have only IPv4, and others have IPv4 and IPv6. A member with only IPv4 cannot send to
//! the IPv6 address that another member advertises.

use super::*;
use crate::event::Change;

/// A member with both families has two addresses, and advertises one of them.
struct Member {
    node: Box<Node<16>>,
    has_v6: bool,
    is_up: bool,
    /// The other members that this member reported as failed.
    failed: List<Address>,
    suspected: List<Address>,
}

struct Mixed {
    members: List<Member>,
    now: Instant,
}

fn address_of(host: usize, v6: bool) -> Address {
    if v6 {
        Address::v6([0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, host as u8 + 1], 6434)
    } else {
        address(host as u8 + 1)
    }
}

impl Mixed {
    /// Starts members that join through the first one. `families` says of each member whether it has IPv6, and whether
    /// it advertises IPv6.
    fn new(families: &[(bool, bool)]) -> Self {
        Self::through(families, |_| address_of(0, false))
    }

    /// Like [`new`](Self::new), but `seed` returns the address through which a member joins.
    fn through(families: &[(bool, bool)], seed: impl Fn(usize) -> Address) -> Self {
        let members = families.iter().enumerate().map(|(host, &(has_v6, advertises_v6))| {
            let mut node = Box::new(Node::EMPTY);
            let name = std::format!("n{host}");
            let config = Config::new(&name, address_of(host, advertises_v6));
            node.init(&config, [host as u8 + 1; 32], host as u64, START).unwrap();
            node.join(START, seed(host)).unwrap();
            Member { node, has_v6, is_up: true, failed: List::new(), suspected: List::new() }
        });
        Self { members: members.collect(), now: START }
    }

    fn deliver(&mut self, from: usize, to: Address, bytes: &[u8]) {
        let v6 = !to.is_v4();
        let has_address = |host: &usize| address_of(*host, v6) == to;
        let Some(host) = (0..self.members.len()).find(has_address) else { return };
        let is_connected = |member: &Member| member.is_up && (member.has_v6 || !v6);
        if is_connected(&self.members[from]) && is_connected(&self.members[host]) {
            let source = address_of(from, v6);
            let _ = self.members[host].node.handle_datagram(self.now, source, bytes);
        }
    }

    fn settle(&mut self) {
        let mut buffer = [0; MTU_BYTES];
        let mut is_quiet = false;
        while !is_quiet {
            is_quiet = true;
            for from in 0..self.members.len() {
                let now = self.now;
                while let Some((change, _)) = self.members[from].node.poll_persist() {
                    self.members[from].node.handle_persisted(now, change);
                }
                while let Some(sent) = self.members[from].node.poll_transmit(now, &mut buffer) {
                    self.deliver(from, sent.to, &buffer[..sent.len]);
                    is_quiet = false;
                }
                let member = &mut self.members[from];
                while let Some(event) = member.node.poll_event() {
                    match event {
                        Event::Member { change: Change::Suspected, address, .. } => {
                            member.suspected.push(address);
                        }
                        Event::Member { change: Change::Failed, address, .. } => {
                            member.failed.push(address);
                        }
                        _ => {}
                    }
                }
            }
        }
    }

    fn run(&mut self, seconds: u64) {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            self.settle();
            self.now += Duration::from_millis(10);
            for member in self.members.iter_mut().filter(|member| member.is_up) {
                member.node.handle_timeout(self.now);
            }
        }
    }
}

/// Only the first member can probe all others: it can send to IPv6 addresses, and all members can answer to its IPv4
/// address. From it, the IPv4 members learn which IPv6 members have failed, and the IPv6 members learn which IPv4
/// members have failed.
#[test]
fn members_of_different_families_fail_only_when_they_crash() {
    let (dual, only_v4) = ((true, true), (false, false));
    let mut cluster =
        Mixed::new(&[(true, false), dual, dual, dual, dual, only_v4, only_v4, only_v4, only_v4]);
    cluster.run(120);
    for member in &cluster.members {
        assert_eq!(member.node.status().alive, 9);
        assert_eq!(member.failed, [], "all are well");
    }
    for crashed in [1, 8] {
        cluster.members[crashed].is_up = false;
    }
    cluster.run(60);
    for member in cluster.members.iter_mut().filter(|member| member.is_up) {
        member.failed.sort();
        assert_eq!(member.failed, [address_of(8, false), address_of(1, true)]);
    }
}

/// The member through which the others have joined fails first.
#[test]
fn members_with_both_families_detect_failures_of_each_other() {
    let mut cluster = Mixed::new(&[(true, false), (true, true), (true, false), (true, true)]);
    cluster.run(30);
    cluster.members[0].is_up = false;
    cluster.run(30);
    cluster.members[1].is_up = false;
    cluster.run(30);
    for member in &cluster.members[2..] {
        assert_eq!(member.failed, [address_of(0, false), address_of(1, true)]);
        assert_eq!(member.node.status().alive, 2);
    }
}

/// A member that advertises IPv6 also sends from its IPv4 address. A member with only IPv4 can send a challenge back to
/// that IPv4 address. But acks go to the advertised IPv6 address, so a missing ack is no sign of a failure.
#[test]
fn member_that_sends_only_challenges_is_not_suspected() {
    let (dual, only_v4) = ((true, true), (false, false));
    let families = [(true, false), dual, dual, dual, dual, dual, only_v4, only_v4, only_v4];
    let mut cluster = Mixed::through(&families, |host| {
        if (2..6).contains(&host) { address_of(1, true) } else { address_of(0, false) }
    });
    cluster.run(300);
    for member in &cluster.members {
        assert_eq!(member.node.status().alive, 9);
        assert_eq!(member.suspected, [], "all are well");
    }
}

/// The first two members have crashed. Only the first one could have detected the crash of the second one, which
/// advertises IPv6.
#[test]
fn unreachable_member_of_the_other_family_can_be_forgotten() {
    let (dual, only_v4) = ((true, true), (false, false));
    let mut cluster = Mixed::new(&[(true, false), dual, only_v4, only_v4]);
    cluster.run(60);
    cluster.members[0].is_up = false;
    cluster.members[1].is_up = false;
    cluster.run(60);
    let now = cluster.now;
    let node = &mut cluster.members[2].node;
    assert_eq!(node.status().alive, 3);
    assert_eq!(node.forget(now, address_of(3, false)), Err(ForgetError::Live));
    let is_reported_by = |node: &mut Node<16>| {
        node.note_other_family(address_of(1, true));
        node.poll_event() == Some(Event::OtherFamily { address: address_of(1, true) })
    };
    assert!(is_reported_by(node));
    assert_eq!(node.forget(now, address_of(1, true)), Ok(()));
    cluster.run(60);
    assert!(!is_reported_by(&mut cluster.members[2].node), "the second member counts as left");
    for member in &cluster.members[2..] {
        assert_eq!(member.node.status().alive, 2);
    }
}

/// The forgotten member refutes the rumour that it has left.
#[test]
fn live_member_that_was_forgotten_comes_back() {
    let (dual, only_v4) = ((true, true), (false, false));
    let mut cluster = Mixed::new(&[(true, false), dual, only_v4]);
    cluster.run(60);
    let now = cluster.now;
    assert_eq!(cluster.members[2].node.forget(now, address_of(1, true)), Ok(()));
    cluster.run(60);
    for member in &cluster.members {
        assert_eq!(member.node.status().alive, 3);
    }
}

/// The first and the third member are voters. The first one had an IPv6 address before it moved. The second member has
/// taken over this address.
#[test]
fn node_that_has_taken_the_address_of_a_moved_voter_stays_a_member() {
    let (dual, only_v4) = ((true, true), (false, false));
    let mut cluster = Mixed::new(&[(true, false), dual, only_v4]);
    let moved = Voter { id: cluster.members[0].node.status().own.id, address: address_of(1, true) };
    let mut own = Cluster::founded(0);
    own.run(100);
    let mut record = own.remove(0).disk.unwrap();
    let me = Voter { id: record.node, address: address_of(2, false) };
    record.state.configuration = Configuration::of([me, moved].into_iter().collect());
    let mut config = Config::new("n2", me.address);
    (config.id, config.record) = (me.id, Some(&record));
    cluster.members[2].node.init(&config, [3; 32], 2, START).unwrap();
    cluster.members[2].node.join(START, address_of(0, false)).unwrap();
    cluster.run(60);
    let now = cluster.now;
    // With this tag, the other members find the moved voter by its id.
    cluster.members[0].node.set_tags(now, "voter=keep").unwrap();
    cluster.run(60);
    // The third member leads, so it has the vote of the first member, and has found that member at its new address.
    assert_eq!(cluster.members[2].node.council().role(), Role::Leader);
    // No rumour has said that the second member has left: that member would have refuted it.
    assert_eq!(cluster.members[1].node.stats().refutations, 0);
    assert_eq!(cluster.members[2].node.status().alive, 3);
}
