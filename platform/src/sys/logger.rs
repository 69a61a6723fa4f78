//! The log of the agent, which the program `midge` writes to stderr without blocking.
//!
//! An embedded agent uses the logger of its program, through the crate `log`.
//!
//! If stderr has no room for a line, the line is dropped. The next write begins with the number of dropped lines.

mod stderr;

use std::fmt::{self, Write as _};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use log::{Level, LevelFilter, Log, Metadata, Record};
use nix::libc::{S_IFMT, S_IFREG};
use nix::sys::stat::fstat;

use crate::sys::os;
use crate::sys::redact::hide_keys;
use crate::sys::text::printable;

/// The greatest length of a line in bytes, including its line feed. Longer lines are truncated.
const LINE_BYTES: usize = 1024;

/// The greatest length of a write in bytes: a line with the number of dropped lines, and the line itself. A write
/// must not exceed 4,096 bytes (`PIPE_BUF`), because a pipe may take only a part of a longer one.
const WRITE_BYTES: usize = LINE_BYTES + 128;

/// How many dropped lines the log has not reported yet. A line counts as dropped if it was not fully written.
static UNREPORTED: AtomicU32 = AtomicU32::new(0);

/// How many lines were dropped since the start.
static DROPPED: AtomicU32 = AtomicU32::new(0);

/// Whether the text on stderr ends in the middle of a line.
static CUT: AtomicBool = AtomicBool::new(false);

/// Whether [`init`] was called. If not, the log goes to the logger of a program that embeds the agent.
static IS_OWN: AtomicBool = AtomicBool::new(false);

static TIMESTAMPS: AtomicBool = AtomicBool::new(false);

/// Whether each line begins with a priority, such as `<4>`. The systemd journal removes this prefix from the text, and
/// stores the priority in a field of its own.
static PRIORITIES: AtomicBool = AtomicBool::new(false);

struct Stderr;

impl Log for Stderr {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        let time = TIMESTAMPS.load(Ordering::Relaxed).then(os::unix_ms);
        let mut line = Line::new(time);
        line.head(time, record.level());
        // This cannot fail: a line ignores what does not fit.
        let _ = line.write_fmt(*record.args());
        line.print();
    }

    fn flush(&self) {}
}

/// Finds out whether stderr is the journal. If so, lines begin with a priority. `journal` is the value of
/// JOURNAL_STREAM (systemd.exec(5)).
pub(crate) fn find_journal(journal: Option<&str>) {
    let is_journal = journal.zip(fstat(os::stderr()).ok()).is_some_and(|(journal, file)| {
        let mut id = heapless::String::<48>::new();
        write!(id, "{}:{}", file.st_dev, file.st_ino).is_ok() && id == journal
    });
    PRIORITIES.store(is_journal, Ordering::Relaxed);
}

/// Sends the log to stderr. From now on, writing to stderr never waits for a reader. Lines for the journal have no
/// timestamp, because the journal adds one.
pub(crate) fn init(level: LevelFilter) {
    if stderr_kind() == Some(S_IFREG) {
        stderr::append();
    }
    never_wait();
    TIMESTAMPS.store(!PRIORITIES.load(Ordering::Relaxed), Ordering::Relaxed);
    // This fails only if there is a logger already.
    IS_OWN.store(log::set_logger(&Stderr).is_ok(), Ordering::Relaxed);
    log::set_max_level(level);
}

/// From now on, a message is dropped if stderr has no room for it. Other processes that share stderr notice nothing.
pub(crate) fn never_wait() {
    if let Some(kind) = stderr_kind().filter(|kind| *kind != S_IFREG) {
        stderr::never_wait(kind);
    }
}

fn stderr_kind() -> Option<u32> {
    fstat(os::stderr()).ok().map(|file| file.st_mode & S_IFMT)
}

/// Writes a line if its level is on. Use this function instead of the macros of `log`, which add more code to each
/// call.
pub(crate) fn say(level: Level, text: fmt::Arguments<'_>) {
    if level <= log::max_level() {
        log_always(level, text);
    }
}

/// Writes a line even if its level is off: for output that an operator asked for.
pub(crate) fn log_always(level: Level, text: fmt::Arguments<'_>) {
    if IS_OWN.load(Ordering::Relaxed) { pass_on(level, text) } else { pass_to_program(level, text) }
}

/// The logger of a program does not hide keys, so it gets a finished line. This function is not inlined, so that
/// `midge` needs no room for this line on its stack.
#[inline(never)]
fn pass_to_program(level: Level, text: fmt::Arguments<'_>) {
    let mut line = Line::new(None);
    let _ = line.write_fmt(text);
    line.hide_keys();
    let text = str::from_utf8(&line.bytes[line.start..line.len]).unwrap_or_default();
    pass_on(level, format_args!("{text}"));
}

fn pass_on(level: Level, text: fmt::Arguments<'_>) {
    log::logger().log(&Record::builder().args(text).level(level).target("midge").build());
}

pub(crate) const LEVELS: [(&str, LevelFilter); 5] = [
    ("error", LevelFilter::Error),
    ("warn", LevelFilter::Warn),
    ("info", LevelFilter::Info),
    ("debug", LevelFilter::Debug),
    ("trace", LevelFilter::Trace),
];

pub(crate) fn find_level(name: &str) -> Option<(&'static str, LevelFilter)> {
    LEVELS.iter().copied().find(|(level, _)| level.eq_ignore_ascii_case(name))
}

pub(crate) fn dropped() -> u32 {
    DROPPED.load(Ordering::Relaxed)
}

/// Writes `midge: WHAT` to stderr, for the user of a command.
pub(crate) fn complain(what: fmt::Arguments<'_>) {
    print(Level::Warn, format_args!("midge: {what}"));
}

/// Writes a line to stderr, without a timestamp or the name of its level.
pub(crate) fn print(level: Level, text: fmt::Arguments<'_>) {
    let mut line = Line::new(None);
    line.priority(level);
    let _ = line.write_fmt(text);
    line.print();
}

/// The text of one write: a line, and before it the count of dropped lines if there are any. Control characters become
/// `?`.
struct Line {
    bytes: [u8; WRITE_BYTES],
    /// Where the line itself begins in `bytes`.
    start: usize,
    len: usize,
    /// Some text did not fit, so the line takes no more text.
    full: bool,
}

impl Line {
    /// An empty line. If lines were dropped, another line with their count comes first.
    fn new(time: Option<u64>) -> Self {
        let mut line = Self { bytes: [0; WRITE_BYTES], start: 0, len: 0, full: false };
        let dropped = UNREPORTED.load(Ordering::Relaxed);
        if dropped > 0 {
            if CUT.load(Ordering::Relaxed) {
                line.end();
            }
            line.head(time, Level::Warn);
            let _ = write!(line, "log_lines_dropped={dropped}");
            line.end();
            line.start = line.len;
        }
        line
    }

    /// Writes the priority for the journal, such as `<4>` (sd-daemon(3)).
    fn priority(&mut self, level: Level) {
        if PRIORITIES.load(Ordering::Relaxed) {
            let _ = self.write_str(match level {
                Level::Error => "<3>",
                Level::Warn => "<4>",
                Level::Info => "<6>",
                Level::Debug | Level::Trace => "<7>",
            });
        }
    }

    /// Writes the beginning of a line: `2026-01-31T12:00:00Z info `, or `<6>info ` for the journal.
    fn head(&mut self, time: Option<u64>, level: Level) {
        self.priority(level);
        if let Some(ms) = time {
            write_time(self, ms / 1_000);
        }
        let (name, _) = LEVELS[level as usize - Level::Error as usize];
        let _ = self.write_str(name);
        let _ = self.write_str(" ");
    }

    fn hide_keys(&mut self) {
        self.len = self.start + hide_keys(&mut self.bytes[self.start..self.len]);
    }

    fn end(&mut self) {
        self.bytes[self.len] = b'\n';
        self.len += 1;
    }

    /// Writes all in one piece, so that lines of several processes do not mix.
    fn print(mut self) {
        self.hide_keys();
        self.end();
        let taken = stderr::write(&self.bytes[..self.len]);
        // The bytes before `start` report the dropped lines. Once all these bytes are written, the count begins again
        // at 0.
        let before = if taken < self.start { UNREPORTED.load(Ordering::Relaxed) } else { 0 };
        let dropped = u32::from(taken < self.len);
        UNREPORTED.store(before + dropped, Ordering::Relaxed);
        DROPPED.fetch_add(dropped, Ordering::Relaxed);
        if let Some(last) = taken.checked_sub(1) {
            CUT.store(self.bytes[last] != b'\n', Ordering::Relaxed);
        }
    }
}

impl fmt::Write for Line {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        printable(text, &mut |character| {
            let end = self.len + character.len();
            // One byte stays free for the line feed. Once a character does not fit, the line ignores all later
            // characters, even shorter ones.
            if end < self.start + LINE_BYTES && !self.full {
                self.bytes[self.len..end].copy_from_slice(character.as_bytes());
                self.len = end;
            } else {
                self.full = true;
            }
        });
        Ok(())
    }
}

/// Writes `2026-01-31T12:00:00Z `, from Unix seconds.
pub(crate) fn write_time(out: &mut dyn fmt::Write, secs: u64) {
    write_date(out, secs as i64);
    // Writing to a line of the log or to a page of the API cannot fail.
    let _ = out.write_str("Z ");
}

/// Writes `2026-01-31T12:00:00`, from Unix seconds, which may be before 1970.
#[inline(never)]
pub(crate) fn write_date(out: &mut dyn fmt::Write, secs: i64) {
    let (year, month, day) = civil_from_days(secs.div_euclid(86_400));
    let secs = secs.rem_euclid(86_400);
    let (hour, minute, second) = (secs / 3_600, secs / 60 % 60, secs % 60);
    let _ = write!(out, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}");
}

/// Turns days since 1970-01-01 into year, month and day. The date must not be before the year 1. The algorithm is
/// Howard Hinnant's `civil_from_days`, whose years begin in March.
const fn civil_from_days(days: i64) -> (u64, u64, u64) {
    let z = (days + 719_468) as u64;
    let era = z / 146_097;
    let day_of_era = z % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = era * 400 + year_of_era + (month <= 2) as u64;
    (year, month, day)
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::{LINE_BYTES, Line, civil_from_days, write_time};

    #[test]
    fn dates_match_known_days() {
        for (days, date) in [
            (-719_162, (1, 1, 1)),
            (-106_752, (1677, 9, 21)),
            (-1, (1969, 12, 31)),
            (0, (1970, 1, 1)),
            (59, (1970, 3, 1)),
            (10_957, (2000, 1, 1)),
            (11_016, (2000, 2, 29)),
            (11_017, (2000, 3, 1)),
            (20_089, (2025, 1, 1)),
            (47_540, (2100, 2, 28)),
            (47_541, (2100, 3, 1)),
        ] {
            assert_eq!(civil_from_days(days), date, "day {days}");
        }
    }

    #[test]
    fn line_has_its_time_and_question_marks_for_control_characters() {
        let mut line = Line::new(None);
        write_time(&mut line, 951_868_799);
        line.write_str("a\nb\u{7}ü").unwrap();
        line.end();
        assert_eq!(&line.bytes[..line.len], "2000-02-29T23:59:59Z a?b?ü\n".as_bytes());
    }

    #[test]
    fn long_line_is_cut_between_characters() {
        for offset in 0..4 {
            let mut line = Line::new(None);
            line.write_str(&"x".repeat(offset)).unwrap();
            line.write_str(&"ü".repeat(LINE_BYTES)).unwrap();
            line.write_str("ü").unwrap();
            line.end();
            let text =
                core::str::from_utf8(&line.bytes[..line.len]).expect("cut between characters");
            assert!(text.len() <= LINE_BYTES && text.len() >= LINE_BYTES - 2);
            assert!(text.ends_with("ü\n"));
        }
    }
}
