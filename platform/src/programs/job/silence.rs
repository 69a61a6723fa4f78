//! Why a request to the agent has no answer.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Silence {
    /// The answer is late, or the connection broke.
    NoAnswer,
    /// Another program listens at the socket, for example a `midge-mini`.
    OtherProgram,
    NoAgent,
    NoAccess,
    /// The agent may have a full queue of connections. A later request may succeed.
    NoConnection,
}

impl Silence {
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::NoAnswer => "the agent does not answer",
            Self::OtherProgram => "this is no answer of a midge agent; check the path of --api",
            Self::NoAgent => "the agent has ended, or its socket was removed",
            Self::NoAccess => "this user may not use the API of the agent",
            Self::NoConnection => "there is no connection to the agent",
        }
    }
}
