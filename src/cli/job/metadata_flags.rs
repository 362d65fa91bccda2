//! The flags that set a job's description, owner, tags and handling of failures, and those that filter by them.

use clap::builder::NonEmptyStringValueParser;
use raftsman_protocol::pb;

use super::update::{OptionalDuration, duration_or_none};
use crate::common::close_failures::CloseFailures;

/// The flags that `job submit` and `job update` share.
#[derive(Debug, clap::Args)]
pub(super) struct MetadataFlags {
    /// What the job is for
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Person or team that is responsible for the job; notifications can be routed by owner
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Label for searching and for routing notifications; repeatable. Replaces all existing tags
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Whether a run that ends as failed or dead notifies; true for a new job
    #[arg(long, value_name = "BOOL")]
    notify_on_failure: Option<bool>,
    /// Periodic jobs: notify only after this many runs have failed in a row; 1 for a new job
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    notify_failures_in_a_row: Option<i32>,
    /// Whether the end of the job's alarms notifies; true for a new job
    #[arg(long, value_name = "BOOL")]
    notify_on_recovery: Option<bool>,
    /// Notify when an execution runs longer than this, without stopping it; `none` turns this off
    #[arg(long, value_name = "DURATION|none", value_parser = duration_or_none)]
    notify_running_longer_than: Option<OptionalDuration>,
    /// Periodic jobs: notify when no run has succeeded for this long; `none` turns this off
    #[arg(long, value_name = "DURATION|none", value_parser = duration_or_none)]
    notify_no_success_for: Option<OptionalDuration>,
    /// Notify when a run has not finished this long after its scheduled time; `none` turns this off
    #[arg(long, value_name = "DURATION|none", value_parser = duration_or_none)]
    notify_finish_within: Option<OptionalDuration>,
    /// Which runs send the end of their log to the targets that ask for reports; never for a new job
    #[arg(long, value_enum, ignore_case = true, value_name = "RUNS")]
    notify_report_on: Option<ReportOn>,
    /// What closes the failures of a cron or repeat job; manually for a new job
    #[arg(long, value_enum, ignore_case = true, value_name = "WHEN")]
    close_failures: Option<CloseFailures>,
    /// Kind of the job that the cluster creates for each failed run, with the run's input and error; '' removes it
    #[arg(long, value_name = "KIND")]
    failure_handler: Option<String>,
    /// How often a run may lose its TaskTracker and start again; it can only lower the cluster's reclaims_max
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    reclaims_max: Option<i32>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum ReportOn {
    Output,
    Success,
    Never,
}

impl ReportOn {
    fn to_wire(self) -> Option<i32> {
        match self {
            ReportOn::Output => Some(pb::ReportOn::Output.into()),
            ReportOn::Success => Some(pb::ReportOn::Success.into()),
            ReportOn::Never => None,
        }
    }
}

impl MetadataFlags {
    /// Returns `job` with the description, owner, tags and policies of these flags.
    pub(super) fn applied_to(&self, job: pb::Job) -> pb::Job {
        let notify = pb::NotifyPolicy {
            on_failure: self.notify_on_failure,
            failures_in_a_row: self.notify_failures_in_a_row,
            on_recovery: self.notify_on_recovery,
            running_longer_than: self.notify_running_longer_than.and_then(OptionalDuration::to_wire),
            no_success_for: self.notify_no_success_for.and_then(OptionalDuration::to_wire),
            finish_within: self.notify_finish_within.and_then(OptionalDuration::to_wire),
            report_on: self.notify_report_on.and_then(ReportOn::to_wire),
        };
        pb::Job {
            description: self.description.clone().unwrap_or_default(),
            owner: self.owner.clone().unwrap_or_default(),
            tags: self.tags.clone(),
            notify: (notify != pb::NotifyPolicy::default()).then_some(notify),
            close_failures: self.close_failures.and_then(CloseFailures::to_wire),
            failure_handler: self.failure_handler.clone().filter(|kind| !kind.is_empty()),
            reclaims_max: self.reclaims_max,
            ..job
        }
    }

    /// Returns the update mask paths of the flags that were given.
    pub(super) fn paths(&self) -> Vec<String> {
        let paths = [
            ("description", self.description.is_some()),
            ("owner", self.owner.is_some()),
            ("tags", !self.tags.is_empty()),
            ("notify.on_failure", self.notify_on_failure.is_some()),
            ("notify.failures_in_a_row", self.notify_failures_in_a_row.is_some()),
            ("notify.on_recovery", self.notify_on_recovery.is_some()),
            ("notify.running_longer_than", self.notify_running_longer_than.is_some()),
            ("notify.no_success_for", self.notify_no_success_for.is_some()),
            ("notify.finish_within", self.notify_finish_within.is_some()),
            ("notify.report_on", self.notify_report_on.is_some()),
            ("close_failures", self.close_failures.is_some()),
            ("failure_handler", self.failure_handler.is_some()),
            ("reclaims_max", self.reclaims_max.is_some()),
        ];
        paths.into_iter().filter(|(_, is_given)| *is_given).map(|(path, _)| path.to_owned()).collect()
    }
}

// An empty value is rejected, because an unset shell variable would otherwise select every job.
/// The filters that `job list`, `job bulk` and `job schedules` share.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct MetadataFilter {
    /// Only jobs whose task id, description, owner or tags contain this text, ignoring case
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(super) search: Option<String>,
    /// Only jobs with this owner
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(super) owner: Option<String>,
    /// Only jobs with this tag; repeat it to require several tags
    #[arg(long = "tag", value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    pub(super) tags: Vec<String>,
}
