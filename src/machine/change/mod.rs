//! The transaction of one command: an overlay of uncommitted writes over the tables.
//!
//! Reads see the command's own writes, but the indexes show the state before the command. The overlay is
//! committed as a whole when the command finishes, so a command is never partially applied.

mod parts;

use std::convert::Infallible;
use std::ops::Bound;
use std::sync::Arc;

use super::alarm::{AlarmRow, SilenceRow};
use super::audit::{AuditRow, AuditSpan};
use super::base::BaseError;
use super::before::Before;
use super::effect::Effect;
use super::finished::Finished;
use super::index::Indexes;
use super::job_log;
use super::kept_runs::KeptRuns;
use super::key::Key;
use super::limits::{JOB_LINES_MAX, Limits};
use super::row::{
    AnswerRow, BodyRow, ClientRow, FeedbackGroupRow, FeedbackRow, GroupRow, Hold, JobAct, JobLogKind,
    JobLogRow, JobRow, LedgerRow, LiveRun, MetaRow, PeriodicRow, RequestRow, Row, TrackerRow, Why,
};
use super::rows::Rows;
use super::stats::GroupStats;
use super::tables::Tables;
use super::token::TokenRow;
use super::writes::{Write, Writes};
use crate::domain::{
    AlarmRule, AlarmSubject, ClientId, Identity, JobId, JobSpec, Millis, NodeGroup, Position, RequestId,
    RunId, SessionId, TaskId, Timestamp, TokenId,
};
use crate::planted::{self, Bug};

/// Generates the ids of one log entry from its index plus the id base, and an ordinal that counts the ids
/// within the entry.
#[derive(Debug)]
pub(super) struct Ids {
    index: u64,
    next_ordinal: u32,
}

impl Ids {
    pub(super) fn of_entry(id_base: u64, index: u64) -> Ids {
        let index = if planted::is(Bug::IdsRestart) { index % 500 } else { index };
        Ids { index: id_base + index, next_ordinal: 0 }
    }

    fn next(&mut self) -> Position {
        let position = Position::new(self.index, self.next_ordinal);
        self.next_ordinal += 1;
        position
    }
}

/// The uncommitted writes of one command, with typed access to the tables.
#[derive(Debug)]
pub(super) struct Change<'a> {
    tables: &'a Tables,
    before: Before<'a>,
    ids: &'a mut Ids,
    effects: &'a mut Vec<Effect>,
    writes: &'a mut Writes,
    meta: MetaRow,
    /// The position in the write set of the most recently started row of finished runs.
    finished: Option<usize>,
    /// The position in the write set of the most recently changed group counters.
    counted: Option<usize>,
}

impl<'a> Change<'a> {
    /// Starts a change. `writes` must be empty.
    pub(super) fn new(
        tables: &'a Tables,
        ids: &'a mut Ids,
        effects: &'a mut Vec<Effect>,
        writes: &'a mut Writes,
    ) -> Change<'a> {
        Change {
            tables,
            before: Before::new(tables),
            ids,
            effects,
            writes,
            meta: *tables.meta(),
            finished: None,
            counted: None,
        }
    }

    /// Returns the meta row if the command changed it, and the rows that were read from disk.
    pub(super) fn finish(self) -> (Option<MetaRow>, impl Iterator<Item = (Key, Row)> + use<>) {
        (Some(self.meta).filter(|meta| meta != self.tables.meta()), self.before.finish())
    }

    /// Cluster time: the greatest `at` of all entries so far, this one included.
    pub(super) fn now(&self) -> Timestamp {
        if planted::is(Bug::ApplySeesLocalState) {
            return self.tables.meta().now + Millis::new(self.tables.sealed_layers() as u64);
        }
        self.tables.meta().now
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.tables.meta().limits
    }

    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.meta.limits = limits;
    }

    pub(super) fn feature_level(&self) -> u32 {
        self.meta.feature_level
    }

    pub(super) fn set_feature_level(&mut self, level: u32) {
        self.meta.feature_level = level;
    }

    /// The session at which the last `Expire` stopped scanning for expired client sessions.
    pub(super) fn clients_swept(&self) -> ClientId {
        self.tables.meta().clients_swept
    }

    #[expect(clippy::unnecessary_wraps, reason = "it has the same signature as the other write methods")]
    pub(super) fn sweep_clients_from(&mut self, next: ClientId) -> Result<(), BaseError> {
        self.meta.clients_swept = next;
        Ok(())
    }

    /// The range of retained audit records.
    pub(super) fn audit(&mut self) -> &mut AuditSpan {
        &mut self.meta.audit
    }

    /// The number of retained node events.
    pub(super) fn node_events(&mut self) -> &mut u64 {
        &mut self.meta.node_events
    }

    /// The total size of the stored job log lines.
    pub(super) fn job_log_bytes(&mut self) -> &mut u64 {
        &mut self.meta.job_log_bytes
    }

    /// The number of statistics rows.
    pub(super) fn stats_rows(&self) -> u64 {
        self.meta.stats_rows
    }

    /// Writes a statistics row, and counts it if it is new.
    pub(super) fn put_stats(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        if self.get(&key)?.is_none() {
            self.meta.stats_rows += 1;
        }
        self.put(key, row)
    }

    /// Deletes a statistics row, which must exist.
    pub(super) fn delete_stats(&mut self, key: Key) -> Result<(), BaseError> {
        self.meta.stats_rows = self.meta.stats_rows.saturating_sub(1);
        self.delete(key)
    }

    /// The retained run counts of each node group.
    pub(super) fn kept_runs(&self) -> &'a KeptRuns {
        &self.tables.kept_runs
    }

    /// Returns the end time of the group's first run that finished at or after `from`, or the current time if
    /// there is none. It ignores this command's writes.
    pub(super) fn first_finished(&self, group: &NodeGroup, from: Timestamp) -> Result<Timestamp, BaseError> {
        self.tables.first_finished(group, from)
    }

    /// Returns the rows before this command if their write buffers hold all changes after the entry `index`.
    /// That differs between replicas, so the caller may use it to avoid a disk read but must not let it
    /// change a result.
    pub(super) fn layers_since(&self, index: u64) -> Option<&'a Rows<'static>> {
        (self.tables.on_disk_up_to() <= index).then_some(&self.tables.rows)
    }

    /// The rows as they were before this command.
    pub(super) fn rows_before(&self) -> &'a Rows<'static> {
        &self.tables.rows
    }

    /// The indexes as they were before this command.
    pub(super) fn indexes(&self) -> &'a Indexes {
        self.tables.indexes()
    }

    pub(super) fn new_id(&mut self) -> Position {
        self.ids.next()
    }

    /// Emits an effect. Consecutive duplicates are dropped, for example when many runs of a group become
    /// ready.
    pub(super) fn effect(&mut self, effect: Effect) {
        if self.effects.last() != Some(&effect) {
            self.effects.push(effect);
        }
    }

    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        match self.writes.get(key) {
            Some(write) => Ok(write.new.clone()),
            None if self.writes.clears(key) => Ok(None),
            None => self.before.get(key),
        }
    }

    pub(super) fn has(&self, key: &Key) -> Result<bool, BaseError> {
        Ok(self.get(key)?.is_some())
    }

    /// Prefetches the rows of these runs and their jobs.
    pub(super) fn read_runs_ahead(&self, runs: impl Iterator<Item = RunId>) -> Result<(), BaseError> {
        let old = runs.filter(|run| self.tables.may_be_on_disk(run.job));
        self.read_ahead(old.flat_map(|run| [Key::Job(run.job), Key::Live(run)]))
    }

    /// Prefetches these rows.
    pub(super) fn read_ahead(&self, keys: impl Iterator<Item = Key>) -> Result<(), BaseError> {
        self.before.read_ahead(keys)
    }

    /// Returns the first `limit` rows of a range, including this command's own writes.
    pub(super) fn scan(&self, from: &Key, to: &Key, limit: usize) -> Result<Vec<(Key, Row)>, BaseError> {
        self.scan_weighed(from, to, limit, |_| 1)
    }

    /// Like [`Change::scan`], but stops when the total weight of the rows reaches `limit`.
    fn scan_weighed(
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
                Some(row?).filter(|(key, _)| !self.writes.clears(key))
            };
            weighed += row.as_ref().map_or(0, |(_, row)| weight(row));
            rows.extend(row);
        }
        Ok(rows)
    }

    fn put(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        self.write(key, Some(row))
    }

    pub(super) fn delete(&mut self, key: Key) -> Result<(), BaseError> {
        self.write(key, None)
    }

    /// Deletes all rows in the range `from..to`. Both keys must be in the same table, and that table must not
    /// be indexed.
    pub(super) fn clear(&mut self, from: Key, to: Key) {
        debug_assert!(from.tag() == to.tag() && !Indexes::watches(&from), "{from:?} to {to:?}");
        self.writes.clear(from, to);
    }

    fn write(&mut self, key: Key, new: Option<Row>) -> Result<(), BaseError> {
        self.writes.put(key, new, |key, new| {
            let old = self.before.watched(key)?;
            Ok(Write { new, old, is_new: false })
        })
    }

    /// Writes a row whose key contains a newly generated id, so that no old row needs to be looked up.
    pub(super) fn put_new(&mut self, key: Key, row: Row) {
        let put = self
            .writes
            .put(key, Some(row), |_, new| Ok::<_, Infallible>(Write { new, old: None, is_new: true }));
        put.unwrap_or_else(|never| match never {});
    }
}

/// The error for a row that is stored under a key of a different table.
fn mixed_up(key: &Key) -> BaseError {
    BaseError::Corrupt { key: format!("{key:?}"), problem: "the row belongs to a different table than its key".to_owned() }
}

/// Defines a typed getter for one table.
macro_rules! table {
    ($row:ty as $variant:ident, get $get:ident($($arg:ident: $type:ty),*) by $key:expr) => {
        pub(super) fn $get(&self, $($arg: $type),*) -> Result<Option<$row>, BaseError> {
            let key = $key;
            match self.get(&key)? {
                Some(Row::$variant(row)) => Ok(Some(row)),
                Some(_) => Err(mixed_up(&key)),
                None => Ok(None),
            }
        }
    };
}

impl Change<'_> {
    table!(Arc<JobRow> as Job, get job(job: JobId) by Key::Job(job));
    table!(BodyRow as Body, get body(job: JobId, revision: u32) by Key::Body(job, revision));
    table!(JobId as TaskKey, get task_key(group: &NodeGroup, task: &TaskId) by Key::TaskKey(group.clone(), task.clone()));
    table!(Arc<LiveRun> as Live, get live(run: RunId) by Key::Live(run));
    table!(Arc<PeriodicRow> as Periodic, get periodic(job: JobId) by Key::Periodic(job));
    table!(Arc<LedgerRow> as Ledger, get ledger(run: RunId) by Key::Ledger(run));
    table!(Arc<TrackerRow> as Tracker, get tracker(group: &NodeGroup, who: &Identity) by Key::Tracker(group.clone(), who.clone()));
    table!(Box<GroupRow> as Group, get group_row(group: &NodeGroup) by Key::Group(group.clone()));
    table!(Box<GroupRow> as Sampled, get sampled(group: &NodeGroup) by Key::Sampled(group.clone()));
    table!(Box<GroupStats> as GroupStats, get group_stats(minute: Timestamp, group: &NodeGroup) by Key::GroupStats(minute, group.clone()));
    table!(ClientRow as Client, get client(client: ClientId) by Key::Client(client));
    table!(Box<AnswerRow> as Answer, get answer(client: ClientId, sequence: u64) by Key::Answer(client, sequence));
    table!(Box<Hold> as Paused, get paused(group: &NodeGroup) by Key::Paused(group.clone()));
    table!(Box<RequestRow> as Request, get request(request: &RequestId) by Key::Request(request.clone()));
    table!(Box<AlarmRow> as Alarm, get alarm(rule: AlarmRule, subject: &AlarmSubject) by Key::Alarm(rule, subject.clone()));
    table!(Box<AuditRow> as Audit, get audit_row(number: u64) by Key::Audit(number));
    table!(Box<TokenRow> as Token, get token(id: &TokenId) by Key::Token(id.clone()));
    table!(Box<SilenceRow> as Silence, get silence(rule: AlarmRule, subject: Option<&AlarmSubject>) by Key::Silence(rule, subject.cloned()));

    /// Whether the alarm is currently silenced.
    pub(super) fn is_silenced(&self, rule: AlarmRule, subject: &AlarmSubject) -> Result<bool, BaseError> {
        let covers = |row: Option<Box<SilenceRow>>| row.is_some_and(|row| row.until > self.now());
        Ok(covers(self.silence(rule, Some(subject))?) || covers(self.silence(rule, None)?))
    }

    table!(Arc<FeedbackRow> as Feedback, get feedback(group: &NodeGroup, run: RunId) by Key::Feedback(group.clone(), run));
    table!(Box<FeedbackGroupRow> as FeedbackGroup, get feedback_group(group: &NodeGroup) by Key::FeedbackGroup(group.clone()));

    pub(super) fn put_job(&mut self, job: JobId, row: JobRow) -> Result<(), BaseError> {
        self.put(Key::Job(job), Row::Job(Arc::new(row)))
    }

    /// Writes a newly created job.
    pub(super) fn put_new_job(&mut self, job: JobId, row: JobRow) {
        self.put_new(Key::Job(job), Row::Job(Arc::new(row)));
    }

    pub(super) fn put_body(&mut self, job: JobId, revision: u32, row: BodyRow) -> Result<(), BaseError> {
        self.put(Key::Body(job, revision), Row::Body(row))
    }

    pub(super) fn put_task_key(&mut self, spec: &JobSpec, job: JobId) -> Result<(), BaseError> {
        self.put(Key::TaskKey(spec.node_group.clone(), spec.task_id.clone()), Row::TaskKey(job))
    }

    pub(super) fn put_live(&mut self, run: RunId, row: LiveRun) -> Result<(), BaseError> {
        self.put(Key::Live(run), Row::Live(Arc::new(row)))
    }

    /// Writes a run whose number has never been used.
    pub(super) fn put_new_live(&mut self, run: RunId, row: LiveRun) {
        self.put_new(Key::Live(run), Row::Live(Arc::new(row)));
    }

    pub(super) fn put_periodic(&mut self, job: JobId, row: PeriodicRow) -> Result<(), BaseError> {
        self.put(Key::Periodic(job), Row::Periodic(Arc::new(row)))
    }

    pub(super) fn put_ledger(&mut self, run: RunId, row: LedgerRow) -> Result<(), BaseError> {
        self.put(Key::Ledger(run), Row::Ledger(Arc::new(row)))
    }

    /// Updates the history row of a run that finished earlier. Passing the old row lets the job log feed emit
    /// only the new lines.
    pub(super) fn put_ledger_again(
        &mut self,
        run: RunId,
        old: Arc<LedgerRow>,
        row: LedgerRow,
    ) -> Result<(), BaseError> {
        self.put_ledger(run, row)?;
        if let Some(write) = self.writes.get_mut(&Key::Ledger(run)) {
            write.old.get_or_insert(Row::Ledger(old));
        }
        Ok(())
    }

    pub(super) fn put_tracker(
        &mut self,
        group: &NodeGroup,
        who: &Identity,
        row: TrackerRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Tracker(group.clone(), who.clone()), Row::Tracker(Arc::new(row)))
    }

    pub(super) fn put_paused(&mut self, group: &NodeGroup, row: Hold) -> Result<(), BaseError> {
        self.put(Key::Paused(group.clone()), Row::Paused(Box::new(row)))
    }

    pub(super) fn put_client(&mut self, client: ClientId, row: ClientRow) -> Result<(), BaseError> {
        self.put(Key::Client(client), Row::Client(row))
    }

    pub(super) fn put_answer(
        &mut self,
        client: ClientId,
        sequence: u64,
        row: AnswerRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Answer(client, sequence), Row::Answer(Box::new(row)))
    }

    pub(super) fn put_request(&mut self, request: &RequestId, row: RequestRow) -> Result<(), BaseError> {
        self.put(Key::RequestAge(row.at, request.clone()), Row::RequestAge)?;
        self.put(Key::Request(request.clone()), Row::Request(Box::new(row)))
    }

    /// Writes the tombstone of a job whose remaining rows `Expire` will delete.
    pub(super) fn put_deleted(&mut self, job: JobId, group: NodeGroup) -> Result<(), BaseError> {
        self.put(Key::Deleted(job), Row::Deleted(group))
    }

    pub(super) fn job_log(
        &self,
        run: RunId,
        position: Position,
    ) -> Result<Option<Box<JobLogRow>>, BaseError> {
        let key = Key::JobLog(run, position);
        match self.get(&key)? {
            Some(Row::JobLog(row)) => Ok(Some(row)),
            Some(_) => Err(mixed_up(&key)),
            None => Ok(None),
        }
    }

    /// Writes a row of a table that has no typed setter, such as the expiry index or the job log.
    pub(super) fn put_plain(&mut self, key: Key, row: Row) -> Result<(), BaseError> {
        self.put(key, row)
    }

    /// Logs an operation on a job. If the job already has the maximum number of lines, its oldest line is
    /// deleted.
    pub(super) fn log_job(&mut self, job: JobId, act: JobAct, why: Why) -> Result<(), BaseError> {
        let about = RunId::of_whole(job);
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        if self.scan(&from, &to, JOB_LINES_MAX)?.len() == JOB_LINES_MAX {
            job_log::forget(self, about, Position::MIN, Position::MAX, 1)?;
        }
        self.log_act(about, act, why)
    }

    /// Logs an operation on a run, or on a job if `about` is a [`RunId::of_whole`].
    #[expect(clippy::unnecessary_wraps, reason = "it has the same signature as the other write methods")]
    pub(super) fn log_act(&mut self, about: RunId, act: JobAct, why: Why) -> Result<(), BaseError> {
        let execution = match act {
            JobAct::Terminated(execution) => Some(execution),
            JobAct::Updated(_)
            | JobAct::Cancelled
            | JobAct::Suspended
            | JobAct::Resumed
            | JobAct::Triggered(_)
            | JobAct::Retried(_)
            | JobAct::Dismissed => None,
        };
        let row = JobLogRow { at: self.now(), execution, what: JobLogKind::Act { act, why } };
        job_log::write(self, about, row);
        Ok(())
    }

    /// Changes a group's counters.
    pub(super) fn count(
        &mut self,
        group: &NodeGroup,
        change: impl FnOnce(&mut GroupRow),
    ) -> Result<(), BaseError> {
        // Fast path: a batch updates the same counters several times per job.
        let last = self.counted.and_then(|place| self.writes.at(place));
        if !matches!(last, Some((Key::Group(last), _)) if last == group) {
            self.counted = self.writes.place(&Key::Group(group.clone()));
        }
        if let Some(place) = self.counted
            && let Some((_, Write { new: Some(Row::Group(row)), .. })) = self.writes.at(place)
        {
            change(row);
            return Ok(());
        }
        let mut row = self.group_row(group)?.unwrap_or_default();
        change(&mut row);
        let key = Key::Group(group.clone());
        self.put(key.clone(), Row::Group(row))?;
        self.counted = self.writes.place(&key);
        Ok(())
    }

    pub(super) fn put_feedback(
        &mut self,
        group: &NodeGroup,
        run: RunId,
        row: FeedbackRow,
    ) -> Result<(), BaseError> {
        self.put(Key::Feedback(group.clone(), run), Row::Feedback(Arc::new(row)))
    }

    /// Changes the feedback counters of a JobClient group. `change` receives their current values.
    pub(super) fn count_feedback(
        &mut self,
        group: &NodeGroup,
        change: impl FnOnce(&mut FeedbackGroupRow),
    ) -> Result<(), BaseError> {
        let mut row = self.feedback_group(group)?.unwrap_or_default();
        change(&mut row);
        self.put(Key::FeedbackGroup(group.clone()), Row::FeedbackGroup(row))
    }

    /// The specification that a run of this revision uses.
    pub(super) fn spec_of(&self, job: JobId, revision: u32) -> Result<Arc<JobSpec>, BaseError> {
        let missing = || BaseError::Corrupt {
            key: format!("{job} revision {revision}"),
            problem: "the row is missing".into(),
        };
        let newest = self.job(job)?.ok_or_else(missing)?;
        if newest.revision == revision {
            return Ok(Arc::clone(&newest.spec));
        }
        self.body(job, revision)?.map(|old| old.spec).ok_or_else(missing)
    }

    /// Adds a run that has just finished to the index of finished runs.
    pub(super) fn put_finished(&mut self, group: &NodeGroup, run: RunId) -> Result<(), BaseError> {
        // A batch finishes many runs of one group, and they share a row.
        if let Some(place) = self.finished
            && let Some((Key::Finished(begun, _, first), Write { new: Some(Row::Finished(runs)), .. })) =
                self.writes.at(place)
            && begun == group
        {
            if runs.is_empty() {
                runs.push(*first);
            }
            runs.push(run);
            return Ok(());
        }
        let key = Key::Finished(group.clone(), self.now(), run);
        self.put(key.clone(), Row::Finished(Vec::new()))?;
        self.finished = self.writes.place(&key);
        Ok(())
    }

    /// Returns the oldest rows of a group's runs that finished in the time range `from..to`, until they hold
    /// `limit` runs.
    pub(super) fn finished(
        &self,
        group: &NodeGroup,
        from: Timestamp,
        to: Timestamp,
        limit: usize,
    ) -> Result<Vec<Finished>, BaseError> {
        let at = |at| Key::Finished(group.clone(), at, RunId::default());
        let runs = |row: &Row| if let Row::Finished(runs) = row { runs.len().max(1) } else { 1 };
        let rows = self.scan_weighed(&at(from), &at(to), limit, runs)?;
        Ok(rows.into_iter().filter_map(Finished::read).collect())
    }

    /// Rewrites a row of finished runs with the runs that remain in it, or deletes it if none do.
    pub(super) fn keep_finished(&mut self, group: &NodeGroup, left: Finished) -> Result<(), BaseError> {
        let key = Key::Finished(group.clone(), left.at, left.first);
        if left.runs.is_empty() { self.delete(key) } else { self.put(key, Row::Finished(left.runs)) }
    }

    /// Whether the node group has any job, active or finished.
    pub(super) fn knows_a_job_of(&self, group: &NodeGroup) -> Result<bool, BaseError> {
        let (from, to) = Key::task_keys_of(group);
        let finished = |at| Key::Finished(group.clone(), at, RunId::default());
        Ok(!self.scan(&from, &to, 1)?.is_empty()
            || !self.scan(&finished(Timestamp::ZERO), &finished(Timestamp::MAX), 1)?.is_empty())
    }

    /// Returns the active runs of a job.
    pub(super) fn live_runs(&self, job: JobId) -> Result<Vec<(RunId, Arc<LiveRun>)>, BaseError> {
        let (from, to) = (Key::Live(RunId { job, number: 0 }), Key::Live(RunId { job, number: u64::MAX }));
        let rows = self.scan(&from, &to, usize::MAX)?;
        let live = |(key, row)| match (key, row) {
            (Key::Live(run), Row::Live(live)) => Ok((run, live)),
            (key, _) => Err(mixed_up(&key)),
        };
        rows.into_iter().map(live).collect()
    }

    /// Returns the TaskTracker whose current session this is, if it is online.
    pub(super) fn online(
        &self,
        session: SessionId,
    ) -> Result<Option<(NodeGroup, Identity, Arc<TrackerRow>)>, BaseError> {
        let Some((group, who)) = self.indexes().session(session) else { return Ok(None) };
        let row = self.tracker(group, who)?.filter(|row| row.session == session && row.is_online());
        Ok(row.map(|row| (group.clone(), who.clone(), row)))
    }
}
