//! A job of `while_leader` draws the leadership to its node, or fails if that node can never lead.

use super::*;

fn wait_for_job_tag(observer: &Agent, name: &str, value: Option<&str>) {
    wait_for(
        observer,
        |event| matches!(event, Event::Member(member) if member.name == name && member.tag("leader-job") == value),
    );
}

#[test]
fn leadership_moves_to_the_only_node_with_a_job() {
    let directory = Directory::new();
    let first = founder("first", &directory).lease(LEASE).start().expect("it starts");
    let before = wait_for_lease(&first);
    let second = builder("second").join([address(&first, "first")]).eligible_after(Duration::ZERO);
    let second = second.state_dir(directory.path("second")).start().expect("it starts");
    let (report, reports) = mpsc::channel();
    let job = second.while_leader(move |lease| report.send(lease.token()).expect("it is read"));
    assert!(reports.recv_timeout(LONG).expect("the job runs") > before);
    assert!(first.lead().is_none());
    assert_eq!(job.check(), Ok(()));
}

#[test]
fn tag_is_set_after_two_seconds_and_goes_with_the_last_job() {
    let directory = Directory::new();
    let agent = builder("first").state_dir(directory.path("first")).start().expect("it starts");
    let start = Instant::now();
    let [one, other] = [(); 2].map(|()| agent.while_leader(|_| {}));
    wait_for_job_tag(&agent, "first", Some("yes"));
    assert!(start.elapsed() >= Duration::from_secs(2));
    thread::sleep(Duration::from_millis(200));
    one.cancel().wait();
    // The agent has handled the end of the job when it has set this tag.
    agent.set_tag("marker", "1").expect("a tag");
    wait_for(&agent, |event| matches!(event, Event::Member(own) if own.tag("marker").is_some()));
    assert_eq!(agent.remove_tag("leader-job"), Err(TagError::Held));
    other.cancel().wait();
    wait_for_job_tag(&agent, "first", None);
}

#[test]
fn job_fails_on_a_node_that_can_never_vote() {
    let directory = Directory::new();
    let tagged = builder("a").state_dir(directory.path("a")).voter("never");
    for (builder, cause) in [(builder("a"), "no state directory"), (tagged, "--voter never")] {
        let agent = builder.start().expect("it starts");
        let job = agent.while_leader(|_| {});
        let error = job.check().expect_err("it fails at once");
        assert!(error.to_string().contains(cause), "{error}");
        assert_eq!(job.wait(), Err(error));
    }
}

#[test]
fn waiting_job_fails_when_its_node_gets_the_tag_voter_never() {
    let directory = Directory::new();
    let agent = builder("first").state_dir(directory.path("first")).start().expect("it starts");
    let job = agent.while_leader(|_| {});
    wait_for_job_tag(&agent, "first", Some("yes"));
    agent.set_tag("voter", "never").expect("a tag");
    job.wait().expect_err("it can never run");
    wait_for_job_tag(&agent, "first", None);
}

#[test]
fn node_without_a_state_directory_keeps_the_tag_voter_never() {
    let agent = builder("first").start().expect("it starts");
    assert_eq!(agent.remove_tag("voter"), Err(TagError::NoStateDir));
    assert_eq!(agent.set_tag("voter", "auto"), Err(TagError::NoStateDir));
}
