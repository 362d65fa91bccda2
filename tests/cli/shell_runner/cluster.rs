//! Runs three JobTrackers and two agents as an operator would start them, and lets tests kill them.

use std::process::Command;
use std::time::Duration;

use raftsman_test_kit::{Process, Signal, process, wait};
use serde_json::Value;

use crate::support::{JobTrackers, raftsman};

pub(crate) const AGENTS: usize = 2;
/// The time between SIGTERM and SIGKILL when a run is stopped.
pub(crate) const GRACE: Duration = Duration::from_secs(1);

/// The JobTracker and agent processes of one test.
pub(crate) struct TestCluster {
    agents: Vec<Agent>,
    pub(crate) jobtrackers: JobTrackers,
}

/// A `raftsman tasktracker run` process. Its children are the supervisors of its runs.
struct Agent {
    name: String,
    command: Command,
    process: Process,
}

impl Agent {
    fn restart_after_exit(&mut self) {
        self.process.wait();
        self.process = Process::spawn(&self.name, &mut self.command);
    }
}

impl TestCluster {
    pub(crate) fn start() -> TestCluster {
        // The timeouts are shorter than the defaults, in the same proportions.
        let jobtrackers = JobTrackers::start(&[
            "scheduler.session_heartbeat=300ms",
            "scheduler.stop_working_after=2s",
            "scheduler.reclaim_after=4s",
        ]);
        let agents = (0..AGENTS).map(|index| {
            let name = format!("w{index}");
            let mut command = jobtrackers.with_tmpdir(raftsman(&["--addr", jobtrackers.addresses()]));
            command.args(["tasktracker", "run", "-g", "work", "--runner", "shell"]);
            command.args(["--script-from-payload", "--identity", &name, "--concurrency", "4"]);
            command.args(["--grace", "1s", "--drain-timeout", "100ms"]);
            Agent { process: Process::spawn(&name, &mut command), name, command }
        });
        TestCluster { agents: agents.collect(), jobtrackers }
    }

    /// Submits a job that always ends, because it has a timeout and only one retry.
    pub(crate) fn submit(&self, script: &str) -> String {
        let limits = ["--timeout", "4s", "--retries", "1", "--backoff", "100ms"];
        self.submit_with(&[&["sh", "-g", "work", "--payload", script], &limits[..]].concat())
    }

    /// Runs `job submit` with these arguments until it succeeds, and returns the job id.
    pub(crate) fn submit_with(&self, arguments: &[&str]) -> String {
        let line = [&["job", "submit", "-o", "id"][..], arguments].concat();
        wait::until("the job to be accepted", || self.jobtrackers.try_run(&line)).trim().to_owned()
    }

    pub(crate) fn job(&self, job: &str) -> Value {
        self.jobtrackers.json(&["job", "get", job])
    }

    /// Returns the id of each job's latest execution.
    pub(crate) fn executing(&self, jobs: &[String]) -> Vec<String> {
        let current = |job: &String| {
            let run = self.jobtrackers.run_of(job);
            Some(run["attempts"].as_array()?.last()?["execution_id"].as_str()?.to_owned())
        };
        jobs.iter().filter_map(current).collect()
    }

    pub(crate) fn wait_for<'a>(&self, jobs: impl Iterator<Item = &'a str>) {
        for job in jobs {
            wait::until(&format!("job {job} to finish"), || self.job(job)["end_time"].is_string());
        }
    }

    pub(crate) fn terminate(&self, job: &str) {
        // The command fails if the run has just timed out.
        let _ = self.jobtrackers.try_run(&["job", "terminate", job]);
    }

    /// Stops an agent with this signal and starts it again.
    pub(crate) fn restart_agent(&mut self, agent: usize, signal: Signal) {
        self.agents[agent].process.signal(signal);
        self.agents[agent].restart_after_exit();
    }

    pub(crate) fn kill_supervisors(&self, agent: usize) {
        kill_all(&process::children(self.agents[agent].process.id()));
    }

    pub(crate) fn kill_agent_and_supervisors(&mut self, agent: usize) {
        let id = self.agents[agent].process.id();
        kill_all(&[vec![id], process::children(id)].concat());
        self.agents[agent].restart_after_exit();
    }
}

fn kill_all(ids: &[u32]) {
    for id in ids {
        process::signal(*id, Signal::KILL);
    }
}
