//! The options of the outboxes, and what this node last saw of each. The crate `outbox` drains them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use parking_lot::Mutex;
use raftsman_domain::http_request::HTTP_KIND;
use raftsman_domain::shell_command::SHELL_KIND;
use raftsman_domain::{Kind, Millis, OutboxName, Scope};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::target::WriteOnly;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

/// A table in an application's database whose rows the leader turns into jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxOptions {
    pub name: OutboxName,
    pub source: OutboxSource,
    /// The jobs that its rows may submit, as they are configured. Either list may have [`OutboxOptions::ANY`].
    pub scope: Scope,
    /// The age of the first waiting row at which `outbox_lag` is raised.
    pub lag_max: Millis,
}

impl OutboxOptions {
    pub const LAG_MAX_DEFAULT: Millis = Millis::from_secs(60);
    /// Stands for every node group, or for every kind that is not a script or a call of a URL.
    pub const ANY: &str = "*";

    /// Returns the limits on the jobs of the rows. `script_kinds` is `auth.script_kinds`.
    pub fn guard(&self, script_kinds: &[Kind]) -> Guard {
        let (mut scope, mut script_kinds) = (self.scope.clone(), script_kinds.to_vec());
        if scope.groups.iter().any(|group| group.as_str() == Self::ANY) {
            scope.groups.clear();
        }
        if scope.kinds.iter().any(|kind| kind.as_str() == Self::ANY) {
            scope.kinds.clear();
            script_kinds.extend([SHELL_KIND, HTTP_KIND].into_iter().flat_map(Kind::new));
        }
        script_kinds.retain(|kind| !self.scope.kinds.contains(kind));
        Guard { scope, script_kinds }
    }

    /// Returns a hash of the node groups and kinds that the rows may use.
    pub fn scope_hash(&self, script_kinds: &[Kind]) -> String {
        let Guard { scope, script_kinds } = self.guard(script_kinds);
        let mut lists = vec![json!(scope.groups), json!(scope.kinds)];
        // A list of kinds already leaves out the script kinds that it does not name.
        if scope.kinds.is_empty() {
            lists.push(json!(BTreeSet::from_iter(script_kinds)));
        }
        format!("{:016x}", xxh3_64(json!(lists).to_string().as_bytes()))
    }
}

/// Where the URL of the database comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutboxSource {
    /// A change to the file causes a new connection, so that a new password or host needs no restart.
    File(PathBuf),
    /// The URL that was given to `raftsman dev`.
    Development(WriteOnly),
}

impl OutboxSource {
    pub fn development(url: &str) -> OutboxSource {
        OutboxSource::Development(WriteOnly::new(url.to_owned()))
    }
}

pub(crate) type OutboxStatuses = Mutex<BTreeMap<OutboxName, OutboxStatus>>;

/// What this node knows about an outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboxStatus {
    pub state: OutboxState,
    /// The last survey of the table in this node's current term as the leader.
    pub survey: Option<OutboxSurvey>,
    /// The rows that this process has turned into submits.
    pub submitted: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OutboxState {
    /// This node has not tried the database since it started, or since it became or ceased to be the leader.
    #[default]
    Connecting,
    /// This node is not the leader, and could drain the table.
    Standby,
    Draining,
    /// The URL or the database cannot be used. The error has no password.
    Unreachable {
        error: String,
        attempts: u32,
    },
    /// The cluster with this id has the claim on the table.
    Claimed(String),
}

impl OutboxState {
    /// The value of the metric's label.
    pub const fn as_str(&self) -> &'static str {
        match self {
            OutboxState::Connecting => "connecting",
            OutboxState::Standby => "standby",
            OutboxState::Draining => "draining",
            OutboxState::Unreachable { .. } => "unreachable",
            OutboxState::Claimed(_) => "claimed",
        }
    }
}

/// The rows that are left in a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboxSurvey {
    /// The age of the first row that is not rejected, on the database's clock.
    pub lag: Millis,
    pub rejected: u64,
    /// Whether the table may have more rejected rows than the survey has counted.
    pub is_partial: bool,
    /// The sequence number and the error of the first rejected row.
    pub first_rejected: Option<(u64, String)>,
}
