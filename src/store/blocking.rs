//! The ways to work that blocks on a disk or takes long.

use std::panic;
use std::thread;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;

/// Runs what blocks beside the runtime's own threads. A runtime of one thread has none beside it, and in the simulation
/// must have none: there it runs in place.
///
/// # Errors
/// If it panicked on a thread of its own.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => Ok(work()),
        _ => tokio::task::spawn_blocking(work).await,
    }
}

/// The same for what cannot leave its thread: other tasks go on on another one. Worth its while from a millisecond on.
pub fn blocking_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => work(),
        _ => tokio::task::block_in_place(work),
    }
}

/// For work that somebody waits for: on a processor that all want, whoever answers a submit goes first. Beside other programs that
/// want it too, 10 left a reader next to nothing.
const GIVING_WAY_NICE: i32 = 5;
/// For work that has seconds to be done in: a tenth of a processor that another thread wants too.
const UNHURRIED_NICE: i32 = 10;

/// Lets this thread go last on a processor that others want too. It must hold nothing that they wait for.
pub(super) fn give_way() {
    lower_priority(GIVING_WAY_NICE);
}

/// Of this thread only, as Linux takes it, and of those that it starts. Without privileges there is no way back.
fn lower_priority(nice: i32) {
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, "a thread keeps its priority");
    }
}

/// A thread of its own that [gives way](give_way), for what reads for minutes.
///
/// # Errors
/// If there is no thread to be had.
pub fn thread_giving_way(name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    let thread = thread::Builder::new().name(name.into()).spawn(|| {
        give_way();
        work();
    });
    thread.map(drop)
}

/// The same for what reads much: on a thread of its own that [gives way](give_way).
pub fn giving_way<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return work();
    }
    blocking_in_place(|| on_own_thread("read", GIVING_WAY_NICE, work))
}

/// Waits for work that is done on what others leave of the processors.
pub(super) fn unhurried<T: Send>(name: &str, work: impl FnOnce() -> T + Send) -> T {
    on_own_thread(name, UNHURRIED_NICE, work)
}

fn on_own_thread<T: Send>(name: &str, nice: i32, work: impl FnOnce() -> T + Send) -> T {
    let mut work = Some(work);
    let done = thread::scope(|scope| {
        let thread = thread::Builder::new().name(name.into()).spawn_scoped(scope, || {
            lower_priority(nice);
            work.take().map(|work| work())
        });
        thread.ok().map(thread::ScopedJoinHandle::join)
    });
    match (done, work) {
        (Some(Ok(Some(done))), _) => done,
        (Some(Err(panicked)), _) => panic::resume_unwind(panicked),
        // There was no thread to be had.
        (_, Some(work)) => work(),
        (_, None) => unreachable!("whoever takes the work does it"),
    }
}
