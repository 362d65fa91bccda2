//! Chooses which of a run's errors is shown. The API and the command line share this rule.

use super::pb;

impl pb::Run {
    /// Returns the error that explains the run's most recent failure, or an empty string if no execution has failed.
    #[doc(hidden)]
    pub fn latest_error(&self) -> &str {
        let mut of_attempts = self.attempts.iter().rev().map(|attempt| attempt.error.as_str());
        let has_failed = matches!(self.state(), pb::RunState::Failed | pb::RunState::Dead);
        match of_attempts.clone().next() {
            // If the retries were cut short, the run's own error only says why there was no further attempt.
            Some(last) if has_failed && !self.outcome_unknown && !last.is_empty() => last,
            _ if !self.error.is_empty() => self.error.as_str(),
            _ => of_attempts.find(|error| !error.is_empty()).unwrap_or_default(),
        }
    }
}
