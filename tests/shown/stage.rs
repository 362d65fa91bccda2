//! Where commands run as they are typed: a cluster of three JobTrackers, the TaskTrackers and jobs that examples name, and a
//! directory that stands for the machine's.

#![expect(clippy::disallowed_methods, reason = "a test of processes waits by the clock that they have")]

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::rules;
use crate::{Dev, RAFTSMAN, interrupt, nobody, raftsman};

/// Longer than any command takes that ends by itself, on a machine that does much else.
const ENDS_WITHIN: Duration = Duration::from_secs(60);
/// How long a command that goes on may be silent before it is taken to have begun.
const SILENT_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How often a command is run that nobody answers.
const TRIES: usize = 5;

/// Three JobTrackers with their TaskTrackers are enough for a machine at a time.
static ALONE: Mutex<()> = Mutex::new(());

/// TaskTrackers that examples name, with their node groups.
const TASKTRACKERS: [(&str, &str); 3] = [("w1", "trade"), ("w3", "trade"), ("w2", "reports")];

/// Tables of LTS that hold nothing awkward.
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

/// A job that suits every verb: its fourth run executes, the others have ended, and a JobClient is to hear of them. It ends
/// when there is a file `end`, or after some seconds, when the stage is gone.
const JOB: &str = r#"job submit sh --every 100ms --count 4 --allow-overlap --feedback shop -o id --payload 'case $RAFTSMAN_RUN_ID in
    */3) for i in $(seq 200); do [ -e END ] && break; sleep 0.05; done;; esac'"#;

pub(super) struct Stage {
    _alone: MutexGuard<'static, ()>,
    _dev: Dev,
    /// The working directory, and the root of absolute paths.
    home: TempDir,
    /// Client addresses of n1, n2 and n3.
    nodes: Vec<String>,
    tasktrackers: Vec<(usize, Child)>,
    /// n4, which examples add.
    fourth: Option<(Child, String)>,
}

impl Drop for Stage {
    fn drop(&mut self) {
        let fourth = self.fourth.iter_mut().map(|(process, _)| process);
        for process in self.tasktrackers.iter_mut().map(|(_, process)| process).chain(fourth) {
            // It may have ended by itself.
            let _gone = process.kill();
            let _reaped = process.wait();
        }
    }
}

impl Stage {
    pub(super) fn start() -> Stage {
        // Another test that failed left nothing behind that matters here.
        let alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
        let dev = Dev::start_with(&["--nodes", "3"]);
        let home = tempfile::tempdir().expect("a temporary directory");
        for directory in ["bin", "etc/raftsman", "etc/bash_completion.d", "var/lib", "tmp", "export"] {
            fs::create_dir_all(home.path().join(directory)).expect("it can be written");
        }
        std::os::unix::fs::symlink(RAFTSMAN, home.path().join("bin/raftsman")).expect("it can be written");
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
        std::os::unix::fs::symlink(&examples, home.path().join("examples")).expect("it can be written");
        for (name, rows) in LTS_TABLES {
            fs::write(home.path().join(name), rows).expect("it can be written");
        }
        let nodes = dev.addresses.clone();
        let mut stage =
            Stage { _alone: alone, _dev: dev, home, nodes, tasktrackers: Vec::new(), fourth: None };
        stage.bring_back_tasktrackers();
        // Its runs make the feedback that examples look at.
        stage.job();
        stage
    }

    /// Runs a line as a shell does, and gives what it printed.
    ///
    /// # Errors
    /// What it printed, if it did not end well.
    pub(super) fn run(&mut self, line: &str) -> Result<String, String> {
        if rules::not_here(line).is_some() {
            return Ok(String::new());
        }
        self.bring_back_tasktrackers();
        if line.contains("--task-id") && !line.contains("job submit") {
            self.make_named_jobs();
        }
        if let Some(before) = rules::before(line) {
            let before = self.put_on_stage(before);
            self.ended(&before, &format!("what comes before {line}"))?;
        }
        let typed = self.put_on_stage(line);
        let end = self.home.path().join("end");
        if line.contains("job wait") {
            File::create(&end).expect("it can be written");
        }
        let told = if rules::goes_on(line) { self.went_on(&typed, line) } else { self.ended(&typed, line) };
        let _none = fs::remove_file(end);
        told
    }

    fn ended(&self, typed: &str, line: &str) -> Result<String, String> {
        let mut told = self.ended_once(typed, line);
        // Nobody answered in time, as on a machine that is busy with something else: scripts call again too.
        for _ in 1..TRIES {
            if !matches!(&told, Err(problem) if problem.contains("exit status: 4\n")) {
                break;
            }
            told = self.ended_once(typed, line);
        }
        told
    }

    fn ended_once(&self, typed: &str, line: &str) -> Result<String, String> {
        let (mut process, log) = self.shell(typed);
        let status = wait(&mut process, ENDS_WITHIN).ok_or_else(|| {
            let _gone = process.kill();
            format!("$ {line}\n  goes on: if that is right, add it to GOES_ON\n{}", read(&log))
        })?;
        let printed = read(&log);
        if rules::ends_well(line, status.code()) {
            Ok(printed)
        } else {
            Err(format!("$ {line}\n  ({typed})\n  {status}\n{printed}"))
        }
    }

    /// Of what goes on until it is stopped: that it begins, and ends when it is told to.
    fn went_on(&self, typed: &str, line: &str) -> Result<String, String> {
        let (mut process, log) = self.shell(&format!("exec {typed}"));
        let begun = Instant::now();
        while read(&log).is_empty() && begun.elapsed() < SILENT_MAX {
            std::thread::sleep(LOOK_EVERY);
        }
        if process.try_wait().expect("it was started").is_none() {
            interrupt(&process);
        }
        let status = wait(&mut process, ENDS_WITHIN).ok_or_else(|| {
            let _gone = process.kill();
            format!("$ {line}\n  does not end at Ctrl-C\n{}", read(&log))
        })?;
        let printed = read(&log);
        let interrupted = status.code() == Some(130) || status.signal() == Some(2);
        let is_well = (status.success() || interrupted) && !printed.contains("error:");
        if is_well { Ok(printed) } else { Err(format!("$ {line}\n  ({typed})\n  {status}\n{printed}")) }
    }

    /// A shell at home on the stage, and where it prints.
    fn shell(&self, typed: &str) -> (Child, std::path::PathBuf) {
        let log = self.home.path().join("printed");
        let out = File::create(&log).expect("it can be written");
        let path =
            format!("{}/bin:{}", self.home.path().display(), std::env::var("PATH").unwrap_or_default());
        // Ctrl-C has to reach it, also when these tests run in the background of a script, which ignores it.
        let process = clean(Command::new("env"))
            .args(["--default-signal=INT", "bash", "-o", "pipefail", "-c", typed])
            .current_dir(self.home.path())
            .env("PATH", path)
            .env("TMPDIR", self.home.path().join("tmp"))
            .env("RAFTSMAN_ADDR", self.nodes.join(","))
            .stdin(Stdio::null())
            .stderr(out.try_clone().expect("a file can be shared"))
            .stdout(out)
            .spawn()
            .expect("there is a bash");
        (process, log)
    }

    /// Ports, paths and ids as they are here.
    fn put_on_stage(&mut self, line: &str) -> String {
        let mut line = line.replace("NOBODY", &nobody());
        // The first one is what the others may come to lie in.
        for directory in ["/tmp/", "/var/lib/", "/etc/"] {
            line = line.replace(directory, &format!("{}{directory}", self.home.path().display()));
        }
        if line.starts_with("raftsman dev") {
            return line.replacen("raftsman dev", "raftsman dev --port 0", 1);
        }
        if line.starts_with("raftsman jobtracker") {
            let peers = [nobody(), nobody(), nobody()].join(",");
            let data = self.home.path().join("tmp/node");
            let listen = "--listen-client 127.0.0.1:0 --listen-peer 127.0.0.1:0";
            let data = if line.contains("--data-dir") {
                String::new()
            } else {
                format!("--data-dir {}", data.display())
            };
            return format!("{} {listen} {data}", line.replace("n1:5871,n2:5871,n3:5871", &peers));
        }
        for (place, address) in self.nodes.iter().enumerate() {
            line = line.replace(&format!("n{}:5870", place + 1), address);
        }
        if line.contains("n4:5871") {
            line = line.replace("n4:5871", &self.fourth());
        }
        if line.contains("fail-store") {
            return line;
        }
        let words: Vec<&str> = line.split(' ').collect();
        let mut jobs: Vec<(&str, String)> = Vec::new();
        for id in words.iter().filter_map(|word| job_id(word)) {
            if !jobs.iter().any(|(known, _)| *known == id) {
                jobs.push((id, self.job()));
            }
        }
        jobs.iter().fold(line.clone(), |line, (id, job)| line.replace(id, job))
    }

    /// A job whose run 3 executes; its id.
    fn job(&self) -> String {
        let end = self.home.path().join("end").display().to_string();
        let id = self.ended(&format!("raftsman {}", JOB.replace("END", &end)), JOB).expect("it is accepted");
        let id = id.trim().to_owned();
        self.until(&format!("raftsman job list --queue executing --id {id} -o id"), &format!("{id}/3"));
        id
    }

    /// Repeats a command until it prints a text.
    fn until(&self, command: &str, text: &str) {
        let begun = Instant::now();
        loop {
            let printed = self.ended(command, command).expect("it only looks");
            if printed.contains(text) {
                return;
            }
            assert!(begun.elapsed() < ENDS_WITHIN, "no {text} in what `{command}` prints:\n{printed}");
        }
    }

    /// Jobs that examples name by their task ids; those that live stay.
    fn make_named_jobs(&self) {
        let submit =
            |task: &str, more: &str| format!("raftsman job submit sh --payload true --task-id {task} {more}");
        let lines = [
            submit("nightly", "-g reports --cron '0 0 2 * * ?'"),
            submit("nightly", "--cron '0 0 2 * * ?'"),
            submit("ship-1", "-g trade"),
        ];
        self.ended(&lines.join(" && "), "the jobs that examples name").expect("they are accepted");
    }

    /// Starts the TaskTrackers that have not been started, or were told to leave.
    fn bring_back_tasktrackers(&mut self) {
        self.tasktrackers.retain_mut(|(_, process)| process.try_wait().expect("it was started").is_none());
        let missing: Vec<usize> = (0..TASKTRACKERS.len())
            .filter(|number| !self.tasktrackers.iter().any(|(known, _)| known == number))
            .collect();
        for number in missing {
            let (identity, group) = TASKTRACKERS[number];
            let line = ["tasktracker", "run", "-g", group, "--runner", "shell", "--script-from-payload"];
            let process = raftsman(&[&line[..], &["--identity", identity]].concat())
                .env("RAFTSMAN_ADDR", self.nodes.join(","))
                .stderr(Stdio::null())
                .spawn()
                .expect("the binary is built");
            self.tasktrackers.push((number, process));
            self.until("raftsman tasktracker list --online -o id", identity);
        }
    }

    /// The peer address of a JobTracker that is in no cluster.
    fn fourth(&mut self) -> String {
        if let Some((_, address)) = &self.fourth {
            return address.clone();
        }
        let (peer, data) = (nobody(), self.home.path().join("n4").display().to_string());
        let line = ["jobtracker", "--node-name", "n4", "--data-dir", &data, "--listen-client", "127.0.0.1:0"];
        let log = self.home.path().join("n4.log");
        let process = raftsman(&[&line[..], &["--listen-peer", &peer]].concat())
            .stderr(File::create(&log).expect("it can be written"))
            .spawn()
            .expect("the binary is built");
        self.fourth = Some((process, peer.clone()));
        until_started(&log);
        peer
    }
}

/// The job of a word such as `42.0` or `42.0/3`.
fn job_id(word: &str) -> Option<&str> {
    let job = word.split('/').next()?;
    let (index, ordinal) = job.split_once('.')?;
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    (digits(index) && digits(ordinal)).then_some(job)
}

/// Without what the environment of this test says.
pub(super) fn clean(mut command: Command) -> Command {
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("RAFTSMAN_")) {
        command.env_remove(name);
    }
    command
}

fn read(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

fn wait(process: &mut Child, at_most: Duration) -> Option<std::process::ExitStatus> {
    let begun = Instant::now();
    while begun.elapsed() < at_most {
        if let Some(status) = process.try_wait().expect("it was started") {
            return Some(status);
        }
        std::thread::sleep(LOOK_EVERY);
    }
    None
}

pub(super) fn until_started(log: &Path) {
    let begun = Instant::now();
    while !read(log).contains("started") {
        assert!(begun.elapsed() < ENDS_WITHIN, "a jobtracker does not start:\n{}", read(log));
        std::thread::sleep(LOOK_EVERY);
    }
}
