//! The options of `midge agent`. Each has a function that checks the value and stores it in the settings, except
//! `--cluster` and `--api`, which `mod.rs` reads.
//!
//! Values are stored in the order of these tables. `--bind` has to come before `--advertise`, whose check needs it.

use midge::Duration;

use super::values::{
    add_founder, add_nameserver, add_network, add_seed, add_tag, checked, clock_segments, command,
    number, path, set_address, set_advertised, set_bootstrap, set_claim_lease, set_lease, set_name,
    store,
};
use crate::cli::options::{Group, Opt, Topic, Value};
use crate::cli::packed::text;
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
        topic: Some(&Topic {
            name: "joining",
            summary: "whom the agent joins",
            notes: text!(
                "--join, --join-file and --join-cmd list members, by address or by name. All nodes can have \
                 the same list: a node ignores its own address. A node whose list has no other address starts \
                 the cluster. The agent looks up names in /etc/hosts, then by DNS. It repeats this often until \
                 a member answers, and later every few minutes and at SIGHUP.\n\n\
             example: midge agent --join seeds.example.com,10.0.0.2:7000"
            ),
        }),
    },
    Group {
        options: SEALING,
        topic: Some(&Topic {
            name: "sealing",
            summary: "who may take part",
            notes: text!(
                "Every datagram is encrypted, and only nodes with the key take part. The agent needs --key-file, \
                 or the key itself in MIDGE_KEY. With --seal off, anybody who reaches its port can join.\n\n\
                 The key file has one key a line, at most four. Nodes encrypt with the first one. To encrypt a \
                 running cluster, restart each node with the key and --seal accept. Then restart each without \
                 --seal.\n\n\
             example: midge agent --key-file /etc/midge/key"
            ),
        }),
    },
    Group {
        options: COUNCIL,
        topic: Some(&Topic {
            name: "council",
            summary: "who leads the cluster",
            notes: text!(
                "Only a node with --state-dir votes, or founds a council. Only founders use --claim-lease, --voters and --lease.\n\n\
             example: midge agent --bootstrap-members a,b,c --state-dir /var/lib/midge"
            ),
        }),
    },
    Group {
        options: CLOCKBOUND,
        topic: Some(&Topic {
            name: "clockbound",
            summary: "clocks with a known error",
            notes: text!("example: midge agent --clockbound /var/run/clockbound/shm0"),
        }),
    },
];

const MAIN: &[Opt] = &[
    Opt::new("bind ADDR[:PORT]", text!("UDP address to listen on; default [::]:6434"))
        .set(|settings, _, value| set_address(&mut settings.network.bind, value, DEFAULT_PORT)),
    Opt::new("advertise ADDR[:PORT]",
        text!("address that other nodes send to; default: --bind, or the one from which this node reaches a seed"),
    )
    .set(|settings, _, value| set_advertised(&mut settings.network, value)),
    Opt::new("join HOST[:PORT],...", text!("members to join through, by address or name")).set(add_seed),
    Opt::new("cluster NAME", text!("name of the cluster to join; default \"default\"")),
    Opt::new("name NAME", text!("name of this node; default: the short host name"))
        .set(|settings, _, value| set_name(&mut settings.member.name, value)),
    Opt::new("tag KEY=VALUE,...", text!("tags of this node, which all members see"))
        .set(|settings, _, value| add_tag(&mut settings.member.tags, value)),
    Opt::new("period MS", text!("protocol period, the same on all nodes; default 1000")).set(
        |settings, _, value| {
            let ms = number(value, 50..=60_000, "milliseconds from 50 to 60000");
            store(&mut settings.member.period_ms, ms)
        },
    ),
    Opt::new("api PATH",
        text!("socket for clients; default /run/midge/CLUSTER.sock, or midge-CLUSTER.sock in $XDG_RUNTIME_DIR"),
    ),
    Opt::new("api-group GROUP", text!("group that may use the socket of --api")).set(|settings, _, value| {
        let group = find_group(value.text).ok_or("no group in /etc/group, and no number of a group");
        store(&mut settings.api.access.group, checked(value, group).map(Some))
    }),
    Opt::new("api-mode MODE", text!("permissions of the socket of --api; default 660")).set(
        |settings, _, value| {
            let mode = parse_digits(value.text, 8).filter(|mode| *mode <= 0o777);
            let mode = mode.ok_or("not a mode from 0 to 777, like 660");
            store(&mut settings.api.access.mode, checked(value, mode).map(|mode| mode as u32))
        },
    ),
    Opt::new("http ADDR[:PORT]", text!("status page and read-only API over TCP; port 6435"))
        .set(|settings, _, value| set_address(&mut settings.api.http, value, HTTP_PORT)),
    Opt::new("metrics ADDR[:PORT]", text!("metrics (Prometheus) and health over TCP; port 6435"))
        .set(|settings, _, value| set_address(&mut settings.api.metrics, value, HTTP_PORT)),
    Opt::new("on-event CMD", text!("run CMD at each event, without a shell; JSON on stdin"))
        .set(|settings, _, value| command(settings, Job::Event, value)),
    Opt::new("log LEVEL", text!("error, warn, info (default), debug or trace")).set(
        |settings, _, value| {
            let level = logger::find_level(value.text);
            let level = level.ok_or("none of error, warn, info, debug or trace");
            store(&mut settings.log, checked(value, level).map(|(_, level)| level))
        },
    ),
];

const JOINING: &[Opt] = &[
    Opt::new("join-file PATH",
        text!("file with members to join through, one a line; read again when it changes"),
    )
    .set(|settings, _, value| store(&mut settings.join_file, path(value).map(Some))),
    Opt::new("join-cmd CMD",
        text!("program that prints members to join through, one a line, within 30 s; runs at the start, and again \
               while this node leads, lacks a leader or is alone"),
    )
    .set(|settings, seeds, value| {
        command(settings, Job::Seeds, value)?;
        seeds.wait_for(Source::Command);
        Ok(())
    }),
    Opt::new("state-dir DIR",
        text!("directory in which this node remembers members, its id and its vote"),
    )
    .set(|settings, _, value| store(&mut settings.state_dir, path(value).map(Some))),
    Opt::new("dns ADDR[:PORT],...", text!("nameservers to ask, in this order; default: those of /etc/resolv.conf"))
        .set(|settings, _, value| add_nameserver(&mut settings.network.dns, value)),
    Opt::new("allow-cidr NET,...",
        text!("accept datagrams only from these networks, such as 10.0.0.0/8; add 127.0.0.0/8 if other members \
               run on this machine"),
    )
    .set(|settings, _, value| add_network(&mut settings.network.allowed, value)),
];

const SEALING: &[Opt] = &[
    Opt::new("key-file PATH", text!("file with the keys of the cluster, from midge keygen; read again when it changes"))
        .set(|settings, _, value| store(&mut settings.keys.file, path(value).map(Some))),
    Opt::new("seal require|accept|off",
        text!("require (default): only nodes with the key take part; accept: those without a key, too; off: this \
               node has no key"),
    )
    .set(|settings, _, value| {
        let sealing = value.choose(&SEAL_CHOICES).ok_or(NO_SEAL_CHOICE);
        store(&mut settings.keys.sealing, checked(value, sealing))
    }),
];

const COUNCIL: &[Opt] = &[
    Opt::new("bootstrap", text!("this node founds a council if there is none")).set(|settings, _, value| {
        if value.is_on() {
            set_bootstrap(&mut settings.council, Bootstrap::Alone, value)
        } else {
            Ok(())
        }
    }),
    Opt::new("bootstrap-members HOST[:PORT],...",
        text!("1, 3, 5 or 7 founders; the same list on each of them"),
    )
    .set(|settings, _, value| add_founder(&mut settings.council, value)),
    Opt::new("bootstrap-cmd CMD", text!("program that keeps the claim in an outside store")).set(
        |settings, _, value| {
            command(settings, Job::FoundingClaim, value)?;
            set_bootstrap(&mut settings.council, Bootstrap::FoundingClaim, value)
        },
    ),
    Opt::new("claim-lease MS",
        text!("time after which a cluster with --bootstrap-cmd replaces lost voters; 0 = never; default 60000"),
    )
    .set(|settings, _, value| set_claim_lease(&mut settings.council.constants, value)),
    Opt::new("voters auto|N",
        text!("1, 3, 5 or 7; auto (default): 3, or 5 above 60 members"),
    )
    .set(|settings, _, value| {
        let voters = value.choose(&[("auto", 0), ("1", 1), ("3", 3), ("5", 5), ("7", 7)]);
        let voters = voters.ok_or("none of auto, 1, 3, 5 or 7");
        store(&mut settings.council.constants.voters, checked(value, voters))
    }),
    Opt::new("voter auto|never", text!("whether this node may become a voter")).set(
        |settings, _, value| match value.choose(&[("auto", true), ("never", false)]) {
            Some(true) => Ok(()),
            Some(false) => {
                add_tag(&mut settings.member.tags, &Value { text: "voter=never", ..*value })
            }
            None => checked(value, Err("neither auto nor never")),
        },
    ),
    Opt::new("keep-vote",
        text!("keep the vote when the address or the machine changes; unsafe if a copy of --state-dir may run"),
    )
    .set(|settings, _, value| {
        settings.council.keeps_vote = value.is_on();
        Ok(())
    }),
    Opt::new("eligible-after MS",
        text!("least age to replace a healthy voter; default 30000"),
    )
    .set(|settings, _, value| {
        let ms = number(value, 0..=86_400_000, "milliseconds up to 86400000");
        store(&mut settings.council.eligible_after_ms, ms)
    }),
    Opt::new("lease MS",
        text!("how long a leader leads unanswered; default 1000"),
    )
    .set(|settings, _, value| set_lease(&mut settings.council.constants, value)),
    Opt::new("require-clockbound", text!("vote and lead only while ClockBound gives the time")).set(
        |settings, _, value| store(&mut settings.clock.required, Ok(value.is_on())),
    ),
    Opt::new("on-leader CMD", text!("run CMD if the leader changes; for jobs, see midge lead"))
        .set(|settings, _, value| command(settings, Job::Leader, value)),
    Opt::new("publish-cmd CMD",
        text!("run CMD on the leader; stdin lists seeds for new nodes"),
    )
    .set(|settings, _, value| command(settings, Job::Publish, value)),
    Opt::new("publish-every SECS", text!("repeat --publish-cmd after SECS; 0 = never; default 600")).set(
        |settings, _, value| {
            let secs = number(value, 0..=86_400, "seconds up to 86400")?;
            settings.publish_interval = Duration::from_secs(secs.into());
            Ok(())
        },
    ),
    Opt::new("on-term leave|stop", text!("what SIGTERM does; default: stop if --state-dir is given"))
        .set(|settings, _, value| {
            let leaves = value.choose(&[("leave", true), ("stop", false)]);
            let leaves = leaves.ok_or("neither leave nor stop");
            store(&mut settings.leaves_on_sigterm, checked(value, leaves).map(Some))
        }),
];

const CLOCKBOUND: &[Opt] = &[
    Opt::new("clockbound auto|PATH|off",
        text!("file in which the ClockBound daemon gives the time; auto (default): the one in /var/run/clockbound; \
               off: none"),
    )
    .set(|settings, _, value| store(&mut settings.clock.segments, clock_segments(value))),
    Opt::new("max-drift-ppm N",
        text!("how much a clock may drift: 1 to 100000 parts per million; only founders use this option; default 500"),
    )
    .set(|settings, _, value| {
        // Under gVisor, a time service may slew each clock by 10%.
        let ppm = number(value, 1..=100_000, "parts per million from 1 to 100000")?;
        settings.clock.max_drift_ppm = ppm;
        settings.council.constants.drift_ppm = ppm;
        Ok(())
    }),
];
