//! Runs three JobTrackers and two agents as an operator would start them, and lets tests kill them.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::Value;

const RAFTSMAN: &str = env!("CARGO_BIN_EXE_raftsman");
const JOBTRACKERS: usize = 3;
pub(crate) const AGENTS: usize = 2;
/// Between TERM and KILL.
pub(crate) const GRACE: Duration = Duration::from_secs(1);
/// How long anything may take that is waited for.
const PATIENCE: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_millis(50);

/// The JobTracker and agent processes of one test.
pub(crate) struct TestCluster {
    jobtrackers: Vec<Process>,
    agents: Vec<Process>,
    addresses: String,
    _directory: tempfile::TempDir,
}

/// Killed with the test.
struct Process {
    command: Command,
    child: Child,
}

impl Process {
    fn start(mut command: Command) -> Process {
        let child = command.spawn().expect("the binary is built");
        Process { command, child }
    }

    fn signal(&mut self, signal: &str) {
        assert!(kill(signal, &[self.child.id()]), "it lives");
        self.child.wait().expect("it is a child");
    }

    fn restart(&mut self) {
        self.child = self.command.spawn().expect("the binary is built");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended by itself, and a test that fails has said why.
        let _gone = self.child.kill();
        let _reaped = self.child.wait();
    }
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
            let mut command = raftsman(directory.path(), &format!("n{at}"));
            command.args(["jobtracker", "--node-name", &format!("n{at}"), "--join", &join]);
            command.args(["--listen-client", &format!("127.0.0.1:{}", clients[at])]);
            command.args(["--listen-peer", &format!("127.0.0.1:{}", peers[at])]);
            command
                .arg("--config")
                .arg(&config)
                .arg("--data-dir")
                .arg(directory.path().join(format!("n{at}")));
            // Faster than the defaults in the same proportions.
            for setting in ["session_heartbeat=300ms", "stop_working_after=2s", "reclaim_after=4s"] {
                command.args(["--set", &format!("scheduler.{setting}")]);
            }
            Process::start(command)
        });
        let jobtrackers = jobtrackers.collect();
        let agents = (0..AGENTS).map(|at| {
            let mut command = raftsman(directory.path(), &format!("w{at}"));
            command.args(["--addr", &addresses, "tasktracker", "run", "-g", "work", "--runner", "shell"]);
            command.args(["--script-from-payload", "--identity", &format!("w{at}"), "--concurrency", "4"]);
            command.args(["--grace", "1s", "--drain-timeout", "100ms"]);
            Process::start(command)
        });
        let agents = agents.collect();
        let world = TestCluster { jobtrackers, agents, addresses, _directory: directory };
        until("there is a cluster", || world.told(&["cluster", "init"]).is_some());
        world
    }

    /// The output of a command that succeeded.
    pub(crate) fn told(&self, arguments: &[&str]) -> Option<String> {
        let mut command = Command::new(RAFTSMAN);
        command.args(["--addr", &self.addresses]).args(arguments).stdin(Stdio::null());
        let output = command.output().expect("the binary is built");
        output.status.success().then(|| String::from_utf8(output.stdout).expect("it prints text"))
    }

    /// A job that comes to its end by itself: whatever happens to its first attempt, the second runs out of time.
    pub(crate) fn submit(&self, script: &str) -> String {
        let more = ["--timeout", "4s", "--retries", "1", "--backoff", "100ms", "-o", "id"];
        let line = [&["job", "submit", "sh", "-g", "work", "--payload", script], &more[..]].concat();
        let mut id = None;
        until("a job is taken", || {
            id = self.told(&line);
            id.is_some()
        });
        id.expect("it was taken").trim().to_owned()
    }

    pub(crate) fn job(&self, job: &str) -> Value {
        let mut told = None;
        until("a job can be read", || {
            told = self.told(&["job", "get", job, "-o", "json"]);
            told.is_some()
        });
        serde_json::from_str(&told.expect("it was read")).expect("it is JSON")
    }

    /// The only run of a job.
    pub(crate) fn run_of(&self, job: &str) -> Value {
        let runs = self.told(&["job", "runs", job, "-o", "json"]).expect("there is a leader");
        serde_json::from_str::<Value>(&runs).expect("it is JSON")[0].take()
    }

    /// The current executions of these jobs.
    pub(crate) fn executing(&self, jobs: &[String]) -> Vec<String> {
        let current = |job: &String| {
            let run = self.run_of(job);
            Some(run["attempts"].as_array()?.last()?["execution_id"].as_str()?.to_owned())
        };
        jobs.iter().filter_map(current).collect()
    }

    pub(crate) fn wait_for<'a>(&self, jobs: impl Iterator<Item = &'a str>) {
        for job in jobs {
            until("a job ends", || self.job(job)["end_time"].is_string());
        }
    }

    pub(crate) fn terminate(&self, job: &str) {
        // It may have ended just now.
        let _ = self.told(&["job", "terminate", job]);
    }

    pub(crate) fn kill_agent(&mut self, agent: usize) {
        self.agents[agent].signal("-KILL");
        self.agents[agent].restart();
    }

    /// Asked to stop, it lets nothing run on.
    pub(crate) fn restart_agent(&mut self, agent: usize) {
        self.agents[agent].signal("-TERM");
        self.agents[agent].restart();
    }

    pub(crate) fn kill_keepers(&mut self, agent: usize) {
        kill("-KILL", &keepers(self.agents[agent].child.id()));
    }

    pub(crate) fn kill_agent_and_keepers(&mut self, agent: usize) {
        let id = self.agents[agent].child.id();
        kill("-KILL", &[&[id][..], &keepers(id)].concat());
        self.agents[agent].child.wait().expect("it is a child");
        self.agents[agent].restart();
    }

    pub(crate) fn kill_leader(&mut self) {
        let mut leader = None;
        until("one of them leads", || {
            let status = self.told(&["cluster", "status", "-o", "json"]);
            leader = status.and_then(|status| (0..JOBTRACKERS).find(|at| leads(&status, &format!("n{at}"))));
            leader.is_some()
        });
        let leader = leader.expect("one of them leads");
        self.jobtrackers[leader].signal("-KILL");
        self.jobtrackers[leader].restart();
    }
}

fn leads(status: &str, name: &str) -> bool {
    let nodes: Value = serde_json::from_str(status).expect("it is JSON");
    let nodes = nodes.as_array().expect("it lists the jobtrackers");
    nodes.iter().any(|node| node["name"] == name && node["role"] == "leader")
}

/// The keepers of an agent: its children.
fn keepers(agent: u32) -> Vec<u32> {
    let threads =
        fs::read_dir(format!("/proc/{agent}/task")).into_iter().flatten().filter_map(|one| one.ok());
    let lists = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    lists
        .flat_map(|list| list.split_whitespace().filter_map(|id| id.parse().ok()).collect::<Vec<u32>>())
        .collect()
}

fn kill(signal: &str, ids: &[u32]) -> bool {
    let ids = ids.iter().map(u32::to_string);
    Command::new("kill")
        .arg(signal)
        .args(ids)
        .stderr(Stdio::null())
        .status()
        .expect("there is a kill")
        .success()
}

fn raftsman(directory: &Path, name: &str) -> Command {
    let log = File::create(directory.join(format!("{name}.log"))).expect("the directory is ours");
    let mut command = Command::new(RAFTSMAN);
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
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is after 1970")
}

/// A time of `-o json`, since 1970.
pub(crate) fn milliseconds(time: &Value) -> Duration {
    let time: jiff::Timestamp = time.as_str().expect("it has ended").parse().expect("it is a time");
    Duration::from_millis(u64::try_from(time.as_millisecond()).expect("it is after 1970"))
}
