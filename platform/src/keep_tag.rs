//! Other members find a voter at a new address only if a tag of that voter allows it. The section "Voters that move" of
//! `docs/council.md` has the rules.

use midge::config::tag;

/// The tag that a node with these `tags` still needs for that; `None` if it needs none. The tag `voter` may have another
/// value, which has to stay.
pub(crate) fn missing_keep_tag(tags: &str) -> Option<&'static str> {
    match (tag(tags, "voter"), tag(tags, "keep-vote")) {
        (None, _) => Some("voter=keep"),
        (Some("keep"), _) | (_, Some(_)) => None,
        (Some(_), None) => Some("keep-vote=yes"),
    }
}
