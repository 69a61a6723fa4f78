//! `GET /v1/voters` and `GET /v1/recover`: the voters, and whether a forced recovery is possible.

use midge::council::{Role, Version};
use midge::node::VoterStatus;
use midge::{Leadership, Validity};

use super::summary::has_lost_vote;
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
const PLAN_TAIL: &str = "$a!t\n|]}\n";

const CAN_RECOVER: &str = "\
Too few voters are left to elect a leader. If you can, start the missing ones.
If they are lost for good, make sure that they stay off. Then run this on one
node only, which becomes the only voter: midge recover --force";

const MAY_RECOVER: &str = "\
This node does not know the voters. If one is left, ask there. If all are lost
for good, make sure that they stay off. Then run: midge recover --force";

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
        self.begin_voters(false, content, reply)
    }

    pub(super) fn resume_voters(
        &mut self,
        _: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.write_voters(false, cursor, reply.page())
    }

    pub(super) fn recovery_plan(
        &mut self,
        _: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.begin_voters(true, content, reply)
    }

    pub(super) fn resume_recovery_plan(
        &mut self,
        _: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.write_voters(true, cursor, reply.page())
    }

    /// Begins the answer to `GET /v1/recover` or to `GET /v1/voters`.
    fn begin_voters(&mut self, is_plan: bool, content: ContentType, reply: &mut Reply<'_>) -> Next {
        let in_json = content != ContentType::Text;
        let page = reply.begin(StatusCode::Ok, content);
        if in_json {
            self.write_frame(is_plan, in_json, if is_plan { PLAN_HEAD } else { HEAD }, page);
        } else {
            write_titles(Row::begin(page), &TITLES);
        }
        self.write_voters(is_plan, Cursor { kind: in_json.into(), mask: 0, at: 0 }, page)
    }

    /// Writes the voters from the cursor on, and then the end of the answer. Stops when the page is full.
    fn write_voters(&self, is_plan: bool, mut cursor: Cursor, page: &mut TextBuffer<'_>) -> Next {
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
        self.write_frame(is_plan, in_json, if is_plan { PLAN_TAIL } else { TAIL }, page);
        if page.keep(mark) { Next::Done } else { Next::More(cursor) }
    }

    /// Writes what comes before or after the rows.
    fn write_frame(
        &self,
        is_plan: bool,
        in_json: bool,
        templates: &str,
        page: &mut TextBuffer<'_>,
    ) {
        let record = self.node.record();
        let is_tolerant = self.node.is_fault_tolerant(self.now);
        let trouble = is_plan.then(|| self.refusal_of_recovery()).flatten();
        let numbers = &[
            record.council.recoveries.into(),
            record.term.number(),
            is_tolerant.into(),
            trouble.is_none().into(),
        ];
        let knows_voters = !record.state.configuration.old.is_empty();
        let texts = &[if trouble.is_some() { "No recovery here: " } else { "" }];
        let write = |page: &mut TextBuffer<'_>, what, in_json| match (what, &trouble) {
            (b'c', _) => members::write_id(page, in_json, record.council.id),
            (b's', _) => show(page, in_json, &self.summary()),
            (b'v', _) => write_version(page, in_json, record.state.version),
            (_, Some(trouble)) => show(page, in_json, trouble),
            _ if in_json => none(page, in_json),
            _ => page.push(if knows_voters { CAN_RECOVER } else { MAY_RECOVER }.as_bytes()),
        };
        fill_form(page, in_json, templates, &Values { numbers, texts, write: &write });
    }

    /// Whether this voter leads, as far as this node knows.
    pub(super) fn leads(&self, voter: &VoterStatus) -> bool {
        let Leadership { leader, valid, .. } = self.leadership();
        valid != Validity::No && leader == Some(voter.address) && !has_lost_vote(voter)
    }

    fn write_voter(&self, voter: &VoterStatus, in_json: bool, page: &mut TextBuffer<'_>) {
        let kernel = self.node.kernel();
        let is_own = voter.id == kernel.me().id;
        let leads = self.leads(voter);
        let name = self.node.member(voter.address).map_or("", |member| member.name);
        // A follower asks the other voters only while it has no leader, so their answers are outdated afterwards.
        let is_asking = kernel.role() == Role::Leader || kernel.followed(self.now).is_none();
        let answered = voter.answered.filter(|_| is_asking && !is_own);
        let accepted = match answered {
            _ if is_own => self.node.record().state.version,
            Some((_, stored)) => stored,
            None => Version::ZERO,
        };
        let ago_ms = answered.map(|(at, _)| self.now.since(at).as_millis());
        let write = |page: &mut TextBuffer<'_>, what, in_json| match (what, voter.state, ago_ms) {
            (b'a', ..) => show(page, in_json, &voter.address),
            (b'i', ..) => members::write_id(page, in_json, voter.id),
            (b's', Some((state, _)), _) => show(page, in_json, &state),
            (b'w', _, Some(ms)) => page.number(ms),
            (b'v', ..) => write_version(page, in_json, accepted),
            _ => none(page, in_json),
        };
        if in_json {
            let numbers = &[leads.into(), is_own.into(), voter.is_live.into()];
            return fill(page, true, ROW, &Values { numbers, texts: &[name], write: &write });
        }
        let mut row = Row::begin(page);
        printable(row.at(0), if name.is_empty() { "-" } else { name });
        write(row.at(ADDRESS), b'a', false);
        write(row.at(STATE), b's', false);
        let role = if has_lost_vote(voter) { "no vote" } else { "voter" };
        row.at(ROLE).push(if leads { "leader" } else { role }.as_bytes());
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
