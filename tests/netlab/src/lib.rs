//! Runs real agents on one machine. Each agent has its own network namespace, and a bridge connects them.
//!
//! [`RunDirectory::enter`] starts the test program again inside new namespaces (network, processes, mounts), which
//! needs root. When the program ends, the kernel also ends the agents and removes their network. The directory of the
//! run remains only if the run has failed.

mod agent;
pub mod claims;
pub mod clocks;
pub mod document;
pub mod etcd;
mod network;
pub mod runs;
mod serf;
mod usage;
pub mod voters;
mod work;
#[allow(dead_code, unreachable_pub, reason = "other tests use the rest of `writer.rs`")]
#[path = "../../../platform/tests/clockbound/writer.rs"]
mod writer;

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

pub use agent::{Agent, Kind, View, get};
pub use network::{Host, Network};
pub use usage::{Memory, Usage};
pub use work::RunDirectory;

/// Calls `ask` every 10 ms until it returns `true`. Returns how long that took, or `None` after
/// `deadline`.
pub fn until(deadline: Duration, mut ask: impl FnMut() -> bool) -> Option<Duration> {
    let start = Instant::now();
    while !ask() {
        if start.elapsed() > deadline {
            return None;
        }
        thread::sleep(Duration::from_millis(10));
    }
    Some(start.elapsed())
}

/// Returns the last lines of a log: those that begin in its last 4,096 bytes. If the log cannot be read, the text is
/// empty.
pub fn last_lines(path: &Path) -> String {
    const BYTES: i64 = 4_096;
    let Ok(mut file) = File::open(path) else { return String::new() };
    // This also reads the byte before the last `BYTES`. If that byte is a line break, the line after it is complete. A
    // log that is too short to have that byte is read from its start.
    let start = file.seek(SeekFrom::End(-BYTES - 1)).unwrap_or(0);
    let mut bytes = Vec::new();
    if file.read_to_end(&mut bytes).is_err() {
        return String::new();
    }
    let text = String::from_utf8_lossy(&bytes);
    match text.split_once('\n') {
        Some((_, whole)) if start > 0 => whole.to_owned(),
        _ => text.into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::last_lines;
    use super::writer::Folder;

    #[test]
    fn last_lines_are_the_whole_lines_in_the_last_4096_bytes() {
        let folder = Folder::new("log");
        let path = folder.path("log");
        for line_bytes in [63, 64, 4_096] {
            for lines in 0..70 {
                let log = format!("{}\n", "x".repeat(line_bytes - 1)).repeat(lines);
                std::fs::write(&path, &log).expect("the log can be written");
                let kept = lines.min(4_096 / line_bytes);
                assert_eq!(
                    last_lines(&path).len(),
                    kept * line_bytes,
                    "{lines} lines of {line_bytes} bytes"
                );
            }
        }
    }
}
