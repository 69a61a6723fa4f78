//! The members, and what changes this node among them: `join`, `leave`, `forget` and `tags`.

use midge::limits::TAGS_BYTES;
use midge::node::VoterStatus;
use midge::{Address, ConfigError, ForgetError, Instant, JoinError, Member, State};

use super::call::{Call, Outcome};
use super::{Api, types};
use crate::discovery::address::{DEFAULT_PORT, OTHER_FAMILY, Target};
use crate::discovery::address::{can_send_to, parse_target};
use crate::http::{StatusCode, Topic};
use crate::runtime::voting::KEPT_VOTE;
use crate::services::events::MemberFields;
use crate::services::members::{self, Candidate, TagFilter};
use crate::services::tags::Refusal;
use crate::sys::json::{Tags, Text, Texts};

pub(super) const STATES: [State; 4] = [State::Alive, State::Suspect, State::Failed, State::Left];

const KEPT_CLAIM: &str =
    "the claim still names this cluster, so a new node has to take it over first. See the log";

pub(super) const UNKNOWN: (StatusCode, &str) = (StatusCode::NotFound, members::UNKNOWN.text());

/// In the cursor, `at` is the slot of the next member, and `mask` the width of the names.
pub(super) fn list<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let is_quiet = call.switch("quiet")?;
    let states = match call.get("state") {
        None if is_quiet => 1 << State::Alive as u8 | 1 << State::Suspect as u8,
        None => u8::MAX,
        Some(names) => read_states(names).ok_or_else(|| {
            let why = "give one or more of alive, suspect, failed, left, separated by commas";
            call.invalid("state", &why)
        })?,
    };
    let tags = read_tags(call)?;
    let listed = |from| {
        let members = api.node.members(from);
        members.filter(|(_, it)| states & 1 << it.state as u8 != 0 && tags.passes(it.tags))
    };
    call.is_text |= is_quiet;
    if call.is_new && is_quiet {
        call.begin(StatusCode::Ok);
    } else if call.is_new {
        if call.is_text {
            // With names of up to 18 bytes, the titles fit into 80 columns.
            call.cursor.mask = listed(0).fold(18, |most, (_, it)| it.name.len().max(most)) as u8;
        }
        let (name, width) = (Text::Of(&"NAME"), call.cursor.mask.into());
        let titles = format_args!(
            "{name:width$}  ADDRESS               STATE   INCARNATION      RTT      TAGS"
        );
        call.begin_list(&types::Members { members: Texts::default() }, &titles);
    }
    let voters = api.node.voters(api.now);
    for (slot, member) in listed(call.cursor.at as usize) {
        if call.is_full() {
            call.cursor.at = slot as u64;
            return call.more();
        }
        if is_quiet {
            call.text_line(&member.address);
            continue;
        }
        write_member(call, &member);
        write_role(api, call, &voters, &member);
    }
    call.end_list(format_args!(""))
}

pub(super) fn owner<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (key, tags) = (call.required("key")?, read_tags(call)?);
    let live = api.node.members(0).filter(|(_, it)| it.is_live());
    let live =
        live.map(|(_, Member { address, name, tags, .. })| Candidate { address, name, tags });
    let owner = members::owner(key, tags, live);
    let owner = owner.and_then(|address| api.node.member(address).ok_or(members::UNKNOWN));
    let owner = owner.map_err(|why| api.refuse(call, &why))?;
    call.answer(&MemberFields::of(&owner), &Text::Of(&owner.name))?;
    call.reply.page().take_back("\n".len());
    write_role(api, call, &api.node.voters(api.now), &owner);
    call.reply.page().push(b"\n");
    Ok(())
}

pub(super) fn read_tags<'c>(call: &mut Call<'c, '_>) -> Outcome<TagFilter<'c>> {
    TagFilter::new(call.get("tag").unwrap_or_default())
        .map_err(|why| call.invalid("tag", &why.text()))
}

/// One bit for each state.
fn read_states(names: &str) -> Option<u8> {
    names.split(',').try_fold(0, |bits, name| {
        let state = STATES.iter().find(|state| state.name().eq_ignore_ascii_case(name))?;
        Some(bits | 1 << *state as u8)
    })
}

fn write_member(call: &mut Call<'_, '_>, member: &Member<'_>) {
    let (fields, width) = (MemberFields::of(member), call.cursor.mask.into());
    let rtt = format_args!("{}.{:02} ms", member.rtt_us / 1_000, member.rtt_us % 1_000 / 10);
    let row = format_args!(
        "{:width$}  {:21} {:7} {:16} {:8} {}",
        Text::unless_empty(&member.name),
        fields.addr,
        fields.state,
        Text::Of(&member.incarnation),
        if member.own {
            Text::Of(&"self")
        } else {
            Text::maybe((member.rtt_us > 0).then_some(&rtt))
        },
        Text::Of(&member.tags),
    );
    call.item(&fields, &row);
}

/// Adds fields to the JSON of the member, with which the page ends.
fn write_role<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    voters: &[VoterStatus],
    member: &Member<'_>,
) {
    if !call.is_text {
        let voter = voters.iter().find(|it| it.address == member.address && it.id == member.id);
        call.reply.page().take_back("}".len());
        call.reply.page().json_fields(&types::MemberRole {
            voter: voter.is_some(),
            leader: voter.is_some_and(|voter| api.leads(voter)),
            rtt_us: types::unless_zero(member.rtt_us.into()),
            is_self: member.own,
        });
    }
}

/// [`members::find`], with the status of an error.
pub(super) fn find<const N: usize>(
    api: &Api<'_, N>,
    node: &str,
    is_meant: &dyn Fn(&Member<'_>) -> bool,
) -> Result<Address, (StatusCode, &'static str)> {
    members::find(api.node, node, is_meant).map_err(|why| (why.cause.into(), why.text()))
}

pub(super) fn forget<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let found = find(api, call.required("node")?, &|member| member.state == State::Failed);
    let forgotten = found.and_then(|address| match api.node.forget(api.now, address) {
        Ok(()) => Ok(address),
        Err(ForgetError::Unknown) => Err(UNKNOWN),
        Err(ForgetError::Live) => Err((
            StatusCode::Conflict,
            "it is alive or suspect; only a failed member can be forgotten",
        )),
    });
    let address = forgotten.map_err(|(status, why)| call.refuse_value(status, "node", &why))?;
    let answer = types::Forgotten { forgotten: Text::Of(&address) };
    call.answer(&answer, &format_args!("forgotten: {address}"))
}

pub(super) fn join<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let target = parse_target(call.required("addr")?, DEFAULT_PORT);
    let target = target.map_err(|error| call.invalid("addr", &error))?;
    if let Target::Address(address) = target
        && !can_send_to(api.about.bound, address)
    {
        return Err(call.invalid("addr", &OTHER_FAMILY));
    }
    api.seeds.request(api.now, api.node, target).map_err(|error| {
        let status = match error {
            JoinError::Unusable => StatusCode::BadRequest,
            JoinError::Full | JoinError::Leaving => StatusCode::Conflict,
        };
        call.refuse_value(status, "addr", &error)
    })?;
    let answer = types::Joining { seed: Text::Of(&target), joined: api.node.status().joined };
    call.answer(&answer, &format_args!("joining through {target}"))
}

/// With `wait=1`, the answer begins at once, and ends when the node has left.
pub(super) fn leave<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        let waits = call.switch("wait")?;
        if api.node.may_stop() {
            let why = "this agent has stopped, and is about to exit: its node stays a member";
            return Err(call.refuse(StatusCode::Conflict, &why));
        }
        api.locks.stop_waiting(api.now);
        api.node.leave(api.now);
        call.begin(StatusCode::Accepted);
        call.line(&types::Leaving { leaving: true }, &"leaving");
        // Other clients must not keep the node from leaving, even if they have all places to wait.
        if !waits || !call.reply.may_wait() {
            return Ok(());
        }
        if !call.is_text {
            call.reply.page().take_back("}\n".len());
        }
    }
    if api.voting.is_running || !api.node.has_left() {
        return call.wait(Instant::FAR_FUTURE);
    }
    let (kept_vote, kept_claim) = (api.node.has_kept_vote(), api.node.has_kept_claim());
    if !call.is_text {
        call.reply.page().json_fields(&types::Left { kept_vote, kept_claim });
        call.reply.page().push(b"\n");
    }
    for (is_kept, warning) in [(kept_vote, KEPT_VOTE), (kept_claim, KEPT_CLAIM)] {
        if is_kept && call.is_text {
            call.text_line(&format_args!("warning: {warning}"));
        }
    }
    Ok(())
}

pub(super) fn tags<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let tags = api.node.status().own.tags;
    let answer = types::OwnTags { tags: Tags(tags), trouble: Text::Null };
    call.answer(&answer, &format_args!("tags: {}", Text::Of(&tags)))
}

/// The answer to a request with `hold=1` never ends.
pub(super) fn change_tags<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
) -> Outcome {
    let holds = call.switch("hold")?;
    if call.is_new {
        let (name, changed) = match (call.get("set"), call.get("remove")) {
            (Some(tag), None) if tag.contains(',') => {
                return Err(call.invalid("set", &"a tag has no comma; set each tag separately"));
            }
            (None, Some(key))
                if key.contains('=') || key.contains(',') || key.len() > TAGS_BYTES =>
            {
                return Err(call.invalid("remove", &"give only the key of one tag"));
            }
            (Some(tag), None) if holds => {
                call.need_place()?;
                ("set", api.holds.hold(api.node, api.now, tag))
            }
            (Some(tag), None) => ("set", api.holds.change(api.node, api.now, tag, false)),
            (None, Some(key)) if !holds => {
                ("remove", api.holds.change(api.node, api.now, key, true))
            }
            _ => {
                let why =
                    "one tag at a time: give set=KEY=VALUE, with or without hold=1, or remove=KEY";
                return Err(call.refuse(StatusCode::BadRequest, &why));
            }
        };
        changed.map_err(|why| {
            let is_invalid = why == Refusal::Node(ConfigError::Tags);
            let status = if is_invalid { StatusCode::BadRequest } else { StatusCode::Conflict };
            call.refuse_value(status, name, &why)
        })?;
        tags(api, call)?;
    }
    call.reply.wait_for(Topic::Own);
    if holds { call.wait(Instant::FAR_FUTURE) } else { Ok(()) }
}
