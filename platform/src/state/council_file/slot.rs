//! Encodes and decodes a slot of the file `council`.
//!
//! | at | bytes | what |
//! |---|---|---|
//! | 0 | 8 | `midgevot` |
//! | 8 | 2 | format: 2. Every format begins with these two fields and ends with the CRC-32C |
//! | 10 | 2 | length of the record |
//! | 12 | 4 | checksum of the machine's id; 0 if it has none |
//! | 16 | 18 | the advertised address, IPv4 as mapped IPv6, and its port |
//! | 34 | 32 | the name of the cluster, padded with zeroes |
//! | 66 | 8 | sequence number: the newer slot has the greater one |
//! | 74 | | the [record](Record::encode) |
//! | | | zeroes |
//! | 1,020 | 4 | CRC-32C of all bytes before |
//!
//! Numbers are little endian. [Format 1](format_1) differs only from byte 74 on.

use core::fmt;

use midge::Address;
use midge::council::Record;
use midge::limits::CLUSTER_NAME_BYTES;
use midge::wire::crc_32c;
use nix::errno::Errno;

use super::format_1;
use crate::sys::os::Reason;

/// Two sectors of 512 bytes, which is more than the longest record needs.
pub(super) const SLOT_BYTES: usize = 1_024;

pub(super) type Slot = [u8; SLOT_BYTES];

const MAGIC: &[u8; FORMAT_AT] = b"midgevot";
const FORMAT: u16 = 2;

const FORMAT_AT: usize = 8;
const LENGTH_AT: usize = 10;
const MACHINE_AT: usize = 12;
const ADDRESS_AT: usize = 16;
const CLUSTER_AT: usize = ADDRESS_AT + 18;
const SEQUENCE_AT: usize = CLUSTER_AT + CLUSTER_NAME_BYTES;
const RECORD_AT: usize = SEQUENCE_AT + 8;
const SUM_AT: usize = SLOT_BYTES - 4;

/// The node that a file belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Owner {
    /// The name of the cluster.
    pub(crate) cluster: &'static str,
    /// The advertised address of the node.
    pub(crate) address: Address,
    /// A checksum of the machine's id; 0 if it has none.
    pub(crate) machine: u32,
}

/// Why this node needs a new node id. With a new id, the node starts without a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewId {
    /// The file was written on another machine.
    OtherMachine,
    /// The file was written at another address.
    OtherAddress,
}

impl fmt::Display for NewId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OtherMachine => "the file `council` is from another machine",
            Self::OtherAddress => "the file `council` is from another address",
        })
    }
}

/// Why the agent must not start with this file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The file is too short, neither slot is valid, or the record cannot be decoded.
    Damaged,
    /// This version of midge does not know the format of the file.
    OtherFormat,
    /// The file belongs to another cluster.
    OtherCluster,
    /// The file cannot be read.
    Unreadable(Errno),
}

/// What to do if the file cannot be repaired.
const WITHOUT_VOTE: &str = "Move it away to start this node without its vote. If the only voter or most voters lose \
                            this file, a cluster without --bootstrap-cmd has no leader until you run `midge recover \
                            --force`. A node without other members founds a new cluster by its usual option, without \
                            the settings of `midge config set`";

/// The message names the state directory before this text. "In it" means in that directory.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Unreadable(error) = self {
            let reason = Reason(*error);
            return write!(
                f,
                "cannot read the file `council` in it: {reason}; repair it to keep the vote. {WITHOUT_VOTE}"
            );
        }
        f.write_str("the file `council` in it ")?;
        match self {
            Self::OtherCluster => {
                f.write_str("belongs to another cluster; give each cluster a directory of its own, and check --cluster")
            }
            Self::OtherFormat => {
                f.write_str("is from a later version of midge; run that version here")
            }
            _ => write!(f, "is damaged, or not from midge. {WITHOUT_VOTE}"),
        }
    }
}

/// The slot with this record.
pub(super) fn encode(owner: &Owner, sequence: u64, record: &Record) -> Slot {
    let mut slot = [0; SLOT_BYTES];
    let mut space = [0; Record::BYTES_MAX];
    let record = record.encode(&mut space);
    slot[..FORMAT_AT].copy_from_slice(MAGIC);
    slot[FORMAT_AT..LENGTH_AT].copy_from_slice(&FORMAT.to_le_bytes());
    slot[LENGTH_AT..MACHINE_AT].copy_from_slice(&(record.len() as u16).to_le_bytes());
    put_owner(&mut slot, owner);
    slot[SEQUENCE_AT..RECORD_AT].copy_from_slice(&sequence.to_le_bytes());
    slot[RECORD_AT..][..record.len()].copy_from_slice(record);
    let sum = crc_32c(&slot[..SUM_AT]);
    slot[SUM_AT..].copy_from_slice(&sum.to_le_bytes());
    slot
}

fn put_owner(slot: &mut Slot, owner: &Owner) {
    slot[MACHINE_AT..ADDRESS_AT].copy_from_slice(&owner.machine.to_le_bytes());
    let (octets, port) = slot[ADDRESS_AT..CLUSTER_AT].split_at_mut(16);
    octets.copy_from_slice(owner.address.octets());
    port.copy_from_slice(&owner.address.port().to_le_bytes());
    // A valid name fits into the field, and contains no zero byte.
    for (place, byte) in slot[CLUSTER_AT..SEQUENCE_AT].iter_mut().zip(owner.cluster.bytes()) {
        *place = byte;
    }
}

/// The address of the node that has written a valid slot.
pub(super) fn address(slot: &Slot) -> Address {
    let (octets, port) = slot[ADDRESS_AT..CLUSTER_AT].split_at(16);
    let mut address = [0; 16];
    address.copy_from_slice(octets);
    Address::v6(address, number(port) as u16)
}

/// The newest valid slot, and its sequence number.
pub(super) fn newest(slots: [&Slot; 2]) -> Result<(&Slot, u64), Refusal> {
    let [first, second] = slots;
    if is_of_other_format(first) || is_of_other_format(second) {
        // The slot of the other format may be the newer one, so this version uses neither.
        return Err(Refusal::OtherFormat);
    }
    let [first, second] = [first, second].map(|slot| (slot, sequence(slot)));
    match if second.1 > first.1 { second } else { first } {
        (_, 0) => Err(Refusal::Damaged),
        newest => Ok(newest),
    }
}

/// Whether a valid slot is from the cluster of `owner`.
pub(super) fn is_of_cluster(slot: &Slot, owner: &Owner) -> bool {
    let mut own = [0; SLOT_BYTES];
    put_owner(&mut own, owner);
    slot[CLUSTER_AT..SEQUENCE_AT] == own[CLUSTER_AT..SEQUENCE_AT]
}

/// Why a valid slot does not belong to `owner`; `None` if it does.
///
/// A container may gain or lose its machine id with a new image. So if either id is missing, only the address decides.
pub(super) fn check_owner(slot: &Slot, owner: &Owner) -> Option<NewId> {
    let machine = number(&slot[MACHINE_AT..ADDRESS_AT]) as u32;
    if machine != 0 && owner.machine != 0 && machine != owner.machine {
        return Some(NewId::OtherMachine);
    }
    (address(slot) != owner.address).then_some(NewId::OtherAddress)
}

/// The record in a valid slot; `None` if it cannot be decoded.
pub(super) fn record(slot: &Slot) -> Option<Record> {
    let len = number(&slot[LENGTH_AT..MACHINE_AT]) as usize;
    let bytes = slot[RECORD_AT..SUM_AT].get(..len)?;
    if format(slot) == 1 { format_1::decode(slot, bytes) } else { Record::decode(bytes) }
}

fn format(slot: &Slot) -> u16 {
    number(&slot[FORMAT_AT..LENGTH_AT]) as u16
}

fn is_of_other_format(slot: &Slot) -> bool {
    !(1..=FORMAT).contains(&format(slot)) && is_valid(slot)
}

/// Whether a slot of any format is undamaged.
pub(super) fn is_valid(slot: &Slot) -> bool {
    slot.starts_with(MAGIC) && number(&slot[SUM_AT..]) == u64::from(crc_32c(&slot[..SUM_AT]))
}

/// The sequence number, from 1 on; 0 if the slot is not valid.
pub(super) fn sequence(slot: &Slot) -> u64 {
    if is_valid(slot) { number(&slot[SEQUENCE_AT..RECORD_AT]) } else { 0 }
}

/// Decodes a number of up to eight bytes.
fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
