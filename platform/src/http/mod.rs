//! A small HTTP/1.1 server for the local API.
//!
//! The server reads requests (RFC 9112), asks an [`App`] for the answers, and sends them. It never blocks, allocates
//! nothing after [`Server::new`], and knows nothing of the agent.
//!
//! From the socket to the application and back:
//!
//! - [`listener`]: where connections come from; [`bind`]: the Unix socket
//! - [`server`]: the slots of the connections
//! - [`connection`]: one connection, with its [`transport`] and its [`buffers`]
//! - [`incoming`]: finds a request in the input; [`request`]: parses it
//! - [`app`]: what the server asks the application; [`next`]: what the application returns with each page
//! - [`reply`]: the head and the framing of an answer; [`outgoing`]: sends it
//! - [`text_buffer`]: a text of limited length; [`json`], [`template`]: write into it
//! - [`Stats`]: the counters
//!
//! An answer consists of pages of up to 4 KiB. With each page, the application returns [`Next`], which says what
//! follows.
//!
//! A page may say that this node leads. If the process is paused before it sends the page, this may no longer be true.
//! So the application can give the page a [`Basis`], which stands for this fact. Right before the server sends the
//! page, it asks the application whether the fact is still true.

pub mod bind;
pub mod json;
pub mod listener;
pub mod reply;
pub mod request;
pub mod server;
pub mod template;
pub mod text_buffer;

mod app;
mod buffers;
mod connection;
mod incoming;
mod next;
mod outgoing;
mod stats;
mod transport;

pub use app::App;
pub use bind::{Access, BindError, UnixSocket, bind_unix};
pub use buffers::Buffers;
pub use listener::Listener;
pub use next::{Basis, Cursor, Next};
pub use reply::{ContentType, Reply, StatusCode};
pub use request::{ArgumentError, Request, Verb};
pub use server::Server;
pub use stats::Stats;
pub use template::{Values, fill, fill_form, none, show};
pub use text_buffer::TextBuffer;

#[cfg(test)]
pub(crate) mod tests;

/// The longest head of a request, in bytes. The head consists of the first line and the headers.
pub const HEAD_BYTES: usize = 4096;

/// The most headers that a request may have.
pub const HEADERS: usize = 24;

/// The longest body of a request, in bytes. An application may allow less.
pub const BODY_BYTES: usize = 16_384;

/// The largest size of one page of an answer, in bytes. This includes its framing.
pub const PAGE_BYTES: usize = 4096;

/// The most connections that are served at the same time. If one more client connects, the server closes a connection
/// whose client has sent nothing, or has had an answer and waits for no other one. Without one, the new client gets the
/// error `busy`.
pub const SERVED: usize = 60;

/// How many served connections may have an answer that waits ([`Next::Wait`]).
pub const WAITING: usize = 44;

/// Further places to wait, for [urgent](App::is_urgent) requests of local clients.
pub const URGENT: usize = 4;

/// Room for further connections, which the server is about to close. It reads no more requests from them.
pub const CLOSING: usize = 4;

/// The time that a client has from the first byte of a request until it has read the answer. For the first request, the
/// time begins when the connection is accepted. If the answer has to wait ([`Next::Wait`]), the time begins again with
/// each page.
pub const REQUEST_TIME: midge::Duration = midge::Duration::from_secs(10);

/// A new connection counts as idle if its client has sent nothing for this long. It is less than the time for which
/// `midge lead` does without an answer.
const FIRST_BYTE_TIME: midge::Duration = midge::Duration::from_millis(100);

/// The time that a client has to read the last answer of a connection.
pub const CLOSING_TIME: midge::Duration = midge::Duration::from_secs(2);

/// The most listeners of a server. Connections to the first listener are local, and all others are guests.
pub const LISTENERS: usize = 3;

/// How many served connections may be guests. The other places are kept for local clients.
pub const GUESTS: usize = 6;

/// How many guests may have an answer that waits.
pub const GUESTS_WAITING: usize = 4;

const SLOTS: usize = SERVED + CLOSING;
const _: () = assert!(WAITING < SERVED, "the server answers requests while other answers wait");
const _: () = assert!(GUESTS + WAITING + URGENT < SERVED, "a place is left for a local client");
const _: () = assert!(GUESTS_WAITING < WAITING, "a place to wait is left for a local client");
const _: () = assert!(SLOTS <= 64, "`Server::ready` has 64 bits");
