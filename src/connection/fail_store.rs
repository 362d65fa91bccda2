//! The storage of a FailStore: an append-only file of records that must survive until the cluster
//! acknowledges them.
//!
//! Each record is stored under a number, such as an execution id, and removed when it is acknowledged. A
//! record survives a process crash once `write` returns, and a host crash once it is synced. Checksums detect
//! a torn tail, which is truncated; all records before it remain valid.
//!
//! The directory also stores the node's identity, so that a restarted node keeps it. Only one process can use
//! a directory at a time.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use raftsman_domain::Identity;
use raftsman_platform::{DirectoryLock, permissions};

/// Length (u32), checksum (u32), tag (u8), number (u64).
const HEADER_BYTES: usize = 17;
/// The maximum record size; a greater length indicates corruption. The largest real record is a batch of
/// submissions.
const RECORD_BYTES_MAX: usize = 5 << 20;
/// The file is compacted only when it is larger than this.
const COMPACT_BYTES_MIN: u64 = 1 << 20;
/// The file is compacted when it is this many times larger than its live records.
const COMPACT_FACTOR: u64 = 4;
const FILE: &str = "failstore.log";
const TAG_PUT: u8 = 1;
const TAG_REMOVE: u8 = 2;
const TAG_REMOVE_THROUGH: u8 = 3;

/// Why the FailStore cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FailStoreError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("{0} is in use by another process; give each node its own directory")]
    InUse(PathBuf),
    #[error(
        "record {number} in {path} was written by another version; use that version, or another \
     directory"
    )]
    Foreign { path: PathBuf, number: u64 },
    #[error("{path} contains the invalid identity {found:?}; remove the file to generate a new one")]
    BadIdentity { path: PathBuf, found: String },
    #[error(
        "the FailStore is full: it holds {bytes} bytes and the limit is {bytes_max}; the new \
         record was not saved"
    )]
    Full { bytes: usize, bytes_max: usize },
}

/// A map of records by number. It is held in memory and, unless created with [`FailStore::in_memory`],
/// persisted in a file.
#[derive(Debug)]
pub struct FailStore {
    live: BTreeMap<u64, Bytes>,
    live_bytes: usize,
    bytes_max: usize,
    file: Option<Segment>,
}

#[derive(Debug)]
struct Segment {
    path: PathBuf,
    file: File,
    /// The offset at which the last complete record ends.
    bytes: u64,
    unsynced: bool,
    /// A write failed, so the file differs from memory and the next write must rewrite it.
    broken: bool,
    _lock: DirectoryLock,
}

impl FailStore {
    /// A store that does not outlive the process.
    pub fn in_memory(bytes_max: usize) -> FailStore {
        FailStore { live: BTreeMap::new(), live_bytes: 0, bytes_max, file: None }
    }

    /// Opens the store in `directory`, which is created if it does not exist. `bytes_max` limits the size of
    /// the live records.
    ///
    /// # Errors
    /// If the directory cannot be used or another process is using it. A torn tail is not an error.
    pub fn open(directory: &Path, bytes_max: usize) -> Result<FailStore, FailStoreError> {
        permissions::create_directory(directory).map_err(io_error_at(directory))?;
        let path = directory.join("lock");
        let lock = DirectoryLock::take(&path).map_err(io_error_at(&path))?;
        let lock = lock.ok_or_else(|| FailStoreError::InUse(directory.to_owned()))?;
        let path = directory.join(FILE);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut file = permissions::open(&mut options, &path).map_err(io_error_at(&path))?;
        // A crash during a rewrite leaves a copy of the records, which an older release made readable for all users.
        let _absent = fs::remove_file(path.with_extension("new"));
        sync_directory(&path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(io_error_at(&path))?;
        let (live, valid) = replay(&bytes);
        file.set_len(valid).and_then(|()| file.seek(SeekFrom::Start(valid))).map_err(io_error_at(&path))?;
        let live_bytes = live.values().map(Bytes::len).sum();
        let segment = Segment { path, file, bytes: valid, unsynced: false, broken: false, _lock: lock };
        Ok(FailStore { live, live_bytes, bytes_max, file: Some(segment) })
    }

    /// Reads the records in `directory` without modifying them. This also works while a process is using the
    /// store.
    ///
    /// # Errors
    /// If the directory has no store or cannot be read.
    pub fn read_records(directory: &Path) -> Result<BTreeMap<u64, Bytes>, FailStoreError> {
        let path = directory.join(FILE);
        let bytes = fs::read(&path).map_err(io_error_at(&path))?;
        Ok(replay(&bytes).0)
    }

    /// Returns the unacknowledged records in ascending order of their numbers.
    pub fn live(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        self.live.iter().map(|(number, record)| (*number, record))
    }

    /// Like [`FailStore::live`], but starts at `number`.
    pub fn live_from(&self, number: u64) -> impl Iterator<Item = (u64, &Bytes)> {
        self.live.range(number..).map(|(number, record)| (*number, record))
    }

    pub fn get(&self, number: u64) -> Option<&Bytes> {
        self.live.get(&number)
    }

    /// Bytes of the live records.
    pub fn bytes(&self) -> usize {
        self.live_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// Stores `records`, replacing any with the same number. Once this returns, they survive a process crash.
    ///
    /// # Errors
    /// With [`FailStoreError::Full`], none is stored. After an I/O error they are held only in memory, until
    /// a later call rewrites the file.
    pub fn put(&mut self, records: Vec<(u64, Bytes)>) -> Result<(), FailStoreError> {
        let added: usize = records.iter().map(|(_, record)| record.len()).sum();
        if self.live_bytes + added > self.bytes_max {
            return Err(FailStoreError::Full { bytes: self.live_bytes, bytes_max: self.bytes_max });
        }
        let mut frames = Vec::with_capacity(added + records.len() * HEADER_BYTES);
        for (number, record) in records {
            frame(&mut frames, TAG_PUT, number, &record);
            self.live_bytes += record.len();
            self.live_bytes -= self.live.insert(number, record).map_or(0, |old| old.len());
        }
        self.append(&frames)
    }

    /// Removes acknowledged records. If a crash loses the removal, the records are sent and acknowledged
    /// again.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn remove(&mut self, numbers: impl IntoIterator<Item = u64>) -> Result<(), FailStoreError> {
        let mut frames = Vec::new();
        for number in numbers {
            if let Some(record) = self.live.remove(&number) {
                self.live_bytes -= record.len();
                frame(&mut frames, TAG_REMOVE, number, &[]);
            }
        }
        if frames.is_empty() {
            return Ok(());
        }
        self.append(&frames)?;
        self.compact()
    }

    /// Atomically removes every record up to and including `number`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn remove_through(&mut self, number: u64) -> Result<(), FailStoreError> {
        let later = number.checked_add(1).map(|next| self.live.split_off(&next)).unwrap_or_default();
        let removed = std::mem::replace(&mut self.live, later);
        if removed.is_empty() {
            return Ok(());
        }
        self.live_bytes -= removed.values().map(Bytes::len).sum::<usize>();
        let mut frames = Vec::new();
        frame(&mut frames, TAG_REMOVE_THROUGH, number, &[]);
        self.append(&frames)?;
        self.compact()
    }

    /// Syncs the file, so that its records survive a host crash. Does nothing if there were no writes since
    /// the last sync.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn sync(&mut self) -> Result<(), FailStoreError> {
        let Some(segment) = self.file.as_mut().filter(|segment| segment.unsynced) else { return Ok(()) };
        segment.unsynced = false;
        segment.file.sync_data().map_err(io_error_at(&segment.path))
    }

    /// Returns a second handle to the file, for syncing it on another thread. `None` if there were no writes
    /// since the last sync.
    pub fn unsynced(&mut self) -> Option<File> {
        let segment = self.file.as_mut().filter(|segment| segment.unsynced)?;
        segment.unsynced = false;
        segment.file.try_clone().ok()
    }

    fn append(&mut self, frames: &[u8]) -> Result<(), FailStoreError> {
        let Some(segment) = &mut self.file else { return Ok(()) };
        if segment.broken {
            // Memory holds all live records, including the new ones.
            return self.rewrite();
        }
        segment.append(frames)
    }

    /// Rewrites the file if most of its records have been removed.
    fn compact(&mut self) -> Result<(), FailStoreError> {
        let Some(segment) = &self.file else { return Ok(()) };
        if segment.bytes < COMPACT_BYTES_MIN.max(COMPACT_FACTOR * self.live_bytes as u64) {
            return Ok(());
        }
        self.rewrite()
    }

    /// Writes the live records to a new file, which atomically replaces the old one.
    fn rewrite(&mut self) -> Result<(), FailStoreError> {
        let Some(segment) = &mut self.file else { return Ok(()) };
        let frames = frames(&self.live);
        let new = segment.path.with_extension("new");
        let mut file = permissions::create(&new).map_err(io_error_at(&new))?;
        file.write_all(&frames).and_then(|()| file.sync_data()).map_err(io_error_at(&new))?;
        fs::rename(&new, &segment.path).map_err(io_error_at(&segment.path))?;
        // Switch to the new file before anything else can fail, because writes to the old one would be lost.
        (segment.file, segment.bytes) = (file, frames.len() as u64);
        (segment.unsynced, segment.broken) = (true, false);
        sync_directory(&segment.path)
    }
}

impl Segment {
    /// Appends `frames`. After an error, tries to truncate the file to its previous length and marks it for a
    /// rewrite.
    fn append(&mut self, frames: &[u8]) -> Result<(), FailStoreError> {
        if let Err(error) = self.file.write_all(frames) {
            self.broken = true;
            // A torn record would hide all later ones. If the truncation fails too, the rewrite still repairs
            // the file.
            let _ = self.file.set_len(self.bytes).and_then(|()| self.file.seek(SeekFrom::Start(self.bytes)));
            return Err(io_error_at(&self.path)(error));
        }
        self.bytes += frames.len() as u64;
        self.unsynced = true;
        Ok(())
    }
}

/// Syncs the parent directory of `path`, which makes the file's directory entry durable.
fn sync_directory(path: &Path) -> Result<(), FailStoreError> {
    let directory = path.parent().expect("the path is inside the store's directory");
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(io_error_at(directory))
}

/// Returns the identity stored in `directory`. On first use, stores and returns the result of `fresh`.
///
/// # Errors
/// If the directory cannot be used or the stored identity is invalid.
pub fn load_identity(directory: &Path, fresh: impl FnOnce() -> Identity) -> Result<Identity, FailStoreError> {
    permissions::create_directory(directory).map_err(io_error_at(directory))?;
    let path = directory.join("identity");
    match fs::read_to_string(&path) {
        Ok(text) => Identity::new(text.trim()).map_err(|_| FailStoreError::BadIdentity { path, found: text }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let load_identity = fresh();
            let mut file = permissions::create(&path).map_err(io_error_at(&path))?;
            file.write_all(load_identity.as_str().as_bytes())
                .and_then(|()| file.sync_all())
                .map_err(io_error_at(&path))?;
            sync_directory(&path)?;
            Ok(load_identity)
        }
        Err(source) => Err(FailStoreError::Io { path, source }),
    }
}

fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> FailStoreError {
    let path = path.to_owned();
    |source| FailStoreError::Io { path, source }
}

/// Encodes the content of a file that has only the live records.
pub(super) fn frames(live: &BTreeMap<u64, Bytes>) -> Vec<u8> {
    let bytes: usize = live.values().map(Bytes::len).sum();
    let mut frames = Vec::with_capacity(bytes + live.len() * HEADER_BYTES);
    live.iter().for_each(|(number, record)| frame(&mut frames, TAG_PUT, *number, record));
    frames
}

fn frame(into: &mut Vec<u8>, tag: u8, number: u64, record: &[u8]) {
    let length = u32::try_from(record.len()).expect("a record is at most 5 MiB");
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(&[tag]);
    checksum.update(&number.to_le_bytes());
    checksum.update(record);
    into.extend_from_slice(&length.to_le_bytes());
    into.extend_from_slice(&checksum.finalize().to_le_bytes());
    into.push(tag);
    into.extend_from_slice(&number.to_le_bytes());
    into.extend_from_slice(record);
}

/// Decodes a file. Returns the live records and the length of its valid prefix.
pub(super) fn replay(bytes: &[u8]) -> (BTreeMap<u64, Bytes>, u64) {
    let mut live = BTreeMap::new();
    let mut rest = bytes;
    while let Some((tag, number, record, after)) = read_frame(rest) {
        match tag {
            TAG_PUT => drop(live.insert(number, Bytes::copy_from_slice(record))),
            TAG_REMOVE => drop(live.remove(&number)),
            _ => live = number.checked_add(1).map(|next| live.split_off(&next)).unwrap_or_default(),
        }
        rest = after;
    }
    (live, (bytes.len() - rest.len()) as u64)
}

/// Returns the first frame's tag, number and record, and the remaining bytes. `None` at the end, or if the
/// frame is torn or has an unknown tag.
fn read_frame(bytes: &[u8]) -> Option<(u8, u64, &[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    let (checksum, rest) = rest.split_first_chunk::<4>()?;
    let length =
        usize::try_from(u32::from_le_bytes(*length)).ok().filter(|length| *length <= RECORD_BYTES_MAX)?;
    let covered = rest.get(..length + 9)?;
    if crc32fast::hash(covered) != u32::from_le_bytes(*checksum) {
        return None;
    }
    let (tag, number) = covered.split_first()?;
    let (number, record) = number.split_first_chunk::<8>()?;
    let known = [TAG_PUT, TAG_REMOVE, TAG_REMOVE_THROUGH].contains(tag);
    known.then_some((*tag, u64::from_le_bytes(*number), record, &rest[length + 9..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn record(n: u64) -> (u64, Bytes) {
        (n, Bytes::from(format!("record {n}")))
    }

    fn numbers(store: &FailStore) -> Vec<u64> {
        store.live().map(|(number, _)| number).collect()
    }

    #[test]
    fn live_records_survive_a_restart_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), MIB).unwrap();
        store.put([5, 3, 9, 1].map(record).to_vec()).unwrap();
        store.remove([3]).unwrap();
        drop(store);
        let store = FailStore::open(directory.path(), MIB).unwrap();
        assert_eq!(numbers(&store), [1, 5, 9]);
        assert_eq!(store.live().next(), Some((1, &Bytes::from_static(b"record 1"))));
    }

    #[test]
    fn remove_through_is_atomic_wherever_the_tail_is_torn() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), MIB).unwrap();
        store.put([1, 2, 3, 7, 9].map(record).to_vec()).unwrap();
        let before = store.file.as_ref().unwrap().bytes;
        store.remove_through(7).unwrap();
        store.remove_through(8).unwrap();
        assert_eq!((numbers(&store), store.bytes()), (vec![9], record(9).1.len()));
        drop(store);
        assert_eq!(numbers(&FailStore::open(directory.path(), MIB).unwrap()), [9]);
        let path = directory.path().join(FILE);
        let valid = fs::read(&path).unwrap();
        for length in before..valid.len() as u64 {
            fs::write(&path, &valid[..usize::try_from(length).unwrap()]).unwrap();
            let live: Vec<u64> = FailStore::read_records(directory.path()).unwrap().into_keys().collect();
            assert_eq!(live, [1, 2, 3, 7, 9], "cut at {length}");
        }
    }

    #[test]
    fn torn_tail_loses_only_the_torn_record() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), MIB).unwrap();
        let mut ends = vec![0];
        for n in 0..4 {
            store.put(vec![record(n)]).unwrap();
            ends.push(store.file.as_ref().unwrap().bytes);
        }
        drop(store);
        let path = directory.path().join(FILE);
        let valid = fs::read(&path).unwrap();
        for length in 0..=valid.len() {
            fs::write(&path, &valid[..length]).unwrap();
            let mut store = FailStore::open(directory.path(), MIB).unwrap();
            let survived = ends.iter().filter(|end| **end > 0 && **end <= length as u64).count() as u64;
            assert_eq!(numbers(&store), (0..survived).collect::<Vec<_>>(), "cut at {length}");
            store.put(vec![record(77)]).unwrap();
            drop(store);
            let store = FailStore::open(directory.path(), MIB).unwrap();
            assert_eq!(
                numbers(&store).last(),
                Some(&77),
                "a record written after a torn tail must survive, cut at {length}"
            );
        }
    }

    /// Simulates a full disk by replacing the store's file with /dev/full. Returns the real file.
    fn unwritable(store: &mut FailStore) -> File {
        let segment = store.file.as_mut().unwrap();
        std::mem::replace(&mut segment.file, OpenOptions::new().write(true).open("/dev/full").unwrap())
    }

    #[test]
    fn failed_write_does_not_lose_later_writes() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), MIB).unwrap();
        store.put(vec![record(1), record(2)]).unwrap();
        // The disk fills up halfway through a record.
        let path = directory.path().join(FILE);
        let mut torn = Vec::new();
        frame(&mut torn, TAG_PUT, 3, b"record 3");
        store.file.as_mut().unwrap().file.write_all(&torn[..10]).unwrap();
        let _file = unwritable(&mut store);
        store.put(vec![record(3)]).expect_err("the disk is full");
        assert_eq!(numbers(&store), [1, 2, 3], "the record is still in memory");
        // The disk has free space again.
        store.put(vec![record(4)]).unwrap();
        store.remove([1]).unwrap();
        drop(store);
        assert!(path.exists());
        assert_eq!(numbers(&FailStore::open(directory.path(), MIB).unwrap()), [2, 3, 4]);
    }

    #[test]
    fn failed_removal_is_persisted_by_the_next_write() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), MIB).unwrap();
        store.put(vec![record(1), record(2)]).unwrap();
        let _file = unwritable(&mut store);
        store.remove([1]).expect_err("the disk is full");
        store.put(vec![record(3)]).unwrap();
        drop(store);
        assert_eq!(numbers(&FailStore::open(directory.path(), MIB).unwrap()), [2, 3]);
    }

    #[test]
    fn flipped_bit_never_yields_a_false_record() {
        let mut bytes = Vec::new();
        (0..3).for_each(|n| frame(&mut bytes, TAG_PUT, n, format!("record {n}").as_bytes()));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let (live, _) = replay(&damaged);
            for (number, record) in live {
                assert_eq!(record, format!("record {number}"), "bit {bit}");
            }
        }
    }

    #[test]
    fn full_store_rejects_new_records_and_keeps_old_ones() {
        let mut store = FailStore::in_memory(20);
        store.put(vec![record(1), record(2)]).unwrap();
        let full = store.put(vec![record(3)]).expect_err("the record exceeds the limit");
        assert!(matches!(full, FailStoreError::Full { bytes: 16, bytes_max: 20 }), "{full}");
        store.remove([1]).unwrap();
        store.put(vec![record(3)]).unwrap();
        assert_eq!(numbers(&store), [2, 3]);
    }

    #[test]
    fn compaction_bounds_the_file_size() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = FailStore::open(directory.path(), 8 * MIB).unwrap();
        store.put(vec![record(0)]).unwrap();
        for n in 1..200 {
            store.put(vec![(n, Bytes::from(vec![7; 64 << 10]))]).unwrap();
            store.remove([n]).unwrap();
        }
        store.sync().unwrap();
        assert!(fs::metadata(directory.path().join("failstore.log")).unwrap().len() < 2 * MIB as u64);
        drop(store);
        assert_eq!(numbers(&FailStore::open(directory.path(), MIB).unwrap()), [0]);
    }

    #[test]
    fn second_process_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let _first = FailStore::open(directory.path(), MIB).unwrap();
        assert!(matches!(FailStore::open(directory.path(), MIB), Err(FailStoreError::InUse(_))));
    }

    #[test]
    fn an_identity_stays_the_same_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let name = |text: &'static str| move || Identity::new(text).unwrap();
        assert_eq!(load_identity(directory.path(), name("w1")).unwrap().as_str(), "w1");
        assert_eq!(load_identity(directory.path(), name("w2")).unwrap().as_str(), "w1");
        fs::write(directory.path().join("identity"), "\u{1}").unwrap();
        assert!(matches!(
            load_identity(directory.path(), name("w3")),
            Err(FailStoreError::BadIdentity { .. })
        ));
    }
}
