//! The state directory (`--state-dir`) and its file `peers`. The file lists members of the cluster, and the agent uses
//! them as seeds at its next start. The node's vote is in another file, `council`.
//!
//! A state directory belongs to one cluster, and to one agent at a time. `docs/architecture.md` says why.

use core::fmt::{self, Write as _};
use std::ffi::CStr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use heapless::{String, Vec};
use log::Level;
use midge::{Address, Duration, Instant, Node, State};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open, openat};
use nix::sys::stat::Mode;
use nix::unistd::mkdir;

use crate::discovery::address::{DEFAULT_PORT, parse_address};
use crate::state::council_file::Refusal;
use crate::sys::files::{self, checksum, read_all, read_file, replace};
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
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unusable {
    OtherCluster,
    /// The file `peers` is damaged, or from another program.
    OtherProgram,
    InUse,
    /// The directory does not exist, and cannot be made.
    Missing(Errno),
    /// The system refuses this step, such as "open it".
    System(&'static str, Errno),
    /// The file `council` cannot be used.
    CouncilFile(Refusal),
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::OtherCluster => f.write_str(
                "it belongs to another cluster; check --cluster, and give each cluster a directory of its own",
            ),
            Self::OtherProgram => f.write_str(
                "its file `peers` is not from midge, or is damaged. If midge wrote the file, you can remove it: the \
                 node keeps its vote",
            ),
            Self::InUse => f.write_str("another agent uses it; give each agent its own directory"),
            Self::Missing(error) => write!(
                f,
                "cannot make it: {}; if its disk is not mounted, mount it: the node's vote may be there. Otherwise \
                 create the directory for the agent's user",
                Reason(error)
            ),
            Self::System(what, error) => {
                let repair = match error {
                    Errno::EACCES => "give the agent's user the directory with all its files (chown -R)",
                    _ => "repair it",
                };
                write!(f, "cannot {what}: {}; {repair}. In another directory, the node loses its vote", Reason(error))
            }
            Self::CouncilFile(refusal) => refusal.fmt(f),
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
    /// Opens the directory, or creates it, and reads the file `peers`.
    #[inline(never)]
    pub(crate) fn open(
        path: &'static str,
        cluster: &'static str,
        start_helper: helper::Start,
    ) -> Result<Self, Unusable> {
        let [directory, lock] = open_locked(path)?;
        let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
        let mut space = [0; FILE_BYTES];
        let text = match openat(&directory, NAME, flags, Mode::empty()) {
            Ok(file) => read_all(file, &mut space),
            Err(Errno::ENOENT) => Ok(&[][..]),
            Err(error) => Err(error),
        };
        let text = text.map_err(|error| Unusable::System("read the file `peers` in it", error))?;
        Ok(Self {
            path,
            directory,
            _lock: lock,
            cluster,
            machine: machine(),
            peers: parse_peers(text, cluster)?,
            start_helper,
            helper: None,
            written: checksum(text),
            wanted: 0,
            next_write: Instant::ZERO,
            errors: 0,
        })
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
    ///
    /// This function is not inlined, so that the text is on the stack only while it runs.
    #[inline(never)]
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
        let text = write_text(&self.peers, self.cluster);
        self.wanted = checksum(text.as_bytes());
        if self.wanted != self.written {
            let directory = Some(self.directory.as_fd());
            let work = Work { run: write_peers, kind: 0, directory, input: text.as_bytes() };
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

/// The members in the text of the file `peers`. Other lines do no harm, and are ignored. A new directory has no file, so
/// an empty text is valid.
fn parse_peers(text: &[u8], cluster: &str) -> Result<Vec<Address, PEERS>, Unusable> {
    let (mut peers, mut is_own) = (Vec::new(), text.is_empty().then_some(true));
    each_line(text, &mut |_, mut line| {
        if let Ok(peer) = parse_address(line, DEFAULT_PORT)
            && peer.is_usable()
        {
            // midge never writes more than `PEERS` members.
            let _ = peers.push(peer);
        } else if next_word(&mut line) == "cluster" {
            is_own = Some(next_word(&mut line) == cluster);
        }
    });
    if is_own.ok_or(Unusable::OtherProgram)? { Ok(peers) } else { Err(Unusable::OtherCluster) }
}

fn write_text(peers: &[Address], cluster: &str) -> String<FILE_BYTES> {
    let mut text = String::new();
    // The longest file fits.
    let _ = writeln!(text, "# of midge: members last seen alive\ncluster {cluster}");
    for peer in peers {
        let _ = writeln!(text, "{peer}");
    }
    text
}

/// Opens the directory, or creates it, and locks it. Returns two descriptors of the directory: one to work with, and
/// one that holds the lock.
fn open_locked(path: &str) -> Result<[OwnedFd; 2], Unusable> {
    match mkdir(path, Mode::S_IRWXU) {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(error) => return Err(Unusable::Missing(error)),
    }
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let opened = open(path, flags, Mode::empty());
    let opened = opened.and_then(|directory| {
        let lock = openat(&directory, c".", flags, Mode::empty())?;
        Ok([directory, lock])
    });
    let opened = opened.map_err(|error| Unusable::System("open it", error))?;
    match retry_while_taken(Errno::EAGAIN, &mut || files::lock(&opened[1])) {
        Ok(()) => Ok(opened),
        Err(Errno::EAGAIN) => Err(Unusable::InUse),
        Err(error) => Err(Unusable::System("lock it", error)),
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
    let count = peers.len();
    peers.retain(|peer| node.member(*peer).is_none_or(|member| member.state != State::Left));
    let mut changed = peers.len() != count;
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

    #[test]
    fn wrong_lines_are_ignored() {
        let text = b"# x\ncluster default\nmachine 7\n10.0.0.2:6434\n\xff\nnonsense\n10.0.0\n\
            10.0.0.3 x\n0.0.0.0:1\n10.0.0.4\n\0\0\0";
        assert_eq!(parse_peers(text, "default").unwrap(), [address(2), address(4)]);
    }

    #[test]
    fn directory_of_another_cluster_or_program_is_refused() {
        for (text, refusal) in [
            (&b"machine 8\ncluster other\n"[..], Some(Unusable::OtherCluster)),
            (b"cluster\n", Some(Unusable::OtherCluster)),
            (b"alice\nbob secret\n", Some(Unusable::OtherProgram)),
            (b"machine 7\n10.0.0.2:6434\n", Some(Unusable::OtherProgram)),
            (b"", None),
        ] {
            assert_eq!(parse_peers(text, "default").err(), refusal);
        }
    }

    #[test]
    fn longest_file_is_read_again() {
        let (peers, cluster) = ([Address::v6([0x2a; 16], 65_535); PEERS], "c".repeat(32));
        let text = write_text(&peers, &cluster);
        assert!(text.len() < FILE_BYTES);
        assert_eq!(parse_peers(text.as_bytes(), &cluster).unwrap(), peers);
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
