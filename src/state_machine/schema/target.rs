//! Notification targets that admins manage at run time.

use std::fmt;

use raftsman_domain::{AlarmRule, AlarmTarget, NodeGroup, Owner, Tag};
use serde::{Deserialize, Serialize};

/// The maximum number of stored targets. Each has its own delivery task.
pub const TARGETS_MAX: usize = 100;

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
}

impl TargetFormat {
    /// Returns the format without the choice between alarms and incidents.
    #[must_use]
    pub fn service(self) -> TargetFormat {
        if self == TargetFormat::IncidentWebhook { TargetFormat::Webhook } else { self }
    }
}

/// Selects alarms. An alarm must match every list that is not empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TargetRoute {
    pub node_groups: Vec<NodeGroup>,
    pub owners: Vec<Owner>,
    pub tags: Vec<Tag>,
    pub rules: Vec<AlarmRule>,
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
