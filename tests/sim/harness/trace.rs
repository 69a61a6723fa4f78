//! The trace of a simulation. Its hash shows whether two runs were the same. Its lines explain a failure.

use std::collections::VecDeque;
use std::fmt::Write;

use midge::council;
use midge::rng::mix;
use midge::wire::{self, Section, kind};

use super::Micros;
use super::world::CLUSTERS;

/// With [`Detail::Excerpt`], a run stores at most this many lines: the last ones.
const KEPT: usize = 100_000;

/// An excerpt begins with the last lines of the trace, at most this many. Then come the last lines about each host that
/// the failure is about, at most four times as many for each host.
const PRINTED: usize = 60;

struct Line {
    at: Micros,
    /// The two hosts that the line is about. If it is about one host, both entries are this host.
    hosts: [usize; 2],
    text: String,
}

/// Which lines of the trace a run stores, and prints if it fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// No lines. This is the default, because writing them takes longer than the simulation itself.
    Nothing,
    /// The last lines of the trace, and the last lines about each host that the failure is about.
    Excerpt,
    /// No datagrams and events: only starts, stops, faults, and changes of the council.
    Story,
    /// All lines.
    All,
}

impl Detail {
    /// Reads the variable `SIM_TRACE`: `1` (an excerpt), `story` or `all`.
    pub(crate) fn from_environment() -> Self {
        match std::env::var("SIM_TRACE").as_deref() {
            Ok("1") => Self::Excerpt,
            Ok("story") => Self::Story,
            Ok("all") => Self::All,
            _ => Self::Nothing,
        }
    }
}

/// The trace of one run.
pub(crate) struct Trace {
    hash: u64,
    detail: Detail,
    lines: VecDeque<Line>,
}

impl Trace {
    pub(crate) fn new(detail: Detail) -> Self {
        Self { hash: 0, detail, lines: VecDeque::new() }
    }

    /// The hash so far.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Adds a number to the hash.
    pub(crate) fn number(&mut self, word: u64) {
        self.hash = mix(self.hash.rotate_left(5) ^ word);
    }

    /// Adds bytes to the hash.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.number(u64::from_le_bytes(word));
        }
    }

    /// Stores a line about one or two hosts, if this run stores lines.
    pub(crate) fn line(
        &mut self,
        at: Micros,
        hosts: [usize; 2],
        text: impl FnOnce(&mut String) -> std::fmt::Result,
    ) {
        if matches!(self.detail, Detail::Excerpt | Detail::All) {
            let mut line = Line { at, hosts, text: String::new() };
            text(&mut line.text).expect("writing to a string succeeds");
            self.push(line);
        }
    }

    pub(crate) fn has_notes(&self) -> bool {
        self.detail != Detail::Nothing
    }

    /// Stores a line of the [story](Detail::Story).
    pub(crate) fn note(&mut self, at: Micros, host: usize, text: std::fmt::Arguments<'_>) {
        if self.has_notes() {
            self.push(Line { at, hosts: [host; 2], text: format!("n{host} {text}") });
        }
    }

    fn push(&mut self, line: Line) {
        if self.lines.len() == KEPT && self.detail == Detail::Excerpt {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    /// Returns the lines to print for a failure. `concerned` are the hosts that the failure is about.
    pub(crate) fn excerpt(&self, concerned: &[usize]) -> String {
        let lines = &self.lines;
        let mut out = String::new();
        if self.detail != Detail::Excerpt {
            lines.iter().for_each(|line| write_line(&mut out, line));
            return out;
        }
        out += "the last lines:\n";
        let from = lines.len().saturating_sub(PRINTED);
        lines.iter().skip(from).for_each(|line| write_line(&mut out, line));
        for &host in concerned {
            let _ = writeln!(out, "the last lines about n{host}:");
            let about: Vec<_> = lines.iter().filter(|line| line.hosts.contains(&host)).collect();
            let from = about.len().saturating_sub(PRINTED * 4);
            about[from..].iter().for_each(|line| write_line(&mut out, line));
        }
        out
    }
}

/// Describes the content of a datagram. If the datagram is damaged or belongs to an unknown cluster, returns its bytes
/// in hexadecimal.
pub(crate) fn describe_datagram(bytes: &[u8]) -> String {
    let Some(datagram) = CLUSTERS.iter().find_map(|name| wire::open(name, bytes).ok()) else {
        return format!("{bytes:02x?}");
    };
    let header = datagram.header;
    let mut out = format!("[{} digest {:08x}", header.incarnation, header.digest);
    let flags = [
        (header.partial, " partial"),
        (header.wants_details, " wants details"),
        (header.leaving, " leaving"),
    ];
    flags.iter().filter(|(set, _)| *set).for_each(|(_, name)| out += name);
    if let Some(address) = header.advertised {
        let _ = write!(out, " advertised {address}");
    }
    for section in datagram.sections() {
        let _ = match section {
            Section::Rumours(rumours) => write_rumours(&mut out, rumours),
            Section::Page(page) => {
                let _ = write!(out, " | page {:x} {}..{}", page.buckets, page.first, page.next);
                write_rumours(&mut out, page.rows)
            }
            Section::Buckets(_) => write!(out, " | buckets"),
            Section::Unknown(it) if kind::COUNCIL.contains(&it) => Ok(()),
            other => write!(out, " | {other:?}"),
        };
    }
    for section in datagram.sections().of_part(kind::COUNCIL) {
        let _ = write!(out, " | {:x?}", council::Section::decode(&section));
    }
    out + "]"
}

fn write_rumours(out: &mut String, rumours: wire::Rumours<'_>) -> std::fmt::Result {
    for rumour in rumours {
        write!(out, " | {} {} {}", rumour.address, rumour.state, rumour.incarnation)?;
        if let Some(accuser) = rumour.accuser {
            write!(out, " by {accuser}")?;
        }
    }
    Ok(())
}

fn write_line(out: &mut String, line: &Line) {
    let _ = writeln!(out, "{:>12.6} {}", line.at as f64 / 1e6, line.text);
}
