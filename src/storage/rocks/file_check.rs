//! Finds files of an open database that another process has deleted.
//!
//! RocksDB does not notice, because it keeps using their descriptors. It also deletes files itself at any
//! time, so a file counts as missing only if the database needed it both before and after the directory was
//! listed.

use std::collections::BTreeSet;
use std::{fs, io};

use rocksdb::DB;

use crate::engine::FileCheck;
use crate::files;

/// A key that neither the log nor the state uses.
const UNUSED_KEY: [u8; 1] = [u8::MAX];

/// Checks the files of `db`, and calls `replace_wal` if only the WAL was deleted.
pub(super) fn check(db: &DB, replace_wal: impl FnOnce() -> io::Result<()>) -> io::Result<FileCheck> {
    let mut absent = needed_files(db)?;
    let names = match files::names(db.path()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Ok(FileCheck::Missing(db.path().to_owned()));
        }
        names => names?,
    };
    absent.retain(|name| names.binary_search(name).is_err());
    if !absent.is_empty() {
        // A listing can omit a file that is being replaced.
        absent.retain(|name| matches!(db.path().join(name).try_exists(), Ok(false)));
        if let Some(name) = needed_files(db)?.intersection(&absent).next() {
            return Ok(FileCheck::Missing(db.path().join(name)));
        }
    }
    // A listing that overlaps a change of the WAL can omit both the old and the new file.
    if has_wal(&names) || has_wal(&files::names(db.path())?) {
        return Ok(FileCheck::Complete);
    }
    replace_wal().map(|()| FileCheck::WalReplaced)
}

/// Makes the records of the WAL durable by flushing the memtable, and starts a new WAL.
pub(super) fn replace_wal(db: &DB) -> io::Result<()> {
    // A flush starts a new WAL only if the current one has a record.
    db.delete(UNUSED_KEY).and_then(|()| db.flush()).map_err(io::Error::other)
}

/// Returns the names of the files that the database needs, apart from the WAL.
fn needed_files(db: &DB) -> io::Result<BTreeSet<String>> {
    let tables = db.live_files().map_err(io::Error::other)?;
    let mut names: BTreeSet<_> =
        tables.iter().map(|file| file.name.trim_start_matches('/').to_owned()).collect();
    names.extend(blob_files(db).map_err(io::Error::other)?);
    names.insert("CURRENT".to_owned());
    if let Ok(manifest) = fs::read_to_string(db.path().join("CURRENT")) {
        names.insert(manifest.trim_end().to_owned());
    }
    Ok(names)
}

/// Parses the names from a description of the database, because the Rust binding does not list blob files.
fn blob_files(db: &DB) -> Result<Vec<String>, rocksdb::Error> {
    if db.property_int_value("rocksdb.num-blob-files")? == Some(0) {
        return Ok(Vec::new());
    }
    let description = db.property_value("rocksdb.sstables")?.unwrap_or_default();
    let number = |line: &str| line.strip_prefix("blob_file_number: ")?.split(' ').next()?.parse::<u64>().ok();
    Ok(description.lines().filter_map(number).map(|number| format!("{number:06}.blob")).collect())
}

fn has_wal(names: &[String]) -> bool {
    names.iter().filter_map(|name| name.strip_suffix(".log")).any(|stem| stem.parse::<u64>().is_ok())
}
