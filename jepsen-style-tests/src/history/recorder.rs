//! Appends JSON lines to files that many tasks and threads share. Each line gets its timestamp while the file
//! is locked, so the lines are in time order.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context as _;
use serde::Serialize;

use crate::history::format::{Fault, FaultEdge, FaultOutcome};
use crate::host::timestamps::monotonic_ns;

/// A shared file of JSON lines.
#[derive(Debug)]
pub(crate) struct Recorder {
    file: Mutex<BufWriter<File>>,
}

impl Recorder {
    /// # Errors
    /// If the file cannot be created.
    pub(crate) fn create(path: &Path) -> anyhow::Result<Recorder> {
        let file = File::create(path).with_context(|| path.display().to_string())?;
        Ok(Recorder { file: Mutex::new(BufWriter::new(file)) })
    }

    /// Calls `line` with the current time, appends its result, and returns that time.
    ///
    /// # Panics
    /// If the disk of the harness is full, because an incomplete history proves nothing.
    pub(crate) fn append<T: Serialize>(&self, line: impl FnOnce(u64) -> T) -> u64 {
        let mut file = self.file.lock().expect("no thread panics while it writes a line");
        let t = monotonic_ns();
        serde_json::to_writer(&mut *file, &line(t)).expect("the record can be written");
        file.write_all(b"\n").expect("the record can be written");
        t
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn flush(&self) -> anyhow::Result<()> {
        Ok(self.file.lock().expect("no thread panics while it writes a line").flush()?)
    }
}

/// Writes `nemesis.jsonl`.
#[derive(Debug)]
pub(crate) struct FaultRecorder {
    record: Recorder,
    next: AtomicU64,
}

/// A fault whose start has been recorded and whose end has not.
#[derive(Debug)]
pub(crate) struct ActiveFault<'a> {
    record: &'a FaultRecorder,
    id: u64,
    /// The time before the injection started, so that the fault's window covers the injection.
    opened_ns: u64,
    kind: String,
    detail: String,
    targets: Vec<String>,
}

impl FaultRecorder {
    /// # Errors
    /// If the file cannot be created.
    pub(crate) fn create(path: &Path) -> anyhow::Result<FaultRecorder> {
        Ok(FaultRecorder { record: Recorder::create(path)?, next: AtomicU64::new(1) })
    }

    /// Creates the record of a fault that is about to be injected.
    pub(crate) fn open(&self, kind: &str, detail: String, targets: Vec<String>) -> ActiveFault<'_> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        ActiveFault { record: self, id, opened_ns: monotonic_ns(), kind: kind.into(), detail, targets }
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn flush(&self) -> anyhow::Result<()> {
        self.record.flush()
    }
}

impl ActiveFault<'_> {
    /// Records that the fault was injected, or that this was attempted.
    pub(crate) fn start(&self, outcome: FaultOutcome) {
        self.edge(FaultEdge::Start, Some(self.opened_ns), &self.detail, outcome);
    }

    /// Records that the fault was healed.
    pub(crate) fn stop(&self, outcome: FaultOutcome, detail: &str) {
        self.edge(FaultEdge::Stop, None, detail, outcome);
    }

    /// Records an event that has no duration.
    pub(crate) fn happened(&self) {
        self.start(FaultOutcome::Installed);
        self.stop(FaultOutcome::Installed, "");
    }

    fn edge(&self, f: FaultEdge, t: Option<u64>, detail: &str, outcome: FaultOutcome) {
        self.record.record.append(|now| Fault {
            t: t.unwrap_or(now),
            id: self.id,
            f,
            kind: self.kind.clone(),
            detail: detail.into(),
            targets: self.targets.clone(),
            outcome,
        });
    }
}
