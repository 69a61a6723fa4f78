//! Reads a list of seeds: addresses and host names, one or several per line.

use core::fmt::Display;
use core::iter;

use log::Level;
use midge::JoinError;

use super::Source;
use crate::discovery::address::{DEFAULT_PORT, Target, parse_address, parse_target};
use crate::sys::lines::{each_line, items, next_word};
use crate::sys::logger::say;
use crate::sys::text::Quoted;

/// The log shows at most this many ignored items. For the others, it shows only how many lines contain them.
const SHOWN: u32 = 8;

#[derive(Default)]
struct Ignored {
    shown: u32,
    /// How many lines have items that the log does not show.
    more_lines: u32,
    /// The last of these lines.
    last_line: u32,
}

impl Ignored {
    /// Returns whether the log shows this item.
    fn add(&mut self, line: u32) -> bool {
        if self.shown < SHOWN {
            self.shown += 1;
            return true;
        }
        self.more_lines += u32::from(line != self.last_line);
        self.last_line = line;
        false
    }
}

/// A host from the list, or what is wrong with a line.
type Named<'a> = Result<Target<'a>, &'a dyn Display>;

/// Calls `take` for each host and each wrong line, with the number of the line.
fn each_target(text: &[u8], take: &mut dyn FnMut(u32, &str, Named<'_>)) {
    each_line(text, &mut |number, line| {
        let is_right = |item| parse_target(item, DEFAULT_PORT).is_ok_and(|host| host.is_usable());
        let mut take = |item| match parse_target(item, DEFAULT_PORT) {
            Ok(target) if target.is_usable() => take(number, item, Ok(target)),
            Ok(_) => take(number, item, Err(&JoinError::Unusable)),
            Err(error) => take(number, item, Err(&error)),
        };
        let is_address =
            |word| parse_address(word, DEFAULT_PORT).is_ok_and(|host| host.is_usable());
        if items(line).all(is_right) {
            items(line).for_each(take);
        } else if words(line).all(is_address) {
            // Programs such as `hostname -I` and the AWS CLI print addresses with blanks between them.
            words(line).for_each(take);
        } else {
            // The line may be a sentence with words that look like names, so the whole line counts as one wrong item.
            take(line);
        }
    });
}

fn words(mut line: &str) -> impl Iterator<Item = &str> {
    iter::from_fn(move || Some(next_word(&mut line)).filter(|word| !word.is_empty()))
}

/// Passes each host to `note`. Returns whether the text is a list of hosts. An empty text is an empty list. A text with
/// only wrong lines is no list: it may be an error message.
pub(super) fn check(text: &[u8], source: Source, note: &mut dyn FnMut(Target<'_>)) -> bool {
    let (mut has_targets, mut has_wrong) = (false, false);
    each_target(text, &mut |_, _, target| match target {
        Ok(target) => {
            note(target);
            has_targets = true;
        }
        Err(_) => has_wrong = true,
    });
    let is_list = has_targets || !has_wrong;
    if !is_list {
        let what = "no line names a host; the earlier seeds stay";
        say(Level::Warn, format_args!("seeds={source} note=\"{what}\""));
    }
    is_list
}

pub(super) fn each_host(text: &[u8], take: &mut dyn FnMut(Target<'_>)) {
    each_target(text, &mut |_, _, target| _ = target.map(&mut *take));
}

/// Passes each host to `take`, and logs the items that are wrong.
pub(super) fn read(text: &[u8], source: Source, take: &mut dyn FnMut(Target<'_>)) {
    let mut ignored = Ignored::default();
    each_target(text, &mut |number, item, target| {
        let Err(error) = target.map(&mut *take) else { return };
        if ignored.add(number) {
            let shown = Quoted(item);
            say(
                Level::Warn,
                format_args!("seeds={source} line={number} text={shown} note=\"ignored: {error}\""),
            );
        }
    });
    if let more @ 1.. = ignored.more_lines {
        say(Level::Warn, format_args!("seeds={source} more_lines_ignored={more}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_with_several_ignored_items_counts_once() {
        let mut ignored = Ignored::default();
        // Each number is the line of an ignored item. The log shows the seven items in line 1, and one in line 3.
        let lines = [[1; 7].as_slice(), &[3; 4], &[4; 2], &[6]].concat();
        let shown = lines.iter().filter(|line| ignored.add(**line)).count();
        assert_eq!((shown, ignored.more_lines), (8, 3));
    }
}
