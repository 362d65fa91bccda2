//! Paginated listings of all jobs and of each queue. Every queue has its own order.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::presentation::InputSearch;
use raftsman_domain::{JobId, JobSpec, JobType, Position, RunId, Timestamp};

use super::SCANNED_MAX;
use super::candidates::Candidates;
use super::cursor::ListCursor;
use super::filter::{EntryAttributes, JobFilter};
use super::finished_runs::EndCursor;
use super::index_snapshot::ListSnapshot;
use super::open_failures::UNSUCCESSFUL;
use crate::index::active::Waiter;
use crate::rules::job_view::{JobState, JobView};
use crate::rules::runs::Order;
use crate::rules::runs::{Page, RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{ActiveState, FinalState, JobRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::secondary_index::{EndKey, FinalStateKind};
use crate::tables::state::Tables;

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
    /// Workflows that are running their steps, and then executing runs by the start of their execution.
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
pub struct JobListRequest {
    pub queue: Queue,
    pub filter: JobFilter,
    /// Applies only to the queues that are ordered by id or by execution start.
    pub order: Order,
    /// The cursor of the previous page. A cursor of another queue type restarts the listing, so the code that
    /// issues page tokens must prevent such a mismatch.
    pub after: Option<ListCursor>,
    pub limit: usize,
}

/// An entry of a listing: a job and, in a queue of runs, one of its runs.
#[derive(Clone, Debug)]
pub struct ListEntry {
    pub view: JobView,
    /// Whether the entry stands for the run in `view`. Otherwise it stands for the job, and the run is only
    /// the job's newest one.
    pub is_run: bool,
}

/// The number of candidates per batch. Batching lets rows that are adjacent on disk be read together.
const BATCH_SIZE: std::ops::RangeInclusive<usize> = 16..=256;
/// The cost of a point lookup, in units of one sequentially scanned row.
const LOOKUP_COST: usize = 4;
/// The cost of loading a job with its runs, in the same units.
const VIEW_COST: usize = 8;
/// The highest cost of one entry: two lookups and a job view.
const ENTRY_COST: usize = 2 * LOOKUP_COST + VIEW_COST;
/// The limit on result and error bytes per page. It keeps a response below gRPC's default message limit of 4
/// MiB.
const PAGE_BYTES: usize = 2 << 20;
/// The amount of input after which a page of a search ends. Searching it takes a few milliseconds.
const SEARCHED_BYTES_MAX: usize = 8 << 20;

impl JobListRequest {
    /// Returns the cursor to continue from and the number of entries to read.
    pub(super) fn cursor_and_limit(&self) -> (Option<&ListCursor>, usize) {
        match &self.after {
            Some(ListCursor::Offset(rows)) => (None, rows.saturating_add(self.limit)),
            after => (after.as_ref(), self.limit),
        }
    }
}

impl Tables {
    /// Reads a page from the current state. See [`Rows::list`].
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn list(&self, list: &JobListRequest) -> Result<Page<ListEntry, ListCursor>, BaseError> {
        self.snapshot(self.base().snapshot()).list(list, self.list_snapshot(list))
    }
}

impl Rows<'_> {
    /// Returns the next page of matching entries. `snapshot` must be the [index
    /// snapshot](Tables::list_snapshot) that was taken together with these rows. A page other than the last
    /// may be short or even empty.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn list(
        &self,
        list: &JobListRequest,
        snapshot: ListSnapshot,
    ) -> Result<Page<ListEntry, ListCursor>, BaseError> {
        PageReader::new(self, list).read(snapshot)
    }
}

/// A possible entry, with the data that has been read for it so far.
#[derive(Clone, Debug)]
enum Candidate {
    Job(JobId),
    Stored(JobId, Arc<JobRow>),
    Live(RunId),
    /// The next occurrence of a periodic job, which has no run yet.
    Occurrence(JobId, Timestamp),
    Ended(RunId),
}

impl Candidate {
    /// The cost of the reads that are needed to filter this candidate, excluding its job view.
    fn cost(&self) -> usize {
        match self {
            Candidate::Stored(..) => 1,
            Candidate::Job(_) | Candidate::Occurrence(..) => LOOKUP_COST,
            Candidate::Live(_) | Candidate::Ended(_) => 2 * LOOKUP_COST,
        }
    }

    fn job(&self) -> JobId {
        match self {
            Candidate::Job(job) | Candidate::Stored(job, _) | Candidate::Occurrence(job, _) => *job,
            Candidate::Live(run) | Candidate::Ended(run) => run.job,
        }
    }
}

/// Builds one page within a read budget.
struct PageReader<'a> {
    rows: &'a Rows<'a>,
    list: &'a JobListRequest,
    after: Option<&'a ListCursor>,
    limit: usize,
    budget: usize,
    payload_bytes: usize,
    searched_bytes: usize,
    page: Page<ListEntry, ListCursor>,
}

impl<'a> PageReader<'a> {
    fn new(rows: &'a Rows<'a>, list: &'a JobListRequest) -> PageReader<'a> {
        let (after, limit) = list.cursor_and_limit();
        let page = Page { rows: Vec::new(), next: None };
        // The budget covers a full page of matches, so only candidates that do not match can shorten a page.
        let budget = limit.saturating_mul(ENTRY_COST).saturating_add(SCANNED_MAX);
        PageReader { rows, list, after, limit, budget, payload_bytes: 0, searched_bytes: 0, page }
    }

    fn read(mut self, snapshot: ListSnapshot) -> Result<Page<ListEntry, ListCursor>, BaseError> {
        let reached_end = match self.list.queue {
            Queue::Jobs if !self.list.filter.ids.is_empty() => self.read_given_ids(),
            Queue::Jobs => self.read_jobs(&snapshot),
            Queue::Waiting | Queue::Ready | Queue::Executing => self.read_queue_snapshot(snapshot),
            Queue::Cron | Queue::Repeat => self.read_periodic_jobs(),
            Queue::Finished | Queue::Dead => self.read_finished_runs(),
        }?;
        if reached_end {
            self.page.next = None;
        }
        Ok(self.page)
    }
}

/// Each of these methods returns whether it reached the end of the listing.
impl PageReader<'_> {
    fn read_given_ids(&mut self) -> Result<bool, BaseError> {
        let mut ids = self.list.filter.ids.clone();
        ids.sort();
        ids.dedup();
        if self.list.order == Order::Newest {
            ids.reverse();
        }
        if let Some(ListCursor::Job(last)) = self.after {
            let passed = ids.iter().position(|id| self.follows(*id, *last)).unwrap_or(ids.len());
            ids.drain(..passed);
        }
        self.fill_page(ids.into_iter().map(|id| Ok((ListCursor::Job(id), Candidate::Job(id)))))
    }

    fn follows(&self, id: JobId, last: JobId) -> bool {
        match self.list.order {
            Order::Oldest => id > last,
            Order::Newest => id < last,
        }
    }

    fn read_jobs(&mut self, snapshot: &ListSnapshot) -> Result<bool, BaseError> {
        let (list, index_keys) = (self.list, self.rows.index_segments());
        let last = if let Some(ListCursor::Job(job)) = self.after { Some(*job) } else { None };
        let candidate = |id| (ListCursor::Job(id), Candidate::Job(id));
        if let Some(candidates) =
            index_keys.and_then(|index_keys| Candidates::new(&index_keys, &list.filter, snapshot, list.order))
        {
            return self.fill_page(candidates.after(last).map(|id| Ok(candidate(id))));
        }
        if list.filter.selects_only_active() {
            let active = self.rows.active_jobs(list.order, last);
            return self.fill_page(active.map(|id| id.map(candidate)));
        }
        let rows = scan_by_job_id(self.rows, Key::Job, list.order, self.after);
        self.fill_page(rows.filter_map(|row| match row {
            Ok((Key::Job(id), Row::Job(row))) => Some(Ok((ListCursor::Job(id), Candidate::Stored(id, row)))),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }))
    }

    fn read_periodic_jobs(&mut self) -> Result<bool, BaseError> {
        let rows = scan_by_job_id(self.rows, Key::Periodic, self.list.order, self.after);
        self.fill_page(rows.filter_map(|row| match row {
            Ok((Key::Periodic(id), _)) => Some(Ok((ListCursor::Job(id), Candidate::Job(id)))),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }))
    }

    fn read_queue_snapshot(&mut self, snapshot: ListSnapshot) -> Result<bool, BaseError> {
        let candidate = |(position, waiter)| {
            let candidate = match (&position, waiter) {
                (ListCursor::Waiting(at, ..), Waiter::Occurrence(job)) => Candidate::Occurrence(job, *at),
                (_, waiter @ Waiter::Occurrence(_)) => Candidate::Job(waiter.job()),
                (_, Waiter::Run(run)) => Candidate::Live(run),
            };
            Ok((position, candidate))
        };
        Ok(self.fill_page(snapshot.next.into_iter().map(candidate))? && snapshot.reaches_end)
    }

    fn read_finished_runs(&mut self) -> Result<bool, BaseError> {
        let filter = &self.list.filter;
        let before = match self.after {
            Some(ListCursor::Ended(position)) => *position,
            Some(_) | None => EndCursor::start_of(filter.ended.to.unwrap_or(Timestamp::MAX)),
        };
        let (only, from) = (filter.node_group.as_ref(), filter.ended.from.unwrap_or_default());
        let candidate = |position: Result<EndCursor, BaseError>| {
            position.map(|position| (ListCursor::Ended(position), Candidate::Ended(position.run)))
        };
        if let Some(outcomes) = self.outcomes() {
            // The dead-run table also holds failed children and runs with a pending edit, if there are any workflows.
            let (first, end) = Key::trees();
            let has_failures = crate::schema::level::Rule::OpenFailuresAreProtected
                .applies_at(self.rows.meta().feature_level)
                && outcomes.iter().any(|outcome| *outcome != FinalStateKind::Succeeded);
            let has_dead = has_failures
                || outcomes.contains(&FinalStateKind::Dead)
                || (outcomes.contains(&FinalStateKind::Failed)
                    || outcomes.contains(&FinalStateKind::Succeeded))
                    && self.rows.scan(Bound::Included(&first), &end).next().transpose()?.is_some();
            let dead_groups = if has_dead { self.rows.groups_with_history(only)? } else { Vec::new() };
            let key = if filter.open_failures { EndKey::Failure } else { EndKey::State };
            let keys = Vec::from_iter(outcomes.into_iter().map(key));
            if let Some(ended) =
                self.rows.ended_with_outcome_before(&keys, (only, dead_groups.as_slice()), from, before)
            {
                return self.fill_page(ended.map(candidate));
            }
        }
        let groups = self.rows.groups_with_history(only)?;
        self.fill_page(self.rows.ended_before(&groups, from, before).map(candidate))
    }

    /// Returns the final states that the request selects, or `None` if it selects all.
    fn outcomes(&self) -> Option<Vec<FinalStateKind>> {
        let ended = |state: &JobState| {
            if let JobState::Ended(final_state) = state { Some((*final_state).into()) } else { None }
        };
        match (self.list.queue, &self.list.filter.states[..]) {
            (Queue::Dead, _) => Some(vec![FinalStateKind::Dead]),
            (_, []) => self.list.filter.open_failures.then(|| UNSUCCESSFUL.to_vec()),
            (_, states) => Some(states.iter().filter_map(ended).collect()),
        }
    }
}

/// Scans a table that is keyed by job id, starting after the cursor.
fn scan_by_job_id<'a>(
    rows: &'a Rows<'_>,
    key: impl Fn(JobId) -> Key,
    order: Order,
    after: Option<&ListCursor>,
) -> Box<dyn Iterator<Item = Result<(Key, Row), BaseError>> + 'a> {
    let (first, end) = (key(JobId(Position::MIN)), key(JobId(Position::MAX)));
    let after = if let Some(ListCursor::Job(job)) = after { Some(key(*job)) } else { None };
    match order {
        Order::Oldest => {
            Box::new(rows.scan(after.as_ref().map_or(Bound::Included(&first), Bound::Excluded), &end))
        }
        Order::Newest => Box::new(rows.scan_back(&first, &after.unwrap_or(end))),
    }
}

impl PageReader<'_> {
    /// Adds matching candidates until the page is full or the budget is used up. Returns whether all
    /// candidates were examined.
    fn fill_page(
        &mut self,
        candidates: impl Iterator<Item = Result<(ListCursor, Candidate), BaseError>>,
    ) -> Result<bool, BaseError> {
        let mut candidates = candidates.peekable();
        let mut batch_size = self.limit.clamp(*BATCH_SIZE.start(), *BATCH_SIZE.end());
        loop {
            let batch = candidates.by_ref().take(batch_size).collect::<Result<Vec<_>, _>>()?;
            if batch.is_empty() {
                return Ok(true);
            }
            self.budget =
                self.budget.saturating_sub(batch.iter().map(|(_, candidate)| candidate.cost()).sum());
            let (positions, batch): (Vec<ListCursor>, Vec<Candidate>) = batch.into_iter().unzip();
            let mut positions = positions.into_iter();
            for (entry, position) in self.entries(batch)?.into_iter().zip(positions.by_ref()) {
                self.page.next = Some(position);
                if let Some(entry) = entry {
                    self.payload_bytes += payload_bytes(&entry);
                    self.page.rows.push(entry);
                }
                if self.is_full() {
                    break;
                }
            }
            if self.is_full() || self.budget == 0 || self.searched_bytes >= SEARCHED_BYTES_MAX {
                return Ok(positions.next().is_none() && candidates.peek().is_none());
            }
            batch_size = *BATCH_SIZE.end();
        }
    }

    fn is_full(&self) -> bool {
        self.page.rows.len() >= self.limit || self.payload_bytes >= PAGE_BYTES
    }

    /// Returns the entry for each candidate, or `None` for a candidate that does not match. The last candidates
    /// are left out if the page has searched enough input.
    fn entries(&mut self, candidates: Vec<Candidate>) -> Result<Vec<Option<ListEntry>>, BaseError> {
        let (runs, rows) = (self.runs(&candidates)?, self.job_rows(&candidates)?);
        let mut entries: Vec<Option<ListEntry>> = candidates.iter().map(|_| None).collect();
        let (mut run_entries, mut job_entries) = (Vec::new(), Vec::new());
        for (position, ((candidate, run), row)) in candidates.iter().zip(runs).zip(rows).enumerate() {
            let id = candidate.job();
            if self.searched_bytes >= SEARCHED_BYTES_MAX {
                entries.truncate(position);
                break;
            }
            let Some(row) = row.filter(|row| self.list.filter.matches_job(id, row)) else { continue };
            if !self.matches_input(&row.spec, run.as_ref()) {
                continue;
            }
            match (candidate, run) {
                (Candidate::Job(_) | Candidate::Stored(..), _) => job_entries.push((position, (id, row))),
                (Candidate::Occurrence(_, at), _) if self.matches_occurrence(*at) => {
                    run_entries.push((position, id, row, None, JobState::Waiting));
                }
                (_, Some(run)) => {
                    let state = state_of(&run);
                    if self.matches_run(&run, state)
                        && self.list.filter.matches_failure(self.rows, &run, &row)?
                    {
                        run_entries.push((position, id, row, Some(run), state));
                    }
                }
                (Candidate::Occurrence(..) | Candidate::Live(_) | Candidate::Ended(_), None) => {}
            }
        }
        self.budget = self.budget.saturating_sub(VIEW_COST * (job_entries.len() + run_entries.len()));
        let periodic = self.rows.periodic_rows(run_entries.iter().map(|(_, id, ..)| *id))?;
        for ((position, id, row, run, state), periodic) in run_entries.into_iter().zip(periodic) {
            entries[position] =
                Some(ListEntry { view: JobView { id, row, state, periodic, run }, is_run: true });
        }
        let (positions, jobs): (Vec<usize>, Vec<_>) = job_entries.into_iter().unzip();
        for (position, view) in positions.into_iter().zip(self.rows.job_views(jobs)?) {
            entries[position] = self.matches_job(&view).then_some(ListEntry { view, is_run: false });
        }
        Ok(entries)
    }

    /// Loads the run of each candidate that refers to an existing run.
    fn runs(&self, candidates: &[Candidate]) -> Result<Vec<Option<RunView>>, BaseError> {
        let mut runs = vec![None; candidates.len()];
        let key = |candidate: &Candidate| match candidate {
            Candidate::Live(run) => Some(Key::Active(*run)),
            Candidate::Ended(run) => Some(Key::History(*run)),
            Candidate::Job(_) | Candidate::Stored(..) | Candidate::Occurrence(..) => None,
        };
        let (positions, keys): (Vec<usize>, Vec<Key>) = candidates
            .iter()
            .enumerate()
            .filter_map(|(position, candidate)| Some((position, key(candidate)?)))
            .unzip();
        let rows = self.rows.get_many(&keys)?;
        for (position, (key, row)) in positions.into_iter().zip(keys.into_iter().zip(rows)) {
            runs[position] = row.and_then(|row| RunView::of((key, row)));
        }
        Ok(runs)
    }

    /// Loads the job row of each candidate.
    fn job_rows(&self, candidates: &[Candidate]) -> Result<Vec<Option<Arc<JobRow>>>, BaseError> {
        let is_known = |candidate: &Candidate| matches!(candidate, Candidate::Stored(..));
        let keys: Vec<Key> = candidates
            .iter()
            .filter(|candidate| !is_known(candidate))
            .map(|candidate| Key::Job(candidate.job()))
            .collect();
        let mut rows = self.rows.get_many(&keys)?.into_iter();
        let row = |candidate: &Candidate| match candidate {
            Candidate::Stored(_, row) => Some(Arc::clone(row)),
            Candidate::Job(_) | Candidate::Live(_) | Candidate::Occurrence(..) | Candidate::Ended(_) => {
                match rows.next() {
                    Some(Some(Row::Job(row))) => Some(row),
                    Some(_) | None => None,
                }
            }
        };
        Ok(candidates.iter().map(row).collect())
    }

    fn matches_input(&mut self, spec: &JobSpec, run: Option<&RunView>) -> bool {
        let Some(search) = &self.list.filter.input else { return true };
        let overrides = run.and_then(RunView::shown_overrides);
        self.searched_bytes += InputSearch::cost(spec, overrides.as_deref());
        search.matches(spec, overrides.as_deref())
    }

    fn matches_occurrence(&self, at: Timestamp) -> bool {
        let attributes = EntryAttributes { due: Some(at), ..EntryAttributes::default() };
        self.list.filter.matches_entry(JobState::Waiting, attributes)
    }

    fn matches_run(&self, run: &RunView, state: JobState) -> bool {
        let is_unresolved = matches!(&run.state, RunState::Ended(row) if row.final_state == FinalState::Dead && row.resolution().is_none());
        let is_in_queue = self.list.queue != Queue::Dead || is_unresolved;
        is_in_queue && self.list.filter.matches_entry(state, entry_attributes(Some(run), None))
    }

    fn matches_job(&self, view: &JobView) -> bool {
        let is_in_queue = match self.list.queue {
            Queue::Cron => view.row.spec.job_type() == JobType::Cron,
            Queue::Repeat => view.row.spec.job_type() == JobType::Repeat,
            _ => true,
        };
        let attributes = entry_attributes(
            view.run.as_ref(),
            view.periodic.as_ref().and_then(|row| row.next_scheduled_time()),
        );
        let ended = attributes.ended.filter(|_| view.periodic.is_none());
        is_in_queue && self.list.filter.matches_entry(view.state, EntryAttributes { ended, ..attributes })
    }
}

fn state_of(run: &RunView) -> JobState {
    match &run.state {
        RunState::Active(live) => JobState::of_active(live),
        RunState::Ended(row) => JobState::Ended(row.final_state),
    }
}

/// Returns the size of the entry's potentially large fields.
fn payload_bytes(entry: &ListEntry) -> usize {
    match entry.view.run.as_ref().map(|run| &run.state) {
        Some(RunState::Ended(row)) => row.result.len() + row.error.len(),
        Some(RunState::Active(_)) | None => 0,
    }
}

/// Returns the filterable attributes of a run. `next` is the job's next occurrence.
fn entry_attributes(run: Option<&RunView>, next: Option<Timestamp>) -> EntryAttributes<'_> {
    match run.map(|run| &run.state) {
        Some(RunState::Active(live)) => {
            let last = live.attempts.last().map(|attempt| &attempt.tracker);
            let (due, tracker) = match &live.state {
                ActiveState::Waiting { .. } if live.awaits_another_run() => (live.due, last),
                ActiveState::Waiting { until } => (*until, last),
                ActiveState::Executing { tracker, .. } => (live.due, Some(tracker)),
                ActiveState::Ready { .. } | ActiveState::Suspended { .. } | ActiveState::Parent(_) => {
                    (live.due, last)
                }
            };
            let retrying = matches!(live.state, ActiveState::Waiting { .. })
                && live.executions > 0
                && live.parked().is_none();
            EntryAttributes { due: Some(due), tracker, ended: None, retrying }
        }
        Some(RunState::Ended(row)) => EntryAttributes {
            due: next.or(Some(row.due)),
            ended: Some(row.ended),
            tracker: row.attempts.last().map(|attempt| &attempt.tracker),
            retrying: false,
        },
        None => EntryAttributes { due: next, ..EntryAttributes::default() },
    }
}
