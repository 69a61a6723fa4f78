//! `GET /v1/locks`: who holds which lock, and who waits. The leader has this list and sends it in pages.

use midge::limits::LOCK_SHOWN;
use midge::lock::{LockOverview, LockUser, Overview};
use midge::wire::Token;
use midge::{Duration, Validity};

use super::arguments::content_type;
use super::table::{Row, printable, write_titles};
use super::{Api, UNIX};
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Values, fill, none, show,
};
use crate::services::refusal::{Refusal, check_leader};

// Values of `Cursor::kind`.
/// Nothing of the answer is written yet.
const START: u8 = 0;
/// The beginning is written, but no lock.
const EMPTY: u8 = 1;
/// At least one lock is written. In JSON, a comma comes before the next one.
const COMMA: u8 = 2;

/// This node has room for only one page of the leader's list. While one client gets such a page, other clients wait,
/// and the node checks at this interval whether the room is free.
const INTERVAL: Duration = Duration::from_millis(10);

/// Where the columns of the table begin.
const SLOTS: usize = 24;
const NODE: usize = 31;
const SINCE: usize = 53;
const TOKEN: usize = 68;

const TITLES: [(usize, &str); 5] =
    [(0, "NAME"), (SLOTS, "SLOTS"), (NODE, "NODE"), (SINCE, "SINCE"), (TOKEN, "TOKEN")];

/// A cursor that continues at the place `first` in the leader's list. `request` is the token that `ask_overview`
/// has returned, or zero before that call.
fn cursor(kind: u8, request: Token, first: u16) -> Cursor {
    Cursor { kind, mask: 0, at: u64::from(u32::from_le_bytes(request.0)) << 16 | u64::from(first) }
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn list_locks(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        // Over TCP, only the leader lists locks, for its status page. Any other node would have to send requests to the
        // leader, and clients over TCP must not cause that.
        let leads = matches!(self.leadership().valid, Validity::Yes(_));
        if request.listener != UNIX && !leads {
            let why = "over TCP, only the leader lists locks; ask it, or use the Unix socket";
            reply.error(StatusCode::Forbidden, content, &why);
            return Next::Done;
        }
        if let Err(why) = check_leader(self.node, &self.clocks()) {
            return self.refuse(reply, content, &why);
        }
        self.resume_list_locks(request, Cursor::default(), reply)
    }

    pub(super) fn resume_list_locks(
        &mut self,
        request: &Request<'_>,
        Cursor { kind, at, .. }: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        let (token, first) = (Token(((at >> 16) as u32).to_le_bytes()), at as u16);
        let next = match self.locks.core.overview(self.now, token) {
            Overview::Pending(until) => return Next::Wait(cursor(kind, token, first), until),
            // This node has not asked for the page yet, or no longer has it.
            Overview::Dropped => None,
            Overview::Unanswered if kind == START => {
                return self.refuse(reply, content, &Refusal::SILENT_LEADER);
            }
            Overview::Unanswered => {
                Self::end_list(kind, false, content, reply.page());
                return Next::Done;
            }
            Overview::Page(locks, next) => {
                let locks = locks.filter(|lock| lock.place >= first);
                Some(self.write_locks(locks, next, cursor(kind, token, first), content, reply))
            }
        };
        match next {
            // The same token means that the rest of the leader's page did not fit into this part of the answer. So this
            // node keeps the page.
            Some(Next::More(rest)) if rest.at >> 16 == at >> 16 => return Next::More(rest),
            Some(next) => {
                self.locks.core.finish_overview(token);
                return next;
            }
            None => {}
        }
        match self.locks.core.ask_overview(self.now, first) {
            Some(token) => {
                // The answer goes on when the page comes, or after 3 s.
                Next::Wait(cursor(kind, token, first), self.now + Duration::from_secs(3))
            }
            None => Next::Wait(cursor(kind, Token::default(), first), self.now + INTERVAL),
        }
    }

    /// Writes the locks of one page of the leader's list. The leader's next page begins at the place `next`; 0 = there
    /// is none.
    fn write_locks<'l>(
        &self,
        locks: impl Iterator<Item = LockOverview<'l>>,
        next: u16,
        from: Cursor,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut kind = from.kind.max(EMPTY);
        let rest = |kind, place: u16| {
            Next::More(Cursor { kind, at: from.at >> 16 << 16 | u64::from(place), ..from })
        };
        let page = if from.kind == START { self.begin_list(content, reply) } else { reply.page() };
        for lock in locks {
            let (mark, is_first) = (page.mark(), page.is_empty());
            self.write_overview(&lock, kind == COMMA, true, content, page);
            if !page.keep(mark) {
                if !is_first {
                    return rest(kind, lock.place);
                }
                // The lock does not even fit into an empty page, because JSON escapes many characters in the names of
                // its nodes. Without these names, it fits.
                self.write_overview(&lock, kind == COMMA, false, content, page);
            }
            kind = COMMA;
        }
        if next == 0 {
            let mark = page.mark();
            Self::end_list(kind, true, content, page);
            // If the closing text does not fit, the next part of the answer has only this text: no lock has the place
            // `u16::MAX`, so no lock is written again.
            return if page.keep(mark) { Next::Done } else { rest(kind, u16::MAX) };
        }
        let next = cursor(kind, Token::default(), next);
        if page.is_empty() { Next::Wait(next, self.now) } else { Next::More(next) }
    }

    fn begin_list<'p, 'a>(
        &self,
        content: ContentType,
        reply: &'p mut Reply<'a>,
    ) -> &'p mut TextBuffer<'a> {
        let leader = self.leadership().leader;
        let page = reply.begin(StatusCode::Ok, content);
        if content == ContentType::Text {
            write_titles(Row::begin(page), &TITLES);
            return page;
        }
        let write = |page: &mut TextBuffer<'_>, _, in_json| match leader {
            Some(leader) => show(page, in_json, &leader),
            None => none(page, in_json),
        };
        fill(page, true, "{\"leader\":!a,\"locks\":[", &Values { write: &write, ..Values::NONE });
        page
    }

    fn end_list(kind: u8, is_whole: bool, content: ContentType, page: &mut TextBuffer<'_>) {
        let text: &[u8] = match (content, is_whole) {
            (ContentType::Text, true) if kind == EMPTY => b"(nobody holds a lock)\n",
            (ContentType::Text, true) => b"",
            (ContentType::Text, false) => b"(incomplete: the leader does not answer any more)\n",
            (_, true) => b"],\"complete\":true}\n",
            (_, false) => b"],\"complete\":false}\n",
        };
        page.push(text);
    }

    /// Writes a lock. Without `has_names`, the names of its nodes are empty in JSON.
    fn write_overview(
        &self,
        lock: &LockOverview<'_>,
        comma: bool,
        has_names: bool,
        content: ContentType,
        page: &mut TextBuffer<'_>,
    ) {
        if content == ContentType::Text {
            return self.write_overview_text(lock, page);
        }
        page.push(if comma { b",\n" } else { b"\n" });
        let LockOverview { name, slots, held, queued, .. } = *lock;
        let values = Values {
            numbers: &[slots.into(), held.into(), queued.into()],
            texts: &[name],
            write: &|page, what, _| {
                // `!h` in the template lists the holders, which have tokens. `!w` lists the nodes that wait.
                let is_listed = |user: &&LockUser| (user.token != 0) == (what == b'h');
                for (at, user) in lock.users.iter().filter(is_listed).enumerate() {
                    page.push(if at > 0 { b"," } else { b"" });
                    self.write_user(user, has_names, page);
                }
            },
        };
        let template = "{\"name\":$a,\"slots\":#a,\"held\":#b,\"queued\":#c,\"holders\":[!h],\
                        \"waiting\":[!w]}";
        fill(page, true, template, &values);
    }

    fn write_user(&self, user: &LockUser, has_name: bool, page: &mut TextBuffer<'_>) {
        let member = self.node.member(user.address).filter(|_| has_name);
        let name = member.map_or("", |member| member.name);
        let values = Values {
            numbers: &[user.token, user.ms],
            texts: &[name],
            write: &|page, _, in_json| show(page, in_json, &user.address),
        };
        let template = if user.token != 0 {
            "{\"address\":!a,\"name\":$a,\"token\":#a,\"held_ms\":#b}"
        } else {
            "{\"address\":!a,\"name\":$a,\"waited_ms\":#b}"
        };
        fill(page, true, template, &values);
    }

    fn write_overview_text(&self, lock: &LockOverview<'_>, page: &mut TextBuffer<'_>) {
        for (at, user) in lock.users.iter().enumerate() {
            let mut row = Row::begin(page);
            if at == 0 {
                printable(row.at(0), lock.name);
                row.at(SLOTS).number(lock.slots.into());
            }
            match self.node.member(user.address) {
                Some(member) if !member.name.is_empty() => printable(row.at(NODE), member.name),
                _ => row.at(NODE).display(&user.address),
            }
            let (seconds, tenths) = (user.ms / 1_000, user.ms / 100 % 10);
            row.at(SINCE).display(&format_args!("{seconds}.{tenths} s"));
            match user.token {
                0 => row.at(TOKEN).push(b"waits"),
                token => row.at(TOKEN).number(token),
            }
            row.end();
        }
        for (count, what) in [(lock.held, "hold it"), (lock.queued, "wait")] {
            if let Some(more @ 1..) = usize::from(count).checked_sub(LOCK_SHOWN) {
                Row::begin(page).at(NODE).display(&format_args!("{more} more {what}\n"));
            }
        }
    }
}
