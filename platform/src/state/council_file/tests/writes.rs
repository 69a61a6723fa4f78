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
        let mut file = CouncilFile::new(OWNER, fork);
        file.read(folder.fd.as_fd()).unwrap();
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

    fn wait_for_helper(&mut self) {
        self.poll.wait(&mut self.events, Some(Duration::from_secs(60))).unwrap();
        assert!(!self.events.is_empty(), "the helper reports nothing");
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
        assert_eq!(folder.read(), Ok(Some(record(change))));
    }
    assert_eq!(
        fs::read(folder.new_file()).unwrap(),
        [0; 4_096 + MIRROR as usize + SLOT_BYTES],
        "reserved space"
    );
    let mode = fs::metadata(folder.file()).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!((agent.file.trouble(), agent.file.errors()), (None, 0));
}

/// The node counts its changes from 1 again, so the number of that write would confirm another record.
#[test]
fn write_from_before_a_new_start_of_the_node_confirms_nothing() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.write((1, &record(1))), Some(1));
    assert_eq!(agent.run(Some((2, &record(2)))), None);
    let elsewhere = OWNER.address.with_port(1);
    assert_eq!(agent.file.begin(elsewhere), Some((record(1), Some(NewId::OtherAddress))));
    assert_eq!(agent.file.voting_address(), Some(OWNER.address));
    assert_eq!(agent.write((2, &record(3))), Some(2));
    assert_eq!(folder.read(), Ok(Some(record(3))));
    assert_eq!(agent.file.voting_address(), Some(elsewhere));
}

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
            assert_eq!(folder.read(), Ok(Some(record(newest))), "{start}");
        }
    }
}

#[test]
fn next_agent_replaces_a_file_that_is_locked_linked_or_damaged() {
    let obstacles: [fn(&Folder, &OwnedFd); 3] = [
        |_, file| lock(file).unwrap(),
        |folder, _| fs::hard_link(folder.file(), folder.path.join("of-another-agent")).unwrap(),
        |folder, _| folder.put(&[[0; SLOT_BYTES], slots()[1]]),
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
        assert_eq!(folder.read(), Ok(Some(record(2))));
    }
}

#[test]
fn record_is_not_written_if_a_newer_one_comes_before_its_write_begins() {
    let folder = Folder::new();
    let mut agent = Loop::new(&folder);
    assert_eq!(agent.run(Some((1, &record(1)))), None);
    // The second record comes during the write of the first one. The third one comes before the second is written.
    assert_eq!(agent.write((2, &record(2))), Some(1));
    assert_eq!(agent.write((3, &record(3))), Some(3));
    assert_eq!(folder.read(), Ok(Some(record(3))));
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
    assert_eq!(folder.read(), Ok(Some(record(2))));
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
    assert_eq!(folder.read(), Ok(Some(record(2))));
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
    fn start_late(work: &Work<'_>, socket: Socket) -> Result<(), Errno> {
        let Work { run, kind, directory, input } = *work;
        let directory = directory.map(|directory| directory.try_clone_to_owned().unwrap());
        let input = input.to_vec();
        let thread = thread::spawn(move || {
            drop(GATE.lock());
            let directory = directory.as_ref().map(AsFd::as_fd);
            Work { run, kind, directory, input: &input }.run(&socket);
        });
        *HELPER.lock().unwrap() = Some(thread);
        Ok(())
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
        assert_eq!(folder.read(), Ok(Some(record(5))), "after {before} records");
    }
}
