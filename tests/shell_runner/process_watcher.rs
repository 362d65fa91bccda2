//! Observes running executions from outside, by finding the processes whose name carries an execution's
//! marker.

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::jobtrackers::{now, until};

const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The first and last times at which each execution's processes were observed, since the Unix epoch.
pub(crate) type ExecutionLifetimes = BTreeMap<String, (Duration, Duration)>;

/// Polls the process list in the background.
pub(crate) struct ProcessWatcher {
    mark: String,
    seen: Arc<Mutex<ExecutionLifetimes>>,
    over: Arc<AtomicBool>,
    looking: JoinHandle<()>,
}

impl ProcessWatcher {
    pub(crate) fn start(mark: &str) -> ProcessWatcher {
        let (seen, over) =
            (Arc::new(Mutex::new(ExecutionLifetimes::new())), Arc::new(AtomicBool::new(false)));
        let looking = {
            let (mark, seen, over) = (mark.to_owned(), Arc::clone(&seen), Arc::clone(&over));
            thread::spawn(move || {
                while !over.load(Ordering::Relaxed) {
                    let at = now();
                    for execution in living(&mark) {
                        seen.lock().expect("nobody panics with it").entry(execution).or_insert((at, at)).1 =
                            at;
                    }
                    thread::park_timeout(LOOK_EVERY);
                }
            })
        };
        ProcessWatcher { mark: mark.to_owned(), seen, over, looking }
    }

    /// Waits until so many executions are alive of those that `executing` names.
    pub(crate) fn until_seen(&self, count: usize, executing: &dyn Fn() -> Vec<String>) {
        until("the scripts run", || {
            let living = living(&self.mark);
            executing().iter().filter(|one| living.contains(one)).count() >= count
        });
    }

    /// Waits until nothing lives any more, or for so long; then tells all that was seen.
    pub(crate) fn until_gone(self, patience: Duration) -> ExecutionLifetimes {
        let end = now() + patience;
        while now() < end && !living(&self.mark).is_empty() {
            thread::park_timeout(LOOK_EVERY);
        }
        self.over.store(true, Ordering::Relaxed);
        self.looking.join().expect("it does not panic");
        let left = living(&self.mark);
        assert!(left.is_empty(), "these live on after all runs have ended: {left:?}");
        let seen = Arc::try_unwrap(self.seen).expect("the thread that looked has ended");
        seen.into_inner().expect("nobody panics with it")
    }
}

/// The executions that have processes now.
fn living(mark: &str) -> Vec<String> {
    let processes = fs::read_dir("/proc").expect("it is Linux").filter_map(|entry| entry.ok());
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
