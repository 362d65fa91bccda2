//! The limits of the state machine: constants that bound commands and rows, and the replicated [`Limits`]
//! that operators can change. A setting that affects the result of `apply` must be stored in the tables and
//! changed by a command.

use std::hash::{Hash, Hasher};

use raftsman_domain::extension::Extension;
use raftsman_domain::{FieldError, Millis};
use serde::{Deserialize, Serialize};

use super::extension::LimitsExtension;
use super::level::{self, Rule};
use crate::threshold::Threshold;

/// The maximum number of runs that become ready in one `Tick` or `Overtake`. 100,000 runs that are due in the same
/// second take 25 entries.
pub const DUE_PER_ENTRY_MAX: usize = 4096;
/// The leader paces the ticks of a burst so that the last one ends within this time, half of the default `misfire_after`.
pub const BURST_DELAY_MAX: Millis = Millis::from_secs(30);
/// The maximum concurrency is also the maximum number of runs that one `Dispatch` may start.
pub use raftsman_domain::limits::CAPACITY_MAX;
/// The maximum number of jobs in one `Submit`.
pub const SUBMIT_JOBS_MAX: usize = 10_000;
/// The maximum number of runs in one `CancelWaiting` or `CancelJobs`. Other node groups wait for it only a few milliseconds.
pub const CANCEL_WAITING_MAX: usize = 512;
/// The maximum number of jobs in one `Plan`.
pub const PLAN_JOBS_MAX: usize = 512;
/// The maximum number of future occurrences that are planned for one job.
pub const PLAN_AHEAD_MAX: usize = 1100;
/// A cron job with fewer planned occurrences than this needs a new plan.
pub const PLAN_AHEAD_MIN: usize = 4;
/// The most occurrences that a spread may span. The look-ahead of a job with a spread is longer by this many.
pub const PLAN_DELAYED_MAX: usize = 60;
/// The maximum number of active runs of a job whose cycles may overlap. Further occurrences are skipped.
pub const ACTIVE_RUNS_MAX: u32 = 1024;
/// The number of most recent runs that a retry searches for a job's last dead run.
pub const DEAD_RUN_LOOKBACK: u64 = 256;
/// The number of finished attempts that a run stores. Older attempts are only counted.
pub const ATTEMPTS_RETAINED: usize = 16;
/// The maximum length of the reason given for an operation, in characters.
pub const REASON_CHARS_MAX: usize = 256;
/// The maximum number of job log lines about a job itself. The oldest lines are dropped, because a periodic
/// job may be active forever.
pub const JOB_LINES_MAX: usize = 100;
/// The number of replies that a client session stores for deduplication.
pub const CLIENT_WINDOW: u64 = 1024;
/// The maximum number of rows that one `Expire` may remove.
pub const EXPIRE_MAX: usize = 1024;
/// The maximum number of runs that one `Expire` may purge with range deletions, which takes a millisecond or
/// two.
pub const EXPIRE_RANGE_RUNS_MAX: usize = 2 * EXPIRE_MAX;
/// The number of job log lines after which an `Expire` stops purging those of finished runs. It is small in tests so that they reach
/// it.
pub(crate) const EXPIRE_LINES_MAX: Threshold = Threshold { normal: 16 * EXPIRE_MAX, small: 64 };
/// The maximum number of runs that one `Purge` may purge. It exceeds the number of runs that finish while a
/// `Purge` is prepared and committed.
pub const PURGE_MAX: usize = 16 * EXPIRE_MAX;
/// The minimum number of adjacent rows for a range deletion; fewer rows are deleted individually. It is small
/// in tests so that they use ranges often.
pub(crate) const RANGE_DELETE_ROWS_MIN: Threshold = Threshold { normal: 32, small: 2 };

/// The default of `schedule_runs_min`.
const SCHEDULE_RUNS_MIN: u32 = 20;
/// The maximum size of the end of a log that is kept beyond the limits of the job log, including the overhead per line.
pub const KEPT_LOG_BYTES_MAX: u64 = 16 << 10;

/// The maximum number of feedback items in one command.
pub const FEEDBACK_BATCH_MAX: usize = 1024;
/// The maximum stored length of a feedback handler's error, in bytes.
pub const HANDLER_ERROR_BYTES_MAX: usize = 1024;
/// The delay after the first failed delivery of feedback. It doubles with each further failure.
pub const FEEDBACK_DELAY_FIRST: Millis = Millis::from_secs(1);
/// The maximum delay between two delivery attempts of feedback.
pub const FEEDBACK_DELAY_MAX: Millis = Millis::from_secs(600);
/// The maximum number of stored alarms per rule. The oldest recovered alarm is evicted to make room for a new
/// one.
pub const ALARM_SUBJECTS_MAX: usize = 1000;
/// How many more alarms a full rule about jobs stores for the node groups that have few.
pub const ALARM_SUBJECTS_RESERVED: usize = 500;
/// The maximum number of alarm changes in one command.
pub const ALARM_CHANGES_MAX: usize = 256;
/// The maximum number of targets whose last notification an alarm records.
pub const ALARM_TARGETS_MAX: usize = 32;
/// How long a recovered alarm is retained.
pub const ALARM_RETENTION: Millis = Millis::from_secs(7 * 24 * 3600);
/// The maximum number of earlier occasions in the queue of notifications. Each scan for due notifications reads them all.
pub const ALARM_QUEUE_MAX: usize = 2000;
/// From this length on, the queue takes only evicted alarms, because those have no later occasion to be merged into.
pub const ALARM_QUEUE_MERGE_FROM: usize = ALARM_QUEUE_MAX / 2;
/// The maximum number of earlier occasions of one alarm, so that a flapping alarm neither fills the queue nor floods a
/// receiver after an outage.
pub const ALARM_QUEUE_PER_ALARM_MAX: usize = 8;
/// The maximum duration of a silence. A longer one is likely to be overlooked and to hide real problems.
pub const SILENCE_MAX: Millis = Millis::from_secs(90 * 24 * 3600);
/// In a cluster without the queue of notifications, how long after its recovery an alarm is still reported to a target
/// that was not notified when it was raised.
pub const ALARM_NOTIFY_WITHIN: Millis = Millis::from_secs(3600);
/// The maximum length of an alarm's text, in bytes.
pub const ALARM_TEXT_BYTES_MAX: usize = 512;

/// The cluster-wide limits that operators can change at run time. Changes go through the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// A run that is reclaimed more often than this becomes dead, so that a job that crashes its TaskTrackers
    /// eventually stops.
    pub reclaims_max: u32,
    /// How long a request id is remembered for deduplication.
    pub request_window: Millis,
    /// How long a finished run is retained.
    pub finished_kept: Millis,
    /// The maximum number of finished runs retained per node group.
    pub finished_runs_max: u64,
    /// How long an offline TaskTracker stays listed.
    pub offline_kept: Millis,
    /// How long an unused client session is retained.
    pub client_kept: Millis,
    /// The maximum biz log size of one execution in bytes, including line ends. Further lines are counted and
    /// dropped.
    pub biz_log_bytes_max: u32,
    /// The maximum number of pending feedback items per JobClient group, and also of its dead letters.
    /// Further items are dropped and counted.
    pub feedback_max: u64,
    /// How long feedback is retained.
    pub feedback_kept: Millis,
    /// The number of handler failures after which feedback becomes a dead letter.
    pub feedback_tries_max: u32,
    /// How long a stored line of the job log is retained.
    pub job_log_kept: Millis,
    /// The maximum total size of the stored job log lines, including the overhead per line. The oldest lines
    /// are purged first.
    pub job_log_bytes_max: u64,
    /// How long a node event (a node connected or disconnected) is retained.
    pub node_events_kept: Millis,
    /// The maximum number of retained node events. The oldest events are purged first.
    pub node_events_max: u64,
    /// How long statistics are retained.
    pub stats_kept: Millis,
    /// The maximum number of statistics rows. There is one row per minute for each node group, TaskTracker
    /// and JobTracker.
    pub stats_rows_max: u64,
    /// How long an audit record is retained. This field and the following ones exist from feature level 4 on;
    /// see [`Limits::added`].
    #[serde(skip, default = "audit_kept")]
    pub audit_kept: Millis,
    /// The maximum number of retained audit records. The oldest records are purged first.
    #[serde(skip, default = "audit_max")]
    pub audit_max: u64,
    /// The rate limit for submissions to one node group, in jobs per second; 0 means unlimited. The leader
    /// enforces it.
    #[serde(skip)]
    pub group_submits_max: u64,
    /// The rate limit for submissions with one token, in jobs per second; 0 means unlimited. The leader
    /// enforces it.
    #[serde(skip)]
    pub token_submits_max: u64,
    /// The backlog of runs at which a node group accepts no new jobs; 0 means unlimited. The leader enforces
    /// it.
    #[serde(skip)]
    pub group_waiting_max: u64,
    #[serde(skip)]
    pub extension: LimitsExtension,
}

/// Long enough to cover a yearly audit.
fn audit_kept() -> Millis {
    Millis::from_secs(400 * 24 * 3600)
}

/// This many records take a few hundred megabytes.
fn audit_max() -> u64 {
    1_000_000
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            reclaims_max: 5,
            request_window: Millis::from_secs(24 * 3600),
            finished_kept: Millis::from_secs(7 * 24 * 3600),
            finished_runs_max: 1_000_000,
            offline_kept: Millis::from_secs(7 * 24 * 3600),
            client_kept: Millis::from_secs(7 * 24 * 3600),
            biz_log_bytes_max: 64 << 10,
            feedback_max: 100_000,
            feedback_kept: Millis::from_secs(30 * 24 * 3600),
            feedback_tries_max: 20,
            job_log_kept: Millis::from_secs(7 * 24 * 3600),
            job_log_bytes_max: 1 << 30,
            node_events_kept: Millis::from_secs(30 * 24 * 3600),
            node_events_max: 100_000,
            stats_kept: Millis::from_secs(3 * 24 * 3600),
            stats_rows_max: 1_000_000,
            audit_kept: audit_kept(),
            audit_max: audit_max(),
            group_submits_max: 0,
            token_submits_max: 0,
            group_waiting_max: 0,
            extension: LimitsExtension::default(),
        }
    }
}

/// The unit of a limit's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitUnit {
    Count,
    Bytes,
    Millis,
}

/// Describes one limit, for code that shows or changes limits by name.
#[derive(Clone, Copy, Debug)]
pub struct LimitField {
    pub name: &'static str,
    pub unit: LimitUnit,
    /// A self-contained description for the manual and the CLI.
    pub description: &'static str,
    get: fn(&Limits) -> u64,
    set: fn(&mut Limits, u64),
}

/// All limits, in the order of the fields of [`Limits`].
pub const FIELDS: &[LimitField] = &[
    LimitField {
        name: "reclaims_max",
        unit: LimitUnit::Count,
        description: "how many times a run may be reclaimed; one more reclaim makes it dead",
        get: |limits| limits.reclaims_max.into(),
        set: |limits, value| limits.reclaims_max = u32::try_from(value).unwrap_or(u32::MAX),
    },
    LimitField {
        name: "request_window",
        unit: LimitUnit::Millis,
        description: "how long a request id is remembered to deduplicate retries",
        get: |limits| limits.request_window.get(),
        set: |limits, value| limits.request_window = Millis::new(value),
    },
    LimitField {
        name: "finished_kept",
        unit: LimitUnit::Millis,
        description: "how long a finished run is retained",
        get: |limits| limits.finished_kept.get(),
        set: |limits, value| limits.finished_kept = Millis::new(value),
    },
    LimitField {
        name: "finished_runs_max",
        unit: LimitUnit::Count,
        description: "maximum number of finished runs retained per node group; the oldest are purged first",
        get: |limits| limits.finished_runs_max,
        set: |limits, value| limits.finished_runs_max = value,
    },
    LimitField {
        name: "offline_kept",
        unit: LimitUnit::Millis,
        description: "how long an offline TaskTracker stays listed",
        get: |limits| limits.offline_kept.get(),
        set: |limits, value| limits.offline_kept = Millis::new(value),
    },
    LimitField {
        name: "client_kept",
        unit: LimitUnit::Millis,
        description: "how long an unused client session is retained",
        get: |limits| limits.client_kept.get(),
        set: |limits, value| limits.client_kept = Millis::new(value),
    },
    LimitField {
        name: "biz_log_bytes_max",
        unit: LimitUnit::Bytes,
        description: "maximum size of the log output of one execution; further lines are counted and dropped",
        get: |limits| limits.biz_log_bytes_max.into(),
        set: |limits, value| limits.biz_log_bytes_max = u32::try_from(value).unwrap_or(u32::MAX),
    },
    LimitField {
        name: "feedback_max",
        unit: LimitUnit::Count,
        description: "maximum number of pending feedback items, and of dead letters, per JobClient group; \
         the excess is dropped",
        get: |limits| limits.feedback_max,
        set: |limits, value| limits.feedback_max = value,
    },
    LimitField {
        name: "feedback_kept",
        unit: LimitUnit::Millis,
        description: "how long unacknowledged feedback is retained",
        get: |limits| limits.feedback_kept.get(),
        set: |limits, value| limits.feedback_kept = Millis::new(value),
    },
    LimitField {
        name: "feedback_tries_max",
        unit: LimitUnit::Count,
        description: "number of handler failures after which feedback becomes a dead letter",
        get: |limits| limits.feedback_tries_max.into(),
        set: |limits, value| limits.feedback_tries_max = u32::try_from(value).unwrap_or(u32::MAX),
    },
    LimitField {
        name: "job_log_kept",
        unit: LimitUnit::Millis,
        description: "how long a stored job log line is retained",
        get: |limits| limits.job_log_kept.get(),
        set: |limits, value| limits.job_log_kept = Millis::new(value),
    },
    LimitField {
        name: "job_log_bytes_max",
        unit: LimitUnit::Bytes,
        description: "maximum total size of the stored job log lines; the oldest are purged first",
        get: |limits| limits.job_log_bytes_max,
        set: |limits, value| limits.job_log_bytes_max = value,
    },
    LimitField {
        name: "node_events_kept",
        unit: LimitUnit::Millis,
        description: "how long the record of a node connecting or disconnecting is retained",
        get: |limits| limits.node_events_kept.get(),
        set: |limits, value| limits.node_events_kept = Millis::new(value),
    },
    LimitField {
        name: "node_events_max",
        unit: LimitUnit::Count,
        description: "maximum number of records of nodes connecting or disconnecting; the oldest are purged \
         first",
        get: |limits| limits.node_events_max,
        set: |limits, value| limits.node_events_max = value,
    },
    LimitField {
        name: "stats_kept",
        unit: LimitUnit::Millis,
        description: "how long per-minute statistics are retained",
        get: |limits| limits.stats_kept.get(),
        set: |limits, value| limits.stats_kept = Millis::new(value),
    },
    LimitField {
        name: "stats_rows_max",
        unit: LimitUnit::Count,
        description: "maximum number of statistics rows; each node group, TaskTracker and JobTracker adds \
         one per minute",
        get: |limits| limits.stats_rows_max,
        set: |limits, value| limits.stats_rows_max = value,
    },
    LimitField {
        name: "audit_kept",
        unit: LimitUnit::Millis,
        description: "how long an audit record is retained",
        get: |limits| limits.audit_kept.get(),
        set: |limits, value| limits.audit_kept = Millis::new(value),
    },
    LimitField {
        name: "audit_max",
        unit: LimitUnit::Count,
        description: "maximum number of audit records; the oldest are purged first",
        get: |limits| limits.audit_max,
        set: |limits, value| limits.audit_max = value,
    },
    LimitField {
        name: "group_submits_max",
        unit: LimitUnit::Count,
        description: "rate limit for submissions to one node group, in jobs per second; 0 means unlimited",
        get: |limits| limits.group_submits_max,
        set: |limits, value| limits.group_submits_max = value,
    },
    LimitField {
        name: "token_submits_max",
        unit: LimitUnit::Count,
        description: "rate limit for submissions with one API token, in jobs per second; 0 means unlimited",
        get: |limits| limits.token_submits_max,
        set: |limits, value| limits.token_submits_max = value,
    },
    LimitField {
        name: "group_waiting_max",
        unit: LimitUnit::Count,
        description: "number of waiting and ready runs at which a node group rejects new jobs; 0 means unlimited",
        get: |limits| limits.group_waiting_max,
        set: |limits, value| limits.group_waiting_max = value,
    },
    LimitField {
        name: "dead_kept",
        unit: LimitUnit::Millis,
        description: "how long a run in the dead queue is exempt from the retention limits for finished runs",
        get: |limits| limits.extension.dead_kept.get(),
        set: |limits, value| limits.extension.dead_kept = Millis::new(value),
    },
    LimitField {
        name: "dead_runs_max",
        unit: LimitUnit::Count,
        description: "how many runs in a node group's dead queue are exempt from the retention limits for \
         finished runs",
        get: |limits| limits.extension.dead_runs_max,
        set: |limits, value| limits.extension.dead_runs_max = value,
    },
    LimitField {
        name: "finished_bytes_max",
        unit: LimitUnit::Bytes,
        description: "maximum total size of finished runs; the oldest of the largest node groups are purged \
         first; 0 means unlimited",
        get: |limits| limits.extension.finished_bytes_max,
        set: |limits, value| limits.extension.finished_bytes_max = value,
    },
    LimitField {
        name: "schedule_runs_min",
        unit: LimitUnit::Count,
        description: "number of latest runs that each active schedule keeps, with the end of their logs, beyond \
         the limits on age and count; until it is set, it is 0 if one of those limits is below its default",
        get: Limits::schedule_runs_min,
        set: |limits, value| {
            limits.extension.schedule_runs_min = Some(u32::try_from(value).unwrap_or(u32::MAX))
        },
    },
    LimitField {
        name: "quarantine_stall_max",
        unit: LimitUnit::Millis,
        description: "how long the quarantine of a suspected poison job may leave other runs without any \
         TaskTracker; 0 means unlimited",
        get: |limits| limits.extension.quarantine_stall_max.get(),
        set: |limits, value| limits.extension.quarantine_stall_max = Millis::new(value),
    },
];

impl LimitField {
    pub fn get(&self, limits: &Limits) -> u64 {
        (self.get)(limits)
    }

    /// Sets the limit. A value that does not fit the limit's type saturates at the type's maximum, which
    /// [`Limits::check`] rejects.
    pub fn set(&self, limits: &mut Limits, value: u64) {
        (self.set)(limits, value);
    }
}

impl Limits {
    /// The limits of a cluster that is created today. An upgraded one keeps its limits, because a size limit for finished runs
    /// would delete history. `finish-upgrade` moves only those of logs and quarantines.
    pub fn of_new_cluster() -> Limits {
        Limits::of_cluster_created_at(level::NEWEST)
    }

    /// The limits of a cluster that is created at this feature level.
    pub(crate) fn of_cluster_created_at(feature_level: u32) -> Limits {
        let mut limits = Limits::default();
        if feature_level >= level::HISTORY_BYTES {
            limits.extension.finished_bytes_max = 4 << 30;
        }
        if Rule::NewClustersKeepLongerLogs.applies_at(feature_level) {
            limits.biz_log_bytes_max = 1 << 20;
        }
        if Rule::QuarantinesLeaveAWorker.applies_at(feature_level) {
            limits.extension.quarantine_stall_max = Millis::from_secs(60);
        }
        limits
    }

    /// How many of its latest runs each active schedule keeps. An operator who has lowered a limit on age or count may have to
    /// delete that data, so the default is then 0.
    pub fn schedule_runs_min(&self) -> u64 {
        let default = Limits::default();
        let is_lowered = self.finished_kept < default.finished_kept
            || self.finished_runs_max < default.finished_runs_max
            || self.job_log_kept < default.job_log_kept
            || self.extension.dead_kept < default.extension.dead_kept
            || self.extension.dead_runs_max < default.extension.dead_runs_max;
        self.extension.schedule_runs_min.unwrap_or(if is_lowered { 0 } else { SCHEDULE_RUNS_MIN }).into()
    }

    /// Validates the limits. The error texts can become part of a stored reply, so they must not change.
    ///
    /// # Errors
    /// Returns one error for each limit that would break a guarantee.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        if self.reclaims_max > raftsman_domain::limits::RECLAIMS_MAX {
            errors.push(FieldError::new("reclaims_max", format!("is {}; at most 1000", self.reclaims_max)));
        }
        if self.biz_log_bytes_max > 1 << 20 {
            errors.push(FieldError::new(
                "biz_log_bytes_max",
                format!("is {}; at most 1 MiB", self.biz_log_bytes_max),
            ));
        }
        if self.feedback_tries_max > 1000 {
            let problem = format!("is {}; at most 1000", self.feedback_tries_max);
            errors.push(FieldError::new("feedback_tries_max", problem));
        }
        if let Some(runs) = self.extension.schedule_runs_min.filter(|runs| *runs > 1000) {
            errors.push(FieldError::new("schedule_runs_min", format!("is {runs}; at most 1000")));
        }
        for (field, span) in [("request_window", self.request_window), ("client_kept", self.client_kept)] {
            if span < Millis::from_secs(60) {
                errors
                    .push(FieldError::new(field, format!("is {span}; at least 60s, or a retry runs twice")));
            }
        }
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }
}

/// The limits that feature level 4 added. They are stored separately from the other limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct AddedLimits {
    audit_kept: Millis,
    audit_max: u64,
    group_submits_max: u64,
    token_submits_max: u64,
    group_waiting_max: u64,
}

impl Default for AddedLimits {
    fn default() -> AddedLimits {
        AddedLimits::of(&Limits::default())
    }
}

impl AddedLimits {
    fn of(limits: &Limits) -> AddedLimits {
        AddedLimits {
            audit_kept: limits.audit_kept,
            audit_max: limits.audit_max,
            group_submits_max: limits.group_submits_max,
            token_submits_max: limits.token_submits_max,
            group_waiting_max: limits.group_waiting_max,
        }
    }
}

impl Limits {
    /// Returns the limits added by feature level 4, or `None` while they have their defaults, so that the
    /// stored bytes stay unchanged.
    pub(crate) fn added(&self) -> Option<AddedLimits> {
        let added = AddedLimits::of(self);
        (added != AddedLimits::default()).then_some(added)
    }

    pub(crate) fn with_added(self, added: AddedLimits) -> Limits {
        Limits {
            audit_kept: added.audit_kept,
            audit_max: added.audit_max,
            group_submits_max: added.group_submits_max,
            token_submits_max: added.token_submits_max,
            group_waiting_max: added.group_waiting_max,
            ..self
        }
    }

    /// The lowest feature level that supports these values.
    pub fn level(&self) -> u32 {
        self.extension.level().max(if self.added().is_some() { level::AUDIT } else { level::FIRST })
    }
}

/// Hashes the original fields as the derived implementation did, and newer fields only if they are used,
/// because different releases compare their digests.
impl Hash for Limits {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.reclaims_max, self.request_window, self.finished_kept, self.finished_runs_max).hash(state);
        (self.offline_kept, self.client_kept, self.biz_log_bytes_max).hash(state);
        (self.feedback_max, self.feedback_kept, self.feedback_tries_max).hash(state);
        (self.job_log_kept, self.job_log_bytes_max, self.node_events_kept, self.node_events_max).hash(state);
        (self.stats_kept, self.stats_rows_max).hash(state);
        if let Some(added) = self.added() {
            added.hash(state);
        }
        self.extension.hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_has_a_name_and_reads_back() {
        // An extension shows only the fields that differ from their defaults.
        let mut changed = Limits::default();
        FIELDS.iter().for_each(|field| field.set(&mut changed, 999));
        let shown = format!("{changed:?}").replace("extension: ", "");
        for (position, field) in FIELDS.iter().enumerate() {
            assert!(shown.contains(&format!("{}: ", field.name)), "{} is missing from {shown}", field.name);
            // Unless it is set, this limit depends on the others.
            let mut before = Limits::default();
            before.extension.schedule_runs_min = Some(1);
            let mut limits = before;
            field.set(&mut limits, 1000 + position as u64);
            assert_eq!(field.get(&limits), 1000 + position as u64, "{}", field.name);
            let others = FIELDS.iter().filter(|other| other.name != field.name);
            others.for_each(|other| assert_eq!(other.get(&limits), other.get(&before)));
        }
        assert_eq!(shown.matches(": ").count(), FIELDS.len(), "a limit is missing from FIELDS: {shown}");
    }
}
