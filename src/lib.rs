//! midge: membership and one leader for a cluster, in fixed memory.
//!
//! This crate is the core: state machines without a clock, a socket, randomness or a heap. A driver gives them the
//! current time and the datagrams that arrive. They return datagrams to send, events, and the record that a voter has
//! to store. The package `midge-agent` is the driver for Linux. Here is a small driver, with which two nodes find each
//! other and elect a leader:
//!
//! ```
//! use std::{fs::File, io::ErrorKind, io::Read, net::SocketAddr, net::UdpSocket, thread, time};
//!
//! use midge::{Address, Config, Event, Instant, Node, council::Constants, limits::MTU_BYTES};
//!
//! type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
//!
//! /// Runs a node until it has left the cluster. With `until_leader`, returns the first leader that it learns of.
//! fn run(socket: UdpSocket, seed: Option<Address>, until_leader: bool) -> Result<Option<Address>> {
//!     let start = time::Instant::now();
//!     let now = || Instant::from_micros(start.elapsed().as_micros() as u64);
//!     let (mut entropy, mut rng_seed) = ([0; 32], [0; 8]);
//!     let mut random = File::open("/dev/urandom")?;
//!     random.read_exact(&mut entropy)?;
//!     random.read_exact(&mut rng_seed)?;
//!
//!     let own = Address::from(socket.local_addr()?);
//!     let name = own.to_string();
//!     let mut config = Config::new(&name, own);
//!     config.epoch = time::UNIX_EPOCH.elapsed()?.as_millis() as u64;
//!     config.period_ms = 100;
//!     let mut node = Node::<64>::EMPTY; // It has room for 64 members.
//!     node.init(&config, entropy, u64::from_ne_bytes(rng_seed), now())?;
//!     match seed {
//!         Some(seed) => node.join(now(), seed)?,
//!         None => node.found(now(), Constants::DEFAULT)?,
//!     }
//!
//!     let mut buffer = [0; MTU_BYTES];
//!     loop {
//!         // Write the record to disk here, and flush it, before you call `handle_persisted`. After a restart, pass
//!         // the record to the node in `Config::record`. This example stores nothing, so its votes end with it.
//!         while let Some((change, _record)) = node.poll_persist() {
//!             node.handle_persisted(now(), change);
//!         }
//!         while let Some(datagram) = node.poll_transmit(now(), &mut buffer) {
//!             // A datagram that cannot be sent counts as lost: the protocol repeats what matters.
//!             let _ = socket.send_to(&buffer[..datagram.len], SocketAddr::from(datagram.to));
//!         }
//!         while let Some(event) = node.poll_event() {
//!             if let Event::Leader { address: Some(leader), .. } = event && until_leader {
//!                 return Ok(Some(leader));
//!             }
//!         }
//!         if node.poll_persist().is_some() {
//!             continue; // `poll_transmit` has changed the record, so store it before the node waits.
//!         }
//!
//!         let Some(due) = node.poll_timeout() else { return Ok(None) };
//!         let wait = due.since(now()).as_micros().max(1); // `std` refuses a timeout of 0.
//!         socket.set_read_timeout(Some(time::Duration::from_micros(wait)))?;
//!         match socket.recv_from(&mut buffer) {
//!             Ok((len, from)) => {
//!                 // The node counts the datagrams that it rejects.
//!                 let _ = node.handle_datagram(now(), from.into(), &buffer[..len]);
//!             }
//!             Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
//!             Err(e) => return Err(e.into()),
//!         }
//!         node.handle_timeout(now()); // If nothing is due, this does nothing.
//!     }
//! }
//!
//! let [first, second] = [UdpSocket::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?];
//! let seed = Address::from(first.local_addr()?);
//! thread::spawn(move || run(first, None, false).expect("the first node runs"));
//! assert_eq!(run(second, Some(seed), true)?, Some(seed));
//! # Result::Ok(())
//! ```
//!
//! Start with the module [`node`], which connects the parts. [`Swim`] decides who is alive, and [`council`] elects
//! the leader. Drivers can add [`lock`] and [`message`] to a node. Firmware that needs only membership drives a
//! `Swim` alone.
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(test)]
extern crate std;

/// Tests divide the length of their long loops by this number. It is 1 except under Miri, which runs code a thousand
/// times slower.
#[cfg(test)]
const MIRI_DIVISOR: u32 = if cfg!(miri) { 100 } else { 1 };

mod address;
mod bytes;
pub mod clockbound;
pub mod config;
pub mod council;
mod event;
mod id;
mod incarnation;
pub mod limits;
pub mod lock;
mod member;
pub mod message;
mod names;
pub mod node;
mod record;
mod reject;
#[doc(hidden)]
pub mod rng;
mod rules;
pub mod seal;
mod siphash;
mod time;
#[doc(hidden)]
pub mod wire;
#[doc(hidden)]
pub mod words;

pub use address::Address;
pub use config::{Config, ConfigError};
pub use event::{Change, Event};
pub use id::NodeId;
pub use member::{ForgetError, Incarnation, JoinError, Member, State, Stats, Status, Swim};
pub use node::{Leadership, Node, Transmit, Validity};
pub use reject::Reject;
pub use time::{Duration, Instant, TimeWindow};
pub use wire::{Refusal, Token};
