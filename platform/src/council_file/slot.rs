//! Encodes and decodes a slot of the file `council`.
//!
//! | at | bytes | what |
//! |---|---|---|
//! | 0 | 8 | `midgevot` |
//! | 8 | 2 | format: 1. Every format begins with these two fields and ends with the CRC-32C |
//! | 10 | 2 | length of the record |
//! | 12 | 4 | checksum of the machine's id; 0 if it has none |
//! | 16 | 18 | the advertised address, IPv4 as mapped IPv6, and its port |
//! | 34 | 32 | the name of the cluster, padded with zeroes |
//! | 66 | 8 | sequence number: the newer slot has the greater one |
//! | 74 | | the record |
//! | | | zeroes |
//! | 598 | 8 | the [second founder](Past::second_founder) that the node keeps; or 0 |
//! | 606 | 8 | the term that the council has [reached](Past::reached); or 0 |
//! | 614 | 1 | 1 if the council has an [old origin](Past::has_old_origin); else 0 |
//! | 615 | 16 | the cluster id and the term of the council's [successor](Past::successor); or zeroes |
//! | 631 | 20 | the [announced promise](Past::promise): term, `seq`, and 4 bytes of milliseconds; or zeroes |
//! | 651 | 33 | the [newest constants](Past::constants): term, `seq`, 4 numbers of 4 bytes, voters; or zeroes |
//! | 684 | 8 | with the time at 692: the [id](ClockId) of that clock, as a boot and an origin of 4 bytes each; or 0 |
//! | 692 | 8 | when the node has read the founder at 700, in microseconds of its monotonic clock; or 0 |
//! | 700 | 8 | the [founder of another council](Past::other_founder) that the node has read last; or 0 |
//! | 708 | 1 | the [releases](Releases) of the voters: 0 = the first one counts; 1 = only later ones; else unknown |
//! | 709 | 4 | the id of the [news](Past::news) that the voter doubts, or has seen refuted; or 0 |
//! | 713 | 1 | 1 if the voter doubts the news that its council has ended; else 0 |
//! | 714 | 64 | the [former councils](Past), the latest one last: 4 times a cluster id and a term, or zeroes |
//! | 778 | 1 | 1 if the node must not found a council with the id at 961; else 0 |
//! | 779 | 182 | the voters of the council whose end the node has inferred: 7 times a node id and an address, or zeroes |
//! | 961 | 8 | the id that the node has offered for the claim before it joined its council; 0 if there is none |
//! | 969 | 8 | the founder in the first claim that the node has read for its council; 0 if there is none |
//! | 977 | 16 | the cluster id and the term of the last council that is known to have ended; zeroes if there is none |
//! | 993 | 1 | 1 if the node has taken its id at the end of a council, and has not offered it for a claim; else 0 |
//! | 994 | 8 | the [first term](midge::Node::first_term) of the council; 0 if it is not known |
//! | 1,002 | 18 | the former address of the voter, encoded like the address at 16; zeroes if there is none |
//! | 1,020 | 4 | CRC-32C of all bytes before |
//!
//! Numbers are little endian. The voter returns to its former address when the machine has that address again. The
//! term of a former council has the [`Exit`] as its number.

use core::fmt;

use heapless::Vec;
use midge::council::{
    AnnouncedPromise, Constants, EndedCouncil, Exit, FORMER_COUNCILS, FormerCouncil,
    KnownConstants, Past, Record, Releases, Term, Version, Voter,
};
use midge::limits::{CLUSTER_NAME_BYTES, VOTERS};
use midge::wire::council::{decode_record, encode_record};
use midge::wire::crc_32c;
use midge::{Address, Instant};
use nix::errno::Errno;

use super::ClockId;
use crate::os::Reason;

/// Two sectors of 512 bytes, which is more than the longest record needs.
pub(super) const SLOT_BYTES: usize = 1_024;

pub(super) type Slot = [u8; SLOT_BYTES];

/// The addresses at which a node has its vote, the preferred one first.
pub(crate) type VotingAddresses = Vec<Address, 2>;

const MAGIC: &[u8; FORMAT_AT] = b"midgevot";
const FORMAT: u16 = 1;

const FORMAT_AT: usize = 8;
const LENGTH_AT: usize = 10;
const MACHINE_AT: usize = 12;
const ADDRESS_AT: usize = 16;
const CLUSTER_AT: usize = ADDRESS_AT + 18;
const SEQUENCE_AT: usize = CLUSTER_AT + CLUSTER_NAME_BYTES;
const RECORD_AT: usize = SEQUENCE_AT + 8;
const SECOND_FOUNDER_AT: usize = REACHED_AT - 8;
const REACHED_AT: usize = OLD_ORIGIN_AT - 8;
const OLD_ORIGIN_AT: usize = SUCCESSOR_AT - 1;
const SUCCESSOR_AT: usize = PROMISE_AT - 16;
const PROMISE_AT: usize = VERSION_AT - 20;
const VERSION_AT: usize = CONSTANTS_AT - 16;
const CONSTANTS_AT: usize = BOOT_AT - 17;
const BOOT_AT: usize = CLOCK_ORIGIN_AT - 4;
const CLOCK_ORIGIN_AT: usize = OTHER_READ_AT - 4;
const OTHER_READ_AT: usize = OTHER_FOUNDER_AT - 8;
const OTHER_FOUNDER_AT: usize = RELEASES_AT - 8;
const RELEASES_AT: usize = NEWS_AT - 1;
const NEWS_AT: usize = DOUBT_AT - 4;
const DOUBT_AT: usize = PAST_AT - 1;
const PAST_AT: usize = ONLY_GIVES_AT - FORMER_COUNCILS * 16;
const ONLY_GIVES_AT: usize = VOTERS_AT - 1;
const VOTER_BYTES: usize = 8 + 18;
const VOTERS_AT: usize = OFFER_AT - VOTERS * VOTER_BYTES;
const OFFER_AT: usize = FIRST_FOUNDER_AT - 8;
const FIRST_FOUNDER_AT: usize = PREDECESSOR_AT - 8;
const PREDECESSOR_AT: usize = UNUSED_ID_AT - 16;
const UNUSED_ID_AT: usize = FIRST_TERM_AT - 1;
const FIRST_TERM_AT: usize = FORMER_AT - 8;
const FORMER_AT: usize = SUM_AT - 18;
const SUM_AT: usize = SLOT_BYTES - 4;

/// The node that a file belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    /// The name of the cluster.
    pub cluster: &'static str,
    /// The advertised address of the node.
    pub address: Address,
    /// A checksum of the machine's id; 0 if it has none.
    pub machine: u32,
}

/// Why this node needs a new node id. With a new id, the node starts without a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewId {
    /// There is no file.
    NoFile,
    /// The file was written on another machine.
    OtherMachine,
    /// The file was written at another address.
    OtherAddress,
}

impl fmt::Display for NewId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoFile => "there is no file `council`",
            Self::OtherMachine => "the file `council` is from another machine",
            Self::OtherAddress => "the file `council` is from another address",
        })
    }
}

/// Why the agent must not start with this file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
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
                            this file, there is no leader until you run `midge recover --force`, and nodes with an \
                            option for founding may found another cluster. If this node has no other members, \
                            found a new cluster: remove the founding claim, if there is one, and start it with \
                            its usual option for founding. The new cluster lacks the settings of `midge config \
                            set`. Its fencing tokens can be lower if a clock is wrong, or a recovery was forced in the \
                            last weeks";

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

/// Encodes the owner and the record; `false` if the record does not fit. Only [`complete`] makes the slot valid.
pub(super) fn encode(slot: &mut Slot, owner: &Owner, record: &Record) -> bool {
    *slot = [0; SLOT_BYTES];
    let Some(len) = encode_record(record, &mut slot[RECORD_AT..SECOND_FOUNDER_AT]) else {
        return false;
    };
    slot[..FORMAT_AT].copy_from_slice(MAGIC);
    slot[FORMAT_AT..LENGTH_AT].copy_from_slice(&FORMAT.to_le_bytes());
    slot[LENGTH_AT..MACHINE_AT].copy_from_slice(&(len as u16).to_le_bytes());
    put_owner(slot, owner);
    true
}

/// What a node has offered for the founding claim before it joined its council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offer {
    /// The node id; 0 = none.
    pub(crate) id: u64,
    /// The node may give such a claim to its council, but must not found another one with it. A voter of the first
    /// release may lead whatever the claim says, or the state directory may be a copy.
    pub(crate) only_gives: bool,
}

impl Offer {
    pub(crate) const NONE: Self = Self { id: 0, only_gives: false };
}

/// One set of voters. Unused places have the id 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredVoters([Voter; VOTERS]);

impl StoredVoters {
    pub(crate) const NONE: Self = Self([Voter { id: 0, address: Address::NONE }; VOTERS]);

    pub(crate) fn of(voters: &[Voter]) -> Self {
        let mut stored = Self::NONE;
        stored.0.iter_mut().zip(voters).for_each(|(place, voter)| *place = *voter);
        stored
    }

    pub(crate) fn as_slice(&self) -> &[Voter] {
        &self.0[..self.0.iter().take_while(|voter| voter.id != 0).count()]
    }

    fn encode(&self, bytes: &mut [u8]) {
        for (place, voter) in bytes.as_chunks_mut::<VOTER_BYTES>().0.iter_mut().zip(&self.0) {
            place[..8].copy_from_slice(&voter.id.to_le_bytes());
            put_address(&mut place[8..], voter.address);
        }
    }

    fn decode(bytes: &[u8]) -> Self {
        Self(core::array::from_fn(|index| {
            let (id, rest) = bytes[index * VOTER_BYTES..][..VOTER_BYTES].split_at(8);
            Voter { id: number(id), address: address(rest) }
        }))
    }
}

/// What a node stores beside its record for the founding claim. Earlier releases write zeroes in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClaimNotes {
    /// See [`midge::Node::first_term`].
    pub(crate) first_term: Term,
    /// The last council that the node knows to have ended.
    pub(crate) predecessor: Option<EndedCouncil>,
    pub(crate) past: Past,
    /// The clock of [`Past::other_read_at`]. Each write fills it in.
    pub(crate) clock: ClockId,
    /// The node has ended its council, and no claim can name its present id.
    pub(crate) has_unused_id: bool,
    /// The founder in the first claim that the node has read for the council in the record; 0 = none.
    pub(crate) first_founder: u64,
    pub(crate) offer: Offer,
    /// The voters of the council whose end the node has inferred, if the node was one of them.
    pub(crate) former_voters: StoredVoters,
}

impl ClaimNotes {
    pub(super) const NONE: Self = Self {
        first_term: Term::ZERO,
        predecessor: None,
        past: Past::NONE,
        clock: ClockId::NONE,
        has_unused_id: false,
        first_founder: 0,
        offer: Offer::NONE,
        former_voters: StoredVoters::NONE,
    };

    pub(super) fn encode(self, slot: &mut Slot) {
        slot[UNUSED_ID_AT] = self.has_unused_id.into();
        slot[ONLY_GIVES_AT] = self.offer.only_gives.into();
        slot[RELEASES_AT] = self.past.releases as u8;
        slot[NEWS_AT..DOUBT_AT].copy_from_slice(&self.past.news.to_le_bytes());
        slot[BOOT_AT..CLOCK_ORIGIN_AT].copy_from_slice(&self.clock.boot.to_le_bytes());
        slot[CLOCK_ORIGIN_AT..OTHER_READ_AT].copy_from_slice(&self.clock.origin.to_le_bytes());
        slot[OLD_ORIGIN_AT] = self.past.has_old_origin.into();
        slot[DOUBT_AT] = self.past.doubts_end.into();
        encode_constants(&self.past.constants, slot);
        encode_version(self.past.promise.id, &mut slot[PROMISE_AT..]);
        slot[PROMISE_AT + 16..VERSION_AT]
            .copy_from_slice(&self.past.promise.promise_ms.to_le_bytes());
        self.former_voters.encode(&mut slot[VOTERS_AT..OFFER_AT]);
        let mut put =
            |at: usize, value: u64| slot[at..at + 8].copy_from_slice(&value.to_le_bytes());
        put(PREDECESSOR_AT, self.predecessor.map_or(0, |ended| ended.cluster));
        put(PREDECESSOR_AT + 8, self.predecessor.map_or(0, |ended| ended.term.token()));
        for (index, FormerCouncil { ended, exit }) in self.past.councils.into_iter().enumerate() {
            put(former_council_at(index), ended.cluster);
            put(former_council_at(index) + 8, ended.term.token() | exit as u64);
        }
        let (cluster, term) = self.past.successor.unwrap_or_default();
        put(REACHED_AT, self.past.reached.token());
        put(SUCCESSOR_AT, cluster);
        put(SUCCESSOR_AT + 8, term.token());
        put(OTHER_FOUNDER_AT, self.past.other_founder);
        put(SECOND_FOUNDER_AT, self.past.second_founder);
        put(OTHER_READ_AT, self.past.other_read_at.as_micros());
        put(OFFER_AT, self.offer.id);
        put(FIRST_FOUNDER_AT, self.first_founder);
        put(FIRST_TERM_AT, self.first_term.token());
    }

    pub(super) fn decode(slot: &Slot) -> Self {
        let term = |at: usize| Term::from_token(number(&slot[at..at + 8])).unwrap_or(Term::ZERO);
        let council = |at: usize| {
            let cluster = number(&slot[at..at + 8]);
            (cluster != 0).then_some(EndedCouncil { cluster, term: term(at + 8) })
        };
        Self {
            first_term: term(FIRST_TERM_AT),
            predecessor: council(PREDECESSOR_AT),
            past: Past {
                councils: core::array::from_fn(|index| decode_former_council(slot, index)),
                constants: decode_constants(slot),
                promise: AnnouncedPromise {
                    id: decode_version(&slot[PROMISE_AT..]),
                    promise_ms: number(&slot[PROMISE_AT + 16..VERSION_AT]) as u32,
                },
                reached: term(REACHED_AT),
                successor: council(SUCCESSOR_AT).map(|it| (it.cluster, it.term)),
                has_old_origin: slot[OLD_ORIGIN_AT] == 1,
                doubts_end: slot[DOUBT_AT] == 1,
                news: number(&slot[NEWS_AT..DOUBT_AT]) as u32,
                other_founder: number(&slot[OTHER_FOUNDER_AT..RELEASES_AT]),
                other_read_at: Instant::from_micros(number(&slot[OTHER_READ_AT..OTHER_FOUNDER_AT])),
                second_founder: number(&slot[SECOND_FOUNDER_AT..REACHED_AT]),
                releases: [Releases::First, Releases::Later]
                    .into_iter()
                    .find(|it| *it as u8 == slot[RELEASES_AT])
                    .unwrap_or(Releases::Unknown),
            },
            clock: ClockId {
                boot: number(&slot[BOOT_AT..CLOCK_ORIGIN_AT]) as u32,
                origin: number(&slot[CLOCK_ORIGIN_AT..OTHER_READ_AT]) as u32,
            },
            has_unused_id: slot[UNUSED_ID_AT] == 1,
            first_founder: number(&slot[FIRST_FOUNDER_AT..PREDECESSOR_AT]),
            offer: Offer {
                id: number(&slot[OFFER_AT..FIRST_FOUNDER_AT]),
                only_gives: slot[ONLY_GIVES_AT] == 1,
            },
            former_voters: StoredVoters::decode(&slot[VOTERS_AT..OFFER_AT]),
        }
    }
}

fn encode_version(id: Version, place: &mut [u8]) {
    place[..16].copy_from_slice([id.term.token(), id.seq].map(u64::to_le_bytes).as_flattened());
}

fn decode_version(field: &[u8]) -> Version {
    let (term, seq) = field[..16].split_at(8);
    Version { term: Term::from_token(number(term)).unwrap_or(Term::ZERO), seq: number(seq) }
}

fn encode_constants(known: &KnownConstants, slot: &mut Slot) {
    let Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters } = known.constants;
    let numbers = [lease_ms, promise_ms, drift_ppm, heartbeat_ms].map(u32::to_le_bytes);
    encode_version(known.id, &mut slot[VERSION_AT..]);
    slot[CONSTANTS_AT..BOOT_AT - 1].copy_from_slice(numbers.as_flattened());
    slot[BOOT_AT - 1] = voters;
}

fn decode_constants(slot: &Slot) -> KnownConstants {
    let id = decode_version(&slot[VERSION_AT..]);
    let [lease_ms, promise_ms, drift_ppm, heartbeat_ms] =
        core::array::from_fn(|index| number(&slot[CONSTANTS_AT + 4 * index..][..4]) as u32);
    let voters = slot[BOOT_AT - 1];
    KnownConstants {
        id,
        constants: Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters },
    }
}

/// Where the entry of [`Past::councils`] with this index begins.
const fn former_council_at(index: usize) -> usize {
    PAST_AT + (FORMER_COUNCILS - 1 - index) * 16
}

fn decode_former_council(slot: &Slot, index: usize) -> FormerCouncil {
    let (cluster, token) = slot[former_council_at(index)..][..16].split_at(8);
    let exits = [Exit::ChangedOver, Exit::Named];
    let exit = exits.into_iter().find(|it| *it as u8 == token[0]).unwrap_or(Exit::Inferred);
    let term = Term::from_token(number(token) ^ exit as u64).unwrap_or(Term::ZERO);
    FormerCouncil { ended: EndedCouncil { cluster: number(cluster), term }, exit }
}

/// Adds the sequence number, the former address of the voter, and the checksum.
pub(super) fn complete(slot: &mut Slot, sequence: u64, former: Option<Address>) {
    slot[SEQUENCE_AT..RECORD_AT].copy_from_slice(&sequence.to_le_bytes());
    put_address(&mut slot[FORMER_AT..SUM_AT], former.unwrap_or(Address::NONE));
    let sum = crc_32c(&slot[..SUM_AT]);
    slot[SUM_AT..].copy_from_slice(&sum.to_le_bytes());
}

fn put_owner(slot: &mut Slot, owner: &Owner) {
    slot[MACHINE_AT..ADDRESS_AT].copy_from_slice(&owner.machine.to_le_bytes());
    put_address(&mut slot[ADDRESS_AT..CLUSTER_AT], owner.address);
    // A valid name fits into the field, and contains no zero byte.
    for (place, byte) in slot[CLUSTER_AT..SEQUENCE_AT].iter_mut().zip(owner.cluster.bytes()) {
        *place = byte;
    }
}

fn put_address(place: &mut [u8], address: Address) {
    let (octets, port) = place.split_at_mut(16);
    octets.copy_from_slice(address.octets());
    port.copy_from_slice(&address.port().to_le_bytes());
}

fn address(field: &[u8]) -> Address {
    let (octets, port) = field.split_at(16);
    let mut address = [0; 16];
    address.copy_from_slice(octets);
    Address::v6(address, number(port) as u16)
}

/// The addresses in a valid slot: first the former one, if there is one, then the advertised one.
pub(super) fn addresses(slot: &Slot) -> VotingAddresses {
    let fields = [&slot[FORMER_AT..SUM_AT], &slot[ADDRESS_AT..CLUSTER_AT]];
    fields.into_iter().map(address).filter(|address| *address != Address::NONE).collect()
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

/// Checks whether a valid slot belongs to `owner`. Returns `None` if it does, and otherwise why the node needs a new
/// id. A slot of another cluster is an error.
///
/// A container may gain or lose its machine id with a new image. So if either id is missing, only the address decides.
pub(super) fn check_owner(slot: &Slot, owner: &Owner) -> Result<Option<NewId>, Refusal> {
    let mut own = [0; SLOT_BYTES];
    put_owner(&mut own, owner);
    if slot[CLUSTER_AT..SEQUENCE_AT] != own[CLUSTER_AT..SEQUENCE_AT] {
        return Err(Refusal::OtherCluster);
    }
    let machine = number(&slot[MACHINE_AT..ADDRESS_AT]);
    let own_machine = u64::from(owner.machine);
    if machine != 0 && own_machine != 0 && machine != own_machine {
        return Ok(Some(NewId::OtherMachine));
    }
    let is_at_address = addresses(slot).contains(&owner.address);
    Ok((!is_at_address).then_some(NewId::OtherAddress))
}

/// The record in a valid slot; `None` if it cannot be decoded.
pub(super) fn record(slot: &Slot) -> Option<Record> {
    let len = number(&slot[LENGTH_AT..MACHINE_AT]) as usize;
    decode_record(slot[RECORD_AT..SUM_AT].get(..len)?)
}

fn is_of_other_format(slot: &Slot) -> bool {
    number(&slot[FORMAT_AT..LENGTH_AT]) != u64::from(FORMAT) && is_valid(slot)
}

/// Whether a slot of any format is undamaged.
pub(super) fn is_valid(slot: &Slot) -> bool {
    slot.starts_with(MAGIC) && number(&slot[SUM_AT..]) == u64::from(crc_32c(&slot[..SUM_AT]))
}

/// The sequence number, from 1 on; 0 if the slot is not valid.
pub(super) fn sequence(slot: &Slot) -> u64 {
    if is_valid(slot) { number(&slot[SEQUENCE_AT..RECORD_AT]) } else { 0 }
}

/// Whether two slots differ in their sequence numbers at most.
pub(super) fn has_same_content(one: &Slot, other: &Slot) -> bool {
    one[..SEQUENCE_AT] == other[..SEQUENCE_AT] && one[RECORD_AT..SUM_AT] == other[RECORD_AT..SUM_AT]
}

/// Decodes a number of up to eight bytes.
#[inline(never)]
fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
