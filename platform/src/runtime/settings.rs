//! The settings of an agent: its checked options, and their defaults.

use heapless::{String, Vec};
use log::LevelFilter;
use midge::council::Constants;
use midge::limits::{NAME_BYTES, TAGS_BYTES, VOTERS};
use midge::{Address, Duration};

use crate::clock::SEGMENT_PATHS;
use crate::discovery::address::Target;
use crate::discovery::dns::Servers;
use crate::discovery::networks::Networks;
use crate::programs::child::CommandLine;
use crate::services::keys::KeySettings;
use crate::services::tags::changed_tags;
use crate::sys::bind::Access;
use crate::sys::os::Strings;
use crate::sys::socket::SocketPaths;

pub(crate) struct Settings {
    pub(crate) member: MemberSettings,
    pub(crate) network: NetworkSettings,
    pub(crate) council: CouncilSettings,
    pub(crate) clock: ClockSettings,
    pub(crate) api: ApiSettings,
    pub(crate) keys: KeySettings,
    pub(crate) state_dir: Option<&'static str>,
    pub(crate) join_file: Option<&'static str>,
    /// `None`: the node leaves on SIGTERM only if it has no state directory.
    pub(crate) leaves_on_sigterm: Option<bool>,
    /// The program of each [`Job`](crate::runtime::Job).
    pub(crate) commands: [Option<CommandLine>; 5],
    /// After this time, the program of `--publish-cmd` gets an unchanged list of members again; zero = never.
    pub(crate) publish_interval: Duration,
    pub(crate) log: LevelFilter,
    pub(crate) environment: Strings,
}

/// What the members know of this node.
pub(crate) struct MemberSettings {
    pub(crate) cluster: &'static str,
    pub(crate) name: String<NAME_BYTES>,
    pub(crate) tags: String<TAGS_BYTES>,
    /// The protocol period of SWIM: the node probes one member per period.
    pub(crate) period_ms: u32,
}

pub(crate) struct NetworkSettings {
    pub(crate) bind: Option<Address>,
    pub(crate) advertise: Option<Address>,
    /// The networks that datagrams are accepted from; an empty list means all networks.
    pub(crate) allowed: Networks,
    pub(crate) dns: Servers,
}

pub(crate) struct CouncilSettings {
    pub(crate) bootstrap: Bootstrap,
    pub(crate) founders: Founders,
    /// The constants of a council that this node founds.
    pub(crate) constants: Constants,
    /// How long a member has to be alive before a healthy voter gives way to it.
    pub(crate) eligible_after_ms: u32,
    /// The node keeps its vote when it moves to another address or machine. The user has to make sure that no other
    /// node runs with a copy of the state directory.
    pub(crate) keeps_vote: bool,
}

pub(crate) struct ClockSettings {
    /// The paths at which the agent looks for a segment of ClockBound; empty with `--clockbound off`.
    pub(crate) segments: &'static [&'static str],
    pub(crate) max_drift_ppm: u32,
    /// The node votes and leads only with a bounded clock.
    pub(crate) required: bool,
}

pub(crate) struct ApiSettings {
    /// `None`: there is no Unix socket.
    pub(crate) paths: Option<SocketPaths>,
    pub(crate) access: Access,
    /// The TCP address of the status page and the read-only API.
    pub(crate) http: Option<Address>,
    pub(crate) metrics: Option<Address>,
}

/// Who founds a council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bootstrap {
    /// Another node, if any.
    No,
    /// This node.
    Alone,
    /// The listed nodes together.
    Members,
    /// The node that takes the entry in the claim store.
    FoundingClaim,
}

/// The founders that `--bootstrap-members` lists.
pub(crate) type Founders = Vec<Target<'static>, VOTERS>;

impl Settings {
    /// The defaults. The caller sets the name.
    pub(crate) fn new(
        cluster: &'static str,
        api: Option<SocketPaths>,
        environment: Strings,
    ) -> Self {
        Self {
            member: MemberSettings {
                cluster,
                name: String::new(),
                tags: String::new(),
                period_ms: 1_000,
            },
            network: NetworkSettings {
                bind: None,
                advertise: None,
                allowed: Networks::new(),
                dns: Vec::new(),
            },
            council: CouncilSettings {
                bootstrap: Bootstrap::No,
                founders: Founders::new(),
                constants: Constants::DEFAULT,
                eligible_after_ms: 30_000,
                keeps_vote: false,
            },
            clock: ClockSettings { segments: SEGMENT_PATHS, max_drift_ppm: 500, required: false },
            api: ApiSettings {
                paths: api,
                // Only the owner and the group may connect, because every client can stop the agent.
                access: Access { mode: 0o660, group: None },
                http: None,
                metrics: None,
            },
            keys: KeySettings::DEFAULT,
            state_dir: None,
            join_file: None,
            leaves_on_sigterm: None,
            commands: [None; _],
            publish_interval: Duration::from_secs(600),
            log: LevelFilter::Info,
            environment,
        }
    }

    /// A node without a state directory would forget its vote, so it gets the tag `voter=never`.
    ///
    /// # Errors
    /// There is no room for that tag.
    pub(crate) fn decline_vote_without_disk(&mut self) -> Result<(), &'static str> {
        if self.state_dir.is_none() {
            self.member.tags = changed_tags(&self.member.tags, "voter=never", false).ok_or(
                "--tag: shorten the tags: without --state-dir, voter=never needs 12 of their 512 bytes",
            )?;
        }
        Ok(())
    }
}
