//! What SIGUSR1 writes to the log.

use core::fmt;

use log::Level;
use midge::{Member, Reject, Status};

use super::Api;
use super::stats::{Figure, figures};
use crate::sys::logger::log_always;
use crate::sys::text::Quoted;

/// A state dump lists at most this many members. `midge members` lists all.
const DUMPED_MEMBERS: usize = 256;

const FIGURES_PER_LINE: usize = 8;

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
    for figures in figures(api).chunks(FIGURES_PER_LINE) {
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
            f.write_str(figure.name)?;
            write!(f, "={}", figure.value)?;
        }
        Ok(())
    }
}
