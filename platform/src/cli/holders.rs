//! `midge holder` and `midge unlock`.

use core::mem;

use midge::Duration;

use super::call::{Broken, Encoded};
use super::client::{Client, check_reader, explain, refusal, report};
use super::connection::find_agent;
use super::options::Options;
use super::{Failure, write};

/// The version of a lock that nobody holds.
const FREE: &str = "0000000000000000";

/// How long one request waits for a change. Between two, the command notices that its reader has gone.
const WAIT_SECS: u64 = 5;

/// The pause before the next request while the agent is away, or nobody leads.
const RETRY: Duration = Duration::from_millis(100);

/// The agent waits up to 15 s for the holders to end.
const UNLOCK_TIMEOUT: Duration = Duration::from_secs(20);

fn name(options: &Options) -> Encoded<'static> {
    Encoded(options.operands.first().copied().unwrap_or_default())
}

fn version<'a>(client: &'a Client<'_>) -> &'a str {
    client.call.header("midge-version").unwrap_or_default()
}

pub(super) fn holder(options: &Options) -> Result<(), Failure> {
    if options.has("watch") {
        return watch(options);
    }
    let mut client = Client::new(options);
    report(client.ask(format_args!("GET /v1/locks/{}/holders", name(options)))?)?;
    if version(&client) == FREE { Err(Failure::No) } else { Ok(()) }
}

/// Prints the holders now, and after each change. A script that follows them must outlive a restart of the agent.
fn watch(options: &Options) -> Result<(), Failure> {
    let (name, (_, path)) = (name(options), find_agent(options)?);
    let (mut client, mut seen, mut has_trouble) = (Client::new(options), String::new(), false);
    loop {
        let (after, secs) = if seen.is_empty() { (FREE, 0) } else { (&*seen, WAIT_SECS) };
        let start = format_args!("GET /v1/locks/{name}/holders?after={after}&wait={secs}");
        match client.ask_quietly(&path, start) {
            Ok(200) => {
                has_trouble = false;
                if version(&client) != seen {
                    seen.clear();
                    seen.push_str(version(&client));
                    write(client.call.body())?;
                }
            }
            Ok(..500) => return Err(refusal(&client.call)),
            Err(broken @ (Broken::TooLong | Broken::Nonsense)) => return Err(explain(broken)),
            _ if mem::replace(&mut has_trouble, true) => {}
            Ok(_) => _ = refusal(&client.call),
            Err(broken) => _ = explain(broken),
        }
        check_reader(if has_trouble { RETRY } else { Duration::ZERO })?;
    }
}

pub(super) fn unlock(options: &Options) -> Result<(), Failure> {
    let mut client = Client::new(options);
    client.timeout = UNLOCK_TIMEOUT;
    write(client.ask(format_args!("DELETE /v1/locks/{}/holders", name(options)))?)
}
