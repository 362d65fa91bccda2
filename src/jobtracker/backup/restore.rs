//! A saved snapshot becomes the data directory of a node that begins a new cluster with it.

use std::fs::File;
use std::path::Path;

use super::file::{FileError, FileReader, Summary, all_rows};
use crate::jobtracker::NodeOptions;
use crate::machine::level::NEWEST;
use crate::machine::{IdFloor, Missed, Restore};
use crate::store::Node;
use crate::store::anew::{self, AnewError};

/// Why nothing was restored: the data directory is as it was.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("the snapshot cannot be used: {0}")]
    File(#[from] FileError),
    #[error("the snapshot has feature level {is}; this release knows up to {NEWEST}: use the newer release")]
    Level { is: u32 },
    #[error(transparent)]
    Disk(#[from] AnewError),
}

/// What was restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Of the new cluster.
    pub cluster_id: String,
    pub node_id: String,
}

/// Restores `file`, of which `found` was read before, into the empty data directory of a node with these options.
///
/// # Errors
/// If the directory is not empty, or a disk fails.
pub async fn restore(
    file: &Path,
    found: &Summary,
    options: &NodeOptions,
    (floor, missed): (impl Into<IdFloor>, Missed),
) -> Result<Restored, RestoreError> {
    let floor = floor.into();
    if found.head.feature_level > NEWEST {
        return Err(RestoreError::Level { is: found.head.feature_level });
    }
    let reader = FileReader::open(File::open(file).map_err(FileError::from)?)?;
    if *reader.head() != found.head {
        return Err(FileError::Whole.into());
    }
    let rows = (Box::new(all_rows(reader)) as anew::RowsToRestore, found.content.inventory.clone());
    let mut work = Restore::new(floor.now, missed);
    let begun = anew::restore(&options.data_dir, node(options), rows, (found.head.term, floor), |machine| {
        work.go_on(machine)
    });
    let begun = begun.await?;
    Ok(Restored { cluster_id: begun.cluster_id, node_id: begun.node_id.to_string() })
}

/// As its options say; what they leave open, the node writes down itself once it runs.
fn node(options: &NodeOptions) -> Node {
    let told = |advertised: &Option<String>, listens: &String| advertised.as_ref().unwrap_or(listens).clone();
    Node {
        name: options.name.clone(),
        peer_addr: told(&options.advertise_peer, &options.listen_peer),
        client_addr: told(&options.advertise_client, &options.listen_client),
    }
}
