//! A node of a midge cluster on a Cortex-M4 with Ethernet, without an operating system.
//!
//! It joins through two agents, shows members and leader on the serial line, and leaves the cluster when somebody
//! presses `q` there. A power failure does no harm at any time, because the board stores nothing.
#![no_std]
#![no_main]

mod board;
mod ethernet;
mod network;
mod registers;

use core::fmt::Write;

use cortex_m_rt::entry;
use midge::limits::MTU_BYTES;
use midge::seal::{Key, Keyring, Sealing, XChaCha20Poly1305};
use midge::{Address, Config, Duration, Event, Node};
use static_cell::ConstStaticCell;

use board::{Clock, Console};
use network::{Buffers, Network, Notes};

const PORT: u16 = 6434;
const OWN_IP: [u8; 4] = [10, 77, 0, 3];
const AGENTS: [[u8; 4]; 2] = [[10, 77, 0, 1], [10, 77, 0, 2]];

/// After the node has left, the network has this time to send the last datagrams.
const FINAL_WAIT: Duration = Duration::from_secs(3);

// These values are static, because they are too large for most stacks. Only `NOTES` takes flash: the others are all
// zeros.
static NODE: ConstStaticCell<Node<32>> = ConstStaticCell::new(Node::EMPTY);
static DATAGRAM: ConstStaticCell<[u8; MTU_BYTES]> = ConstStaticCell::new([0; MTU_BYTES]);
static BUFFERS: ConstStaticCell<Buffers> = ConstStaticCell::new(Buffers::EMPTY);
static NOTES: ConstStaticCell<Notes> = ConstStaticCell::new(Notes::EMPTY);

#[entry]
fn main() -> ! {
    let mut clock = Clock::start();
    let mut console = Console::start();
    let mut network = Network::start(BUFFERS.take(), NOTES.take(), OWN_IP, PORT);
    let (node, buffer) = (NODE.take(), DATAGRAM.take());

    let mut config = Config::new("board", Address::v4(OWN_IP, PORT));
    // A voter has to store its votes, and this board stores nothing. `locks=no` tells the other nodes that this node
    // has neither locks nor messages.
    config.tags = "voter=never,locks=no";
    // `config.epoch` stays 0, because the board does not know the time of its start. A board that counts its starts can
    // set the epoch to this count. Other nodes then notice a restart sooner.
    let seed = u64::from_le_bytes(board::random());
    let keyring = Keyring::new(&XChaCha20Poly1305, Key::new(board::key()));
    node.set_keys(keyring, Sealing::Require, board::random());
    node.init(&config, board::random(), seed, clock.now()).expect("the settings are valid");
    for agent in AGENTS {
        node.join(clock.now(), Address::v4(agent, PORT)).expect("there is room for two seeds");
    }
    let _ = writeln!(console, "started");

    // When the node has left the cluster, `poll_timeout` returns `None`.
    while let Some(due) = node.poll_timeout() {
        let network_due = network.poll(clock.now());
        clock.sleep_until(due.min(network_due));

        let now = clock.now();
        network.poll(now);
        while let Some((bytes, from)) = network.receive() {
            // The node counts the datagrams that it rejects.
            let _ = node.handle_datagram(now, from, bytes);
        }
        node.handle_timeout(now);
        if console.key() == Some(b'q') {
            node.leave(now);
        }
        // The node asks for its record to be stored. The board can skip that: it never votes, and starts anew each
        // time.
        while let Some((change, _record)) = node.poll_persist() {
            node.handle_persisted(now, change);
        }
        while let Some(datagram) = node.poll_transmit(now, buffer) {
            network.send(now, &buffer[..datagram.len], datagram.to);
        }
        while let Some(event) = node.poll_event() {
            show(&event, &mut console);
        }
    }
    // If the power went off at once, members could miss that the node has left, and declare it failed.
    let until = clock.now() + FINAL_WAIT;
    while network.is_sending() && clock.now() < until {
        let due = network.poll(clock.now());
        clock.sleep_until(due.min(until));
    }
    let _ = writeln!(console, "left");
    board::power_off()
}

fn show(event: &Event, console: &mut Console) {
    let _ = match event {
        Event::Joined => writeln!(console, "joined"),
        Event::Member { change, address, .. } => writeln!(console, "member {address}: {change:?}"),
        Event::Leader { address: Some(leader), .. } => writeln!(console, "leader {leader}"),
        Event::Leader { address: None, .. } => writeln!(console, "no leader"),
        _ => Ok(()),
    };
}
