//! Registers the shutdown signal handlers early, so that long-running commands also handle a signal during
//! startup.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use futures_util::future::maybe_done;
use raftsman_tasktracker::shutdown_signal;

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
