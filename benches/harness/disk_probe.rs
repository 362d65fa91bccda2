//! Detects disk stalls by repeatedly syncing a small file during a benchmark. It observes every stall,
//! whichever process caused it.

use std::fmt;
use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::clock::monotonic_ns;
use super::percentiles::Times;

/// Seldom enough to be no load.
const EVERY: Duration = Duration::from_millis(10);
/// A sync that takes longer is a pause.
const PAUSE_NS: u64 = 20_000_000;

/// A running measurement of fsync latency.
#[derive(Debug)]
pub(crate) struct DiskProbe {
    stop: mpsc::Sender<()>,
    syncs: JoinHandle<std::io::Result<Vec<u64>>>,
    began_ns: u64,
}

/// The disk stalls that a probe observed.
#[derive(Debug)]
pub(crate) struct DiskStalls {
    /// Of all the time.
    pub(crate) percent: f64,
    pub(crate) longest_ms: f64,
}

impl DiskProbe {
    pub(crate) fn start() -> std::io::Result<DiskProbe> {
        let mut file = tempfile::tempfile()?;
        let (stop, stopped) = mpsc::channel();
        let syncs = thread::spawn(move || {
            let mut took = Vec::new();
            while stopped.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                let began = monotonic_ns();
                file.write_all(&[0; 64])?;
                file.sync_data()?;
                took.push(monotonic_ns() - began);
            }
            Ok(took)
        });
        Ok(DiskProbe { stop, syncs, began_ns: monotonic_ns() })
    }

    pub(crate) fn end(self) -> std::io::Result<DiskStalls> {
        drop(self.stop);
        let took = self.syncs.join().expect("it does not panic")?;
        let paused: u64 = took.iter().filter(|ns| **ns > PAUSE_NS).sum();
        let percent = 100.0 * paused as f64 / (monotonic_ns() - self.began_ns) as f64;
        Ok(DiskStalls { percent, longest_ms: Times::of_ns(took).max() })
    }
}

impl fmt::Display for DiskStalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the disk paused for {:.1} % of the time, {:.0} ms at most", self.percent, self.longest_ms)
    }
}
