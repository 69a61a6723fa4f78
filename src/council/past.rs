//! What a node remembers of its former councils. Their voters may have been lost, and may return. The section "Ending"
//! of `docs/council.md` has the rules.

use super::{
    AnnouncedPromise, Council, EndedCouncil, KnownConstants, NOBODY, Releases, Term, ToldClaim,
    has_origin_of_claim,
};
use crate::time::Instant;

/// How many former councils a node remembers.
pub const FORMER_COUNCILS: usize = 4;

/// Why a node no longer belongs to a council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exit {
    /// It has [inferred](EndedCouncil::is_inferred) the end of that council, or the council was a recovered one.
    Inferred = 0,
    /// It has changed over to another council. No claim has shown an end.
    ChangedOver = 1,
    /// The last node of that council has ended it, so it has left no voters behind.
    Named = 2,
}

/// A council to which a node has belonged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FormerCouncil {
    /// That council, as an [inferred](EndedCouncil::is_inferred) end.
    pub ended: EndedCouncil,
    /// Why the node has left it.
    pub exit: Exit,
}

impl FormerCouncil {
    /// An unused entry of [`Past::councils`]. Its cluster id is 0.
    pub const NONE: Self = Self { ended: EndedCouncil::NONE, exit: Exit::Inferred };
}

/// What a node needs after a restart to deal with ended councils, old voters and a recovery. Store it whenever it
/// changes, and pass it to [`Node::restore_past`](crate::Node::restore_past).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Past {
    /// The former councils, the latest one first. But one whose trace is in the node's id stays the first.
    pub councils: [FormerCouncil; FORMER_COUNCILS],
    /// Another node has told this voter or learner of the end of its present council, and nothing has refuted that yet.
    pub doubts_end: bool,
    /// The [id](super::ToldEnd::id) of the latest news that this voter doubts. Without a doubt: that of the last news
    /// that was refuted. 0 = none.
    pub news: u32,
    /// The founder in this node's last reading of the claim, if that may end its council, or the first one that it
    /// meets. Otherwise 0. The store may fail before the node can read the claim again.
    pub other_founder: u64,
    /// When that reading has ended. If the node has another monotonic clock now, as after a reboot,
    /// pass [`Instant::FAR_FUTURE`]: the reading then counts as made at the restart.
    pub other_read_at: Instant,
    /// Another founder that this node keeps, because its reading may be the later one. Otherwise 0.
    pub second_founder: u64,
    /// Which releases the other voters run.
    pub releases: Releases,
    /// The newest constants of the council in the record. The next version alone needs no write.
    pub constants: KnownConstants,
    /// A promise of a later version than those constants.
    pub promise: AnnouncedPromise,
    /// The latest term that the council in the record has reached; zero = none is known. Only a later generation needs
    /// a write.
    pub reached: Term,
    /// The cluster id and the term of a council that has replaced the one in the record, if a member has told of one.
    pub successor: Option<(u64, Term)>,
    /// The first release has founded the council in the record, although its cluster id and its generation look like
    /// those of a council that was founded with the claim.
    pub has_old_origin: bool,
}

impl Past {
    /// The past of a new node.
    pub const NONE: Self = Self {
        councils: [FormerCouncil::NONE; FORMER_COUNCILS],
        doubts_end: false,
        news: 0,
        other_founder: NOBODY,
        other_read_at: Instant::ZERO,
        second_founder: NOBODY,
        releases: Releases::Unknown,
        constants: KnownConstants::NONE,
        promise: AnnouncedPromise::NONE,
        reached: Term::ZERO,
        successor: None,
        has_old_origin: false,
    };
}

impl Council {
    pub(crate) fn past(
        &self,
        [other, second]: [ToldClaim; 2],
        successor: Option<(u64, Term)>,
    ) -> Past {
        Past {
            successor,
            has_old_origin: self.has_old_origin(),
            other_founder: other.founder,
            other_read_at: other.read_at,
            second_founder: second.founder,
            councils: self.participation.former,
            doubts_end: self.doubt.is_open(),
            news: self.doubt.news,
            releases: self.releases(),
            constants: self.known_constants(),
            promise: self.announced_promise(),
            reached: self.reached_term(),
        }
    }

    /// Only the first call after a start has an effect, and returns `true`.
    pub(crate) fn restore_past(&mut self, now: Instant, past: &Past) -> bool {
        if core::mem::replace(&mut self.participation.has_past, true) {
            return false;
        }
        if self.participation.former[0] == FormerCouncil::NONE {
            self.participation.former = past.councils;
        }
        self.participation.has_old_origin |= past.has_old_origin && self.record.cluster != 0;
        self.restore_releases(now, past.releases);
        self.restore_reached(past.reached);
        self.keep_constants(past.constants);
        self.keep_announced_promise(self.record.cluster, past.promise);
        if self.has_council() {
            self.doubt.news = past.news;
            if past.doubts_end {
                self.resume_doubt(now);
            }
        }
        true
    }

    /// The council whose trace may be in the id of this node; [`EndedCouncil::NONE`] if there is none.
    pub(super) const fn traced_council(&self) -> EndedCouncil {
        self.participation.former[0].ended
    }

    /// Whether a former council has the origin of this cluster id.
    pub(crate) fn has_former_origin(&self, cluster: u64) -> bool {
        self.participation.former.iter().any(|it| it.ended.is_founded_by(cluster))
    }

    /// The former council with this cluster id.
    pub(crate) fn former_council(&self, cluster: u64) -> Option<FormerCouncil> {
        self.participation.former.into_iter().find(|it| it.ended.cluster == cluster && cluster != 0)
    }

    /// This node leaves a council. `is_traced` = its next id has the trace of that council.
    pub(crate) fn note_former(&mut self, council: FormerCouncil, is_traced: bool) {
        let traced = self.traced_council().cluster;
        let is_same = |it: &FormerCouncil| it.ended.cluster == council.ended.cluster;
        let stays_first =
            !is_traced && traced != council.ended.cluster && self.own_trace(traced).is_some();
        let others = &mut self.participation.former[usize::from(stays_first)..];
        // A fleet may scale to zero each night. Those councils must not displace a lost one.
        let is_spare = |it: &FormerCouncil| it.ended.cluster == 0 || it.exit == Exit::Named;
        let free = others.iter().position(is_same).or_else(|| others.iter().position(is_spare));
        // The cluster id alone lets each member tell the voters of such a council.
        let is_obvious = |it: &FormerCouncil| has_origin_of_claim(it.ended.cluster, it.ended.term);
        let free = free.or_else(|| others.iter().rposition(is_obvious)).unwrap_or(others.len() - 1);
        others.copy_within(..free, 1);
        others[0] = council;
    }
}
