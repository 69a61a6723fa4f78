//! The writes of a running agent: their helpers, errors and delays.

use std::os::unix::fs::MetadataExt;

use nix::sys::stat::fstat;

use super::*;

/// Calls [`CouncilFile::run`] as the agent's event loop does, with a simulated clock.
struct Loop<'a> {
    folder: &'a Folder,
    file: CouncilFile,
    poll: Poll,
    events: Events,
    now: Instant,
}

impl<'a> Loop<'a> {
    fn new(folder: &'a Folder) -> Self {
        let mut file = CouncilFile::new(OWNER);
        let _ = file.read(folder.fd.as_fd()).unwrap();
        let now = Instant::from_micros(1_000_000);
        Self { folder, file, poll: Poll::new().unwrap(), events: Events::new(), now }
    }

    fn run(&mut self, wanted: Option<(u64, &Record)>) -> Option<u64> {
        self.file.run(self.now, &self.poll, TOKEN, self.folder.fd.as_fd(), wanted)
    }

    /// Asks for a record to be written, and waits until no helper runs. Returns the number of the change that was
    /// stored meanwhile.
    fn write(&mut self, wanted: (u64, &Record)) -> Option<u64> {
        let mut stored = None;
        loop {
            stored = stored.or_else(|| self.run(Some(wanted)));
            if stored.is_some() {
                assert_eq!(self.run(None), None, "each change is reported only once");
            }
            if self.file.helper.is_none() {
                return stored;
            }
            self.wait_for_helper();
        }
    }

    /// Runs a copy that is due: the agent writes its last record again.
    fn copy(&mut self) {
        assert_eq!(self.run(None), None);
        assert!(self.file.helper.is_some(), "the copy is not due");
        while self.file.helper.is_some() {
            self.wait_for_helper();
            assert_eq!(self.run(None), None, "a copy is not reported");
        }
    }

    fn wait_for_helper(&mut self) {
        self.poll.wait(&mut self.events, Some(Duration::from_secs(60))).unwrap();
        assert!(!self.events.is_empty(), "the helper reports nothing");
    }
}

/// A voter that has moved to another address may be out of reach there. Until it has found the other voters, its file
/// has both addresses, so that it can return to the former one.
#[test]
fn former_address_is_stored_and_removed_without_a_new_record() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(2))), Some(1));
    let former = OWNER.address.with_port(1);
    for (former, expected) in
        [(Some(former), &[former, OWNER.address][..]), (None, &[OWNER.address])]
    {
        agent.file.set_former(agent.now, former);
        agent.copy();
        assert_eq!(voting_addresses(folder.fd.as_fd()).unwrap(), expected);
        assert_eq!(folder.read(), Ok((Some(record(2)), None)));
    }
}

#[test]
fn notes_that_change_during_a_write_are_stored_right_after_it() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.run(Some((1, &record(1)))), None);
    let notes = ClaimNotes { first_founder: 7, ..ClaimNotes::NONE };
    agent.file.set_notes(agent.now, notes);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    assert_eq!(Loop::new(&folder).file.notes(), notes);
}

#[test]
fn releases_are_stored_without_a_new_record_but_leave_time_for_an_election() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    for releases in [Releases::Later, Releases::First, Releases::Unknown] {
        let notes = ClaimNotes { past: Past { releases, ..Past::NONE }, ..ClaimNotes::NONE };
        agent.file.set_notes(agent.now, notes);
        assert_eq!(agent.run(None), None);
        assert_eq!(agent.file.poll_timeout(), agent.now + COPY_AFTER);
        agent.now += COPY_AFTER;
        agent.copy();
        assert_eq!(Loop::new(&folder).file.notes(), notes);
    }
}

#[test]
fn version_of_the_constants_is_stored_unless_it_is_just_the_next_one() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    for (seq, stored_seq) in [(1, 1), (2, 1), (4, 4)] {
        let id = Version { term: Term::ZERO.next(), seq };
        let constants = KnownConstants { id, constants: Constants::DEFAULT };
        let notes = ClaimNotes { past: Past { constants, ..Past::NONE }, ..ClaimNotes::NONE };
        agent.file.set_notes(agent.now, notes);
        while agent.file.copy_at != Instant::FAR_FUTURE {
            agent.now += COPY_AFTER;
            agent.copy();
        }
        assert_eq!(Loop::new(&folder).file.notes().past.constants.id.seq, stored_seq);
    }
}

#[test]
fn stored_record_is_read_at_the_next_start() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.run(None), None);
    assert_eq!(agent.file.poll_timeout(), Instant::FAR_FUTURE);
    for change in 1..=5 {
        assert_eq!(agent.write((change, &record(change))), Some(change));
        assert_eq!(folder.read(), Ok((Some(record(change)), None)));
    }
    assert_eq!(fs::read(folder.new_file()).unwrap(), [0; 4_096 + SLOT_BYTES], "reserved space");
    let mode = fs::metadata(folder.file()).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!((agent.file.trouble(), agent.file.errors()), (None, 0));
}

/// The slots are from a new file, have different records, or have a record and its copy.
#[test]
fn next_agent_stores_the_found_record_without_a_write_and_the_next_one_beside_it() {
    for (records, free_offset) in
        [([(1, 2), (1, 2)], 0), ([(1, 1), (2, 2)], 0), ([(1, 2), (2, 2)], 4_096)]
    {
        let folder = Folder::new();
        folder.put(&records.map(|(sequence, number)| slot(&OWNER, sequence, &record(number))));
        let mut expected = fs::read(folder.file()).unwrap();
        let mut agent = Loop::new(&folder);
        assert_eq!(agent.write((1, &record(2))), Some(1));
        assert_eq!(fs::read(folder.file()).unwrap(), expected);
        assert_eq!(agent.write((2, &record(3))), Some(2));
        let sequence = slot::sequence(&agent.file.last);
        expected[free_offset..][..SLOT_BYTES].copy_from_slice(&slot(&OWNER, sequence, &record(3)));
        let bytes = fs::read(folder.file()).unwrap();
        for at in OFFSETS.map(|offset| offset as usize) {
            assert_eq!(bytes[at..][..SLOT_BYTES], expected[at..][..SLOT_BYTES]);
        }
        assert_eq!(folder.read(), Ok((Some(record(3)), None)));
    }
}

#[test]
fn next_agent_knows_the_time_of_a_stored_reading() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    let past = Past { other_founder: 7, other_read_at: os::now(), ..Past::NONE };
    agent.file.set_notes(agent.now, ClaimNotes { past, ..ClaimNotes::NONE });
    assert_eq!(agent.write((1, &record(1))), Some(1));
    assert_eq!(Loop::new(&folder).file.notes().past, past);
}

/// The first release stores no first term, and the node takes it from the record. A write would delay the election.
#[test]
fn found_record_needs_no_write_for_its_first_term() {
    let folder = Folder::new();
    folder.put(&slots());
    let mut agent = Loop::new(&folder);
    let notes = ClaimNotes { first_term: record(2).term, ..agent.file.notes() };
    agent.file.set_notes(agent.now, notes);
    assert_eq!(agent.write((1, &record(2))), Some(1));
    assert!(!agent.file.has_written());
    assert_eq!(agent.write((2, &record(3))), Some(2));
    assert_eq!(Loop::new(&folder).file.notes().first_term, notes.first_term);
}

/// The first release has written the file, and reads only 6 KiB of it. So the file cannot grow yet, as on a full disk.
#[test]
fn first_record_after_an_upgrade_survives_damage_and_a_downgrade() {
    for (free, [first, second]) in [(0, [0, 1]), (1, [1, 0])] {
        let folder = Folder::new();
        folder.put(&[slots()[first], slots()[second]]);
        let mut agent = Loop::new(&folder);
        assert_eq!(agent.write((1, &record(2))), Some(1));
        assert_eq!(agent.write((2, &record(3))), Some(2));
        let mut bytes = fs::read(folder.file()).unwrap();
        assert!(bytes.get(4_096 + SLOT_BYTES).is_none_or(|byte| *byte == b'\n'));
        let mut flipped = bytes.clone();
        flipped[OFFSETS[free] as usize + 80] ^= 1;
        bytes[OFFSETS[free] as usize..].iter_mut().take(4_096).for_each(|byte| *byte = 0);
        fs::write(folder.file(), bytes).unwrap();
        assert_eq!(folder.read(), Ok((Some(record(3)), None)), "a lost sector");
        fs::write(folder.file(), flipped).unwrap();
        fs::remove_file(folder.new_file()).unwrap();
        assert_eq!(folder.read(), Ok((Some(record(3)), None)), "a damaged byte");
    }
}

/// The file of the first release cannot grow yet, and a directory prevents the reserve.
#[test]
fn record_without_a_far_mirror_is_reported_when_both_slots_have_it() {
    let folder = Folder::new();
    folder.put(&slots());
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(2))), Some(1));
    fs::remove_file(folder.new_file()).unwrap();
    fs::create_dir(folder.new_file()).unwrap();
    assert_eq!(agent.write((2, &record(3))), Some(2));
    let bytes = fs::read(folder.file()).unwrap();
    for offset in OFFSETS {
        let slot = bytes[offset as usize..][..SLOT_BYTES].try_into().unwrap();
        assert_eq!(slot::record(slot), Some(record(3)));
    }
}

#[test]
fn adopted_record_gets_a_far_mirror() {
    let folder = Folder::new();
    folder.put(&slots());
    assert_eq!(Loop::new(&folder).write((1, &record(2))), Some(1));
    folder.put(&[slots()[0], [0; SLOT_BYTES]]);
    assert_eq!(folder.read(), Ok((Some(record(2)), None)));
}

/// The agent was killed before it had copied its newest record to the other slot.
#[test]
fn damage_to_any_sector_takes_no_record_back() {
    for newest in [2, 3] {
        let folder = Folder::new();
        let mut agent = Loop::new(&folder);
        for change in 1..=newest {
            assert_eq!(agent.write((change, &record(change))), Some(change));
        }
        let good = fs::read(folder.file()).unwrap();
        for start in (0..good.len()).step_by(4_096) {
            let mut bytes = good.clone();
            bytes[start..].iter_mut().take(4_096).for_each(|byte| *byte = 0);
            fs::write(folder.file(), bytes).unwrap();
            assert_eq!(folder.read(), Ok((Some(record(newest)), None)), "{start}");
        }
        assert_eq!(good[4_096 + SLOT_BYTES], b'\n', "the first release needs this line end");
    }
}

#[test]
fn next_agent_replaces_a_file_that_is_locked_linked_damaged_or_changed() {
    let obstacles: [fn(&Folder, &OwnedFd); 4] = [
        |_, file| lock(file).unwrap(),
        |folder, _| fs::hard_link(folder.file(), folder.path.join("of-another-agent")).unwrap(),
        |folder, _| folder.put(&[[0; SLOT_BYTES], slots()[1]]),
        |folder, _| folder.put(&[slot(&OWNER, 3, &record(3)), slots()[1]]),
    ];
    for obstacle in obstacles {
        let folder = Folder::new();
        folder.put(&slots());
        let old = OwnedFd::from(fs::File::open(folder.file()).unwrap());
        let mut agent = Loop::new(&folder);
        obstacle(&folder, &old);
        assert_eq!(agent.write((1, &record(2))), Some(1));
        assert_ne!(fs::metadata(folder.file()).unwrap().ino(), fstat(&old).unwrap().st_ino);
        assert_eq!((agent.file.trouble(), agent.file.errors()), (None, 0));
        assert_eq!(folder.read(), Ok((Some(record(2)), None)));
    }
}

#[test]
fn copy_on_a_slow_disk_leaves_time_for_an_election() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    assert_eq!(agent.run(Some((2, &record(2)))), None);
    let write_time = Duration::from_secs(10);
    agent.now += write_time;
    assert_eq!(agent.write((2, &record(2))), Some(2));
    assert_eq!(agent.file.poll_timeout(), agent.now + COPY_AFTER + write_time.times(3));
}

#[test]
fn damaged_byte_loses_no_record_that_both_slots_hold() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    for change in 1..=3 {
        assert_eq!(agent.write((change, &record(change))), Some(change));
    }
    assert_eq!(agent.run(None), None);
    assert_eq!(agent.file.poll_timeout(), agent.now + COPY_AFTER);
    agent.now += COPY_AFTER;
    agent.copy();
    assert_eq!(agent.file.poll_timeout(), Instant::FAR_FUTURE);
    let whole = fs::read(folder.file()).unwrap();
    let slots = (0..SLOT_BYTES).chain(4_096..whole.len());
    for at in slots {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x55;
        fs::write(folder.file(), damaged).unwrap();
        assert_eq!(folder.read(), Ok((Some(record(3)), None)), "byte {at}");
    }
    fs::write(folder.file(), whole).unwrap();
    assert_eq!(agent.write((4, &record(4))), Some(4));
    assert_eq!(folder.read(), Ok((Some(record(4)), None)));
}

#[test]
fn record_is_not_written_if_a_newer_one_comes_before_its_write_begins() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.run(Some((1, &record(1)))), None);
    // The second record comes during the write of the first one. The third one comes before the second is written.
    assert_eq!(agent.write((2, &record(2))), Some(1));
    assert_eq!(agent.write((3, &record(3))), Some(3));
    assert_eq!(folder.read(), Ok((Some(record(3)), None)));
}

#[test]
fn record_is_not_written_to_a_reserved_file_that_has_another_link() {
    let folder = Folder::new();
    assert_eq!(Loop::new(&folder).write((1, &record(1))), Some(1));
    let other = folder.path.join("of-another-agent");
    fs::hard_link(folder.new_file(), &other).unwrap();
    fs::remove_file(folder.file()).unwrap();
    assert_eq!(Loop::new(&folder).write((2, &record(2))), Some(2));
    assert!(fs::read(other).unwrap().iter().all(|byte| *byte == 0));
    assert_eq!(folder.read(), Ok((Some(record(2)), None)));
}

/// Another program may take the space that the rename has freed.
#[test]
fn next_write_reserves_the_space_if_the_last_one_could_not() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    let reserved = fs::read(folder.new_file()).unwrap();
    fs::remove_file(folder.new_file()).unwrap();
    fs::create_dir(folder.new_file()).unwrap();
    assert_eq!(agent.write((2, &record(2))), Some(2));
    assert!(agent.file.lacks_reserve);
    fs::remove_dir(folder.new_file()).unwrap();
    assert_eq!(agent.write((3, &record(3))), Some(3));
    assert!(!agent.file.lacks_reserve);
    assert_eq!(fs::read(folder.new_file()).unwrap(), reserved);
}

#[test]
fn failed_write_is_retried_after_a_second() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    fs::remove_file(folder.file()).unwrap();
    assert_eq!(agent.write((2, &record(2))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Failed(Errno::ENOENT)));
    let why = agent.file.trouble().unwrap().to_string();
    assert_eq!(why, "--state-dir, or a file in it, was removed; if this lasts, start midge again");
    // After a failure, the agent writes a new file. A directory with the name of that file makes the retry fail, too.
    fs::remove_file(folder.new_file()).unwrap();
    fs::create_dir(folder.new_file()).unwrap();
    assert_eq!(agent.run(Some((2, &record(2)))), None);
    assert_eq!(agent.file.errors(), 1, "the retry is not due yet");
    let retry_at = agent.now + RETRY;
    assert_eq!(agent.file.poll_timeout(), retry_at);
    agent.now = retry_at;
    assert_eq!(agent.write((2, &record(2))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Failed(Errno::EISDIR)));
    assert_eq!(agent.file.errors(), 2);
    fs::remove_dir(folder.new_file()).unwrap();
    agent.now = retry_at + RETRY;
    assert_eq!(agent.write((2, &record(2))), Some(2));
    assert_eq!(agent.file.trouble(), None);
    assert_eq!(folder.read(), Ok((Some(record(2)), None)));
}

/// If a copy fails, the record itself is still on the disk, and the node can vote. The agent then tries to copy the
/// record to a new file. If that fails, too, the disk could not store the next vote either.
#[test]
fn failed_copy_is_counted_but_reported_only_if_a_new_file_fails_too() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    for change in 1..=2 {
        assert_eq!(agent.write((change, &record(change))), Some(change));
    }
    let state = |agent: &Loop<'_>| (agent.file.errors(), agent.file.trouble());
    fs::remove_file(folder.file()).unwrap();
    fs::remove_file(folder.new_file()).unwrap();
    fs::create_dir(folder.new_file()).unwrap();
    agent.now += COPY_AFTER;
    agent.copy();
    assert_eq!(state(&agent), (1, None), "the next record can go to a new file");
    assert_eq!(agent.file.poll_timeout(), agent.now + RETRY);
    agent.now += RETRY;
    agent.copy();
    assert_eq!(state(&agent), (2, Some(Trouble::Failed(Errno::EISDIR))));
    fs::remove_dir(folder.new_file()).unwrap();
    agent.now += RETRY;
    agent.copy();
    assert_eq!(state(&agent), (2, None));
    assert_eq!(agent.file.poll_timeout(), Instant::FAR_FUTURE);
    assert_eq!(folder.read(), Ok((Some(record(2)), None)));
}

#[test]
fn stalled_write_is_reported_and_not_repeated() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    // Opening a pipe for writing blocks until a process opens it for reading.
    mkfifo(&folder.new_file(), Mode::S_IRWXU).unwrap();
    assert_eq!(agent.run(Some((1, &record(1)))), None);
    assert_eq!(agent.file.trouble(), None);
    let (slow_at, stalls_at) = (agent.now + SLOW, agent.now + STALL);
    assert_eq!(agent.file.poll_timeout(), slow_at);
    agent.now = slow_at;
    assert_eq!(agent.run(Some((2, &record(2)))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Slow));
    assert_eq!(agent.file.poll_timeout(), stalls_at);
    agent.now = stalls_at;
    assert_eq!(agent.run(Some((2, &record(2)))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Stalled));
    assert_eq!(agent.file.poll_timeout(), Instant::FAR_FUTURE, "no second write starts");

    // Now the helper can open the pipe, but it fails to seek there.
    let reader = fs::File::open(folder.new_file()).unwrap();
    assert_eq!(agent.write((2, &record(2))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Failed(Errno::ESPIPE)));
    drop(reader);
    fs::remove_file(folder.new_file()).unwrap();
    agent.now += RETRY;
    assert_eq!(agent.write((2, &record(2))), Some(2));
    assert_eq!(agent.file.trouble(), None);
}

#[test]
fn helper_without_a_result_counts_as_killed() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    let work = Work { run: |_, _| {}, kind: 0, directory: None, input: &[] };
    let helper = Helper::start(fork, &agent.poll, TOKEN, &work).unwrap();
    agent.file.helper = Some(helper);
    assert_eq!(agent.write((1, &record(1))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Killed));
    agent.now += RETRY;
    assert_eq!(agent.write((1, &record(1))), Some(1));
}

#[test]
fn write_is_retried_if_the_new_file_was_locked() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    let other = OwnedFd::from(fs::File::create(folder.new_file()).unwrap());
    lock(&other).unwrap();
    assert_eq!(agent.write((1, &record(1))), None);
    assert_eq!(agent.file.trouble(), Some(Trouble::Failed(Errno::EAGAIN)));
    drop(other);
    agent.now += RETRY;
    assert_eq!(agent.write((1, &record(1))), Some(1));
}

/// The helper of an embedded agent is a thread, and can outlive the agent. Here the thread waits until the next agent
/// has stored two records.
#[test]
fn helper_of_an_agent_that_has_ended_writes_nothing() {
    static GATE: Mutex<()> = Mutex::new(());
    static HELPER: Mutex<Option<JoinHandle<()>>> = Mutex::new(None);
    fn start_late(work: &Work<'_>, socket: Socket) -> Result<libc::pid_t, Errno> {
        let Work { run, kind, directory, input } = *work;
        let directory = directory.map(|directory| directory.try_clone_to_owned().unwrap());
        let input = input.to_vec();
        let thread = thread::spawn(move || {
            drop(GATE.lock());
            let directory = directory.as_ref().map(AsFd::as_fd);
            Work { run, kind, directory, input: &input }.run(&socket);
        });
        *HELPER.lock().unwrap() = Some(thread);
        Ok(0)
    }
    // An agent writes its first record to a new file, and the next one to a slot. The test delays a write of each kind.
    for before in [0, 1] {
        let folder = Folder::new();
        let mut first = Loop::new(&folder);
        for change in 1..=before {
            assert_eq!(first.write((change, &record(change))), Some(change));
        }
        first.file.start_helper = start_late;
        let gate = GATE.lock().unwrap();
        assert_eq!(first.run(Some((3, &record(3)))), None);
        drop(first);
        let mut second = Loop::new(&folder);
        for change in 4..=5 {
            assert_eq!(second.write((change, &record(change))), Some(change));
        }
        drop(gate);
        HELPER.lock().unwrap().take().unwrap().join().unwrap();
        assert_eq!(folder.read(), Ok((Some(record(5)), None)), "after {before} records");
    }
}
