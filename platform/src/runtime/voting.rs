//! Stores the node's record, and decides whether the node may vote with the stored one (rule 11 of `docs/council.md`).

use log::Level;
use midge::council::{NOBODY, Record};
use midge::{Address, Instant, Node, NodeId, Validity};

use crate::runtime::settings::Settings;
use crate::runtime::{DISK, StartError};
use crate::state::council_file::{CouncilFile, NewId, Owner, Trouble};
use crate::state::state_dir::{self, Unusable};
use crate::sys::helper;
use crate::sys::logger::say;
use crate::sys::poll::Poll;

/// The warning that a node exits with a vote that its council needs.
pub(crate) const KEPT_VOTE: &str = "no other node has taken over the vote of this one. If nobody leads now, start this \
                                    node again with its state directory, or run on another node: midge recover --plan";

pub(crate) struct Voting {
    /// `None` without a state directory.
    file: Option<CouncilFile>,
    /// `--keep-vote`
    keeps_vote: bool,
    /// Why this node does not have the id in its file.
    pub(crate) new_id: Option<NewId>,
    /// The id with which this node has had a vote at another address or on another machine; [`NOBODY`] = none.
    pub(crate) former_id: u64,
    /// The trouble with the disk that the last event has reported.
    reported: Option<Trouble>,
}

impl Voting {
    /// Reads the file `council`, if there is a state directory.
    ///
    /// # Errors
    /// The agent must not start with this file.
    pub(crate) fn open(
        settings: &Settings,
        state_dir: Option<state_dir::Parts<'_>>,
        start_helper: helper::Start,
    ) -> Result<Self, StartError> {
        let open = |(path, directory, machine)| {
            let owner = Owner { cluster: settings.member.cluster, address: Address::NONE, machine };
            let mut file = CouncilFile::new(owner, start_helper);
            file.read(directory)
                .map_err(|why| StartError::StateDir(path, Unusable::CouncilFile(why)))?;
            if file.had_damaged_slot {
                let note = "one of the two records in the file `council` is damaged, so this node uses the newest \
                            intact one. If there was no power cut, check the disk";
                say(Level::Warn, format_args!("state_dir={path} note=\"{note}\""));
            }
            Ok::<_, StartError>(file)
        };
        Ok(Self {
            file: state_dir.map(open).transpose()?,
            keeps_vote: settings.council.keeps_vote,
            new_id: None,
            former_id: NOBODY,
            reported: None,
        })
    }

    /// The only address at which the record in the file has a vote.
    pub(crate) fn voting_address(&self) -> Option<Address> {
        self.file.as_ref().filter(|_| !self.keeps_vote)?.voting_address()
    }

    /// The id and the record of the node when it starts at this address. Only the file counts: a node that returns
    /// before it had to store anything has its vote again.
    pub(crate) fn begin(&mut self, address: Address, random: u64) -> (u64, Option<Record>) {
        let id = NodeId::from_random(random).get();
        (self.new_id, self.former_id) = (None, NOBODY);
        let Some((mut record, moved)) = self.file.as_mut().and_then(|it| it.begin(address)) else {
            return (id, None);
        };
        let Some(why) = moved.filter(|_| !self.keeps_vote) else {
            if let Some(moved) = moved {
                say(Level::Info, format_args!("addr={address} note=\"keeps its vote: {moved}\""));
            }
            return (record.node, Some(record));
        };
        self.new_id = Some(why);
        let advice = if record.has_vote() {
            self.former_id = record.node;
            ", so this node has no vote. It keeps its vote with --keep-vote, but then no copy of the directory may run"
        } else {
            // There is no vote to come back to, so the node may replace the record at once.
            (record.node, record.voted_for) = (id, NOBODY);
            ""
        };
        say(Level::Info, format_args!("addr={address} note=\"a new node id: {why}{advice}\""));
        (id, Some(record))
    }

    /// Whether a write has succeeded since the agent's start.
    pub(crate) fn has_written(&self) -> bool {
        self.file.as_ref().is_some_and(CouncilFile::has_written)
    }

    /// The number of failed writes of the record.
    pub(crate) fn state_errors(&self) -> u32 {
        self.file.as_ref().map_or(0, CouncilFile::errors)
    }

    /// Why this node cannot vote now.
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        self.file.as_ref().and_then(CouncilFile::trouble)
    }

    /// The trouble with the disk, if it has changed since the last call. `Some(None)` = the trouble is over.
    pub(crate) fn poll_trouble(&mut self) -> Option<Option<Trouble>> {
        let trouble = self.trouble();
        (core::mem::replace(&mut self.reported, trouble) != trouble).then_some(trouble)
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.file.as_ref().map_or(Instant::FAR_FUTURE, CouncilFile::poll_timeout)
    }

    /// Writes the record to the disk. Call this after each input of the node.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        state_dir: Option<state_dir::Parts<'_>>,
        node: &mut Node<N>,
    ) {
        let (Some(file), Some((path, directory, _))) = (&mut self.file, state_dir) else {
            while let Some((change, _)) = node.poll_persist() {
                node.handle_persisted(now, change);
            }
            return;
        };
        // Other programs may have used up the processes of all voters. A loop that waits for a slow disk would end the
        // lease of a leader, so only an election is worth that.
        file.may_block = node.poll_persist().is_some() && !has_leader(now, node);
        let lacked_reserve = file.lacks_reserve;
        while let Some(written) = file.run(now, poll, DISK, directory, node.poll_persist()) {
            node.handle_persisted(now, written);
        }
        if file.lacks_reserve && !lacked_reserve {
            let note = "cannot write the file `council.new`, which reserves space. If the disk is full, free space now: after a bad sector, this node could not vote";
            say(Level::Warn, format_args!("state_dir={path} note=\"{note}\""));
        }
    }
}

/// Whether this node leads, or another one seems to.
pub(crate) fn has_leader<const N: usize>(now: Instant, node: &Node<N>) -> bool {
    let window = node.clock().map(|(_, window)| window);
    node.leader(now, window).valid != Validity::No
}

/// Logs what a node that exits could not hand over.
pub(crate) fn log_departure<const N: usize>(node: &Node<N>) {
    if node.has_kept_vote() && node.is_leaving() {
        say(Level::Warn, format_args!("vote=kept note=\"{KEPT_VOTE}\""));
    } else if node.has_kept_vote() {
        say(Level::Info, format_args!("vote=kept note=\"the cluster may need this node again\""));
    }
}
