//! Reads the job log: by job or run, as a filtered search, or as a live tail.

use std::time::Duration;

use raftsman_domain::presentation::name_of;
use raftsman_domain::{FieldError, Identity, JobId, JobSpec, NodeGroup, RunId, Scope, TaskId};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{Reason, RpcError, parse_id, pb, timestamp};
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::schema::row::AttemptEnd;
use raftsman_state_machine::{
    BaseError, Cursor, FeedBatch, LineNumber, LineRef, LogCursor, LogEvent, LogFilter, LogLine, LogScope,
    LogView, Order, ReadRows, Rows, StateMachine,
};
use tokio::sync::mpsc;
use tonic::{Response, Status};

use super::descendants::ChildPath;
use super::listing::FilterErrors;
use super::{logs_after, logs_newest_first, logs_with_children, views};
use crate::common::handler_support::{invalid_argument, linearize, read_rows, storage_error};
use crate::common::pagination::{self, FilterFingerprint};

/// The maximum number of lines in one message of a tail.
const TAIL_LINES: usize = 256;
/// The number of messages buffered for a tail's reader. A slower reader catches up from the feed, or is
/// informed how many lines it missed.
const TAIL_MESSAGES: usize = 4;
/// The maximum length of the search text.
const TEXT_CHARS_MAX: usize = 256;
/// An idle tail sends a keepalive message at this interval.
const TAIL_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(3);

const NEEDS_RUN: &str = "applies only to the log of a run; give run_id";

pub(crate) type Tail = mpsc::Receiver<Result<pb::TailLogsResponse, Status>>;

/// Parses the job or run whose log is requested.
pub(crate) fn parse_target(target: Option<pb::get_logs_request::Target>) -> Result<LogScope, Status> {
    let parsed = match target {
        Some(pb::get_logs_request::Target::JobId(id)) => parse_id("job_id", &id).map(LogScope::Job),
        Some(pb::get_logs_request::Target::RunId(id)) => parse_id("run_id", &id).map(LogScope::Run),
        None => Err(FieldError::new("target", "is missing; give job_id or run_id")),
    };
    parsed.map_err(|e| invalid_argument(vec![e]))
}

fn is_known(rows: &Rows<'_>, target: LogScope) -> Result<bool, BaseError> {
    match target {
        LogScope::All => Ok(true),
        LogScope::Job(job) => Ok(rows.job(job)?.is_some()),
        LogScope::Run(run) => Ok(rows.run(run)?.is_some()),
    }
}

/// Whether the job of the log is within the scope. Calls for all jobs are limited by their node group filter instead.
fn is_in_scope(rows: &Rows<'_>, target: LogScope, scope: &Scope) -> Result<bool, BaseError> {
    match target {
        LogScope::Job(job) | LogScope::Run(RunId { job, .. }) if !scope.is_all() => {
            Ok(rows.job(job)?.is_some_and(|row| scope.has_job(&row.spec)))
        }
        LogScope::All | LogScope::Job(_) | LogScope::Run(_) => Ok(true),
    }
}

pub(super) fn not_found(tracker: &JobTracker, target: LogScope) -> Status {
    match target {
        LogScope::Run(run) => super::not_found::run(tracker, run),
        LogScope::Job(job) => super::not_found::job(tracker, &JobRef::Id(job)),
        LogScope::All => RpcError::not_applied(Reason::JobNotFound, "no job was found").into(),
    }
}

pub(crate) async fn get(
    tracker: &JobTracker,
    request: pb::GetLogsRequest,
) -> Result<Response<pb::GetLogsResponse>, Status> {
    let fitting = |response: &pb::GetLogsResponse| pagination::rows_that_fit(&response.entries);
    if !request.after.is_empty() {
        // A reader that follows a log wants all new lines.
        let page_size = if request.page_size > 0 { request.page_size } else { i32::MAX };
        let one_page = |page_size| logs_after::page(tracker, &request, pagination::size(page_size));
        return pagination::read_size_limited(page_size, fitting, one_page).await.map(Response::new);
    }
    let one_page = |page_size| get_page(tracker, pb::GetLogsRequest { page_size, ..request.clone() });
    pagination::read_size_limited(request.page_size, fitting, one_page).await.map(Response::new)
}

async fn get_page(tracker: &JobTracker, request: pb::GetLogsRequest) -> Result<pb::GetLogsResponse, Status> {
    let target = parse_target(request.target.clone())?;
    let without_paging =
        pb::GetLogsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    let (filters, limit) =
        (FilterFingerprint::of("logs", &without_paging), pagination::size(request.page_size));
    if request.include_children {
        let LogScope::Run(run) = target else {
            return Err(invalid_argument(vec![FieldError::new("include_children", NEEDS_RUN)]));
        };
        let filter = pb::LogFilter { level_min: request.level_min, ..Default::default() };
        let (criteria, from) = (LineFilter::parse(filter, None)?, filters.parse_cursor(&request.page_token)?);
        let merge = |rows: &Rows<'_>, ()| {
            logs_with_children::page(rows, (run, &criteria), Order::Oldest, from, limit)
        };
        let (page, read) = read_rows(tracker, request.consistency, |_| (), merge).await?;
        let page = page.ok_or_else(|| not_found(tracker, target))?;
        return Ok(pb::GetLogsResponse {
            entries: page.entries,
            next_page_token: page.next.as_ref().map(|cursor| filters.token(cursor)).unwrap_or_default(),
            at_end: page.next.is_none(),
            read,
            child_gaps: Some(page.gaps),
            cursor: String::new(),
            ended: false,
        });
    }
    let after: Option<LogCursor> = filters.parse_cursor(&request.page_token)?;
    let (level_min, scope) = (request.level_min, CallerContext::scope());
    let search = |rows: &Rows<'_>, ()| {
        if !is_known(rows, target)? || !is_in_scope(rows, target, &scope)? {
            return Ok(None);
        }
        let criteria = |line: &LogView| views::log_entry(line).level >= level_min;
        rows.search_log(target, Order::Oldest, &LogFilter::default(), criteria, after, limit).map(Some)
    };
    let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
    let found = found.ok_or_else(|| not_found(tracker, target))?;
    let next_page_token = found.next.map(|cursor| filters.token(&cursor)).unwrap_or_default();
    let at_end = next_page_token.is_empty();
    let entries = found.rows.iter().map(entry).collect();
    Ok(pb::GetLogsResponse {
        entries,
        next_page_token,
        at_end,
        read: mark,
        child_gaps: None,
        cursor: String::new(),
        ended: false,
    })
}

/// A parsed filter for log lines.
#[derive(Clone, Debug)]
pub(crate) struct LineFilter {
    of: LogScope,
    /// The run in `of`, if the lines of its descendants match too.
    ancestor: Option<RunId>,
    filter: LogFilter,
    types: Vec<i32>,
    level_min: i32,
    success: Option<bool>,
    /// The search text, in lower case.
    text: String,
    /// Checked with each read, since a job can move out of the scope while its log is followed.
    pub(super) scope: Scope,
}

impl LineFilter {
    pub(crate) fn parse(filter: pb::LogFilter, time: Option<pb::TimeSpan>) -> Result<LineFilter, Status> {
        let mut problems = FilterErrors::default();
        let filter_of = LogFilter {
            node_group: problems.name("filter.node_group", &filter.node_group, NodeGroup::new),
            task_id: problems.name("filter.task_id", &filter.task_id, TaskId::new),
            tracker: problems.name("filter.tasktracker", &filter.tasktracker, Identity::new),
            at: problems.time_range("time", time),
        };
        let target = match (filter.job_id.is_empty(), filter.run_id.is_empty()) {
            (true, true) => LogScope::All,
            (false, true) => {
                let job: Option<JobId> = problems.record(parse_id("filter.job_id", &filter.job_id));
                job.map_or(LogScope::All, LogScope::Job)
            }
            (true, false) => {
                let run: Option<RunId> = problems.record(parse_id("filter.run_id", &filter.run_id));
                run.map_or(LogScope::All, LogScope::Run)
            }
            (false, false) => {
                problems.add("filter.run_id", "cannot be combined with job_id; give only one of them");
                LogScope::All
            }
        };
        let ancestor = match target {
            LogScope::Run(run) if filter.include_children => Some(run),
            LogScope::All | LogScope::Job(_) | LogScope::Run(_) => None,
        };
        if filter.include_children && filter.run_id.is_empty() {
            problems.add("filter.include_children", NEEDS_RUN);
        }
        for unknown in filter.types.iter().filter(|known| pb::JobLogType::try_from(**known).is_err()) {
            problems.add(
                "filter.types",
                format!(
                    "{unknown} is not a type that this JobTracker supports; remove it or upgrade the \
             JobTracker"
                ),
            );
        }
        let (chars, text) = (filter.text.chars().count(), filter.text.to_lowercase());
        if chars > TEXT_CHARS_MAX {
            problems
                .add("filter.text", format!("has {chars} characters; at most {TEXT_CHARS_MAX} are allowed"));
        }
        let (types, level_min, success) = (filter.types, filter.level_min, filter.success);
        problems.finish(LineFilter {
            of: target,
            ancestor,
            filter: filter_of,
            types,
            level_min,
            success,
            text,
            scope: CallerContext::scope(),
        })
    }

    fn matches(&self, line: &LogView) -> bool {
        let entry = views::log_entry(line);
        (self.types.is_empty() || self.types.contains(&entry.r#type))
            && entry.level >= self.level_min
            && self.success.is_none_or(|success| success == is_success(&line.event))
            && (self.text.is_empty() || entry.text.to_lowercase().contains(&self.text))
    }

    /// Whether a line of this job passes all filters besides the job or run.
    pub(super) fn selects(&self, job: &JobSpec, line: &LogView) -> bool {
        let LogFilter { tracker, at, .. } = &self.filter;
        self.selects_job(job)
            && tracker.as_ref().is_none_or(|identity| line.tracker.as_ref() == Some(identity))
            && at.contains(line.at)
            && self.matches(line)
    }

    fn selects_job(&self, job: &JobSpec) -> bool {
        let LogFilter { node_group, task_id, .. } = &self.filter;
        node_group.as_ref().is_none_or(|group| *group == job.node_group)
            && task_id.as_ref().is_none_or(|task| *task == job.task_id)
    }

    /// Whether lines of the run can match, as far as its id shows.
    fn may_select(&self, run: RunId) -> bool {
        let is_target = match self.of {
            LogScope::All => true,
            LogScope::Job(job) => run.job == job,
            LogScope::Run(target) => run == target,
        };
        is_target || self.possible_ancestor_of(run).is_some()
    }

    fn possible_ancestor_of(&self, run: RunId) -> Option<RunId> {
        self.ancestor.filter(|ancestor| run.job > ancestor.job && !run.is_whole())
    }

    /// Returns the entries to send to a tail's reader. It reads the lines only if their job matches.
    fn tail_entries(
        &self,
        rows: &Rows<'_>,
        run: RunId,
        lines: &[LineRef],
    ) -> Result<Vec<pb::JobLogEntry>, BaseError> {
        let is_selected = |job: &JobSpec| self.scope.has_job(job) && self.selects_job(job);
        let Some(job) = rows.job(run.job)?.filter(|job| is_selected(&job.spec)) else {
            return Ok(Vec::new());
        };
        let path = match self.possible_ancestor_of(run) {
            Some(ancestor) => ChildPath::between(rows, ancestor, &job.spec)?,
            None => Some(ChildPath::default()),
        };
        let Some(path) = path else { return Ok(Vec::new()) };
        let selected = rows.feed_lines(run, lines)?.into_iter().filter(|line| self.selects(&job.spec, line));
        Ok(selected.map(|line| path.applied_to(entry_of(&job.spec, line))).collect())
    }
}

pub(super) fn entry_of(job: &JobSpec, view: LogView) -> pb::JobLogEntry {
    entry(&LogLine { view, node_group: job.node_group.clone(), task_id: job.task_id.clone() })
}

/// Converts a line to its wire form, including the names of its job.
fn entry(line: &LogLine) -> pb::JobLogEntry {
    pb::JobLogEntry {
        job_id: line.view.run.job.to_string(),
        task_id: line.task_id.to_string(),
        name: name_of(line.task_id.as_str(), "").to_owned(),
        node_group: line.node_group.to_string(),
        success: is_success(&line.view.event),
        ..views::log_entry(&line.view)
    }
}

/// LTS's `success` flag of a line: true unless the line reports a failure.
fn is_success(event: &LogEvent) -> bool {
    match event {
        LogEvent::Received
        | LogEvent::Sent
        | LogEvent::StopRequested(_)
        | LogEvent::Biz(..)
        | LogEvent::Resent
        | LogEvent::Operation(..) => true,
        LogEvent::Ended(AttemptEnd::Completed(action), _) => {
            *action == raftsman_domain::Action::ExecuteSuccess
        }
        LogEvent::FinalState(state, _) => {
            matches!(
                state,
                raftsman_state_machine::schema::row::FinalState::Succeeded
                    | raftsman_state_machine::schema::row::FinalState::Cancelled
            )
        }
        LogEvent::Ended(AttemptEnd::Reclaimed(_) | AttemptEnd::Interrupted, _)
        | LogEvent::BizDropped(_)
        | LogEvent::Stale(_) => false,
    }
}

pub(crate) async fn search(
    tracker: &JobTracker,
    request: pb::SearchLogsRequest,
) -> Result<Response<pb::SearchLogsResponse>, Status> {
    let one_page = |page_size| search_page(tracker, pb::SearchLogsRequest { page_size, ..request.clone() });
    let fitting = |response: &pb::SearchLogsResponse| pagination::rows_that_fit(&response.entries);
    pagination::read_size_limited(request.page_size, fitting, one_page).await.map(Response::new)
}

async fn search_page(
    tracker: &JobTracker,
    request: pb::SearchLogsRequest,
) -> Result<pb::SearchLogsResponse, Status> {
    let criteria = LineFilter::parse(request.filter.clone().unwrap_or_default(), request.time)?;
    let without_paging =
        pb::SearchLogsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    let (filters, limit) =
        (FilterFingerprint::of("search", &without_paging), pagination::size(request.page_size));
    if let Some(run) = criteria.ancestor {
        let (order, from) =
            (pagination::order(request.newest_first), filters.parse_cursor(&request.page_token)?);
        let merge =
            |rows: &Rows<'_>, ()| logs_with_children::page(rows, (run, &criteria), order, from, limit);
        let (page, read) = read_rows(tracker, request.consistency, |_| (), merge).await?;
        let page = page.ok_or_else(|| not_found(tracker, criteria.of))?;
        let next_page_token = page.next.map(|cursor| filters.token(&cursor)).unwrap_or_default();
        return Ok(pb::SearchLogsResponse {
            entries: page.entries,
            next_page_token,
            read,
            child_gaps: Some(page.gaps),
        });
    }
    let read = |rows: &Rows<'_>, order, after, limit| {
        let is_visible = is_in_scope(rows, criteria.of, &criteria.scope)?;
        let is_wanted = |line: &LogView| is_visible && criteria.matches(line);
        rows.search_log(criteria.of, order, &criteria.filter, is_wanted, after, limit)
    };
    let ((lines, next), mark) = if request.newest_first {
        let cursor: logs_newest_first::NewestFirstCursor =
            filters.parse_cursor(&request.page_token)?.unwrap_or_default();
        let search = |rows: &Rows<'_>, ()| {
            let block = |after, limit| read(rows, Order::Newest, after, limit);
            logs_newest_first::page(cursor, criteria.of, limit, block)
        };
        let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
        ((found.rows, found.next.map(|cursor| filters.token(&cursor))), mark)
    } else {
        let after: Option<LogCursor> = filters.parse_cursor(&request.page_token)?;
        let search = |rows: &Rows<'_>, ()| read(rows, Order::Oldest, after, limit);
        let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
        ((found.rows, found.next.map(|cursor| filters.token(&cursor))), mark)
    };
    let entries = lines.iter().map(entry).collect();
    Ok(pb::SearchLogsResponse {
        entries,
        next_page_token: next.unwrap_or_default(),
        read: mark,
        child_gaps: None,
    })
}

/// Streams new lines until the reader disconnects or the node stops.
pub(crate) async fn tail(tracker: &JobTracker, request: pb::TailLogsRequest) -> Result<Tail, Status> {
    let criteria = LineFilter::parse(request.filter.unwrap_or_default(), None)?;
    let token = parse_token(&request.token)?;
    // Catch up with everything that was acknowledged before the call, so that the tail starts at the caller's
    // "now".
    linearize(tracker).await?;
    let (cursor, gap) = tracker.with_state(|machine| match token {
        Some(number) => machine.feed().seek(number),
        None => (machine.feed().from_now(machine.applied_index()), false),
    });
    let (sender, tail) = mpsc::channel(TAIL_MESSAGES);
    tokio::spawn(send(tracker.clone(), criteria, cursor, gap, sender));
    Ok(tail)
}

async fn send(
    tracker: JobTracker,
    criteria: LineFilter,
    mut cursor: Cursor,
    gap: bool,
    sender: mpsc::Sender<Result<pb::TailLogsResponse, Status>>,
) {
    let now = tracker.with_state(StateMachine::now);
    let hello = pb::TailLogsResponse {
        gap,
        token: token(cursor.number),
        time: Some(timestamp(now)),
        ..Default::default()
    };
    let mut next = Some(Ok(hello));
    let mut applied = tracker.applied();
    loop {
        if let Some(message) = next.take()
            && sender.send(message).await.is_err()
        {
            return;
        }
        // Reset before reading, so that entries applied during the read trigger another round.
        applied.mark_unchanged();
        let found = next_batch(&tracker, &criteria, &mut cursor).await;
        match found {
            Ok(TailBatch::Full(message)) => {
                next = Some(Ok(message));
                continue;
            }
            Ok(TailBatch::Empty { more: true }) => continue,
            Ok(TailBatch::Empty { more: false }) => {}
            Err(error) => {
                // The send fails only if the reader has disconnected.
                let _ = sender.send(Err(storage_error(&error))).await;
                return;
            }
        }
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(TAIL_KEEPALIVE_INTERVAL) => {
                let time = Some(timestamp(tracker.with_state(StateMachine::now)));
                next = Some(Ok(pb::TailLogsResponse { token: token(cursor.number), time, ..Default::default() }));
            }
            () = sender.closed() => return,
            () = tracker.stopping().cancelled() => {
                let rpc_error = RpcError::not_applied(Reason::ShuttingDown, "this JobTracker is stopping; resume the tail on another one");
                let _ = sender.send(Err(rpc_error.into())).await;
                return;
            }
        }
    }
}

/// The result of one read of the feed.
enum TailBatch {
    Full(pb::TailLogsResponse),
    Empty { more: bool },
}

/// Reads the next lines of a tail. Most log entries produce none for its job or run, which the feed shows without
/// reading a row.
async fn next_batch(
    tracker: &JobTracker,
    criteria: &LineFilter,
    cursor: &mut Cursor,
) -> Result<TailBatch, BaseError> {
    let from = *cursor;
    let feed = |machine: &StateMachine, lines| {
        machine.feed().read(from, machine.applied_index(), lines, |run| criteria.may_select(run))
    };
    let first = tracker.with_state(|machine| feed(machine, 1));
    if first.lines.is_empty() && first.missed == 0 && !first.has_gap {
        *cursor = first.cursor;
        return Ok(TailBatch::Empty { more: false });
    }
    let lines = |machine: &StateMachine| feed(machine, TAIL_LINES);
    let (page, read_to) = tracker.read_rows(lines, |rows, batch| page(rows, criteria, batch)).await?;
    *cursor = read_to;
    Ok(page)
}

/// Filters a batch of lines into a message, and returns it with the cursor after the batch.
fn page(rows: &Rows<'_>, criteria: &LineFilter, batch: FeedBatch) -> Result<(TailBatch, Cursor), BaseError> {
    let mut entries = Vec::new();
    for lines in batch.lines.chunk_by(|one, next| one.run == next.run) {
        entries.extend(criteria.tail_entries(rows, lines[0].run, lines)?);
    }
    if entries.is_empty() && batch.missed == 0 && !batch.has_gap {
        return Ok((TailBatch::Empty { more: !batch.lines.is_empty() }, batch.cursor));
    }
    let (token, time) = (token(batch.cursor.number), Some(timestamp(rows.meta().now)));
    let message = pb::TailLogsResponse { entries, token, missed: batch.missed, gap: batch.has_gap, time };
    Ok((TailBatch::Full(message), batch.cursor))
}

fn token((index, ordinal): LineNumber) -> String {
    format!("{index}-{ordinal}")
}

pub(crate) fn parse_token(token: &str) -> Result<Option<LineNumber>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    let number =
        token.split_once('-').and_then(|(index, ordinal)| Some((index.parse().ok()?, ordinal.parse().ok()?)));
    let invalid = || {
        RpcError::not_applied(
            Reason::PageTokenInvalid,
            format!("{token:?} is not a valid tail token; use one from an earlier response, or omit it"),
        )
    };
    number.map(Some).ok_or_else(|| invalid().into())
}
