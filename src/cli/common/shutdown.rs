//! Registers the shutdown signal handlers early, so that long-running commands also handle a signal during
//! startup.

use std::future::poll_fn;
use std::io::{self, IsTerminal as _};
use std::pin::Pin;
use std::task::Poll;

use futures_util::future::maybe_done;
use raftsman_tasktracker::shutdown_signal;
use tokio::signal::unix::{SignalKind, signal};

/// Lets a service survive SIGHUP, which tools send after they rotate a log or a certificate. A process that logs to
/// a terminal still ends with that terminal.
pub(crate) fn ignore_reload_signal() -> io::Result<()> {
    // Tokio's handler stays installed after its stream is dropped.
    if io::stderr().is_terminal() { Ok(()) } else { signal(SignalKind::hangup()).map(drop) }
}

/// Returns a future that completes at the first SIGTERM or Ctrl-C from now on. [`shutdown_signal`] installs
/// its handlers only when it is first polled; until then, a signal kills the process.
pub(crate) async fn register_shutdown_signal() -> Pin<Box<impl Future<Output = ()>>> {
    let mut signal = Box::pin(maybe_done(shutdown_signal()));
    poll_fn(|context| {
        // `maybe_done` stores an early result and returns it on the next poll.
        let _ = signal.as_mut().poll(context);
        Poll::Ready(())
    })
    .await;
    signal
}
