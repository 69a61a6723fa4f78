//! The counters of the HTTP server.

/// Counters since the start of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Accepted connections.
    pub connections: u64,
    /// Requests that reached the application.
    pub requests: u64,
    /// Requests that were malformed, too large or not supported.
    pub refused: u64,
    /// Connections that the server closed because the client took too long to send a request or to read an answer.
    pub timeouts: u64,
    /// Connections and requests that got the error `busy`: the server or the application could not take one more.
    pub busy: u64,
    /// Connections that were closed to make room for others.
    pub evicted: u64,
    /// Connections that could not be accepted.
    pub accept_errors: u64,
}
