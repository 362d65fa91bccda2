//! Builds the in-memory secondary index of jobs with one background scan after the state is opened. Until the
//! index is complete, listings examine every job.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use raftsman_state_machine::{BaseStore, SecondaryIndex, StateMachine};

use super::super::blocking::lower_thread_priority;
use super::super::engine::IoMode;

/// A handle to the background scan. Dropping it stops the scan and releases the database.
#[derive(Debug)]
pub(super) struct IndexBuilder {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl IndexBuilder {
    pub(super) fn start(machine: &StateMachine, io_mode: IoMode) -> io::Result<IndexBuilder> {
        let stop = Arc::new(AtomicBool::new(false));
        let (base, index) =
            (Arc::clone(machine.tables().base()), Arc::clone(machine.tables().secondary_index()));
        let thread = match io_mode {
            IoMode::Threads => {
                let stop = Arc::clone(&stop);
                let work = move || {
                    lower_thread_priority();
                    build_index(&index, &*base, &stop);
                };
                Some(thread::Builder::new().name("state-catalogue".into()).spawn(work)?)
            }
            IoMode::Tasks => {
                build_index(&index, &*base, &stop);
                None
            }
        };
        Ok(IndexBuilder { stop, thread })
    }
}

fn build_index(index: &SecondaryIndex, base: &dyn BaseStore, stop: &AtomicBool) {
    let should_continue = || !stop.load(Ordering::Relaxed);
    if let Err(error) = index.build(base, &should_continue)
        && should_continue()
    {
        // Listings work without the index, and a read that needs the damaged data reports its own error.
        raftsman_log::warn!(%error, "failed to build the secondary index of jobs; filtered job listings will be slow");
    }
}

impl Drop for IndexBuilder {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread
                .join()
                .unwrap_or_else(|_| raftsman_log::error!("the secondary index builder thread panicked"));
        }
    }
}
