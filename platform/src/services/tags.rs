//! Changes the tags of this node. A tag is *lasting*, or *held* for as long as a client wants it, or both.

use core::fmt;

use heapless::{String, Vec};
use midge::config::{tag, validate_tags};
use midge::limits::TAGS_BYTES;
use midge::{ConfigError, Instant, Node};

type Tags = String<TAGS_BYTES>;

/// Why the tags have not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Node(ConfigError),
    /// The change would remove or overwrite a held tag.
    Held,
    /// A client wants to hold a tag, and a lasting tag has the same key and another value.
    Lasting,
    /// The change would let a node without a state directory vote.
    NoStateDir,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(error) => error.fmt(f),
            Self::Held => f.write_str("a client holds the tag with this key; end that client first"),
            Self::Lasting => {
                f.write_str("a lasting tag has this key and another value; remove that tag first")
            }
            Self::NoStateDir => f.write_str(
                "a node without a state directory keeps voter=never; start its agent with --state-dir DIR",
            ),
        }
    }
}

/// Why a job for the leader can never run on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NeverLeads {
    NoStateDir,
    Tagged,
    NoClaimStore,
}

impl fmt::Display for NeverLeads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoStateDir => {
                "this node can never lead, because it has no state directory (voter=never); start its agent with \
                 --state-dir DIR, or run the job on another node"
            }
            Self::Tagged => {
                "this node can never lead, because it has the tag voter=never; remove the tag or the option \
                 --voter never, or run the job on another node"
            }
            Self::NoClaimStore => {
                "this node can never lead, because its cluster has a claim that it cannot read; start its agent with \
                 the cluster's --bootstrap-cmd, or run the job on another node"
            }
        })
    }
}

/// Which tags of the node must stay as they are. The node has the tags themselves.
#[derive(Clone, Debug)]
pub struct Holds {
    has_state_dir: bool,
    /// The keys of the held tags, each followed by a comma.
    keys: Tags,
    /// One for each key, in the same order.
    holds: Vec<Hold, { TAGS_BYTES / 2 }>,
}

#[derive(Clone, Copy, Debug)]
struct Hold {
    /// Each holder is a connection, or the jobs of a program with the library.
    holders: u16,
    /// The tag stays when its last holder has gone.
    is_lasting: bool,
}

impl Holds {
    /// No tag is held. A node without a state directory has to keep its tag `voter=never`.
    #[must_use]
    pub const fn new(has_state_dir: bool) -> Self {
        Self { has_state_dir, keys: String::new(), holds: Vec::new() }
    }

    /// `None` if a node with these tags may become the leader.
    pub(crate) fn never_leads(&self, tags: &str, lacks_claim_store: bool) -> Option<NeverLeads> {
        let why = if self.has_state_dir { NeverLeads::Tagged } else { NeverLeads::NoStateDir };
        let declines = (tag(tags, "voter") == Some("never")).then_some(why);
        declines.or(lacks_claim_store.then_some(NeverLeads::NoClaimStore))
    }

    /// Returns the list `present` after `text` has been set, or the key `text` has been removed.
    pub(crate) fn check(
        &self,
        present: &str,
        text: &str,
        is_removed: bool,
    ) -> Result<Tags, Refusal> {
        // An empty tag would pass as an empty list.
        let tags = changed_tags(present, text, is_removed)
            .filter(|tags| validate_tags(tags).is_ok() && (is_removed || !text.is_empty()))
            .ok_or(Refusal::Node(ConfigError::Tags))?;
        let key = key_of(text);
        if tag(&tags, key) == tag(present, key) {
            Ok(tags)
        } else if key == "voter" && !self.has_state_dir {
            Err(Refusal::NoStateDir)
        } else if self.find(key).is_some() {
            Err(Refusal::Held)
        } else {
            Ok(tags)
        }
    }

    /// Sets the lasting tag `text`, or removes the one with the key `text`. It is no error if there is none to remove.
    pub(crate) fn change<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        text: &str,
        is_removed: bool,
    ) -> Result<(), Refusal> {
        let tags = self.check(node.status().own.tags, text, is_removed)?;
        node.set_tags(now, &tags).map_err(Refusal::Node)?;
        if let Some(at) = self.find(key_of(text)) {
            self.holds[at].is_lasting = true;
        }
        Ok(())
    }

    /// Sets the tag `text`, if the node lacks it, until each holder has called [`release`](Self::release).
    pub(crate) fn hold<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        text: &str,
    ) -> Result<(), Refusal> {
        let (present, key) = (node.status().own.tags, key_of(text));
        let tags = self.check(present, text, false)?;
        let value = tag(present, key);
        if value.is_some() && value != tag(&tags, key) {
            return Err(Refusal::Lasting);
        }
        let is_present = value.is_some();
        if !is_present {
            node.set_tags(now, &tags).map_err(Refusal::Node)?;
        }
        match self.find(key) {
            Some(at) => self.holds[at].holders += 1,
            // There is room: a key with its comma has two bytes or more, and is no longer than its tag.
            None => {
                let _ = self.keys.push_str(key);
                let _ = self.keys.push(',');
                let _ = self.holds.push(Hold { holders: 1, is_lasting: is_present });
            }
        }
        Ok(())
    }

    /// Ends one [`hold`](Self::hold) of the tag `text`.
    pub(crate) fn release<const N: usize>(&mut self, node: &mut Node<N>, now: Instant, text: &str) {
        let key = key_of(text);
        let Some(at) = self.find(key) else { return };
        self.holds[at].holders -= 1;
        if self.holds[at].holders > 0 {
            return;
        }
        let start: usize = self.keys.split(',').take(at).map(|key| key.len() + 1).sum();
        self.keys.drain(start..=start + key.len());
        if !self.holds.remove(at).is_lasting {
            // This fails only if the node leaves, and then its tags do not matter.
            let _ = self.change(node, now, key, true);
        }
    }

    fn find(&self, key: &str) -> Option<usize> {
        self.keys.split(',').take(self.holds.len()).position(|held| held == key)
    }
}

fn key_of(tag: &str) -> &str {
    tag.split_once('=').map_or(tag, |(key, _)| key)
}

/// Sets or removes `tag` in the list `present`. Returns the new list, or `None` if it is too long.
///
/// A tag that is set moves to the end of the list. Only the tag `voter` moves to the start: a member whose table is
/// short of room drops the last tags, and must not miss `voter=never`.
pub(crate) fn changed_tags(present: &str, tag: &str, is_removed: bool) -> Option<Tags> {
    let key = if is_removed { tag } else { key_of(tag) };
    let is_first = !is_removed && key == "voter";
    let mut tags = String::new();
    if is_first {
        append(&mut tags, tag)?;
    }
    for pair in present.split(',') {
        if !pair.is_empty() && key_of(pair) != key {
            append(&mut tags, pair)?;
        }
    }
    if !is_removed && !is_first {
        append(&mut tags, tag)?;
    }
    Some(tags)
}

/// Returns `None` if the tag does not fit.
fn append(tags: &mut Tags, tag: &str) -> Option<()> {
    tags.push_str(if tags.is_empty() { "" } else { "," }).ok()?;
    tags.push_str(tag).ok()
}
