//! Requests to the leader or to several members, and their answers. Comments here refer to the rules in
//! `docs/messages.md` by their numbers.
//!
//! - [`Messages`]: the messages of one node; see [`Node::with_messages`](crate::Node::with_messages)
//! - `sender`: the requests that this node sends
//! - `request`: a request to one node; a broadcast consists of several
//! - `call`: what a program gets for its request
//! - `receiver`: the requests that this node receives
//! - `transfer`: a message on its way, in chunks
//! - [`Section`]: what nodes send each other
//!
//! In this example, a single node leads, and answers its own request:
//!
//! ```
//! use midge::council::Constants;
//! use midge::message::{Kind, Messages};
//! use midge::{Address, Config, Duration, Instant, Node, limits::MTU_BYTES};
//!
//! let (own, mut now) = (Address::v4([10, 0, 0, 1], 6434), Instant::from_micros(1));
//! let mut node = Node::<8>::EMPTY; // It has room for 8 members.
//! let mut messages = Box::new(Messages::<8, 8, 1>::EMPTY); // It sends one request at a time.
//! node.init(&Config::new("first", own), [7; 32], 7, now).expect("a valid configuration");
//! messages.init(own, 7); // Here and in `node.init`, a program needs random numbers instead of 7.
//! node.found(now, Constants::DEFAULT).expect("there is no council yet");
//!
//! messages.accept(Kind::Send, true);
//! messages.send(now, b"how are you?", Duration::from_secs(10)).expect("there is room");
//! loop {
//!     // A driver waits for datagrams here, until `poll_timeout`.
//!     now += Duration::from_millis(10);
//!     let mut both = node.with_messages(&mut messages);
//!     both.handle_timeout(now);
//!     while both.poll_transmit(now, &mut [0; MTU_BYTES]).is_some() {}
//!     while let Some((change, _record)) = node.poll_persist() {
//!         node.handle_persisted(now, change);
//!     }
//!     if let Some(request) = messages.poll_request() {
//!         assert_eq!(request.body, b"how are you?");
//!         let id = request.id;
//!         messages.answer(now, &id, b"fine").expect("there is room");
//!     }
//!     if let Some(outcome) = messages.poll_outcome() {
//!         let answer = outcome.result.expect("an answer");
//!         assert_eq!(answer.body, b"fine");
//!         println!("the leadership with the token {} has answered", answer.token);
//!         break;
//!     }
//! }
//! ```

mod call;
mod messages;
mod receiver;
mod request;
mod rules;
mod section;
mod sender;
#[cfg(test)]
mod tests;
mod transfer;

pub use call::{Answer, CallError, CallId, Failure, Fault, Outcome};
pub use messages::Messages;
pub use receiver::{AnswerError, Received, RequestId};
#[doc(hidden)]
pub use rules::{Rule, Rules};
pub use section::Section;

/// Whom a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The node that leads.
    Send,
    /// Members, whether they lead or not.
    Broadcast,
    /// The drivers of members, such as their agents. Only other drivers send these requests.
    Driver,
}
