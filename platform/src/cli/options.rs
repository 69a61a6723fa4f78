//! Reads the options and operands of a command from its arguments and its environment.
//!
//! Each long option except `--help` can also be set by a variable, `MIDGE_<OPTION>`. The command line overrides the
//! variable. An option that takes a list may be repeated, and commas may separate its values.

use core::fmt::{self, Write as _};

use midge::Duration;

use super::Failure;
use super::table::{Command, HELP, Opt, find};
use crate::sys::lines::trim;
use crate::sys::os::Strings;
use crate::sys::text::{Excerpt, parse_decimal};

/// The value of a switch that is on.
pub(crate) const ON: &str = "yes";

const PREFIX: &str = "MIDGE_";

/// The value of an option, and where it came from. `Display` writes the beginning of an error message about the value:
/// `` --bind: `x` `` or `` MIDGE_BIND: `x` ``.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value {
    pub(crate) text: &'static str,
    pub(crate) option: &'static str,
    pub(crate) from_environment: bool,
}

/// The index of the text among `words`, which spaces separate. Case does not matter.
pub(super) fn among(text: &str, words: &str) -> Option<usize> {
    words.split(' ').position(|word| word.eq_ignore_ascii_case(text))
}

/// Whether the value of a switch says yes.
pub(super) fn is_on(text: &str) -> bool {
    among(text, "yes true on 1").is_some()
}

impl Value {
    pub(super) fn is_on(&self) -> bool {
        is_on(self.text)
    }

    /// Reads a time such as `2.5s` or `500ms`, with the units of timeout(1). A number without a unit is in seconds.
    fn time(&self) -> Option<Duration> {
        let (number, unit_ms) = match self.text.as_bytes() {
            [number @ .., b'm', b's'] => (number, 1),
            [number @ .., b's'] => (number, 1_000),
            [number @ .., b'm'] => (number, 60_000),
            [number @ .., b'h'] => (number, 3_600_000),
            [number @ .., b'd'] => (number, 86_400_000),
            number => (number, 1_000),
        };
        parse_decimal(self.text.get(..number.len())?, unit_ms * 1_000)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.from_environment {
            f.write_str(PREFIX)?;
            self.option.bytes().try_for_each(|byte| f.write_char(variable_byte(byte).into()))?;
        } else {
            write!(f, "--{}", self.option)?;
        }
        write!(f, ": `{}`", Excerpt(self.text))
    }
}

/// The arguments and the environment of a command, already checked.
#[derive(Debug)]
pub(super) struct Options {
    /// Those of the command line in their order, then those of variables.
    values: Vec<Value>,
    pub(super) operands: Vec<&'static str>,
    /// What follows `--`, if the command runs a program. It need not be UTF-8.
    pub(super) program: Strings,
    pub(super) environment: Strings,
}

impl Options {
    pub(super) const fn new(environment: Strings) -> Self {
        Self { values: Vec::new(), operands: Vec::new(), program: Strings::NONE, environment }
    }

    pub(super) fn read(&mut self, command: &Command, arguments: Strings) -> Result<(), Failure> {
        self.read_arguments(command, arguments)?;
        // The help must appear even if a variable is wrong.
        if self.has(HELP.name()) {
            return Ok(());
        }
        if self.operands.len() < command.operands.least.into() {
            let usage = command.page.usage();
            return Err(Failure::usage(format_args!("an argument is missing: midge {usage}")));
        }
        self.read_variables(command)
    }

    fn read_arguments(&mut self, command: &Command, mut rest: Strings) -> Result<(), Failure> {
        let find = |matches: &dyn Fn(&Opt) -> bool| {
            find(command.options, matches).or(matches(&HELP).then_some(&HELP))
        };
        let find_long = |argument: &str| {
            let long = argument.strip_prefix("--")?;
            let name = long.split_once('=').map_or(long, |(name, _)| name);
            find(&|option| option.name() == name)
        };
        let mut only_operands = false;
        while let Some(argument) = next_word(&mut rest)? {
            let unknown = || Failure::usage(format_args!("unknown option {}", Excerpt(argument)));
            match argument.as_bytes() {
                _ if only_operands => self.add_operand(command, argument)?,
                b"--" if command.operands.has_program => {
                    self.program = rest;
                    break;
                }
                b"--" => only_operands = true,
                [b'-', b'-', ..] => {
                    let option = find_long(argument).ok_or_else(unknown)?;
                    let name = option.name();
                    let text = match (option.takes_value(), argument.split_once('=')) {
                        (false, None) => ON,
                        (false, Some(_)) => {
                            return Err(Failure::usage(format_args!("--{name} takes no value")));
                        }
                        (true, Some((_, text))) => text,
                        // An option is no value. It follows if a shell variable is empty: `--state-dir $DIR --bootstrap`.
                        (true, None) => next_word(&mut rest)?
                            .filter(|text| *text != "--" && find_long(text).is_none())
                            .ok_or_else(|| {
                                Failure::usage(format_args!("--{name}: the value is missing"))
                            })?,
                    };
                    self.add(option, text);
                }
                [b'-', letters @ ..] if !letters.is_empty() => {
                    for letter in letters {
                        self.add(
                            find(&|option| option.letter() == Some(*letter)).ok_or_else(unknown)?,
                            ON,
                        );
                    }
                }
                _ => self.add_operand(command, argument)?,
            }
        }
        Ok(())
    }

    fn add(&mut self, option: &Opt, text: &'static str) {
        self.values.push(Value {
            text: trim(text),
            option: option.name(),
            from_environment: false,
        });
    }

    /// A surplus operand is an error even after `-h`, which may be meant for a program: `midge lock redis-cli -h db`.
    fn add_operand(&mut self, command: &Command, operand: &'static str) -> Result<(), Failure> {
        if command.operands.most.is_none_or(|most| self.operands.len() < most.into()) {
            self.operands.push(operand);
            return Ok(());
        }
        let remedy = if command.operands.has_program { "; put -- before the command" } else { "" };
        Err(Failure::usage(format_args!("unexpected argument `{}`{remedy}", Excerpt(operand))))
    }

    /// An unknown variable is no error, because it may belong to another command.
    fn read_variables(&mut self, command: &Command) -> Result<(), Failure> {
        for (name, text) in Variables(self.environment) {
            let Some(option) = find(command.options, &|option| is_variable(name, option.name()))
            else {
                continue;
            };
            let Some(text) = text else {
                return Err(Failure::usage(format_args!("{PREFIX}{name}: the value is not UTF-8")));
            };
            // The quotes of a command line may belong to a word, as in `"/opt/my app" --fast`.
            let text = if option.value() == "CMD" { text } else { without_quotes(text) };
            if text.is_empty() || self.last(option.name()).is_some() {
                continue;
            }
            let value = Value { text, option: option.name(), from_environment: true };
            if !option.takes_value() && !value.is_on() && among(text, "no false off 0").is_none() {
                return Err(Failure::usage(format_args!("{value} is not yes or no")));
            }
            self.values.push(value);
        }
        Ok(())
    }

    /// All values of an option.
    pub(super) fn all(&self, name: &str) -> impl DoubleEndedIterator<Item = &Value> {
        self.values.iter().filter(move |value| value.option == name)
    }

    /// The value of an option: the last one given.
    pub(super) fn last(&self, name: &str) -> Option<&Value> {
        self.all(name).next_back()
    }

    /// The value of an option on the command line; its variable does not count.
    pub(super) fn given(&self, name: &str) -> Option<&Value> {
        self.last(name).filter(|value| !value.from_environment)
    }

    /// The value of the option `name`. Its variable does not count if the command line has the option `other`: for
    /// example, `--cluster` overrides `MIDGE_API`.
    pub(super) fn last_unless(&self, name: &str, other: &str) -> Option<&Value> {
        if self.given(other).is_some() { self.given(name) } else { self.last(name) }
    }

    /// Whether a switch is on.
    pub(super) fn has(&self, name: &str) -> bool {
        self.last(name).is_some_and(Value::is_on)
    }

    /// The value of an option that takes a time.
    pub(super) fn time(&self, name: &str) -> Result<Option<Duration>, Failure> {
        let Some(value) = self.last(name) else { return Ok(None) };
        value.time().map(Some).ok_or_else(|| {
            Failure::usage(format_args!(
                "{value} is no time such as 30, 2.5s, 500ms, 10m, 2h or 1d (a year at most)"
            ))
        })
    }

    /// The value of `MIDGE_<NAME>`, for a variable that belongs to no option.
    pub(super) fn variable(&self, name: &str) -> Option<&'static str> {
        let (_, text) = Variables(self.environment).find(|(other, _)| *other == name)?;
        text.map(without_quotes).filter(|text| !text.is_empty())
    }
}

pub(super) fn next_word(arguments: &mut Strings) -> Result<Option<&'static str>, Failure> {
    let word = arguments.next().map(|word| word.to_str()).transpose();
    word.map_err(|_| Failure::usage(format_args!("an argument is not UTF-8")))
}

/// Removes a pair of quotes around a value. Container runtimes leave those of an environment file in place.
fn without_quotes(text: &str) -> &str {
    match text.as_bytes() {
        [first @ (b'"' | b'\''), inner @ .., last] if first == last && !inner.contains(first) => {
            trim(&text[1..text.len() - 1])
        }
        _ => text,
    }
}

/// Converts a byte of an option's name for the name of its variable: `join-file` becomes `JOIN_FILE`.
fn variable_byte(byte: u8) -> u8 {
    if byte == b'-' { b'_' } else { byte.to_ascii_uppercase() }
}

/// Whether `MIDGE_<variable>` belongs to `--<option>`.
fn is_variable(variable: &str, option: &str) -> bool {
    variable.bytes().eq(option.bytes().map(variable_byte))
}

/// The variables that begin with `MIDGE_`: the rest of each name, and the value without blanks around it. The value is
/// `None` if it is not UTF-8.
struct Variables(Strings);

impl Iterator for Variables {
    type Item = (&'static str, Option<&'static str>);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            // If an environment file begins with a byte order mark, the name of its first variable may, too.
            let entry = self.0.next()?.to_bytes().trim_prefix(b"\xef\xbb\xbf");
            if let Some(entry) = entry.strip_prefix(PREFIX.as_bytes())
                && let Some(end) = entry.iter().position(|byte| *byte == b'=')
                && let Ok(name) = str::from_utf8(&entry[..end])
            {
                return Some((name, str::from_utf8(&entry[end + 1..]).ok().map(trim)));
            }
        }
    }
}

/// The names, without `MIDGE_`, of the variables that belong to no option of these commands. They may be misspelt.
pub(super) fn unknown_variables(
    environment: Strings,
    commands: &[Command],
) -> impl Iterator<Item = &'static str> {
    Variables(environment).filter_map(|(name, value)| {
        // midge sets some variables for the programs that it runs. For a service `midge` or `midge-web`, Kubernetes
        // sets `MIDGE_WEB_SERVICE_HOST`, `MIDGE_WEB_PORT_80_TCP_ADDR`, `MIDGE_WEB_PORT=tcp://10.0.0.1:80` and others.
        // `MIDGE_HTTP_PORT=80` is a mistake.
        let is_mistaken_port = name.ends_with("_PORT") && value.is_some_and(|it| !it.contains(':'));
        let is_foreign = |word| match word {
            "EVENT" | "MESSAGE" => name.starts_with(word),
            "KEY" | "TOKEN" => name == word,
            "TOKENS" => name == "LOCK_TOKENS",
            "PORT" => !is_mistaken_port,
            _ => word == "SERVICE",
        };
        let has_it = |command: &Command| {
            find(command.options, &|option| is_variable(name, option.name())).is_some()
        };
        (!name.split('_').any(is_foreign) && !commands.iter().any(has_it)).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::table::{Group, Operands, option, page};

    const COMMAND: Command = Command {
        page: page!("test", "", ""),
        options: &[Group {
            options: &[
                option!("cluster NAME", ""),
                option!("join HOST,...", ""),
                option!("period MS", ""),
                option!("exec CMD", ""),
                option!("json", ""),
                option!("quiet", ""),
            ],
            topic: None,
        }],
        operands: Operands::ANY,
        run: |_| Ok(()),
    };

    fn read(arguments: &[&str], environment: &[&str]) -> Options {
        let mut options = Options::new(Strings::leak(environment));
        options.read(&COMMAND, Strings::leak(arguments)).unwrap();
        options
    }

    fn texts(options: &Options, name: &str) -> Vec<&'static str> {
        options.all(name).map(|value| value.text).collect()
    }

    #[test]
    fn command_line_wins_over_environment() {
        let environment = ["MIDGE_CLUSTER=env", "MIDGE_JOIN=d", "MIDGE_JSON=1", "MIDGE_QUIET=0"];
        let options = read(&["--join=a,b", "--join", "c", "-q"], &environment);
        assert_eq!(texts(&options, "cluster"), ["env"]);
        assert_eq!(texts(&options, "join"), ["a,b", "c"]);
        assert!(options.has("json") && options.has("quiet") && options.last("period").is_none());
    }

    #[test]
    fn variable_may_switch_an_option_off_or_be_empty() {
        let options = read(&[], &["MIDGE_JSON=no", "MIDGE_QUIET=True", "MIDGE_PERIOD="]);
        assert!(!options.has("json") && options.has("quiet") && options.last("period").is_none());
    }

    #[test]
    fn variables_may_have_the_quotes_and_line_ends_of_an_environment_file() {
        for (variable, option, text) in [
            ("\u{feff}MIDGE_CLUSTER=shop\r", "cluster", "shop"),
            ("MIDGE_JOIN=\"a, b\" ", "join", "a, b"),
            ("MIDGE_JOIN=\"a\" \"b\"", "join", "\"a\" \"b\""),
            ("MIDGE_JOIN=\"", "join", "\""),
            ("MIDGE_PERIOD='\t500\n'", "period", "500"),
            ("MIDGE_EXEC=\"a b\"", "exec", "\"a b\""),
        ] {
            assert_eq!(texts(&read(&[], &[variable]), option), [text]);
        }
        // A shell removes quotes, so these belong to the value.
        assert_eq!(texts(&read(&["--cluster", "'a'\t"], &[]), "cluster"), ["'a'"]);
    }

    #[test]
    fn dashes_are_read_as_getopt_does() {
        let options = read(&["-", "-hq", "--period=-5=", "--", "-x", "--json"], &[]);
        assert_eq!(options.operands, ["-", "-x", "--json"]);
        assert!(options.has("help") && options.has("quiet") && !options.has("json"));
        assert_eq!(texts(&options, "period"), ["-5="]);
        let options = read(&["--cluster=--json", "--cluster", "--jsonp"], &[]);
        assert_eq!(texts(&options, "cluster"), ["--json", "--jsonp"]);
    }

    #[test]
    fn wrong_variable_does_not_hide_the_help() {
        assert!(read(&["-h"], &["MIDGE_JSON=perhaps"]).has("help"));
    }

    #[test]
    fn times_have_the_units_of_timeout() {
        for (text, ms) in [
            ("30", 30_000),
            (".5", 500),
            ("500ms", 500),
            ("2.5s", 2_500),
            ("1.5m", 90_000),
            ("2h", 7_200_000),
            ("1d", 86_400_000),
        ] {
            let time = read(&["--period", text], &[]).time("period");
            assert_eq!(time, Ok(Some(Duration::from_millis(ms))), "{text}");
        }
    }

    #[test]
    fn unknown_variables_are_reported_unless_midge_or_kubernetes_sets_them() {
        let environment = [
            "MIDGE_CLSTER=x",
            "MIDGE_CLUSTER=x",
            "MIDGE_HELP=x",
            "MIDGE_PORT=x",
            "MIDGE_PORT_6434_UDP=x",
            "MIDGE_PORT_6434_UDP_ADDR=x",
            "MIDGE_SERVICE_HOST=x",
            "MIDGE_METRICS_SERVICE_PORT=x",
            "MIDGE_METRICS_PORT=tcp://10.0.0.1:6435",
            "MIDGE_METRICS_PORT_6435_TCP_ADDR=10.0.0.1",
            "MIDGE_HTTP_PORT=6435",
            "MIDGE_EVENT_NAME=x",
            "MIDGE_MESSAGE_FROM=x",
            "MIDGE_TOKEN=x",
            "MIDGE_LOCK_TOKENS=x",
            "HOME=x",
        ];
        let unknown: Vec<_> = unknown_variables(Strings::leak(&environment), &[COMMAND]).collect();
        assert_eq!(unknown, ["CLSTER", "HELP", "HTTP_PORT"]);
    }
}
