//! Finds the open failures that belong to an alarm.

use raftsman_domain::AlarmRule;
use raftsman_state_machine::rules::failures::{cause_key, error_cause};
use raftsman_state_machine::schema::job_alarm::{AlarmCause, AlarmJob};
use raftsman_state_machine::{ReadRows, Rows, RunState};

use super::AlarmView;
use crate::health::OpenFailure;

impl AlarmView {
    /// Whether the alarm ends as soon as no further run has failed for a while.
    pub(super) fn is_rate(&self) -> bool {
        matches!(self.rule, AlarmRule::RunFailures | AlarmRule::DeadRun | AlarmRule::FailureRatio)
            || self.subject.as_str().contains(AlarmJob::SKIPPED_ONE_SHOTS)
    }

    /// Whether the failure is among those that the alarm reported.
    pub(super) fn counts(&self, rows: &Rows<'_>, failure: &OpenFailure) -> bool {
        let spec = &failure.spec;
        let Some(job) = self.row.extension.job.as_deref() else {
            return self.subject.as_str() == spec.node_group.as_str();
        };
        let has_same_cause = || match self.rule {
            AlarmRule::JobSkipped => {
                let state = rows.run(failure.run).ok().flatten().map(|run| run.state);
                !matches!(state, Some(RunState::Ended(row)) if row.has_failed())
            }
            _ => {
                let shares_origin =
                    failure.origin.is_some() && failure.origin == self.row.extension.error_origin;
                spec.kind == job.kind
                    && self.may_have_cause_of(rows, failure)
                    && (self.has_mixed_causes() || shares_origin || failure.cause == error_cause(&job.error))
            }
        };
        let is_similar = || {
            (&spec.node_group, &spec.extension.owner) == (&job.node_group, &job.owner)
                && (!spec.is_periodic() || self.rule == AlarmRule::JobSkipped)
                && has_same_cause()
        };
        failure.run.job == job.job && (!self.is_further_cause() || has_same_cause())
            || self.is_rate() && is_similar()
    }

    /// The list of causes is empty before an upgrade, and may lack some once it is full.
    fn may_have_cause_of(&self, rows: &Rows<'_>, failure: &OpenFailure) -> bool {
        let causes = &self.row.extension.causes;
        let origin = failure.origin.as_deref().filter(|_| !failure.outcome_unknown);
        let key =
            cause_key(failure.programs, self.has_mixed_causes().then_some((origin, failure.cause.as_str())));
        match causes.iter().find(|cause| cause.key == key) {
            // The later failures of a cause in a summary have got an alarm of their own.
            Some(cause) if self.has_mixed_causes() => {
                let last = rows.history_row(cause.run).ok().flatten();
                failure.ended <= last.map_or(self.row.seen, |row| row.ended)
            }
            Some(_) => true,
            None => causes.is_empty() || causes.len() == AlarmCause::PER_ALARM_MAX,
        }
    }
}
