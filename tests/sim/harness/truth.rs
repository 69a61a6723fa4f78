//! The clocks and disks of the simulated hosts. Each host has a monotonic clock. In scenarios about the council, it can
//! also have a disk and a bounded clock, which gives true time as a window. The errors of both clocks stay within their
//! bounds, unless a scenario makes them larger.

use midge::council::{Now, Record};
use midge::rng::Rng;
use midge::{Instant, TimeWindow};

use super::lives::UNIX_START_MS;
use super::net::between;
use super::process::{HostId, Process, ProcessId};
use super::queue::Action;
use super::world::World;
use super::{MS, Micros};

/// A driver repeats a failed write after this time.
const RETRY: Micros = 500 * MS;

/// The bounded clocks and the disks in a scenario about the council. In other scenarios, hosts have neither, and the
/// council is not checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Equipment {
    /// The largest width of a clock's windows; 0: there are no bounded clocks.
    pub(crate) window_us: Micros,
    /// How far true time can be outside these windows; 0: they always contain it.
    pub(crate) error_us: Micros,
    /// The shortest and the longest time to write a record.
    pub(crate) write_us: (Micros, Micros),
}

impl Default for Equipment {
    /// Good clocks and disks.
    fn default() -> Self {
        Self { window_us: 2 * MS, error_us: 0, write_us: (100, 8 * MS) }
    }
}

/// A clock that gives true time as a window.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BoundedClock {
    /// The width of its windows; `None`: the clock has no reading.
    pub(crate) width_us: Option<Micros>,
    /// By how much its windows are too late; negative: too early.
    pub(crate) error_us: i64,
    place: Place,
}

/// Where the true time lies in the windows of a clock, before `error_us` shifts them.
#[derive(Clone, Copy, Debug, Default)]
enum Place {
    /// At a random place, which differs between readings.
    #[default]
    Anywhere,
    /// Always at the start of the window.
    Start,
    /// Always at the end of the window.
    End,
}

impl BoundedClock {
    /// A random clock within the limits of this equipment.
    pub(crate) fn random(rng: &mut Rng, equipment: &Equipment) -> Self {
        if equipment.window_us == 0 {
            return Self::default();
        }
        let error = equipment.error_us;
        Self {
            width_us: Some(between(rng, equipment.window_us / 4, equipment.window_us)),
            error_us: between(rng, 0, 2 * error) as i64 - error as i64,
            place: match rng.below(3) {
                0 => Place::Anywhere,
                1 => Place::Start,
                _ => Place::End,
            },
        }
    }

    fn read(&self, now: Micros, rng: &mut Rng) -> Option<TimeWindow> {
        let width = self.width_us?;
        let before = match self.place {
            Place::Anywhere => between(rng, 0, width),
            Place::Start => 0,
            Place::End => width,
        };
        let earliest = unix_ns(now) + (self.error_us - before as i64) * 1_000;
        TimeWindow::new(earliest, earliest + width as i64 * 1_000)
    }

    /// The reading with which a lease lasts the longest. Its window is a single instant. With a wider window, the node
    /// would give up the lease earlier.
    fn most_permissive(&self, now: Micros) -> Option<TimeWindow> {
        let now = unix_ns(now) + self.error_us * 1_000;
        self.width_us.and_then(|_| TimeWindow::new(now, now))
    }

    /// The true time at which [`most_permissive`](Self::most_permissive) gives the instant `ns` (Unix nanoseconds).
    pub(crate) fn when(&self, ns: i64) -> Micros {
        ((ns - unix_ns(0)) / 1_000 - self.error_us) as Micros
    }
}

/// The true time in Unix nanoseconds.
fn unix_ns(now: Micros) -> i64 {
    UNIX_START_MS as i64 * 1_000_000 + now as i64 * 1_000
}

/// The disk of a host. Its record survives a restart of the host.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The record on the disk, and the host whose address its node had.
    pub(crate) kept: Option<(Record, HostId)>,
    /// The record that is being written.
    writing: Option<(Record, HostId)>,
    /// Until then, writes fail. Such a write may still have reached the disk.
    pub(crate) full_until: Micros,
    /// No write begins before this instant.
    pub(crate) stalled_until: Micros,
    /// The shortest and the longest duration of a write; `None`: those in [`Equipment::write_us`].
    pub(crate) write_us: Option<(Micros, Micros)>,
}

impl Disk {
    /// Cuts the power. A record that is being written is stored or lost, at random.
    pub(crate) fn cut_power(&mut self, rng: &mut Rng) {
        if let Some(record) = self.writing.take()
            && rng.below(2) == 0
        {
            self.kept = Some(record);
        }
    }
}

impl World {
    /// Does what a driver does before each call to the node: reads both clocks, and passes their readings to the node.
    /// Returns the monotonic time.
    pub(crate) fn read_clocks(&mut self, process: ProcessId) -> Instant {
        let now = self.clock(process);
        if self.rules.council.is_some() {
            let window = self.window(process);
            if let Some(node) = &mut self.processes[process].node {
                node.seat_mut().handle_clock(now, window);
            }
        }
        now
    }

    /// Reads the bounded clock of a process.
    pub(crate) fn window(&mut self, process: ProcessId) -> Option<TimeWindow> {
        self.processes[process].bounded_clock.read(self.now, &mut self.rng)
    }

    /// The readings of both clocks. The bounded clock has the reading with which a lease of the node lasts the longest.
    pub(crate) fn most_permissive(&self, process: ProcessId) -> Now {
        let window = self.processes[process].bounded_clock.most_permissive(self.now);
        Now { mono: self.clock(process), window }
    }

    /// Starts to write the record of a node, if it has a new one and no write is under way.
    pub(crate) fn persist(&mut self, process: ProcessId) {
        let Process { host, node: Some(node), .. } = &self.processes[process] else { return };
        let (Some(equipment), Some((change, record))) =
            (self.rules.council, node.seat().poll_persist())
        else {
            return;
        };
        let disk = &mut self.hosts[*host].disk;
        if disk.writing.is_none() {
            disk.writing = Some((record.clone(), *host));
            let (lowest, highest) = disk.write_us.unwrap_or(equipment.write_us);
            let pause = if self.now < disk.full_until { RETRY } else { 0 };
            let at = self.now.max(disk.stalled_until) + pause + self.between(lowest, highest);
            self.queue.push(at, Action::Written { process, change });
        }
    }

    /// Ends a write, and tells the node. If the process is paused, this happens after the pause.
    pub(crate) fn finish_write(&mut self, process: ProcessId, change: u64) {
        let Process { host, paused, node: Some(_), .. } = self.processes[process] else { return };
        let disk = &mut self.hosts[host].disk;
        if paused {
            self.queue.push(self.now + 100 * MS, Action::Written { process, change });
        } else if self.now < disk.full_until {
            disk.cut_power(&mut self.rng);
            self.persist(process);
        } else {
            disk.kept = disk.writing.take();
            self.call(process, |node, now| node.handle_persisted(now, change));
        }
    }
}
