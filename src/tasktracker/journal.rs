//! Buffers the business log lines and progress of running executions until the session sends them.
//!
//! The lines of one execution are numbered from 1 and limited in total size. Beyond the limit, only the most
//! recent lines are kept, because they usually explain a failure. They are sent when the execution ends,
//! after a line that counts the dropped bytes. Logging never blocks and never fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use raftsman_domain::{BizLogLevel, BizLogLine, Clock, ExecutionId};
use raftsman_protocol::{line_to_wire, pb};
use tokio::sync::Notify;

use super::blocked_runners::share_woken_task;
use super::excerpt::excerpt;

/// The log size limit per execution, unless the session sets another.
pub(super) const LINES_BYTES_DEFAULT: u64 = 64 << 10;
/// The maximum length of a line. Longer lines are truncated.
const LINE_BYTES_MAX: usize = 8 << 10;
/// One quarter of the limit is reserved for the most recent lines.
const TAIL_DIVISOR: u64 = 4;
/// The bytes that each line counts towards the limit in addition to its text.
const LINE_OVERHEAD: u64 = 16;

/// Writes lines to the job log of one execution. Lines below the TaskTracker's business log level are
/// discarded.
#[derive(Clone, Debug)]
pub struct BizLogger {
    execution: ExecutionId,
    journal: Arc<Journal>,
}

impl BizLogger {
    pub(super) fn new(execution: ExecutionId, journal: Arc<Journal>) -> BizLogger {
        BizLogger { execution, journal }
    }

    pub fn debug(&self, text: impl Display) {
        self.log(BizLogLevel::Debug, text);
    }

    pub fn info(&self, text: impl Display) {
        self.log(BizLogLevel::Info, text);
    }

    pub fn warn(&self, text: impl Display) {
        self.log(BizLogLevel::Warn, text);
    }

    pub fn error(&self, text: impl Display) {
        self.log(BizLogLevel::Error, text);
    }

    pub fn log(&self, level: BizLogLevel, text: impl Display) {
        if level >= self.journal.level {
            self.journal.line(self.execution, level, text.to_string());
        }
    }
}

/// Buffers the log lines and progress of all executions.
#[derive(Debug)]
pub(super) struct Journal {
    clock: Arc<dyn Clock>,
    /// Lines below this level are discarded.
    level: BizLogLevel,
    bytes_max: AtomicU64,
    logs: Mutex<ExecutionLogs>,
    written: Notify,
}

#[derive(Debug, Default)]
struct ExecutionLogs {
    by_execution: BTreeMap<ExecutionId, ExecutionLog>,
    /// The executions with pending updates, so that a fetch need not scan all of them.
    written: BTreeSet<ExecutionId>,
}

#[derive(Debug, Default)]
struct ExecutionLog {
    lines: Vec<pb::BizLogLine>,
    progress: Option<pb::ExecutionProgress>,
    /// The number of the last line.
    number: u64,
    bytes: u64,
    /// The most recent lines beyond the limit, which are not numbered yet. Newer lines evict older ones.
    tail: VecDeque<pb::BizLogLine>,
    tail_bytes: u64,
    dropped: u64,
}

/// The log lines and progress reported since the last fetch.
#[derive(Debug, Default)]
pub(super) struct JournalUpdates {
    pub(super) lines: Vec<(ExecutionId, Vec<pb::BizLogLine>)>,
    pub(super) progress: Vec<pb::ExecutionProgress>,
}

impl Journal {
    /// Keeps lines of `level` and above.
    pub(super) fn new(clock: Arc<dyn Clock>, level: BizLogLevel) -> Journal {
        let bytes_max = AtomicU64::new(LINES_BYTES_DEFAULT);
        Journal { clock, level, bytes_max, logs: Mutex::default(), written: Notify::new() }
    }

    pub(super) fn set_bytes_max(&self, bytes: u64) {
        self.bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// Creates the buffer of an execution. Lines of an execution without a buffer are discarded.
    pub(super) fn open(&self, execution: ExecutionId) {
        self.logs.lock().by_execution.insert(execution, ExecutionLog::default());
    }

    /// Removes the buffer and returns its remaining lines, with an extra line that counts the dropped bytes
    /// if there are any.
    pub(super) fn close(&self, execution: ExecutionId) -> Vec<pb::BizLogLine> {
        let Some(mut log) = self.logs.lock().by_execution.remove(&execution) else { return Vec::new() };
        if log.dropped > 0 {
            log.number += 1;
            let text = format!("{} bytes dropped", log.dropped);
            log.lines.push(self.stamp(log.number, BizLogLevel::Warn, text));
        }
        for line in log.tail {
            log.number += 1;
            log.lines.push(pb::BizLogLine { number: log.number, ..line });
        }
        log.lines
    }

    /// Waits until an execution logs a line or reports progress.
    pub(super) async fn written(&self) {
        self.written.notified().await;
    }

    pub(super) fn fetch(&self) -> JournalUpdates {
        let mut updates = JournalUpdates::default();
        let mut logs = self.logs.lock();
        for execution in std::mem::take(&mut logs.written) {
            let Some(log) = logs.by_execution.get_mut(&execution) else { continue };
            if !log.lines.is_empty() {
                updates.lines.push((execution, std::mem::take(&mut log.lines)));
            }
            updates.progress.extend(log.progress.take());
        }
        updates
    }

    pub(super) fn progress(&self, progress: pb::ExecutionProgress) {
        let execution = ExecutionId::from_u64(progress.execution);
        let mut logs = self.logs.lock();
        if let Some(log) = logs.by_execution.get_mut(&execution) {
            log.progress = Some(progress);
            self.announce(logs, execution);
        }
    }

    fn line(&self, execution: ExecutionId, level: BizLogLevel, text: String) {
        let text = excerpt(text, LINE_BYTES_MAX);
        let mut logs = self.logs.lock();
        let Some(log) = logs.by_execution.get_mut(&execution) else { return };
        let (bytes, bytes_max) = (cost(&text), self.bytes_max.load(Ordering::Relaxed));
        let tail_bytes_max = bytes_max / TAIL_DIVISOR;
        let is_full = !log.tail.is_empty() || log.dropped > 0;
        if is_full || log.bytes + bytes > bytes_max - tail_bytes_max {
            log.tail_bytes += bytes;
            log.tail.push_back(self.stamp(0, level, text));
            while log.tail_bytes > tail_bytes_max {
                let Some(line) = log.tail.pop_front() else { break };
                log.tail_bytes -= cost(&line.text);
                log.dropped += line.text.len() as u64;
            }
            return;
        }
        log.bytes += bytes;
        log.number += 1;
        log.lines.push(self.stamp(log.number, level, text));
        self.announce(logs, execution);
    }

    /// Wakes the main loop, unless it has yet to fetch an earlier update of this execution.
    fn announce(&self, mut logs: MutexGuard<'_, ExecutionLogs>, execution: ExecutionId) {
        let is_first = logs.written.insert(execution);
        drop(logs);
        if is_first {
            self.written.notify_one();
            share_woken_task();
        }
    }

    fn stamp(&self, number: u64, level: BizLogLevel, text: String) -> pb::BizLogLine {
        line_to_wire(number, BizLogLine { at: self.clock.wall(), level, text })
    }
}

fn cost(text: &str) -> u64 {
    text.len() as u64 + LINE_OVERHEAD
}

#[cfg(test)]
mod tests {
    use raftsman_domain::SystemClock;

    use super::*;

    fn texts(lines: &[pb::BizLogLine]) -> Vec<(u64, &str)> {
        lines.iter().map(|line| (line.number, line.text.as_str())).collect()
    }

    #[test]
    fn overflow_keeps_first_and_last_lines_and_counts_the_rest() {
        let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Debug));
        // This leaves 75 bytes for the first lines and 25 for the last.
        journal.set_bytes_max(100);
        let execution = ExecutionId::from_u64(7);
        journal.open(execution);
        let logger = BizLogger::new(execution, Arc::clone(&journal));
        logger.info("one");
        logger.warn(format_args!("{}", "two"));
        assert_eq!(texts(&journal.fetch().lines[0].1), [(1, "one"), (2, "two")]);
        logger.info("three is longer than that");
        logger.info("four");
        assert!(journal.fetch().lines.is_empty(), "lines beyond the limit are held until the end");
        logger.info("five");
        let lines = journal.close(execution);
        assert_eq!(texts(&lines), [(3, "29 bytes dropped"), (4, "five")]);
        logger.info("after the end");
        assert!(journal.fetch().lines.is_empty());
    }

    #[test]
    fn lines_just_beyond_the_limit_are_sent_at_the_end() {
        let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Debug));
        journal.set_bytes_max(80);
        let execution = ExecutionId::from_u64(7);
        journal.open(execution);
        let logger = BizLogger::new(execution, Arc::clone(&journal));
        ["one", "two", "three", "four"].into_iter().for_each(|line| logger.info(line));
        assert_eq!(texts(&journal.close(execution)), [(1, "one"), (2, "two"), (3, "three"), (4, "four")]);
    }

    #[test]
    fn lines_belong_to_the_execution_whose_logger_wrote_them() {
        let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Debug));
        let [five, six] = [5, 6].map(ExecutionId::from_u64);
        journal.open(five);
        journal.open(six);
        let [of_five, of_six] = [five, six].map(|execution| BizLogger::new(execution, Arc::clone(&journal)));
        // Execution six was opened last, but that must not redirect five's lines.
        of_six.info("six begins");
        of_five.info("five goes on");
        of_six.info("six goes on");
        assert_eq!(texts(&journal.close(five)), [(1, "five goes on")]);
        assert_eq!(texts(&journal.close(six)), [(1, "six begins"), (2, "six goes on")]);
    }

    #[test]
    fn lines_below_the_level_are_not_written() {
        let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Warn));
        let execution = ExecutionId::from_u64(7);
        journal.open(execution);
        let logger = BizLogger::new(execution, Arc::clone(&journal));
        logger.debug("one");
        logger.info("two");
        logger.warn("three");
        logger.error("four");
        assert_eq!(texts(&journal.close(execution)), [(1, "three"), (2, "four")]);
    }

    #[test]
    fn only_the_latest_progress_is_fetched() {
        let journal = Journal::new(Arc::new(SystemClock), BizLogLevel::Debug);
        let execution = ExecutionId::from_u64(7);
        journal.open(execution);
        let progress =
            |done| pb::ExecutionProgress { execution: 7, done, total: 10, message: format!("row {done}") };
        journal.progress(progress(1));
        journal.progress(progress(2));
        assert_eq!(journal.fetch().progress, [progress(2)]);
        assert!(journal.fetch().progress.is_empty());
    }
}
