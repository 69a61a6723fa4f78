//! The session of a node, which makes its nonces unique.

use midge::seal::SESSION_BYTES;
use midge::{Duration, Instant, Node};
use nix::errno::Errno;

use crate::clock::TrueTime;
use crate::sys::os::fill_random;

/// While a node gets no answers from other members, it starts a new session this often.
const LONGEST_ALONE: Duration = Duration::from_secs(60);

/// Starts a new session when this process may have been copied. Otherwise both copies would use the same nonces, and
/// others could decrypt their datagrams without the key.
///
/// The hypervisor reports copies in a device, the `VMClock`. Without this device, a node does not notice that it was
/// restored from a snapshot. It uses the numbers of earlier datagrams again, so the other members ignore its datagrams
/// until it starts a new session. Therefore a node that gets no answers starts a new session after [`LONGEST_ALONE`].
#[derive(Debug, Default)]
pub(crate) struct SessionWatch {
    /// The number of [disruptions](TrueTime::disruptions) when the session began; `None` before the first datagram.
    disruptions: Option<u32>,
    began_at: Instant,
}

impl SessionWatch {
    /// Starts a new session if the node needs one. Call this before each datagram of a node with keys. Reads the time
    /// with `read_time`, and returns it for [`Node::poll_transmit`].
    ///
    /// # Errors
    /// There are no random numbers, so the node must not send now.
    pub(crate) fn check<const N: usize>(
        &mut self,
        time: &mut TrueTime<'_>,
        node: &mut Node<N>,
        mut read_time: impl FnMut() -> Instant,
    ) -> Result<Instant, Errno> {
        loop {
            time.refresh(node);
            let now = read_time();
            let status = node.status();
            let is_alone = status.isolated || status.alive + status.suspect < 2;
            let is_old = is_alone && now >= self.began_at + LONGEST_ALONE;
            // This process may have been copied before it first read the `VMClock`. So the first datagram needs a new
            // session, too.
            if is_old || self.disruptions != Some(time.disruptions()) {
                node.renew_session(new_session()?);
                (self.disruptions, self.began_at) = (Some(time.disruptions()), now);
            }
            // If the machine was copied since `refresh`, the loop runs again, and starts a new session. A later copy
            // does no harm: both machines have the same `now`, so they seal the same bytes with the same nonce.
            if !time.has_new_marker() {
                return Ok(now);
            }
        }
    }
}

/// Draws the random number of a new session. Each nonce of the session begins with it.
pub(super) fn new_session() -> Result<[u8; SESSION_BYTES], Errno> {
    let mut session = [0; SESSION_BYTES];
    fill_random(&mut session)?;
    Ok(session)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use midge::limits::MTU_BYTES;
    use midge::seal::{Key, Keyring, Sealing, XChaCha20Poly1305};
    use midge::{Address, Config};

    use super::*;
    use crate::clock::tests::writer::{Folder, vm_clock};
    use crate::sys::os;

    fn start(host: u8, now: Instant) -> (Address, Box<Node<4>>) {
        let address = Address::v4([127, 0, 0, host], 1);
        let mut node = Box::new(Node::<4>::EMPTY);
        let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
        node.set_keys(keyring, Sealing::Require, [host; SESSION_BYTES]);
        node.init(&Config::new("n", address), [host; 32], 1, now).expect("a valid configuration");
        (address, node)
    }

    #[test]
    fn disruption_starts_a_new_session_even_without_clockbound() {
        let folder = Folder::new("session");
        let device = folder.path("vmclock0");
        let mark = |marker| fs::write(&device, vm_clock(marker)).expect("a new file");
        mark(1);
        let mut time = TrueTime::new(&[], device.to_str().expect("UTF-8"), 500);
        let (own, mut node) = start(1, os::now());
        let mut watch = SessionWatch::default();
        // Returns the session of the node's next datagram. If `marker` is given, the machine is cloned right before the
        // node reads the time.
        let mut session = |port, marker: Option<u64>| {
            node.join(os::now(), own.with_port(port)).expect("a usable seed");
            node.handle_timeout(os::now());
            let mut marker = marker;
            let read_time = || {
                marker.take().map(mark);
                os::now()
            };
            let now = watch.check(&mut time, &mut node, read_time).expect("random numbers");
            let mut buffer = [0; MTU_BYTES];
            node.poll_transmit(now, &mut buffer).expect("a hello");
            buffer[2..][..SESSION_BYTES].to_vec()
        };
        let first = session(2, None);
        assert_ne!(first, [1; SESSION_BYTES], "a copy may have the initial session");
        assert_eq!(session(3, None), first);
        mark(2);
        let second = session(4, None);
        assert_ne!(second, first);
        assert_eq!(session(5, None), second);
        let third = session(6, Some(3));
        assert_ne!(third, second);
        assert_eq!(session(7, None), third);
    }

    #[test]
    fn node_that_knows_no_live_member_begins_a_new_session_every_minute() {
        let begin = os::now();
        let [(own, mut node), (other, mut member)] = [start(1, begin), start(2, begin)];
        let mut time = TrueTime::new(&[], "", 500);
        let mut watch = SessionWatch::default();
        let mut buffer = [0; MTU_BYTES];
        let mut session = |node: &mut Node<4>, secs: u16| {
            let now = begin + Duration::from_secs(secs.into());
            node.join(now, own.with_port(1_000 + secs)).expect("a usable seed");
            node.handle_timeout(now);
            let now = watch.check(&mut time, node, || now).expect("random numbers");
            node.poll_transmit(now, &mut buffer).expect("a hello");
            buffer[2..][..SESSION_BYTES].to_vec()
        };
        let first = session(&mut node, 0);
        assert_eq!(session(&mut node, 59), first);
        let second = session(&mut node, 60);
        assert_ne!(second, first);
        member.join(begin, own).expect("a usable seed");
        let mut buffer = [0; MTU_BYTES];
        for _ in 0..9 {
            let now = begin + Duration::from_secs(60);
            while let Some(sent) = member.poll_transmit(now, &mut buffer) {
                let _ = node.handle_datagram(now, other, &buffer[..sent.len]);
            }
            while let Some(sent) = node.poll_transmit(now, &mut buffer) {
                let _ = member.handle_datagram(now, own, &buffer[..sent.len]);
            }
            member.handle_timeout(now);
        }
        assert_eq!(node.status().alive, 2);
        assert_eq!(session(&mut node, 61), second);
        assert_eq!(session(&mut node, 121), second);
    }
}
