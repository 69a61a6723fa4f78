//! Node 0 has a slow link with a deep queue in each direction. Its heartbeats would wait in the same queues.

use std::collections::VecDeque;

use super::*;

const NODES: u8 = 41;

/// The link carries 2 Mbit/s.
const BYTE_TIME: Duration = Duration::from_micros(4);
const HEADER_BYTES: usize = 60;

/// Each datagram has its time of arrival, its sender, its receiver and its bytes.
type Queue = VecDeque<(Instant, Address, Address, Vec<u8>)>;

type Nodes = Vec<Box<Messages<64, 64, 4>>>;

/// Runs the calls that `start` makes. Programs answer with this many bytes. Each other node has to take part in one
/// answered request, and no datagram may wait for half of the default lease.
fn assert_short_queues(answer_bytes: usize, start: impl FnOnce(&mut Nodes, Instant)) {
    let mut now = Instant::from_micros(1_000_000);
    let mut nodes: Nodes = (0..NODES).map(|_| Box::new(Messages::EMPTY)).collect();
    for (host, node) in (0..).zip(&mut nodes) {
        node.init(address(host), 0x1_0000_0001 * u64::from(host));
        node.accept(Kind::Broadcast, true);
    }
    start(&mut nodes, now);
    let mut queues: [Queue; 2] = Default::default();
    let (mut taken, mut answers) = (vec![], 0);
    while answers < NODES - 1 {
        now += Duration::from_millis(2);
        for queue in &mut queues {
            let arrived = queue.partition_point(|(at, ..)| *at <= now);
            for (_, from, to, bytes) in queue.drain(..arrived) {
                for section in PartSection::all_in(&bytes) {
                    nodes[usize::from(to.octets()[15])].handle_section(now, None, from, &section);
                }
            }
        }
        for (host, node) in (0..).zip(&mut nodes) {
            node.handle_timeout(now, None);
            taken.extend(node.poll_request().map(|it| (host, it.id)));
            taken.retain(|(by, id)| {
                *by != host || node.answer(now, id, &vec![0; answer_bytes]).is_err()
            });
            while let Some(outcome) = node.poll_outcome() {
                assert_eq!(outcome.result.map(|it| it.body.len()), Ok(answer_bytes));
                answers += 1;
            }
            while let Some(to) = node.destination(now, None) {
                let mut buffer = [0; MTU_BYTES];
                let mut builder = Builder::new(&mut buffer);
                node.write_section(now, &mut builder);
                let (queue, bytes) =
                    (&mut queues[usize::from(host == 0)], builder.bytes().to_vec());
                let free_at = queue.back().map_or(now, |(at, ..)| *at);
                let at = free_at + BYTE_TIME.times((HEADER_BYTES + bytes.len()) as u32);
                assert!(at.since(now) < Duration::from_millis(500));
                queue.push_back((at, address(host), to, bytes));
            }
        }
    }
}

#[test]
fn long_requests_of_many_nodes_leave_room_for_heartbeats() {
    assert_short_queues(2, |nodes, now| {
        for node in &mut nodes[1..] {
            node.broadcast(now, [address(0)], &[0; MESSAGE_BYTES], TIMEOUT.times(2)).unwrap();
        }
    });
}

#[test]
fn broadcast_and_its_answers_leave_room_for_heartbeats() {
    for (request_bytes, answer_bytes) in [(2, MESSAGE_BYTES), (1_000, 1_000), (MESSAGE_BYTES, 2)] {
        assert_short_queues(answer_bytes, |nodes, now| {
            let (others, request) = ((1..NODES).map(address), vec![0; request_bytes]);
            nodes[0].broadcast(now, others, &request, TIMEOUT.times(2)).unwrap();
        });
    }
}
