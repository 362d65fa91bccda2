//! The options of the outboxes, and what this node last saw of each. The crate `outbox` drains them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use raftsman_domain::{Millis, OutboxName, Scope};
use raftsman_state_machine::schema::target::WriteOnly;

/// A table in an application's database whose rows the leader turns into jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxOptions {
    pub name: OutboxName,
    pub source: OutboxSource,
    /// The jobs that its rows may submit.
    pub scope: Scope,
    /// The age of the first waiting row at which `outbox_lag` is raised.
    pub lag_max: Millis,
}

impl OutboxOptions {
    pub const LAG_MAX_DEFAULT: Millis = Millis::from_secs(60);
}

/// Where the URL of the database comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutboxSource {
    /// The file is read for each connection, so that a new password needs no restart.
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
    /// This node is not the leader, or has not connected yet.
    #[default]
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
    /// The sequence number and the error of the first rejected row.
    pub first_rejected: Option<(u64, String)>,
}
