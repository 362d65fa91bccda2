//! Detects damaged files in a data directory. `docs/decisions/storage.md` has the design.
//!
//! Startup verifies the log, the state and the snapshot completely. Corruption that is found while the node runs
//! aborts the process, and the next startup handles it. This module only detects damage; `startup_repair` decides how
//! to handle it.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use raftsman_state_machine::{BaseError, BaseStore};

use super::data_dir::DataDir;
use super::engine::Engines;
use super::fatal::OnFatal;
use super::log::{self, LogError, LogStore, SyncedPosition};
use super::state::{StateError, StateStore};
use super::{StoreError, files};

/// The name of a marker file in `log/` or `state/` that holds the corruption error found by a running node.
/// Compaction also reads obsolete blocks, which startup does not verify. Without the marker, the node would
/// restart and fail on those blocks repeatedly.
pub(super) const MARKER: &str = "DAMAGED";

/// RocksDB's status for a failed checksum, or a file of the wrong size.
const CORRUPTION: &str = "Corruption: ";
/// RocksDB's statuses for other missing or unparsable files. A full disk, a permission error or running out
/// of file descriptors is not damage, and must not make a node discard its log.
const UNUSABLE_FILE: [&str; 4] =
    ["No such file or directory", "NotFound: ", "Not implemented: ", "Invalid argument: "];

impl StoreError {
    /// Whether files are damaged or missing, as opposed to a problem of the environment.
    pub fn is_damage(&self) -> bool {
        match self {
            StoreError::Log(LogError::Storage(error)) | StoreError::Engine(error) => reports_damage(&error.0),
            StoreError::State(StateError::Base(BaseError::Storage(message))) => reports_damage(message),
            StoreError::State(StateError::Io(error)) => error.kind() == io::ErrorKind::NotFound,
            StoreError::Log(
                LogError::MissingEntry { .. }
                | LogError::EndsEarly { .. }
                | LogError::Damaged { .. }
                | LogError::Metadata { .. }
                | LogError::InvalidKey
                | LogError::LostEntries { .. }
                | LogError::LostVote { .. },
            )
            | StoreError::State(
                StateError::NoCurrent(_) | StateError::NoGeneration(_) | StateError::PositionMismatch,
            )
            | StoreError::LogBehindState { .. }
            | StoreError::StateBehindLog { .. }
            | StoreError::LogMissing
            | StoreError::DamageMarker(_)
            | StoreError::UnderRepair(_) => true,
            // A row that passes its checksum and cannot be decoded is the same on every node.
            StoreError::State(StateError::Base(
                BaseError::Corrupt { .. } | BaseError::UnsupportedLevel { .. },
            ))
            | StoreError::Log(
                LogError::NonContiguousAppend { .. }
                | LogError::PurgeBeyondState { .. }
                | LogError::Thread(_)
                | LogError::SyncRecord(_),
            )
            | StoreError::DataDir(_) => false,
        }
    }
}

fn reports_damage(message: &str) -> bool {
    reports_corruption(message) || UNUSABLE_FILE.iter().any(|status| message.contains(status))
}

pub(super) fn reports_corruption(message: &str) -> bool {
    message.contains(CORRUPTION)
}

/// Checks that the log still contains everything that was synced. The database is opened read-only, because a
/// normal open discards everything after a broken WAL record.
pub(super) fn check_log(data_dir: &DataDir, engines: &dyn Engines) -> Result<(), StoreError> {
    let dir = data_dir.log_dir();
    check_marker(&dir)?;
    // The log is created before the node joins a cluster.
    if data_dir.cluster_id().is_some() && !dir.join("CURRENT").exists() {
        return Err(StoreError::LogMissing);
    }
    match SyncedPosition::read(&data_dir.sync_record_path()) {
        Ok(Some(synced)) if synced != SyncedPosition::default() => {
            Ok(log::check(engines.read_log(&dir)?, synced)?)
        }
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            data_dir.record_damage("the log's sync record is damaged; it is rewritten at startup".into());
            Ok(())
        }
        Err(error) => Err(LogError::SyncRecord(error).into()),
    }
}

/// Checks every row, and that the log continues where the state ends.
pub(super) fn check_state(data_dir: &DataDir, state: &StateStore, log: &LogStore) -> Result<(), StoreError> {
    check_marker(&data_dir.state_dir())?;
    if let Some(problem) = state.dropped_snapshot() {
        data_dir.record_damage(format!("discarded a damaged snapshot: {problem}"));
    }
    state.verify()?;
    let (applied, _) = state.position().map_err(StateError::from)?;
    match log.purged_log_id() {
        Some(purged) if Some(purged) > applied => Err(StoreError::StateBehindLog { applied, purged }),
        Some(_) | None => Ok(()),
    }
}

/// Reads every row, which makes the database verify the checksum of every block.
pub(super) fn read_all(base: &dyn BaseStore) -> Result<(), BaseError> {
    base.for_each(&[0], &[u8::MAX], &mut |_, _| Ok(()))
}

/// Wraps `on_fatal` so that corruption leaves a [`MARKER`] in `dir`.
pub(super) fn with_damage_marker(dir: &Path, on_fatal: &OnFatal) -> OnFatal {
    let (marker, on_fatal) = (dir.join(MARKER), Arc::clone(on_fatal));
    Arc::new(move |why| {
        // A directory that was deleted needs no marker.
        if reports_corruption(why)
            && let Err(error) = files::ignore_not_found(files::replace_file(&marker, why.as_bytes()))
        {
            raftsman_log::error!(%error, "failed to write the damage marker for the next startup");
        }
        on_fatal(why);
    })
}

fn check_marker(dir: &Path) -> Result<(), StoreError> {
    match fs::read(dir.join(MARKER)) {
        Ok(why) => Err(StoreError::DamageMarker(String::from_utf8_lossy(&why).into_owned())),
        Err(_) => Ok(()),
    }
}
