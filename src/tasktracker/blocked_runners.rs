//! Keeps the session running while a runner blocks its thread, for example in a synchronous library.
//!
//! A multi-threaded Tokio runtime can stall on one blocked thread in two ways. Its idle threads sleep until
//! they are woken, so none of them polls the sockets and timers. And the task that the runner woke last waits
//! in a slot of the blocked thread, from which no other thread takes it. Spawning an empty task ends both.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Handle, Id, RuntimeFlavor};

/// The longest delay that a blocked runner adds to a heartbeat.
const WAKE_INTERVAL: Duration = Duration::from_millis(200);

/// The TaskTrackers of one runtime share a watchdog.
static WATCHDOGS: Mutex<Vec<(Id, Weak<Watchdog>)>> = Mutex::new(Vec::new());

/// A thread that regularly wakes an idle thread of a runtime, until this is dropped.
pub(super) struct Watchdog {
    _stop: mpsc::Sender<()>,
}

impl Watchdog {
    /// Returns `None` if the current runtime has no other thread to wake, or the watchdog cannot start.
    pub(super) fn of_current_runtime() -> Option<Arc<Watchdog>> {
        let runtime = multi_threaded_runtime()?;
        let id = runtime.id();
        let mut watchdogs = WATCHDOGS.lock();
        watchdogs.retain(|(_, watchdog)| watchdog.strong_count() > 0);
        let shared =
            watchdogs.iter().filter(|(of, _)| *of == id).find_map(|(_, watchdog)| watchdog.upgrade());
        if shared.is_some() {
            return shared;
        }
        let (stop, stopped) = mpsc::channel();
        let thread = std::thread::Builder::new().name("raftsman-watchdog".into()).spawn(move || {
            while stopped.recv_timeout(WAKE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                runtime.spawn(async {});
            }
        });
        if let Err(error) = thread {
            raftsman_log::warn!(%error, "cannot start a thread, so a runner that blocks can stop the heartbeats");
            return None;
        }
        let watchdog = Arc::new(Watchdog { _stop: stop });
        watchdogs.push((id, Arc::downgrade(&watchdog)));
        Some(watchdog)
    }
}

/// Lets another thread run the task that the caller has just woken.
pub(super) fn share_woken_task() {
    if let Some(runtime) = multi_threaded_runtime() {
        runtime.spawn(async {});
    }
}

fn multi_threaded_runtime() -> Option<Handle> {
    Handle::try_current().ok().filter(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}
