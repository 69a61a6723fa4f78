mod power;
mod writes;

use midge::council::{AnnouncedPromise, Exit, FormerCouncil, KnownConstants, Past, Releases};
use std::fs;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{self, JoinHandle};

use midge::Address;
use midge::council::{
    Configuration, Constants, NOBODY, Release, RemainingPromise, State, Term, Version, Voter,
    Voters,
};
use midge::limits::VOTERS;
use midge::wire::crc_32c;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{geteuid, mkfifo, setfsuid};

use super::disk::{OFFSETS, read_slots};
use super::slot::{SLOT_BYTES, Slot, check_owner, complete, encode, newest};
use super::*;
use crate::files::lock;
use crate::helper::fork;
use crate::poll::Events;

const OWNER: Owner =
    Owner { cluster: "default", address: Address::v4([10, 0, 0, 1], 6434), machine: 7 };

const TOKEN: Token = Token(0);

fn term(number: u64) -> Term {
    Term::from_token(number).expect("a term that a council can reach")
}

fn record(number: u64) -> Record {
    let voters = (1..=3).map(|id| Voter { id, address: Address::v4([10, 0, 0, id as u8], 6434) });
    let state = State {
        id: Version { term: term(number / 2), seq: number },
        configuration: Configuration::of(voters.collect()),
        constants: Constants::DEFAULT,
        release: None,
    };
    Record { cluster: 77, node: 1, term: term(number), voted_for: number % 4, state }
}

fn largest() -> Record {
    let greatest = term((1 << 53) - (1 << 39) - 1);
    let set = |from: u64| -> Voters {
        let address = |id: u64| Address::v6([id as u8; 16], 65_535);
        let voter = |id: u64| Voter { id: u64::MAX - id, address: address(id) };
        (from..from + VOTERS as u64).map(voter).collect()
    };
    let state = State {
        id: Version { term: greatest, seq: u64::MAX },
        configuration: Configuration::from_parts(set(32), set(64)).unwrap(),
        constants: Constants {
            promise_ms: 600_000,
            lease_ms: 600_000,
            drift_ppm: 100_000,
            heartbeat_ms: 150_000,
            voters: 7,
        },
        release: Some(Release {
            term: greatest,
            holder: u64::MAX,
            told: RemainingPromise { true_ns: i64::MAX, hold: Duration::from_secs(3_600) },
        }),
    };
    Record { cluster: u64::MAX, node: u64::MAX, term: greatest, voted_for: u64::MAX, state }
}

fn slot(owner: &Owner, sequence: u64, record: &Record) -> Slot {
    let mut slot = [0xaa; SLOT_BYTES];
    assert!(encode(&mut slot, owner, record), "the record fits into the slot");
    complete(&mut slot, sequence, None);
    slot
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
    Ok((sequence, own_record(slot)?))
}

/// The record in a valid slot, which has to belong to [`OWNER`].
fn own_record(slot: &Slot) -> Result<Record, Refusal> {
    assert_eq!(check_owner(slot, &OWNER), Ok(None));
    slot::record(slot).ok_or(Refusal::Damaged)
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
        crate::own_descriptors::use_own_descriptors();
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

    fn read(&self) -> Result<(Option<Record>, Option<NewId>), Refusal> {
        CouncilFile::new(OWNER).read(self.fd.as_fd())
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
    let empty = Record {
        cluster: 0,
        node: 5,
        term: Term::ZERO,
        voted_for: NOBODY,
        state: State { constants: Constants::DEFAULT, ..State::EMPTY },
    };
    let slot = self::slot(&OWNER, 1, &empty);
    assert_eq!(load_record(&[slot, slot]), Ok(empty));
}

#[test]
fn claim_notes_fit_beside_the_largest_record_and_are_empty_in_a_file_without_them() {
    let mut slot = slot(&OWNER, 1, &largest());
    // The first release has written such a file, and may have known of leases that it counted on a slewed clock.
    let past = Past { releases: Releases::First, ..Past::NONE };
    assert_eq!(ClaimNotes::decode(&slot), ClaimNotes { past, ..ClaimNotes::NONE });
    let predecessor = Some(midge::council::EndedCouncil { cluster: u64::MAX, term: term(7) });
    let notes = ClaimNotes {
        first_term: largest().term,
        predecessor,
        past: Past {
            successor: Some((u64::MAX - 9, term(78))),
            promise: AnnouncedPromise {
                id: Version { term: term(77), seq: 5 },
                promise_ms: 90_000,
            },
            releases: Releases::Later,
            councils: [Exit::Named, Exit::ChangedOver, Exit::Inferred, Exit::Named].map(|exit| {
                FormerCouncil {
                    ended: midge::council::EndedCouncil {
                        cluster: u64::MAX - exit as u64,
                        term: term(9 << 40),
                    },
                    exit,
                }
            }),
            constants: KnownConstants {
                id: largest().state.id,
                constants: largest().state.constants,
            },
            doubts_end: true,
            reached: term(8_000 << 40 | 5),
            has_old_origin: true,
            news: 0x7654_3210,
            other_founder: u64::MAX - 2,
            second_founder: u64::MAX - 3,
            other_read_at: Instant::from_micros(1 << 60),
        },
        clock: ClockId { boot: 0x0123_4567, origin: 0x89ab_cdef },
        has_unused_id: true,
        first_founder: u64::MAX,
        offer: Offer { id: u64::MAX - 1, only_gives: true },
        former_voters: StoredVoters::of(largest().state.configuration.old_set()),
    };
    notes.encode(&mut slot);
    complete(&mut slot, 1, Some(OWNER.address));
    assert_eq!((ClaimNotes::decode(&slot), load_record(&[slot, slot])), (notes, Ok(largest())));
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
        (74 + 24, &[0xff; 10]),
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
    later[8] = 2;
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
        assert_eq!(check(&Owner { cluster, ..OWNER }), Err(Refusal::OtherCluster));
    }
    for (owner, why) in [
        (Owner { machine: 8, ..OWNER }, NewId::OtherMachine),
        (Owner { address: OWNER.address.with_port(1), ..OWNER }, NewId::OtherAddress),
        (Owner { address: Address::v4([10, 0, 0, 2], 6434), ..OWNER }, NewId::OtherAddress),
    ] {
        assert_eq!(check(&owner), Ok(Some(why)), "{owner:?}");
    }
}

#[test]
fn voter_keeps_its_id_when_its_container_gains_or_loses_the_machine_id() {
    let without = Owner { machine: 0, ..OWNER };
    for (before, after) in [(OWNER, without), (without, OWNER), (without, without)] {
        let slot = slot(&before, 1, &largest());
        assert_eq!(check_owner(&slot, &after), Ok(None));
        let elsewhere = Owner { address: OWNER.address.with_port(1), ..after };
        assert_eq!(check_owner(&slot, &elsewhere), Ok(Some(NewId::OtherAddress)));
    }
}

/// A voter has moved to another address. If its machine gets the former address back, the voter returns there, and
/// keeps its vote. So its file has both addresses.
#[test]
fn file_of_a_moved_voter_is_accepted_at_both_addresses() {
    let former = Address::v4([10, 9, 0, 1], 6434);
    let mut slot = slot(&OWNER, 1, &largest());
    complete(&mut slot, 2, Some(former));
    assert_eq!(load_record(&[slot, slot]), Ok(largest()));
    assert_eq!(slot::addresses(&slot), [former, OWNER.address]);
    let check = |address| check_owner(&slot, &Owner { address, ..OWNER });
    assert_eq!((check(former), check(OWNER.address)), (Ok(None), Ok(None)));
    assert_eq!(check(former.with_port(1)), Ok(Some(NewId::OtherAddress)));
    let other_machine = Owner { address: former, machine: 8, ..OWNER };
    assert_eq!(check_owner(&slot, &other_machine), Ok(Some(NewId::OtherMachine)));
}

#[test]
fn missing_file_means_a_new_id() {
    let folder = Folder::new();
    assert_eq!(folder.read(), Ok((None, Some(NewId::NoFile))));
    // An agent ignores `council.new`. This file may be incomplete until it is renamed to `council`.
    fs::write(folder.new_file(), slots()[1]).unwrap();
    assert_eq!(folder.read(), Ok((None, Some(NewId::NoFile))));
}

#[test]
fn file_that_is_truncated_or_not_from_midge_is_refused_as_damaged() {
    let folder = Folder::new();
    folder.put(&slots());
    let whole = fs::read(folder.file()).unwrap();
    assert_eq!(folder.read(), Ok((Some(record(2)), None)));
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
        let slots = read_slots(&mut |offset, slot| {
            let at = OFFSETS.iter().position(|o| *o == offset).expect("the offset of a slot");
            if let Some(error) = errors[at] {
                return Err(error);
            }
            *slot = slots()[at];
            Ok(SLOT_BYTES)
        });
        load_record(&slots?)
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

/// A doubt begins and ends without a change of the record.
#[test]
fn change_of_the_past_gets_a_write_of_its_own() {
    let mut file = CouncilFile::new(OWNER);
    for doubts_end in [true, false] {
        file.has_changed = false;
        let past = Past { doubts_end, ..Past::NONE };
        file.set_notes(Instant::ZERO, ClaimNotes { past, ..ClaimNotes::NONE });
        assert!(file.has_changed);
    }
}

/// A voter that does not reach the leader hears of them only from members. The power may fail at any time.
#[test]
fn greater_limits_than_those_in_the_record_are_written_at_once() {
    let State { id, constants: stored, .. } = record(4).state;
    for (constants, promise_ms, is_urgent) in [
        (Constants { voters: 5, ..stored }, stored.promise_ms, false),
        (Constants { promise_ms: 9_000, ..stored }, 0, true),
        (Constants { lease_ms: 2_500, ..stored }, 0, true),
        (Constants { drift_ppm: 900, ..stored }, 0, true),
        (stored, 9_000, true),
    ] {
        let mut file = CouncilFile::new(OWNER);
        file.last = slot(&OWNER, 1, &record(4));
        let (constants, promise) =
            (KnownConstants { id, constants }, AnnouncedPromise { id, promise_ms });
        let past = Past { constants, promise, ..Past::NONE };
        file.set_notes(Instant::ZERO, ClaimNotes { past, ..ClaimNotes::NONE });
        assert_eq!(file.has_changed, is_urgent, "{past:?}");
    }
}

/// A former voter keeps its last version, so its record does not show that its council has gone on.
#[test]
fn later_generation_is_written_at_once() {
    let term = record(4).state.id.term;
    let notes = |reached| ClaimNotes { past: Past { reached, ..Past::NONE }, ..ClaimNotes::NONE };
    for (reached, is_urgent) in [(term.next(), false), (term.next_generation().unwrap(), true)] {
        let mut file = CouncilFile::new(OWNER);
        (file.last, file.notes) = (slot(&OWNER, 1, &record(4)), notes(term));
        file.set_notes(Instant::ZERO, notes(reached));
        assert_eq!(file.has_changed, is_urgent, "{reached:?}");
    }
}

#[test]
fn time_of_a_stored_reading_counts_only_on_the_same_clock() {
    let past = Past { other_founder: 7, other_read_at: os::now(), ..Past::NONE };
    let clock @ ClockId { boot, origin } = ClockId::of(&past);
    let (known, unknown) = (past.other_read_at, Instant::FAR_FUTURE);
    for (what, boot, shift_secs, expected) in [
        ("a restart", boot, 0, known),
        ("a step forward of the Unix time", boot, 60, known),
        ("a step back, or a clone with more uptime", boot, -60, known + Duration::from_secs(60)),
        ("a reboot", boot ^ 2, 3_600, unknown),
        ("a hidden boot id", 0, 0, known),
        ("a hidden boot id and a step", 0, -60, unknown),
    ] {
        let present = ClockId { boot, origin: origin.wrapping_add_signed(shift_secs) };
        assert_eq!(clock.convert(known, present), expected, "{what}");
    }
    let hidden = ClockId { boot: 0, origin: 60 };
    assert_eq!(ClockId::NONE.convert(known, hidden), unknown, "two hidden boot ids");
}

#[test]
fn stored_reading_is_written_again_when_the_unix_time_was_set() {
    let past = Past { other_founder: 7, other_read_at: os::now(), ..Past::NONE };
    let ClockId { boot, origin } = ClockId::of(&past);
    for (shift_secs, is_written) in [(0, false), (60, true), (-60, true)] {
        let mut file = CouncilFile::new(OWNER);
        let clock = ClockId { boot, origin: origin.wrapping_add_signed(shift_secs) };
        file.notes = ClaimNotes { past, clock, ..ClaimNotes::NONE };
        file.notes.encode(&mut file.last);
        file.set_notes(Instant::ZERO, file.notes);
        assert_eq!(file.has_changed, is_written);
    }
}
