//! The council: a few voters elect one leader. `docs/council.md` has the assumptions, the twelve rules, and why they are
//! safe.
//!
//! The [`Kernel`] (rules 1 to 6) alone grants leases. The policy around it may choose, abstain or forget:
//!
//! | rule | where |
//! |---|---|
//! | 7, who votes | `voters`, a pure function; `steward`, which runs it at the leader |
//! | 8, departure | `departure` |
//! | 9, founding and recovery | `founding` |
//! | 10, two councils | `announcement`, which also tells all members who leads |
//! | 11, identity | `members`, and the driver |
//! | 12, the claim | `claim`, `entry` |
//!
//! This file connects them. Drivers use the methods of [`Node`](crate::Node).

mod announcement;
mod claim;
mod clock;
mod departure;
mod entry;
mod founding;
mod kernel;
mod lease;
mod members;
mod message;
mod reports;
mod requests;
mod rules;
mod section;
mod steward;
mod view;
mod voters;

pub use crate::record::configuration::{Configuration, Voter, Voters};
pub use crate::record::constants::{CLAIM_LEASE_MS, Changes, Constants, PROMISE_MS_MAX};
pub use crate::record::term::{CouncilId, NOBODY, Term, Version};
pub use crate::record::{Record, State};
pub(crate) use announcement::Elected;
use announcement::{Announcements, Finding};
use claim::Claim;
pub use claim::ClaimCall;
pub(crate) use clock::{Clock, Reading};
use departure::Departure;
pub use entry::{ENTRY_BYTES, Entry, EntryError, EntryState, EntryText};
use founding::Founding;
pub use founding::{FoundError, Obstacle, RecoverError};
pub use kernel::{ChangeError, Kernel, NoLease, Role, Round};
pub use lease::{LeaseEnd, Now};
pub use members::{JOB_TAG, JOB_TAG_DELAY, may_vote};
pub(crate) use reports::Reports;
use requests::Requests;
pub use requests::{LeaderRequest, REQUEST_TIMEOUT, Reply};
use steward::Steward;
pub use view::{Leadership, Validity, VoterStatus};
// For tests, fuzzers and `midge decode`.
#[doc(hidden)]
pub use {
    announcement::{Announcement, Word},
    founding::Intent,
    kernel::{Followed, Peer, Settings},
    lease::{NO_TRUE_TIME, Promise},
    message::{Ack, Append, Beat, Body, Message, Mood, Report, Standing},
    requests::{Answered, Ask},
    rules::{Rule, Rules},
    section::Section,
};

use crate::address::Address;
use crate::config::Config;
use crate::event::Event;
use crate::member::Swim;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, Token, kind};

/// After so long without a sign of a voter or a leader, the policy acts. Elections and slow disks take less.
const SILENCE: Duration = Duration::from_secs(10);

/// The kernel with its policy.
#[derive(Debug)]
pub(crate) struct Council {
    pub(crate) kernel: Kernel,
    announcements: Announcements,
    steward: Steward,
    departure: Departure,
    founding: Founding,
    claim: Claim,
    requests: Requests,
    /// The wall clock, in Unix seconds; 0 = unknown.
    unix_secs: u64,
    /// When the lease of this node ends, or the promise to the leader that it follows.
    lapse_at: Instant,
    /// When this node may next tell a leader of a greater term.
    object_at: Instant,
}

impl Council {
    pub(crate) const EMPTY: Self = Self {
        kernel: Kernel::EMPTY,
        announcements: Announcements::NONE,
        steward: Steward::new(Duration::ZERO),
        departure: Departure::NONE,
        founding: Founding::NONE,
        claim: Claim::NONE,
        requests: Requests::NONE,
        unix_secs: 0,
        lapse_at: Instant::ZERO,
        object_at: Instant::ZERO,
    };

    /// `config` has the id of the node.
    pub(crate) fn init(&mut self, config: &Config<'_>, now: &Now) {
        let mut record = config.record.map_or_else(|| Record::EMPTY, Record::clone);
        // Rule 11: the record of another id is only a memory. It stays on the disk until there is news to store.
        let is_foreign = record.node != config.id && record.council.is_some();
        if record.node != config.id {
            (record.node, record.voted_for) = (config.id, NOBODY);
        }
        let Config { advertise: address, require_clock, .. } = *config;
        *self = Self::EMPTY;
        self.kernel =
            Kernel::new(Settings { address, require_clock, rules: Rules::ALL }, record, now);
        if !is_foreign {
            self.kernel.note_change();
        }
        self.steward = Steward::new(Duration::from_millis(config.eligible_after_ms.into()));
    }

    pub(crate) const fn set_unix_secs(&mut self, secs: u64) {
        self.unix_secs = secs;
        self.kernel.set_clock_term(Term::at_unix_secs(secs));
    }

    /// Does all that is due. Call this after each input.
    pub(crate) fn run<const N: usize>(&mut self, swim: &mut Swim<N>, now: &Now) {
        let Self { kernel, claim, departure, announcements, .. } = self;
        if let Some(constants) = self.founding.run(kernel, swim, now) {
            kernel.found(now, draw_council(swim, 0, self.unix_secs), Term::ZERO, constants, false);
        }
        let own = swim.own_member();
        let is_able = may_vote(&own) && claim.lets_lead(kernel, now.mono);
        let (mood, standing) = (departure.mood(), members::standing(&own));
        kernel.set_right(claim.right(kernel));
        kernel.set_report(now, Report { mood, is_able, standing, has_window: false });
        kernel.handle_timeout(now);

        // A council that was founded without a claim gets one from its first leader that has the right.
        let mut constants = *kernel.constants();
        if claim.is_used() && constants.claim_lease_ms.is_none() && kernel.lease(now).is_ok() {
            constants.claim_lease_ms = Some(claim.lease_ms(kernel));
            let _ = kernel.change_constants(now, constants);
        }
        self.steward.run(kernel, swim, now);
        self.requests.handle_timeout(now.mono);
        let elected = announcements.elected(kernel, swim, now);
        departure.run(kernel, claim, swim, now, elected.map(|it| it.address));
        let leader = announcements.run(kernel, swim, now);
        claim.plan(kernel, swim, now, announcements.leaderless_since());
        swim.set_lacks_leader(kernel.record().council.is_some() && leader.is_none());
        swim.watch(leader.map_or(Address::NONE, |it| it.address));

        // Rule 10: this node may have brought a greater term from another council.
        if let Some(leader) = leader.filter(|it| it.term < kernel.record().term)
            && now.mono >= self.object_at
        {
            self.object_at = now.mono + swim.period();
            kernel.report_to(leader.address);
        }
        let followed = kernel.followed(now.mono).map_or(Instant::FAR_FUTURE, |it| it.until);
        self.lapse_at = kernel.lease(now).map_or(followed, |end| end.mono);
        if cfg!(debug_assertions) {
            kernel.check_invariants();
        }
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        let timeouts = [
            self.kernel.poll_timeout(),
            self.announcements.poll_timeout(),
            self.steward.poll_timeout(),
            self.departure.poll_timeout(),
            self.founding.poll_timeout(&self.kernel),
            self.claim.poll_timeout(),
            self.requests.poll_timeout(),
        ];
        timeouts.into_iter().fold(self.lapse_at, Instant::min)
    }

    /// Handles a section from a member. Returns a problem that the application should hear of.
    pub(crate) fn handle_section<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: &Now,
        from: Address,
        section: &Section,
    ) -> Option<Event> {
        let Self { kernel, announcements, founding, .. } = self;
        let council = kernel.record().council;
        match section {
            Section::Message(message) if message.council != council => announcements.answer(from),
            Section::Message(message) => kernel.handle_message(now, from, message),
            Section::Intent(_) if council.is_some() => announcements.answer(from),
            Section::Intent(intent) => {
                let differs = founding.handle_intent(kernel, swim, now.mono, from, intent);
                return differs.then_some(Event::OtherFounders { from });
            }
            Section::Announcement(_) if self.departure.has_withdrawn() => {}
            Section::Announcement(told) => {
                match announcements.handle(kernel, swim, now, from, told) {
                    Finding::Nothing => {}
                    Finding::Remembers => founding.note_remembering(swim, from),
                    Finding::OtherLeader => return Some(Event::OtherCouncil { from }),
                }
            }
            Section::Ask(ask) => self.requests.handle_ask(kernel, now, from, ask),
            Section::Answered(answer) => self.requests.handle_answer(from, *answer),
        }
        None
    }

    /// Handles the details that a member has sent. Two nodes with one id could vote twice in a term, so the younger one
    /// takes a new id. Both report the conflict.
    pub(crate) fn handle_introduction<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: &Now,
        address: Address,
    ) -> Option<Event> {
        if self.kernel.record().council.is_some() {
            self.announcements.answer(address);
        }
        let (own, other) = (swim.own_member(), swim.member(address)?);
        if other.id != own.id {
            return None;
        }
        let conflict = Event::IdConflict { first: own.address, second: address };
        let is_younger = (own.incarnation.epoch, own.address) > (other.incarnation.epoch, address);
        if swim.has_own_life(address) {
            // That is this node, at a former address that its machine still has.
            swim.advertise_always();
            return None;
        } else if is_younger {
            take_new_id(&mut self.kernel, swim, now);
        }
        Some(conflict)
    }

    pub(crate) fn handle_disruption(&mut self, now: &Now) {
        self.kernel.handle_disruption(now);
        self.claim.handle_disruption(now.mono);
        self.requests = Requests::NONE;
    }

    /// Encodes the next datagram of the council; `false` if there is none.
    pub(crate) fn encode_next<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: &Now,
        out: &mut Outgoing<'_>,
    ) -> bool {
        while let Some((to, section)) = self.poll_section(swim, now) {
            if to != self.kernel.me().address {
                return swim.start_datagram(&to, out) && section.encode(&mut out.builder);
            }
            // The leader serves its own requests, too. A voter at this address is an earlier node.
            if matches!(section, Section::Ask(_) | Section::Answered(_)) {
                self.handle_section(swim, now, to, &section);
                self.run(swim, now);
            }
        }
        false
    }

    fn poll_section<const N: usize>(
        &mut self,
        swim: &Swim<N>,
        now: &Now,
    ) -> Option<(Address, Section)> {
        let Self { kernel, announcements, requests, .. } = self;
        if let Some((to, message)) = kernel.poll_message(now) {
            let moved = (to.id != NOBODY).then(|| swim.member_of(&to)).flatten();
            return Some((moved.map_or(to.address, |it| it.address), Section::Message(message)));
        }
        if let Some((to, answer)) = requests.poll_answer(kernel, now) {
            return Some((to, Section::Answered(answer)));
        }
        let leader = || announcements.elected(kernel, swim, now).filter(|it| it.leads);
        if let Some((to, ask)) = requests.poll_ask(kernel, now.mono, &leader) {
            return Some((to, Section::Ask(ask)));
        }
        if let Some(to) = announcements.poll_receiver(swim) {
            return Some((to, Section::Announcement(announcements.announcement())));
        }
        if let Some((to, intent)) = self.founding.poll_intent(kernel, swim, now.mono) {
            return Some((to, Section::Intent(intent)));
        }
        let to = self.steward.poll_invitation()?;
        Some((to, Section::Message(kernel.invitation(now)?)))
    }

    /// Adds the announcement to a datagram of membership, if that is due.
    pub(crate) fn add_to_datagram<const N: usize>(
        &mut self,
        swim: &Swim<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) {
        if self.kernel.record().council.is_some()
            && (out.builder.has(kind::HELLO)
                || out.builder.has(kind::PING) && self.announcements.take_ping(swim, now))
        {
            Section::Announcement(self.announcements.announcement()).encode(&mut out.builder);
        }
    }
}

/// What [`Node`](crate::Node) offers its driver. The methods there have the descriptions.
impl Council {
    pub(crate) fn elected<const N: usize>(&self, swim: &Swim<N>, now: &Now) -> Option<Elected> {
        self.announcements.elected(&self.kernel, swim, now)
    }

    pub(crate) fn other_council(&self, now: Instant) -> Option<Address> {
        self.announcements.other_council(now)
    }

    pub(crate) fn found(
        &mut self,
        list: Option<&[Address]>,
        constants: Constants,
    ) -> Result<(), FoundError> {
        self.founding.begin(self.kernel.me().address, list, constants)
    }

    pub(crate) fn found_by_claim<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        constants: Constants,
    ) -> Result<(), FoundError> {
        let claim_lease_ms = constants.claim_lease_ms.or(Some(CLAIM_LEASE_MS));
        let constants = Constants { claim_lease_ms, ..constants };
        constants.are_valid().ok_or(FoundError::Constants)?;
        self.claim.begin(swim, constants);
        Ok(())
    }

    pub(crate) fn is_founding(&self) -> bool {
        self.founding.is_active(&self.kernel)
            || self.claim.is_used() && !self.kernel.record().council.is_some()
    }

    pub(crate) fn obstacle<const N: usize>(&self, swim: &Swim<N>, now: &Now) -> Option<Obstacle> {
        let Self { kernel, claim, founding, .. } = self;
        if claim.is_used() {
            founding::unfitness(kernel, swim, now, &claim.constants_for(kernel))
        } else if founding.is_active(kernel) {
            founding.obstacle(kernel, swim, now)
        } else {
            founding
                .remembering(swim)
                .filter(|_| !kernel.record().council.is_some())
                .map(Obstacle::Remembered)
        }
    }

    pub(crate) const fn lacks_claim_store(&self) -> bool {
        self.kernel.constants().claim_lease_ms.is_some() && !self.claim.is_used()
    }

    pub(crate) fn claim_entry(&self) -> Option<&Entry> {
        self.claim.entry()
    }

    pub(crate) fn takeover_at(&self, now: Instant) -> Option<Instant> {
        let since = self.announcements.leaderless_since()?;
        (self.claim.is_used() && self.claim.lease_ms(&self.kernel) != 0)
            .then(|| self.claim.takeover_at(&self.kernel, now, since))
    }

    pub(crate) fn poll_claim<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: Instant,
    ) -> Option<ClaimCall> {
        self.claim.poll_call(&self.kernel, swim, now, self.unix_secs)
    }

    pub(crate) fn handle_claim<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: &Now,
        answer: Option<&str>,
    ) -> Result<(), EntryError> {
        self.claim.handle_answer(&mut self.kernel, swim, now, answer)
    }

    pub(crate) fn check_recovery<const N: usize>(
        &self,
        swim: &Swim<N>,
        now: &Now,
    ) -> Result<(), RecoverError> {
        let Self { kernel, claim, .. } = self;
        let record = kernel.record();
        // A node that has just started has not met the voters yet.
        let voters = &record.state.configuration;
        let may_be_alive = swim.uptime(now.mono) < SILENCE
            && (voters.old.is_empty()
                || voters
                    .has_quorum(&|it| swim.member(it.address).is_none() || swim.is_voter_live(it)));
        let are_alive = may_be_alive || voters.has_quorum(&|it| swim.is_voter_live(it));
        let constants =
            if claim.is_used() { claim.constants_for(kernel) } else { *kernel.constants() };
        Err(if !record.council.is_some() && !claim.is_used() {
            RecoverError::Unknown
        } else if self.elected(swim, now).is_some_and(|it| it.leads)
            || self.other_council(now.mono).is_some()
        {
            RecoverError::Leader
        } else if let Some(at) = self.takeover_at(now.mono) {
            RecoverError::Claim(at.since(now.mono))
        } else if self.lacks_claim_store() {
            RecoverError::NoClaimStore
        } else if are_alive && claim.allows(record.council) {
            RecoverError::VotersAlive
        } else if let Some(obstacle) = founding::unfitness(kernel, swim, now, &constants) {
            RecoverError::Unfit(obstacle)
        } else {
            return Ok(());
        })
    }

    pub(crate) fn recover<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: &Now,
    ) -> Result<(), RecoverError> {
        self.check_recovery(swim, now)?;
        let kernel = &mut self.kernel;
        if self.claim.is_used() {
            self.claim.force();
        } else {
            let council =
                draw_council(swim, kernel.record().council.next_recoveries(), self.unix_secs);
            forget(kernel, swim, now);
            let waits = kernel.follows(Rule::WaitAfterRecovery);
            kernel.found(now, council, Term::ZERO, *kernel.constants(), waits);
        }
        Ok(())
    }

    pub(crate) fn depart<const N: usize>(&mut self, swim: &mut Swim<N>, now: Instant, mood: Mood) {
        self.departure.begin(&self.kernel, swim, now, mood);
    }

    pub(crate) const fn mood(&self) -> Mood {
        self.departure.mood()
    }

    pub(crate) fn has_departed(&self) -> bool {
        self.departure.is_over()
    }

    pub(crate) const fn has_kept_vote(&self) -> bool {
        self.departure.has_kept_vote()
    }

    pub(crate) fn has_kept_claim(&self) -> bool {
        self.claim.is_kept()
    }

    pub(crate) fn ask(&mut self, now: Instant, token: Token, request: LeaderRequest) -> bool {
        self.requests.start(now, token, request)
    }

    pub(crate) fn reply(&mut self, now: Instant, token: Token) -> Reply {
        self.requests.reply(now, token)
    }

    pub(crate) fn cancel(&mut self, token: Token) {
        self.requests.cancel(token);
    }
}

/// Rule 10: leaves the council, if this node has one.
fn forget<const N: usize>(kernel: &mut Kernel, swim: &mut Swim<N>, now: &Now) {
    if kernel.record().council.is_some() {
        take_new_id(kernel, swim, now);
    }
}

fn take_new_id<const N: usize>(kernel: &mut Kernel, swim: &mut Swim<N>, now: &Now) {
    let id = swim.draw_id();
    kernel.forget(now, id);
    swim.set_id(now.mono, id);
}

/// The id of a council that is founded now.
fn draw_council<const N: usize>(swim: &mut Swim<N>, recoveries: u32, unix_secs: u64) -> CouncilId {
    CouncilId { recoveries, id: (unix_secs << 32 | swim.draw_id() >> 32).max(1) }
}
