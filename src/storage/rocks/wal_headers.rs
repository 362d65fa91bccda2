//! Keeps RocksDB from hanging on a damaged WAL or manifest.
//!
//! RocksDB 11.8 loops forever on a record header whose type belongs to recycled files. Raftsman never recycles files, so such a
//! header is damage or a torn write. Its type is changed to one that fails the record's checksum, which RocksDB handles.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::files;

/// No header crosses the boundary of a block.
const BLOCK_BYTES: u64 = 32 << 10;
/// A checksum of four bytes, a length of two, and the type.
const HEADER_BYTES: usize = 7;
const RECYCLED_TYPES: [u8; 6] = [5, 6, 7, 8, 11, 131];
const INVALID_TYPE: u8 = 100;

/// Invalidates record headers of the recycled types. Call it before the database in `dir` is opened. The
/// directory need not exist.
pub(super) fn invalidate_recycled(dir: &Path) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    let names = files::names(dir)?;
    let mut logs = names.iter().filter(|name| name.ends_with(".log") || name.starts_with("MANIFEST-"));
    logs.try_for_each(|name| invalidate_in(&dir.join(name)))
}

fn invalidate_in(path: &Path) -> io::Result<()> {
    let (file, mut block, mut offset) = (File::open(path)?, Vec::new(), 0);
    loop {
        block.clear();
        if (&file).take(BLOCK_BYTES).read_to_end(&mut block)? == 0 {
            return Ok(());
        }
        if let Some(at) = recycled_type_in(&block) {
            File::options().write(true).open(path)?.write_all_at(&[INVALID_TYPE], offset + at as u64)?;
        }
        offset += BLOCK_BYTES;
    }
}

/// Returns the offset of the first recycled record type in a block. RocksDB skips the rest of a block after a
/// bad record.
fn recycled_type_in(block: &[u8]) -> Option<usize> {
    let mut at = 0;
    while let Some(&[.., low, high, kind]) = block.get(at..at + HEADER_BYTES) {
        if RECYCLED_TYPES.contains(&kind) {
            return Some(at + HEADER_BYTES - 1);
        }
        at += HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
    }
    None
}
