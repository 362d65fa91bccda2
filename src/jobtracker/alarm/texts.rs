//! Adapts the stored text of an alarm for its readers. One row serves both the notification of a problem and that of its
//! end, so these texts are built when the row is read.

use raftsman_domain::AlarmRule;
use raftsman_state_machine::query::failures::FailureState;
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::level::Rule;
use raftsman_state_machine::{BaseError, Rows};

use super::AlarmView;
use crate::health::Health;

impl AlarmView {
    /// Returns the text for a list of alarms. A failed run can still be retried after its alarm has recovered.
    pub fn text(&self) -> String {
        self.resolution().filter(|_| !self.row.is_raised()).unwrap_or_else(|| self.problem())
    }

    /// Returns the text of a notification.
    pub fn text_of(&self, transition: AlarmTransition) -> String {
        match transition {
            AlarmTransition::Raised if self.row.is_raised() => self.problem(),
            // The notification was delayed until after the recovery, so it does not ask for a retry.
            AlarmTransition::Raised => self.row.reading.text.clone(),
            AlarmTransition::Recovered => self.resolution().unwrap_or_else(|| self.row.reading.text.clone()),
        }
    }

    /// Looks up the advice for a failed run, unless the failure has been settled.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn add_advice(&mut self, rows: &Rows<'_>, health: &Health<'_>) -> Result<(), BaseError> {
        let is_dropped = self.subject.as_str().contains(AlarmJob::SKIPPED_ONE_SHOTS)
            && Rule::FailuresStayOpen.applies_at(rows.meta().feature_level);
        if (is_dropped || matches!(self.rule, AlarmRule::JobFailed | AlarmRule::RunFailures))
            && let Some(run) = self.row.extension.job.as_ref().and_then(|job| job.run)
            && rows.failure_state(run)? != FailureState::Closed
        {
            let halt = health
                .key_halted_by(run)
                .map(|key| format!("it has halted key \"{}\" of gate {}; ", key.wait.key, key.wait.name));
            self.advice = Some(halt.unwrap_or_default() + &health.advice_for_failure(run).remedy());
        }
        Ok(())
    }

    fn problem(&self) -> String {
        let text = &self.row.reading.text;
        self.advice.as_ref().map_or_else(|| text.clone(), |advice| format!("{text}; {advice}"))
    }

    /// Says that the condition is over, for the rules whose text would only give outdated advice.
    fn resolution(&self) -> Option<String> {
        let state = match self.rule {
            AlarmRule::JobSlow => "is no longer running for too long",
            AlarmRule::JobStale => "is no longer overdue for a success",
            AlarmRule::JobBlocked => "is no longer blocked by this cause",
            AlarmRule::ApprovalPending => "no longer waits for this approval",
            AlarmRule::StepFailed => "is no longer running with a failed step",
            AlarmRule::JobLate => "no longer has a run that is late",
            AlarmRule::JobSkipped => "no longer skips its occurrences",
            AlarmRule::JobFailed | AlarmRule::RunFailures | AlarmRule::SignalUnread => return None,
            AlarmRule::NoTaskTracker => {
                return Some(format!("node group {} no longer waits for a TaskTracker", self.subject));
            }
            _ => return Some(format!("the condition is no longer observed for {}", self.subject)),
        };
        Some(match self.row.extension.job.as_deref() {
            Some(job) if self.subject.as_str() != AlarmJob::OVERFLOW_SUBJECT => {
                format!("job {} in node group {} {state}", job.task_id, job.node_group)
            }
            Some(_) | None => "the condition is no longer observed".to_owned(),
        })
    }
}
