//! A store for the founding claim, and the commands that agents run on it.

use std::fs;
use std::path::PathBuf;

use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Agent, Directory, Options, eventually, replace_file};

/// A *claim command* is the program of `--bootstrap-cmd`, which reads and writes the claim. This one writes a claim if
/// there is none, or if `MIDGE_EVENT_REPLACES` names the present one. The lock keeps two nodes from writing at the same
/// time. If it only reads, the word `replaces` in the output tells the agent that the command can replace a claim. At
/// its end, the command creates a file that is named after the kind of the run and the node.
pub(crate) const REPLACING_COMMAND: &str = r#"
if [ -n "${MIDGE_EVENT_ID-}" ]; then
    exec 9>"$0.lock"
    flock 9
    if [ ! -e "$0.claim" ] || [ "$(cat "$0.claim")" = "$MIDGE_EVENT_REPLACES" ]; then
        printf '%s\n' "$MIDGE_EVENT_ID" >"$0.new"
        mv "$0.new" "$0.claim"
    fi
    cat "$0.claim"
elif [ -e "$0.claim" ]; then
    echo "$(cat "$0.claim") replaces"
fi
: >"$0.$MIDGE_EVENT_KIND.$MIDGE_EVENT_ADDR"
"#;

/// A claim command that was written for an earlier release: it never replaces a claim.
pub(crate) const KEEPING_COMMAND: &str =
    r#"set -C; echo "$MIDGE_EVENT_ID" 2>/dev/null >"$0.claim"; cat "$0.claim""#;

/// A directory with the claim command and the claim. It takes the place of a store outside the cluster, such as S3.
pub(crate) struct Store {
    directory: Directory,
}

impl Store {
    pub(crate) fn new(program: &str) -> Self {
        let store = Self { directory: Directory::new() };
        fs::write(store.program(), program).unwrap();
        store
    }

    /// A store whose command hangs when the last node gives the claim back. It does so once, and then again after each
    /// removal of the [marker](Self::hanging_marker).
    pub(crate) fn that_hangs_at_the_end() -> Self {
        let hangs = r#"
if [ "$MIDGE_EVENT_KIND" = bootstrap_end ] && [ ! -e "$0.hangs" ]; then
    : >"$0.hangs"
    sleep 60
fi"#;
        Self::new(&format!("{hangs}{REPLACING_COMMAND}"))
    }

    /// A store whose command succeeds without replacing the claim while the [marker](Self::refusal_marker) exists, as if
    /// it lacked a right. The command begins with the `prelude`.
    pub(crate) fn that_may_lack_a_right(prelude: &str) -> Self {
        let keeps = r#"[ ! -e "$0.refuses" ] || MIDGE_EVENT_REPLACES="#;
        Self::new(&format!("{prelude}\n{keeps}{REPLACING_COMMAND}"))
    }

    /// The file `$0.refuses` of a command that refuses some of its work.
    pub(crate) fn refusal_marker(&self) -> PathBuf {
        self.directory.path("store.refuses")
    }

    /// This file exists when the command has begun to hang.
    pub(crate) fn hanging_marker(&self) -> PathBuf {
        self.directory.path("store.hangs")
    }

    pub(crate) fn program(&self) -> PathBuf {
        self.directory.path("store")
    }

    /// The claim: `FOUNDER`, a node id, while the first cluster runs; `ended-CLUSTER-TOKEN` after a cluster has ended;
    /// and `FOUNDER ended-CLUSTER-TOKEN` when the next cluster has a founder.
    pub(crate) fn claim(&self) -> String {
        fs::read_to_string(self.directory.path("store.claim")).unwrap_or_default().trim().into()
    }

    pub(crate) fn wait_for_claim(&self, claim: &str) {
        eventually("the claim names the founder of this cluster again", || {
            if self.claim() == claim { Ok(()) } else { Err(self.claim()) }
        });
    }

    /// Waits until the claim has its mark, and these agents have read it beside their leader. After that, they read the
    /// claim only if a test gives them a reason.
    pub(crate) fn wait_until_read(&self, agents: &[Agent]) {
        let marked = eventually("the claim has a mark", || {
            let claim = self.claim();
            if claim.get(8..10) == Some("ff") { Ok(claim[..16].to_string()) } else { Err(claim) }
        });
        for agent in agents {
            let has_read = self.trace_of("bootstrap_restore", agent);
            eventually("the agent reads the claim", || {
                fs::metadata(&has_read).map_err(|e| e.to_string())
            });
            agent.wait_for_log(&[&format!("bootstrap_claim={marked}")]);
        }
    }

    /// This file exists when [`REPLACING_COMMAND`] has run for this agent and this kind of event.
    pub(crate) fn trace_of(&self, kind: &str, agent: &Agent) -> PathBuf {
        self.directory.path(&format!("store.{kind}.{}", agent.addr()))
    }

    pub(crate) fn put_claim(&self, claim: &str) {
        replace_file(self.directory.path("store.claim"), format!("{claim}\n"));
    }

    pub(crate) fn remove_claim(&self) {
        fs::remove_file(self.directory.path("store.claim")).unwrap();
    }

    /// The option that lets an agent use this store.
    pub(crate) fn option(&self) -> String {
        format!("--bootstrap-cmd=sh {}", self.program().display())
    }

    /// Options of nodes that leave at SIGTERM, and that know each other's addresses.
    pub(crate) fn options(&self, hosts: &[String]) -> Vec<Options> {
        let command = self.option();
        let join = format!("--join={}", hosts.join(","));
        voters_at(hosts, &[&command, &join, "--state-dir=STATE", "--on-term=leave"])
    }

    /// Starts a cluster of one node, and waits until that has marked the claim.
    pub(crate) fn found_alone(&self) -> Council {
        let council = Council::start(self.options(&hosts(1)));
        self.wait_until_read(&council.agents);
        council
    }

    /// Starts three agents, and waits until all of them vote, and have read the mark if the command can write one.
    pub(crate) fn found(&self) -> Council {
        let council = Council::start(self.options(&hosts(3)));
        council.wait_for_voters(3);
        council.wait_for_three_live_voters();
        if fs::read_to_string(self.program()).unwrap().contains("MIDGE_EVENT_REPLACES") {
            self.wait_until_read(&council.agents);
        }
        council
    }
}

/// The `claim` with the mark of a cluster that has this fencing token, and was not recovered.
pub(crate) fn marked_claim(claim: &str, token: u64) -> String {
    claim_of_recovery(claim, 0, token)
}

/// The `claim` with the mark of a cluster that has this fencing token, and this number of its `recovery`.
pub(crate) fn claim_of_recovery(claim: &str, recovery: u64, token: u64) -> String {
    format!("{}ff{:06x}", &claim[..8], recovery << 13 | token >> 40)
}
