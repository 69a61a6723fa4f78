//! Reads the arguments of a command: options with their values, and operands.

use super::options::{Group, HELP, Opt, find};
use crate::sys::os::Strings;
use crate::sys::text::cut;

/// The arguments that are not options.
pub(crate) struct Operands(pub(super) Reader);

impl Iterator for Operands {
    type Item = &'static str;

    #[inline(never)]
    fn next(&mut self) -> Option<&'static str> {
        loop {
            if let (None, text) = self.0.next()? {
                return Some(text);
            }
        }
    }
}

/// An option and its value, or an operand.
pub(super) type Argument = (Option<&'static Opt>, &'static str);

/// Reads the arguments one by one. Stops at the first wrong one.
pub(super) struct Reader {
    rest: Strings,
    groups: &'static [Group],
    /// For a command like `midge lock NAME -- CMD`: how many operands may still come before `--`. The reader stops at
    /// `--`. For other commands, this is `None`.
    before_program: Option<usize>,
    /// The unread one-letter options in an argument like `-qh`.
    letters: &'static str,
    /// `--` has been read, so no more options follow.
    only_operands: bool,
    /// Why an argument is wrong: three pieces of one message.
    misuse: Option<[&'static str; 3]>,
}

impl Reader {
    pub(super) fn new(
        arguments: Strings,
        groups: &'static [Group],
        before_program: Option<usize>,
    ) -> Self {
        let (letters, only_operands) = ("", false);
        Self { rest: arguments, groups, before_program, letters, only_operands, misuse: None }
    }

    /// Reads all arguments.
    ///
    /// # Errors
    /// An argument is wrong. The three pieces together are the message that says why.
    pub(super) fn check(mut self) -> Result<(), [&'static str; 3]> {
        while self.next().is_some() {}
        self.misuse.map_or(Ok(()), Err)
    }

    /// What follows `--`; `None` if there is no `--`.
    pub(super) fn after_dashes(mut self) -> Option<Strings> {
        while self.next().is_some() {}
        self.only_operands.then_some(self.rest)
    }

    #[inline(never)]
    pub(super) fn next(&mut self) -> Option<Argument> {
        while self.letters.is_empty() {
            if self.only_operands && self.before_program.is_some() {
                return None;
            }
            let argument = self.next_text()?;
            let rest = argument.strip_prefix("-").unwrap_or_default();
            if self.only_operands || rest.is_empty() {
                match &mut self.before_program {
                    // The user forgot `--`, as in `midge lead sleep -h`. What follows `sleep` belongs to that program.
                    Some(0) => self.rest = Strings::NONE,
                    Some(left) => *left -= 1,
                    None => {}
                }
                return Some((None, argument));
            }
            match rest.strip_prefix("-") {
                None => self.letters = rest,
                Some("") => self.only_operands = true,
                Some(option) => return self.read_long(option),
            }
        }
        self.read_letter()
    }

    fn next_text(&mut self) -> Option<&'static str> {
        let text = self.rest.next()?.to_str().ok();
        text.or_else(|| self.fail(["an argument is not UTF-8", "", ""]))
    }

    #[cold]
    fn fail<T>(&mut self, words: [&'static str; 3]) -> Option<T> {
        self.misuse = Some(words);
        None
    }

    fn find(&self, matches: &dyn Fn(&Opt) -> bool) -> Option<&'static Opt> {
        find(self.groups, matches).or_else(|| matches(&HELP).then_some(&HELP))
    }

    /// Whether the argument is `--name` or `--name=value` with a known name.
    fn is_long_option(&self, argument: &str) -> bool {
        argument.strip_prefix("--").is_some_and(|option| {
            let name = cut(option, b'=').map_or(option, |(name, _)| name);
            self.find(&|option| option.name() == name).is_some()
        })
    }

    /// Reads the option `--name` or `--name=value`. `argument` is the text after `--`.
    fn read_long(&mut self, argument: &'static str) -> Option<Argument> {
        let (name, value) = match cut(argument, b'=') {
            Some((name, value)) => (name, Some(value)),
            None => (argument, None),
        };
        let Some(option) = self.find(&|option| option.name() == name) else {
            return self.fail(["unknown option --", name, ""]);
        };
        let value = match (option.takes_value(), value) {
            (true, Some(value)) => value,
            (true, None) => match self.next_text() {
                // The next argument is an option or `--`, and not the value. This happens if a shell variable is empty,
                // as in `--state-dir $UNSET --bootstrap`.
                Some(value) if value == "--" || self.is_long_option(value) => {
                    return self.fail(["--", name, ": the value is missing"]);
                }
                Some(value) => value,
                None if self.misuse.is_some() => return None,
                None => return self.fail(["--", name, ": the value is missing"]),
            },
            (false, Some(_)) => return self.fail(["--", name, " takes no value"]),
            (false, None) => ON,
        };
        Some((Some(option), value))
    }

    /// Reads the next one-letter option.
    fn read_letter(&mut self) -> Option<Argument> {
        let (letter, rest) = self.letters.split_at(self.letters.ceil_char_boundary(1));
        self.letters = rest;
        match self.find(&|option| option.letter == letter.bytes().next()) {
            Some(option) => Some((Some(option), ON)),
            None => self.fail(["unknown option -", letter, ""]),
        }
    }
}

/// The reader returns this value for an option that takes none, such as `--json`.
pub(crate) const ON: &str = "yes";
