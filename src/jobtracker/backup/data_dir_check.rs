//! Checks the data directory of a stopped node, for `raftsman doctor --data-dir`.

use std::path::Path;

use raftsman_domain::Timestamp;
use raftsman_state_machine::BaseError;
use raftsman_storage::new_cluster::{BootstrapError, StoppedNode};
use raftsman_storage::{DataDirError, DiskSpace};

/// The reason why a data directory cannot be checked.
#[derive(Debug, thiserror::Error)]
pub enum DataDirCheckError {
    /// The path is not a data directory, or its node is still running.
    #[error(transparent)]
    Directory(DataDirError),
    /// The directory is damaged, so starting the node would require a repair or would fail.
    #[error("{0}")]
    Damaged(BootstrapError),
}

impl From<BootstrapError> for DataDirCheckError {
    fn from(error: BootstrapError) -> DataDirCheckError {
        match error {
            BootstrapError::DataDir(error) => DataDirCheckError::Directory(error),
            error => DataDirCheckError::Damaged(error),
        }
    }
}

/// A report on a data directory that could be opened. This implies a known format and a log without gaps or
/// damaged entries.
#[derive(Clone, Debug)]
pub struct DataDirReport {
    pub node_id: String,
    /// Empty if the node has not joined a cluster yet.
    pub cluster_id: String,
    pub feature_level: u32,
    /// The indexes of the first and the last log entry.
    pub log: Option<(u64, u64)>,
    /// The last entry that is known to be committed. The fields below describe the state at this index.
    pub index: u64,
    pub time: Timestamp,
    /// The digest of the tables, as `cluster digest` shows it.
    pub digest: String,
    /// Human-readable descriptions of the invariants that the tables violate.
    pub violations: Vec<String>,
    /// Damage that lost nothing, because the directory has the same data elsewhere.
    pub damage: Vec<String>,
    pub disk: DiskSpace,
}

/// Checks the whole data directory. Reads every row into memory.
///
/// # Errors
/// Fails if the directory cannot be opened or read.
pub async fn check_data_dir(dir: &Path) -> Result<DataDirReport, DataDirCheckError> {
    let node = StoppedNode::open(dir)?;
    let disk = node.data_dir().disk_space().map_err(BootstrapError::from)?;
    let report = node.inspect(|machine| {
        let violations = machine.check()?;
        Ok::<_, BaseError>(DataDirReport {
            node_id: node.data_dir().node_id().to_string(),
            cluster_id: node.data_dir().cluster_id().unwrap_or_default(),
            feature_level: machine.feature_level(),
            log: node.log_range(),
            index: machine.applied_index(),
            time: machine.now(),
            digest: format!("{:016x}", machine.digest()),
            violations: violations.iter().map(ToString::to_string).collect(),
            damage: node.data_dir().damage_found(),
            disk,
        })
    });
    Ok(report.await?.map_err(BootstrapError::from)?)
}
