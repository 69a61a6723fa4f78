//! The state directory (`--state-dir`) and its file `peers`. The file lists members of the cluster, and the agent uses
//! them as seeds at its next start. The node's vote is in another file, `council`.
//!
//! A state directory belongs to one cluster, and to one agent at a time. `docs/decisions/agent.md` says why.

use core::fmt::{self, Write as _};
use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use heapless::Vec;
use log::Level;
use midge::{Address, Duration, Instant, Node, State};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open, openat};
use nix::sys::stat::Mode;
use nix::unistd::mkdir;

use crate::discovery::address::{DEFAULT_PORT, parse_address};
use crate::http::TextBuffer;
use crate::runtime::StartError;
use crate::state::council_file::Refusal;
use crate::sys::files::{self, PATH_BYTES, c_path, checksum, read_all, read_file, replace};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::lines::{each_line, next_word};
use crate::sys::logger::say;
use crate::sys::os::{Reason, retry_while_taken};
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// The most members that the file lists.
const PEERS: usize = 16;

/// The greatest length of the file, in bytes. After its first two lines, it has a line of at most 48 bytes for each
/// member.
const FILE_BYTES: usize = 1_024;

/// How often the agent updates the list. It writes the file only if the text has changed.
const INTERVAL: Duration = Duration::from_secs(60);

/// If the list is empty, the agent updates it this soon after the node has found other members.
const FIRST_DELAY: Duration = Duration::from_secs(2);

const NAME: &CStr = c"peers";
/// The agent writes the new text to this file, and then renames the file to `peers`.
const NEW_NAME: &CStr = c"peers.new";

/// Why the agent cannot use the directory.
#[derive(Debug)]
pub(crate) enum Unusable {
    Other(OtherOwner),
    InUse,
    /// The directory does not exist, and cannot be made.
    Missing(Errno),
    /// The system refuses this step, such as `open`.
    System(&'static str, Errno),
    /// The file `peers` cannot be read.
    Peers(Errno),
    /// The file `council` cannot be used.
    CouncilFile(Refusal),
}

const PEERS_REMEDY: &str = "If midge wrote the file, you can remove it: the node keeps its vote";

/// The last remedy in a message, with its consequences.
const OTHER_DIRECTORY: &str = "You can give another directory, but only if this one has no file `council` of this node. \
                               Otherwise the node loses its vote, so the cluster may have no leader, or the node may \
                               found a second one";

/// What to do about an error of the system.
const fn repair(error: Errno) -> &'static str {
    match error {
        Errno::EACCES => "give the agent's user the directory with all its files (chown -R)",
        _ => "repair it",
    }
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Other(owner) => owner.fmt(f),
            Self::InUse => f.write_str("another agent uses it; give each agent its own directory"),
            Self::Missing(error) => write!(
                f,
                "cannot make it: {}; if its disk is not mounted, mount it: the node's vote may be there. Otherwise \
                 create the directory for the agent's user, or give another one",
                Reason(*error)
            ),
            Self::System(what, error) => {
                let (reason, repair) = (Reason(*error), repair(*error));
                write!(f, "cannot {what} it: {reason}; {repair}. {OTHER_DIRECTORY}")
            }
            Self::Peers(error) => {
                let (reason, repair) = (Reason(*error), repair(*error));
                write!(
                    f,
                    "cannot read the file `peers` in it: {reason}; {repair}. {PEERS_REMEDY}. {OTHER_DIRECTORY}"
                )
            }
            Self::CouncilFile(refusal) => refusal.fmt(f),
        }
    }
}

/// The directory belongs to another cluster, or its file `peers` is from another program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherOwner {
    Cluster,
    Program,
}

impl fmt::Display for OtherOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Program => write!(
                f,
                "its file `peers` is not from midge, or is damaged, and midge would overwrite it. {PEERS_REMEDY}. \
                 {OTHER_DIRECTORY}"
            ),
            Self::Cluster => f.write_str(
                "it belongs to another cluster; check --cluster, and give each cluster a directory of its own. If \
                 both are right, its file `peers` is damaged: remove this file, and the node keeps its vote",
            ),
        }
    }
}

/// The path of the state directory, the open directory, and a checksum of the machine's id.
pub(crate) type Parts<'a> = (&'static str, BorrowedFd<'a>, u32);

pub(crate) struct StateDir {
    path: &'static str,
    directory: OwnedFd,
    /// The same directory, opened again for the lock. A helper that hangs may keep `directory` open after the agent has
    /// ended. If the lock were on `directory`, the next agent could not start.
    _lock: OwnedFd,
    cluster: &'static str,
    /// A checksum of the machine's id; 0 if the machine has no id.
    machine: u32,
    pub(crate) peers: Vec<Address, PEERS>,
    start_helper: helper::Start,
    helper: Option<Helper>,
    /// The checksum of the text in the file.
    written: u64,
    /// The checksum of the text that a helper writes.
    wanted: u64,
    next_write: Instant,
    /// How many times the agent could not write the file.
    pub(crate) errors: u32,
}

impl StateDir {
    fn new(
        path: &'static str,
        [directory, lock]: [OwnedFd; 2],
        cluster: &'static str,
        start_helper: helper::Start,
    ) -> Self {
        Self {
            path,
            directory,
            _lock: lock,
            cluster,
            machine: machine(),
            peers: Vec::new(),
            start_helper,
            helper: None,
            written: 0,
            wanted: 0,
            next_write: Instant::ZERO,
            errors: 0,
        }
    }

    /// Opens the directory, or creates it, and reads the file `peers`.
    ///
    /// # Errors
    /// The system refuses a step, or the directory is not for this agent.
    #[inline(never)]
    pub(crate) fn open(
        path: &'static str,
        cluster: &'static str,
        start_helper: helper::Start,
    ) -> Result<Self, StartError> {
        let refuse = |why| StartError::StateDir(path, why);
        let opened = open_locked(path).map_err(refuse)?;
        let mut state = Self::new(path, opened, cluster, start_helper);
        let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
        let mut space = [0; FILE_BYTES];
        let text = match openat(&state.directory, NAME, flags, Mode::empty()) {
            Ok(file) => read_all(file, &mut space),
            Err(Errno::ENOENT) => Ok(&[][..]),
            Err(error) => Err(error),
        };
        let text = text.map_err(|error| refuse(Unusable::Peers(error)))?;
        if let Some(other) = state.read(text) {
            return Err(refuse(Unusable::Other(other)));
        }
        state.written = checksum(text);
        Ok(state)
    }

    /// Reads the members from the text of the file `peers`, and ignores wrong lines. Returns the other owner if the
    /// directory is not for this agent. A text without a line `cluster` comes from another program. An empty text is
    /// valid, because a new directory has no file yet.
    fn read(&mut self, text: &[u8]) -> Option<OtherOwner> {
        let mut other = (!text.is_empty()).then_some(OtherOwner::Program);
        each_line(text, &mut |number, mut line| {
            let word = next_word(&mut line);
            let value = next_word(&mut line);
            match word {
                "cluster" if value == self.cluster => {
                    other = other.filter(|other| *other != OtherOwner::Program);
                }
                "cluster" => other = Some(OtherOwner::Cluster),
                // The files of 0.1 have this line.
                "machine" => {}
                _ => match parse_address(word, DEFAULT_PORT) {
                    Ok(peer) if value.is_empty() && peer.is_usable() => {
                        // midge never writes more than `PEERS` members.
                        let _ = self.peers.push(peer);
                    }
                    _ if other.is_none() => say(
                        Level::Warn,
                        format_args!("state_dir={} line={number} note=\"ignored\"", self.path),
                    ),
                    // So far, the text does not name this cluster. The agent probably refuses the whole file, so a
                    // warning about one line would not help.
                    _ => {}
                },
            }
        });
        other
    }

    pub(crate) fn parts(&self) -> Parts<'_> {
        (self.path, self.directory.as_fd(), self.machine)
    }

    /// When to call [`run`](Self::run) next. Call it earlier if the poll reports an answer of the helper.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.next_write
    }

    /// Reads the helper's answer. If it is time, updates the list, and starts a helper that writes the file. `alone`
    /// means that this node reaches no other member. Returns whether the list has changed.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        token: Token,
        node: &Node<N>,
        alone: bool,
    ) -> bool {
        self.read_answer();
        if !alone && self.peers.is_empty() && self.helper.is_none() {
            self.next_write = self.next_write.min(now + FIRST_DELAY);
        }
        if now < self.next_write {
            return false;
        }
        self.next_write = now + INTERVAL;
        if self.helper.is_some() {
            self.report(&"the disk does not answer");
            return false;
        }
        let changed = update(&mut self.peers, node);
        let mut space = [0; FILE_BYTES];
        let mut text = TextBuffer::new(&mut space);
        // Writing to a text buffer cannot fail, and the longest file fits.
        let _ = writeln!(text, "# of midge: members last seen alive\ncluster {}", self.cluster);
        for peer in &self.peers {
            let _ = writeln!(text, "{peer}");
        }
        self.wanted = checksum(text.written());
        if self.wanted != self.written {
            let directory = Some(self.directory.as_fd());
            let work = Work { run: write_peers, kind: 0, directory, input: text.written() };
            match Helper::start(self.start_helper, poll, token, &work) {
                Ok(helper) => self.helper = Some(helper),
                Err(error) => self.report(&Reason(error)),
            }
        }
        changed
    }

    fn read_answer(&mut self) {
        let Some(helper) = &self.helper else { return };
        let mut answer = [0];
        match helper.read(&mut answer) {
            Ok(0) => self.helper = None,
            Ok(_) if answer[0] == 0 => self.written = self.wanted,
            Ok(_) => self.report(&Reason(Errno::from_raw(answer[0].into()))),
            Err(_) => return,
        }
        // The helper closes the socket right after its answer. The poll may report both together, so read again.
        self.read_answer();
    }

    fn report(&mut self, reason: &dyn fmt::Display) {
        self.errors += 1;
        let path = self.path;
        say(
            Level::Warn,
            format_args!(
                "state_dir={path} note=\"cannot write the file `peers`, trying again: {reason}\""
            ),
        );
    }
}

/// Opens the directory, or creates it, and locks it. Returns two descriptors of the directory: one to work with, and
/// one that holds the lock.
fn open_locked(path: &str) -> Result<[OwnedFd; 2], Unusable> {
    let mut space = [0; PATH_BYTES];
    let c_path = c_path(path, &mut space).map_err(Unusable::Missing)?;
    match mkdir(c_path, Mode::S_IRWXU) {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(error) => return Err(Unusable::Missing(error)),
    }
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let opened = open(c_path, flags, Mode::empty());
    let opened = opened.and_then(|directory| {
        let lock = openat(&directory, c".", flags, Mode::empty())?;
        Ok([directory, lock])
    });
    let opened = opened.map_err(|error| Unusable::System("open", error))?;
    match retry_while_taken(Errno::EAGAIN, &mut || files::lock(&opened[1])) {
        Ok(()) => Ok(opened),
        Err(Errno::EAGAIN) => Err(Unusable::InUse),
        Err(error) => Err(Unusable::System("lock", error)),
    }
}

/// A checksum of the machine's id, or 0 if there is none. The id itself has to stay secret (machine-id(5)).
fn machine() -> u32 {
    let mut space = [0; 64];
    match read_file("/etc/machine-id", &mut space) {
        // The id has 32 digits. Early in the boot, the file may say `uninitialized`.
        Ok(text) if text.len() >= 32 => (checksum(text) as u32).max(1),
        _ => 0,
    }
}

/// Writes the file `peers`. Runs in a helper, and sends the agent an error number, or 0 for success.
fn write_peers(socket: &Socket, work: &Work<'_>) {
    let Some(directory) = work.directory else { return };
    let written = replace(directory, [NEW_NAME, NAME], work.input);
    let _ = socket.send(&[written.err().map_or(0, error_byte)]);
}

/// Removes members that have left, and adds live ones. A failed member stays until a live one needs its place. Returns
/// whether the list has changed.
fn update<const N: usize>(peers: &mut Vec<Address, PEERS>, node: &Node<N>) -> bool {
    let is_live = |state| matches!(state, State::Alive | State::Suspect);
    let mut changed = false;
    let mut at = 0;
    while let Some(peer) = peers.get(at) {
        if node.member(*peer).is_some_and(|member| member.state == State::Left) {
            peers.swap_remove(at);
            changed = true;
        } else {
            at += 1;
        }
    }
    for (_, member) in node.members(0) {
        let address = member.address;
        if member.own || !is_live(member.state) || peers.contains(&address) {
            continue;
        }
        if peers.push(address).is_err() {
            let is_gone = |peer: &&mut Address| {
                !node.member(**peer).is_some_and(|member| is_live(member.state))
            };
            let Some(gone) = peers.iter_mut().find(is_gone) else { break };
            *gone = address;
        }
        changed = true;
    }
    changed
}

#[cfg(test)]
mod tests {
    use midge::Config;

    use super::*;

    fn address(host: u8) -> Address {
        Address::v4([10, 0, 0, host], 6434)
    }

    fn state() -> StateDir {
        let directory = open(c"/", OFlag::O_RDONLY, Mode::empty()).unwrap();
        let lock = directory.try_clone().unwrap();
        StateDir::new("/state", [directory, lock], "default", helper::fork)
    }

    #[test]
    fn wrong_lines_are_ignored() {
        let mut state = state();
        let text = b"# x\ncluster default\nmachine 7\n10.0.0.2:6434\n\xff\nnonsense\n10.0.0\n\
            10.0.0.3 x\n0.0.0.0:1\n[fd00::1]:7000\n\0\0\0";
        assert_eq!(state.read(text), None);
        let peers: std::vec::Vec<_> = state.peers.iter().map(Address::to_string).collect();
        assert_eq!(peers, ["10.0.0.2:6434", "[fd00::1]:7000"]);
    }

    #[test]
    fn directory_of_another_cluster_or_program_is_refused() {
        for (text, other) in [
            (&b"cluster other\n"[..], OtherOwner::Cluster),
            (b"machine 8\ncluster other\n", OtherOwner::Cluster),
            (b"cluster\n", OtherOwner::Cluster),
            (b"machine 8\n", OtherOwner::Program),
            (b"alice\nbob secret\n", OtherOwner::Program),
            (b"machine 7\n10.0.0.2:6434\n", OtherOwner::Program),
        ] {
            assert_eq!(state().read(text), Some(other));
        }
        assert_eq!(state().read(b""), None);
    }

    #[test]
    fn longest_file_fits() {
        let mut space = [0; FILE_BYTES];
        let mut text = TextBuffer::new(&mut space);
        let longest = Address::v6([0x2a; 16], 65_535);
        let _ = writeln!(text, "# of midge: members last seen alive\ncluster {}", "c".repeat(32));
        for _ in 0..PEERS {
            let _ = writeln!(text, "{longest}");
        }
        assert!(!text.is_overfull());
    }

    #[test]
    fn members_stay_while_no_live_one_replaces_them() {
        let mut node = Box::new(Node::<4>::EMPTY);
        node.init(&Config::new("a", address(1)), [1; 32], 1, Instant::ZERO).unwrap();
        let mut peers: Vec<_, PEERS> = [address(2), address(3)].into_iter().collect();
        assert!(!update(&mut peers, &node), "no live member replaces them");
        assert_eq!(peers[..], [address(2), address(3)]);
    }
}
