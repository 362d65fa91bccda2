//! Runs three JobTrackers and the TaskTrackers in `examples/http-tasktracker` as processes that tests can
//! kill, pause and stop.

use std::path::Path;

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::{Process, wait};
use serde_json::Value;

use crate::support::JobTrackers;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/http-tasktracker");
/// The Python TaskTracker's entry point and job handler.
const WORK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/http_tasktracker/work.py");

/// The language of an example TaskTracker. Its jobs create a file when they start, run for the number of
/// seconds in their payload, and finish with "done".
#[derive(Clone, Copy, Debug)]
pub(crate) enum Language {
    Python,
    Shell,
}

/// The JobTrackers of one test.
pub(crate) struct TestCluster {
    pub(crate) jobtrackers: JobTrackers,
}

impl TestCluster {
    pub(crate) fn start() -> TestCluster {
        // The timeouts are longer than the defaults, so that a TaskTracker on a busy machine keeps its session.
        let settings = ["scheduler.stop_working_after=15s", "scheduler.reclaim_after=20s"];
        TestCluster { jobtrackers: JobTrackers::start(&settings) }
    }

    pub(crate) fn tasktracker(&self, language: Language, name: &str) -> Process {
        let mut command = match language {
            Language::Python => {
                let mut command = isolated_command("python3");
                command.arg("-B").arg(WORK).env("PYTHONPATH", EXAMPLES);
                command
            }
            Language::Shell => {
                let mut command = isolated_command(Path::new(EXAMPLES).join("tasktracker.sh"));
                let work = "echo begun >&2; touch \"$TMPDIR/begun-$(echo \"$RAFTSMAN_RUN_ID\" | tr / -)\"; \
                            sleep \"$(cat)\"; printf done";
                command.args(["work", "work", "sh", "-c", work]).env("SLOTS", "4");
                command
            }
        };
        command.env("RAFTSMAN_ADDR", self.jobtrackers.addresses()).env("IDENTITY", name);
        Process::spawn_group(name, &mut self.jobtrackers.with_tmpdir(command))
    }

    pub(crate) fn submit(&self, seconds: &str) -> String {
        let line = ["job", "submit", "work", "-g", "work", "--payload", seconds, "-o", "id"];
        self.jobtrackers.try_run(&line).expect("the cluster has a leader").trim().to_owned()
    }

    pub(crate) fn wait_for_run(
        &self,
        job: &str,
        description: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        wait::until(description, || {
            let run = self.jobtrackers.run_of(job);
            if condition(&run) { Ok(run) } else { Err(run) }
        })
    }

    /// Waits until the handler runs. A run is already `EXECUTING` before its TaskTracker receives it.
    pub(crate) fn wait_for_start(&self, job: &str) {
        let run = self.wait_for_run(job, "the run to be dispatched", |run| run["state"] == "EXECUTING");
        let name = run["run_id"].as_str().expect("a run has an id").replace('/', "-");
        wait::until("the handler to start", || {
            self.jobtrackers.directory().join(format!("begun-{name}")).exists()
        });
    }

    pub(crate) fn log_of(&self, job: &str) -> String {
        self.jobtrackers.try_run(&["job", "logs", job]).expect("the cluster has a leader")
    }

    pub(crate) fn terminate(&self, job: &str) {
        self.jobtrackers.try_run(&["job", "terminate", job]).expect("the job is running");
    }
}
