//! Paginated listings of all jobs and of each queue. Every queue has its own order.

use std::ops::Bound;
use std::sync::Arc;

use super::candidates::Candidates;
use super::ended::EndPlace;
use super::filter::{About, JobFilter};
use super::noted::Noted;
use super::place::Place;
use super::{Order, SCANNED_MAX};
use crate::domain::{JobId, JobType, Position, RunId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::catalogue::Outcome;
use crate::machine::index::Waiter;
use crate::machine::job_view::{JobState, JobView};
use crate::machine::key::Key;
use crate::machine::query::{Page, RunState, RunView};
use crate::machine::row::{Fate, JobRow, LiveState, Row};
use crate::machine::rows::Rows;
use crate::machine::tables::Tables;
use crate::planted::{self, Bug};

/// The collection that a listing reads, which also determines its order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    /// All jobs, by id.
    #[default]
    Jobs,
    /// Runs and occurrences that are not due yet, and runs that wait for a retry, by the time at which they
    /// become due.
    Waiting,
    /// Runs that may be dispatched: by node group, then in the order of dispatch (LTS's executable queue).
    Ready,
    /// Executing runs, by the start of their execution.
    Executing,
    /// Active cron jobs, by id.
    Cron,
    /// Active repeat jobs, by id.
    Repeat,
    /// Finished runs, most recently ended first.
    Finished,
    /// Dead runs that were neither retried nor dismissed, most recently ended first.
    Dead,
}

/// A request for one page of a listing.
#[derive(Clone, Debug, Default)]
pub struct JobList {
    pub queue: Queue,
    pub filter: JobFilter,
    /// Applies only to the queues that are ordered by id or by execution start.
    pub order: Order,
    /// The cursor of the previous page. A cursor of another queue type restarts the listing, so the code that
    /// issues page tokens must prevent such a mismatch.
    pub after: Option<Place>,
    pub limit: usize,
}

/// An entry of a listing: a job and, in a queue of runs, one of its runs.
#[derive(Clone, Debug)]
pub struct Entry {
    pub view: JobView,
    /// Whether the entry stands for the run in `view`. Otherwise it stands for the job, and the run is only
    /// the job's newest one.
    pub of_run: bool,
}

/// The number of candidates per batch. Batching lets rows that are adjacent on disk be read together.
const BATCH: std::ops::RangeInclusive<usize> = 16..=256;
/// The cost of a point lookup, in units of one sequentially scanned row.
const LOOKUP_COST: usize = 4;
/// The cost of loading a job with its runs, in the same units.
const VIEW_COST: usize = 8;
/// The highest cost of one entry: two lookups and a job view.
const ENTRY_COST: usize = 2 * LOOKUP_COST + VIEW_COST;
/// The limit on result and error bytes per page. It keeps a response below gRPC's default message limit of 4
/// MiB.
const PAGE_BYTES: usize = 2 << 20;

impl JobList {
    /// Returns the cursor to continue from and the number of entries to read.
    pub(super) fn reach(&self) -> (Option<&Place>, usize) {
        match &self.after {
            Some(Place::Offset(rows)) => (None, rows.saturating_add(self.limit)),
            after => (after.as_ref(), self.limit),
        }
    }
}

impl Tables {
    /// Reads a page from the current state. See [`Rows::list`].
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn list(&self, list: &JobList) -> Result<Page<Entry, Place>, BaseError> {
        self.frozen(self.base().frozen()).list(list, self.noted(list))
    }
}

impl Rows<'_> {
    /// Returns the next page of matching entries. `snapshot` must be the [index
    /// snapshot](Tables::list_snapshot) that was taken together with these rows. A page other than the last
    /// may be short or even empty.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn list(&self, list: &JobList, noted: Noted) -> Result<Page<Entry, Place>, BaseError> {
        let mut page = Reader::new(self, list).read(noted)?;
        if planted::is(Bug::ListPagesByOffset) {
            let skipped = if let Some(Place::Offset(rows)) = list.after { rows } else { 0 };
            page.rows.drain(..skipped.min(page.rows.len()));
            page.next = page.next.map(|_| Place::Offset(skipped + page.rows.len()));
        }
        Ok(page)
    }
}

/// A possible entry, with the data that has been read for it so far.
#[derive(Clone, Debug)]
enum Found {
    Job(JobId),
    Stored(JobId, Arc<JobRow>),
    Live(RunId),
    /// The next occurrence of a periodic job, which has no run yet.
    Instant(JobId, Timestamp),
    Ended(RunId),
}

impl Found {
    /// The cost of the reads that are needed to filter this candidate, excluding its job view.
    fn cost(&self) -> usize {
        match self {
            Found::Stored(..) => 1,
            Found::Job(_) | Found::Instant(..) => LOOKUP_COST,
            Found::Live(_) | Found::Ended(_) => 2 * LOOKUP_COST,
        }
    }

    fn job(&self) -> JobId {
        match self {
            Found::Job(job) | Found::Stored(job, _) | Found::Instant(job, _) => *job,
            Found::Live(run) | Found::Ended(run) => run.job,
        }
    }
}

/// Builds one page within a read budget.
struct Reader<'a> {
    rows: &'a Rows<'a>,
    list: &'a JobList,
    after: Option<&'a Place>,
    limit: usize,
    budget: usize,
    bytes: usize,
    page: Page<Entry, Place>,
}

impl<'a> Reader<'a> {
    fn new(rows: &'a Rows<'a>, list: &'a JobList) -> Reader<'a> {
        let (after, limit) = list.reach();
        let page = Page { rows: Vec::new(), next: None };
        // The budget covers a full page of matches, so only candidates that do not match can shorten a page.
        let budget = limit.saturating_mul(ENTRY_COST).saturating_add(SCANNED_MAX);
        Reader { rows, list, after, limit, budget, bytes: 0, page }
    }

    fn read(mut self, noted: Noted) -> Result<Page<Entry, Place>, BaseError> {
        let is_over = match self.list.queue {
            Queue::Jobs if !self.list.filter.ids.is_empty() => self.named(),
            Queue::Jobs => self.jobs(&noted),
            Queue::Waiting | Queue::Ready | Queue::Executing => self.noted(noted),
            Queue::Cron | Queue::Repeat => self.periodic(),
            Queue::Finished | Queue::Dead => self.ended(),
        }?;
        if is_over {
            self.page.next = None;
        }
        Ok(self.page)
    }
}

/// Each of these methods returns whether it reached the end of the listing.
impl Reader<'_> {
    fn named(&mut self) -> Result<bool, BaseError> {
        let mut ids = self.list.filter.ids.clone();
        ids.sort();
        ids.dedup();
        if self.list.order == Order::Newest {
            ids.reverse();
        }
        if let Some(Place::Job(last)) = self.after {
            let passed = ids.iter().position(|id| self.is_beyond(*id, *last)).unwrap_or(ids.len());
            ids.drain(..passed);
        }
        self.go_over(ids.into_iter().map(|id| Ok((Place::Job(id), Found::Job(id)))))
    }

    fn is_beyond(&self, id: JobId, last: JobId) -> bool {
        match self.list.order {
            Order::Oldest => id > last,
            Order::Newest => id < last,
        }
    }

    fn jobs(&mut self, noted: &Noted) -> Result<bool, BaseError> {
        let (list, signs) = (self.list, self.rows.signs());
        let last = if let Some(Place::Job(job)) = self.after { Some(*job) } else { None };
        let found = |id| (Place::Job(id), Found::Job(id));
        if let Some(some) = signs.and_then(|signs| Candidates::new(&signs, &list.filter, noted, list.order)) {
            return self.go_over(some.after(last).map(|id| Ok(found(id))));
        }
        if list.filter.is_of_living() {
            let living = self.rows.living(list.order, last);
            return self.go_over(living.map(|id| id.map(found)));
        }
        let rows = by_id(self.rows, Key::Job, list.order, self.after);
        self.go_over(rows.filter_map(|row| match row {
            Ok((Key::Job(id), Row::Job(row))) => Some(Ok((Place::Job(id), Found::Stored(id, row)))),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }))
    }

    fn periodic(&mut self) -> Result<bool, BaseError> {
        let rows = by_id(self.rows, Key::Periodic, self.list.order, self.after);
        self.go_over(rows.filter_map(|row| match row {
            Ok((Key::Periodic(id), _)) => Some(Ok((Place::Job(id), Found::Job(id)))),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }))
    }

    fn noted(&mut self, noted: Noted) -> Result<bool, BaseError> {
        let found = |(place, waiter)| {
            let found = match (&place, waiter) {
                (Place::Waiting(at, ..), Waiter::Instant(job)) => Found::Instant(job, *at),
                (_, waiter @ Waiter::Instant(_)) => Found::Job(waiter.job()),
                (_, Waiter::Run(run)) => Found::Live(run),
            };
            Ok((place, found))
        };
        Ok(self.go_over(noted.next.into_iter().map(found))? && noted.is_rest)
    }

    fn ended(&mut self) -> Result<bool, BaseError> {
        let filter = &self.list.filter;
        let before = match self.after {
            Some(Place::Ended(place)) => *place,
            Some(_) | None => EndPlace::start_of(filter.ended.to.unwrap_or(Timestamp::MAX)),
        };
        let (only, from) = (filter.node_group.as_ref(), filter.ended.from.unwrap_or_default());
        let found = |place: Result<EndPlace, BaseError>| {
            place.map(|place| (Place::Ended(place), Found::Ended(place.run)))
        };
        if let Some(outcomes) = self.outcomes() {
            let has_dead = outcomes.contains(&Outcome::Dead);
            let dead_groups = if has_dead { self.rows.groups_with_history(only)? } else { Vec::new() };
            if let Some(ended) =
                self.rows.ended_so_before(&outcomes, (only, dead_groups.as_slice()), from, before)
            {
                return self.go_over(ended.map(found));
            }
        }
        let groups = self.rows.groups_with_history(only)?;
        self.go_over(self.rows.ended_before(&groups, from, before).map(found))
    }

    /// Returns the final states that the request selects, or `None` if it selects all.
    fn outcomes(&self) -> Option<Vec<Outcome>> {
        let ended =
            |state: &JobState| if let JobState::Ended(fate) = state { Some((*fate).into()) } else { None };
        match (self.list.queue, &self.list.filter.states[..]) {
            (Queue::Dead, _) => Some(vec![Outcome::Dead]),
            (_, []) => None,
            (_, states) => Some(states.iter().filter_map(ended).collect()),
        }
    }
}

/// Scans a table that is keyed by job id, starting after the cursor.
fn by_id<'a>(
    rows: &'a Rows<'_>,
    key: impl Fn(JobId) -> Key,
    order: Order,
    after: Option<&Place>,
) -> Box<dyn Iterator<Item = Result<(Key, Row), BaseError>> + 'a> {
    let (first, end) = (key(JobId(Position::MIN)), key(JobId(Position::MAX)));
    let after = if let Some(Place::Job(job)) = after { Some(key(*job)) } else { None };
    match order {
        Order::Oldest => {
            Box::new(rows.scan(after.as_ref().map_or(Bound::Included(&first), Bound::Excluded), &end))
        }
        Order::Newest => Box::new(rows.scan_back(&first, &after.unwrap_or(end))),
    }
}

impl Reader<'_> {
    /// Adds matching candidates until the page is full or the budget is used up. Returns whether all
    /// candidates were examined.
    fn go_over(
        &mut self,
        candidates: impl Iterator<Item = Result<(Place, Found), BaseError>>,
    ) -> Result<bool, BaseError> {
        let mut candidates = candidates.peekable();
        let mut most = self.limit.clamp(*BATCH.start(), *BATCH.end());
        loop {
            let batch = candidates.by_ref().take(most).collect::<Result<Vec<_>, _>>()?;
            if batch.is_empty() {
                return Ok(true);
            }
            self.budget = self.budget.saturating_sub(batch.iter().map(|(_, found)| found.cost()).sum());
            let (places, batch): (Vec<Place>, Vec<Found>) = batch.into_iter().unzip();
            let mut entries = places.into_iter().zip(self.entries(batch)?);
            for (place, entry) in entries.by_ref() {
                self.page.next = Some(place);
                if let Some(entry) = entry {
                    self.bytes += bytes(&entry);
                    self.page.rows.push(entry);
                }
                if self.is_full() {
                    break;
                }
            }
            if self.is_full() || self.budget == 0 {
                return Ok(entries.next().is_none() && candidates.peek().is_none());
            }
            most = *BATCH.end();
        }
    }

    fn is_full(&self) -> bool {
        self.page.rows.len() >= self.limit || self.bytes >= PAGE_BYTES
    }

    /// Returns the entry for each candidate, or `None` for a candidate that does not match.
    fn entries(&mut self, candidates: Vec<Found>) -> Result<Vec<Option<Entry>>, BaseError> {
        let (runs, rows) = (self.runs(&candidates)?, self.job_rows(&candidates)?);
        let mut entries: Vec<Option<Entry>> = candidates.iter().map(|_| None).collect();
        let (mut of_runs, mut wholes) = (Vec::new(), Vec::new());
        for (place, ((found, run), row)) in candidates.iter().zip(runs).zip(rows).enumerate() {
            let id = found.job();
            let Some(row) = row.filter(|row| self.list.filter.matches_job(id, row)) else { continue };
            match (found, run) {
                (Found::Job(_) | Found::Stored(..), _) => wholes.push((place, (id, row))),
                (Found::Instant(_, at), _) if self.wants_instant(*at) => {
                    of_runs.push((place, id, row, None, JobState::Waiting));
                }
                (_, Some(run)) => {
                    let state = state_of(&run);
                    if self.wants_run(&run, state) {
                        of_runs.push((place, id, row, Some(run), state));
                    }
                }
                (Found::Instant(..) | Found::Live(_) | Found::Ended(_), None) => {}
            }
        }
        self.budget = self.budget.saturating_sub(VIEW_COST * (wholes.len() + of_runs.len()));
        let periodic = self.rows.periodic_rows(of_runs.iter().map(|(_, id, ..)| *id))?;
        for ((place, id, row, run, state), periodic) in of_runs.into_iter().zip(periodic) {
            entries[place] = Some(Entry { view: JobView { id, row, state, periodic, run }, of_run: true });
        }
        let (places, jobs): (Vec<usize>, Vec<_>) = wholes.into_iter().unzip();
        for (place, view) in places.into_iter().zip(self.rows.job_views(jobs)?) {
            entries[place] = self.wants_job(&view).then_some(Entry { view, of_run: false });
        }
        Ok(entries)
    }

    /// Loads the run of each candidate that refers to an existing run.
    fn runs(&self, candidates: &[Found]) -> Result<Vec<Option<RunView>>, BaseError> {
        let mut runs = vec![None; candidates.len()];
        let key = |found: &Found| match found {
            Found::Live(run) => Some(Key::Live(*run)),
            Found::Ended(run) => Some(Key::Ledger(*run)),
            Found::Job(_) | Found::Stored(..) | Found::Instant(..) => None,
        };
        let (places, keys): (Vec<usize>, Vec<Key>) =
            candidates.iter().enumerate().filter_map(|(place, found)| Some((place, key(found)?))).unzip();
        let rows = self.rows.get_together(&keys)?;
        for (place, (key, row)) in places.into_iter().zip(keys.into_iter().zip(rows)) {
            runs[place] = row.and_then(|row| RunView::of((key, row)));
        }
        Ok(runs)
    }

    /// Loads the job row of each candidate.
    fn job_rows(&self, candidates: &[Found]) -> Result<Vec<Option<Arc<JobRow>>>, BaseError> {
        let is_known = |found: &Found| matches!(found, Found::Stored(..));
        let keys: Vec<Key> =
            candidates.iter().filter(|found| !is_known(found)).map(|found| Key::Job(found.job())).collect();
        let mut rows = self.rows.get_together(&keys)?.into_iter();
        let row = |found: &Found| match found {
            Found::Stored(_, row) => Some(Arc::clone(row)),
            Found::Job(_) | Found::Live(_) | Found::Instant(..) | Found::Ended(_) => match rows.next() {
                Some(Some(Row::Job(row))) => Some(row),
                Some(_) | None => None,
            },
        };
        Ok(candidates.iter().map(row).collect())
    }

    fn wants_instant(&self, at: Timestamp) -> bool {
        let about = About { due: Some(at), ..About::default() };
        self.list.filter.matches_entry(JobState::Waiting, about)
    }

    fn wants_run(&self, run: &RunView, state: JobState) -> bool {
        let is_unresolved = matches!(&run.state, RunState::Ended(row) if row.fate == Fate::Dead && row.resolution().is_none());
        let is_of_queue = self.list.queue != Queue::Dead || is_unresolved;
        is_of_queue && self.list.filter.matches_entry(state, about(Some(run), None))
    }

    fn wants_job(&self, view: &JobView) -> bool {
        let is_of_queue = match self.list.queue {
            Queue::Cron => view.row.spec.job_type() == JobType::Cron,
            Queue::Repeat => view.row.spec.job_type() == JobType::Repeat,
            _ => true,
        };
        let live = |run: &RunView| matches!(&run.state, RunState::Live(live) if live.retries > 0);
        let is_retry = view.run.as_ref().is_some_and(live);
        let missed = planted::is(Bug::ListMissesWaiting) && !self.list.filter.states.is_empty() && is_retry;
        let about = about(view.run.as_ref(), view.periodic.as_ref().and_then(|row| row.next_instant()));
        let ended = about.ended.filter(|_| view.periodic.is_none());
        is_of_queue && self.list.filter.matches_entry(view.state, About { ended, ..about }) && !missed
    }
}

fn state_of(run: &RunView) -> JobState {
    match &run.state {
        RunState::Live(live) => JobState::of_live(live),
        RunState::Ended(row) => JobState::Ended(row.fate),
    }
}

/// Returns the size of the entry's potentially large fields.
fn bytes(entry: &Entry) -> usize {
    match entry.view.run.as_ref().map(|run| &run.state) {
        Some(RunState::Ended(row)) => row.result.len() + row.error.len(),
        Some(RunState::Live(_)) | None => 0,
    }
}

/// Returns the filterable attributes of a run. `next` is the job's next occurrence.
fn about(run: Option<&RunView>, next: Option<Timestamp>) -> About<'_> {
    match run.map(|run| &run.state) {
        Some(RunState::Live(live)) => {
            let last = live.attempts.last().map(|attempt| &attempt.tracker);
            let (due, tracker) = match &live.state {
                LiveState::Waiting { .. } if live.is_queued() => (live.due, last),
                LiveState::Waiting { until } => (*until, last),
                LiveState::Executing { tracker, .. } => (live.due, Some(tracker)),
                LiveState::Ready { .. } | LiveState::Suspended { .. } => (live.due, last),
            };
            About { due: Some(due), tracker, ended: None }
        }
        Some(RunState::Ended(row)) => About {
            due: next.or(Some(row.due)),
            ended: Some(row.ended),
            tracker: row.attempts.last().map(|attempt| &attempt.tracker),
        },
        None => About { due: next, ..About::default() },
    }
}
