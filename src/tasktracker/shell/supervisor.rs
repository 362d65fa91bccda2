//! The supervisor (`job-keeper`): a helper process that starts a run's main process and ensures that none of
//! the run's processes outlive a killed TaskTracker.
//!
//! It is the same binary in another role. As a child subreaper it adopts all orphaned descendants, so it
//! knows every process of the run, including those that left the process group and cleared their environment,
//! and it notices when the last one exits. When the TaskTracker dies for any reason, their socket closes and
//! the supervisor stops the run. It survives termination signals, which a service manager sends to all
//! processes of a service, and reports that its run has then been asked to stop. It serves one run at a time and is reused, so starting a run does not require a
//! new supervisor.

use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, getppid, set_child_subreaper, wait};
use tokio::signal::unix::{SignalKind, signal as listen};
use tokio::time::Instant;

use super::channel::{RunSpec, SupervisorChannel, SupervisorReport, SupervisorRequest};
use super::marker;
use super::process_tree::{self, KILL_TIMEOUT, Process};

/// The sole argument that starts this binary as a supervisor. In the unit test binary, it selects the test of
/// the same name.
pub(super) const ROLE: &str = "keep_a_run";
/// The process name. It does not contain "raftsman", so that `pkill raftsman` leaves the supervisors to clean
/// up.
pub(super) const NAME: &str = "job-keeper";
/// The interval between repeated kills, which catch processes that were forked in the meantime.
const KILL_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Runs the supervisor if this process was started as one. Otherwise returns `None`.
#[doc(hidden)]
pub fn run_supervisor_if_requested() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != ROLE || arguments.next().is_some() {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    // Errors are not printed, because the output is discarded. The TaskTracker notices the exit.
    let result = runtime.and_then(|runtime| runtime.block_on(supervise()));
    Some(if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn supervise() -> io::Result<()> {
    set_child_subreaper(Some(getpid()))?;
    rustix::thread::set_name(c"job-keeper")?;
    // Install handlers for these signals in order to ignore them.
    let _ignored_signals = [SignalKind::interrupt(), SignalKind::hangup(), SignalKind::quit()]
        .map(listen)
        .into_iter()
        .collect::<io::Result<Vec<_>>>()?;
    let mut terminations = listen(SignalKind::terminate())?;
    let mut children = listen(SignalKind::child())?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let parent_is_init = getppid() == Some(Pid::INIT);
    let mut supervisor =
        Supervisor { channel: Some(SupervisorChannel::new(socket)?), run: None, parent_is_init };
    supervisor.send_reports(vec![SupervisorReport::Ready]).await;
    while supervisor.channel.is_some() || supervisor.run.is_some() {
        let Supervisor { channel, run, .. } = &mut supervisor;
        let request = async {
            match channel {
                Some(channel) => channel.recv::<SupervisorRequest>().await,
                None => std::future::pending().await,
            }
        };
        let grace_expired = async {
            match run.as_ref().and_then(|run| run.kill_at) {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let event = tokio::select! {
            // The signal must be noted before the exit that it has caused.
            biased;
            _ = terminations.recv() => Event::Terminated,
            request = request => Event::Request(request),
            _ = children.recv() => Event::ChildEnded,
            () = grace_expired => Event::GraceExpired,
        };
        let reports = match event {
            Event::Request(Some(request)) => supervisor.handle_request(request),
            Event::Request(None) => supervisor.handle_disconnect(),
            Event::Terminated => supervisor.note_termination(),
            Event::ChildEnded => supervisor.reap(),
            Event::GraceExpired => supervisor.kill(),
        };
        supervisor.send_reports(reports).await;
    }
    Ok(())
}

enum Event {
    Request(Option<SupervisorRequest>),
    Terminated,
    ChildEnded,
    GraceExpired,
}

struct Supervisor {
    /// The channel to the TaskTracker, or `None` after it has exited.
    channel: Option<SupervisorChannel>,
    run: Option<SupervisedRun>,
    /// Whether the TaskTracker is PID 1, as in a container. It would then adopt orphaned processes, but it
    /// reaps only its own supervisors.
    parent_is_init: bool,
}

struct SupervisedRun {
    main: Pid,
    has_ended: bool,
    /// Whether the supervisor received SIGTERM during the run.
    was_terminated: bool,
    directory: String,
    orphan_grace: Duration,
    may_stay: bool,
    /// When the remaining processes are killed next, or `None` if the run is not being stopped.
    kill_at: Option<Instant>,
    killed_since: Option<Instant>,
}

impl Supervisor {
    async fn send_reports(&mut self, reports: Vec<SupervisorReport>) {
        for report in reports {
            if let Some(channel) = &mut self.channel {
                // If the TaskTracker has exited, the next receive detects that.
                let _ = channel.send(&report, &[]).await;
            }
        }
    }

    fn handle_request(&mut self, request: SupervisorRequest) -> Vec<SupervisorReport> {
        match request {
            SupervisorRequest::Run(begin) => self.begin(*begin),
            SupervisorRequest::ListProcesses if self.run.is_some() => {
                vec![SupervisorReport::Remaining(self.running())]
            }
            SupervisorRequest::Stop { grace } => self.stop(grace),
            SupervisorRequest::ListProcesses => Vec::new(),
        }
    }

    fn begin(&mut self, begin: RunSpec) -> Vec<SupervisorReport> {
        let Some([stdin, stdout, stderr]) = self.channel.as_mut().and_then(SupervisorChannel::files) else {
            return vec![SupervisorReport::StartFailed(Errno::BADF.raw_os_error())];
        };
        if let Some(mask) = begin.umask {
            rustix::process::umask(rustix::fs::Mode::from_bits_truncate(mask));
        }
        let mut command = Command::new(&begin.program);
        command.args(&begin.arguments).envs(begin.environment).process_group(0);
        command.stdin(Stdio::from(stdin)).stdout(Stdio::from(stdout)).stderr(Stdio::from(stderr));
        let child = match marker::spawn_marked(&begin.directory, || command.spawn()) {
            Ok(child) => child,
            Err(error) => {
                return vec![SupervisorReport::StartFailed(error.raw_os_error().unwrap_or_default())];
            }
        };
        let main = i32::try_from(child.id()).ok().and_then(Pid::from_raw).expect("a pid is positive");
        self.run = Some(SupervisedRun {
            main,
            has_ended: false,
            was_terminated: false,
            directory: begin.directory,
            orphan_grace: begin.orphan_grace,
            may_stay: begin.may_stay,
            kill_at: None,
            killed_since: None,
        });
        vec![SupervisorReport::Started(main.as_raw_nonzero().get())]
    }

    fn note_termination(&mut self) -> Vec<SupervisorReport> {
        if let Some(run) = &mut self.run {
            run.was_terminated = true;
        }
        Vec::new()
    }

    /// Reaps all children that have exited, which may include the main process.
    fn reap(&mut self) -> Vec<SupervisorReport> {
        let mut main_status = None;
        let alone = loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) => {
                    if self.run.as_ref().is_some_and(|run| run.main == pid) {
                        main_status = Some(status.as_raw());
                    }
                }
                Ok(None) => break false,
                Err(Errno::INTR) => {}
                // There are no children left, and therefore no descendants.
                Err(_) => break true,
            }
        };
        let Some(run) = &mut self.run else { return Vec::new() };
        run.has_ended |= main_status.is_some();
        let (is_over, was_terminated) = (alone && run.has_ended, run.was_terminated);
        if is_over {
            self.end();
        }
        match main_status {
            Some(status) => vec![SupervisorReport::Ended { status, alone, was_terminated }],
            None if is_over => vec![SupervisorReport::AllExited],
            None => Vec::new(),
        }
    }

    fn end(&mut self) {
        if let Some(run) = self.run.take().filter(|_| self.channel.is_none()) {
            marker::remove(Path::new(&run.directory));
        }
    }

    fn stop(&mut self, grace: Duration) -> Vec<SupervisorReport> {
        let running = self.running();
        let Some(run) = &mut self.run else { return Vec::new() };
        let kill_at = Instant::now() + grace;
        // Send SIGTERM only once, so that processes started by signal handlers can finish their cleanup. A
        // second stop request can only shorten the grace period.
        if run.kill_at.is_none() && !grace.is_zero() {
            process_tree::signal(&running, Signal::TERM);
        }
        run.kill_at = Some(run.kill_at.map_or(kill_at, |at| at.min(kill_at)));
        Vec::new()
    }

    /// Handles the TaskTracker's exit by stopping the run, because another TaskTracker will run it again.
    fn handle_disconnect(&mut self) -> Vec<SupervisorReport> {
        self.channel = None;
        let Some(run) = &self.run else { return Vec::new() };
        let may_stay = run.has_ended && run.may_stay && run.kill_at.is_none();
        if !may_stay {
            return self.stop(run.orphan_grace);
        }
        if !self.parent_is_init {
            self.end();
        }
        Vec::new()
    }

    fn kill(&mut self) -> Vec<SupervisorReport> {
        let running = self.running();
        let Some(run) = &mut self.run else { return Vec::new() };
        process_tree::signal(&running, Signal::KILL);
        let now = Instant::now();
        let since = *run.killed_since.get_or_insert(now);
        if now < since + KILL_TIMEOUT {
            run.kill_at = Some(now + KILL_AGAIN_AFTER);
            return Vec::new();
        }
        // These processes cannot be killed from here. Keep waiting for them, but retry less often.
        run.kill_at = Some(now + KILL_TIMEOUT);
        vec![SupervisorReport::Stuck(running)]
    }

    /// Returns the running descendants of this process.
    fn running(&self) -> Vec<Process> {
        let mut all = process_tree::all_processes();
        let below = process_tree::descendants(&all, &[getpid().as_raw_nonzero().get()].into());
        all.retain(|process| below.contains(&process.pid));
        match &self.run {
            // Without a process list, fall back to the process group.
            Some(run) if all.is_empty() => process_tree::group_as_process(run.main).into_iter().collect(),
            Some(_) | None => process_tree::with_command_lines(all),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::Command as Flock;
    use std::sync::Arc;

    use super::*;
    use crate::shell::marker::RunMarker;
    use crate::shell::output::Streams;
    use crate::shell::script::Program;
    use crate::shell::spawn::{LaunchOptions, Processes};
    use crate::shell::supervisor_pool::SupervisorPool;

    /// The entry point when a test starts this binary as a supervisor. It does nothing in a normal test run.
    /// Its name must equal `ROLE`.
    #[test]
    fn keep_a_run() {
        run_supervisor_if_requested();
    }

    /// A script whose processes all hold a file lock, so the lock is free only after all have exited.
    struct Script {
        directory: tempfile::TempDir,
        supervisors: Arc<SupervisorPool>,
    }

    impl Script {
        fn new() -> Script {
            Script { directory: tempfile::tempdir().unwrap(), supervisors: Arc::default() }
        }

        /// Starts the script and waits for its first output.
        async fn begin(&self, script: &str) -> Processes {
            let lock = self.directory.path().join("alive");
            let script = format!("exec 9>{}; flock 9; {script}", lock.display());
            let (streams, files) = Streams::open().unwrap();
            let program = Program::command(&script);
            let orphan_grace = Duration::from_millis(100);
            let plan = LaunchOptions {
                program,
                marker: RunMarker::create("w1"),
                environment: Vec::new(),
                files,
                orphan_grace,
                may_stay: true,
            };
            let processes = Processes::start(plan, Some(&self.supervisors)).await.unwrap();
            streams.first_output().await;
            processes
        }

        fn has_exited(&self) -> bool {
            let mut flock = Flock::new("flock");
            flock.arg("--nonblock").arg(self.directory.path().join("alive")).arg("true");
            flock.status().unwrap().success()
        }

        async fn wait_for_exit(&self) {
            while !self.has_exited() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    }

    /// A daemon that leaves its process group and its parent and clears its environment.
    const DAEMON: &str = "(env -i setsid sh -c 'trap \"\" TERM; echo begun; sleep 1000' &)";

    #[tokio::test]
    async fn a_daemon_without_an_environment_ends_with_its_run() {
        let script = Script::new();
        let mut processes = script.begin(&format!("{DAEMON}; sleep 1000")).await;
        let stuck = processes.stop(Duration::from_millis(100)).await;
        assert!(stuck.is_empty() && script.has_exited());
        assert_eq!(processes.status().and_then(|status| status.signal()), Some(15));
    }

    #[tokio::test]
    async fn run_is_stopped_when_the_tasktracker_exits() {
        let script = Script::new();
        drop(script.begin(&format!("{DAEMON}; sleep 1000")).await);
        script.wait_for_exit().await;
    }

    #[test]
    fn supervisor_keeps_reaping_background_processes_in_a_container() {
        let run = || SupervisedRun {
            main: getpid(),
            has_ended: true,
            was_terminated: false,
            directory: "/nowhere".into(),
            orphan_grace: Duration::ZERO,
            may_stay: true,
            kill_at: None,
            killed_since: None,
        };
        let stays = |parent_is_init| {
            let mut supervisor = Supervisor { channel: None, run: Some(run()), parent_is_init };
            supervisor.handle_disconnect();
            supervisor.run.is_some_and(|run| run.kill_at.is_none())
        };
        assert!(stays(true) && !stays(false));
    }

    #[tokio::test]
    async fn run_can_be_stopped_after_its_supervisor_is_killed() {
        let script = Script::new();
        let mut processes = script.begin(&format!("{DAEMON}; kill -9 $PPID; sleep 1000")).await;
        assert_eq!(processes.wait_for_main().await.unwrap(), None, "the exit status is unknown");
        assert!(!script.has_exited());
        assert!(processes.stop(Duration::from_millis(100)).await.is_empty() && script.has_exited());
    }

    #[tokio::test]
    async fn sigterm_to_the_supervisor_is_reported_with_its_run_and_no_later_one() {
        let script = Script::new();
        for (command, expected) in [("kill -TERM $PPID", true), ("true", false), ("true", false)] {
            let mut processes = script.begin(&format!("echo begun; {command}")).await;
            assert!(processes.wait_for_main().await.unwrap().is_some_and(|status| status.success()));
            assert_eq!(processes.was_terminated(), expected, "{command}");
            processes.release();
        }
    }

    #[tokio::test]
    async fn supervisor_is_reused_for_later_runs() {
        let script = Script::new();
        for _ in 0..3 {
            let mut processes = script.begin("echo begun; exit 3").await;
            assert_eq!(processes.wait_for_main().await.unwrap().and_then(|status| status.code()), Some(3));
            assert!(processes.remaining().await.is_empty());
            processes.release();
        }
        assert_eq!(script.supervisors.idle(), 2, "the reused supervisor and one spare");
    }
}
