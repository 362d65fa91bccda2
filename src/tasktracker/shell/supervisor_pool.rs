//! The pool of a TaskTracker's supervisor processes. Each serves one run at a time. One spare is always
//! started in advance, so that a run does not wait for a supervisor to start.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use parking_lot::Mutex;
use tokio::process::Command;

use super::channel::{SupervisorChannel, SupervisorReport};
use super::supervisor::{NAME, ROLE};

/// The maximum number of idle supervisors. Further ones exit, because each uses several MiB.
const IDLE_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct SupervisorPool {
    idle: Mutex<Vec<IdleSupervisor>>,
}

#[derive(Debug)]
struct IdleSupervisor {
    channel: SupervisorChannel,
    /// Whether the supervisor's `Ready` report has been received.
    is_ready: bool,
}

impl SupervisorPool {
    /// Starts a spare supervisor.
    pub(super) fn start_spare(&self) {
        match start() {
            Ok(supervisor) => self.idle.lock().push(supervisor),
            Err(error) => {
                raftsman_log::warn!(%error, "cannot start a job supervisor; job processes may survive if the tasktracker \
                 is killed")
            }
        }
    }

    /// Takes a supervisor from the pool. Returns `None` if supervisors do not work on this system, in which
    /// case the run proceeds without one.
    pub(super) async fn take(&self) -> Option<SupervisorChannel> {
        loop {
            let waiting = self.idle.lock().pop();
            let IdleSupervisor { mut channel, is_ready } = waiting.map_or_else(start, Ok).ok()?;
            if self.idle.lock().is_empty() {
                self.start_spare();
            }
            if !is_ready {
                return channel.recv::<SupervisorReport>().await.map(|_ready| channel);
            }
            // Skip a supervisor that was killed while it was idle.
            if channel.is_open() {
                return Some(channel);
            }
        }
    }

    #[cfg(test)]
    pub(super) fn idle(&self) -> usize {
        self.idle.lock().len()
    }

    /// Returns a supervisor to the pool after all processes of its run have exited.
    pub(super) fn release(&self, channel: SupervisorChannel) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_MAX {
            idle.push(IdleSupervisor { channel, is_ready: true });
        }
    }
}

fn start() -> io::Result<IdleSupervisor> {
    let (ours, theirs) = UnixStream::pair()?;
    // `/proc/self/exe` is the running binary, even if its file has been replaced. A separate process group
    // shields the supervisor from Ctrl-C.
    let mut command = Command::new("/proc/self/exe");
    command.arg0(NAME).arg(ROLE).process_group(0);
    command.stdin(Stdio::from(OwnedFd::from(theirs))).stdout(Stdio::null()).stderr(Stdio::null());
    // Tokio reaps the child when it exits.
    command.spawn()?;
    Ok(IdleSupervisor { channel: SupervisorChannel::new(ours)?, is_ready: false })
}
