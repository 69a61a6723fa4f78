use std::boxed::Box;
use std::vec;
use std::vec::Vec;

use super::*;
use crate::address::Address;
use crate::limits::{CHUNKS_UNDER_WAY, MESSAGE_BYTES, MTU_BYTES, TRANSFERS};
use crate::time::{Duration, Instant};
use crate::wire::tests::flip_each_bit;
use crate::wire::{Builder, PartSection};

mod congestion;
mod sections;

const TIMEOUT: Duration = Duration::from_secs(5);

type FewMessages = Messages<8, 16, 4>;

fn address(host: u8) -> Address {
    Address::v4([10, 0, 0, host], 6434)
}

/// Nodes in a network without delay. The network loses only the sections that `cut` and `lost_from` describe.
struct Net {
    now: Instant,
    nodes: Vec<Box<FewMessages>>,
    /// The network loses all sections from and to these nodes.
    cut: Vec<usize>,
    /// The node that all others consider the leader, and its fencing token. If the token is 0, they are wrong: the node
    /// does not lead.
    leader: Option<(usize, u64)>,
    /// How many chunks the nodes have sent.
    chunks: u32,
    /// The network loses the chunks of each message from this index on.
    lost_from: u8,
}

impl Net {
    fn new(count: u8) -> Self {
        let start = |host| {
            let mut node = Box::new(FewMessages::EMPTY);
            // This number stands for random entropy. It is different for each node, and so are the connection ids.
            node.init(address(host), 0x1_0000_0001 * u64::from(host) * 1_000);
            node.accept(Kind::Send, true);
            node.accept(Kind::Broadcast, true);
            node
        };
        let now = Instant::from_micros(1_000_000);
        Self {
            now,
            nodes: (0..count).map(start).collect(),
            cut: vec![],
            leader: None,
            chunks: 0,
            lost_from: u8::MAX,
        }
    }

    /// Delivers sections until no node has one to send.
    fn settle(&mut self) {
        let leader = self.leader.map(|(node, _)| address(node as u8));
        let mut is_quiet = false;
        while !is_quiet {
            assert!(self.chunks < 10_000, "the nodes never stop sending");
            is_quiet = true;
            for from in 0..self.nodes.len() {
                let leadership = |at| match self.leader {
                    Some((node, token)) if node == at && token > 0 => Some(token),
                    _ => None,
                };
                self.nodes[from].handle_timeout(self.now, leader);
                let next = self.nodes[from].destination(self.now, leadership(from));
                let Some(to) = next else { continue };
                is_quiet = false;
                let mut buffer = [0; MTU_BYTES];
                let mut builder = Builder::new(&mut buffer);
                self.nodes[from].write_section(self.now, &mut builder);
                let to = usize::from(to.octets()[15]);
                let is_cut = self.cut.contains(&from) || self.cut.contains(&to);
                for section in PartSection::all_in(builder.bytes()) {
                    let chunk = match Section::decode(&section) {
                        Some(Section::Chunk(chunk)) => Some(chunk),
                        _ => None,
                    };
                    self.chunks += u32::from(chunk.is_some());
                    let is_lost = chunk.is_some_and(|chunk| chunk.index >= self.lost_from);
                    if !is_cut && !is_lost {
                        let from = address(from as u8);
                        self.nodes[to].handle_section(self.now, leadership(to), from, &section);
                    }
                }
            }
        }
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.now += Duration::from_millis(10);
            self.settle();
        }
    }

    fn take(&mut self, node: usize) -> Option<(RequestId, Vec<u8>)> {
        self.nodes[node].poll_request().map(|it| (it.id, it.body.to_vec()))
    }

    fn outcome(&mut self, node: usize) -> Option<Result<Vec<u8>, Failure>> {
        self.nodes[node].poll_outcome().map(|it| it.result.map(|answer| answer.body.to_vec()))
    }
}

#[test]
fn longest_request_and_answer_arrive_whole() {
    let mut net = Net::new(2);
    let [request, answer]: [Vec<u8>; 2] =
        [3, 7].map(|step| (0..MESSAGE_BYTES).map(|at| (at * step / 256) as u8).collect());
    net.nodes[0].broadcast(net.now, [address(1)], &request, TIMEOUT).unwrap();
    net.settle();
    let (id, received) = net.take(1).expect("it has arrived without a timeout");
    assert_eq!(received, request);
    net.nodes[1].answer(net.now, &id, &answer).unwrap();
    net.settle();
    assert_eq!(net.outcome(0), Some(Ok(answer)));
    assert_eq!(net.chunks, 32, "each chunk is sent once");
    assert_eq!(net.nodes[0].poll_timeout(), Instant::FAR_FUTURE);
    assert_eq!(net.nodes[1].poll_timeout(), Instant::FAR_FUTURE);
}

#[test]
fn empty_message_is_delivered() {
    let mut net = Net::new(1);
    net.nodes[0].broadcast(net.now, [address(0)], b"", TIMEOUT).unwrap();
    net.settle();
    let (id, received) = net.take(0).expect("a node can send to itself");
    assert!(received.is_empty());
    net.nodes[0].answer(net.now, &id, b"").unwrap();
    net.settle();
    assert_eq!(net.outcome(0), Some(Ok(vec![])));
}

#[test]
fn requests_beyond_the_capacity_or_without_a_receiver_are_refused() {
    let mut net = Net::new(2);
    let (now, node) = (net.now, &mut net.nodes[0]);
    assert_eq!(node.send(now, &[0; MESSAGE_BYTES + 1], TIMEOUT), Err(CallError::TooLong));
    assert_eq!(node.broadcast(now, [], b"a", TIMEOUT), Err(CallError::NoReceiver));
    let many = (0..17).map(address);
    assert_eq!(node.broadcast(now, many, b"a", TIMEOUT), Err(CallError::Busy));
    for _ in 0..4 {
        node.send(now, b"a", TIMEOUT).unwrap();
    }
    assert_eq!(node.send(now, b"a", TIMEOUT), Err(CallError::Busy));
}

#[test]
fn programs_that_hang_do_not_block_a_broadcast() {
    let mut net = Net::new(12);
    let long = [7; MESSAGE_BYTES];
    net.nodes[0].broadcast(net.now, (1..12).map(address), &long, TIMEOUT).unwrap();
    net.settle();
    for node in 1..12 {
        assert!(net.take(node).is_some(), "node {node}");
    }
}

#[test]
fn silent_receivers_do_not_block_a_broadcast() {
    let mut net = Net::new(12);
    net.cut = (1..=2 * TRANSFERS).collect();
    let long = [7; MESSAGE_BYTES];
    net.nodes[0].broadcast(net.now, (1..12).map(address), &long, TIMEOUT).unwrap();
    net.run(1_000);
    assert!(net.take(11).is_some());
    net.run(5_000);
    let silent =
        core::iter::from_fn(|| net.outcome(0)).filter(|it| *it == Err(Failure::Unreachable));
    assert_eq!(silent.count(), 2 * TRANSFERS);
}

/// The round trip takes 80 ms.
#[test]
fn three_hundred_distant_members_answer_within_5_s() {
    const NODES: u16 = 301;
    let address = |at: u16| Address::v4([10, 0, (at >> 8) as u8, at as u8], 6434);
    let index = |address: Address| {
        let [.., high, low] = *address.octets();
        usize::from(u16::from_be_bytes([high, low]))
    };
    let mut now = Instant::from_micros(1_000_000);
    let nodes = (0..NODES).map(|at| {
        let mut node = Box::new(Messages::<1, 300, 1>::EMPTY);
        node.init(address(at), 0x1_0000_0001 * (u64::from(at) + 1));
        node.accept(Kind::Broadcast, true);
        node
    });
    let mut nodes: Vec<_> = nodes.collect();
    nodes[0].broadcast(now, (1..NODES).map(address), b"hi", TIMEOUT).unwrap();
    let (mut answers, mut travelling) = (0, vec![]);
    while answers < NODES - 1 {
        now += Duration::from_millis(10);
        for (from, node) in (0..).map(address).zip(&mut nodes) {
            node.handle_timeout(now, None);
            while let Some(to) = node.destination(now, None) {
                let mut buffer = [0; MTU_BYTES];
                let mut builder = Builder::new(&mut buffer);
                node.write_section(now, &mut builder);
                travelling.push((
                    now + Duration::from_millis(40),
                    from,
                    to,
                    builder.bytes().to_vec(),
                ));
            }
        }
        for (_, from, to, bytes) in travelling.extract_if(.., |(at, ..)| *at <= now) {
            let node = &mut nodes[index(to)];
            for section in PartSection::all_in(&bytes) {
                node.handle_section(now, None, from, &section);
            }
            if let Some(id) = node.poll_request().map(|request| request.id) {
                node.answer(now, &id, b"fine").unwrap();
            }
            while let Some(outcome) = node.poll_outcome() {
                assert!(outcome.result.is_ok(), "after {answers} answers: {outcome:?}");
                answers += 1;
            }
        }
    }
}

#[test]
fn receiver_without_room_takes_requests_later() {
    let mut net = Net::new(2 + TRANSFERS as u8);
    for node in 1..net.nodes.len() {
        net.nodes[node].broadcast(net.now, [address(0)], b"a", TIMEOUT).unwrap();
    }
    net.settle();
    for _ in 0..TRANSFERS {
        assert!(net.take(0).is_some());
    }
    assert!(net.take(0).is_none());
    net.run(100);
    assert!(net.take(0).is_some());
}

#[test]
fn request_follows_the_leader() {
    let mut net = Net::new(3);
    net.nodes[0].send(net.now, b"a", TIMEOUT).unwrap();
    net.run(500);
    (net.leader, net.cut) = (Some((1, 7)), vec![1]);
    net.run(500);
    (net.leader, net.cut) = (Some((2, 8)), vec![]);
    net.settle();
    let (id, _) = net.take(2).expect("the second leader has the request");
    net.nodes[2].decline(net.now, &id).unwrap();
    net.leader = Some((0, 9));
    net.run(100);
    let (id, _) = net.take(0).expect("the third leader is the sender itself");
    net.nodes[0].answer(net.now, &id, b"b").unwrap();
    net.settle();
    let outcome = net.nodes[0].poll_outcome().expect("an answer");
    assert_eq!(outcome.result, Ok(Answer { token: 9, body: b"b" }));
    assert_eq!((outcome.from, outcome.is_last), (address(0), true));
}

#[test]
fn restart_of_the_receiver_is_noticed_before_the_timeout() {
    let mut net = Net::new(2);
    net.nodes[0].broadcast(net.now, [address(1)], b"a", TIMEOUT).unwrap();
    net.settle();
    assert!(net.take(1).is_some());
    // Node 1 restarts with new entropy, so its connections get new ids.
    net.nodes[1].init(address(1), 5 << 32);
    net.run(1_100);
    assert_eq!(net.outcome(0), Some(Err(Failure::Lost)));
}

/// Node 0 considers node 1 the leader, but node 1 does not lead, and has no program for the request. The request does
/// not fail, because the real leader may have a program.
#[test]
fn request_waits_while_the_supposed_leader_neither_leads_nor_has_a_program() {
    let mut net = Net::new(3);
    net.nodes[1].accept(Kind::Send, false);
    net.leader = Some((1, 0));
    net.nodes[0].send(net.now, b"a", TIMEOUT).unwrap();
    net.run(1_000);
    assert_eq!(net.outcome(0), None);
    net.leader = Some((2, 8));
    net.run(500);
    assert!(net.take(2).is_some());
}

/// The sender has just used its connection, so it sends the first chunks of the long request through this connection.
/// The restarted receiver does not know the connection, and drops the chunks. Only these few chunks are sent twice.
#[test]
fn sender_connects_to_a_restarted_receiver_before_repeating_a_long_request() {
    let mut net = Net::new(2);
    net.nodes[0].broadcast(net.now, [address(1)], b"a", TIMEOUT).unwrap();
    net.settle();
    net.nodes[1].init(address(1), 5 << 32);
    net.chunks = 0;
    net.nodes[0].broadcast(net.now, [address(1)], &[7; MESSAGE_BYTES], TIMEOUT).unwrap();
    net.settle();
    assert_eq!(net.take(1).map(|(_, body)| body.len()), Some(MESSAGE_BYTES));
    assert!(net.chunks <= 16 + CHUNKS_UNDER_WAY, "{} chunks", net.chunks);
}

/// Node 1 accepts a connection, and restarts before its answer reaches node 0.
#[test]
fn connection_accepted_before_a_restart_loses_no_request() {
    let mut net = Net::new(2);
    net.cut = vec![1];
    net.nodes[0].broadcast(net.now, [address(1)], b"a", Duration::from_millis(10)).unwrap();
    // Node 0 asks node 1 for a connection. The answer of node 1 is delayed: it stays in `buffer`.
    let mut buffer = [0; MTU_BYTES];
    for (from, to) in [(0, 1), (1, 0)] {
        let mut builder = Builder::new(&mut buffer);
        assert_eq!(net.nodes[from].destination(net.now, None), Some(address(to as u8)));
        net.nodes[from].write_section(net.now, &mut builder);
        let section = PartSection::all_in(builder.bytes()).next().unwrap();
        if to == 1 {
            net.nodes[to].handle_section(net.now, None, address(from as u8), &section);
        }
    }
    net.run(3_000);
    assert_eq!(net.outcome(0), Some(Err(Failure::Unreachable)));
    net.nodes[1].init(address(1), 5 << 32);
    net.cut.clear();
    let late = PartSection::all_in(&buffer).next().unwrap();
    net.nodes[0].handle_section(net.now, None, address(1), &late);
    net.nodes[0].broadcast(net.now, [address(1)], b"b", TIMEOUT).unwrap();
    net.settle();
    assert_eq!(net.outcome(0), None);
    assert!(net.take(1).is_some());
    // The late answer arrives again while node 1 works on the request.
    net.nodes[0].handle_section(net.now, None, address(1), &late);
    assert_eq!(net.outcome(0), None);
}

/// Copies of a machine have the same memory, so only `entropy` can make the ids differ.
#[test]
fn copies_of_a_node_have_connections_with_different_ids() {
    let connection_requests = [1, 2].map(|entropy| {
        let mut net = Net::new(1);
        let node = &mut net.nodes[0];
        node.handle_disruption(net.now, entropy);
        node.broadcast(net.now, [address(1)], b"a", TIMEOUT).unwrap();
        assert_eq!(node.destination(net.now, None), Some(address(1)));
        let mut buffer = [0; MTU_BYTES];
        node.write_section(net.now, &mut Builder::new(&mut buffer));
        buffer
    });
    assert_ne!(connection_requests[0], connection_requests[1]);
}

#[test]
fn sender_learns_of_failures_at_once() {
    let mut net = Net::new(3);
    net.nodes[1].accept(Kind::Broadcast, false);
    net.nodes[0].broadcast(net.now, [address(1)], b"a", TIMEOUT).unwrap();
    net.settle();
    assert_eq!(net.outcome(0), Some(Err(Failure::NoHandler)));
    for (is_too_old, failure) in [(true, Failure::TooOld), (false, Failure::Unreachable)] {
        net.nodes[0].broadcast(net.now, [address(2)], b"a", TIMEOUT).unwrap();
        net.nodes[0].handle_absence(net.now, address(2), is_too_old);
        assert_eq!(net.outcome(0), Some(Err(failure)));
    }
}

#[test]
fn sender_learns_how_a_program_has_failed() {
    use crate::message::Fault::{Output, Signal, Status, Time, Unknown};
    let mut net = Net::new(2);
    for fault in [Unknown, Status(255), Signal(9), Time, Output] {
        net.nodes[0].broadcast(net.now, [address(1)], b"hi", TIMEOUT).unwrap();
        net.settle();
        let (id, _) = net.take(1).expect("it has arrived");
        net.nodes[1].fail(net.now, &id, fault).unwrap();
        net.settle();
        assert_eq!(net.outcome(0), Some(Err(Failure::ProgramFailed(fault))));
    }
}

/// A node has room for [`TRANSFERS`] answers that are arriving. If incomplete answers kept their places until the
/// timeout, which is an hour here, no other answer could arrive until then.
#[test]
fn answers_that_stop_half_way_give_up_their_places() {
    let mut net = Net::new(2);
    let requests = [(); TRANSFERS].map(|()| {
        let timeout = Duration::from_secs(3_600);
        net.nodes[0].broadcast(net.now, [address(1)], b"a", timeout).unwrap();
        net.settle();
        net.take(1).expect("it has arrived")
    });
    for (id, _) in requests {
        net.nodes[1].answer(net.now, &id, &[7; MESSAGE_BYTES]).unwrap();
    }
    net.lost_from = 8;
    net.run(60_000);
    for _ in 0..TRANSFERS {
        assert_eq!(net.outcome(0), Some(Err(Failure::Lost)));
    }
}

#[test]
fn cancelled_request_has_no_outcome_and_frees_its_place() {
    let mut net = Net::new(2);
    let call = net.nodes[0].broadcast(net.now, [address(1)], b"hi", TIMEOUT).unwrap();
    net.settle();
    let (id, _) = net.take(1).expect("it has arrived");
    net.nodes[0].cancel(net.now, call);
    net.nodes[1].answer(net.now, &id, b"late").unwrap();
    net.run(10_000);
    assert_eq!(net.outcome(0), None);
    assert_eq!(net.nodes[0].poll_timeout(), Instant::FAR_FUTURE);
    assert_eq!(net.nodes[1].poll_timeout(), Instant::FAR_FUTURE);
}

#[test]
fn requests_of_drivers_reach_no_program() {
    let mut net = Net::new(2);
    net.nodes[0].call(net.now, Kind::Driver, &mut [address(1)].into_iter(), b"a", TIMEOUT).unwrap();
    net.settle();
    assert_eq!((net.take(1), net.outcome(0)), (None, Some(Err(Failure::NoHandler))));
    net.nodes[1].accept(Kind::Driver, true);
    net.nodes[0].broadcast(net.now, [address(1)], b"for a program", TIMEOUT).unwrap();
    net.nodes[0]
        .call(net.now, Kind::Driver, &mut [address(1)].into_iter(), b"for the driver", TIMEOUT)
        .unwrap();
    net.settle();
    let request = net.nodes[1].poll_driver_request().expect("it has arrived");
    assert_eq!((request.body, request.token), (&b"for the driver"[..], 0));
    assert_eq!(net.nodes[1].poll_driver_request(), None);
    assert!(net.take(1).is_some_and(|(_, body)| body == b"for a program"));
}

#[test]
fn busy_program_gets_requests_later() {
    let mut net = Net::new(2);
    net.nodes[1].set_busy(Kind::Broadcast, true);
    net.nodes[0].broadcast(net.now, [address(1)], b"hi", TIMEOUT).unwrap();
    net.run(1_000);
    assert_eq!((net.take(1), net.outcome(0)), (None, None));
    net.nodes[1].set_busy(Kind::Broadcast, false);
    net.run(1_000);
    assert!(net.take(1).is_some());
}
