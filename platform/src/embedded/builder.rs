//! The options of an agent that runs inside a program. `midge agent` has the same options, with the same checks.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::agent::Agent;
use super::claim_store::{ClaimCall, ClaimResult, Function};
use super::error::StartError;
use super::loop_side::Serve;
use super::member::tag_text;
use super::thread;
use super::waiting::{Pending, block_on};
use crate::cli::{ON, OPTIONS, Value, check_agent, check_api, check_cluster};
use crate::discovery::seeds::Seeds;
use crate::runtime::{Bootstrap, Settings};
use crate::services::keys::{KeyWords, file};
use crate::sys::os::Strings;

/// The options of an [`Agent`]. Each method sets the option of `midge agent` with the same name, and `midge help agent`
/// explains the options. An agent inside a program differs from `midge agent` in these points:
///
/// - Without [`api`](Self::api), there is no socket for `midge status` and other commands.
/// - Nothing is read from the environment. [`key`](Self::key) takes the place of `MIDGE_KEY`.
/// - No option runs a command. The program gets events instead, and gives its claim store as a
///   [function](Self::claim_store).
/// - The log goes to the logger of the program, through the crate `log`. The agent waits while the logger writes.
#[derive(Clone, Debug, Default)]
#[must_use = "call `start`, or `.await` it"]
pub struct Builder(Given);

/// The options that the program has given, not checked yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Given {
    options: Vec<(&'static str, String)>,
    /// Only the methods that let clients connect set this. So a program that calls none contains no endpoints.
    pub(super) serve: Option<Serve>,
    key: Option<KeyText>,
    pub(super) claim_store: Option<Function>,
}

/// Keys, written as in a key file.
#[derive(Clone)]
struct KeyText(Vec<u8>);

impl fmt::Debug for KeyText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

const KEY_WORDS: KeyWords =
    KeyWords { key: "Builder::key", start: "builder.key_file(\"midge.key\").start()" };

impl Builder {
    pub(super) fn new(name: String) -> Self {
        Self::default().with("name", name)
    }

    fn with(mut self, option: &'static str, value: impl Into<String>) -> Self {
        self.0.options.push((option, value.into()));
        self
    }

    /// Like `with`, for an option that lets clients connect.
    fn with_clients(mut self, option: &'static str, value: impl Into<String>) -> Self {
        self.0.serve = Some(|api, driver, services| api.run(driver, services));
        self.with(option, value)
    }

    fn with_all<T: ToString>(
        self,
        option: &'static str,
        values: impl IntoIterator<Item = T>,
    ) -> Self {
        values.into_iter().fold(self, |builder, value| builder.with(option, value.to_string()))
    }

    /// The name of the cluster; nodes join only their own cluster. The default is `default`.
    pub fn cluster(self, name: impl Into<String>) -> Self {
        self.with("cluster", name)
    }

    /// Members to join through, by address or name, with a port if it is not 6434. All nodes can have the same list.
    pub fn join<T: ToString>(self, hosts: impl IntoIterator<Item = T>) -> Self {
        self.with_all("join", hosts)
    }

    /// A file with members to join through, one a line. It is read again when it changes.
    pub fn join_file(self, path: impl Into<String>) -> Self {
        self.with("join-file", path)
    }

    /// The UDP address to listen on. The default is port 6434 at all addresses. With port 0, the system chooses a port
    /// at each start. A node that restarts at another port loses its vote, except with [`keep_vote`](Self::keep_vote).
    pub fn bind(self, address: impl Into<String>) -> Self {
        self.with("bind", address)
    }

    /// The address that other nodes send to, if it differs from that of [`bind`](Self::bind).
    pub fn advertise(self, address: impl Into<String>) -> Self {
        self.with("advertise", address)
    }

    /// A tag of this node, which all members see.
    pub fn tag(self, key: &str, value: &str) -> Self {
        self.with("tag", tag_text(key, value))
    }

    /// The directory in which this node remembers members, its id and its vote. Without one, a node never votes or
    /// leads, and is a new node after a restart.
    pub fn state_dir(self, path: impl Into<String>) -> Self {
        self.with("state-dir", path)
    }

    /// This node founds a council if there is none. The council is the group of nodes that elect the leader. Needs a
    /// [`state_dir`](Self::state_dir).
    pub fn bootstrap(self) -> Self {
        self.with("bootstrap", ON)
    }

    /// These nodes together found a new council. All of them need the same list of 1, 3, 5 or 7 nodes. Needs a
    /// [`state_dir`](Self::state_dir).
    pub fn bootstrap_members<T: ToString>(self, hosts: impl IntoIterator<Item = T>) -> Self {
        self.with_all("bootstrap-members", hosts)
    }

    /// Lets the nodes found a council through one entry in an outside store, such as a row in a database. When most
    /// voters are lost, the others found a new council by themselves. This takes the place of `--bootstrap-cmd`. All
    /// nodes that may vote need the same store, and a [`state_dir`](Self::state_dir).
    ///
    /// The function makes a [`ClaimCall`], and returns the entry that the store has afterwards. It runs in a thread of
    /// its own, and may block. If it fails, panics or takes more than half the
    /// [`claim_lease`](Self::claim_lease) or 30 s, the agent logs that, and soon calls it again, even while the earlier
    /// call still runs. While 64 calls have not returned, all further calls fail.
    ///
    /// ```
    /// use std::sync::Mutex;
    ///
    /// use midge_agent::{Agent, ClaimCall};
    ///
    /// static ENTRY: Mutex<Option<String>> = Mutex::new(None); // a real store is outside of the nodes
    ///
    /// let builder = Agent::builder("web-1").state_dir("/var/lib/shop").claim_store(|call| {
    ///     let mut entry = ENTRY.lock().map_err(|error| error.to_string())?;
    ///     if let ClaimCall::Swap { old, new } = call
    ///         && (entry.is_none() || *entry == old)
    ///     {
    ///         *entry = Some(new);
    ///     }
    ///     Ok(entry.clone())
    /// });
    /// ```
    pub fn claim_store(
        mut self,
        function: impl Fn(ClaimCall) -> ClaimResult + Send + Sync + 'static,
    ) -> Self {
        self.0.claim_store = Some(Function(Arc::new(function)));
        self
    }

    /// How long a reading of the [claim store](Self::claim_store) lets a node lead, in a council that this node founds:
    /// 3 s to 1 h. The default is 60 s. After the loss of most voters, there is no leader for this time and about 15 s.
    /// A store that is down for two thirds of this time stops the leader. With zero, a reading lasts for ever, and only
    /// `midge recover` replaces lost voters.
    pub fn claim_lease(self, lease: Duration) -> Self {
        self.with("claim-lease", lease.as_millis().to_string())
    }

    /// How often this node probes another member. All nodes of a cluster need the same period. The default is 1 s.
    pub fn period(self, period: Duration) -> Self {
        self.with("period", period.as_millis().to_string())
    }

    /// The path of a socket for clients and commands, such as `midge status --api PATH`. Through this socket, the
    /// command `midge log` changes the log level of the whole program.
    pub fn api(self, path: impl Into<String>) -> Self {
        self.with_clients("api", path)
    }

    /// The group that may use the socket of the [`api`](Self::api).
    pub fn api_group(self, group: impl Into<String>) -> Self {
        self.with("api-group", group)
    }

    /// The permissions of the socket of the [`api`](Self::api). The default is `0o660`.
    pub fn api_mode(self, mode: u32) -> Self {
        self.with("api-mode", format!("{mode:o}"))
    }

    /// A TCP address for the status page and the read-only API.
    pub fn http(self, address: SocketAddr) -> Self {
        self.with_clients("http", address.to_string())
    }

    /// A TCP address for metrics and health alone.
    pub fn metrics(self, address: SocketAddr) -> Self {
        self.with_clients("metrics", address.to_string())
    }

    /// The nameservers to ask, in place of those of `/etc/resolv.conf`.
    pub fn dns<T: ToString>(self, servers: impl IntoIterator<Item = T>) -> Self {
        self.with_all("dns", servers)
    }

    /// Accepts datagrams only from these networks, such as `10.0.0.0/8`. The default is all networks.
    pub fn allow_cidr<T: ToString>(self, networks: impl IntoIterator<Item = T>) -> Self {
        self.with_all("allow-cidr", networks)
    }

    /// The file with the keys of the cluster, which `midge keygen` makes. It is read again when it changes. An agent
    /// does not start without this file, a [`key`](Self::key), or [`seal("off")`](Self::seal).
    pub fn key_file(self, path: impl Into<String>) -> Self {
        self.with("key-file", path)
    }

    /// The key of the cluster, in the place of a [`key_file`](Self::key_file): 32 random bytes, or the text of such a
    /// file.
    pub fn key(mut self, key: impl AsRef<[u8]>) -> Self {
        let key = key.as_ref();
        let text = key.try_into().map_or_else(|_| key.to_vec(), |bytes| file::encode(bytes).into());
        self.0.key = Some(KeyText(text));
        self
    }

    /// Who may take part. `require`, the default: only nodes with the key. `accept`: also those that have no key yet.
    /// `off`: this node has no key, and anybody who reaches its port can join.
    pub fn seal(self, sealing: impl Into<String>) -> Self {
        self.with("seal", sealing)
    }

    /// How many nodes vote in a council that this node founds: `auto`, 1, 3, 5 or 7.
    pub fn voters(self, voters: impl ToString) -> Self {
        self.with("voters", voters.to_string())
    }

    /// Whether this node may become a voter: `auto` or `never`.
    pub fn voter(self, voter: impl Into<String>) -> Self {
        self.with("voter", voter)
    }

    /// Keeps the vote when the address or the machine changes. Never set this if another node may run with a copy of
    /// the state directory. Needs a [`state_dir`](Self::state_dir).
    pub fn keep_vote(self) -> Self {
        self.with("keep-vote", ON)
    }

    /// How long a member has to be alive before it can replace a healthy voter. Only the leader uses this option. The
    /// default is 30 s.
    pub fn eligible_after(self, time: Duration) -> Self {
        self.with("eligible-after", time.as_millis().to_string())
    }

    /// How long a leader leads without an answer from the voters, in a council that this node founds. The default is
    /// 1 s.
    pub fn lease(self, lease: Duration) -> Self {
        self.with("lease", lease.as_millis().to_string())
    }

    /// This node votes and leads only while the ClockBound daemon gives the time. See [`clockbound`](Self::clockbound).
    pub fn require_clockbound(self) -> Self {
        self.with("require-clockbound", ON)
    }

    /// The file in which the ClockBound daemon gives the time: a path, `auto` for the file in `/var/run/clockbound`, or
    /// `off` for none.
    pub fn clockbound(self, segment: impl Into<String>) -> Self {
        self.with("clockbound", segment)
    }

    /// How much a clock drifts at most, in parts per million, in a council that this node founds. The default is 500.
    pub fn max_drift_ppm(self, ppm: u32) -> Self {
        self.with("max-drift-ppm", ppm.to_string())
    }

    /// What the agent does when the program calls [`Agent::shutdown`] or drops the agent: `leave` the cluster, or
    /// `stop` to come back later. The default is `stop` with a [`state_dir`](Self::state_dir), and `leave` without one.
    pub fn on_term(self, action: impl Into<String>) -> Self {
        self.with("on-term", action)
    }

    /// Starts the agent in a thread of its own. Returns when the agent has bound its socket and begins to join. An
    /// async program can `.await` the builder instead.
    ///
    /// The start may take up to 5 s if the name of a member has to be looked up first. The start of a voter may take up
    /// to 10 s if the machine does not have the voter's address yet.
    ///
    /// # Errors
    /// [`StartError`]: an option is wrong, or the port or a directory cannot be used. Nothing of the agent remains, so
    /// the program can start another one.
    pub fn start(self) -> Result<Agent, StartError> {
        block_on(self)
    }
}

/// If the future is dropped before the agent has started, the agent ends.
impl IntoFuture for Builder {
    type Output = Result<Agent, StartError>;
    type IntoFuture = Pending<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let started = thread::start(self.0).map(Agent);
        Box::pin(async move {
            let agent = started?;
            // In a forked child, there is nothing to wait for.
            agent.0.until(|state| state.started.clone()).await.unwrap_or(Ok(()))?;
            Ok(agent)
        })
    }
}

impl Given {
    fn values(&self, option: &str) -> impl DoubleEndedIterator<Item = &str> {
        self.options.iter().filter(move |(name, _)| *name == option).map(|(_, text)| text.as_str())
    }

    fn last(&self, option: &'static str) -> Option<Value> {
        self.values(option).next_back().map(|text| value(option, text))
    }

    /// Checks the options and puts them into settings, as the command line does.
    pub(super) fn apply(&self, seeds: &mut Seeds) -> Result<Settings, StartError> {
        let cluster = self.last("cluster").map_or(Ok("default"), |value| check_cluster(&value))?;
        let api = self.last("api").map(|value| check_api(&value)).transpose()?;
        let mut settings = Settings::new(cluster, api, Strings::NONE);
        for option in OPTIONS.iter().flat_map(|group| group.options) {
            let name = option.name();
            if option.takes_list() {
                self.values(name)
                    .try_for_each(|text| option.apply(&mut settings, seeds, value(name, text)))?;
            } else if let Some(value) = self.last(name) {
                option.apply(&mut settings, seeds, value)?;
            }
        }
        if self.claim_store.is_some() {
            let why = if settings.council.bootstrap != Bootstrap::No {
                Some("a second way to found a cluster; do not call bootstrap or bootstrap_members")
            } else {
                settings
                    .state_dir
                    .is_none()
                    .then_some("add state_dir, where this node stores its vote")
            };
            if let Some(why) = why {
                return Err(StartError::Option(format!("claim_store: {why}")));
            }
            settings.council.bootstrap = Bootstrap::FoundingClaim;
        }
        check_agent(&mut settings, seeds)?;
        let key = self.key.as_ref().map(|text| text.0.as_slice());
        let keys = settings.keys.complete(key, &KEY_WORDS);
        keys.map_err(|error| StartError::Option(error.to_string()))?;
        Ok(settings)
    }
}

/// Settings refer to texts that are never freed. So each start of an agent leaks the texts of its options.
fn value(option: &'static str, text: &str) -> Value {
    Value { text: text.to_owned().leak(), option, from_environment: false }
}
