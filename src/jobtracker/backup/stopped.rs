//! What is wrong with the data directory of a stopped node, if anything: `raftsman doctor --data-dir`.

use std::path::Path;

use crate::domain::Timestamp;
use crate::machine::BaseError;
use crate::store::anew::{AnewError, StoppedNode};
use crate::store::{DataDirError, DiskSpace};

/// Why there is nothing to look at.
#[derive(Debug, thiserror::Error)]
pub enum LookError {
    /// It is no data directory, or is not stopped.
    #[error(transparent)]
    Directory(DataDirError),
    /// A start would have to repair it, or would fail.
    #[error("{0}")]
    Damaged(AnewError),
}

impl From<AnewError> for LookError {
    fn from(error: AnewError) -> LookError {
        match error {
            AnewError::DataDir(error) => LookError::Directory(error),
            error => LookError::Damaged(error),
        }
    }
}

/// A data directory that can be opened, so its format is known and its log has no hole and no damaged entry.
#[derive(Clone, Debug)]
pub struct Stopped {
    pub node_id: String,
    /// Empty before it belonged to one.
    pub cluster_id: String,
    pub feature_level: u32,
    /// The first and the last entry that the log has.
    pub log: Option<(u64, u64)>,
    /// The last entry that is surely committed; what follows is of it.
    pub index: u64,
    pub time: Timestamp,
    /// As `cluster digest` shows it.
    pub digest: String,
    /// Broken promises of the tables, as people read them.
    pub violations: Vec<String>,
    /// Damage that lost nothing, because the directory has the same data elsewhere.
    pub damage: Vec<String>,
    pub disk: DiskSpace,
}

/// Looks through all of it; reads every row into memory.
///
/// # Errors
/// If it cannot be opened, with what is wrong.
pub async fn look_at_stopped(dir: &Path) -> Result<Stopped, LookError> {
    let node = StoppedNode::open(dir)?;
    let disk = node.data_dir().disk_space().map_err(AnewError::from)?;
    let looked = node.look(|machine| {
        let violations = machine.check()?;
        Ok::<_, BaseError>(Stopped {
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
    Ok(looked.await?.map_err(AnewError::from)?)
}
