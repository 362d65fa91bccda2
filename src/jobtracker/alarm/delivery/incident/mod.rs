//! Groups alarms into incidents, so that people get one message for each cause.
//!
//! Before any target learns of an occasion, the leader names its `cause` and commits its incident (`grouping`). `messages`
//! then turns a target's pending notifications into those of incidents. Delivery is still recorded for each occasion, so a
//! new leader continues where the old one stopped. `docs/decisions/job-alarms.md` explains the design.

pub(super) mod cause;
pub(super) mod grouping;
pub(super) mod messages;
mod new_causes;
#[cfg(test)]
mod tests;

use raftsman_domain::{AlarmRule, JobId};
use raftsman_state_machine::schema::alarm_delivery::Incident;

use super::AlarmView;

/// The part that an alarm plays in its incident. A message describes the first alarm in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    /// The alarm is about the cluster itself, and never shares its incident.
    Alone,
    /// Work has failed. The alarm may outlast its cause, because it ends only when the work runs again.
    Failure,
    /// The alarm is raised for as long as an obstacle exists. A failure can leave one, by halting a key.
    Obstacle,
    /// Work is delayed.
    Symptom,
    /// The alarm ends on a timer, so it keeps an incident open only if there are no other alarms in it.
    Context,
}

impl Role {
    const fn of(rule: AlarmRule) -> Role {
        match rule {
            AlarmRule::NoTaskTracker | AlarmRule::JobBlocked | AlarmRule::ApprovalPending => Role::Obstacle,
            AlarmRule::JobFailed
            | AlarmRule::RunFailures
            | AlarmRule::StepFailed
            | AlarmRule::SignalUnread => Role::Failure,
            AlarmRule::BacklogAge
            | AlarmRule::BacklogCount
            | AlarmRule::CronLateness
            | AlarmRule::JobSlow
            | AlarmRule::JobStale
            | AlarmRule::JobLate
            | AlarmRule::JobSkipped => Role::Symptom,
            AlarmRule::TaskTrackerOffline | AlarmRule::FailureRatio | AlarmRule::DeadRun => Role::Context,
            AlarmRule::JobTrackerDown
            | AlarmRule::ClockSkew
            | AlarmRule::NoLeader
            | AlarmRule::SplitBrain
            | AlarmRule::DiskLow
            | AlarmRule::OpenFiles
            | AlarmRule::Memory
            | AlarmRule::FeedbackBacklog
            | AlarmRule::OpenPorts
            | AlarmRule::TokenExpiry
            | AlarmRule::CalendarExpiry
            | AlarmRule::SlowDisk
            | AlarmRule::BackupStale
            | AlarmRule::OutboxUnreachable
            | AlarmRule::OutboxClaimed
            | AlarmRule::OutboxRejected
            | AlarmRule::OutboxLag
            | AlarmRule::TargetFailing => Role::Alone,
        }
    }
}

impl AlarmView {
    pub(super) fn incident(&self) -> Option<&Incident> {
        self.row.extension.incident.as_deref()
    }

    pub(super) fn job_id(&self) -> Option<JobId> {
        self.row.extension.job.as_ref().map(|job| job.job)
    }

    /// Whether the alarm only adds context to the others in its incident.
    pub(super) fn is_context(&self) -> bool {
        Role::of(self.rule) == Role::Context
    }

    /// An occasion that was sent before an upgrade stays outside incidents, because its recovery needs the same key.
    pub(super) fn needs_incident(&self) -> bool {
        !self.local && self.incident().is_none() && self.row.notified.is_empty()
    }
}
