//! `/v1/tags` and `/v1/log`: the tags and the log level of a running agent.

use midge::limits::TAGS_BYTES;
use midge::{ConfigError, Instant};

use super::arguments::{read_switch, refuse, refuse_query, refuse_with};
use super::messages::TOO_MANY;
use super::{Api, members};
use crate::http::{
    ArgumentError, ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Topic, Values,
};
use crate::services::tags::Refusal;
use crate::sys::logger::find_level;
use crate::sys::text::cut;

/// The answer to a request with `hold=1` never ends.
const HOLDS: Next = Next::Wait(Cursor { kind: 0, mask: 0, at: 0 }, Instant::FAR_FUTURE);

/// What a request does with a tag.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Set,
    /// Sets it until the connection closes.
    Hold,
    Remove,
}

impl<const N: usize> Api<'_, N> {
    pub(super) fn show_tags(
        &mut self,
        _: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let tags = self.node.status().own.tags;
        let write =
            |page: &mut TextBuffer<'_>, _, in_json| members::write_tags(page, in_json, tags);
        let templates = "tags: !a\n|{\"tags\":!a,\"trouble\":null}\n";
        let values = Values { write: &write, ..Values::NONE };
        reply.answer(StatusCode::Ok, content, templates, &values);
    }

    /// Sets, holds or removes one tag of this node.
    pub(super) fn change_tags(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = [[0; TAGS_BYTES]; 2];
        let Some((action, tag)) = read_change(request, &mut space, content, reply) else {
            return Next::Done;
        };
        let changed = match action {
            Action::Hold if !reply.may_wait() => return refuse_with(reply, content, TOO_MANY),
            Action::Hold => self.holds.hold(self.node, self.now, tag),
            _ => self.holds.change(self.node, self.now, tag, action == Action::Remove),
        };
        if let Err(refusal) = changed {
            let status = match refusal {
                Refusal::Node(ConfigError::Tags) => StatusCode::BadRequest,
                Refusal::TooManyHolders => StatusCode::Busy,
                _ => StatusCode::Conflict,
            };
            refuse(reply, content, status, ("tag", tag), &refusal);
            return Next::Done;
        }
        self.show_tags(request, content, reply);
        reply.wait_for(Topic::Own);
        if action == Action::Hold { HOLDS } else { Next::Done }
    }

    pub(super) fn resume_hold_tag(
        &mut self,
        _: &Request<'_>,
        _: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        reply.wait_for(Topic::Own);
        HOLDS
    }

    /// The connection of a request with `hold=1` has ended.
    pub(super) fn abandon_hold_tag(&mut self, request: &Request<'_>) {
        if let Ok(Some(tag)) = request.argument("set", &mut [0; TAGS_BYTES]) {
            self.holds.release(self.node, self.now, tag);
        }
    }

    /// Sets the log level of the agent.
    pub(super) fn change_log(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let mut space = [0; 8];
        let given = request.argument("level", &mut space).unwrap_or_default();
        let Some((name, level)) = given.and_then(find_level) else {
            let why = "level is one of error, warn, info, debug, trace";
            return refuse_query(request, reply, content, why);
        };
        log::set_max_level(level);
        let values = Values { texts: &[name], ..Values::NONE };
        let templates = "level: $a\n|{\"level\":$a}\n";
        reply.answer(StatusCode::Ok, content, templates, &values);
    }
}

/// Returns what to do, and the tag or its key. If the arguments are wrong, writes the error and returns `None`.
fn read_change<'s>(
    request: &Request<'_>,
    [set_space, remove_space]: &'s mut [[u8; TAGS_BYTES]; 2],
    content: ContentType,
    reply: &mut Reply<'_>,
) -> Option<(Action, &'s str)> {
    let status = StatusCode::BadRequest;
    let holds = read_switch(request, "hold");
    match (request.argument("set", set_space), request.argument("remove", remove_space)) {
        _ if holds.is_none() => reply.error(status, content, &"hold is 0 or 1"),
        (Ok(Some(tag)), Ok(None)) if cut(tag, b',').is_some() => {
            let why = "a tag has no comma; set each tag separately";
            refuse(reply, content, status, ("tag", tag), &why);
        }
        (Ok(Some(tag)), Ok(None)) => {
            return Some((if holds == Some(true) { Action::Hold } else { Action::Set }, tag));
        }
        (Ok(None), Ok(Some(_))) if holds == Some(true) => {
            reply.error(status, content, &"hold=1 goes with set, not with remove");
        }
        (Ok(None), Ok(Some(key))) if key.contains(['=', ',']) => {
            let why = "a key has no = and no comma: to remove a tag, give its key only";
            refuse(reply, content, status, ("tag", key), &why);
        }
        (Ok(None), Ok(Some(key))) => return Some((Action::Remove, key)),
        (Err(ArgumentError::Long), Ok(None)) | (Ok(None), Err(ArgumentError::Long)) => {
            reply.error(status, content, &ConfigError::Tags);
        }
        (Err(error @ ArgumentError::Encoding), Ok(None)) => {
            reply.error(status, content, &format_args!("set: {error}"));
        }
        (Ok(None), Err(error @ ArgumentError::Encoding)) => {
            reply.error(status, content, &format_args!("remove: {error}"));
        }
        _ => {
            let why = "one tag at a time: POST /v1/tags?set=KEY=VALUE or ?remove=KEY";
            reply.error(status, content, &why);
        }
    }
    None
}
