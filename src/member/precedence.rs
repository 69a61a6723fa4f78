//! Which of two statements about a member prevails.

use crate::incarnation::{Incarnation, State};

/// What a node does with a statement about a member. The *row* is what the node has stored about this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The statement changes nothing.
    Ignore,
    /// The statement is older than the row. The node should send the state in the row to the sender.
    Stale,
    /// The row takes the incarnation and state of the statement.
    Apply,
    /// The statement confirms the suspicion in the row.
    Confirm,
    /// The statement is `failed`, but the member must have time to refute it. So the row becomes suspect, in the
    /// incarnation of the statement.
    Accuse,
}

/// Decides what a node does with a statement about a member. This is the precedence rule of SWIM (section 4.2), except
/// for `failed`. `docs/wire.md` has a table of all cases.
///
/// `held` is the member's row, if there is one; `heard` is the statement. If `can_refute` is set, a suspected member
/// still has time to refute, so it remains suspect after a `failed` statement.
///
/// In SWIM, a `failed` statement removes an alive member at once. Here, it first makes the member suspect, so that the
/// member can refute it. Otherwise, each side of a partition would lose its own members as soon as it hears that the
/// other side has declared them failed.
///
/// Statements of `alive`, `suspect` and `left` about a known member lead to the same row in any order.
pub(super) fn judge(
    held: Option<(Incarnation, State)>,
    heard: (Incarnation, State),
    can_refute: bool,
) -> Verdict {
    use State::{Alive, Failed, Left, Suspect};
    use Verdict::{Accuse, Apply, Confirm, Ignore, Stale};
    use core::cmp::Ordering::{Equal, Greater, Less};

    let (incarnation, statement) = heard;
    let Some((held_incarnation, state)) = held else {
        return match statement {
            Alive | Suspect => Apply,
            Failed | Left => Ignore,
        };
    };
    match (incarnation.cmp(&held_incarnation), statement, state) {
        (Less, Alive | Suspect | Failed | Left, _) => Stale,

        (Equal, Alive, Alive | Suspect | Failed | Left) => Ignore,
        (Equal, Suspect, Alive) => Apply,
        (Equal, Suspect, Suspect) => Confirm,
        (Equal, Suspect, Failed | Left) => Ignore,
        (Equal, Left, Alive | Suspect | Failed) => Apply,
        (Equal, Left, Left) => Ignore,
        (Equal, Failed, Alive) => Accuse,
        (Equal, Failed, Suspect) if can_refute => Confirm,
        (Equal, Failed, Suspect) => Apply,
        (Equal, Failed, Failed | Left) => Ignore,

        (Greater, Alive | Suspect | Left, _) => Apply,
        (Greater, Failed, Alive) => Accuse,
        (Greater, Failed, Suspect) if can_refute => Accuse,
        (Greater, Failed, Suspect | Failed) => Apply,
        (Greater, Failed, Left) => Ignore,
    }
}

#[cfg(test)]
mod tests {
    use super::State::{Alive, Failed, Left, Suspect};
    use super::Verdict::{Accuse, Apply, Confirm, Ignore, Stale};
    use super::*;
    use crate::limits::{EPOCH_END, REFUTATION_END};

    const OLD: Incarnation = Incarnation { epoch: 5, refutation: 9 };
    const SAME: Incarnation = Incarnation { epoch: 7, refutation: 3 };
    const STATES: [State; 4] = [Alive, Suspect, Failed, Left];

    /// The specification is `docs/wire.md`.
    #[test]
    fn verdict_of_each_pair_of_states_is_that_of_the_specification() {
        // Each line has the held state, and the verdicts for the statements alive, suspect, failed and left.
        let equal = [
            (Alive, [Ignore, Apply, Accuse, Apply]),
            (Suspect, [Ignore, Confirm, Apply, Apply]),
            (Failed, [Ignore, Ignore, Ignore, Apply]),
            (Left, [Ignore, Ignore, Ignore, Ignore]),
        ];
        let newer = [
            (Alive, [Apply, Apply, Accuse, Apply]),
            (Suspect, [Apply, Apply, Apply, Apply]),
            (Failed, [Apply, Apply, Apply, Apply]),
            (Left, [Apply, Apply, Ignore, Apply]),
        ];
        let newer_refutation = Incarnation { epoch: 7, refutation: 4 };
        let newer_epoch = Incarnation { epoch: 8, refutation: 0 };
        for (table, incarnation) in [(equal, SAME), (newer, newer_refutation), (newer, newer_epoch)]
        {
            for (held, verdicts) in table {
                for (heard, verdict) in STATES.into_iter().zip(verdicts) {
                    let judged = judge(Some((SAME, held)), (incarnation, heard), false);
                    assert_eq!(judged, verdict, "{held} held, {heard} {incarnation} heard");
                    // A suspected member remains suspect while it can refute.
                    let expected = match (held, heard) {
                        (Suspect, Failed) if incarnation == SAME => Confirm,
                        (Suspect, Failed) => Accuse,
                        _ => verdict,
                    };
                    let judged = judge(Some((SAME, held)), (incarnation, heard), true);
                    assert_eq!(judged, expected, "{held} held, {heard} {incarnation} can refute");
                }
            }
        }
        for held in STATES {
            for heard in STATES {
                assert_eq!(judge(Some((SAME, held)), (OLD, heard), false), Stale);
            }
        }
        for (heard, verdict) in STATES.into_iter().zip([Apply, Apply, Ignore, Ignore]) {
            assert_eq!(judge(None, (SAME, heard), false), verdict);
        }
    }

    fn merge(
        held: Option<(Incarnation, State)>,
        heard: (Incarnation, State),
    ) -> Option<(Incarnation, State)> {
        match judge(held, heard, false) {
            Apply => Some(heard),
            Accuse => Some((heard.0, Suspect)),
            Ignore | Stale | Confirm => held,
        }
    }

    /// The member has a row from the start, because a node ignores `left` about an unknown member.
    #[test]
    fn order_of_alive_suspect_and_left_statements_does_not_matter() {
        let mut statements = std::vec::Vec::new();
        for epoch in [1, 2] {
            for refutation in [0, 1] {
                for state in [Alive, Suspect, Left] {
                    statements.push((Incarnation { epoch, refutation }, state));
                }
            }
        }
        let start = Some((Incarnation::ZERO, Alive));
        for &a in &statements {
            assert_eq!(merge(merge(start, a), a), merge(start, a), "idempotent");
            for &b in &statements {
                assert_eq!(merge(merge(start, a), b), merge(merge(start, b), a), "commutative");
                for &c in &statements {
                    let one = merge(merge(merge(start, a), b), c);
                    let other = merge(merge(merge(start, c), a), b);
                    assert_eq!(one, other, "{a:?} {b:?} {c:?}");
                }
            }
        }
    }

    #[test]
    fn highest_refutation_is_followed_by_the_next_epoch_if_there_is_one() {
        let last = Incarnation { epoch: EPOCH_END - 1, refutation: REFUTATION_END - 1 };
        assert_eq!(last.next(), last);
        let used_up = Incarnation { epoch: 4, refutation: REFUTATION_END - 1 };
        assert_eq!(used_up.next(), Incarnation { epoch: 5, refutation: 0 });
        assert!(SAME.next() > SAME);
    }
}
