//! The snapshot file format, which every later release must be able to read.
//!
//! ```text
//! raftsman snapshot 1 by 0.1.0\n     the format, and the release that wrote it
//! part*                              kind, length, CRC-32 of both and the body, body
//! ```
//! The first part describes the snapshot's origin. The last part lists its content and holds a SHA-256 of
//! everything before it. The parts in between hold deflate-compressed rows in key order. Numbers are
//! big-endian. The last part marks the end of the file, so truncation is detected.

use std::io::{self, BufRead, BufReader, Read, Write};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use raftsman_domain::Timestamp;
use raftsman_state_machine::{BaseError, Inventory, InventoryBuilder, RawRow};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The format that this release writes, and the newest that it reads.
pub(super) const FORMAT: u32 = 1;
const MAGIC: &str = "raftsman snapshot ";
/// The maximum length of the first line.
const LINE_BYTES_MAX: u64 = 100;
/// A part is written once its rows reach this size. Rows are never split, so a part can be larger.
const PART_BYTES: usize = 1 << 20;
/// The maximum size of a part, both compressed and uncompressed. A row has at most about 20 MiB.
const PART_BYTES_MAX: u32 = 64 << 20;

mod kind {
    pub(super) const HEAD: u8 = b'H';
    pub(super) const ROWS: u8 = b'R';
    pub(super) const END: u8 = b'E';
}

/// The reason why a snapshot file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotFileError {
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
    #[error("the file is empty")]
    Empty,
    #[error("the file is not a Raftsman snapshot")]
    NotASnapshot,
    #[error(
        "the file has format {format}, but this release reads only up to format {FORMAT}; use \
         release {by} or newer"
    )]
    Newer { format: u32, by: String },
    #[error("the file is truncated after part {0}")]
    Truncated(u64),
    #[error("part {part} is damaged: {problem}")]
    Damaged { part: u64, problem: String },
    #[error("the file checksum does not match, although each part is intact")]
    ChecksumMismatch,
    #[error("the file has trailing data after the last part")]
    Trailing,
}

/// The origin of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotFileHeader {
    pub cluster_id: String,
    /// The name of the JobTracker that saved it.
    pub node: String,
    /// The index of the last log entry that the snapshot includes.
    pub index: u64,
    pub term: u64,
    /// The cluster's time at that entry.
    pub time: Timestamp,
    pub feature_level: u32,
    /// The digest of the tables after that entry, as `cluster digest` shows it.
    pub digest: String,
}

/// The last part of a snapshot file, which describes its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotContent {
    /// The number of parts that hold rows.
    pub parts: u64,
    pub inventory: Inventory,
    /// The SHA-256 of the file up to the last part.
    pub sha256: String,
}

/// A description of a snapshot file that was read completely and verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSummary {
    pub format: u32,
    /// The release that wrote it.
    pub release: String,
    pub head: SnapshotFileHeader,
    pub content: SnapshotContent,
}

/// Reads and verifies a whole snapshot file, without a server.
///
/// # Errors
/// Fails if the file is incomplete or corrupt.
pub fn inspect(file: impl Read) -> Result<SnapshotSummary, SnapshotFileError> {
    let mut reader = FileReader::open(file)?;
    let mut tally = InventoryBuilder::default();
    while let Some(rows) = reader.part()? {
        for row in PartRows(&rows) {
            let (key, row) = row.map_err(|problem| reader.damaged(problem))?;
            tally.add(key, row).map_err(|error| reader.damaged(error.to_string()))?;
        }
    }
    let summary = reader.summary();
    if tally.finish() == summary.content.inventory {
        Ok(summary)
    } else {
        Err(SnapshotFileError::ChecksumMismatch)
    }
}

/// Writes a snapshot row by row.
pub(super) struct FileWriter<W> {
    out: W,
    sha: Sha256,
    rows: Vec<u8>,
    parts: u64,
    tally: InventoryBuilder,
}

impl<W: Write> FileWriter<W> {
    pub(super) fn begin(out: W, head: &SnapshotFileHeader) -> io::Result<FileWriter<W>> {
        let (sha, rows) = (Sha256::new(), Vec::with_capacity(2 * PART_BYTES));
        let mut writer = FileWriter { out, sha, rows, parts: 0, tally: InventoryBuilder::default() };
        writer.bytes(format!("{MAGIC}{FORMAT} by {}\n", env!("CARGO_PKG_VERSION")).as_bytes())?;
        writer.part(kind::HEAD, &json(head))?;
        Ok(writer)
    }

    /// Appends a row. Rows must be written in key order.
    pub(super) fn row(&mut self, key: &[u8], row: &[u8]) -> Result<(), BaseError> {
        self.tally.add(key, row)?;
        for part in [key, row] {
            let length = u32::try_from(part.len()).map_err(|_| storage_error("a row is 4 GiB or larger"))?;
            self.rows.extend_from_slice(&length.to_be_bytes());
            self.rows.extend_from_slice(part);
        }
        if self.rows.len() >= PART_BYTES { self.rows_part().map_err(storage_error) } else { Ok(()) }
    }

    pub(super) fn end(mut self) -> io::Result<W> {
        if !self.rows.is_empty() {
            self.rows_part()?;
        }
        let sha256 = hex(&self.sha.clone().finalize());
        let inventory = std::mem::take(&mut self.tally).finish();
        self.part(kind::END, &json(&SnapshotContent { parts: self.parts, inventory, sha256 }))?;
        self.out.flush()?;
        Ok(self.out)
    }

    fn rows_part(&mut self) -> io::Result<()> {
        let mut packed = DeflateEncoder::new(Vec::with_capacity(PART_BYTES / 2), Compression::fast());
        packed.write_all(&self.rows)?;
        self.rows.clear();
        self.parts += 1;
        self.part(kind::ROWS, &packed.finish()?)
    }

    fn part(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        let length = u32::try_from(body.len()).map_err(io::Error::other)?;
        self.bytes(&part_head(kind, length, body))?;
        self.bytes(body)
    }

    fn bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sha.update(bytes);
        self.out.write_all(bytes)
    }
}

fn part_head(kind: u8, length: u32, body: &[u8]) -> [u8; 9] {
    let mut head = [kind; 9];
    head[1..5].copy_from_slice(&length.to_be_bytes());
    let mut crc = crc32fast::Hasher::new();
    crc.update(&head[..5]);
    crc.update(body);
    head[5..].copy_from_slice(&crc.finalize().to_be_bytes());
    head
}

/// Reads a snapshot part by part.
pub(super) struct FileReader<R> {
    input: BufReader<R>,
    sha: Sha256,
    format: u32,
    release: String,
    head: Option<SnapshotFileHeader>,
    content: Option<SnapshotContent>,
    parts: u64,
}

impl<R: Read> FileReader<R> {
    /// Reads the first line and the header part.
    pub(super) fn open(input: R) -> Result<FileReader<R>, SnapshotFileError> {
        let mut input = BufReader::with_capacity(256 << 10, input);
        let mut line = Vec::new();
        input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        if line.is_empty() {
            return Err(SnapshotFileError::Empty);
        }
        let (format, release) = first_line(&line).ok_or(SnapshotFileError::NotASnapshot)?;
        if format > FORMAT {
            return Err(SnapshotFileError::Newer { format, by: release });
        }
        let sha = Sha256::new_with_prefix(&line);
        let mut reader = FileReader { input, sha, format, release, head: None, content: None, parts: 0 };
        match reader.next()? {
            (kind::HEAD, body) => reader.head = Some(reader.parsed(&body)?),
            _ => return Err(reader.damaged("expected a header part")),
        }
        Ok(reader)
    }

    pub(super) fn head(&self) -> &SnapshotFileHeader {
        self.head.as_ref().expect("`open` has read the header")
    }

    /// Returns the rows of the next part, or `None` once the last part has been read and the file verified.
    pub(super) fn part(&mut self) -> Result<Option<Vec<u8>>, SnapshotFileError> {
        let before = self.sha.clone();
        match self.next()? {
            (kind::ROWS, body) => {
                self.parts += 1;
                let mut rows = Vec::with_capacity(2 * PART_BYTES);
                let inflated =
                    DeflateDecoder::new(&body[..]).take(PART_BYTES_MAX.into()).read_to_end(&mut rows);
                inflated.map_err(|error| self.damaged(error.to_string()))?;
                Ok(Some(rows))
            }
            (kind::END, body) => {
                let content: SnapshotContent = self.parsed(&body)?;
                if content.sha256 != hex(&before.finalize()) || content.parts != self.parts {
                    return Err(SnapshotFileError::ChecksumMismatch);
                }
                if !self.input.fill_buf()?.is_empty() {
                    return Err(SnapshotFileError::Trailing);
                }
                self.content = Some(content);
                Ok(None)
            }
            _ => Err(self.damaged("unexpected part type")),
        }
    }

    /// Returns the summary. The last part must have been read.
    pub(super) fn summary(self) -> SnapshotSummary {
        SnapshotSummary {
            format: self.format,
            release: self.release,
            head: self.head.expect("`open` has read the header"),
            content: self.content.expect("the last part has been read"),
        }
    }

    pub(super) fn damaged(&self, problem: impl Into<String>) -> SnapshotFileError {
        SnapshotFileError::Damaged { part: self.parts, problem: problem.into() }
    }

    fn next(&mut self) -> Result<(u8, Vec<u8>), SnapshotFileError> {
        let mut head = [0; 9];
        self.read_exact(&mut head)?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
        if length > PART_BYTES_MAX {
            return Err(self.damaged(format!(
                "its declared length of {length} bytes exceeds the limit of {PART_BYTES_MAX}"
            )));
        }
        // Let the buffer grow with the data that is read, because the declared length cannot be trusted.
        let mut body = Vec::new();
        self.input.by_ref().take(length.into()).read_to_end(&mut body)?;
        if body.len() < length as usize {
            return Err(SnapshotFileError::Truncated(self.parts));
        }
        if part_head(head[0], length, &body) != head {
            return Err(self.damaged("checksum mismatch"));
        }
        self.sha.update(head);
        self.sha.update(&body);
        Ok((head[0], body))
    }

    fn read_exact(&mut self, bytes: &mut [u8]) -> Result<(), SnapshotFileError> {
        self.input.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => SnapshotFileError::Truncated(self.parts),
            _ => error.into(),
        })
    }

    fn parsed<T: for<'a> Deserialize<'a>>(&self, body: &[u8]) -> Result<T, SnapshotFileError> {
        serde_json::from_slice(body).map_err(|error| self.damaged(error.to_string()))
    }
}

/// The rows of one part.
pub(super) struct PartRows<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for PartRows<'a> {
    type Item = Result<(&'a [u8], &'a [u8]), &'static str>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let row = self.next_field().and_then(|key| Some((key, self.next_field()?)));
        if row.is_none() {
            self.0 = &[];
        }
        Some(row.ok_or("a row extends past the end of the part"))
    }
}

impl<'a> PartRows<'a> {
    fn next_field(&mut self) -> Option<&'a [u8]> {
        let (length, rest) = self.0.split_first_chunk::<4>()?;
        let (bytes, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        self.0 = rest;
        Some(bytes)
    }
}

/// Iterates over all rows of a file that the caller has already verified.
pub(super) fn all_rows<R: Read>(
    mut reader: FileReader<R>,
) -> impl Iterator<Item = Result<RawRow, BaseError>> {
    let mut left: std::vec::IntoIter<RawRow> = Vec::new().into_iter();
    std::iter::from_fn(move || {
        loop {
            if let Some(row) = left.next() {
                return Some(Ok(row));
            }
            let part = match reader.part() {
                Ok(part) => part?,
                Err(error) => return Some(Err(storage_error(error))),
            };
            let rows = PartRows(&part).map(|row| row.map(|(key, row)| (key.to_vec(), row.to_vec())));
            match rows.collect::<Result<Vec<RawRow>, _>>() {
                Ok(rows) => left = rows.into_iter(),
                Err(problem) => return Some(Err(storage_error(problem))),
            }
        }
    })
}

fn first_line(line: &[u8]) -> Option<(u32, String)> {
    let line = std::str::from_utf8(line).ok()?.strip_suffix('\n')?.strip_prefix(MAGIC)?;
    let (format, release) = line.split_once(" by ")?;
    Some((format.parse().ok().filter(|format| *format > 0)?, release.to_owned()))
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("numbers and names can be written as JSON")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn storage_error(error: impl std::fmt::Display) -> BaseError {
    BaseError::Storage(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head() -> SnapshotFileHeader {
        SnapshotFileHeader {
            cluster_id: "00aa".into(),
            node: "n1".into(),
            index: 42,
            term: 3,
            time: Timestamp::from_millis(1_933_135_628_009),
            feature_level: 3,
            digest: "0123456789abcdef".into(),
        }
    }

    fn written(rows: usize, bytes: usize) -> Vec<u8> {
        let mut writer = FileWriter::begin(Vec::new(), &head()).expect("writing to memory cannot fail");
        for row in 0..rows {
            writer.row(&[3, row as u8], &vec![row as u8; bytes]).expect("writing to memory cannot fail");
        }
        writer.end().expect("writing to memory cannot fail")
    }

    #[test]
    fn rows_round_trip() {
        let file = written(9, 300_000);
        let found = inspect(&file[..]).expect("the file is intact");
        assert_eq!((found.format, found.head, found.content.parts), (FORMAT, head(), 3));
        assert_eq!(found.content.inventory.rows(), 9);
        let rows = all_rows(FileReader::open(&file[..]).expect("the file is intact"));
        let rows: Vec<RawRow> = rows.collect::<Result<_, _>>().expect("the file is intact");
        assert!(rows.len() == 9 && rows[8] == (vec![3, 8], vec![8; 300_000]));
        assert_eq!(
            inspect(&written(0, 0)[..]).expect("a snapshot without rows is valid").content.inventory.rows(),
            0
        );
    }

    #[test]
    fn any_bit_flip_or_truncation_is_detected() {
        let file = written(2, 300);
        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            assert!(inspect(&damaged[..]).is_err(), "byte {at} of {}", file.len());
            assert!(inspect(&file[..at]).is_err(), "{at} bytes of {}", file.len());
        }
    }

    #[test]
    fn invalid_files_are_rejected_with_a_reason() {
        let whole = written(1, 300);
        let newer = b"raftsman snapshot 7 by 2.3.0\nsomething else".to_vec();
        let longer = [&whole[..], b"x"].concat();
        let error_of = |bytes: &[u8]| inspect(bytes).expect_err("the file is invalid").to_string();
        let cut = &whole[..whole.len() - 1];
        let errors: Vec<String> = [b"", &b"PK\x03\x04"[..], &newer, cut, &longer].map(error_of).into();
        expect_test::expect![[r#"
            the file is empty
            the file is not a Raftsman snapshot
            the file has format 7, but this release reads only up to format 1; use release 2.3.0 or newer
            the file is truncated after part 1
            the file has trailing data after the last part"#]]
        .assert_eq(&errors.join("\n"));
    }
}
