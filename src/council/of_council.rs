//! What a node has learned of one council says nothing of the next one.

/// A value that holds for one cluster id only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OfCouncil<T> {
    cluster: u64,
    value: T,
}

impl<T> OfCouncil<T> {
    pub(super) const fn new(cluster: u64, value: T) -> Self {
        Self { cluster, value }
    }

    /// The value, if it is that of this `cluster`.
    pub(super) fn of(self, cluster: u64) -> Option<T> {
        (self.cluster == cluster).then_some(self.value)
    }
}
