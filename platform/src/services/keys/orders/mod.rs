//! The choice of a key for the whole cluster: `midge key list`, `midge key use` and `midge key remove`.
//!
//! Each node stores a [`Choice`], and all nodes obey the one with the latest version. `docs/messages.md` has the rules.

mod change;
mod choice;
mod question;
#[cfg(test)]
mod tests;

use std::ffi::CStr;
use std::os::fd::BorrowedFd;

use heapless::Vec;
use log::Level;
use midge::message::{Failure, Fault, Kind, RequestId};
use midge::seal::{Keyring, SESSION_BYTES};
use midge::{Address, Duration, Instant, Member, Node};
use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;

pub(crate) use change::{Change, End, Excluded, Objection, Objections, Wish};
pub use choice::{Choice, Version};
pub use question::{Question, Report};

use super::{Reader, log_sealing};
use crate::services::messages::{Messages, Progress};
use crate::services::refusal::{Cause, Refusal, check_running};
use crate::sys::files::{read_bytes, replace};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::logger::say;
use crate::sys::os::{self, Reason};
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

/// The file of the choice in the state directory.
const FILE: &CStr = c"keys";

/// How long agents have to answer, plus [`TIME_PER_MEMBER`].
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// The agent asks 64 members at a time, so each group has time for two round trips of 160 ms: to connect, and to ask.
const TIME_PER_MEMBER: Duration = Duration::from_millis(5);

/// How long this node keeps the result of a change for the client that asked for the change.
const RESULT_LIFETIME: Duration = Duration::from_secs(2);

/// How soon this node tries again to send an answer, if there was no room for it.
const RETRY: Duration = Duration::from_millis(10);

/// How many questions can wait for their answers.
const QUESTIONS: usize = 16;

/// The time between two comparisons of choices with another member: as a rule, after new members have come, and after
/// a failure or when a member seals with another key.
const COMPARE_USUALLY: Duration = Duration::from_secs(60);
const COMPARE_AFTER_JOIN: Duration = Duration::from_secs(10);
const COMPARE_SOON: Duration = Duration::from_secs(1);

/// The keys of this node, as operators have chosen them.
#[derive(Debug)]
pub(crate) struct KeyOrders {
    /// Whether the node has keys.
    is_on: bool,
    start_helper: helper::Start,
    token: Token,
    /// `None` if the node has no key file.
    reader: Option<Reader>,
    /// The keys that this node was last given, before the choice removes any.
    in_file: Option<Keyring>,
    /// The choice that this node obeys.
    choice: Choice,
    /// A newer choice that a helper is storing.
    writing: Option<(Choice, Helper)>,
    /// A choice that is newer than both.
    to_write: Option<Choice>,
    /// Until this instant, the node accepts no choice with an earlier version than this one.
    reserved: (Version, Instant),
    /// The questions that this node still has to answer. Each has the version that the node must store before it
    /// answers, and the time until which the sender waits.
    questions: Vec<(RequestId, Version, Instant), QUESTIONS>,
    /// The number of the last change.
    last_number: u32,
    change: Option<Change>,
    comparison: Comparison,
}

/// From time to time, this node compares its choice with that of another member, because one of them may have been away.
#[derive(Debug, Default)]
struct Comparison {
    /// How many members were live at the last look, this node included.
    live: u32,
    /// The number of the open request.
    call: Option<u32>,
    due: Instant,
    asked_at: Instant,
    /// This member seals with another key, so it is next.
    preferred: Option<Address>,
}

impl KeyOrders {
    /// Starts without a choice. An event with `token` means that a helper has answered.
    pub(crate) fn new(is_on: bool, start_helper: helper::Start, token: Token) -> Self {
        Self {
            is_on,
            start_helper,
            token,
            reader: None,
            in_file: None,
            choice: Choice::NONE,
            writing: None,
            to_write: None,
            reserved: (Version::NONE, Instant::ZERO),
            questions: Vec::new(),
            last_number: 0,
            change: None,
            comparison: Comparison::default(),
        }
    }

    /// Reads the stored choice, and makes the keys of the node obey it. `file` is where these keys came from.
    pub(crate) fn start<const N: usize>(
        &mut self,
        file: Option<&'static str>,
        directory: Option<BorrowedFd<'_>>,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) {
        // `accept` makes the memory for messages resident, so a node without a key does not call it.
        let Some((keyring, _)) = node.keyring() else { return };
        messages.core.accept(Kind::Driver, true);
        self.reader = file.map(|path| Reader::new(os::now(), path, keyring));
        self.in_file = Some(keyring.clone());
        match directory.map(read_file) {
            Some(Ok(choice)) => self.choice = choice,
            None | Some(Err(Errno::ENOENT)) => {}
            Some(Err(error)) => complain("read", "asks others which key to use", error),
        }
        self.apply(node);
    }

    /// Makes [`run`](Self::run) read the key file again.
    pub(crate) fn reload(&mut self) {
        self.reader.iter_mut().for_each(Reader::refresh);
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
        let version = self.newest_or_reserved(now).next(random());
        self.change = Some(Change::new(wish, excluded, self.last_number, version));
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
        let mut due = self.reader.as_ref().map_or(Instant::FAR_FUTURE, Reader::poll_timeout);
        if self.comparison.live > 1 && self.comparison.call.is_none() {
            due = due.min(self.comparison.due);
        }
        if self.questions.iter().any(|(_, version, _)| self.is_settled(*version)) {
            due = due.min(now + RETRY);
        }
        due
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
        if !self.is_on {
            return false;
        }
        if let Some(reader) = &mut self.reader
            && let Some(keyring) = reader.run(now, self.start_helper, poll, self.token)
        {
            self.in_file = Some(keyring);
            self.apply(node);
            log_sealing(node);
        }
        let has_asked = self.compare(now, node, messages);
        self.read_questions(now, node, messages);
        if let Err(error) = self.write(poll, directory, node) {
            complain("write", "keeps its keys", error);
        }
        has_asked
            | self.answer_questions(now, node, messages)
            | self.advance_change(now, node, messages)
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
        if !has_key {
            let note = "the cluster seals with this key, and this node does not have it: add it";
            say(Level::Warn, format_args!("key={} note=\"{note}\"", self.choice.in_use));
        } else if version > 0 {
            say(Level::Info, format_args!("key_version={version} seals_with={in_use}"));
        }
    }

    /// The version of the newest choice, which may not be stored yet.
    fn newest(&self) -> Version {
        let writing = self.writing.as_ref().map(|(choice, _)| choice);
        self.to_write.as_ref().or(writing).unwrap_or(&self.choice).version
    }

    /// The node accepts no earlier version than this one.
    fn newest_or_reserved(&self, now: Instant) -> Version {
        let (reserved, until) = self.reserved;
        if now < until { reserved.max(self.newest()) } else { self.newest() }
    }

    /// Whether this version is stored, or no write is left that could store it.
    fn is_settled(&self, version: Version) -> bool {
        version <= self.choice.version || self.newest() == self.choice.version
    }

    /// Accepts a choice, unless it is too old. The node obeys it when it is stored.
    fn adopt(&mut self, now: Instant, choice: Choice) {
        if choice.version > self.newest() && choice.version >= self.newest_or_reserved(now) {
            self.to_write = Some(choice);
        }
    }

    /// Stores the newest choice, and obeys it. A helper writes the file, so that the loop never waits for the disk.
    fn write<const N: usize>(
        &mut self,
        poll: &Poll,
        directory: Option<BorrowedFd<'_>>,
        node: &mut Node<N>,
    ) -> Result<(), Errno> {
        let mut result = Ok(());
        // A helper that was killed has answered nothing.
        let mut answer = [Errno::EIO as u8];
        if let Some((choice, _)) =
            self.writing.take_if(|(_, helper)| helper.read(&mut answer).is_ok())
        {
            if answer == [0] {
                self.choice = choice;
                self.apply(node);
            } else {
                result = Err(Errno::from_raw(answer[0].into()));
            }
        }
        let Some(choice) = self.to_write.take_if(|_| self.writing.is_none()) else { return result };
        if directory.is_none() {
            self.choice = choice;
            self.apply(node);
        } else {
            let work = Work { run: write_file, kind: 0, directory, input: &choice.to_file() };
            let helper = Helper::start(self.start_helper, poll, self.token, &work)?;
            self.writing = Some((choice, helper));
        }
        result
    }

    /// Reads the questions of other nodes and of this node itself. The core ignores questions in plain datagrams.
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
            let (id, deadline, mut awaited) = (request.id, request.deadline, Version::NONE);
            match Question::decode(request.body) {
                // The reservation has to last for two questions: this one, and the `Adopt` that follows.
                Some(Question::Reserve(version)) if version > self.newest_or_reserved(now) => {
                    self.reserved = (version, now + answer_timeout(node).times(2));
                }
                Some(Question::Report | Question::Reserve(_)) => {}
                Some(Question::Adopt(choice)) => {
                    awaited = choice.version;
                    self.adopt(now, choice);
                }
                None => {
                    // If there is no room for this refusal, the sender waits until its timeout.
                    let _ = messages.core.fail(now, &id, Fault::Unknown);
                    continue;
                }
            }
            // There is room.
            let _ = self.questions.push((id, awaited, deadline));
        }
    }

    fn answer_questions<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        messages: &mut Messages,
    ) -> bool {
        let mut has_answered = false;
        while let Some(at) = self.questions.iter().position(|(_, it, _)| self.is_settled(*it))
            && let Some((keyring, sealing)) = node.keyring()
        {
            let mut keys: Vec<_, _> = keyring.fingerprints().collect();
            let in_use = keys.iter().position(|key| *key == keyring.in_use());
            keys.swap(0, in_use.unwrap_or(0));
            let (reserved, choice) = (self.newest_or_reserved(now), self.choice.clone());
            let report = Report { sealing, keys, reserved, choice }.encode();
            if messages.core.answer(now, &self.questions[at].0, &report).is_err() {
                break;
            }
            self.questions.swap_remove(at);
            has_answered = true;
        }
        has_answered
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
        let question = match change.call {
            None => Some(Question::Reserve(change.version)),
            Some(number) => {
                let add = &mut |member, answer| change.add(member, answer);
                if !read_answers(now, node, messages, number, add) {
                    return false;
                }
                change.advance(now, random())
            }
        };
        if let Some(question) = question {
            match ask(now, node, messages, &question, &|member| !change.excluded.contains(member)) {
                Ok(number) => change.call = Some(number),
                Err(_) => change.finish(now, End::Busy),
            }
        }
        true
    }

    /// Offers this node's choice to one member when that is due, and adopts the choice in the answer. So both end up with
    /// the newer one. Returns whether there is something to send.
    fn compare<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        messages: &mut Messages,
    ) -> bool {
        if let Some(number) = self.comparison.call {
            let is_over =
                read_answers(now, node, messages, number, &mut |_, answer| match answer {
                    Ok(report) => self.adopt(now, report.choice),
                    Err(_) => self.comparison.due = now + COMPARE_SOON,
                });
            self.comparison.call.take_if(|_| is_over);
        }
        let Comparison { live: known, call, due, asked_at, preferred } = &mut self.comparison;
        let status = node.status();
        // A suspect member that recovers is no new one, unless this node has been alone.
        let live = if status.alive < 2 { status.alive } else { status.alive + status.suspect };
        let before = core::mem::replace(known, live);
        if let Some(member) = node.poll_member_with_other_key() {
            (*preferred, *due) = (Some(member), (*asked_at + COMPARE_SOON).min(*due));
        }
        if before < 2 {
            *due = now;
        } else if live > before {
            // The cluster may have been divided. The pause is random, so that not all nodes ask at the same moment.
            let soon = now + Duration::from_millis((random() % 2_048).into());
            *due = soon.max(*asked_at + COMPARE_AFTER_JOIN).min(*due);
        }
        if live < 2 || call.is_some() || now < *due {
            return false;
        }
        // An answer counts only in a sealed datagram, and a node without locks has no messages either.
        let can_answer = |it: &Member<'_>| {
            it.is_live() && !it.own && node.has_sealed(it.address) && !it.refuses_locks()
        };
        let candidates =
            || node.members(0).filter(|(_, it)| can_answer(it)).map(|(_, it)| it.address);
        let chosen =
            preferred.take().filter(|it| node.member(*it).is_some_and(|it| can_answer(&it)));
        let chosen =
            chosen.or_else(|| candidates().nth(random() as usize % candidates().count().max(1)));
        let question = Question::Adopt(self.choice.clone());
        *call = ask(now, node, messages, &question, &|it| Some(it.address) == chosen).ok();
        (*asked_at, *due) =
            (now, now + if call.is_some() { COMPARE_USUALLY } else { COMPARE_AFTER_JOIN });
        call.is_some()
    }
}

fn answer_timeout<const N: usize>(node: &Node<N>) -> Duration {
    let status = node.status();
    ANSWER_TIMEOUT + TIME_PER_MEMBER.times(status.alive + status.suspect)
}

/// Asks some live members, which may include this node. Returns the number of the request.
fn ask<const N: usize>(
    now: Instant,
    node: &mut Node<N>,
    messages: &mut Messages,
    question: &Question,
    is_asked: &dyn Fn(&Member<'_>) -> bool,
) -> Result<u32, Refusal> {
    let is_meant = |member: &Member<'_>| member.is_live() && is_asked(member);
    messages.call(node, now, Kind::Driver, &is_meant, &question.encode(), answer_timeout(node))
}

/// Passes each new answer or failure to `take`. Returns whether the request is over. If answers are lost, the last
/// failure has the address of this node.
fn read_answers<const N: usize>(
    now: Instant,
    node: &Node<N>,
    messages: &mut Messages,
    number: u32,
    take: &mut dyn FnMut(Address, Result<Report, Failure>),
) -> bool {
    while let Progress::Next(outcome) = messages.progress(number) {
        // Another release may answer in a format that this one does not know.
        let read = |(body, _)| Report::decode(body).ok_or(Failure::ProgramFailed(Fault::Unknown));
        take(outcome.from, outcome.result.and_then(read));
        messages.finish_outcome(number);
    }
    match messages.progress(number) {
        Progress::Waits => return false,
        Progress::Cut(_) => take(node.status().own.address, Err(Failure::Lost)),
        _ => {}
    }
    messages.end_call(now, number);
    true
}

/// A damaged file is the error `EBADMSG`.
fn read_file(directory: BorrowedFd<'_>) -> Result<Choice, Errno> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
    let mut space = [0; choice::BYTES];
    let len = read_bytes(&openat(directory, FILE, flags, Mode::empty())?, &mut space)?;
    Choice::from_file(&space[..len]).ok_or(Errno::EBADMSG)
}

/// The work of the helper: writes the file, and sends the number of the error, or 0.
fn write_file(socket: &Socket, work: &Work<'_>) {
    let Some(directory) = work.directory else { return };
    let written = replace(directory, [c"keys.new", FILE], work.input);
    let _ = socket.send(&[written.err().map_or(0, error_byte)]);
}

fn complain(verb: &str, result: &str, error: Errno) {
    let (file, why) = ("the file `keys` of the state directory", Reason(error));
    say(Level::Warn, format_args!("note=\"cannot {verb} {file}, so this node {result}: {why}\""));
}

fn random() -> u32 {
    os::random_or_time() as u32
}
