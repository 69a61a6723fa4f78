//! A claim store, and the command that agents run on it.

use std::fs;
use std::path::PathBuf;

use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Directory, Options, eventually, replace_file};

/// The program of `--bootstrap-cmd`. It logs each call, and first runs the file `fault` if there is one. After a
/// reading, it prints the word `replaces`, as commands for version 0.1 do.
const COMMAND: &str = r#"
cd "$(dirname "$0")"
echo "$MIDGE_EVENT_KIND,${MIDGE_EVENT_ID-unset},${MIDGE_EVENT_REPLACES-unset}" >>calls
[ ! -e fault ] || . ./fault
if [ -n "${MIDGE_EVENT_ID-}" ]; then
    exec 9>lock
    flock 9
    if [ ! -e claim ] || [ "$(cat claim)" = "$MIDGE_EVENT_REPLACES" ]; then
        printf '%s\n' "$MIDGE_EVENT_ID" >new
        mv new claim
    fi
    cat claim
elif [ -e claim ]; then
    echo "$(cat claim) replaces"
fi
"#;

/// The shortest claim lease.
pub(crate) const CLAIM_LEASE: &str = "--claim-lease=3000";

/// A directory with the command and the claim. It takes the place of a store outside the cluster, such as S3.
pub(crate) struct Store {
    directory: Directory,
}

impl Store {
    pub(crate) fn new() -> Self {
        let store = Self { directory: Directory::new() };
        fs::write(store.path("command"), COMMAND).unwrap();
        store
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path(name)
    }

    /// The entry; empty if there is none.
    pub(crate) fn claim(&self) -> String {
        fs::read_to_string(self.path("claim")).unwrap_or_default().trim().into()
    }

    pub(crate) fn put_claim(&self, claim: &str) {
        replace_file(self.path("claim"), format!("{claim}\n"));
    }

    pub(crate) fn remove_claim(&self) {
        fs::remove_file(self.path("claim")).unwrap();
    }

    pub(crate) fn wait_for_claim(&self, is_right: impl Fn(&str) -> bool) -> String {
        eventually("the store has the expected entry", || {
            let claim = self.claim();
            if is_right(&claim) { Ok(claim) } else { Err(claim) }
        })
    }

    /// From now on, the command begins with this script.
    pub(crate) fn set_fault(&self, script: &str) {
        replace_file(self.path("fault"), script);
    }

    /// The calls so far, each as `KIND,ID,REPLACES`.
    pub(crate) fn calls(&self) -> Vec<String> {
        let calls = fs::read_to_string(self.path("calls")).unwrap_or_default();
        calls.lines().map(String::from).collect()
    }

    /// Waits until the command has started so many more times.
    pub(crate) fn wait_for_calls(&self, more: usize) {
        let count = self.calls().len() + more;
        eventually("the command runs again", || {
            let calls = self.calls();
            if calls.len() >= count { Ok(()) } else { Err(format!("{calls:?}")) }
        });
    }

    /// The option that lets an agent use this store.
    pub(crate) fn option(&self) -> String {
        format!("--bootstrap-cmd=sh {}", self.path("command").display())
    }

    /// Options of nodes that leave at SIGTERM, and that know each other's addresses.
    pub(crate) fn options(&self, hosts: &[String], more: &[&str]) -> Vec<Options> {
        let (command, join) = (self.option(), format!("--join={}", hosts.join(",")));
        let usual = [&command, &join, "--state-dir=STATE", "--on-term=leave", CLAIM_LEASE];
        voters_at(hosts, &[&usual, more].concat())
    }

    /// Starts one or three agents, and waits until all of them vote, and one leads.
    pub(crate) fn found(&self, count: u32, more: &[&str]) -> Council {
        let council = Council::start(self.options(&hosts(count), more));
        council.wait_until_settled(count as usize);
        council.leader_after(0);
        council
    }
}
