//! `POST /v1/tags` and `POST /v1/log`: change the tags and the log level of a running agent.

use midge::ConfigError;
use midge::limits::TAGS_BYTES;

use super::arguments::{refuse, refuse_query};
use super::{Api, members};
use crate::http::{ArgumentError, ContentType, Reply, Request, StatusCode, TextBuffer, Values};
use crate::logger::find_level;
use crate::tags::changed_tags;
use crate::text::cut;

impl<const N: usize> Api<'_, N> {
    /// Sets or removes one tag of this node.
    pub(super) fn change_tags(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let (mut set_space, mut remove_space) = ([0; TAGS_BYTES], [0; TAGS_BYTES]);
        let set = request.argument("set", &mut set_space);
        let remove = request.argument("remove", &mut remove_space);
        let (tag, is_removed) = match (set, remove) {
            (Ok(Some(tag)), Ok(None)) if cut(tag, b',').is_some() => {
                let why = "a tag has no comma; set each tag separately";
                return refuse(reply, content, StatusCode::BadRequest, ("tag", tag), &why);
            }
            (Ok(Some(tag)), Ok(None)) => (tag, false),
            (Ok(None), Ok(Some(key))) if key.contains(['=', ',']) => {
                let why = "a key has no = and no comma: to remove a tag, give its key only";
                return refuse(reply, content, StatusCode::BadRequest, ("tag", key), &why);
            }
            (Ok(None), Ok(Some(key))) => (key, true),
            (Err(ArgumentError::Long), Ok(None)) | (Ok(None), Err(ArgumentError::Long)) => {
                return reply.error(StatusCode::BadRequest, content, &ConfigError::Tags);
            }
            (Err(error @ ArgumentError::Encoding), Ok(None)) => {
                return reply.error(StatusCode::BadRequest, content, &format_args!("set: {error}"));
            }
            (Ok(None), Err(error @ ArgumentError::Encoding)) => {
                let why = format_args!("remove: {error}");
                return reply.error(StatusCode::BadRequest, content, &why);
            }
            _ => {
                let why = "one tag at a time: POST /v1/tags?set=KEY=VALUE or ?remove=KEY";
                return reply.error(StatusCode::BadRequest, content, &why);
            }
        };
        if let Err(error) = self.change_tag(tag, is_removed) {
            let status = match error {
                ConfigError::Leaving => StatusCode::Conflict,
                _ => StatusCode::BadRequest,
            };
            return refuse(reply, content, status, ("tag", tag), &error);
        }
        let tags = self.node.status().own.tags;
        let write =
            |page: &mut TextBuffer<'_>, _, in_json| members::write_tags(page, in_json, tags);
        let templates = "tags: !a\n|{\"tags\":!a,\"trouble\":null}\n";
        let values = Values { write: &write, ..Values::NONE };
        reply.answer(StatusCode::Ok, content, templates, &values);
    }

    /// Sets or removes a tag. Removing a tag that the node does not have is no error.
    pub(crate) fn change_tag(&mut self, tag: &str, is_removed: bool) -> Result<(), ConfigError> {
        if tag.is_empty() && !is_removed {
            // On a node without tags, `set_tags` would accept an empty tag, because the new list would be empty, too.
            return Err(ConfigError::Tags);
        }
        let present = self.node.status().own.tags;
        let tags = changed_tags(present, tag, is_removed);
        self.node.set_tags(self.now, &tags.ok_or(ConfigError::Tags)?)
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
