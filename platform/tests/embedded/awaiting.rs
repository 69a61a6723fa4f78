//! A program can await whatever takes time, with or without a runtime.

use std::sync::mpsc;

use super::*;

#[test]
fn events_can_be_awaited() {
    let agent = builder("first").start().expect("it starts");
    let mut events = agent.events().stream();
    let first = block_on(events.next()).expect("the agent runs");
    assert!(matches!(first, Event::Member(member) if member.name == "first"));
    drop(agent);
    block_on(async { while events.next().await.is_some() {} });
}

/// Awaits every type of future that the agent offers.
async fn use_all(directory: &Directory) {
    let agent = founder("first", directory).lease(LEASE).await.expect("it starts");
    let taken = founder("first", directory).await.expect_err("the directory is in use");
    assert!(matches!(taken, StartError::StateDirInUse(_)), "{taken:?}");
    let mut events = agent.events().stream();
    while !matches!(events.next().await, Some(Event::Leader(Some(_)))) {}
    let handler = agent.on_broadcast(|message| Ok(message.body.clone()));
    let mut answers = agent.broadcast("hi").await.expect("a receiver");
    assert_eq!(answers.next().await.expect("an answer").result, Ok(b"hi".to_vec()));
    assert!(answers.next().await.is_none() && answers.is_complete());
    handler.remove();
    let error = agent.send("hi").await.expect_err("no handler");
    assert!(matches!(error, MessageError::NoHandler(_)), "{error:?}");

    let lock = agent.lock("nightly").await.expect("a free lock");
    let refused = agent.lock("nightly").within(Duration::ZERO).await.expect_err("it is held");
    assert!(matches!(refused, LockError::Held(_)), "{refused}");
    let lease = agent.lead().expect("it leads");
    let (begins, begun) = mpsc::channel();
    let job = agent.while_leader(move |lease| {
        begins.send(()).expect("the test goes on");
        block_on(lease.lost());
    });
    begun.recv_timeout(LONG).expect("the job runs");
    let (lost_lease, lost_lock, job_end) = (lease.lost(), lock.lost(), job.cancel());
    agent.leave().await.expect("it leaves");
    lost_lease.await;
    lost_lock.await;
    job_end.await;
    assert!(!lease.is_valid() && !lock.is_held() && events.next().await.is_some());
}

#[test]
fn everything_that_waits_can_be_awaited_without_a_runtime() {
    block_on(use_all(&Directory::new()));
}

#[test]
fn everything_that_waits_can_be_awaited_with_tokio() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(use_all(&Directory::new()));
}

#[test]
fn aborted_task_does_not_get_the_lock_that_it_waits_for() {
    let directory = Directory::new();
    let agent = founder("first", &directory).start().expect("it starts");
    wait_for_leader(&agent, "first");
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(async {
        let lock = agent.lock("nightly").await.expect("a free lock");
        let waiting = tokio::spawn(agent.lock("nightly").into_future());
        let lost = tokio::spawn(lock.lost());
        tokio::task::yield_now().await;
        waiting.abort();
        assert!(waiting.await.expect_err("it was aborted").is_cancelled());
        assert!(!lost.is_finished());
        drop(lock);
        lost.await.expect("no panic");
        let lock = agent.lock("nightly").within(LONG).await.expect("nothing holds it");
        assert!(lock.is_held());
    });
}

#[test]
fn agent_ends_if_the_future_of_its_start_is_dropped() {
    let directory = Directory::new();
    drop(founder("first", &directory).into_future());
    let deadline = Instant::now() + LONG;
    // The directory is free as soon as the agent has ended.
    while let Err(error) = founder("first", &directory).start() {
        assert!(Instant::now() < deadline, "{error}");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn async_handler_works_on_several_messages_in_the_runtime_of_the_program() {
    let directory = Directory::new();
    let (first, second) = pair(&directory);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime.expect("a runtime").block_on(async {
        let handler = tokio::spawn(first.on_send_async(|message| async move {
            tokio::time::sleep(Duration::from_millis(1)).await;
            match &*message.body {
                b"hang" => std::future::pending().await,
                b"panic" => panic!("this panic is a part of the test"),
                _ => Ok(message.body),
            }
        }));
        let hanging = first.send("hang").timeout(2 * LONG).into_future();
        let error = second.send("panic").await.expect_err("no answer");
        assert!(matches!(error, MessageError::HandlerFailed(_)), "{error:?}");
        assert_eq!(first.send("hi").await.expect("an answer").body, b"hi");
        handler.abort();
        let error = hanging.await.expect_err("no answer");
        assert!(matches!(error, MessageError::HandlerFailed(_)), "{error:?}");
        let error = second.send("hi").await.expect_err("no handler");
        assert!(matches!(error, MessageError::NoHandler(_)), "{error:?}");
    });
}

#[test]
fn async_call_is_dropped_at_its_deadline_even_if_its_handler_is_replaced() {
    let agent = builder("first").start().expect("it starts");
    let (sender, calls) = mpsc::channel();
    let future = agent.on_broadcast_async(move |_| {
        let (alive, dropped) = mpsc::channel::<()>();
        sender.send(dropped).expect("the test waits");
        async move {
            let _alive = alive;
            std::future::pending().await
        }
    });
    thread::spawn(|| block_on(future));
    // The sender's own end wakes all futures of this agent, so it has to be another one.
    let other = builder("second").join([address(&agent, "first")]).start().expect("it starts");
    wait_for(&other, |event| matches!(event, Event::Member(member) if member.name == "first"));
    let _sent = other.send("").to("first").timeout(Duration::from_secs(3)).into_future();
    let dropped = calls.recv_timeout(LONG).expect("a call");
    agent.on_broadcast(|_| Ok(Vec::new()));
    assert_eq!(
        dropped.recv_timeout(Duration::from_secs(20)),
        Err(mpsc::RecvTimeoutError::Disconnected)
    );
}

#[test]
fn async_and_blocking_handlers_replace_each_other() {
    let agent = builder("first").start().expect("it starts");
    let ask = || agent.send("").to("first").wait().expect("an answer").body;
    let serve = || {
        let future = agent.on_broadcast_async(|_| async { Ok(b"async".into()) });
        thread::spawn(|| block_on(future))
    };
    let replaced = serve();
    assert_eq!(ask(), b"async");
    agent.on_broadcast(|_| Ok(b"blocking".into()));
    replaced.join().expect("it ends");
    assert_eq!(ask(), b"blocking");
    let last = serve();
    assert_eq!(ask(), b"async");
    agent.leave().wait().expect("it leaves");
    last.join().expect("it ends with the agent");
}

#[test]
fn async_job_is_dropped_when_its_lease_ends() {
    let directory = Directory::new();
    let first = founder("first", &directory).lease(LEASE).start().expect("it starts");
    let (report, reports) = mpsc::channel();
    let job = first.while_leader_async(move |lease| {
        // Only the future of the run has this sender.
        let (alive, run) = mpsc::channel::<()>();
        report.send((lease, run)).expect("it is read");
        async move {
            let _alive = alive;
            std::future::pending().await
        }
    });
    let job = thread::spawn(|| block_on(job));
    let (lease, run) = reports.recv_timeout(LONG).expect("the job runs");
    // The leadership goes to a node that may vote, because this one no longer wants to.
    let second = builder("second").join([address(&first, "first")]).eligible_after(Duration::ZERO);
    let _second = second.state_dir(directory.path("second")).start().expect("it starts");
    first.set_tag("voter", "never").expect("a tag");
    assert_eq!(run.recv_timeout(LONG), Err(mpsc::RecvTimeoutError::Disconnected));
    assert!(!lease.is_valid());
    job.join().expect("no panic").expect_err("this node can never lead again");
}
