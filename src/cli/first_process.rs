//! A minimal init process for containers. PID 1 must reap orphaned processes, so when this binary is PID 1,
//! it starts itself again as a child to do the work. It then only reaps processes and forwards signals.
//!
//! The working process cannot reap orphans itself: it would take exit statuses that its own tasks are waiting
//! for.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use futures_util::future::select_all;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use tokio::signal::unix::{SignalKind, signal};

/// Runs as init and returns the child's exit code if this process is PID 1. Otherwise returns `None`.
pub(super) fn look_after_the_others() -> Option<ExitCode> {
    if getpid() != Pid::INIT {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(until_the_work_ends())) {
        Ok(code) => Some(ExitCode::from(code)),
        Err(error) => {
            eprintln!("error: the init process (PID 1) cannot start its child: {error}");
            Some(ExitCode::FAILURE)
        }
    }
}

async fn until_the_work_ends() -> io::Result<u8> {
    let mut children = signal(SignalKind::child())?;
    let mut passed_on = Vec::new();
    for (kind, sent) in [
        (SignalKind::terminate(), Signal::TERM),
        (SignalKind::hangup(), Signal::HUP),
        (SignalKind::interrupt(), Signal::INT),
        (SignalKind::quit(), Signal::QUIT),
        (SignalKind::user_defined1(), Signal::USR1),
        (SignalKind::user_defined2(), Signal::USR2),
    ] {
        // A terminal already sends these signals to the child. Forwarding them would look like a second
        // Ctrl-C, which forces an immediate exit.
        let is_typed = io::stdin().is_terminal() && [Signal::INT, Signal::QUIT].contains(&sent);
        passed_on.push((signal(kind)?, (!is_typed).then_some(sent)));
    }
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "raftsman".into());
    let work = Command::new(std::env::current_exe()?).arg0(name).args(arguments).spawn()?;
    let work = Pid::from_child(&work);
    loop {
        let heard = passed_on.iter_mut().map(|(came, sent)| {
            Box::pin(async move {
                came.recv().await;
                *sent
            })
        });
        tokio::select! {
            _ = children.recv() => {
                if let Some(code) = bury(work)? {
                    return Ok(code);
                }
            }
            (sent, ..) = select_all(heard) => {
                // If the child has already exited, the next iteration reaps it.
                let _passed_on = sent.map(|sent| kill_process(work, sent));
            }
        }
    }
}

/// Reaps all exited processes. If `child` is one of them, returns its exit code as a shell would report it.
fn bury(work: Pid) -> io::Result<Option<u8>> {
    let mut code = None;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if pid == work => {
                let told = status.exit_status().or_else(|| Some(128 + status.terminating_signal()?));
                code = told.map(|told| u8::try_from(told).unwrap_or(u8::MAX));
            }
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Ok(None) | Err(Errno::CHILD) => return Ok(code),
            Err(error) => return Err(error.into()),
        }
    }
}
