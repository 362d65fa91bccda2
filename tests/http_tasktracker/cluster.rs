//! Runs three JobTrackers and the TaskTrackers in `examples/http-tasktracker` as processes that tests can
//! kill, pause and stop.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::Value;

const RAFTSMAN: &str = env!("CARGO_BIN_EXE_raftsman");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/http-tasktracker");
/// The same jobs in Python.
const WORK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/http_tasktracker/work.py");
const JOBTRACKERS: usize = 3;
/// How long anything may take that is waited for.
const PATIENCE: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_millis(50);

/// The language of an example TaskTracker. Its jobs create a file when they start, run for the number of
/// seconds in their payload, and finish with "done".
#[derive(Clone, Copy, Debug)]
pub(crate) enum Language {
    Python,
    Shell,
}

/// Killed with the test.
pub(crate) struct Process {
    command: Command,
    child: Child,
}

impl Process {
    fn start(mut command: Command) -> Process {
        let child = command.process_group(0).spawn().expect("it can be started");
        Process { command, child }
    }

    /// Asks it to end.
    pub(crate) fn terminate(&self) {
        assert!(kill("-TERM", &self.child.id().to_string()), "it lives");
    }

    /// As when its machine stands still: all processes that it consists of.
    pub(crate) fn freeze(&self) {
        assert!(self.signal_all("-STOP"), "it lives");
    }

    pub(crate) fn thaw(&self) {
        assert!(self.signal_all("-CONT"), "it lives");
    }

    fn signal_all(&self, signal: &str) -> bool {
        kill(signal, &format!("-{}", self.child.id()))
    }

    /// Only itself: whatever else it consists of has to notice.
    pub(crate) fn kill(&mut self) {
        assert!(kill("-KILL", &self.child.id().to_string()), "it lives");
        self.child.wait().expect("it is a child");
    }

    fn restart(&mut self) {
        self.child = self.command.spawn().expect("it can be started");
    }

    /// Whether it ended as it should.
    pub(crate) fn ended_well(&mut self) -> bool {
        let mut status = None;
        until("a process ends", || {
            status = self.child.try_wait().expect("it is a child");
            status.is_some()
        });
        status.is_some_and(|status| status.success())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself, and a test that fails has said why.
        let _gone = self.signal_all("-KILL");
        let _reaped = self.child.wait();
    }
}

fn kill(signal: &str, whom: &str) -> bool {
    let mut kill = Command::new("kill");
    kill.args([signal, "--", whom]).stderr(Stdio::null()).status().expect("there is a kill").success()
}

/// The JobTracker processes and the directory of one test.
pub(crate) struct TestCluster {
    jobtrackers: Vec<Process>,
    addresses: String,
    directory: tempfile::TempDir,
}

impl TestCluster {
    pub(crate) fn start() -> TestCluster {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let ports = free_ports(2 * JOBTRACKERS);
        let (clients, peers) = ports.split_at(JOBTRACKERS);
        let list = |ports: &[u16]| {
            ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
        };
        let (addresses, join) = (list(clients), list(peers));
        // An empty file, so that none of this host is read.
        let config = directory.path().join("raftsman.toml");
        fs::write(&config, "# all defaults\n").expect("the directory is ours");
        let jobtrackers = (0..JOBTRACKERS).map(|at| {
            let name = format!("n{at}");
            let mut command = quiet(Command::new(RAFTSMAN), directory.path(), &name);
            command.args(["jobtracker", "--node-name", &name, "--join", &join]);
            command.args(["--listen-client", &format!("127.0.0.1:{}", clients[at])]);
            command.args(["--listen-peer", &format!("127.0.0.1:{}", peers[at])]);
            command.arg("--config").arg(&config).arg("--data-dir").arg(directory.path().join(&name));
            // Longer than the defaults, since a busy machine is no reason to be taken for dead.
            command.args([
                "--set",
                "scheduler.stop_working_after=15s",
                "--set",
                "scheduler.reclaim_after=20s",
            ]);
            Process::start(command)
        });
        let jobtrackers = jobtrackers.collect();
        let world = TestCluster { jobtrackers, addresses, directory };
        until("there is a cluster", || world.told(&["cluster", "init"]).is_some());
        world
    }

    pub(crate) fn tasktracker(&self, written: Language, name: &str) -> Process {
        let command = match written {
            Language::Python => {
                let mut command = Command::new("python3");
                command.arg("-B").arg(WORK).env("PYTHONPATH", EXAMPLES);
                command
            }
            Language::Shell => {
                let mut command = Command::new(PathBuf::from(EXAMPLES).join("tasktracker.sh"));
                let work = "echo begun >&2; touch \"$TMPDIR/begun-$(echo \"$RAFTSMAN_RUN_ID\" | tr / -)\"; \
                            sleep \"$(cat)\"; printf done";
                command.args(["work", "work", "sh", "-c", work]).env("SLOTS", "4");
                command
            }
        };
        let mut command = quiet(command, self.directory.path(), name);
        command.env("RAFTSMAN_ADDR", &self.addresses).env("IDENTITY", name);
        Process::start(command)
    }

    /// The output of a command that succeeded.
    fn told(&self, arguments: &[&str]) -> Option<String> {
        let mut command = Command::new(RAFTSMAN);
        command.args(["--addr", &self.addresses]).args(arguments).stdin(Stdio::null());
        let output = command.output().expect("the binary is built");
        output.status.success().then(|| String::from_utf8(output.stdout).expect("it prints text"))
    }

    fn read(&self, arguments: &[&str]) -> Value {
        let mut told = None;
        until("it can be read", || {
            told = self.told(&[arguments, &["-o", "json"]].concat());
            told.is_some()
        });
        serde_json::from_str(&told.expect("it was read")).expect("it is JSON")
    }

    pub(crate) fn submit(&self, seconds: &str) -> String {
        let line = ["job", "submit", "work", "-g", "work", "--payload", seconds, "-o", "id"];
        self.told(&line).expect("there is a leader").trim().to_owned()
    }

    /// The only run of a job.
    pub(crate) fn run_of(&self, job: &str) -> Value {
        self.read(&["job", "runs", job])[0].take()
    }

    pub(crate) fn until_run(&self, job: &str, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
        let mut run = Value::Null;
        until(what, || {
            run = self.run_of(job);
            is_so(&run)
        });
        run
    }

    /// The cluster may have given it to a TaskTracker that does not know it yet.
    pub(crate) fn until_begun(&self, job: &str) {
        let run = self.until_run(job, "it executes", |run| run["state"] == "EXECUTING");
        let name = run["run_id"].as_str().expect("a run has an id").replace('/', "-");
        until("it begins", || self.directory.path().join(format!("begun-{name}")).exists());
    }

    pub(crate) fn log_of(&self, job: &str) -> String {
        self.told(&["job", "logs", job]).expect("there is a leader")
    }

    pub(crate) fn terminate(&self, job: &str) {
        self.told(&["job", "terminate", job]).expect("it executes");
    }

    pub(crate) fn kill_leader(&mut self) {
        let mut leader = None;
        until("one of them leads", || {
            let nodes = self.read(&["cluster", "status"]);
            let nodes = nodes.as_array().expect("it lists the jobtrackers");
            let leads = |at: &usize| {
                nodes.iter().any(|node| node["name"] == format!("n{at}") && node["role"] == "leader")
            };
            leader = (0..JOBTRACKERS).find(leads);
            leader.is_some()
        });
        let leader = leader.expect("one of them leads");
        self.jobtrackers[leader].kill();
        self.jobtrackers[leader].restart();
    }
}

/// What it writes is in the directory, beside what all others do.
fn quiet(mut command: Command, directory: &Path, name: &str) -> Command {
    let log = File::create(directory.join(format!("{name}.log"))).expect("the directory is ours");
    command.env("TMPDIR", directory).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    command
}

/// Below the range that systems take for outgoing connections: a port must not be taken while its owner is down.
fn free_ports(count: usize) -> Vec<u16> {
    let mut taken = Vec::new();
    while taken.len() < count {
        taken.extend(TcpListener::bind(("127.0.0.1", fastrand::u16(11_000..20_000))));
    }
    taken.iter().map(|listener| listener.local_addr().expect("it is bound").port()).collect()
}

/// Asks until it is so.
pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let end = now() + PATIENCE;
    while !is_so() {
        assert!(now() < end, "not within {PATIENCE:?}: {what}");
        std::thread::park_timeout(ASK_EVERY);
    }
}

#[expect(clippy::disallowed_methods, reason = "a test of processes reads the clock that they have")]
fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is after 1970")
}
