//! A sender numbers its requests. When the numbers run out, it asks its receivers for new connections, and starts again
//! from 1.

use super::super::receiver::Receiver;
use super::*;
use crate::limits::MTU_BYTES;
use crate::wire::PartSection;

#[test]
fn requests_arrive_after_the_sender_has_used_all_numbers() {
    let [from, to] = [1, 2].map(|host| Address::v4([10, 0, 0, host], 6434));
    let (mut sender, mut receiver) = (Sender::<4, 4>::EMPTY, Receiver::<4>::EMPTY);
    // The sender has two request numbers left. Each connection id has a part that the sender chooses. This part is 7
    // until the numbers run out, and 8 for the new connections.
    (sender.part, sender.last_number) = (7, LAST_NUMBER - 2);
    receiver.accept(Kind::Broadcast, true);
    let now = Instant::from_micros(1);
    for round in 0..4 {
        let call = sender.call(now, Kind::Broadcast, &mut [to].into_iter(), b"a", FRESH).unwrap();
        while sender.destination().is_some() {
            let mut buffer = [0; MTU_BYTES];
            let mut builder = Builder::new(&mut buffer);
            sender.write_section(now, &mut builder);
            let section = PartSection::all_in(builder.bytes()).next().unwrap();
            match Section::decode(&section) {
                Some(Section::Connect(connect)) => {
                    sender.handle_accept(now, to, receiver.handle_connect(now, from, connect))
                }
                Some(Section::Chunk(chunk)) => {
                    let status = receiver.handle_request(
                        now,
                        None,
                        from,
                        (Kind::Broadcast, now + FRESH),
                        &chunk,
                    );
                    sender.handle_ack(now, to, Ack { id: chunk.id, status });
                }
                _ => panic!("neither a connection nor a request"),
            }
            sender.update(now);
        }
        assert!(receiver.poll_request(false).is_some(), "round {round}");
        sender.cancel(now, call);
    }
    assert_eq!((sender.part, sender.last_number), (8, 2));
}

/// The receiver has only one connection for each sender. Without a new question, the next request would be lost.
#[test]
fn sender_asks_again_after_a_late_question_has_replaced_its_connection() {
    let (to, now) = (Address::v4([10, 0, 0, 2], 6434), Instant::from_micros(1));
    for (last_part, expected) in [(8, State::Sending), (7, State::Connecting)] {
        let mut sender = Sender::<4, 4> { part: 8, ..Sender::EMPTY };
        for part in [8, last_part] {
            let connect = Connect { sender: part, sent_us: now.as_micros() };
            sender.handle_accept(now, to, Accept { connect, receiver: 5 });
        }
        sender.call(now, Kind::Broadcast, &mut [to].into_iter(), b"a", FRESH).unwrap();
        assert_eq!(sender.requests[0].state, expected);
    }
}
