//! Adapts the stored text of an alarm for its readers. One row serves both the notification of a problem and that of its
//! end, so these texts are built when the row is read.

use raftsman_domain::presentation::error_line;
use raftsman_domain::shell_command::shell_word;
use raftsman_domain::{AlarmRule, RunId};
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::views::failure_selection::FailureSelection;
use raftsman_state_machine::{BaseError, Rows};

use super::AlarmView;
use crate::health::{Health, OpenFailure, OpenFailures};

impl AlarmView {
    /// Returns the text for a list of alarms. A failed run can still be retried after its alarm has recovered.
    pub fn text(&self) -> String {
        self.resolution().filter(|_| !self.row.is_raised()).unwrap_or_else(|| {
            let error = self.row.extension.job.as_ref().map_or("", |job| job.error.as_str());
            self.with_advice(with_error_line(&self.row.reading.text, error))
        })
    }

    /// Returns the text of a notification.
    pub fn text_of(&self, transition: AlarmTransition) -> String {
        match transition {
            AlarmTransition::Raised if self.row.is_raised() => {
                self.with_advice(self.row.reading.text.clone())
            }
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
        let is_dropped = self.subject.as_str().contains(AlarmJob::SKIPPED_ONE_SHOTS);
        if (is_dropped || matches!(self.rule, AlarmRule::JobFailed | AlarmRule::RunFailures))
            && let Some(run) = self.row.extension.job.as_ref().and_then(|job| job.run)
            && rows.failure_state(run)? != FailureState::Closed
        {
            self.advice = Some(advice_for(health, run));
        }
        Ok(())
    }

    /// Like [`AlarmView::add_advice`] for a `run_failures` alarm in a list. The alarm has counted every failure since it was
    /// raised, so this adds how many are open, if that differs, and gives advice only for one of those.
    pub fn add_open_failures(&mut self, rows: &Rows<'_>, health: &Health<'_>, open: &OpenFailures) {
        let counted = Vec::from_iter(open.runs.iter().filter(|it| !it.is_retrying && self.counts(rows, it)));
        let bound = if open.is_incomplete { "at least " } else { "" };
        let count = match counted.len() {
            count if i64::try_from(count) == Ok(self.row.reading.value) => None,
            0 if open.is_incomplete => None,
            0 => Some("no failure is still open".to_owned()),
            1 => Some(format!("{bound}1 failure is still open")),
            count => Some(format!("{bound}{count} failures are still open")),
        };
        self.open_failures = if open.is_incomplete { None } else { i64::try_from(counted.len()).ok() };
        let named = self.row.extension.job.as_ref().and_then(|job| job.run);
        let newest = counted.iter().max_by_key(|it| (Some(it.run) == named, it.ended, it.run));
        let mut advice = None;
        if let Some(failure) = newest {
            if Some(failure.run) != named {
                let job = AlarmJob::new(failure.run.job, &failure.spec, Some(failure.run));
                self.advised_job = Some(Box::new(AlarmJob { error: failure.error.clone(), ..job }));
            }
            advice = bulk_advice(health, failure, open).or_else(|| Some(advice_for(health, failure.run)));
        }
        let parts = Vec::from_iter(count.into_iter().chain(advice));
        self.advice = (!parts.is_empty()).then(|| parts.join("; "));
    }

    fn with_advice(&self, text: String) -> String {
        match &self.advice {
            Some(advice) => format!("{text}; {advice}"),
            None => text,
        }
    }

    /// Says that the condition is over, for the rules whose text would only give outdated advice.
    fn resolution(&self) -> Option<String> {
        let state = match self.rule {
            AlarmRule::JobSlow => "is no longer running for too long",
            AlarmRule::JobStale => "is no longer overdue for a success",
            AlarmRule::JobBlocked if self.is_trip() => {
                return Some("the breakers of this gate have reset".into());
            }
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

/// Advises the retry of all open failures in the group of `failure`, as the list of problems does. Returns `None` if there
/// is only one, or if a plain retry is not the advice.
fn bulk_advice(health: &Health<'_>, failure: &OpenFailure, open: &OpenFailures) -> Option<String> {
    let is_selected = |it: &&OpenFailure| it.group == failure.group && !it.is_retrying && !it.outcome_unknown;
    let ends = Vec::from_iter(open.runs.iter().filter(is_selected).map(|it| (it.ended, it.run)));
    if ends.len() < 2
        || failure.outcome_unknown
        || health.key_halted_by(failure.run).is_some()
        || health.advice_for_failure(failure.run).code() != "retry"
    {
        return None;
    }
    let (first, last) = (*ends.iter().min()?, *ends.iter().max()?);
    let first = open.is_incomplete.then_some(first);
    let selection =
        FailureSelection::Counted { group: failure.group.clone(), first, last, outcome_unknown: false };
    let (count, group) = (ends.len(), shell_word(failure.spec.node_group.as_str()));
    Some(format!(
        "fix the cause, and retry its {count} runs with `raftsman job bulk retry -g {group} --failure-group {selection}`"
    ))
}

fn advice_for(health: &Health<'_>, run: RunId) -> String {
    let halt = health
        .key_halted_by(run)
        .map(|key| format!("it has halted key \"{}\" of gate {}; ", key.wait.key, key.wait.name));
    halt.unwrap_or_default() + &health.advice_for_failure(run).remedy()
}

/// A stored text ends with as much of the error as fits, in one line. This replaces a traceback with its error line.
fn with_error_line(text: &str, error: &str) -> String {
    let flattened = error.trim().replace(char::is_control, " ");
    let mut starts = text.match_indices(": ").map(|(at, colon)| at + colon.len());
    match starts.find(|start| flattened.starts_with(&text[*start..])) {
        Some(start) if error.trim().contains('\n') => format!("{}{}", &text[..start], error_line(error)),
        Some(_) | None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_shows_one_line_of_a_traceback_even_if_the_text_cuts_it() {
        let error = "KeyError: 7\nTraceback (most recent call last):\n  File \"app.py\", line 3";
        let text = format!("job a: b failed: {}", error.replace('\n', " "));
        for stored in [&text[..], &text[..40]] {
            assert_eq!(with_error_line(stored, error), "job a: b failed: KeyError: 7");
        }
        assert_eq!(with_error_line("job a is late: see why", error), "job a is late: see why");
    }
}
