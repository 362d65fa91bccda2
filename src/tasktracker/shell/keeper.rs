//! The supervisor (`job-keeper`): a helper process that starts a run's main process and ensures that none of
//! the run's processes outlive a killed TaskTracker.
//!
//! It is the same binary in another role. As a child subreaper it adopts all orphaned descendants, so it
//! knows every process of the run, including those that left the process group and cleared their environment,
//! and it notices when the last one exits. When the TaskTracker dies for any reason, their socket closes and
//! the supervisor stops the run. It ignores termination signals, which a service manager sends to all
//! processes of a service. It serves one run at a time and is reused, so starting a run does not require a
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

use super::family::{self, KILLED_PATIENCE, Process};
use super::line::{Begin, Line, Order, Report};
use super::mark;

/// The sole argument that starts this binary as a supervisor. In the unit test binary, it selects the test of
/// the same name.
pub(super) const ROLE: &str = "keep_a_run";
/// The process name. It does not contain "raftsman", so that `pkill raftsman` leaves the supervisors to clean
/// up.
pub(super) const NAME: &str = "job-keeper";
/// The interval between repeated kills, which catch processes that were forked in the meantime.
const KILL_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Runs the supervisor if this process was started as one. Otherwise returns `None`.
pub(crate) fn keep_if_told() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != ROLE || arguments.next().is_some() {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    // Errors are not printed, because the output is discarded. The TaskTracker notices the exit.
    let kept = runtime.and_then(|runtime| runtime.block_on(keep()));
    Some(if kept.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn keep() -> io::Result<()> {
    set_child_subreaper(Some(getpid()))?;
    rustix::thread::set_name(c"job-keeper")?;
    // Install handlers for these signals in order to ignore them.
    let _deaf = [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup(), SignalKind::quit()]
        .map(listen)
        .into_iter()
        .collect::<io::Result<Vec<_>>>()?;
    let mut children = listen(SignalKind::child())?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let of_the_first = getppid() == Some(Pid::INIT);
    let mut keeper = Keeper { line: Some(Line::new(socket)?), run: None, of_the_first };
    keeper.tell(vec![Report::Ready]).await;
    while keeper.line.is_some() || keeper.run.is_some() {
        let Keeper { line, run, .. } = &mut keeper;
        let order = async {
            match line {
                Some(line) => line.hear::<Order>().await,
                None => std::future::pending().await,
            }
        };
        let grace_over = async {
            match run.as_ref().and_then(|run| run.kill_at) {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let happened = tokio::select! {
            order = order => Happened::Ordered(order),
            _ = children.recv() => Happened::ChildEnded,
            () = grace_over => Happened::GraceOver,
        };
        let reports = match happened {
            Happened::Ordered(Some(order)) => keeper.ordered(order),
            Happened::Ordered(None) => keeper.orphaned(),
            Happened::ChildEnded => keeper.reap(),
            Happened::GraceOver => keeper.kill(),
        };
        keeper.tell(reports).await;
    }
    Ok(())
}

enum Happened {
    Ordered(Option<Order>),
    ChildEnded,
    GraceOver,
}

struct Keeper {
    /// The channel to the TaskTracker, or `None` after it has exited.
    line: Option<Line>,
    run: Option<Run>,
    /// Whether the TaskTracker is PID 1, as in a container. It would then adopt orphaned processes, but it
    /// reaps only its own supervisors.
    of_the_first: bool,
}

struct Run {
    main: Pid,
    has_ended: bool,
    directory: String,
    orphan_grace: Duration,
    may_stay: bool,
    /// When the remaining processes are killed next, or `None` if the run is not being stopped.
    kill_at: Option<Instant>,
    killed_since: Option<Instant>,
}

impl Keeper {
    async fn tell(&mut self, reports: Vec<Report>) {
        for report in reports {
            if let Some(line) = &mut self.line {
                // If the TaskTracker has exited, the next receive detects that.
                let _ = line.say(&report, &[]).await;
            }
        }
    }

    fn ordered(&mut self, order: Order) -> Vec<Report> {
        match order {
            Order::Run(begin) => self.begin(*begin),
            Order::Look if self.run.is_some() => vec![Report::Left(self.living())],
            Order::Stop { grace } => self.stop(grace),
            Order::Look => Vec::new(),
        }
    }

    fn begin(&mut self, begin: Begin) -> Vec<Report> {
        let Some([stdin, stdout, stderr]) = self.line.as_mut().and_then(Line::files) else {
            return vec![Report::NotBegun(Errno::BADF.raw_os_error())];
        };
        if let Some(mask) = begin.umask {
            rustix::process::umask(rustix::fs::Mode::from_bits_truncate(mask));
        }
        let mut command = Command::new(&begin.program);
        command.args(&begin.arguments).envs(begin.environment).process_group(0);
        command.stdin(Stdio::from(stdin)).stdout(Stdio::from(stdout)).stderr(Stdio::from(stderr));
        let child = match mark::on_what_begins(&begin.directory, || command.spawn()) {
            Ok(child) => child,
            Err(error) => return vec![Report::NotBegun(error.raw_os_error().unwrap_or_default())],
        };
        let main = i32::try_from(child.id()).ok().and_then(Pid::from_raw).expect("a pid is positive");
        self.run = Some(Run {
            main,
            has_ended: false,
            directory: begin.directory,
            orphan_grace: begin.orphan_grace,
            may_stay: begin.may_stay,
            kill_at: None,
            killed_since: None,
        });
        vec![Report::Began(main.as_raw_nonzero().get())]
    }

    /// Reaps all children that have exited, which may include the main process.
    fn reap(&mut self) -> Vec<Report> {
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
        let is_over = alone && run.has_ended;
        if is_over {
            self.end();
        }
        match main_status {
            Some(status) => vec![Report::Ended { status, alone }],
            None if is_over => vec![Report::Gone],
            None => Vec::new(),
        }
    }

    fn end(&mut self) {
        if let Some(run) = self.run.take().filter(|_| self.line.is_none()) {
            mark::remove(Path::new(&run.directory));
        }
    }

    fn stop(&mut self, grace: Duration) -> Vec<Report> {
        let living = self.living();
        let Some(run) = &mut self.run else { return Vec::new() };
        let kill_at = Instant::now() + grace;
        // Send SIGTERM only once, so that processes started by signal handlers can finish their cleanup. A
        // second stop request can only shorten the grace period.
        if run.kill_at.is_none() && !grace.is_zero() {
            family::signal(&living, Signal::TERM);
        }
        run.kill_at = Some(run.kill_at.map_or(kill_at, |at| at.min(kill_at)));
        Vec::new()
    }

    /// Handles the TaskTracker's exit by stopping the run, because another TaskTracker will run it again.
    fn orphaned(&mut self) -> Vec<Report> {
        self.line = None;
        let Some(run) = &self.run else { return Vec::new() };
        let may_stay = run.has_ended && run.may_stay && run.kill_at.is_none();
        if !may_stay {
            return self.stop(run.orphan_grace);
        }
        if !self.of_the_first {
            self.end();
        }
        Vec::new()
    }

    fn kill(&mut self) -> Vec<Report> {
        let living = self.living();
        let Some(run) = &mut self.run else { return Vec::new() };
        family::signal(&living, Signal::KILL);
        let now = Instant::now();
        let since = *run.killed_since.get_or_insert(now);
        if now < since + KILLED_PATIENCE {
            run.kill_at = Some(now + KILL_AGAIN_AFTER);
            return Vec::new();
        }
        // These processes cannot be killed from here. Keep waiting for them, but retry less often.
        run.kill_at = Some(now + KILLED_PATIENCE);
        vec![Report::Stuck(living)]
    }

    /// Returns the running descendants of this process.
    fn living(&self) -> Vec<Process> {
        let mut all = family::all();
        let below = family::below(&all, &[getpid().as_raw_nonzero().get()].into());
        all.retain(|one| below.contains(&one.pid));
        match &self.run {
            // Without a process list, fall back to the process group.
            Some(run) if all.is_empty() => family::group_as_one(run.main).into_iter().collect(),
            Some(_) | None => family::named(all),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::Command as Flock;
    use std::sync::Arc;

    use super::*;
    use crate::tasktracker::shell::keepers::Keepers;
    use crate::tasktracker::shell::output::Streams;
    use crate::tasktracker::shell::processes::{Plan, Processes};
    use crate::tasktracker::shell::script::Program;

    /// The entry point when a test starts this binary as a supervisor. It does nothing in a normal test run.
    /// Its name must equal `ROLE`.
    #[test]
    fn keep_a_run() {
        keep_if_told();
    }

    /// A script whose processes all hold a file lock, so the lock is free only after all have exited.
    struct Script {
        directory: tempfile::TempDir,
        keepers: Arc<Keepers>,
    }

    impl Script {
        fn new() -> Script {
            Script { directory: tempfile::tempdir().unwrap(), keepers: Arc::default() }
        }

        /// Starts the script and waits for its first output.
        async fn begin(&self, script: &str) -> Processes {
            let lock = self.directory.path().join("alive");
            let script = format!("exec 9>{}; flock 9; {script}", lock.display());
            let (streams, files) = Streams::open().unwrap();
            let program = Program::command(&script);
            let orphan_grace = Duration::from_millis(100);
            let plan = Plan {
                program,
                tasktracker: "w1".into(),
                environment: Vec::new(),
                files,
                orphan_grace,
                may_stay: true,
            };
            let processes = Processes::begin(plan, Some(&self.keepers)).await.unwrap();
            streams.first_output().await;
            processes
        }

        fn is_over(&self) -> bool {
            let mut flock = Flock::new("flock");
            flock.arg("--nonblock").arg(self.directory.path().join("alive")).arg("true");
            flock.status().unwrap().success()
        }

        async fn until_over(&self) {
            while !self.is_over() {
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
        assert!(stuck.is_empty() && script.is_over());
        assert_eq!(processes.status().and_then(|status| status.signal()), Some(15));
    }

    #[tokio::test]
    async fn when_the_tasktracker_is_gone_its_run_is_stopped() {
        let script = Script::new();
        drop(script.begin(&format!("{DAEMON}; sleep 1000")).await);
        script.until_over().await;
    }

    #[test]
    fn in_a_container_a_keeper_stays_with_what_a_run_left_behind() {
        let run = || Run {
            main: getpid(),
            has_ended: true,
            directory: "/nowhere".into(),
            orphan_grace: Duration::ZERO,
            may_stay: true,
            kill_at: None,
            killed_since: None,
        };
        let stays = |of_the_first| {
            let mut keeper = Keeper { line: None, run: Some(run()), of_the_first };
            keeper.orphaned();
            keeper.run.is_some_and(|run| run.kill_at.is_none())
        };
        assert!(stays(true) && !stays(false));
    }

    #[tokio::test]
    async fn when_the_keeper_is_killed_its_run_can_still_be_stopped() {
        let script = Script::new();
        let mut processes = script.begin(&format!("{DAEMON}; kill -9 $PPID; sleep 1000")).await;
        assert_eq!(processes.ended().await.unwrap(), None, "the exit status is unknown");
        assert!(!script.is_over());
        assert!(processes.stop(Duration::from_millis(100)).await.is_empty() && script.is_over());
    }

    #[tokio::test]
    async fn a_keeper_serves_one_run_after_another() {
        let script = Script::new();
        for _ in 0..3 {
            let mut processes = script.begin("echo begun; exit 3").await;
            assert_eq!(processes.ended().await.unwrap().and_then(|status| status.code()), Some(3));
            assert!(processes.left().await.is_empty());
            processes.let_go();
        }
        assert_eq!(script.keepers.idle(), 2, "the reused supervisor and one spare");
    }
}
