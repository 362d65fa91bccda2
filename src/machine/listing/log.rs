//! Searches the job log of all jobs, of one job or of one run.
//!
//! The job log is a view over the rows of runs and the lines stored for them. A search therefore visits one
//! run after another and returns each run's lines in time order. Across all jobs, active runs count as the
//! newest, finished runs are ordered by end time, and operations on a job itself are ordered by their time. A
//! run that ends between two pages changes its position. It is never missed, but may appear again in its
//! final state. Lines that do not change appear exactly once.

use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use super::Order;
use super::ended::EndPlace;
use super::filter::Span;
use super::place::{ParsePlaceError, read, time};
use crate::domain::{Identity, JobId, Millis, NodeGroup, Position, RunId, TaskId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::key::Key;
use crate::machine::query::{LogView, Page, RunView};
use crate::machine::row::{JobRow, Row};
use crate::machine::rows::Rows;

/// The maximum number of partially read runs that a cursor tracks.
const WITHIN_MAX: usize = 8;
/// The maximum number of runs that one page examines, which bounds its latency when matches are rare.
const RUNS_MAX: usize = 1_000;
/// The batch size for reading finished runs. Read individually, each run would cost several disk lookups.
const TOGETHER: usize = 32;

/// The part of the job log to search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogOf {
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
    pub at: Span,
}

/// A log line with the node group and task id of its job.
#[derive(Clone, Debug)]
pub struct LogLine {
    pub view: LogView,
    pub node_group: NodeGroup,
    pub task_id: TaskId,
}

/// The sort key of a line within its run: its time, its rank at that time, and a unique tiebreaker.
pub(super) type LineKey = (Timestamp, u8, u64);

/// The phase of a search. An oldest-first search passes through the phases in this order. A newest-first
/// search reads `Live`, then `Ended`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Section {
    /// Runs that ended before the search reached the active runs.
    Ended,
    Live,
    /// Runs that ended while the search was reading the active runs.
    Late,
}

/// The position from which a search continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPlace {
    section: Section,
    /// The time that separates the `Ended` phase from the `Late` phase. During the `Late` phase, the time up
    /// to which it reads.
    parting: Timestamp,
    /// The last completely read run among the active runs, or among the runs of one job.
    run: RunId,
    /// The last completely read finished run.
    ended: EndPlace,
    /// The last processed line about a job itself.
    act: Position,
    /// The last returned line of each partially read run. Usually this is only the next run, but another run
    /// may have moved ahead of it since the previous page.
    within: Vec<(RunId, LineKey)>,
}

/// The unit of a search: a run, or the lines that one command wrote about a job itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Unit {
    at: Timestamp,
    run: RunId,
    ended: Option<EndPlace>,
    /// The positions of the first and last line, if the unit consists of lines about a job itself.
    act: Option<(Position, Position)>,
}

type Units<'a> = Box<dyn Iterator<Item = Result<Unit, BaseError>> + 'a>;

/// The prefetched data of a unit: its job and, for a finished run, its log.
struct Known {
    job: Arc<JobRow>,
    log: Option<Vec<LogView>>,
}

/// The state of a search while it fills one page.
struct Search<'a, F> {
    rows: &'a Rows<'a>,
    filter: &'a LogFilter,
    wanted: F,
    order: Order,
    limit: usize,
    budget: usize,
    place: LogPlace,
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
        of: LogOf,
        order: Order,
        filter: &LogFilter,
        wanted: impl Fn(&LogView) -> bool,
        after: Option<LogPlace>,
        limit: usize,
    ) -> Result<Page<LogLine, LogPlace>, BaseError> {
        let place = after.unwrap_or_else(|| LogPlace::first(of, order, filter));
        let (lines, budget) = (Vec::new(), RUNS_MAX);
        let mut search = Search { rows: self, filter, wanted, order, limit, budget, place, lines, job: None };
        let is_over = match of {
            LogOf::Run(run) => search.one(run)?,
            LogOf::Job(job) => search.of_job(job)?,
            LogOf::All => search.all()?,
        };
        let next = (!is_over).then_some(search.place);
        Ok(Page { rows: search.lines, next })
    }
}

impl LogPlace {
    fn first(of: LogOf, order: Order, filter: &LogFilter) -> LogPlace {
        let lowest = (RunId::default(), Position::MIN);
        let highest = (RunId::of_whole(JobId(Position::MAX)), Position::MAX);
        let (section, (run, act)) = match (of, order) {
            (LogOf::All, Order::Newest) => (Section::Live, highest),
            (LogOf::All, Order::Oldest) => (Section::Ended, lowest),
            (LogOf::Job(_) | LogOf::Run(_), Order::Newest) => (Section::Live, highest),
            (LogOf::Job(_) | LogOf::Run(_), Order::Oldest) => (Section::Live, lowest),
        };
        let ended = EndPlace::start_of(filter.at.from.unwrap_or_default());
        LogPlace { section, parting: Timestamp::MAX, run, ended, act, within: Vec::new() }
    }
}

/// Each `search_` method returns whether it reached the end of its part of the log.
impl<F: Fn(&LogView) -> bool> Search<'_, F> {
    fn one(&mut self, run: RunId) -> Result<bool, BaseError> {
        self.look_into(alone(run))
    }

    /// Searches the runs of a job by run number. Lines about the job itself sort after all its runs.
    fn of_job(&mut self, job: JobId) -> Result<bool, BaseError> {
        loop {
            if self.place.run.job == job && self.place.run.is_whole() && self.order == Order::Oldest {
                return Ok(true);
            }
            let next = match self.order {
                Order::Oldest => {
                    let after = (self.place.run.job == job).then_some(self.place.run.number);
                    Some(self.rows.run_after(job, after)?.unwrap_or(RunId::of_whole(job)))
                }
                Order::Newest if self.place.run.job != job => Some(RunId::of_whole(job)),
                Order::Newest => self.rows.run_before(self.place.run)?,
            };
            let Some(run) = next else { return Ok(true) };
            if !self.look_into(alone(run))? {
                return Ok(false);
            }
            self.place.run = run;
        }
    }

    fn all(&mut self) -> Result<bool, BaseError> {
        loop {
            let is_done = match self.place.section {
                Section::Live => self.live()?,
                Section::Ended | Section::Late => self.ended()?,
            };
            if !is_done {
                return Ok(false);
            }
            let now = self.rows.meta().now;
            match (self.order, self.place.section) {
                (Order::Oldest, Section::Ended) => {
                    let run = RunId::default();
                    self.move_on(Section::Live, |place| place.run = run);
                }
                (Order::Oldest, Section::Live) => {
                    self.move_on(Section::Late, |place| {
                        place.ended = EndPlace::start_of(place.parting);
                        place.parting = now;
                    });
                }
                (Order::Newest, Section::Live) => {
                    let all = EndPlace::start_of(now + Millis::new(1));
                    self.move_on(Section::Ended, |place| place.ended = all);
                }
                (Order::Oldest, Section::Late) | (Order::Newest, Section::Ended | Section::Late) => {
                    return Ok(true);
                }
            }
        }
    }

    fn move_on(&mut self, section: Section, to: impl FnOnce(&mut LogPlace)) {
        self.place.section = section;
        self.place.within.clear();
        to(&mut self.place);
    }

    fn live(&mut self) -> Result<bool, BaseError> {
        let place = Key::Live(self.place.run);
        let (first, last) = (Key::Live(RunId::default()), Key::Live(RunId::of_whole(JobId(Position::MAX))));
        let is_wanted = |row: &Row| match row {
            Row::Live(live) => self.filter.node_group.as_ref().is_none_or(|group| *group == live.node_group),
            _ => false,
        };
        let mut runs = Vec::new();
        let rows: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match self.order {
            Order::Oldest => Box::new(self.rows.scan(Bound::Excluded(&place), &last)),
            Order::Newest => Box::new(self.rows.scan_back(&first, &place)),
        };
        let mut is_over = true;
        for (seen, row) in rows.enumerate() {
            if seen == super::SCANNED_MAX || runs.len() == self.budget {
                is_over = false;
                break;
            }
            let (Key::Live(run), row) = row? else { continue };
            runs.push((run, is_wanted(&row)));
        }
        for (run, is_wanted) in runs {
            if is_wanted && !self.look_into(alone(run))? {
                return Ok(false);
            }
            self.place.run = run;
        }
        Ok(is_over)
    }

    fn ended(&mut self) -> Result<bool, BaseError> {
        let groups = self.rows.groups_with_history(self.filter.node_group.as_ref())?;
        let (rows, place, now) = (self.rows, self.place.clone(), self.rows.meta().now);
        let from = self.filter.at.from.unwrap_or_default();
        let (runs, acts): (Units<'_>, Units<'_>) = match self.order {
            Order::Oldest => {
                // More runs may still end at the current timestamp after this page is read, so the `Late`
                // phase covers it.
                let to = match place.section {
                    Section::Late => place.parting + Millis::new(1),
                    Section::Ended | Section::Live => now,
                };
                if place.section == Section::Ended {
                    self.place.parting = now;
                }
                let runs = rows.ended_after(&groups, place.ended, to);
                (Box::new(runs.map(of_run)), Box::new(rows.acts_after(place.act, to)))
            }
            Order::Newest => {
                let runs = rows.ended_before(&groups, from, place.ended);
                (Box::new(runs.map(of_run)), Box::new(rows.acts_before(place.act, from)))
            }
        };
        let (mut runs, mut acts) = (runs.peekable(), acts.peekable());
        for _ in 0..super::SCANNED_MAX / TOGETHER {
            let mut units = Vec::with_capacity(TOGETHER);
            while units.len() < TOGETHER {
                let act_first = match (runs.peek(), acts.peek(), self.order) {
                    (_, Some(Err(_)), _) => true,
                    (Some(Ok(run)), Some(Ok(act)), Order::Oldest) => act.at < run.at,
                    (Some(Ok(run)), Some(Ok(act)), Order::Newest) => act.at > run.at,
                    (run, act, _) => run.is_none() && act.is_some(),
                };
                let next = if act_first { acts.next() } else { runs.next() };
                let Some(unit) = next.transpose()? else { break };
                units.push(unit);
            }
            let is_rest = units.len() < TOGETHER;
            let known = self.known(&units)?;
            for (unit, known) in units.into_iter().zip(known) {
                if unit.run.is_whole() == unit.act.is_some() && !self.add(unit, known)? {
                    return Ok(false);
                }
                self.place.ended = unit.ended.unwrap_or(self.place.ended);
                match (unit.act, self.order) {
                    (None, _) => {}
                    (Some((_, last)), Order::Oldest) => self.place.act = last,
                    (Some((first, _)), Order::Newest) => self.place.act = first,
                }
            }
            if is_rest {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Prefetches the data of each unit. Returns `None` for a unit that cannot match.
    fn known(&self, units: &[Unit]) -> Result<Vec<Option<Known>>, BaseError> {
        let jobs: Vec<Key> = units.iter().map(|unit| Key::Job(unit.run.job)).collect();
        let may_match = |row| match row {
            Some(Row::Job(job)) if self.is_of_wanted(&job) => Some(Known { job, log: None }),
            Some(_) | None => None,
        };
        let mut known: Vec<Option<Known>> =
            self.rows.get_together(&jobs)?.into_iter().map(may_match).collect();
        let ended = units.iter().zip(&mut known).filter(|(unit, _)| unit.ended.is_some());
        let (keys, places): (Vec<Key>, Vec<&mut Known>) =
            ended.filter_map(|(unit, known)| Some((Key::Ledger(unit.run), known.as_mut()?))).unzip();
        let rows = self.rows.get_together(&keys)?;
        let run = |key: &Key| if let Key::Ledger(run) = key { Some(*run) } else { None };
        let mut runs: Vec<RunId> = keys.iter().filter_map(run).collect();
        runs.sort_unstable();
        let mut written = self.rows.written_logs(&runs)?;
        for ((target, key), row) in places.into_iter().zip(keys).zip(rows) {
            let run = row.and_then(|row| RunView::of((key, row)));
            target.log = run.map(|run| run.log(written.remove(&run.id).unwrap_or_default()));
        }
        Ok(known)
    }

    fn is_of_wanted(&self, job: &JobRow) -> bool {
        let LogFilter { node_group, task_id, .. } = self.filter;
        node_group.as_ref().is_none_or(|group| *group == job.spec.node_group)
            && task_id.as_ref().is_none_or(|task| *task == job.spec.task_id)
    }

    /// Adds the lines of a unit that was not prefetched.
    fn look_into(&mut self, unit: Unit) -> Result<bool, BaseError> {
        let job = self.job(unit.run.job)?.filter(|job| self.is_of_wanted(job));
        self.add(unit, job.map(|job| Known { job, log: None }))
    }

    /// Adds the matching lines of a unit. Returns false if the page fills up or the budget runs out before
    /// the unit is complete.
    fn add(&mut self, unit: Unit, known: Option<Known>) -> Result<bool, BaseError> {
        if self.budget == 0 || self.lines.len() == self.limit {
            return Ok(false);
        }
        self.budget -= 1;
        let after = self.place.within.iter().find(|(run, _)| *run == unit.run).map(|(_, line)| *line);
        self.place.within.retain(|(run, _)| *run != unit.run);
        let Some(Known { job, log }) = known else { return Ok(true) };
        let lines = match (unit.act, log) {
            (Some((first, last)), _) => self.rows.acts(unit.run.job, first, last)?,
            (None, Some(log)) => log,
            (None, None) if unit.run.is_whole() => self.rows.job_log(unit.run.job)?,
            (None, None) => self.rows.run_log(unit.run)?,
        };
        let mut lines: Vec<(LineKey, LogView)> = lines.into_iter().map(|line| (line.key(), line)).collect();
        lines.sort_by_key(|(key, _)| *key);
        if self.order == Order::Newest {
            lines.reverse();
        }
        for (key, view) in lines {
            let is_later =
                |after: LineKey| if self.order == Order::Newest { key < after } else { key > after };
            if after.is_some_and(|after| !is_later(after)) || !self.is_wanted(&view) {
                continue;
            }
            if self.lines.len() == self.limit {
                let last =
                    self.lines.last().filter(|last| last.view.run == unit.run).map(|last| last.view.key());
                self.place.within.extend(last.or(after).map(|line| (unit.run, line)));
                let too_many = self.place.within.len().saturating_sub(WITHIN_MAX);
                self.place.within.drain(..too_many);
                return Ok(false);
            }
            let (node_group, task_id) = (job.spec.node_group.clone(), job.spec.task_id.clone());
            self.lines.push(LogLine { view, node_group, task_id });
        }
        Ok(true)
    }

    fn is_wanted(&self, line: &LogView) -> bool {
        self.filter.at.contains(line.at)
            && self.filter.tracker.as_ref().is_none_or(|tracker| line.tracker.as_ref() == Some(tracker))
            && (self.wanted)(line)
    }

    fn job(&mut self, id: JobId) -> Result<Option<Arc<JobRow>>, BaseError> {
        if let Some((_, row)) = self.job.as_ref().filter(|(known, _)| *known == id) {
            return Ok(Some(Arc::clone(row)));
        }
        let row = self.rows.job_row(id)?;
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
        let live = self.scan_back(&Key::Live(first), &Key::Live(run)).next().transpose()?;
        let ended = self.scan_back(&Key::Ledger(first), &Key::Ledger(run)).next().transpose()?;
        let id = |row: Option<(Key, Row)>| match row {
            Some((Key::Live(run) | Key::Ledger(run), _)) => Some(run),
            Some(_) | None => None,
        };
        Ok(id(live).max(id(ended)))
    }

    /// Iterates, oldest first, over the batches of stored lines (of jobs and runs) after position `after` and
    /// before time `to`.
    fn acts_after(&self, after: Position, to: Timestamp) -> impl Iterator<Item = Result<Unit, BaseError>> {
        let from = Key::LogAge(after, RunId::of_whole(JobId(Position::MAX)));
        let rows = self.scan(Bound::Excluded(&from), &Key::LogAge(Position::MAX, RunId::default()));
        rows.filter_map(of_act).take_while(move |unit| unit.as_ref().map_or(true, |unit| unit.at < to))
    }

    /// Iterates, newest first, over the batches of stored lines (of jobs and runs) before position `before`
    /// and from time `from` on.
    fn acts_before(
        &self,
        before: Position,
        from: Timestamp,
    ) -> impl Iterator<Item = Result<Unit, BaseError>> {
        let first = Key::LogAge(Position::MIN, RunId::default());
        let rows = self.scan_back(&first, &Key::LogAge(before, RunId::default()));
        rows.filter_map(of_act).take_while(move |unit| unit.as_ref().map_or(true, |unit| unit.at >= from))
    }

    /// Returns the lines about a job itself between two positions, inclusive.
    fn acts(&self, job: JobId, first: Position, last: Position) -> Result<Vec<LogView>, BaseError> {
        let within = |line: &LogView| line.position.is_some_and(|at| (first..=last).contains(&at));
        Ok(self.job_log(job)?.into_iter().filter(within).collect())
    }
}

/// Returns the unit for a run that is visited by id: an active run, or a run in the search of one job or run.
fn alone(run: RunId) -> Unit {
    Unit { at: Timestamp::ZERO, run, ended: None, act: None }
}

fn of_run(ended: Result<EndPlace, BaseError>) -> Result<Unit, BaseError> {
    ended.map(|place| Unit { at: place.at, run: place.run, ended: Some(place), act: None })
}

fn of_act(row: Result<(Key, Row), BaseError>) -> Option<Result<Unit, BaseError>> {
    match row {
        Ok((Key::LogAge(first, run), Row::LogAge(row))) => {
            Some(Ok(Unit { at: row.at, run, ended: None, act: Some((first, row.last)) }))
        }
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    }
}

impl fmt::Display for LogPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let section = match self.section {
            Section::Ended => 'e',
            Section::Live => 'l',
            Section::Late => 't',
        };
        write!(f, "{section} {} {} {} {}", self.parting.as_millis(), self.run, self.ended, self.act)?;
        let within =
            |(run, (at, rank, only)): &(RunId, LineKey)| write!(f, " {run} {} {rank} {only}", at.as_millis());
        self.within.iter().try_for_each(within)
    }
}

impl FromStr for LogPlace {
    type Err = ParsePlaceError;
    fn from_str(text: &str) -> Result<LogPlace, ParsePlaceError> {
        let words: Vec<&str> = text.split(' ').collect();
        let [section, parting, run, at, first, last, act, within @ ..] = &words[..] else {
            return Err(ParsePlaceError);
        };
        let section = match *section {
            "e" => Section::Ended,
            "l" => Section::Live,
            "t" => Section::Late,
            _ => return Err(ParsePlaceError),
        };
        if within.len() % 4 != 0 || within.len() > 4 * WITHIN_MAX {
            return Err(ParsePlaceError);
        }
        let one = |words: &[&str]| match words {
            [run, at, rank, only] => Ok((read(run)?, (time(at)?, read(rank)?, read(only)?))),
            _ => Err(ParsePlaceError),
        };
        let within = within.chunks(4).map(one).collect::<Result<_, _>>()?;
        let (parting, run, act) = (time(parting)?, read(run)?, read(act)?);
        let ended = EndPlace::parse(at, first, last)?;
        Ok(LogPlace { section, parting, run, ended, act, within })
    }
}
