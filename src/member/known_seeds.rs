//! How many seeds have answered: see rule 9 of `docs/council.md`.

use super::swim::Swim;

impl<const N: usize> Swim<N> {
    /// Whether more than half of the seeds are live members, counting this node as one.
    ///
    /// The seeds are those on the operator's list, or the remembered members if there is no list. If some have the
    /// address family of this node, the others do not count: a name may have addresses of both families.
    pub(crate) fn reaches_most_seeds(&self) -> bool {
        let joining = &self.joining;
        let unresolved = usize::from(joining.unresolved.max(joining.is_seeking.into()));
        let all = 0..joining.seeds.len();
        let has_list = all.clone().any(|at| !joining.is_remembered(at));
        let listed = all.filter(|at| joining.is_remembered(*at) != has_list);
        let is_v4 = self.own_row().address.is_v4();
        let is_of_family = |at: &usize| joining.seeds[*at].is_v4() == is_v4;
        let has_family = listed.clone().any(|at| is_of_family(&at));
        let seeds = listed.filter(|at| !has_family || is_of_family(at));
        // A seed that has answered without becoming a member advertises another address, as behind a load balancer.
        let is_live = |at: &usize| match self.find(&joining.seeds[*at]) {
            Some(slot) => self.row(slot).is_live(),
            None => joining.has_replied(*at) && self.has_live_peers(),
        };
        2 * (1 + seeds.clone().filter(is_live).count()) > 1 + seeds.count() + unresolved
    }
}
