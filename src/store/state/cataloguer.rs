//! Builds the in-memory secondary index of jobs with one background scan after the state is opened. Until the
//! index is complete, listings examine every job.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use super::super::blocking::give_way;
use super::super::engine::Waiting;
use crate::machine::{Base, Catalogue, Machine};

/// A handle to the background scan. Dropping it stops the scan and releases the database.
#[derive(Debug)]
pub(super) struct Cataloguer {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Cataloguer {
    pub(super) fn start(machine: &Machine, waiting: Waiting) -> io::Result<Cataloguer> {
        let stop = Arc::new(AtomicBool::new(false));
        let (base, catalogue) =
            (Arc::clone(machine.tables().base()), Arc::clone(machine.tables().catalogue()));
        let thread = match waiting {
            Waiting::Threads => {
                let stop = Arc::clone(&stop);
                let work = move || {
                    give_way();
                    fill(&catalogue, &*base, &stop);
                };
                Some(thread::Builder::new().name("state-catalogue".into()).spawn(work)?)
            }
            Waiting::Tasks => {
                fill(&catalogue, &*base, &stop);
                None
            }
        };
        Ok(Cataloguer { stop, thread })
    }
}

fn fill(catalogue: &Catalogue, base: &dyn Base, stop: &AtomicBool) {
    let is_wanted = || !stop.load(Ordering::Relaxed);
    if let Err(error) = catalogue.fill(base, &is_wanted)
        && is_wanted()
    {
        // Listings work without the index, and a read that needs the damaged data reports its own error.
        tracing::warn!(%error, "failed to build the secondary index of jobs; filtered job listings will be slow");
    }
}

impl Drop for Cataloguer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap_or_else(|_| tracing::error!("the secondary index builder thread panicked"));
        }
    }
}
