//! The functions of an application that the HTTP server calls.

use super::next::{Basis, Cursor, Next};
use super::reply::Reply;
use super::request::Request;

/// An application that answers requests.
pub trait App {
    /// The largest body that the application accepts for this request, in bytes. The server itself accepts at most
    /// [`BODY_BYTES`](super::BODY_BYTES). `None` means that the application refuses the request: the server does not
    /// read the body, and [`respond`](Self::respond) has to write the error.
    fn body_limit(&self, request: &Request<'_>) -> Option<usize>;

    /// Writes the first page of the answer. If the request is a `HEAD`, the server asks for no second page.
    fn respond(&mut self, request: &Request<'_>, reply: &mut Reply<'_>) -> Next;

    /// Writes a later page of the answer. `cursor` comes from the call that wrote the previous page.
    fn resume(&mut self, request: &Request<'_>, cursor: Cursor, reply: &mut Reply<'_>) -> Next;

    /// The server calls this if the client does not get the whole answer. The next page would begin at the cursor.
    ///
    /// If the client lacks only the last page, there is no next page. Then the cursor is the one that the application
    /// has set with [`Reply::set_cursor_if_unsent`]. If it has set none, the server does not call this.
    fn abandon(&mut self, _request: &Request<'_>, _cursor: Cursor) {}

    /// Whether the fact that a page relies on is still true: see [`Basis`]. If it is not, the server may call
    /// [`respond`](Self::respond) or [`resume`](Self::resume) again for the same page. A request that changes something
    /// would then change it twice, so its answer must not have a basis.
    fn holds(&mut self, _basis: Basis) -> bool {
        true
    }
}
