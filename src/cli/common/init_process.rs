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
pub(crate) fn run_if_pid_1() -> Option<ExitCode> {
    if getpid() != Pid::INIT {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(supervise_child())) {
        Ok(code) => Some(ExitCode::from(code)),
        Err(error) => {
            eprintln!("error: the init process (PID 1) cannot start its child: {error}");
            Some(ExitCode::FAILURE)
        }
    }
}

async fn supervise_child() -> io::Result<u8> {
    let mut children = signal(SignalKind::child())?;
    let mut forwarded = Vec::new();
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
        let is_from_terminal = io::stdin().is_terminal() && [Signal::INT, Signal::QUIT].contains(&sent);
        forwarded.push((signal(kind)?, (!is_from_terminal).then_some(sent)));
    }
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "raftsman".into());
    let child = Command::new(std::env::current_exe()?).arg0(name).args(arguments).spawn()?;
    let child = Pid::from_child(&child);
    loop {
        let received = forwarded.iter_mut().map(|(stream, sent)| {
            Box::pin(async move {
                stream.recv().await;
                *sent
            })
        });
        tokio::select! {
            _ = children.recv() => {
                if let Some(code) = reap(child)? {
                    return Ok(code);
                }
            }
            (sent, ..) = select_all(received) => {
                // If the child has already exited, the next iteration reaps it.
                let _forwarded = sent.map(|sent| kill_process(child, sent));
            }
        }
    }
}

/// Reaps all exited processes. If `child` is one of them, returns its exit code as a shell would report it.
fn reap(child: Pid) -> io::Result<Option<u8>> {
    let mut code = None;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) if pid == child => {
                let exit_code = status.exit_status().or_else(|| Some(128 + status.terminating_signal()?));
                code = exit_code.map(|exit_code| u8::try_from(exit_code).unwrap_or(u8::MAX));
            }
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Ok(None) | Err(Errno::CHILD) => return Ok(code),
            Err(error) => return Err(error.into()),
        }
    }
}
