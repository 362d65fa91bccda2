//! A JobTracker's data directory: its node and cluster identity, its exclusive lock and its free disk space.
//!
//! ```text
//! node.json   format, node id, cluster id
//! node.copy   a second copy of it
//! LOCK        held while a process uses the directory
//! alarms      the node's local alarms, which the JobTracker writes
//! log/        the Raft log
//! synced      how far the log was synced
//! state/      the tables and their snapshots
//! damaged/    the former log/ and state/, during a repair
//! ```
//! The node id is generated randomly when the directory is created. A wiped directory is therefore a new node
//! without a vote or a log, so a node that lost its votes cannot vote twice in a term.
//!
//! The format is the cluster's feature level ([`raftsman_state_machine::schema::level`]). An older release rejects a
//! directory with an unknown level, because it could apply the log differently from the other nodes.

mod monitor;
#[cfg(feature = "server")]
mod other_disk;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_platform::{DirectoryLock, permissions};
use raftsman_state_machine::schema::level::{FIRST, NEWEST};
use rustix::fs::statvfs;

pub use super::engine::DiskSpace;
use super::files;
use super::node_file::{COPY, NAME as NODE, NodeFile};
use super::types::NodeId;

pub use super::node_file::{Predecessors, Repair, Successor};
pub use monitor::DiskMonitor;

/// Node ids stay below this bound, so that JSON parsers that read numbers as floats do not lose precision.
const NODE_ID_END: u64 = 1 << 53;
/// Names that are ignored when checking whether a directory is empty.
const IGNORED_NAMES: [&str; 2] = ["lost+found", "LOCK"];

/// Files that may remain in a wiped directory, or after a crash while the first node.json was written.
const LEFTOVERS: [&str; 5] = [COPY, "node.tmp", SYNCED, "synced.tmp", RESTORING];
/// Marks `log/` and `state/` as the incomplete output of a restore, which the next restore may delete.
const RESTORING: &str = "RESTORING";

const SYNCED: &str = "synced";
const DAMAGED: &str = "damaged";
/// Takes the place of [`DAMAGED`] inside a `log/` or `state/` that is on another disk.
const DAMAGED_IN_PLACE: &str = "damaged-files";
const LOG: &str = "log";
const STATE: &str = "state";

/// An error while opening or updating a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    #[error("{path}: {error}", path = path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("another process uses {}", .0.display())]
    Locked(PathBuf),
    #[error("{} contains files but no node.json, so it is not a data directory; use an empty directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("cannot read node.json: {0}")]
    Unreadable(String),
    #[error(
        "the data directory has format {actual}, but this release supports formats up to {NEWEST}; use \
     a newer release"
    )]
    NewerFormat { actual: u32 },
    #[error("the directory belongs to cluster {actual}, not to {wanted}")]
    OtherCluster { actual: String, wanted: String },
    #[error("{} is already a JobTracker data directory; use an empty directory", .0.display())]
    AlreadyInitialized(PathBuf),
    #[error("{} is not a JobTracker data directory: it has no node.json", .0.display())]
    NotADataDir(PathBuf),
}

/// An open, locked data directory. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    node: Arc<Mutex<NodeFile>>,
    damage_found: Mutex<Vec<String>>,
    _lock: DirectoryLock,
}

/// Persists a feature level before any data of that level is written. It is called for each level that the
/// state reaches.
pub type OnLevel = Arc<dyn Fn(u32) -> io::Result<()> + Send + Sync>;

impl DataDir {
    /// Opens and locks the directory, and creates it if it does not exist.
    ///
    /// # Errors
    /// If another process holds the lock, the directory contains unrelated files, or a newer release wrote
    /// it.
    pub fn open(path: &Path) -> Result<DataDir, DataDirError> {
        permissions::create_directory(path).map_err(io_error_at(path))?;
        let lock = DirectoryLock::take(&path.join("LOCK")).map_err(io_error_at(path))?;
        let lock = lock.ok_or_else(|| DataDirError::Locked(path.to_owned()))?;
        reject_broken_links(path)?;
        let (node, damage) = read_or_create(path)?;
        #[cfg(feature = "server")]
        if node.repair.is_some() {
            for dir in [path.join(LOG), path.join(STATE)] {
                other_disk::finish_setting_aside(&dir).map_err(io_error_at(&dir))?;
            }
        }
        // The log or the state may be a symbolic link to another disk.
        [path, &path.join(LOG), &path.join(STATE)].into_iter().for_each(permissions::restrict_tree);
        let node = Arc::new(Mutex::new(node));
        let opened = DataDir { path: path.to_owned(), node, damage_found: Mutex::default(), _lock: lock };
        if let Some(damage) = damage {
            opened.record_damage(format!("{damage}; restored it from {COPY}"));
        }
        Ok(opened)
    }

    /// Like [`DataDir::open`], but requires an existing data directory.
    ///
    /// # Errors
    /// As for [`DataDir::open`], and if `path` is not a data directory.
    pub fn open_existing(path: &Path) -> Result<DataDir, DataDirError> {
        if path.join(NODE).exists() || path.join(COPY).exists() && has_data(path) {
            DataDir::open(path)
        } else {
            Err(DataDirError::NotADataDir(path.to_owned()))
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn node_id(&self) -> NodeId {
        self.node.lock().node_id.parse().expect("the node id was validated when node.json was read")
    }

    /// `None` until the cluster was initialised or joined.
    pub fn cluster_id(&self) -> Option<String> {
        self.node.lock().cluster_id.clone()
    }

    /// Records durably that this node belongs to the given cluster.
    ///
    /// # Errors
    /// If the node already belongs to another cluster, or node.json cannot be written.
    pub fn join_cluster(&mut self, cluster_id: &str) -> Result<(), DataDirError> {
        let mut node = self.node.lock();
        match &node.cluster_id {
            Some(actual) if actual == cluster_id => Ok(()),
            Some(actual) => {
                Err(DataDirError::OtherCluster { actual: actual.clone(), wanted: cluster_id.to_owned() })
            }
            None => {
                node.cluster_id = Some(cluster_id.to_owned());
                node.write(&self.path)
            }
        }
    }

    /// Replaces the cluster id, which permanently detaches the node from its old cluster. That becomes a predecessor.
    ///
    /// # Errors
    /// If node.json cannot be written.
    pub fn replace_cluster_id(
        &mut self,
        cluster_id: &str,
        former_members: Vec<String>,
    ) -> Result<(), DataDirError> {
        let mut node = self.node.lock();
        let old = node.cluster_id.replace(cluster_id.to_owned());
        node.predecessors.cluster_ids.extend(old);
        node.predecessors.former_members.extend(former_members);
        node.successor = None;
        node.write(&self.path)
    }

    pub fn predecessors(&self) -> Predecessors {
        self.node.lock().predecessors.clone()
    }

    /// # Errors
    /// If node.json cannot be written.
    pub fn set_predecessors(&mut self, predecessors: Predecessors) -> Result<(), DataDirError> {
        let mut node = self.node.lock();
        node.predecessors = predecessors;
        node.write(&self.path)
    }

    pub fn successor(&self) -> Option<Successor> {
        self.node.lock().successor.clone()
    }

    /// # Errors
    /// If node.json cannot be written.
    pub fn set_successor(&mut self, successor: Successor) -> Result<(), DataDirError> {
        let mut node = self.node.lock();
        node.successor = Some(successor);
        node.write(&self.path)
    }

    /// Returns a callback that raises the directory's format to the cluster's feature level, so that older
    /// releases reject it.
    pub fn on_level(&self) -> OnLevel {
        let (path, node) = (self.path.clone(), Arc::clone(&self.node));
        Arc::new(move |level| {
            let mut node = node.lock();
            if node.format >= level {
                return Ok(());
            }
            node.format = level;
            node.write(&path).map_err(io::Error::other)
        })
    }

    pub fn log_dir(&self) -> PathBuf {
        self.path.join(LOG)
    }

    pub fn state_dir(&self) -> PathBuf {
        self.path.join(STATE)
    }

    pub(super) fn sync_record_path(&self) -> PathBuf {
        self.path.join(SYNCED)
    }

    /// The damage that was found since the directory was opened, repaired or not.
    pub fn damage_found(&self) -> Vec<String> {
        self.damage_found.lock().clone()
    }

    pub(super) fn record_damage(&self, damage: String) {
        raftsman_log::warn!(damage, data_dir = %self.path.display(), "found damaged files");
        self.damage_found.lock().push(damage);
    }

    /// The repair that is in progress, if any.
    pub fn repair(&self) -> Option<Repair> {
        self.node.lock().repair.clone()
    }

    /// Records durably that the node is under repair and must not count in any quorum.
    #[cfg(feature = "server")]
    pub(super) fn begin_repair(&self, repair: Repair) -> Result<(), DataDirError> {
        self.set_repair(Some(repair))
    }

    /// Records that the node is restored, and removes the damaged files.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn finish_repair(&self) -> Result<(), DataDirError> {
        self.set_repair(None)?;
        self.damaged_dirs().iter().for_each(|dir| files::remove_dir(dir));
        Ok(())
    }

    /// Returns every directory in which a repair may have set files aside.
    fn damaged_dirs(&self) -> [PathBuf; 3] {
        [
            self.path.join(DAMAGED),
            self.log_dir().join(DAMAGED_IN_PLACE),
            self.state_dir().join(DAMAGED_IN_PLACE),
        ]
    }

    fn set_repair(&self, repair: Option<Repair>) -> Result<(), DataDirError> {
        let mut node = self.node.lock();
        let changed = NodeFile { repair, ..node.clone() };
        changed.write(&self.path)?;
        *node = changed;
        Ok(())
    }

    /// Moves the log and the state to `damaged/`. If they were already moved, removes the files written by an
    /// interrupted repair.
    #[cfg(feature = "server")]
    pub(super) fn set_damaged_files_aside(&self) -> Result<(), DataDirError> {
        let aside = self.path.join(DAMAGED);
        let set_aside = || -> io::Result<()> {
            fs::create_dir_all(&aside)?;
            for name in [LOG, STATE] {
                let (from, to) = (self.path.join(name), aside.join(name));
                fs::create_dir_all(&from)?;
                if other_disk::holds(&from) {
                    other_disk::set_aside(&from)?
                } else if to.exists() {
                    fs::remove_dir_all(&from)?
                } else {
                    fs::rename(&from, &to)?
                }
            }
            files::ignore_not_found(fs::remove_file(self.sync_record_path()))?;
            files::sync_dir(&aside)?;
            files::sync_dir(&self.path)
        };
        set_aside().map_err(io_error_at(&aside))
    }

    /// Durably moves the log and the state in `from` into this directory, after its own were set aside.
    #[cfg(feature = "server")]
    pub(super) fn adopt_files(&self, from: &Path) -> io::Result<()> {
        for name in [LOG, STATE] {
            let (from, to) = (from.join(name), self.path.join(name));
            if other_disk::holds(&to) { other_disk::fill(&from, &to)? } else { fs::rename(from, to)? }
        }
        files::sync_dir(&self.path)
    }

    /// Removes the damaged files left by a crash at the end of an earlier repair.
    #[cfg(feature = "server")]
    pub(super) fn remove_damaged_files(&self) -> Result<(), DataDirError> {
        let remove =
            |dir: &PathBuf| files::ignore_not_found(fs::remove_dir_all(dir)).map_err(io_error_at(dir));
        self.damaged_dirs().iter().try_for_each(remove)
    }

    /// The directories of the damaged log and state, whether they were set aside or not.
    #[cfg(feature = "server")]
    pub(super) fn damaged_files(&self) -> (PathBuf, PathBuf) {
        let find = |name: &str| {
            let dir = self.path.join(name);
            let candidates = [self.path.join(DAMAGED).join(name), dir.join(DAMAGED_IN_PLACE)];
            candidates.into_iter().find(|aside| self.repair().is_some() && aside.exists()).unwrap_or(dir)
        };
        (find(LOG), find(STATE))
    }

    /// Returns the space of the fullest file system that holds a part of the directory.
    ///
    /// # Errors
    /// If `statvfs` fails.
    pub fn disk_space(&self) -> io::Result<DiskSpace> {
        DiskSpace::of_data_dir(&self.path)
    }
}

/// A data directory that is being restored. It has no node.json yet, so it cannot be mistaken for a valid
/// one. Dropping it removes the log and the state, unless [`UnfinishedDir::finish`] was called.
#[derive(Debug)]
pub struct UnfinishedDir {
    path: PathBuf,
    node: NodeFile,
    is_finished: bool,
    _lock: DirectoryLock,
}

/// Whether a node has used the directory, even if its files are damaged.
pub fn is_data_dir(path: &Path) -> bool {
    [NODE, COPY].iter().any(|name| path.join(name).exists())
}

impl UnfinishedDir {
    /// Creates the directory if necessary and locks it.
    ///
    /// # Errors
    /// If another process holds the lock, or the directory is not empty.
    pub fn begin(path: &Path) -> Result<UnfinishedDir, DataDirError> {
        permissions::create_directory(path).map_err(io_error_at(path))?;
        // Taking the lock creates a file, which must not be left among unrelated files.
        if !path.join("LOCK").exists() && !path.join(NODE).exists() {
            reject_foreign(path)?;
        }
        let lock = DirectoryLock::take(&path.join("LOCK")).map_err(io_error_at(path))?;
        let lock = lock.ok_or_else(|| DataDirError::Locked(path.to_owned()))?;
        if path.join(NODE).exists() {
            return Err(DataDirError::AlreadyInitialized(path.to_owned()));
        }
        if path.join(RESTORING).exists() {
            files::remove_dir(&path.join(LOG));
            files::remove_dir(&path.join(STATE));
        }
        let node = new_node(path)?;
        permissions::create(&path.join(RESTORING))
            .and_then(|_| files::sync_dir(path))
            .map_err(io_error_at(path))?;
        permissions::restrict_tree(path);
        Ok(UnfinishedDir { path: path.to_owned(), node, is_finished: false, _lock: lock })
    }

    pub fn node_id(&self) -> NodeId {
        self.node.node_id.parse().expect("the node id was formatted from a number")
    }

    pub fn log_dir(&self) -> PathBuf {
        self.path.join(LOG)
    }

    pub fn state_dir(&self) -> PathBuf {
        self.path.join(STATE)
    }

    /// Writes node.json, which makes this a valid data directory of the given cluster.
    ///
    /// # Errors
    /// If node.json cannot be written.
    pub fn finish(mut self, cluster_id: &str, level: u32) -> Result<(), DataDirError> {
        fs::remove_file(self.path.join(RESTORING)).map_err(io_error_at(&self.path))?;
        (self.node.cluster_id, self.node.format) = (Some(cluster_id.to_owned()), level);
        self.node.write(&self.path)?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for UnfinishedDir {
    fn drop(&mut self) {
        if !self.is_finished {
            files::remove_dir(&self.log_dir());
            files::remove_dir(&self.state_dir());
        }
    }
}

impl DiskSpace {
    /// Returns the free space in percent, rounded down. A disk of size zero counts as full.
    pub fn free_percent(self) -> u64 {
        (u128::from(self.free_bytes) * 100).checked_div(u128::from(self.total_bytes)).unwrap_or(0) as u64
    }

    fn of_data_dir(path: &Path) -> io::Result<DiskSpace> {
        let parts = [LOG, STATE].into_iter().filter_map(|name| DiskSpace::of(&path.join(name)).ok());
        let fuller = |one, other| std::cmp::min_by_key(one, other, |space: &DiskSpace| space.free_percent());
        Ok(parts.fold(DiskSpace::of(path)?, fuller))
    }

    pub(crate) fn of(path: &Path) -> io::Result<DiskSpace> {
        let stat = statvfs(path)?;
        Ok(DiskSpace {
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        })
    }
}

/// A link to a disk that is not mounted must not count as damage, because a repair discards the node's data.
fn reject_broken_links(path: &Path) -> Result<(), DataDirError> {
    for link in [path.join(LOG), path.join(STATE)] {
        if let Ok(target) = fs::read_link(&link)
            && !link.try_exists().map_err(io_error_at(&link))?
        {
            let message = format!(
                "the link's target {} does not exist; mount its disk, or create the directory if its data is lost",
                target.display()
            );
            return Err(DataDirError::Io { path: link, error: io::Error::other(message) });
        }
    }
    Ok(())
}

/// Brings both copies of the node's file up to date. Also returns the damage to node.json, if there was any.
fn read_or_create(path: &Path) -> Result<(NodeFile, Option<String>), DataDirError> {
    let copy = NodeFile::read(&path.join(COPY)).ok().flatten();
    let (node, damage) = match (NodeFile::read(&path.join(NODE)), copy) {
        (Ok(Some(node)), copy) => {
            if copy.as_ref() != Some(&node) {
                node.write(path)?;
            }
            return Ok((node, None));
        }
        (Err(error @ DataDirError::Unreadable(_)), Some(copy)) => (copy, Some(error.to_string())),
        (Ok(None), Some(copy)) if has_data(path) => (copy, Some(format!("{NODE} is missing"))),
        (Ok(None), _) => (new_node(path)?, None),
        (Err(error), _) => return Err(error),
    };
    node.write(path)?;
    Ok((node, damage))
}

/// A directory with neither node.json nor any data was wiped.
fn has_data(path: &Path) -> bool {
    [LOG, STATE, DAMAGED].iter().any(|name| path.join(name).exists())
}

fn reject_foreign(path: &Path) -> Result<(), DataDirError> {
    let names = files::names(path).map_err(io_error_at(path))?;
    if names.iter().any(|name| !IGNORED_NAMES.contains(&name.as_str()) && !LEFTOVERS.contains(&name.as_str()))
    {
        return Err(DataDirError::NotEmpty(path.to_owned()));
    }
    Ok(())
}

/// A node for a directory that holds nothing.
/// Generates a node identity for an empty directory, and removes leftover files.
fn new_node(path: &Path) -> Result<NodeFile, DataDirError> {
    reject_foreign(path)?;
    for name in LEFTOVERS {
        files::ignore_not_found(fs::remove_file(path.join(name))).map_err(io_error_at(path))?;
    }
    let node_id = fastrand::u64(1..NODE_ID_END).to_string();
    Ok(NodeFile {
        format: FIRST,
        node_id,
        cluster_id: None,
        repair: None,
        predecessors: Predecessors::default(),
        successor: None,
    })
}

fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> DataDirError {
    let path = path.to_owned();
    |error| DataDirError::Io { path, error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_persists_and_wiped_directory_gets_new_node_id() {
        let dir = tempfile::tempdir().unwrap();
        let mut opened = DataDir::open(dir.path()).unwrap();
        let id = opened.node_id();
        assert!((1..NODE_ID_END).contains(&id));
        assert_eq!(opened.cluster_id(), None);
        opened.join_cluster("trade").unwrap();
        drop(opened);
        let opened = DataDir::open(dir.path()).unwrap();
        assert_eq!((opened.node_id(), opened.cluster_id()), (id, Some("trade".into())));
        drop(opened);
        fs::remove_file(dir.path().join("node.json")).unwrap();
        assert_ne!(DataDir::open(dir.path()).unwrap().node_id(), id);
    }

    #[test]
    fn a_directory_belongs_to_one_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let mut opened = DataDir::open(dir.path()).unwrap();
        opened.join_cluster("trade").unwrap();
        opened.join_cluster("trade").unwrap();
        let error = opened.join_cluster("other").unwrap_err().to_string();
        assert_eq!(error, "the directory belongs to cluster trade, not to other");
    }

    #[test]
    fn format_records_highest_feature_level() {
        let dir = tempfile::tempdir().unwrap();
        let format = || {
            let node: serde_json::Value =
                serde_json::from_slice(&fs::read(dir.path().join("node.json")).unwrap()).unwrap();
            node["format"].clone()
        };
        let opened = DataDir::open(dir.path()).unwrap();
        assert_eq!(format(), 1, "the first release must be able to open the directory");
        opened.on_level()(2).unwrap();
        assert_eq!(format(), 2);
        opened.on_level()(1).unwrap();
        assert_eq!(format(), 2, "the level must never decrease");
        drop(opened);
        DataDir::open(dir.path()).unwrap();
    }

    #[test]
    fn locked_directory_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let _first = DataDir::open(dir.path()).unwrap();
        assert!(matches!(DataDir::open(dir.path()), Err(DataDirError::Locked(_))));
    }

    #[test]
    fn unrelated_and_newer_directories_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("photo.jpg"), b"x").unwrap();
        assert!(matches!(DataDir::open(dir.path()), Err(DataDirError::NotEmpty(_))));
        fs::write(dir.path().join("node.json"), br#"{"format":99,"something":"else"}"#).unwrap();
        assert!(matches!(DataDir::open(dir.path()), Err(DataDirError::NewerFormat { actual: 99 })));
        fs::write(dir.path().join("node.json"), b"{").unwrap();
        assert!(matches!(DataDir::open(dir.path()), Err(DataDirError::Unreadable(_))));
    }

    #[test]
    fn disk_space_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let space = DataDir::open(dir.path()).unwrap().disk_space().unwrap();
        assert!(space.total_bytes > 0 && space.free_bytes <= space.total_bytes);
        assert_eq!(DiskSpace { free_bytes: 19, total_bytes: 200 }.free_percent(), 9);
        assert_eq!(DiskSpace { free_bytes: 0, total_bytes: 0 }.free_percent(), 0);
    }
}
