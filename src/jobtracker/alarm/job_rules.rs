//! The leader's rules about jobs: which problems raise an alarm, and when an alarm about failed runs ends without a
//! success. Pure: the rows and the time are inputs.

use std::time::Duration;

use raftsman_domain::{JobType, Millis, Timestamp};
use raftsman_state_machine::rules::failures;
use raftsman_state_machine::schema::alarm::{AlarmReading, AlarmRow};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::{BaseError, ReadRows, Rows};

use super::AlarmOptions;
use super::evaluate::{Finding, FindingLevel};
use super::rules::ms;
use crate::health::{Condition, Health, Problem};
use crate::node_state::alarms::AlarmKey;

/// Evaluates the rules on one snapshot.
pub(super) struct JobRules<'a> {
    pub(super) rows: &'a Rows<'a>,
    pub(super) health: &'a Health<'a>,
    pub(super) options: &'a AlarmOptions,
    pub(super) now: Timestamp,
}

impl JobRules<'_> {
    /// Whether the leader raises an alarm for the problem once it is old enough. The state machine reports failures and
    /// dropped one-shot jobs, and the rules about node groups report a lack of TaskTrackers or slots.
    pub(super) fn reports(&self, problem: &Problem) -> bool {
        problem.rule.is_some_and(|rule| {
            rule.is_about_jobs()
                && problem.condition != Condition::Failed
                && (problem.condition != Condition::Skipped
                    || !self.health.keeps_dropped_runs_open(&problem.spec))
                && self.options.is_enabled(rule)
        })
    }

    pub(super) fn is_due(&self, problem: &Problem) -> bool {
        problem.threshold.is_zero() || self.now.since(problem.since) > problem.threshold
    }

    pub(super) fn finding(&self, (rule, subject): AlarmKey, problem: &Problem) -> Finding {
        let age = self.now.since(problem.since);
        let (value, threshold) = match rule.unit() {
            "ms" => (ms(age), ms(problem.threshold)),
            _ => (i64::try_from(problem.runs).unwrap_or(i64::MAX), 1),
        };
        let reading = AlarmReading {
            severity: self.options.severity(rule),
            value,
            threshold,
            text: problem.alarm_text(&self.health.advice(problem)),
        };
        let delay = if problem.lacks_worker || problem.condition == Condition::Late {
            self.options.thresholds.no_tasktracker_after
        } else {
            Duration::ZERO
        };
        Finding { rule, subject, level: FindingLevel::Breached, reading, delay }
    }

    /// Whether an alarm has not been refreshed for the quiet period.
    pub(super) fn is_quiet(&self, row: &AlarmRow) -> bool {
        self.now.since(row.seen) >= Millis::from(self.options.thresholds.dead_run_window)
    }

    /// Whether no success will recover a `job_failed` alarm, or its job no longer wants it.
    pub(super) fn is_obsolete(&self, row: &AlarmRow) -> Result<bool, BaseError> {
        let Some(failed) = &row.extension.job else { return Ok(true) };
        let Some(job) = self.rows.job(failed.job)? else { return Ok(true) };
        let policy = job.spec.extension.notify;
        let is_wanted = policy.on_failure
            && row.reading.value >= i64::from(policy.failures_in_a_row)
            && matches!(job.spec.job_type(), JobType::Cron | JobType::Repeat);
        if !is_wanted || AlarmJob::new(failed.job, &job.spec, None).subject() != failed.subject() {
            return Ok(true);
        }
        if self.rows.periodic(failed.job)?.is_some() {
            // After a success, only an open failure keeps the alarm of an on-demand job, and retention may have removed it.
            if job.spec.is_on_demand()
                && let Some(summary) = self.rows.run_summary(failed.job)?
                && summary.failures_in_a_row == 0
                && summary.last_success >= Some(row.seen)
            {
                return Ok(failures::current_failure(self.rows, (failed.job, &job.spec), &summary)?.is_none());
            }
            return Ok(false);
        }
        // If the failed run was the job's last one, the alarm stays visible for the quiet period.
        let ended_later = job.end_marker.as_ref().is_some_and(|(_, ended)| *ended > row.seen);
        Ok(ended_later || self.is_quiet(row))
    }
}
