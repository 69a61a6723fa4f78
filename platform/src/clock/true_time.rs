//! The bounded clock of a node, with its last reading.

use core::fmt;

use log::Level;
use midge::clockbound::{Bounded, ClockError, Segment, SegmentError};
use midge::council::Constants;
use midge::{Node, TimeWindow};
use nix::errno::Errno;

use super::disruptions::{Disruption, Disruptions, Signs};
use super::{Cause, Clock, Trouble};
use crate::sys::logger::say;
use crate::sys::monotonic::now_and_slept;
use crate::sys::os;

/// The bounded clock with its last reading.
#[derive(Debug)]
pub struct TrueTime<'p> {
    clock: Clock<'p>,
    reading: Result<Bounded, Trouble<'p>>,
    /// The drift limit in the agent's options. Leases rely on it until the node has a council.
    own_drift_ppm: u32,
    /// The drift limit that leases rely on, parts per million; 0 if there are no leases.
    pub(crate) max_drift_ppm: u32,
    /// The width of the widest window that leases can use, nanoseconds.
    pub(crate) widest_ns: u64,
    /// The user has named the segment (`--clockbound PATH`).
    is_named: bool,
    /// The node votes and leads only with a bounded clock.
    pub(crate) is_required: bool,
    /// Whether the log has the warning that the `VMClock` cannot be read.
    pub(crate) has_warned: bool,
    disruptions: Disruptions,
    disruption_count: u32,
    /// The gravest disruption since [`take_disruption`](Self::take_disruption).
    disruption: Option<Disruption>,
}

/// The status of the clock, the path of its segment, and whether a file that the clock needs is missing. If one of
/// these changes, the agent reports an event.
pub(crate) type ClockState<'p> = (&'static str, Option<&'p str>, bool);

impl<'p> TrueTime<'p> {
    /// A clock that reads one of these segments (see [`Clock::new`]). Without a path, the clock is off. `max_drift_ppm`
    /// is the greatest drift of clocks, parts per million; 0 if there are no leases.
    #[inline(never)]
    pub fn new(paths: &'p [&'p str], vm_clock_path: &'p str, max_drift_ppm: u32) -> Self {
        let path = paths.first().copied().unwrap_or_default();
        let missing = Trouble { path, is_vm_clock: false, cause: Cause::System(Errno::ENOENT) };
        let clock = Clock::new(paths, vm_clock_path);
        Self {
            clock,
            reading: Err(missing),
            own_drift_ppm: max_drift_ppm,
            max_drift_ppm,
            widest_ns: u64::MAX,
            is_named: paths.len() == 1,
            is_required: false,
            has_warned: false,
            disruptions: Disruptions::new(now_and_slept().1),
            disruption_count: 0,
            disruption: None,
        }
    }

    #[inline(never)]
    pub(crate) fn read(&mut self) -> bool {
        self.reading = self.clock.read();
        self.reading.is_ok()
    }

    /// Reads the clock and passes the reading to the node.
    pub fn update_node<const N: usize>(&mut self, node: &mut Node<N>) {
        let reading = self.clock.read();
        self.keep_reading(reading, node);
    }

    /// Like [`update_node`](Self::update_node), but opens no segment, so it is fast enough for each round of the
    /// event loop.
    pub(crate) fn refresh<const N: usize>(&mut self, node: &mut Node<N>) {
        // This may wait for the hypervisor, and an earlier window would be out of date then.
        self.clock.read_markers();
        self.warn_of_unreadable_vm_clock();
        let reading = if self.source().is_some() { self.clock.glance() } else { self.reading };
        self.keep_reading(reading, node);
    }

    #[inline(never)]
    fn keep_reading<const N: usize>(
        &mut self,
        reading: Result<Bounded, Trouble<'p>>,
        node: &mut Node<N>,
    ) {
        self.reading = reading;
        let (markers, is_stuck) = (self.clock.read_markers(), self.clock.is_vm_clock_stuck());
        let own = Constants { drift_ppm: self.own_drift_ppm, ..Constants::DEFAULT };
        let constants = if node.knows_council() { node.kernel().constants() } else { &own };
        (self.widest_ns, self.max_drift_ppm) = (constants.widest_window_ns(), constants.drift_ppm);
        // `now` must be read after the clock, because the node adds the time since `now` to the reading. With an
        // earlier `now`, true time would seem later than it is, and the leases of others would seem to end too early.
        let (now, slept_ns) = now_and_slept();
        node.handle_clock(now, self.window());
        // The first fencing token of a new council depends on the Unix time. A time service may have corrected that
        // time since the last reading.
        node.handle_unix_time(now, os::unix_ms());
        let status = self.reading.ok().map(|bounded| bounded.status);
        let signs =
            Signs { markers, generation: self.clock.vm_generation(), is_stuck, status, slept_ns };
        if let Some(disruption) = self.disruptions.detect(&signs) {
            self.disruption = self.disruption.max(Some(disruption));
            self.disruption_count = self.disruption_count.wrapping_add(1);
            node.handle_disruption(now);
        }
    }

    /// Reads the `VMClock`, and returns whether its marker may be new. A new marker means that the machine was paused,
    /// restored or cloned. The next [`refresh`](Self::refresh) reports this to the node.
    pub(crate) fn has_new_marker(&mut self) -> bool {
        let marker = self.clock.read_markers().of_device;
        self.disruptions.is_unseen(marker, self.clock.is_vm_clock_stuck())
    }

    fn warn_of_unreadable_vm_clock(&mut self) {
        if !self.has_warned
            && let Some(trouble) = self.clock.vm_clock_trouble()
        {
            self.has_warned = true;
            let note = "if this machine is paused, cloned or restored, it may lead beside another node, and others \
                        may read what it sends: make the device readable for this user";
            say(Level::Warn, format_args!("note=\"{trouble}; {note}\""));
        }
    }

    /// How many disruptions this agent has noticed since its start.
    pub(crate) const fn disruptions(&self) -> u32 {
        self.disruption_count
    }

    pub(crate) fn take_disruption(&mut self) -> Option<Disruption> {
        self.disruption.take()
    }

    pub(crate) fn is_off(&self) -> bool {
        self.reading.is_err_and(|trouble| trouble.path.is_empty())
    }

    /// True time at the last reading; `None` if it is not known.
    pub(crate) fn window(&self) -> Option<TimeWindow> {
        self.usable().map(|bounded| bounded.window)
    }

    #[inline(never)]
    fn usable(&self) -> Option<&Bounded> {
        self.reading.as_ref().ok().filter(|bounded| bounded.status.is_usable_for_leases())
    }

    /// What is wrong with the clock. Readings may still succeed for a while, with the last copy of the segment.
    pub(crate) fn trouble(&self) -> Option<Trouble<'p>> {
        let trouble = self.reading.err().or_else(|| self.clock.trouble());
        trouble.filter(|trouble| !trouble.path.is_empty())
    }

    pub(crate) fn status(&self) -> &'static str {
        match &self.reading {
            Ok(bounded) => bounded.status.name(),
            Err(_) if self.is_off() => "off",
            Err(_) => "unavailable",
        }
    }

    /// The path of the segment.
    pub(crate) fn source(&self) -> Option<&'p str> {
        self.clock.path()
    }

    pub(crate) fn state(&self) -> ClockState<'p> {
        (self.status(), self.source(), self.is_missing())
    }

    fn is_missing(&self) -> bool {
        const MISSING: Cause = Cause::System(Errno::ENOENT);
        self.reading.is_err_and(|trouble| trouble.cause == MISSING)
    }

    /// The greatest possible error of the last reading, nanoseconds.
    pub(crate) fn bound_ns(&self) -> Option<u64> {
        self.usable().map(|bounded| bounded.bound_ns as u64)
    }

    /// The age of the daemon's last measurement; `None` without a reading.
    pub(crate) fn age_ns(&self) -> Option<u64> {
        self.reading.as_ref().ok().map(|bounded| bounded.age_ns as u64)
    }

    pub(crate) fn segment(&self) -> Option<&Segment> {
        self.clock.segment()
    }

    /// Whether the bound is small enough for leases.
    pub(crate) fn suits_leases(&self) -> bool {
        self.window().is_some_and(|window| window.width_ns() <= self.widest_ns)
    }

    /// The machine has no ClockBound, and the user has not said that it has.
    pub(crate) fn is_absent(&self) -> bool {
        self.is_missing() && self.source().is_none() && !self.is_named
    }
}

impl fmt::Display for TrueTime<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("time is unbounded: ")?;
        match self.trouble() {
            Some(trouble) => write!(f, "{trouble}; {}", remedy(&trouble))?,
            None => f.write_str("the agent has --clockbound off")?,
        }
        match self.max_drift_ppm {
            0 => Ok(()),
            _ if self.is_required => {
                f.write_str(". Without a bounded clock, this node neither votes nor leads")
            }
            ppm => write!(f, ". Leases rest on a drift of {ppm} ppm at most"),
        }
    }
}

pub(crate) fn remedy(trouble: &Trouble<'_>) -> &'static str {
    match trouble.cause {
        _ if trouble.is_vm_clock => {
            "the segment needs this device: make it readable for this user; in a container, mount it; \
             in a systemd unit, set PrivateDevices=no and DeviceAllow=/dev/vmclock0"
        }
        Cause::System(Errno::ENOENT | Errno::ENOTDIR) => "start the ClockBound daemon",
        Cause::System(Errno::EACCES | Errno::EPERM) => "make it readable for this user",
        Cause::System(Errno::EMFILE | Errno::ENFILE | Errno::ENOMEM) => {
            "raise this limit, or stop what uses it up; the agent tries again"
        }
        Cause::System(_) | Cause::NotAFile | Cause::Segment(SegmentError::Magic) => {
            "name a segment of the ClockBound daemon"
        }
        Cause::Segment(SegmentError::Version) | Cause::NoCounter => {
            "name another segment of the daemon, such as /var/run/clockbound/shm0"
        }
        Cause::SteppedBack => "see the log of the ClockBound daemon; later readings are used again",
        Cause::Clock(ClockError::Causality) => {
            "if this persists, restart the ClockBound daemon, or run midge in its time namespace"
        }
        Cause::Segment(_) | Cause::Clock(_) => "if this persists, restart the ClockBound daemon",
    }
}
