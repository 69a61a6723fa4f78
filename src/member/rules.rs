//! The rules of membership that a council rests on.

use crate::rules::RuleSet;

/// A rule of section 2.14 of `docs/wire.md`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    /// A node with several keys greets a member under each of them if that member does not answer a request.
    GreetSilentMember,
    /// A node greets a member whenever it cannot open what may be the answer to a request.
    GreetAfterEachAnswer,
}

impl From<Rule> for u32 {
    fn from(rule: Rule) -> Self {
        rule as Self
    }
}

/// Which of these rules hold. Only tests break some, to show that they are needed.
pub(crate) type Rules = RuleSet<Rule>;
