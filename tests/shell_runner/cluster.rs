//! Runs three JobTrackers and two agents as an operator would start them, and lets tests kill them.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::jobtrackers::{JobTrackers, RAFTSMAN, until};

pub(crate) const AGENTS: usize = 2;
/// Between TERM and KILL.
pub(crate) const GRACE: Duration = Duration::from_secs(1);

/// The JobTracker and agent processes of one test.
pub(crate) struct TestCluster {
    agents: Vec<Process>,
    pub(crate) jobtrackers: JobTrackers,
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
        // Faster than the defaults in the same proportions.
        let jobtrackers = JobTrackers::start(&[
            "scheduler.session_heartbeat=300ms",
            "scheduler.stop_working_after=2s",
            "scheduler.reclaim_after=4s",
        ]);
        let agents = (0..AGENTS).map(|at| {
            let mut command = jobtrackers.command(RAFTSMAN, &format!("w{at}"));
            command.args(["--addr", jobtrackers.addresses()]);
            command.args(["tasktracker", "run", "-g", "work", "--runner", "shell"]);
            command.args(["--script-from-payload", "--identity", &format!("w{at}"), "--concurrency", "4"]);
            command.args(["--grace", "1s", "--drain-timeout", "100ms"]);
            Process::start(command)
        });
        TestCluster { agents: agents.collect(), jobtrackers }
    }

    /// A job that comes to its end by itself: whatever happens to its first attempt, the second runs out of time.
    pub(crate) fn submit(&self, script: &str) -> String {
        let limits = ["--timeout", "4s", "--retries", "1", "--backoff", "100ms"];
        self.submit_with(&[&["sh", "-g", "work", "--payload", script], &limits[..]].concat())
    }

    /// Runs `job submit` with these arguments until it succeeds, and returns the job id.
    pub(crate) fn submit_with(&self, arguments: &[&str]) -> String {
        let line = [&["job", "submit", "-o", "id"][..], arguments].concat();
        let mut id = None;
        until("the job is accepted", || {
            id = self.jobtrackers.try_run(&line);
            id.is_some()
        });
        id.expect("the job was accepted").trim().to_owned()
    }

    pub(crate) fn job(&self, job: &str) -> Value {
        self.jobtrackers.json(&["job", "get", job])
    }

    /// The only run of a job.
    pub(crate) fn run_of(&self, job: &str) -> Value {
        self.jobtrackers.json(&["job", "runs", job])[0].take()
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
        let _ = self.jobtrackers.try_run(&["job", "terminate", job]);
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

/// A time of `-o json`, since 1970.
pub(crate) fn milliseconds(time: &Value) -> Duration {
    let time: jiff::Timestamp = time.as_str().expect("it has ended").parse().expect("it is a time");
    Duration::from_millis(u64::try_from(time.as_millisecond()).expect("it is after 1970"))
}
