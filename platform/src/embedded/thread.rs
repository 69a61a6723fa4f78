//! Starts the thread that runs the agent's loop, and threads for work that may block.

use std::os::fd::AsFd;
use std::ptr;
use std::sync::Arc;
use std::thread::Builder as Thread;

use memmap2::MmapMut;
use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal};

use super::builder::Given;
use super::error::{Halted, StartError};
use super::loop_side::{Library, LoopSide};
use super::shared::Shared;
use crate::api::memory::Memory;
use crate::api::server::ApiServer;
use crate::runtime::{self, Driver, PROGRAM, Services};
use crate::sys::helper::Work;
use crate::sys::os::Reason;
use crate::sys::poll::{Interest, errno};
use crate::sys::socket::Socket;

/// The stack of a thread that reads or writes a small file.
const HELPER_STACK_BYTES: usize = 256 * 1024;

/// Starts an agent in a new thread, and does not wait for it. [`State::started`](super::shared::State::started) later
/// says whether the agent has started.
pub(super) fn start(given: Given) -> Result<Arc<Shared>, StartError> {
    let system = |what, error| StartError::System(format!("cannot {what}: {}", Reason(error)));
    let shared = Shared::new().map_err(|error| system("start the loop", error))?;
    let shared = Arc::new(shared);
    let pages = Pages::new().map_err(|error| system("get memory", error))?;
    let result = Err(StartError::System(PANICKED.into()));
    let end = End { shared: Arc::clone(&shared), result };
    let thread = Thread::new().name("midge".into());
    let spawned = thread.spawn(move || end.run(&given, pages));
    spawned.map_err(|error| system("start a thread", errno(error)))?;
    Ok(shared)
}

const PANICKED: &str = "the agent has panicked, which is an error in midge";

/// When this value is dropped, it tells the program that the agent has ended, even after a panic. By then, the agent
/// has freed its port and its directories, so the program can start another agent at once.
struct End {
    shared: Arc<Shared>,
    /// [`PANICKED`] until [`run`] returns, and then its result. So after a panic, [`PANICKED`] remains.
    result: Result<(), StartError>,
}

impl End {
    fn run(mut self, given: &Given, pages: Pages) {
        self.result = run(given, pages, &self.shared);
    }
}

impl Drop for End {
    fn drop(&mut self) {
        let result = std::mem::replace(&mut self.result, Ok(()));
        let mut state = self.shared.lock();
        state.started.get_or_insert_with(|| result.clone());
        state.ended = Some(result.map_err(|error| Halted(error.to_string())));
        state.members.clear();
        state.leader = None;
        self.shared.announce(state);
    }
}

fn run(given: &Given, mut pages: Pages, shared: &Arc<Shared>) -> Result<(), StartError> {
    leave_signals_to_the_program();
    let Memory { node, tables, buffers, .. } = pages.memory();
    let settings = given.apply(&mut tables.discovery.seeds)?;
    let mut driver = Driver::open(&settings, node, start_helper, false)?;
    let added = driver.poll.add(shared.waker(), PROGRAM, Interest::Read);
    added.map_err(|error| runtime::StartError::System("start the loop", error))?;
    let services = Services::start(&mut driver, tables)?;
    let api = ApiServer::new(&driver, buffers)?;
    services.log_start(&driver, api.path);
    let side = LoopSide::new(Arc::clone(shared), given.claim_store.clone());
    let serve = given.serve.unwrap_or(|api, driver, services| api.skip(driver, services));
    driver.run(&mut Library { services, api, serve, side })?;
    shared.lock().has_left = driver.node.has_left();
    Ok(())
}

/// Blocks all signals in this thread, except SIGABRT and the signals of faults and profilers. The threads of the
/// program get the blocked signals instead.
pub(super) fn leave_signals_to_the_program() {
    let faults: SigSet = [
        Signal::SIGBUS,
        Signal::SIGSEGV,
        Signal::SIGFPE,
        Signal::SIGILL,
        Signal::SIGTRAP,
        Signal::SIGSYS,
    ]
    .into_iter()
    .collect();
    let mut others = SigSet::all();
    for signal in faults.iter().chain([Signal::SIGABRT, Signal::SIGPROF]) {
        others.remove(signal);
    }
    // These calls fail only for wrong arguments.
    let _ = others.thread_block();
    // This thread inherits the blocked signals of the program. It can get SIGBUS when ClockBound restarts, and
    // `clock/guard.rs` handles this signal. If SIGBUS were blocked, Linux would kill the process.
    let _ = faults.thread_unblock();
}

/// The memory of an agent. Its pages cost nothing until they are used, and go back to the system when the agent ends.
pub(super) struct Pages(MmapMut);

impl Pages {
    /// The memory of a new agent.
    ///
    /// # Errors
    /// No memory is left.
    pub(super) fn new() -> Result<Self, Errno> {
        const { assert!(align_of::<Memory>() <= 4_096, "a page is aligned for a `Memory`") };
        MmapMut::map_anon(size_of::<Memory>()).map(Self).map_err(errno)
    }

    pub(super) fn memory(&mut self) -> &mut Memory {
        // SAFETY: the pages have room for a `Memory`, and nothing else refers to them. New pages are all zero, and so
        // is `Memory::empty()`, as a test checks.
        unsafe { &mut *self.0.as_mut_ptr().cast() }
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: this is the last use of the value.
        unsafe { ptr::drop_in_place(self.memory()) };
    }
}

/// Starts a thread for work that may block.
pub(super) fn start_helper(work: &Work<'_>, socket: Socket) -> Result<(), Errno> {
    let Work { run, kind, directory, input } = *work;
    let directory = directory.map(|directory| directory.try_clone_to_owned());
    let directory = directory.transpose().map_err(errno)?;
    let input = input.to_vec();
    let thread = Thread::new().name("midge-disk".into()).stack_size(HELPER_STACK_BYTES);
    let spawned = thread.spawn(move || {
        let directory = directory.as_ref().map(AsFd::as_fd);
        Work { run, kind, directory, input: &input }.run(&socket);
    });
    spawned.map(drop).map_err(errno)
}
