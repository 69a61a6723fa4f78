//! The agent. [`prepare`] runs first, and then the loop in [`driver`]. The node sends datagrams only in the loop. So if
//! `prepare` fails, the other nodes notice nothing.

pub(crate) mod clock;
pub(crate) mod descriptors;
pub(crate) mod driver;
pub(crate) mod embedder;
pub(crate) mod founding;
pub(crate) mod lease_log;
pub(crate) mod log_lines;
pub(crate) mod memory;
pub(crate) mod readiness;
pub(crate) mod send_limit;
pub(crate) mod settings;
pub(crate) mod start_error;
pub(crate) mod udp;
pub(crate) mod voting;
pub(crate) mod voting_address;

use midge::limits::EPOCH_END;
use midge::{Address, Config, Node};

use crate::api::server::ApiServer;
pub(crate) use crate::api::server::{Serve, serve_clients};
use crate::api::socket::ApiListener;
use crate::discovery::joining::{Joining, Space};
pub(crate) use crate::discovery::networks::{Network, Networks};
use crate::http::LISTENERS;
use crate::programs::children::Children;
pub(crate) use crate::programs::children::Job;
pub(crate) use crate::programs::claim_answers::ClaimAnswers;
use crate::services::keys::orders::KeyOrders;
use crate::services::keys::{SessionWatch, log_sealing};
use crate::services::locks::Locks;
use crate::services::tags::Holds;
pub(crate) use crate::state::state_dir::Unusable;
use crate::sys::helper;
use crate::sys::os;
use crate::sys::poll::{Interest, Poll, Token};
use crate::sys::signals::Signals;
use crate::sys::socket::SocketPath;
use crate::sys::systemd::Manager;
use clock::ClockWatch;
use driver::Asked;
pub(crate) use driver::Driver;
pub(crate) use embedder::{Embedder, Nobody};
use founding::Founding;
use lease_log::LeaseLog;
pub(crate) use memory::Memory;
use readiness::Readiness;
pub(crate) use settings::ApiSettings;
pub(crate) use settings::{Bootstrap, CouncilSettings, NetworkSettings, Settings};
pub(crate) use start_error::StartError;
use udp::Udp;
use voting::{Identity, Voting};

/// The greatest number of members that the agent can store, itself included.
pub(crate) const CAPACITY: usize = 8_192;

pub(crate) const UDP: Token = Token(0);
pub(crate) const SIGNALS: Token = Token(1);
pub(crate) const NAMES: Token = Token(2);
pub(crate) const PROGRAM: Token = Token(3);
pub(crate) const DISK: Token = Token(4);
pub(crate) const EMBEDDER: Token = Token(5);
/// The API has this token and all greater ones.
pub(crate) const API: Token = Token(6);

/// Prepares everything that the loop needs. `memory` contains the seeds from the options, and is otherwise empty.
/// Without an `embedder`, the agent is a process of its own, and handles signals.
///
/// This function is not inlined, so that the loop can reuse its stack memory.
///
/// # Errors
/// The agent cannot start.
#[inline(never)]
pub(crate) fn prepare<'s, E: Embedder>(
    settings: &'s Settings,
    memory: &'s mut Memory,
    embedder: Option<E>,
) -> Result<Driver<'s, E>, StartError> {
    let Memory { seeds, node, locks, messages, events, buffers, .. } = memory;
    let Memory { spares, resolvers, file, answer, outputs, .. } = memory;
    // The limits of a program that embeds the agent are its own matter.
    if embedder.is_none() {
        os::raise_descriptor_limit(descriptors::NEEDED);
    }
    let mut poll = Poll::new().map_err(|error| StartError::System("start the loop", error))?;
    let start_helper = embedder.as_ref().map_or(helper::fork as _, Embedder::start_helper);
    let signals = match &embedder {
        None => Signals::new(&poll, SIGNALS).map(Some),
        Some(embedder) => poll.add(embedder.waker(), EMBEDDER, Interest::Read).map(|()| None),
    };
    let signals = signals.map_err(|error| StartError::System("handle signals", error))?;
    // If another agent has the port, this agent ends here, before it uses the state directory or the API socket.
    let (udp, bound) = Udp::bind(settings, &poll, UDP)?;
    let space = Space { seeds, spares, resolvers, file, answer };
    let mut joining = Joining::new(space, settings, bound, NAMES, start_helper)?;
    let mut voting = Voting::open(settings, joining.state_dir(), start_helper)?;
    joining.wait_for_own_address(&voting, &mut poll, signals.is_some());
    joining.wait_for_first_address(&mut poll, signals.is_some());
    let choice = joining.choose_address().map_err(StartError::Address)?;
    let identity = voting.begin(choice.address)?;
    identity.other_voters().for_each(|voter| joining.seeds.add_voter(voter));
    // Without this call, a core dump would contain the key. A program that embeds the agent may want core dumps, so the
    // agent does not prevent them there.
    if settings.keys.is_on() && embedder.is_none() {
        os::hide_memory();
    }
    settings.keys.load(node).map_err(|error| StartError::Keys(settings.keys.path(), error))?;
    start_node_with_locks(
        settings,
        (node, locks),
        choice.address,
        &settings.member.tags,
        &identity,
    )?;
    let directory = joining.state_dir().map(|(_, directory, _)| directory);
    let mut keys = KeyOrders::new(settings.keys.is_on(), start_helper, DISK);
    keys.start(settings.keys.file, directory, node, messages);
    let (listeners, api) = listen(&settings.api)?;
    let founds = settings.council.bootstrap != Bootstrap::No;
    log_lines::log_start(node, bound, api, joining.seeds, founds);
    log_sealing(node);
    if listeners.iter().any(Option::is_some) {
        descriptors::warn_if_few();
    }
    if !voting.is_durable() {
        log_lines::no_state_dir();
    }
    log_lines::tcp_listeners(&listeners);
    log_lines::warn_address(&choice, voting.is_durable());
    let Settings { commands, publish_interval, environment, .. } = *settings;
    let programs =
        crate::programs::Settings { commands, publish_interval, environment, api, token: PROGRAM };
    let children = Children::new(&programs, outputs);
    let holds = Holds::new(voting.is_durable());
    let clock = ClockWatch::new(&settings.clock);
    let leaves_on_sigterm = settings.leaves_on_sigterm.unwrap_or(!voting.is_durable());
    Ok(Driver {
        settings,
        api: ApiServer::new((listeners, api), (buffers, events), &poll, bound, holds)?,
        poll,
        readiness: Readiness::new(os::now(), node),
        node,
        locks,
        messages,
        keys,
        udp,
        joining,
        voting,
        clock,
        session: SessionWatch::default(),
        children,
        manager: Manager::new(settings.environment),
        signals,
        embedder,
        leaves_on_sigterm,
        asked: Asked::default(),
        founding: Founding::new(&settings.council),
        claim: ClaimAnswers::new(settings.commands[Job::FoundingClaim as usize]),
        lease_log: LeaseLog::EMPTY,
        has_stopped: false,
    })
}

pub(crate) fn listen(
    settings: &ApiSettings,
) -> Result<([Option<ApiListener>; LISTENERS], SocketPath), StartError> {
    let http = listen_tcp(settings.http, "http")?;
    let metrics = listen_tcp(settings.metrics, "metrics")?;
    let Some(paths) = &settings.paths else { return Ok(([None, http, metrics], SocketPath::NONE)) };
    let (socket, path) = crate::api::socket::bind(paths, settings.access)?;
    Ok(([Some(ApiListener::Unix(socket)), http, metrics], path))
}

pub(crate) fn listen_tcp(
    address: Option<Address>,
    option: &'static str,
) -> Result<Option<ApiListener>, StartError> {
    let Some(address) = address else { return Ok(None) };
    let (socket, bound) = udp::listen_tcp(address, option)?;
    Ok(Some(ApiListener::Tcp { socket, option, bound }))
}

/// Starts the node at this address, and prepares `locks` for it. If the agent restarts the node at a new address, the
/// node loses the locks that it held.
///
/// # Errors
/// Those of [`start_node`].
pub(crate) fn start_node_with_locks(
    settings: &Settings,
    (node, locks): (&mut Node<CAPACITY>, &mut Locks),
    advertise: Address,
    tags: &str,
    identity: &Identity,
) -> Result<(), StartError> {
    start_node(settings, node, advertise, tags, identity)?;
    let mut random = [[0; 8]; 3];
    fill_random(random.as_flattened_mut())?;
    locks.init(advertise, random.map(u64::from_le_bytes));
    Ok(())
}

/// Starts the node at this address, without locks. `midge-mini` has none.
///
/// # Errors
/// The core refuses the settings, or there are no random numbers.
pub(crate) fn start_node<const N: usize>(
    settings: &Settings,
    node: &mut Node<N>,
    advertise: Address,
    tags: &str,
    identity: &Identity,
) -> Result<(), StartError> {
    let (mut entropy, mut seed) = ([0; 32], [0; 8]);
    fill_random(&mut entropy)?;
    fill_random(&mut seed)?;
    let mut config = Config::new(&settings.member.name, advertise);
    config.cluster = settings.member.cluster;
    config.tags = tags;
    config.period_ms = settings.member.period_ms;
    config.id = identity.id;
    config.record = identity.record.as_ref();
    config.require_clock = settings.clock.required;
    config.eligible_after_ms = settings.council.eligible_after_ms;
    // If the clock is beyond the last valid epoch, the epoch is 0. The node raises it if members know a greater one.
    config.epoch = Some(os::unix_ms()).filter(|ms| *ms < EPOCH_END).unwrap_or(0);
    let seed = u64::from_le_bytes(seed);
    node.init(&config, entropy, seed, os::now()).map_err(StartError::Config)
}

pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<(), StartError> {
    os::fill_random(bytes).map_err(|error| StartError::System("get random numbers", error))
}
