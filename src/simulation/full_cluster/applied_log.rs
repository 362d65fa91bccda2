//! The reference copy of the applied log. The first JobTracker to apply an entry records it. Every later
//! application, including a replay after a restart, must have the same entry, replies and digest.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::Timestamp;
use raftsman_state_machine::{Command, LogEntry, Reply, StateMachine};
use raftsman_storage::AppliedEntry;

use super::super::history::{CheckFailure, History};
use super::super::replica::open_machine;
use super::super::workload::Workload;

#[derive(Debug)]
struct LogRecord {
    term: u64,
    entry: Option<Arc<LogEntry>>,
    replies: Arc<[Reply]>,
    digest: u64,
}

#[derive(Debug)]
pub(super) struct AppliedLog {
    records: BTreeMap<u64, LogRecord>,
    /// All entries before this index have been passed to the history checker.
    checked: u64,
    /// The highest index that each host has applied.
    highest: BTreeMap<usize, u64>,
    /// A replica without faults that has applied exactly those entries. The checks of a workload read the tables after
    /// every entry, whereas a JobTracker applies several at once.
    pub(super) machine: StateMachine,
}

impl AppliedLog {
    pub(super) fn new() -> AppliedLog {
        AppliedLog {
            records: BTreeMap::new(),
            checked: 0,
            highest: BTreeMap::new(),
            machine: open_machine(Arc::default()),
        }
    }

    /// Records a host's position. Returns whether it has skipped entries, which it can do only by installing a snapshot.
    pub(super) fn advance(&mut self, host: usize, index: u64) -> bool {
        let highest = self.highest.entry(host).or_insert(index);
        let has_skipped = index > *highest + 1;
        *highest = index.max(*highest);
        has_skipped
    }

    /// Records that a host applied an entry.
    ///
    /// # Errors
    /// Fails if an earlier application at the same index differs.
    pub(super) fn record(&mut self, host: usize, applied: AppliedEntry) -> Result<(), CheckFailure> {
        let (index, term) = (applied.log_id.index, applied.log_id.leader_id.term);
        let Some(outcome) = applied.outcome else {
            return Err(format!("A1: entry {index} was applied without an outcome"));
        };
        let Some(record) = self.records.get(&index) else {
            let record =
                LogRecord { term, entry: applied.entry, replies: outcome.replies, digest: outcome.digest };
            self.records.insert(index, record);
            return Ok(());
        };
        let differs = |part: &str, first: String, then: String| {
            Err(format!(
                "A1: n{} applied entry {index} with a different {part}: {then} instead of {first}",
                host + 1
            ))
        };
        if record.term != term {
            return differs("term", record.term.to_string(), term.to_string());
        }
        if record.entry != applied.entry {
            return differs("content", format!("{:?}", record.entry), format!("{:?}", applied.entry));
        }
        if record.replies != outcome.replies {
            return differs("reply", format!("{:?}", record.replies), format!("{:?}", outcome.replies));
        }
        if record.digest != outcome.digest {
            return differs("digest", format!("{:016x}", record.digest), format!("{:016x}", outcome.digest));
        }
        Ok(())
    }

    /// Passes the newly contiguous entries to the history checker. `true_time` is the latest time that an
    /// entry may carry.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn feed_history(
        &mut self,
        workload: &mut Workload,
        history: &mut History,
        true_time: Timestamp,
    ) -> Result<(), CheckFailure> {
        while let Some(record) = self.records.get(&self.checked) {
            if let Some(entry) = &record.entry {
                history.true_time = true_time;
                let applied =
                    self.machine.apply(self.checked, entry).expect("a disk in memory does not fail");
                if applied.replies[..] != record.replies[..] || self.machine.digest() != record.digest {
                    return Err(format!(
                        "A1: a replica without faults has another result for entry {}",
                        self.checked
                    ));
                }
                workload.check_entry((entry, &applied), &self.machine, history)?;
            } else if self.checked > 0 {
                self.machine.skip(self.checked);
            }
            self.checked += 1;
        }
        Ok(())
    }

    pub(super) fn entries(&self) -> u64 {
        self.checked
    }

    /// Checks an acknowledgement that `command` was applied at `index` with `reply`.
    ///
    /// # Errors
    /// Fails if the log disagrees.
    pub(super) fn check_acknowledgement(
        &self,
        index: u64,
        command: &Command,
        reply: &Reply,
    ) -> Result<(), CheckFailure> {
        let record = self.records.get(&index).filter(|_| index < self.checked);
        let record = record.ok_or_else(|| {
            format!("B1: a command was acknowledged at {index}, which no node applied: {command:?}")
        })?;
        let has = |record: &LogRecord, reply: &Reply| {
            let commands = record.entry.iter().flat_map(|entry| &entry.commands);
            commands
                .zip(record.replies.iter())
                .any(|(at, response)| at.command == *command && response == reply)
        };
        // A leader that rejects submits responds to a retry with the stored reply, and logs nothing.
        let found = has(record, reply)
            || matches!(reply, Reply::Duplicate(first)
                if self.records.range(..=index).any(|(_, earlier)| has(earlier, first)));
        if found {
            Ok(())
        } else {
            Err(format!(
                "B1: a command was acknowledged at {index} as {reply:?}, but the log disagrees: \
             {command:?}"
            ))
        }
    }

    /// Returns the index of a command in the log, if it is there.
    pub(super) fn index_of(&self, wanted: &Command) -> Option<u64> {
        let has = |record: &LogRecord| {
            record.entry.as_ref().is_some_and(|entry| entry.commands.iter().any(|it| it.command == *wanted))
        };
        self.records.iter().find(|(_, record)| has(record)).map(|(index, _)| *index)
    }
}
