//! Streams the entries that this node has applied: first those that are still in its log, then new ones as
//! they are applied.

use std::collections::VecDeque;

use raftsman_state_machine::BaseError;
use raftsman_storage::{AppliedEntry, LogError, LogStore, StateStore};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

/// The reason why the next entry cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LogTailError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Tables(#[from] BaseError),
    #[error("the node is stopping")]
    Stopping,
}

/// A reader of applied entries. Indexes always increase. A gap means that entries were purged or arrived in a
/// snapshot.
#[derive(Debug)]
pub struct LogTail {
    log: LogStore,
    /// The index of the next entry to return.
    next: u64,
    /// Entries before this index must be read from the log.
    read_log_until: u64,
    ready: VecDeque<AppliedEntry>,
    /// A broadcast entry that is held back until the entries before it have been read from the log.
    ahead: Option<AppliedEntry>,
    live: Option<broadcast::Receiver<AppliedEntry>>,
}

impl LogTail {
    pub(super) fn new(
        log: LogStore,
        state: &StateStore,
        from: u64,
        follow: bool,
    ) -> Result<LogTail, LogTailError> {
        // Subscribe before reading the applied index, so that no entry is missed in between.
        let live = follow.then(|| state.watch_entries());
        let (applied, _) = state.position()?;
        let read_log_until = applied.map_or(0, |applied| applied.index + 1);
        Ok(LogTail { log, next: from, read_log_until, ready: VecDeque::new(), ahead: None, live })
    }

    /// Returns the next entry. A reader that does not follow returns `None` after the last one.
    ///
    /// # Errors
    /// Fails on a disk error or when the node stops.
    pub async fn next(&mut self) -> Result<Option<AppliedEntry>, LogTailError> {
        loop {
            if let Some(entry) = self.ready.pop_front() {
                self.next = self.next.max(entry.log_id.index + 1);
                return Ok(Some(entry));
            }
            if self.next < self.read_log_until {
                self.read_from_log().await?;
                continue;
            }
            if let Some(entry) = self.ahead.take() {
                self.ready.push_back(entry);
                continue;
            }
            let Some(live) = &mut self.live else { return Ok(None) };
            match live.recv().await {
                Ok(entry) => self.hold_back(entry),
                // The missed entries are read from the log.
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return Err(LogTailError::Stopping),
            }
        }
    }

    /// Holds a broadcast entry back until any gap before it has been filled from the log.
    fn hold_back(&mut self, entry: AppliedEntry) {
        let index = entry.log_id.index;
        if index >= self.next {
            self.read_log_until = index;
            self.ahead = Some(entry);
        }
    }

    async fn read_from_log(&mut self) -> Result<(), LogTailError> {
        let (log, from, to) = (self.log.clone(), self.next, self.read_log_until);
        let read = tokio::task::spawn_blocking(move || log.entries(from, to)).await;
        let entries = read.map_err(|_| LogTailError::Stopping)??;
        match entries.last() {
            Some(last) => self.next = last.log_id.index + 1,
            None => self.next = to,
        }
        self.ready.extend(entries.iter().map(AppliedEntry::from));
        Ok(())
    }
}
