//! Fuzz targets for the stored encodings, the snapshot manifest and the snapshot receiver.

#[cfg(feature = "server")]
use std::path::Path;
#[cfg(feature = "server")]
use std::sync::Arc;

use bytes::Bytes;

use super::encoding;
use super::snapshot::Manifest;
#[cfg(feature = "server")]
use super::snapshot::{CHUNK_BYTES_MAX, SnapshotChunk, SnapshotReceiver};

/// Fuzzes the decoders. The first byte selects the type, and the remaining bytes are its encoding.
pub fn encoding(data: &[u8]) {
    let Some((which, rest)) = data.split_first() else { return };
    let bytes = || Bytes::copy_from_slice(rest);
    match which % 6 {
        0 => check_round_trip(bytes(), encoding::decode_log_id, encoding::encode_log_id),
        1 => check_round_trip(bytes(), encoding::decode_vote, encoding::encode_vote),
        2 => check_round_trip(bytes(), encoding::decode_membership, encoding::encode_membership),
        3 => {
            check_round_trip(bytes(), encoding::decode_stored_membership, encoding::encode_stored_membership)
        }
        4 => check_round_trip(bytes(), encoding::decode_snapshot_meta, encoding::encode_snapshot_meta),
        _ => {
            check_round_trip(bytes(), encoding::decode_entry, encoding::encode_entry);
            if let Ok(entry) = encoding::decode_entry(bytes()) {
                assert_eq!(encoding::peek_entry_log_id(rest), Ok(entry.log_id), "log ids must match");
            }
        }
    }
}

fn check_round_trip<T: PartialEq + std::fmt::Debug, E: std::fmt::Debug>(
    bytes: Bytes,
    decode: impl Fn(Bytes) -> Result<T, E>,
    encode: impl Fn(&T) -> Bytes,
) {
    if let Ok(value) = decode(bytes) {
        assert_eq!(decode(encode(&value)).expect("an encoded value must decode"), value);
    }
}

/// Fuzzes the manifest decoder. A valid checksum is appended, because decoding stops immediately at an
/// invalid one.
pub fn manifest(data: &[u8]) {
    let mut bytes = data.to_vec();
    bytes.extend_from_slice(&crc32fast::hash(data).to_be_bytes());
    check_round_trip(bytes.into(), Manifest::decode, Manifest::encode);
    let _ = Manifest::decode(Bytes::copy_from_slice(data));
}

/// Feeds arbitrary chunks to a snapshot receiver, and checks that it leaves no files behind.
#[cfg(feature = "server")]
pub fn snapshot(data: &[u8]) {
    let home = tempfile::tempdir().expect("failed to create a temporary directory");
    let path = home.path().join("receiving");
    let engines = Arc::new(super::RocksEngines);
    let receiver =
        SnapshotReceiver::new(path.clone(), engines).expect("the receiver's directory does not exist yet");
    receive(receiver, data, &path);
    assert!(!path.exists(), "a snapshot that was not installed must be deleted");
}

#[cfg(feature = "server")]
fn receive(mut receiver: SnapshotReceiver, mut data: &[u8], path: &Path) {
    let (mut files, mut all) = (0, Vec::new());
    while let Some((tag, rest)) = data.split_first() {
        let length = usize::from(*rest.first().unwrap_or(&0)).min(rest.len().saturating_sub(1));
        let (body, rest) = rest.get(1..).unwrap_or_default().split_at(length);
        data = rest;
        let chunk = match tag % 8 {
            // Announce a file with the length of the following chunk.
            0 | 1 => {
                files += 1;
                let bytes = rest.get(1).copied().unwrap_or_default().into();
                SnapshotChunk::File { name: String::from_utf8_lossy(body).into_owned(), bytes }
            }
            2 => SnapshotChunk::File { name: "RAFTSMAN-SNAPSHOT".into(), bytes: u64::MAX },
            3 | 4 => {
                all.extend_from_slice(body);
                SnapshotChunk::Data(Bytes::copy_from_slice(body))
            }
            5 => SnapshotChunk::Data(Bytes::from(vec![*tag; CHUNK_BYTES_MAX.min(4 * body.len())])),
            // Send a valid end marker, so that the checks after it are reached.
            6 => {
                let (bytes, checksum) = (all.len() as u64, crc32fast::hash(&all));
                SnapshotChunk::End { files, bytes, checksum }
            }
            _ => SnapshotChunk::End { files: u64::MAX, bytes: body.len() as u64, checksum: 0 },
        };
        if receiver.push(chunk).is_err() {
            return;
        }
    }
    let inside = path.parent().and_then(|parent| parent.read_dir().ok()).map(Iterator::count);
    assert_eq!(inside, Some(1), "the receiver must not write outside its directory");
    let _ = receiver.finish();
}
