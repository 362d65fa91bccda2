//! Manages the state directory: selects the active generation, removes leftovers and allocates unique
//! subdirectory names.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::super::engine::{Engines, StateEngine};
use super::super::files;
use super::super::snapshot::SnapshotData;
use super::StateError;

const CURRENT: &str = "CURRENT";

#[derive(Debug)]
pub(super) struct StateDir {
    dir: PathBuf,
    /// The number for the next subdirectory name. Names are never reused while the process runs.
    next: AtomicU64,
}

/// The contents of a state directory that was just opened.
pub(super) struct OpenedStateDir {
    pub(super) directory: StateDir,
    pub(super) base: Arc<dyn StateEngine>,
    pub(super) snapshot: Option<SnapshotData>,
    /// The reason why the newest snapshot was discarded, if it was.
    pub(super) dropped_snapshot: Option<String>,
}

/// The purpose of a subdirectory, which determines its name prefix.
#[derive(Clone, Copy, Debug)]
pub(super) enum SubdirKind {
    Generation,
    Snapshot,
    /// A snapshot under construction. It is renamed once it is complete.
    Building,
    Receiving,
}

impl SubdirKind {
    const fn prefix(self) -> &'static str {
        match self {
            SubdirKind::Generation => "db",
            SubdirKind::Snapshot => "snap",
            SubdirKind::Building => "building",
            SubdirKind::Receiving => "recv",
        }
    }
}

impl StateDir {
    pub(super) fn path(&self) -> &Path {
        &self.dir
    }

    /// Opens the active generation and the newest intact snapshot, and removes all other subdirectories of
    /// the state.
    pub(super) fn open(dir: &Path, engines: &dyn Engines) -> Result<OpenedStateDir, StateError> {
        let (directory, names) = StateDir::list(dir)?;
        let current = directory.current(&names)?;
        let base = engines.open_state(&dir.join(&current))?;
        let (snapshot, dropped_snapshot) = directory.newest_snapshot(&names);
        let kept = snapshot.as_ref().map(|snapshot| snapshot.path().to_owned());
        for name in names.iter().filter(|name| number(name).is_some() && **name != current) {
            let path = dir.join(name);
            if Some(&path) != kept.as_ref() {
                files::remove_dir(&path);
            }
        }
        Ok(OpenedStateDir { directory, base, snapshot, dropped_snapshot })
    }

    fn list(dir: &Path) -> io::Result<(StateDir, Vec<String>)> {
        fs::create_dir_all(dir)?;
        let names = files::names(dir)?;
        let next = AtomicU64::new(names.iter().filter_map(|name| number(name)).max().unwrap_or(0) + 1);
        Ok((StateDir { dir: dir.to_owned(), next }, names))
    }

    /// Returns an unused subdirectory path.
    pub(super) fn allocate_path(&self, kind: SubdirKind) -> PathBuf {
        self.dir.join(format!("{}-{}", kind.prefix(), self.next.fetch_add(1, Ordering::Relaxed)))
    }

    /// Durably makes `generation` the active generation.
    pub(super) fn set_current(&self, generation: &Path) -> io::Result<()> {
        let name = generation.file_name().expect("an allocated path has a file name").to_string_lossy();
        files::sync_dir(&self.dir)?;
        files::replace_file(&self.dir.join(CURRENT), format!("{name}\n").as_bytes())
    }

    /// Durably renames a complete snapshot to its final name.
    pub(super) fn publish_snapshot(&self, building: &Path) -> io::Result<PathBuf> {
        let path = self.allocate_path(SubdirKind::Snapshot);
        fs::rename(building, &path)?;
        files::sync_dir(&self.dir)?;
        Ok(path)
    }

    /// Returns the name of the active generation. `CURRENT` is written before the first generation is
    /// created, so a directory without it is either new or was modified externally.
    fn current(&self, names: &[String]) -> Result<String, StateError> {
        if names.iter().any(|name| name == CURRENT) {
            let current = String::from_utf8_lossy(&fs::read(self.dir.join(CURRENT))?).trim_end().to_owned();
            let is_generation =
                current.starts_with(SubdirKind::Generation.prefix()) && number(&current).is_some();
            let is_first = names.iter().all(|name| number(name).is_none());
            if is_generation && (is_first || names.contains(&current)) {
                return Ok(current);
            }
            return Err(StateError::NoGeneration(current));
        }
        if let Some(name) = names.iter().find(|name| number(name).is_some()) {
            return Err(StateError::NoCurrent(name.clone()));
        }
        let generation = self.allocate_path(SubdirKind::Generation);
        self.set_current(&generation)?;
        Ok(generation.file_name().expect("an allocated path has a file name").to_string_lossy().into_owned())
    }

    /// Returns the newest intact snapshot, and the problem with a newer one if there is any. An older
    /// snapshot may be partially deleted, which is not damage.
    fn newest_snapshot(&self, names: &[String]) -> (Option<SnapshotData>, Option<String>) {
        let is_snapshot =
            |name: &&String| name.starts_with(SubdirKind::Snapshot.prefix()) && number(name).is_some();
        let mut snapshots: Vec<&String> = names.iter().filter(is_snapshot).collect();
        snapshots.sort_by_key(|name| number(name));
        let (mut intact, mut problem) = (Vec::new(), None);
        for name in snapshots {
            let loaded = SnapshotData::load(&self.dir.join(name));
            problem = loaded.as_ref().err().map(|error| format!("{name}: {error}"));
            intact.extend(loaded.ok());
        }
        (intact.into_iter().max_by_key(|snapshot| snapshot.meta().last_log_id), problem)
    }
}

/// Replaces the tables with empty ones, if an intact snapshot covers all entries up to `purged`. Returns whether it did. The
/// snapshot and the log then rebuild them.
#[cfg(feature = "server")]
pub(in super::super) fn discard_tables(
    dir: &Path,
    purged: Option<super::super::types::LogId>,
) -> Result<bool, StateError> {
    let (directory, names) = StateDir::list(dir)?;
    let (snapshot, _) = directory.newest_snapshot(&names);
    if snapshot.and_then(|snapshot| snapshot.meta().last_log_id) < purged {
        return Ok(false);
    }
    let generation = directory.allocate_path(SubdirKind::Generation);
    fs::create_dir(&generation)?;
    directory.set_current(&generation)?;
    files::ignore_not_found(fs::remove_file(dir.join(super::super::damage::MARKER)))?;
    Ok(true)
}

/// Parses the number in a subdirectory name such as `db-3`. Returns `None` for other names.
fn number(name: &str) -> Option<u64> {
    let (prefix, number) = name.split_once('-')?;
    let kinds = [SubdirKind::Generation, SubdirKind::Snapshot, SubdirKind::Building, SubdirKind::Receiving];
    kinds.iter().any(|kind| kind.prefix() == prefix).then(|| number.parse().ok())?
}
