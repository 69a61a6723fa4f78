//! Prints the pages of the help. Each page has an example, and fits a screen of 80 columns and 24 lines.

use super::table::{Command, Group, Opt, Page};
use super::{Failure, write};

const COLUMNS: usize = 80;

/// The column of the second command in the overview, and of the summary on all other pages.
const MIDDLE: usize = 42;

/// The help of an option stands beside its head, such as `  --name VALUE`. After a longer head than this, it begins on
/// the next line.
const HEAD_MAX: usize = 26;

pub(super) const ABOUT: &str = "midge: a tiny cluster agent. The nodes agree on who is alive and who leads.\n\n\
     usage: midge COMMAND [OPTION ...]\n";

pub(super) const ABOUT_OPTIONS: &str = "More about a command and its options: midge COMMAND --help\n\
     Every long option can be given in the environment, as MIDGE_<OPTION>.\n\
     Exit status: 0 done, 1 failed, 2 wrong usage, 3 \"no\" (--check), 4 no agent.\n\n\
     example: midge agent --key-file midge.key --join 10.0.0.1";

/// Prints the list of all commands, for `midge help`.
pub(super) fn print_overview(commands: &[Command]) -> Result<(), Failure> {
    let mut screen = Screen(Vec::new());
    screen.fill(ABOUT, 0);
    for (at, command) in commands.iter().enumerate() {
        let (column, end) = if at % 2 == 0 { (2, "") } else { (MIDDLE, "\n") };
        screen.push_at(column, command.name());
        screen.push_at(column + 11, command.page.summary());
        screen.push(end);
    }
    screen.end(ABOUT_OPTIONS)
}

/// Prints the page of a command, or that of a topic with further options of the command.
pub(super) fn print(command: &Command, topic: Option<Page>) -> Result<(), Failure> {
    let mut screen = Screen(Vec::new());
    let page = topic.unwrap_or(command.page);
    for (at, usage) in command.page.usage().split('\n').enumerate() {
        screen.push(if at == 0 { "usage: midge " } else { "       midge " });
        screen.push(usage);
        if at == 0 {
            screen.push_at(MIDDLE, page.summary());
        }
        screen.push("\n");
    }
    let is_shown = |group: &&Group| group.topic.unwrap_or(command.page).name() == page.name();
    let mut widest = 0;
    for group in command.options.iter().filter(is_shown) {
        let lengths = group.options.iter().map(head_len).filter(|len| *len <= HEAD_MAX);
        widest = lengths.fold(widest, usize::max);
    }
    screen.push(if command.options.is_empty() { "" } else { "\n" });
    for group in command.options.iter().filter(is_shown) {
        group.options.iter().for_each(|option| screen.option(option, widest + 2));
    }
    screen.end(page.notes())
}

/// The length of an option's head, such as `  -q, --quiet` or `  --name VALUE`.
fn head_len(option: &Opt) -> usize {
    option.head().len() + if option.letter().is_some() { 8 } else { 4 }
}

struct Screen(Vec<u8>);

impl Screen {
    fn push(&mut self, text: &str) {
        self.0.extend_from_slice(text.as_bytes());
    }

    fn column(&self) -> usize {
        self.0.iter().rev().take_while(|byte| **byte != b'\n').count()
    }

    fn indent(&mut self, column: usize) {
        while self.column() < column {
            self.push(" ");
        }
    }

    /// Appends the text at `column`, or further to the right: at least two spaces come before it.
    fn push_at(&mut self, column: usize, text: &str) {
        self.push("  ");
        self.indent(column);
        self.push(text);
    }

    /// Appends a text that begins at `column`, and breaks its lines at the edge of the screen.
    fn fill(&mut self, text: &str, column: usize) {
        for line in text.split('\n') {
            for (at, word) in line.split(' ').enumerate() {
                if at > 0 {
                    self.push(if self.column() + word.len() < COLUMNS { " " } else { "\n" });
                }
                self.indent(column);
                self.push(word);
            }
            self.push("\n");
        }
    }

    fn option(&mut self, option: &Opt, column: usize) {
        self.push("  ");
        if let Some(letter) = option.letter() {
            self.0.extend_from_slice(&[b'-', letter, b',', b' ']);
        }
        self.push("--");
        self.push(option.head());
        self.push(if head_len(option) > HEAD_MAX { "\n" } else { "" });
        self.fill(option.help(), column);
    }

    /// Appends the notes, and prints the page.
    fn end(&mut self, notes: &str) -> Result<(), Failure> {
        self.push("\n");
        self.fill(notes, 0);
        write(&self.0)
    }
}
