//! The options of `midge agent`. Each has a function that checks the value and stores it in the settings, except
//! `--cluster` and `--api`, which `mod.rs` reads.
//!
//! Values are stored in the order of these tables. `--bind` has to come before `--advertise`, whose check needs it.

use midge::Duration;

use super::error::Wrong;
use super::values::{
    add_founder, add_nameserver, add_network, add_tag, clock_segments, command, host, number,
    set_address, set_advertised, set_bootstrap, set_claim_lease, set_lease, set_name, set_path,
    store,
};
use crate::cli::options::{among, is_on};
use crate::cli::table::{Group, Opt, option, page};
use crate::discovery::address::{DEFAULT_PORT, HTTP_PORT};
use crate::discovery::seeds::Source;
use crate::runtime::{Bootstrap, Job};
use crate::services::keys::{NO_SEAL_CHOICE, SEAL_CHOICES};
use crate::sys::group::find_group;
use crate::sys::logger;
use crate::sys::text::parse_digits;

pub(crate) const OPTIONS: &[Group] = &[
    Group { options: MAIN, topic: None },
    Group {
        options: JOINING,
        topic: Some(page!(
            "joining",
            "whom the agent joins",
            "--join, --join-file and --join-cmd list members, by address or by name. All nodes can have the same list. \
             The agent tries it until a member answers, and later every few minutes and at SIGHUP.\n\n\
             example: midge agent --join seeds.example.com,10.0.0.2:7000"
        )),
    },
    Group {
        options: SEALING,
        topic: Some(page!(
            "sealing",
            "who may take part",
            "The agent needs --key-file, or the key itself in MIDGE_KEY. With --seal off, anybody who reaches its port \
             can join. To encrypt a running cluster, restart each node with the key and --seal accept, then without \
             --seal.\n\n\
             example: midge agent --key-file /etc/midge/key"
        )),
    },
    Group {
        options: COUNCIL,
        topic: Some(page!(
            "council",
            "who leads the cluster",
            "Only a node with --state-dir votes, or founds a council. Only founders use --claim-lease, --voters and \
             --lease.\n\n\
             example: midge agent --bootstrap-members a,b,c --state-dir /var/lib/midge"
        )),
    },
    Group {
        options: CLOCKBOUND,
        topic: Some(page!(
            "clockbound",
            "clocks with a known error",
            "example: midge agent --clockbound /var/run/clockbound/shm0"
        )),
    },
];

const MAIN: &[Opt] = &[
    option!("bind ADDR[:PORT]", "UDP address to listen on; default [::]:6434")
        .set(|settings, _, text| set_address(&mut settings.network.bind, text, DEFAULT_PORT)),
    option!("advertise ADDR[:PORT]", "address that other nodes send to, if not --bind")
        .set(|settings, _, text| set_advertised(&mut settings.network, text)),
    option!("join HOST[:PORT],...", "members to join through, by address or name")
        .set(|_, seeds, text| seeds.add(Source::Options, host(text)?).map_err(Wrong::Host)),
    option!("cluster NAME", "name of the cluster; default \"default\""),
    option!("name NAME", "name of this node; default: the short host name")
        .set(|settings, _, text| set_name(&mut settings.member.name, text)),
    option!("tag KEY=VALUE,...", "tags of this node, which all members see")
        .set(|settings, _, text| add_tag(&mut settings.member.tags, text)),
    option!("period MS", "protocol period, the same on all nodes; default 1000").set(
        |settings, _, text| {
            store(
                &mut settings.member.period_ms,
                number(text, 50..=60_000, "milliseconds from 50 to 60000")?,
            )
        },
    ),
    option!("api PATH", "socket for clients; default /run/midge/CLUSTER.sock"),
    option!("api-group GROUP", "group that may use this socket").set(|settings, _, text| {
        let group =
            find_group(text).ok_or(Wrong::Is("no group in /etc/group, and no number of a group"));
        store(&mut settings.api.access.group, Some(group?))
    }),
    option!("api-mode MODE", "permissions of this socket; default 660").set(|settings, _, text| {
        let mode = parse_digits(text, 8).filter(|mode| *mode <= 0o777);
        let mode = mode.ok_or(Wrong::Is("not a mode from 0 to 777, like 660"))?;
        store(&mut settings.api.access.mode, mode as u32)
    }),
    option!("http ADDR[:PORT]", "status page and read-only API over TCP; port 6435")
        .set(|settings, _, text| set_address(&mut settings.api.http, text, HTTP_PORT)),
    option!("metrics ADDR[:PORT]", "metrics (Prometheus) and health over TCP; port 6435")
        .set(|settings, _, text| set_address(&mut settings.api.metrics, text, HTTP_PORT)),
    option!("on-event CMD", "run CMD at each event, without a shell; JSON on stdin")
        .set(|settings, _, text| command(settings, Job::Event, text)),
    option!("log LEVEL", "error, warn, info (default), debug or trace").set(|settings, _, text| {
        let level =
            logger::find_level(text).ok_or(Wrong::Is("none of error, warn, info, debug or trace"));
        store(&mut settings.log, level?.1)
    }),
];

const JOINING: &[Opt] = &[
    option!("join-file PATH", "file with members, one a line; it may change")
        .set(|settings, _, text| set_path(&mut settings.join_file, text)),
    option!("join-cmd CMD", "program that prints members, one a line, within 30 s").set(
        |settings, seeds, text| {
            seeds.wait_for(Source::Command);
            command(settings, Job::Seeds, text)
        },
    ),
    option!("state-dir DIR", "where this node remembers members, its id and its vote")
        .set(|settings, _, text| set_path(&mut settings.state_dir, text)),
    option!("dns ADDR[:PORT],...", "nameservers to ask; default: those of /etc/resolv.conf")
        .set(|settings, _, text| add_nameserver(&mut settings.network.dns, text)),
    option!("allow-cidr NET,...", "accept datagrams only from networks like 10.0.0.0/8")
        .set(|settings, _, text| add_network(&mut settings.network.allowed, text)),
];

const SEALING: &[Opt] = &[
    option!("key-file PATH", "file with keys from midge keygen; it may change")
        .set(|settings, _, text| set_path(&mut settings.keys.file, text)),
    option!("seal require|accept|off", "whether others need the key; default require").set(
        |settings, _, text| {
            let choice = SEAL_CHOICES.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
            store(&mut settings.keys.sealing, choice.ok_or(Wrong::Is(NO_SEAL_CHOICE))?.1)
        },
    ),
];

const COUNCIL: &[Opt] = &[
    option!("bootstrap", "this node founds a council if there is none").set(|settings, _, text| {
        if is_on(text) { set_bootstrap(&mut settings.council, Bootstrap::Alone) } else { Ok(()) }
    }),
    option!(
        "bootstrap-members HOST[:PORT],...",
        "1, 3, 5 or 7 founders; the same list on each of them"
    )
    .set(|settings, _, text| add_founder(&mut settings.council, text)),
    option!("bootstrap-cmd CMD", "program that keeps the claim in an outside store").set(
        |settings, _, text| {
            command(settings, Job::FoundingClaim, text)?;
            set_bootstrap(&mut settings.council, Bootstrap::FoundingClaim)
        },
    ),
    option!("claim-lease MS", "when the claim replaces lost voters; 0 = never; default 60000")
        .set(|settings, _, text| set_claim_lease(&mut settings.council.constants, text)),
    option!("voters auto|N", "1, 3, 5 or 7; auto (default): 3, or 5 above 60 members").set(
        |settings, _, text| {
            let choice =
                among(text, "auto 1 3 5 7").ok_or(Wrong::Is("none of auto, 1, 3, 5 or 7"))?;
            store(&mut settings.council.constants.voters, [0, 1, 3, 5, 7][choice])
        },
    ),
    option!("voter auto|never", "whether this node may become a voter").set(|settings, _, text| {
        match among(text, "auto never").ok_or(Wrong::Is("neither auto nor never"))? {
            0 => Ok(()),
            _ => add_tag(&mut settings.member.tags, "voter=never"),
        }
    }),
    option!(
        "keep-vote",
        "keep the vote at a new address or machine; unsafe if a copy of --state-dir may run"
    )
    .set(|settings, _, text| store(&mut settings.council.keeps_vote, is_on(text))),
    option!("eligible-after MS", "least age to replace a healthy voter; default 30000").set(
        |settings, _, text| {
            let ms = number(text, 0..=86_400_000, "milliseconds up to 86400000")?;
            store(&mut settings.council.eligible_after_ms, ms)
        },
    ),
    option!("lease MS", "how long a leader leads unanswered; default 1000")
        .set(|settings, _, text| set_lease(&mut settings.council.constants, text)),
    option!("require-clockbound", "vote and lead only while ClockBound gives the time")
        .set(|settings, _, text| store(&mut settings.clock.required, is_on(text))),
    option!("on-leader CMD", "run CMD if the leader changes; for jobs, see midge lead")
        .set(|settings, _, text| command(settings, Job::Leader, text)),
    option!("publish-cmd CMD", "run CMD on the leader; stdin lists seeds for new nodes")
        .set(|settings, _, text| command(settings, Job::Publish, text)),
    option!("publish-every SECS", "repeat --publish-cmd after SECS; 0 = never; default 600").set(
        |settings, _, text| {
            let secs = number(text, 0..=86_400, "seconds up to 86400")?;
            store(&mut settings.publish_interval, Duration::from_secs(secs.into()))
        },
    ),
    option!("on-term leave|stop", "what SIGTERM does; default: stop with --state-dir").set(
        |settings, _, text| {
            let choice = among(text, "leave stop").ok_or(Wrong::Is("neither leave nor stop"))?;
            store(&mut settings.leaves_on_sigterm, Some(choice == 0))
        },
    ),
];

const CLOCKBOUND: &[Opt] = &[
    option!(
        "clockbound auto|PATH|off",
        "file of the daemon; auto (default): in /var/run/clockbound"
    )
    .set(|settings, _, text| store(&mut settings.clock.segments, clock_segments(text)?)),
    option!("max-drift-ppm N", "for founders: how much a clock may drift; default 500").set(
        |settings, _, text| {
            // Under gVisor, a time service may slew each clock by 10%.
            let ppm = number(text, 1..=100_000, "parts per million from 1 to 100000")?;
            settings.clock.max_drift_ppm = ppm;
            store(&mut settings.council.constants.drift_ppm, ppm)
        },
    ),
];
