//! A run's processes, with a keeper or without one: begun, waited for, stopped.
//!
//! Without a keeper they are this process's own children: in programs that use the SDK, whose binary knows no such role, and
//! on systems other than Linux. When a keeper is killed, what it kept is found by the run's mark and stopped, since nobody
//! could tell any more how it ends.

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

/// How a run is to be.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) program: Program,
    /// The identity of the TaskTracker.
    pub(super) tasktracker: String,
    pub(super) environment: Vec<(String, String)>,
    /// stdin, stdout, stderr.
    pub(super) files: [OwnedFd; 3],
    pub(super) orphan_grace: Duration,
    pub(super) may_stay: bool,
}

#[derive(Debug)]
enum By {
    #[cfg(target_os = "linux")]
    Keeper(Line, Arc<Keepers>),
    Us(Child),
    /// Its keeper was killed.
    Nobody,
}

/// What is heard of a run.
enum News {
    Ended,
    /// Nothing is left.
    Gone,
    Left(Vec<Process>),
    Stuck(Vec<Process>),
    /// Nobody tells anything.
    Silence,
}

#[derive(Debug)]
pub(super) struct Processes {
    by: By,
    family: Family,
    /// How the main process ended.
    status: Option<ExitStatus>,
    gone: bool,
    /// Ends with the run.
    _mark: Mark,
}

impl Processes {
    /// # Errors
    /// If the program cannot be started; with a keeper, [`Processes::ended`] tells that.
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

    /// Waits for the end of the main process; `None` if nobody can tell it any more: then stop what is left.
    ///
    /// # Errors
    /// If it did not begin.
    pub(super) async fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        while self.status.is_none() && !matches!(self.hear().await?, News::Silence) {}
        Ok(self.status)
    }

    /// Who is left after the end of the main process. Without a keeper, only what is in its group is noticed.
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

    /// Asks all that the run started to stop, waits until it is gone, and kills what is left after the grace. Returns what
    /// cannot be killed.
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

    /// How the main process ended, as far as that is known.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        self.status
    }

    /// Kills what can be killed without waiting for anything.
    pub(super) fn kill_group(&self) {
        if let Some(group) = self.group().filter(|_| !self.gone) {
            // It may be over already.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// The run is over; what is left of it may stay.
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
