//! `JobService.ListJobs` and `JobService.CountJobs`, and the validation of list filters.

use bytes::Bytes;
use tonic::{Request, Response, Status};

use super::access;
use super::edge::{read_rows, wrong};
use super::page::{self, Filters};
use super::progress;
use super::views;
use super::waits::Reasons;
use crate::domain::{FieldError, Identity, Kind, NodeGroup, TaskId};
use crate::jobtracker::{Asking, JobTracker};
use crate::machine::{Entry, GroupView, JobFilter, JobList, Machine, Place, Queue, Span};
use crate::wire::{parse_id, pb, read_timestamp};

/// The maximum number of job ids in one request.
const IDS_MAX: usize = 1_000;

pub(super) async fn list_jobs(
    tracker: &JobTracker,
    request: Request<pb::ListJobsRequest>,
) -> Result<Response<pb::ListJobsResponse>, Status> {
    let kinds = kinds(tracker, &request, &request.get_ref().kind)?;
    let request = request.into_inner();
    let one_page =
        |page_size| one_page(tracker, &kinds, pb::ListJobsRequest { page_size, ..request.clone() });
    let fitting = |answer: &pb::ListJobsResponse| page::fitting(&answer.jobs);
    page::within_an_answer(request.page_size, fitting, one_page).await.map(Response::new)
}

/// Returns the kinds that the caller may list: the requested kind, or all in its scope. An invalid kind is
/// skipped here and reported later with the other violations.
pub(super) fn kinds<T>(tracker: &JobTracker, request: &Request<T>, asked: &str) -> Result<Vec<Kind>, Status> {
    let asked: Vec<String> =
        Some(asked).filter(|kind| !kind.is_empty()).map(str::to_owned).into_iter().collect();
    let kinds = access::kinds(tracker, request, &asked)?.into_iter();
    Ok(kinds.filter_map(|kind| Kind::new(kind).ok()).collect())
}

async fn one_page(
    tracker: &JobTracker,
    kinds: &[Kind],
    request: pb::ListJobsRequest,
) -> Result<pb::ListJobsResponse, Status> {
    let (queue, mut filter) = filter(&request)?;
    filter.kinds = kinds.to_vec();
    let (filters, limit) = (filters(&request), page::size(request.page_size));
    let after: Option<Place> = filters.place(&request.page_token)?;
    let list = JobList { queue, filter, order: page::order(request.newest_first), after, limit };
    let note = |machine: &Machine| (machine.tables().noted(&list), machine.tables().busy());
    let scope = Asking::scope();
    let ((mut jobs, next, total), mark) =
        read_rows(tracker, request.consistency, note, |rows, (noted, busy)| {
            let total = noted.total;
            let mut found = rows.list(&list, noted)?;
            found.rows.retain(|entry| scope.has_job(&entry.view.row.spec));
            let reasons = Reasons::new(rows, &busy);
            let jobs: Result<Vec<_>, _> = found.rows.iter().map(|entry| job(&reasons, entry)).collect();
            Ok((jobs?, found.next, total))
        })
        .await?;
    jobs.iter_mut().for_each(|job| progress::add(tracker, job.run.as_mut()));
    let next_page_token = next.map(|place| filters.token(&place)).unwrap_or_default();
    Ok(pb::ListJobsResponse { jobs, next_page_token, read: mark, total })
}

fn job(reasons: &Reasons<'_>, entry: &Entry) -> Result<pb::StoredJob, crate::machine::BaseError> {
    let mut job = views::job(reasons, &entry.view)?;
    if let Some(spec) = &mut job.spec {
        spec.payload = Bytes::new();
    }
    Ok(job)
}

pub(super) fn filters(request: &pb::ListJobsRequest) -> Filters {
    let same =
        pb::ListJobsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    Filters::of("jobs", &same)
}

/// Parses the queue and the filter of a request. All violations are reported together.
pub(super) fn filter(request: &pb::ListJobsRequest) -> Result<(Queue, JobFilter), Status> {
    let mut problems = Problems::default();
    let mut filter = JobFilter { task_id_prefix: request.task_id_prefix.clone(), ..JobFilter::default() };
    filter.node_group = problems.name("node_group", &request.node_group, NodeGroup::new);
    filter.kinds = problems.name("kind", &request.kind, Kind::new).into_iter().collect();
    filter.task_id = problems.name("task_id", &request.task_id, TaskId::new);
    filter.tracker = problems.name("tasktracker", &request.tasktracker, Identity::new);
    filter.job_type = request.job_type().to_domain();
    (filter.priority_min, filter.priority_max) = (request.priority_min, request.priority_max);
    if request.job_ids.len() > IDS_MAX {
        problems.add("job_ids", format!("has {} ids; at most {IDS_MAX} are allowed", request.job_ids.len()));
    }
    filter.ids = request
        .job_ids
        .iter()
        .take(IDS_MAX)
        .filter_map(|id| problems.take(parse_id("job_ids", id)))
        .collect();
    for state in request.states() {
        match views::wanted_state(state) {
            Some(state) => filter.states.push(state),
            None => problems.add("states", format!("{state:?} cannot be used as a filter; remove it")),
        }
    }
    filter.created = problems.span("create_time", request.create_time);
    filter.updated = problems.span("update_time", request.update_time);
    filter.due = problems.span("due_time", request.due_time);
    filter.ended = problems.span("end_time", request.end_time);
    let queue = match request.queue() {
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
            let suspended = views::wanted_state(pb::JobState::Suspended).into_iter().collect();
            if !filter.states.is_empty() && filter.states != suspended {
                problems.add("states", "conflicts with QUEUE_SUSPENDED, which holds only suspended jobs; omit the states");
            }
            filter.states = suspended;
            Queue::Jobs
        }
    };
    if pb::Queue::try_from(request.queue).is_err() {
        problems.add("queue", format!("{} is not a queue that this JobTracker supports; choose another or upgrade the JobTracker", request.queue));
    }
    problems.done((queue, filter))
}

pub(super) async fn count_jobs(
    tracker: &JobTracker,
    request: pb::CountJobsRequest,
) -> Result<Response<pb::CountJobsResponse>, Status> {
    let mut problems = Problems::default();
    let only = problems.name("node_group", &request.node_group, NodeGroup::new);
    let only = problems.done(only)?;
    let note = |machine: &Machine| machine.tables().counted();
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

pub(super) fn counts(view: &GroupView) -> pb::JobCounts {
    let (live, row) = (&view.live, &view.counters);
    pb::JobCounts {
        waiting: live.waiting,
        ready: live.ready,
        executing: live.executing,
        suspended: live.suspended,
        cron: live.cron,
        repeat: live.repeat,
        ending: live.ending,
        finished: row.kept,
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
pub(super) struct Problems(Vec<FieldError>);

impl Problems {
    pub(super) fn add(&mut self, field: &'static str, problem: impl Into<String>) {
        self.0.push(FieldError::new(field, problem));
    }

    pub(super) fn take<T>(&mut self, read: Result<T, FieldError>) -> Option<T> {
        read.map_err(|problem| self.0.push(problem)).ok()
    }

    /// Parses a name to filter by. An empty string means no filter.
    pub(super) fn name<T>(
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

    pub(super) fn span(&mut self, field: &'static str, span: Option<pb::TimeSpan>) -> Span {
        let Some(span) = span else { return Span::default() };
        let mut time = |at: Option<prost_types::Timestamp>| {
            let at = at.map(read_timestamp).transpose();
            at.map_err(|problem| self.add(field, problem)).ok().flatten()
        };
        let span = Span { from: time(span.from_time), to: time(span.to_time) };
        if let (Some(from), Some(to)) = (span.from, span.to)
            && from >= to
        {
            self.add(field, format!("the range from {from} to {to} is empty; the start must be before the end"));
        }
        span
    }

    pub(super) fn done<T>(self, value: T) -> Result<T, Status> {
        if self.0.is_empty() { Ok(value) } else { Err(wrong(self.0)) }
    }
}
