//! Which seeds have answered. A founder waits for them: see "Founding" in `docs/council.md`.

use super::swim::Swim;
use crate::address::Address;
use crate::wire::Token;

impl<const N: usize> Swim<N> {
    /// Whether this node's application has found all seeds, and enough of them are not [silent](Self::silent_seeds).
    ///
    /// Half of the operator's list may be silent, because each machine may be on it with two addresses. If this node is
    /// on the list, it counts as soon as another seed is not silent. Without a list, no remembered member may be
    /// silent: the application also remembers new members, which could outnumber the old ones.
    pub(crate) fn knows_enough_seeds(&self) -> bool {
        let silent = self.silent_seeds().count();
        let known = self.listed_seeds().filter(|at| !self.is_silent(*at)).count();
        let own = usize::from(known > 0 && self.joining.lists_own);
        !self.joining.is_seeking && silent <= known + own
    }

    /// Whether this node's application still looks for seeds.
    pub(crate) const fn is_seeking(&self) -> bool {
        self.joining.is_seeking
    }

    /// The seeds that have not introduced themselves, and of which no member has told this node. They are from the
    /// operator's list, or remembered members if that list has no other node.
    pub(crate) fn silent_seeds(&self) -> impl Iterator<Item = Address> {
        let has_list = self.listed_seeds().next().is_some();
        let remembered = (0..self.joining.seeds.len())
            .filter(move |at| !has_list && self.joining.is_remembered(*at));
        let seeds = self.listed_seeds().chain(remembered);
        seeds.filter(|at| self.is_silent(*at)).map(|at| self.joining.seeds[at])
    }

    /// The [silent seed](Self::silent_seeds) to which this node has sent the token.
    pub(crate) fn silent_seed_of_token(&self, token: Option<Token>) -> Option<Address> {
        self.silent_seeds().find(|seed| self.is_token_of(token, seed))
    }

    /// Whether this address is a seed on the operator's list, and not only a remembered member.
    pub(crate) fn is_listed_seed(&self, address: &Address) -> bool {
        self.listed_seeds().any(|at| self.joining.seeds[at] == *address)
    }

    /// The indexes of the seeds on the operator's list. If the list has an address of this node's family, the other
    /// family does not count: a name may have addresses of both, and nodes may listen at only one.
    fn listed_seeds(&self) -> impl Iterator<Item = usize> {
        let listed = (0..self.joining.seeds.len()).filter(|at| !self.joining.is_remembered(*at));
        let is_v4 = self.own_row().address.is_v4();
        let is_of_family = move |at: &usize| self.joining.seeds[*at].is_v4() == is_v4;
        let has_family = self.joining.lists_own || listed.clone().any(|at| is_of_family(&at));
        listed.filter(move |at| !has_family || is_of_family(at))
    }

    fn is_silent(&self, at: usize) -> bool {
        !self.joining.has_replied(at) && self.find(&self.joining.seeds[at]).is_none()
    }
}
