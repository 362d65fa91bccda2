//! `JobService.ListJobs` and `JobService.CountJobs`, and the validation of list filters.

use raftsman_domain::limits::{DESCRIPTION_BYTES_MAX, TAGS_MAX};
use raftsman_domain::presentation::{InputSearch, input_preview};
use raftsman_domain::{FieldError, Identity, JobId, Kind, NodeGroup, Owner, Tag, TaskId};
use raftsman_jobtracker::health::wait_reasons::WaitExplainer;
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{parse_id, pb, read_timestamp};
use raftsman_state_machine::rules::failures::failure_group;
use raftsman_state_machine::{
    GroupView, JobFilter, JobListRequest, ListCursor, ListEntry, Queue, RunState, RunView, StateMachine,
    TimeRange,
};
use tonic::{Request, Response, Status};

use super::run_progress;
use super::views;
use crate::auth::middleware;
use crate::common::handler_support::{invalid_argument, read_rows};
use crate::common::pagination::{self, FilterFingerprint};

/// The maximum number of job ids in one request.
const IDS_MAX: usize = 1_000;

pub(crate) async fn list_jobs(
    tracker: &JobTracker,
    request: &Request<pb::ListJobsRequest>,
) -> Result<pb::ListJobsResponse, Status> {
    let kinds = kinds(tracker, request, &request.get_ref().kind)?;
    let request = request.get_ref();
    let one_page =
        |page_size| one_page(tracker, &kinds, pb::ListJobsRequest { page_size, ..request.clone() });
    let fitting = |response: &pb::ListJobsResponse| pagination::rows_that_fit(&response.jobs);
    pagination::read_size_limited(request.page_size, fitting, one_page).await
}

/// Returns the kinds that the caller may list: the requested kind, or all in its scope. An invalid kind is
/// skipped here and reported later with the other violations.
pub(crate) fn kinds<T>(
    tracker: &JobTracker,
    request: &Request<T>,
    requested: &str,
) -> Result<Vec<Kind>, Status> {
    let requested: Vec<String> =
        Some(requested).filter(|kind| !kind.is_empty()).map(str::to_owned).into_iter().collect();
    let kinds = middleware::allowed_kinds(tracker, request, &requested)?.into_iter();
    Ok(kinds.filter_map(|kind| Kind::new(kind).ok()).collect())
}

async fn one_page(
    tracker: &JobTracker,
    kinds: &[Kind],
    request: pb::ListJobsRequest,
) -> Result<pb::ListJobsResponse, Status> {
    let (queue, mut filter) = filter(&request)?;
    filter.kinds = kinds.to_vec();
    let (filters, limit) = (filters(&request), pagination::size(request.page_size));
    let after: Option<ListCursor> = filters.parse_cursor(&request.page_token)?;
    let list = JobListRequest { queue, filter, order: pagination::order(request.newest_first), after, limit };
    let note =
        |machine: &StateMachine| (machine.tables().list_snapshot(&list), machine.tables().load_snapshot());
    let scope = CallerContext::scope();
    let ((mut jobs, next, total), mark) =
        read_rows(tracker, request.consistency, note, |rows, (noted, busy)| {
            let total = noted.total;
            let mut found = rows.list(&list, noted)?;
            found.rows.retain(|entry| scope.has_job(&entry.view.row.spec));
            let indexes = tracker.index_reader();
            let reasons = WaitExplainer::new(rows, &busy, &indexes);
            let jobs: Result<Vec<_>, _> =
                found.rows.iter().map(|entry| job(&reasons, &list.filter, entry)).collect();
            Ok((jobs?, found.next, total))
        })
        .await?;
    jobs.iter_mut().for_each(|job| run_progress::add(tracker, job.run.as_mut()));
    let next_page_token = next.map(|cursor| filters.token(&cursor)).unwrap_or_default();
    let input_searched = list.filter.input.is_some();
    Ok(pb::ListJobsResponse { jobs, next_page_token, read: mark, total, input_searched })
}

fn job(
    reasons: &WaitExplainer<'_>,
    filter: &JobFilter,
    entry: &ListEntry,
) -> Result<pb::StoredJob, raftsman_state_machine::BaseError> {
    let mut job = views::job(reasons, &entry.view)?;
    views::omit_payload(&mut job);
    if entry.is_run
        && let Some(overrides) = entry.view.run.as_ref().and_then(RunView::shown_overrides)
    {
        job.input_preview = input_preview(&entry.view.row.spec, Some(&overrides));
    }
    if filter.open_failures
        && let (Some(run), Some(RunView { state: RunState::Ended(row), .. })) =
            (&mut job.run, &entry.view.run)
    {
        run.failure_group = failure_group((entry.view.id, &entry.view.row.spec), row);
    }
    Ok(job)
}

pub(crate) fn filters(request: &pb::ListJobsRequest) -> FilterFingerprint {
    let without_paging =
        pb::ListJobsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    FilterFingerprint::of("jobs", &without_paging)
}

/// Parses the queue and the filter of a request. All violations are reported together.
pub(crate) fn filter(request: &pb::ListJobsRequest) -> Result<(Queue, JobFilter), Status> {
    let mut errors = FilterErrors::default();
    let mut filter = JobFilter { task_id_prefix: request.task_id_prefix.clone(), ..JobFilter::default() };
    filter.node_group = errors.name("node_group", &request.node_group, NodeGroup::new);
    filter.kinds = errors.name("kind", &request.kind, Kind::new).into_iter().collect();
    filter.task_id = errors.name("task_id", &request.task_id, TaskId::new);
    filter.tracker = errors.name("tasktracker", &request.tasktracker, Identity::new);
    filter.search = errors.search(&request.search);
    filter.input = errors.input(&request.input_contains);
    filter.owner = errors.name("owner", &request.owner, Owner::new);
    filter.tags = errors.tags(&request.tags);
    filter.top_level_only = request.top_level_only;
    filter.held = request.held;
    filter.retrying = request.retrying;
    filter.on_demand = request.on_demand;
    filter.failure_group = errors.name("failure_group", &request.failure_group, |text| {
        text.parse().map_err(|problem: &str| FieldError::new("failure_group", problem))
    });
    filter.open_failures = request.open_failures || filter.failure_group.is_some();
    filter.job_type = request.job_type().to_domain();
    (filter.priority_min, filter.priority_max) = (request.priority_min, request.priority_max);
    filter.ids = errors.job_ids(&request.job_ids);
    for state in request.states() {
        match views::state_filter(state) {
            Some(state) => filter.states.push(state),
            None => errors.add("states", format!("{state:?} cannot be used as a filter; remove it")),
        }
    }
    filter.created = errors.time_range("create_time", request.create_time);
    filter.updated = errors.time_range("update_time", request.update_time);
    filter.due = errors.time_range("due_time", request.due_time);
    filter.ended = errors.time_range("end_time", request.end_time);
    let queue = match request.queue() {
        pb::Queue::Unspecified if filter.open_failures => Queue::Finished,
        pb::Queue::Unspecified => Queue::Jobs,
        pb::Queue::Waiting => Queue::Waiting,
        pb::Queue::Ready => Queue::Ready,
        pb::Queue::Executing => Queue::Executing,
        pb::Queue::Cron => Queue::Cron,
        pb::Queue::Repeat => Queue::Repeat,
        pb::Queue::Finished => Queue::Finished,
        pb::Queue::Dead => Queue::Dead,
        // Jobs are suspended as a whole, so this queue is a state filter and has no order of its own.
        pb::Queue::Suspended => {
            let suspended = views::state_filter(pb::JobState::Suspended).into_iter().collect();
            if !filter.states.is_empty() && filter.states != suspended {
                errors.add(
                    "states",
                    "conflicts with QUEUE_SUSPENDED, which holds only suspended jobs; omit the states",
                );
            }
            filter.states = suspended;
            Queue::Jobs
        }
    };
    if filter.open_failures && !matches!(queue, Queue::Finished | Queue::Dead) {
        errors.add("queue", "holds no finished runs, so it has no open failures; omit the queue");
    }
    if pb::Queue::try_from(request.queue).is_err() {
        errors.add(
            "queue",
            format!(
                "{} is not a queue that this JobTracker supports; choose another or upgrade the JobTracker",
                request.queue
            ),
        );
    }
    errors.finish((queue, filter))
}

pub(crate) async fn count_jobs(
    tracker: &JobTracker,
    request: pb::CountJobsRequest,
) -> Result<Response<pb::CountJobsResponse>, Status> {
    let mut errors = FilterErrors::default();
    let only = errors.name("node_group", &request.node_group, NodeGroup::new);
    let only = errors.finish(only)?;
    let note = |machine: &StateMachine| machine.tables().counts_snapshot();
    let (found, mark) =
        read_rows(tracker, request.consistency, note, |rows, counted| rows.groups(&counted)).await?;
    let found = found.into_iter().filter(|view| only.as_ref().is_none_or(|only| *only == view.node_group));
    let mut total = pb::JobCounts::default();
    let mut groups = Vec::new();
    for view in found {
        let counts = counts(&view);
        add(&mut total, &counts);
        groups.push(pb::GroupCounts { node_group: view.node_group.to_string(), counts: Some(counts) });
    }
    Ok(Response::new(pb::CountJobsResponse { total: Some(total), groups, read: mark }))
}

pub(crate) fn counts(view: &GroupView) -> pb::JobCounts {
    let (live, row) = (&view.live, &view.counters);
    pb::JobCounts {
        waiting: live.waiting,
        ready: live.ready,
        executing: live.executing,
        suspended: live.suspended,
        cron: live.cron,
        repeat: live.repeat - view.on_demand,
        ending: live.ending,
        finished: row.retained,
        submitted: row.submitted,
        dispatched: row.dispatched,
        succeeded: row.succeeded,
        failed: row.failed,
        dead: row.dead,
        cancelled: row.cancelled,
        skipped: row.skipped,
        retried: row.retried,
        reclaimed: row.reclaimed,
    }
}

fn add(total: &mut pb::JobCounts, one: &pb::JobCounts) {
    total.waiting += one.waiting;
    total.ready += one.ready;
    total.executing += one.executing;
    total.suspended += one.suspended;
    total.cron += one.cron;
    total.repeat += one.repeat;
    total.ending += one.ending;
    total.finished += one.finished;
    total.submitted += one.submitted;
    total.dispatched += one.dispatched;
    total.succeeded += one.succeeded;
    total.failed += one.failed;
    total.dead += one.dead;
    total.cancelled += one.cancelled;
    total.skipped += one.skipped;
    total.retried += one.retried;
    total.reclaimed += one.reclaimed;
}

/// Collects the violations in a request's filters.
#[derive(Debug, Default)]
pub(crate) struct FilterErrors(Vec<FieldError>);

impl FilterErrors {
    pub(crate) fn add(&mut self, field: &'static str, problem: impl Into<String>) {
        self.0.push(FieldError::new(field, problem));
    }

    pub(crate) fn job_ids(&mut self, ids: &[String]) -> Vec<JobId> {
        if ids.len() > IDS_MAX {
            self.add("job_ids", format!("has {} ids; at most {IDS_MAX} are allowed", ids.len()));
        }
        ids.iter().take(IDS_MAX).filter_map(|id| self.record(parse_id("job_ids", id))).collect()
    }

    pub(crate) fn record<T>(&mut self, read: Result<T, FieldError>) -> Option<T> {
        read.map_err(|problem| self.0.push(problem)).ok()
    }

    /// Parses a name to filter by. An empty string means no filter.
    pub(crate) fn name<T>(
        &mut self,
        field: &'static str,
        text: &str,
        new: impl FnOnce(String) -> Result<T, FieldError>,
    ) -> Option<T> {
        if text.is_empty() {
            return None;
        }
        new(text.to_owned()).map_err(|problem| self.add(field, problem.problem)).ok()
    }

    /// Parses a search text into lower case. No field that is searched is longer than a description.
    pub(crate) fn search(&mut self, text: &str) -> String {
        if text.len() > DESCRIPTION_BYTES_MAX {
            self.add(
                "search",
                format!("has {} bytes; at most {DESCRIPTION_BYTES_MAX} are allowed", text.len()),
            );
        }
        text.to_lowercase()
    }

    /// Parses the text to find in the input. An empty string means no filter.
    fn input(&mut self, text: &str) -> Option<InputSearch> {
        let (chars, chars_max) = (text.chars().count(), InputSearch::CHARS_MAX);
        if chars > chars_max {
            self.add("input_contains", format!("has {chars} characters; at most {chars_max} are allowed"));
        }
        (1..=chars_max).contains(&chars).then(|| InputSearch::new(text))
    }

    pub(crate) fn tags(&mut self, tags: &[String]) -> Vec<Tag> {
        if tags.len() > TAGS_MAX {
            self.add("tags", format!("has {} tags; at most {TAGS_MAX} are allowed", tags.len()));
        }
        tags.iter().take(TAGS_MAX).filter_map(|tag| self.name("tags", tag, Tag::new)).collect()
    }

    pub(crate) fn time_range(&mut self, field: &'static str, range: Option<pb::TimeSpan>) -> TimeRange {
        let Some(range) = range else { return TimeRange::default() };
        let mut time = |at: Option<prost_types::Timestamp>| {
            let at = at.map(read_timestamp).transpose();
            at.map_err(|problem| self.add(field, problem)).ok().flatten()
        };
        let range = TimeRange { from: time(range.from_time), to: time(range.to_time) };
        if let (Some(from), Some(to)) = (range.from, range.to)
            && from >= to
        {
            self.add(
                field,
                format!("the range from {from} to {to} is empty; the start must be before the end"),
            );
        }
        range
    }

    pub(crate) fn finish<T>(self, value: T) -> Result<T, Status> {
        if self.0.is_empty() { Ok(value) } else { Err(invalid_argument(self.0)) }
    }
}
