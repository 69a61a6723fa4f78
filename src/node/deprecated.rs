//! Deprecated names, so that programs written for the last release still compile.

use super::Node;
use super::leadership::VoterStatus;
use crate::council::{Announcement, LeaseEnd};
use crate::time::{Instant, TimeWindow};

/// The former name of [`Announcement`].
#[deprecated = "use Announcement"]
pub type Beacon = Announcement;

/// The former name of [`VoterStatus`].
#[deprecated = "use VoterStatus"]
pub type Seen = VoterStatus;

/// The former name of [`requests`](super::requests).
#[deprecated = "use node::requests"]
pub mod ask {
    pub use crate::node::requests::{Answered, Changes, LeaderRequest as Ask, Outcome, Reply};
}

/// Deprecated names of methods.
impl<const N: usize> Node<N> {
    /// The former name of [`announcement`](Self::announcement).
    #[deprecated = "use announcement"]
    #[must_use]
    pub const fn beacon(&self) -> &Announcement {
        self.announcement()
    }

    /// The former name of [`grant_client_lease`](Self::grant_client_lease).
    #[deprecated = "use grant_client_lease"]
    #[must_use]
    pub fn certify(
        &mut self,
        now: Instant,
        window: Option<TimeWindow>,
        for_ms: u32,
    ) -> Option<LeaseEnd> {
        self.grant_client_lease(now, window, for_ms)
    }

    /// The former name of [`is_shutting_down`](Self::is_shutting_down).
    #[deprecated = "use is_shutting_down"]
    #[must_use]
    pub fn is_going(&self) -> bool {
        self.is_shutting_down()
    }
}
