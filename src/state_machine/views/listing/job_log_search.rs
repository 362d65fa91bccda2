//! Searches the job log of all jobs, of one job or of one run.
//!
//! The job log is a view over the rows of runs and the lines stored for them. A search therefore visits one
//! run after another and returns each run's lines in their order. Across all jobs, active runs count as the
//! newest, finished runs are ordered by end time, and operations on a job itself are ordered by their time. A
//! run that ends between two pages changes its position. It is never missed, but may appear again in its
//! final state. Lines that do not change appear exactly once.

use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{Identity, JobId, Millis, NodeGroup, Position, RunId, TaskId, Timestamp};

use super::cursor::{ParseCursorError, parse_field, parse_time};
use super::filter::TimeRange;
use super::finished_runs::EndCursor;
use crate::ReadRows;
use crate::rules::runs::Order;
use crate::rules::runs::{Page, RunView};
use crate::schema::key::Key;
use crate::schema::row::{JobRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::listing::run_lines::{LogMark, RunLines};
use crate::views::run_log::LogView;

/// The maximum number of partially read runs that a cursor tracks.
const PARTIAL_RUNS_MAX: usize = 8;
/// A token has a line's key for each partially read run. An entry with this rank follows it, and holds the position of the
/// last stored line. JobTrackers of earlier releases ignore that entry.
const POSITION_RANK: u8 = u8::MAX;
/// The maximum number of runs that one page examines, which bounds its latency when matches are rare.
const RUNS_MAX: usize = 1_000;
/// The batch size for reading finished runs. Read individually, each run would cost several disk lookups.
const BATCH_SIZE: usize = 32;

/// The part of the job log to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogScope {
    All,
    Job(JobId),
    Run(RunId),
}

/// Selects log lines. A field that is not set matches every line. A separate predicate filters by the content
/// of a line.
#[derive(Clone, Debug, Default)]
pub struct LogFilter {
    pub node_group: Option<NodeGroup>,
    pub task_id: Option<TaskId>,
    pub tracker: Option<Identity>,
    pub at: TimeRange,
}

/// A log line with the node group and task id of its job.
#[derive(Clone, Debug)]
pub struct LogLine {
    pub view: LogView,
    pub node_group: NodeGroup,
    pub task_id: TaskId,
}

/// The phase of a search. An oldest-first search passes through the phases in this order. A newest-first
/// search reads `Live`, then `Ended`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Runs that ended before the search reached the active runs.
    Ended,
    Live,
    /// Runs that ended while the search was reading the active runs.
    Late,
}

/// The position from which a search continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogCursor {
    phase: Phase,
    /// The time that separates the `Ended` phase from the `Late` phase. During the `Late` phase, the time up
    /// to which it reads.
    boundary: Timestamp,
    /// The last completely read run among the active runs, or among the runs of one job.
    run: RunId,
    /// The last completely read finished run.
    ended: EndCursor,
    /// The last processed line about a job itself.
    job_lines: Position,
    /// The last examined line of each partially read run. Usually this is only the next run, but another run
    /// may have moved ahead of it since the previous page.
    partial_runs: Vec<(RunId, LogMark)>,
}

/// The unit of a search: a run, or the lines that one command wrote about a job itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SearchUnit {
    at: Timestamp,
    run: RunId,
    ended: Option<EndCursor>,
    /// The positions of the first and last line, if the unit consists of lines about a job itself.
    job_lines: Option<(Position, Position)>,
}

type SearchUnits<'a> = Box<dyn Iterator<Item = Result<SearchUnit, BaseError>> + 'a>;

/// The prefetched data of a unit: its job and, for a finished run, its row and a short log.
struct Prefetched {
    job: Arc<JobRow>,
    run: Option<RunView>,
    stored: Option<Vec<LogView>>,
}

/// The state of a search while it fills one page.
struct LogSearch<'a, F> {
    rows: &'a Rows<'a>,
    filter: &'a LogFilter,
    predicate: F,
    order: Order,
    limit: usize,
    budget: usize,
    cursor: LogCursor,
    lines: Vec<LogLine>,
    /// Caches the job of the last examined run, because the runs of a job are usually adjacent.
    job: Option<(JobId, Arc<JobRow>)>,
}

impl Rows<'_> {
    /// Returns up to `limit` matching lines that follow `after`. A page other than the last may be short or
    /// even empty.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn search_log(
        &self,
        scope: LogScope,
        order: Order,
        filter: &LogFilter,
        predicate: impl Fn(&LogView) -> bool,
        after: Option<LogCursor>,
        limit: usize,
    ) -> Result<Page<LogLine, LogCursor>, BaseError> {
        let cursor = after.unwrap_or_else(|| LogCursor::first(scope, order, filter));
        let (lines, budget) = (Vec::new(), RUNS_MAX);
        let mut search =
            LogSearch { rows: self, filter, predicate, order, limit, budget, cursor, lines, job: None };
        let reached_end = match scope {
            LogScope::Run(run) => search.search_run(run)?,
            LogScope::Job(job) => search.search_job(job)?,
            LogScope::All => search.search_all()?,
        };
        let next = (!reached_end).then_some(search.cursor);
        Ok(Page { rows: search.lines, next })
    }
}

impl LogCursor {
    fn first(scope: LogScope, order: Order, filter: &LogFilter) -> LogCursor {
        let lowest = (RunId::default(), Position::MIN);
        let highest = (RunId::of_whole(JobId(Position::MAX)), Position::MAX);
        let (phase, (run, job_lines)) = match (scope, order) {
            (LogScope::All, Order::Newest) => (Phase::Live, highest),
            (LogScope::All, Order::Oldest) => (Phase::Ended, lowest),
            (LogScope::Job(_) | LogScope::Run(_), Order::Newest) => (Phase::Live, highest),
            (LogScope::Job(_) | LogScope::Run(_), Order::Oldest) => (Phase::Live, lowest),
        };
        let ended = EndCursor::start_of(filter.at.from.unwrap_or_default());
        LogCursor { phase, boundary: Timestamp::MAX, run, ended, job_lines, partial_runs: Vec::new() }
    }
}

/// Each `search_` method returns whether it reached the end of its part of the log.
impl<F: Fn(&LogView) -> bool> LogSearch<'_, F> {
    fn search_run(&mut self, run: RunId) -> Result<bool, BaseError> {
        self.search_unit(unit_by_id(run))
    }

    /// Searches the runs of a job by run number. Lines about the job itself sort after all its runs.
    fn search_job(&mut self, job: JobId) -> Result<bool, BaseError> {
        loop {
            if self.cursor.run.job == job && self.cursor.run.is_whole() && self.order == Order::Oldest {
                return Ok(true);
            }
            let next = match self.order {
                Order::Oldest => {
                    let after = (self.cursor.run.job == job).then_some(self.cursor.run.number);
                    Some(self.rows.run_after(job, after)?.unwrap_or(RunId::of_whole(job)))
                }
                Order::Newest if self.cursor.run.job != job => Some(RunId::of_whole(job)),
                Order::Newest => self.rows.run_before(self.cursor.run)?,
            };
            let Some(run) = next else { return Ok(true) };
            if !self.search_unit(unit_by_id(run))? {
                return Ok(false);
            }
            self.cursor.run = run;
        }
    }

    fn search_all(&mut self) -> Result<bool, BaseError> {
        loop {
            let is_done = match self.cursor.phase {
                Phase::Live => self.search_active_runs()?,
                Phase::Ended | Phase::Late => self.search_finished_runs()?,
            };
            if !is_done {
                return Ok(false);
            }
            let now = self.rows.meta().now;
            match (self.order, self.cursor.phase) {
                (Order::Oldest, Phase::Ended) => {
                    let run = RunId::default();
                    self.enter_phase(Phase::Live, |cursor| cursor.run = run);
                }
                (Order::Oldest, Phase::Live) => {
                    self.enter_phase(Phase::Late, |cursor| {
                        cursor.ended = EndCursor::start_of(cursor.boundary);
                        cursor.boundary = now;
                    });
                }
                (Order::Newest, Phase::Live) => {
                    let all = EndCursor::start_of(now + Millis::new(1));
                    self.enter_phase(Phase::Ended, |cursor| cursor.ended = all);
                }
                (Order::Oldest, Phase::Late) | (Order::Newest, Phase::Ended | Phase::Late) => {
                    return Ok(true);
                }
            }
        }
    }

    fn enter_phase(&mut self, phase: Phase, to: impl FnOnce(&mut LogCursor)) {
        self.cursor.phase = phase;
        self.cursor.partial_runs.clear();
        to(&mut self.cursor);
    }

    fn search_active_runs(&mut self) -> Result<bool, BaseError> {
        let is_wanted = |row: &Row| match row {
            Row::Active(live) => {
                self.filter.node_group.as_ref().is_none_or(|group| *group == live.node_group)
            }
            _ => false,
        };
        let mut runs = Vec::new();
        let rows: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match self.order {
            Order::Oldest => Box::new(self.rows.scan_active(self.cursor.run)),
            Order::Newest => Box::new(self.rows.scan_active_back(self.cursor.run)),
        };
        let mut reached_end = true;
        for (seen, row) in rows.enumerate() {
            if seen == super::SCANNED_MAX || runs.len() == self.budget {
                reached_end = false;
                break;
            }
            let (Key::Active(run), row) = row? else { continue };
            runs.push((run, is_wanted(&row)));
        }
        for (run, is_wanted) in runs {
            if is_wanted && !self.search_unit(unit_by_id(run))? {
                return Ok(false);
            }
            self.cursor.run = run;
        }
        Ok(reached_end)
    }

    fn search_finished_runs(&mut self) -> Result<bool, BaseError> {
        let groups = self.rows.groups_with_history(self.filter.node_group.as_ref())?;
        let (rows, cursor, now) = (self.rows, self.cursor.clone(), self.rows.meta().now);
        let from = self.filter.at.from.unwrap_or_default();
        let (runs, line_batches): (SearchUnits<'_>, SearchUnits<'_>) = match self.order {
            Order::Oldest => {
                // More runs may still end at the current timestamp after this page is read, so the `Late`
                // phase covers it.
                let to = match cursor.phase {
                    Phase::Late => cursor.boundary + Millis::new(1),
                    Phase::Ended | Phase::Live => now,
                };
                if cursor.phase == Phase::Ended {
                    self.cursor.boundary = now;
                }
                let runs = rows.ended_after(&groups, cursor.ended, to);
                (
                    Box::new(runs.map(finished_run_unit)),
                    Box::new(rows.line_batches_after(cursor.job_lines, to)),
                )
            }
            Order::Newest => {
                let runs = rows.ended_before(&groups, from, cursor.ended);
                (
                    Box::new(runs.map(finished_run_unit)),
                    Box::new(rows.line_batches_before(cursor.job_lines, from)),
                )
            }
        };
        let (mut runs, mut line_batches) = (runs.peekable(), line_batches.peekable());
        for _ in 0..super::SCANNED_MAX / BATCH_SIZE {
            let mut units = Vec::with_capacity(BATCH_SIZE);
            while units.len() < BATCH_SIZE {
                let is_line_batch_next = match (runs.peek(), line_batches.peek(), self.order) {
                    (_, Some(Err(_)), _) => true,
                    (Some(Ok(run)), Some(Ok(job_lines)), Order::Oldest) => job_lines.at < run.at,
                    (Some(Ok(run)), Some(Ok(job_lines)), Order::Newest) => job_lines.at > run.at,
                    (run, job_lines, _) => run.is_none() && job_lines.is_some(),
                };
                let next = if is_line_batch_next { line_batches.next() } else { runs.next() };
                let Some(unit) = next.transpose()? else { break };
                units.push(unit);
            }
            let is_last_batch = units.len() < BATCH_SIZE;
            let prefetched = self.prefetch(&units)?;
            for (unit, prefetched) in units.into_iter().zip(prefetched) {
                if unit.run.is_whole() == unit.job_lines.is_some() && !self.add_lines(unit, prefetched)? {
                    return Ok(false);
                }
                self.cursor.ended = unit.ended.unwrap_or(self.cursor.ended);
                match (unit.job_lines, self.order) {
                    (None, _) => {}
                    (Some((_, last)), Order::Oldest) => self.cursor.job_lines = last,
                    (Some((first, _)), Order::Newest) => self.cursor.job_lines = first,
                }
            }
            if is_last_batch {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Prefetches the data of each unit. Returns `None` for a unit that cannot match.
    fn prefetch(&self, units: &[SearchUnit]) -> Result<Vec<Option<Prefetched>>, BaseError> {
        let jobs: Vec<Key> = units.iter().map(|unit| Key::Job(unit.run.job)).collect();
        let may_match = |row| match row {
            Some(Row::Job(job)) if self.matches_job(&job) => {
                Some(Prefetched { job, run: None, stored: None })
            }
            Some(_) | None => None,
        };
        let mut prefetched: Vec<Option<Prefetched>> =
            self.rows.get_many(&jobs)?.into_iter().map(may_match).collect();
        let ended = units.iter().zip(&mut prefetched).filter(|(unit, _)| unit.ended.is_some());
        let (keys, targets): (Vec<Key>, Vec<&mut Prefetched>) = ended
            .filter_map(|(unit, prefetched)| Some((Key::History(unit.run), prefetched.as_mut()?)))
            .unzip();
        let rows = self.rows.get_many(&keys)?;
        let run = |key: &Key| if let Key::History(run) = key { Some(*run) } else { None };
        let mut runs: Vec<RunId> = keys.iter().filter_map(run).collect();
        runs.sort_unstable();
        let mut written = self.rows.short_logs(&runs)?;
        for ((target, key), row) in targets.into_iter().zip(keys).zip(rows) {
            target.run = row.and_then(|row| RunView::of((key, row)));
            target.stored = target.run.as_ref().and_then(|run| written.remove(&run.id));
        }
        Ok(prefetched)
    }

    fn matches_job(&self, job: &JobRow) -> bool {
        let LogFilter { node_group, task_id, .. } = self.filter;
        node_group.as_ref().is_none_or(|group| *group == job.spec.node_group)
            && task_id.as_ref().is_none_or(|task| *task == job.spec.task_id)
    }

    /// Adds the lines of a unit that was not prefetched.
    fn search_unit(&mut self, unit: SearchUnit) -> Result<bool, BaseError> {
        let job = self.job(unit.run.job)?.filter(|job| self.matches_job(job));
        self.add_lines(unit, job.map(|job| Prefetched { job, run: None, stored: None }))
    }

    /// Adds the matching lines of a unit. Returns false if the page fills up or the budget runs out before
    /// the unit is complete.
    fn add_lines(&mut self, unit: SearchUnit, prefetched: Option<Prefetched>) -> Result<bool, BaseError> {
        if self.budget == 0 || self.lines.len() == self.limit {
            return Ok(false);
        }
        self.budget -= 1;
        let partial = self.cursor.partial_runs.iter().find(|(run, _)| *run == unit.run);
        let mut mark = partial.map(|(_, mark)| *mark).unwrap_or_default();
        self.cursor.partial_runs.retain(|(run, _)| *run != unit.run);
        let Some(prefetched) = prefetched else { return Ok(true) };
        let job = Arc::clone(&prefetched.job);
        let Some(mut lines) = self.rows.unit_lines(unit, prefetched, self.order, mark)? else {
            return Ok(true);
        };
        while let Some(view) = lines.next().transpose()? {
            if self.matches_line(&view) {
                if self.lines.len() == self.limit {
                    self.cursor.partial_runs.push((unit.run, mark));
                    let too_many = self.cursor.partial_runs.len().saturating_sub(PARTIAL_RUNS_MAX);
                    self.cursor.partial_runs.drain(..too_many);
                    return Ok(false);
                }
                let (node_group, task_id) = (job.spec.node_group.clone(), job.spec.task_id.clone());
                self.lines.push(LogLine { view, node_group, task_id });
            }
            mark = lines.mark();
        }
        Ok(true)
    }

    fn matches_line(&self, line: &LogView) -> bool {
        self.filter.at.contains(line.at)
            && self.filter.tracker.as_ref().is_none_or(|tracker| line.tracker.as_ref() == Some(tracker))
            && (self.predicate)(line)
    }

    fn job(&mut self, id: JobId) -> Result<Option<Arc<JobRow>>, BaseError> {
        if let Some((_, row)) = self.job.as_ref().filter(|(prefetched, _)| *prefetched == id) {
            return Ok(Some(Arc::clone(row)));
        }
        let row = self.rows.job(id)?;
        self.job = row.clone().map(|row| (id, row));
        Ok(row)
    }
}

impl Rows<'_> {
    /// Returns the job's first run with a number above `after`.
    fn run_after(&self, job: JobId, after: Option<u64>) -> Result<Option<RunId>, BaseError> {
        Ok(self.runs(job, Order::Oldest, after, 1)?.rows.first().map(|run| run.id))
    }

    /// Returns the run of the same job with the next lower number.
    fn run_before(&self, run: RunId) -> Result<Option<RunId>, BaseError> {
        let first = RunId { job: run.job, number: 0 };
        let live = self.scan_back(&Key::Active(first), &Key::Active(run)).next().transpose()?;
        let ended = self.scan_back(&Key::History(first), &Key::History(run)).next().transpose()?;
        let id = |row: Option<(Key, Row)>| match row {
            Some((Key::Active(run) | Key::History(run), _)) => Some(run),
            Some(_) | None => None,
        };
        Ok(id(live).max(id(ended)))
    }

    /// Iterates, oldest first, over the batches of stored lines (of jobs and runs) after position `after` and
    /// before time `to`.
    fn line_batches_after(
        &self,
        after: Position,
        to: Timestamp,
    ) -> impl Iterator<Item = Result<SearchUnit, BaseError>> {
        let from = Key::LogAge(after, RunId::of_whole(JobId(Position::MAX)));
        let rows = self.scan(Bound::Excluded(&from), &Key::LogAge(Position::MAX, RunId::default()));
        rows.filter_map(line_batch_unit)
            .take_while(move |unit| unit.as_ref().map_or(true, |unit| unit.at < to))
    }

    /// Iterates, newest first, over the batches of stored lines (of jobs and runs) before position `before`
    /// and from time `from` on.
    fn line_batches_before(
        &self,
        before: Position,
        from: Timestamp,
    ) -> impl Iterator<Item = Result<SearchUnit, BaseError>> {
        let first = Key::LogAge(Position::MIN, RunId::default());
        let rows = self.scan_back(&first, &Key::LogAge(before, RunId::default()));
        rows.filter_map(line_batch_unit)
            .take_while(move |unit| unit.as_ref().map_or(true, |unit| unit.at >= from))
    }

    /// Returns the lines of a unit that follow the mark, or `None` if its run is gone.
    fn unit_lines(
        &self,
        unit: SearchUnit,
        Prefetched { run, stored, .. }: Prefetched,
        order: Order,
        mark: LogMark,
    ) -> Result<Option<RunLines<'_>>, BaseError> {
        if unit.run.is_whole() {
            // A job has few lines about itself.
            let (first, last) = unit.job_lines.unwrap_or((Position::MIN, Position::MAX));
            let is_outside =
                move |line: &LogView| line.position.is_some_and(|at| !(first..=last).contains(&at));
            let all = self.stored_lines(unit.run, order, mark.stored);
            let lines = all.filter(move |line| !line.as_ref().is_ok_and(is_outside));
            return Ok(Some(RunLines::new(Vec::new(), Box::new(lines), order, mark)));
        }
        let run = if run.is_some() { run } else { self.run(unit.run)? };
        Ok(run.map(|run| match stored {
            Some(mut stored) if mark.stored.is_none() => {
                if order == Order::Newest {
                    stored.reverse();
                }
                RunLines::new(run.events(), Box::new(stored.into_iter().map(Ok)), order, mark)
            }
            Some(_) | None => self.run_lines(&run, order, mark),
        }))
    }
}

/// Returns the unit for a run that is visited by id: an active run, or a run in the search of one job or run.
fn unit_by_id(run: RunId) -> SearchUnit {
    SearchUnit { at: Timestamp::ZERO, run, ended: None, job_lines: None }
}

fn finished_run_unit(ended: Result<EndCursor, BaseError>) -> Result<SearchUnit, BaseError> {
    ended.map(|cursor| SearchUnit { at: cursor.at, run: cursor.run, ended: Some(cursor), job_lines: None })
}

fn line_batch_unit(row: Result<(Key, Row), BaseError>) -> Option<Result<SearchUnit, BaseError>> {
    match row {
        Ok((Key::LogAge(first, run), Row::LogAge(row))) => {
            Some(Ok(SearchUnit { at: row.at, run, ended: None, job_lines: Some((first, row.last)) }))
        }
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    }
}

impl fmt::Display for LogCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phase = match self.phase {
            Phase::Ended => 'e',
            Phase::Live => 'l',
            Phase::Late => 't',
        };
        write!(f, "{phase} {} {} {} {}", self.boundary.as_millis(), self.run, self.ended, self.job_lines)?;
        for (run, mark) in &self.partial_runs {
            let position = mark.stored.map(|position| (Timestamp::ZERO, POSITION_RANK, position.as_u64()));
            for (at, rank, tiebreaker) in mark.key.into_iter().chain(position) {
                write!(f, " {run} {} {rank} {tiebreaker}", at.as_millis())?;
            }
        }
        Ok(())
    }
}

impl FromStr for LogCursor {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<LogCursor, ParseCursorError> {
        let fields: Vec<&str> = text.split(' ').collect();
        let [phase, boundary, run, at, first, last, job_lines, partial_runs @ ..] = &fields[..] else {
            return Err(ParseCursorError);
        };
        let phase = match *phase {
            "e" => Phase::Ended,
            "l" => Phase::Live,
            "t" => Phase::Late,
            _ => return Err(ParseCursorError),
        };
        let (entries, []) = partial_runs.as_chunks::<4>() else { return Err(ParseCursorError) };
        let mut partial_runs = Vec::<(RunId, LogMark)>::new();
        for [run, at, rank, tiebreaker] in entries {
            let (run, rank, tiebreaker) = (parse_field(run)?, parse_field(rank)?, parse_field(tiebreaker)?);
            match partial_runs.last_mut() {
                Some((_, mark)) if rank == POSITION_RANK => {
                    mark.stored = Some(Position::from_u64(tiebreaker))
                }
                Some(_) | None => {
                    partial_runs.push((
                        run,
                        LogMark { key: Some((parse_time(at)?, rank, tiebreaker)), stored: None },
                    ));
                }
            }
        }
        if partial_runs.len() > PARTIAL_RUNS_MAX {
            return Err(ParseCursorError);
        }
        let (boundary, run, job_lines) = (parse_time(boundary)?, parse_field(run)?, parse_field(job_lines)?);
        let ended = EndCursor::parse(at, first, last)?;
        Ok(LogCursor { phase, boundary, run, ended, job_lines, partial_runs })
    }
}
