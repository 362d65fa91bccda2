//! The environment in which documented commands run: a cluster of three JobTrackers, the TaskTrackers and jobs
//! that the examples refer to, and a temporary directory in place of the host's file system.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use raftsman_test_kit::process::{self, isolated_command};
use raftsman_test_kit::wait::{self, Wait};
use raftsman_test_kit::{Node, Process, Signal};
use tempfile::TempDir;

use super::rules;
use crate::support::{DevCluster, RAFTSMAN, raftsman, unused_address};

/// A long-running command that prints nothing for this long is assumed to have started.
const STARTUP_SILENCE_MAX: Duration = Duration::from_secs(1);
/// There are hundreds of short commands, so their exit must be noticed promptly.
const EXIT_PAUSE_MAX: Duration = Duration::from_millis(10);
/// The maximum number of attempts for a command that times out.
const ATTEMPTS_MAX: usize = 5;

/// The TaskTrackers that the examples refer to, with their node groups.
const TASKTRACKERS: [(&str, &str); 3] = [("w1", "trade"), ("w3", "trade"), ("w2", "reports")];

/// Exported LTS tables whose rows can all be imported.
const LTS_TABLES: [(&str, &str); 2] = [
    (
        "export/lts_cron_job_queue.csv",
        "job_id,task_id,task_tracker_node_group,cron_expression\nj1,settle,trade,0 30 1 * * ?\n",
    ),
    (
        "lts_wjq_trade.tsv",
        "job_id\ttask_id\ttask_tracker_node_group\ttrigger_time\nj2\tpay-1\ttrade\t4070908800000\n",
    ),
];

/// Submits a job that works with every subcommand. Its fourth run is executing, and the other runs have
/// finished and produced feedback. The fourth run finishes when the file `end` exists, or after ten seconds, so
/// that it does not outlive the sandbox for long.
const JOB: &str = r#"job submit sh --every 100ms --count 4 --allow-overlap --feedback shop -o id --payload 'case $RAFTSMAN_RUN_ID in
    */3) for i in $(seq 200); do [ -e END ] && break; sleep 0.05; done;; esac'"#;

pub(super) struct Sandbox {
    tasktrackers: Vec<(usize, Process)>,
    /// The process and peer address of n4, which some examples add to the cluster.
    fourth: Option<(Process, String)>,
    _dev: DevCluster,
    /// The working directory. Absolute paths in commands are moved below it.
    home: TempDir,
    /// Client addresses of n1, n2 and n3.
    nodes: Vec<String>,
}

impl Sandbox {
    pub(super) fn start() -> Sandbox {
        let dev = DevCluster::start_with(&["--nodes", "3"]);
        let home = tempfile::tempdir().expect("a temporary directory");
        for directory in ["bin", "etc/raftsman", "etc/bash_completion.d", "var/lib", "tmp", "export"] {
            fs::create_dir_all(home.path().join(directory)).expect("the sandbox is writable");
        }
        std::os::unix::fs::symlink(RAFTSMAN, home.path().join("bin/raftsman"))
            .expect("the sandbox is writable");
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
        std::os::unix::fs::symlink(&examples, home.path().join("examples")).expect("the sandbox is writable");
        for (name, rows) in LTS_TABLES {
            fs::write(home.path().join(name), rows).expect("the sandbox is writable");
        }
        let nodes = dev.addresses.clone();
        let mut sandbox = Sandbox { _dev: dev, home, nodes, tasktrackers: Vec::new(), fourth: None };
        sandbox.start_missing_tasktrackers();
        // This job's runs produce the feedback that the examples list.
        sandbox.submit_job();
        sandbox
    }

    /// Runs a command in a shell and returns its output.
    ///
    /// # Errors
    /// The command, its exit status and its output, if it failed.
    pub(super) fn run(&mut self, line: &str) -> Result<String, String> {
        if rules::skip_reason(line).is_some() {
            return Ok(String::new());
        }
        self.start_missing_tasktrackers();
        if (line.contains("--task-id") || line.contains(" ship-1")) && !line.contains("job submit") {
            self.submit_named_jobs();
        }
        if let Some(setup) = rules::setup(line) {
            let setup = self.localize(setup);
            self.run_with_retries(&setup, &format!("setup for {line}"))?;
        }
        let localized = self.localize(line);
        let end = self.home.path().join("end");
        if line.contains("job wait") {
            File::create(&end).expect("the sandbox is writable");
        }
        let result = if rules::is_long_running(line) {
            self.run_and_interrupt(&localized, line)
        } else {
            self.run_with_retries(&localized, line)
        };
        let _none = fs::remove_file(end);
        result
    }

    fn run_with_retries(&self, localized: &str, line: &str) -> Result<String, String> {
        let mut result = self.run_once(localized, line);
        // Exit code 4 is a timeout, which a busy host can cause. A user's script would retry too.
        for _ in 1..ATTEMPTS_MAX {
            if !matches!(&result, Err(problem) if problem.contains("exit status: 4\n")) {
                break;
            }
            result = self.run_once(localized, line);
        }
        result
    }

    fn run_once(&self, localized: &str, line: &str) -> Result<String, String> {
        let mut shell = self.shell(localized);
        let status = wait_for_exit(&mut shell).ok_or_else(|| {
            format!(
                "$ {line}\n  did not exit; if that is intended, add it to LONG_RUNNING\n{}",
                shell.log().text()
            )
        })?;
        let printed = shell.log().text();
        if rules::is_expected_exit(line, status.code()) {
            Ok(printed)
        } else {
            Err(format!("$ {line}\n  ({localized})\n  {status}\n{printed}"))
        }
    }

    /// Checks that a long-running command starts, and that it exits on Ctrl-C.
    fn run_and_interrupt(&self, localized: &str, line: &str) -> Result<String, String> {
        let mut shell = self.shell(&format!("exec {localized}"));
        // An unoptimised build prints a notice first, which does not show that the command has started.
        let has_output = || shell.log().text().lines().any(|line| !line.contains("unoptimised"));
        let _silent = Wait::new("the first output").timeout(STARTUP_SILENCE_MAX).until(has_output);
        if shell.exit_status().is_none() {
            process::signal(shell.id(), Signal::INT);
        }
        let status = wait_for_exit(&mut shell)
            .ok_or_else(|| format!("$ {line}\n  did not exit on Ctrl-C\n{}", shell.log().text()))?;
        let printed = shell.log().text();
        let interrupted = status.code() == Some(130) || status.signal() == Some(2);
        let succeeded = (status.success() || interrupted) && !printed.contains("error:");
        if succeeded { Ok(printed) } else { Err(format!("$ {line}\n  ({localized})\n  {status}\n{printed}")) }
    }

    /// Starts a command in the sandbox's directory.
    fn shell(&self, localized: &str) -> Process {
        let path =
            format!("{}/bin:{}", self.home.path().display(), std::env::var("PATH").unwrap_or_default());
        // Background jobs of a script ignore SIGINT. Reset that, so that Ctrl-C works when the tests run as one.
        let mut command = isolated_command("env");
        command
            .args(["--default-signal=INT", "bash", "-o", "pipefail", "-c", localized])
            .current_dir(self.home.path())
            .env("PATH", path)
            .env("TMPDIR", self.home.path().join("tmp"))
            .env("RAFTSMAN_ADDR", self.nodes.join(","));
        Process::spawn(localized, &mut command)
    }

    /// Replaces the ports, paths and ids in a command with those of the sandbox.
    fn localize(&mut self, line: &str) -> String {
        let mut line = line.to_owned();
        // Each unused address keeps a socket open, and there are hundreds of commands.
        if line.contains("UNUSED_ADDRESS") {
            line = line.replace("UNUSED_ADDRESS", &unused_address());
        }
        // `/tmp/` must come first, because the sandbox itself may be below it.
        for directory in ["/tmp/", "/var/lib/", "/etc/"] {
            line = line.replace(directory, &format!("{}{directory}", self.home.path().display()));
        }
        if line.starts_with("raftsman dev") {
            return line.replacen("raftsman dev", "raftsman dev --port 0", 1);
        }
        if line.starts_with("raftsman jobtracker") {
            let peers = [unused_address(), unused_address(), unused_address()].join(",");
            let data = self.home.path().join("tmp/node");
            let listen = "--listen-client 127.0.0.1:0 --listen-peer 127.0.0.1:0";
            let data = if line.contains("--data-dir") {
                String::new()
            } else {
                format!("--data-dir {}", data.display())
            };
            return format!("{} {listen} {data}", line.replace("n1:5871,n2:5871,n3:5871", &peers));
        }
        for (index, address) in self.nodes.iter().enumerate() {
            line = line.replace(&format!("n{}:5870", index + 1), address);
        }
        for address in ["n4:5871", "10.0.0.4:5871"] {
            if line.contains(address) {
                line = line.replace(address, &self.fourth_node_address());
            }
        }
        if line.contains("fail-store") {
            return line;
        }
        let words: Vec<&str> = line.split(' ').collect();
        let mut jobs: Vec<(&str, String)> = Vec::new();
        for id in words.iter().filter_map(|word| job_id(word)) {
            if !jobs.iter().any(|(known, _)| *known == id) {
                let job = match rules::workflow(&line) {
                    Some(workflow) => self.submit_workflow(workflow),
                    None => self.submit_job(),
                };
                jobs.push((id, job));
            }
        }
        jobs.iter().fold(line.clone(), |line, (id, job)| line.replace(id, job))
    }

    /// Submits [`JOB`], waits until its run 3 is executing, and returns the job id.
    fn submit_job(&self) -> String {
        let end = self.home.path().join("end").display().to_string();
        let submit = format!("raftsman {}", JOB.replace("END", &end));
        let id = self.run_with_retries(&submit, JOB).expect("the job is accepted").trim().to_owned();
        let list = format!("raftsman job list --queue executing --id {id} -o id");
        self.wait_for_output(&list, &format!("{id}/3"));
        id
    }

    /// Submits a workflow with four runs, waits until the last one has reached its step `release`, and returns the
    /// job id.
    fn submit_workflow(&self, workflow: rules::Workflow) -> String {
        let rules::Workflow { steps, release_state } = workflow;
        let schedule = "repeat: {interval: 100ms, count: 4}, rely_on_previous_cycle: false";
        let file = format!("{{node_group: default, {schedule}, steps: {steps}}}");
        fs::write(self.home.path().join("workflow.yaml"), file).expect("the sandbox is writable");
        let submit = "raftsman job submit -f workflow.yaml -o id";
        let id = self.run_with_retries(submit, submit).expect("the job is accepted").trim().to_owned();
        // The command fails until the run exists.
        self.wait_for_output(&format!("raftsman job steps {id}/3 --step release || true"), release_state);
        id
    }

    /// Repeats a command until its output contains `text`.
    fn wait_for_output(&self, command: &str, text: &str) {
        wait::until(&format!("`{command}` to print {text}"), || {
            let printed = self.run_with_retries(command, command).expect("the query succeeds");
            if printed.contains(text) { Ok(()) } else { Err(printed) }
        });
    }

    /// Submits the jobs that the examples refer to by task id. Jobs that are still active are not changed.
    fn submit_named_jobs(&self) {
        let submit = |task: &str, more: &str| {
            format!("raftsman job submit sh --payload true --on-conflict ignore --task-id {task} {more}")
        };
        let lines = [
            submit("nightly", "-g reports --cron '0 0 2 * * ?'"),
            submit("nightly", "--cron '0 0 2 * * ?'"),
            submit("ship-1", "-g trade"),
        ];
        self.run_with_retries(&lines.join(" && "), "setup of the named jobs").expect("the jobs are accepted");
    }

    /// Starts each TaskTracker that is not running, for example because an example drained it with `--exit`.
    fn start_missing_tasktrackers(&mut self) {
        self.tasktrackers.retain_mut(|(_, process)| process.exit_status().is_none());
        let missing: Vec<usize> = (0..TASKTRACKERS.len())
            .filter(|number| !self.tasktrackers.iter().any(|(known, _)| known == number))
            .collect();
        for number in missing {
            let (identity, group) = TASKTRACKERS[number];
            let line = ["tasktracker", "run", "-g", group, "--runner", "shell", "--script-from-payload"];
            let mut command = raftsman(&line);
            command.args(["--identity", identity]).env("RAFTSMAN_ADDR", self.nodes.join(","));
            let process = Process::spawn(identity, &mut command);
            self.tasktrackers.push((number, process));
            self.wait_for_output("raftsman tasktracker list --online -o id", identity);
        }
    }

    /// Returns the peer address of n4, a JobTracker that starts outside the cluster.
    fn fourth_node_address(&mut self) -> String {
        if let Some((_, address)) = &self.fourth {
            return address.clone();
        }
        let node = Node::new("n4");
        // The node has a directory of its own, because the manual's commands write a configuration file too.
        let home = self.home.path().join("n4");
        fs::create_dir_all(&home).expect("the directory is writable");
        self.fourth = Some((node.start(RAFTSMAN, &home), node.peer.clone()));
        node.peer
    }
}

/// Returns the job id in a word such as `42.0` or `42.0/3`.
fn job_id(word: &str) -> Option<&str> {
    let job = word.split('/').next()?;
    let (index, ordinal) = job.split_once('.')?;
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    (digits(index) && digits(ordinal)).then_some(job)
}

fn wait_for_exit(shell: &mut Process) -> Option<ExitStatus> {
    Wait::new("the command to exit").pause_max(EXIT_PAUSE_MAX).until(|| shell.exit_status()).ok()
}
