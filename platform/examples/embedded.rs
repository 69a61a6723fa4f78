//! A service that knows the other nodes, runs one job on the leader only, and sends the leader each line of its input.
//!
//! Make a key, and start it three times, each in a terminal of its own:
//!
//! ```text
//! (umask 077; midge keygen >midge.key)
//! cargo run --package midge-agent --example embedded -- 7001
//! cargo run --package midge-agent --example embedded -- 7002
//! cargo run --package midge-agent --example embedded -- 7003
//! ```
//!
//! The first time, no node leads until all three run. Press Ctrl-D in the terminal of the leader, and another node
//! leads.

use std::error::Error;
use std::time::{Duration, SystemTime};
use std::{env, io, thread};

use midge_agent::{Agent, Event, Lease};

const MEMBERS: [&str; 3] = ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"];

/// The job that runs only on the leader. When the lease has ended, another node may run the job. So the job checks the
/// lease before each step, and each step is short.
fn report(lease: &Lease) {
    println!("this node leads, with the token {}", lease.token());
    while !lease.lost().wait(Duration::from_secs(2)) {
        println!("the leader's report at {:?}", SystemTime::now());
    }
    println!("this node does not lead any more");
}

fn main() -> Result<(), Box<dyn Error>> {
    let port = env::args().nth(1).ok_or("usage: embedded PORT, from 7001 to 7003")?;
    let state_dir = env::temp_dir().join(format!("midge-example-{port}"));
    let agent = Agent::builder(format!("service-{port}"))
        .cluster("example")
        .key_file("midge.key")
        .bind(format!("127.0.0.1:{port}"))
        .bootstrap_members(MEMBERS)
        .state_dir(state_dir.to_str().ok_or("the path of the state directory is not UTF-8")?)
        .start()?;
    agent.while_leader(report).check()?;

    let events = agent.events();
    thread::spawn(|| {
        for event in events {
            match event {
                Event::Member(member) => println!("{} is {}", member.name, member.state),
                Event::Leader(Some(leader)) => println!("{} leads", leader.name),
                Event::Leader(None) => println!("no leader"),
                _ => {}
            }
        }
    });

    agent.on_send(|message| {
        println!("{} says: {}", message.name, String::from_utf8_lossy(&message.body));
        Ok(b"noted".to_vec())
    });
    // The work of this service: it sends each line to the leader, until its input ends.
    for line in io::stdin().lines() {
        match agent.send(line?).wait() {
            Ok(answer) => {
                println!("{} answers: {}", answer.name, String::from_utf8_lossy(&answer.body));
            }
            Err(error) => println!("{error}"),
        }
    }
    // If this node leads, it first transfers its leadership. It remains a voter, because it may start again later. To
    // make the node give up its vote, call `agent.leave()` instead.
    agent.shutdown().wait()?;
    Ok(())
}
