//! What the server asks an application, and what the application says about each page of an answer.

use midge::Instant;

use super::reply::Reply;
use super::request::Request;

/// An application that answers requests.
pub trait App {
    /// The largest body that the application accepts for this request, in bytes. The server itself accepts at most
    /// [`BODY_BYTES`](super::BODY_BYTES). `None` means that the application refuses the request: the server does not
    /// read the body, and [`respond`](Self::respond) has to write the error.
    fn body_limit(&self, request: &Request<'_>) -> Option<usize>;

    /// Writes a page of the answer. `cursor` is `None` at the first call, and then comes from the previous one. The
    /// answer to `HEAD` has no second page.
    fn respond(
        &mut self,
        request: &Request<'_>,
        cursor: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next;

    /// The server calls this if the client does not get the whole answer. The next page would begin at the cursor.
    ///
    /// If the client lacks only the last page, there is no next page. Then the cursor is the one that the application
    /// has set with [`Reply::set_cursor_if_unsent`]. If it has set none, the server does not call this.
    fn abandon(&mut self, _request: &Request<'_>, _cursor: Cursor) {}

    /// Whether the fact that a page relies on is still true: see [`Basis`]. If it is not, the server may call
    /// [`respond`](Self::respond) again for the same page. A request that changes something
    /// would then change it twice, so its answer must not have a basis.
    fn holds(&mut self, _basis: Basis) -> bool {
        true
    }
}

/// The place in an answer where the application continues with the next page. The server stores the fields without
/// reading them, so the application decides what they mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// For example, the form of the answer.
    pub kind: u8,
    /// For example, options of the request.
    pub mask: u8,
    /// For example, whether a comma comes before the next item.
    pub has_items: bool,
    /// For example, the number of a request to another node.
    pub number: u32,
    /// For example, the position in the answer.
    pub at: u64,
}

/// What follows a page of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The answer is complete.
    Done,
    /// The server calls [`App::respond`](super::App::respond) for another page when it has sent this one. This page must
    /// not be empty.
    More(Cursor),
    /// The server calls [`App::respond`](super::App::respond) for another page after
    /// [`Server::wake`](super::Server::wake), and at this instant at the latest. This page may be empty.
    ///
    /// With its first `Wait`, an answer gets one of the [`WAITING`](super::WAITING) places if one is free. Without a
    /// place, it may wait only within its [`REQUEST_TIME`](super::REQUEST_TIME), and otherwise gets the error `busy`.
    Wait(Cursor, Instant),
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
