//! The summary of a node without a council: what the founding waits for, and what to do.

use core::fmt;

use midge::Address;
use midge::council::NOBODY;
use midge::node::{FoundError, Outsider};

use super::{Summary, barrier_text};

const SHOWN_SEEDS: usize = 3;

impl<const N: usize> Summary<'_, N> {
    pub(super) fn write_no_council(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_away = |founder: &Address| !self.node.member(*founder).is_some_and(|m| m.is_live());
        let mut away = self.node.founders().iter().copied().filter(is_away).peekable();
        let mut not_agreed = self.node.council().missing_founders().peekable();
        f.write_str("no council: ")?;
        // A node that has only read the claim of another one waits for that node, whatever its keys are.
        let may_found = self.voting.founding_claim == 0
            || self.voting.founding_claim == self.node.council().me().id;
        let plain_source = self.node.plain_council_source();
        // A plain datagram shows more of the cause than a notice, which may be from another member of the same cluster.
        let outsider = self.node.awaited_outsider().filter(|_| may_found && plain_source.is_none());
        if let Some(Outsider { source, barrier }) = outsider {
            write!(
                f,
                "{source} knows one or may found one, but {}. If it belongs to another cluster, give the clusters \
                 different names with --cluster, or remove the address that leads to it from the seeds. If this \
                 message stays after that, or when it is gone, restart all agents that show it, and wait for a minute",
                barrier_text(barrier)
            )
        } else if let Some(member) = self.node.remembering_member() {
            self.write_names(f, &mut [member].into_iter())?;
            f.write_str(if member == self.node.council().me().address {
                " remembers one whose voters are away: start them, or see midge recover --plan there"
            } else {
                " remembers one that has no leader; see midge status there, or midge recover --plan here"
            })
        } else if let Some(source) = plain_source {
            write!(
                f,
                "{source} may belong to one, but sends without a key, so this node ignores it. If that node belongs to the \
                 cluster, give it the key, or start this one with --seal accept until all nodes have the key; \
                 otherwise block its datagrams"
            )
        } else if away.peek().is_some() {
            f.write_str("its founders wait for ")?;
            self.write_names(f, &mut away)
        } else if not_agreed.peek().is_some() {
            f.write_str("its founders wait for the consent of ")?;
            self.write_names(f, &mut not_agreed)?;
            f.write_str(
                "; midge status there may say why. If not, give all the same --bootstrap-members",
            )
        } else if self.node.is_founding() {
            self.write_founding(f)
        } else if self.node.council().awaits_state() {
            f.write_str(
                "this node waits for the voters of its earlier council; see: midge recover --plan",
            )
        } else if self.voting.founding_claim != 0 {
            let id = self.voting.founding_claim;
            match self.node.members(0).find(|(_, member)| member.id == id && member.is_live()) {
                Some((_, member)) => {
                    self.write_names(f, &mut [member.address].into_iter())?;
                    f.write_str(
                        " holds the founding claim, but has not founded the council yet; midge status there says why",
                    )
                }
                // The cluster may still run without its founder. If an operator removed the claim, this node would
                // found a second cluster.
                None => {
                    if self.node.council().ended().is_some_and(|ended| ended.is_inferred()) {
                        f.write_str("this node has forgotten its own, because ")?;
                    }
                    if id as u32 == 0 {
                        // An elected node has written the claim again, and knew only half of the id.
                        f.write_str(
                            "the founding claim is that of a cluster that this node has not found. If that cluster",
                        )?;
                    } else {
                        write!(
                            f,
                            "the founding claim names the node with the id {id:016x}, which is no live member. If its \
                             cluster"
                        )?;
                    }
                    f.write_str(
                        " runs, join it: midge join HOST. Remove the claim only if that cluster is gone for good",
                    )
                }
            }
        } else if let Some(why) = self.voting.not_founding
            // The council that this node knew then has ended since.
            && why != FoundError::Known
        {
            write!(f, "none is founded here: {why}")?;
            if why == FoundError::NotListed {
                f.write_str(
                    ". Start the founders. If they are gone for good, give all nodes the same new --bootstrap-members",
                )?;
            }
            Ok(())
        } else if self.node.council().ended().is_some()
            && self.node.ended_council(self.now.mono).is_none()
        {
            f.write_str(
                "the last one has ended; this node waits until that is on its disk, and until earlier leases have \
                 expired",
            )
        } else if !self.voting.founding_awaits.is_empty() {
            f.write_str(self.voting.founding_awaits)
        } else if self.node.council().ended().is_some() {
            f.write_str(
                "the last one has ended or has lost its founding claim, and this node has not heard of the next one; \
                 midge status on a node with --bootstrap-cmd says more",
            )
        } else if self.node.status().failed > 0 {
            f.write_str(
                "none is founded yet. A node with --bootstrap may wait for a failed member; midge status there says so",
            )
        } else {
            f.write_str("none is founded yet; see: midge help council")
        }
    }

    /// Writes what this node waits for before it founds the council.
    fn write_founding(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(founder) = self.node.awaited_founder(self.now.mono) {
            f.write_str("this node waits for the founder ")?;
            self.write_names(f, &mut [founder].into_iter())?;
            return write!(
                f,
                ", which has failed. If it is gone for good, run on a node that lists it: midge forget {founder}. If \
                 it is only cut off, that makes two clusters"
            );
        }
        if let Some(seeds) = self.node.awaited_seeds() {
            f.write_str("this node waits for up to a minute until more seeds answer")?;
            let mut seeds = seeds.take(SHOWN_SEEDS).peekable();
            let has_addresses = seeds.peek().is_some();
            f.write_str(if has_addresses {
                ", such as "
            } else {
                "; the log names those that it could not find, or that are no seeds any more"
            })?;
            return self.write_names(f, &mut seeds);
        }
        let is_unheard = |at: &Address| self.node.member(*at).is_some_and(|it| it.id == NOBODY);
        let mut unheard = self.node.founders().iter().copied().filter(is_unheard).peekable();
        if unheard.peek().is_some() {
            f.write_str("each founder has to reach all others, and this one does not reach ")?;
            return self.write_names(f, &mut unheard);
        }
        let status = self.node.status();
        // The holder of the founding claim begins to found the council even if no seed has answered.
        if status.joined || self.node.council().is_founding() {
            f.write_str("it is being founded")?;
            return self.node.awaited_introduction(self.now.mono).map_or(Ok(()), |other| {
                write!(f, "; this node waits for up to 30 s for {other}, which may not receive its answers")
            });
        }
        if status.seeds.is_empty() {
            return f.write_str("this node has no address to join through yet; the log says why");
        }
        f.write_str("it is founded when a seed answers: ")?;
        self.write_names(f, &mut status.seeds.iter().copied().take(SHOWN_SEEDS))?;
        let more = if status.seeds.len() > SHOWN_SEEDS { ", ..." } else { "" };
        write!(
            f,
            "{more}. If the cluster runs at other addresses, join it: midge join HOST. If all its nodes are gone for \
             good, give each remaining node the others as its seeds instead: nodes that do not know each other found \
             separate clusters. Only a node that is alone needs no seeds, and then no file `peers` in its state directory"
        )
    }
}
