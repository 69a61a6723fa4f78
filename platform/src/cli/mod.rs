//! The command line: commands, options and exit status.
//!
//! Results go to stdout, and errors to stderr. An error is one line: it names the wrong value, and says what to do. If
//! the arguments are wrong, a second line says how to get help.

mod agent;
mod arguments;
mod client;
mod clock;
mod commands;
mod connection;
mod council;
mod decode;
mod environment;
mod failure;
mod help;
mod inbox;
mod job_tag;
mod key;
mod lead;
mod leadership;
mod leased_command;
mod lock;
mod lock_lease;
pub mod manual;
mod messages;
mod options;
mod packed;
mod pending_request;
mod response;

use std::ffi::c_int;

use log::Level;
use nix::errno::Errno;

use crate::services::keys;
use crate::sys::logger::{self, complain};
use crate::sys::os::{self, Reason, Strings};
use crate::sys::text::Excerpt;
pub(crate) use agent::{OPTIONS, OptionError, complete_settings as check_agent};
pub(crate) use arguments::ON;
use commands::{COMMANDS, Command};
pub(crate) use connection::{check_api, check_cluster};
pub(crate) use failure::Failure;
use options::Options;
pub(crate) use options::Value;

/// Commands such as `midge lock` run a program, and pass on its exit status. If midge itself fails, they end with this
/// status, like timeout(1) and env(1).
const WRAPPER_FAILED: u8 = 125;

/// Runs midge, and returns its exit status.
pub(crate) fn run(mut arguments: Strings, environment: Strings) -> c_int {
    logger::find_journal(environment.variable("JOURNAL_STREAM"));
    let mut space_and_name = ["", ""];
    let mut runs_program = false;
    let result = command(&mut arguments).and_then(|command| match command {
        Some(command) => {
            space_and_name = [" ", command.name()];
            runs_program = command.operands.has_program();
            execute(command, arguments, environment)
        }
        None => print_help(&mut arguments),
    });
    let Err(failure) = result else { return 0 };
    if failure == Failure::Usage {
        let [space, name] = space_and_name;
        logger::print(Level::Error, format_args!("see: midge{space}{name} --help"));
    }
    match failure {
        Failure::OutputClosed => 0,
        _ if runs_program => WRAPPER_FAILED.into(),
        _ => failure as c_int,
    }
}

/// The next argument.
fn word(arguments: &mut Strings) -> Result<Option<&'static str>, Failure> {
    match arguments.next().map(|word| word.to_str()).transpose() {
        Ok(word) => Ok(word),
        Err(_) => Err(Failure::usage(format_args!("an argument is not UTF-8"))),
    }
}

/// The command that the first argument names; `None` for help.
fn command(arguments: &mut Strings) -> Result<Option<&'static Command>, Failure> {
    let name = match word(arguments)? {
        None => return Err(Failure::usage(format_args!("no command given"))),
        Some("help" | "--help" | "-h") => return Ok(None),
        Some("--version" | "-V") => "version",
        Some(name) => name,
    };
    if name.starts_with('-') {
        return Err(Failure::usage(format_args!(
            "{name}: the command comes first, then its options"
        )));
    }
    find(name).map(Some)
}

fn find(name: &str) -> Result<&'static Command, Failure> {
    let command = COMMANDS.iter().find(|command| command.name() == name);
    command.ok_or_else(|| Failure::usage(format_args!("unknown command `{name}`")))
}

fn execute(command: &Command, arguments: Strings, environment: Strings) -> Result<(), Failure> {
    let has_program = command.operands.has_program();
    let (least, most) = command.operands.range();
    let options =
        Options::read(arguments, command.options, has_program.then_some(most), environment)
            .map_err(|misuse| Failure::usage(format_args!("{misuse}")))?;
    let mut count = 0;
    // The two words before `operand`. If `--` is missing, the error repeats them: `midge lock NAME -- PROGRAM`.
    let mut before = ["", command.name()];
    for operand in options.operands() {
        if count == most && has_program {
            let [first, last, operand] = [before[0], before[1], operand].map(Excerpt);
            let space = if before[0].is_empty() { "" } else { " " };
            return Err(Failure::usage(format_args!(
                "`{operand}` is no option; put -- before the command: midge {first}{space}{last} -- {operand}"
            )));
        }
        if count == most {
            return Err(Failure::usage(format_args!("unexpected argument `{operand}`")));
        }
        before = [before[1], operand];
        count += 1;
    }
    // The check for surplus operands comes first, because `-h` may be meant for another program. For example,
    // `midge inbox --exec redis-cli -h db` reports the surplus `db`, and does not print the help.
    if options.wants_help() {
        return help::print(command, None);
    }
    if count < least {
        let usage = command.usage;
        return Err(Failure::usage(format_args!("an argument is missing: midge {usage}")));
    }
    let known_options = COMMANDS.iter().map(|command| command.options);
    environment::find_unknown_variables(environment, known_options, &mut |name| {
        complain(format_args!("warning: MIDGE_{name} is set, but there is no such option"));
    });
    (command.run)(&options)
}

/// `midge help [COMMAND or TOPIC]`.
fn print_help(arguments: &mut Strings) -> Result<(), Failure> {
    let name = match word(arguments)? {
        None | Some("help" | "--help" | "-h") => return help::print_overview(),
        Some(name) => name,
    };
    for command in &COMMANDS {
        let mut topics = command.options.iter().filter_map(|group| group.topic);
        if let Some(topic) = topics.find(|topic| topic.name == name) {
            return help::print(command, Some(topic));
        }
    }
    help::print(find(name)?, None)
}

fn print_version(_: &Options) -> Result<(), Failure> {
    write(concat!("midge ", env!("CARGO_PKG_VERSION"), "\n").as_bytes())
}

fn print_new_key(_: &Options) -> Result<(), Failure> {
    let line = keys::new_key_line().map_err(|error| {
        Failure::failed(format_args!("cannot get random numbers: {}", Reason(error)))
    })?;
    write(&line)
}

/// Writes to stdout.
fn write(bytes: &[u8]) -> Result<(), Failure> {
    os::write_all(os::stdout(), bytes).map_err(|error| match error {
        Errno::EPIPE => Failure::OutputClosed,
        _ => Failure::failed(format_args!("cannot write to stdout: {}", Reason(error))),
    })
}
