//! Read queries for jobs, runs, feedback and the job log.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{
    Action, BizLogLevel, ExecutionId, Identity, JobId, Labels, NodeGroup, Position, RunId, RunOverrides,
    TaskId, Timestamp,
};

use super::listing::Order;
use super::listing::run_lines::LogMark;
use crate::schema::key::Key;
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, FeedbackGroupRow, FeedbackRow, FeedbackState, FinalState,
    HistoryRow, JobLogKind, JobRow, LoggedOperation, PeriodicRow, Requester, Row, StopReason, TrackerRow,
};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum number of rows that one page of a filtered listing scans, so that it returns quickly even if
/// matches are rare.
const SCANNED_MAX: usize = 20_000;
/// The number of lines that a scan for short logs reads in one long log, or in those of other runs, before it seeks.
const SKIPPED_LINES_MAX: usize = 64;

/// One page of results and the cursor for the next page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, C> {
    pub rows: Vec<T>,
    /// The last row that was scanned, or `None` at the end.
    pub next: Option<C>,
}

/// An active or finished run.
#[derive(Clone, Debug)]
pub struct RunView {
    pub id: RunId,
    pub state: RunState,
}

#[derive(Clone, Debug)]
pub enum RunState {
    Active(Arc<ActiveRun>),
    Ended(Arc<HistoryRow>),
}

/// A line of the job log, either stored or derived from a run's row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogView {
    pub at: Timestamp,
    pub run: RunId,
    pub execution: Option<ExecutionId>,
    pub tracker: Option<Identity>,
    /// The log position of a stored line. `None` for a derived line.
    pub position: Option<Position>,
    pub event: LogEvent,
}

/// The event that a job log line reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEvent {
    Received,
    Sent,
    Ended(AttemptEnd, String),
    StopRequested(StopReason),
    FinalState(FinalState, String),
    Biz(BizLogLevel, String),
    BizDropped(u64),
    /// The result was delivered more than once, or arrived only when it was resent.
    Resent,
    /// A result that arrived after its execution had been reclaimed.
    Stale(Action),
    /// A user performed an operation on the job or the run.
    Operation(LoggedOperation, Requester),
}

impl Rows<'_> {
    /// Returns the job that holds, or last held, this task key.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other queries in this file.
    pub fn find_job(&self, group: &NodeGroup, task: &TaskId) -> Result<Option<JobId>, BaseError> {
        match self.get(&Key::TaskKey(group.clone(), task.clone()))? {
            Some(Row::TaskKey(job)) => Ok(Some(job)),
            Some(_) | None => Ok(None),
        }
    }

    pub fn job_row(&self, job: JobId) -> Result<Option<Arc<JobRow>>, BaseError> {
        match self.get(&Key::Job(job))? {
            Some(Row::Job(row)) => Ok(Some(row)),
            Some(_) | None => Ok(None),
        }
    }

    pub fn periodic_row(&self, job: JobId) -> Result<Option<Arc<PeriodicRow>>, BaseError> {
        match self.get(&Key::Periodic(job))? {
            Some(Row::Periodic(row)) => Ok(Some(row)),
            Some(_) | None => Ok(None),
        }
    }

    pub fn tracker_row(
        &self,
        group: &NodeGroup,
        identity: &Identity,
    ) -> Result<Option<Arc<TrackerRow>>, BaseError> {
        match self.get(&Key::Tracker(group.clone(), identity.clone()))? {
            Some(Row::Tracker(row)) => Ok(Some(row)),
            Some(_) | None => Ok(None),
        }
    }

    /// Returns the labels that a TaskTracker offers.
    pub fn offered_labels(&self, group: &NodeGroup, identity: &Identity) -> Result<Arc<Labels>, BaseError> {
        match self.get(&Key::TrackerLabels(group.clone(), identity.clone()))? {
            Some(Row::TrackerLabels(labels)) => Ok(labels),
            Some(_) | None => Ok(Arc::default()),
        }
    }

    pub fn feedback_row(&self, group: &NodeGroup, run: RunId) -> Result<Option<Arc<FeedbackRow>>, BaseError> {
        match self.get(&Key::Feedback(group.clone(), run))? {
            Some(Row::Feedback(row)) => Ok(Some(row)),
            Some(_) | None => Ok(None),
        }
    }

    /// Returns a page of a group's feedback after `after`, ordered by run id. `dead` selects only dead
    /// letters or only pending items; `None` selects both.
    pub fn feedback(
        &self,
        group: &NodeGroup,
        dead: Option<bool>,
        order: Order,
        after: Option<RunId>,
        limit: usize,
    ) -> Result<Page<(RunId, Arc<FeedbackRow>), RunId>, BaseError> {
        let key = |run| Key::Feedback(group.clone(), run);
        let (first, end) = (key(RunId::default()), key(RunId::of_whole(JobId(Position::MAX))));
        let rows: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match (order, after) {
            (Order::Oldest, None) => Box::new(self.scan(Bound::Included(&first), &end)),
            (Order::Oldest, Some(after)) => Box::new(self.scan(Bound::Excluded(&key(after)), &end)),
            (Order::Newest, after) => Box::new(self.scan_back(&first, &after.map_or(end, key))),
        };
        let mut rows = rows.peekable();
        let mut page = Page { rows: Vec::new(), next: None };
        for _ in 0..SCANNED_MAX {
            let Some(row) = rows.next().transpose()? else { break };
            let (Key::Feedback(_, run), Row::Feedback(row)) = row else { continue };
            let is_dead = matches!(row.state, FeedbackState::Dead { .. });
            page.next = Some(run);
            if dead.is_none_or(|wanted| wanted == is_dead) {
                page.rows.push((run, row));
            }
            if page.rows.len() == limit {
                break;
            }
        }
        page.next = page.next.filter(|_| rows.peek().is_some());
        Ok(page)
    }

    /// The counters of a group's feedback.
    pub fn feedback_group(&self, group: &NodeGroup) -> Result<FeedbackGroupRow, BaseError> {
        match self.get(&Key::FeedbackGroup(group.clone()))? {
            Some(Row::FeedbackGroup(row)) => Ok(*row),
            Some(_) | None => Ok(FeedbackGroupRow::default()),
        }
    }

    /// The counters of all groups that have, or had, feedback.
    pub fn feedback_groups(&self) -> Result<Vec<(NodeGroup, FeedbackGroupRow)>, BaseError> {
        let (from, to) = (Key::first_feedback_group(), Key::after_feedback_groups());
        let mut groups = Vec::new();
        for row in self.scan(Bound::Included(&from), &to) {
            if let (Key::FeedbackGroup(group), Row::FeedbackGroup(row)) = row? {
                groups.push((group, *row));
            }
        }
        Ok(groups)
    }

    pub fn active_run(&self, run: RunId) -> Result<Option<Arc<ActiveRun>>, BaseError> {
        match self.get(&Key::Active(run))? {
            Some(Row::Active(row)) => Ok(Some(row)),
            Some(_) | None => Ok(None),
        }
    }

    pub fn run(&self, id: RunId) -> Result<Option<RunView>, BaseError> {
        if let Some(active) = self.active_run(id)? {
            return Ok(Some(RunView { id, state: RunState::Active(active) }));
        }
        match self.get(&Key::History(id))? {
            // The rows of a deleted job remain for a while.
            Some(Row::History(_)) if self.job_row(id.job)?.is_none() => Ok(None),
            Some(Row::History(row)) => Ok(Some(RunView { id, state: RunState::Ended(row) })),
            Some(_) | None => Ok(None),
        }
    }

    /// The specification that an execution of this run uses, including the run's overrides.
    pub fn spec_of(
        &self,
        run: RunId,
        active: &ActiveRun,
    ) -> Result<Option<Arc<raftsman_domain::JobSpec>>, BaseError> {
        let newest = self.job_row(run.job)?;
        let mut spec = match newest.filter(|job| job.revision == active.revision) {
            Some(job) => Arc::clone(&job.spec),
            None => match self.get(&Key::OldSpec(run.job, active.revision))? {
                Some(Row::OldSpec(old)) => old.spec,
                Some(_) | None => return Ok(None),
            },
        };
        if let Some(revision) = active.extension.input_revision {
            let Some(Row::OldSpec(kept)) = self.get(&Key::OldSpec(run.job, revision))? else {
                return Ok(None);
            };
            spec = Arc::new(spec.with_input_of(&kept.spec));
        }
        let spec = self.with_rotated_secrets(active, spec)?;
        Ok(Some(match &active.extension.overrides {
            Some(overrides) => Arc::new(overrides.applied_to(&spec)),
            None => spec,
        }))
    }

    /// Returns a page of a job's active and finished runs after `after`, ordered by run number.
    pub fn runs(
        &self,
        job: JobId,
        order: Order,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Page<RunView, u64>, BaseError> {
        let run = |number| RunId { job, number };
        let (first, end) = match (order, after) {
            (Order::Oldest, after) => (run(after.map_or(0, |number| number + 1)), RunId::of_whole(job)),
            (Order::Newest, after) => (run(0), after.map_or(RunId::of_whole(job), run)),
        };
        let mut rows = Vec::new();
        for (from, to) in [(Key::Active(first), Key::Active(end)), (Key::History(first), Key::History(end))] {
            let found: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match order {
                Order::Oldest => Box::new(self.scan(Bound::Included(&from), &to)),
                Order::Newest => Box::new(self.scan_back(&from, &to)),
            };
            for row in found.take(limit.saturating_add(1)) {
                rows.extend(RunView::of(row?));
            }
        }
        rows.sort_by_key(|run| run.id);
        if order == Order::Newest {
            rows.reverse();
        }
        let more = rows.len() > limit;
        rows.truncate(limit);
        let next = rows.last().filter(|_| more).map(|run| run.id.number);
        Ok(Page { rows, next })
    }

    /// Counts a job's occurrences by final state, over its first [`SCANNED_MAX`] retained runs.
    pub fn final_state_counts(&self, job: JobId) -> Result<BTreeMap<&'static str, u64>, BaseError> {
        let (from, to) =
            (Key::History(RunId { job, number: 0 }), Key::History(RunId { job, number: u64::MAX }));
        let mut counts = BTreeMap::new();
        for row in self.scan(Bound::Included(&from), &to).take(SCANNED_MAX) {
            let (_, Row::History(row)) = row? else { continue };
            let (name, count) = match row.final_state {
                FinalState::Succeeded => ("succeeded", 1),
                FinalState::Failed => ("failed", 1),
                FinalState::Dead => ("dead", 1),
                FinalState::Cancelled => ("cancelled", 1),
                FinalState::Skipped { count, .. } => ("skipped", count),
            };
            *counts.entry(name).or_default() += count;
        }
        Ok(counts)
    }

    /// Returns the whole job log of a run, oldest first. To read a part of it, use [`Rows::run_lines`].
    pub fn run_log(&self, id: RunId) -> Result<Vec<LogView>, BaseError> {
        let Some(run) = self.run(id)? else { return Ok(Vec::new()) };
        self.run_lines(&run, Order::Oldest, LogMark::default()).collect()
    }

    /// Returns the operations on a job itself, oldest first. For its runs, see [`Rows::run_log`].
    pub fn job_log(&self, job: JobId) -> Result<Vec<LogView>, BaseError> {
        self.stored_lines(RunId::of_whole(job), Order::Oldest, None).collect()
    }

    /// Returns the time before which stored lines may have been purged, because of their age or the size of the job log.
    pub fn job_log_start(&self) -> Result<Timestamp, BaseError> {
        let meta = self.meta();
        let by_age = meta.now - meta.limits.job_log_kept;
        // Purging by size leaves the log just below its limit.
        if meta.job_log_bytes < meta.limits.job_log_bytes_max / 10 * 9 {
            return Ok(by_age);
        }
        let key = |position| Key::LogAge(position, RunId::default());
        match self.scan(Bound::Included(&key(Position::MIN)), &key(Position::MAX)).next().transpose()? {
            Some((_, Row::LogAge(oldest))) => Ok(by_age.max(oldest.at)),
            Some(_) | None => Ok(meta.now),
        }
    }

    /// Returns the stored lines of those runs whose logs are short. The runs must be sorted by id. A seek costs more than
    /// reading a few lines, so the scan reads through the lines between two wanted runs unless there are many.
    pub(crate) fn short_logs(&self, mut runs: &[RunId]) -> Result<BTreeMap<RunId, Vec<LogView>>, BaseError> {
        let mut logs = BTreeMap::from_iter(runs.iter().map(|run| (*run, Vec::new())));
        'seek: while let [first, ..] = runs {
            let to = Key::JobLog(*runs.last().unwrap_or(first), Position::MAX);
            let mut others = 0;
            for row in self.scan(Bound::Included(&Key::JobLog(*first, Position::MIN)), &to) {
                let Some(line) = stored_line(row?) else { continue };
                runs = &runs[runs.partition_point(|run| *run < line.run)..];
                match logs.get_mut(&line.run) {
                    Some(log) if log.len() < SKIPPED_LINES_MAX => log.push(line),
                    Some(_) => {
                        logs.remove(&line.run);
                        runs = &runs[runs.partition_point(|run| *run <= line.run)..];
                        continue 'seek;
                    }
                    None if others < SKIPPED_LINES_MAX => others += 1,
                    None => continue 'seek,
                }
            }
            break;
        }
        Ok(logs)
    }
}

/// Converts a stored line. The caller fills in the TaskTracker from the run's attempts.
pub(crate) fn stored_line(row: (Key, Row)) -> Option<LogView> {
    let (Key::JobLog(run, position), Row::JobLog(row)) = row else { return None };
    let event = match row.kind {
        JobLogKind::Biz { level, text } => LogEvent::Biz(level, text),
        JobLogKind::BizDropped { lines } => LogEvent::BizDropped(lines),
        JobLogKind::StaleCompletion { action } => LogEvent::Stale(action),
        JobLogKind::Operation { operation, requester } => LogEvent::Operation(operation, requester),
    };
    Some(LogView {
        at: row.at,
        run,
        execution: row.execution,
        tracker: None,
        position: Some(position),
        event,
    })
}

impl ActiveRun {
    /// Returns the overrides for display. A payload that was secret when it was given is empty.
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        let overrides = self.extension.overrides.clone();
        if self.extension.secret_input { overrides.map(with_empty_payload) } else { overrides }
    }
}

impl HistoryRow {
    /// See [`ActiveRun::shown_overrides`].
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        let overrides = self.extension.overrides.clone();
        if self.extension.secret_input { overrides.map(with_empty_payload) } else { overrides }
    }
}

fn with_empty_payload(mut overrides: Arc<RunOverrides>) -> Arc<RunOverrides> {
    Arc::make_mut(&mut overrides).payload.iter_mut().for_each(bytes::Bytes::clear);
    overrides
}

impl RunView {
    /// Returns the input that the run's trigger replaced, as [`ActiveRun::shown_overrides`] does.
    pub fn shown_overrides(&self) -> Option<Arc<RunOverrides>> {
        match &self.state {
            RunState::Active(active) => active.shown_overrides(),
            RunState::Ended(row) => row.shown_overrides(),
        }
    }

    /// Whether the run's input is secret, whatever its job says now.
    pub fn has_secret_input(&self) -> bool {
        match &self.state {
            RunState::Active(active) => active.extension.secret_input,
            RunState::Ended(row) => row.extension.secret_input,
        }
    }

    /// Returns the lines of the job log that are derived from this run's row, oldest first.
    pub fn events(&self) -> Vec<LogView> {
        let mut lines = match &self.state {
            RunState::Active(active) => active_run_log(self.id, active),
            RunState::Ended(row) => finished_run_log(self.id, row),
        };
        lines.sort_by_key(LogView::sort_key);
        lines
    }

    /// Returns `None` for a row that is not a run.
    pub(crate) fn of(row: (Key, Row)) -> Option<RunView> {
        match row {
            (Key::Active(id), Row::Active(active)) => Some(RunView { id, state: RunState::Active(active) }),
            (Key::History(id), Row::History(row)) => Some(RunView { id, state: RunState::Ended(row) }),
            _ => None,
        }
    }
}

impl LogView {
    /// The sort key among the lines of a run. It orders by time and does not change when other lines are
    /// written.
    pub fn sort_key(&self) -> (Timestamp, u8, u64) {
        let only = self.position.or(self.execution.map(|execution| execution.0));
        (self.at, self.rank(), only.map_or(0, Position::as_u64))
    }

    /// The order among lines of the same millisecond.
    fn rank(&self) -> u8 {
        match self.event {
            LogEvent::Received => 0,
            LogEvent::Sent => 1,
            LogEvent::Biz(..) | LogEvent::BizDropped(_) => 2,
            LogEvent::StopRequested(_) | LogEvent::Operation(..) => 3,
            LogEvent::Ended(..) => 4,
            LogEvent::FinalState(..) => 5,
            LogEvent::Stale(_) | LogEvent::Resent => 6,
        }
    }
}

fn active_run_log(run: RunId, active: &ActiveRun) -> Vec<LogView> {
    let mut lines = attempts_log(run, &active.attempts);
    lines.push(LogView {
        at: active.created,
        run,
        execution: None,
        tracker: None,
        position: None,
        event: LogEvent::Received,
    });
    if let ActiveState::Executing { execution, tracker, since, .. } = &active.state {
        let (execution, tracker) = (Some(*execution), Some(tracker.clone()));
        lines.push(LogView {
            at: *since,
            run,
            execution,
            tracker: tracker.clone(),
            position: None,
            event: LogEvent::Sent,
        });
        if let Some(stop) = active.stop {
            lines.push(LogView {
                at: *since,
                run,
                execution,
                tracker,
                position: None,
                event: LogEvent::StopRequested(stop),
            });
        }
    }
    if let (Some(state), Some(stop)) = (active.parent_state(), active.stop) {
        let event = LogEvent::StopRequested(stop);
        lines.push(LogView { at: state.since, run, execution: None, tracker: None, position: None, event });
    }
    lines
}

fn finished_run_log(run: RunId, row: &HistoryRow) -> Vec<LogView> {
    let mut lines = attempts_log(run, &row.attempts);
    lines.push(LogView {
        at: row.due.min(row.ended),
        run,
        execution: None,
        tracker: None,
        position: None,
        event: LogEvent::Received,
    });
    let event = LogEvent::FinalState(row.final_state, row.error.clone());
    lines.push(LogView { at: row.ended, run, execution: None, tracker: None, position: None, event });
    lines
}

fn attempts_log(run: RunId, attempts: &[Attempt]) -> Vec<LogView> {
    let line = |attempt: &Attempt, at, event| {
        let (execution, tracker) = (Some(attempt.execution), Some(attempt.tracker.clone()));
        LogView { at, run, execution, tracker, position: None, event }
    };
    let of_attempt = |attempt: &Attempt| {
        let ended = LogEvent::Ended(attempt.end, attempt.error.clone());
        let lines = [line(attempt, attempt.started, LogEvent::Sent), line(attempt, attempt.ended, ended)];
        let resent = attempt.resent.then(|| line(attempt, attempt.ended, LogEvent::Resent));
        lines.into_iter().chain(resent)
    };
    attempts.iter().flat_map(of_attempt).collect()
}
