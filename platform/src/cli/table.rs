//! The rows that describe commands and options. Parsing, help, man page and completions all read them.

use super::Failure;
use super::agent::{OptionError, Wrong};
use super::options::{Options, Value};
use crate::discovery::seeds::Seeds;
use crate::runtime::Settings;

/// Several texts in one string, with a tab between them. In a position-independent program, each further string in a
/// table would cost 40 bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Texts(pub(super) &'static str);

impl Texts {
    fn get(self, index: usize) -> &'static str {
        self.0.split('\t').nth(index).unwrap_or_default()
    }

    /// The first word.
    fn name(self) -> &'static str {
        let first = self.get(0);
        first.split_once(' ').map_or(first, |(name, _)| name)
    }
}

/// Makes an [`Opt`] from its head, such as `name VALUE`, and its help. A switch has no value, and a list ends with
/// `,...`.
macro_rules! option {
    ($head:literal, $help:literal $(,)?) => {
        $crate::cli::table::Opt {
            texts: $crate::cli::table::Texts(concat!($head, "\t", $help)),
            set: None,
        }
    };
}

/// Makes a [`Page`] from its usage, its summary and its notes.
macro_rules! page {
    ($usage:literal, $summary:literal, $notes:literal $(,)?) => {
        $crate::cli::table::Page($crate::cli::table::Texts(concat!(
            $usage, "\t", $summary, "\t", $notes
        )))
    };
}

pub(super) use {option, page};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Opt {
    pub(super) texts: Texts,
    /// Stores the value in the settings of the agent. Without it, the command reads the value itself.
    pub(super) set: Option<Set>,
}

type Set = fn(&mut Settings, &mut Seeds, &'static str) -> Result<(), Wrong>;

impl Opt {
    /// The short form, which means the same in all commands.
    pub(super) fn letter(&self) -> Option<u8> {
        match self.head() {
            "help" => Some(b'h'),
            "quiet" => Some(b'q'),
            _ => None,
        }
    }

    pub(super) const fn set(self, set: Set) -> Self {
        Self { set: Some(set), ..self }
    }

    /// Checks a value of this option of the agent, and stores it.
    pub(crate) fn apply(
        &self,
        settings: &mut Settings,
        seeds: &mut Seeds,
        value: Value,
    ) -> Result<(), OptionError> {
        let Some(set) = self.set else { return Ok(()) };
        set(settings, seeds, value.text).map_err(|wrong| OptionError::Value(value, wrong))
    }

    pub(super) fn head(&self) -> &'static str {
        self.texts.get(0)
    }

    pub(super) fn help(&self) -> &'static str {
        self.texts.get(1)
    }

    pub(crate) fn name(&self) -> &'static str {
        self.texts.name()
    }

    /// The word that stands for the value in the help, such as `NAME`. Empty for a switch.
    pub(super) fn value(&self) -> &'static str {
        self.head().split_once(' ').map_or("", |(_, value)| value)
    }

    pub(super) fn takes_value(&self) -> bool {
        !self.value().is_empty()
    }

    pub(crate) fn takes_list(&self) -> bool {
        self.head().ends_with(",...")
    }
}

/// Every command has this option. No environment variable can set it.
pub(super) const HELP: Opt = option!("help", "show this help");

/// Options that the help explains together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    pub(crate) options: &'static [Opt],
    /// The page `midge help NAME` of these options, if that of the command has no room for them.
    pub(super) topic: Option<Page>,
}

/// The first option of the groups that `matches`.
pub(super) fn find(groups: &[Group], matches: &dyn Fn(&Opt) -> bool) -> Option<&'static Opt> {
    groups.iter().find_map(|group| group.options.iter().find(|option| matches(option)))
}

/// The help of a command or a topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Page(pub(super) Texts);

impl Page {
    pub(super) fn name(self) -> &'static str {
        self.0.name()
    }

    /// The name and the arguments, one line for each form of the command.
    pub(super) fn usage(self) -> &'static str {
        self.0.get(0)
    }

    /// At most 27 characters, because the overview has two columns.
    pub(super) fn summary(self) -> &'static str {
        self.0.get(1)
    }

    /// Paragraphs after the options; the last one is an example.
    pub(super) fn notes(self) -> &'static str {
        self.0.get(2)
    }
}

pub(super) struct Command {
    pub(super) page: Page,
    pub(super) options: &'static [Group],
    pub(super) operands: Operands,
    pub(super) run: fn(&Options) -> Result<(), Failure>,
}

impl Command {
    pub(super) fn name(&self) -> &'static str {
        self.page.name()
    }
}

/// The arguments of a command that are not options.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operands {
    pub(super) least: u8,
    pub(super) most: Option<u8>,
    /// `--` and the command line of a program follow. midge ends with the exit status of this program.
    pub(super) has_program: bool,
}

impl Operands {
    pub(super) const ZERO: Self = Self { least: 0, most: Some(0), has_program: false };
    pub(super) const OPTIONAL: Self = Self { most: Some(1), ..Self::ZERO };
    pub(super) const ONE: Self = Self { least: 1, ..Self::OPTIONAL };
    pub(super) const ANY: Self = Self { most: None, ..Self::ZERO };
    pub(super) const ONE_OR_MORE: Self = Self { least: 1, ..Self::ANY };

    pub(super) const fn and_program(self) -> Self {
        Self { has_program: true, ..self }
    }
}
