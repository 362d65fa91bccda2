//! Notification targets that admins manage at run time, and the reports of runs that wait for them.

use std::fmt;
use std::sync::Arc;

use raftsman_domain::extension::Extension as _;
use raftsman_domain::{AlarmRule, AlarmTarget, NodeGroup, Owner, RunId, Tag, Timestamp};
use serde::{Deserialize, Serialize};

use super::extension::RouteExtension;
use super::job_alarm::AlarmJob;
use super::level::{FIRST, Rule};
use super::row::FinalState;

/// The maximum number of stored targets. Each has its own delivery task.
pub const TARGETS_MAX: usize = 100;
/// The maximum number of reports that wait for one target. They share a row, which each change rewrites.
pub const REPORTS_MAX: usize = 500;
/// How many of those may belong to one schedule, or to the one-shot jobs of one kind, so that a busy job leaves room for others.
pub const REPORTS_PER_SOURCE_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TargetRow {
    pub format: TargetFormat,
    /// Empty for email. The URL of a chat webhook is itself a credential.
    pub url: WriteOnly,
    /// Empty if the target has no secret.
    pub secret: WriteOnly,
    /// The addresses of an email target.
    pub recipients: Vec<String>,
    pub route: TargetRoute,
}

/// Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TargetFormat {
    Webhook,
    Slack,
    PagerDuty,
    DingTalk,
    Feishu,
    WeCom,
    Mail,
    /// A webhook that has opted in to incidents.
    IncidentWebhook,
    Teams,
    Discord,
    Telegram,
}

impl TargetFormat {
    /// Returns the lowest feature level at which every node can decode the format.
    pub const fn level(self) -> u32 {
        use TargetFormat as F;
        match self {
            F::Webhook | F::Slack | F::PagerDuty | F::DingTalk | F::Feishu | F::WeCom | F::Mail => FIRST,
            F::IncidentWebhook => Rule::AlarmsFormIncidents.level(),
            F::Teams | F::Discord | F::Telegram => Rule::RunsCanBeReported.level(),
        }
    }

    /// Returns the format without the choice between alarms and incidents.
    #[must_use]
    pub fn service(self) -> TargetFormat {
        if self == TargetFormat::IncidentWebhook { TargetFormat::Webhook } else { self }
    }
}

/// Selects alarms. An alarm must match every list that is not empty.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TargetRoute {
    pub node_groups: Vec<NodeGroup>,
    pub owners: Vec<Owner>,
    pub tags: Vec<Tag>,
    pub rules: Vec<AlarmRule>,
    #[serde(skip)]
    pub extension: RouteExtension,
}

impl TargetRoute {
    /// Whether a target with this route may see the job.
    pub fn has_job(&self, job: &AlarmJob) -> bool {
        (self.node_groups.is_empty() || self.node_groups.contains(&job.node_group))
            && (self.owners.is_empty() || job.owner.as_ref().is_some_and(|owner| self.owners.contains(owner)))
            && (self.tags.is_empty() || job.tags.iter().any(|tag| self.tags.contains(tag)))
    }
}

/// Omits an empty extension, so that released transcripts stay the same.
impl fmt::Debug for TargetRoute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut route = f.debug_struct("TargetRoute");
        route.field("node_groups", &self.node_groups).field("owners", &self.owners);
        route.field("tags", &self.tags).field("rules", &self.rules);
        if !self.extension.is_empty() {
            route.field("extension", &self.extension);
        }
        route.finish()
    }
}

/// The reports that wait for one target, oldest first. The row exists only while there are any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReportsRow {
    pub reports: Vec<Arc<RunReport>>,
}

/// A run that has ended. Its log is read when the report is sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunReport {
    pub run: RunId,
    /// It holds neither the result nor the error.
    pub job: AlarmJob,
    pub is_periodic: bool,
    pub final_state: FinalState,
    pub ended: Timestamp,
    pub has_output: bool,
    /// How many earlier reports were dropped to make room for this one, or for those that it has replaced.
    pub dropped: u64,
}

/// A credential that only the delivery of notifications may read. `Debug` does not print it.
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriteOnly(String);

impl WriteOnly {
    pub fn new(value: String) -> WriteOnly {
        WriteOnly(value)
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for WriteOnly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "(empty)" } else { "(secret)" })
    }
}

/// Creates, replaces or deletes a target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTarget {
    pub name: AlarmTarget,
    /// `None` deletes the target.
    pub target: Option<Box<TargetRow>>,
}
