//! A tokio service that embeds an agent. The service takes a lock, and prints changes of the members and of the leader.
//! The agent runs in a thread of its own, and needs no async runtime.
//!
//! ```text
//! MIDGE_KEY=$(midge keygen) cargo run --package midge-agent --example embedded_tokio
//! ```

use std::env;
use std::error::Error;

use midge_agent::{Agent, Event, Events};
use tokio::runtime::Builder;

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
    let lock = agent.lock("report").await?;
    println!("this program has the lock, with the token {}", lock.token());
    drop(lock);
    agent.shutdown().await?;
    printer.await?;
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    Builder::new_current_thread().build()?.block_on(serve())
}
