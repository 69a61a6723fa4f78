//! Takes locks as the users of each program do: from midge over its socket, from etcd over gRPC, and from both with
//! their commands.

use std::io;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use etcd_client::LockOptions;
use netlab::{Agent, Kind, etcd};
use tokio::runtime::{Builder, Runtime};

use crate::connection::Connection;

/// The longest wait for an answer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// How long [`LockClient::lock_with_retries`] waits for an answer of etcd before it asks again. Without a leader, etcd
/// reports an error only after 7 s.
const ETCD_RETRY: Duration = Duration::from_millis(500);

/// A connection to an agent.
pub(crate) enum LockClient {
    Midge(Connection),
    /// All locks of a client share its lease.
    Etcd {
        client: Box<etcd_client::Client>,
        lease: i64,
        runtime: Runtime,
    },
}

/// A lock that a client holds: the fencing token from midge, or the key of the lock in etcd.
pub(crate) struct Held(String);

impl LockClient {
    /// Connects to an agent. The client does not renew its locks. etcd releases them when `ttl` has passed since this
    /// call. midge releases each lock after 60 s, whatever `ttl` is.
    pub(crate) fn connect(agent: &Agent, ttl: Duration) -> io::Result<Self> {
        if matches!(agent.kind(), Kind::Midge(_)) {
            return Connection::open(agent.socket(), Some(TIMEOUT)).map(Self::Midge);
        }
        // It runs in the thread of the caller, so a request waits for no other thread.
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let url = etcd::client_url(agent.address());
        let mut client = finish(&runtime, TIMEOUT, etcd_client::Client::connect([url], None))?;
        let lease = finish(&runtime, TIMEOUT, client.lease_grant(ttl.as_secs() as i64, None))?.id();
        Ok(Self::Etcd { client: Box::new(client), lease, runtime })
    }

    /// Waits until the client gets a lock.
    pub(crate) fn lock(&mut self, name: &str) -> io::Result<Held> {
        self.try_lock(name, TIMEOUT)
    }

    /// Like [`lock`](Self::lock), but repeats a failed request for up to 60 s, because there may be no leader.
    pub(crate) fn lock_with_retries(&mut self, name: &str) -> io::Result<Held> {
        let start = Instant::now();
        loop {
            match self.try_lock(name, ETCD_RETRY) {
                Err(_) if start.elapsed() < TIMEOUT => thread::sleep(Duration::from_millis(10)),
                held => return held,
            }
        }
    }

    fn try_lock(&mut self, name: &str, etcd_timeout: Duration) -> io::Result<Held> {
        match self {
            Self::Midge(connection) => {
                let answer =
                    connection.ask(&format!("PUT /v1/locks/{name}?wait=60&ttl=60"), "")?.body;
                let rest = answer.split_once("\"token\":");
                let token = rest.and_then(|(_, rest)| rest.split([',', '}']).next());
                let missing = || io::Error::other(format!("no token in {answer}"));
                token.map(|token| Held(token.into())).ok_or_else(missing)
            }
            Self::Etcd { client, lease, runtime } => {
                let options = LockOptions::new().with_lease(*lease);
                let answer = finish(runtime, etcd_timeout, client.lock(name, Some(options)))?;
                Ok(Held(String::from_utf8_lossy(answer.key()).into()))
            }
        }
    }

    /// Releases a lock of this client.
    pub(crate) fn unlock(&mut self, name: &str, Held(held): &Held) -> io::Result<()> {
        match self {
            Self::Midge(connection) => {
                connection.ask(&format!("DELETE /v1/locks/{name}?token={held}"), "").map(drop)
            }
            Self::Etcd { client, runtime, .. } => {
                finish(runtime, TIMEOUT, client.unlock(held.as_str())).map(drop)
            }
        }
    }

    /// Whether the client still holds a lock.
    pub(crate) fn holds(&mut self, name: &str, Held(held): &Held) -> bool {
        match self {
            Self::Midge(connection) => {
                connection.ask(&format!("GET /v1/locks/{name}?token={held}"), "").is_ok()
            }
            Self::Etcd { client, runtime, .. } => {
                let answer = finish(runtime, TIMEOUT, client.get(held.as_str(), None));
                answer.is_ok_and(|answer| answer.count() == 1)
            }
        }
    }
}

/// Waits for the answer to a request to etcd.
fn finish<T>(
    runtime: &Runtime,
    timeout: Duration,
    request: impl Future<Output = Result<T, etcd_client::Error>>,
) -> io::Result<T> {
    let answer = runtime.block_on(async { tokio::time::timeout(timeout, request).await });
    answer?.map_err(io::Error::other)
}

/// The command that runs `true` with a lock: `midge lock`, or `lock` of the `etcdctl` that lies beside `etcd`.
pub(crate) fn lock_command(agent: &Agent, name: &str) -> Command {
    let mut command;
    if let Kind::Etcd(server) = agent.kind() {
        command = Command::new(server.with_file_name("etcdctl"));
        command.args(["--endpoints", &etcd::client_url(agent.address()), "lock", name, "true"]);
    } else {
        command = Command::new(agent.kind().program());
        command.args(["lock", name, "--api"]).arg(agent.socket()).args(["--", "true"]);
    }
    command.env_clear().env("PATH", "/usr/bin:/bin");
    command
}
