//! The conditions that raise an alarm for a job, and the runs that send a report.

use serde::{Deserialize, Serialize};

use crate::Millis;

/// When a job notifies. By default, a failed run and the recovery from it notify.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NotifyPolicy {
    /// Whether a run that ends as failed or dead notifies.
    pub on_failure: bool,
    /// How many runs of a periodic job must fail in a row before it notifies.
    pub failures_in_a_row: u32,
    /// Whether the end of the job's alarms notifies.
    pub on_recovery: bool,
    /// Notifies when an execution has been running for longer than this.
    pub running_longer_than: Option<Millis>,
    /// Notifies when a periodic job has not succeeded for this long.
    pub no_success_for: Option<Millis>,
}

impl NotifyPolicy {
    pub(crate) const DEFAULT: NotifyPolicy = NotifyPolicy {
        on_failure: true,
        failures_in_a_row: 1,
        on_recovery: true,
        running_longer_than: None,
        no_success_for: None,
    };
}

impl Default for NotifyPolicy {
    fn default() -> NotifyPolicy {
        NotifyPolicy::DEFAULT
    }
}

/// The runs of a job that send a report: a plain message with the end of their log.
// Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReportOn {
    /// Each run that succeeds.
    Success,
    /// Each run that has written to its log, whether or not it succeeds.
    Output,
}
