//! What the application tells the server about a page of an answer, besides the text of the page.

use midge::Instant;

/// The place in an answer where the application continues with the next page. The server stores the fields without
/// reading them, so the application decides what they mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// For example, the form of the answer.
    pub kind: u8,
    /// For example, options of the request.
    pub mask: u8,
    /// For example, the position in the answer.
    pub at: u64,
}

/// What follows a page of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The answer is complete.
    Done,
    /// The server calls [`App::resume`](super::App::resume) for another page when it has sent this one. This page must
    /// not be empty.
    More(Cursor),
    /// The server calls [`App::resume`](super::App::resume) for another page after
    /// [`Server::wake`](super::Server::wake), and at this instant at the latest. This page may be empty.
    ///
    /// With its first `Wait`, an answer gets one of the [`WAITING`](super::WAITING) places if one is free. Without a
    /// place, it may wait only within its [`REQUEST_TIME`](super::REQUEST_TIME), and otherwise gets the error `busy`.
    Wait(Cursor, Instant),
    /// The application cannot write the rest of the answer, so the server closes the connection.
    Lost,
}

/// What an answer waits for. The application wakes only the answers that a change concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Any change. This is the default.
    Changes,
    /// New entries of a feed.
    Feed,
    /// News for this answer alone: see [`Server::wake_slot`](super::Server::wake_slot).
    Own,
}

/// A fact that a page relies on, for example that this node leads. Right before the server sends the page, it asks
/// [`App::holds`](super::App::holds) whether the fact is still true. If not, the application writes the page again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Basis {
    /// Which fact it is. The application chooses the numbers, and the server does not read them.
    pub kind: u64,
    /// The expected end of the fact, for example the end of a lease.
    pub until: Instant,
}
