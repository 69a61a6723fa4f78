//! Named locks and semaphores with fencing tokens. Comments here use the numbers of the rules in `docs/locks.md`.
//!
//! - [`Leader`]: the table of all leases, at the leader
//! - [`Holder`]: the locks that this node holds or waits for
//! - [`Watch`]: who holds a lock, as far as this node knows
//! - [`Locks`]: all together. [`Node::with_locks`](crate::Node::with_locks) connects them to a node
//! - [`Section`]: what they send each other
//!
//! A single node takes a lock:
//!
//! ```
//! use midge::council::{Constants, Now};
//! use midge::{Address, Config, Duration, Instant, Node, limits::MTU_BYTES, lock::Locks};
//!
//! let (own, mut now) = (Address::v4([10, 0, 0, 1], 6434), Instant::from_micros(1));
//! let mut node = Node::<8>::EMPTY; // It has room for 8 members.
//! let mut locks = Locks::<100, 4>::EMPTY; // The cluster has up to 100 locks, and this node up to 4.
//! node.init(&Config::new("first", own), [7; 32], 7, now).expect("a valid configuration");
//! locks.init(own, [1, 2, 3]); // These numbers have to be random.
//! node.found(now, Constants::DEFAULT).expect("there is no council yet");
//!
//! let backup = locks.acquire(now, "backup", 1).expect("a valid name");
//! let lease = loop {
//!     if let Some(lease) = locks.held(&Now { mono: now, window: None }, backup) {
//!         break lease;
//!     }
//!     // A driver waits for datagrams here, until `poll_timeout`.
//!     now += Duration::from_millis(10);
//!     let mut both = node.with_locks(&mut locks);
//!     both.handle_timeout(now);
//!     while both.poll_transmit(now, &mut [0; MTU_BYTES]).is_some() {}
//!     while let Some((change, _record)) = node.poll_persist() {
//!         node.handle_persisted(now, change);
//!     }
//! };
//! println!("a store that has seen the token {} refuses writes with a lower one", lease.token);
//! assert!(locks.release(now, backup));
//! ```

mod holder;
mod leader;
mod lease;
mod locks;
mod notes;
mod overview;
mod rules;
mod section;
mod table;
#[cfg(test)]
mod tests;
mod tokens;
mod watch;

pub use holder::{AcquireError, Ask, Held, LockEvent, LockId, Mode, Refusal};
pub use lease::LEASE;
pub use locks::Locks;
pub use overview::Overview;
pub use section::{LockHolder, LockOverview, LockUser, Section};
pub use watch::{Interest, Watch};
#[doc(hidden)]
pub use {
    holder::Holder,
    leader::{Claim, Leader},
    rules::{Rule, Rules},
    watch::Watches,
};

use heapless::String;

use crate::limits::{LOCK_NAME_BYTES, LOCK_NOTE_BYTES};
use crate::time::Duration;

/// The leader's table needs one more byte: see [`table::watchers_of`].
type Name = String<{ LOCK_NAME_BYTES + 1 }, u8>;

type Note = String<LOCK_NOTE_BYTES, u8>;

/// Copies a valid name, which always fits.
fn name_of(text: &str) -> Name {
    Name::try_from(text).unwrap_or_default()
}

/// How long a node waits for an answer before it repeats a request.
const RETRY: Duration = Duration::from_millis(250);

/// After a change of leader, a node waits only this long before it repeats a request for the first time. Its later
/// pauses grow up to [`RETRY`]. The new leader may be ready to answer after a few milliseconds.
const FIRST_RETRY: Duration = Duration::from_millis(8);
