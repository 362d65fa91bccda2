//! Runs blocking or long work off the async runtime's worker threads, optionally at a lower CPU priority.

use std::future::poll_fn;
use std::panic;
use std::pin::Pin;
use std::thread;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;

/// Runs `work` on the runtime's blocking thread pool. On a single-threaded runtime it runs inline, because
/// the simulation must not start other threads.
///
/// # Errors
/// If `work` panicked on a pool thread.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => Ok(work()),
        _ => tokio::task::spawn_blocking(work).await,
    }
}

/// Runs blocking work that cannot move to another thread, while the runtime moves its other tasks to another
/// worker. The overhead pays off for work that takes a millisecond or more.
pub fn blocking_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => work(),
        _ => tokio::task::block_in_place(work),
    }
}

/// Polls a future that computes for a long time between its waits, each time with [`blocking_in_place`].
pub fn poll_in_place<F: Future + Unpin>(mut future: F) -> impl Future<Output = F::Output> {
    poll_fn(move |context| blocking_in_place(|| Pin::new(&mut future).poll(context)))
}

/// The nice value for work that a caller is waiting for. Under CPU contention, threads that handle
/// submissions go first. A value of 10 starved readers when other programs also competed for the CPU.
const LOW_PRIORITY_NICE: i32 = 5;
/// The nice value for work that may take seconds. It gets a tenth of a core that a normal thread also wants.
const BACKGROUND_NICE: i32 = 10;

/// Lowers the CPU priority of the current thread. The thread must not hold locks that higher-priority threads
/// wait for.
pub(super) fn lower_thread_priority() {
    set_nice(LOW_PRIORITY_NICE);
}

/// Sets the nice value of the current thread and of threads that it spawns. An unprivileged process cannot raise the
/// priority again. It does nothing on systems other than Linux, where the value would apply to the whole process.
fn set_nice(nice: i32) {
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::setpriority_process(None, nice)
    {
        raftsman_log::debug!(%error, "failed to lower the thread priority");
    }
}

/// Spawns a detached low-priority thread, for reads that take minutes.
///
/// # Errors
/// If the thread cannot be spawned.
pub fn spawn_low_priority(name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    let thread = thread::Builder::new().name(name.into()).spawn(|| {
        lower_thread_priority();
        work();
    });
    thread.map(drop)
}

/// Runs a large read on a dedicated low-priority thread and waits for its result. On a single-threaded
/// runtime it runs inline.
pub fn run_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    with_erased_type(work, &run_read)
}

fn run_read(work: ErasedWork<'_>) {
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return work();
    }
    blocking_in_place(|| on_own_thread("read", LOW_PRIORITY_NICE, work));
}

/// Runs `work` on a dedicated thread at the lowest priority used here, and waits for its result.
pub(super) fn run_at_background_priority<T: Send>(name: &str, work: impl FnOnce() -> T + Send) -> T {
    with_erased_type(work, &|work| on_own_thread(name, BACKGROUND_NICE, work))
}

/// Work that stores its own result. Calls after the first do nothing.
type ErasedWork<'a> = &'a mut (dyn FnMut() + Send);

/// Lets `run` call `work` without knowing its type, so that the code that starts threads is compiled only once.
fn with_erased_type<T: Send>(work: impl FnOnce() -> T + Send, run: &dyn Fn(ErasedWork<'_>)) -> T {
    let (mut work, mut result) = (Some(work), None);
    run(&mut || {
        if let Some(work) = work.take() {
            result = Some(work());
        }
    });
    result.expect("the work has run, or its panic was resumed")
}

fn on_own_thread(name: &str, nice: i32, work: ErasedWork<'_>) {
    let joined = thread::scope(|scope| {
        let thread = thread::Builder::new().name(name.into()).spawn_scoped(scope, || {
            set_nice(nice);
            work();
        });
        thread.ok().map(thread::ScopedJoinHandle::join)
    });
    match joined {
        Some(Ok(())) => {}
        Some(Err(panicked)) => panic::resume_unwind(panicked),
        // The thread could not be spawned, so run the work inline.
        None => work(),
    }
}
