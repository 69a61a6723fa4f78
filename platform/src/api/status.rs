//! `GET /v1/status`: the node at a glance.

use midge::Status;
use midge::seal::Sealing;

use super::members::{write_hex, write_id};
use super::{Api, TrueTime};
use crate::discovery::address::Target;
use crate::discovery::seeds::Seeds;
use crate::http::{ContentType, Reply, Request, StatusCode, TextBuffer, Values, fill, show};

/// [`Values`] explains the placeholders. `!k` writes the object of the clock without its closing brace, so the brace
/// after `!k` belongs to the clock.
const JSON: &str = "{\"cluster\":$a,\"name\":$b,\"addr\":!a,\"id\":!i,\"version\":$c,\
    \"protocol\":#a,\"epoch\":#b,\"refutation\":#c,\"state\":$d,\"joined\":?d,\"isolated\":?e,\
    \"leaving\":?f,\"members\":{\"alive\":#g,\"suspect\":#h,\"failed\":#i,\"left\":#j},\
    \"capacity\":#k,\"partial\":?l,\"health\":#m,\"digest\":!d,\"period_ms\":#n,\"sealing\":$i,\"clock\":!k},\
    \"council\":!c,\"locks\":{\"held\":#p,\"waiting\":#q},\"seeds\":[!s],\
    \"uptime_ms\":#o}\n";

/// `!k` ends with a line break, so `council` follows directly.
const TEXT: &str = "\
cluster      $a
name         $b
address      !a
id           !i
version      $c (protocol #a)
incarnation  #b.#c
state        $d, $e$f$g
members      #g alive, #h suspect, #i failed, #j left
capacity     #k$h
health       #m
digest       !d
period       #n ms
datagrams    $j
clock        !kcouncil      !c
locks        #p held here, #q waiting
seeds        !s
uptime       !u
";

/// If the page is longer than this, in bytes, it gets no further seed. A seed takes up to 262 bytes, and the uptime
/// must fit after it.
const SEEDS_END: usize = 3_400;

impl<const N: usize> Api<'_, N> {
    pub(super) fn status(&mut self, _: &Request<'_>, content: ContentType, reply: &mut Reply<'_>) {
        let page = reply.begin(StatusCode::Ok, content);
        let uptime_ms = self.now.since(self.about.started).as_millis();
        let in_json = content != ContentType::Text;
        let sealing = self.node.keyring().map(|(_, sealing)| sealing);
        let mut status = self.node.status();
        status.leaving = self.node.is_leaving();
        write(
            page,
            in_json,
            &status,
            self.seeds,
            self.true_time,
            &|page, in_json| self.write_council(page, in_json),
            (self.about.version, uptime_ms, self.locks.counts(), sealing),
        );
    }
}

pub(super) fn write(
    page: &mut TextBuffer<'_>,
    in_json: bool,
    status: &Status<'_>,
    seeds: &Seeds,
    time: &TrueTime<'_>,
    council: &dyn Fn(&mut TextBuffer<'_>, bool),
    (version, uptime_ms, (held, waiting), sealing): (&str, u64, (u32, u32), Option<Sealing>),
) {
    let (sealing, sealing_words) = match sealing {
        None => ("off", "open: anybody on the network can join; see midge help sealing"),
        Some(Sealing::Accept) => ("accept", "sealed, but plain ones are accepted"),
        Some(Sealing::Require) => ("require", "sealed"),
    };
    let own = &status.own;
    let text_if = |condition: bool, text: &'static str| if condition { text } else { "" };
    let values = Values {
        numbers: &[
            status.protocol.into(),
            own.incarnation.epoch,
            own.incarnation.refutation.into(),
            status.joined.into(),
            status.isolated.into(),
            status.leaving.into(),
            status.alive.into(),
            status.suspect.into(),
            status.failed.into(),
            status.left.into(),
            status.capacity.into(),
            status.partial.into(),
            status.health.into(),
            status.period_ms.into(),
            uptime_ms,
            held.into(),
            waiting.into(),
        ],
        texts: &[
            status.cluster,
            own.name,
            version,
            own.state.name(),
            if status.joined { "joined" } else { "not joined" },
            text_if(status.isolated, ", isolated"),
            text_if(status.leaving, ", leaving"),
            text_if(status.partial, " (partial: the cluster is larger)"),
            sealing,
            sealing_words,
        ],
        write: &|page, what, in_json| match what {
            b'a' => show(page, in_json, &own.address),
            b'i' => write_id(page, in_json, own.id),
            b'd' => write_hex(page, in_json, status.digest.into(), 8),
            b'k' => time.write(page, in_json, false),
            b'c' => council(page, in_json),
            b's' => write_seeds(page, in_json, status, seeds),
            _ => write_uptime(page, uptime_ms / 1_000),
        },
    };
    fill(page, in_json, if in_json { JSON } else { TEXT }, &values);
}

fn write_seeds(page: &mut TextBuffer<'_>, in_json: bool, status: &Status<'_>, seeds: &Seeds) {
    let mut comma = "";
    let addresses = status.seeds.iter().map(|seed| Target::Address(*seed));
    for seed in addresses.chain(seeds.unresolved()) {
        if page.len() > SEEDS_END {
            break;
        }
        page.push(comma.as_bytes());
        show(page, in_json, &seed);
        comma = if in_json { "," } else { ", " };
    }
    if !in_json && comma.is_empty() {
        page.push(b"-");
    }
}

/// Writes a time in its two largest units: `3 d 4 h`, `4 h 5 min`, `5 min 6 s`, `6 s`.
fn write_uptime(page: &mut TextBuffer<'_>, seconds: u64) {
    let (days, hours) = (seconds / 86_400, seconds / 3_600 % 24);
    let (minutes, rest) = (seconds / 60 % 60, seconds % 60);
    let ((larger, unit), (smaller, subunit)) = match (days, hours, minutes) {
        (0, 0, _) => ((minutes, " min "), (rest, " s")),
        (0, _, _) => ((hours, " h "), (minutes, " min")),
        _ => ((days, " d "), (hours, " h")),
    };
    if larger > 0 {
        page.number(larger);
        page.push(unit.as_bytes());
    }
    page.number(smaller);
    page.push(subunit.as_bytes());
}
