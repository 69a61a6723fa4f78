//! Tests of the man page and the completions.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Values, bash, fish, man_page, options, zsh};
use crate::cli::commands::COMMANDS;

#[test]
fn man_page_and_completions_have_every_command_and_option() {
    let man = man_page().replace("\\-", "-");
    for (name, text, prefix) in
        [("man", man, "--"), ("bash", bash(), "--"), ("zsh", zsh(), "--"), ("fish", fish(), "-l ")]
    {
        for command in &COMMANDS {
            assert!(text.contains(command.name()), "{name} lacks {}", command.name());
            for option in options(command) {
                let option = format!("{prefix}{}", option.name());
                assert!(text.contains(&option), "{name} lacks {option}");
            }
        }
    }
}

/// `midge help` lists the commands in two columns: each line has the names and summaries of two commands.
#[test]
fn names_and_summaries_of_commands_fit_two_columns_and_every_option_has_help() {
    for command in &COMMANDS {
        assert!((1..=27).contains(&command.page.summary().len()), "{}", command.name());
        assert!(command.name().len() <= 9, "{}", command.name());
        for option in options(command) {
            assert!(!option.help().is_empty(), "{} --{}", command.name(), option.name());
        }
    }
}

/// Options in the documents stand between backticks: `--name` or `--name VALUE`.
#[test]
fn documents_mention_only_options_that_exist() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let mut found = 0;
    for name in ["api.md", "clockbound.md", "council.md", "operations.md", "programs.md"] {
        let text = std::fs::read_to_string(docs.join(name)).unwrap();
        for code in text.split('`').skip(1).step_by(2) {
            let Some(option) = code.strip_prefix("--") else { continue };
            let (option, value) = option.split_once(' ').unwrap_or((option, ""));
            let known = COMMANDS.iter().flat_map(options).filter(|known| known.name() == option);
            let mut fitting = known.filter(|known| value.is_empty() || known.takes_value());
            assert!(fitting.next().is_some(), "{name}: `{code}`");
            found += 1;
        }
    }
    assert!(found > 20, "{found}");
}

/// For example, `LEVEL` in the usage of `midge log` stands for the log levels.
#[test]
fn placeholder_in_the_usage_decides_which_values_a_shell_suggests() {
    let words = |words: &[&str]| Values::Words(words.iter().map(|word| word.to_string()).collect());
    let of = |name: &str| {
        Values::of_operands(COMMANDS.iter().find(|command| command.name() == name).unwrap())
    };
    assert_eq!(of("log"), words(&["error", "warn", "info", "debug", "trace"]));
    assert_eq!(of("tag"), words(&["set", "rm"]));
    assert_eq!((of("decode"), of("lead")), (Values::Files, Values::Files));
    assert_eq!((of("join"), of("members")), (Values::Nothing, Values::Nothing));
    assert_eq!(Values::of("S,..."), words(&["alive", "suspect", "failed", "left"]));
    assert_eq!(Values::of("auto|never"), words(&["auto", "never"]));
}

fn check_accepted(program: &str, arguments: &[&str], text: &str) {
    let piped = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut child = piped.unwrap_or_else(|error| panic!("{program}: {error}; see: make setup"));
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(text.as_bytes()).unwrap();
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.is_empty(), "{program}: {stderr}");
}

#[test]
fn shells_and_man_accept_the_generated_files() {
    check_accepted("bash", &["-n"], &bash());
    check_accepted("zsh", &["-n"], &zsh());
    check_accepted("fish", &["--no-execute"], &fish());
    check_accepted("mandoc", &["-Tlint", "-Werror"], &man_page());
    check_accepted("man", &["--warnings=w", "-l", "-"], &man_page());
}

#[test]
fn bash_completes_commands_options_and_values() {
    // Where bash should suggest files, the completion calls `compopt`. Here, `compopt` prints `files` instead.
    let complete = |words: &[&str]| {
        let list: Vec<String> = words.iter().map(|word| format!("'{word}'")).collect();
        let script = format!(
            "{}\ncompopt() {{ echo files; }}\nCOMP_WORDS=({})\nCOMP_CWORD={}\n_midge\n\
             echo \"${{COMPREPLY[@]}}\"",
            bash(),
            list.join(" "),
            words.len() - 1
        );
        let output = Command::new("bash").args(["--norc", "-c", &script]).output();
        let output = output.expect("every host of these tests has bash");
        String::from_utf8(output.stdout).unwrap().trim().to_string()
    };
    assert_eq!(complete(&["midge", "mem"]), "members");
    assert_eq!(complete(&["midge", "agent", "--per"]), "--period");
    assert_eq!(complete(&["midge", "agent", "--log", "d"]), "debug");
    assert_eq!(complete(&["midge", "agent", "--api", ""]), "files");
    assert_eq!(complete(&["midge", "agent", "--bind", ""]), "");
    assert_eq!(complete(&["midge", "help", "coun"]), "council");
    assert_eq!(complete(&["midge", "tag", "s"]), "set");
    assert_eq!(complete(&["midge", "decode", "x"]), "files");
    assert_eq!(complete(&["midge", "decode", "--j"]), "--json");
}
