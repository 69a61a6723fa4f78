//! A program with an embedded agent calls fork(2). This test needs a process of its own. Otherwise, the child would
//! also keep the ports and files of other tests open.

use std::{env, fs, process};

use midge_agent::{Agent, Event, MessageError};
use nix::libc;

#[test]
fn forked_child_has_no_agent() {
    let path = env::temp_dir().join(format!("midge-fork-{}", process::id()));
    let state_dir = path.to_str().expect("UTF-8");
    let builder = Agent::builder("first").bind("127.0.0.1:0").state_dir(state_dir).bootstrap();
    let agent = builder.key([7; 32]).start().expect("it starts");
    agent.events().find(|event| matches!(event, Event::Leader(Some(_)))).expect("a leader");
    let lease = agent.lead().expect("it leads");
    let mut events = agent.events();
    // SAFETY: the child takes no lock and allocates no memory until it ends.
    let child = unsafe { libc::fork() };
    if child == 0 {
        let is_inert = agent.members().is_empty()
            && agent.leader().is_none()
            && agent.lead().is_none()
            && !lease.is_valid()
            && events.next().is_none()
            && agent.send(Vec::new()).wait() == Err(MessageError::Ended)
            && agent.leave().wait().is_ok();
        drop(agent);
        // SAFETY: this only ends the child.
        unsafe { libc::_exit(if is_inert { 0 } else { 1 }) }
    }
    let mut status = -1;
    // SAFETY: the system writes one number.
    assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
    assert_eq!(status, 0);
    assert!(lease.is_valid(), "the child has not ended the agent");
    agent.leave().wait().expect("it leaves");
    fs::remove_dir_all(path).expect("nothing uses it");
}
