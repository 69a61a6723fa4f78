//! Writes the man page, in the format of man(7).

use std::fmt::Write;

use super::options;
use crate::cli::commands::COMMANDS;
use crate::cli::help::{ABOUT, ABOUT_OPTIONS};
use crate::cli::table::{Command, Opt};

/// Returns the man page midge(1).
pub fn man_page() -> String {
    let mut out = String::new();
    // Writing to a `String` cannot fail.
    let _ = writeln!(
        out,
        ".TH MIDGE 1 \"\" \"midge {}\" \"User Commands\"\n.SH NAME\nmidge \\- a tiny cluster agent",
        env!("CARGO_PKG_VERSION")
    );
    out += ".SH SYNOPSIS\n.nf\n";
    for command in &COMMANDS {
        for usage in command.page.usage().lines() {
            let _ = writeln!(out, ".B midge {}", escaped(usage));
        }
    }
    out += ".fi\n.SH DESCRIPTION\n";
    paragraphs(&mut out, ABOUT);
    paragraphs(&mut out, ABOUT_OPTIONS);
    out += ".SH COMMANDS\n";
    COMMANDS.iter().for_each(|command| about_command(&mut out, command));
    out
}

fn about_command(out: &mut String, command: &Command) {
    let summary = escaped(&sentence(command.page.summary()));
    let _ = writeln!(out, ".SS midge {}\n{summary}", command.name());
    for option in options(command) {
        about_option(out, option);
    }
    paragraphs(out, command.page.notes());
    for topic in command.options.iter().filter_map(|group| group.topic) {
        paragraphs(out, topic.notes());
    }
}

fn about_option(out: &mut String, option: &Opt) {
    let letter =
        option.letter().map(char::from).map_or(String::new(), |letter| format!("\\-{letter}, "));
    let long = escaped(&format!("--{}", option.name()));
    let value = if option.takes_value() { format!(" {}", option.value()) } else { String::new() };
    let (value, help) = (escaped(&value), escaped(option.help()));
    let _ = writeln!(out, ".TP\n\\fB{letter}{long}\\fR{value}\n{help}");
}

/// Writes paragraphs, and keeps their line breaks.
fn paragraphs(out: &mut String, text: &str) {
    for paragraph in text.split("\n\n").filter(|paragraph| !paragraph.is_empty()) {
        let lines: Vec<String> = paragraph.lines().map(escaped).collect();
        let _ = writeln!(out, ".PP\n{}", lines.join("\n.br\n"));
    }
}

fn sentence(text: &str) -> String {
    let mut chars = text.chars();
    let first = chars.next().map_or(String::new(), |first| first.to_uppercase().collect());
    format!("{first}{}.", chars.as_str())
}

/// Escapes the characters that `man` would not show as they are. Hyphens are among them: `man` may show a typographic
/// hyphen instead. An option that a user copies with such a hyphen does not work.
fn escaped(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-");
    if text.starts_with(['.', '\'']) { format!("\\&{text}") } else { text }
}
