//! Tests of [`Agent`]: agents that run in threads of a program, and not in processes of their own.

mod awaiting;
mod claim_store;
mod jobs;
mod symbols;

use std::error::Error;
use std::future::{Future, IntoFuture};
use std::io::{Read, Write};
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};
use std::{env, fs, process};

use midge::State;
use midge_agent::{
    Agent, Builder, Event, LockError, MemberAnswer, MessageError, OwnerError, StartError, TagError,
    Unanswered,
};

/// Longer than any step takes on a busy machine.
const LONG: Duration = Duration::from_secs(60);

/// A new directory, which is removed at the end of the test.
struct Directory(PathBuf);

impl Directory {
    fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let path = env::temp_dir().join(format!("midge-embedded-{}-{count}", process::id()));
        fs::create_dir(&path).expect("a new directory");
        Self(path)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().expect("UTF-8").to_owned()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The lease in tests that fail if the leader loses its leadership. On a busy machine, heartbeats may be late, and a
/// shorter lease could end.
const LEASE: Duration = Duration::from_secs(4);

/// An agent on loopback with a short period.
fn builder(name: &str) -> Builder {
    without_key(name).key([7; 32])
}

fn without_key(name: &str) -> Builder {
    let period = Duration::from_millis(100);
    Agent::builder(name).cluster("test").bind("127.0.0.1:0").period(period).clockbound("off")
}

/// The first node of a cluster. It founds a council, and leads.
fn founder(name: &str, directory: &Directory) -> Builder {
    builder(name).state_dir(directory.path(name)).bootstrap()
}

fn address(agent: &Agent, name: &str) -> SocketAddr {
    agent.members().into_iter().find(|member| member.name == name).expect("it is a member").address
}

/// Returns the first event for which `fits` returns `true`. The events begin with the present members and leader. So if
/// a member has joined before this call, there is an event for it, too.
fn wait_for(agent: &Agent, mut fits: impl FnMut(&Event) -> bool) -> Event {
    let (mut events, deadline) = (agent.events(), Instant::now() + LONG);
    loop {
        let event = events.next_within(deadline.saturating_duration_since(Instant::now()));
        let event = event.expect("the event comes in time");
        if fits(&event) {
            return event;
        }
    }
}

fn wait_for_leader(agent: &Agent, name: &str) {
    wait_for(agent, |event| matches!(event, Event::Leader(Some(leader)) if leader.name == name));
}

/// Waits until this agent certainly leads, and returns its fencing token.
fn wait_for_lease(agent: &Agent) -> u64 {
    eventually("the node leads", || agent.lead()).token()
}

fn eventually<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + LONG;
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < deadline, "{what}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Sends a request to the socket at `path`, and returns the whole answer.
fn ask(path: &str, request: &str) -> String {
    let mut stream = UnixStream::connect(path).expect("the agent listens");
    let request = format!("{request} HTTP/1.0\r\nAccept: application/json\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    answer
}

/// Waits for a future in this thread, without a runtime.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let (mut future, mut context) = (pin!(future), Context::from_waker(&waker));
    loop {
        match future.as_mut().poll(&mut context) {
            Poll::Ready(value) => return value,
            Poll::Pending => {
                let start = Instant::now();
                thread::park_timeout(LONG);
                assert!(start.elapsed() < LONG, "the future wakes this thread");
            }
        }
    }
}

#[test]
fn agents_in_one_process_form_a_cluster() {
    let directory = Directory::new();
    let first = founder("first", &directory).lease(LEASE).start().expect("it starts");
    let seed = address(&first, "first");
    let others =
        ["second", "third"].map(|name| builder(name).join([seed]).start().expect("it starts"));
    for agent in [&first, &others[0], &others[1]] {
        let mut missing = vec!["first", "second", "third"];
        wait_for(agent, |event| {
            if let Event::Member(member) = event {
                missing.retain(|name| *name != member.name);
            }
            missing.is_empty()
        });
        wait_for_leader(agent, "first");
        assert_eq!(agent.leader().expect("a leader").name, "first");
        assert_eq!(agent.members().len(), 3);
    }
    assert!(others[0].lead().is_none());
    let lease = first.lead().expect("it leads");
    assert!(lease.is_valid() && lease.token() > 0);
    assert!(!lease.lost().wait(LEASE + Duration::from_secs(1)), "the agent prolongs the lease");

    others[0].set_tag("grpc", "10.0.0.7:5000").expect("a tag");
    assert_eq!(others[0].set_tag("grpc", "a,b=c"), Err(TagError::Invalid));
    assert_eq!(others[0].set_tag("long", &"x".repeat(1_000)), Err(TagError::Invalid));
    wait_for(
        &others[1],
        |event| matches!(event, Event::Member(member) if member.tag("grpc") == Some("10.0.0.7:5000")),
    );
    others[0].remove_tag("grpc").expect("the tag is removed");
    wait_for(
        &others[1],
        |event| matches!(event, Event::Member(member) if member.name == "second" && member.tag("grpc").is_none()),
    );

    others[0].leave().wait().expect("it leaves");
    assert_eq!(others[0].set_tag("a", "b"), Err(TagError::Ended));
    wait_for(
        &first,
        |event| matches!(event, Event::Member(member) if member.name == "second" && member.state == State::Left),
    );
}

#[test]
fn lock_is_held_by_one_agent_at_a_time() {
    let directory = Directory::new();
    let first = founder("first", &directory).start().expect("it starts");
    let second = builder("second").join([address(&first, "first")]).start().expect("it starts");
    wait_for_leader(&second, "first");
    let lock = first.lock("nightly").wait(LONG).expect("a free lock");
    assert!(lock.is_held());
    let refused = second.lock("nightly").wait(Duration::ZERO).expect_err("it is held");
    assert!(matches!(&refused, LockError::Held(text) if text.contains("first")), "{refused}");
    let refused = second.lock("").wait(LONG).expect_err("a wrong name");
    assert!(matches!(refused, LockError::Invalid(_)), "{refused}");
    // A dropped request never gets the lock.
    drop(second.lock("nightly").into_future());
    let next = thread::scope(|scope| {
        let waiting = scope.spawn(|| block_on(second.lock("nightly").into_future()));
        thread::sleep(Duration::from_millis(300));
        assert!(!waiting.is_finished());
        let token = lock.token();
        drop(lock);
        let next = waiting.join().expect("no panic").expect("the lock");
        assert!(next.token() > token && next.is_held());
        next
    });
    drop(second);
    // The drop makes the second agent leave, so nothing renews its lock.
    assert!(next.lost().wait(LONG) && !next.is_held());
}

#[test]
fn lock_is_watched_revoked_and_kept() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    let lock = first.lock("a").note("here").wait(LONG).expect("a free lock");
    let held = second.holders("a").wait().expect("an answer");
    let [holder] = &held.holders[..] else { panic!("{held:?}") };
    assert_eq!((holder.token, &*holder.name, &*holder.note), (lock.token(), "first", "here"));
    thread::scope(|scope| {
        let watcher = scope.spawn(|| second.holders("a").after(held.version, LONG).wait());
        let unlock = scope.spawn(|| second.unlock("a").wait());
        assert!(lock.lost().wait(LONG));
        assert!(!watcher.is_finished() && !unlock.is_finished());
        drop(lock);
        assert_eq!(unlock.join().expect("no panic").expect("an answer"), 1);
        assert_eq!(watcher.join().expect("no panic").expect("an answer").held, 0);
    });
    assert_eq!(second.unlock("a").wait().expect("an answer"), 0);
    drop(first.lock("a").at_least(LONG).wait(LONG).expect("a free lock"));
    let refused = second.lock("a").wait(Duration::from_millis(200)).expect_err("it is kept");
    assert!(matches!(refused, LockError::Held(_)), "{refused}");
}

/// A leader and a member with the tag `role=web`. Each of them knows the other one.
fn pair(directory: &Directory) -> (Agent, Agent) {
    let first = founder("first", directory).lease(LEASE).start().expect("it starts");
    let second = builder("second").join([address(&first, "first")]).tag("role", "web").start();
    let second = second.expect("it starts");
    wait_for_leader(&second, "first");
    wait_for(
        &first,
        |event| matches!(event, Event::Member(member) if member.tag("role").is_some()),
    );
    (first, second)
}

#[test]
fn handlers_answer_messages() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    first.on_send(|message| Ok([message.name.as_bytes(), b" says ", &message.body].concat()));
    let answer = second.send("hi").wait().expect("an answer");
    assert_eq!((&*answer.name, &*answer.body), ("first", &b"second says hi"[..]));
    assert_eq!(answer.from, address(&first, "first"));
    assert_eq!(Some(answer.token), first.lead().map(|lease| lease.token()));
    let answer = block_on(first.send("hi").into_future()).expect("an answer");
    assert_eq!(answer.body, b"first says hi");
    // A new handler replaces the old one.
    first.on_send(|message| Ok(message.body.clone()));
    let longest = vec![7; 16_384];
    assert_eq!(second.send(&*longest).wait().expect("an answer").body, longest);

    for agent in [&first, &second] {
        agent.on_broadcast(|message| {
            assert_eq!(message.token, None);
            Ok(message.body.to_ascii_uppercase())
        });
    }
    let mut answers = second.broadcast("hi").wait().expect("it has receivers");
    let mut names: Vec<_> = answers.by_ref().map(|answer| (answer.name, answer.result)).collect();
    names.sort_by(|(a, _), (b, _)| a.cmp(b));
    let expected = ["first", "second"].map(|name| (name.to_owned(), Ok(b"HI".to_vec())));
    assert_eq!(names, expected);
    assert!(answers.is_complete());
    let mut answers = first.broadcast("hi").tag("role", "web").wait().expect("a receiver").stream();
    let name = |answer: Option<MemberAnswer>| answer.map(|answer| answer.name);
    assert_eq!(name(block_on(answers.next())).as_deref(), Some("second"));
    assert_eq!(name(block_on(answers.next())), None);
}

#[test]
fn program_chooses_receivers_and_finds_owners() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    for agent in [&first, &second] {
        agent.on_broadcast(|message| Ok(message.body.clone()));
    }
    assert_eq!(first.send("hi").to("second").wait().expect("an answer").name, "second");
    let error = first.send("hi").to("third").wait();
    assert_eq!(error, Err(MessageError::NoMember("to 'third': there is no such member".into())));
    let hi = first.broadcast("hi");
    let to = hi.clone().to(address(&first, "second"));
    for request in [to, hi.clone().skip_self(), hi.tag("role", "db").tag("role", "web")] {
        let names: Vec<_> = request.wait().expect("a receiver").map(|it| it.name).collect();
        assert_eq!(names, ["second"]);
    }

    let owners = |agent: &Agent, tags| {
        let owner = |key: u8| agent.owner(&key.to_string(), tags).expect("an owner").name;
        (0..64).map(owner).collect::<Vec<_>>()
    };
    assert_eq!(owners(&first, &[]), owners(&second, &[]));
    assert!(owners(&first, &[]).contains(&"first".into()));
    assert_eq!(owners(&first, &[("role", "db"), ("role", "web")]), ["second"; 64]);
    assert_eq!(first.owner("a", &[("role", "db")]), Err(OwnerError::NoMember));
    assert!(matches!(first.owner("", &[]), Err(OwnerError::Invalid(_))));
    assert!(matches!(first.owner("a", &[("a", "1,b=2")]), Err(OwnerError::Invalid(_))));
    second.leave().wait().expect("it leaves");
    assert_eq!(second.owner("a", &[]), Err(OwnerError::Ended));
}

#[test]
fn answers_are_not_complete_if_the_agent_ends_before_they_come() {
    let agent = builder("first").start().expect("it starts");
    agent.on_broadcast(|_| {
        loop {
            thread::park();
        }
    });
    let mut answers = agent.broadcast("hi").wait().expect("a receiver");
    agent.leave().wait().expect("it leaves");
    assert_eq!(answers.next(), None);
    assert!(!answers.is_complete());
}

/// Reads a file. Like many functions, this one returns a boxed error, which does not implement `Error` itself.
/// Handlers can still use `?` on the result.
fn read(path: &str) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>> {
    Ok(fs::read(path)?)
}

#[test]
fn agent_goes_on_while_handlers_hang_panic_or_fail() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    first.on_send(|message| match &*message.body {
        b"hang" => loop {
            thread::park();
        },
        b"panic" => panic!("this panic is a part of the test"),
        b"fail" => Ok(read("/does/not/exist")?),
        b"flood" => Ok(vec![0; 16_385]),
        _ => Ok(message.body.clone()),
    });
    let failed = "the leader has not answered: its program has failed";
    let flood = format!("{failed}: too much output; an answer has at most 16384 bytes");
    for (message, failed) in [("panic", failed), ("fail", failed), ("flood", &flood)] {
        let error = second.send(message).wait().expect_err("no answer");
        assert_eq!(error, MessageError::HandlerFailed(failed.into()), "{message}");
    }
    let short = Duration::from_millis(300);
    let hanging: Vec<_> =
        (0..5).map(|_| second.send("hang").timeout(short).into_future()).collect();
    for _ in 0..20 {
        assert_eq!(second.send("hi").wait().expect("an answer").body, b"hi");
    }
    for future in hanging {
        let error = block_on(future).expect_err("no answer");
        assert!(matches!(&error, MessageError::Lost(text) if text.contains("may have handled")));
    }
    assert!(first.lead().is_some(), "the agent goes on");
    // The agent can stop while handlers hang.
    first.shutdown().wait().expect("it stops");
}

/// Nothing happens in this cluster that wakes the loop of the agent. So the loop has to wake up by itself when the time
/// of the request is over.
#[test]
fn request_for_a_lock_ends_in_time_without_a_leader() {
    let agent = builder("lonely").start().expect("it starts");
    thread::sleep(Duration::from_secs(2));
    for wait in [Duration::ZERO, Duration::from_secs(1)] {
        let (sender, answer) = mpsc::channel();
        let lock = agent.lock("a");
        thread::spawn(move || sender.send(lock.wait(wait).map(drop)));
        let answer = answer.recv_timeout(LONG).expect("an answer in time");
        assert!(matches!(answer, Err(LockError::NoLeader(_))), "{answer:?}");
    }
}

#[test]
fn message_of_an_agent_that_has_just_started_waits_for_the_leader() {
    let directory = Directory::new();
    let (first, _second) = pair(&directory);
    first.on_send(|message| Ok(message.body.clone()));
    let third = builder("third").join([address(&first, "first")]).start().expect("it starts");
    assert_eq!(third.send("hi").wait().expect("an answer").body, b"hi");
}

#[test]
fn declined_message_is_reported_as_not_handled() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    first.on_send(|_| Err(Unanswered::Declined));
    let error = second.send("hi").timeout(Duration::from_secs(1)).wait().expect_err("no answer");
    assert!(!matches!(error, MessageError::Lost(_) | MessageError::HandlerFailed(_)), "{error:?}");
}

#[test]
fn message_errors_have_types_and_the_texts_of_the_command_line() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    let alone = builder("alone").start().expect("it starts");
    let error = alone.send("hi").wait().expect_err("no leader");
    assert!(matches!(&error, MessageError::NoLeader(text) if text.starts_with("no council: ")));
    let error = second.send("hi").wait().expect_err("no handler");
    assert!(matches!(&error, MessageError::NoHandler(text) if text.contains("no program there")));
    let error = second.send([0; 16_385]).wait().expect_err("too long");
    assert_eq!(error, MessageError::Invalid("a message has at most 16384 bytes".into()));
    let error = first.broadcast("hi").tag("role", "db").wait().expect_err("no receiver");
    assert_eq!(error, MessageError::NoMember("no live member has these tags".into()));
    for (key, value) in [("", ""), ("role", "web,role=web"), ("role=web,role", "web")] {
        let error = first.broadcast("hi").tag(key, value).wait().expect_err("a wrong tag");
        assert!(matches!(error, MessageError::Invalid(_)), "{error:?}");
    }
    for answer in first.broadcast("hi").wait().expect("two receivers") {
        assert!(matches!(answer.result, Err(MessageError::NoHandler(_))), "{answer:?}");
    }
    second.leave().wait().expect("it leaves");
    assert_eq!(second.send("hi").wait(), Err(MessageError::Ended));
    assert_eq!(second.broadcast("hi").wait().expect_err("no agent"), MessageError::Ended);
}

#[test]
fn start_errors_have_types_and_the_texts_of_the_command_line() {
    let directory = Directory::new();
    let agent = founder("first", &directory).start().expect("it starts");
    let again = founder("first", &directory).start().expect_err("the directory is in use");
    assert!(matches!(again, StartError::StateDirInUse(_)), "{again:?}");
    let path = directory.path("first");
    let text =
        format!("--state-dir: {path}: another agent uses it; give each agent its own directory");
    assert_eq!(again.to_string(), text);
    let port = address(&agent, "first").to_string();
    let taken = builder("second").bind(&*port).start().expect_err("the port is in use");
    assert!(matches!(taken, StartError::PortInUse(_)), "{taken:?}");
    for (builder, text) in [
        (builder("a").join(["x y"]), "--join: `x y`: "),
        (builder("a").cluster(""), "--cluster: ``: "),
        (builder(""), "--name: ``: "),
        (builder("a").api(""), "--api: `` is not the path of a socket"),
        (builder("a").bootstrap(), "--bootstrap, --bootstrap-members, --bootstrap-cmd: add "),
        (builder("a").tag("role", "web,zone=eu"), "--tag: "),
        (builder("a").tag("role=web", "1"), "--tag: "),
        (builder("a").voters(2), "--voters: `2` is none of auto, 1, 3, 5 or 7"),
    ] {
        let error = builder.start().expect_err(text);
        assert!(matches!(error, StartError::Option(_)), "{error:?}");
        assert!(error.to_string().starts_with(text), "{error}");
    }
    block_on(agent.shutdown()).expect("it ends");
    // The first agent has freed its port and its directory. The next agent uses both, so it is the same voter, and
    // leads again.
    let agent = founder("first", &directory).bind(port).start().expect("it starts again");
    wait_for_leader(&agent, "first");
}

#[test]
fn dropped_agent_leaves_and_frees_its_port() {
    let first = builder("first").start().expect("it starts");
    let seed = address(&first, "first");
    let second = builder("second").join([seed]).start().expect("it starts");
    let events = second.events();
    wait_for(&first, |event| matches!(event, Event::Member(member) if member.name == "second"));
    let port = address(&second, "second");
    drop(second);
    wait_for(
        &first,
        |event| matches!(event, Event::Member(member) if member.name == "second" && member.state == State::Left),
    );
    // `count` returns when the agent has ended. Then its port is free.
    assert!(events.count() > 0);
    UdpSocket::bind(port).expect("a free port");
}

#[test]
fn agent_that_has_stopped_does_not_claim_to_have_left() {
    let directory = Directory::new();
    let agent = founder("first", &directory).start().expect("it starts");
    agent.shutdown().wait().expect("it stops");
    let error = agent.leave().wait().expect_err("it is still a member");
    assert!(error.to_string().contains("stopped without leaving"), "{error}");
    // Without a state directory, `shutdown` makes the agent leave.
    let agent = builder("second").start().expect("it starts");
    agent.shutdown().wait().expect("it leaves");
    agent.leave().wait().expect("it has left");
}

#[test]
fn job_runs_once_for_each_leadership_and_again_after_a_panic() {
    let directory = Directory::new();
    let agent = founder("first", &directory).lease(LEASE).start().expect("it starts");
    let (report, reports) = mpsc::channel();
    let mut count = 0;
    let job = agent.while_leader(move |lease| {
        count += 1;
        assert!(count > 1, "this panic is a part of the test");
        report.send((lease.token(), true)).expect("the test goes on");
        assert!(lease.lost().wait(LONG));
        report.send((lease.token(), lease.is_valid())).expect("the test goes on");
    });
    let (token, leads) = reports.recv_timeout(LONG).expect("it runs again after the panic");
    assert!(leads);
    assert!(reports.recv_timeout(Duration::from_secs(2)).is_err(), "the job still runs");
    agent.shutdown().wait().expect("it ends");
    assert_eq!(reports.recv_timeout(LONG), Ok((token, false)));
    job.cancel().wait();
    assert!(reports.recv().is_err(), "the job does not run again");
    assert!(agent.lead().is_none());
}

#[test]
fn removed_handler_gets_no_message_and_is_dropped() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    let value = Arc::new(());
    let captured = Arc::clone(&value);
    let old = first.on_send(move |_| Ok(format!("{captured:?}").into()));
    assert_eq!(second.send("hi").wait().expect("an answer").body, b"()");
    let new = first.on_send(|message| Ok(message.body.clone()));
    // The new handler has replaced the old one already. So removing the old one changes nothing.
    old.remove();
    assert_eq!(second.send("hi").wait().expect("an answer").body, b"hi");
    assert_eq!(Arc::strong_count(&value), 1, "the old handler was dropped");
    new.remove();
    let error = second.send("hi").wait().expect_err("no handler");
    assert!(matches!(error, MessageError::NoHandler(_)), "{error:?}");
    first.on_send(|_| Ok(b"again".to_vec()));
    assert_eq!(second.send("hi").wait().expect("an answer").body, b"again");
}

#[test]
fn message_finds_no_handler_after_a_hanging_one_was_removed() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    let (begins, begun) = mpsc::channel();
    let handler = first.on_send(move |_| {
        begins.send(()).expect("the test goes on");
        loop {
            thread::park();
        }
    });
    let _hangs = second.send("hi").into_future();
    begun.recv_timeout(LONG).expect("the handler gets the message");
    handler.remove();
    let error = second.send("hi").wait().expect_err("no handler");
    assert!(matches!(error, MessageError::NoHandler(_)), "{error:?}");
}

#[test]
fn agent_in_a_program_answers_midge_commands() {
    let directory = Directory::new();
    let path = directory.path("api.sock");
    let agent = builder("first").api(&*path).start().expect("it starts");
    let answer = ask(&path, "GET /v1/status");
    assert!(answer.contains("first"), "{answer}");
    // If a command changes the tags, the program gets an event.
    let answer = ask(&path, "POST /v1/tags?set=role=web");
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    wait_for(
        &agent,
        |event| matches!(event, Event::Member(member) if member.tag("role") == Some("web")),
    );
    agent.leave().wait().expect("it leaves");
    assert!(!fs::exists(&path).expect("the directory can be read"));
}

/// Writes a key file with a key for each of these bytes.
fn write_keys(path: &str, bytes: &[u8]) {
    use std::os::unix::fs::PermissionsExt;

    let lines: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}").repeat(32)).collect();
    fs::write(path, lines.join("\n")).expect("a new file");
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("its own file");
}

#[test]
fn agent_starts_only_with_one_source_of_keys_or_with_sealing_off() {
    let key = "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83v+/RWeJA=";
    for (builder, why) in [
        (without_key("a"), "midge keygen"),
        (without_key("a").seal("accept"), "key_file"),
        (without_key("a").key([7; 31]), "is no key"),
        (without_key("a").key(""), "no key"),
        (without_key("a").key(key).key_file("/x"), "only one"),
        (without_key("a").key(key).seal("off"), "--seal off"),
        (without_key("a").key_file(key), "looks like a key"),
        (without_key("a").bind(key), "looks like a key"),
    ] {
        let error = builder.start().expect_err(why).to_string();
        assert!(error.contains(why) && !error.contains(&key[..20]), "{error}");
    }
    assert!(!format!("{:?}", without_key("a").key(key)).contains("113, 56"));
    drop(without_key("a").seal("off").start().expect("it starts"));
}

#[test]
fn key_that_is_added_to_the_file_lets_in_those_who_have_it_as_bytes_or_text() {
    let directory = Directory::new();
    let file = directory.path("key");
    write_keys(&file, &[1]);
    let first = without_key("a").key_file(&file).start().expect("it starts");
    write_keys(&file, &[1, 0x5e]);
    for (name, key) in [("b", vec![0x5e; 32]), ("c", "5e".repeat(32).into_bytes())] {
        let other = without_key(name).key(key).join([address(&first, "a")]).start();
        let other = other.expect("it starts");
        wait_for(&other, |event| matches!(event, Event::Member(member) if member.name == "a"));
    }
}
