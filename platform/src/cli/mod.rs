//! The command line: commands, options and exit status.
//!
//! Results go to stdout, and errors to stderr. An error is one line: it names the wrong value, and says what to do. If
//! the arguments are wrong, a second line says how to get help.

mod agent;
mod call;
mod client;
mod clock;
mod commands;
mod connection;
mod decode;
mod failure;
mod help;
mod holders;
mod inbox;
mod job;
pub mod manual;
mod options;
mod requests;
mod table;

use std::ffi::c_int;

use log::Level;

use crate::sys::logger::{self, complain};
use crate::sys::os::Strings;
pub(crate) use agent::{OPTIONS, OptionError, complete_settings as check_agent};
use commands::COMMANDS;
pub(crate) use connection::{check_api, check_cluster};
pub(crate) use failure::Failure;
use failure::write;
pub(crate) use options::{ON, Value};
use options::{Options, next_word, unknown_variables};
use table::Command;

/// If midge itself fails, commands that pass on the exit status of a program end with this one, like timeout(1).
const WRAPPER_FAILED: c_int = 125;

/// Runs midge, and returns its exit status.
pub(crate) fn run(mut arguments: Strings, environment: Strings) -> c_int {
    logger::find_journal(environment.variable("JOURNAL_STREAM"));
    let command = find_command(&mut arguments);
    let result = command.and_then(|command| match command {
        Some(command) => execute(command, arguments, environment),
        None => print_help(&mut arguments),
    });
    let command = command.ok().flatten();
    if result == Err(Failure::Usage) {
        let (space, name) = command.map_or(("", ""), |command| (" ", command.name()));
        logger::print(Level::Error, format_args!("see: midge{space}{name} --help"));
    }
    match result {
        Ok(()) | Err(Failure::OutputClosed) => 0,
        Err(_) if command.is_some_and(|command| command.operands.has_program) => WRAPPER_FAILED,
        Err(failure) => failure as c_int,
    }
}

/// The command that the first argument names; `None` for help.
fn find_command(arguments: &mut Strings) -> Result<Option<&'static Command>, Failure> {
    match next_word(arguments)? {
        None => Err(Failure::usage(format_args!("no command given"))),
        Some("help" | "--help" | "-h") => Ok(None),
        Some("--version" | "-V") => find("version").map(Some),
        Some(name) if name.starts_with('-') => {
            Err(Failure::usage(format_args!("{name}: the command comes first, then its options")))
        }
        Some(name) => find(name).map(Some),
    }
}

fn find(name: &str) -> Result<&'static Command, Failure> {
    let command = COMMANDS.iter().find(|command| command.name() == name);
    command.ok_or_else(|| Failure::usage(format_args!("unknown command `{name}`")))
}

fn execute(command: &Command, arguments: Strings, environment: Strings) -> Result<(), Failure> {
    let mut options = Options::new(environment);
    options.read(command, arguments)?;
    if options.has("help") {
        return help::print(command, None);
    }
    for name in unknown_variables(environment, &COMMANDS) {
        complain(format_args!("warning: MIDGE_{name} is set, but there is no such option"));
    }
    (command.run)(&options)
}

/// `midge help [COMMAND or TOPIC]`.
fn print_help(arguments: &mut Strings) -> Result<(), Failure> {
    let name = match next_word(arguments)? {
        None | Some("help" | "--help" | "-h") => return help::print_overview(&COMMANDS),
        Some(name) => name,
    };
    // Only the agent has topics.
    let topic = OPTIONS.iter().filter_map(|group| group.topic).find(|topic| topic.name() == name);
    help::print(find(if topic.is_some() { "agent" } else { name })?, topic)
}
