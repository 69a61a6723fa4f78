//! The table of commands.
//!
//! To add a command, add a row with a function that runs it. To add an option, add it to the row, and read it by name
//! in that function. The options of `midge agent` are in `agent/options.rs`.

use super::options::Options;
use super::table::{Command, Group, Operands, Opt, option, page};
use super::{Failure, agent, clock, decode, holders, inbox, job, requests, write};
use crate::services::keys;
use crate::sys::os::Reason;

/// For commands that print what an agent knows.
const SHOW: Group = group(&[
    option!("json", "print JSON"),
    option!("watch", "print again every second"),
    option!("cluster NAME", "ask the agent of this cluster; default \"default\""),
    option!("api PATH", "ask the agent at this socket"),
]);

/// For other commands that talk to an agent: the last two options of [`SHOW`].
const ASK: Group = group(SHOW.options.split_at(2).1);

const JSON_LINES: Opt = option!("json", "print JSON, one object a line");
const TAG: Opt = option!("tag K=V,...", "only members with these tags; a key twice: either value");
const TIMEOUT: Opt = option!("timeout TIME", "how long to wait for an answer; default 10s");
const WAIT: Opt = option!("wait TIME", "give up after TIME, such as 0 or 30s; default: never");
const START_DELAY: Opt = option!(
    "start-delay TIME",
    "give a busy node this long to end its CMD; default 0, but more under a CPU limit"
);

const HEALTH: Group = group(&[
    option!("health-cmd CMD", "run the job only while this check passes; no shell"),
    option!("health-interval TIME", "how often the check runs; default 1s"),
    option!("health-timeout TIME", "a longer check fails; default 2s"),
    option!("health-start-period TIME", "the check tests the job, which has TIME to pass it"),
]);

const fn group(options: &'static [Opt]) -> Group {
    Group { options, topic: None }
}

pub(super) static COMMANDS: [Command; 29] = [
    Command {
        page: page!(
            "agent [OPTION ...]",
            "run the agent of this node",
            "More options: midge help joining|sealing|council|clockbound\n\n\
             SIGINT: leave, then stop. SIGTERM: see midge help council. SIGUSR1: log state.\n\n\
             example: midge agent --key-file midge.key --join 10.0.0.1 --tag zone=eu-1a"
        ),
        options: agent::OPTIONS,
        operands: Operands::ZERO,
        run: agent::run,
    },
    Command {
        page: page!(
            "members [OPTION ...]",
            "who is in the cluster",
            "example: midge members --watch"
        ),
        options: &[
            group(&[
                option!("quiet", "print only addresses; without --state, of live members"),
                option!("state S,...", "only members that are alive, suspect, failed or left"),
                TAG,
            ]),
            SHOW,
        ],
        operands: Operands::ZERO,
        run: requests::members,
    },
    Command {
        page: page!(
            "status [OPTION ...]",
            "this node at a glance",
            "example: until midge status --check; do sleep 1; done"
        ),
        options: &[
            group(&[option!(
                "check",
                "print nothing; exit 0 if this node has joined, and its council has a leader, else 3"
            )]),
            SHOW,
        ],
        operands: Operands::ZERO,
        run: requests::status,
    },
    Command {
        page: page!(
            "leader [OPTION ...]",
            "who leads the cluster",
            "example: midge leader --check --for 500ms && ./short-job"
        ),
        options: &[
            group(&[
                option!("check", "print nothing; exit 0 if this node leads, else 3"),
                option!("for TIME", "with --check: and no other node can lead for TIME"),
                option!("confirm", "let most voters confirm that the leader still leads"),
            ]),
            SHOW,
        ],
        operands: Operands::ZERO,
        run: requests::leader,
    },
    Command {
        page: page!(
            "lead [OPTION ...] -- CMD [ARG ...]",
            "run CMD while leading",
            "CMD stays in the foreground, and finds the fencing token in MIDGE_TOKEN. It gets SIGTERM and then \
             SIGKILL before another node can lead. It starts again when this node leads again, except with --wait 0.\n\n\
             Exit status: that of CMD; 124: --wait is over; 125: midge failed, or ended CMD; 126, 127: CMD cannot \
             start.\n\n\
             example: midge lead --wait 0 --quiet -- ./nightly-report"
        ),
        options: &[
            group(&[WAIT, option!("quiet", "do not say that another node leads"), START_DELAY]),
            HEALTH,
            ASK,
        ],
        operands: Operands::ZERO.and_program(),
        run: job::run,
    },
    Command {
        page: page!(
            "lock NAME [OPTION ...] -- CMD [ARG ...]",
            "run CMD with a lock",
            "CMD runs once, as under midge lead, with the same exit statuses. It ends before another node can get the \
             lock. Without a leader, midge waits up to 10 s longer than --wait says, and then fails.\n\n\
             example: midge lock backup --wait 0 --at-least 5m -- ./backup"
        ),
        options: &[
            group(&[
                option!("slots N", "let N programs hold the lock at once; default 1"),
                WAIT,
                option!("at-least TIME", "keep the lock this long, even if CMD ends earlier"),
                option!("note TEXT", "midge holder shows this, such as an address"),
                option!("again", "after midge has ended CMD, wait for the lock again"),
                START_DELAY,
            ]),
            HEALTH,
            ASK,
        ],
        operands: Operands::ONE.and_program(),
        run: job::run,
    },
    Command {
        page: page!(
            "holder NAME [OPTION ...]",
            "who holds this lock",
            "Prints a line for each holder: node, address, fencing token and note. Exit status 3: nobody holds the \
             lock.\n\n\
             example: midge holder primary --watch"
        ),
        options: &[group(&[JSON_LINES, option!("watch", "print again after each change")]), ASK],
        operands: Operands::ONE,
        run: holders::holder,
    },
    Command {
        page: page!(
            "unlock NAME [OPTION ...]",
            "take a lock from its holder",
            "The job of the holder ends first, and then the lock passes on. That takes about 5 s at most.\n\n\
             example: midge unlock backup"
        ),
        options: &[ASK],
        operands: Operands::ONE,
        run: holders::unlock,
    },
    Command {
        page: page!("locks [OPTION ...]", "who holds which lock", "example: midge locks --watch"),
        options: &[SHOW],
        operands: Operands::ZERO,
        run: requests::locks,
    },
    Command {
        page: page!(
            "owner KEY ... [OPTION ...]",
            "which member owns a key",
            "Prints the name of a live member for each KEY. All nodes that know the same members name the same one, \
             and few keys move when members come and go.\n\n\
             example: midge owner shard-7 --tag role=worker"
        ),
        options: &[group(&[TAG, JSON_LINES]), ASK],
        operands: Operands::ONE_OR_MORE,
        run: requests::owner,
    },
    Command {
        page: page!(
            "send [OPTION ...] [TEXT|-]",
            "ask a program on the leader",
            "Sends TEXT or stdin, 16 KiB at most, to midge inbox on the leader, and prints the answer. Exit status 1: \
             no answer.\n\n\
             example: midge send 'which shard is free?'"
        ),
        options: &[
            group(&[
                option!("to NODE", "ask the member with this name or address instead"),
                TIMEOUT,
            ]),
            ASK,
        ],
        operands: Operands::OPTIONAL,
        run: requests::send,
    },
    Command {
        page: page!(
            "broadcast [OPTION ...] [TEXT|-]",
            "ask programs on all members",
            "Like midge send, but asks all live members. Exit status 1: some have not answered.\n\n\
             example: midge broadcast --tag role=web reload"
        ),
        options: &[
            group(&[
                TAG,
                option!("to NODE,...", "only the members with these names or addresses"),
                option!("skip-self", "not this node"),
                TIMEOUT,
                JSON_LINES,
            ]),
            ASK,
        ],
        operands: Operands::OPTIONAL,
        run: requests::broadcast,
    },
    Command {
        page: page!(
            "inbox [OPTION ...] --exec CMD",
            "answer messages with CMD",
            "CMD has the time that the sender allows. It finds the sender in MIDGE_MESSAGE_FROM, and the fencing token \
             of the leader in MIDGE_TOKEN.\n\n\
             example: midge inbox --exec ./answer"
        ),
        options: &[
            group(&[
                option!(
                    "exec CMD",
                    "run CMD without a shell; it reads the message from stdin, and prints the answer"
                ),
                option!("kind send|broadcast", "only messages of this kind"),
            ]),
            ASK,
        ],
        operands: Operands::ZERO,
        run: inbox::inbox,
    },
    Command {
        page: page!(
            "voters [OPTION ...]",
            "who elects the leader",
            "example: midge voters --watch"
        ),
        options: &[SHOW],
        operands: Operands::ZERO,
        run: requests::voters,
    },
    Command {
        page: page!(
            "transfer [NODE]",
            "make another voter lead",
            "NODE is an address, an id or a name. Without it, the leader chooses.\n\n\
             example: midge transfer 10.0.0.2"
        ),
        options: &[ASK],
        operands: Operands::OPTIONAL,
        run: requests::transfer,
    },
    Command {
        page: page!(
            "config get\nconfig set KEY=VALUE ...",
            "settings of the council",
            "lease_ms      how long a leader leads without an answer from the voters\n\
             promise_ms    the upper limit of lease_ms: raise it first, and lower it last\n\
             heartbeat_ms  at most a quarter of lease_ms\n\
             drift_ppm     how much clocks drift at most, in parts per million\n\
             voters        1, 3, 5 or 7; 0: midge chooses\n\n\
             example: midge config set lease_ms=800 heartbeat_ms=200"
        ),
        options: &[SHOW],
        operands: Operands::ANY,
        run: requests::config,
    },
    Command {
        page: page!(
            "recover --plan | --force",
            "recover from lost voters",
            "If most voters are lost for good, make sure that they stay off, and use --force on one node. A cluster \
             with --bootstrap-cmd heals itself.\n\n\
             example: midge recover --plan"
        ),
        options: &[
            group(&[
                option!("plan", "print the voters, and whether --force is possible"),
                option!("force", "make this node the only voter"),
            ]),
            SHOW,
        ],
        operands: Operands::ZERO,
        run: requests::recover,
    },
    Command {
        page: page!(
            "clock [OPTION ...]",
            "the time, with its error",
            "True time is between earliest and latest. Exit status 1: the error is unknown.\n\n\
             example: midge clock --segment /var/run/clockbound/shm0"
        ),
        options: &[
            group(&[option!("segment PATH", "read this file of ClockBound; needs no agent")]),
            SHOW,
        ],
        operands: Operands::ZERO,
        run: clock::clock,
    },
    Command {
        page: page!(
            "events [OPTION ...]",
            "what happens, as it happens",
            "Exit status 0: the agent has left the cluster; 4: it has stopped otherwise.\n\n\
             example: midge events --since 0 | grep member_failed"
        ),
        options: &[
            group(&[
                option!("since ID", "begin after this event; 0: with the oldest one"),
                JSON_LINES,
            ]),
            ASK,
        ],
        operands: Operands::ZERO,
        run: requests::events,
    },
    Command {
        page: page!("stats [OPTION ...]", "counters of the agent", "example: midge stats --watch"),
        options: &[SHOW],
        operands: Operands::ZERO,
        run: requests::stats,
    },
    Command {
        page: page!(
            "join HOST[:PORT] ...",
            "join through other members",
            "The agent tries the hosts until one answers: see midge status.\n\n\
             example: midge join 10.0.0.1"
        ),
        options: &[ASK],
        operands: Operands::ONE_OR_MORE,
        run: requests::join,
    },
    Command {
        page: page!(
            "forget NODE ...",
            "mark failed members as left",
            "NODE is an address, an id or a name.\n\n\
             example: midge forget 10.0.0.7"
        ),
        options: &[ASK],
        operands: Operands::ONE_OR_MORE,
        run: requests::forget,
    },
    Command {
        page: page!(
            "tag set KEY=VALUE ...\ntag rm KEY ...",
            "change tags of this node",
            "The change lasts until the agent stops.\n\n\
             example: midge tag set zone=eu-1a"
        ),
        options: &[ASK],
        operands: Operands::ANY,
        run: requests::tag,
    },
    Command {
        page: page!(
            "log LEVEL",
            "change the log level",
            "LEVEL is error, warn, info, debug or trace.\n\n\
             example: midge log debug"
        ),
        options: &[ASK],
        operands: Operands::ONE,
        run: requests::log,
    },
    Command {
        page: page!(
            "leave [OPTION ...]",
            "leave, and stop the agent",
            "Returns when the agent has stopped. A voter first hands over its vote. That takes about a second, and at \
             most 25 s and promise_ms.\n\n\
             example: midge leave"
        ),
        options: &[ASK],
        operands: Operands::ZERO,
        run: requests::leave,
    },
    Command {
        page: page!(
            "decode [OPTION ...] [FILE]",
            "explain captured datagrams",
            "FILE or stdin is a capture (pcap), or hexadecimal digits with an empty line between datagrams. \
             MIDGE_CLUSTER and MIDGE_KEY_FILE are ignored. Exit status 1: a datagram cannot be read.\n\n\
             example: tcpdump -i any -c 20 -w - udp port 6434 | midge decode"
        ),
        options: &[group(&[
            option!("cluster NAME", "check that the datagrams are of this cluster"),
            option!("key-file PATH", "decrypt with these keys, for --cluster or \"default\""),
            JSON_LINES,
        ])],
        operands: Operands::OPTIONAL,
        run: decode::decode,
    },
    Command {
        page: page!(
            "key list\nkey use KEY\nkey remove KEY",
            "the keys of all members",
            "KEY is a fingerprint from midge key list. To change the key: add a new one to the key file of each node, \
             use it, then remove the old one. If a live member refuses or does not answer, nothing changes.\n\n\
             example: midge key use 0123456789abcdef"
        ),
        options: &[
            group(&[option!(
                "without ADDR,...",
                "do not ask these members; locks=no: no midge-mini"
            )]),
            SHOW,
        ],
        operands: Operands::ANY,
        run: requests::key,
    },
    Command {
        page: page!(
            "keygen",
            "make a key for the cluster",
            "Prints a new key for the --key-file of all nodes.\n\n\
             example: (umask 077; midge keygen >/etc/midge/key)"
        ),
        options: &[],
        operands: Operands::ZERO,
        run: print_new_key,
    },
    Command {
        page: page!("version", "print the version", "example: midge version"),
        options: &[],
        operands: Operands::ZERO,
        run: |_| write(concat!("midge ", env!("CARGO_PKG_VERSION"), "\n").as_bytes()),
    },
];

fn print_new_key(_: &Options) -> Result<(), Failure> {
    let line = keys::new_key_line().map_err(|error| {
        Failure::failed(format_args!("cannot get random numbers: {}", Reason(error)))
    })?;
    write(&line)
}
