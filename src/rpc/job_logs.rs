//! Reads the job log: by job or run, as a filtered search, or as a live tail.

use std::time::Duration;

use tokio::sync::mpsc;
use tonic::{Response, Status};

use super::edge::{linearize, read_rows, storage, wrong};
use super::lists::Problems;
use super::newest_lines;
use super::page::{self, Filters};
use super::views;
use crate::domain::{FieldError, Identity, JobId, NodeGroup, RunId, Scope, TaskId};
use crate::jobtracker::{Asking, JobTracker};
use crate::machine::command::JobRef;
use crate::machine::row::AttemptEnd;
use crate::machine::{
    BaseError, Cursor, Fed, LineNumber, LogFilter, LogLine, LogOf, LogPlace, LogView, LogWhat, Machine,
    Order, Rows,
};
use crate::wire::{Fault, Reason, parse_id, pb, timestamp};

/// The number of lines that are scanned for one message of a tail.
const TAIL_LINES: usize = 256;
/// The number of messages buffered for a tail's reader. A slower reader catches up from the feed, or is
/// informed how many lines it missed.
const TAIL_MESSAGES: usize = 4;
/// The maximum length of the search text.
const TEXT_CHARS_MAX: usize = 256;
/// An idle tail sends a keepalive message at this interval.
const TAIL_SAYS_SOMETHING_EVERY: Duration = Duration::from_secs(3);

pub(super) type Tail = mpsc::Receiver<Result<pb::TailLogsResponse, Status>>;

/// Parses the job or run whose log is requested.
pub(super) fn parse_target(target: Option<pb::get_logs_request::Target>) -> Result<LogOf, Status> {
    let parsed = match target {
        Some(pb::get_logs_request::Target::JobId(id)) => parse_id("job_id", &id).map(LogOf::Job),
        Some(pb::get_logs_request::Target::RunId(id)) => parse_id("run_id", &id).map(LogOf::Run),
        None => Err(FieldError::new("target", "is missing; give job_id or run_id")),
    };
    parsed.map_err(|e| wrong(vec![e]))
}

fn is_known(rows: &Rows<'_>, of: LogOf) -> Result<bool, BaseError> {
    match of {
        LogOf::All => Ok(true),
        LogOf::Job(job) => Ok(rows.job_row(job)?.is_some()),
        LogOf::Run(run) => Ok(rows.run(run)?.is_some()),
    }
}

/// Whether the job of the log is within the scope. Calls for all jobs are limited by their node group filter instead.
fn is_within(rows: &Rows<'_>, of: LogOf, scope: &Scope) -> Result<bool, BaseError> {
    match of {
        LogOf::Job(job) | LogOf::Run(RunId { job, .. }) if !scope.is_all() => {
            Ok(rows.job_row(job)?.is_some_and(|row| scope.has_job(&row.spec)))
        }
        LogOf::All | LogOf::Job(_) | LogOf::Run(_) => Ok(true),
    }
}

fn not_found(tracker: &JobTracker, of: LogOf) -> Status {
    match of {
        LogOf::Run(run) => super::not_found::run(tracker, run),
        LogOf::Job(job) => super::not_found::job(tracker, &JobRef::Id(job)),
        LogOf::All => Fault::not_applied(Reason::JobNotFound, "no job was found").into(),
    }
}

pub(super) async fn get(
    tracker: &JobTracker,
    request: pb::GetLogsRequest,
) -> Result<Response<pb::GetLogsResponse>, Status> {
    let one_page = |page_size| get_page(tracker, pb::GetLogsRequest { page_size, ..request.clone() });
    let fitting = |answer: &pb::GetLogsResponse| page::fitting(&answer.entries);
    page::within_an_answer(request.page_size, fitting, one_page).await.map(Response::new)
}

async fn get_page(tracker: &JobTracker, request: pb::GetLogsRequest) -> Result<pb::GetLogsResponse, Status> {
    let of = parse_target(request.target.clone())?;
    let same =
        pb::GetLogsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    let (filters, limit) = (Filters::of("logs", &same), page::size(request.page_size));
    let after: Option<LogPlace> = filters.place(&request.page_token)?;
    let (least, scope) = (request.level_min, Asking::scope());
    let search = |rows: &Rows<'_>, ()| {
        if !is_known(rows, of)? || !is_within(rows, of, &scope)? {
            return Ok(None);
        }
        let wanted = |line: &LogView| views::log_entry(line).level >= least;
        rows.search_log(of, Order::Oldest, &LogFilter::default(), wanted, after, limit).map(Some)
    };
    let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
    let found = found.ok_or_else(|| not_found(tracker, of))?;
    let next_page_token = found.next.map(|place| filters.token(&place)).unwrap_or_default();
    let at_end = next_page_token.is_empty();
    let entries = found.rows.iter().map(entry).collect();
    Ok(pb::GetLogsResponse { entries, next_page_token, at_end, read: mark })
}

/// A parsed filter for log lines.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    of: LogOf,
    filter: LogFilter,
    types: Vec<i32>,
    level_min: i32,
    success: Option<bool>,
    /// The search text, in lower case.
    text: String,
    /// Checked with each read, since a job can move out of the scope while its log is followed.
    scope: Scope,
}

impl Wanted {
    pub(super) fn parse(filter: pb::LogFilter, time: Option<pb::TimeSpan>) -> Result<Wanted, Status> {
        let mut problems = Problems::default();
        let filter_of = LogFilter {
            node_group: problems.name("filter.node_group", &filter.node_group, NodeGroup::new),
            task_id: problems.name("filter.task_id", &filter.task_id, TaskId::new),
            tracker: problems.name("filter.tasktracker", &filter.tasktracker, Identity::new),
            at: problems.span("time", time),
        };
        let of = match (filter.job_id.is_empty(), filter.run_id.is_empty()) {
            (true, true) => LogOf::All,
            (false, true) => {
                let job: Option<JobId> = problems.take(parse_id("filter.job_id", &filter.job_id));
                job.map_or(LogOf::All, LogOf::Job)
            }
            (true, false) => {
                let run: Option<RunId> = problems.take(parse_id("filter.run_id", &filter.run_id));
                run.map_or(LogOf::All, LogOf::Run)
            }
            (false, false) => {
                problems.add("filter.run_id", "cannot be combined with job_id; give only one of them");
                LogOf::All
            }
        };
        for unknown in filter.types.iter().filter(|known| pb::JobLogType::try_from(**known).is_err()) {
            problems.add("filter.types", format!("{unknown} is not a type that this JobTracker supports; remove it or upgrade the \
             JobTracker"));
        }
        let (chars, text) = (filter.text.chars().count(), filter.text.to_lowercase());
        if chars > TEXT_CHARS_MAX {
            problems.add("filter.text", format!("has {chars} characters; at most {TEXT_CHARS_MAX} are allowed"));
        }
        let (types, level_min, success) = (filter.types, filter.level_min, filter.success);
        problems.done(Wanted {
            of,
            filter: filter_of,
            types,
            level_min,
            success,
            text,
            scope: Asking::scope(),
        })
    }

    fn wants(&self, line: &LogView) -> bool {
        let entry = views::log_entry(line);
        (self.types.is_empty() || self.types.contains(&entry.r#type))
            && entry.level >= self.level_min
            && self.success.is_none_or(|success| success == is_success(&line.what))
            && (self.text.is_empty() || entry.text.to_lowercase().contains(&self.text))
    }

    /// Returns the entry to send to a tail's reader, or `None` if the line does not match.
    fn shown(&self, rows: &Rows<'_>, view: LogView) -> Result<Option<pb::JobLogEntry>, BaseError> {
        let is_of = match self.of {
            LogOf::All => true,
            LogOf::Job(job) => view.run.job == job,
            LogOf::Run(run) => view.run == run,
        };
        let tracker = self.filter.tracker.as_ref();
        if !is_of || tracker.is_some_and(|who| view.tracker.as_ref() != Some(who)) || !self.wants(&view) {
            return Ok(None);
        }
        let Some(job) = rows.job_row(view.run.job)?.filter(|job| self.scope.has_job(&job.spec)) else {
            return Ok(None);
        };
        let (node_group, task_id) = (job.spec.node_group.clone(), job.spec.task_id.clone());
        let of_group = self.filter.node_group.as_ref().is_none_or(|group| *group == node_group);
        let of_task = self.filter.task_id.as_ref().is_none_or(|task| *task == task_id);
        Ok((of_group && of_task).then(|| entry(&LogLine { view, node_group, task_id })))
    }
}

/// Converts a line to its wire form, including the names of its job.
fn entry(line: &LogLine) -> pb::JobLogEntry {
    pb::JobLogEntry {
        job_id: line.view.run.job.to_string(),
        task_id: line.task_id.to_string(),
        node_group: line.node_group.to_string(),
        success: is_success(&line.view.what),
        ..views::log_entry(&line.view)
    }
}

/// LTS's `success` flag of a line: true unless the line reports a failure.
fn is_success(what: &LogWhat) -> bool {
    match what {
        LogWhat::Received
        | LogWhat::Sent
        | LogWhat::StopRequested(_)
        | LogWhat::Biz(..)
        | LogWhat::Resent
        | LogWhat::Act(..) => true,
        LogWhat::Ended(AttemptEnd::Completed(action), _) => *action == crate::domain::Action::ExecuteSuccess,
        LogWhat::Fate(fate, _) => {
            matches!(fate, crate::machine::row::Fate::Succeeded | crate::machine::row::Fate::Cancelled)
        }
        LogWhat::Ended(AttemptEnd::Reclaimed(_) | AttemptEnd::Interrupted, _)
        | LogWhat::BizDropped(_)
        | LogWhat::Stale => false,
    }
}

pub(super) async fn search(
    tracker: &JobTracker,
    request: pb::SearchLogsRequest,
) -> Result<Response<pb::SearchLogsResponse>, Status> {
    let one_page = |page_size| search_page(tracker, pb::SearchLogsRequest { page_size, ..request.clone() });
    let fitting = |answer: &pb::SearchLogsResponse| page::fitting(&answer.entries);
    page::within_an_answer(request.page_size, fitting, one_page).await.map(Response::new)
}

async fn search_page(
    tracker: &JobTracker,
    request: pb::SearchLogsRequest,
) -> Result<pb::SearchLogsResponse, Status> {
    let wanted = Wanted::parse(request.filter.clone().unwrap_or_default(), request.time)?;
    let same =
        pb::SearchLogsRequest { page_size: 0, page_token: String::new(), consistency: 0, ..request.clone() };
    let (filters, limit) = (Filters::of("search", &same), page::size(request.page_size));
    let read = |rows: &Rows<'_>, order, after, limit| {
        let is_visible = is_within(rows, wanted.of, &wanted.scope)?;
        let is_wanted = |line: &LogView| is_visible && wanted.wants(line);
        rows.search_log(wanted.of, order, &wanted.filter, is_wanted, after, limit)
    };
    let ((lines, next), mark) = if request.newest_first {
        let place: newest_lines::Place = filters.place(&request.page_token)?.unwrap_or_default();
        let search = |rows: &Rows<'_>, ()| {
            let block = |after, limit| read(rows, Order::Newest, after, limit);
            newest_lines::page(place, limit, block)
        };
        let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
        ((found.rows, found.next.map(|place| filters.token(&place))), mark)
    } else {
        let after: Option<LogPlace> = filters.place(&request.page_token)?;
        let search = |rows: &Rows<'_>, ()| read(rows, Order::Oldest, after, limit);
        let (found, mark) = read_rows(tracker, request.consistency, |_| (), search).await?;
        ((found.rows, found.next.map(|place| filters.token(&place))), mark)
    };
    let entries = lines.iter().map(entry).collect();
    Ok(pb::SearchLogsResponse { entries, next_page_token: next.unwrap_or_default(), read: mark })
}

/// Streams new lines until the reader disconnects or the node stops.
pub(super) async fn tail(tracker: &JobTracker, request: pb::TailLogsRequest) -> Result<Tail, Status> {
    let wanted = Wanted::parse(request.filter.unwrap_or_default(), None)?;
    let token = parse_token(&request.token)?;
    // Catch up with everything that was acknowledged before the call, so that the tail starts at the caller's
    // "now".
    linearize(tracker).await?;
    let (cursor, gap) = tracker.look(|machine| match token {
        Some(number) => machine.feed().seek(number),
        None => (machine.feed().from_now(machine.applied_index()), false),
    });
    let (sender, tail) = mpsc::channel(TAIL_MESSAGES);
    tokio::spawn(send(tracker.clone(), wanted, cursor, gap, sender));
    Ok(tail)
}

async fn send(
    tracker: JobTracker,
    wanted: Wanted,
    mut cursor: Cursor,
    gap: bool,
    sender: mpsc::Sender<Result<pb::TailLogsResponse, Status>>,
) {
    let now = tracker.look(Machine::now);
    let hello = pb::TailLogsResponse {
        gap,
        token: token(cursor.number),
        time: Some(timestamp(now)),
        ..Default::default()
    };
    let mut next = Some(Ok(hello));
    let mut moves = tracker.applied();
    loop {
        if let Some(message) = next.take()
            && sender.send(message).await.is_err()
        {
            return;
        }
        // Reset before reading, so that entries applied during the read trigger another round.
        moves.mark_unchanged();
        let found = next_page(&tracker, &wanted, &mut cursor).await;
        match found {
            Ok(Page::Full(message)) => {
                next = Some(Ok(message));
                continue;
            }
            Ok(Page::Empty { more: true }) => continue,
            Ok(Page::Empty { more: false }) => {}
            Err(error) => {
                // The send fails only if the reader has disconnected.
                let _ = sender.send(Err(storage(&error))).await;
                return;
            }
        }
        tokio::select! {
            moved = moves.changed() => if moved.is_err() { return },
            () = tokio::time::sleep(TAIL_SAYS_SOMETHING_EVERY) => {
                let time = Some(timestamp(tracker.look(Machine::now)));
                next = Some(Ok(pb::TailLogsResponse { token: token(cursor.number), time, ..Default::default() }));
            }
            () = sender.closed() => return,
            () = tracker.stopping().cancelled() => {
                let fault = Fault::not_applied(Reason::ShuttingDown, "this JobTracker is stopping; resume the tail on another one");
                let _ = sender.send(Err(fault.into())).await;
                return;
            }
        }
    }
}

/// The result of one read of the feed.
enum Page {
    Full(pb::TailLogsResponse),
    Empty { more: bool },
}

/// Reads the next lines of a tail. Most log entries produce no lines, which the feed shows without reading a
/// row.
async fn next_page(tracker: &JobTracker, wanted: &Wanted, cursor: &mut Cursor) -> Result<Page, BaseError> {
    let from = *cursor;
    let feed = |machine: &Machine, lines| machine.feed().read(from, machine.applied_index(), lines);
    let first = tracker.look(|machine| feed(machine, 1));
    if first.lines.is_empty() && first.missed == 0 && !first.has_gap {
        *cursor = first.cursor;
        return Ok(Page::Empty { more: false });
    }
    let lines = |machine: &Machine| feed(machine, TAIL_LINES);
    let (page, read_to) = tracker.read_rows(lines, |rows, fed| page(rows, wanted, fed)).await?;
    *cursor = read_to;
    Ok(page)
}

/// Filters a batch of lines into a message, and returns it with the cursor after the batch.
fn page(rows: &Rows<'_>, wanted: &Wanted, fed: Fed) -> Result<(Page, Cursor), BaseError> {
    let mut entries = Vec::new();
    for line in &fed.lines {
        if let Some(view) = rows.line(line)? {
            entries.extend(wanted.shown(rows, view)?);
        }
    }
    if entries.is_empty() && fed.missed == 0 && !fed.has_gap {
        return Ok((Page::Empty { more: !fed.lines.is_empty() }, fed.cursor));
    }
    let (token, time) = (token(fed.cursor.number), Some(timestamp(rows.meta().now)));
    let message = pb::TailLogsResponse { entries, token, missed: fed.missed, gap: fed.has_gap, time };
    Ok((Page::Full(message), fed.cursor))
}

fn token((index, ordinal): LineNumber) -> String {
    format!("{index}-{ordinal}")
}

pub(super) fn parse_token(token: &str) -> Result<Option<LineNumber>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    let number =
        token.split_once('-').and_then(|(index, ordinal)| Some((index.parse().ok()?, ordinal.parse().ok()?)));
    let wrong =
        || Fault::not_applied(Reason::PageTokenInvalid, format!("{token:?} is not a valid tail token; use one from an earlier response, or omit it"));
    number.map(Some).ok_or_else(|| wrong().into())
}
