//! Runs the built program as processes on loopback, and checks clusters, commands and logs.
//!
//! `MIDGE_BIN` names the binary. The default is the one that cargo has built.

mod bad_input;
mod busy;
mod changed_address;
mod claim;
mod claim_store;
mod clients;
mod clock;
mod clock_faults;
mod command_line;
mod commands;
mod decode;
mod description;
mod electing;
mod exhaustion;
mod failure;
mod families;
mod floating_address;
mod flood;
mod form;
mod format_1;
mod founding;
mod harness;
mod health;
mod held_tags;
mod hooks;
mod hostile;
mod inherited;
mod join_cmd;
mod keep_vote;
mod key_defaults;
mod key_orders;
mod late_network;
mod lead;
mod lead_answers;
mod lead_delays;
mod lead_jobs;
mod lead_leftovers;
mod lead_signals;
mod lead_status;
mod leader;
mod leader_commands;
mod leave;
mod lock;
mod locks;
mod long_lists;
mod long_names;
mod messages;
mod mini;
mod mock_agent;
mod names;
mod nameserver;
mod page;
mod pauses;
mod restarts;
mod sealing;
mod seeds;
mod service;
mod service_limits;
mod socket_access;
mod state_dir;
mod steady;
mod tap;
mod tapped;
mod tcp;
mod unread;
mod vote_clock;
mod vote_disk;

#[allow(dead_code, unreachable_pub, reason = "other tests use other parts of this module")]
#[path = "../clockbound/writer.rs"]
mod writer;

#[allow(dead_code, unreachable_pub, reason = "other tests use other parts of this module")]
#[path = "../../../tests/netlab/src/claims.rs"]
mod claims;

#[allow(unreachable_pub, reason = "other tests use this module, too")]
#[path = "../../../tests/netlab/src/runs.rs"]
mod runs;
