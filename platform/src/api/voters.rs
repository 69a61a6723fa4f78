//! `GET /v1/voters` and `GET /v1/recover`: the voters, and whether a forced recovery is possible.

use core::fmt::Write as _;

use midge::council::{Constants, Version};
use midge::node::VoterStatus;

use super::arguments::refuse_with;
use super::recover::{Unrelated, read_unrelated};
use super::summary::has_majority;
use super::table::{Row, printable, write_titles};
use super::{Api, members};
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Values, fill, fill_form,
    none, show,
};

/// The value of [`Cursor::kind`] if the answer is JSON. For text, it is 0.
const JSON: u8 = 1;

/// A voter in JSON. [`Values`] explains the placeholders.
const ROW: &str = "{\"name\":$a,\"addr\":!a,\"id\":!i,\"state\":!s,\"leader\":?a,\"self\":?b,\
                   \"there\":?c,\"answered_ms_ago\":!w,\"accepted\":!v}";

/// What comes before and after the rows of `GET /v1/voters`. The template before the `|` is for text, the one after it
/// for JSON.
const HEAD: &str = "|{\"cluster\":!c,\"generation\":#a,\"term\":#b,\"accepted\":!v,\"fault_tolerant\":?c,\"voters\":[";
const TAIL: &str = "!s\nterm #b, generation #a, cluster !c, accepted here !v\n|]}\n";

/// What comes before and after the rows of `GET /v1/recover`: templates like [`HEAD`] and [`TAIL`].
const PLAN_HEAD: &str = "|{\"possible\":?d,\"trouble\":!t,\"accepted\":!v,\"voters\":[";
const PLAN_TAIL: &str = "Accepted here: !v\n$a!t\n|]}\n";

const CAN_RECOVER: &str = "\
This node finds too few voters to elect a leader. If the cluster runs at other
addresses, join it: midge join HOST. If its founding claim begins with ended-,
start a new node with --bootstrap-cmd. Otherwise, if the other voters are lost
for good, or have no vote: midge recover --force, on one node only: the one with
the greatest version at \"Accepted here\". That node is then the only voter. It
leads as soon as earlier leases expire, and makes other members voters again.";

const CAN_RESTORE: &str = "\
This node is the only voter, but its disk seems to be from a backup: other nodes
know of a later version. So nobody leads until you run midge recover --force here.";

// Where the columns of the text begin.
const ADDRESS: usize = 20;
const STATE: usize = 42;
const ROLE: usize = 50;
const ANSWERED: usize = 58;
const ACCEPTED: usize = 70;

const TITLES: [(usize, &str); 6] = [
    (0, "NAME"),
    (ADDRESS, "ADDRESS"),
    (STATE, "STATE"),
    (ROLE, "ROLE"),
    (ANSWERED, "ANSWERED"),
    (ACCEPTED, "ACCEPTED"),
];

impl<const N: usize> Api<'_, N> {
    pub(super) fn voters(
        &mut self,
        _: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.begin_voters(None, content, reply)
    }

    pub(super) fn resume_voters(
        &mut self,
        _: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.write_voters(None, cursor, reply.page())
    }

    pub(super) fn recovery_plan(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        match read_unrelated(request) {
            Ok(unrelated) => self.begin_voters(Some(&unrelated), content, reply),
            Err(why) => refuse_with(reply, content, (StatusCode::BadRequest, why)),
        }
    }

    pub(super) fn resume_recovery_plan(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        // `recovery_plan` has checked the argument.
        self.write_voters(Some(&read_unrelated(request).unwrap_or_default()), cursor, reply.page())
    }

    /// Begins the answer to `GET /v1/recover` if there is a `plan`, and to `GET /v1/voters` if not.
    fn begin_voters(
        &mut self,
        plan: Option<&Unrelated>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let in_json = content != ContentType::Text;
        let page = reply.begin(StatusCode::Ok, content);
        if in_json {
            self.write_frame(plan, in_json, if plan.is_some() { PLAN_HEAD } else { HEAD }, page);
        } else {
            write_titles(Row::begin(page), &TITLES);
        }
        self.write_voters(plan, Cursor { kind: in_json.into(), mask: 0, at: 0 }, page)
    }

    /// Writes the voters from the cursor on, and then the end of the answer. Stops when the page is full.
    fn write_voters(
        &self,
        plan: Option<&Unrelated>,
        mut cursor: Cursor,
        page: &mut TextBuffer<'_>,
    ) -> Next {
        let in_json = cursor.kind == JSON;
        for voter in self.node.voters(self.now).iter().skip(cursor.at as usize) {
            let mark = page.mark();
            if in_json {
                page.push(if cursor.at > 0 { b",\n" } else { b"\n" });
            }
            self.write_voter(voter, in_json, page);
            if !page.keep(mark) {
                return Next::More(cursor);
            }
            cursor.at += 1;
        }
        let mark = page.mark();
        self.write_frame(plan, in_json, if plan.is_some() { PLAN_TAIL } else { TAIL }, page);
        if page.keep(mark) { Next::Done } else { Next::More(cursor) }
    }

    /// Writes what comes before or after the rows.
    fn write_frame(
        &self,
        plan: Option<&Unrelated>,
        in_json: bool,
        templates: &str,
        page: &mut TextBuffer<'_>,
    ) {
        let record = self.node.council().record();
        let announcement = self.node.announcement();
        let (cluster, term) = if announcement.is_some() && announcement.id.term > record.term {
            (announcement.cluster, announcement.id.term)
        } else {
            (record.cluster, record.term)
        };
        let is_tolerant = self.node.is_fault_tolerant(self.now);
        let trouble = plan.and_then(|unrelated| self.refusal_of_recovery(unrelated));
        let numbers = &[
            term.generation().into(),
            term.number(),
            is_tolerant.into(),
            trouble.is_none().into(),
        ];
        let texts = &[if trouble.is_some() { "No recovery here: " } else { "" }];
        let write = |page: &mut TextBuffer<'_>, what, in_json| match (what, &trouble) {
            (b'c', _) => members::write_id(page, in_json, cluster),
            (b's', _) => show(page, in_json, &self.summary()),
            // A node without a vote shows its version, too, because a former voter may have the newest one.
            (b'v', _) => write_version(page, in_json, record.state.id),
            (_, Some(trouble)) => show(page, in_json, trouble),
            _ if in_json => none(page, in_json),
            // While a majority of the voters answers, a node may recover the council only in one case: it is the only
            // voter, and its disk is from a backup.
            _ if has_majority(&self.node.voter_counts(self.now)) => {
                page.push(CAN_RESTORE.as_bytes());
            }
            _ => {
                page.push(CAN_RECOVER.as_bytes());
                let Constants { lease_ms, promise_ms, drift_ppm, .. } =
                    self.node.constants_for_recovery(self.voting.constants);
                let _ = write!(
                    page,
                    "\nIt would take lease_ms={lease_ms}, promise_ms={promise_ms} and drift_ppm={drift_ppm}. It may have\n\
                     missed a change, so check all settings afterwards: midge config get"
                );
            }
        };
        fill_form(page, in_json, templates, &Values { numbers, texts, write: &write });
    }

    fn write_voter(&self, voter: &VoterStatus, in_json: bool, page: &mut TextBuffer<'_>) {
        let is_own = voter.address == self.node.council().me().address;
        let name = self.node.member(voter.address).map_or("", |member| member.name);
        // A follower contacts the other voters only when it starts an election. If it has heard a leader since
        // then, their answers are outdated.
        let led_at = self.node.council().last_leader().map(|(.., at)| at);
        let answered = voter.answered.filter(|at| Some(*at) > led_at);
        let accepted = match answered {
            _ if is_own => self.node.council().record().state.id,
            Some(_) => voter.accepted,
            None => Version::ZERO,
        };
        let ago_ms = answered.map(|at| self.now.since(at).as_millis());
        let write = |page: &mut TextBuffer<'_>, what, in_json| match (what, voter.state, ago_ms) {
            (b'a', ..) => show(page, in_json, &voter.address),
            (b'i', ..) => members::write_id(page, in_json, voter.id),
            (b's', Some(state), _) => show(page, in_json, &state),
            (b'w', _, Some(ms)) => page.number(ms),
            (b'v', ..) => write_version(page, in_json, accepted),
            _ => none(page, in_json),
        };
        if in_json {
            let numbers = &[voter.leads.into(), is_own.into(), voter.is_live.into()];
            return fill(page, true, ROW, &Values { numbers, texts: &[name], write: &write });
        }
        let mut row = Row::begin(page);
        printable(row.at(0), if name.is_empty() { "-" } else { name });
        write(row.at(ADDRESS), b'a', false);
        write(row.at(STATE), b's', false);
        row.at(ROLE).push(match voter.state {
            _ if voter.leads => b"leader",
            // The live node at this address does not have the voter's id. So it is another node, or the voter has
            // restarted with a new id. Neither has a vote.
            _ if self.node.has_lost_vote(voter) => b"no vote",
            _ => b"voter",
        });
        match ago_ms {
            _ if is_own => row.at(ANSWERED).push(b"self"),
            None => row.at(ANSWERED).push(b"-"),
            Some(ms) => row.at(ANSWERED).display(&format_args!("{ms} ms ago")),
        }
        write(row.at(ACCEPTED), b'v', false);
        row.end();
    }
}

/// Writes a version as `TERM.SEQ`, with the term as a fencing token.
fn write_version(page: &mut TextBuffer<'_>, in_json: bool, id: Version) {
    if id == Version::ZERO {
        return none(page, in_json);
    }
    let quote = if in_json { "\"" } else { "" };
    page.push(quote.as_bytes());
    page.number(id.term.token());
    page.push(b".");
    page.number(id.seq);
    page.push(quote.as_bytes());
}
