//! Replaces the contents of a `log/` or `state/` that is a symbolic link or a mount point.
//!
//! Such a directory must stay in place, and its files must stay on their disk, so a repair sets them aside in
//! a subdirectory. The directory may be the root of a disk, so files with unknown names are left alone.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use super::DAMAGED_IN_PLACE;
use crate::files;

/// Collects the damaged files, and is renamed to [`DAMAGED_IN_PLACE`] once it has all of them.
const COLLECTING: &str = "damaged-files.tmp";

/// Whether `dir` is a symbolic link, or is on another file system than its parent.
pub(super) fn holds(dir: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    dir.is_symlink()
        || device(dir).zip(dir.parent().and_then(device)).is_some_and(|(own, parent)| own != parent)
}

/// Sets the store's files aside. If that was already done, removes the files that were written since.
pub(super) fn set_aside(dir: &Path) -> io::Result<()> {
    if !dir.join(DAMAGED_IN_PLACE).try_exists()? {
        fs::create_dir_all(dir.join(COLLECTING))?;
        files::sync_dir(dir)?;
        return finish_setting_aside(dir);
    }
    for path in store_files(dir)?.map(|name| dir.join(name)) {
        if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
    }
    files::sync_dir(dir)
}

/// Completes a [`set_aside`] that has begun, so that the damaged files are in one directory.
pub(super) fn finish_setting_aside(dir: &Path) -> io::Result<()> {
    let collecting = dir.join(COLLECTING);
    if !collecting.exists() {
        return Ok(());
    }
    store_files(dir)?.try_for_each(|name| fs::rename(dir.join(&name), collecting.join(&name)))?;
    files::sync_dir(&collecting)?;
    fs::rename(collecting, dir.join(DAMAGED_IN_PLACE))?;
    files::sync_dir(dir)
}

/// Durably copies the store's files in `from`, which must not be used afterwards, into `to`.
pub(super) fn fill(from: &Path, to: &Path) -> io::Result<()> {
    store_files(from)?.try_for_each(|name| link_tree(&from.join(&name), &to.join(&name)))?;
    files::sync_dir(to)
}

fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return files::link_or_copy(from, to);
    }
    fs::create_dir(to)?;
    files::names(from)?.iter().try_for_each(|name| link_tree(&from.join(name), &to.join(name)))?;
    files::sync_dir(to)
}

/// Returns the names in `dir` that RocksDB or the state store has created.
fn store_files(dir: &Path) -> io::Result<impl Iterator<Item = String>> {
    const NAMES: [&str; 7] = ["CURRENT", "CURRENT.tmp", "DAMAGED", "DAMAGED.tmp", "IDENTITY", "LOCK", "LOG"];
    const PREFIXES: [&str; 7] = ["LOG.old.", "MANIFEST-", "OPTIONS-", "building-", "db-", "recv-", "snap-"];
    const SUFFIXES: [&str; 4] = [".blob", ".dbtmp", ".log", ".sst"];
    let is_number = |rest: &str| rest.parse::<u64>().is_ok();
    Ok(files::names(dir)?.into_iter().filter(move |name| {
        NAMES.contains(&name.as_str())
            || PREFIXES.iter().filter_map(|prefix| name.strip_prefix(prefix)).any(is_number)
            || SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix)).any(is_number)
    }))
}
