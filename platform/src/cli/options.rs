//! The options of a command, from its arguments and its environment.
//!
//! Each long option except `--help` can also be set by an environment variable, `MIDGE_<OPTION>`. The command line
//! overrides the variable. Some commands ignore some variables: for example, `midge recover` ignores `MIDGE_FORCE`.
//!
//! An option that takes a list may be repeated, and commas may separate its values.
//!
//! Each method that looks for an option reads the arguments again. `docs/decisions/agent.md` says why midge reads its
//! options without a library.

use core::fmt::{self, Write as _};

use super::Failure;
use super::agent::OptionError;
use super::arguments::{ON, Operands, Reader};
use super::environment::{PREFIX, Variables, is_variable, variable_byte, without_quotes};
use super::packed::{Packed, text};
use crate::discovery::seeds::Seeds;
use crate::runtime::Settings;
use crate::sys::lines::{items, trim};
use crate::sys::os::Strings;
use crate::sys::text::{Excerpt, cut, same_word};

/// The description of one option. The help, the man page and the shell completions are also made from it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opt {
    /// The name and the value, as in `name VALUE`. A switch has no value, and a list ends with `,...`.
    head: &'static str,
    pub(crate) letter: Option<u8>,
    pub(crate) help: Packed,
    /// Stores the value in the settings of the agent. If `set` is `None`, the command reads the value itself.
    pub(crate) set: Option<Set>,
}

pub(crate) type Set = fn(&mut Settings, &mut Seeds, &Value) -> Result<(), OptionError>;

impl Opt {
    pub(super) const fn new(head: &'static str, help: Packed) -> Self {
        Self { head, letter: None, help, set: None }
    }

    pub(super) const fn letter(self, letter: u8) -> Self {
        Self { letter: Some(letter), ..self }
    }

    pub(super) const fn set(self, set: Set) -> Self {
        Self { set: Some(set), ..self }
    }

    pub(crate) fn head(&self) -> &'static str {
        self.head
    }

    #[inline(never)]
    pub(crate) fn name(&self) -> &'static str {
        cut(self.head, b' ').map_or(self.head, |(name, _)| name)
    }

    /// The word that stands for the value in the help, such as `NAME`. Empty for a switch.
    #[inline(never)]
    pub(crate) fn value(&self) -> &'static str {
        cut(self.head, b' ').map_or("", |(_, value)| value)
    }

    pub(crate) fn takes_value(&self) -> bool {
        !self.value().is_empty()
    }

    pub(crate) fn takes_list(&self) -> bool {
        self.head.as_bytes().ends_with(b",...")
    }
}

/// Options that the help explains together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Group {
    pub(crate) options: &'static [Opt],
    /// The help page of these options, if the help of the command has no room for them.
    pub(crate) topic: Option<&'static Topic>,
}

/// A page of help: `midge help <NAME>`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topic {
    pub(crate) name: &'static str,
    pub(crate) summary: &'static str,
    /// Paragraphs after the options; the last one is an example.
    pub(crate) notes: Packed,
}

/// Every command has this option. No environment variable can set it.
pub(super) const HELP: Opt = Opt::new("help", text!("show this help")).letter(b'h');

/// The arguments and the environment of a command, already checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    arguments: Strings,
    groups: &'static [Group],
    /// For a command that runs a program: the number of operands before `--`. For `midge lock NAME -- CMD`, this is 1.
    before_program: Option<usize>,
    pub(crate) environment: Strings,
}

/// The value of an option, and where it came from. `Display` writes the beginning of an error message about the value:
/// `` --bind: `x` `` or `` MIDGE_BIND: `x` ``.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value {
    pub(crate) text: &'static str,
    pub(crate) option: &'static str,
    pub(crate) from_environment: bool,
}

impl Value {
    /// Removes white space at both ends of the value. A variable that was read from a file may still end with `\r`.
    pub(crate) fn new(option: &'static str, text: &'static str, from_environment: bool) -> Self {
        Self { text: trim(text), option, from_environment }
    }

    /// The choice that the value names. Case does not matter.
    pub(crate) fn choose<T: Copy>(&self, choices: &[(&str, T)]) -> Option<T> {
        let is_it = |(name, _): &&(&str, T)| same_word(name.as_bytes(), self.text.as_bytes());
        choices.iter().find(is_it).map(|(_, choice)| *choice)
    }

    pub(crate) fn is_on(&self) -> bool {
        self.switch() == Some(true)
    }

    fn switch(&self) -> Option<bool> {
        self.choose(&[
            (ON, true),
            ("true", true),
            ("on", true),
            ("1", true),
            ("no", false),
            ("false", false),
            ("off", false),
            ("0", false),
        ])
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.from_environment {
            f.write_str(PREFIX)?;
            self.option.bytes().try_for_each(|byte| f.write_char(variable_byte(byte) as char))?;
        } else {
            f.write_str("--")?;
            f.write_str(self.option)?;
        }
        write!(f, ": `{}`", Excerpt(self.text))
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Misuse {
    /// The error message, in three pieces.
    Words([&'static str; 3]),
    /// An environment variable sets a switch to this value.
    NotYesOrNo(Value),
}

impl fmt::Display for Misuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Words(words) => words.iter().try_for_each(|word| f.write_str(word)),
            Self::NotYesOrNo(value) => write!(f, "{value} is not yes or no"),
        }
    }
}

impl Options {
    /// Checks the arguments and the variables. An unknown variable is no error, because it may belong to another
    /// command.
    pub(crate) fn read(
        arguments: Strings,
        groups: &'static [Group],
        before_program: Option<usize>,
        environment: Strings,
    ) -> Result<Self, Misuse> {
        let options = Self { arguments, groups, before_program, environment };
        options.reader().check().map_err(Misuse::Words)?;
        // The help must appear even if a variable is wrong.
        if options.wants_help() {
            return Ok(options);
        }
        for (name, value) in Variables(environment) {
            if value.is_none() && has_variable(groups, name) {
                return Err(Misuse::Words([PREFIX, name, ": the value is not UTF-8"]));
            }
        }
        let wrong_switch = |option: &Opt| {
            let value = if option.takes_value() { None } else { options.last(option.name()) };
            value.filter(|value| value.switch().is_none())
        };
        match groups.iter().find_map(|group| group.options.iter().find_map(wrong_switch)) {
            Some(value) => Err(Misuse::NotYesOrNo(value)),
            None => Ok(options),
        }
    }

    /// Whether a switch is on.
    pub(crate) fn has(&self, name: &'static str) -> bool {
        self.last(name).is_some_and(|value| value.is_on())
    }

    /// Whether the switch `name` is on. If the command line has the option `other`, the variable of `name` is ignored:
    /// for example, `--json` overrides `MIDGE_QUIET`.
    pub(crate) fn has_unless(&self, name: &'static str, other: &'static str) -> bool {
        self.last_unless(name, other).is_some_and(|value| value.is_on())
    }

    /// The value of the option `name`. If the command line has the option `other`, the variable of `name` is ignored:
    /// for example, `--cluster` overrides `MIDGE_API`.
    pub(crate) fn last_unless(&self, name: &'static str, other: &'static str) -> Option<Value> {
        let has_other = self.last(other).is_some_and(|other| !other.from_environment);
        self.last(name).filter(|value| !(value.from_environment && has_other))
    }

    /// Whether the arguments ask for help; a variable cannot.
    pub(crate) fn wants_help(&self) -> bool {
        self.last(HELP.name()).is_some_and(|value| !value.from_environment)
    }

    /// The value of an option: the last one given.
    #[inline(never)]
    pub(crate) fn last(&self, name: &'static str) -> Option<Value> {
        let mut last = None;
        // The closure does not fail.
        let _ = self.for_each_value(name, &mut |value| {
            last = Some(value);
            Ok(())
        });
        last
    }

    pub(crate) fn items(&self, name: &'static str, take: &mut Take<'_>) -> Result<(), Failure> {
        self.for_each_value(name, &mut |value| {
            for text in items(value.text) {
                take(Value { text, ..value })?;
            }
            Ok(())
        })
    }

    /// Stores all values in the settings, in the order of the groups and their options.
    pub(crate) fn apply(&self, settings: &mut Settings, seeds: &mut Seeds) -> Result<(), Failure> {
        for group in self.groups {
            for option in group.options {
                let Some(set) = option.set else { continue };
                let mut take = |value| set(settings, seeds, &value).map_err(OptionError::print);
                if option.takes_list() {
                    self.items(option.name(), &mut take)?;
                } else if let Some(value) = self.last(option.name()) {
                    take(value)?;
                }
            }
        }
        Ok(())
    }

    /// Calls `take` with each value that the option has in the arguments. If it has none there, calls `take` with the
    /// value of its variable.
    pub(crate) fn for_each_value(
        &self,
        name: &'static str,
        take: &mut Take<'_>,
    ) -> Result<(), Failure> {
        let mut given = false;
        let mut reader = self.reader();
        while let Some((option, text)) = reader.next() {
            if option.is_some_and(|option| option.name() == name) {
                given = true;
                take(Value::new(name, text, false))?;
            }
        }
        if given {
            return Ok(());
        }
        for (variable, text) in Variables(self.environment) {
            // `read` has checked that the value is UTF-8.
            if let Some(text) = text
                && is_variable(variable, name)
            {
                let is_command = find(self.groups, &|option| option.name() == name)
                    .is_some_and(|option| option.value() == "CMD");
                // `CMD` stands for a command line. Its quotes stay, because they may belong to a word, as in
                // `"/opt/my app" --fast`.
                let text = if is_command { text } else { without_quotes(trim(text)) };
                let value = Value::new(name, text, true);
                return if value.text.is_empty() { Ok(()) } else { take(value) };
            }
        }
        Ok(())
    }

    #[inline(never)]
    pub(crate) fn operands(&self) -> Operands {
        Operands(self.reader())
    }

    /// The arguments after `--`, which need not be UTF-8. Returns `None` if there is no `--`, and an empty list if
    /// nothing follows it.
    pub(crate) fn program(&self) -> Option<Strings> {
        self.reader().after_dashes()
    }

    fn reader(&self) -> Reader {
        Reader::new(self.arguments, self.groups, self.before_program)
    }
}

#[inline(never)]
pub(super) fn find(
    groups: &'static [Group],
    matches: &dyn Fn(&Opt) -> bool,
) -> Option<&'static Opt> {
    groups.iter().find_map(|group| group.options.iter().find(|option| matches(option)))
}

/// Whether `MIDGE_<VARIABLE>` is the variable of one of the options.
pub(super) fn has_variable(groups: &'static [Group], variable: &str) -> bool {
    find(groups, &|option| is_variable(variable, option.name())).is_some()
}

pub(crate) type Take<'a> = dyn FnMut(Value) -> Result<(), Failure> + 'a;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::environment::find_unknown_variables;

    const GROUPS: &[Group] = &[
        Group {
            options: &[
                Opt::new("cluster NAME", text!("")),
                Opt::new("join HOST,...", text!("")),
                Opt::new("period MS", text!("")),
                Opt::new("exec CMD", text!("")),
            ],
            topic: None,
        },
        Group {
            options: &[Opt::new("json", text!("")), Opt::new("quiet", text!("")).letter(b'q')],
            topic: None,
        },
    ];

    fn read(arguments: &[&str], environment: &[&str]) -> Result<Options, String> {
        let (arguments, environment) = (Strings::leak(arguments), Strings::leak(environment));
        Options::read(arguments, GROUPS, None, environment).map_err(|misuse| misuse.to_string())
    }

    fn items(options: &Options, name: &'static str) -> Vec<&'static str> {
        let mut items = Vec::new();
        options
            .items(name, &mut |value| {
                items.push(value.text);
                Ok(())
            })
            .unwrap();
        items
    }

    #[test]
    fn command_line_wins_over_environment() {
        let environment = ["MIDGE_CLUSTER=env", "MIDGE_JOIN=a,b", "MIDGE_JSON=1"];
        let options = read(&["--cluster", "arg", "-q"], &environment).unwrap();
        assert_eq!(options.last("cluster").unwrap().text, "arg");
        assert_eq!(items(&options, "join"), ["a", "b"]);
        assert!(options.has("json") && options.has("quiet") && options.last("period").is_none());
    }

    #[test]
    fn variable_may_switch_an_option_off_or_be_empty() {
        let options = read(&[], &["MIDGE_JSON=no", "MIDGE_QUIET=true", "MIDGE_PERIOD="]).unwrap();
        assert!(!options.has("json") && options.has("quiet") && options.last("period").is_none());
        assert!(read(&["--json"], &["MIDGE_JSON=0"]).unwrap().has("json"));
    }

    #[test]
    fn variables_may_have_the_quotes_and_line_ends_of_an_environment_file() {
        let environment = [
            "\u{feff}MIDGE_CLUSTER=shop\r",
            "MIDGE_JOIN=\"a, b,\" ",
            "MIDGE_PERIOD='\t500\n'",
            "MIDGE_JSON=True",
            "MIDGE_QUIET=ON",
            "MIDGE_EXEC=\"a b\"",
        ];
        let options = read(&[], &environment).unwrap();
        assert_eq!(options.last("cluster").unwrap().text, "shop");
        assert_eq!(items(&options, "join"), ["a", "b"]);
        assert_eq!(options.last("period").unwrap().text, "500");
        assert!(options.has("json") && options.has("quiet"));
        assert_eq!(options.last("exec").unwrap().text, "\"a b\"", "a command keeps its quotes");
        let options = read(&["--join=a , b\t", "--cluster", "'shop'", "--join=,"], &[]).unwrap();
        assert_eq!(items(&options, "join"), ["a", "b", ""]);
        assert_eq!(
            options.last("cluster").unwrap().text,
            "'shop'",
            "the shell removes quotes, so these belong to the value"
        );
        for odd in ["\"", "\"a", "\"a\" \"b\"", "a\"b\""] {
            assert_eq!(without_quotes(odd), odd);
        }
        assert_eq!(without_quotes("\"\""), "");
    }

    #[test]
    fn lists_may_be_repeated_and_separated_by_commas() {
        let options = read(&["--join=a,b", "--join", "c", "operand"], &["MIDGE_JOIN=d"]).unwrap();
        assert_eq!(items(&options, "join"), ["a", "b", "c"]);
        assert_eq!(options.last("join").unwrap().text, "c");
        assert!(options.operands().eq(["operand"]));
    }

    #[test]
    fn dashes_are_read_as_getopt_does() {
        let options = read(&["-", "-hq", "--period=-5=", "--", "-x", "--json"], &[]).unwrap();
        assert!(options.operands().eq(["-", "-x", "--json"]));
        assert!(options.wants_help() && options.has("quiet") && !options.has("json"));
        assert_eq!(options.last("period").unwrap().text, "-5=");
        for arguments in [&["--cluster=--json"][..], &["--cluster", "--jsonp"]] {
            let options = read(arguments, &[]).unwrap();
            assert!(
                options.last("cluster").is_some_and(|cluster| cluster.text.starts_with("--json"))
            );
        }
    }

    #[test]
    fn error_names_the_wrong_option() {
        for (arguments, environment, message) in [
            (&["--nonsense"][..], &[][..], "unknown option --nonsense"),
            (&["--check"], &[], "unknown option --check"),
            (&["-x"], &[], "unknown option -x"),
            (&["-qx"], &[], "unknown option -x"),
            (&["--period"], &[], "--period: the value is missing"),
            (&["--period", "--json"], &[], "--period: the value is missing"),
            (&["--period", "--join=a"], &[], "--period: the value is missing"),
            (&["--json=5"], &[], "--json takes no value"),
            (&[], &["MIDGE_JSON=perhaps"], "MIDGE_JSON: `perhaps` is not yes or no"),
        ] {
            assert_eq!(read(arguments, environment).err().as_deref(), Some(message));
        }
    }

    #[test]
    fn wrong_variable_does_not_hide_the_help() {
        assert!(read(&["-h"], &["MIDGE_JSON=perhaps"]).is_ok_and(|options| options.wants_help()));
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
            "HOME=x",
        ];
        let mut unknown = Vec::new();
        let environment = Strings::leak(&environment);
        find_unknown_variables(environment, [GROUPS].into_iter(), &mut |name| unknown.push(name));
        assert_eq!(unknown, ["CLSTER", "HELP", "HTTP_PORT"]);
    }
}
