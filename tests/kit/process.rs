//! Runs child processes that do not outlive their test. Every wait for a process has a deadline.

use std::io::{self, Read};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::thread::{self, JoinHandle};
use std::time::Duration;

pub use rustix::process::Signal;
use rustix::process::{Pid, WaitId, WaitIdOptions};

use crate::Log;
use crate::wait::{self, Wait};

/// Checking for an exit is one system call, and tests run thousands of short commands.
const EXIT_PAUSE_MAX: Duration = Duration::from_millis(5);
/// The unit of the times in `/proc`, which is the same on all Linux systems that we support.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// Like [`Command::output`], but kills the process and panics at the deadline. The caller sets stdin.
#[track_caller]
pub fn output(command: &mut Command) -> Output {
    let name = format!("{command:?}");
    Process::spawn_with_stdio(&name, command.stdout(Stdio::piped()).stderr(Stdio::piped())).wait_with_output()
}

/// Returns a command for the Raftsman binary at `program`, without stdin or settings from this environment.
pub fn isolated_command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if ["RAFTSMAN_", "OTEL_", "SSL_CERT_"].iter().any(|prefix| text.starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Sends a signal to a process, and returns whether it was delivered.
pub fn signal(id: u32, signal: Signal) -> bool {
    pid(id).is_some_and(|pid| rustix::process::kill_process(pid, signal).is_ok())
}

/// Sends a signal to a process group, and returns whether it was delivered.
pub fn signal_group(id: u32, signal: Signal) -> bool {
    pid(id).is_some_and(|pid| rustix::process::kill_process_group(pid, signal).is_ok())
}

/// Returns the ids of a process's children. The list is empty on systems without Linux's `/proc`.
pub fn children(id: u32) -> Vec<u32> {
    let mut children = Vec::new();
    for thread in std::fs::read_dir(format!("/proc/{id}/task")).into_iter().flatten().flatten() {
        let list = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        children.extend(list.split_whitespace().filter_map(|child| child.parse::<u32>().ok()));
    }
    children
}

/// A child process that is killed when it is dropped. A failing test prints the end of its log.
#[derive(Debug)]
pub struct Process {
    child: Child,
    name: String,
    log: Option<Log>,
    leads_group: bool,
}

impl Process {
    /// Starts a process whose stdout and stderr go to a temporary log. The name appears in failure messages.
    #[track_caller]
    pub fn spawn(name: &str, command: &mut Command) -> Process {
        expect_started(name, Process::try_spawn(Log::temporary(name), command))
    }

    /// Like [`Process::spawn`], but in a new process group, all of which is killed on drop.
    #[track_caller]
    pub fn spawn_group(name: &str, command: &mut Command) -> Process {
        let mut process = Process::spawn(name, command.process_group(0));
        process.leads_group = true;
        process
    }

    /// Starts a process whose stdout and stderr go to `log`.
    pub fn try_spawn(log: Log, command: &mut Command) -> io::Result<Process> {
        let child = command.stdout(log.writer()).stderr(log.writer()).spawn()?;
        Ok(Process { child, name: log.name().to_owned(), log: Some(log), leads_group: false })
    }

    /// Starts a process with the stdout and stderr that the command specifies. The process has no log.
    #[track_caller]
    pub fn spawn_with_stdio(name: &str, command: &mut Command) -> Process {
        let child = expect_started(name, command.spawn());
        Process { child, name: name.to_owned(), log: None, leads_group: false }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Gives access to the pipes.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    #[track_caller]
    pub fn log(&self) -> &Log {
        self.log.as_ref().expect("the process was started with a log")
    }

    /// Blocks until a line of the log contains `needle`, and returns it. Panics if the process exits first.
    #[track_caller]
    pub fn wait_for_line(&mut self, needle: &str) -> String {
        wait::until(&format!("{} to print {needle:?}", self.name), || self.poll_line(needle))
    }

    /// Returns the exit status, or `None` while the process is running.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the status of a child process can be read")
    }

    /// Returns whether the process has exited. It does not reap it, so [`Process::cpu_time`] still works.
    pub fn has_exited(&self) -> bool {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        !matches!(rustix::process::waitid(WaitId::Pid(Pid::from_child(&self.child)), options), Ok(None))
    }

    /// Returns the CPU time of the process and of the descendants that it has reaped. It returns `None` once
    /// the process itself is reaped, and on systems without Linux's `/proc`.
    pub fn cpu_time(&self) -> Option<Duration> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.id())).ok()?;
        // These are utime, stime, cutime and cstime. The program's name before them may contain spaces.
        let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
        let ticks: Option<u32> = times.map(|field| field.parse::<u32>().ok()).sum();
        Some(CLOCK_TICK * ticks?)
    }

    /// Blocks until the process exits.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        poll_often(&format!("{} to exit", self.name), || self.exit_status())
    }

    /// Like [`Process::wait`], without blocking the runtime.
    pub async fn wait_async(&mut self) -> ExitStatus {
        wait::until_async(&format!("{} to exit", self.name), async || self.exit_status()).await
    }

    /// Like [`Child::wait_with_output`], with a deadline.
    #[track_caller]
    pub fn wait_with_output(mut self) -> Output {
        drop(self.child.stdin.take());
        let readers = [read_in_thread(self.child.stdout.take()), read_in_thread(self.child.stderr.take())];
        let status = self.wait();
        let description = format!("the children of {} to close its output", self.name);
        poll_often(&description, || readers.iter().all(JoinHandle::is_finished));
        let [stdout, stderr] = readers.map(|reader| reader.join().expect("the output was read"));
        Output { status, stdout, stderr }
    }

    /// Sends a signal to the process, which must be running.
    #[track_caller]
    pub fn signal(&mut self, kind: Signal) {
        assert_eq!(self.exit_status(), None, "{} has already exited", self.name);
        assert!(signal(self.id(), kind), "cannot send {kind:?} to {}", self.name);
    }

    /// Sends a signal to the group that [`Process::spawn_group`] created.
    #[track_caller]
    pub fn signal_group(&self, kind: Signal) {
        assert!(signal_group(self.id(), kind), "cannot send {kind:?} to the process group of {}", self.name);
    }

    /// Kills and reaps the process, but not its children. It may have exited already.
    pub fn kill(&mut self) {
        let _exited = self.child.kill();
        let _reaped = self.child.wait();
    }

    fn poll_line(&mut self, needle: &str) -> Option<String> {
        // The status is read first, so that the log of an exited process is complete.
        match (self.exit_status(), self.log().find_line(needle)) {
            (Some(status), None) => panic!("{} exited ({status}) without printing {needle:?}", self.name),
            (_, line) => line,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.leads_group {
            signal_group(self.id(), Signal::KILL);
        }
        self.kill();
    }
}

fn pid(id: u32) -> Option<Pid> {
    Pid::from_raw(id.try_into().ok()?)
}

#[track_caller]
fn expect_started<T>(name: &str, result: io::Result<T>) -> T {
    match result {
        Ok(started) => started,
        Err(error) => panic!("cannot start {name}: {error}"),
    }
}

#[track_caller]
fn poll_often<C: wait::Condition>(description: &str, poll: impl FnMut() -> C) -> C::Value {
    match Wait::new(description).pause_max(EXIT_PAUSE_MAX).until(poll) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

fn read_in_thread(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            pipe.read_to_end(&mut bytes).expect("the pipe is readable");
        }
        bytes
    })
}
