//! The leader's rules about jobs: when a job is slow or stale, and when an alarm about failed runs ends without
//! a success. Pure: the rows and the time are inputs.

use std::collections::BTreeMap;

use raftsman_domain::{AlarmRule, JobId, JobType, Millis, RunId, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmReading, AlarmRow};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, Recurrence, SkipReason};
use raftsman_state_machine::{BaseError, Rows};

use super::AlarmOptions;
use super::evaluate::{Finding, FindingLevel};
use super::rules::{format_duration, ms};
use crate::node_state::alarms::AlarmKey;

/// A condition that holds for a job, and that job.
pub(super) type JobFinding = (Finding, AlarmJob);

/// For each job that the leader has seen suspended or in a paused node group, the time until which it is not
/// stale. A resumed job thereby has its whole `no_success_for` to succeed.
pub(super) type GracePeriods = BTreeMap<JobId, Timestamp>;

/// Evaluates the rules on one snapshot.
pub(super) struct JobRules<'a> {
    pub(super) rows: &'a Rows<'a>,
    pub(super) options: &'a AlarmOptions,
    pub(super) now: Timestamp,
}

impl JobRules<'_> {
    /// Evaluates `job_slow` for a run. A job's own limit replaces the default one, so that a job that is meant
    /// to outlast its interval can say so.
    pub(super) fn slow(&self, run: RunId) -> Result<Option<JobFinding>, BaseError> {
        if !self.options.is_enabled(AlarmRule::JobSlow) {
            return Ok(None);
        }
        let Some(live) = self.rows.active_run(run)? else { return Ok(None) };
        let since = match &live.state {
            ActiveState::Executing { since, .. } => *since,
            ActiveState::Parent(parent) => parent.since,
            ActiveState::Waiting { .. } | ActiveState::Ready { .. } | ActiveState::Suspended { .. } => {
                return Ok(None);
            }
        };
        let Some(job) = self.rows.job_row(run.job)? else { return Ok(None) };
        let own_limit = job.spec.extension.notify.running_longer_than;
        let limit = own_limit.unwrap_or(self.options.thresholds.cron_lateness_max);
        let running = self.now.since(since);
        if running <= limit {
            return Ok(None);
        }
        let blocks = self.blocks_schedule(run.job, &live)?;
        if own_limit.is_none() && !blocks {
            return Ok(None);
        }
        let text = format!(
            "job {} in node group {} has been running for {} (threshold: {}){}; check run {run}, or stop it \
             with `raftsman job terminate`",
            job.spec.task_id,
            job.spec.node_group,
            format_duration(running),
            format_duration(limit),
            if blocks { ", and its later occurrences are skipped" } else { "" },
        );
        let job = AlarmJob::new(run.job, &job.spec, Some(run));
        Ok(Some(self.finding(AlarmRule::JobSlow, job, (running, limit), text)))
    }

    /// Whether the job's latest occurrence was skipped because this run had not finished.
    fn blocks_schedule(&self, job: JobId, live: &ActiveRun) -> Result<bool, BaseError> {
        Ok(self.rows.periodic_row(job)?.is_some_and(|row| {
            let is_overlap = matches!(
                row.last_skip,
                Some((_, SkipReason::PreviousStillActive | SkipReason::TooManyActive))
            );
            is_overlap && row.settled > live.due && !row.suspended
        }))
    }

    /// Evaluates `job_stale` for a job.
    pub(super) fn stale(&self, id: JobId, grace: &mut GracePeriods) -> Result<Option<JobFinding>, BaseError> {
        if !self.options.is_enabled(AlarmRule::JobStale) {
            return Ok(None);
        }
        let Some(job) = self.rows.job_row(id)? else { return Ok(None) };
        let Some(limit) = job.spec.extension.notify.no_success_for else { return Ok(None) };
        let is_scheduled = self
            .rows
            .periodic_row(id)?
            .is_some_and(|row| !matches!(row.recurrence, Recurrence::Stopped { .. }));
        if job.suspended.is_some() || self.rows.paused(&job.spec.node_group)?.is_some() {
            grace.insert(id, self.now + limit);
        }
        if !is_scheduled || grace.contains_key(&id) {
            return Ok(None);
        }
        let summary = self.rows.run_summary(id)?.unwrap_or_default();
        let since = job.created.max(job.schedule_since).max(summary.last_success.unwrap_or_default());
        let stale_for = self.now.since(since);
        if stale_for <= limit {
            return Ok(None);
        }
        let text = format!(
            "job {} in node group {} has not succeeded for {} (threshold: {}); check its runs and its schedule",
            job.spec.task_id,
            job.spec.node_group,
            format_duration(stale_for),
            format_duration(limit),
        );
        let mut job = AlarmJob::new(id, &job.spec, None);
        if let Some(failure) = summary.last_failure.filter(|_| summary.failures_in_a_row > 0) {
            job.run = Some(RunId { job: id, number: failure.number });
            job.error.clone_from(&summary.last_error);
        }
        Ok(Some(self.finding(AlarmRule::JobStale, job, (stale_for, limit), text)))
    }

    fn finding(&self, rule: AlarmRule, job: AlarmJob, times: (Millis, Millis), text: String) -> JobFinding {
        let severity = self.options.severity(rule);
        let reading = AlarmReading { severity, value: ms(times.0), threshold: ms(times.1), text };
        (Finding { rule, subject: job.subject(), level: FindingLevel::Breached, reading }, job)
    }

    /// Whether an alarm has not been refreshed for the quiet period.
    pub(super) fn is_quiet(&self, row: &AlarmRow) -> bool {
        self.now.since(row.seen) >= Millis::from(self.options.thresholds.dead_run_window)
    }

    /// Whether no success will recover a `job_failed` alarm, or its job no longer wants it.
    pub(super) fn is_obsolete(&self, key: &AlarmKey, row: &AlarmRow) -> Result<bool, BaseError> {
        let Some(failed) = &row.extension.job else { return Ok(true) };
        let Some(job) = self.rows.job_row(failed.job)? else { return Ok(true) };
        let policy = job.spec.extension.notify;
        let is_wanted = policy.on_failure
            && row.reading.value >= i64::from(policy.failures_in_a_row)
            && matches!(job.spec.job_type(), JobType::Cron | JobType::Repeat);
        if !is_wanted || AlarmJob::new(failed.job, &job.spec, None).subject() != key.1 {
            return Ok(true);
        }
        if self.rows.periodic_row(failed.job)?.is_some() {
            return Ok(false);
        }
        // If the failed run was the job's last one, the alarm stays visible for the quiet period.
        let ended_later = job.end_marker.as_ref().is_some_and(|(_, ended)| *ended > row.seen);
        Ok(ended_later || self.is_quiet(row))
    }
}
