//! The fields that rows and limits gained from feature level 7 on. To add one, add a line to its block, and set it only
//! when the cluster has reached the line's level. The blocks of jobs and patches are in [`crate::domain::extension`].

use std::sync::Arc;

use super::job_alarm::AlarmJob;
use crate::domain::extension::extension;
use crate::domain::{Millis, Position, RunOverrides, Timestamp};

extension! {
    /// Further fields of an [`ActiveRun`](super::row::ActiveRun).
    pub struct ActiveRunExtension {
        /// For a manual retry: the planned time of the run that it retries.
        [tag 1, level 7] planned: Option<Timestamp> = None,
        /// The number of the run that this one resolves, provided that it starts.
        [tag 2, level 7] resolves: Option<u64> = None,
        /// The input that replaces the job's own for this run.
        [tag 3, level 8] overrides: Option<Arc<RunOverrides>> = None,
    }
}

extension! {
    /// Further fields of a [`HistoryRow`](super::row::HistoryRow).
    pub struct HistoryExtension {
        /// For a manual retry: the planned time of the run that it retried.
        [tag 1, level 7] planned: Option<Timestamp> = None,
        /// The number of the latest run that retried this one.
        [tag 2, level 7] retried_by: Option<u64> = None,
        /// Whether an operator dismissed this dead run.
        [tag 3, level 7] dismissed: bool = false,
        /// A retry ended without having started, so the job log's record of a retry does not count.
        [tag 4, level 7] retry_withdrawn: bool = false,
        /// The input that replaced the job's own for this run.
        [tag 5, level 8] overrides: Option<Arc<RunOverrides>> = None,
    }
}

extension! {
    /// Further fields of an [`AlarmRow`](super::alarm::AlarmRow).
    pub struct AlarmExtension {
        /// The job that the alarm is about.
        [tag 1, level 8] job: Option<Box<AlarmJob>> = None,
    }
}

extension! {
    /// Further [`Limits`](super::limits::Limits).
    #[derive(Copy)]
    pub struct LimitsExtension {
        /// How long an unresolved dead run is exempt from the limits of finished runs.
        [tag 1, level 7] dead_kept: Millis = Millis::from_secs(30 * 24 * 3600),
        /// How many unresolved dead runs of a node group are exempt. Each takes about 50 bytes of memory.
        [tag 2, level 7] dead_runs_max: u64 = 100_000,
    }
}

extension! {
    /// Further fields of the [`MetaRow`](super::row::MetaRow).
    #[derive(Copy)]
    pub struct MetaExtension {
        /// For each alarm rule about jobs, an upper bound of its rows, without its overflow alarm.
        [tag 1, level 8] job_alarm_rows: [u32; 4] = [0; 4],
        /// The last id that an alarm about a job got.
        [tag 2, level 8] last_job_alarm_id: Position = Position::MIN,
        /// How often an alarm about a job was raised or recovered. A change wakes the notification targets.
        [tag 3, level 8] job_alarm_transitions: u64 = 0,
    }
}
