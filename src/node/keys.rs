//! The keys with which a node seals (encrypts and authenticates) its datagrams.

use super::Node;
use crate::address::Address;
use crate::seal::{Keyring, SESSION_BYTES, Sealing};

impl<const N: usize> Node<N> {
    /// Sets the keys of this node, and which datagrams it accepts. Call this before [`init`](Self::init). Otherwise,
    /// the node sends its first datagrams unsealed. A second `init` keeps the keys. The node seals with the
    /// [key in use](Keyring::in_use), but with another one to a member that refuses that key.
    ///
    /// `session` has to be random, from the operating system or a hardware generator. Only the first call uses it.
    pub fn set_keys(&mut self, keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) {
        self.swim.set_keys(keyring, sealing, session);
    }

    /// Starts a new session. `session` has to be random, as for [`set_keys`](Self::set_keys).
    ///
    /// If the machine may have been cloned, or restored from a snapshot, call this before the next
    /// [`poll_transmit`](Self::poll_transmit). Otherwise, two datagrams can have the same nonce, and an attacker who
    /// records both can read them without the key.
    ///
    /// After a restore, the other members ignore this node until it has a new session, so it soon knows no other live
    /// member. A driver that cannot notice a restore has to call this regularly while the node is alone.
    pub fn renew_session(&mut self, session: [u8; SESSION_BYTES]) {
        self.swim.renew_session(session);
    }

    /// The keys of this node, and which datagrams it accepts; `None` if it has no key.
    #[must_use]
    pub fn keyring(&self) -> Option<(&Keyring, Sealing)> {
        self.swim.keyring()
    }

    /// Takes the address of the last member that seems to refuse the key in use. This node seals to that member with
    /// another key, which both have. One of the two may have missed a change of the keys.
    pub fn poll_member_with_other_key(&mut self) -> Option<Address> {
        self.swim.poll_member_with_other_key()
    }

    /// Whether this node has received sealed datagrams from the member at this address since that member started.
    #[must_use]
    pub fn has_sealed(&self, address: Address) -> bool {
        self.swim.has_sealed(address)
    }
}
