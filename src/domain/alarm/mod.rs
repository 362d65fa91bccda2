//! Alarm rules and severities, and the policies with which a job controls its alarms.

mod close_failures;
mod notify_policy;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::close_failures::CloseFailures;
pub use self::notify_policy::{NotifyPolicy, ReportOn};
use super::FieldError;

macro_rules! rules {
    ($($(#[doc = $about:literal])* $rule:ident $number:literal $name:literal $unit:literal;)*) => {
        /// The condition that raises an alarm. Variants are ordered by their stored numbers.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum AlarmRule {
            $($(#[doc = $about])* $rule,)*
        }

        impl AlarmRule {
            pub const ALL: &[AlarmRule] = &[$(AlarmRule::$rule),*];

            /// Returns the rule's name as it appears in the configuration, the CLI and the API.
            pub const fn as_str(self) -> &'static str {
                match self { $(AlarmRule::$rule => $name),* }
            }

            /// Returns the unit of the rule's value and threshold.
            pub const fn unit(self) -> &'static str {
                match self { $(AlarmRule::$rule => $unit),* }
            }

            /// Returns the stored number, which never changes and is never reused.
            pub const fn number(self) -> u8 {
                match self { $(AlarmRule::$rule => $number),* }
            }

            pub const fn from_number(number: u8) -> Option<AlarmRule> {
                match number {
                    $($number => Some(AlarmRule::$rule),)*
                    _ => None,
                }
            }
        }
    };
}

rules! {
    /// A node group has ready runs and no TaskTracker online.
    NoTaskTracker 1 "no_tasktracker" "runs";
    /// The oldest ready run of a node group has waited too long.
    BacklogAge 2 "backlog_age" "ms";
    /// Too many runs of a node group are ready.
    BacklogCount 3 "backlog_count" "runs";
    /// Too many of a node group's recently finished runs failed.
    FailureRatio 4 "failure_ratio" "percent";
    /// Runs of a node group exhausted their retries or reclaims.
    DeadRun 5 "dead_run" "runs";
    /// An occurrence of a periodic job has not started long after its scheduled time.
    CronLateness 6 "cron_lateness" "ms";
    /// A TaskTracker stopped sending heartbeats and has not reconnected.
    TaskTrackerOffline 7 "tasktracker_offline" "ms";
    /// The leader gets no responses from another JobTracker.
    JobTrackerDown 8 "jobtracker_down" "ms";
    /// A JobTracker's clock is far from the majority's.
    ClockSkew 9 "clock_skew" "ms";
    /// A JobTracker has no known leader.
    NoLeader 10 "no_leader" "ms";
    /// The disk of a JobTracker is almost full.
    DiskLow 11 "disk_low" "percent";
    /// A JobTracker is close to its limit of open files and connections.
    OpenFiles 12 "open_files" "percent";
    /// A JobTracker uses more memory than its budget.
    Memory 13 "memory" "bytes";
    /// The unacknowledged feedback for a group of JobClients is close to the retention limit.
    FeedbackBacklog 14 "feedback_backlog" "percent";
    /// A JobTracker grants full access to unauthenticated callers on other hosts.
    OpenPorts 15 "open_ports" "ports";
    /// A token that has been used expires soon, or has just expired.
    TokenExpiry 16 "token_expiry" "ms";
    /// The most recent runs of a periodic job failed.
    JobFailed 17 "job_failed" "runs";
    /// One-shot jobs of the same node group and kind failed with the same error.
    RunFailures 18 "run_failures" "runs";
    /// An execution has been running for longer than its job's notification policy allows.
    JobSlow 19 "job_slow" "ms";
    /// A periodic job has not succeeded for longer than its notification policy allows.
    JobStale 20 "job_stale" "ms";
    /// A calendar that jobs use covers less than 30 more days.
    CalendarExpiry 21 "calendar_expiry" "ms";
    /// The disk of a JobTracker syncs slowly, or a sync has not returned.
    SlowDisk 22 "slow_disk" "ms";
    /// The newest scheduled backup of a JobTracker is too old.
    BackupStale 23 "backup_stale" "ms";
    /// Runs cannot start until a person removes an obstacle, such as a halted key or a missing gate.
    JobBlocked 24 "job_blocked" "runs";
    /// A step of a workflow waits for an approval.
    ApprovalPending 25 "approval_pending" "ms";
    /// A step has failed for good, and its workflow has not ended yet.
    StepFailed 26 "step_failed" "ms";
    /// A run has not finished within the time that its job allows after its scheduled time.
    JobLate 27 "job_late" "ms";
    /// The latest occurrence of a periodic job was dropped because it could not start in time.
    JobSkipped 28 "job_skipped" "runs";
    /// A run has ended without receiving a signal that was acknowledged to its sender.
    SignalUnread 29 "signal_unread" "runs";
    /// The leader cannot reach a notification target.
    TargetFailing 30 "target_failing" "attempts";
    /// The leader cannot read or change the table of an outbox.
    OutboxUnreachable 31 "outbox_unreachable" "attempts";
    /// Another cluster has the claim on the table of an outbox.
    OutboxClaimed 32 "outbox_claimed" "clusters";
    /// The table of an outbox has rejected rows.
    OutboxRejected 33 "outbox_rejected" "rows";
    /// The first row of an outbox has waited too long.
    OutboxLag 34 "outbox_lag" "ms";
    /// A cluster that was recovered from this one runs beside it.
    SplitBrain 35 "split_brain" "clusters";
}

impl AlarmRule {
    /// The first rules of [`AlarmRule::about_jobs`]. The length is part of a released type, so it cannot grow.
    pub const ABOUT_JOBS: [AlarmRule; 9] = [
        AlarmRule::JobFailed,
        AlarmRule::RunFailures,
        AlarmRule::JobSlow,
        AlarmRule::JobStale,
        AlarmRule::JobBlocked,
        AlarmRule::ApprovalPending,
        AlarmRule::StepFailed,
        AlarmRule::JobLate,
        AlarmRule::JobSkipped,
    ];

    /// Returns the rules whose alarms name a job and follow its notification policy. Counters are stored in this order.
    pub fn about_jobs() -> impl Iterator<Item = AlarmRule> {
        AlarmRule::ABOUT_JOBS.into_iter().chain([AlarmRule::SignalUnread])
    }

    pub fn is_about_jobs(self) -> bool {
        AlarmRule::about_jobs().any(|rule| rule == self)
    }
}

impl fmt::Display for AlarmRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for AlarmRule {
    type Err = FieldError;
    fn from_str(text: &str) -> Result<AlarmRule, FieldError> {
        let known = AlarmRule::ALL.iter().find(|rule| rule.as_str() == text);
        known.copied().ok_or_else(|| {
            let names: Vec<&str> = AlarmRule::ALL.iter().map(|rule| rule.as_str()).collect();
            FieldError::new("rule", format!("unknown rule {text:?}; the rules are {}", names.join(", ")))
        })
    }
}

/// The urgency of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AlarmSeverity {
    /// The alarm needs attention during working hours.
    Warning,
    /// The alarm needs immediate attention.
    Critical,
}

impl AlarmSeverity {
    pub const fn as_str(self) -> &'static str {
        match self {
            AlarmSeverity::Warning => "warning",
            AlarmSeverity::Critical => "critical",
        }
    }
}

impl fmt::Display for AlarmSeverity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for AlarmSeverity {
    type Err = FieldError;
    fn from_str(text: &str) -> Result<AlarmSeverity, FieldError> {
        match text {
            "warning" => Ok(AlarmSeverity::Warning),
            "critical" => Ok(AlarmSeverity::Critical),
            _ => {
                Err(FieldError::new("severity", format!("{text:?} is neither \"warning\" nor \"critical\"")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_round_trip_through_names_and_numbers_and_sort_by_number() {
        for rule in AlarmRule::ALL {
            assert_eq!(rule.as_str().parse(), Ok(*rule));
            assert_eq!(AlarmRule::from_number(rule.number()), Some(*rule));
        }
        assert!(
            AlarmRule::ALL.windows(2).all(|pair| pair[0] < pair[1] && pair[0].number() < pair[1].number())
        );
        assert_eq!(AlarmRule::from_number(0), None);
        let problem = "backlog".parse::<AlarmRule>().unwrap_err().to_string();
        assert!(
            problem.starts_with("rule: unknown rule \"backlog\"; the rules are no_tasktracker, "),
            "{problem}"
        );
    }
}
