//! Starts, awaits and stops the processes of a run, with or without a supervisor.
//!
//! Without a supervisor, they are children of this process. That is the case on systems other than Linux and
//! in programs that use the SDK, whose binary cannot act as a supervisor. If a supervisor is killed, the exit
//! status is lost, so the run's processes are found by their marker and stopped.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::{Child, Command};

use super::Keepers;
use super::family::{Family, Process};
#[cfg(target_os = "linux")]
use super::line::{Begin, Line, Order, Report};
use super::mark::Mark;
use super::script::Program;

/// The parameters for starting a run.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) program: Program,
    /// The identity of the TaskTracker.
    pub(super) tasktracker: String,
    pub(super) environment: Vec<(String, String)>,
    /// The command's stdin, stdout and stderr.
    pub(super) files: [OwnedFd; 3],
    pub(super) orphan_grace: Duration,
    pub(super) may_stay: bool,
}

#[derive(Debug)]
enum By {
    #[cfg(target_os = "linux")]
    Keeper(Line, Arc<Keepers>),
    Us(Child),
    /// The supervisor was killed.
    Nobody,
}

/// An event about the processes of a run.
enum News {
    Ended,
    /// All processes have exited.
    Gone,
    Left(Vec<Process>),
    Stuck(Vec<Process>),
    /// No further events will arrive.
    Silence,
}

#[derive(Debug)]
pub(super) struct Processes {
    by: By,
    family: Family,
    /// The exit status of the main process.
    status: Option<ExitStatus>,
    gone: bool,
    /// Removes the marker directory when the run ends.
    _mark: Mark,
}

impl Processes {
    /// # Errors
    /// Fails if the program cannot be started. With a supervisor, [`Processes::wait_for_main`] returns that
    /// error instead.
    pub(super) async fn begin(plan: Plan, keepers: Option<&Arc<Keepers>>) -> io::Result<Processes> {
        let mark = Mark::make(&plan.tasktracker);
        let Program { program, mut arguments, script } = plan.program;
        if let Some(script) = script {
            arguments.push(mark.keep_script(&script)?);
        }
        let mut environment = plan.environment;
        environment.push((super::mark::VARIABLE.into(), mark.directory().into()));
        let mut family = Family::marked(vec![mark.directory().to_owned()]);
        #[cfg(target_os = "linux")]
        if let Some(keepers) = keepers
            && let Some(mut line) = keepers.take().await
        {
            let begin = Begin {
                program,
                arguments,
                environment,
                directory: mark.directory().into(),
                orphan_grace: plan.orphan_grace,
                may_stay: plan.may_stay,
                umask: crate::process::private::original_umask(),
            };
            line.say(&Order::Run(Box::new(begin)), &plan.files).await?;
            let by = By::Keeper(line, Arc::clone(keepers));
            return Ok(Processes { by, family, status: None, gone: false, _mark: mark });
        }
        let [stdin, stdout, stderr] = plan.files.map(Stdio::from);
        let mut command = Command::new(program);
        command.args(arguments).envs(environment).process_group(0);
        command.stdin(stdin).stdout(stdout).stderr(stderr);
        let child = crate::process::private::with_original_umask(|| command.spawn())?;
        family.group = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        #[cfg(target_os = "linux")]
        if let Some(main) = family.group {
            super::mark::put_on(main, mark.directory());
        }
        Ok(Processes { by: By::Us(child), family, status: None, gone: false, _mark: mark })
    }

    /// The process group of the main process, once it is known.
    pub(super) fn group(&self) -> Option<Pid> {
        self.family.group
    }

    /// Waits for the main process to exit. Returns `None` if its status is lost, in which case the caller
    /// must stop the remaining processes.
    ///
    /// # Errors
    /// Fails if the program could not be started.
    pub(super) async fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        while self.status.is_none() && !matches!(self.hear().await?, News::Silence) {}
        Ok(self.status)
    }

    /// Returns the processes that remain after the main process has exited. Without a supervisor, they are
    /// detected only if the main process group is not empty.
    pub(super) async fn left(&mut self) -> Vec<Process> {
        #[cfg(target_os = "linux")]
        if let By::Keeper(line, _) = &mut self.by
            && !self.gone
            && line.say(&Order::Look, &[]).await.is_ok()
        {
            loop {
                match self.hear().await {
                    Ok(News::Left(left)) => return left,
                    Ok(News::Gone) | Err(_) => return Vec::new(),
                    Ok(News::Silence) => break,
                    Ok(News::Ended | News::Stuck(_)) => {}
                }
            }
        }
        let group_lives = self.group().is_some_and(|group| test_kill_process_group(group).is_ok());
        if self.gone || !group_lives { Vec::new() } else { self.family.look().await }
    }

    /// Sends SIGTERM to all processes of the run, waits for them to exit, and sends SIGKILL after the grace
    /// period. Returns the processes that cannot be killed.
    pub(super) async fn stop(&mut self, grace: Duration) -> Vec<Process> {
        #[cfg(target_os = "linux")]
        if let By::Keeper(line, _) = &mut self.by
            && !self.gone
            && line.say(&Order::Stop { grace }, &[]).await.is_ok()
        {
            while !self.gone {
                match self.hear().await {
                    Ok(News::Stuck(stuck)) => return stuck,
                    Ok(News::Silence) => break,
                    Ok(News::Gone | News::Ended | News::Left(_)) | Err(_) => {}
                }
            }
        }
        if self.gone {
            return Vec::new();
        }
        let stuck = self.family.stop(grace).await;
        self.gone = stuck.is_empty();
        if let By::Us(child) = &mut self.by
            && self.gone
        {
            self.status = child.wait().await.ok();
        }
        stuck
    }

    /// Returns the exit status of the main process, if it is known.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        self.status
    }

    /// Kills the main process group without waiting.
    pub(super) fn kill_group(&self) {
        if let Some(group) = self.group().filter(|_| !self.gone) {
            // The group may have exited already.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Ends the run and leaves any remaining processes running. The supervisor is reused if none remain.
    pub(super) fn let_go(self) {
        #[cfg(target_os = "linux")]
        if let By::Keeper(line, keepers) = self.by
            && self.gone
        {
            keepers.give_back(line);
        }
    }

    async fn hear(&mut self) -> io::Result<News> {
        match &mut self.by {
            #[cfg(target_os = "linux")]
            By::Keeper(line, _) => loop {
                match line.hear().await {
                    Some(Report::Ready) => {}
                    Some(Report::Began(pid)) => self.family.group = Pid::from_raw(pid),
                    Some(Report::NotBegun(error)) => {
                        self.gone = true;
                        return Err(io::Error::from_raw_os_error(error));
                    }
                    Some(Report::Ended { status, alone }) => {
                        (self.status, self.gone) = (Some(ExitStatus::from_raw(status)), alone);
                        return Ok(News::Ended);
                    }
                    Some(Report::Gone) => {
                        self.gone = true;
                        return Ok(News::Gone);
                    }
                    Some(Report::Left(left)) => return Ok(News::Left(left)),
                    Some(Report::Stuck(stuck)) => return Ok(News::Stuck(stuck)),
                    None => break,
                }
            },
            By::Us(child) if self.status.is_none() => {
                self.status = Some(child.wait().await?);
                return Ok(News::Ended);
            }
            By::Us(_) | By::Nobody => return Ok(News::Silence),
        }
        self.by = By::Nobody;
        Ok(News::Silence)
    }
}
