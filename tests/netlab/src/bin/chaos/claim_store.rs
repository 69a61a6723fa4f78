//! A claim store that can be slow or down, and the command with which agents use it.
//!
//! The store runs in this process, so it goes on with a write when the command that sent it has been killed.

use std::env;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::thread;
use std::time::Duration;

/// How the store treats each call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Well,
    /// The call fails, and changes nothing.
    Down,
    /// The call takes effect after this time, and is answered after this time again.
    Slow(Duration),
    /// The call fails at once, but takes effect after this time.
    Late(Duration),
}

#[derive(Default)]
struct State {
    /// Empty = there is none.
    entry: String,
    health: Health,
}

/// The store. It ends when it is dropped.
pub(crate) struct ClaimStore {
    socket: PathBuf,
    state: Arc<Mutex<State>>,
}

impl ClaimStore {
    pub(crate) fn start(socket: PathBuf) -> io::Result<Self> {
        let listener = UnixListener::bind(&socket)?;
        let state = Arc::default();
        let shared: Weak<Mutex<State>> = Arc::downgrade(&state);
        thread::spawn(move || {
            while let Ok((stream, _)) = listener.accept()
                && let Some(state) = shared.upgrade()
            {
                thread::spawn(move || serve(stream, &state));
            }
        });
        Ok(Self { socket, state })
    }

    /// The option with which an agent uses this store.
    pub(crate) fn option(&self) -> io::Result<String> {
        let program = env::current_exe()?;
        Ok(format!("--bootstrap-cmd={} --claim {}", program.display(), self.socket.display()))
    }

    pub(crate) fn set_health(&self, health: Health) {
        lock(&self.state).health = health;
    }
}

impl Drop for ClaimStore {
    fn drop(&mut self) {
        // The listener wakes up, and finds the state gone.
        self.state = Arc::default();
        let _ = UnixStream::connect(&self.socket);
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("no call panics")
}

/// Serves one call: a line with the entry to replace, and a line with the new one, which is empty in a reading. The
/// answer is a line with the entry. A call that fails gets no answer.
fn serve(mut stream: UnixStream, state: &Mutex<State>) -> io::Result<()> {
    let mut call = String::new();
    stream.read_to_string(&mut call)?;
    let Some((old, new)) = call.strip_suffix('\n').and_then(|it| it.split_once('\n')) else {
        return Ok(());
    };
    let health = lock(state).health;
    let delay = match health {
        Health::Well => Duration::ZERO,
        Health::Down => return Ok(()),
        Health::Slow(delay) => delay,
        Health::Late(delay) => stream.shutdown(Shutdown::Write).map(|()| delay)?,
    };
    thread::sleep(delay);
    let answer = {
        let entry = &mut lock(state).entry;
        if !new.is_empty() && (entry.is_empty() || entry == old) {
            new.clone_into(entry);
        }
        format!("{entry}\n")
    };
    thread::sleep(delay);
    stream.write_all(answer.as_bytes())
}

/// Reads the entry if `new` is empty, and otherwise swaps it. Returns the entry afterwards.
fn call(socket: &Path, old: &str, new: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.write_all(format!("{old}\n{new}\n").as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    answer.strip_suffix('\n').map(String::from).ok_or_else(|| io::Error::other("the store is down"))
}

/// The command of [`ClaimStore::option`].
pub(crate) fn command(socket: &Path) -> io::Result<()> {
    let variable = |name| env::var(name).unwrap_or_default();
    let entry = call(socket, &variable("MIDGE_EVENT_REPLACES"), &variable("MIDGE_EVENT_ID"))?;
    writeln!(io::stdout(), "{entry}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_swaps_only_the_expected_entry_and_a_late_write_takes_effect_after_its_failure() {
        let socket = env::temp_dir().join(format!("midge-claim-store-{}", std::process::id()));
        let store = ClaimStore::start(socket.clone()).unwrap();
        let call = |old, new| call(&socket, old, new).ok();
        assert_eq!(call("", "").as_deref(), Some(""));
        assert_eq!(call("other", "a").as_deref(), Some("a"));
        assert_eq!(call("", "b").as_deref(), Some("a"));
        store.set_health(Health::Down);
        assert_eq!(call("a", "b"), None);
        store.set_health(Health::Late(Duration::from_millis(10)));
        assert_eq!(call("a", "c"), None);
        store.set_health(Health::Well);
        let is_written = || call("", "").as_deref() == Some("c");
        assert!(netlab::until(Duration::from_secs(60), is_written).is_some());
        std::fs::remove_file(&socket).unwrap();
    }
}
