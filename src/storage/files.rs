//! Shared file system helpers: fsync, atomic file replacement and self-deleting directories.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

/// A directory that is deleted on drop, unless it is marked to be kept.
#[derive(Debug)]
pub(super) struct OwnedDir {
    path: PathBuf,
    keep: AtomicBool,
}

impl OwnedDir {
    pub(super) fn temporary(path: PathBuf) -> OwnedDir {
        OwnedDir { path, keep: AtomicBool::new(false) }
    }

    pub(super) fn persistent(path: PathBuf) -> OwnedDir {
        OwnedDir { path, keep: AtomicBool::new(true) }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn keep(&self) {
        self.keep.store(true, Ordering::Release);
    }

    /// Marks the directory to be deleted on drop.
    pub(super) fn delete_on_drop(&self) {
        self.keep.store(false, Ordering::Release);
    }
}

impl Drop for OwnedDir {
    fn drop(&mut self) {
        if !*self.keep.get_mut() {
            remove_dir(&self.path);
        }
    }
}

/// Removes an unused directory. A failure is only logged, because the next startup removes the directory.
pub(super) fn remove_dir(path: &Path) {
    match fs::remove_dir_all(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => raftsman_log::warn!(path = %path.display(), %error, "failed to remove a directory"),
    }
}

/// Treats "not found" as success, for example in the result of a removal.
pub(super) fn ignore_not_found(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Makes a file's content durable.
pub(super) fn sync_file(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Makes a directory's entries durable.
pub(super) fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Replaces a file atomically: after a crash it has either the old or the new content.
pub fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let mut file = File::create(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), sync_dir)
}

/// Creates `to` as a hard link to `from`, or as a durable copy if linking fails.
pub(super) fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    if fs::hard_link(from, to).is_ok() { Ok(()) } else { copy(from, to) }
}

/// Copies a file and syncs the copy.
pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::copy(from, to)?;
    sync_file(to)
}

/// Returns the sorted names of a directory's entries.
pub(super) fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = fs::read_dir(dir)?
        .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
        .collect::<io::Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}
