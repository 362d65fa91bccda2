//! The keeper: a process beside the TaskTracker that starts a run's main process and outlives them both, so that nothing that
//! the run started does.
//!
//! It is the same binary in another role. The system gives it whatever loses its parent below it, so it knows all that
//! belongs to a run, also what left its group and wiped its environment, and it hears when the last of it is gone. When
//! the TaskTracker dies, however it does, the line to it ends, and the keeper stops the run. Signals that go to all
//! processes of a service are not meant for it. One run at a time, one after another: a start costs no new keeper.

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

/// The only argument of this binary in the role of a keeper. To the binary of the unit tests it is the name of a test.
pub(super) const ROLE: &str = "keep_a_run";
/// What it calls itself: a `pkill raftsman` shall not take away what cleans up behind it.
pub(super) const NAME: &str = "job-keeper";
/// Between two kills of what is being killed, since it may start more.
const KILL_AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Runs the keeper if this process was started as one; else there is nothing to do.
pub(crate) fn keep_if_told() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != ROLE || arguments.next().is_some() {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    // Nobody reads what it could say: the TaskTracker notices its end.
    let kept = runtime.and_then(|runtime| runtime.block_on(keep()));
    Some(if kept.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn keep() -> io::Result<()> {
    set_child_subreaper(Some(getpid()))?;
    rustix::thread::set_name(c"job-keeper")?;
    // Heard, and nothing is done.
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
    /// `None` once the TaskTracker is gone.
    line: Option<Line>,
    run: Option<Run>,
    /// The TaskTracker is the first process of its system, as in a container: what loses its parent would become its child,
    /// and it takes no ends but those of its keepers.
    of_the_first: bool,
}

struct Run {
    main: Pid,
    has_ended: bool,
    directory: String,
    orphan_grace: Duration,
    may_stay: bool,
    /// When what is left is killed, or killed again; `None` while nobody told it to stop.
    kill_at: Option<Instant>,
    killed_since: Option<Instant>,
}

impl Keeper {
    async fn tell(&mut self, reports: Vec<Report>) {
        for report in reports {
            if let Some(line) = &mut self.line {
                // Whoever is gone is noticed by the next hearing.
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

    /// Takes the end of whoever ended, the main process among them.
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
                // There is no child, and so nobody below.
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
        // Asked once: what their own handlers start is left to do its work. A second order can only shorten the grace.
        if run.kill_at.is_none() && !grace.is_zero() {
            family::signal(&living, Signal::TERM);
        }
        run.kill_at = Some(run.kill_at.map_or(kill_at, |at| at.min(kill_at)));
        Vec::new()
    }

    /// The TaskTracker is gone: what runs would be run again by another one.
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
        // Somebody else has to end them. The keeper goes on waiting for it, more quietly.
        run.kill_at = Some(now + KILLED_PATIENCE);
        vec![Report::Stuck(living)]
    }

    /// Who lives below this process.
    fn living(&self) -> Vec<Process> {
        let mut all = family::all();
        let below = family::below(&all, &[getpid().as_raw_nonzero().get()].into());
        all.retain(|one| below.contains(&one.pid));
        match &self.run {
            // The system lists nothing, but there is a group.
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

    /// The role of this binary when a test needs a keeper; nothing in a run of the tests.
    #[test]
    fn keep_a_run() {
        keep_if_told();
    }

    /// A script with a lock that lasts as long as anything that it started.
    struct Script {
        directory: tempfile::TempDir,
        keepers: Arc<Keepers>,
    }

    impl Script {
        fn new() -> Script {
            Script { directory: tempfile::tempdir().unwrap(), keepers: Arc::default() }
        }

        /// Runs it until it has said something.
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

    /// It has left its group and its parents, and wiped its environment.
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
        assert_eq!(processes.ended().await.unwrap(), None, "nobody can tell how it ends");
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
        assert_eq!(script.keepers.idle(), 2, "the first one, and one that was ready for a second run");
    }
}
