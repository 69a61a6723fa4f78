//! Completions for bash, zsh and fish: commands, options and values.

use std::fmt::Write;

use super::{Values, options, topics};
use crate::cli::commands::COMMANDS;

/// What can stand in place of a command.
const OTHERS: &str = "help --help --version";

fn names() -> String {
    COMMANDS.iter().map(|command| command.name()).collect::<Vec<_>>().join(" ")
}

/// What `midge help` explains.
fn help_names() -> String {
    topics().fold(names(), |names, topic| names + " " + topic.name())
}

/// Completions for bash. Read them with `source`, or store them as `midge` in bash's directory of completions.
pub fn bash() -> String {
    let mut out = String::from("# bash completion for midge\n_midge() {\n");
    out += "    local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD - 1]} words=\n";
    out += "    if [ \"$COMP_CWORD\" -eq 1 ]; then\n";
    // Writing to a `String` cannot fail.
    let _ = writeln!(out, "        words=\"{} {OTHERS}\"\n    else", names());
    out += "        case ${COMP_WORDS[1]},$prev in\n";
    for command in &COMMANDS {
        for option in options(command).filter(|option| option.takes_value()) {
            let _ = write!(out, "        {},--{}) ", command.name(), option.name());
            out += &bash_values(&Values::of(option.value()));
        }
    }
    out += "        *)\n            case ${COMP_WORDS[1]} in\n";
    for command in &COMMANDS {
        let options: Vec<String> =
            options(command).map(|option| format!("--{}", option.name())).collect();
        let options = options.join(" ");
        let _ = write!(out, "            {}) words=\"{options}", command.name());
        match Values::of_operands(command) {
            Values::Words(words) => {
                let _ = writeln!(out, " {}\" ;;", words.join(" "));
            }
            Values::Files => {
                out += "\"\n                case $cur in -*) ;; *) compopt -o default; return ;; esac ;;\n";
            }
            Values::Nothing => out += "\" ;;\n",
        }
    }
    let _ = writeln!(out, "            help) words=\"{}\" ;;", help_names());
    out += "            esac ;;\n        esac\n    fi\n";
    out += "    mapfile -t COMPREPLY < <(compgen -W \"$words\" -- \"$cur\")\n}\n";
    out + "complete -F _midge midge\n"
}

fn bash_values(values: &Values) -> String {
    match values {
        Values::Words(words) => format!("words=\"{}\" ;;\n", words.join(" ")),
        Values::Files => "compopt -o default; return ;;\n".into(),
        Values::Nothing => "return ;;\n".into(),
    }
}

/// Completions for zsh. Store them as `_midge` in a directory of `fpath`.
pub fn zsh() -> String {
    let mut out = String::from("#compdef midge\n_midge() {\n    local -a commands=(\n");
    for command in &COMMANDS {
        let _ = writeln!(
            out,
            "        {}",
            quoted(&with_summary(command.name(), command.page.summary()))
        );
    }
    out += "        'help:help of a command'\n    )\n";
    out += "    if (( CURRENT == 2 )); then\n        _describe -t commands command commands\n";
    out += "        return\n    fi\n    shift words\n    (( CURRENT-- ))\n    case $words[1] in\n";
    for command in &COMMANDS {
        let _ = write!(out, "    {}) _arguments -s", command.name());
        for option in options(command) {
            // `_arguments` takes this text in brackets, so the text itself must not contain any.
            let text = option.help().replace('[', "(").replace(']', ")");
            let (equals, value) = if option.takes_value() {
                let values = zsh_values(&Values::of(option.value()));
                ("=", format!(":{}:{values}", zsh_word(option.value())))
            } else {
                ("", String::new())
            };
            let long = format!("--{}{equals}[{text}]{value}", option.name());
            let _ = write!(out, " \\\n        {}", quoted(&long));
            if let Some(letter) = option.letter().map(char::from) {
                let _ = write!(out, " \\\n        {}", quoted(&format!("-{letter}[{text}]")));
            }
        }
        let rest = format!("*:argument:{}", zsh_values(&Values::of_operands(command)));
        let _ = writeln!(out, " \\\n        {} ;;", quoted(&rest));
    }
    out += "    help) commands+=(";
    for topic in topics() {
        out += &quoted(&with_summary(topic.name(), topic.summary()));
        out += " ";
    }
    out += ")\n";
    out + "        _describe -t commands command commands ;;\n    esac\n}\n_midge \"$@\"\n"
}

/// An entry for `_describe` of zsh: the name and its summary, with a colon between them.
fn with_summary(name: &str, text: &str) -> String {
    format!("{name}:{}", text.replace(':', "\\:"))
}

/// The name of a value, without the characters that zsh interprets.
fn zsh_word(value: &str) -> String {
    value.chars().filter(|c| c.is_ascii_alphanumeric() || *c == ' ').collect()
}

fn zsh_values(values: &Values) -> String {
    match values {
        Values::Words(words) => format!("({})", words.join(" ")),
        Values::Files => "_files".into(),
        // With a space, zsh shows the name of the value, but suggests nothing.
        Values::Nothing => " ".into(),
    }
}

/// Completions for fish. Store them as `midge.fish` in fish's directory of completions.
pub fn fish() -> String {
    let mut out = String::from("# fish completion for midge\ncomplete -c midge -f\n");
    for command in &COMMANDS {
        let (name, text) = (command.name(), quoted(command.page.summary()));
        let _ = writeln!(out, "complete -c midge -n __fish_use_subcommand -a {name} -d {text}");
    }
    out += "complete -c midge -n __fish_use_subcommand -a help -d 'help of a command'\n";
    let of_help = "complete -c midge -n '__fish_seen_subcommand_from help'";
    let _ = writeln!(out, "{of_help} -a '{}'", help_names());
    for command in &COMMANDS {
        let name = command.name();
        let begin = format!("complete -c midge -n '__fish_seen_subcommand_from {name}'");
        for option in options(command) {
            let letter = option.letter().map(char::from);
            let letter = letter.map_or(String::new(), |letter| format!(" -s {letter}"));
            let value = match (option.takes_value(), Values::of(option.value())) {
                (false, _) => String::new(),
                (true, Values::Words(words)) => format!(" -x -a '{}'", words.join(" ")),
                (true, Values::Files) => " -r -F".into(),
                (true, Values::Nothing) => " -x".into(),
            };
            let text = quoted(option.help());
            let _ = writeln!(out, "{begin} -l {}{letter}{value} -d {text}", option.name());
        }
        match Values::of_operands(command) {
            Values::Words(words) => {
                let _ = writeln!(out, "{begin} -a '{}'", words.join(" "));
            }
            Values::Files => {
                let _ = writeln!(out, "{begin} -F");
            }
            Values::Nothing => {}
        }
    }
    out
}

/// Quotes a text as one word for a shell.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "'\\''"))
}
