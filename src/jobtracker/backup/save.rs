//! Streams the tables of a running JobTracker as a snapshot file, while the node continues to serve requests.
//!
//! A low-priority thread reads the tables from a copy on the same disk. The reader applies backpressure. The
//! save is aborted if the reader stalls for a minute, because the copy occupies disk space.

use std::io::{self, Write};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use raftsman_state_machine::Key;
use raftsman_state_machine::schema::codec;
use raftsman_state_machine::schema::row::Row;
use raftsman_storage::{StateCheckpoint, spawn_low_priority};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::super::JobTracker;
use super::file::{FileWriter, SnapshotFileHeader};

/// The size of a chunk, and the number of chunks that may be queued for the reader.
const CHUNK_BYTES: usize = 256 << 10;
const CHUNKS_MAX: usize = 8;
const READER_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Keys below this one hold Raft metadata, which is not part of the tables.
const FIRST: &[u8] = &[2];
const END: &[u8] = &[u8::MAX];

/// The reason why a snapshot could not be saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    #[error("this JobTracker saves only one snapshot at a time; retry when the current one is finished")]
    Busy,
    #[error("this JobTracker does not belong to a cluster")]
    NoCluster,
    #[error("disk error: {0}")]
    Io(#[from] io::Error),
}

/// The stream of the file's bytes. An error ends it.
pub type Chunks = mpsc::Receiver<Result<Bytes, SaveError>>;

impl JobTracker {
    /// Starts saving a snapshot that includes at least every entry that this node has applied so far.
    ///
    /// # Errors
    /// Fails if another save is in progress or the disk fails.
    pub async fn save_snapshot(&self) -> Result<Chunks, SaveError> {
        let cluster_id = self.raft().identity().cluster().ok_or(SaveError::NoCluster)?;
        let copy = self.copy_state().await?.ok_or(SaveError::Busy)?;
        let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
        let (node, runtime) = (self.name().to_owned(), Handle::current());
        spawn_low_priority("snapshot", move || {
            let head = head(&copy, cluster_id, node);
            let out =
                ChunkWriter { sender: sender.clone(), runtime: runtime.clone(), chunk: BytesMut::new() };
            if let Err(error) = head.and_then(|head| write(copy, &head, out)) {
                raftsman_log::info!(%error, "snapshot save aborted");
                // If the reader has disconnected, it does not need the error.
                let _ = runtime
                    .block_on(async { timeout(READER_STALL_TIMEOUT, sender.send(Err(error.into()))).await });
            }
        })?;
        Ok(chunks)
    }
}

fn head(copy: &StateCheckpoint, cluster_id: String, node: String) -> io::Result<SnapshotFileHeader> {
    let meta = copy.rows().get(&Key::Meta.to_bytes()).map_err(io::Error::other)?;
    let meta = meta.map(|row| codec::decode_row(Bytes::from(row))).transpose().map_err(io::Error::other)?;
    let Some(Row::Meta(meta)) = meta else { return Err(io::Error::other("the tables have no meta row")) };
    let (term, index) = copy.position();
    Ok(SnapshotFileHeader {
        cluster_id,
        node,
        index,
        term,
        time: meta.now,
        feature_level: meta.feature_level,
        digest: format!("{:016x}", meta.digest),
    })
}

fn write(copy: StateCheckpoint, head: &SnapshotFileHeader, out: ChunkWriter) -> io::Result<()> {
    let mut file = FileWriter::begin(out, head)?;
    copy.rows().for_each(FIRST, END, &mut |key, row| file.row(key, row)).map_err(io::Error::other)?;
    // Release the copy first, so that a reader that has received the whole file can start another save
    // immediately.
    drop(copy);
    file.end().map(drop)
}

/// Sends chunks to the reader and blocks while the queue is full.
struct ChunkWriter {
    sender: mpsc::Sender<Result<Bytes, SaveError>>,
    runtime: Handle,
    chunk: BytesMut,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..taken]);
        if self.chunk.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let sending = self.sender.send(Ok(self.chunk.split().freeze()));
        // The timeout must be created inside the runtime, which provides its timer.
        match self.runtime.block_on(async { timeout(READER_STALL_TIMEOUT, sending).await }) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(io::Error::other("the reader disconnected")),
            Err(_) => Err(io::Error::other("the reader stalled for a minute")),
        }
    }
}
