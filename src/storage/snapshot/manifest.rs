//! The snapshot manifest: the last log id, the membership, and the name, size and checksum of each file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::super::encoding;
use super::super::files;
use super::super::types::SnapshotMeta;

/// The manifest's file name. It cannot collide with a RocksDB file.
pub(in super::super) const MANIFEST: &str = "RAFTSMAN-SNAPSHOT";
/// The format version of the manifest.
const VERSION: u8 = 1;
/// The maximum length of a file name.
pub(super) const NAME_BYTES_MAX: usize = 64;
/// The buffer size for computing a file's checksum.
const READ_BYTES: usize = 256 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct Manifest {
    pub(in super::super) meta: SnapshotMeta,
    pub(in super::super) files: Vec<FileEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) struct FileEntry {
    pub(in super::super) name: String,
    pub(in super::super) bytes: u64,
    pub(in super::super) crc: u32,
}

impl FileEntry {
    pub(in super::super) fn is_sst(&self) -> bool {
        self.name.ends_with(".sst")
    }

    /// Returns the checksum of this SST file in `dir`, if `path` is a hard link to the same file.
    fn crc_if_same(&self, dir: &Path, path: &Path) -> Option<u32> {
        let (ours, theirs) = (fs::metadata(dir.join(&self.name)).ok()?, fs::metadata(path).ok()?);
        let same = (ours.dev(), ours.ino(), ours.len()) == (theirs.dev(), theirs.ino(), theirs.len());
        (same && self.is_sst()).then_some(self.crc)
    }
}

/// Indexes files by name. A state has one SST file per MiB, so lookups must not scan the list.
pub(super) fn by_name(files: &[FileEntry]) -> BTreeMap<&str, &FileEntry> {
    files.iter().map(|file| (file.name.as_str(), file)).collect()
}

impl Manifest {
    /// Builds a manifest for the files in `dir`. Checksums of SST files that are shared with `previous` are
    /// reused.
    pub(in super::super) fn describe(
        dir: &Path,
        meta: SnapshotMeta,
        previous: Option<(&Path, &Manifest)>,
    ) -> io::Result<Manifest> {
        let previous = previous.map(|(at, manifest)| (at, by_name(&manifest.files)));
        let describe = |name: String| {
            let path = dir.join(&name);
            let bytes = fs::metadata(&path)?.len();
            let known =
                previous.as_ref().and_then(|(at, files)| files.get(name.as_str())?.crc_if_same(at, &path));
            let crc = known.map_or_else(|| checksum(&path), Ok)?;
            Ok(FileEntry { name, bytes, crc })
        };
        // Skip RocksDB's info logs, which are also created by opening a snapshot read-only.
        let names = files::names(dir)?.into_iter().filter(|name| !name.starts_with("LOG"));
        let files = names.map(describe).collect::<io::Result<Vec<_>>>()?;
        Ok(Manifest { meta, files })
    }

    pub(in super::super) fn write(&self, dir: &Path) -> io::Result<()> {
        files::replace_file(&dir.join(MANIFEST), &self.encode())
    }

    pub(super) fn read(dir: &Path) -> io::Result<Manifest> {
        let bytes = fs::read(dir.join(MANIFEST))?;
        Manifest::decode(Bytes::from(bytes))
            .map_err(|problem| io::Error::new(io::ErrorKind::InvalidData, problem))
    }

    /// Checks that every file exists and has the recorded size and checksum.
    pub(super) fn verify(&self, dir: &Path) -> io::Result<()> {
        for file in &self.files {
            let path = dir.join(&file.name);
            let problem = match fs::metadata(&path)?.len() {
                actual if actual != file.bytes => {
                    format!("{} has {actual} bytes instead of {}", file.name, file.bytes)
                }
                _ if checksum(&path)? != file.crc => format!("{} has the wrong checksum", file.name),
                _ => continue,
            };
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        Ok(())
    }

    pub(in super::super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(VERSION);
        let meta = encoding::encode_snapshot_meta(&self.meta);
        out.put_u32(u32::try_from(meta.len()).expect("an encoded membership is far below 4 GiB"));
        out.put_slice(&meta);
        out.put_u32(u32::try_from(self.files.len()).expect("the number of files fits in a u32"));
        for file in &self.files {
            out.put_u8(u8::try_from(file.name.len()).expect("RocksDB's file names are short"));
            out.put_slice(file.name.as_bytes());
            out.put_u64(file.bytes);
            out.put_u32(file.crc);
        }
        out.put_u32(crc32fast::hash(&out));
        out.freeze()
    }

    pub(in super::super) fn decode(mut bytes: Bytes) -> Result<Manifest, String> {
        let body = bytes.len().checked_sub(4).ok_or("the manifest is truncated")?;
        let crc = bytes.split_off(body).get_u32();
        if crc != crc32fast::hash(&bytes) {
            return Err("manifest checksum mismatch".into());
        }
        match take(&mut bytes, 1)?.get_u8() {
            VERSION => {}
            other => return Err(format!("unknown manifest version {other}")),
        }
        let length = take(&mut bytes, 4)?.get_u32() as usize;
        let meta =
            encoding::decode_snapshot_meta(take(&mut bytes, length)?).map_err(|error| error.to_string())?;
        let count = take(&mut bytes, 4)?.get_u32() as usize;
        let files = (0..count).map(|_| take_file(&mut bytes)).collect::<Result<Vec<_>, _>>()?;
        Ok(Manifest { meta, files })
    }
}

fn take_file(bytes: &mut Bytes) -> Result<FileEntry, String> {
    let length = usize::from(take(bytes, 1)?.get_u8());
    let name = String::from_utf8(take(bytes, length)?.to_vec()).map_err(|error| error.to_string())?;
    let mut rest = take(bytes, 12)?;
    Ok(FileEntry { name, bytes: rest.get_u64(), crc: rest.get_u32() })
}

fn take(bytes: &mut Bytes, length: usize) -> Result<Bytes, String> {
    if bytes.len() >= length { Ok(bytes.split_to(length)) } else { Err("the manifest is truncated".into()) }
}

fn checksum(path: &Path) -> io::Result<u32> {
    let (mut file, mut hasher) = (File::open(path)?, crc32fast::Hasher::new());
    let mut buffer = vec![0; READ_BYTES];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finalize()),
            read => hasher.update(&buffer[..read]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::types::{StoredMembership, log_id};
    use super::*;

    fn manifest() -> Manifest {
        let last_log_id = Some(log_id(2, 77));
        let meta = SnapshotMeta { last_log_id, last_membership: StoredMembership::default() };
        let file = |name: &str| FileEntry { name: name.into(), bytes: 5, crc: 0x0102_0304 };
        Manifest { meta, files: vec![file("000012.sst"), file("CURRENT")] }
    }

    #[test]
    fn manifest_round_trips_and_matches_golden_bytes() {
        let bytes = manifest().encode();
        assert_eq!(Manifest::decode(bytes.clone()), Ok(manifest()));
        let golden = "010000001701010000000000000002000000000000004d0000000000000000020a3030303031322e73737400\
                      00000000000005010203040743555252454e54000000000000000501020304eed26197";
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, golden);
    }

    #[test]
    fn damaged_manifest_is_rejected() {
        let bytes = manifest().encode();
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 0x10;
            assert!(Manifest::decode(Bytes::from(damaged)).is_err(), "damage at byte {at} must be detected");
            assert!(
                Manifest::decode(bytes.slice(..at)).is_err(),
                "truncation to {at} bytes must be detected"
            );
        }
    }
}
