//! Rumours: statements about members.
//!
//! | bytes | what |
//! |---|---|
//! | 1 | flags: state (bits 0 and 1), IPv6 address (bit 2), accuser present (bit 3), IPv6 accuser (bit 4) |
//! | 6 or 18 | the address of the member that the rumour is about |
//! | 7 to 11 | the incarnation of that member |
//! | 0, 6 or 18 | the address of the accuser, if present: the member that reports the suspicion |

use super::codec::{Builder, Reader, is_v6};
use crate::address::{Address, is_host_v4};
use crate::limits::EPOCH_END;
use crate::member::{Incarnation, State};

/// A statement about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rumour {
    /// The address of the member.
    pub address: Address,
    /// The incarnation of the member.
    pub incarnation: Incarnation,
    /// The state of the member.
    pub state: State,
    /// The address of another member, which suspects the member at `address`. Only a rumour with the state `suspect`
    /// or `failed` can have an accuser.
    pub accuser: Option<Address>,
}

mod flag {
    pub(super) const V6: u8 = 4;
    pub(super) const ACCUSER: u8 = 8;
    pub(super) const ACCUSER_V6: u8 = 16;
    pub(super) const ALL: u8 = 31;
}

const fn may_have_accuser(state: State) -> bool {
    matches!(state, State::Suspect | State::Failed)
}

/// The bytes of a rumour in the common form: with an IPv4 address, fewer than 128 refutations, and no accuser.
/// `to_common` and `from_common` need only a third of the instructions of `encode_any` and `read_any`.
type Common = [u8; 14];

impl Rumour {
    #[inline]
    fn to_common(self) -> Option<Common> {
        let [a, b, c, d] = self.address.octets_v4()?;
        let [p0, p1] = self.address.port().to_le_bytes();
        let [e0, e1, e2, e3, e4, e5, ..] = self.incarnation.epoch.to_le_bytes();
        let refutation = u8::try_from(self.incarnation.refutation).ok()?;
        let is_common = refutation < 0x80 && self.accuser.is_none();
        let state = self.state as u8;
        is_common.then_some([state, a, b, c, d, p0, p1, e0, e1, e2, e3, e4, e5, refutation])
    }

    /// Returns `None` if the bytes have another form or are malformed.
    #[inline]
    fn from_common(bytes: &Common) -> Option<Self> {
        let [state, a, b, c, d, p0, p1, e0, e1, e2, e3, e4, e5, refutation] = *bytes;
        let (host, port) = ([a, b, c, d], u16::from_le_bytes([p0, p1]));
        let epoch = u64::from_le_bytes([e0, e1, e2, e3, e4, e5, 0, 0]);
        let is_common = state < flag::V6 && refutation < 0x80;
        let is_valid = is_host_v4(host) && port != 0 && epoch < EPOCH_END;
        (is_common && is_valid).then(|| Self {
            address: Address::v4(host, port),
            incarnation: Incarnation { epoch, refutation: refutation.into() },
            state: State::from_bits(state),
            accuser: None,
        })
    }

    #[inline]
    fn read(reader: &mut Reader<'_>) -> Self {
        reader.take_if(Self::from_common).unwrap_or_else(|| Self::read_any(reader))
    }

    fn read_any(reader: &mut Reader<'_>) -> Self {
        let flags = reader.byte();
        let state = State::from_bits(flags);
        let has_accuser = flags & flag::ACCUSER != 0;
        reader.check(flags <= flag::ALL && (!has_accuser || may_have_accuser(state)));
        reader.check(has_accuser || flags & flag::ACCUSER_V6 == 0);
        Self {
            state,
            address: reader.address(flags & flag::V6 != 0),
            incarnation: reader.incarnation(),
            accuser: has_accuser.then(|| reader.address(flags & flag::ACCUSER_V6 != 0)),
        }
    }

    /// Appends the rumour to an open section. Returns `false`, and appends nothing, if there is no room.
    #[inline]
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        debug_assert!(self.accuser.is_none() || may_have_accuser(self.state));
        match self.to_common() {
            Some(common) => builder.put_bytes(&common),
            None => self.encode_any(builder),
        }
    }

    #[inline(never)]
    fn encode_any(&self, builder: &mut Builder<'_>) -> bool {
        let mut flags = self.state as u8;
        flags |= if is_v6(&self.address) { flag::V6 } else { 0 };
        flags |= match &self.accuser {
            None => 0,
            Some(accuser) if is_v6(accuser) => flag::ACCUSER | flag::ACCUSER_V6,
            Some(_) => flag::ACCUSER,
        };
        builder.put_all(|b| {
            b.put_array([flags]);
            b.put_address(&self.address);
            b.put_incarnation(self.incarnation);
            if let Some(accuser) = &self.accuser {
                b.put_address(accuser);
            }
        })
    }
}

/// A series of encoded rumours. Their encoding is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rumours<'a>(Reader<'a>);

impl<'a> Rumours<'a> {
    /// Takes all remaining bytes as rumours. Checks their encoding, unless it is already `checked`. In a page of a
    /// member table (`in_page`), a rumour with an accuser is malformed.
    pub(super) fn read(reader: &mut Reader<'a>, in_page: bool, checked: bool) -> Self {
        let rumours = Self(*reader);
        if checked {
            reader.take_all();
        }
        while !reader.is_empty() {
            let rumour = Rumour::read(reader);
            reader.check(!in_page || rumour.accuser.is_none());
        }
        rumours
    }
}

impl Iterator for Rumours<'_> {
    type Item = Rumour;

    fn next(&mut self) -> Option<Rumour> {
        if self.0.is_empty() { None } else { Some(Rumour::read(&mut self.0)) }
    }
}
