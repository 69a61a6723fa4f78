//! One event and its member, as text and as JSON.

use core::fmt;

use heapless::String;
use log::Level;
use midge::limits::{NAME_BYTES, SHORT_TAGS_BYTES};
use midge::wire::{LongDetails, Refusal};
use midge::words::line;
use midge::{Address, Incarnation, Member, Node, State};
use midge::{Change, Event};
use serde::{Serialize, Serializer};

use crate::clock::{Trouble, TrueTime};
use crate::services::locks::{LockChange, LockReport};
use crate::state::council_file::Trouble as DiskTrouble;
use crate::sys::buffer::TextBuffer;
use crate::sys::json::{Id, Tags, Text};
use crate::sys::text::Quoted;

/// Defines [`Kind`], and `LINES` with a line for each kind. One text takes less memory than a table of texts.
macro_rules! kinds {
    ($($(#[$what_happened:meta])* $kind:ident = $line:literal,)*) => {
        /// What happened. Some kinds have the same name in the API. In the log, different notes follow this name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub(crate) enum Kind {
            $($(#[$what_happened])* $kind,)*
        }

        const LINES: &str = concat!($($line, "\n",)*);

        #[cfg(test)]
        impl Kind {
            pub(super) const ALL: &[Self] = &[$(Self::$kind,)*];
        }
    };
}

// Each line begins with the event's name in the API. After a space, a note for the operator may follow. `!` before the
// name means log level `warn` instead of `info`. Add new names to `docs/api.md`, too: a test compares them.
kinds! {
    /// This node has joined: it knows another live member.
    Joined = "joined",
    /// This node knows no other live member, and has no address to join through.
    First = "joined the first node, ready",
    /// None of the known members answers.
    Isolated = "!isolated no member has answered for 10 periods",
    /// No seed answers.
    NoAnswer = "!no_answer no seed has answered for 10 s: it does not run, a filter drops the datagrams, it has \
                another cluster name or key, or it cannot reach this node at own_addr",
    /// There is no address to join through yet.
    NoSeed = "!no_answer no address to join through for 10 s: names do not resolve, or --join-file or \
              --join-cmd gives none",
    /// This node has left.
    Left = "left",
    /// A member that was unknown, or had failed or left, is now alive or suspect.
    MemberJoined = "member_joined",
    /// A member did not answer.
    MemberSuspected = "member_suspected",
    /// A member refuted the suspicion.
    MemberRecovered = "member_recovered",
    /// A member did not refute the suspicion in time.
    MemberFailed = "!member_failed",
    /// A member has left, or an operator has marked it as left.
    MemberLeft = "member_left",
    /// The name or the tags of a member changed, or it has restarted.
    MemberUpdated = "member_updated",
    /// The row of a member is deleted.
    MemberForgotten = "member_forgotten",
    /// Another live node uses the address of this one.
    OwnAddressConflict = "!address_conflict another live node uses the address of this one; give one of them, \
                          if possible one that does not vote, another --advertise or --bind",
    /// Two other live nodes use the same address.
    AddressConflict = "!address_conflict two live nodes use it; the older one stays",
    /// Two live members have the same name.
    NameConflict = "!name_conflict",
    /// Datagrams of another cluster arrive at a node without a key.
    ForeignCluster = "!foreign_cluster datagrams of another cluster, or damaged ones",
    /// Datagrams of another cluster or under another key arrive at a node with a key.
    ForeignKey = "!foreign_cluster datagrams of another cluster or under another key, or damaged ones; if that node \
                  belongs here, compare its --cluster and its --key-file",
    /// This node requires sealing, and another one of the cluster does not seal.
    NotSealed = "!not_sealed that node sends without a key, and this one ignores it; give it --key-file, or start this \
                 one with --seal accept until all nodes have the key",
    /// The cluster is sealed, and this node has no key.
    NoKey = "!no_key that node sends sealed datagrams, and this one has no key; give it the --key-file of the cluster",
    /// A member runs with another protocol period than this node.
    ParameterMismatch = "!parameter_mismatch",
    /// This node cannot send to a member, because one of them uses IPv4 and the other one IPv6.
    OtherFamily = "!other_family all nodes need IPv4, or all need IPv6; see --bind",
    /// A member has tags for which the member table has no room.
    TagsCut = "!tags_cut no room for all tags of all members: this node knows only the first ones of some",
    /// This node refused a new member, because its member table has no free row.
    TableFull = "!table_full refused, no row is free",
    /// The cluster has become larger than the member table, or small enough again.
    Partial = "!partial",
    /// A seed refuses this node: the member table of the seed is full.
    RefusedFull = "!refused the table of that member has no free row",
    /// A seed refuses this node: they have no protocol version in common.
    RefusedProtocol = "!refused no protocol version in common; upgrade the older node",
    /// A seed refuses this node: another live node uses the same address.
    RefusedConflict = "!refused another live node uses this address",
    /// The state of the clock has changed, and true time is known.
    Clock = "clock",
    /// The state of the clock has changed, and true time is not known.
    NoClock = "!clock time is unbounded; midge clock says what to do",
    /// There is a leader.
    Leader = "leader",
    /// This node knows no leader any more.
    LostLeader = "!lost_leader midge status says why",
    /// The set of voters changed.
    Voters = "voters midge voters lists them",
    /// A member follows the leader of another council.
    OtherCouncil = "!other_council that member follows the leader of another council; the two become one",
    /// A member founds a council with another list of founders.
    OtherFounders = "!other_founders that member has another list of --bootstrap-members; give every node \
                     the same list",
    /// Two live members have the same node id.
    IdConflict = "!id_conflict two live members have the same node id; the younger one takes a new id, and has no vote",
    /// The disk lacks the newest record of the council, so this node has no vote.
    NoVote = "!no_vote this node cannot vote until its disk has stored the record; it is still a member",
    /// The disk now has the newest record of the council, so this node can vote again.
    Votes = "votes",
    /// A client of this agent got a lock.
    LockAcquired = "lock_acquired",
    /// A client gave its lock back, or its connection ended.
    LockReleased = "lock_released",
    /// This node lost the lock of a client.
    LockLost = "!lock_lost no leader answered in time, this machine was paused, or this node has left",
    /// A client did not renew its lock in time.
    LockExpired = "!lock_lost its client did not renew it in time",
    /// An event that this version of the agent does not know.
    Other = "other",
    /// Events are missing here, because they are no longer kept.
    Lost = "!lost",
}

impl Kind {
    pub(crate) fn is_about_leader(self) -> bool {
        matches!(self, Self::Leader | Self::LostLeader)
    }

    fn name_and_note(self) -> (&'static str, &'static str) {
        let line = line(LINES, self as usize);
        let line = line.trim_prefix('!');
        line.split_once(' ').unwrap_or((line, ""))
    }

    /// The name in the API.
    pub(crate) fn name(self) -> &'static str {
        self.name_and_note().0
    }

    pub(crate) fn level(self) -> Level {
        if line(LINES, self as usize).starts_with('!') { Level::Warn } else { Level::Info }
    }
}

/// The value of a detail, such as 3 in `members=3`. `Unknown` has to be the first variant: only then are all its bytes
/// zero, as [`EventRecord::EMPTY`] needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Value {
    /// The value is not known.
    Unknown,
    /// A number.
    Number(u64),
    /// `true` or `false`.
    Flag(bool),
    /// A constant text.
    Word(&'static str),
    /// An address.
    Address(Address),
    /// An error of the clock: the path of a file, and what is wrong with this file.
    Trouble(Trouble<'static>),
    /// An error of the disk.
    Disk(DiskTrouble),
    /// The name of a lock. Its text is in [`Snapshot::tags`].
    Lock,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("unknown"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Flag(flag) => write!(f, "{flag}"),
            Self::Word(word) => f.write_str(word),
            Self::Address(address) => write!(f, "{address}"),
            Self::Trouble(trouble) => write!(f, "\"{trouble}\""),
            Self::Disk(trouble) => write!(f, "\"{trouble}\""),
            Self::Lock => f.write_str("lock"),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Detail {
    /// `None` if there is no detail. [`EventRecord::EMPTY`] needs a value for "no detail" whose bytes are all zero.
    /// [`Detail::NONE`] is one, but the `None` of an `Option<Detail>` is not.
    key: Option<&'static str>,
    value: Value,
}

impl Detail {
    const NONE: Self = Self { key: None, value: Value::Unknown };
}

/// A member at the time of an event.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    /// Its address; [`Address::NONE`] if the event is about no member.
    pub(crate) address: Address,
    /// Its state.
    pub(crate) state: State,
    /// Its incarnation.
    pub(crate) incarnation: Incarnation,
    /// Its id; 0 if none is known.
    pub(crate) id: u64,
    /// Its name; empty if not known.
    pub(crate) name: String<NAME_BYTES>,
    /// Its first tags, `key=value` separated by commas, up to 128 bytes; empty if not known.
    /// [`Events::tags`](super::Events::tags) returns all tags.
    pub(crate) tags: String<SHORT_TAGS_BYTES>,
}

/// An event with its time.
#[derive(Clone, Debug)]
pub(crate) struct EventRecord {
    /// The number of the event. The first one after the start of the agent has the number 1.
    pub(crate) seq: u64,
    /// The time, Unix milliseconds.
    pub(crate) time_ms: u64,
    /// What happened.
    pub(crate) kind: Kind,
    /// The member that the event is about.
    pub(crate) member: Snapshot,
    /// Whether the member has more tags than fit into `member`. [`Events`](super::Events) has the others.
    pub(super) has_more_tags: bool,
    details: [Detail; 2],
}

impl EventRecord {
    /// No event. All bytes are zero, so that a static table of such records takes no space in the program's file.
    pub(super) const EMPTY: Self = Self {
        seq: 0,
        time_ms: 0,
        kind: Kind::Joined,
        member: Snapshot {
            address: Address::NONE,
            state: State::Alive,
            incarnation: Incarnation::ZERO,
            id: 0,
            name: String::new(),
            tags: String::new(),
        },
        has_more_tags: false,
        details: [Detail::NONE; 2],
    };

    /// Removes the member and the details.
    pub(super) fn clear(&mut self) {
        self.details = [Detail::NONE; 2];
        self.member.address = Address::NONE;
        self.has_more_tags = false;
    }

    /// Turns the record into an event about the clock.
    pub(super) fn set_clock(&mut self, time: &TrueTime<'static>) {
        self.kind = if time.window().is_some() { Kind::Clock } else { Kind::NoClock };
        self.detail("status", Value::Word(time.status()));
        match (time.trouble(), time.source()) {
            (None, Some(path)) => self.detail("source", Value::Word(path)),
            (Some(trouble), _) => self.detail("trouble", Value::Trouble(trouble)),
            (None, None) => {}
        }
    }

    /// Turns the record into an event that says whether this node can vote. While its disk has trouble, it cannot.
    pub(super) fn set_disk(&mut self, trouble: Option<DiskTrouble>) {
        self.kind = if trouble.is_some() { Kind::NoVote } else { Kind::Votes };
        if let Some(trouble) = trouble {
            self.detail("reason", Value::Disk(trouble));
        }
    }

    /// Turns the record into an event about a lock.
    pub(super) fn set_lock(&mut self, report: &LockReport) {
        self.kind = match report.change {
            LockChange::Acquired => Kind::LockAcquired,
            LockChange::Released => Kind::LockReleased,
            LockChange::Lost => Kind::LockLost,
            LockChange::Expired => Kind::LockExpired,
        };
        // The event is about no member, so `tags` is free for the name of the lock. The longest name fits.
        self.member.tags.clear();
        let _ = self.member.tags.push_str(&report.name);
        self.detail("name", Value::Lock);
        self.detail("token", Value::Number(report.token));
    }

    /// Turns the record into this event of the node. The details that the event lacks come from the present state of
    /// the node.
    pub(super) fn set<const N: usize>(&mut self, node: &Node<N>, event: &Event) {
        let status = node.status();
        self.kind = match *event {
            Event::Joined => {
                let members = status.alive + status.suspect;
                self.number("members", members);
                if members > 1 { Kind::Joined } else { Kind::First }
            }
            Event::Isolated => Kind::Isolated,
            Event::NoAnswer => {
                self.number("seeds", status.seeds.len() as u32);
                self.address("own_addr", status.own.address);
                if status.seeds.is_empty() { Kind::NoSeed } else { Kind::NoAnswer }
            }
            Event::Left => Kind::Left,
            Event::Member { change, address, state, incarnation } => {
                // The member's row may already be deleted, or have a later incarnation. So the state and the
                // incarnation come from the event.
                self.set_member(node, address, Some(incarnation));
                self.member.state = state;
                self.member.incarnation = incarnation;
                kind_of(change)
            }
            Event::AddressConflict { address } => {
                self.address("addr", address);
                let is_own = address == status.own.address;
                if is_own { Kind::OwnAddressConflict } else { Kind::AddressConflict }
            }
            Event::NameConflict { first, second } => {
                self.set_member(node, first, None);
                self.address("other", second);
                Kind::NameConflict
            }
            Event::ForeignCluster { from } => {
                self.address("from", from);
                if node.keyring().is_some() { Kind::ForeignKey } else { Kind::ForeignCluster }
            }
            Event::NotSealed { from } => {
                self.address("from", from);
                Kind::NotSealed
            }
            Event::NoKey { from } => {
                self.address("from", from);
                Kind::NoKey
            }
            Event::ParameterMismatch { address, period_ms } => {
                self.set_member(node, address, None);
                self.number("period_ms", period_ms);
                self.number("own_period_ms", status.period_ms);
                Kind::ParameterMismatch
            }
            Event::OtherFamily { address } => {
                self.address("addr", address);
                Kind::OtherFamily
            }
            Event::TagsCut { address } => {
                self.set_member(node, address, None);
                Kind::TagsCut
            }
            Event::TableFull { address } => {
                self.address("addr", address);
                self.number("capacity", status.capacity);
                Kind::TableFull
            }
            Event::Partial(partial) => {
                self.detail("partial", Value::Flag(partial));
                Kind::Partial
            }
            Event::Refused { by, reason } => {
                let (kind, word) = refusal(reason);
                self.address("by", by);
                self.detail("reason", Value::Word(word));
                kind
            }
            Event::Leader { address: Some(address), term } => {
                self.set_member(node, address, None);
                self.detail("token", Value::Number(term.token()));
                self.detail("self", Value::Flag(address == status.own.address));
                Kind::Leader
            }
            Event::Leader { address: None, term } => {
                self.detail("token", Value::Number(term.token()));
                let was_own = node.former_leader() == Some(status.own.address);
                self.detail("self", Value::Flag(was_own));
                Kind::LostLeader
            }
            Event::Voters => {
                self.number("voters", node.record().state.configuration.voters().count() as u32);
                Kind::Voters
            }
            Event::OtherCouncil { from } => {
                self.address("from", from);
                Kind::OtherCouncil
            }
            Event::OtherFounders { from } => {
                self.address("from", from);
                Kind::OtherFounders
            }
            Event::IdConflict { first, second } => {
                self.set_member(node, first, None);
                self.address("other", second);
                Kind::IdConflict
            }
            // A later version of the core may have further events.
            _ => Kind::Other,
        };
    }

    /// Stores the address of a member, and copies the rest from its row in the member table. If `incarnation` is given,
    /// a row with another incarnation is not copied.
    #[inline(never)]
    fn set_member<const N: usize>(
        &mut self,
        node: &Node<N>,
        address: Address,
        incarnation: Option<Incarnation>,
    ) {
        let member = &mut self.member;
        member.address = address;
        member.name.clear();
        member.tags.clear();
        member.id = 0;
        let Some(row) = node.member(address) else { return };
        if incarnation.is_none_or(|incarnation| incarnation == row.incarnation) {
            member.state = row.state;
            member.incarnation = row.incarnation;
            member.id = row.id;
            // Both fit.
            let _ = member.name.push_str(row.name);
            let _ = member.tags.push_str(LongDetails::split(row.name, row.tags).0);
        }
    }

    #[inline(never)]
    fn number(&mut self, key: &'static str, number: u32) {
        self.detail(key, Value::Number(number.into()));
    }

    #[inline(never)]
    fn address(&mut self, key: &'static str, address: Address) {
        self.detail(key, Value::Address(address));
    }

    /// Adds a detail. An event has at most two.
    #[inline(never)]
    pub(super) fn detail(&mut self, key: &'static str, value: Value) {
        let [first, second] = &mut self.details;
        let free = if first.key.is_none() { first } else { second };
        *free = Detail { key: Some(key), value };
    }

    /// Whether the event is about a member.
    pub(crate) fn has_member(&self) -> bool {
        self.member.address != Address::NONE
    }

    /// `tags` are all tags of the member.
    pub(super) fn write_json(&self, id: &dyn fmt::Display, tags: &str, page: &mut TextBuffer<'_>) {
        let Snapshot { address, state, incarnation, ref name, .. } = self.member;
        let member = Member {
            address,
            state,
            incarnation,
            id: self.member.id,
            name,
            tags,
            rtt_us: 0,
            own: false,
        };
        page.json(&EventFields {
            id: Text::Of(id),
            event: self.kind.name(),
            time_ms: self.time_ms,
            member: self.has_member().then(|| MemberFields::of(&member)),
            detail: self.details[0].key.map(|_| Details(self)),
        });
    }
}

/// An event in JSON.
#[derive(Serialize)]
struct EventFields<'a> {
    id: Text<'a>,
    event: &'a str,
    time_ms: u64,
    member: Option<MemberFields<'a>>,
    detail: Option<Details<'a>>,
}

/// What JSON says about a member, in events and in the list of members.
#[derive(Serialize)]
pub(crate) struct MemberFields<'a> {
    name: Text<'a>,
    pub(crate) addr: Text<'a>,
    id: Id,
    pub(crate) state: Text<'a>,
    epoch: u64,
    refutation: u64,
    tags: Tags<'a>,
}

impl<'a> MemberFields<'a> {
    pub(crate) fn of(member: &'a Member<'_>) -> Self {
        Self {
            name: Text::Of(&member.name),
            addr: Text::Of(&member.address),
            id: Id(member.id),
            state: Text::Of(&member.state),
            epoch: member.incarnation.epoch,
            refutation: member.incarnation.refutation.into(),
            tags: Tags(member.tags),
        }
    }
}

struct Details<'a>(&'a EventRecord);

impl Serialize for Details<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(untagged)]
        enum Json<'a> {
            Number(u64),
            Flag(bool),
            Text(Text<'a>),
        }
        serializer.collect_map(self.0.details.iter().filter_map(|Detail { key, value }| {
            let value = match value {
                Value::Number(number) => Json::Number(*number),
                Value::Flag(flag) => Json::Flag(*flag),
                Value::Unknown => Json::Text(Text::Null),
                Value::Word(_) | Value::Address(_) => Json::Text(Text::Of(value)),
                Value::Trouble(trouble) => Json::Text(Text::Of(trouble)),
                Value::Disk(trouble) => Json::Text(Text::Of(trouble)),
                Value::Lock => Json::Text(Text::Of(&self.0.member.tags)),
            };
            Some(((*key)?, value))
        }))
    }
}

impl fmt::Display for EventRecord {
    /// Writes the line for the log: `event=NAME key=value ...`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (event, note) = self.kind.name_and_note();
        write!(f, "event={event}")?;
        let Snapshot { address, incarnation, name, .. } = &self.member;
        if self.has_member() {
            let name = Quoted(name);
            write!(f, " addr={address} incarnation={incarnation} name={name}")?;
        }
        for Detail { key, value } in &self.details {
            let Some(key) = key else { break };
            match value {
                Value::Lock => write!(f, " {key}={}", Quoted(&self.member.tags))?,
                value => write!(f, " {key}={value}")?,
            }
        }
        if note.is_empty() { Ok(()) } else { write!(f, " note=\"{note}\"") }
    }
}

fn kind_of(change: Change) -> Kind {
    match change {
        Change::Joined => Kind::MemberJoined,
        Change::Suspected => Kind::MemberSuspected,
        Change::Recovered => Kind::MemberRecovered,
        Change::Failed => Kind::MemberFailed,
        Change::Left => Kind::MemberLeft,
        Change::Updated => Kind::MemberUpdated,
        Change::Forgotten => Kind::MemberForgotten,
    }
}

fn refusal(reason: Refusal) -> (Kind, &'static str) {
    match reason {
        Refusal::Full => (Kind::RefusedFull, "full"),
        Refusal::Protocol => (Kind::RefusedProtocol, "protocol"),
        Refusal::Conflict => (Kind::RefusedConflict, "conflict"),
    }
}
