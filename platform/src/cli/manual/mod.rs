//! Makes the man page and the shell completions from the table of commands. `examples/manual.rs` writes them to files.

mod man;
mod shells;
#[cfg(test)]
mod tests;

use midge::State;

use super::commands::COMMANDS;
use super::table::{Command, HELP, Opt, Page};
use crate::sys::logger;

pub use man::man_page;
pub use shells::{bash, fish, zsh};

/// What a shell can suggest for the value of an option, or for an argument.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Values {
    Words(Vec<String>),
    Files,
    Nothing,
}

impl Values {
    /// The suggestions for a value. `name` is its name in the help, such as `LEVEL` in `--log LEVEL`.
    fn of(name: &str) -> Self {
        let words =
            |words: &[&str]| Self::Words(words.iter().map(|word| word.to_string()).collect());
        match name.trim_end_matches(",...") {
            "PATH" | "auto|PATH|off" | "FILE" | "DIR" | "CMD" => Self::Files,
            "LEVEL" => words(&logger::LEVELS.map(|(name, _)| name)),
            "S" => {
                words(&[State::Alive, State::Suspect, State::Failed, State::Left].map(State::name))
            }
            name if name.contains('|') && !name.contains(char::is_uppercase) => {
                words(&name.split('|').collect::<Vec<_>>())
            }
            _ => Self::Nothing,
        }
    }

    /// The suggestions for the arguments of a command.
    fn of_operands(command: &Command) -> Self {
        if command.operands.has_program {
            return Self::Files;
        }
        let forms: Vec<&str> = command.page.usage().lines().collect();
        if forms.len() > 1 {
            // For example, `midge config` has the forms `config get` and `config set`.
            let verbs = forms.iter().filter_map(|form| form.split(' ').nth(1));
            return Self::Words(verbs.map(String::from).collect());
        }
        let last = command.page.usage().split(' ').next_back().unwrap_or_default();
        Self::of(last.trim_matches(['[', ']']))
    }
}

fn options(command: &Command) -> impl Iterator<Item = &'static Opt> {
    command.options.iter().flat_map(|group| group.options).chain([&HELP])
}

fn topics() -> impl Iterator<Item = Page> {
    let groups = COMMANDS.iter().flat_map(|command| command.options);
    groups.filter_map(|group| group.topic)
}
