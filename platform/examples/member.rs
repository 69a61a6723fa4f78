//! A program that joins a cluster, and prints the address of each new leader. The other members can be agents, programs
//! like this one, or firmware.
//!
//! Here, the program runs at the address 10.0.0.7, and joins through the member 10.0.0.1. The file `midge.key` has the
//! key of the cluster. The second command lists the members:
//!
//! ```text
//! cargo run --package midge-agent --example member -- 10.0.0.7 10.0.0.1
//! midge members --api 10.0.0.7.sock
//! ```

use std::env;
use std::error::Error;

use midge_agent::{Agent, Event};

fn main() -> Result<(), Box<dyn Error>> {
    let mut addresses = env::args().skip(1);
    let own = addresses.next().ok_or("usage: member ADDRESS SEED...")?;
    let agent = Agent::builder("program")
        .key_file("midge.key")
        .bind(&own)
        .join(addresses)
        .state_dir(format!("{own}.state"))
        .api(format!("{own}.sock"))
        .start()?;
    for event in agent.events() {
        match event {
            Event::Leader(Some(leader)) => println!("leader {}", leader.address),
            Event::Leader(None) => println!("no leader"),
            _ => {}
        }
    }
    Ok(())
}
