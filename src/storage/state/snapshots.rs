//! Builds and installs snapshots. Both operations block on the disk, so they must run where blocking is
//! allowed.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raftsman_fault_injection::failpoint::failpoint;
use raftsman_state_machine::StateMachine;

use super::super::engine::StateEngine;
use super::super::files::{self, OwnedDir};
use super::super::snapshot::{LinkTarget, Manifest, SnapshotData};
use super::super::types::{Applied, SnapshotMeta};
use super::directory::SubdirKind;
use super::index_builder::IndexBuilder;
use super::{Inner, StateError, StateStore, raft_metadata};

impl StateStore {
    /// Builds a snapshot of the database. Flush first to include the contents of the write buffers.
    pub(super) fn build_snapshot(&self) -> Result<SnapshotData, StateError> {
        let inner = &self.inner;
        let _lock = inner.snapshot_work.lock();
        failpoint("snapshot::before_build");
        let building = OwnedDir::temporary(inner.directory.allocate_path(SubdirKind::Building));
        let base = inner.shared.base();
        base.checkpoint(building.path())?;
        // Entries are applied and flushed concurrently, so the position must be read from the checkpoint
        // itself.
        let (last_log_id, last_membership) =
            raft_metadata::read(&*inner.engines.read_state(building.path())?)?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        failpoint("snapshot::before_save");
        let manifest = inner.write_manifest(building.path(), meta)?;
        failpoint("snapshot::before_rename");
        let path = inner.directory.publish_snapshot(building.path())?;
        failpoint("snapshot::after_rename");
        let snapshot = SnapshotData::new(OwnedDir::temporary(path), manifest);
        inner.set_current_snapshot(&snapshot);
        Ok(snapshot)
    }

    /// Replaces the state with a snapshot that was verified when it was received.
    pub(super) fn install(&self, meta: &SnapshotMeta, data: &SnapshotData) -> Result<(), StateError> {
        let inner = &self.inner;
        let _lock = inner.snapshot_work.lock();
        if data.meta() != meta {
            return Err(StateError::PositionMismatch);
        }
        failpoint("snapshot::before_install");
        let adopted = inner.adopt(data)?;
        let generation = OwnedDir::temporary(inner.directory.allocate_path(SubdirKind::Generation));
        let base = inner.open_generation(data, generation.path())?;
        let machine = StateMachine::open(Arc::clone(&base).as_base())?;
        (inner.on_level)(machine.feature_level())?;
        // From here on a restart finds the new generation.
        failpoint("snapshot::before_current");
        inner.directory.set_current(generation.path())?;
        failpoint("snapshot::after_current");
        generation.keep();
        let index = meta.last_log_id.map(|last| last.index);
        let index_builder = IndexBuilder::start(&machine, inner.engines.io_mode())?;
        let (old_base, old_machine) = inner.shared.replace(base, machine, index);
        drop(std::mem::replace(&mut *inner.index_builder.lock(), index_builder));
        old_base.mark_obsolete();
        drop((old_base, old_machine));
        inner.set_current_snapshot(&adopted);
        (inner.on_applied)(&Applied { index: index.unwrap_or(0), ..Applied::default() });
        Ok(())
    }
}

impl Inner {
    /// Writes the checkpoint's manifest and makes all its files durable. SST files were already synced when
    /// they were flushed.
    fn write_manifest(&self, dir: &Path, meta: SnapshotMeta) -> Result<Manifest, StateError> {
        let previous = self.current_snapshot.lock().clone();
        let previous = previous.as_ref().map(|snapshot| (snapshot.path(), snapshot.manifest()));
        let manifest = Manifest::describe(dir, meta, previous)?;
        for file in manifest.files.iter().filter(|file| !file.is_sst()) {
            files::sync_file(&dir.join(&file.name))?;
        }
        manifest.write(dir)?;
        files::sync_dir(dir)?;
        Ok(manifest)
    }

    /// Links a received snapshot into a local snapshot directory.
    fn adopt(&self, data: &SnapshotData) -> Result<SnapshotData, StateError> {
        let building = OwnedDir::temporary(self.directory.allocate_path(SubdirKind::Building));
        data.link_into(building.path(), LinkTarget::Snapshot)?;
        let path: PathBuf = self.directory.publish_snapshot(building.path())?;
        Ok(SnapshotData::new(OwnedDir::temporary(path), data.manifest().clone()))
    }

    /// Creates and opens a database from a snapshot, and checks its position before it becomes active.
    fn open_generation(&self, data: &SnapshotData, dir: &Path) -> Result<Arc<dyn StateEngine>, StateError> {
        data.link_into(dir, LinkTarget::Database)?;
        let base = self.engines.open_state(dir)?;
        let (last_log_id, _) = raft_metadata::read(&*base)?;
        if last_log_id == data.meta().last_log_id { Ok(base) } else { Err(StateError::PositionMismatch) }
    }

    /// Makes `snapshot` the current snapshot, unless a newer one exists. The older snapshot is deleted with
    /// its last handle.
    fn set_current_snapshot(&self, snapshot: &SnapshotData) {
        let mut current = self.current_snapshot.lock();
        let is_newer = |old: &SnapshotData| old.meta().last_log_id > snapshot.meta().last_log_id;
        if current.as_ref().is_some_and(is_newer) {
            return;
        }
        snapshot.keep();
        snapshot.enable_verification(&self.engines, &self.shared.on_fatal);
        let old = current.replace(snapshot.clone());
        // Release the lock first, because deleting the old snapshot's files is slow.
        drop(current);
        if let Some(old) = old {
            old.mark_obsolete();
        }
    }
}
