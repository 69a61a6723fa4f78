//! The lines that the agent logs.

use core::fmt;

use log::Level;
use midge::{Address, Member, Node, Reject, Status};

use crate::api::events::EventRecord;
use crate::api::socket::ApiListener;
use crate::api::{Api, Figure};
use crate::discovery::advertise::{Choice, Doubt};
use crate::discovery::seeds::Seeds;
use crate::http::Stats;
use crate::sys::logger::{log_always, say};
use crate::sys::socket::SocketPath;
use crate::sys::text::Quoted;

/// A state dump lists at most this many members. `midge members` lists all.
const DUMPED_MEMBERS: usize = 256;

const FIGURES_PER_LINE: usize = 8;

fn info(text: fmt::Arguments<'_>) {
    say(Level::Info, text);
}

fn warn(text: fmt::Arguments<'_>) {
    say(Level::Warn, text);
}

/// Logs the addresses and names of this node when the agent starts, and how the node finds others.
pub(crate) fn log_start<const N: usize>(
    node: &Node<N>,
    bound: Address,
    api: SocketPath,
    seeds: &Seeds,
    has_bootstrap: bool,
) {
    let status = node.status();
    info(format_args!(
        "midge={} addr={} bind={bound} cluster={} api={} name={}",
        env!("CARGO_PKG_VERSION"),
        status.own.address,
        status.cluster,
        api,
        Quoted(status.own.name),
    ));
    let mut targets = seeds.targets();
    match (targets.next(), targets.count()) {
        (None, _) if seeds.is_waiting() => {
            info(format_args!("no seeds yet: waiting for --join-file or --join-cmd"))
        }
        (None, _) => info(format_args!(
            "alone: no --join{}. Join a cluster: midge agent --join HOST, or without a restart: midge join HOST",
            if has_bootstrap {
                ""
            } else {
                " and no --bootstrap. Start a cluster: midge agent --bootstrap --state-dir \
                 /var/lib/midge"
            }
        )),
        (Some(seed), 0) => info(format_args!("joining 1 seed: {seed}")),
        (Some(first), more) => info(format_args!("joining {} seeds: {first}, ...", more + 1)),
    }
}

pub(crate) fn no_state_dir() {
    info(format_args!(
        "state_dir=none note=\"this node neither votes nor leads, and after a restart it is a new node\""
    ));
}

/// Warns if other nodes may fail to reach the advertised address. If the node's vote is on the disk (`is_durable`), the
/// warning also names `--keep-vote`. Without this option, a node that restarts at another address has no vote.
pub(crate) fn warn_address(choice: &Choice, is_durable: bool) {
    let why = match choice.doubt {
        Some(Doubt::Unresolved) => "a guess, because no name has resolved yet",
        Some(Doubt::Loopback) => "only this machine can reach this address",
        Some(Doubt::Several) => "a guess, because there is no default route",
        None => return,
    };
    let address = choice.address;
    let vote =
        if is_durable { ", and add --keep-vote if this node has founded its cluster" } else { "" };
    warn(format_args!(
        "addr={address} note=\"{why}; with --advertise ADDR, give the address that others reach{vote}\""
    ));
}

pub(crate) fn lost_address(address: Address, may_move: bool) {
    let then = if may_move {
        "if it does not come back, this node takes another one"
    } else {
        "if it does not come back, start midge with another --bind, and with --keep-vote if this is the only voter"
    };
    warn(format_args!("addr={address} note=\"this machine no longer has this address; {then}\""));
}

pub(crate) fn tcp_listeners(listeners: &[Option<ApiListener>]) {
    for listener in listeners.iter().flatten() {
        if let ApiListener::Tcp { option, bound, .. } = listener {
            info(format_args!("{option}={bound} note=\"read-only, over TCP\""));
        }
    }
}

pub(crate) fn event(event: &EventRecord) {
    say(event.kind.level(), format_args!("{event}"));
}

/// Warns that the API has refused clients. The counts are since the start of the agent.
pub(crate) fn refusals(api: &Stats) {
    warn(format_args!(
        "event=api_refused busy={} accept_errors={} note=\"too many clients at once\"",
        api.busy, api.accept_errors,
    ));
}

/// Logs the state of the node, all figures and the members, whatever the log level is.
pub(crate) fn dump<const N: usize>(api: &Api<'_, N>) {
    let status = api.node.status();
    let (own, digest, leaving) = (&status.own, status.digest, status.leaving);
    let Status { alive, suspect, failed, left, .. } = status;
    dump_line(format_args!(
        "addr={} incarnation={} alive={alive} suspect={suspect} failed={failed} left={left} \
         digest={digest:08x} leaving={leaving}",
        own.address, own.incarnation,
    ));
    for figures in api.figures().chunks(FIGURES_PER_LINE) {
        dump_line(format_args!("{}", Pairs(figures)));
    }
    let rejects = api.node.stats().rejects;
    for reason in Reject::ALL {
        let count = rejects[reason.index()];
        if count > 0 {
            dump_line(format_args!("reject={reason} count={count}"));
        }
    }
    let mut left_out = 0;
    for (listed, (_, member)) in api.node.members(0).enumerate() {
        if listed >= DUMPED_MEMBERS {
            left_out += 1;
            continue;
        }
        let Member { address, state, incarnation, rtt_us, .. } = member;
        let name = Quoted(member.name);
        dump_line(format_args!(
            "member={address} state={state} incarnation={incarnation} rtt_us={rtt_us} name={name}"
        ));
    }
    if left_out > 0 {
        dump_line(format_args!("members_left_out={left_out}"));
    }
    dump_line(format_args!("end"));
}

fn dump_line(text: fmt::Arguments<'_>) {
    log_always(Level::Info, format_args!("dump {text}"));
}

/// Names with their values: `a=1 b=2`.
struct Pairs<'a>(&'a [Figure]);

impl fmt::Display for Pairs<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, figure) in self.0.iter().enumerate() {
            f.write_str(if at > 0 { " " } else { "" })?;
            f.write_str(figure.name())?;
            write!(f, "={}", figure.value)?;
        }
        Ok(())
    }
}
