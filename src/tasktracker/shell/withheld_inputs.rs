//! Stands in for `$RAFTSMAN_INPUTS` if one of the inputs is incomplete.
//!
//! Most scripts never read their inputs, and must still run. A missing file would not fail a reader that ignores errors, so
//! the path is a named pipe, which shows whether any process opens it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use raftsman_domain::limits::RESULT_BYTES_MAX;
use tokio::net::unix::pipe;
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

use crate::JobResult;
use crate::workflow::MaskedInput;

/// A process that opens the pipe blocks for at most this long.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A result that is not what its step has returned, and from which a script would compute a wrong one.
#[derive(Debug, thiserror::Error)]
pub(super) enum IncompleteInput {
    #[error(transparent)]
    Masked(#[from] MaskedInput),
    #[error(
        "the result of child {index} of step {step} was cut, because it exceeded {RESULT_BYTES_MAX} bytes; make that step \
         print less, and pass large data in a file or as items"
    )]
    Cut { step: String, index: u32 },
}

#[derive(Debug)]
pub(super) struct WithheldInputs {
    cause: IncompleteInput,
    was_opened: Arc<AtomicBool>,
    _watcher: AbortOnDropHandle<()>,
}

impl WithheldInputs {
    pub(super) async fn create(path: String, cause: IncompleteInput) -> JobResult<WithheldInputs> {
        let status = Command::new("mkfifo").arg(&path).status().await.context("cannot run mkfifo")?;
        anyhow::ensure!(status.success(), "cannot create the pipe {path}");
        let was_opened = Arc::new(AtomicBool::new(false));
        let watcher = tokio::spawn(watch(path, Arc::clone(&was_opened)));
        Ok(WithheldInputs { cause, was_opened, _watcher: AbortOnDropHandle::new(watcher) })
    }

    /// Returns the incomplete input if a process has tried to read the inputs.
    pub(super) fn missed(&self) -> Option<&IncompleteInput> {
        self.was_opened.load(Ordering::SeqCst).then_some(&self.cause)
    }
}

/// The writing end opens only once there is a reader, which then gets the end of the file. Later readers find no file.
async fn watch(path: String, was_opened: Arc<AtomicBool>) {
    loop {
        if let Ok(_writer) = pipe::OpenOptions::new().open_sender(&path) {
            was_opened.store(true, Ordering::SeqCst);
            let _ = std::fs::remove_file(&path);
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
