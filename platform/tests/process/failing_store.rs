//! The store of the founding claim fails, hangs or is slow while a node takes the claim or gives it back.

use std::{fs, thread};

use nix::sys::signal::Signal;

use crate::claim_store::{KEEPING_COMMAND, REPLACING_COMMAND, Store, marked_claim};
use crate::clock_faults::preload_clocks;
use crate::electing::{Council, hosts};
use crate::harness::{Agent, Directory, children, eventually, run};
use crate::scaled_to_zero::{leave, leave_all, voter_and_member};

/// A skip of the clock would use up the time of a program that still runs.
fn wait_until_programs_have_ended(agent: &Agent) {
    eventually("the agent has no child", || {
        let children = children(agent.pid());
        if children.is_empty() { Ok(()) } else { Err(children.join(" ")) }
    });
}

/// Starts a single node, for [`skip_three_minutes`].
fn start_with_clock_that_skips(store: &Store) -> Council {
    let directory = Directory::new();
    let mut options = store.options(&hosts(1));
    options[0].program = env!("CARGO_BIN_EXE_midge").into();
    options[0].environment.extend([preload_clocks(&directory), ("SLEEP_MS", "180000".into())]);
    Council::start(options)
}

/// Uses up the time of the last node. The agent may end before it answers.
fn skip_three_minutes(agent: &Agent) {
    let _ = agent.get("/v1/status?sleep");
}

/// The store fails once. Then the new node finds the claim of a last node that has not given it back yet.
#[test]
fn new_node_soon_asks_again_after_a_failure_and_while_the_claim_names_another_node() {
    let answers = r#"
echo >>"$0.runs"
case $(wc -l <"$0.runs") in
    1) exit 1 ;;
    2) exec echo 0123456789abcdef replaces ;;
esac"#;
    let store = Store::new(&format!("{answers}{REPLACING_COMMAND}"));
    let council = Council::start(store.options(&hosts(1)));
    council.leader_after(0);
    council.agents[0].wait_for_log(&["event=command_failed option=bootstrap-cmd"]);
}

/// The member still knows the cluster, which has ended without it.
#[test]
fn returning_member_soon_reads_the_claim_again_after_a_failure() {
    let fails = r#"if [ -e "$0.down" ]; then rm "$0.down"; exit 1; fi"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = voter_and_member(&store);
    let token = council.leader_after(0).token;
    leave(&mut council, &[1]);
    leave(&mut council, &[0]);
    fs::write(store.program().with_extension("down"), "").unwrap();
    council.restart(&[1]);
    council.agents[1].wait_for_log(&["event=command_failed option=bootstrap-cmd"]);
    council.leader_after(token);
}

/// The claim changes while the machine of a member sleeps. The member's run has read the store before, and answers
/// afterwards.
#[test]
fn member_reads_the_claim_again_if_its_machine_has_slept_during_the_reading() {
    let answers_late = r#"
if [ -e "$0.down" ] && [ "$MIDGE_EVENT_KIND" = bootstrap_restore ]; then
    claim=$(cat "$0.claim")
    mv "$0.down" "$0.hangs"
    while [ -e "$0.hangs" ]; do sleep 0.1; done
    exec echo "$claim"
fi"#;
    let store = Store::new(&format!("{answers_late}{REPLACING_COMMAND}"));
    let mut options = store.options(&hosts(2));
    let (mut member, directory) = (options.split_off(1), Directory::new());
    let mut council = Council::start(options);
    store.wait_until_read(&council.agents);
    wait_until_programs_have_ended(&council.agents[0]);
    fs::write(store.program().with_extension("down"), "").unwrap();
    member[0].program = env!("CARGO_BIN_EXE_midge").into();
    member[0].environment.push(preload_clocks(&directory));
    council.join(member);
    let member = &council.agents[1];
    eventually("a run hangs", || fs::metadata(store.hanging_marker()).map_err(|_| member.log()));
    member.get("/v1/status?sleep").unwrap();
    member.wait_for_log(&["warn disruption=slept"]);
    let next = marked_claim("01234567", council.leader_after(0).token);
    store.put_claim(&next);
    fs::remove_file(store.hanging_marker()).unwrap();
    member.wait_for_log(&[&format!("bootstrap_claim={next}")]);
}

/// One voter begins a run of the command during an outage. That run goes on with the script `earlier`, and its later
/// runs begin with `later`. Then the outage ends, but the store fails for the other voters. `check` gets that voter.
/// Returns the greatest token from before the end of the outage, too.
fn run_from_before_the_inquiry(
    earlier: &str,
    later: &str,
    check: impl FnOnce(&Agent),
) -> (Store, Council, u64) {
    let scripts = format!(
        r#"
if [ -e "$0.down" ]; then
    rm "$0.down"
    echo "$MIDGE_EVENT_ADDR" >"$0.hangs"
    {earlier}
elif grep -qsxF "$MIDGE_EVENT_ADDR" "$0.hangs"; then
    {later}
elif [ -e "$0.hangs" ]; then
    exit 1
fi"#
    );
    let store = Store::new(&format!("{scripts}{REPLACING_COMMAND}"));
    let council = store.found();
    council.agents.iter().for_each(wait_until_programs_have_ended);
    let [waiting, paused @ ..] = &council.agents[..] else { unreachable!() };
    paused.iter().for_each(|agent| agent.signal(Signal::SIGSTOP));
    fs::write(store.program().with_extension("down"), "").unwrap();
    eventually("a run hangs", || fs::metadata(store.hanging_marker()).map_err(|_| waiting.log()));
    let token = council.claims().iter().map(|claim| claim.token).max().unwrap_or(0);
    paused[0].signal(Signal::SIGCONT);
    check(waiting);
    (store, council, token)
}

#[test]
fn inquiry_does_not_wait_for_a_reading_that_hangs_since_an_outage() {
    let (_store, council, token) = run_from_before_the_inquiry("sleep 1000", ":", |voter| {
        voter.wait_for_log(&["option=bootstrap-cmd", "in favour of a later one"]);
    });
    council.leader_after(token);
}

/// The earlier run repeats the known claim. The later one then shows another founder, and a third run would hang.
#[test]
fn later_reading_counts_if_the_earlier_one_has_brought_no_news() {
    let earlier = r#"until [ -e "$0.later" ]; do sleep 0.1; done
        cat "$0.claim"; : >"$0.answered"; exit"#;
    let later = r#"[ ! -e "$0.later" ] || sleep 1000
        : >"$0.later"; until [ -e "$0.answered" ]; do sleep 0.1; done
        sleep 1; exec echo 0123456789abcdef"#;
    run_from_before_the_inquiry(earlier, later, |voter| {
        voter.wait_for_log(&["bootstrap_claim=0123456789abcdef"]);
    });
}

/// The agent cannot open the pipes for the later run.
#[test]
fn reading_that_hangs_is_ended_if_no_other_can_begin_beside_it() {
    run_from_before_the_inquiry("prlimit --pid $PPID --nofile=8:; sleep 1000", ":", |voter| {
        voter.wait_for_log(&["option=bootstrap-cmd", "cannot start it"]);
        voter.wait_for_log(&["option=bootstrap-cmd", "in favour of a later one"]);
    });
}

/// The store refuses all new requests, but answers the one from before the inquiry.
#[test]
fn reading_from_before_the_inquiry_goes_on_while_later_ones_fail() {
    let earlier = r#": >"$0.failed"; until [ "$(wc -l <"$0.failed")" -ge 6 ]; do sleep 0.2; done
        exec echo 0123456789abcdef"#;
    run_from_before_the_inquiry(earlier, r#"echo >>"$0.failed"; exit 1"#, |voter| {
        voter.wait_for_log(&["bootstrap_claim=0123456789abcdef"]);
    });
}

/// The earlier run hangs, and has something that later ones need, such as the last free process. The first of those
/// fails. The next one tries again until it has that.
#[test]
fn reading_that_hangs_is_ended_before_it_has_blocked_later_ones_for_the_whole_inquiry() {
    let earlier = r#"exec flock "$0.held" sleep 1000"#;
    let later = r#"[ -e "$0.failed" ] || { : >"$0.failed"; exit 1; }
        flock "$0.held" true; exec echo 0123456789abcdef"#;
    let (_store, council, token) = run_from_before_the_inquiry(earlier, later, |voter| {
        voter.wait_for_log(&["option=bootstrap-cmd", "in favour of a later one"]);
        voter.wait_for_log(&["bootstrap_claim=0123456789abcdef"]);
    });
    let claims = council.claims();
    assert!(claims.iter().all(|claim| claim.token <= token), "{claims:?}");
}

/// The later run has started, and does not fail. So nothing suggests that the earlier one is in its way.
#[test]
fn reading_from_before_the_inquiry_goes_on_beside_a_slow_later_one() {
    let earlier =
        r#"until [ -e "$0.later" ]; do sleep 0.2; done; sleep 13; exec echo 0123456789abcdef"#;
    run_from_before_the_inquiry(earlier, r#": >"$0.later"; sleep 1000"#, |voter| {
        voter.wait_for_log(&["bootstrap_claim=0123456789abcdef"]);
    });
}

/// The new reading may be too late, and the earlier one may show a forced recovery. Here, the earlier run prints its
/// answer in two parts: before the later run begins, and after that.
#[test]
fn reading_of_a_slow_store_goes_on_in_the_inquiry() {
    let earlier =
        r#"printf 01234567; until [ -e "$0.later" ]; do sleep 0.1; done; exec echo 89abcdef"#;
    let later = r#"printf junk; : >"$0.later"; sleep 1000"#;
    run_from_before_the_inquiry(earlier, later, |voter| {
        voter.wait_for_log(&["bootstrap_claim=0123456789abcdef"]);
    });
}

/// The claim names another node for so long that the pauses exceed the time of this test. Then the node writes the claim,
/// but the answer is lost.
#[test]
fn node_that_has_waited_long_soon_asks_again_after_a_failure() {
    let answers = r#"
echo >>"$0.runs"
case $(wc -l <"$0.runs") in
    [1-6]) exec echo 0123456789abcdef replaces ;;
    7) echo "$MIDGE_EVENT_ID" >"$0.claim"; exit 1 ;;
esac"#;
    let store = Store::new(&format!("{answers}{REPLACING_COMMAND}"));
    let council = start_with_clock_that_skips(&store);
    let runs = || fs::read(store.program().with_extension("runs")).map_or(0, |it| it.len());
    for run in 1..=7 {
        eventually(
            "the command runs",
            || if runs() >= run { Ok(()) } else { Err(run.to_string()) },
        );
        wait_until_programs_have_ended(&council.agents[0]);
        if run < 7 {
            skip_three_minutes(&council.agents[0]);
        }
    }
    council.agents[0].wait_for_log(&["event=leader "]);
}

/// A leaving node starts the claim command at most once a second. Here, each run during the shutdown takes 1.5 s, so
/// the next run is due as soon as a run ends. The node has to handle the output of one run before it starts the next.
#[test]
fn last_node_gives_the_claim_back_through_a_slow_command() {
    let slow = r#"[ "$MIDGE_EVENT_KIND" = bootstrap ] || sleep 1.5"#;
    let store = Store::new(&format!("{slow}{REPLACING_COMMAND}"));
    let mut council = store.found();
    leave_all(&mut council);
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());
}

#[test]
fn last_node_gives_the_claim_back_although_a_hook_hangs() {
    let store = Store::new(REPLACING_COMMAND);
    let mut options = store.options(&hosts(1));
    options[0].more.extend(["--on-event".into(), "sleep 1000".into()]);
    let mut council = Council::start(options);
    council.leader_after(0);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

/// An elected node waits only 10 s for the claim, and the last node of a cluster may have only 30 s.
#[test]
fn claim_command_and_hooks_do_not_wait_for_each_other() {
    let waits = r#"while [ ! -e "$0.hook" ]; do sleep 0.1; done; : >"$0.command""#;
    let store = Store::new(&format!("{waits}{REPLACING_COMMAND}"));
    let path = store.program().display().to_string();
    let hook = format!(
        r#"--on-event=sh -c ': >"$0.hook"; while [ ! -e "$0.command" ]; do sleep 0.1; done' {path}"#
    );
    let mut options = store.options(&hosts(1));
    options[0].more.push(hook);
    let council = Council::start(options);
    run(&council.agents[0], &["tag", "set", "an=event"]);
    council.leader_after(0);
    let log = council.agents[0].log();
    assert!(!log.contains("event=command_failed"), "{log}");
}

#[test]
fn last_node_reads_the_claim_again_until_the_store_answers() {
    let fails = r#"
if [ "$MIDGE_EVENT_KIND" = bootstrap_read ] && ! grep -qs xxxxxxxx "$0.failed"; then
    printf x >>"$0.failed"
    exit 1
fi"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.leader_after(0);
    leave(&mut council, &[0]);
    assert!(store.program().with_extension("failed").exists());
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());
}

/// The store writes the claim, but its answer is lost, and then it is down for 8 runs of the command.
#[test]
fn founder_that_leaves_asks_until_the_store_answers() {
    let fails = r#"
if ! grep -qs xxxxxxxxx "$0.failed"; then
    [ -e "$0.claim" ] || echo "$MIDGE_EVENT_ID" >"$0.claim"
    printf x >>"$0.failed"
    exit 1
fi"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["event=command_failed"]);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

/// The command gives up on its write, but the store applies it after three readings that show no claim. The node
/// leaves after the `incident`.
fn leave_before_late_write(incident: impl FnOnce(&mut Council)) {
    let delays = r#"
if [ ! -e "$0.claim" ]; then
    [ "$MIDGE_EVENT_KIND" != bootstrap ] || { echo "$MIDGE_EVENT_ID" >"$0.late"; exit 1; }
    printf x >>"$0.readings"
    ! grep -q xxxx "$0.readings" || mv "$0.late" "$0.claim"
fi"#;
    let store = Store::new(&format!("{delays}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["event=command_failed"]);
    incident(&mut council);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

#[test]
fn founder_that_leaves_waits_for_a_write_that_has_failed() {
    leave_before_late_write(|_| {});
}

#[test]
fn founder_that_leaves_waits_for_a_write_from_before_its_restart() {
    leave_before_late_write(|council| {
        wait_until_programs_have_ended(&council.agents[0]);
        council.restart(&[0]);
    });
}

#[test]
fn founder_leaves_without_a_warning_if_its_failed_write_never_arrives() {
    let fails = r#"[ "$MIDGE_EVENT_KIND" != bootstrap ] || exit 1"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["event=command_failed"]);
    leave(&mut council, &[0]);
    let log = council.agents[0].log();
    assert!(store.claim().is_empty() && !log.contains("bootstrap_claim=kept"), "{log}");
}

#[test]
fn node_warns_of_a_command_that_does_not_replace_the_claim() {
    let store = Store::new(KEEPING_COMMAND);
    let council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["warn bootstrap_claim=outdated"]);
}

/// If the agent only wants to read the claim, it does not set `MIDGE_EVENT_ID`. A command that was written for an
/// earlier release may fail then.
#[test]
fn last_node_keeps_the_claim_if_the_command_cannot_read_it() {
    let store = Store::new(&format!("set -u; : $MIDGE_EVENT_ID; {KEEPING_COMMAND}"));
    let mut council = start_with_clock_that_skips(&store);
    council.leader_after(0);
    let (claim, agent) = (store.claim(), &council.agents[0]);
    let answer = thread::scope(|scope| {
        let client = scope.spawn(|| run(agent, &["leave"]));
        agent.wait_for_log(&["event=command_failed", "bootstrap_read"]);
        skip_three_minutes(agent);
        client.join().expect("the command succeeds")
    });
    assert!(
        answer.contains("warning: this node has not given the founding claim back"),
        "{answer}"
    );
    assert!(council.agents[0].wait_for_end().success());
    council.agents[0].wait_for_log(&["warn bootstrap_claim=kept", "--bootstrap-cmd has failed"]);
    assert_eq!(store.claim(), claim);
}

#[test]
fn last_node_says_that_it_keeps_the_claim_if_the_command_hangs() {
    let hangs = r#"[ "$MIDGE_EVENT_KIND" != bootstrap_read ] || sleep 60 3>"$0.hangs""#;
    let store = Store::new(&format!("{hangs}{REPLACING_COMMAND}"));
    let mut council = start_with_clock_that_skips(&store);
    store.wait_until_read(&council.agents);
    let claim = store.claim();
    council.agents[0].signal(Signal::SIGTERM);
    eventually("the command hangs", || {
        fs::metadata(store.hanging_marker()).map_err(|e| e.to_string())
    });
    skip_three_minutes(&council.agents[0]);
    assert!(council.agents[0].wait_for_end().success());
    council.agents[0].wait_for_log(&["bootstrap_claim=kept", "--bootstrap-cmd", "in time"]);
    assert_eq!(store.claim(), claim);
}

#[test]
fn last_node_runs_the_command_again_if_it_has_hung() {
    let store = Store::that_hangs_at_the_end();
    let mut council = Council::start(store.options(&hosts(1)));
    store.wait_until_read(&council.agents);
    leave(&mut council, &[0]);
    assert!(store.hanging_marker().exists());
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

/// The store applies the write of the mark only when the last node has read the claim.
#[test]
fn last_node_gives_the_claim_back_although_its_mark_arrives_late() {
    let delays = r#"case $MIDGE_EVENT_KIND in
        bootstrap_restore) echo "$MIDGE_EVENT_ID" >"$0.hangs"; exit 1 ;;
        bootstrap_end) [ ! -e "$0.hangs" ] || mv "$0.hangs" "$0.claim" ;;
    esac"#;
    let store = Store::new(&format!("{delays}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["event=command_failed", "bootstrap_restore"]);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}
