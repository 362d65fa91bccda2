//! The fenced store: an external store that jobs write to and that no fault affects. It rejects a write if it
//! has already accepted a greater fencing token for the same run, as the manual recommends to users.
//!
//! Each write is one JSON line, `{"job","run","execution"}`, on a Unix socket. The response is the line
//! `accepted` or `stale`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};

use crate::history::format::Effect;
use crate::history::recorder::Recorder;

/// One write, with its fencing token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FencedWrite {
    pub(crate) job: String,
    pub(crate) run: String,
    pub(crate) execution: u64,
}

/// The server side of the fenced store.
#[derive(Debug)]
pub(crate) struct FencedStoreServer {
    record: Recorder,
    /// The greatest token of each run.
    greatest: Mutex<BTreeMap<String, u64>>,
}

impl FencedStoreServer {
    /// Serves the store on the current runtime until that shuts down.
    ///
    /// # Errors
    /// If the socket or the record file cannot be created.
    pub(crate) fn serve(socket: &Path, record: &Path) -> anyhow::Result<Arc<FencedStoreServer>> {
        let listener = UnixListener::bind(socket).with_context(|| socket.display().to_string())?;
        let effects =
            Arc::new(FencedStoreServer { record: Recorder::create(record)?, greatest: Mutex::default() });
        let serving = Arc::clone(&effects);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&serving).serve_connection(stream));
            }
        });
        Ok(effects)
    }

    async fn serve_connection(self: Arc<FencedStoreServer>, stream: UnixStream) {
        let (reader, mut writer) = stream.into_split();
        let mut lines = BufReader::new(reader).lines();
        // A partial line from a killed TaskTracker does not count as a write.
        while let Ok(Some(line)) = lines.next_line().await {
            let Ok(write) = serde_json::from_str::<FencedWrite>(&line) else { return };
            let response: &[u8] = if self.write(write) { b"accepted\n" } else { b"stale\n" };
            if writer.write_all(response).await.is_err() {
                return;
            }
        }
    }

    fn write(&self, write: FencedWrite) -> bool {
        let mut greatest = self.greatest.lock().expect("no thread panics while it holds the lock");
        let max_seen = greatest.get(&write.run).copied().unwrap_or(0);
        let accepted = write.execution >= max_seen;
        if accepted {
            greatest.insert(write.run.clone(), write.execution);
        }
        let FencedWrite { job, run, execution } = write;
        self.record.append(|t| Effect { t, job, run, execution, accepted, max_seen });
        accepted
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn flush(&self) -> anyhow::Result<()> {
        self.record.flush()
    }
}

/// A TaskTracker's client for the fenced store.
#[derive(Clone, Debug)]
pub(crate) struct FencedStoreClient {
    socket: PathBuf,
}

impl FencedStoreClient {
    pub(crate) fn at(socket: PathBuf) -> FencedStoreClient {
        FencedStoreClient { socket }
    }

    /// Sends one write, and returns whether it was accepted.
    ///
    /// # Errors
    /// If the harness has exited.
    pub(crate) async fn write(&self, write: &FencedWrite) -> anyhow::Result<bool> {
        let (reader, mut writer) = UnixStream::connect(&self.socket).await?.into_split();
        let mut line = serde_json::to_vec(write)?;
        line.push(b'\n');
        writer.write_all(&line).await?;
        let response =
            BufReader::new(reader).lines().next_line().await?.context("the store closed the connection")?;
        Ok(response == "accepted")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_token_is_rejected_and_equal_token_is_accepted() {
        let path = std::env::temp_dir().join(format!("jst-effects-{}.jsonl", std::process::id()));
        let effects =
            FencedStoreServer { record: Recorder::create(&path).unwrap(), greatest: Mutex::default() };
        let write =
            |run: &str, execution| effects.write(FencedWrite { job: "j".into(), run: run.into(), execution });
        let responses =
            [write("1.0/1", 7), write("1.0/1", 9), write("1.0/1", 7), write("1.0/1", 9), write("1.0/2", 7)];
        std::fs::remove_file(&path).unwrap();
        assert_eq!(responses, [true, true, false, true, true]);
    }
}
