//! A small HTTP/1.1 server for the local API.
//!
//! The server reads requests (RFC 9112), asks an [`App`] for the answers, and sends them. It never blocks, allocates
//! nothing after [`Server::new`], and knows nothing of the agent.
//!
//! `server` gives each `connection` its turns. `incoming` finds a request in the input, `request` parses it, the [`App`]
//! writes a [`Reply`], and `outgoing` sends it.
//!
//! An answer consists of pages. With each one, the application returns [`Next`], which says what follows.
//!
//! A page may say that this node leads. If the process is paused before it sends the page, this may no longer be true.
//! So the application can give the page a [`Basis`], which stands for this fact. Right before the server sends the
//! page, it asks the application whether the fact is still true.

mod app;
mod buffers;
mod chunks;
mod connection;
mod incoming;
mod outgoing;
mod reply;
mod request;
mod server;
mod slots;
mod transport;

pub use app::{App, Basis, Cursor, Next, Topic};
pub use buffers::Buffers;
pub use connection::Stats;
pub(crate) use reply::Error;
pub use reply::{ContentType, Reply, StatusCode};
pub use request::{Request, Verb, percent_decode};
pub use server::{Listener, Server};

#[cfg(test)]
pub(crate) mod tests;

/// The longest head of a request, in bytes. The head consists of the first line and the headers.
pub const HEAD_BYTES: usize = 4096;

/// The most headers that a request may have.
pub const HEADERS: usize = 24;

/// The longest body of a request, in bytes. An application may allow less.
pub const BODY_BYTES: usize = 16_384;

/// A page of a list is full at this many bytes. Its last item may go beyond that.
pub const PAGE_BYTES: usize = 4096;

/// The most local connections. If one more client connects, the server closes one that has no place to wait. This limit
/// and the next ones are smaller in tests, which have many servers in one process.
pub const SERVED: usize = if cfg!(test) { 60 } else { 2_048 };

/// How many local connections have a place to wait for as long as they like ([`Next::Wait`]). All others have
/// [`REQUEST_TIME`], so there is always room for a short request, such as the renewal of a lease.
pub const WAITING: usize = if cfg!(test) { 44 } else { 2_000 };

/// Like [`SERVED`], for guests. They take no room from local clients.
pub const GUESTS: usize = if cfg!(test) { 6 } else { 64 };

/// Like [`WAITING`], for guests.
pub const GUESTS_WAITING: usize = if cfg!(test) { 4 } else { 48 };

/// The most connections, and so the most descriptors that clients use.
pub const SLOTS: usize = SERVED + GUESTS;

/// Why a request gets no place to wait.
pub const NO_PLACE: &str = "too many requests wait at this agent: the limit is 2000, or 48 over TCP, or less if it \
                            lacks open files; try again";

/// The time that a client has from the first byte of a request until it has read the answer. For the first request, the
/// time begins when the connection is accepted. If the answer has a [place to wait](WAITING), the time begins again with
/// each page.
pub const REQUEST_TIME: midge::Duration = midge::Duration::from_secs(10);

/// A new connection counts as idle if its client has sent nothing for this long.
const FIRST_BYTE_TIME: midge::Duration = midge::Duration::from_millis(100);

/// The time that a client has to read the last answer of a connection.
pub const CLOSING_TIME: midge::Duration = midge::Duration::from_secs(2);

/// The most listeners of a server. Connections to the first listener are local, and all others are guests.
pub const LISTENERS: usize = 3;
