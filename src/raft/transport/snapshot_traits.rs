//! The traits that Raft needs to send and receive snapshots, and their implementations for the store.
//!
//! A broken stream must never look complete, because a failed install stops openraft. The store provides the
//! end marker and the verification. Files are read and written on blocking threads.

use std::io;

use raftsman_storage::{SnapshotChunk, SnapshotData, SnapshotReader, StateStore};

use crate::pb;
use crate::pb::install_snapshot_request::Part;

/// A snapshot that can be sent.
pub trait SendableSnapshot: Send + 'static {
    type Reader: Iterator<Item = io::Result<SnapshotChunk>> + Send + 'static;

    /// Returns the total size of the files.
    fn bytes(&self) -> u64;

    /// Returns an iterator over the chunks, ending with the end marker. The iterator blocks while it reads.
    ///
    /// # Errors
    /// If the snapshot cannot be opened.
    fn reader(&self) -> io::Result<Self::Reader>;
}

/// The storage that receives incoming snapshots.
pub trait SnapshotSink: Send + Sync + 'static {
    type Snapshot: SendableSnapshot;

    /// Starts receiving a snapshot of this size, which is 0 if the sender does not state it.
    ///
    /// # Errors
    /// If it does not fit, or its storage cannot be created.
    fn begin(&self, bytes: u64) -> io::Result<Box<dyn SnapshotReceiver<Self::Snapshot>>>;
}

/// Receives one snapshot. Dropping it before `finish` deletes the received data.
pub trait SnapshotReceiver<P>: Send {
    /// Writes the next chunk, which blocks.
    ///
    /// # Errors
    /// If the chunk is out of order or cannot be written.
    fn push(&mut self, chunk: SnapshotChunk) -> io::Result<()>;

    /// Verifies the snapshot and makes it durable, which blocks.
    ///
    /// # Errors
    /// If the snapshot is incomplete or differs from the one that was sent.
    fn finish(self: Box<Self>) -> io::Result<P>;
}

impl SendableSnapshot for SnapshotData {
    type Reader = SnapshotReader;

    fn bytes(&self) -> u64 {
        SnapshotData::bytes(self)
    }

    fn reader(&self) -> io::Result<SnapshotReader> {
        SnapshotData::reader(self)
    }
}

impl SnapshotSink for StateStore {
    type Snapshot = SnapshotData;

    fn begin(&self, bytes: u64) -> io::Result<Box<dyn SnapshotReceiver<SnapshotData>>> {
        self.check_space_to_receive(bytes)?;
        Ok(Box::new(self.receive_snapshot()?))
    }
}

impl SnapshotReceiver<SnapshotData> for raftsman_storage::SnapshotReceiver {
    fn push(&mut self, chunk: SnapshotChunk) -> io::Result<()> {
        raftsman_storage::SnapshotReceiver::push(self, chunk).map_err(io::Error::other)
    }

    fn finish(self: Box<Self>) -> io::Result<SnapshotData> {
        raftsman_storage::SnapshotReceiver::finish(*self).map_err(io::Error::other)
    }
}

pub(crate) fn part_out(chunk: SnapshotChunk) -> Part {
    match chunk {
        SnapshotChunk::File { name, bytes } => Part::File(pb::SnapshotFile { name, bytes }),
        SnapshotChunk::Data(data) => Part::Data(data),
        SnapshotChunk::End { files, bytes, checksum } => {
            Part::End(pb::SnapshotEnd { files, bytes, checksum })
        }
    }
}

/// Converts a protocol message to a chunk. Returns `None` for the header.
pub(crate) fn chunk_in(part: Part) -> Option<SnapshotChunk> {
    match part {
        Part::Header(_) => None,
        Part::File(file) => Some(SnapshotChunk::File { name: file.name, bytes: file.bytes }),
        Part::Data(data) => Some(SnapshotChunk::Data(data)),
        Part::End(end) => {
            Some(SnapshotChunk::End { files: end.files, bytes: end.bytes, checksum: end.checksum })
        }
    }
}
