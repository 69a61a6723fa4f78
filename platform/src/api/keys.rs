//! `/v1/keys`: lists the keys of the members, and changes the keys of the cluster.

use core::fmt::{self, Display};

use midge::message::{Failure, Fault};
use midge::seal::{Fingerprint, Sealing};
use midge::{Address, Instant, State};

use super::call::{Call, Outcome};
use super::messages::follow_answers;
use super::{Api, members, types};
use crate::http::StatusCode;
use crate::services::keys::orders::{End, Excluded, Objection, Objections, Report, Wish};
use crate::sys::json::{TakeText, Text, Texts};
use crate::sys::text::parse_id;

/// In `Cursor::kind`: the answer goes on with the failed members, from the slot `at`.
const AWAY: u8 = 1;

/// Calls `write` for the failed members until the page is full. Returns whether all are written.
fn write_away<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    write: fn(&Api<'_, N>, &mut Call<'_, '_>, Address),
) -> bool {
    for (slot, member) in api.node.members(call.cursor.at as usize) {
        if call.is_full() {
            call.cursor.at = slot as u64;
            return false;
        }
        if member.state == State::Failed {
            write(api, call, member.address);
        }
    }
    true
}

/// Asks all live members. The failed ones come first: otherwise the list would miss one that comes back meanwhile.
pub(super) fn list<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        api.keys.check(api.node).map_err(|why| api.refuse(call, &why))?;
        call.need_place()?;
        // The server sends only the head for `HEAD`, and never asks for the rest.
        if call.request.head_only {
            call.begin_lines();
            return call.wait(api.now);
        }
        let asked = api.keys.list(api.node, api.now, api.messages);
        call.cursor.number = asked.map_err(|why| api.refuse(call, &why))?;
        call.cursor.kind = AWAY;
        call.begin_lines();
        if call.is_text {
            let titles =
                "NAME                ADDRESS               SEALING  SEALS WITH        OTHER KEYS";
            call.text_line(&titles);
        }
    }
    if call.cursor.kind == AWAY {
        if !write_away(api, call, |api, call, it| write_keys(api, call, it, Err(Failure::Lost))) {
            return call.wait(api.now);
        }
        call.cursor.kind = 0;
    }
    follow_answers(api, call, &|api, call, outcome| {
        write_keys(api, call, outcome.from, outcome.result.map(|(body, _)| body));
        true
    })
}

fn write_keys<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    address: Address,
    answer: Result<&[u8], Failure>,
) {
    let report =
        answer.and_then(|body| Report::decode(body).ok_or(Failure::ProgramFailed(Fault::Unknown)));
    let has_failed = api.node.member(address).is_some_and(|it| it.state == State::Failed);
    let (sealing, error) = match report {
        Ok(Report { sealing: Sealing::Require, .. }) => ("require", ""),
        Ok(_) => ("accept", ""),
        Err(_) if has_failed => ("away", "has failed"),
        Err(why @ (Failure::NoHandler | Failure::TooOld)) if !api.node.has_sealed(address) => {
            ("plain", explain_silence(why))
        }
        Err(why) => ("unknown", explain_silence(why)),
    };
    let (name, report) = (api.name_of(address), report.as_ref().ok());
    let keys = report.map_or(&[][..], |report| &report.keys);
    let row = types::MemberKeys {
        name: Text::Of(&name),
        addr: Text::Of(&address),
        sealing: Text::Of(&sealing),
        keys: Texts(&|take: &mut TakeText<'_>| keys.iter().for_each(|key| take(key))),
        version: report.map(|report| report.choice.version.number()),
        error: Text::unless_empty(&error),
    };
    let text = fmt::from_fn(|f| {
        write!(f, "{:19} {:21} {:8} {error}", Text::unless_empty(&name), row.addr, row.sealing)?;
        keys.iter().try_for_each(|key| write!(f, "{key}  "))
    });
    call.line(&row, &text);
}

/// Makes all members seal with a key, or stop accepting one.
pub(super) fn change<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        api.keys.check(api.node).map_err(|why| api.refuse(call, &why))?;
        call.need_place()?;
        let (wish, excluded) = (read_wish(call)?, read_excluded(api, call)?);
        let begun = api.keys.begin(api.now, wish, excluded);
        call.cursor.number = begun.map_err(|why| api.refuse(call, &why))?;
        return call.wait(Instant::FAR_FUTURE);
    }
    if call.cursor.kind != AWAY {
        let Some(change) = api.keys.change(call.cursor.number) else {
            let why = "the result is lost; see midge key list";
            return Err(call.refuse(StatusCode::NoAnswer, &why));
        };
        let Some((end, _)) = change.end() else { return call.wait(Instant::FAR_FUTURE) };
        let objections = &change.objections;
        let written = match end.result() {
            Ok(stored) => {
                let (key, members) = (change.wish.key(), &objections.first);
                let head = types::KeyChange {
                    key: Text::Of(&key),
                    version: change.version.number(),
                    stored: stored.into(),
                    unconfirmed: Texts(&|take: &mut TakeText<'_>| {
                        members.iter().for_each(|(address, _)| take(address));
                    }),
                    away: Texts::default(),
                };
                let what = if let Wish::Use(_) = change.wish { "seals" } else { "is removed" };
                let members = if stored == 1 { "member" } else { "members" };
                let rest = objectors(api, objections, "\nnot confirmed: ", "\nnot confirmed: ");
                call.begin_list(&head, &format_args!("{key} {what} on {stored} {members}{rest}"));
                Ok(())
            }
            Err(why) if end == End::Refused => {
                // The names come last, because `midge` cuts long lines.
                let names = objectors(api, objections, ". Members that object: ", "; ");
                let why = format_args!("{}. {}{names}", why.text(), advice(objections));
                Err(call.refuse(StatusCode::Conflict, &why))
            }
            Err(why) => Err(api.refuse(call, &why)),
        };
        api.keys.forget(call.cursor.number);
        written?;
        call.cursor.kind = AWAY;
    }
    let is_complete = write_away(api, call, |api, call, address| {
        let member = title(api, address);
        let text = format_args!(
            "away: {member} applies the change when it is back; its key file needs the key in use"
        );
        call.item(&Text::Of(&address), &text);
    });
    if is_complete { call.end_list(format_args!("")) } else { call.more() }
}

fn read_wish(call: &mut Call<'_, '_>) -> Outcome<Wish> {
    let (used, removed) = (call.get("use"), call.get("remove"));
    let Some(key) = used.xor(removed).and_then(parse_id).map(Fingerprint) else {
        let why = "give one of use=KEY and remove=KEY; KEY has 16 hexadecimal digits, as midge key list shows them";
        return Err(call.refuse(StatusCode::BadRequest, &why));
    };
    Ok(if used.is_some() { Wish::Use(key) } else { Wish::Remove(key) })
}

fn read_excluded<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome<Excluded> {
    const WRONG: (StatusCode, &str) = (
        StatusCode::BadRequest,
        "give up to 16 addresses or names, and locks=no for all members with this tag",
    );
    let mut excluded = Excluded::default();
    let Some(list) = call.get("without") else { return Ok(excluded) };
    for member in list.split(',') {
        match member {
            "" => Err(WRONG),
            "locks=no" => {
                excluded.without_locks = true;
                continue;
            }
            _ => members::find(api, member, &|_| false),
        }
        .and_then(|address| excluded.members.push(address).map_err(|_| WRONG))
        .map_err(|(status, why)| call.refuse_text(status, "without", member, &why))?;
    }
    Ok(excluded)
}

/// The name and the address of a member.
fn title<const N: usize>(api: &Api<'_, N>, address: Address) -> impl Display {
    let name = api.name_of(address);
    fmt::from_fn(move |f| {
        write!(f, "{}{}{address}", Text::Of(&name), if name.is_empty() { "" } else { " " })
    })
}

/// The members that object to a change, each with its reason.
fn objectors<const N: usize>(
    api: &Api<'_, N>,
    objections: &Objections,
    first: &'static str,
    between: &'static str,
) -> impl Display {
    fmt::from_fn(move |f| {
        let mut before = first;
        for (member, objection) in &objections.first {
            let why = match objection {
                Objection::Lacks => "lacks the key",
                Objection::Seals => "seals with this key",
                Objection::NoCommonKey => "would have no key in common with some members",
                Objection::CannotStore => "cannot write to its state directory",
                Objection::Silent(failure) => explain_silence(*failure),
            };
            write!(f, "{before}{} {why}", title(api, *member))?;
            before = between;
        }
        match objections.count as usize - objections.first.len() {
            0 => Ok(()),
            more => write!(f, "{between}and {more} more"),
        }
    })
}

fn advice(objections: &Objections) -> impl Display {
    fmt::from_fn(|f| {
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
        Ok(())
    })
}

const fn explain_silence(failure: Failure) -> &'static str {
    match failure {
        Failure::NoHandler => "has no key",
        Failure::TooOld => "cannot be asked: it is a midge-mini, or has the tag locks=no",
        Failure::Unreachable => "cannot be reached",
        Failure::Busy => "is busy",
        Failure::ProgramFailed(_) => "does not answer: it runs another release",
        Failure::Lost | Failure::NoLeader => "does not answer",
    }
}
