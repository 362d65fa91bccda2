//! Creates the Tokio runtime for Raftsman's processes.

use std::io;
use std::thread::available_parallelism;

use tokio::runtime::{Builder, Runtime};

/// Tokio's standard variable for the number of worker threads.
const THREADS: &str = "TOKIO_WORKER_THREADS";

/// Creates a runtime with one worker thread per two CPU cores, or with `TOKIO_WORKER_THREADS` threads.
///
/// Long-running work has its own threads. Fewer workers mean fewer wake-ups across threads, each of which
/// adds latency and CPU time.
///
/// # Errors
/// Fails if `TOKIO_WORKER_THREADS` is not a positive integer or a thread cannot be started.
pub fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread().worker_threads(threads()?).enable_all().build()
}

fn threads() -> io::Result<usize> {
    let Some(set) = std::env::var_os(THREADS) else {
        return Ok(available_parallelism().map_or(1, |processors| processors.get().div_ceil(2)));
    };
    let threads = set.to_str().and_then(|set| set.parse().ok()).filter(|threads| *threads > 0);
    threads.ok_or_else(|| {
        let problem = format!("{THREADS}: invalid number of threads {set:?}; expected 1 or more");
        io::Error::new(io::ErrorKind::InvalidInput, problem)
    })
}
