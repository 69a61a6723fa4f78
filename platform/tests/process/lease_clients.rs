//! Clients that ask each agent again and again whether it leads, to check that two agents never lead at the same time.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::claims::Claim;
use crate::harness::request;

/// The length of the client leases. It is longer than the time between two requests to an agent. So if two agents led
/// at the same time, they would grant client leases that overlap. It is shorter than any lease of a leader, because a
/// leader grants no client lease that is longer than its own lease.
const CLIENT_LEASE: Duration = Duration::from_millis(300);

/// Clients that continuously ask each agent whether it leads.
pub(crate) struct Clients {
    is_over: Arc<AtomicBool>,
    claims: Arc<Mutex<Vec<Claim>>>,
    threads: Vec<JoinHandle<()>>,
}

impl Clients {
    pub(crate) fn start(sockets: &[PathBuf]) -> Self {
        let (is_over, claims) =
            (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
        let start = Instant::now();
        let start_client = |(agent, socket): (usize, &PathBuf)| {
            let (is_over, claims) = (Arc::clone(&is_over), Arc::clone(&claims));
            let socket = socket.clone();
            thread::spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    claims.lock().expect("no client panics").extend(ask(agent, &socket, start));
                    thread::sleep(Duration::from_millis(10));
                }
            })
        };
        let threads = sockets.iter().enumerate().map(start_client).collect();
        Self { is_over, claims, threads }
    }

    /// Stops the clients. Returns the client leases that they got, sorted by their start.
    pub(crate) fn end(&mut self) -> Vec<Claim> {
        self.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().expect("no client panics");
        }
        let mut claims = core::mem::take(&mut *self.claims.lock().expect("no client panics"));
        claims.sort_by_key(|claim| claim.from_us);
        claims
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Asks an agent for a client lease. `None` if the agent does not lead, does not run, or answers too late.
fn ask(agent: usize, socket: &Path, start: Instant) -> Option<Claim> {
    let elapsed_us = || start.elapsed().as_micros() as u64;
    let asked_us = elapsed_us();
    let path = format!("/v1/leader?for={}", CLIENT_LEASE.as_millis());
    let (_, answer) = request(socket, "GET", &path).ok()?;
    let answered_us = elapsed_us();
    let answer: Value = serde_json::from_str(&answer).ok()?;
    let token = answer["token"].as_u64().filter(|_| answer["valid"] == "yes")?;
    Claim::from_answer(agent, token, (asked_us, answered_us), CLIENT_LEASE.as_micros() as u64)
}
