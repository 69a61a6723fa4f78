//! The agent of midge for Linux. It shows which nodes of a cluster are alive, which one leads, and which hold locks.
//!
//! It runs as the program `midge`, or in a thread of your program:
//!
//! ```
//! use midge_agent::{Agent, Event};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = std::env::temp_dir().join(format!("midge-example-{}", std::process::id()));
//! # let directory = directory.to_str().expect("UTF-8");
//! # let key = [7; 32];
//! let agent = Agent::builder("web-1")
//!     .cluster("shop")
//!     .key(key) // from `midge keygen`, the same on all nodes; or `key_file`
//!     .bind("127.0.0.1:7000") // without it, all addresses of the machine, port 6434
//!     .state_dir(directory) // such as /var/lib/shop
//!     .bootstrap_members(["127.0.0.1:7000"]) // 1, 3, 5 or 7 founders, the same list on each
//!     .start()?;
//! for event in agent.events() {
//!     if let Event::Leader(Some(leader)) = event {
//!         println!("{} leads", leader.name);
//!         break;
//!     }
//! }
//! if let Some(lease) = agent.lead() {
//!     println!("this node leads, with the fencing token {}", lease.token());
//! }
//! agent.leave().wait()?;
//! # std::fs::remove_dir_all(directory)?;
//! # Ok(())
//! # }
//! ```
//!
//! - [`Builder`] has the options of `midge agent`, under the same names.
//! - [`Agent::events`] returns the present members and the leader, and then each change.
//! - [`Agent::while_leader`] runs a job on the leader only. With [`Agent::lock`], a job runs on one node at a time.
//! - [`Agent::send`] sends a request to the leader. [`Agent::on_send`] sets the function that answers.
//! - [`Agent::broadcast`] sends a request to all members. [`Agent::on_broadcast`] sets the function that answers.
//! - `examples/leader.rs` is a program with a job for the leader. `examples/embedded.rs` is a small service.
//!
//! # Threads and futures
//!
//! A method that takes time returns a value with a method `wait`, which blocks the thread. In an async program,
//! `.await` that value instead, with any runtime. Iterators have a method `stream` for async programs.
//!
//! If the program drops a future, the agent cancels the operation. For example, it stops waiting for a lock. But
//! [`Agent::leave`], [`Agent::shutdown`] and [`Job::cancel`] take effect even if their futures are dropped.
//!
//! ```
//! use std::time::Duration;
//!
//! use midge_agent::{Agent, Event};
//!
//! async fn serve(key: &[u8], state_dir: &str) -> Result<(), Box<dyn std::error::Error>> {
//!     let builder = Agent::builder("web-1").cluster("shop").key(key).bind("127.0.0.1:7004");
//!     let agent = builder.state_dir(state_dir).bootstrap_members(["127.0.0.1:7004"]).await?;
//!     let mut events = agent.events().stream();
//!     while !matches!(events.next().await, Some(Event::Leader(Some(_))) | None) {}
//!
//!     let lock = agent.lock("nightly").within(Duration::from_secs(5)).await?;
//!     let lost = tokio::spawn(lock.lost()); // ends when this program does not hold the lock any more
//!     drop(lock);
//!     lost.await?;
//!
//!     agent.on_send(|message| Ok(message.body.to_ascii_uppercase()));
//!     assert_eq!(agent.send("hello").await?.body, b"HELLO");
//!     agent.leave().await?;
//!     Ok(())
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = std::env::temp_dir().join(format!("midge-async-{}", std::process::id()));
//! # let (key, state_dir) = (&[7; 32], directory.to_str().expect("UTF-8"));
//! tokio::runtime::Builder::new_current_thread().build()?.block_on(serve(key, state_dir))?;
//! # // The node leads again when the program restarts.
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(serve(key, state_dir))?;
//! # std::fs::remove_dir_all(directory)?;
//! # Ok(())
//! # }
//! ```
//!
//! # The parts of this crate
//!
//! The core, [`midge::Node`], makes all decisions. This crate has what the core lacks, such as sockets and clocks. One
//! loop in one thread serves the UDP socket and the local HTTP API. Nothing in the loop blocks, and `midge agent` does
//! not use the heap after its start.
//!
//! `docs/architecture.md` lists its folders.

/// The tests compile and run the examples of `docs/embed.md`.
#[cfg(doctest)]
#[doc = include_str!("../../docs/embed.md")]
mod embed {}

// Tests, fuzzers and the programs use the hidden items. They are no part of the interface.
mod api;
mod cli;
pub mod clock;
#[doc(hidden)]
pub mod discovery;
mod embedded;
#[doc(hidden)]
pub mod http;
mod mini;
mod programs;
mod runtime;
#[doc(hidden)]
pub mod services;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod sys;

use std::ffi::{c_char, c_int};

#[doc(hidden)]
pub use cli::manual;
pub use embedded::{
    Agent, Answer, AnswerStream, Answers, BroadcastRequest, Builder, ClaimCall, ClaimResult, Event,
    EventStream, Events, Halted, Handler, Holder, Holders, HoldersRequest, Job, JobEnd, JobError,
    Lease, Lock, LockError, LockRequest, Lost, Member, MemberAnswer, Message, MessageError,
    OwnerError, SendRequest, Shutdown, StartError, TagError, Unanswered, Unlock,
};
use sys::os::{self, Strings};

/// Runs the program `midge` and returns its exit status.
///
/// # Safety
/// `arguments` and `environment` point to arrays of pointers to C strings. A null pointer ends each array. The first
/// argument is the name of the program. The arrays and the strings stay valid and unchanged until the process ends.
#[doc(hidden)]
pub unsafe fn run(arguments: *const *const c_char, environment: *const *const c_char) -> c_int {
    // SAFETY: `begin` has the same conditions as this function.
    let (arguments, environment) = unsafe { begin(arguments, environment) };
    cli::run(arguments, environment)
}

/// Runs the program `midge-mini`, and then ends the process. `docs/mini.md` describes this program.
///
/// # Safety
/// As for [`run`].
#[doc(hidden)]
pub unsafe fn run_mini(arguments: *const *const c_char, environment: *const *const c_char) -> ! {
    // SAFETY: `begin` has the same conditions as this function.
    let (arguments, environment) = unsafe { begin(arguments, environment) };
    mini::run(arguments, environment)
}

/// Prepares the process. Returns the arguments after the name of the program, and the environment.
///
/// # Safety
/// As for [`run`].
unsafe fn begin(
    arguments: *const *const c_char,
    environment: *const *const c_char,
) -> (Strings, Strings) {
    sys::image::protect_constants();
    sys::crash::report_crashes();
    os::open_standard_files();
    os::survive_failed_writes();
    // SAFETY: the conditions of this function include those of `Strings::new`.
    let (mut arguments, environment) =
        unsafe { (Strings::new(arguments), Strings::new(environment)) };
    arguments.next();
    (arguments, environment)
}
