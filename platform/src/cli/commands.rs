//! The table of commands. Help, man page and completions are made from it.
//!
//! To add a command, add a row with a function that runs it. To add an option, add an [`Opt`] to the row, and read it
//! by name in that function. The options of `midge agent` are in `agent/options.rs`.

use super::options::{Group, Opt, Options};
use super::packed::{Packed, text};
use super::{
    Failure, agent, client, clock, council, decode, inbox, key, lead, lock, messages,
    print_new_key, print_version,
};
use crate::sys::text::cut;

pub(super) struct Command {
    /// The name and the arguments, one line for each form of the command.
    pub(super) usage: &'static str,
    /// At most 27 characters, because the overview has two columns.
    pub(super) summary: &'static str,
    pub(super) options: &'static [Group],
    pub(super) operands: Operands,
    /// Paragraphs after the options; the last one is an example.
    pub(super) notes: Packed,
    pub(super) run: fn(&Options) -> Result<(), Failure>,
}

impl Command {
    #[inline(never)]
    pub(super) fn name(&self) -> &'static str {
        cut(self.usage, b' ').map_or(self.usage, |(name, _)| name)
    }
}

/// The arguments of a command that are not options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operands {
    Zero,
    Optional,
    One,
    OneOrMore,
    /// The command checks how many there are.
    ZeroOrMore,
    /// This many operands, then `--` and the command line of another program. midge ends with the exit status of this
    /// program, or with 124 to 127: see the notes of the command.
    Program(usize),
}

impl Operands {
    /// The least and the greatest number of operands.
    pub(super) const fn range(self) -> (usize, usize) {
        match self {
            Self::Zero => (0, 0),
            Self::Program(count) => (count, count),
            Self::Optional => (0, 1),
            Self::One => (1, 1),
            Self::OneOrMore => (1, usize::MAX),
            Self::ZeroOrMore => (0, usize::MAX),
        }
    }

    pub(super) const fn has_program(self) -> bool {
        matches!(self, Self::Program(_))
    }
}

/// For commands that print the present state of something.
const SHOW: Group = group(&[
    Opt::new("json", text!("print JSON")),
    Opt::new("watch", text!("print again every second")),
]);

/// For commands that talk to an agent.
const ASK: Group = group(&[
    Opt::new("cluster NAME", text!("ask the agent of this cluster; default \"default\"")),
    Opt::new("api PATH", text!("ask the agent at this socket")),
]);

/// For commands that wait for answers to a message.
const TIMEOUT: Opt =
    Opt::new("timeout TIME", text!("how long to wait for an answer, such as 500ms; default: 10s"));

/// For commands that run a program while this node holds a lease.
const START_DELAY: Opt = Opt::new(
    "start-delay TIME",
    text!(
        "wait this long before CMD starts with a new token, in case a busy node ends its CMD late; default: 0, but \
         more with a CPU limit or a low CPU weight"
    ),
);

const fn group(options: &'static [Opt]) -> Group {
    Group { options, topic: None }
}

pub(super) static COMMANDS: [Command; 26] = [
    Command {
        usage: "agent [OPTION ...]",
        summary: "run the agent of this node",
        options: agent::OPTIONS,
        operands: Operands::Zero,
        notes: text!(
            "SIGINT: leave, then stop. SIGTERM: see midge help council. SIGUSR1: log state.\n\n\
             example: midge agent --key-file midge.key --join 10.0.0.1 --tag zone=eu-1a"
        ),
        run: agent::run,
    },
    Command {
        usage: "members [OPTION ...]",
        summary: "who is in the cluster",
        options: &[
            group(&[
                Opt::new(
                    "quiet",
                    text!(
                        "print only addresses; without --state, only live members; not with --json"
                    ),
                )
                .letter(b'q'),
                Opt::new(
                    "state S,...",
                    text!("only members in these states: alive, suspect, failed, left"),
                ),
                Opt::new("tag K=V,...", text!("only members with all of these tags")),
            ]),
            SHOW,
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!(
            "The list shows what this node knows. Other nodes may learn of a change earlier or later.\n\n\
             example: midge members --watch"
        ),
        run: client::members,
    },
    Command {
        usage: "status [OPTION ...]",
        summary: "this node at a glance",
        options: &[
            group(&[Opt::new(
                "check",
                text!(
                    "print nothing; exit 3 if the council has no leader, or if this node neither leads nor has \
                     joined the cluster; else exit 0"
                ),
            )]),
            SHOW,
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!("example: until midge status --check; do sleep 1; done"),
        run: client::status,
    },
    Command {
        usage: "leader [OPTION ...]",
        summary: "who leads the cluster",
        options: &[
            group(&[
                Opt::new("check", text!("print nothing; exit 0 if this node leads, else 3")),
                Opt::new(
                    "for TIME",
                    text!(
                        "with --check: exit 0 only if this node leads, and no other node can lead for the \
                         next TIME, such as 2s or 500ms"
                    ),
                ),
                Opt::new(
                    "confirm",
                    text!(
                        "ask the leader, which may be another node; it answers when most voters have \
                         confirmed that it still leads"
                    ),
                ),
            ]),
            SHOW,
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!("example: midge leader --check --for 500ms && /usr/local/bin/short-job"),
        run: council::leader,
    },
    Command {
        usage: "lead [OPTION ...] -- CMD [ARG ...]",
        summary: "run CMD while leading",
        options: &[
            group(&[
                Opt::new(
                    "wait TIME",
                    text!(
                        "give up if this node does not lead within TIME, such as 30s or 500ms; with 0, run CMD \
                     only if it leads now; default: wait for ever"
                    ),
                ),
                Opt::new(
                    "quiet",
                    text!("print nothing if midge gives up because another node leads"),
                )
                .letter(b'q'),
                START_DELAY,
            ]),
            ASK,
        ],
        operands: Operands::Program(0),
        notes: text!(
            "CMD finds the fencing token in MIDGE_TOKEN. When this node stops leading, or its agent ends, \
             all processes of CMD get SIGTERM and then SIGKILL, before another node can lead. When this \
             node leads again, CMD starts again, except with --wait 0. Signals to midge go to CMD. CMD has \
             to stay in the foreground.\n\n\
             Exit status: that of CMD; 124: CMD has not run in the time of --wait; 125: midge failed, or ended CMD and \
             did not start it again; 126: CMD cannot be executed; 127: CMD does not exist.\n\n\
             example: midge lead --wait 0 --quiet -- /usr/local/bin/nightly-report"
        ),
        run: lead::lead,
    },
    Command {
        usage: "lock NAME [OPTION ...] -- CMD [ARG ...]",
        summary: "run CMD with a lock",
        options: &[
            group(&[
                Opt::new(
                    "slots N",
                    text!("let up to N programs hold the lock at once; default: 1"),
                ),
                Opt::new(
                    "wait TIME",
                    text!(
                        "wait up to TIME while others hold the lock, such as 30s or 500ms; with 0, do not wait for \
                         them; default: wait for ever"
                    ),
                ),
                START_DELAY,
            ]),
            ASK,
        ],
        operands: Operands::Program(1),
        notes: text!(
            "CMD finds the fencing token in MIDGE_TOKEN. If the lock is lost, all processes of CMD get SIGTERM \
             and then SIGKILL, before another node can get the lock. Signals to midge go to CMD. CMD has to stay in \
             the foreground.\n\n\
             Exit status: that of CMD; 124: the time of --wait is over, and others hold the lock; 125: midge failed, \
             or the lock was lost; 126: CMD cannot be executed; 127: CMD does not exist.\n\n\
             Just after a leader has failed, nobody can get a lock. Then midge waits up to 10 s longer than \
             --wait says, and fails if there is still no leader.\n\n\
             example: midge lock backup --wait 0 -- /usr/local/bin/backup"
        ),
        run: lock::lock,
    },
    Command {
        usage: "locks [OPTION ...]",
        summary: "who holds which lock",
        options: &[SHOW, ASK],
        operands: Operands::Zero,
        notes: text!(
            "The agent asks the leader, which knows all locks.\n\n\
             example: midge locks --watch"
        ),
        run: lock::locks,
    },
    Command {
        usage: "send [OPTION ...] [TEXT|-]",
        summary: "ask a program on the leader",
        options: &[group(&[TIMEOUT]), ASK],
        operands: Operands::Optional,
        notes: text!(
            "Sends TEXT to the leader, where a program answers: see midge inbox. With -, sends what is on stdin. A \
             message has at most 16 KiB. The answer is printed as it is. Exit status 1: no answer; stderr says whether \
             the program may have received the message.\n\n\
             example: midge send 'which shard is free?'"
        ),
        run: messages::send,
    },
    Command {
        usage: "broadcast [OPTION ...] [TEXT|-]",
        summary: "ask programs on all members",
        options: &[
            group(&[
                Opt::new("tag K=V,...", text!("only members with all of these tags")),
                TIMEOUT,
                Opt::new("json", text!("print JSON, one object a line")),
            ]),
            ASK,
        ],
        operands: Operands::Optional,
        notes: text!(
            "Like midge send, but asks all live members. Prints each answer when it arrives, after the address and \
             the name of the member. Exit status 1: some members have not answered; stderr says why.\n\n\
             example: midge broadcast --tag role=web reload"
        ),
        run: messages::broadcast,
    },
    Command {
        usage: "inbox [OPTION ...] --exec CMD",
        summary: "answer messages with CMD",
        options: &[
            group(&[
                Opt::new(
                    "exec CMD",
                    text!(
                        "run CMD for each message, without a shell; CMD reads the message from stdin, and writes \
                         the answer to stdout"
                    ),
                ),
                Opt::new(
                    "kind send|broadcast",
                    text!(
                        "only messages of midge send, or only those of midge broadcast; default: both"
                    ),
                ),
            ]),
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!(
            "CMD has 30 s for each message. If it fails, the sender gets an error. To handle several messages at the \
             same time, start midge inbox several times. CMD finds the address of the sender in MIDGE_MESSAGE_FROM. \
             For a message of midge send, MIDGE_TOKEN has the fencing token of the leader.\n\n\
             example: midge inbox --exec /usr/local/bin/answer"
        ),
        run: inbox::inbox,
    },
    Command {
        usage: "voters [OPTION ...]",
        summary: "who elects the leader",
        options: &[SHOW, ASK],
        operands: Operands::Zero,
        notes: text!(
            "The leader chooses the voters. If most of them are lost for good, see midge recover --help.\n\n\
             example: midge voters --watch"
        ),
        run: council::voters,
    },
    Command {
        usage: "transfer [NODE]",
        summary: "make another voter lead",
        options: &[ASK],
        operands: Operands::Optional,
        notes: text!(
            "NODE is an address, an id, or a name that only one voter has. Without NODE, the leader \
             chooses. Any agent accepts this command.\n\n\
             example: midge transfer 10.0.0.2"
        ),
        run: council::transfer,
    },
    Command {
        usage: "config get\nconfig set KEY=VALUE ...",
        summary: "settings of the council",
        options: &[SHOW, ASK],
        operands: Operands::ZeroOrMore,
        notes: text!(
            "lease_ms      how long a leader leads without an answer from the voters\n\
             promise_ms    the upper limit of lease_ms; a restarted voter waits for so long\n\
             heartbeat_ms  time between two heartbeats; at most a quarter of lease_ms\n\
             drift_ppm     how much clocks drift at most, in parts per million\n\
             voters        how many nodes vote: 1, 3, 5 or 7; 0: midge chooses the number\n\n\
             Raise promise_ms before lease_ms. To lower both, lower lease_ms first. claim_lease_ms is fixed at the \
             founding.\n\n\
             example: midge config set lease_ms=800 heartbeat_ms=200"
        ),
        run: council::config,
    },
    Command {
        usage: "recover --plan | --force",
        summary: "recover from lost voters",
        options: &[
            group(&[
                Opt::new(
                    "plan",
                    text!("print the state of each voter, and whether --force is possible"),
                ),
                Opt::new("force", text!("make this node the only voter; others join it later")),
            ]),
            SHOW,
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!(
            "A leader needs most of the voters. If too many are lost for good, make sure that they stay off, and use \
             --force on one node. A cluster with a claim (--bootstrap-cmd) heals itself instead.\n\n\
             example: midge recover --plan"
        ),
        run: council::recover,
    },
    Command {
        usage: "clock [OPTION ...]",
        summary: "the time, with its error",
        options: &[
            group(&[Opt::new(
                "segment PATH",
                text!("read this file of the ClockBound daemon; needs no agent"),
            )]),
            SHOW,
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!(
            "True time is between earliest and latest. Exit status 1: the error is unknown.\n\n\
             example: midge clock --segment /var/run/clockbound/shm0"
        ),
        run: clock::clock,
    },
    Command {
        usage: "events [OPTION ...]",
        summary: "what happens, as it happens",
        options: &[
            group(&[
                Opt::new(
                    "since ID",
                    text!(
                        "begin after the event with this id; 0: with the oldest event that is kept"
                    ),
                ),
                Opt::new("json", text!("print JSON, one object a line")),
            ]),
            ASK,
        ],
        operands: Operands::Zero,
        notes: text!(
            "Exit status 0: the agent has left the cluster; 4: it has stopped for another reason. To continue, \
             give the id of the last event to --since. If events are missing, the event `lost` says how many.\n\n\
             example: midge events --since 0 | grep member_failed"
        ),
        run: client::events,
    },
    Command {
        usage: "stats [OPTION ...]",
        summary: "counters of the agent",
        options: &[SHOW, ASK],
        operands: Operands::Zero,
        notes: text!(
            "The counters begin at 0 when the agent starts.\n\n\
             example: midge stats --watch"
        ),
        run: client::stats,
    },
    Command {
        usage: "join HOST[:PORT] ...",
        summary: "join through other members",
        options: &[ASK],
        operands: Operands::OneOrMore,
        notes: text!(
            "HOST is an address or a name. The agent tries the hosts until one answers. midge status \
             shows whether it has joined.\n\n\
             example: midge join 10.0.0.1"
        ),
        run: client::join,
    },
    Command {
        usage: "forget NODE ...",
        summary: "mark failed members as left",
        options: &[ASK],
        operands: Operands::OneOrMore,
        notes: text!(
            "NODE is an address, an id, or a name that only one failed member has. A live member cannot be \
             forgotten; the command stops at the first NODE that it cannot mark.\n\n\
             example: midge forget 10.0.0.7"
        ),
        run: client::forget,
    },
    Command {
        usage: "tag set KEY=VALUE ...\ntag rm KEY ...",
        summary: "change tags of this node",
        options: &[ASK],
        operands: Operands::ZeroOrMore,
        notes: text!(
            "The change lasts until the agent stops: its next start uses --tag again.\n\n\
             example: midge tag set zone=eu-1a"
        ),
        run: client::tag,
    },
    Command {
        usage: "log LEVEL",
        summary: "change the log level",
        options: &[ASK],
        operands: Operands::One,
        notes: text!(
            "LEVEL is error, warn, info, debug or trace.\n\n\
             example: midge log debug"
        ),
        run: client::log,
    },
    Command {
        usage: "leave [OPTION ...]",
        summary: "leave, and stop the agent",
        options: &[ASK],
        operands: Operands::Zero,
        notes: text!(
            "The other members see the node as left, not as failed. The command returns when the agent has \
             stopped. A voter first hands over its vote. That takes about a second, and at most 25 s and promise_ms. \
             The command warns if the node has kept its vote or the claim.\n\n\
             example: midge leave"
        ),
        run: client::leave,
    },
    Command {
        usage: "decode [OPTION ...] [FILE]",
        summary: "explain captured datagrams",
        options: &[group(&[
            Opt::new(
                "cluster NAME",
                text!("check that the datagrams are of this cluster; MIDGE_CLUSTER is ignored"),
            ),
            Opt::new(
                "key-file PATH",
                text!(
                    "decrypt datagrams with the keys in this file; needs --cluster if the name of the cluster is \
                     not \"default\"; MIDGE_KEY_FILE is ignored"
                ),
            ),
            Opt::new("json", text!("print JSON, one object a line")),
        ])],
        operands: Operands::Optional,
        notes: text!(
            "FILE is a capture (pcap), or a text with datagrams as hexadecimal digits. In the text, an empty line \
             separates two datagrams, and # begins a comment. Without FILE, midge reads stdin. No agent is needed. \
             Exit status 1: a datagram is malformed, of another cluster, or cannot be decrypted.\n\n\
             example: tcpdump -i any -c 20 -w - udp port 6434 | midge decode"
        ),
        run: decode::decode,
    },
    Command {
        usage: "key list\nkey use KEY\nkey remove KEY",
        summary: "the keys of all members",
        options: &[
            group(&[Opt::new(
                "without ADDR,...",
                text!(
                    "change the keys without asking these members, such as a stranger with a leaked key; \
                     locks=no stands for every midge-mini"
                ),
            )]),
            SHOW,
            ASK,
        ],
        operands: Operands::ZeroOrMore,
        notes: text!(
            "KEY is the fingerprint of a key, as midge key list prints it. To change the key of the cluster: run \
             midge keygen once, and add the new key to the key file of each node; wait until all list it; run midge \
             key use with the new key; then run midge key remove with the old one.\n\n\
             If a live member refuses or does not answer, nothing changes, unless --without names this member. Members \
             that are away change their keys when they are back.\n\n\
             example: midge key use 0123456789abcdef"
        ),
        run: key::key,
    },
    Command {
        usage: "keygen",
        summary: "make a key for the cluster",
        options: &[],
        operands: Operands::Zero,
        notes: text!(
            "Prints a new key, which belongs in the --key-file of all nodes: see midge help sealing. With the \
             umask below, nobody else can read the file.\n\n\
             example: (umask 077; midge keygen >/etc/midge/key)"
        ),
        run: print_new_key,
    },
    Command {
        usage: "version",
        summary: "print the version",
        options: &[],
        operands: Operands::Zero,
        notes: text!("example: midge version"),
        run: print_version,
    },
];
