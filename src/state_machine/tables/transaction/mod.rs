//! The transaction of one command: an overlay of uncommitted writes over the tables.
//!
//! Reads see the command's own writes, but the indexes show the state before the command. The overlay is
//! committed as a whole when the command finishes, so a command is never partially applied.

mod finished_runs;
mod partial_reads;
mod secret_kinds;
mod trees;

use std::convert::Infallible;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{
    AlarmRule, AlarmTarget, ClientId, Identity, JobId, JobSpec, NodeGroup, Position, RequestId, RunId,
    SessionId, TaskId, Timestamp, TokenId,
};

use super::base_store::BaseError;
use super::job_log;
use super::read_cache::ReadCache;
use super::read_rows::{ReadRows, wrong_table};
use super::row_reader::Rows;
use super::state::Tables;
use super::write_set::{Write, WriteSet};
use crate::index::active::Indexes;
use crate::index::retained_runs::RetainedRuns;
use crate::schema::audit::AuditRange;
use crate::schema::effect::Effect;
use crate::schema::extension::MetaExtension;
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::limits::{JOB_LINES_MAX, Limits};
use crate::schema::revision::RevisionRow;
use crate::schema::row::{
    ActiveRun, ClientRow, FeedbackGroupRow, FeedbackRow, GroupRow, HistoryRow, Hold, JobLogKind, JobLogRow,
    JobRow, LoggedOperation, MetaRow, OldSpecRow, PeriodicRow, RequestRow, Requester, Row, SessionReplyRow,
    TrackerRow,
};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::TargetRow;

/// Generates the ids of one log entry from its index plus the id base, and an ordinal that counts the ids
/// within the entry.
#[derive(Debug)]
pub(crate) struct IdGenerator {
    index: u64,
    next_ordinal: u32,
}

impl IdGenerator {
    pub(crate) fn of_entry(id_base: u64, index: u64) -> IdGenerator {
        IdGenerator { index: id_base + index, next_ordinal: 0 }
    }

    fn next(&mut self) -> Position {
        let position = Position::new(self.index, self.next_ordinal);
        self.next_ordinal += 1;
        position
    }
}

/// The uncommitted writes of one command, with typed access to the tables.
#[derive(Debug)]
pub(crate) struct Change<'a> {
    tables: &'a Tables,
    read_cache: ReadCache<'a>,
    ids: &'a mut IdGenerator,
    effects: &'a mut Vec<Effect>,
    writes: &'a mut WriteSet,
    meta: MetaRow,
    /// The position in the write set of the most recently started row of finished runs.
    finished: Option<usize>,
    /// The position in the write set of the most recently changed group counters.
    counters_position: Option<usize>,
    /// The node groups that this command has found to have many alarms of a rule. Deleting an alarm clears the list.
    pub(crate) groups_with_many_alarms: Vec<(AlarmRule, NodeGroup)>,
    caller: String,
    caller_token: Option<TokenId>,
}

/// Reads see the command's own writes.
impl ReadRows for Change<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        match self.writes.get(key) {
            Some(write) => Ok(write.new.clone()),
            None if self.writes.is_range_deleted(key) => Ok(None),
            None => self.read_cache.get(key),
        }
    }
}

impl<'a> Change<'a> {
    /// Starts a change. `writes` must be empty.
    pub(crate) fn new(
        tables: &'a Tables,
        ids: &'a mut IdGenerator,
        effects: &'a mut Vec<Effect>,
        writes: &'a mut WriteSet,
    ) -> Change<'a> {
        Change {
            tables,
            read_cache: ReadCache::new(tables),
            ids,
            effects,
            writes,
            meta: *tables.meta(),
            finished: None,
            counters_position: None,
            groups_with_many_alarms: Vec::new(),
            caller: String::new(),
            caller_token: None,
        }
    }

    /// Returns the meta row if the command changed it, and the rows that were read from disk.
    pub(crate) fn finish(self) -> (Option<MetaRow>, impl Iterator<Item = (Key, Row)> + use<>) {
        (Some(self.meta).filter(|meta| meta != self.tables.meta()), self.read_cache.finish())
    }

    /// Cluster time: the greatest `at` of all entries so far, this one included.
    pub(crate) fn now(&self) -> Timestamp {
        self.meta.now
    }

    /// Lets a plan use the current time, which is later than the last entry of an idle cluster.
    pub(crate) fn advance_time(&mut self, now: Timestamp) {
        self.meta.now = self.meta.now.max(now);
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.tables.meta().limits
    }

    pub(crate) fn set_limits(&mut self, limits: Limits) {
        self.meta.limits = limits;
    }

    pub(crate) fn feature_level(&self) -> u32 {
        self.meta.feature_level
    }

    pub(crate) fn set_feature_level(&mut self, level: u32) {
        self.meta.feature_level = level;
    }

    /// The name of the command's caller, for revisions and approvals. It is empty unless the envelope names one.
    pub(crate) fn caller(&self) -> &str {
        &self.caller
    }

    pub(crate) fn set_caller(&mut self, name: String) {
        self.caller = name;
    }

    /// The token or login session of the caller of an audited command.
    pub(crate) fn caller_token(&self) -> Option<&TokenId> {
        self.caller_token.as_ref()
    }

    pub(crate) fn set_caller_token(&mut self, id: TokenId) {
        self.caller_token = Some(id);
    }

    /// The session at which the last `Expire` stopped scanning for expired client sessions.
    pub(crate) fn clients_swept(&self) -> ClientId {
        self.tables.meta().clients_swept
    }

    #[expect(clippy::unnecessary_wraps, reason = "it has the same signature as the other write methods")]
    pub(crate) fn sweep_clients_from(&mut self, next: ClientId) -> Result<(), BaseError> {
        self.meta.clients_swept = next;
        Ok(())
    }

    /// The range of retained audit records.
    pub(crate) fn audit(&mut self) -> &mut AuditRange {
        &mut self.meta.audit
    }

    /// The number of retained node events.
    pub(crate) fn node_events(&mut self) -> &mut u64 {
        &mut self.meta.node_events
    }

    /// The total size of the stored job log lines.
    pub(crate) fn job_log_bytes(&mut self) -> &mut u64 {
        &mut self.meta.job_log_bytes
    }

    /// The counters that feature levels from 8 on added to the meta row.
    pub(crate) fn meta_extension(&mut self) -> &mut MetaExtension {
        &mut self.meta.extension
    }

    /// The length of the queue of notifications.
    pub(crate) fn queued_alarms(&self) -> u32 {
        self.meta.extension.queued_alarms
    }

    /// The number of statistics rows.
    pub(crate) fn stats_rows(&self) -> u64 {
        self.meta.stats_rows
    }

    /// Writes a statistics row, and counts it if it is new.
    pub(crate) fn put_stats(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        if self.get(&key)?.is_none() {
            self.meta.stats_rows += 1;
        }
        self.put(key, row)
    }

    /// Deletes a statistics row, which must exist.
    pub(crate) fn delete_stats(&mut self, key: Key) -> Result<(), BaseError> {
        self.meta.stats_rows = self.meta.stats_rows.saturating_sub(1);
        self.delete(key)
    }

    /// The retained run counts of each node group.
    pub(crate) fn retained_runs(&self) -> &'a RetainedRuns {
        &self.tables.retained_runs
    }

    /// Returns the end time of the group's first run that finished at or after `from`, or the current time if
    /// there is none. It ignores this command's writes.
    pub(crate) fn first_finished(&self, group: &NodeGroup, from: Timestamp) -> Result<Timestamp, BaseError> {
        self.tables.first_finished(group, from)
    }

    /// Returns the rows before this command if their write buffers hold all changes after the entry `index`.
    /// That differs between replicas, so the caller may use it to avoid a disk read but must not let it
    /// change a result.
    pub(crate) fn buffers_since(&self, index: u64) -> Option<&'a Rows<'static>> {
        (self.tables.on_disk_up_to() <= index).then_some(&self.tables.rows)
    }

    /// The rows as they were before this command.
    pub(crate) fn rows_before(&self) -> &'a Rows<'static> {
        &self.tables.rows
    }

    /// The tables as they were before this command.
    pub(crate) fn tables_before(&self) -> &'a Tables {
        self.tables
    }

    /// The indexes as they were before this command.
    pub(crate) fn indexes(&self) -> &'a Indexes {
        self.tables.indexes()
    }

    pub(crate) fn new_id(&mut self) -> Position {
        self.ids.next()
    }

    /// Emits an effect. Consecutive duplicates are dropped, for example when many runs of a group become
    /// ready.
    pub(crate) fn effect(&mut self, effect: Effect) {
        if self.effects.last() != Some(&effect) {
            self.effects.push(effect);
        }
    }

    pub(crate) fn has(&self, key: &Key) -> Result<bool, BaseError> {
        Ok(self.get(key)?.is_some())
    }

    /// Prefetches the rows of these runs and their jobs.
    pub(crate) fn prefetch_runs(&self, runs: impl Iterator<Item = RunId>) -> Result<(), BaseError> {
        let old = runs.filter(|run| self.tables.may_be_on_disk(run.job));
        self.prefetch(old.flat_map(|run| [Key::Job(run.job), Key::Active(run)]))
    }

    /// Prefetches the rows that settling or planning the occurrences of these jobs reads.
    pub(crate) fn prefetch_schedules(&self, jobs: impl Iterator<Item = JobId>) -> Result<(), BaseError> {
        let old = jobs.filter(|job| self.tables.may_be_on_disk(*job));
        self.prefetch(old.flat_map(|job| [Key::Job(job), Key::Periodic(job)]))
    }

    /// Prefetches the rows that ending these runs reads.
    pub(crate) fn prefetch_ending_runs(&self, runs: impl Iterator<Item = RunId>) -> Result<(), BaseError> {
        let old = Vec::from_iter(runs.filter(|run| self.tables.may_be_on_disk(run.job)));
        if old.len() < 2 {
            return Ok(());
        }
        self.prefetch_runs(old.iter().copied())?;
        let mut keys = Vec::new();
        for run in old {
            if self.active_run(run)?.is_some_and(|live| live.periodic) {
                keys.extend([Key::Periodic(run.job), Key::RunSummary(run.job)]);
            }
        }
        self.prefetch(keys.into_iter())
    }

    /// Prefetches these rows.
    pub(crate) fn prefetch(&self, keys: impl Iterator<Item = Key>) -> Result<(), BaseError> {
        self.read_cache.prefetch(keys)
    }

    /// Returns the first `limit` rows of a range, including this command's own writes.
    pub(crate) fn scan(&self, from: &Key, to: &Key, limit: usize) -> Result<Vec<(Key, Row)>, BaseError> {
        self.scan_weighted(from, to, limit, |_| 1)
    }

    /// Like [`Change::scan`], but stops when the total weight of the rows reaches `limit`.
    fn scan_weighted(
        &self,
        from: &Key,
        to: &Key,
        limit: usize,
        weight: impl Fn(&Row) -> usize,
    ) -> Result<Vec<(Key, Row)>, BaseError> {
        let mut written = self.writes.range(from, to).into_iter().peekable();
        let mut stored = self.tables.scan(Bound::Included(from), to).peekable();
        let (mut rows, mut weighed) = (Vec::new(), 0);
        while weighed < limit {
            let own = match (written.peek(), stored.peek()) {
                (Some((own, _)), Some(Ok((other, _)))) => *own <= other,
                (own, other) => own.is_some() && other.is_none(),
            };
            let row = if own {
                let Some((key, write)) = written.next() else { break };
                stored.next_if(|other| matches!(other, Ok((other, _)) if other == key));
                write.new.clone().map(|row| (key.clone(), row))
            } else {
                let Some(row) = stored.next() else { break };
                Some(row?).filter(|(key, _)| !self.writes.is_range_deleted(key))
            };
            weighed += row.as_ref().map_or(0, |(_, row)| weight(row));
            rows.extend(row);
        }
        Ok(rows)
    }

    fn put(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        self.write(key, Some(row))
    }

    pub(crate) fn delete(&mut self, key: Key) -> Result<(), BaseError> {
        if matches!(key, Key::Alarm(..)) {
            self.groups_with_many_alarms.clear();
        }
        self.write(key, None)
    }

    /// Deletes all rows in the range `from..to`. Both keys must be in the same table, and that table must not
    /// be indexed.
    pub(crate) fn delete_range(&mut self, from: Key, to: Key) {
        self.groups_with_many_alarms.clear();
        debug_assert!(from.tag() == to.tag() && !Indexes::is_indexed(&from), "{from:?} to {to:?}");
        self.writes.delete_range(from, to);
    }

    fn write(&mut self, key: Key, new: Option<Row>) -> Result<(), BaseError> {
        self.writes.put(key, new, |key, new| {
            let old = self.read_cache.old_indexed_row(key)?;
            Ok(Write { new, old, is_new: false })
        })
    }

    /// Writes a row whose key contains a newly generated id, so that no old row needs to be looked up.
    pub(crate) fn put_new(&mut self, key: Key, row: Row) {
        let put = self
            .writes
            .put(key, Some(row), |_, new| Ok::<_, Infallible>(Write { new, old: None, is_new: true }));
        put.unwrap_or_else(|never| match never {});
    }
}

impl Change<'_> {
    /// Returns the stored notification targets, sorted by name.
    pub(crate) fn targets(&self) -> Result<Vec<(AlarmTarget, TargetRow)>, BaseError> {
        let (from, to) = Key::targets();
        self.scan(&from, &to, usize::MAX)?.into_iter().map(super::table_scans::named_target).collect()
    }

    pub(crate) fn put_set_member(
        &mut self,
        group: &NodeGroup,
        task: &TaskId,
        row: SetMemberRow,
    ) -> Result<(), BaseError> {
        self.put(Key::SetMember(group.clone(), task.clone()), Row::SetMember(Box::new(row)))
    }

    pub(crate) fn put_target(&mut self, name: &AlarmTarget, row: TargetRow) -> Result<(), BaseError> {
        self.put(Key::Target(name.clone()), Row::Target(Box::new(row)))
    }

    pub(crate) fn put_revision(
        &mut self,
        job: JobId,
        revision: u32,
        row: RevisionRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Revision(job, revision), Row::Revision(Arc::new(row)))
    }

    pub(crate) fn put_run_summary(&mut self, job: JobId, row: RunSummaryRow) -> Result<(), BaseError> {
        self.put(Key::RunSummary(job), Row::RunSummary(Arc::new(row)))
    }

    pub(crate) fn put_job(&mut self, job: JobId, mut row: JobRow) -> Result<(), BaseError> {
        self.hide_changed_job(job, &mut row)?;
        self.put(Key::Job(job), Row::Job(Arc::new(row)))
    }

    /// Writes a newly created job.
    pub(crate) fn put_new_job(&mut self, job: JobId, mut row: JobRow) {
        self.hide_new_job(&mut row);
        self.put_new(Key::Job(job), Row::Job(Arc::new(row)));
    }

    pub(crate) fn put_old_spec(
        &mut self,
        job: JobId,
        revision: u32,
        row: OldSpecRow,
    ) -> Result<(), BaseError> {
        self.put(Key::OldSpec(job, revision), Row::OldSpec(row))
    }

    pub(crate) fn put_task_key(&mut self, spec: &JobSpec, job: JobId) -> Result<(), BaseError> {
        self.put(Key::TaskKey(spec.node_group.clone(), spec.task_id.clone()), Row::TaskKey(job))
    }

    pub(crate) fn put_active(&mut self, run: RunId, row: ActiveRun) -> Result<(), BaseError> {
        self.put(Key::Active(run), Row::Active(Arc::new(row)))
    }

    /// Writes a run whose number has never been used.
    pub(crate) fn put_new_active(&mut self, run: RunId, row: ActiveRun) {
        self.put_new(Key::Active(run), Row::Active(Arc::new(row)));
    }

    pub(crate) fn put_periodic(&mut self, job: JobId, row: PeriodicRow) -> Result<(), BaseError> {
        self.put(Key::Periodic(job), Row::Periodic(Arc::new(row)))
    }

    pub(crate) fn put_history(&mut self, run: RunId, row: HistoryRow) -> Result<(), BaseError> {
        self.put(Key::History(run), Row::History(Arc::new(row)))
    }

    /// Updates the history row of a run that finished earlier. Passing the old row lets the job log feed emit
    /// only the new lines.
    pub(crate) fn update_history(
        &mut self,
        run: RunId,
        old: Arc<HistoryRow>,
        row: HistoryRow,
    ) -> Result<(), BaseError> {
        self.put_history(run, row)?;
        if let Some(write) = self.writes.get_mut(&Key::History(run)) {
            write.old.get_or_insert(Row::History(old));
        }
        Ok(())
    }

    pub(crate) fn put_tracker(
        &mut self,
        group: &NodeGroup,
        identity: &Identity,
        row: TrackerRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Tracker(group.clone(), identity.clone()), Row::Tracker(Arc::new(row)))
    }

    /// Writes a row of any of the three tables of pauses.
    pub(crate) fn put_pause(&mut self, key: Key, row: Hold) -> Result<(), BaseError> {
        self.put(key, Row::Paused(Box::new(row)))
    }

    pub(crate) fn put_client(&mut self, client: ClientId, row: ClientRow) -> Result<(), BaseError> {
        self.put(Key::Client(client), Row::Client(row))
    }

    pub(crate) fn put_session_reply(
        &mut self,
        client: ClientId,
        sequence: u64,
        row: SessionReplyRow,
    ) -> Result<(), BaseError> {
        self.put(Key::SessionReply(client, sequence), Row::SessionReply(Box::new(row)))
    }

    pub(crate) fn put_request(&mut self, request: &RequestId, row: RequestRow) -> Result<(), BaseError> {
        self.put(Key::RequestAge(row.at, request.clone()), Row::RequestAge)?;
        self.put(Key::Request(request.clone()), Row::Request(Box::new(row)))
    }

    /// Writes the tombstone of a job whose remaining rows `Expire` will delete.
    pub(crate) fn put_deleted(&mut self, job: JobId, group: NodeGroup) -> Result<(), BaseError> {
        self.put(Key::Deleted(job), Row::Deleted(group))
    }

    /// Writes a row of a table that has no typed setter, such as the expiry index or the job log.
    pub(crate) fn put_untyped(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        self.put(key, row)
    }

    /// Logs an operation on a job. If the job already has the maximum number of lines, its oldest line is
    /// deleted.
    pub(crate) fn log_job(
        &mut self,
        job: JobId,
        operation: LoggedOperation,
        requester: Requester,
    ) -> Result<(), BaseError> {
        let about = RunId::of_whole(job);
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        if self.scan(&from, &to, JOB_LINES_MAX)?.len() == JOB_LINES_MAX {
            job_log::purge(self, about, Position::MIN, Position::MAX, 1)?;
        }
        self.log_operation(about, operation, requester)
    }

    /// Logs an operation on a run, or on a job if `about` is a [`RunId::of_whole`].
    #[expect(clippy::unnecessary_wraps, reason = "it has the same signature as the other write methods")]
    pub(crate) fn log_operation(
        &mut self,
        about: RunId,
        operation: LoggedOperation,
        requester: Requester,
    ) -> Result<(), BaseError> {
        let execution = match operation {
            LoggedOperation::Terminated(execution) => Some(execution),
            LoggedOperation::Updated(_)
            | LoggedOperation::Cancelled
            | LoggedOperation::Suspended
            | LoggedOperation::Resumed
            | LoggedOperation::Triggered(_)
            | LoggedOperation::Retried(_)
            | LoggedOperation::Dismissed => None,
        };
        let row =
            JobLogRow { at: self.now(), execution, kind: JobLogKind::Operation { operation, requester } };
        job_log::write(self, about, row);
        Ok(())
    }

    /// Changes a group's counters.
    pub(crate) fn count(
        &mut self,
        group: &NodeGroup,
        change: impl FnOnce(&mut GroupRow),
    ) -> Result<(), BaseError> {
        // Fast path: a batch updates the same counters several times per job.
        let last = self.counters_position.and_then(|position| self.writes.at(position));
        if !matches!(last, Some((Key::Group(last), _)) if last == group) {
            self.counters_position = self.writes.position(&Key::Group(group.clone()));
        }
        if let Some(position) = self.counters_position
            && let Some((_, Write { new: Some(Row::Group(row)), .. })) = self.writes.at(position)
        {
            change(row);
            return Ok(());
        }
        let mut row = self.group_row(group)?.unwrap_or_default();
        change(&mut row);
        let key = Key::Group(group.clone());
        self.put(key.clone(), Row::Group(row))?;
        self.counters_position = self.writes.position(&key);
        Ok(())
    }

    pub(crate) fn put_feedback(
        &mut self,
        group: &NodeGroup,
        run: RunId,
        row: FeedbackRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Feedback(group.clone(), run), Row::Feedback(Arc::new(row)))
    }

    /// Changes the feedback counters of a JobClient group. `change` receives their current values.
    pub(crate) fn count_feedback(
        &mut self,
        group: &NodeGroup,
        change: impl FnOnce(&mut FeedbackGroupRow),
    ) -> Result<(), BaseError> {
        let mut row = self.feedback_group_row(group)?.unwrap_or_default();
        change(&mut row);
        self.put(Key::FeedbackGroup(group.clone()), Row::FeedbackGroup(row))
    }

    /// The specification that a run of this revision uses.
    pub(crate) fn spec_of(&self, job: JobId, revision: u32) -> Result<Arc<JobSpec>, BaseError> {
        let missing = || BaseError::Corrupt {
            key: format!("{job} revision {revision}"),
            problem: "the row is missing".into(),
        };
        let newest = self.job(job)?.ok_or_else(missing)?;
        if newest.revision == revision {
            return Ok(Arc::clone(&newest.spec));
        }
        self.old_spec(job, revision)?.map(|old| old.spec).ok_or_else(missing)
    }

    /// Whether the node group has any job, active or finished.
    pub(crate) fn has_job_in(&self, group: &NodeGroup) -> Result<bool, BaseError> {
        let (from, to) = Key::task_key_range(group);
        let finished = |at| Key::Finished(group.clone(), at, RunId::default());
        Ok(!self.scan(&from, &to, 1)?.is_empty()
            || !self.scan(&finished(Timestamp::ZERO), &finished(Timestamp::MAX), 1)?.is_empty())
    }

    /// Returns the active runs of a job.
    pub(crate) fn active_runs(&self, job: JobId) -> Result<Vec<(RunId, Arc<ActiveRun>)>, BaseError> {
        let (from, to) =
            (Key::Active(RunId { job, number: 0 }), Key::Active(RunId { job, number: u64::MAX }));
        let rows = self.scan(&from, &to, usize::MAX)?;
        let active = |(key, row)| match (key, row) {
            (Key::Active(run), Row::Active(active)) => Ok((run, active)),
            (key, _) => Err(wrong_table(&key)),
        };
        rows.into_iter().map(active).collect()
    }

    /// Returns the TaskTracker whose current session this is, if it is online.
    pub(crate) fn online(
        &self,
        session: SessionId,
    ) -> Result<Option<(NodeGroup, Identity, Arc<TrackerRow>)>, BaseError> {
        let Some((group, identity)) = self.indexes().session(session) else { return Ok(None) };
        let row = self.tracker(group, identity)?.filter(|row| row.session == session && row.is_online());
        Ok(row.map(|row| (group.clone(), identity.clone(), row)))
    }
}
