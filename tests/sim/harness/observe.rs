//! The checks after each step: the datagrams, the events and the table of a node.
//!
//! The events of a node must report each change of a member's state. So the harness compares these events with the
//! node's member table: once a second, and after each step that has changed the table. In large clusters, it does so
//! less often.

use std::fmt::Write;

use midge::limits::VOTERS;
use midge::rng::mix;
use midge::{Address, Change, Event, Incarnation, State};

use super::hostile::Recorded;
use super::later::{Build, needs_later};
use super::machine::Row;
use super::net::Net;
use super::process::{HostId, Process, ProcessId, Seen};
use super::sealing::decrypt;
use super::trace::describe_datagram;
use super::world::{CLUSTERS, Violation, World};
use super::{MS, SECOND};

/// The most wake-ups of a node in a second. 5 gossip ticks, probes, their time-outs and pings of
/// helpers need about 20, and a burst of new members some more.
const WAKES_PER_SECOND: u32 = 200;

/// The number of protocol periods over which datagrams are counted.
const WINDOW_PERIODS: u64 = 10;

/// The most datagrams of a node in a period, on average over a window:
/// - 5 gossip ticks to 3 members each (15), requests for details with each tick (15), and as many
///   replies to requests of others (15)
/// - its own probe with a second ping and 3 helpers (5), acks for both pings of another probe (2),
///   3 relayed pings and their results (6)
/// - corrections for members that send outdated rumours (15)
/// - hellos to seeds and failed members (4)
///
/// The sum is 77. The remaining 3 are for pages of member tables.
const DATAGRAMS_PER_PERIOD: u64 = 80;

/// What a voter may send to each other voter in a second, besides: right after the loss of a leader, it asks for a vote
/// and a pre-vote 16 times in a lease of 1 s.
const DATAGRAMS_PER_VOTER: u64 = 32;

/// How many datagrams each host adds to a node's limit for a window: 4 if the node joins through this host, and 4 if
/// this host joins through the node. The 4 are a challenge, a hello, a page and the node's details. A joining node also
/// reads the whole member table: see [`ROWS_PER_PAGE`].
const DATAGRAMS_PER_HOST: u64 = 8;

/// A page has room for at least this many rows of a member table, even if all have IPv6 addresses.
const ROWS_PER_PAGE: u64 = 37;

/// For this long after a node has left, other nodes may still mark it as live, unless they have marked it as left.
const LEFT_IS_FINAL_AFTER: u64 = 60 * SECOND;

/// A node that says that it leaves has left after this time, even if it is paused meanwhile.
const LONGEST_LEAVE: u64 = 180 * SECOND;

/// A [wall](Net::block) between two hosts can cause a suspicion. This is how long the suspicion may last after the wall
/// is removed, as a multiple of the shortest suspicion timeout. Within three such timeouts, the suspect is told of the
/// suspicion again. Within the fourth, its refutation arrives.
const OLD_SUSPICIONS: f64 = 4.0;

/// The length of the IP and UDP headers of a datagram, in bytes.
const HEADERS_V4: u64 = 28;
const HEADERS_V6: u64 = 48;

/// The status of a node.
struct Summary {
    own: Incarnation,
    own_address: Address,
    is_leaving: bool,
    digest: u32,
    live: u32,
    rows: u32,
    capacity: u32,
}

/// The hash of a host. `Process::live_sum` is the sum of the hashes of all live hosts.
pub(crate) fn host_hash(host: HostId) -> u64 {
    mix(host as u64 + 1)
}

impl World {
    /// Records that a node broke a rule. Only the first violation counts.
    pub(crate) fn fail(&mut self, process: ProcessId, text: impl AsRef<str>) {
        if self.violation.is_none() {
            let host = self.processes[process].host;
            let seconds = self.now as f64 / 1e6;
            let excerpt = self.trace.excerpt(&[host]);
            let text = text.as_ref();
            self.violation = Some(Violation(format!(
                "at {seconds:.6} s, n{host} (p{process}): {text}\n{excerpt}"
            )));
        }
    }

    /// Adds a line about a host to the story of the run.
    pub(crate) fn note(&mut self, host: HostId, text: std::fmt::Arguments<'_>) {
        self.trace.note(self.now, host, text);
    }

    /// Passes a datagram of a node to the network.
    pub(crate) fn send(&mut self, process: ProcessId, to: Address, bytes: &[u8]) {
        let Process { host, address, .. } = self.processes[process];
        let headers = if self.rules.ipv6 { HEADERS_V6 } else { HEADERS_V4 };
        self.processes[process].meter.bytes += bytes.len() as u64 + headers;
        self.totals.datagrams += 1;
        self.count_datagram(process);
        self.totals.bytes += bytes.len() as u64;
        self.totals.longest = self.totals.longest.max(bytes.len() as u64);
        self.trace.number(host as u64);
        let target = self.host_of(to);
        self.trace.line(self.now, [host, target.unwrap_or(host)], |out| {
            write!(out, "n{host} -> {to} {}", describe_datagram(&decrypt(to, bytes)))
        });
        if to == address {
            self.fail(process, "it sends to itself");
        }
        let Some(target) = target else {
            self.totals.strays += 1;
            if !self.rules.hostile || !to.is_usable() {
                self.fail(process, format!("it sends to {to}, which no host has"));
            }
            return;
        };
        if self.recording.is_some() {
            self.record(Recorded { from: address, to: target, bytes: bytes.to_vec() });
        }
        if self.hosts[target].stranger {
            let (forged, replied) = &mut self.hosts[target].forged_and_reply_bytes;
            *replied += bytes.len() as u64;
            if replied > forged {
                self.fail(process, format!("{to} gets more bytes than were sent in its name"));
            }
        }
        self.judge_protocol(process, target, bytes);
        self.travel(host, target, address, bytes);
    }

    /// Checks that a node of a later version sends no section that the receiver is too old to understand. This applies
    /// only if the receiver is a live member in the sender's table.
    fn judge_protocol(&mut self, by: ProcessId, to: HostId, bytes: &[u8]) {
        let sender = &self.processes[by];
        let cluster = CLUSTERS[usize::from(sender.cluster)];
        if sender.build == Build::This || !needs_later(cluster, bytes) {
            return;
        }
        // This reads the sender's table, because `seen` is updated only after the node has sent its datagrams.
        let mut epoch = None;
        let address = self.address(to);
        if let Some(node) = &sender.node {
            node.visit_members(&mut |member| {
                if member.address == address && member.is_live() {
                    epoch = Some(member.incarnation.epoch);
                }
            });
        }
        // The sender may not know yet that another node has started at this address. So only the node with the epoch in
        // the sender's table counts.
        let is_too_old = self.hosts[to].running.iter().any(|&p| {
            let receiver = &self.processes[p];
            receiver.build == Build::This
                && receiver.incarnations.iter().any(|own| Some(own.epoch) == epoch)
        });
        if is_too_old {
            self.fail(by, format!("it sends n{to} a section that n{to} cannot understand"));
        }
    }

    /// Moves a datagram through the network.
    fn travel(&mut self, from: HostId, to: HostId, source: Address, bytes: &[u8]) {
        if self.net.blocked(from, to) {
            return;
        }
        for _ in 0..self.net.copies(&mut self.rng) {
            let at = self.now + self.net.delay(&mut self.rng);
            if self.net.corrupt_ppm > 0 {
                let mut damaged = bytes.to_vec();
                self.net.corrupt(&mut self.rng, &mut damaged);
                self.enqueue(at, to, source, &damaged);
            } else {
                self.enqueue(at, to, source, bytes);
            }
        }
    }

    /// Counts a datagram of a node, and checks the limit. Without Lifeguard, there is no limit: a slow node then makes
    /// members fail and recover all the time, and each change causes more datagrams.
    fn count_datagram(&mut self, process: ProcessId) {
        let window = self.now / (WINDOW_PERIODS * u64::from(self.rules.period_ms) * MS);
        let meter = &mut self.processes[process].meter;
        if meter.window != window {
            meter.window = window;
            meter.datagrams_in_window = 0;
        }
        meter.datagrams_in_window += 1;
        let sent = meter.datagrams_in_window;
        self.totals.datagrams_in_window = self.totals.datagrams_in_window.max(sent);
        let hosts = self.hosts.len() as u64;
        let per_host = DATAGRAMS_PER_HOST + hosts / ROWS_PER_PAGE;
        let seconds = WINDOW_PERIODS * u64::from(self.rules.period_ms) / 1_000;
        let voters = if self.rules.council.is_some() { hosts.min(VOTERS as u64) } else { 1 };
        let for_voters = (voters - 1) * DATAGRAMS_PER_VOTER * seconds;
        let bound = WINDOW_PERIODS * DATAGRAMS_PER_PERIOD + hosts * per_host + for_voters;
        if sent > bound && self.rules.lifeguard {
            self.fail(process, format!("it sends without end: more than {bound} in 10 periods"));
        }
    }

    /// Counts a wake-up.
    pub(crate) fn count_wake(&mut self, process: ProcessId) {
        let second = self.now / SECOND;
        let meter = &mut self.processes[process].meter;
        meter.wakes += 1;
        if meter.second != second {
            meter.second = second;
            meter.wakes_in_second = 0;
        }
        meter.wakes_in_second += 1;
        let wakes = meter.wakes_in_second;
        self.totals.wakes += 1;
        self.totals.wakes_in_second = self.totals.wakes_in_second.max(u64::from(wakes));
        if wakes > WAKES_PER_SECOND {
            self.fail(process, "it wakes up without end");
        }
    }

    /// Handles an event of a node.
    pub(crate) fn take_event(&mut self, process: ProcessId, event: Event) {
        let name = name(&event);
        *self.events.entry(name).or_default() += 1;
        let host = self.processes[process].host;
        self.trace.bytes(name.as_bytes());
        let subject = match &event {
            Event::Member { address, .. } => self.host_of(*address),
            _ => None,
        };
        self.trace.line(self.now, [host, subject.unwrap_or(host)], |out| {
            write!(out, "n{host} says {event:?}")
        });
        let Event::Member { change, address, state, incarnation } = event else { return };
        let Some(subject) = subject else {
            self.fail(process, format!("it has an event about {address}, which no host has"));
            return;
        };
        self.trace.number(subject as u64);
        self.trace.number(incarnation.epoch);
        self.trace.number(u64::from(incarnation.refutation));
        match change {
            Change::Suspected => self.totals.suspicions += 1,
            Change::Recovered => self.totals.recoveries += 1,
            _ => {}
        }
        if subject != host {
            let state = (change != Change::Forgotten).then_some(state);
            self.update_seen(process, subject, Seen { state, incarnation });
        }
    }

    /// Starts the `live_sum` of a node with the hash of its own host, because the node counts itself as live.
    pub(crate) fn start_live_sum(&mut self, process: ProcessId) {
        let host = self.processes[process].host;
        self.processes[process].live_sum = host_hash(host);
    }

    /// Updates what a node believes about a host, and checks the change.
    fn update_seen(&mut self, process: ProcessId, host: HostId, after: Seen) {
        let before = self.processes[process].seen(host);
        if let Err(text) = self.check_change(process, host, before, after) {
            let (was, is) = (describe(before), describe(after));
            self.fail(process, format!("about n{host}, {was} -> {is}: {text}"));
        }
        if after.state == Some(State::Failed) && before.state != Some(State::Failed) {
            self.judge_failure(process, host, after.incarnation);
        }
        let seen = &mut self.processes[process].seen;
        if seen.len() <= host {
            seen.resize(host + 1, Seen::default());
        }
        seen[host] = if after.state.is_some() { after } else { Seen::default() };
        let process = &mut self.processes[process];
        match (before.is_live(), after.is_live()) {
            (false, true) => process.live_sum = process.live_sum.wrapping_add(host_hash(host)),
            (true, false) => process.live_sum = process.live_sum.wrapping_sub(host_hash(host)),
            _ => {}
        }
        let is_suspect = |seen: Seen| u32::from(seen.state == Some(State::Suspect));
        process.suspects = process.suspects + is_suspect(after) - is_suspect(before);
        self.changed = true;
    }

    /// Checks whether a change of a row is allowed.
    fn check_change(
        &self,
        process: ProcessId,
        host: HostId,
        before: Seen,
        after: Seen,
    ) -> Result<(), &'static str> {
        let Some(state) = after.state else { return Ok(()) };
        let subject = &self.hosts[host];
        if subject.clusters & (1 << self.processes[process].cluster) == 0 {
            return Err("no node of this cluster was ever there");
        }
        if after.incarnation > subject.incarnation {
            return Err("no node there ever had that incarnation");
        }
        if before.state.is_some() && after.incarnation < before.incarnation {
            return Err("the incarnation decreased");
        }
        match (before.state, state) {
            (None, State::Failed | State::Left) => return Err("it was not known"),
            (Some(State::Alive), State::Failed) => return Err("it was not suspect"),
            _ => {}
        }
        if state.is_live() && !before.is_live() && !self.has_life(host, after.incarnation) {
            let epoch = after.incarnation.epoch;
            let same_life = before.incarnation.epoch == epoch;
            // `left` is final only if the node itself has begun to leave. Other nodes also mark a member as left if it
            // was a voter and has moved to another address. A rumour with a newer incarnation can make this member live
            // again.
            let has_begun_to_leave = subject
                .left
                .iter()
                .any(|(life, _)| life.epoch == epoch && *life <= before.incarnation);
            if before.state == Some(State::Left) && same_life && has_begun_to_leave {
                return Err("it had left");
            }
            let left_long_ago = |&(life, at): &(Incarnation, u64)| {
                life.epoch == epoch && self.now > at + LEFT_IS_FINAL_AFTER && !self.rules.hostile
            };
            if subject.left.iter().any(left_long_ago) {
                return Err("it left long ago");
            }
        }
        Ok(())
    }

    /// Whether a running process on this host has had this incarnation and is not leaving.
    fn has_life(&self, host: HostId, incarnation: Incarnation) -> bool {
        self.hosts[host].running.iter().any(|&p| {
            let process = &self.processes[p];
            !process.leaving && process.incarnations.contains(&incarnation)
        })
    }

    /// Checks whether a node was right to declare another one failed.
    fn judge_failure(&mut self, by: ProcessId, host: HostId, incarnation: Incarnation) {
        let subject = self.hosts[host].running.iter().copied().find(|&p| {
            let process = &self.processes[p];
            !process.paused && process.incarnations.contains(&incarnation)
        });
        let Some(subject) = subject else { return };
        if self.processes[subject].leaving {
            self.totals.failed_leavers += 1;
        } else if self.processes[subject].disturbed {
            self.totals.failed_disturbed += 1;
        } else if self.processes[by].disturbed {
            self.totals.failed_by_disturbed += 1;
        } else if self.were_apart(self.processes[by].host, host) || self.was_cut_off(host) {
            self.totals.failed_across += 1;
        } else {
            self.totals.false_failures += 1;
            if self.rules.no_false_failures {
                self.fail(by, format!("it declares the healthy node n{host} failed"));
            }
        }
    }

    /// Removes all walls.
    pub(crate) fn heal(&mut self) {
        self.past_nets.push((self.now, self.net.clone()));
        self.net.heal();
    }

    /// Whether walls separate a host from at least two thirds of the other hosts, or did so a short time ago. These
    /// hosts are right to declare the host failed, and the remaining ones believe them.
    fn was_cut_off(&self, host: HostId) -> bool {
        let others =
            || (0..self.hosts.len()).filter(|&h| h != host && !self.hosts[h].running.is_empty());
        let apart = others().filter(|&other| self.were_apart(host, other)).count();
        3 * apart >= 2 * others().count()
    }

    /// Whether there is a wall between two hosts in either direction, or there was one a short time ago.
    fn were_apart(&self, one: HostId, other: HostId) -> bool {
        let shortest_suspicion = (self.hosts.len() as f64 + 1.0).log10().max(1.0);
        let periods = (OLD_SUSPICIONS * shortest_suspicion).ceil() as u64;
        let since = self.now.saturating_sub(periods * u64::from(self.rules.period_ms) * MS);
        let lately = self.past_nets.iter().rev().take_while(|(until, _)| *until > since);
        let apart = |net: &Net| net.blocked(one, other) || net.blocked(other, one);
        apart(&self.net) || lately.map(|(_, net)| net).any(apart)
    }

    /// Checks a node after a step.
    pub(crate) fn inspect(&mut self, process: ProcessId, member_changed: bool) {
        let Some(summary) = self.summary(process) else { return };
        let entry = &mut self.processes[process];
        if summary.own_address != entry.address {
            self.fail(process, "it has another address than it was given");
            return;
        }
        let last = entry.incarnations.last().copied().unwrap_or_default();
        if summary.own != last {
            entry.incarnations.push(summary.own);
            let host = entry.host;
            self.hosts[host].incarnation = self.hosts[host].incarnation.max(summary.own);
            if summary.own < last {
                self.fail(process, "its own incarnation decreased");
            }
        }
        let left = &mut self.hosts[self.processes[process].host].left;
        if summary.is_leaving && left.last().is_none_or(|(life, _)| *life != summary.own) {
            left.push((summary.own, self.now + LONGEST_LEAVE));
        }
        if summary.live > summary.capacity || summary.rows > summary.capacity {
            self.fail(process, "its table holds more than it has room for");
        }
        let entry = &self.processes[process];
        let changed = member_changed || summary.digest != entry.digest;
        if self.now >= entry.next_scan || (changed && self.rules.scan_changes) {
            self.scan(process, &summary);
        }
    }

    fn summary(&self, process: ProcessId) -> Option<Summary> {
        let status = self.processes[process].node.as_ref()?.status();
        Some(Summary {
            own: status.own.incarnation,
            own_address: status.own.address,
            is_leaving: status.leaving,
            digest: status.digest,
            live: status.alive + status.suspect,
            rows: status.alive + status.suspect + status.failed + status.left,
            capacity: status.capacity,
        })
    }

    /// Compares the whole table of a node with its events, and its digest with those of other nodes.
    fn scan(&mut self, process: ProcessId, summary: &Summary) {
        self.processes[process].next_scan = self.now + self.rules.scan_every;
        let mut rows: Vec<Row> = Vec::with_capacity(summary.rows as usize);
        if let Some(node) = &self.processes[process].node {
            node.copy_rows(&mut rows);
        }
        if rows.len() != summary.rows as usize {
            self.fail(process, "its status has another number of rows than its table");
        }
        let mut view = 0_u64;
        let mut others = 0;
        for (at, row) in rows.iter().enumerate() {
            let Some(host) = self.host_of(row.address) else {
                self.fail(process, format!("it has a row for {}, which no host has", row.address));
                return;
            };
            if row.state.is_live() {
                let word = mix(row.incarnation.epoch) ^ u64::from(row.incarnation.refutation);
                view = view.wrapping_add(mix(host_hash(host) ^ mix(word)));
            }
            // The first row is that of the node itself.
            if at > 0 {
                others += 1;
                self.compare(process, host, row);
            }
        }
        let noted = self.processes[process].seen.iter().filter(|seen| seen.state.is_some()).count();
        if noted != others {
            self.fail(
                process,
                format!("its events report {noted} other members, its table has {others}"),
            );
        }
        self.compare_digest(process, summary.digest, view);
    }

    fn compare(&mut self, process: ProcessId, host: HostId, row: &Row) {
        let noted = self.processes[process].seen(host);
        let row = Seen { state: Some(row.state), incarnation: row.incarnation };
        if noted.state != row.state {
            let (said, has) = (describe(noted), describe(row));
            self.fail(process, format!("about n{host} its events say {said}, its table {has}"));
        }
        // A greater incarnation alone causes no event, so `seen` gets it from the table.
        if noted.incarnation != row.incarnation {
            self.update_seen(process, host, row);
        }
    }

    /// Checks the digest of a node. Two nodes with equal views must have equal digests, and two nodes with different
    /// views must have different ones. A view is the harness's own hash of all live rows.
    fn compare_digest(&mut self, process: ProcessId, digest: u32, view: u64) {
        self.forget_view(process);
        let Process { cluster, .. } = self.processes[process];
        self.processes[process].digest = digest;
        self.processes[process].view = view;
        if self.digests.add(cluster, digest, view) {
            return;
        }
        let other = self.processes.iter().find(|other| {
            other.node.is_some()
                && other.cluster == cluster
                && other.view != 0
                && (other.digest == digest) != (other.view == view)
        });
        if let Some(other) = other {
            let (other, theirs) = (other.host, other.digest);
            let wrong = if theirs == digest {
                "they have equal digests, but different views"
            } else {
                "they have equal views, but different digests"
            };
            self.fail(
                process,
                format!("compared with n{other}, {wrong}: {digest:08x}, {theirs:08x}"),
            );
        }
    }

    /// Removes the digest and the view of a node.
    pub(crate) fn forget_view(&mut self, process: ProcessId) {
        let Process { cluster, digest, view, .. } = self.processes[process];
        if view != 0 {
            self.digests.remove(cluster, digest, view);
        }
    }
}

fn describe(seen: Seen) -> String {
    match seen.state {
        None => "unknown".into(),
        Some(state) => format!("{state} {}", seen.incarnation),
    }
}

fn name(event: &Event) -> &'static str {
    match event {
        Event::Joined => "joined",
        Event::Isolated => "isolated",
        Event::Left => "left",
        Event::Member { change, .. } => match change {
            Change::Joined => "member_joined",
            Change::Suspected => "member_suspected",
            Change::Recovered => "member_recovered",
            Change::Failed => "member_failed",
            Change::Left => "member_left",
            Change::Updated => "member_updated",
            Change::Forgotten => "member_forgotten",
        },
        Event::AddressConflict { .. } => "address_conflict",
        Event::NameConflict { .. } => "name_conflict",
        Event::ForeignCluster { .. } => "foreign_cluster",
        Event::ParameterMismatch { .. } => "parameter_mismatch",
        Event::TableFull { .. } => "table_full",
        Event::Partial(_) => "partial",
        Event::Refused { .. } => "refused",
        Event::NoAnswer => "no_answer",
        Event::Leader { .. } => "leader",
        Event::Voters => "voters",
        Event::OtherCouncil { .. } => "other_council",
        Event::OtherFounders { .. } => "other_founders",
        Event::IdConflict { .. } => "id_conflict",
        Event::NotSealed { .. } => "not_sealed",
        Event::NoKey { .. } => "no_key",
        _ => "other",
    }
}
