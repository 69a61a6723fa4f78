//! `GET /v1/leader`: which node leads, or why no node does.

use midge::council::{Answered, LeaderRequest, Now, Obstacle, Term};
use midge::{Address, Duration, Leadership, Validity};

use super::arguments::{content_type, read_switch};
use super::confirmation::ROUND;
use super::{Api, members};
use crate::http::{
    Basis, ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Values, fill_form,
    none, show,
};
use crate::sys::text::parse_number;

/// The answer: as text before the `|`, and as JSON after it. [`Values`] explains the placeholders. `midge lead` relies
/// on `self` and `trouble` being the last fields.
const LEADER: &str = "\
leader       !a
name         !n
valid        $a
token        ~b
trouble      !w
|{\"leader\":!a,\"name\":!n,\"tags\":!t,\"term\":#a,\"token\":~b,\"valid\":$a,\"valid_until\":~c,\
\"disruptions\":#e,\"self\":?d,\"trouble\":!w}\n";

/// What `GET /v1/status` says about the council, also as text and as JSON.
const STATUS: &str = "!s|{\"leader\":!a,\"valid\":$a,\"token\":~a,\"voters\":#b,\"leases\":!l,\
\"lease_left_ms\":~c,\"known_ms\":#d,\"awaits_disk\":?e,\"awaits_clock\":?f,\
\"awaits_replacement\":?g,\"other_council\":!o}";

const BOTH_CLOCKS: &str = "\nguarantee    by true time, and by the drift of clocks: one is enough";
const MONOTONIC: &str = "\nguarantee    by the drift of clocks alone";

/// In [`Cursor::kind`]: this node has asked the leader once.
const FIRST: u8 = 0;
/// In [`Cursor::kind`]: this node has asked the leader again, because the first answer came too late.
const SECOND: u8 = 1;

/// This node asks the leader to confirm its leadership for at least this many milliseconds: the first number is for the
/// first request, the second one for the second request. A shorter confirmation could end before it arrives.
const SHORTEST_MS: [u32; 2] = [100, 500];

/// The answer to the client.
struct Claim {
    leader: Option<Address>,
    term: Term,
    valid: &'static str,
    /// Until when the leader certainly leads, Unix milliseconds; 0 unless `valid` is `yes`.
    until_ms: u64,
    /// This node leads, but its lease may not last as long as the client asked for.
    is_too_short: bool,
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn leader(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        // A job asks with `job=1` while it waits. It must not wait for what can never happen.
        let never_leads =
            self.holds.never_leads(self.node.status().own.tags, self.node.lacks_claim_store());
        match (read_switch(request, "job"), never_leads) {
            (None, _) => reply.error(StatusCode::BadRequest, content, &"job is 0 or 1"),
            (Some(true), Some(why)) => reply.error(StatusCode::Conflict, content, &why),
            _ => return self.answer_leader(request, None, content, reply),
        }
        Next::Done
    }

    pub(super) fn resume_leader(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        if cursor.kind == ROUND {
            return self.answer_leader(request, Some(cursor), content, reply);
        }
        match self.leader_answer(cursor) {
            Ok(answer) => self.handle_confirmation(request, answer, cursor, content, reply),
            Err(next) => next,
        }
    }

    /// Answers with what this node knows, or asks the leader. `round` is the cursor of a request that already waits for
    /// the acknowledgements of a quorum, and `None` for a new request.
    fn answer_leader(
        &mut self,
        request: &Request<'_>,
        round: Option<Cursor>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let Some(for_ms) = read_for_ms(request) else {
            let why = "for is a number of milliseconds, 600000 at most";
            reply.error(StatusCode::BadRequest, content, &why);
            return Next::Done;
        };
        let Some(must_confirm) = read_switch(request, "confirm") else {
            reply.error(StatusCode::BadRequest, content, &"confirm is 0 or 1");
            return Next::Done;
        };
        let unix_ms = self.read_clocks();
        let Leadership { leader, term, valid } = self.leadership();
        if must_confirm && valid == Validity::Unknown {
            return self.ask_for_confirmation(request, FIRST, content, reply);
        }
        let leads = matches!(valid, Validity::Yes(_));
        let is_confirmed = if must_confirm && leads {
            match self.confirm_own_leadership(round) {
                Ok(is_confirmed) => is_confirmed,
                Err(next) => return next,
            }
        } else {
            true
        };
        // With the answer `yes`, the client gets a client lease: the next leader waits until `for_ms` is over.
        let Now { mono, window } = self.clocks();
        let is_certain =
            is_confirmed && self.node.grant_client_lease(mono, window, for_ms).is_some();
        let claim = Claim {
            leader,
            term,
            valid: match valid {
                _ if is_certain => "yes",
                _ if !is_confirmed || valid == Validity::Unknown => "unknown",
                _ => "no",
            },
            until_ms: if is_certain { unix_ms + u64::from(for_ms) } else { 0 },
            is_too_short: is_confirmed && !is_certain && leads,
        };
        self.write_claim(&claim, content, reply);
        Next::Done
    }

    /// Asks the leader, which is another node, to confirm that it still leads.
    fn ask_for_confirmation(
        &mut self,
        request: &Request<'_>,
        kind: u8,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let confirm = LeaderRequest::Confirm { for_ms: confirmed_ms(request, kind) };
        self.ask_leader(request, confirm, kind, content, reply)
    }

    /// Passes the leader's answer on to the client. The confirmed time counts from when this node asked the leader,
    /// because this node does not know when the leader answered.
    fn handle_confirmation(
        &mut self,
        request: &Request<'_>,
        answer: Option<(Answered, Address)>,
        cursor: Cursor,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let unix_ms = self.read_clocks();
        // The leader's clock may run faster than this node's. Then the confirmed time ends earlier at the leader.
        let span = Duration::from_millis(confirmed_ms(request, cursor.kind).into());
        let span = answer.map_or(span, |(answered, _)| answered.constants.shortened(span));
        // `cursor.at` has the time of the request. This time and the present one are rounded down to milliseconds, so
        // 1 ms more may have passed.
        let ago_ms = self.now_ms().wrapping_sub(cursor.at as u32).saturating_add(1);
        // After a disruption, such as a pause of the machine, the confirmed time may be over although no clock shows it.
        let is_disrupted = cursor.mask != self.true_time.disruptions() as u8;
        let left_ms =
            if is_disrupted { 0 } else { (span.as_millis() as u32).saturating_sub(ago_ms) };
        let is_late = left_ms == 0 && answer.is_some_and(|(it, _)| it.outcome.is_ok());
        if (is_disrupted || is_late) && cursor.kind == FIRST {
            return self.ask_for_confirmation(request, SECOND, content, reply);
        }
        let claim = match answer {
            Some((Answered { outcome: Ok(()), term, .. }, by)) if left_ms > 0 => {
                let until = self.now + Duration::from_millis(left_ms.into());
                reply.set_basis(Basis { kind: self.led_by_another(), until });
                let until_ms = unix_ms + u64::from(left_ms);
                Claim { leader: Some(by), term, valid: "yes", until_ms, is_too_short: false }
            }
            _ => {
                let Leadership { leader, term, valid } = self.leadership();
                let valid = if valid == Validity::No { "no" } else { "unknown" };
                Claim { leader, term, valid, until_ms: 0, is_too_short: false }
            }
        };
        self.write_claim(&claim, content, reply);
        Next::Done
    }

    fn write_claim(&self, claim: &Claim, content: ContentType, reply: &mut Reply<'_>) {
        let member = claim.leader.and_then(|leader| self.node.member(leader));
        let name = member.map_or("", |member| member.name);
        let tags = member.map_or("", |member| member.tags);
        let is_own = member.is_some_and(|member| member.own);
        let token = claim.term.token();
        let disruptions = self.true_time.disruptions().into();
        let values = Values {
            numbers: &[claim.term.number(), token, claim.until_ms, is_own.into(), disruptions],
            texts: &[claim.valid],
            write: &|page, what, in_json| match (what, claim.leader) {
                (b'a', Some(leader)) => show(page, in_json, &leader),
                (b'n', _) if !name.is_empty() => show(page, in_json, &name),
                (b't', _) => members::write_tags(page, in_json, tags),
                (b'w', _) if claim.is_too_short => {
                    show(page, in_json, &"this node leads, but not certainly for so long")
                }
                (b'w', _) if claim.valid == "no" => show(page, in_json, &self.summary()),
                _ => none(page, in_json),
            },
        };
        reply.answer(StatusCode::Ok, content, LEADER, &values);
    }

    pub(super) fn write_council(&self, page: &mut TextBuffer<'_>, in_json: bool) {
        let expects_council = self.node.is_founding()
            || self.voting.awaits_council
            || self.voting.awaits_founders
            || matches!(self.node.obstacle(self.now), Some(Obstacle::Remembered(_)));
        if in_json && !self.node.knows_council() && !expects_council {
            return none(page, in_json);
        }
        let Leadership { leader, term, valid } = self.leadership();
        let left_ms = match valid {
            Validity::Yes(until) => until.mono.since(self.now).as_millis(),
            _ => 0,
        };
        let voters = self.node.voters(self.now).len() as u64;
        let known_ms = self.now.since(self.voting.council_since).as_millis();
        let (valid, leases, guarantee) = match valid {
            Validity::No => ("no", "", ""),
            Validity::Unknown => ("unknown", "", ""),
            Validity::Yes(_) if self.node.kernel().is_safe_on_either(&self.clocks()) => {
                ("yes", "true_time", BOTH_CLOCKS)
            }
            Validity::Yes(_) => ("yes", "monotonic", MONOTONIC),
        };
        let values = Values {
            numbers: &[
                term.token(),
                voters,
                left_ms,
                known_ms,
                self.voting.awaits_disk.into(),
                self.voting.awaits_clock.into(),
                self.voting.awaits_replacement.into(),
            ],
            texts: &[valid],
            write: &|page, what, in_json| match (what, leader) {
                (b's', _) => {
                    show(page, in_json, &self.summary());
                    page.push(guarantee.as_bytes());
                }
                (b'a', Some(leader)) => show(page, in_json, &leader),
                (b'l', _) if !leases.is_empty() => show(page, in_json, &leases),
                (b'o', _) => match self.node.other_council(self.now) {
                    Some(member) => show(page, in_json, &member),
                    None => none(page, in_json),
                },
                _ => none(page, in_json),
            },
        };
        fill_form(page, in_json, STATUS, &values);
    }
}

/// Reads the argument `for`: how much longer the leader has to lead, in ms. `None` if the argument is invalid.
fn read_for_ms(request: &Request<'_>) -> Option<u32> {
    let mut space = [0; 6];
    let given = request.argument("for", &mut space).ok()?;
    let ms = given.map_or(Some(0), |ms| parse_number(ms.as_bytes()))?;
    u32::try_from(ms).ok().filter(|ms| *ms <= LeaderRequest::CONFIRM_MS_MAX)
}

/// For how long the leader has to confirm its leadership, ms. `kind` is [`FIRST`] or [`SECOND`].
fn confirmed_ms(request: &Request<'_>, kind: u8) -> u32 {
    read_for_ms(request).unwrap_or(0).max(SHORTEST_MS[usize::from(kind == SECOND)])
}
