//! A tokio service that embeds an agent. The service runs a job while it leads, answers a message, takes a lock, and
//! prints changes of the members and of the leader. The agent runs in a thread of its own, and needs no async
//! runtime.
//!
//! ```text
//! MIDGE_KEY=$(midge keygen) cargo run --package midge-agent --example embedded_tokio
//! ```

use std::env;
use std::error::Error;
use std::time::Duration;

use midge_agent::{Agent, Event, Events, Lease, Message, Unanswered};
use tokio::runtime::Builder;
use tokio::time::sleep;

async fn print_events(events: Events) {
    let mut events = events.stream();
    while let Some(event) = events.next().await {
        match event {
            Event::Member(member) => println!("{} is {}", member.name, member.state),
            Event::Leader(Some(leader)) => println!("{} leads", leader.name),
            _ => {}
        }
    }
}

/// This future is dropped when the lease ends.
async fn lead(lease: Lease) {
    loop {
        println!("working with the token {}", lease.token());
        sleep(Duration::from_secs(1)).await;
    }
}

async fn answer(message: Message) -> Result<Vec<u8>, Unanswered> {
    sleep(Duration::from_millis(10)).await;
    Ok(format!("{} is welcome", message.name).into())
}

async fn serve() -> Result<(), Box<dyn Error>> {
    let state_dir = env::temp_dir().join("midge-example-tokio");
    let agent = Agent::builder("service")
        .cluster("example-tokio")
        .key(env::var("MIDGE_KEY").map_err(|_| "set MIDGE_KEY; midge keygen makes a key")?)
        .bind("127.0.0.1:7010")
        .state_dir(state_dir.to_str().ok_or("the path of the state directory is not UTF-8")?)
        .bootstrap_members(["127.0.0.1:7010"])
        .await?;
    let printer = tokio::spawn(print_events(agent.events()));
    let job = tokio::spawn(agent.while_leader_async(lead));
    tokio::spawn(agent.on_send_async(answer));
    let lock = agent.lock("report").await?;
    println!("this program has the lock, with the token {}", lock.token());
    drop(lock);
    println!("the leader says: {}", String::from_utf8(agent.send("hello").await?.body)?);
    agent.shutdown().await?;
    printer.await?;
    job.await??;
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    Builder::new_current_thread().enable_time().build()?.block_on(serve())
}
