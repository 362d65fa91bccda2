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

use super::SupervisorPool;
#[cfg(target_os = "linux")]
use super::channel::{RunSpec, SupervisorChannel, SupervisorReport, SupervisorRequest};
use super::marker::RunMarker;
use super::process_tree::{Process, ProcessTree};
use super::script::Program;

/// The parameters for starting a run.
#[derive(Debug)]
pub(super) struct LaunchOptions {
    pub(super) program: Program,
    pub(super) marker: RunMarker,
    pub(super) environment: Vec<(String, String)>,
    /// The command's stdin, stdout and stderr.
    pub(super) files: [OwnedFd; 3],
    pub(super) orphan_grace: Duration,
    pub(super) may_stay: bool,
}

#[derive(Debug)]
enum Parent {
    #[cfg(target_os = "linux")]
    Supervisor(SupervisorChannel, Arc<SupervisorPool>),
    ThisProcess(Child),
    /// The supervisor was killed.
    Lost,
}

/// An event about the processes of a run.
enum ProcessEvent {
    MainExited,
    /// All processes have exited.
    AllExited,
    Remaining(Vec<Process>),
    Stuck(Vec<Process>),
    /// No further events will arrive.
    Closed,
}

#[derive(Debug)]
pub(super) struct Processes {
    parent: Parent,
    tree: ProcessTree,
    /// The exit status of the main process.
    status: Option<ExitStatus>,
    all_exited: bool,
    was_terminated: bool,
    /// Removes the marker directory when the run ends.
    _marker: RunMarker,
}

impl Processes {
    /// # Errors
    /// Fails if the program cannot be started. With a supervisor, [`Processes::wait_for_main`] returns that
    /// error instead.
    pub(super) async fn start(
        options: LaunchOptions,
        supervisors: Option<&Arc<SupervisorPool>>,
    ) -> io::Result<Processes> {
        let marker = options.marker;
        let Program { program, mut arguments, script } = options.program;
        if let Some(script) = script {
            arguments.push(marker.write_script(&script)?);
        }
        let mut environment = options.environment;
        environment.push((super::marker::VARIABLE.into(), marker.directory().into()));
        let mut tree = ProcessTree::with_markers(vec![marker.directory().to_owned()]);
        #[cfg(target_os = "linux")]
        if let Some(supervisors) = supervisors
            && let Some(mut channel) = supervisors.take().await
        {
            let spec = RunSpec {
                program,
                arguments,
                environment,
                directory: marker.directory().into(),
                orphan_grace: options.orphan_grace,
                may_stay: options.may_stay,
                umask: raftsman_platform::permissions::original_umask(),
            };
            channel.send(&SupervisorRequest::Run(Box::new(spec)), &options.files).await?;
            let parent = Parent::Supervisor(channel, Arc::clone(supervisors));
            return Ok(Processes {
                parent,
                tree,
                status: None,
                all_exited: false,
                was_terminated: false,
                _marker: marker,
            });
        }
        let [stdin, stdout, stderr] = options.files.map(Stdio::from);
        let mut command = Command::new(program);
        command.args(arguments).envs(environment).process_group(0);
        command.stdin(stdin).stdout(stdout).stderr(stderr);
        let child = raftsman_platform::permissions::with_original_umask(|| command.spawn())?;
        tree.group = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        #[cfg(target_os = "linux")]
        if let Some(main) = tree.group {
            super::marker::mark_process(main, marker.directory());
        }
        Ok(Processes {
            parent: Parent::ThisProcess(child),
            tree,
            status: None,
            all_exited: false,
            was_terminated: false,
            _marker: marker,
        })
    }

    /// The process group of the main process, once it is known.
    pub(super) fn group(&self) -> Option<Pid> {
        self.tree.group
    }

    /// Waits for the main process to exit. Returns `None` if its status is lost, in which case the caller
    /// must stop the remaining processes.
    ///
    /// # Errors
    /// Fails if the program could not be started.
    pub(super) async fn wait_for_main(&mut self) -> io::Result<Option<ExitStatus>> {
        while self.status.is_none() && !matches!(self.next_event().await?, ProcessEvent::Closed) {}
        Ok(self.status)
    }

    /// Returns the processes that remain after the main process has exited. Without a supervisor, they are
    /// detected only if the main process group is not empty.
    pub(super) async fn remaining(&mut self) -> Vec<Process> {
        #[cfg(target_os = "linux")]
        if let Parent::Supervisor(channel, _) = &mut self.parent
            && !self.all_exited
            && channel.send(&SupervisorRequest::ListProcesses, &[]).await.is_ok()
        {
            loop {
                match self.next_event().await {
                    Ok(ProcessEvent::Remaining(remaining)) => return remaining,
                    Ok(ProcessEvent::AllExited) | Err(_) => return Vec::new(),
                    Ok(ProcessEvent::Closed) => break,
                    Ok(ProcessEvent::MainExited | ProcessEvent::Stuck(_)) => {}
                }
            }
        }
        let group_exists = self.group().is_some_and(|group| test_kill_process_group(group).is_ok());
        if self.all_exited || !group_exists { Vec::new() } else { self.tree.scan().await }
    }

    /// Sends SIGTERM to all processes of the run, waits for them to exit, and sends SIGKILL after the grace
    /// period. Returns the processes that cannot be killed.
    pub(super) async fn stop(&mut self, grace: Duration) -> Vec<Process> {
        #[cfg(target_os = "linux")]
        if let Parent::Supervisor(channel, _) = &mut self.parent
            && !self.all_exited
            && channel.send(&SupervisorRequest::Stop { grace }, &[]).await.is_ok()
        {
            while !self.all_exited {
                match self.next_event().await {
                    Ok(ProcessEvent::Stuck(stuck)) => return stuck,
                    Ok(ProcessEvent::Closed) => break,
                    Ok(ProcessEvent::AllExited | ProcessEvent::MainExited | ProcessEvent::Remaining(_))
                    | Err(_) => {}
                }
            }
        }
        if self.all_exited {
            return Vec::new();
        }
        let stuck = self.tree.stop(grace).await;
        self.all_exited = stuck.is_empty();
        if let Parent::ThisProcess(child) = &mut self.parent
            && self.all_exited
        {
            self.status = child.wait().await.ok();
        }
        stuck
    }

    /// Returns the exit status of the main process, if it is known.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        self.status
    }

    /// Whether a service manager sent SIGTERM to the supervisor before the main process exited.
    pub(super) fn was_terminated(&self) -> bool {
        self.was_terminated
    }

    /// Kills the main process group without waiting.
    pub(super) fn kill_group(&self) {
        if let Some(group) = self.group().filter(|_| !self.all_exited) {
            // The group may have exited already.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Ends the run and leaves any remaining processes running. The supervisor is reused if none remain.
    pub(super) fn release(self) {
        #[cfg(target_os = "linux")]
        if let Parent::Supervisor(channel, supervisors) = self.parent
            && self.all_exited
        {
            supervisors.release(channel);
        }
    }

    async fn next_event(&mut self) -> io::Result<ProcessEvent> {
        match &mut self.parent {
            #[cfg(target_os = "linux")]
            Parent::Supervisor(channel, _) => loop {
                match channel.recv().await {
                    Some(SupervisorReport::Ready) => {}
                    Some(SupervisorReport::Started(pid)) => self.tree.group = Pid::from_raw(pid),
                    Some(SupervisorReport::StartFailed(error)) => {
                        self.all_exited = true;
                        return Err(io::Error::from_raw_os_error(error));
                    }
                    Some(SupervisorReport::Ended { status, alone, was_terminated }) => {
                        self.was_terminated = was_terminated;
                        (self.status, self.all_exited) = (Some(ExitStatus::from_raw(status)), alone);
                        return Ok(ProcessEvent::MainExited);
                    }
                    Some(SupervisorReport::AllExited) => {
                        self.all_exited = true;
                        return Ok(ProcessEvent::AllExited);
                    }
                    Some(SupervisorReport::Remaining(remaining)) => {
                        return Ok(ProcessEvent::Remaining(remaining));
                    }
                    Some(SupervisorReport::Stuck(stuck)) => return Ok(ProcessEvent::Stuck(stuck)),
                    None => break,
                }
            },
            Parent::ThisProcess(child) if self.status.is_none() => {
                self.status = Some(child.wait().await?);
                return Ok(ProcessEvent::MainExited);
            }
            Parent::ThisProcess(_) | Parent::Lost => return Ok(ProcessEvent::Closed),
        }
        self.parent = Parent::Lost;
        Ok(ProcessEvent::Closed)
    }
}
