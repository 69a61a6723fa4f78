//! Runs a job on the leader only. Start three nodes: `leader 127.0.0.1`, `leader 127.0.0.2` and `leader 127.0.0.3`.
//! All need the same key: `export MIDGE_KEY=$(midge keygen)`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1).ok_or("usage: leader ADDRESS")?;
    let agent = midge_agent::Agent::builder(&address)
        .key(std::env::var("MIDGE_KEY").map_err(|_| "set MIDGE_KEY; midge keygen makes a key")?)
        .bind(&address)
        .bootstrap_members(["127.0.0.1", "127.0.0.2", "127.0.0.3"])
        .state_dir(format!("{address}.state"))
        .start()?;
    let job =
        agent.while_leader(|lease| println!("the job runs here, with token {}", lease.token()));
    job.wait()?; // until the agent ends; fails if this node can never lead
    Ok(())
}
