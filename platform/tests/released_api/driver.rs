//! A driver of the core that was written for the last release.

use midge::council::{Constants, Council, Id, Kinship, Now, Role, Rule, State, Until};
use midge::limits::{EPOCH_END, EPOCH_HEARSAY_END, MTU_BYTES};
use midge::node::ask::{Answered, Ask, Outcome, Reply};
use midge::node::{Beacon, Seen};
use midge::wire::{CouncilSection, Section, council, open};
use midge::{Address, Change, Config, Duration, Event, Instant, Leadership, Node, Reject};
use midge::{TimeWindow, Validity, node_id};

const CLUSTER: &str = "released";

struct Member {
    node: Box<Node<8>>,
    address: Address,
    /// The last record that the node stored, encoded as in a file.
    disk: Vec<u8>,
    leader: Option<Address>,
    /// Whether the node has reported that another member joined.
    has_met: bool,
}

impl Member {
    fn start(number: u8, disk: Vec<u8>, now: Instant) -> Self {
        let address = Address::v4([192, 0, 2, number], 6434);
        let name = format!("node-{number}");
        let record = council::decode_record(&disk);
        let config = Config {
            cluster: CLUSTER,
            tags: "zone=a",
            id: node_id(number.into(), number == 1),
            epoch: now.as_micros() / 1_000,
            eligible_after_ms: 1_000,
            record: record.as_ref(),
            ..Config::new(&name, address)
        };
        let mut node = Box::new(Node::EMPTY);
        node.init(&config, [number; 32], number.into(), now).expect("a valid configuration");
        node.handle_clock(now, TimeWindow::new(0, 1_000_000));
        Self { node, address, disk, leader: None, has_met: false }
    }

    fn store(&mut self, now: Instant) {
        while let Some((change, record)) = self.node.poll_persist() {
            let mut bytes = [0; council::RECORD_BYTES_MAX];
            let len = council::encode_record(record, &mut bytes).expect("there is room");
            self.disk = bytes[..len].to_vec();
            self.node.handle_persisted(now, change);
        }
    }

    fn handle_events(&mut self) {
        while let Some(event) = self.node.poll_event() {
            match event {
                Event::Leader { address, term: _ } => self.leader = address,
                Event::Member { change: Change::Joined, .. } => self.has_met = true,
                _ => {}
            }
        }
    }
}

/// Runs the nodes until `find` finds something.
#[track_caller]
fn run<T>(
    members: &mut [Member],
    now: &mut Instant,
    mut find: impl FnMut(&mut [Member], Instant) -> Option<T>,
) -> T {
    let end = *now + Duration::from_secs(60);
    while *now < end {
        let mut sent = Vec::new();
        for member in &mut *members {
            let mut buffer = [0; MTU_BYTES];
            member.store(*now);
            while let Some(datagram) = member.node.poll_transmit(*now, &mut buffer) {
                sent.push((member.address, datagram.to, buffer[..datagram.len].to_vec()));
                member.store(*now);
            }
            member.handle_events();
        }
        if let Some(found) = find(members, *now) {
            return found;
        }
        let timeouts = members.iter().filter_map(|member| member.node.poll_timeout());
        let due = if sent.is_empty() { timeouts.min().unwrap_or(end) } else { *now };
        *now = due.max(*now + Duration::from_millis(1));
        for (from, to, bytes) in sent {
            check(&bytes, from, to);
            if let Some(member) = members.iter_mut().find(|member| member.address == to) {
                match member.node.handle_datagram(*now, from, &bytes) {
                    Ok(()) | Err(Reject::Unproven) => {}
                    Err(Reject::Tag) => panic!("a datagram with a wrong checksum"),
                    Err(other) => panic!("{other}"),
                }
            }
        }
        for member in &mut *members {
            member.node.handle_timeout(*now);
        }
    }
    panic!("not found within a minute");
}

/// Checks that each council section of a datagram can be decoded.
fn check(datagram: &[u8], from: Address, to: Address) {
    for section in open(CLUSTER, datagram).expect("a datagram of this cluster").sections() {
        if let Section::Council(section) = section {
            let section: CouncilSection<'_> = section;
            let message = section.decode(from, to).is_some();
            let other = section.beacon().is_some() || section.ask().is_some();
            assert!(message || other || section.answer().is_some(), "section {}", section.kind());
        }
    }
}

/// Asks the leader through the second node, and waits for the answer.
fn ask(members: &mut [Member], now: &mut Instant, ask: Ask) -> Answered {
    let token = members[1].node.ask(*now, ask).expect("no other request is open");
    run(members, now, |members, now| match members[1].node.reply(now, token) {
        Reply::Pending(_) => None,
        Reply::Answered(answer, _) => Some(answer),
        Reply::Unanswered => panic!("no answer"),
    })
}

fn leads(council: &Council, now: Instant) -> bool {
    let now = Now { mono: now, window: None };
    council.role() == Role::Leader && council.claim(&now).is_ok_and(|until| until.is_ahead(&now))
}

#[test]
fn driver_of_the_last_release_works() {
    let mut now = Instant::from_micros(1_000_000);
    let mut members = [1, 2, 3].map(|number| Member::start(number, Vec::new(), now));
    let first = members[0].address;
    members[0].node.found(now, Constants::DEFAULT).expect("it has no council");
    for member in &mut members[1..] {
        member.node.join(now, first).expect("a usable address");
    }
    run(&mut members, &mut now, |members, _| {
        members.iter().all(|member| member.leader == Some(first) && member.has_met).then_some(())
    });

    let Leadership { leader, term, valid } = members[0].node.leader(now, None);
    assert_eq!(leader, Some(first));
    match valid {
        Validity::Yes(Until { mono, .. }) => assert!(mono > now && mono != Until::NEVER.mono),
        Validity::No | Validity::Unknown => panic!("the leader has no lease"),
    }
    assert!(members[0].node.certify(now, None, 100).is_some());
    assert!(leads(members[0].node.council(), now));

    let beacon: &Beacon = members[1].node.beacon();
    assert_eq!(beacon.leader(), Some(first));
    let council = members[0].node.council();
    assert_eq!(council.kinship(beacon.cluster, beacon.id.term), Kinship::Same);
    let committed: Id = council.committed();
    assert_eq!(committed, council.record().state.id);
    let is_live_and_not_ahead = |voter: &Seen| voter.is_there && voter.accepted <= committed;
    assert!(members[0].node.voters(now).iter().all(is_live_and_not_ahead));

    let confirmed = ask(&mut members, &mut now, Ask::Confirm { for_ms: 100 });
    assert_eq!((confirmed.outcome, confirmed.term), (Outcome::Done, term));
    let constants = Constants { drift_ppm: 300, ..confirmed.constants };
    assert_eq!(ask(&mut members, &mut now, Ask::Change(constants)).outcome, Outcome::Done);

    // All three nodes become voters. The leader stops, returns with its record, and leaves.
    run(&mut members, &mut now, |members, _| {
        let council = members[0].node.council();
        let State { id, configuration, .. } = &council.record().state;
        let is_settled = !configuration.is_joint() && council.committed() == *id;
        (is_settled && configuration.voters().count() == 3).then_some(())
    });
    members[0].node.stop(now);
    run(&mut members, &mut now, |members, _| members[0].node.may_stop().then_some(()));
    assert!(members[0].node.is_going() && !leads(members[0].node.council(), now));
    members[0] = Member::start(1, members[0].disk.clone(), now);
    assert!(members[0].node.council().has_vote());
    members[0].node.join(now, members[1].address).expect("a usable address");
    members[0].node.leave(now);
    run(&mut members, &mut now, |members, _| members[0].node.has_left().then_some(()));
}

#[test]
fn names_of_limits_and_rules_in_the_last_release_still_exist() {
    const { assert!(EPOCH_HEARSAY_END < EPOCH_END) };
    assert!(Rule::ReleaseEnds < Rule::WaitForTold);
}
