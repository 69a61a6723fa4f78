//! Tests of the internals of the embedded agent. Those of its public interface are in `platform/tests/embedded`.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak, mpsc};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};

use super::agent::Shutdown;
use super::events::Events;
use super::job::Job;
use super::lease::Lost;
use super::lock::LockRequest;
use super::loop_side::LoopSide;
use super::member::Event;
use super::request::{BroadcastRequest, SendRequest};
use super::shared::{Certainty, Ending, Holding, KEPT_EVENTS, Shared};
use super::thread::{Pages, leave_signals_to_the_program};
use crate::api::memory::Memory;
use crate::api::tests::Cluster;
use crate::cli::OPTIONS;
use crate::clock::monotonic::now_and_slept;

/// A new agent needs a `Memory::empty()`. Instead of writing this value, it takes new pages, whose bytes are all zero.
/// So all bytes of that value must be zero, too.
#[test]
fn memory_of_a_new_agent_is_zero() {
    static EMPTY: Memory = Memory::empty();
    for memory in [&EMPTY, Pages::new().unwrap().memory()] {
        let start = (&raw const *memory).cast::<u8>();
        // SAFETY: `at` is within the memory. The padding between the fields can be read, too: its bytes come from the
        // program file, or from new pages.
        let is_zero = |at| unsafe { start.add(at).read_volatile() == 0 };
        assert!((0..size_of::<Memory>()).all(is_zero));
    }
}

#[test]
fn builder_has_all_options_except_commands_and_log() {
    let source = include_str!("builder.rs");
    let names = OPTIONS.iter().flat_map(|group| group.options).map(|option| option.name());
    let missing: BTreeSet<_> =
        names.filter(|name| !source.contains(&format!("(\"{name}\","))).collect();
    // A program that embeds the agent does the work of these commands itself, and has its own logger.
    let left_out = [
        "bootstrap-cmd",
        "join-cmd",
        "log",
        "on-event",
        "on-leader",
        "publish-cmd",
        "publish-every",
    ];
    assert!(missing.iter().eq(&left_out), "{missing:?}");
}

#[test]
fn reader_that_has_missed_events_gets_the_current_state() {
    let shared = Arc::new(Shared::new().unwrap());
    let mut events = Events::new(Arc::clone(&shared));
    assert_eq!(events.next(), Some(Event::Leader(None)), "the current leader");
    let other = |number: usize| Event::Other { kind: "isolated", text: number.to_string() };
    (0..KEPT_EVENTS).for_each(|number| shared.lock().add_event(other(number)));
    assert_eq!(events.next(), Some(other(0)));
    // Two more events push out the events 0 and 1. The reader has read only event 0.
    (KEPT_EVENTS..KEPT_EVENTS + 2).for_each(|number| shared.lock().add_event(other(number)));
    assert_eq!(events.next(), Some(Event::Lagged));
    assert_eq!(events.next(), Some(Event::Leader(None)));
    shared.lock().add_event(other(7));
    assert_eq!(events.next(), Some(other(7)));
    shared.lock().ended = Some(Ok(()));
    assert_eq!(events.next(), None);
}

/// The node forgets 21 members at once. It can store only 16 events about forgotten members, and loses the other 5.
#[test]
fn members_that_are_forgotten_at_the_same_time_do_not_stay_in_the_list() {
    let mut cluster = Cluster::new(22);
    cluster.run(midge::Duration::from_secs(10));
    let shared = Arc::new(Shared::new().unwrap());
    let mut side = LoopSide::new(Arc::clone(&shared), None);
    let mut count_members = |cluster: &mut Cluster| {
        cluster.record_events();
        let mut state = shared.lock();
        side.follow_events(&cluster.api(), &mut state);
        state.members.len()
    };
    assert_eq!(count_members(&mut cluster), 22);
    for at in 1..22 {
        let now = cluster.now;
        cluster.nodes[at].leave(now);
        cluster.run(midge::Duration::from_millis(100));
    }
    assert_eq!(count_members(&mut cluster), 22);
    cluster.now += midge::Duration::from_secs(700);
    let now = cluster.now;
    cluster.nodes[0].handle_timeout(now);
    assert_eq!(count_members(&mut cluster), 1);
}

/// If the process is paused, the lease can end before the agent renews it. After the pause, the agent can get a new
/// lease in the same leadership.
#[test]
fn job_that_has_ended_with_its_lease_runs_again_in_the_same_leadership() {
    let shared = Arc::new(Shared::new().unwrap());
    let lead_for = |secs| {
        let (now, slept_ns) = now_and_slept();
        let until = now + midge::Duration::from_secs(secs);
        let mut state = shared.lock();
        state.lease.is_known = true;
        state.lease.hold(Certainty { token: 7, until, slept_ns });
        shared.announce(state);
    };
    lead_for(60);
    let (runs, ran) = mpsc::channel();
    let mut count = 0;
    let job = Job::start(Arc::clone(&shared), move |lease| {
        count += 1;
        runs.send((count, "begins")).expect("the test goes on");
        assert!(count > 1 || lease.lost().wait(Duration::MAX));
        runs.send((count, "ends")).expect("the test goes on");
    });
    let next = || ran.recv_timeout(Duration::from_secs(60)).expect("the job runs");
    assert_eq!(next(), (1, "begins"));
    lead_for(0);
    assert_eq!(next(), (1, "ends"));
    lead_for(60);
    assert_eq!([next(), next()], [(2, "begins"), (2, "ends")]);
    // The second run has ended before its lease, so no other run follows.
    assert!(ran.recv_timeout(Duration::from_millis(300)).is_err(), "no other run");
    job.cancel().wait();
}

/// A task of an async runtime. When the last waker of the task is dropped, the task is dropped, too, and with it the
/// future that the task owns. The drop of this future locks the shared state. So a test hangs if the last waker is
/// dropped while the state is locked.
struct Task {
    _owned: Lost,
}

#[expect(clippy::manual_noop_waker, reason = "the waker has to own the task")]
impl Wake for Task {
    fn wake(self: Arc<Self>) {}
}

/// Polls `future` in a new task that owns `owned`. The result shows whether the task still exists.
fn poll_in_task(future: Pin<&mut impl Future>, mut owned: Lost) -> Weak<Task> {
    // The drop of `owned` locks the state only if `owned` has been polled.
    assert!(pin!(&mut owned).poll(&mut Context::from_waker(Waker::noop())).is_pending());
    let task = Arc::new(Task { _owned: owned });
    let reference = Arc::downgrade(&task);
    assert!(future.poll(&mut Context::from_waker(&Waker::from(task))).is_pending());
    reference
}

/// Begins a leadership, and returns the future that waits for its loss.
fn leadership(shared: &Arc<Shared>) -> Lost {
    let (now, slept_ns) = now_and_slept();
    let until = now + midge::Duration::from_secs(3_600);
    shared.lock().lease.hold(Certainty { token: 7, until, slept_ns });
    Lost::new(shared, Holding::Leadership(7))
}

#[test]
fn dropped_future_frees_its_task() {
    let shared = Arc::new(Shared::new().unwrap());
    let lost = leadership(&shared);
    let frees = |poll: &mut dyn FnMut(Lost) -> Weak<Task>| {
        assert_eq!(poll(lost.clone()).strong_count(), 0);
    };
    frees(&mut |owned| poll_in_task(pin!(lost.clone()), owned));
    frees(&mut |owned| poll_in_task(pin!(Shutdown::new(&shared, Ending::Leave)), owned));
    let lock = || LockRequest::new(Arc::clone(&shared), "a".into()).into_future();
    frees(&mut |owned| poll_in_task(pin!(lock()), owned));
    let send = || SendRequest::new(Arc::clone(&shared), Vec::new()).into_future();
    frees(&mut |owned| poll_in_task(pin!(send()), owned));
    let broadcast = || BroadcastRequest::new(Arc::clone(&shared), Vec::new()).into_future();
    frees(&mut |owned| poll_in_task(pin!(broadcast()), owned));

    // The stream stays. Only the future of its next event is dropped.
    let mut events = Events::new(Arc::clone(&shared));
    assert_eq!(events.next(), Some(Event::Leader(None)));
    let mut events = events.stream();
    frees(&mut |owned| poll_in_task(pin!(events.next()), owned));
}

#[test]
fn future_that_moves_to_another_task_frees_the_earlier_one() {
    let shared = Arc::new(Shared::new().unwrap());
    let mut shutdown = Shutdown::new(&shared, Ending::Leave);
    let lost = leadership(&shared);
    let first = poll_in_task(pin!(&mut shutdown), lost.clone());
    assert_eq!(first.strong_count(), 1);
    let second = poll_in_task(pin!(&mut shutdown), lost);
    assert_eq!([&first, &second].map(Weak::strong_count), [0, 1]);
}

#[test]
fn thread_of_the_agent_gets_the_signals_of_faults_although_the_program_blocks_all() {
    let blocked = thread::spawn(|| {
        SigSet::all().thread_block().unwrap();
        leave_signals_to_the_program();
        SigSet::thread_get_mask().unwrap()
    });
    let blocked = blocked.join().unwrap();
    assert!(!blocked.contains(Signal::SIGBUS));
    assert!(blocked.contains(Signal::SIGTERM) && blocked.contains(Signal::SIGCHLD));
}
