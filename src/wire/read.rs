//! Decodes single datagrams, for tools and tests.

use super::envelope::{Datagram, Malformed, check};
use super::header::ClusterCrc;
use crate::reject::Reject;

/// Checks and decodes a datagram of the cluster with this name. The datagram must not be sealed (encrypted).
///
/// # Errors
/// [`Reject::Short`], [`Reject::Long`], [`Reject::Version`], [`Reject::Checksum`] or [`Reject::Malformed`].
pub fn open<'a>(cluster: &str, bytes: &'a [u8]) -> Result<Datagram<'a>, Reject> {
    check(ClusterCrc::of(cluster), bytes)?;
    Datagram::read(bytes).map_err(|_| Reject::Malformed)
}

/// Decodes a datagram of any cluster, for tools. This function ignores the version and the checksum.
///
/// # Errors
/// [`Malformed`], with the position and the reason.
pub fn read(bytes: &[u8]) -> Result<Datagram<'_>, Malformed> {
    Datagram::read(bytes)
}
