//! `GET /v1/members`: the member table, in pages.

use midge::config::are_tags;
use midge::limits::TAGS_BYTES;
use midge::node::VoterStatus;
use midge::{Member, State};

use super::Api;
use super::arguments::{read_switch, refuse_query};
use super::table::{Row, printable, write_titles};
use crate::http::json::Object;
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer};
use crate::http::{Values, fill, none, show};
use crate::sys::text::{cut, parts, same_word};

/// The forms of the answer, in [`Cursor::kind`].
const JSON: u8 = 0;
const TABLE: u8 = 1;
const QUIET: u8 = 2;

const ALL_STATES: u8 = 0b1111;
const LIVE_STATES: u8 = 1 << State::Alive as u8 | 1 << State::Suspect as u8;
/// If [`Cursor::mask`] of a JSON answer has this bit, a comma comes before the next row. For a table, the mask has
/// another meaning: the extra width of the first column.
const COMMA: u8 = 1;

/// Where the columns of the table begin. The titles fit into 80 characters if no name is longer than 18.
const ADDRESS: usize = 20;
const STATE: usize = 42;
const INCARNATION: usize = 50;
const RTT: usize = 67;
const TAGS: usize = 76;

const TITLES: [(usize, &str); 6] = [
    (0, "NAME"),
    (ADDRESS, "ADDRESS"),
    (STATE, "STATE"),
    (INCARNATION, "INCARNATION"),
    (RTT, "RTT"),
    (TAGS, "TAGS"),
];

const WRONG_TAGS: &str = "tag is one or more of KEY=VALUE, separated by commas";

/// The members that the client wants.
pub(super) struct Filter<'a> {
    /// The client wants only the addresses.
    quiet: bool,
    /// A member needs one of these states. Each state has one bit.
    states: u8,
    /// A member needs all of these tags; empty for no condition.
    tags: &'a str,
}

/// Space for the arguments `state` and `tag`.
type Space = ([u8; 64], [u8; TAGS_BYTES]);
pub(super) const SPACE: Space = ([0; 64], [0; TAGS_BYTES]);

impl<'a> Filter<'a> {
    fn read(request: &Request<'_>, space: &'a mut Space) -> Result<Self, &'static str> {
        let quiet = read_switch(request, "quiet").ok_or("quiet is 0 or 1")?;
        let default = if quiet { LIVE_STATES } else { ALL_STATES };
        let states = read_states(request, &mut space.0)?.unwrap_or(default);
        Ok(Self { quiet, states, ..Self::of_live(request, space)? })
    }

    /// The live members with all tags in the argument `tag`.
    pub(super) fn of_live(
        request: &Request<'_>,
        space: &'a mut Space,
    ) -> Result<Self, &'static str> {
        let tags = request.argument("tag", &mut space.1).map_err(|_| WRONG_TAGS)?;
        Self::with_tags(tags.unwrap_or_default())
    }

    /// The live members with these tags.
    pub(super) fn with_tags(tags: &'a str) -> Result<Self, &'static str> {
        if !are_tags(tags) {
            return Err(WRONG_TAGS);
        }
        Ok(Self { quiet: false, states: LIVE_STATES, tags })
    }

    pub(super) fn accepts(&self, member: &Member<'_>) -> bool {
        let has = |tag: &str| tag.is_empty() || parts(member.tags, b',').any(|own| own == tag);
        self.states & 1 << member.state as u8 != 0 && parts(self.tags, b',').all(has)
    }
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn members(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = SPACE;
        let filter = match Filter::read(request, &mut space) {
            Ok(filter) => filter,
            Err(why) => {
                refuse_query(request, reply, content, why);
                return Next::Done;
            }
        };
        let (kind, content) = match (filter.quiet, content) {
            (true, _) => (QUIET, ContentType::Text),
            (false, ContentType::Text) => (TABLE, ContentType::Text),
            (false, _) => (JSON, ContentType::Json),
        };
        let page = reply.begin(StatusCode::Ok, content);
        let mut mask = 0;
        match kind {
            JSON => page.push(b"{\"members\":["),
            TABLE => {
                mask = self.column_shift(&filter);
                write_titles(Row::shifted(page, mask.into()), &TITLES);
            }
            _ => {}
        }
        self.write_members(&filter, Cursor { kind, mask, at: 0 }, page)
    }

    /// How much wider the first column must be for the longest name.
    fn column_shift(&self, filter: &Filter<'_>) -> u8 {
        let listed = self.node.members(0).filter(|(_, member)| filter.accepts(member));
        // The length in bytes is enough, because a name has no more characters than bytes. A name has at most 63 bytes,
        // so the result fits into a `u8`.
        let longest =
            listed.fold(ADDRESS - 2, |longest, (_, member)| longest.max(member.name.len()));
        (longest - (ADDRESS - 2)) as u8
    }

    pub(super) fn resume_members(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = SPACE;
        // The same filter was valid for the first page.
        let Ok(filter) = Filter::read(request, &mut space) else { return Next::Done };
        self.write_members(&filter, cursor, reply.page())
    }

    /// Writes rows from the cursor on until the page is full.
    fn write_members(
        &self,
        filter: &Filter<'_>,
        mut cursor: Cursor,
        page: &mut TextBuffer<'_>,
    ) -> Next {
        let voters = self.node.voters(self.now);
        for (slot, member) in self.node.members(cursor.at as usize) {
            if filter.accepts(&member) {
                let mark = page.mark();
                match cursor.kind {
                    JSON => {
                        let is_same =
                            |it: &&VoterStatus| it.address == member.address && it.id == member.id;
                        let leads = voters.iter().find(is_same).map(|it| self.leads(it));
                        json_row(page, &member, leads, cursor.mask & COMMA != 0);
                    }
                    TABLE => table_row(page, &member, cursor.mask.into()),
                    _ => page.display(&format_args!("{}\n", member.address)),
                }
                if !page.keep(mark) {
                    return Next::More(cursor);
                }
                if cursor.kind == JSON {
                    cursor.mask = COMMA;
                }
            }
            cursor.at = slot as u64 + 1;
        }
        let mark = page.mark();
        if cursor.kind == JSON {
            page.push(b"]}\n");
        }
        if page.keep(mark) { Next::Done } else { Next::More(cursor) }
    }
}

fn read_states(request: &Request<'_>, space: &mut [u8]) -> Result<Option<u8>, &'static str> {
    const WRONG: &str = "state is one or more of alive, suspect, failed, left, separated by commas";
    let given = request.argument("state", space).map_err(|_| WRONG)?;
    let Some(given) = given else { return Ok(None) };
    let all = [State::Alive, State::Suspect, State::Failed, State::Left];
    let mut mask = 0;
    for name in parts(given, b',') {
        let state = all
            .iter()
            .find(|state| same_word(state.name().as_bytes(), name.as_bytes()))
            .ok_or(WRONG)?;
        mask |= 1 << *state as u8;
    }
    Ok(Some(mask))
}

/// `leads` is `None` for a member without a vote.
pub(super) fn json_row(
    page: &mut TextBuffer<'_>,
    member: &Member<'_>,
    leads: Option<bool>,
    comma: bool,
) {
    page.push(if comma { b",\n" } else { b"\n" });
    member_json(page, member, "");
    let values = Values {
        numbers: &[
            leads.is_some().into(),
            (leads == Some(true)).into(),
            member.rtt_us.into(),
            member.own.into(),
        ],
        ..Values::NONE
    };
    fill(page, true, ",\"voter\":?a,\"leader\":?b,\"rtt_us\":~c,\"self\":?d}", &values);
}

/// Writes the fields that a member has in every answer. `end` is `}`, or empty if the caller adds further fields.
pub(super) fn member_json(page: &mut TextBuffer<'_>, member: &Member<'_>, end: &str) {
    const FIELDS: &str = "{\"name\":$a,\"addr\":!a,\"id\":!i,\"state\":$b,\"epoch\":#a,\
                          \"refutation\":#b,\"tags\":!t";
    let values = Values {
        numbers: &[member.incarnation.epoch, member.incarnation.refutation.into()],
        texts: &[member.name, member.state.name()],
        write: &|page, what, in_json| match what {
            b'a' => show(page, in_json, &member.address),
            b'i' => write_id(page, in_json, member.id),
            _ => write_tags(page, in_json, member.tags),
        },
    };
    fill(page, true, FIELDS, &values);
    fill(page, true, end, &values);
}

pub(super) fn write_tags(page: &mut TextBuffer<'_>, in_json: bool, tags: &str) {
    if !in_json {
        return printable(page, tags);
    }
    let mut object = Object::open(page);
    for tag in parts(tags, b',') {
        if let Some((key, value)) = cut(tag, b'=') {
            object.text(key, value);
        }
    }
    object.close();
}

pub(super) fn write_id(page: &mut TextBuffer<'_>, in_json: bool, id: u64) {
    if id == 0 {
        return none(page, in_json);
    }
    write_hex(page, in_json, id, 16);
}

pub(super) fn write_hex(page: &mut TextBuffer<'_>, in_json: bool, number: u64, digits: u32) {
    let quote = if in_json { "\"" } else { "" };
    page.push(quote.as_bytes());
    page.hex(number, digits);
    page.push(quote.as_bytes());
}

pub(super) fn table_row(page: &mut TextBuffer<'_>, member: &Member<'_>, shift: usize) {
    let mut row = Row::shifted(page, shift);
    printable(row.at(0), if member.name.is_empty() { "-" } else { member.name });
    row.at(ADDRESS).display(&member.address);
    row.at(STATE).display(&member.state);
    row.at(INCARNATION).display(&member.incarnation);
    let (ms, us) = (member.rtt_us / 1_000, member.rtt_us % 1_000);
    let rtt = row.at(RTT);
    match (member.own, member.rtt_us) {
        (true, _) => rtt.push(b"self"),
        (false, 0) => rtt.push(b"-"),
        _ => rtt.display(&format_args!("{ms}.{:02} ms", us / 10)),
    }
    if !member.tags.is_empty() {
        printable(row.at(TAGS), member.tags);
    }
    row.end();
}
