//! Restores a snapshot file into the data directory of a node, which then starts a new cluster.

use std::fs::File;
use std::path::Path;

use raftsman_state_machine::schema::audit::{Note, NoteKind};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::{IdFloor, MissedPolicy, Restore};
use raftsman_storage::new_cluster::{self, BootstrapError};

use super::file::{FileReader, SnapshotFileError, SnapshotSummary, all_rows};
use crate::NodeOptions;

/// The reason why a restore failed. The data directory is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("the snapshot cannot be used: {0}")]
    File(#[from] SnapshotFileError),
    #[error(
        "the snapshot has feature level {level}, but this release supports only up to {NEWEST}; use a \
     newer release"
    )]
    Level { level: u32 },
    #[error(transparent)]
    Disk(#[from] BootstrapError),
}

/// The ids that a successful restore assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The id of the new cluster.
    pub cluster_id: String,
    pub node_id: String,
}

/// Restores `file` into the empty data directory in `options`. `summary` is the result of inspecting the file
/// earlier.
///
/// # Errors
/// Fails if the snapshot cannot be used, the directory is not empty, or a disk fails.
pub async fn restore(
    file: &Path,
    summary: &SnapshotSummary,
    options: &NodeOptions,
    (floor, missed): (impl Into<IdFloor>, MissedPolicy),
) -> Result<Restored, RestoreError> {
    let floor = floor.into();
    if summary.head.feature_level > NEWEST {
        return Err(RestoreError::Level { level: summary.head.feature_level });
    }
    let reader = FileReader::open(File::open(file).map_err(SnapshotFileError::from)?)?;
    if *reader.head() != summary.head {
        return Err(SnapshotFileError::ChecksumMismatch.into());
    }
    let rows = (Box::new(all_rows(reader)) as new_cluster::RowsToRestore, summary.content.inventory.clone());
    let mut work = Restore::new(floor.now, missed);
    let begun = new_cluster::restore(
        &options.data_dir,
        options.member_record(),
        rows,
        (summary.head.term, floor),
        |machine| {
            let has_more = work.step(machine)?;
            if !has_more {
                machine.record_origin(floor.now, audit_note(summary, options, missed))?;
            }
            Ok(has_more)
        },
    );
    let begun = begun.await?;
    Ok(Restored { cluster_id: begun.cluster_id, node_id: begun.node_id.to_string() })
}

fn audit_note(summary: &SnapshotSummary, options: &NodeOptions, missed: MissedPolicy) -> Note {
    let policy = match missed {
        MissedPolicy::Skip => "skip",
        MissedPolicy::RunLate => "run-once",
        MissedPolicy::Hold => "hold",
    };
    let (cluster, time) = (&summary.head.cluster_id, summary.head.time);
    let detail =
        format!("restored from a snapshot of cluster {cluster} as of {time}, with --missed {policy}");
    Note { kind: NoteKind::SnapshotRestored, node: options.name.clone(), detail }
}
