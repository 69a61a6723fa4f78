//! One run of the program of `--bootstrap-cmd`: what it has to do, and how it has ended.

use midge::{Instant, Node};

use crate::agent::claim_entry::{Answer, Entry, NO_ENTRY};

/// Why the program runs: values of `MIDGE_EVENT_KIND`, which `docs/operations.md` explains.
pub(super) const FOUND: &str = "bootstrap";
pub(super) const READ: &str = "bootstrap_read";
pub(super) const CHECK: &str = "bootstrap_check";
pub(super) const RESTORE: &str = "bootstrap_restore";
pub(super) const END: &str = "bootstrap_end";

/// What the program has to do when it runs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::agent) struct Run {
    /// The value of `MIDGE_EVENT_KIND`.
    pub(in crate::agent) kind: &'static str,
    /// The entry that the program writes; `None` = it only reads the present one.
    pub(in crate::agent) new_entry: Option<Entry>,
    /// The program writes only if the store has no entry, or exactly this one.
    pub(in crate::agent) replaces: Entry,
}

impl Run {
    /// Reads the entry, and whether the program can replace it.
    pub(super) const READ: Self = Self { kind: READ, new_entry: None, replaces: NO_ENTRY };
    /// Only reads the entry.
    pub(super) const CHECK: Self = Self { kind: CHECK, ..Self::READ };

    /// Whether a run of this kind writes nothing.
    pub(in crate::agent) fn only_reads(kind: &str) -> bool {
        matches!(kind, READ | CHECK)
    }

    /// Whether a run of this kind may write the id of this node.
    pub(in crate::agent) fn founds(kind: &str) -> bool {
        kind == FOUND
    }
}

/// How a run of the program has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::agent) struct RunResult {
    /// That of the [`Run`].
    pub(in crate::agent) kind: &'static str,
    pub(in crate::agent) started_at: Instant,
    /// What the program printed; `Err` = it has failed.
    pub(in crate::agent) answer: Result<Answer, ()>,
}

impl RunResult {
    /// Whether the answer is of no use, because a disruption hides its age. The last node only needs to know that its
    /// replacement has run.
    pub(super) fn needs_repeating<const N: usize>(&self, node: &Node<N>) -> bool {
        let is_void = |it: Answer| node.needs_to_read_again(self.started_at, it.entry.founder);
        self.kind != END && self.answer.is_ok_and(is_void)
    }
}
