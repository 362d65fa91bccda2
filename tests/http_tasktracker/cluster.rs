//! Runs three JobTrackers and the TaskTrackers in `examples/http-tasktracker` as processes that tests can
//! kill, pause and stop.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::jobtrackers::{JobTrackers, until};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/http-tasktracker");
/// The same jobs in Python.
const WORK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/http_tasktracker/work.py");

/// The language of an example TaskTracker. Its jobs create a file when they start, run for the number of
/// seconds in their payload, and finish with "done".
#[derive(Clone, Copy, Debug)]
pub(crate) enum Language {
    Python,
    Shell,
}

/// Killed with the test.
pub(crate) struct Process {
    child: Child,
}

impl Process {
    fn start(mut command: Command) -> Process {
        let child = command.process_group(0).spawn().expect("it can be started");
        Process { child }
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

    pub(crate) fn tasktracker(&self, written: Language, name: &str) -> Process {
        let mut command = match written {
            Language::Python => {
                let mut command = self.jobtrackers.command("python3", name);
                command.arg("-B").arg(WORK).env("PYTHONPATH", EXAMPLES);
                command
            }
            Language::Shell => {
                let mut command = self.jobtrackers.command(Path::new(EXAMPLES).join("tasktracker.sh"), name);
                let work = "echo begun >&2; touch \"$TMPDIR/begun-$(echo \"$RAFTSMAN_RUN_ID\" | tr / -)\"; \
                            sleep \"$(cat)\"; printf done";
                command.args(["work", "work", "sh", "-c", work]).env("SLOTS", "4");
                command
            }
        };
        command.env("RAFTSMAN_ADDR", self.jobtrackers.addresses()).env("IDENTITY", name);
        Process::start(command)
    }

    pub(crate) fn submit(&self, seconds: &str) -> String {
        let line = ["job", "submit", "work", "-g", "work", "--payload", seconds, "-o", "id"];
        self.jobtrackers.try_run(&line).expect("there is a leader").trim().to_owned()
    }

    /// The only run of a job.
    pub(crate) fn run_of(&self, job: &str) -> Value {
        self.jobtrackers.json(&["job", "runs", job])[0].take()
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
        until("it begins", || self.jobtrackers.directory().join(format!("begun-{name}")).exists());
    }

    pub(crate) fn log_of(&self, job: &str) -> String {
        self.jobtrackers.try_run(&["job", "logs", job]).expect("there is a leader")
    }

    pub(crate) fn terminate(&self, job: &str) {
        self.jobtrackers.try_run(&["job", "terminate", job]).expect("it executes");
    }
}
