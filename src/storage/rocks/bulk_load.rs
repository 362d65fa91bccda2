//! Bulk-loads a new database. The rows are written in key order as SST files, which are ingested into the
//! lowest level unchanged. Loading a million jobs takes seconds.

use std::fs;
use std::path::Path;

use raftsman_state_machine::{BaseError, RawRow};
use rocksdb::{DB, IngestExternalFileOptions, Options, SstFileWriter};

use super::storage_error;
use crate::files::remove_dir;

/// The subdirectory in which the files are built. RocksDB ignores subdirectories.
const DIR: &str = "loading";
/// The uncompressed bytes of keys and rows per file. After compression, a file is about as large as RocksDB's
/// own SST files.
const FILE_BYTES: usize = 4 << 20;

/// Loads rows that arrive in key order. They are durable on return.
pub(super) fn load(
    db: &DB,
    options: &Options,
    rows: &mut dyn Iterator<Item = Result<RawRow, BaseError>>,
) -> Result<(), BaseError> {
    let dir = db.path().join(DIR);
    fs::create_dir_all(&dir).map_err(|error| BaseError::Storage(error.to_string()))?;
    let loaded = write(options, &dir, rows).and_then(|files| {
        let mut moved = IngestExternalFileOptions::default();
        moved.set_move_files(true);
        if files.is_empty() {
            Ok(())
        } else {
            db.ingest_external_file_opts(&moved, files).map_err(storage_error)
        }
    });
    remove_dir(&dir);
    loaded
}

fn write(
    options: &Options,
    dir: &Path,
    rows: &mut dyn Iterator<Item = Result<RawRow, BaseError>>,
) -> Result<Vec<std::path::PathBuf>, BaseError> {
    let mut files = Vec::new();
    // Each table of the state machine gets its own files, as elsewhere in this database.
    let (mut writer, mut table, mut bytes) = (None, None, 0);
    for row in rows {
        let (key, row) = row?;
        if table != key.first().copied() || bytes >= FILE_BYTES {
            finish(writer.take())?;
            let (next, path) = (SstFileWriter::create(options), dir.join(files.len().to_string()));
            next.open(&path).map_err(storage_error)?;
            files.push(path);
            (writer, table, bytes) = (Some(next), key.first().copied(), 0);
        }
        if let Some(writer) = &mut writer {
            bytes += key.len() + row.len();
            writer.put(key, row).map_err(storage_error)?;
        }
    }
    finish(writer)?;
    Ok(files)
}

fn finish(writer: Option<SstFileWriter<'_>>) -> Result<(), BaseError> {
    writer.map_or(Ok(()), |mut writer| writer.finish().map_err(storage_error))
}
