//! The agent at a glance: status, clock, health, the status page, and the level of the log.

use core::fmt::{self, Display};

use midge::council::Obstacle;
use midge::seal::Sealing;
use midge::{Leadership, Validity};

use super::Api;
use super::call::{Call, Outcome};
use super::types::{self, Valid};
use crate::clock::TrueTime;
use crate::discovery::address::Target;
use crate::http::{ContentType, StatusCode};
use crate::sys::buffer::TextBuffer;
use crate::sys::json::{Id, TakeText, Text, Texts};
use crate::sys::logger::{find_level, write_date};

/// `page.html`, compressed by `make page`. Every browser can unpack it.
pub(super) const PAGE: &[u8] = include_bytes!("page.html.gz");

/// The status lists names of seeds up to this many bytes, so that it stays within 4 KiB.
const SEED_NAME_BYTES: usize = 800;

const NS_PER_S: i64 = 1_000_000_000;
const NS_PER_MS: u64 = 1_000_000;

pub(super) fn status<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (node, voting, time) = (&*api.node, api.voting, &*api.true_time);
    let (status, (held, waiting)) = (node.status(), api.locks.counts());
    let Leadership { leader, term, valid } = api.leadership();
    let lease = if let Validity::Yes(until) = valid { Some(until.mono) } else { None };
    let has_both_clocks = node.kernel().is_safe_on_either(&api.clocks());
    let other_council = node.other_council(api.now);
    let needs_leader = node.knows_council()
        || node.is_founding()
        || voting.awaits_council
        || voting.awaits_founders
        || matches!(node.obstacle(api.now), Some(Obstacle::Remembered(_)));
    let council = needs_leader.then(|| types::Council {
        leader: Text::maybe(leader.as_ref()),
        valid: match valid {
            Validity::Yes(_) => Valid::Yes,
            Validity::No => Valid::No,
            Validity::Unknown => Valid::Unknown,
        },
        token: types::unless_zero(term.token()),
        voters: node.voters(api.now).len() as u64,
        leases: lease.map(|_| leases(has_both_clocks)),
        lease_left_ms: lease.map(|until| until.since(api.now).as_millis()),
        known_ms: api.now.since(voting.council_since).as_millis(),
        awaits_disk: voting.awaits_disk,
        awaits_clock: voting.awaits_clock,
        awaits_replacement: voting.awaits_replacement,
        other_council: Text::maybe(other_council.as_ref()),
    });
    let (sealing, datagrams) = match node.keyring() {
        None => ("off", "open: anybody on the network can join; see midge help sealing"),
        Some((_, Sealing::Accept)) => ("accept", "sealed, but plain ones are accepted"),
        Some((_, Sealing::Require)) => ("require", "sealed"),
    };
    let seeds = |take: &mut TakeText<'_>| {
        status.seeds.iter().for_each(|seed| take(seed));
        let mut bytes = 0;
        for seed in api.seeds.unresolved() {
            if let Target::Name(name, _) = seed {
                bytes += name.len() + "\":65535\",".len();
            }
            if bytes <= SEED_NAME_BYTES {
                take(&seed);
            }
        }
    };
    let (own, clock) = (&status.own, ClockValues::of(time));
    let digest = format_args!("{:08x}", status.digest);
    let answer = types::Status {
        cluster: Text::Of(&status.cluster),
        name: Text::Of(&own.name),
        addr: Text::Of(&own.address),
        id: Id(own.id),
        version: api.about.version,
        protocol: status.protocol.into(),
        epoch: own.incarnation.epoch,
        refutation: own.incarnation.refutation.into(),
        state: own.state.name(),
        isolated: status.isolated,
        leaving: node.is_leaving(),
        members: types::MemberCounts {
            alive: status.alive.into(),
            suspect: status.suspect.into(),
            failed: status.failed.into(),
            left: status.left.into(),
        },
        capacity: status.capacity.into(),
        partial: status.partial,
        health: status.health.into(),
        digest: Text::Of(&digest),
        period_ms: status.period_ms.into(),
        sealing,
        clock: clock.fields(),
        locks: types::LockCounts { held: held.into(), waiting: waiting.into() },
        seeds: Texts(&seeds),
        uptime_ms: api.now.since(api.about.started).as_millis(),
    };
    let text = fmt::from_fn(|f| {
        let types::Status { cluster, name, addr, id, version, protocol, state, .. } = &answer;
        let types::Status { capacity, health, period_ms, seeds, .. } = &answer;
        let types::MemberCounts { alive, suspect, failed, left } = &answer.members;
        let only_if = |condition, text| if condition { text } else { "" };
        let (incarnation, not) = (own.incarnation, only_if(!status.joined, "not "));
        let isolated = only_if(answer.isolated, ", isolated");
        let leaving = only_if(answer.leaving, ", leaving");
        let partial = only_if(answer.partial, " (partial: the cluster is larger)");
        let guarantee = match lease {
            None => "",
            Some(_) if has_both_clocks => {
                "guarantee    by true time, and by the drift of clocks: one is enough\n"
            }
            Some(_) => "guarantee    by the drift of clocks alone\n",
        };
        let (summary, uptime) = (api.summary(), in_two_units(answer.uptime_ms / 1_000));
        let summary = Text::Of(&summary);
        write!(
            f,
            "cluster      {cluster}\n\
             name         {name}\n\
             address      {addr}\n\
             id           {id}\n\
             version      {version} (protocol {protocol})\n\
             incarnation  {incarnation}\n\
             state        {state}, {not}joined{isolated}{leaving}\n\
             members      {alive} alive, {suspect} suspect, {failed} failed, {left} left\n\
             capacity     {capacity}{partial}\n\
             health       {health}\n\
             digest       {digest}\n\
             period       {period_ms} ms\n\
             datagrams    {datagrams}\n\
             clock        {clock}\
             council      {summary}\n\
             {guarantee}\
             locks        {held} held here, {waiting} waiting\n\
             seeds        {seeds}\n\
             uptime       {uptime}"
        )
    });
    call.answer(&answer, &text)?;
    if !call.is_text {
        let page = call.reply.page();
        page.take_back("}\n".len());
        page.json_fields(&types::Standing { joined: status.joined, council });
        page.push(b"\n");
    }
    Ok(())
}

const fn leases(has_true_time: bool) -> &'static str {
    if has_true_time { "true_time" } else { "monotonic" }
}

/// `3 d 4 h`, `4 h 5 min`, `5 min 6 s` or `6 s`.
fn in_two_units(seconds: u64) -> impl Display {
    fmt::from_fn(move |f| match (seconds / 86_400, seconds / 3_600, seconds / 60) {
        (_, _, 0) => write!(f, "{seconds} s"),
        (_, 0, minutes) => write!(f, "{minutes} min {} s", seconds % 60),
        (0, hours, minutes) => write!(f, "{hours} h {} min", minutes % 60),
        (days, hours, _) => write!(f, "{days} d {} h", hours % 24),
    })
}

/// What the status and `/v1/clock` both say about the clock.
struct ClockValues<'a, 'p> {
    time: &'a TrueTime<'p>,
    source: &'p str,
    bound_ns: Option<u64>,
    trouble: Option<crate::clock::Trouble<'p>>,
}

impl<'a, 'p> ClockValues<'a, 'p> {
    fn of(time: &'a TrueTime<'p>) -> Self {
        let source = time.source().unwrap_or_default();
        Self { time, source, bound_ns: time.bound_ns(), trouble: time.trouble() }
    }

    fn fields(&self) -> types::Clock<'_> {
        let max_drift_ppm = types::unless_zero(self.time.max_drift_ppm.into());
        types::Clock {
            status: self.time.status(),
            source: Text::unless_empty(&self.source),
            bound_ns: Text::maybe(self.bound_ns.as_ref()),
            trouble: Text::maybe(self.trouble.as_ref()),
            leases: max_drift_ppm.map(|_| leases(self.time.suits_leases())),
            max_drift_ppm,
        }
    }
}

impl Display for ClockValues<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, bound_ns, .. } = *self;
        let types::Clock { status, source, trouble, .. } = self.fields();
        let (ppm, most_ms) = (time.max_drift_ppm, time.widest_ns / 2 / NS_PER_MS);
        if time.is_absent() && time.is_required {
            return f.write_str("no ClockBound; without it, this node neither votes nor leads\n");
        } else if time.is_absent() {
            f.write_str("no ClockBound; leases ")?;
        } else {
            let unbounded = if bound_ns.is_none() { ", time is unbounded" } else { "" };
            let bound = bound_ns.map(Milliseconds);
            let bound = Text::maybe(bound.as_ref());
            write!(
                f,
                "{status}{unbounded}\n\
                 source       {source}\n\
                 bound        {bound}\n\
                 trouble      {trouble}\n"
            )?;
            // Only an agent has leases.
            if ppm == 0 {
                return Ok(());
            }
            f.write_str("leases       ")?;
        }
        if time.suits_leases() {
            writeln!(f, "rest on true time, and on a drift of {ppm} ppm at most")
        } else if time.is_required {
            writeln!(
                f,
                "none: this node neither votes nor leads without a bound of {most_ms} ms or less"
            )
        } else if bound_ns.is_some() {
            writeln!(
                f,
                "rest on a drift of {ppm} ppm at most; leases use true time only if its bound is {most_ms} ms or less"
            )
        } else {
            writeln!(f, "rest on a drift of {ppm} ppm at most")
        }
    }
}

/// Shows nanoseconds.
struct Milliseconds(u64);

impl Display for Milliseconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06} ms", self.0 / NS_PER_MS, self.0 % NS_PER_MS)
    }
}

/// Shows Unix nanoseconds as in RFC 3339.
pub(super) struct Date(pub(super) i64);

impl Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_date(f, self.0.div_euclid(NS_PER_S));
        write!(f, ".{:09}Z", self.0.rem_euclid(NS_PER_S))
    }
}

pub(super) fn clock<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    api.true_time.update_node(api.node);
    if api.true_time.age_ns().is_none() {
        return Err(call.refuse(StatusCode::NoClock, api.true_time));
    }
    call.begin(StatusCode::Ok);
    write_clock(api.true_time, call.reply.page(), !call.is_text);
    Ok(())
}

/// Writes the answer of `GET /v1/clock`. `midge clock --segment` makes it without an agent.
pub(crate) fn write_clock(time: &TrueTime<'_>, page: &mut TextBuffer<'_>, in_json: bool) {
    let (values, window, age_ns) = (ClockValues::of(time), time.window(), time.age_ns());
    let ends = window.map(|it| (Date(it.earliest_ns()), Date(it.latest_ns()), it.width_ns()));
    let marker = time.segment().filter(|it| it.disruption_support).map(|it| it.disruption_marker);
    let mut reading = types::Reading {
        age_ns: Text::maybe(age_ns.as_ref()),
        layout: time.segment().map_or(0, |segment| segment.layout.number().into()),
        disruption_marker: Text::maybe(marker.as_ref()),
        ..types::Reading::default()
    };
    if let Some((earliest, latest, width_ns)) = &ends {
        (reading.earliest, reading.earliest_unix_ns) = (Text::Of(earliest), Text::Of(&earliest.0));
        (reading.latest, reading.latest_unix_ns) = (Text::Of(latest), Text::Of(&latest.0));
        reading.width_ns = Text::Of(width_ns);
    }
    if in_json {
        page.json(&values.fields());
        page.take_back("}".len());
        page.json_fields(&reading);
        return page.push(b"\n");
    }
    let types::Reading { earliest, latest, layout, disruption_marker, .. } = reading;
    let (width, age) = (window.map(|it| Milliseconds(it.width_ns())), age_ns.map(Milliseconds));
    let (width, age) = (Text::maybe(width.as_ref()), Text::maybe(age.as_ref()));
    page.display(&format_args!(
        "status       {values}\
         earliest     {earliest}\n\
         latest       {latest}\n\
         width        {width}\n\
         age          {age}\n\
         layout       {layout}\n\
         marker       {disruption_marker}\n"
    ));
}

pub(super) fn health<const N: usize>(_: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    call.reply.begin(StatusCode::Ok, ContentType::Text).push(b"ok\n");
    Ok(())
}

/// Without arguments, a node that loses contact with all others stays ready: a failure of the network must not take all
/// nodes out of service.
pub(super) fn readiness<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (needs_leader, has_to_lead) = (call.switch("leader")?, call.switch("leads")?);
    let is_unfit = match api.leadership().valid {
        Validity::Yes(_) => false,
        Validity::Unknown => has_to_lead,
        Validity::No => has_to_lead || needs_leader,
    };
    let lacks_lock = call.get("holds").is_some_and(|name| !api.locks.is_held(&api.clocks(), name));
    let (status, voting) = (api.node.status(), api.voting);
    let why = if status.leaving {
        "leaving"
    } else if lacks_lock {
        "no client of this agent holds the lock"
    } else if api.ready && is_unfit {
        return Err(call.refuse(StatusCode::NotReady, &api.summary()));
    } else if api.ready {
        return health(api, call);
    } else if voting.awaits_clock {
        "this node may vote, and needs a clock with a bound; see: midge clock"
    } else if voting.awaits_disk {
        "this node may vote, and waits for its disk, or until promise_ms has passed since its start"
    } else if voting.awaits_replacement {
        "this node has lost its vote in a restart, and waits until the leader has replaced that voter"
    } else if status.seeds.is_empty() && api.seeds.has_unresolved() {
        "not joined yet: names do not resolve"
    } else if status.seeds.is_empty() && api.seeds.is_waiting() {
        "not joined yet: waiting for --join-file or --join-cmd"
    } else if voting.awaits_council && status.joined {
        "this node may have to replace a voter, but has not found the council; see: midge status"
    } else {
        "not joined yet: no seed has accepted this node; see the log"
    };
    Err(call.refuse(StatusCode::NotReady, &why))
}

pub(super) fn page<const N: usize>(_: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    call.reply.begin(StatusCode::Ok, ContentType::Html).push(PAGE);
    Ok(())
}

pub(super) fn change_log<const N: usize>(_: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let Some((level, filter)) = call.get("level").and_then(find_level) else {
        return Err(call.invalid("level", &"give one of error, warn, info, debug, trace"));
    };
    log::set_max_level(filter);
    call.answer(&types::LogLevel { level }, &format_args!("level: {level}"))
}
