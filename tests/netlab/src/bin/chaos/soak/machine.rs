//! A machine of the soak test, with its own disk and clocks. It runs an agent, and jobs that only the leader or the
//! holder of a lock may run.

use std::env;
use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use netlab::claims::{Claim, claims_by};
use netlab::{Host, get};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::clients::value;
use super::clock::Clock;
use super::random::Random;
use crate::claim_store::ClaimStore;

/// Compiles the library that slews the clocks of a process and stalls its disk. Returns the path of the library.
pub(super) fn compile(directory: &Path) -> io::Result<PathBuf> {
    let (source, library) = (directory.join("machine.c"), directory.join("machine.so"));
    fs::write(&source, include_str!("machine.c"))?;
    let mut compiler = Command::new("cc");
    compiler.args(["-O2", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o"]);
    let output = compiler.arg(&library).arg(&source).output()?;
    if output.status.success() {
        return Ok(library);
    }
    Err(io::Error::other(format!("cc: {}", String::from_utf8_lossy(&output.stderr))))
}

/// The environment variable with the path of the machine's clock file, which `machine.c` reads. `kill_all` finds the
/// machine's processes by this variable.
const VARIABLE: &str = "NETLAB_MACHINE";

/// A job that only the leader or the holder of a lock may run. Each machine runs `midge lead` or `midge lock`, which
/// starts the job when this machine may run it.
pub(super) struct Job {
    pub(super) arguments: &'static [&'static str],
    /// How many machines may run the job at the same time.
    pub(super) slots: usize,
    /// Each run of the job ends after a random time below this, in ms, so that another machine can get the lock.
    length_ms: usize,
}

/// The first job runs only on the leader. Each of the others needs a lock.
pub(super) const JOBS: [Job; 3] = [
    Job { arguments: &["lead"], slots: 1, length_ms: usize::MAX },
    Job { arguments: &["lock", "one"], slots: 1, length_ms: 3_000 },
    Job { arguments: &["lock", "two", "--slots=2"], slots: 2, length_ms: 3_000 },
];

/// The shortest time between two starts of `midge lead` or `midge lock` for the same job.
const RESTART: Duration = Duration::from_millis(100);

/// The claim lease is short, so that it can end within a single fault.
const CLAIM_LEASE: &str = "--claim-lease=6000";

/// What all machines have in common.
#[derive(Clone)]
pub(super) struct Equipment {
    /// The `midge` program. It is linked dynamically with the C library, so that `library` can replace the functions
    /// for clocks and disks.
    pub(super) program: PathBuf,
    /// Whether the machines run `midge lead` and `midge lock`.
    pub(super) has_jobs: bool,
    /// Whether the cluster has a claim.
    pub(super) has_claim: bool,
    /// The library that [`compile`] makes.
    pub(super) library: PathBuf,
    /// The greatest rate at which clocks are slewed, parts per million.
    pub(super) ppm: u64,
    /// The lease with which the founder founds the cluster; `None` = the default one.
    pub(super) lease_ms: Option<u32>,
    /// The scenario, as `make chaos ONLY=` takes it.
    pub(super) scenario: String,
}

pub(super) struct Machine<'a> {
    node: &'a Host,
    equipment: Equipment,
    directory: PathBuf,
    clock: Clock,
    /// Draws how long each job runs. The generator of the faults cannot do this: it has to give the same numbers in
    /// each test with the same seed, but the number of jobs that start depends on the agents.
    job_lengths: Random,
    /// The addresses of all machines.
    seeds: Vec<Ipv4Addr>,
    /// The options with which the agent may found a council. It gets them at each start.
    founding: Vec<String>,
    agent: Option<Child>,
    /// For each job, the process of `midge lead` or `midge lock`, and when this process started.
    wrappers: [Option<(Child, Instant)>; JOBS.len()],
}

impl<'a> Machine<'a> {
    pub(super) fn new(
        node: &'a Host,
        directory: PathBuf,
        equipment: &Equipment,
        seeds: &[Ipv4Addr],
        random: &mut Random,
        seconds: u64,
    ) -> io::Result<Self> {
        fs::create_dir(&directory)?;
        let clock = Clock::new(&directory.join("clock"), random, seconds, equipment.ppm)?;
        let founding = Vec::from_iter((seeds[0] == node.address()).then(|| "--bootstrap".into()));
        let (equipment, seeds) = (equipment.clone(), seeds.to_vec());
        let job_lengths = random.split();
        let (agent, wrappers) = (None, [const { None }; _]);
        Ok(Self {
            node,
            equipment,
            directory,
            clock,
            job_lengths,
            seeds,
            founding,
            agent,
            wrappers,
        })
    }

    /// From its next start on, the agent keeps the claim in this store.
    pub(super) fn use_store(&mut self, store: &ClaimStore) -> io::Result<()> {
        self.founding = vec![store.option()?, CLAIM_LEASE.into()];
        Ok(())
    }

    pub(super) fn address(&self) -> Ipv4Addr {
        self.node.address()
    }

    /// The path of the agent's socket.
    pub(super) fn socket(&self) -> PathBuf {
        self.directory.join("api")
    }

    /// Whether the machine has an agent. The agent may be paused.
    pub(super) fn is_on(&self) -> bool {
        self.agent.is_some()
    }

    /// Starts the agent, and calls [`start_jobs`](Self::start_jobs).
    pub(super) fn start(&mut self) -> io::Result<()> {
        let own = self.address();
        let mut agent = self.midge("agent");
        agent.env("MIDGE_KEY", "5e".repeat(32));
        agent.args(["--log=debug", "--eligible-after=1000", "--bind", &own.to_string()]);
        agent.args(["--name", &format!("node{}", own.octets()[3])]);
        agent.arg("--state-dir").arg(self.disk());
        for seed in self.seeds.iter().filter(|seed| **seed != own) {
            agent.args(["--join", &seed.to_string()]);
        }
        agent.args(&self.founding);
        if let Some(lease_ms) = self.equipment.lease_ms {
            agent.arg(format!("--lease={lease_ms}"));
        }
        let log = File::options().create(true).append(true).open(self.log())?;
        agent.stdout(log.try_clone()?).stderr(log);
        self.agent = Some(self.node.spawn(&mut agent)?);
        self.start_jobs()
    }

    /// For each job, starts `midge lead` or `midge lock`. If this command has ended, starts it again, as a service
    /// manager does. The command ends with its job, or at once if it finds no agent.
    pub(super) fn start_jobs(&mut self) -> io::Result<()> {
        if !self.equipment.has_jobs {
            return Ok(());
        }
        for (number, job) in JOBS.iter().enumerate() {
            if let Some((wrapper, started)) = &mut self.wrappers[number]
                && (started.elapsed() < RESTART || wrapper.try_wait()?.is_none())
            {
                continue;
            }
            let (name, rest) = job.arguments.split_first().expect("a command");
            let mut wrapper = self.midge(name);
            wrapper.args(rest).arg("--").arg(env::current_exe()?);
            wrapper.arg("--job").arg(self.runs_log(number));
            let length_ms = self.job_lengths.below(job.length_ms);
            wrapper.args(["--ms", &length_ms.to_string()]);
            let log =
                File::options().create(true).append(true).open(self.directory.join("jobs.log"))?;
            wrapper.stdout(log.try_clone()?).stderr(log);
            self.wrappers[number] = Some((self.node.spawn(&mut wrapper)?, Instant::now()));
        }
        Ok(())
    }

    fn midge(&self, command: &str) -> Command {
        let mut midge = Command::new(&self.equipment.program);
        midge.env_clear().env("LD_PRELOAD", &self.equipment.library).stdin(Stdio::null());
        midge.env(VARIABLE, self.directory.join("clock"));
        midge.arg(command).arg("--api").arg(self.socket());
        midge
    }

    /// Kills only the agent.
    pub(super) fn crash(&mut self) {
        if let Some(mut agent) = self.agent.take() {
            let _ = agent.kill();
            let _ = agent.wait();
        }
    }

    /// Ends all processes at once, as a power cut does.
    pub(super) fn cut_power(&mut self) -> io::Result<()> {
        // `kill_all` can miss a process that is just starting. So call it until it finds none.
        while self.kill_all()? {}
        self.crash();
        for wrapper in &mut self.wrappers {
            if let Some((mut wrapper, _)) = wrapper.take() {
                wrapper.wait()?;
            }
        }
        Ok(())
    }

    /// Kills all processes of this machine, which have [`VARIABLE`] in their environment. Returns whether there were
    /// any.
    fn kill_all(&self) -> io::Result<bool> {
        let variable = format!("{VARIABLE}={}", self.directory.join("clock").display());
        let mut found = false;
        for entry in fs::read_dir("/proc")? {
            let entry = entry?;
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
                continue;
            };
            // The environment of a process that has ended is empty, so such a process is not found again.
            let environment = fs::read(entry.path().join("environ")).unwrap_or_default();
            if environment.split(|byte| *byte == 0).any(|entry| entry == variable.as_bytes()) {
                found |= kill(Pid::from_raw(pid), Signal::SIGKILL).is_ok();
            }
        }
        Ok(found)
    }

    /// Empties the disk, as if a new machine had taken over this address.
    pub(super) fn empty_disk(&self) -> io::Result<()> {
        match fs::remove_dir_all(self.disk()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) fn stall_disk_until(&self, until_us: u64) {
        self.clock.stall_disk_until(until_us);
    }

    pub(super) fn slow_disk(&self, sync_takes: Duration) {
        self.clock.slow_disk(sync_takes);
    }

    pub(super) fn signal(&self, signal: Signal) {
        if let Some(agent) = &self.agent {
            // Even if the agent has ended, no other process gets its process id before `wait`.
            let _ = kill(Pid::from_raw(agent.id() as i32), signal);
        }
    }

    /// Whether the machine's agent runs and has this node id.
    pub(super) fn has_node_id(&self, id: &str) -> bool {
        let status = get(&self.socket(), "/v1/status").unwrap_or_default();
        value(&status, "id") == Some(id)
    }

    /// Whether the machine's agent runs and knows a leader.
    pub(super) fn knows_leader(&self) -> bool {
        let answer = get(&self.socket(), "/v1/leader").unwrap_or_default();
        value(&answer, "leader").is_some_and(|leader| leader != "null")
    }

    /// The exit status of an agent that has ended by itself.
    pub(super) fn ended(&mut self) -> io::Result<Option<String>> {
        let Some(agent) = &mut self.agent else { return Ok(None) };
        Ok(agent.try_wait()?.map(|status| status.to_string()))
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// The log in which a job records the times when it runs.
    fn runs_log(&self, job: usize) -> PathBuf {
        self.directory.join(format!("runs{job}"))
    }

    fn disk(&self) -> PathBuf {
        self.directory.join("disk")
    }
}

impl Drop for Machine<'_> {
    fn drop(&mut self) {
        // `drop` cannot return an error. When the test program ends, the kernel ends all processes that remain.
        let _ = self.cut_power();
    }
}

/// The runs of each job on these machines; an error if the leader's job never ran.
pub(super) fn runs(machines: &[Machine<'_>]) -> io::Result<[Vec<Claim>; JOBS.len()]> {
    let runs: [_; JOBS.len()] = core::array::from_fn(|job| {
        // A machine that never ran the job has no log.
        let logs = machines.iter().map(|machine| fs::read_to_string(machine.runs_log(job)));
        netlab::runs::runs(&logs.map(Result::unwrap_or_default).collect::<Vec<_>>())
    });
    // The other jobs may never have run: they need a lock, and a short test may end before a machine gets one.
    if runs[0].is_empty() && machines[0].equipment.has_jobs {
        return Err(io::Error::other("no leader ran its job: jobs.log of each machine says why"));
    }
    Ok(runs)
}

/// Reads from the logs of these machines when their agents claimed to lead. Converts these times to true time.
pub(super) fn claims(machines: &[Machine<'_>]) -> io::Result<Vec<Claim>> {
    let logs: Vec<String> = machines
        .iter()
        .map(|machine| fs::read_to_string(machine.log()))
        .collect::<Result<_, _>>()?;
    Ok(claims_by(&logs, |machine, written_us| machines[machine].clock.true_us(written_us)))
}
