//! Changes of the state outside of its log, before a new cluster begins with it. Nobody serves it meanwhile.

use std::path::Path;

use super::super::blocking::{blocking, blocking_in_place};
use super::super::engine::Engines;
use super::super::log::LogStore;
use super::super::types::{Entry, LogId, Membership};
use super::place::{Opened, Place};
use super::{State, StateError, marks, skip};
use crate::machine::{BaseError, Inventory, Machine, RawRow, Tally};

impl State {
    /// Applies what the log has from here on, up to and without `end`, as a start does.
    pub(in super::super) async fn replay(&self, log: &LogStore, end: u64) -> Result<(), StateError> {
        let (applied, _) = self.position()?;
        let mut next = applied.map_or(0, |applied| applied.index + 1);
        while next < end {
            let entries = log.entries(next, end).map_err(std::io::Error::from)?;
            for entry in &entries {
                self.apply(entry).await?;
                next = entry.log_id.index + 1;
            }
            if entries.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Applies entries that follow the last applied one.
    pub(in super::super) async fn apply_all(&self, entries: &[Entry]) -> Result<(), StateError> {
        for entry in entries {
            self.apply(entry).await?;
        }
        Ok(())
    }

    /// Changes the tables part by part, until `part` says that nothing is left.
    pub(in super::super) async fn rework(
        &self,
        mut part: impl FnMut(&mut Machine) -> Result<bool, BaseError>,
    ) -> Result<(), StateError> {
        let shared = &self.inner.shared;
        loop {
            shared.wait_until(|| shared.has_room()).await?;
            let goes_on = blocking_in_place(|| {
                let mut machine = shared.machine.write();
                let goes_on = part(&mut machine);
                if machine.active_bytes() >= shared.policy.seal_bytes {
                    shared.seal(&mut machine);
                }
                goes_on
            })?;
            if !goes_on {
                return Ok(());
            }
        }
    }

    /// Makes it the state after the entry `at`, in which these are the members, durably and with a snapshot of it.
    pub(in super::super) async fn begin_at(&self, at: LogId, members: &Membership) -> Result<(), StateError> {
        {
            let mut machine = self.inner.shared.machine.write();
            skip(&mut machine, at.index);
            marks::put_membership(&mut machine, at, members);
            marks::put_applied(&mut machine, at);
        }
        self.flush().await?;
        let state = self.clone();
        let built = blocking(move || state.build_snapshot()).await;
        built.map_err(std::io::Error::other)?.map(drop)
    }
}

/// Makes the first generation of a state of these rows, and says what the disk then has.
pub(in super::super) fn load_state(
    dir: &Path,
    engines: &dyn Engines,
    mut rows: impl Iterator<Item = Result<RawRow, BaseError>>,
) -> Result<Inventory, StateError> {
    let Opened { base, .. } = Place::open(dir, engines)?;
    base.load(&mut rows)?;
    let mut tally = Tally::default();
    base.each(&[0], &[u8::MAX], &mut |key, row| tally.add(key, row))?;
    Ok(tally.inventory())
}
