//! Detects disk stalls by repeatedly syncing a small file during a benchmark. It observes every stall,
//! whichever process caused it.

use std::fmt;
use std::io::Write as _;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::clock::monotonic_ns;
use crate::percentiles::Times;

/// The syncs are rare enough to add no noticeable load.
const SYNC_INTERVAL: Duration = Duration::from_millis(10);
/// A sync that takes longer than this counts as a stall.
const STALL_NS: u64 = 20_000_000;

/// A running measurement of fsync latency.
#[derive(Debug)]
pub struct DiskProbe {
    stop: mpsc::Sender<()>,
    syncs: JoinHandle<std::io::Result<Vec<u64>>>,
    began_ns: u64,
}

/// The disk stalls that a probe observed.
#[derive(Debug)]
pub struct DiskStalls {
    /// The share of the measured time that was spent in stalls.
    pub percent: f64,
    pub longest_ms: f64,
}

impl DiskProbe {
    pub fn start() -> std::io::Result<DiskProbe> {
        let mut file = tempfile::tempfile()?;
        let (stop, stopped) = mpsc::channel();
        let syncs = thread::spawn(move || {
            let mut durations = Vec::new();
            while stopped.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let began = monotonic_ns();
                file.write_all(&[0; 64])?;
                file.sync_data()?;
                durations.push(monotonic_ns() - began);
            }
            Ok(durations)
        });
        Ok(DiskProbe { stop, syncs, began_ns: monotonic_ns() })
    }

    pub fn end(self) -> std::io::Result<DiskStalls> {
        drop(self.stop);
        let durations = self.syncs.join().expect("the probe's thread does not panic")?;
        let stalled: u64 = durations.iter().filter(|ns| **ns > STALL_NS).sum();
        let percent = 100.0 * stalled as f64 / (monotonic_ns() - self.began_ns) as f64;
        Ok(DiskStalls { percent, longest_ms: Times::of_ns(durations).max() })
    }
}

impl fmt::Display for DiskStalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the disk stalled for {:.1}% of the time; the longest sync took {:.0} ms",
            self.percent, self.longest_ms
        )
    }
}
