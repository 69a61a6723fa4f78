//! An attacker on the network. It records datagrams, sends them again, and forges source addresses.

use std::collections::BTreeMap;
use std::fmt::Write;

use midge::node::Leadership;
use midge::rng::mix;
use midge::seal::{SESSION_BYTES, VERSION_SEALED};
use midge::wire::Section;
use midge::{Address, wire};

use super::net::{between, chance};
use super::process::{HostId, Process, ProcessId};
use super::sealing::decrypt;
use super::trace::describe_datagram;
use super::world::{CLUSTERS, World};

/// The number of datagrams that the attacker remembers.
const REMEMBERED: usize = 20_000;

/// A recorded datagram.
#[derive(Clone, Debug)]
pub(crate) struct Recorded {
    pub(crate) from: Address,
    pub(crate) to: HostId,
    pub(crate) bytes: Vec<u8>,
}

/// The session and the counter of a sealed datagram.
type Nonce = [u8; SESSION_BYTES + 4];

/// A sealed datagram: its sender, its receiver, and whether the receiver has accepted it.
#[derive(Clone, Copy, Debug)]
struct Sealed {
    from: Address,
    to: HostId,
    is_accepted: bool,
}

fn nonce(bytes: &[u8]) -> Option<&Nonce> {
    bytes.strip_prefix(&[VERSION_SEALED])?.get(1..)?.first_chunk()
}

/// The datagrams that the attacker has recorded.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    packets: Vec<Recorded>,
    seen: u64,
    /// All sealed datagrams, for [`World::judge_seal`].
    sealed: BTreeMap<Nonce, Sealed>,
    /// How many datagrams in a million the attacker copies on their way. A copy can arrive before the original.
    copied_ppm: u32,
    /// The first of the *strangers*: hosts whose addresses only the attacker uses. Their ids follow those of all other
    /// hosts.
    first_stranger: HostId,
}

impl Recording {
    /// Records a datagram. If the recording is full, the datagram replaces a random earlier one, or is not kept. So the
    /// recording stays a random sample of all datagrams (reservoir sampling).
    pub(crate) fn add(&mut self, packet: Recorded) {
        self.seen += 1;
        if let Some(nonce) = nonce(&packet.bytes) {
            let sealed = Sealed { from: packet.from, to: packet.to, is_accepted: false };
            self.sealed.insert(*nonce, sealed);
        }
        if self.packets.len() < REMEMBERED {
            self.packets.push(packet);
        } else {
            let place = mix(self.seen) % self.seen;
            if let Some(old) = self.packets.get_mut(place as usize) {
                *old = packet;
            }
        }
    }
}

impl World {
    /// Lets the attacker copy `ppm` datagrams in a million on their way.
    pub(crate) fn intercept(&mut self, ppm: u32, first_stranger: HostId) {
        if let Some(recording) = &mut self.recording {
            (recording.copied_ppm, recording.first_stranger) = (ppm, first_stranger);
        }
    }

    /// Records a datagram on its way. The attacker may send copies of it at once.
    pub(crate) fn record(&mut self, packet: Recorded) {
        let Some(recording) = &mut self.recording else { return };
        let (ppm, first_stranger) = (recording.copied_ppm, recording.first_stranger);
        recording.add(packet.clone());
        if ppm > 0 && chance(&mut self.rng, ppm) {
            self.send_again(&packet, first_stranger);
            // A node accepts an ack only from the member that it probes, or from a helper. The attacker does not know
            // which hosts these are. So it sends one copy from the address of each host.
            for source in 0..first_stranger {
                self.inject(source, packet.to, &packet.bytes);
            }
        }
    }

    /// Checks a datagram that a node has accepted. If the datagram is sealed, two rules apply:
    ///
    /// - The node attributes the datagram to its real sender, even if the source address is forged.
    /// - Only the node to which the datagram was sent accepts it, and only once. This rule does not apply to an
    ///   introduction, which is a datagram with a hello, a challenge or a refusal.
    pub(crate) fn judge_seal(&mut self, process: ProcessId, from: Address, bytes: &[u8]) {
        let Process { host, address, cluster, .. } = self.processes[process];
        let Some(recording) = &mut self.recording else { return };
        let sealed = nonce(bytes).and_then(|nonce| recording.sealed.get_mut(nonce));
        let Some(sealed) = sealed else { return };
        let text = decrypt(address, bytes);
        let opened = wire::open(CLUSTERS[usize::from(cluster)], &text);
        let sender = opened.ok().and_then(|datagram| datagram.header.advertised).unwrap_or(from);
        let is_introduction = bytes[1] & 0x80 != 0;
        let wrong = if sender != sealed.from {
            "as if another node had sent it"
        } else if is_introduction {
            return;
        } else if host != sealed.to {
            "meant for another node"
        } else if core::mem::replace(&mut sealed.is_accepted, true) {
            "a second time"
        } else {
            return;
        };
        self.fail(process, format!("it accepts a sealed datagram {wrong}"));
    }

    /// Sends a recorded datagram again, to its receiver or to a random host. The source address is random, too: that of
    /// the sender, the receiver, any host or a stranger.
    pub(crate) fn send_again(&mut self, packet: &Recorded, first_stranger: HostId) {
        let any = |world: &mut Self| world.between(0, first_stranger as u64 - 1) as HostId;
        let to = if self.rng.below(2) == 0 { packet.to } else { any(self) };
        let source = match self.rng.below(4) {
            0 => self.host_of(packet.from).unwrap_or(first_stranger),
            1 => packet.to,
            2 => any(self),
            _ => self.between(first_stranger as u64, self.hosts.len() as u64 - 1) as HostId,
        };
        self.inject(source, to, &packet.bytes);
    }

    /// Describes what each healthy node knows: its members, its leader and its council.
    pub(crate) fn describe_nodes(&mut self) -> Vec<String> {
        let running: Vec<_> = self.healthy().collect();
        let portrait = |process| {
            let (now, window) = (self.clock(process), self.window(process));
            let Process { host, node, .. } = &self.processes[process];
            let mut out = format!("n{host}:");
            let Some(node) = node else { return out };
            node.visit_members(&mut |member| {
                let _ = write!(out, " {} {} {}", member.address, member.state, member.incarnation);
            });
            let Leadership { leader, .. } = node.seat().leader(now, window);
            let record = node.seat().record();
            let _ = write!(out, " leader {leader:?} {record:?}");
            out
        };
        running.into_iter().map(portrait).collect()
    }

    /// Returns a random recorded datagram.
    pub(crate) fn any_recorded(&mut self) -> Option<Recorded> {
        let packets = &self.recording.as_ref()?.packets;
        let last = packets.len().checked_sub(1)? as u64;
        let at = between(&mut self.rng, 0, last);
        packets.get(at as usize).cloned()
    }

    /// Adds hosts whose addresses only the attacker uses. Returns the first one.
    pub(crate) fn add_strangers(&mut self, count: usize) -> HostId {
        let first = self.add_hosts(count);
        self.hosts[first..].iter_mut().for_each(|host| host.stranger = true);
        first
    }

    /// Sends a datagram with a forged source address: that of the host `source`. Counts its bytes for the host that
    /// gets the reply. A stranger must not get more bytes in replies than were sent in its name. Otherwise, nodes would
    /// amplify an attack.
    pub(crate) fn inject(&mut self, source: HostId, to: HostId, bytes: &[u8]) {
        let from = self.address(source);
        self.injected = (self.injected.0 + 1, self.injected.1 + bytes.len() as u64);
        let text = decrypt(self.address(to), bytes);
        let opened = CLUSTERS.iter().find_map(|name| wire::open(name, &text).ok());
        let advertised = opened.and_then(|datagram| {
            // The challenge that answers a hello goes to the address that the hello advertises. Any other reply goes
            // to the source.
            let hello = datagram.sections().any(|section| matches!(section, Section::Hello(_)));
            datagram.header.advertised.filter(|_| hello)
        });
        let claimed = advertised.and_then(|address| self.host_of(address));
        // If the advertised address is a member's, the node may refuse the hello. The refusal goes to the source.
        let replied_to = claimed.filter(|host| self.hosts[*host].stranger).unwrap_or(source);
        self.hosts[replied_to].forged_and_reply_bytes.0 += bytes.len() as u64;
        let at = self.now + self.net.delay(&mut self.rng);
        self.trace.line(self.now, [source, to], |out| {
            write!(out, "attacker as {from} -> n{to} {}", describe_datagram(&text))
        });
        self.enqueue(at, to, from, bytes);
    }
}
