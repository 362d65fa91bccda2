//! Changes the state outside of Raft, to prepare it for a new cluster. The node must not be serving requests.

use std::path::Path;

use raftsman_state_machine::{BaseError, Inventory, InventoryBuilder, RawRow, StateMachine};

use super::super::blocking::{blocking, blocking_in_place};
use super::super::engine::Engines;
use super::super::log::LogStore;
use super::super::types::{Entry, LogId, Membership};
use super::directory::{OpenedStateDir, StateDir};
use super::{StateError, StateStore, raft_metadata, skip};

impl StateStore {
    /// Applies the unapplied log entries before index `end`, as startup does.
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

    /// Calls `step` repeatedly to modify the tables, until it returns `false`. Write buffers are flushed in
    /// between.
    pub(in super::super) async fn modify_in_steps(
        &self,
        mut step: impl FnMut(&mut StateMachine) -> Result<bool, BaseError>,
    ) -> Result<(), StateError> {
        let shared = &self.inner.shared;
        loop {
            // Yielding lets a signal interrupt a long restore.
            tokio::task::yield_now().await;
            shared.wait_until(|| shared.has_capacity()).await?;
            let has_more = blocking_in_place(|| {
                let mut machine = shared.machine.write();
                let has_more = step(&mut machine);
                if machine.active_bytes() >= shared.policy.seal_bytes {
                    shared.seal(&mut machine);
                }
                has_more
            })?;
            if !has_more {
                return Ok(());
            }
        }
    }

    /// Sets the last applied log id to `at` and the membership to `members`, then flushes the state and
    /// builds a snapshot.
    pub(in super::super) async fn initialize_at(
        &self,
        at: LogId,
        members: &Membership,
    ) -> Result<(), StateError> {
        {
            let mut machine = self.inner.shared.machine.write();
            skip(&mut machine, at.index);
            raft_metadata::put_membership(&mut machine, at, members);
            raft_metadata::put_applied(&mut machine, at);
        }
        self.flush().await?;
        let state = self.clone();
        let built = blocking(move || state.build_snapshot()).await;
        built.map_err(std::io::Error::other)?.map(drop)
    }
}

/// Bulk-loads `rows` as the first generation of a state. Returns an inventory of the rows as read back from
/// disk.
pub(in super::super) fn load_state(
    dir: &Path,
    engines: &dyn Engines,
    mut rows: impl Iterator<Item = Result<RawRow, BaseError>>,
) -> Result<Inventory, StateError> {
    let OpenedStateDir { base, .. } = StateDir::open(dir, engines)?;
    base.load(&mut rows)?;
    let mut tally = InventoryBuilder::default();
    base.for_each(&[0], &[u8::MAX], &mut |key, row| tally.add(key, row))?;
    Ok(tally.finish())
}
