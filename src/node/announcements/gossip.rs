//! Announcements travel with the datagrams of the membership: often while they are new, and later as reminders.

use super::{Announcements, has_live_leader, own_memory};
use crate::council::{Announcement, Role, Rule};
use crate::node::last_voter::hides_council_from;
use crate::node::protocols::Protocols;
use crate::time::Instant;
use crate::wire::{Outgoing, kind};

/// The member that made an announcement repeats it in every fourth datagram.
const REMINDER_INTERVAL: u8 = 4;

/// Each other voter repeats it once in this many datagrams, for nodes that have missed it and do not hear its maker.
const SLOW_REMINDER_INTERVAL: u8 = 16;

impl Announcements {
    /// Adds an announcement, if one is due, to a datagram that is sent anyway.
    pub(in crate::node) fn add_to_datagram<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) {
        self.retract_own_leadership(protocols, now);
        let is_known = self.latest.is_some();
        if !is_known && !self.expects_leader(protocols, now) {
            return;
        }
        let council = &protocols.council;
        let is_new = self.sent < protocols.swim.transmit_limit();
        self.skipped = self.skipped.saturating_add(1);
        // A leader makes announcements. While there is no leader, a member announces the council that it remembers.
        // All members repeat that a leadership is over, because some may not hear the former leader.
        let is_source = council.role() == Role::Leader
            || self.is_leadership_over
                && self.latest.leader().is_some_and(|it| self.memory.is_of(it))
            || self.memory.is_of(protocols.own_address()) && (!is_known || self.is_leadership_over);
        // A node that has taken over the address of a lost voter has to learn that a voter had this address.
        let is_to_voter = self.is_leadership_over && self.latest.addresses.contains(&out.to);
        // A member that has missed a change of the constants may have to recover the council.
        let shares_constants =
            is_known && council.role() != Role::Leader && !has_live_leader(protocols, &self.latest);
        let is_reminder = (is_source || is_to_voter || shares_constants)
            && self.skipped >= REMINDER_INTERVAL
            || self.repeats_wait(council, now)
            || is_known
                && self.skipped >= SLOW_REMINDER_INTERVAL
                && council.has_vote()
                && council.follows(Rule::RetractLeadership);
        // A new node asks each member for its details. It may have joined through one that remembers another council.
        let answers_new_node = is_source
            && !is_known
            && out.builder.has(kind::DETAILS)
            && council.follows(Rule::TellMemoryWithDetails);
        let is_introduction =
            out.builder.has(kind::HELLO) || out.builder.has(kind::PAGE) || answers_new_node;
        // A challenge or a refusal must not be longer than the datagram that it answers.
        let is_limited = out.builder.has(kind::CHALLENGE) || out.builder.has(kind::REFUSED);
        if !(is_new || is_reminder || is_introduction)
            || is_limited
            || hides_council_from(protocols, out.to)
        {
            return;
        }
        // If a former leader sent `latest`, receivers would believe that it still leads.
        let is_former_leader = self.is_former_leader(council);
        if is_former_leader && !self.is_leadership_over {
            return;
        }
        // When the leadership is over, only the addresses in `latest` still get `latest`. Otherwise, a voter of a
        // predecessor would leave its council for a leader that leads no more.
        let names_leader = is_to_voter || !self.is_leadership_over;
        // The remembered council may be another one than that in `latest`.
        let is_of_council = |it: &&Announcement| !is_known || it.cluster == self.latest.cluster;
        // This node may have learned the generation of its council only after it has noted an announcement.
        let own = own_memory(protocols);
        let is_outdated = |it: &Announcement| {
            let is_own = it.leader().is_none()
                && (it.cluster, &it.addresses) == (own.cluster, &own.addresses);
            let generation = it.id.term.generation();
            generation < council.reached_term_of(it.cluster).generation()
                || is_own && generation != own.id.term.generation()
        };
        let announcement = if is_known && !is_former_leader && names_leader {
            Some(&self.latest)
        } else if let Some(remembered) = self.memory(protocols).filter(is_of_council) {
            Some(remembered)
        } else {
            // Members of earlier councils have to learn of this council, even while it has no leader.
            Some(&own).filter(|it| is_known && it.is_some())
        };
        let announcement = announcement.map(|it| if is_outdated(it) { &own } else { it });
        if announcement.is_some_and(|it| self.encode_with_constants(protocols, now, it, out)) {
            self.sent = self.sent.saturating_add(1);
            // A hello does not count as a reminder. Otherwise, a leader that sends a hello to a lost seed each second
            // might never remind its members.
            if !is_introduction {
                self.skipped = 0;
            }
        }
    }
}
