mod format_1;
mod power;
mod writes;

use std::fs;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};

use midge::Address;
use midge::council::{
    Configuration, Constants, CouncilId, NOBODY, State, Term, Version, Voter, Voters,
};
use midge::limits::VOTERS;
use midge::wire::crc_32c;
use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;
use nix::unistd::{geteuid, mkfifo, setfsuid};

use super::disk::{MIRROR, OFFSETS, read_slots};
use super::slot::{SLOT_BYTES, Slot, check_owner, encode as slot, is_of_cluster, newest};
use super::*;
use crate::sys::files::lock;
use crate::sys::helper::fork;
use crate::sys::poll::Events;

const OWNER: Owner =
    Owner { cluster: "default", address: Address::v4([10, 0, 0, 1], 6434), machine: 7 };

const TOKEN: Token = Token(0);

fn term(number: u64) -> Term {
    Term::from_token(number).expect("a term that a council can reach")
}

fn record(number: u64) -> Record {
    let voters = (1..=3).map(|id| Voter { id, address: Address::v4([10, 0, 0, id as u8], 6434) });
    let state = State {
        version: Version { term: term(number / 2), seq: number },
        configuration: Configuration::of(voters.collect()),
        constants: Constants::DEFAULT,
    };
    Record {
        council: CouncilId { recoveries: 0, id: 77 },
        node: 1,
        term: term(number),
        voted_for: number % 4,
        state,
    }
}

fn largest() -> Record {
    let greatest = term((1 << 53) - (1 << 39) - 1);
    let set = |from: u64| -> Voters {
        let address = |id: u64| Address::v6([id as u8; 16], 65_535);
        let voter = |id: u64| Voter { id: u64::MAX - id, address: address(id) };
        (from..from + VOTERS as u64).map(voter).collect()
    };
    let state = State {
        version: Version { term: term(1 << 52), seq: 1 << 38 },
        configuration: Configuration { old: set(32), new: set(64) },
        constants: Constants {
            promise_ms: 600_000,
            lease_ms: 600_000,
            drift_ppm: 100_000,
            heartbeat_ms: 150_000,
            voters: 7,
            claim_lease_ms: Some(3_600_000),
        },
    };
    Record {
        council: CouncilId { recoveries: u32::MAX, id: u64::MAX },
        node: u64::MAX,
        term: greatest,
        voted_for: u64::MAX,
        state,
    }
}

/// The two slots of a file. The second one has the newer record.
fn slots() -> [Slot; 2] {
    [1, 2].map(|number| slot(&OWNER, number, &record(number)))
}

/// Writes the right checksum into a slot that a test has changed.
fn with_checksum(mut slot: Slot) -> Slot {
    let sum = crc_32c(&slot[..SLOT_BYTES - 4]);
    slot[SLOT_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
    slot
}

/// The sequence number and the record that an agent reads from these slots at its start.
fn load([first, second]: &[Slot; 2]) -> Result<(u64, Record), Refusal> {
    let (slot, sequence) = newest([first, second])?;
    Ok((sequence, slot::record(slot).ok_or(Refusal::Damaged)?))
}

fn load_record(slots: &[Slot; 2]) -> Result<Record, Refusal> {
    load(slots).map(|(_, record)| record)
}

/// A directory that is removed when dropped.
struct Folder {
    path: PathBuf,
    fd: OwnedFd,
}

impl Folder {
    fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        crate::sys::own_descriptors::use_own_descriptors();
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("midge-council-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        fs::create_dir(&path).unwrap();
        let fd = open(&path, OFlag::O_RDONLY | OFlag::O_DIRECTORY, Mode::empty()).unwrap();
        Self { path, fd }
    }

    fn file(&self) -> PathBuf {
        self.path.join("council")
    }

    fn new_file(&self) -> PathBuf {
        self.path.join("council.new")
    }

    fn put(&self, slots: &[Slot; 2]) {
        let mut bytes = vec![0; 4_096 + SLOT_BYTES];
        bytes[..SLOT_BYTES].copy_from_slice(&slots[0]);
        bytes[4_096..].copy_from_slice(&slots[1]);
        fs::write(self.file(), bytes).unwrap();
    }

    fn read(&self) -> Result<Option<Record>, Refusal> {
        let mut file = CouncilFile::new(OWNER, fork);
        file.read(self.fd.as_fd())?;
        Ok(file.begin(OWNER.address).map(|(record, _)| record))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

#[test]
fn largest_record_and_empty_record_fit_into_a_slot() {
    let record = largest();
    let slot = slot(&OWNER, u64::MAX, &record);
    assert_eq!(load_record(&[slot, slot]), Ok(record));
    let empty = Record { node: 5, ..Record::EMPTY };
    let slot = self::slot(&OWNER, 1, &empty);
    assert_eq!(load_record(&[slot, slot]), Ok(empty));
}

#[test]
fn newer_slot_wins_in_either_place() {
    let [first, second] = slots();
    assert_eq!(load_record(&[first, second]), Ok(record(2)));
    assert_eq!(load_record(&[second, first]), Ok(record(2)));
    assert_eq!(load(&[first, second]).map(|(sequence, _)| sequence), Ok(2));
}

#[test]
fn slot_with_a_flipped_bit_is_ignored() {
    let [first, second] = slots();
    for bit in 0..SLOT_BYTES * 8 {
        let mut flipped = second;
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(load_record(&[first, flipped]), Ok(record(1)), "bit {bit}");
        assert_eq!(load_record(&[[0; SLOT_BYTES], flipped]), Err(Refusal::Damaged), "bit {bit}");
    }
}

#[test]
fn impossible_content_counts_as_damaged_despite_a_valid_checksum() {
    let [first, _] = slots();
    for (at, bytes) in [
        // Three wrong lengths of the record: longer than the slot, 0, and longer than the record itself.
        (10, &u16::MAX.to_le_bytes()[..]),
        (10, &[0, 0]),
        (10, &[255, 0]),
        // A term that no council can reach.
        (74 + 17, &[0xff; 10]),
    ] {
        let mut slot = first;
        slot[at..at + bytes.len()].copy_from_slice(bytes);
        let slot = with_checksum(slot);
        assert_eq!(load_record(&[slot, [0; SLOT_BYTES]]), Err(Refusal::Damaged), "{at}");
    }
}

#[test]
fn later_format_is_refused_even_if_the_other_slot_is_good() {
    let [first, second] = slots();
    let mut later = first;
    later[8] = 3;
    let later = with_checksum(later);
    for slots in [[later, second], [second, later]] {
        assert_eq!(load_record(&slots), Err(Refusal::OtherFormat));
    }
}

#[test]
fn slot_with_a_damaged_format_field_is_not_mistaken_for_a_later_format() {
    let [first, second] = slots();
    for at in 9..SLOT_BYTES {
        let mut damaged = second;
        damaged[8] ^= 0x55;
        damaged[at] ^= 0x55;
        assert_eq!(load_record(&[first, damaged]), Ok(record(1)), "byte {at}");
        assert_eq!(load_record(&[damaged, damaged]), Err(Refusal::Damaged), "byte {at}");
    }
}

#[test]
fn other_cluster_is_refused_and_other_machine_or_address_gets_a_new_id() {
    let [first, second] = slots();
    let (slot, _) = newest([&first, &second]).unwrap();
    let check = |owner: &Owner| check_owner(slot, owner);
    for cluster in ["other", "default2", "defaul", ""] {
        assert!(!is_of_cluster(slot, &Owner { cluster, ..OWNER }));
    }
    for (owner, why) in [
        (Owner { machine: 8, ..OWNER }, NewId::OtherMachine),
        (Owner { address: OWNER.address.with_port(1), ..OWNER }, NewId::OtherAddress),
        (Owner { address: Address::v4([10, 0, 0, 2], 6434), ..OWNER }, NewId::OtherAddress),
    ] {
        assert_eq!(check(&owner), Some(why), "{owner:?}");
    }
}

#[test]
fn voter_keeps_its_id_when_its_container_gains_or_loses_the_machine_id() {
    let without = Owner { machine: 0, ..OWNER };
    for (before, after) in [(OWNER, without), (without, OWNER), (without, without)] {
        let slot = slot(&before, 1, &largest());
        assert_eq!(check_owner(&slot, &after), None);
        let elsewhere = Owner { address: OWNER.address.with_port(1), ..after };
        assert_eq!(check_owner(&slot, &elsewhere), Some(NewId::OtherAddress));
    }
}

#[test]
fn missing_file_has_no_record() {
    let folder = Folder::new();
    assert_eq!(folder.read(), Ok(None));
    // An agent ignores `council.new`. This file may be incomplete until it is renamed to `council`.
    fs::write(folder.new_file(), slots()[1]).unwrap();
    assert_eq!(folder.read(), Ok(None));
}

#[test]
fn file_that_is_truncated_or_not_from_midge_is_refused_as_damaged() {
    let folder = Folder::new();
    folder.put(&slots());
    let whole = fs::read(folder.file()).unwrap();
    assert_eq!(folder.read(), Ok(Some(record(2))));
    for len in [0, 1, SLOT_BYTES, 4_096, whole.len() - 1] {
        fs::write(folder.file(), &whole[..len]).unwrap();
        assert_eq!(folder.read().unwrap_err(), Refusal::Damaged, "{len} bytes");
    }
    fs::write(folder.file(), vec![0; whole.len()]).unwrap();
    assert_eq!(folder.read().unwrap_err(), Refusal::Damaged);
    fs::write(folder.file(), vec![b'x'; whole.len()]).unwrap();
    assert_eq!(folder.read().unwrap_err(), Refusal::Damaged);
}

#[test]
fn unreadable_file_is_refused() {
    let folder = Folder::new();
    let refused = |error| {
        assert_eq!(folder.read().unwrap_err(), Refusal::Unreadable(error));
    };
    fs::create_dir(folder.file()).unwrap();
    refused(Errno::EISDIR);
    fs::remove_dir(folder.file()).unwrap();
    mkfifo(&folder.file(), Mode::S_IRWXU).unwrap();
    refused(Errno::ESPIPE);
    fs::remove_file(folder.file()).unwrap();
    symlink("/dev/null", folder.file()).unwrap();
    refused(Errno::ELOOP);
    fs::remove_file(folder.file()).unwrap();

    folder.put(&slots());
    fs::set_permissions(folder.file(), fs::Permissions::from_mode(0o000)).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| {
            if geteuid().is_root() {
                // Root can read every file. `setfsuid` gives only this thread the permissions of another user.
                setfsuid(65_534.into());
            }
            refused(Errno::EACCES);
        });
    });
}

#[test]
fn record_is_read_from_the_other_slot_if_one_has_a_bad_sector() {
    let read = |errors: [Option<Errno>; 2]| {
        let content = read_slots(&mut |offset, slot| {
            // The file has no mirrors.
            let Some(at) = OFFSETS.iter().position(|o| *o == offset) else { return Ok(0) };
            if let Some(error) = errors[at] {
                return Err(error);
            }
            *slot = slots()[at];
            Ok(SLOT_BYTES)
        });
        load_record(&content?.slots)
    };
    let bad = Some(Errno::EIO);
    assert_eq!(read([None, None]), Ok(record(2)));
    assert_eq!(read([bad, None]), Ok(record(2)));
    assert_eq!(read([None, bad]), Ok(record(1)));
    assert_eq!(read([bad, bad]), Err(Refusal::Unreadable(Errno::EIO)));
    // A lack of memory passes, unlike a bad sector. So the agent does not start with the older record: at its next
    // start, it can probably read the newer one.
    assert_eq!(read([None, Some(Errno::ENOMEM)]), Err(Refusal::Unreadable(Errno::ENOMEM)));
}

#[test]
fn refusal_names_a_remedy() {
    for (refusal, words) in [
        (Refusal::Damaged, "Move it away"),
        (Refusal::OtherFormat, "run that version"),
        (Refusal::OtherCluster, "a directory of its own"),
        (Refusal::Unreadable(Errno::EACCES), "Permission denied; repair it to keep the vote"),
        (Refusal::Unreadable(Errno::EIO), "Move it away"),
    ] {
        let said = refusal.to_string();
        assert!(said.contains(words) && said.contains("`council`"), "{said}");
    }
    assert_eq!(Trouble::Failed(Errno::ENOSPC).to_string(), "No space left on device");
}
