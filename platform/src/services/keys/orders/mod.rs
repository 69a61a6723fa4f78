//! The choice of a key for the whole cluster: `midge key list`, `midge key use` and `midge key remove`.
//!
//! Each node stores a [`Choice`], and all nodes obey the one with the latest version. Section 2.15 of `docs/wire.md`
//! has the rules.
//!
//! - [`choice`]: the key that seals, and the removed ones
//! - [`store`]: reads and writes the choice in the state directory
//! - [`question`]: what agents ask each other
//! - [`request`]: sends a question to members, and reads their answers
//! - [`change`]: gives all members a new choice when an operator asks for it
//! - [`contact`]: gets the latest choice after this node was away

mod change;
mod choice;
mod contact;
mod question;
mod request;
mod store;
#[cfg(test)]
mod tests;

use std::os::fd::BorrowedFd;

use heapless::Vec;
use log::Level;
use midge::message::{Kind, RequestId};
use midge::seal::{Keyring, SESSION_BYTES};
use midge::{Duration, Instant, Member, Node};
use nix::errno::Errno;

use change::Step;
pub(crate) use change::{Change, End, Excluded, Objection, Objections, Wish};
pub use choice::{Choice, Version};
use contact::Contact;
pub use question::{Question, Report};
use request::{answer_timeout, ask, read_answers};
use store::Store;

use super::{Reader, log_sealing};
use crate::services::messages::Messages;
use crate::services::refusal::{Cause, Refusal, check_running};
use crate::sys::helper;
use crate::sys::logger::say;
use crate::sys::os::{self, Reason};
use crate::sys::poll::{Poll, Token};

/// How long this node keeps the result of a change for the client that asked for the change.
const RESULT_LIFETIME: Duration = Duration::from_secs(2);

/// How soon this node tries again to send an answer, if there was no room for it.
const RETRY: Duration = Duration::from_millis(10);

/// How many questions can wait for their answers.
const QUESTIONS: usize = 16;

/// The keys of this node, as operators have chosen them.
#[derive(Debug)]
pub(crate) struct KeyOrders {
    /// Whether the node has keys.
    is_on: bool,
    start_helper: helper::Start,
    token: Token,
    /// The choice that this node obeys.
    choice: Choice,
    /// A newer choice that waits while an earlier one is being written.
    to_write: Option<Choice>,
    /// The choice that a helper is writing to the state directory.
    being_written: Option<Choice>,
    /// The last write has failed.
    has_failed: bool,
    store: Store,
    /// The version that this node has reserved for the next choice, and when the reservation ends. Until then, the node
    /// accepts no choice with an earlier version.
    reserved: (Version, Instant),
    /// The questions that this node still has to answer. Each has the version that the node must store before it
    /// answers, and the time until which the sender waits.
    questions: Vec<(RequestId, Version, Instant), QUESTIONS>,
    /// The number of the last change.
    last_number: u32,
    change: Option<Change>,
    contact: Contact,
    /// `None` if the node has no key file.
    reader: Option<Reader>,
    /// The keys that this node was last given, before the choice removes any.
    in_file: Option<Keyring>,
}

impl KeyOrders {
    /// Starts without a choice. An event with `token` means that a helper has answered.
    pub(crate) fn new(is_on: bool, start_helper: helper::Start, token: Token) -> Self {
        Self {
            is_on,
            start_helper,
            token,
            choice: Choice::NONE,
            to_write: None,
            being_written: None,
            has_failed: false,
            store: Store::default(),
            reserved: (Version::NONE, Instant::ZERO),
            questions: Vec::new(),
            last_number: 0,
            change: None,
            contact: Contact::default(),
            reader: None,
            in_file: None,
        }
    }

    /// Makes [`run`](Self::run) read the key file again.
    pub(crate) fn reload(&mut self) {
        self.reader.iter_mut().for_each(Reader::refresh);
    }

    /// Reads the stored choice, and makes the keys of the node obey it. `file` is where these keys came from.
    pub(crate) fn start<const N: usize>(
        &mut self,
        file: Option<&'static str>,
        directory: Option<BorrowedFd<'_>>,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) {
        if !self.is_on() {
            // `accept` makes the memory for messages resident, so a node without a key does not call it.
            return;
        }
        match directory.map_or(Ok(None), store::read) {
            Ok(choice) => self.choice = choice.unwrap_or_default(),
            Err(error) => {
                let note = "cannot read the file `keys` of the state directory, so this node asks others \
                            which key to use";
                say(Level::Warn, format_args!("note=\"{note}: {}\"", Reason(error)));
            }
        }
        messages.core.accept(Kind::Driver, true);
        self.in_file = node.keyring().map(|(keyring, _)| keyring.clone());
        let file = file.zip(self.in_file.as_ref());
        self.reader = file.map(|(path, keyring)| Reader::new(os::now(), path, keyring));
        self.apply(node);
    }

    /// Gives the node the keys of the key file, if they have changed.
    fn take_file<const N: usize>(&mut self, now: Instant, poll: &Poll, node: &mut Node<N>) {
        let Some(reader) = &mut self.reader else { return };
        if let Some(keyring) = reader.run(now, self.start_helper, poll, self.token) {
            self.in_file = Some(keyring);
            self.apply(node);
            log_sealing(node);
        }
    }

    /// Gives the node the keys of the key file, as the choice orders them. The node gets them in one step, because it
    /// remembers for each member which of them fits.
    fn apply<const N: usize>(&self, node: &mut Node<N>) {
        let (Some(mut keyring), Some((_, sealing))) = (self.in_file.clone(), node.keyring()) else {
            return;
        };
        let has_key = self.choice.apply(&mut keyring);
        let (version, in_use) = (self.choice.version.number(), keyring.in_use());
        // `set_keys` ignores these zeros, because the node already has a session.
        node.set_keys(keyring, sealing, [0; SESSION_BYTES]);
        match self.choice.in_use {
            Some(key) if !has_key => {
                let note =
                    "the cluster seals with this key, and this node does not have it: add it";
                say(Level::Warn, format_args!("key={key} note=\"{note}\""));
            }
            _ if version > 0 => {
                say(Level::Info, format_args!("key_version={version} seals_with={in_use}"));
            }
            _ => {}
        }
    }

    /// Whether this node has keys.
    pub(crate) const fn is_on(&self) -> bool {
        self.is_on
    }

    /// Whether this agent can ask members about keys.
    pub(crate) fn check<const N: usize>(&self, node: &Node<N>) -> Result<(), Refusal> {
        if !self.is_on() {
            let why = "this agent has no key: start it with --key-file";
            return Err(Refusal::new(Cause::Conflict, why));
        }
        check_running(node)
    }

    /// Asks all live members for a [`Report`]. Returns the number of the request in `messages`.
    pub(crate) fn list<const N: usize>(
        &self,
        node: &mut Node<N>,
        now: Instant,
        messages: &mut Messages,
    ) -> Result<u32, Refusal> {
        self.check(node)?;
        ask(now, node, messages, &Question::Report, &|_| true)
    }

    /// Begins a change on all members but the excluded ones, and returns its number.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        wish: Wish,
        excluded: Excluded,
    ) -> Result<u32, Refusal> {
        if let Some(change) = &self.change
            && change.end().is_none_or(|(_, at)| now < at + RESULT_LIFETIME)
        {
            return Err(Refusal::new(
                Cause::Busy,
                "this agent is changing keys already; try again",
            ));
        }
        self.last_number = self.last_number.wrapping_add(1);
        let versions = [self.newest(), self.newest_or_reserved(now)];
        self.change = Some(Change::new(wish, excluded, self.last_number, versions, random()));
        Ok(self.last_number)
    }

    pub(crate) fn change(&self, number: u32) -> Option<&Change> {
        self.change.as_ref().filter(|change| change.number == number)
    }

    pub(crate) fn forget(&mut self, number: u32) {
        self.change.take_if(|change| change.number == number && change.end().is_some());
    }

    /// When to call [`run`](Self::run). Call it also after each [`Messages::run`], and after each event with the token
    /// of [`new`](Self::new).
    pub(crate) fn poll_timeout(&self, now: Instant) -> Instant {
        if !self.is_on() {
            return Instant::FAR_FUTURE;
        }
        let can_answer = self.questions.iter().any(|(_, version, _)| self.is_settled(*version));
        let retry = if can_answer { now + RETRY } else { Instant::FAR_FUTURE };
        let read = self.reader.as_ref().map_or(Instant::FAR_FUTURE, Reader::poll_timeout);
        self.contact.poll_timeout().min(retry).min(read)
    }

    /// Goes on with everything that is under way. Returns whether there is something to send, or to tell a client.
    #[must_use]
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        directory: Option<BorrowedFd<'_>>,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        if !self.is_on() {
            return false;
        }
        self.take_file(now, poll, node);
        self.read_questions(now, node, messages);
        self.write(poll, directory, node);
        let has_answered = self.answer_questions(now, node, messages);
        let has_advanced = self.advance_change(now, node, messages);
        self.ask_for_newer_choice(now, node, messages) | has_advanced | has_answered
    }

    /// The version of the newest choice, which may not be stored yet.
    fn newest(&self) -> Version {
        let new = [&self.to_write, &self.being_written].into_iter().flatten();
        new.map(|choice| choice.version).fold(self.choice.version, Version::max)
    }

    /// The version of the newest choice or of the reservation, whichever is later. The node accepts no earlier one.
    fn newest_or_reserved(&self, now: Instant) -> Version {
        let (reserved, until) = self.reserved;
        let reserved = if now < until { reserved } else { Version::NONE };
        reserved.max(self.newest())
    }

    /// Whether the node can answer a question that waits for this version. It can if the version is stored, or if no
    /// write is left that could store it.
    fn is_settled(&self, version: Version) -> bool {
        version <= self.choice.version || self.to_write.is_none() && self.being_written.is_none()
    }

    /// Reads the questions of other nodes and of this node itself. The core ignores questions in plain datagrams, which
    /// anybody can send.
    fn read_questions<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        messages: &mut Messages,
    ) {
        // While the state directory hangs, this list can fill up. Later questions then wait in the core, and take the
        // places of messages there. So questions leave the list at their deadlines.
        self.questions.retain(|(.., deadline)| now < *deadline);
        while !self.questions.is_full()
            && let Some(request) = messages.core.poll_driver_request()
        {
            let (id, deadline) = (request.id, request.deadline);
            let Some(question) = Question::decode(request.body) else {
                // If there is no room for this refusal, the sender waits until its timeout.
                let _ = messages.core.fail(now, &id);
                continue;
            };
            let version = match question {
                Question::Report => Version::NONE,
                Question::Reserve(version) => {
                    // The reservation has to last for two questions: this one, and the `Adopt` that follows.
                    self.reserve(now, version, answer_timeout(node).times(2));
                    Version::NONE
                }
                Question::Adopt(choice) => {
                    let version = choice.version;
                    self.adopt(now, choice);
                    version
                }
            };
            // There is room.
            let _ = self.questions.push((id, version, deadline));
        }
    }

    /// Reserves `version`: for `time`, this node accepts no earlier one. Ignores a version that is too far ahead, or
    /// not later than [`newest_or_reserved`](Self::newest_or_reserved).
    fn reserve(&mut self, now: Instant, version: Version, time: Duration) {
        if version > self.newest_or_reserved(now) && version.can_be_reserved(self.newest()) {
            self.reserved = (version, now + time);
        }
    }

    /// Accepts a choice. [`write`](Self::write) stores it, and then the node obeys it. This function ignores a choice
    /// whose version is too early, or too far ahead.
    fn adopt(&mut self, now: Instant, choice: Choice) {
        let (version, newest) = (choice.version, self.newest());
        if version > newest
            && version >= self.newest_or_reserved(now)
            && version.can_be_adopted(newest)
        {
            self.has_failed = false;
            self.to_write = Some(choice);
        }
    }

    fn write<const N: usize>(
        &mut self,
        poll: &Poll,
        directory: Option<BorrowedFd<'_>>,
        node: &mut Node<N>,
    ) {
        if let Some(result) = self.store.poll() {
            self.finish_write(result, node);
        }
        if self.store.is_busy() {
            return;
        }
        let Some(choice) = self.to_write.take() else { return };
        let started = directory.map(|directory| {
            self.store.start(self.start_helper, poll, self.token, directory, &choice)
        });
        self.being_written = Some(choice);
        match started {
            // Without a state directory, the choice is only in memory.
            None => self.finish_write(Ok(()), node),
            Some(Err(error)) => self.finish_write(Err(error), node),
            Some(Ok(())) => {}
        }
    }

    fn finish_write<const N: usize>(&mut self, result: Result<(), Errno>, node: &mut Node<N>) {
        let Some(choice) = self.being_written.take() else { return };
        if let Err(error) = result {
            self.has_failed = true;
            let note =
                "cannot write the file `keys` of the state directory, so this node keeps its keys";
            say(Level::Warn, format_args!("note=\"{note}: {}\"", Reason(error)));
            return;
        }
        self.choice = choice;
        self.apply(node);
    }

    fn report<const N: usize>(&self, now: Instant, node: &Node<N>) -> Option<Report> {
        let (keyring, sealing) = node.keyring()?;
        let in_use = keyring.in_use();
        let others = keyring.fingerprints().filter(|key| *key != in_use);
        Some(Report {
            sealing,
            has_failed: self.has_failed,
            keys: [in_use].into_iter().chain(others).collect(),
            reserved: self.newest_or_reserved(now),
            choice: self.choice.clone(),
        })
    }

    fn answer_questions<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let before = self.questions.len();
        if before == 0 {
            return false;
        }
        let Some(report) = self.report(now, node).map(|report| report.encode()) else {
            return false;
        };
        let mut at = 0;
        while let Some((id, version, _)) = self.questions.get(at) {
            if self.is_settled(*version) && messages.core.answer(now, id, &report).is_ok() {
                self.questions.remove(at);
            } else {
                at += 1;
            }
        }
        self.questions.len() < before
    }

    fn advance_change<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let Some(change) = self.change.as_mut().filter(|change| change.end().is_none()) else {
            return false;
        };
        let step = match change.call {
            None => Step::Ask(Question::Reserve(change.version)),
            Some(number) => {
                let add = &mut |member, answer| change.add(member, answer);
                if !read_answers(now, node, messages, number, add) {
                    return false;
                }
                change.call = None;
                change.advance(now, random())
            }
        };
        if let Step::Ask(question) = step {
            let is_asked = |member: &Member<'_>| !change.excluded.contains(member);
            match ask(now, node, messages, &question, &is_asked) {
                Ok(number) => change.call = Some(number),
                Err(_) => change.finish(now, End::Busy),
            }
        }
        true
    }
}

fn random() -> u32 {
    let mut bits = [0; 4];
    match os::fill_random(&mut bits) {
        Ok(()) => u32::from_le_bytes(bits),
        Err(_) => os::now().as_micros() as u32,
    }
}
