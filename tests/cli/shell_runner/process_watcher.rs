//! Observes running executions from outside, by finding the processes whose name carries an execution's
//! marker.

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raftsman_test_kit::wait::{self, Wait};

use super::now;

const SCAN_INTERVAL: Duration = Duration::from_millis(20);

/// The first and last times at which each execution's processes were observed, since the Unix epoch.
pub(crate) type ExecutionLifetimes = BTreeMap<String, (Duration, Duration)>;

/// Polls the process list in the background.
pub(crate) struct ProcessWatcher {
    mark: String,
    lifetimes: Arc<Mutex<ExecutionLifetimes>>,
    stopped: Arc<AtomicBool>,
    scanner: JoinHandle<()>,
}

impl ProcessWatcher {
    pub(crate) fn start(mark: &str) -> ProcessWatcher {
        let (lifetimes, stopped) =
            (Arc::new(Mutex::new(ExecutionLifetimes::new())), Arc::new(AtomicBool::new(false)));
        let scanner = {
            let (mark, lifetimes, stopped) = (mark.to_owned(), Arc::clone(&lifetimes), Arc::clone(&stopped));
            thread::spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    let time = now();
                    for execution in running_executions(&mark) {
                        lifetimes
                            .lock()
                            .expect("the lock is not poisoned")
                            .entry(execution)
                            .or_insert((time, time))
                            .1 = time;
                    }
                    thread::park_timeout(SCAN_INTERVAL);
                }
            })
        };
        ProcessWatcher { mark: mark.to_owned(), lifetimes, stopped, scanner }
    }

    /// Waits until `count` of the executions that `executing` returns have had processes. On a busy machine, the
    /// first may time out before the last starts.
    pub(crate) fn wait_until_started(&self, count: usize, executing: &dyn Fn() -> Vec<String>) {
        wait::until("the scripts to start", || {
            let executions = executing();
            let started = self.lifetimes.lock().expect("the lock is not poisoned");
            executions.iter().filter(|id| started.contains_key(*id)).count() >= count
        });
    }

    /// Checks that all marked processes exit within `timeout`, and returns the observed lifetimes.
    pub(crate) fn finish(self, timeout: Duration) -> ExecutionLifetimes {
        let exited = Wait::new("the processes of finished runs to exit")
            .timeout(timeout)
            .until(|| running_executions(&self.mark).is_empty());
        self.stopped.store(true, Ordering::Relaxed);
        self.scanner.join().expect("the scanning thread does not panic");
        let remaining = running_executions(&self.mark);
        assert!(
            exited.is_ok() && remaining.is_empty(),
            "these finished executions still have processes: {remaining:?}"
        );
        let lifetimes = Arc::try_unwrap(self.lifetimes).expect("the scanning thread has ended");
        lifetimes.into_inner().expect("the lock is not poisoned")
    }
}

/// Returns the ids of the executions that currently have processes.
fn running_executions(mark: &str) -> Vec<String> {
    let processes = fs::read_dir("/proc").expect("/proc is mounted").filter_map(|entry| entry.ok());
    let mut executions: Vec<String> = processes
        .filter_map(|process| fs::read(process.path().join("cmdline")).ok())
        .filter_map(|line| {
            let name = line.split(|byte| *byte == 0).next()?;
            Some(std::str::from_utf8(name).ok()?.strip_prefix(mark)?.strip_prefix('-')?.to_owned())
        })
        .collect();
    executions.sort();
    executions.dedup();
    executions
}
