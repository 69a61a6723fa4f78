//! The locks whose holders the programs of this node want to know: rule 11. One question to the leader serves all
//! programs that watch a lock.

use heapless::Vec;

use super::holder::{Question, REPETITION};
use super::section::{Answer, LockHolder, Reply, Section};
use super::{AcquireError, Holder, LEASE, LockId, Name, RETRY, Refusal, name_of};
use crate::limits::LOCK_HOLDERS_BYTES;
use crate::time::{Duration, Instant};
use crate::wire::Items;

/// After a change, the node waits this long with its next question. So a busy lock costs the leader little.
const PAUSE: Duration = Duration::from_millis(50);

/// What a program wants of a [`Watch`].
#[derive(Clone, Copy, Debug)]
pub struct Interest {
    /// It needs an answer to a question that was sent at this instant, or later.
    pub since: Instant,
    /// It waits for a change. Otherwise the watch may make room for another one as soon as the leader has answered.
    pub stays: bool,
    /// The leases with tokens up to this one are to be revoked (rule 12); 0 = none.
    pub revoke: u64,
}

/// What this node knows of the holders of a lock.
#[derive(Debug)]
pub struct Watch {
    /// [`LockEvent::Answered`](super::LockEvent::Answered) comes with this id.
    pub id: LockId,
    /// When the node began to watch the lock.
    pub began: Instant,
    /// When the node sent the last question that the leader has answered; `None` = it knows nothing yet.
    pub as_of: Option<Instant>,
    /// Why the leader has not answered the last question.
    pub refusal: Option<Refusal>,
    /// The number of holders.
    pub held: u16,
    /// The greatest token of a holder; 0 = the lock is free.
    pub newest: u64,
    name: Name,
    question: Question,
    /// The latest [`Interest::since`].
    needed_since: Instant,
    /// Until this instant, a program waits for a change.
    stays_until: Instant,
    holders: Vec<u8, LOCK_HOLDERS_BYTES>,
}

impl Watch {
    /// Changes with the holders, and is the same on all nodes; 0 = the lock is free.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.question.version
    }

    /// The holders with the lowest tokens, in this order: as many as fit into [`LOCK_HOLDERS_BYTES`].
    pub fn holders(&self) -> impl Iterator<Item = LockHolder<'_>> {
        Items::new(&self.holders)
    }

    fn awaits_answer(&self) -> bool {
        self.as_of < Some(self.needed_since)
    }

    /// Takes the answer to the question from `sent`. Returns when the next one is due, and whether programs have news.
    fn handle_answer(
        &mut self,
        now: Instant,
        sent: Instant,
        answer: Answer<'_>,
    ) -> (Instant, bool) {
        let was_awaited = self.awaits_answer();
        let (due, is_news) = match answer {
            // The answer to a later question has come first.
            _ if Some(sent) < self.as_of => return (now + PAUSE, false),
            Answer::Unchanged { version } if version == self.version() => {
                (sent + REPETITION, was_awaited)
            }
            Answer::Holders { version, held, newest, holders } => {
                (self.question.version, self.held, self.newest) = (version, held, newest);
                self.holders.clear();
                // A section with more bytes is not valid.
                let _ = self.holders.extend_from_slice(holders.bytes());
                (now + PAUSE, true)
            }
            Answer::Delayed | Answer::Full => {
                let is_full = answer == Answer::Full;
                self.refusal = Some(if is_full { Refusal::Full } else { Refusal::Delayed });
                return (now + RETRY, is_full);
            }
            _ => return (now + PAUSE, false),
        };
        (self.as_of, self.refusal) = (Some(sent), None);
        (if self.awaits_answer() { now } else { due }, is_news)
    }
}

/// There is room for `W` watches. The [`Holder`] sends their questions along with its requests.
#[derive(Debug)]
pub struct Watches<const W: usize>(Vec<Watch, W>);

impl<const W: usize> Watches<W> {
    /// No watches.
    pub const EMPTY: Self = Self(Vec::new());

    /// Forgets all watches.
    pub fn clear(&mut self) {
        // Even the write of a zero makes a page resident.
        if !self.0.is_empty() {
            self.0.clear();
        }
    }

    /// Watches a lock for the next [`LEASE`], and returns what this node knows so far.
    ///
    /// # Errors
    /// The name is not valid, or there is no room.
    pub fn watch<const M: usize>(
        &mut self,
        holder: &mut Holder<M>,
        now: Instant,
        name: &str,
        interest: Interest,
    ) -> Result<&Watch, AcquireError> {
        let known = self.0.iter().position(|it| it.name == name && now < it.question.until);
        let at = known.map_or_else(|| self.add(holder, now, name), Ok)?;
        let watch = &mut self.0[at];
        let is_urgent =
            interest.since > watch.needed_since || interest.revoke > watch.question.revoke;
        watch.needed_since = watch.needed_since.max(interest.since);
        watch.question.revoke = watch.question.revoke.max(interest.revoke);
        watch.question.until = now + LEASE;
        if interest.stays {
            watch.stays_until = now + LEASE;
        }
        holder.set_question(watch.id, watch.question, is_urgent.then_some(now), false);
        Ok(watch)
    }

    fn add<const M: usize>(
        &mut self,
        holder: &mut Holder<M>,
        now: Instant,
        name: &str,
    ) -> Result<usize, AcquireError> {
        let is_full = self.0.is_full();
        let is_spare = |it: &Watch| {
            it.question.until <= now || is_full && it.stays_until <= now && !it.awaits_answer()
        };
        match self.0.iter().position(is_spare) {
            Some(at) => _ = holder.release(now, self.0.swap_remove(at).id),
            None if is_full => return Err(AcquireError::Full),
            None => {}
        }
        let question = Question { version: 0, revoke: 0, until: now + LEASE };
        let _ = self.0.push(Watch {
            id: holder.add_question(now, name, question)?,
            began: now,
            as_of: None,
            refusal: None,
            held: 0,
            newest: 0,
            name: name_of(name),
            question,
            needed_since: now,
            stays_until: Instant::ZERO,
            holders: Vec::new(),
        });
        Ok(self.0.len() - 1)
    }

    /// Handles the answers of a leader. Ignores other sections.
    pub fn handle_section<const M: usize>(
        &mut self,
        holder: &mut Holder<M>,
        now: Instant,
        section: &Section<'_>,
    ) {
        let Section::Answers { stamp, replies, .. } = *section else { return };
        if self.0.is_empty() || !holder.has_sent(now, &stamp) {
            return;
        }
        for Reply { number, answer } in replies {
            if let Some(watch) = self.0.iter_mut().find(|watch| watch.id.0 == number) {
                let (due, is_news) = watch.handle_answer(now, stamp.sent, answer);
                holder.set_question(watch.id, watch.question, Some(due), is_news);
            }
        }
    }
}
