//! Prints the pages of the help. Their texts come from the table of commands, [`COMMANDS`].
//!
//! Each page has an example, and fits a screen of 80 columns and 24 lines.

use super::Failure;
use super::commands::{COMMANDS, Command};
use super::options::{Group, Opt, Topic};
use super::packed::{Packed, TEXT_BYTES, text};
use crate::http::TextBuffer;
use crate::sys::text::parts;

const COLUMNS: usize = 80;

/// The column at which the right half of a line begins: the second command in the overview, and the summary on all
/// other pages.
const MIDDLE: usize = 42;

/// The help text of an option stands beside its head, such as `--name VALUE`. If the head is longer than this, the text
/// begins on the next line.
const HEAD_MAX: usize = 24;

pub(super) const ABOUT: Packed = text!(
    "midge: a tiny cluster agent. The nodes agree on who is alive and who leads.\n\n\
     usage: midge COMMAND [OPTION ...]\n"
);

pub(super) const ABOUT_OPTIONS: Packed = text!(
    "More about a command and its options: midge COMMAND --help\n\
     Every long option can be given in the environment, as MIDGE_<OPTION>.\n\
     Exit status: 0 done, 1 failed, 2 wrong usage, 3 \"no\" (--check), 4 no agent.\n\n\
     example: midge agent --key-file midge.key --join 10.0.0.1"
);

/// Prints the list of all commands, for `midge help`.
pub(super) fn print_overview() -> Result<(), Failure> {
    let mut space = [0; SCREEN_BYTES];
    let mut screen = Screen(TextBuffer::new(&mut space));
    screen.fill(ABOUT, 0);
    for pair in COMMANDS.chunks(2) {
        for (command, column) in pair.iter().zip([2, MIDDLE]) {
            screen.push_at(column, command.name());
            screen.push_at(column + 11, command.summary);
        }
        screen.push("\n");
    }
    screen.end(ABOUT_OPTIONS)
}

/// Prints the page of a command, for `midge COMMAND --help`. With a topic, prints the page for `midge help TOPIC`,
/// which has further options of the command.
pub(super) fn print(command: &Command, topic: Option<&Topic>) -> Result<(), Failure> {
    let mut space = [0; SCREEN_BYTES];
    let mut screen = Screen(TextBuffer::new(&mut space));
    let (summary, notes) = match topic {
        Some(topic) => (topic.summary, topic.notes),
        None => (command.summary, command.notes),
    };
    for (at, usage) in parts(command.usage, b'\n').enumerate() {
        screen.push(if at == 0 { "usage: midge " } else { "       midge " });
        screen.push(usage);
        if at == 0 {
            screen.push_at(MIDDLE, summary);
        }
        screen.push("\n");
    }
    let name = |topic: &Topic| topic.name;
    let is_shown = |group: &&Group| group.topic.map(name) == topic.map(name);
    let shown = command.options.iter().filter(is_shown);
    let mut widest = 0;
    for group in shown.clone() {
        let lengths = group.options.iter().map(head_len).filter(|len| *len <= HEAD_MAX);
        widest = lengths.fold(widest, usize::max);
    }
    screen.push(if command.options.is_empty() { "" } else { "\n" });
    for group in shown {
        // Two spaces stand before each head, and two behind the longest one.
        group.options.iter().for_each(|option| screen.option(option, widest + 4));
    }
    if topic.is_none() {
        let mut start = "\nMore options: midge help ";
        for topic in command.options.iter().filter_map(|group| group.topic) {
            screen.push(start);
            screen.push(topic.name);
            start = "|";
        }
        screen.push(if start == "|" { "\n" } else { "" });
    }
    screen.end(notes)
}

/// The length of an option's head, such as `-q, --quiet` or `--name VALUE`.
fn head_len(option: &Opt) -> usize {
    let letter = if option.letter.is_some() { 4 } else { 0 };
    letter + 2 + option.head().len()
}

const SCREEN_BYTES: usize = 24 * (COLUMNS + 1);

struct Screen<'a>(TextBuffer<'a>);

impl Screen<'_> {
    #[inline(never)]
    fn push(&mut self, text: &str) {
        self.0.push(text.as_bytes());
    }

    /// The column at which the next text begins.
    fn column(&self) -> usize {
        self.0.written().iter().rev().take_while(|byte| **byte != b'\n').count()
    }

    /// Appends spaces up to `column`, then the text. There are at least two spaces, so the text may begin further to
    /// the right.
    fn push_at(&mut self, column: usize, text: &str) {
        self.0.spaces(column.saturating_sub(self.column()).max(2));
        self.push(text);
    }

    /// Appends a text. If a line is too long for the screen, the rest of it begins at `column` of the next line.
    fn fill(&mut self, text: Packed, column: usize) {
        let mut space = [0; TEXT_BYTES];
        for line in parts(text.unpack(&mut space), b'\n') {
            for (at, word) in parts(line, b' ').enumerate() {
                if self.column() + 1 + word.len() > COLUMNS {
                    self.push("\n");
                    self.0.spaces(column);
                } else if at > 0 {
                    self.push(" ");
                }
                self.push(word);
            }
            self.push("\n");
        }
    }

    fn option(&mut self, option: &Opt, column: usize) {
        self.push("  ");
        if let Some(letter) = option.letter {
            self.0.push(&[b'-', letter, b',', b' ']);
        }
        self.push("--");
        self.push(option.head());
        if head_len(option) > HEAD_MAX {
            self.push("\n");
        }
        self.push_at(column, "");
        self.fill(option.help, column);
    }

    /// Appends the notes, and prints the page.
    fn end(mut self, notes: Packed) -> Result<(), Failure> {
        self.push("\n");
        self.fill(notes, 0);
        super::write(self.0.written())
    }
}
