//! `/v1/keys`: lists the keys of the members, and changes the keys of the cluster.

use core::fmt;

use midge::message::Failure;
use midge::seal::{Fingerprint, Sealing};
use midge::{Address, Instant, Member, State};

use super::Api;
use super::arguments::{NODE_BYTES, Refusal, content_type, refuse_with};
use super::messages::{TOO_MANY, number_in, write_end};
use super::table::{Row, printable, write_titles};
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer};
use crate::http::{Values, fill, json, none};
use crate::services::keys::orders::{
    Change, EXCLUDED, End, Excluded, Objection, Objections, Report, Wish,
};
use crate::services::messages::{Outcome, Progress};
use crate::sys::text::{self, parse_id, parts};

/// A value of [`Cursor::kind`]: the answer continues when live members have answered.
const WAITS: u8 = 0;
/// A value of [`Cursor::kind`]: the answer continues with the failed members, which it lists as away.
const AWAY: u8 = 1;

/// Where the columns of the table begin.
const ADDRESS: usize = 20;
const SEALING: usize = 42;
const IN_USE: usize = 51;
const OTHERS: usize = 69;

const TITLES: [(usize, &str); 5] = [
    (0, "NAME"),
    (ADDRESS, "ADDRESS"),
    (SEALING, "SEALING"),
    (IN_USE, "SEALS WITH"),
    (OTHERS, "OTHER KEYS"),
];

const WRONG: Refusal = (
    StatusCode::BadRequest,
    "give one of use=KEY and remove=KEY; KEY has 16 hexadecimal digits, as midge key list shows them",
);

/// The upper 32 bits of [`Cursor::at`] are the `number` of the request to the members, or of the change of keys. With
/// [`AWAY`], the lower 32 bits are the slot of the next member, and [`Cursor::mask`] is 0 until the first failed member
/// is written.
const fn cursor_of(kind: u8, number: u32) -> Cursor {
    Cursor { kind, mask: 0, at: (number as u64) << 32 }
}

/// What the list says about a member.
#[derive(Clone, Copy)]
enum Answer<'a> {
    Keys(&'a Report),
    /// The member has not reported its keys, but has sealed a datagram.
    Sealed(Failure),
    /// The member has neither reported its keys nor sealed a datagram.
    Silent(Failure),
    Away,
}

fn list_content(content: ContentType) -> ContentType {
    if content == ContentType::Text { content } else { ContentType::JsonLines }
}

impl<const N: usize> Api<'_, N> {
    /// Asks all live members for their keys.
    pub(super) fn list_keys(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        if let Err(refusal) = self.check_keys(reply) {
            return refuse_with(reply, content, refusal);
        }
        if request.head_only {
            // The answer has no body, so the agent need not ask the members. With `Wait`, the server sends the
            // same head as for `GET`.
            reply.begin(StatusCode::Ok, list_content(content));
            return Next::Wait(Cursor::default(), self.now);
        }
        let number = match self.keys.list(self.node, self.now, self.messages) {
            Ok(number) => number,
            Err(why) => return self.refuse(reply, content, &why),
        };
        let page = reply.begin(StatusCode::Ok, list_content(content));
        if content == ContentType::Text {
            write_titles(Row::begin(page), &TITLES);
        }
        // The failed members come first. If they came last, the list would miss a member that comes back while the
        // others answer.
        match self.resume_list_keys(request, cursor_of(AWAY, number), reply) {
            // Later pages may have to wait for members. `Wait` takes the place for that while it is free.
            Next::More(rest) => Next::Wait(rest, self.now),
            next => next,
        }
    }

    /// Whether this agent can ask members about keys.
    fn check_keys(&self, reply: &Reply<'_>) -> Result<(), Refusal> {
        self.keys.check(self.node)?;
        if reply.may_wait() { Ok(()) } else { Err(TOO_MANY) }
    }

    /// Writes a line for each member that is away, then one for each answer, until the page is full.
    pub(super) fn resume_list_keys(
        &mut self,
        request: &Request<'_>,
        mut cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let (in_json, page) = (content_type(request) != ContentType::Text, reply.page());
        let number = number_in(cursor);
        if cursor.kind == AWAY {
            let next = self.write_away(page, cursor, &mut |page, member, _| {
                write_row(page, in_json, (member.name, member.address), Answer::Away);
            });
            if next != Next::Done {
                return next;
            }
            cursor = cursor_of(WAITS, number);
        }
        loop {
            let Outcome { from, result } = match self.messages.progress(number) {
                Progress::Next(outcome) => outcome,
                Progress::Waits => return Next::Wait(cursor, Instant::FAR_FUTURE),
                end => {
                    if !write_end(page, in_json, end) {
                        return Next::More(cursor);
                    }
                    self.messages.end_call(self.now, number);
                    return Next::Done;
                }
            };
            let report =
                result.and_then(|(answer, _)| Report::decode(answer).ok_or(Failure::ProgramFailed));
            let member = self.node.member(from);
            let has_failed = member.as_ref().is_some_and(|member| member.state == State::Failed);
            let answer = match &report {
                Ok(report) => Answer::Keys(report),
                Err(_) if has_failed => Answer::Away,
                Err(why) if self.node.has_sealed(from) => Answer::Sealed(*why),
                Err(why) => Answer::Silent(*why),
            };
            let mark = page.mark();
            write_row(page, in_json, (member.map_or("", |member| member.name), from), answer);
            if !page.keep(mark) {
                return Next::More(cursor);
            }
            self.messages.finish_outcome(number);
        }
    }

    /// Calls `write` for each failed member from the cursor on. The last argument of `write` is `true` for the first
    /// member of the whole list.
    fn write_away(
        &self,
        page: &mut TextBuffer<'_>,
        mut cursor: Cursor,
        write: &mut dyn FnMut(&mut TextBuffer<'_>, &Member<'_>, bool),
    ) -> Next {
        let number = number_in(cursor);
        for (slot, member) in self.node.members(cursor.at as u32 as usize) {
            if member.state == State::Failed {
                let mark = page.mark();
                write(page, &member, cursor.mask == 0);
                if !page.keep(mark) {
                    return Next::More(cursor);
                }
                cursor.mask = 1;
            }
            cursor.at = u64::from(number) << 32 | (slot as u64 + 1);
        }
        Next::Done
    }

    /// Ends the request to the members, because the client has gone.
    pub(super) fn abandon_list_keys(&mut self, cursor: Cursor) {
        self.messages.end_call(self.now, number_in(cursor));
    }

    /// Makes all members seal with a key, or stop accepting one.
    pub(super) fn change_keys(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let begun = self.check_keys(reply).and_then(|()| {
            let wish = read_wish(request).ok_or(WRONG)?;
            let excluded = self.read_excluded(request)?;
            Ok(self.keys.begin(self.now, wish, excluded)?)
        });
        match begun {
            Ok(number) => Next::Wait(cursor_of(WAITS, number), Instant::FAR_FUTURE),
            Err(refusal) => refuse_with(reply, content, refusal),
        }
    }

    /// Reads the argument `without`: the members that the change of keys leaves out.
    fn read_excluded(&self, request: &Request<'_>) -> Result<Excluded, Refusal> {
        let mut space = [0; EXCLUDED * NODE_BYTES];
        let malformed = (
            StatusCode::BadRequest,
            "without=MEMBER,... takes up to 16 addresses or names, and locks=no for all members with this tag",
        );
        let given = request.argument("without", &mut space).map_err(|_| malformed)?;
        let mut excluded = Excluded::default();
        for member in given.into_iter().flat_map(|given| parts(given, b',')) {
            if member.is_empty() {
                return Err(malformed);
            }
            if member == "locks=no" {
                excluded.without_locks = true;
                continue;
            }
            // If several members have this name, `find_member` refuses it.
            excluded.members.push(self.find_member(member, &|_| false)?).map_err(|_| malformed)?;
        }
        Ok(excluded)
    }

    pub(super) fn resume_change_keys(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        let in_json = content != ContentType::Text;
        if cursor.kind == AWAY {
            return self.end_change(in_json, cursor, reply.page());
        }
        let number = number_in(cursor);
        let Some(change) = self.keys.change(number) else {
            let why = "the result is lost; see midge key list";
            return refuse_with(reply, content, (StatusCode::NoAnswer, why));
        };
        let Some((end, _)) = change.end() else { return Next::Wait(cursor, Instant::FAR_FUTURE) };
        let stored = match end.result() {
            Ok(stored) => stored,
            Err(refusal) => {
                let (status, why): Refusal = refusal.into();
                if end == End::Refused {
                    let advice = Advice { api: self, objections: &change.objections };
                    reply.error(status, content, &format_args!("{why}. {advice}"));
                } else {
                    reply.error(status, content, &why);
                }
                self.keys.forget(number);
                return Next::Done;
            }
        };
        let page = reply.begin(StatusCode::Ok, content);
        self.write_done(page, in_json, change, stored);
        self.keys.forget(number);
        self.end_change(in_json, cursor_of(AWAY, 0), page)
    }

    /// Writes how many members have stored the change, and which members have not confirmed it.
    fn write_done(&self, page: &mut TextBuffer<'_>, in_json: bool, change: &Change, stored: u32) {
        let key = change.wish.key();
        let unconfirmed = change.objections.first.iter();
        if !in_json {
            let what = match change.wish {
                Wish::Use(_) => "seals",
                Wish::Remove(_) => "is removed",
            };
            let members = if stored == 1 { "member" } else { "members" };
            page.display(&format_args!("{key} {what} on {stored} {members}\n"));
            for (member, why) in unconfirmed {
                let member = self.title(*member);
                page.display(&format_args!("not confirmed: {member} {}\n", Why(*why)));
            }
            let more = change.objections.count as usize - change.objections.first.len();
            if more > 0 {
                page.display(&format_args!("not confirmed: {more} more\n"));
            }
            return;
        }
        let numbers = &[change.version.number(), stored.into()];
        let write = |page: &mut TextBuffer<'_>, _, _| json::display(page, &key);
        let values = Values { numbers, write: &write, ..Values::NONE };
        fill(page, true, "{\"key\":!a,\"version\":#a,\"stored\":#b,\"unconfirmed\":[", &values);
        for (at, (member, _)) in unconfirmed.enumerate() {
            page.push(if at > 0 { b"," } else { b"" });
            json::display(page, member);
        }
        page.push(b"],\"away\":[");
    }

    /// Writes the members that are away, and the end of the answer.
    fn end_change(&self, in_json: bool, cursor: Cursor, page: &mut TextBuffer<'_>) -> Next {
        // This cursor says that only the end of the answer is missing.
        let end = Cursor { at: u64::MAX, ..cursor };
        if cursor != end {
            let next = self.write_away(page, cursor, &mut |page, member, is_first| {
                if in_json {
                    page.push(if is_first { b"" } else { b"," });
                    json::display(page, &member.address);
                } else {
                    let member = Title(member.name, member.address);
                    page.display(&format_args!(
                        "away: {member} applies the change when it is back; its key file needs the key in use\n"
                    ));
                }
            });
            if next != Next::Done {
                return next;
            }
        }
        let mark = page.mark();
        page.push(if in_json { b"]}\n" } else { b"" });
        if page.keep(mark) { Next::Done } else { Next::More(end) }
    }

    fn title(&self, address: Address) -> Title<'_> {
        Title(self.node.member(address).map_or("", |member| member.name), address)
    }
}

fn read_wish(request: &Request<'_>) -> Option<Wish> {
    let mut space = [[0; 32]; 2];
    let [used, removed] = &mut space;
    let used = request.argument("use", used).ok()?;
    let removed = request.argument("remove", removed).ok()?;
    let key = parse_id(used.xor(removed)?).map(Fingerprint)?;
    Some(if used.is_some() { Wish::Use(key) } else { Wish::Remove(key) })
}

/// The name and the address of a member, as text.
struct Title<'a>(&'a str, Address);

impl fmt::Display for Title<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut result = Ok(());
        text::printable(self.0, &mut |piece| result = result.and_then(|()| f.write_str(piece)));
        result?;
        write!(f, "{}{}", if self.0.is_empty() { "" } else { " " }, self.1)
    }
}

/// Why a member objects to a change, in words that follow its name.
struct Why(Objection);

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Objection::Lacks => "lacks the key",
            Objection::Seals => "seals with this key",
            Objection::NoCommonKey => "would have no key in common with some members",
            Objection::CannotStore => "cannot write to its state directory",
            Objection::Refuses => {
                "refuses this change, because its last change has a much lower or higher number"
            }
            Objection::Silent(failure) => explain_silence(failure),
        })
    }
}

const fn explain_silence(failure: Failure) -> &'static str {
    match failure {
        Failure::NoHandler => "has no key",
        Failure::TooOld => "cannot be asked: it is a midge-mini, or has the tag locks=no",
        Failure::Unreachable => "cannot be reached",
        Failure::Busy => "is busy",
        Failure::ProgramFailed => "does not answer: it runs another release",
        Failure::Lost | Failure::NoLeader => "does not answer",
    }
}

/// What to do about members that object to a change. Their names come last, because `midge` cuts long lines.
pub(super) struct Advice<'a, 'n, const N: usize> {
    pub(super) api: &'a Api<'n, N>,
    pub(super) objections: &'a Objections,
}

impl<const N: usize> fmt::Display for Advice<'_, '_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let objections = self.objections;
        let has = |wanted| objections.first.iter().any(|(_, why)| *why == wanted);
        if has(Objection::Lacks) {
            f.write_str("Add the key to each key file that lacks it, and wait 10 s. ")?;
        }
        if has(Objection::Seals) || has(Objection::NoCommonKey) {
            f.write_str("First run midge key use with another key. ")?;
        }
        f.write_str(
            "--without ADDR,... changes the keys without some members, which may shut them out",
        )?;
        if has(Objection::Silent(Failure::TooOld)) {
            f.write_str(
                "; --without locks=no leaves out every midge-mini: first check their key files",
            )?;
        }
        let mut separator = ". Members that object: ";
        for (member, why) in &objections.first {
            write!(f, "{separator}{} {}", self.api.title(*member), Why(*why))?;
            separator = "; ";
        }
        let more = objections.count as usize - objections.first.len();
        if more > 0 {
            write!(f, "; and {more} more")?;
        }
        Ok(())
    }
}

fn write_row(
    page: &mut TextBuffer<'_>,
    in_json: bool,
    member: (&str, Address),
    answer: Answer<'_>,
) {
    let sealing = match answer {
        Answer::Keys(Report { sealing: Sealing::Require, .. }) => "require",
        Answer::Keys(_) => "accept",
        Answer::Silent(Failure::NoHandler | Failure::TooOld) => "plain",
        Answer::Silent(_) | Answer::Sealed(_) => "unknown",
        Answer::Away => "away",
    };
    let keys = if let Answer::Keys(report) = answer { &report.keys[..] } else { &[] };
    if in_json {
        let write = |page: &mut TextBuffer<'_>, _, _| json::display(page, &member.1);
        let values = Values { texts: &[member.0, sealing], write: &write, ..Values::NONE };
        fill(page, true, "{\"name\":$a,\"addr\":!a,\"sealing\":$b,\"keys\":[", &values);
        for (at, key) in keys.iter().enumerate() {
            page.push(if at > 0 { b"," } else { b"" });
            json::display(page, key);
        }
        page.push(b"],\"version\":");
        match answer {
            Answer::Keys(report) => page.number(report.choice.version.number()),
            _ => none(page, true),
        }
        page.push(b",\"error\":");
        match answer {
            Answer::Silent(failure) | Answer::Sealed(failure) => {
                json::string(page, explain_silence(failure));
            }
            Answer::Away => json::string(page, "has failed"),
            Answer::Keys(_) => none(page, true),
        }
        return page.push(b"}\n");
    }
    let mut row = Row::begin(page);
    printable(row.at(0), if member.0.is_empty() { "-" } else { member.0 });
    row.at(ADDRESS).display(&member.1);
    row.at(SEALING).push(sealing.as_bytes());
    if let Answer::Silent(failure) | Answer::Sealed(failure) = answer {
        row.at(IN_USE).push(explain_silence(failure).as_bytes());
    }
    for (at, key) in keys.iter().enumerate() {
        row.at(if at > 0 { OTHERS } else { IN_USE }).display(key);
    }
    row.end();
}
