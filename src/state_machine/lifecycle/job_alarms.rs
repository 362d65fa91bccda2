//! Raises and recovers the alarms about failed runs, in the command that ends the run. No failure can
//! therefore fall between two evaluations or be lost with a leader.
//!
//! Each periodic job has its own `job_failed` alarm. The failures of one-shot jobs share `run_failures`
//! alarms. `docs/decisions/job-alarms.md` explains the design.

mod causes;
mod closing_success;
pub(crate) mod erasure;
mod failed_triggers;
mod failure_group;
mod further_causes;
mod intent;
pub(crate) mod rows;
pub(crate) mod run_reports;

use std::sync::Arc;

use raftsman_domain::{
    AlarmRule, AlarmSeverity, AlarmSubject, ErrorOrigin, JobId, JobSpec, JobType, RunId, Timestamp,
};

pub(crate) use self::intent::Intent;
use super::run_summary::{self, RunResult};
use crate::ReadRows;
use crate::rules::failures;
use crate::schema::alarm::{AlarmReading, AlarmRow};
use crate::schema::job_alarm::AlarmJob;
use crate::schema::level::{HEALTH, Rule};
use crate::schema::row::{
    FinalState, HistoryRow, PeriodicRow, Recurrence, SKIPPED_BY_RESTORE, SkipReason, StopReason,
};
use crate::schema::run_summary::RunSummaryRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

const LATER_SUCCESS: &str = "a later run succeeded";

/// A failed run, as an alarm reports it.
struct Failure {
    job: AlarmJob,
    /// `None` if the outcome is unknown, because each such run needs a check of its own.
    origin: Option<Arc<ErrorOrigin>>,
    /// See [`failures::script_programs`].
    programs: Option<u64>,
    /// For a manual retry, when it was requested.
    retried_at: Option<Timestamp>,
    is_of_schedule: bool,
}

impl Failure {
    fn shares_origin_with(&self, alarm: &AlarmRow) -> bool {
        self.origin.is_some() && self.origin == alarm.extension.error_origin
    }
}

/// Updates the summary and the alarms of a job whose run has ended. `spec` is the job's newest revision. The
/// success of a one-shot job reads and writes nothing.
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    run: RunId,
    spec: &JobSpec,
    history: &HistoryRow,
    (stop, intent): (Option<StopReason>, Intent),
) -> Result<(), BaseError> {
    let (policy, level) = (spec.extension.notify, change.feature_level());
    let result = match RunResult::of(history, stop) {
        None if history.is_dropped()
            && (!spec.is_periodic() && level >= HEALTH || reports_each_trigger(change, spec)) =>
        {
            if history.is_dropped_trigger(spec) {
                failed_triggers::record(change, (run, spec), history, RunResult::Failure(&history.error))?;
            }
            if !policy.on_failure {
                return Ok(());
            }
            return one_shot_dropped(change, AlarmJob::new(run.job, spec, Some(run)), (run, history));
        }
        None => return Ok(()),
        Some(RunResult::Cancelled)
            if history.extension.outcome_unknown && Rule::DeliberateEndsAreQuiet.applies_at(level) =>
        {
            RunResult::Failure(history.error_excerpt())
        }
        Some(_) if intent != Intent::Unintended => RunResult::Cancelled,
        Some(result) => result,
    };
    let failure = |error: &str| Failure {
        job: AlarmJob {
            error: run_summary::without_colours(error),
            ..AlarmJob::new(run.job, spec, Some(run))
        },
        origin: if history.extension.outcome_unknown { None } else { history.extension.error_origin.clone() },
        programs: if Rule::NewFailuresAreAnnounced.applies_at(level) {
            failures::script_programs(spec, history)
        } else {
            None
        },
        retried_at: (history.manual && history.extension.planned.is_some()).then_some(history.due),
        is_of_schedule: spec.is_periodic() && !spec.is_on_demand(),
    };
    if !matches!(spec.job_type(), JobType::Cron | JobType::Repeat) {
        return match result {
            RunResult::Failure(error) if policy.on_failure => one_shot_failed(change, failure(error)),
            RunResult::Failure(_) | RunResult::Success | RunResult::Cancelled => Ok(()),
        };
    }
    let failures_before = run_summary::record(change, (run, spec), history, result)?;
    failed_triggers::record(change, (run, spec), history, result)?;
    closing_success::record(change, (run, spec), history)?;
    let failures = failures_before.saturating_add(1);
    match result {
        RunResult::Failure(error) if policy.on_failure && failures >= policy.failures_in_a_row => {
            periodic_failed(change, failure(error), spec, failures)
        }
        RunResult::Success if spec.is_on_demand() && Rule::OpenTriggersKeepTheirAlarm.applies_at(level) => {
            trigger_succeeded(change, (run.job, spec))
        }
        RunResult::Success if failures_before > 0 => recover(change, (run.job, spec), LATER_SUCCESS),
        RunResult::Failure(_) | RunResult::Success | RunResult::Cancelled => Ok(()),
    }
}

/// The runs of an on-demand job are separate requests, so a success ends only the alarms whose failures it has closed.
fn trigger_succeeded(change: &mut Change<'_>, (id, spec): (JobId, &JobSpec)) -> Result<(), BaseError> {
    let summary = change.run_summary(id)?.unwrap_or_default();
    if summary.last_failure.is_none() {
        return Ok(());
    }
    if failures::current_failure(change, (id, spec), &summary)?.is_some() {
        return further_causes::end_closed(change, (id, spec), LATER_SUCCESS);
    }
    // The further alarms end with the job's own at the latest, so this spares most successes their scan.
    let own = change.alarm(AlarmRule::JobFailed, &AlarmJob::new(id, spec, None).subject())?;
    if own.is_some_and(|row| row.is_raised()) { recover(change, (id, spec), LATER_SUCCESS) } else { Ok(()) }
}

fn reports_each_trigger(change: &Change<'_>, spec: &JobSpec) -> bool {
    spec.is_on_demand() && Rule::EachTriggerIsReported.applies_at(change.feature_level())
}

/// Reports a dropped last occurrence like a dropped one-shot job, because the leader examines only active schedules.
pub(crate) fn on_schedule_ended(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    row: &PeriodicRow,
) -> Result<(), BaseError> {
    if !Rule::SharedAlarmsHideNoJob.applies_at(change.feature_level())
        || !spec.extension.notify.on_failure
        || matches!(row.recurrence, Recurrence::Stopped { .. })
    {
        return Ok(());
    }
    let run = RunId { job: id, number: row.next_number.saturating_sub(1) };
    let state =
        change.history_row(run)?.filter(|last| last.resolution().is_none()).map(|last| last.final_state);
    if !matches!(
        state,
        Some(FinalState::Skipped { reason: SkipReason::Misfired | SkipReason::DeadlinePassed, .. })
    ) {
        return Ok(());
    }
    let why =
        format!(", because it was too late, and the schedule has ended; see `raftsman job explain {run}`");
    raise_skipped(change, (AlarmJob::new(id, spec, Some(run)), run), "-last", &why)
}

/// Ends the failing state of a periodic job, if the failures that caused it are closed.
pub(crate) fn on_failure_closed(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
) -> Result<(), BaseError> {
    if !spec.is_periodic() || !Rule::FailuresStayOpen.applies_at(change.feature_level()) {
        return Ok(());
    }
    further_causes::end_closed(change, (id, spec), "the run was dismissed or retried")?;
    let Some(old) = change.run_summary(id)? else { return Ok(()) };
    // A failure that retention has removed was not closed, so its job is still failing.
    let last = old.failing_run(id).map(|run| change.history_row(run)).transpose()?.flatten();
    if last.is_none() && failures::current_failure(change.rows_before(), (id, spec), &old)?.is_none() {
        return Ok(());
    }
    settle(change, (id, spec), &old)
}

/// Like [`on_failure_closed`], for the dismissal of a run that retention has removed.
pub(crate) fn on_expired_run_dismissed(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let summary = change.run_summary(run.job)?.filter(|summary| summary.failing_run(run.job) == Some(run));
    let Some((summary, job)) = summary.zip(change.job(run.job)?) else { return Ok(()) };
    settle(change, (run.job, &job.spec), &summary)
}

/// Does nothing while a retained failure keeps the job failing.
fn settle(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    old: &RunSummaryRow,
) -> Result<(), BaseError> {
    if failures::current_failure(change, (id, spec), old)?.is_some() {
        return Ok(());
    }
    let mut summary = RunSummaryRow { failures_in_a_row: 0, ..old.clone() };
    summary.extension.failed_triggers.clear();
    change.put_run_summary(id, summary)?;
    let why = match old.failing_run(id).map(|run| change.history_row(run)).transpose()?.flatten() {
        Some(last) if failures::is_repaired(change, id, &last)? => {
            "a backfill or another run has done the work"
        }
        Some(_) | None => "its failures were dismissed",
    };
    recover(change, (id, spec), why)
}

/// Raises `signal_unread` for the job of a root run.
pub(crate) fn on_unread_signals(
    change: &mut Change<'_>,
    root: RunId,
    problem: &str,
) -> Result<(), BaseError> {
    let Some(row) = change.job(root.job)?.filter(|row| row.spec.extension.notify.on_failure) else {
        return Ok(());
    };
    let job = AlarmJob::new(root.job, &row.spec, Some(root));
    let raised = change.alarm(AlarmRule::SignalUnread, &job.subject())?.filter(|row| row.is_raised());
    let count = raised.map_or(0, |row| row.reading.value).saturating_add(1);
    let text = format!("job {} in node group {}", job.task_id, job.node_group);
    rows::raise(change, AlarmRule::SignalUnread, &job.subject(), reading(count, 1, text, problem), Some(job))
}

fn periodic_failed(
    change: &mut Change<'_>,
    failure: Failure,
    spec: &JobSpec,
    failures: u32,
) -> Result<(), BaseError> {
    let job = &failure.job;
    let times = if failures == 1 { String::new() } else { format!(" {failures} times in a row") };
    let text = format!("job {} in node group {} failed{times}", job.task_id, job.node_group);
    let (failures, threshold) = (i64::from(failures), i64::from(spec.extension.notify.failures_in_a_row));
    if let Some(main) = further_causes::unrelated_alarm(change, &failure, spec)? {
        let reading =
            reading(failures, threshold, text, main.extension.job.as_ref().map_or("", |first| &first.error));
        rows::recount(change, job.subject(), main, &reading)?;
        return further_causes::raise(change, failure, failures, threshold);
    }
    if reports_each_trigger(change, spec) {
        rows::renotify_if_quiet(change, &job.subject(), job)?;
    }
    let (subject, reading) = (job.subject(), reading(failures, threshold, text, &job.error));
    rows::raise_for_failure(change, (AlarmRule::JobFailed, &subject), reading, failure)
}

fn recover(change: &mut Change<'_>, (id, spec): (JobId, &JobSpec), why: &str) -> Result<(), BaseError> {
    for (subject, _) in further_causes::raised(change, (id, spec))? {
        recover_alarm(change, (id, spec), &subject, why)?;
    }
    recover_alarm(change, (id, spec), &AlarmJob::new(id, spec, None).subject(), why)
}

fn recover_alarm(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    subject: &AlarmSubject,
    why: &str,
) -> Result<(), BaseError> {
    let Some(mut row) = change.alarm(AlarmRule::JobFailed, subject)? else { return Ok(()) };
    let Some(failed) = row.extension.job.as_mut().filter(|failed| failed.job == id) else {
        return Ok(());
    };
    failed.notify_recovery = spec.extension.notify.on_recovery;
    row.reading.text = format!("{why}; {}", row.reading.text);
    rows::recover(change, AlarmRule::JobFailed, subject, &row)
}

fn one_shot_failed(change: &mut Change<'_>, failure: Failure) -> Result<(), BaseError> {
    let (group, job) = (failure_group::choose(change, &failure)?, &failure.job);
    let raised = change.alarm(AlarmRule::RunFailures, &group)?.filter(|row| row.is_raised());
    let count = raised.map_or(0, |row| row.reading.value).saturating_add(1);
    let AlarmJob { task_id, kind, node_group, .. } = job;
    let errors = if rows::is_shared(&group) { "various errors" } else { "similar errors" };
    let text = match count {
        1 => format!("job {task_id} of kind {kind} in node group {node_group} failed"),
        _ => format!(
            "{count} runs of kind {kind} in node group {node_group} failed with {errors}, most recently job \
             {task_id}"
        ),
    };
    let reading = reading(count, 1, text, &job.error);
    rows::raise_for_failure(change, (AlarmRule::RunFailures, &group), reading, failure)
}

fn one_shot_dropped(
    change: &mut Change<'_>,
    job: AlarmJob,
    (run, history): (RunId, &HistoryRow),
) -> Result<(), BaseError> {
    let (suffix, why) = if history.error != SKIPPED_BY_RESTORE {
        // From this level on, the advice is added when the alarm is read, because a retry can become unsafe.
        let advice = if Rule::FailuresStayOpen.applies_at(change.feature_level()) {
            String::new()
        } else {
            format!("; run it now with `raftsman job retry {run}`")
        };
        ("", format!(", because it could not start before its start deadline{advice}"))
    } else if Rule::RestoresReportSkips.applies_at(change.feature_level()) {
        (
            "-restore",
            " by a restore, because the old cluster may have run it; see `raftsman job problems`".to_owned(),
        )
    } else {
        return Ok(());
    };
    raise_skipped(change, (job, run), suffix, &why)
}

fn raise_skipped(
    change: &mut Change<'_>,
    (job, run): (AlarmJob, RunId),
    suffix: &str,
    why: &str,
) -> Result<(), BaseError> {
    let subject = failure_group::of_skipped(change, &job, suffix)?;
    let raised = change.alarm(AlarmRule::JobSkipped, &subject)?.filter(|row| row.is_raised());
    let count = raised.map_or(0, |row| row.reading.value).saturating_add(1);
    let others = if count == 1 { String::new() } else { format!(", the latest of {count}") };
    let text =
        format!("job {} in node group {}{others}: run {run} was skipped{why}", job.task_id, job.node_group);
    rows::raise(change, AlarmRule::JobSkipped, &subject, reading(count, 1, text, ""), Some(job))
}

/// The severity is the default one, because `apply` must not depend on a node's configuration. A node applies
/// its `alarms.severities` when it reads the row.
fn reading(value: i64, threshold: i64, text: String, error: &str) -> AlarmReading {
    let error = error.trim();
    let text = if error.is_empty() { text } else { format!("{text}: {error}") };
    AlarmReading { severity: AlarmSeverity::Warning, value, threshold, text }
}

impl AlarmJob {
    /// The subject of the alarm that stands for all jobs for which a rule has no room. It contains no slash,
    /// so it differs from the subject of any job.
    pub const OVERFLOW_SUBJECT: &'static str = "other jobs";

    /// Marks the subject of a `job_skipped` alarm that counts one-shot jobs.
    pub const SKIPPED_ONE_SHOTS: &'static str = "/one-shot jobs#";

    /// Describes a job, without an error.
    pub fn new(job: JobId, spec: &JobSpec, run: Option<RunId>) -> AlarmJob {
        AlarmJob {
            node_group: spec.node_group.clone(),
            task_id: spec.task_id.clone(),
            kind: spec.kind.clone(),
            owner: spec.extension.owner.clone(),
            tags: spec.extension.tags.clone(),
            job,
            run,
            error: String::new(),
            notify_recovery: spec.extension.notify.on_recovery,
        }
    }

    /// Whether this alarm about the job is the summary of the errors that have no alarm of their own.
    pub fn is_in_summary(&self, rule: AlarmRule, subject: &AlarmSubject) -> bool {
        rows::is_shared(subject)
            && (rule == AlarmRule::RunFailures || rule == AlarmRule::JobFailed && *subject != self.subject())
    }

    /// Returns the subject of the job's own alarms, which is `node_group/task_id`.
    pub fn subject(&self) -> AlarmSubject {
        AlarmSubject::new(format!("{}/{}", self.node_group, self.task_id))
            .expect("two names and a separator fit in a subject")
    }
}
