//! Formats replies, effects and rows for scenario transcripts.

use std::ops::Bound;

use raftsman_domain::extension::Extension as _;
use raftsman_domain::{Identity, JobId, Millis, NodeGroup, Position, RunId, Timestamp};

use crate::index::active::Waiter;
use crate::schema::audit::AuditRow;
use crate::schema::reply::{
    CancelReply, CompleteReply, OperationReply, Push, Rejection, Reply, SubmitReply, UpdateReply,
};
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, Drained, FeedbackRow, FeedbackState, FinalState, GroupRow,
    HistoryRow, JobLogKind, LoggedOperation, NodeEvent, PeriodicRow, Recurrence, Requester, Row,
    TrackerState,
};
use crate::views::time_series::{SeriesQuery, SeriesReader, SeriesSubject};
use crate::{Applied, Effect, JobListRequest, Key, Queue, QueueDepth, ReadRows, StateMachine, Tables};

/// The maximum number of replies and effects that a transcript shows per entry.
const SHOWN_MAX: usize = 24;

pub(super) fn applied(machine: &StateMachine, applied: &Applied) -> String {
    let replies = applied.replies.iter().map(reply);
    let effects = applied.effects.iter().map(|it| effect(machine.tables(), it));
    let all: Vec<String> = replies.chain(effects).collect();
    match all.len().checked_sub(SHOWN_MAX) {
        Some(more) if more > 0 => format!("{}, and {more} more", all[..SHOWN_MAX].join(", ")),
        Some(_) | None => all.join(", "),
    }
}

fn join<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    items.iter().map(show).collect::<Vec<_>>().join(", ")
}

fn reply(reply: &Reply) -> String {
    match reply {
        Reply::Done => "ok".into(),
        Reply::ClientOpened(client) => format!("client {client}"),
        Reply::Submitted(results) => join(results, submitted),
        Reply::Cancelled(result) => cancelled(result),
        Reply::Terminating(execution) => format!("terminating {execution}"),
        Reply::Retried(run) => format!("retried as {run}"),
        Reply::Operation(result) => operation_result(result),
        Reply::Online(session) => format!("session {session}"),
        Reply::Dispatched(dispatched) if dispatched.pushes.is_empty() => "nothing".into(),
        Reply::Dispatched(dispatched) => join(&dispatched.pushes, push),
        Reply::Completed(results) => join(results, |result| match result {
            CompleteReply::Accepted => "accepted".into(),
            CompleteReply::Stale => "stale".into(),
        }),
        Reply::Rejected(rejection) => rejected(rejection),
        Reply::FeedbackMoved(count) => format!("{count} moved"),
        Reply::Updated(result) => updated(result),
        Reply::Applied(results) => format!("{results:?}"),
        Reply::Emitted(items) => format!("emitted {items}"),
        Reply::Checkpointed(reply) => format!("{reply:?}"),
        Reply::Signalled(run) => format!("signalled {run}"),
        Reply::Swept(swept) => format!("{} cancelled", swept.cancelled),
        Reply::JobsCancelled(results) => format!("cancelled {results:?}"),
        Reply::Pruned(results) => format!("pruned {results:?}"),
        Reply::Changed(true) => "switched".into(),
        Reply::Changed(false) => "as before".into(),
        Reply::Duplicate(first) => format!("again: {}", self::reply(first)),
    }
}

fn rejected(rejection: &Rejection) -> String {
    format!("refused: {rejection}")
}

fn submitted(result: &SubmitReply) -> String {
    match result {
        SubmitReply::Accepted(job) => format!("accepted {job}"),
        SubmitReply::Exists(job) => format!("exists {job}"),
        SubmitReply::Replaced(job, revision) => format!("replaced {job} rev {revision}"),
        SubmitReply::Unchanged(job, revision) => format!("unchanged {job} rev {revision}"),
        SubmitReply::Conflict(job) => format!("conflict {job}"),
        SubmitReply::Refused(rejection) => format!("refused: {rejection}"),
        SubmitReply::Rejected => "refused before".into(),
        SubmitReply::KnownRow => "known row".into(),
    }
}

fn updated(result: &UpdateReply) -> String {
    match result {
        UpdateReply::Updated(job, revision) => format!("UPDATED {job} rev {revision}"),
        UpdateReply::RevisionConflict(job, current) => {
            format!("REVISION_CONFLICT {job} is at rev {current}")
        }
        UpdateReply::AlreadyFinished(job, state) => format!("ALREADY_FINISHED {job} {}", final_state(*state)),
        UpdateReply::NotFound => "NOT_FOUND".into(),
        UpdateReply::KeyTaken(job) => format!("KEY_TAKEN by {job}"),
        UpdateReply::TypeDiffers(job) => format!("TYPE_DIFFERS {job}"),
        UpdateReply::Invalid(problem) => format!("wrong: {problem}"),
        UpdateReply::Refused(rejection) => format!("refused: {rejection}"),
        UpdateReply::Rejected => "refused before".into(),
    }
}

fn cancelled(result: &CancelReply) -> String {
    match result {
        CancelReply::Cancelled(job) => format!("CANCELLED {job}"),
        CancelReply::CancelRequested(job) => format!("CANCEL_REQUESTED {job}"),
        CancelReply::AlreadyFinished(job, state) => format!("ALREADY_FINISHED {job} {}", final_state(*state)),
        CancelReply::NotFound => "NOT_FOUND".into(),
    }
}

pub(super) fn operation_result(result: &OperationReply) -> String {
    match result {
        OperationReply::Suspended(job) => format!("SUSPENDED {job}"),
        OperationReply::AlreadySuspended(job) => format!("ALREADY_SUSPENDED {job}"),
        OperationReply::Resumed(job) => format!("RESUMED {job}"),
        OperationReply::NotSuspended(job) => format!("NOT_SUSPENDED {job}"),
        OperationReply::Ended(job) => format!("ENDED {job}"),
        OperationReply::Triggered(run) => format!("TRIGGERED {run}"),
        OperationReply::AlreadyReady(run) => format!("ALREADY_READY {run}"),
        OperationReply::AlreadyRunning(run) => format!("ALREADY_RUNNING {run}"),
        OperationReply::Deleted(job) => format!("DELETED {job}"),
        OperationReply::Dismissed(run) => format!("DISMISSED {run}"),
        OperationReply::StillExecuting(run) => format!("STILL_EXECUTING {run}"),
        OperationReply::CancelRequested(job) => format!("CANCEL_REQUESTED {job}"),
        OperationReply::AlreadyFinished(job, state) => {
            format!("ALREADY_FINISHED {job} {}", final_state(*state))
        }
        OperationReply::NotFound => "NOT_FOUND".into(),
    }
}

fn push(push: &Push) -> String {
    let counts = (push.attempt, push.retries, push.reclaims);
    let rest = if counts == (1, 0, 0) {
        String::new()
    } else {
        format!(" attempt {} retries {} reclaims {}", counts.0, counts.1, counts.2)
    };
    let payload = if push.spec.payload.is_empty() {
        String::new()
    } else {
        format!(" payload {}", String::from_utf8_lossy(&push.spec.payload))
    };
    let planned =
        if push.planned == push.due { String::new() } else { format!(" planned {}", ms(push.planned)) };
    format!("push {} of {} due {}{planned}{rest}{payload}", push.execution, push.run, ms(push.due))
}

fn effect(tables: &Tables, effect: &Effect) -> String {
    match effect {
        Effect::Ready(group) => format!("ready {group}"),
        Effect::Terminate { session, execution, .. } => format!("terminate {execution} on {session}"),
        Effect::SlotsChanged(session) => format!("told {session}"),
        Effect::NeedsPlan(job) => format!("needs plan {job}"),
        Effect::MoreToExpire => "more to expire".into(),
        Effect::PurgeHintUnusable => "not as found".into(),
        Effect::Feedback(group) => format!("feedback {group}"),
        Effect::Finished(RunId { job, number: u64::MAX }) => format!("{job} ends"),
        Effect::Finished(run) => match tables.get(&Key::History(*run)) {
            Ok(Some(Row::History(row))) => format!("{run} {}", final_state(row.final_state)),
            _ => format!("{run} is gone"),
        },
    }
}

fn ms(at: Timestamp) -> u64 {
    at.as_millis()
}

fn final_state(final_state: FinalState) -> String {
    match final_state {
        FinalState::Succeeded => "succeeded".into(),
        FinalState::Failed => "failed".into(),
        FinalState::Dead => "dead".into(),
        FinalState::Cancelled => "cancelled".into(),
        FinalState::Skipped { reason, last, count } => format!("skipped {reason:?} {count} to {}", ms(last)),
    }
}

/// Returns the output of a `show ...` line, one row per line.
pub(super) fn show(machine: &StateMachine, words: &[&str]) -> Vec<String> {
    let tables = machine.tables();
    match words {
        ["job", job] => show_job(tables, job.parse().unwrap()),
        ["log", run] => job_log(tables, run.parse().unwrap()),
        ["joblog", job] => job_log(tables, RunId::of_whole(job.parse().unwrap())),
        ["group", group] => {
            let key = Key::Group(NodeGroup::new(group).unwrap());
            rows(tables, &key, &next_key(&key)).iter().map(|(_, row)| format!("{row:?}")).collect()
        }
        ["feedback", group] => show_feedback(tables, &NodeGroup::new(group).unwrap()),
        ["trackers"] => {
            rows(tables, &Key::first_tracker(), &Key::first_group()).iter().map(tracker).collect()
        }
        ["nodes"] => {
            let (from, to) = (Key::NodeEvent(Position::MIN), Key::NodeEvent(Position::MAX));
            rows(tables, &from, &to).iter().map(node_event).collect()
        }
        ["counts", group] => vec![format!("{:?}", tables.indexes().group(&NodeGroup::new(group).unwrap()))],
        ["bytes"] => {
            vec![format!(
                "{} of {}",
                tables.history_bytes(),
                tables.meta().limits.extension.finished_bytes_max
            )]
        }
        ["logbytes"] => vec![tables.meta().job_log_bytes.to_string()],
        ["due"] => {
            let due = machine.tables().indexes().due(Timestamp::MAX);
            due.map(|waiter| match waiter {
                Waiter::Run(run) => format!("run {run}"),
                Waiter::Occurrence(job) => format!("instant of {job}"),
            })
            .collect()
        }
        ["next"] => vec![format!("{:?}", tables.indexes().next_due().map(ms))],
        ["plans"] => vec![format!("{:?}", tables.indexes().needs_plan().collect::<Vec<_>>())],
        ["ready", group] => {
            let ready = tables.indexes().ready(&NodeGroup::new(group).unwrap());
            let ranks = ready.into_iter().flat_map(|ready| ready.kinds());
            ranks
                .map(|(kind, ranks)| {
                    format!("{kind}: {:?}", ranks.iter().map(|rank| rank.2).collect::<Vec<_>>())
                })
                .collect()
        }
        ["paused"] => {
            let line = |(key, row): &(Key, Row)| match (key, row) {
                (Key::Paused(group), Row::Paused(hold)) => {
                    format!("{group} since {} by {} ({})", ms(hold.since), hold.by, hold.reason)
                }
                other => format!("{other:?}"),
            };
            rows(tables, &Key::first_paused(), &Key::alarms().0).iter().map(line).collect()
        }
        ["alarms"] => {
            let (from, _) = Key::alarms();
            rows(tables, &from, &Key::silences().1).iter().map(alarm).collect()
        }
        ["audit"] => rows(tables, &Key::Audit(0), &Key::Audit(u64::MAX)).iter().map(audit_record).collect(),
        ["queue", "dead"] => queue(tables, Queue::Dead),
        ["queue", "finished"] => queue(tables, Queue::Finished),
        ["rows"] => row_counts(tables),
        ["stats"] => stats(tables),
        ["series", of, step] => {
            let all: Vec<u64> = tables
                .scan(
                    Bound::Included(&Key::first_stats(Timestamp::ZERO)[0]),
                    &Key::first_stats(Timestamp::MAX)[2],
                )
                .filter_map(|row| row.unwrap().0.stats_minute().map(ms))
                .collect();
            let (from, to) = (
                all.iter().min().copied().unwrap_or_default(),
                all.iter().max().copied().unwrap_or_default(),
            );
            let (series_type, rest) = of.split_once(':').unwrap_or((of, ""));
            let series_type = match series_type {
                "groups" => SeriesSubject::NodeGroup,
                "trackers" => SeriesSubject::TaskTracker,
                "jobtrackers" => SeriesSubject::JobTracker,
                other => panic!("unknown series type {other:?}"),
            };
            let (from, to) = (Timestamp::from_millis(from), Timestamp::from_millis(to + 1));
            let mut query =
                SeriesQuery::new(series_type, from, to, Millis::new(step.parse().unwrap())).unwrap();
            let (group, identity) = rest.split_once('/').unwrap_or((rest, ""));
            query.node_group = NodeGroup::new(group).ok();
            query.identity = Identity::new(identity).ok();
            let mut reading = SeriesReader::new(query);
            while reading.read(tables).unwrap() {}
            let reported =
                reading.points().into_iter().filter(|(_, points)| points.iter().any(|(_, value)| *value > 0));
            reported
                .map(|(series, points)| {
                    let points: Vec<String> =
                        points.iter().map(|(at, value)| format!("{}: {value}", ms(*at))).collect();
                    format!("{} {}", series.name, points.join(", "))
                })
                .collect()
        }
        ["depths"] => {
            let depths = tables.depths().unwrap();
            let line = |(group, of): (&NodeGroup, &QueueDepth)| {
                let since = of.ready_since.map_or("never".into(), |since| ms(since).to_string());
                format!(
                    "{group}: waiting {} ready {} executing {} ready since {since}",
                    of.waiting, of.ready, of.executing
                )
            };
            depths.iter().map(line).collect()
        }
        words => panic!("unknown `show` arguments {words:?}"),
    }
}

/// Lists the runs of a queue, reading one run per page.
fn queue(tables: &Tables, queue: Queue) -> Vec<String> {
    let (mut list, mut runs) = (JobListRequest { queue, limit: 1, ..JobListRequest::default() }, Vec::new());
    loop {
        let page = tables.list(&list).unwrap();
        runs.extend(page.rows.into_iter().filter_map(|entry| entry.view.run).map(|run| run.id));
        if page.next.is_none() {
            return vec![format!("[{}]", join(&runs, ToString::to_string))];
        }
        list.after = page.next;
    }
}

/// Formats the time series, one row per line.
fn stats(tables: &Tables) -> Vec<String> {
    let [first, ..] = Key::first_stats(Timestamp::ZERO);
    let [.., last] = Key::first_stats(Timestamp::MAX);
    let line = |(key, row): &(Key, Row)| {
        let minute = key.stats_minute().map_or(0, ms);
        match (key, row) {
            (Key::GroupStats(_, group), Row::GroupStats(row)) => {
                let durations = [("wait", &row.wait), ("run", &row.run), ("late", &row.cron_lateness)];
                let durations = durations.map(|(name, durations)| {
                    let [p50, p99] =
                        [50, 99].map(|percent| durations.quantile(percent).map_or(0, |it| it.get()));
                    format!("{name} {} p50 {p50} p99 {p99}", durations.count())
                });
                format!(
                    "{minute} {group} {} waiting {} ready {} executing {} oldest {} {}",
                    counts(&row.counts),
                    row.waiting,
                    row.ready,
                    row.executing,
                    row.oldest_ready,
                    durations.join(" ")
                )
            }
            (Key::TrackerStats(_, group, identity), Row::TrackerStats(row)) => format!(
                "{minute} {group}/{identity} success {} later {} time {} running {} memory {}",
                row.exe_success, row.exe_later, row.running_time, row.running, row.process.memory_bytes
            ),
            (Key::JobTrackerStats(_, identity), Row::JobTrackerStats(row)) => {
                format!("{minute} jobtracker {identity} sst {}", row.sst_bytes)
            }
            other => format!("{other:?}"),
        }
    };
    let rows = rows(tables, &first, &last);
    let counted = format!("{} rows are counted", tables.meta().stats_rows);
    rows.iter().map(line).chain([counted]).collect()
}

fn counts(row: &GroupRow) -> String {
    format!(
        "received {} pushed {} success {} failed {} later {} exception {} fixed {}",
        row.submitted,
        row.dispatched,
        row.exe_success,
        row.exe_failed,
        row.exe_later,
        row.exe_exception,
        row.reclaimed
    )
}

fn next_key(key: &Key) -> Key {
    match key {
        Key::Group(group) => Key::Group(NodeGroup::new(format!("{group} ")).unwrap()),
        key => key.clone(),
    }
}

fn rows(tables: &Tables, from: &Key, to: &Key) -> Vec<(Key, Row)> {
    tables.scan(Bound::Included(from), to).map(|row| row.unwrap()).collect()
}

/// Counts the rows of each table.
fn row_counts(tables: &Tables) -> Vec<String> {
    let mut names = std::collections::BTreeMap::<String, usize>::new();
    for (key, _) in rows(tables, &Key::Job(JobId(Position::MIN)), &Key::end()) {
        let name = format!("{key:?}");
        *names.entry(name.split('(').next().unwrap_or_default().to_owned()).or_default() += 1;
    }
    let names: Vec<String> = names.into_iter().map(|(name, count)| format!("{name} {count}")).collect();
    vec![names.join(", ")]
}

fn show_job(tables: &Tables, job: JobId) -> Vec<String> {
    let mut lines = Vec::new();
    let Ok(Some(Row::Job(row))) = tables.get(&Key::Job(job)) else { return vec!["unknown".into()] };
    let runs = |number| Key::Active(RunId { job, number });
    let has_live_runs = !rows(tables, &runs(0), &runs(u64::MAX)).is_empty();
    let is_active = has_live_runs || matches!(tables.get(&Key::Periodic(job)), Ok(Some(_)));
    lines.push(format!(
        "{} rev {} {}{}",
        row.spec.task_id,
        row.revision,
        if is_active { "lives" } else { "has ended" },
        row.suspended.map_or(String::new(), |since| format!(", suspended since {}", ms(since)))
    ));
    if let Ok(Some(Row::Periodic(row))) = tables.get(&Key::Periodic(job)) {
        lines.push(periodic(&row));
    }
    let run = |number| RunId { job, number };
    for (key, row) in rows(tables, &Key::Active(run(0)), &Key::Active(run(u64::MAX))) {
        let (Key::Active(run), Row::Active(row)) = (key, row) else { continue };
        lines.push(format!("{run} {}", active_run(&row)));
    }
    for (key, row) in rows(tables, &Key::History(run(0)), &Key::History(run(u64::MAX))) {
        let (Key::History(run), Row::History(row)) = (key, row) else { continue };
        lines.push(format!("{run} {}", history_row(&row)));
    }
    lines
}

fn periodic(row: &PeriodicRow) -> String {
    let recurrence = match &row.recurrence {
        Recurrence::Planned { ahead, ended, stalled } => {
            let ahead: Vec<u64> = ahead.iter().map(|occurrence| ms(*occurrence)).collect();
            let flags = [(*ended, " ended"), (*stalled, " stalled")];
            let flags: String = flags.iter().filter(|flag| flag.0).map(|flag| flag.1).collect();
            format!("planned {ahead:?}{flags}")
        }
        Recurrence::Grid { next, interval, remaining } => {
            format!("next {} every {interval} remaining {remaining:?}", ms(*next))
        }
        Recurrence::Stopped { restart } => format!("stopped{}", if *restart { " until restart" } else { "" }),
    };
    let suspended = if row.suspended { " suspended" } else { "" };
    let resumed = row.resumed.map_or(String::new(), |at| format!(" resumed {}", ms(at)));
    format!("settled {} live {} {recurrence}{suspended}{resumed}", ms(row.settled), row.active_runs)
}

fn active_run(row: &ActiveRun) -> String {
    let state = match &row.state {
        ActiveState::Waiting { .. } if row.is_queued() => "queued".into(),
        ActiveState::Waiting { until } => format!("waiting until {}", ms(*until)),
        ActiveState::Ready { since } => format!("ready since {}", ms(*since)),
        ActiveState::Suspended { until: Some(until) } => format!("suspended, waits until {}", ms(*until)),
        ActiveState::Suspended { until: None } => "suspended".into(),
        ActiveState::Executing { execution, session, tracker, .. } => {
            format!("executing {execution} on {tracker} {session}")
        }
        ActiveState::Parent(state) => format!("waiting for its steps since {}", ms(state.since)),
    };
    let stop = row.stop.map_or(String::new(), |stop| format!(" stop {stop:?}"));
    let flags = [
        (row.superseded, " superseded"),
        (row.manual, " by hand"),
        (row.despite_suspend, " despite suspend"),
    ];
    let flags: String = flags.iter().filter(|flag| flag.0).map(|flag| flag.1).collect();
    format!(
        "due {} rev {} {state} executions {} retries {} reclaims {}{stop}{flags}",
        ms(row.due),
        row.revision,
        row.executions,
        row.retries,
        row.reclaims
    )
}

fn history_row(row: &HistoryRow) -> String {
    let mut text = format!(
        "due {} rev {} {} at {}",
        ms(row.due),
        row.revision,
        final_state(row.final_state),
        ms(row.ended)
    );
    if row.executions > 0 {
        text += &format!(" executions {} retries {} reclaims {}", row.executions, row.retries, row.reclaims);
    }
    if !row.attempts.is_empty() {
        text += &format!(" [{}]", join(&row.attempts, attempt));
    }
    if !row.result.is_empty() {
        text += &format!(" result {}", String::from_utf8_lossy(&row.result));
    }
    if !row.error.is_empty() {
        text += &format!(" error {:?}", row.error);
    }
    if !row.extension.is_empty() {
        text += &format!(" {:?}", row.extension);
    }
    text + if row.manual { " by hand" } else { "" }
}

fn attempt(attempt: &Attempt) -> String {
    let end = match attempt.end {
        AttemptEnd::Completed(action) => action.to_string(),
        AttemptEnd::Reclaimed(reason) => format!("{reason:?}"),
        AttemptEnd::Interrupted => "Interrupted".into(),
    };
    format!("{} {end}{}", attempt.execution, if attempt.resent { " resent" } else { "" })
}

fn alarm((key, row): &(Key, Row)) -> String {
    match (key, row) {
        (Key::Alarm(rule, subject), Row::Alarm(row)) => {
            let recovered = row.recovered.map_or(String::new(), |at| format!(" recovered {}", ms(at)));
            let silenced = if row.silenced { " hushed" } else { "" };
            let reported = row.notified.iter().map(|reported| {
                format!(
                    " told {} {:?} at {} times {}",
                    reported.target,
                    reported.transition,
                    ms(reported.at),
                    reported.times
                )
            });
            let reported: String = reported.collect();
            let (raised, seen) = (ms(row.raised), ms(row.seen));
            let reading = &row.reading;
            format!(
                "{rule} {subject} {} raised {raised} seen {seen} value {} of {}{recovered}{silenced}{reported}",
                row.id, reading.value, reading.threshold
            )
        }
        (Key::Silence(rule, subject), Row::Silence(row)) => {
            let subject = subject.as_ref().map_or("*", |subject| subject.as_str());
            format!("silence {rule} {subject} {} until {} by {}", ms(row.since), ms(row.until), row.by)
        }
        other => format!("{other:?}"),
    }
}

fn tracker((key, row): &(Key, Row)) -> String {
    let (Key::Tracker(group, identity), Row::Tracker(row)) = (key, row) else { return format!("{key:?}") };
    let state = match row.state {
        TrackerState::Online => "online".into(),
        TrackerState::Stopping => "stopping".into(),
        TrackerState::Offline(reason) => format!("offline {reason:?}"),
    };
    let drained = row.drained.as_ref().map_or(String::new(), |drained| {
        let Drained { hold, leave } = drained;
        let leave = if *leave { " and leaves" } else { "" };
        format!(" drained since {} by {} ({}){leave}", ms(hold.since), hold.by, hold.reason)
    });
    let slots = row.slots.map_or(String::new(), |slots| format!(" slots {slots}"));
    format!(
        "{group}/{identity} session {} start {} {state} since {} capacity {}{slots}{drained}",
        row.session,
        row.incarnation,
        ms(row.since),
        row.capacity
    )
}

/// Formats the counters, pending items and dead letters of a group of JobClients.
fn show_feedback(tables: &Tables, group: &NodeGroup) -> Vec<String> {
    let mut lines: Vec<String> = match tables.get(&Key::FeedbackGroup(group.clone())) {
        Ok(Some(Row::FeedbackGroup(row))) => vec![format!("{row:?}")],
        _ => Vec::new(),
    };
    let of_group =
        |number| Key::Feedback(group.clone(), RunId { job: JobId(Position::from_u64(number)), number });
    for (key, row) in rows(tables, &of_group(0), &of_group(u64::MAX)) {
        let (Key::Feedback(_, run), Row::Feedback(row)) = (key, row) else { continue };
        lines.push(format!("{run} {}", feedback(&row)));
    }
    lines
}

fn feedback(row: &FeedbackRow) -> String {
    let state = match row.state {
        FeedbackState::Pending { next_try } => format!("pending from {}", ms(next_try)),
        FeedbackState::Dead { since } => format!("dead since {}", ms(since)),
    };
    let execution = row.execution.map_or(String::new(), |execution| format!(" execution {execution}"));
    let mut text = format!(
        "{}/{} due {} {} at {}{execution} {state} tries {}",
        row.node_group,
        row.task_id,
        ms(row.due),
        final_state(row.final_state),
        ms(row.ended),
        row.tries
    );
    if !row.result.is_empty() {
        text += &format!(" result {}", String::from_utf8_lossy(&row.result));
    }
    for error in [&row.error, &row.handler_error].into_iter().filter(|error| !error.is_empty()) {
        text += &if error.len() > 60 { format!(" {} bytes", error.len()) } else { format!(" {error:?}") };
    }
    text
}

fn node_event((key, row): &(Key, Row)) -> String {
    let (Key::NodeEvent(position), Row::NodeEvent(row)) = (key, row) else { return format!("{key:?}") };
    let group = row.node_group.as_ref().map(ToString::to_string).unwrap_or_default();
    let event = match row.event {
        NodeEvent::Online => "online".into(),
        NodeEvent::Offline(reason) => format!("offline {reason:?}"),
    };
    let id = Position::from_u64(row.id);
    format!("{position} at {} {:?} {group}/{} {id} {event}", ms(row.at), row.node_type, row.identity)
}

fn job_log(tables: &Tables, run: RunId) -> Vec<String> {
    let (from, to) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
    let line = |(key, row): &(Key, Row)| {
        let (Key::JobLog(_, position), Row::JobLog(row)) = (key, row) else { return format!("{key:?}") };
        let of = row.execution.map_or(String::new(), |execution| format!(" {execution}"));
        let text = match &row.kind {
            JobLogKind::Biz { text, .. } if text.len() > 20 => format!("{} bytes", text.len()),
            JobLogKind::Biz { text, .. } => text.clone(),
            JobLogKind::BizDropped { lines } => format!("{lines} lines dropped"),
            JobLogKind::StaleCompletion { action } => format!("stale {action}"),
            JobLogKind::Operation { operation, requester: origin } => {
                format!("{}{}", job_operation(*operation), attribution(origin))
            }
        };
        format!("{position}{of} {text}")
    };
    rows(tables, &from, &to).iter().map(line).collect()
}

fn job_operation(operation: LoggedOperation) -> String {
    match operation {
        LoggedOperation::Updated(revision) => format!("updated to rev {revision}"),
        LoggedOperation::Cancelled => "cancelled".into(),
        LoggedOperation::Suspended => "suspended".into(),
        LoggedOperation::Resumed => "resumed".into(),
        LoggedOperation::Triggered(run) => format!("triggered as {run}"),
        LoggedOperation::Retried(run) => format!("retried as {run}"),
        LoggedOperation::Dismissed => "dismissed".into(),
        LoggedOperation::Terminated(_) => "terminated".into(),
    }
}

fn attribution(origin: &Requester) -> String {
    let by = origin.by.map_or(String::new(), |client| format!(" by {client}"));
    if origin.reason.is_empty() { by } else { format!("{by}: {}", origin.reason) }
}

fn audit_record((key, row): &(Key, Row)) -> String {
    let (Key::Audit(number), Row::Audit(row)) = (key, row) else { return format!("{key:?}") };
    let AuditRow { at, actor, event, signed_by, reason } = row.as_ref();
    let (at, identity, from, words, target) =
        (ms(*at), &actor.who, &actor.from, event.action_name(), event.target());
    format!(
        "{number} at {at} {identity} from {from}: {words} {target} signed {signed_by:?} why {reason:?}: {event:?}"
    )
}
