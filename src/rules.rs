//! The safety rules of one part of the core, such as the council.
//!
//! Unit tests, and tests with the feature `mutants`, can turn a rule off. The test must then find an error, for example
//! two leaders at the same time. This shows that the rule is needed. In all other builds, all rules hold.

use core::marker::PhantomData;

/// The rules that one part of the core follows. `R` is an enum of all rules of that part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RuleSet<R> {
    /// A bit for each rule that is turned off.
    #[cfg(any(test, feature = "mutants"))]
    off: u64,
    rules: PhantomData<R>,
}

impl<R> RuleSet<R> {
    /// All rules hold.
    pub const ALL: Self = Self {
        #[cfg(any(test, feature = "mutants"))]
        off: 0,
        rules: PhantomData,
    };
}

impl<R> Default for RuleSet<R> {
    fn default() -> Self {
        Self::ALL
    }
}

#[cfg(any(test, feature = "mutants"))]
impl<R: Into<u32>> RuleSet<R> {
    /// All rules but this one.
    pub fn without(rule: R) -> Self {
        Self::ALL.and_without(rule)
    }

    /// The same set of rules, but without `rule`.
    #[must_use]
    pub fn and_without(mut self, rule: R) -> Self {
        self.off |= 1 << rule.into();
        self
    }

    pub(crate) fn contains(self, rule: R) -> bool {
        self.off & 1 << rule.into() == 0
    }
}

#[cfg(not(any(test, feature = "mutants")))]
impl<R> RuleSet<R> {
    #[allow(clippy::unused_self, reason = "with `mutants`, this method needs `self`")]
    pub(crate) fn contains(self, _: R) -> bool {
        true
    }
}

/// Lets a unit test run another one while the nodes ignore a rule.
#[cfg(test)]
pub(crate) mod mutation {
    use core::any::Any;
    use core::cell::RefCell;
    use core::fmt::Debug;
    use std::boxed::Box;

    use super::RuleSet;

    std::thread_local!(static IGNORED: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) });

    /// The rules for the nodes that the present test starts.
    pub(crate) fn rules<R: Any + Copy + Into<u32>>() -> RuleSet<R> {
        let ignored = IGNORED.with_borrow(|it| it.as_ref()?.downcast_ref().copied());
        ignored.map_or(RuleSet::ALL, RuleSet::without)
    }

    /// Panics unless `test` fails without this rule. With all rules, `test` has to pass as a test of its own.
    pub(crate) fn assert_needed(rule: impl Any + Copy + Debug, test: fn()) {
        IGNORED.set(Some(Box::new(rule)));
        let result = std::panic::catch_unwind(test);
        IGNORED.set(None);
        assert!(result.is_err(), "the test passes without {rule:?}");
    }
}
