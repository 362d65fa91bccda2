//! Converts jobs, runs and job log lines from the state machine's rows to their wire form.

use std::collections::BTreeMap;

use bytes::Bytes;
use raftsman_domain::presentation::{error_line, input_preview, job_name};
use raftsman_domain::{ExecutionId, JobId, JobSpec, RunId, Timestamp};
use raftsman_jobtracker::health::wait_reasons::WaitExplainer;
use raftsman_jobtracker::health::{Assessment, Health};
use raftsman_protocol::workflow::omit_step_payloads;
use raftsman_protocol::{duration, pb, timestamp};
use raftsman_state_machine::schema::command::ReclaimReason;
use raftsman_state_machine::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, FinalState, HistoryRow, LoggedOperation, Requester,
    SkipReason, StopReason,
};
use raftsman_state_machine::schema::run_summary::{RecentRun, RunSummaryRow};
use raftsman_state_machine::{
    BaseError, JobState, JobView, LogEvent, LogView, ReadRows, Rows, RunState, RunView, SKIPPED_BY_RESTORE,
};

pub(crate) fn final_job_state(final_state: FinalState) -> pb::JobState {
    match final_state {
        FinalState::Succeeded => pb::JobState::Succeeded,
        FinalState::Failed => pb::JobState::Failed,
        FinalState::Dead => pb::JobState::Dead,
        FinalState::Cancelled => pb::JobState::Cancelled,
        FinalState::Skipped { .. } => pb::JobState::Skipped,
    }
}

pub(crate) fn job_state(state: JobState) -> pb::JobState {
    match state {
        JobState::Waiting => pb::JobState::Waiting,
        JobState::Ready => pb::JobState::Ready,
        JobState::Executing => pb::JobState::Executing,
        JobState::Suspended => pb::JobState::Suspended,
        JobState::Ended(final_state) => final_job_state(final_state),
    }
}

/// Converts a state filter to the domain's state. Returns `None` for a state that this release does not have.
pub(crate) fn state_filter(state: pb::JobState) -> Option<JobState> {
    let any = Timestamp::ZERO;
    match state {
        pb::JobState::Waiting => Some(JobState::Waiting),
        pb::JobState::Ready => Some(JobState::Ready),
        pb::JobState::Executing => Some(JobState::Executing),
        pb::JobState::Succeeded => Some(JobState::Ended(FinalState::Succeeded)),
        pb::JobState::Failed => Some(JobState::Ended(FinalState::Failed)),
        pb::JobState::Dead => Some(JobState::Ended(FinalState::Dead)),
        pb::JobState::Cancelled => Some(JobState::Ended(FinalState::Cancelled)),
        pb::JobState::Skipped => {
            Some(JobState::Ended(FinalState::Skipped { reason: SkipReason::Misfired, last: any, count: 0 }))
        }
        pb::JobState::Suspended => Some(JobState::Suspended),
        pb::JobState::Unspecified => None,
    }
}

pub(crate) fn final_run_state(final_state: FinalState) -> pb::RunState {
    match final_state {
        FinalState::Succeeded => pb::RunState::Succeeded,
        FinalState::Failed => pb::RunState::Failed,
        FinalState::Dead => pb::RunState::Dead,
        FinalState::Cancelled => pb::RunState::Cancelled,
        FinalState::Skipped { .. } => pb::RunState::Skipped,
    }
}

pub(crate) fn skip_reason(reason: SkipReason) -> pb::SkipReason {
    match reason {
        SkipReason::PreviousStillActive | SkipReason::TooManyActive => pb::SkipReason::PreviousLive,
        SkipReason::Misfired => pb::SkipReason::Misfire,
        SkipReason::DeadlinePassed => pb::SkipReason::StartDeadline,
        SkipReason::Superseded => pb::SkipReason::Replaced,
        SkipReason::Suspended => pb::SkipReason::Suspended,
    }
}

/// Converts a run of the job with this specification.
pub(crate) fn run(job: &JobSpec, view: &RunView) -> pb::Run {
    let mut run = match &view.state {
        RunState::Active(active) => active_run(view.id, active),
        RunState::Ended(row) => ended_run(view.id, row),
    };
    if run.state() != pb::RunState::Succeeded {
        run.error_line = error_line(run.latest_error());
    }
    run.has_steps = view.workflow().is_some();
    run.has_checkpoints = view.store().is_some();
    // A dead child is stored as dismissed only to keep it out of the dead queue.
    run.dismissed &= job.extension.parent.is_none() || run.state() == pb::RunState::Failed;
    run.overrides = view.shown_overrides().as_deref().map(pb::RunOverrides::from);
    if let Some(overrides) =
        run.overrides.as_mut().filter(|_| job.extension.secret_payload || view.has_secret_input())
    {
        overrides.payload = None;
    }
    run
}

pub(crate) fn active_run_state(active: &ActiveRun) -> pb::RunState {
    match &active.state {
        ActiveState::Waiting { .. } => pb::RunState::Waiting,
        ActiveState::Ready { .. } => pb::RunState::Ready,
        ActiveState::Suspended { .. } => pb::RunState::Suspended,
        ActiveState::Executing { .. } | ActiveState::Parent(_) => pb::RunState::Executing,
    }
}

fn active_run(id: RunId, active: &ActiveRun) -> pb::Run {
    let due = match &active.state {
        ActiveState::Waiting { .. } if active.awaits_another_run() => active.due,
        ActiveState::Waiting { until } => *until,
        ActiveState::Suspended { until } => until.unwrap_or(active.due),
        ActiveState::Ready { .. } | ActiveState::Executing { .. } | ActiveState::Parent(_) => active.due,
    };
    let mut attempts: Vec<pb::Attempt> = active.attempts.iter().map(attempt).collect();
    if let ActiveState::Executing { execution, session, tracker, since } = &active.state {
        attempts.push(pb::Attempt {
            execution: execution.as_u64(),
            execution_id: execution.to_string(),
            tasktracker: tracker.to_string(),
            session_id: session.to_string(),
            dispatch_time: Some(timestamp(*since)),
            ..pb::Attempt::default()
        });
    }
    let steps_started = active.parent_state().map(|state| timestamp(state.since));
    pb::Run {
        run_id: id.to_string(),
        job_id: id.job.to_string(),
        revision: active.revision.into(),
        start_time: attempts.first().and_then(|first| first.dispatch_time).or(steps_started),
        planned_time: Some(timestamp(active.planned())),
        count: 1,
        state: active_run_state(active).into(),
        due_time: Some(timestamp(due)),
        retries: active.retries,
        reclaims: active.reclaims,
        attempts,
        stop_requested: active.stop.is_some(),
        out_of_contact: active.is_out_of_contact(),
        manual: active.manual,
        parked: active.parked().map(|wait| pb::Parked {
            name: wait.name.clone(),
            signal: wait.signal.clone().unwrap_or_default(),
            since_time: Some(timestamp(wait.since)),
            until_time: Some(timestamp(wait.until)),
        }),
        parks: active.extension.parks,
        progress: active.extension.progress.as_deref().map(|&(done, total)| pb::RunProgress { done, total }),
        ..pb::Run::default()
    }
}

fn ended_run(id: RunId, row: &HistoryRow) -> pb::Run {
    let (skip, last, count) = match row.final_state {
        FinalState::Skipped { reason, last, count } => {
            (skip_reason(reason), Some(timestamp(row.extension.planned.unwrap_or(last))), count)
        }
        FinalState::Succeeded | FinalState::Failed | FinalState::Dead | FinalState::Cancelled => {
            (pb::SkipReason::Unspecified, None, 1)
        }
    };
    pb::Run {
        run_id: id.to_string(),
        job_id: id.job.to_string(),
        revision: row.revision.into(),
        planned_time: Some(timestamp(row.planned())),
        planned_until_time: last,
        count,
        state: final_run_state(row.final_state).into(),
        skip_reason: skip.into(),
        due_time: Some(timestamp(row.due)),
        retries: row.retries,
        reclaims: row.reclaims,
        start_time: row.started().map(timestamp),
        end_time: Some(timestamp(row.ended)),
        result: row.result.clone(),
        error: row.error.clone(),
        attempts: row.attempts.iter().map(attempt).collect(),
        manual: row.manual,
        retried_by: row
            .extension
            .retried_by
            .map(|number| RunId { number, ..id }.to_string())
            .unwrap_or_default(),
        dismissed: row.extension.dismissed,
        parks: row.extension.parks,
        outcome_unknown: row.extension.outcome_unknown,
        succeeded_late: row.extension.succeeded_late,
        failure_handler_job_id: row.extension.handler.map(|job| job.to_string()).unwrap_or_default(),
        error_origin: row.extension.error_origin.as_deref().map(pb::ErrorOrigin::from),
        ..pb::Run::default()
    }
}

fn attempt(attempt: &Attempt) -> pb::Attempt {
    let (end, action, reclaim) = match attempt.end {
        AttemptEnd::Completed(action) => {
            (pb::AttemptEnd::Completed, pb::Action::from(action), pb::ReclaimReason::Unspecified)
        }
        AttemptEnd::Reclaimed(reason) => {
            (pb::AttemptEnd::Reclaimed, pb::Action::Unspecified, reclaim_reason(reason))
        }
        AttemptEnd::Interrupted => {
            (pb::AttemptEnd::Interrupted, pb::Action::Unspecified, pb::ReclaimReason::Unspecified)
        }
    };
    pb::Attempt {
        execution: attempt.execution.as_u64(),
        execution_id: attempt.execution.to_string(),
        tasktracker: attempt.tracker.to_string(),
        session_id: String::new(),
        dispatch_time: Some(timestamp(attempt.started)),
        start_time: None,
        end_time: Some(timestamp(attempt.ended)),
        end: end.into(),
        action: action.into(),
        error: attempt.error.clone(),
        error_line: error_line(&attempt.error),
        reclaim_reason: reclaim.into(),
    }
}

fn reclaim_reason(reason: ReclaimReason) -> pb::ReclaimReason {
    match reason {
        ReclaimReason::TrackerSilent => pb::ReclaimReason::Silence,
        ReclaimReason::TrackerLeft => pb::ReclaimReason::Left,
        ReclaimReason::TrackerRestarted => pb::ReclaimReason::Restarted,
        ReclaimReason::Unknown => pb::ReclaimReason::UnknownToTracker,
        ReclaimReason::TimedOut => pb::ReclaimReason::Timeout,
    }
}

pub(crate) fn job(reasons: &WaitExplainer<'_>, view: &JobView) -> Result<pb::StoredJob, BaseError> {
    let spec = &view.row.spec;
    let ended = match &view.run {
        Some(RunView { state: RunState::Ended(row), .. }) if view.periodic.is_none() => {
            Some(timestamp(row.ended))
        }
        // A periodic job can end without a retained run.
        None if view.periodic.is_none() => view.row.end_marker.as_ref().map(|(_, at)| timestamp(*at)),
        Some(_) | None => None,
    };
    let stop = matches!(&view.run, Some(RunView { state: RunState::Active(active), .. }) if active.stop == Some(StopReason::Cancel));
    let waiting = reasons.explain(view)?;
    Ok(pb::StoredJob {
        job_id: view.id.to_string(),
        spec: Some(JobSpec::clone(spec).into()),
        revision: view.row.revision.into(),
        job_type: pb::JobType::from(spec.job_type()).into(),
        state: job_state(view.state).into(),
        cancel_requested: stop,
        create_time: Some(timestamp(view.row.created)),
        end_time: ended,
        next_time: next_time(view).map(timestamp),
        run: view.run.as_ref().map(|current| run(spec, current)),
        counts: None,
        why_waiting: waiting.as_ref().map(|waiting| waiting.sentence.clone()).unwrap_or_default(),
        waiting: waiting.map(|waiting| waiting.details),
        suspension: crate::services::pauses::suspension(reasons.rows(), view)?,
        suspend_time: view.row.suspended_since().map(timestamp),
        submitted_by: spec.submitted_by.clone(),
        payload_bytes: u32::try_from(spec.payload.len()).unwrap_or(u32::MAX),
        secret_param_names: spec.secret_params.reveal().keys().cloned().collect(),
        job_set: String::new(),
        schedule_set: String::new(),
        summary: None,
        problems: Vec::new(),
        parent: spec.extension.parent.as_deref().map(pb::Parent::from),
        failure: spec.extension.failure.as_deref().map(pb::RunFailure::from),
        name: job_name(spec).to_owned(),
        input_preview: input_preview(spec, None),
    })
}

/// Like [`job`], with the job's set, run summary and problems, which take more reads.
pub(crate) fn job_with_details(
    rows: &Rows<'_>,
    health: &Health<'_>,
    view: &JobView,
    assessment: &Assessment,
) -> Result<pb::StoredJob, BaseError> {
    let spec = &view.row.spec;
    let member = rows.set_member(&spec.node_group, &spec.task_id)?.filter(|member| member.job == view.id);
    let declarer = member.as_ref().and_then(|member| member.extension.declared_by.as_ref());
    Ok(pb::StoredJob {
        schedule_set: declarer.map(|declarer| declarer.set.to_string()).unwrap_or_default(),
        job_set: member.and_then(|member| member.set).map(|set| set.to_string()).unwrap_or_default(),
        summary: rows.run_summary(view.id)?.map(|row| run_summary(view.id, &row)),
        problems: health.problems_to_wire(assessment),
        ..job(health.waits(), view)?
    })
}

pub(crate) fn omit_payload(job: &mut pb::StoredJob) {
    if let Some(spec) = &mut job.spec {
        spec.payload = Bytes::new();
        omit_step_payloads(&mut spec.steps);
    }
}

fn run_summary(job: JobId, row: &RunSummaryRow) -> pb::RunSummary {
    let recent_run = |run: &RecentRun| pb::RecentRun {
        run_id: RunId { job, number: run.number }.to_string(),
        state: final_run_state(run.final_state).into(),
        end_time: Some(timestamp(run.ended)),
        duration: run.duration.map(duration),
    };
    pb::RunSummary {
        recent_runs: row.recent.iter().map(recent_run).collect(),
        failures_in_a_row: row.failures_in_a_row,
        last_success_time: row.last_success.map(timestamp),
        last_failure: row.last_failure.as_ref().map(recent_run),
        last_error: row.last_error.clone(),
        last_error_line: error_line(&row.last_error),
    }
}

/// Converts the number of occurrences in each final state to its wire form.
pub(crate) fn counts(final_states: &BTreeMap<&'static str, u64>) -> pb::RunCounts {
    let count_of = |name| final_states.get(name).copied().unwrap_or(0);
    pb::RunCounts {
        succeeded: count_of("succeeded"),
        failed: count_of("failed"),
        dead: count_of("dead"),
        skipped: count_of("skipped"),
        cancelled: count_of("cancelled"),
    }
}

/// Returns the time at which the job is next due.
pub(crate) fn next_time(view: &JobView) -> Option<Timestamp> {
    let waiting = match &view.run {
        Some(RunView { state: RunState::Active(active), .. }) => match active.state {
            ActiveState::Waiting { until } => (!active.awaits_another_run()).then_some(until),
            ActiveState::Ready { .. }
            | ActiveState::Executing { .. }
            | ActiveState::Suspended { .. }
            | ActiveState::Parent(_) => None,
        },
        Some(_) | None => None,
    };
    waiting.or_else(|| view.periodic.as_ref()?.next_scheduled_time())
}

/// Converts a job log line to its wire form.
pub(crate) fn log_entry(line: &LogView) -> pb::JobLogEntry {
    let (kind, level, text) = match &line.event {
        LogEvent::Received => (pb::JobLogType::Receive, pb::LogLevel::Info, String::new()),
        LogEvent::Sent => (pb::JobLogType::Sent, pb::LogLevel::Info, String::new()),
        LogEvent::Ended(AttemptEnd::Completed(action), error) => {
            (pb::JobLogType::Finished, pb::LogLevel::Info, with_error(action.to_string(), error))
        }
        LogEvent::Ended(AttemptEnd::Reclaimed(reason), _) => {
            (pb::JobLogType::FixedDead, pb::LogLevel::Warn, reclaim_text(*reason).to_owned())
        }
        LogEvent::Ended(AttemptEnd::Interrupted, _) => {
            let text = "the TaskTracker interrupted the execution and returned the run".to_owned();
            (pb::JobLogType::Returned, pb::LogLevel::Warn, text)
        }
        LogEvent::StopRequested(StopReason::Cancel) => {
            (pb::JobLogType::Cancel, pb::LogLevel::Info, String::new())
        }
        LogEvent::StopRequested(StopReason::Terminate) => {
            (pb::JobLogType::Terminate, pb::LogLevel::Info, String::new())
        }
        LogEvent::FinalState(final_state, error) => final_state_line(*final_state, error),
        LogEvent::Biz(level, text) => (pb::JobLogType::Biz, pb::LogLevel::from(*level), text.clone()),
        LogEvent::BizDropped(lines) => {
            (pb::JobLogType::Biz, pb::LogLevel::Warn, format!("{lines} lines were dropped"))
        }
        LogEvent::Resent => {
            (pb::JobLogType::Resend, pb::LogLevel::Info, "the TaskTracker resent the result".to_owned())
        }
        LogEvent::Stale(action) => {
            let text = format!("a late result from an earlier execution was ignored: {action}");
            (pb::JobLogType::Resend, pb::LogLevel::Warn, text)
        }
        LogEvent::Operation(operation, why) => {
            (operation_log_type(*operation), pb::LogLevel::Info, operation_text(*operation, why))
        }
    };
    pb::JobLogEntry {
        r#type: kind.into(),
        level: level.into(),
        time: Some(timestamp(line.at)),
        run_id: if line.run.is_whole() { String::new() } else { line.run.to_string() },
        execution: line.execution.map_or(0, ExecutionId::as_u64),
        tasktracker: line.tracker.as_ref().map(ToString::to_string).unwrap_or_default(),
        line_number: 0,
        text,
        ..pb::JobLogEntry::default()
    }
}

fn operation_log_type(operation: LoggedOperation) -> pb::JobLogType {
    match operation {
        LoggedOperation::Updated(_) => pb::JobLogType::Update,
        LoggedOperation::Cancelled => pb::JobLogType::Cancel,
        LoggedOperation::Suspended => pb::JobLogType::Suspend,
        LoggedOperation::Resumed => pb::JobLogType::Resume,
        LoggedOperation::Triggered(_) => pb::JobLogType::Trigger,
        LoggedOperation::Retried(_) => pb::JobLogType::Retry,
        LoggedOperation::Terminated(_) => pb::JobLogType::Terminate,
        LoggedOperation::Dismissed => pb::JobLogType::Update,
    }
}

/// Describes an operation: its effect, the client session that requested it, and the reason.
fn operation_text(operation: LoggedOperation, why: &Requester) -> String {
    let done = match operation {
        LoggedOperation::Updated(revision) => format!("revision {revision}"),
        LoggedOperation::Triggered(run) | LoggedOperation::Retried(run) => format!("as run {run}"),
        LoggedOperation::Dismissed => "dismissed".to_owned(),
        LoggedOperation::Cancelled
        | LoggedOperation::Suspended
        | LoggedOperation::Resumed
        | LoggedOperation::Terminated(_) => String::new(),
    };
    let by = why.by.map(|client| format!("by client session {client}")).unwrap_or_default();
    let parts: Vec<&str> =
        [&done, &by].into_iter().map(String::as_str).filter(|text| !text.is_empty()).collect();
    with_error(parts.join(" "), &why.reason)
}

fn with_error(text: String, error: &str) -> String {
    match (text.is_empty(), error.is_empty()) {
        (_, true) => text,
        (true, false) => error.to_owned(),
        (false, false) => format!("{text}: {error}"),
    }
}

fn final_state_line(final_state: FinalState, error: &str) -> (pb::JobLogType, pb::LogLevel, String) {
    let (kind, level, text) = match final_state {
        FinalState::Succeeded => (pb::JobLogType::Finished, pb::LogLevel::Info, "succeeded".to_owned()),
        FinalState::Failed => (pb::JobLogType::Finished, pb::LogLevel::Error, "failed".to_owned()),
        FinalState::Dead => (pb::JobLogType::Dead, pb::LogLevel::Error, "dead".to_owned()),
        FinalState::Cancelled => (pb::JobLogType::Cancel, pb::LogLevel::Info, "cancelled".to_owned()),
        FinalState::Skipped { last, count, .. } if error == SKIPPED_BY_RESTORE => {
            (pb::JobLogType::Skipped, pb::LogLevel::Warn, format!("{count} skipped up to {last}"))
        }
        FinalState::Skipped { reason, last, count } => {
            let text = format!("{count} skipped up to {last}: {}", skip_text(reason));
            (pb::JobLogType::Skipped, pb::LogLevel::Warn, text)
        }
    };
    (kind, level, with_error(text, error))
}

fn skip_text(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::PreviousStillActive => "the previous cycle was still live",
        SkipReason::Misfired => "the scheduled time was missed (misfire)",
        SkipReason::DeadlinePassed => "could not start before the start deadline",
        SkipReason::Superseded => "a newer revision of the job came",
        SkipReason::TooManyActive => "the job had too many active runs",
        SkipReason::Suspended => "the job was suspended",
    }
}

fn reclaim_text(reason: ReclaimReason) -> &'static str {
    match reason {
        ReclaimReason::TrackerSilent => "the TaskTracker was silent for too long",
        ReclaimReason::TrackerLeft => "the TaskTracker disconnected without reporting a result",
        ReclaimReason::TrackerRestarted => "the TaskTracker process restarted",
        ReclaimReason::Unknown => "the TaskTracker has no record of the execution",
        ReclaimReason::TimedOut => "the execution did not stop after its run timeout",
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Action;
    use raftsman_domain::AlarmRule;
    use raftsman_protocol::Reason;
    use raftsman_state_machine::schema::limits::FIELDS;

    use super::*;

    /// The console's Chinese translations of the English texts that the API returns.
    const CHINESE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../console/locales/zh-server-messages.js"));

    #[test]
    fn named_values_have_chinese_translations() {
        let wait = (1..).map_while(|number| pb::WaitReason::try_from(number).ok());
        let wait =
            wait.map(|reason| format!("wait.{}", reason.as_str_name().trim_start_matches("WAIT_REASON_")));
        let names = AlarmRule::ALL.iter().map(|rule| format!("alarm.{rule}")).chain(wait);
        let names = names.chain(FIELDS.iter().map(|limit| format!("limit.{}", limit.name)));
        let names = names.chain(Reason::ALL.iter().map(|reason| format!("error.{}", reason.as_str())));
        let missing: Vec<String> = names.filter(|name| !CHINESE.contains(&format!("'{name}': '"))).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }

    /// The console looks these translations up by their English text.
    #[test]
    fn fixed_job_log_texts_have_chinese_translations() {
        let reclaims = [
            ReclaimReason::TrackerSilent,
            ReclaimReason::TrackerLeft,
            ReclaimReason::TrackerRestarted,
            ReclaimReason::Unknown,
            ReclaimReason::TimedOut,
        ];
        let reclaimed = reclaims.map(|why| LogEvent::Ended(AttemptEnd::Reclaimed(why), String::new()));
        let final_states =
            [FinalState::Succeeded, FinalState::Failed, FinalState::Dead, FinalState::Cancelled];
        let final_states = final_states.map(|final_state| LogEvent::FinalState(final_state, String::new()));
        let others = [LogEvent::Ended(AttemptEnd::Interrupted, String::new()), LogEvent::Resent];
        let late =
            [Action::ExecuteSuccess, Action::ExecuteFailed, Action::ExecuteLater, Action::ExecuteException];
        for event in reclaimed.into_iter().chain(final_states).chain(others).chain(late.map(LogEvent::Stale))
        {
            let (at, run) = (Timestamp::ZERO, RunId::default());
            let line = LogView { at, run, execution: None, tracker: None, position: None, event };
            let text = log_entry(&line).text.replace('\'', "\\'");
            assert!(CHINESE.contains(&format!("'line.{text}': '")), "{text}");
        }
    }
}
