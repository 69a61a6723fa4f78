//! The address that the node advertises: the one that others send to.

use core::fmt;

use log::Level;
use midge::{Address, Duration, Instant, Status};
use nix::errno::Errno;

use super::address::{can_send_to, is_link_local, is_loopback, is_wildcard};
use super::routes::{first_interface, has_address, main_address, source_for};
use super::seeds::{Entry, Seeds};
use crate::sys::logger::say;
use crate::sys::os::Reason;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A node that has something to lose moves only after its address has been in doubt for this long. A machine that
/// restarts its network soon has the address again.
const PATIENCE: Duration = Duration::from_secs(10);

/// Addresses for examples, which no host has (RFC 5737, RFC 3849). They show the default route.
const ANYWHERE: [Address; 2] = [
    Address::v4([192, 0, 2, 1], 1),
    Address::v6([0x20, 0x01, 0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], 1),
];

const ADVICE: &str = "with --advertise ADDR, give the address at which others reach this node";

/// Why there is no address to advertise. A wrong one would be worse: a voter loses its vote when it moves.
#[derive(Debug)]
pub(crate) enum NoAddress {
    LinkLocal(Address),
    /// No route leads to any seed: the first one, and its error.
    NoRoute(Address, Errno),
    NoNetwork,
}

impl fmt::Display for NoAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LinkLocal(address) => write!(f, "{address} is a link-local address"),
            Self::NoRoute(seed, error) => write!(f, "no route to {seed}: {}", Reason(*error)),
            Self::NoNetwork => f.write_str("there is no network yet"),
        }?;
        write!(f, "; {ADVICE}")
    }
}

/// What an address is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Basis {
    /// An option, the node's vote, or the route to a seed.
    Known,
    DefaultRoute,
    OnlyInterface,
    FirstInterface,
}

#[derive(Debug)]
pub(super) struct OwnAddress {
    bound: Address,
    given: Option<Address>,
    address: Address,
    /// No route led to other machines, and no member has confirmed the address since.
    lacks_route: bool,
    is_lost: bool,
    /// When the doubt has lasted for [`PATIENCE`]; `FAR_FUTURE` without a doubt.
    patient_until: Instant,
    next_check: Instant,
}

impl OwnAddress {
    pub(super) const fn new(bound: Address, given: Option<Address>) -> Self {
        Self {
            bound,
            given,
            address: Address::NONE,
            lacks_route: false,
            is_lost: false,
            patient_until: Instant::FAR_FUTURE,
            next_check: Instant::ZERO,
        }
    }

    pub(super) const fn address(&self) -> Address {
        self.address
    }

    pub(super) const fn lacks_route(&self) -> bool {
        self.lacks_route
    }

    pub(super) fn is_lost_for_good(&self, now: Instant) -> bool {
        self.is_lost && now >= self.patient_until
    }

    /// Whether no option fixes the address.
    pub(super) fn may_move(&self) -> bool {
        self.given.is_none() && is_wildcard(self.bound)
    }

    /// Whether the node could move to this address if the machine had it.
    pub(super) fn can_take(&self, address: Address) -> bool {
        self.may_move()
            && can_send_to(self.bound, address)
            && !is_loopback(address)
            && address.port() == self.bound.port()
    }

    /// Whether a seed is this node itself.
    pub(super) fn is_at(&self, seed: &Entry) -> bool {
        let Self { bound, address: own, .. } = *self;
        let address = seed.address;
        // `/etc/hosts` often maps the machine's name to a loopback address, at which the socket may not listen.
        let is_own_name = seed.is_of_name() && is_loopback(address) && !is_loopback(bound);
        address == own
            || address == bound
            || is_own_name && address.port() == own.port()
            || is_wildcard(bound)
                && address.port() == bound.port()
                && has_address(address) == Some(true)
    }

    /// Chooses the first address, and warns if others may fail to reach it.
    pub(super) fn start(
        &mut self,
        seeds: &Seeds,
        preferred: Option<Address>,
    ) -> Result<Address, NoAddress> {
        let (address, basis) = self.choose(seeds, preferred)?;
        if is_link_local(address) {
            return Err(NoAddress::LinkLocal(address));
        }
        self.take(address, basis);
        let is_local_cluster = || {
            let best = seeds.best(true, &mut |_| true);
            is_loopback(self.bound)
                || !best.is_empty() && best.iter().all(|seed| is_loopback(seed.address))
        };
        let doubt = match basis {
            _ if is_loopback(address) && !is_local_cluster() => {
                "only this machine can reach this address"
            }
            Basis::Known => return Ok(address),
            _ if seeds.has_unresolved() => "a guess, because no name has resolved yet",
            Basis::FirstInterface => "a guess, because there is no default route",
            _ => return Ok(address),
        };
        say(Level::Warn, format_args!("addr={address} note=\"{doubt}; {ADVICE}\""));
        Ok(address)
    }

    fn take(&mut self, address: Address, basis: Basis) {
        let lacks_route = matches!(basis, Basis::OnlyInterface | Basis::FirstInterface);
        *self = Self { address, lacks_route, ..Self::new(self.bound, self.given) };
    }

    /// Whether the regular [`check`](Self::check) is due. If so, plans the next one.
    pub(super) fn take_check(&mut self, now: Instant) -> bool {
        let is_due = now >= self.next_check;
        if is_due {
            self.next_check = now + CHECK_INTERVAL;
        }
        is_due
    }

    /// Returns a better address, to which the node has to move.
    pub(super) fn check(
        &mut self,
        now: Instant,
        status: &Status<'_>,
        knows_council: bool,
        seeds: &Seeds,
        preferred: Option<Address>,
    ) -> Option<Address> {
        let live = status.alive + status.suspect;
        // The machine itself need not have the address of `--advertise`. At that of `--bind`, answers show that it has.
        let may_be_lost = self.may_move() || self.given.is_none() && (status.isolated || live == 1);
        let is_lost = may_be_lost && has_address(self.address) == Some(false);
        if !core::mem::replace(&mut self.is_lost, is_lost) && is_lost {
            let then = if self.may_move() {
                "this node takes another one"
            } else {
                "start midge with another --bind, and with --keep-vote if this is the only voter"
            };
            let address = self.address;
            say(
                Level::Warn,
                format_args!(
                    "addr={address} note=\"this machine no longer has this address; if it does not come back, {then}\""
                ),
            );
        }
        if !self.may_move() {
            return None;
        }
        self.lacks_route &= live == 1 || is_loopback(self.address);
        let is_in_doubt =
            is_lost || status.isolated || !status.joined || self.lacks_route && live == 1;
        self.patient_until =
            if is_in_doubt { self.patient_until.min(now + PATIENCE) } else { Instant::FAR_FUTURE };
        // Such a node loses nothing if it moves, so it follows the route to its seeds at once.
        let is_free = live + status.failed + status.left == 1 && !knows_council && !is_lost;
        let has_waited = now >= self.patient_until;
        if preferred.is_none() && !is_free && !has_waited {
            return None;
        }
        let (address, basis) = self.choose(seeds, preferred).ok()?;
        let moves = address != self.address
            && !is_loopback(address)
            && (basis == Basis::Known || has_waited);
        moves.then(|| {
            self.take(address, basis);
            address
        })
    }

    fn choose(
        &self,
        seeds: &Seeds,
        preferred: Option<Address>,
    ) -> Result<(Address, Basis), NoAddress> {
        let (host, basis) = match self.given.or(preferred) {
            Some(address) => (address, Basis::Known),
            None if self.may_move() => self.follow_routes(seeds)?,
            None => (self.bound, Basis::Known),
        };
        Ok((if host.port() == 0 { host.with_port(self.bound.port()) } else { host }, basis))
    }

    fn route(&self, target: Address) -> Result<Address, NoAddress> {
        let source = if can_send_to(self.bound, target) {
            source_for(target)
        } else {
            Err(Errno::EAFNOSUPPORT)
        };
        match source {
            Ok(source) if is_link_local(source) => Err(NoAddress::LinkLocal(source)),
            source => source.map_err(|error| NoAddress::NoRoute(target, error)),
        }
    }

    /// The source of the route to a seed, or else a guess. IPv4 comes first, so that all nodes choose one family.
    fn follow_routes(&self, seeds: &Seeds) -> Result<(Address, Basis), NoAddress> {
        let (mut own, mut local, mut error, mut needs_route) = (None, None, None, false);
        for seed in &seeds.best(true, &mut |_| true) {
            if is_loopback(seed.address) {
                local = local.or(self.route(seed.address).ok());
            } else if has_address(seed.address) == Some(true) {
                // Others may know this machine by another address than its own hosts file says.
                own = own
                    .or(Some(seed.address.with_port(0)).filter(|it| can_send_to(self.bound, *it)));
            } else {
                match self.route(seed.address) {
                    Ok(source) => return Ok((source, Basis::Known)),
                    Err(why) => error = error.or(Some(why)),
                }
                // The cluster may have moved to another network since this node has last seen it.
                needs_route |= !seed.is_remembered();
            }
        }
        // A name with a loopback address is usually that of this machine, and says nothing about the cluster.
        let local = local.filter(|_| error.is_none() && !seeds.has_names());
        if let Some(host) = own.map(|own| main_address(own).unwrap_or(own)).or(local) {
            return Ok((host, Basis::Known));
        }
        // A name may get other addresses later.
        if (!needs_route || seeds.has_names())
            && let Some(host) = ANYWHERE.iter().find_map(|it| self.route(*it).ok())
        {
            return Ok((host, Basis::DefaultRoute));
        }
        match (first_interface().filter(|_| !needs_route), error) {
            (Some((host, false)), _) => Ok((host, Basis::OnlyInterface)),
            (Some((host, true)), _) => Ok((host, Basis::FirstInterface)),
            (None, Some(error)) => Err(error),
            (None, None) if seeds.has_unresolved() => Err(NoAddress::NoNetwork),
            (None, None) => Ok((Address::v4([127, 0, 0, 1], 0), Basis::OnlyInterface)),
        }
    }
}

/// Whether a lookup may soon show the route to the cluster.
pub(super) fn awaits_names(seeds: &Seeds) -> bool {
    let best = seeds.best(true, &mut |_| true);
    let is_elsewhere =
        |seed: &Entry| !seed.is_remembered() && has_address(seed.address) != Some(true);
    seeds.has_names()
        && (best.is_empty() || seeds.has_new_names())
        && !best.iter().any(is_elsewhere)
}
