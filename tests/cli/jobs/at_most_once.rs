//! Runs at-most-once jobs on three nodes under steady load, during routine operations and during kills. Each job records its
//! start in a file. One worker uses a stream, and the other one polls.
//!
//! A round has five leader transfers, one rolling restart and five worker restarts. `RAFTSMAN_OPERATION_ROUNDS=10` runs ten.

use std::collections::BTreeSet;
use std::fs;

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::{Process, Signal, wait};
use serde_json::Value;

use crate::support::{JobTrackers, raftsman, words};

/// The number of jobs in one submission. The next one follows when half of that is left.
const BATCH: usize = 200;
const SHELL_JOB: &str = "echo $RAFTSMAN_RUN_ID shell >> starts; sleep 0.05";
const PYTHON_WORKER: &str = r#"
import time
from raftsman import JobContext, TaskTracker

tracker = TaskTracker("pay", concurrency=4)

@tracker.job("pay")
def pay(ctx: JobContext) -> None:
    with open("starts", "a") as starts:
        starts.write(f"{ctx.run_id} python\n")
    time.sleep(0.05)

tracker.run()
"#;

#[test]
fn routine_operations_lose_no_at_most_once_job_and_start_none_twice() {
    let mut load = Load::start();
    for round in 0..rounds() {
        for number in 0..5 {
            load.keep_busy();
            load.cluster.json(&["cluster", "transfer-leader"]);
            load.keep_busy();
            load.restart_worker((round + number) % 2, Signal::TERM);
        }
        load.keep_busy();
        load.cluster.restart_in_turn();
    }
    for run in load.finish() {
        assert_eq!(run["state"], "SUCCEEDED", "{run}");
    }
    assert_eq!(load.starts(), load.batches.len() * BATCH);
}

#[test]
#[ignore = "slow"]
fn kills_start_no_at_most_once_job_twice() {
    let mut load = Load::start();
    for number in 0..5 * rounds() {
        load.keep_busy();
        load.cluster.kill_leader();
        load.keep_busy();
        load.restart_worker(number % 2, Signal::KILL);
    }
    assert!(load.finish().iter().any(|run| run["outcome_unknown"] == true), "no kill interrupted a job");
}

fn rounds() -> usize {
    std::env::var("RAFTSMAN_OPERATION_ROUNDS").map_or(1, |text| text.parse().expect("a number of rounds"))
}

struct Load {
    workers: [Process; 2],
    cluster: JobTrackers,
    /// The task ids of the sharded jobs.
    batches: Vec<String>,
}

impl Load {
    fn start() -> Load {
        // A busy machine must cause neither a reclaim nor an election, because those may lose at-most-once jobs.
        let cluster = JobTrackers::start(&[
            "scheduler.stop_working_after=15s",
            "scheduler.reclaim_after=20s",
            "raft.election_timeout_min=4s",
            "raft.election_timeout_max=5s",
        ]);
        fs::write(cluster.directory().join("starts"), "").expect("the directory is writable");
        Load { workers: [0, 1].map(|number| worker(&cluster, number)), cluster, batches: Vec::new() }
    }

    /// Refills the backlog, and waits until both workers are starting jobs.
    fn keep_busy(&mut self) {
        let before = self.ledger().len();
        wait::until("both workers to start a job", || {
            let ready = self.cluster.json(&words("job list -g pay --state ready --limit 100"));
            if ready.as_array().expect("a list").len() < BATCH / 2 {
                let task = format!("batch-{}", self.batches.len());
                let flags =
                    format!("--task-id {task} --request-id {task} --shards {BATCH} --parallel {BATCH}");
                self.cluster.json(&words(&format!("job submit pay -g pay --at-most-once {flags}")));
                self.batches.push(task);
            }
            let ledger = self.ledger();
            ledger[before..].contains("shell") && ledger[before..].contains("python")
        });
    }

    fn restart_worker(&mut self, number: usize, signal: Signal) {
        self.workers[number].signal(signal);
        self.workers[number].wait();
        self.workers[number] = worker(&self.cluster, number);
    }

    /// Waits for the end of all jobs, and returns the runs of the batches.
    fn finish(&self) -> Vec<Value> {
        let has_ended = |run: &Value| matches!(run["state"].as_str(), Some("SUCCEEDED" | "FAILED" | "DEAD"));
        let ended = |task: &String| {
            wait::until("the batch to end", || Some(self.cluster.run_of(task)).filter(has_ended))
        };
        let runs = self.batches.iter().map(ended).collect();
        println!("{} of {} jobs started", self.starts(), self.batches.len() * BATCH);
        runs
    }

    /// Returns the number of jobs that have started, and checks that none has started twice.
    fn starts(&self) -> usize {
        let (ledger, mut started) = (self.ledger(), BTreeSet::new());
        for run in ledger.lines().filter_map(|line| line.split(' ').next()) {
            assert!(started.insert(run.to_owned()), "run {run} started twice");
        }
        started.len()
    }

    fn ledger(&self) -> String {
        fs::read_to_string(self.cluster.directory().join("starts")).expect("the ledger exists")
    }
}

fn worker(cluster: &JobTrackers, number: usize) -> Process {
    let mut command;
    if number == 0 {
        command = raftsman(&words("tasktracker run -g pay --concurrency 4 --runner shell --command"));
        command.arg(SHELL_JOB);
    } else {
        command = isolated_command("python3");
        command
            .args(["-B", "-c", PYTHON_WORKER])
            .env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/sdk/python/src"));
    }
    command.current_dir(cluster.directory()).env("RAFTSMAN_ADDR", cluster.addresses());
    Process::spawn_group(&format!("worker-{number}"), &mut cluster.with_tmpdir(command))
}
