//! Raft timeouts and sizes, and the constraints between them.
//!
//! The defaults suit both a LAN and a single host. Validation rejects settings that would cause needless
//! elections or prevent snapshots from being installed.

use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{FieldError, Millis};

/// The minimum number of heartbeats per election timeout, so that one lost heartbeat does not trigger an
/// election.
const HEARTBEATS_PER_ELECTION_MIN: u64 = 3;
/// The maximum number of entries in one append. The log store also limits its size in bytes.
const APPEND_ENTRIES_MAX: u64 = 300;
/// The log is purged in batches of this many entries, because range deletions are expensive. More frequent snapshots lower it.
const PURGE_BATCH_ENTRIES: u64 = 1_024;
/// A node that cannot apply entries still stores them and votes, until this many commits wait. The queue holds no payloads.
const UNAPPLIED_COMMITS_MAX: u64 = 1 << 20;

/// The Raft settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftConfig {
    /// The interval between a leader's heartbeats.
    pub heartbeat: Millis,
    /// A follower starts an election if it receives no message from a leader for a random time between this
    /// value and `election_timeout_max`. The maximum is also the leader's lease.
    pub election_timeout_min: Millis,
    pub election_timeout_max: Millis,
    /// A snapshot transfer restarts if it makes no progress for this long, or if the installation takes
    /// longer.
    pub snapshot_timeout: Millis,
    /// The number of entries after which a snapshot is built, in addition to snapshots triggered by size and
    /// time.
    pub snapshot_entries: u64,
    /// The number of entries retained in the log behind a snapshot, so that a follower can catch up from a
    /// short outage without one.
    pub keep_entries: u64,
    /// Enables fast failover: when the leader's process has exited or has stopped responding, a follower
    /// starts an election without waiting for the lease.
    pub fast_failover: bool,
    /// During fast failover, how long each follower waits for the one ranked before it.
    pub fast_failover_step: Millis,
    /// The maximum lag, in entries, at which a learner can be promoted.
    pub promote_lag_max: u64,
    /// How long a node with damaged files waits for a leader that can repair it.
    pub repair_timeout: Millis,
}

impl Default for RaftConfig {
    fn default() -> RaftConfig {
        RaftConfig {
            heartbeat: Millis::new(100),
            election_timeout_min: Millis::new(500),
            election_timeout_max: Millis::new(1_000),
            snapshot_timeout: Millis::from_secs(600),
            snapshot_entries: 200_000,
            keep_entries: 50_000,
            fast_failover: true,
            fast_failover_step: Millis::new(50),
            promote_lag_max: 1_000,
            repair_timeout: Millis::from_secs(60),
        }
    }
}

impl RaftConfig {
    /// Validates the settings.
    ///
    /// # Errors
    /// One error per violated constraint, naming the offending setting.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let shortest = self.heartbeat.get().saturating_mul(HEARTBEATS_PER_ELECTION_MIN);
        let rules = [
            (!self.heartbeat.is_zero(), "raft.heartbeat", "must be at least 1ms".to_owned()),
            (
                self.election_timeout_min.get() >= shortest,
                "raft.election_timeout_min",
                format!(
                    "must be at least {HEARTBEATS_PER_ELECTION_MIN} heartbeats ({})",
                    Millis::new(shortest)
                ),
            ),
            (
                self.election_timeout_max > self.election_timeout_min,
                "raft.election_timeout_max",
                format!("must be greater than raft.election_timeout_min ({})", self.election_timeout_min),
            ),
            (
                self.snapshot_timeout >= self.election_timeout_max,
                "raft.snapshot_timeout",
                format!("must be at least raft.election_timeout_max ({})", self.election_timeout_max),
            ),
            (self.snapshot_entries > 0, "raft.snapshot_entries", "must be at least 1".to_owned()),
            (
                !self.fast_failover_step.is_zero() && self.fast_failover_step < self.election_timeout_min,
                "raft.fast_failover_step",
                format!(
                    "must be at least 1ms and less than raft.election_timeout_min ({}); \
                     otherwise a normal election is faster",
                    self.election_timeout_min
                ),
            ),
        ];
        let errors: Vec<FieldError> = rules
            .into_iter()
            .filter(|(holds, _, _)| !holds)
            .map(|(_, field, problem)| FieldError::new(field, problem))
            .collect();
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// The longest round trip between members at which replication is reliable with these timers.
    pub fn round_trip_max(&self) -> Millis {
        // A pre-vote on a new connection needs two round trips within the timeout.
        Millis::new(self.election_timeout_min.get().saturating_mul(9) / 20)
    }

    /// A leader that waits longer than this for its disk, its loop or a majority invites the followers to take over.
    pub(super) fn stall_timeout(&self) -> Duration {
        2 * Duration::from(self.election_timeout_max)
    }

    /// Validates the settings and converts them to openraft's configuration. `check` is stricter than
    /// openraft's own validation.
    pub(super) fn to_openraft(&self, cluster_name: &str) -> Result<Arc<openraft::Config>, Vec<FieldError>> {
        self.check()?;
        let config = openraft::Config {
            cluster_name: cluster_name.to_owned(),
            heartbeat_interval: self.heartbeat.get(),
            election_timeout_min: self.election_timeout_min.get(),
            election_timeout_max: self.election_timeout_max.get(),
            // openraft's default of 200 ms is too short to install a snapshot of any real size.
            install_snapshot_timeout: self.snapshot_timeout.get(),
            max_payload_entries: APPEND_ENTRIES_MAX,
            snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            // A follower that can catch up from the retained log must do so, because a snapshot would not
            // help it.
            replication_lag_threshold: self.snapshot_entries.saturating_mul(2),
            max_in_snapshot_log_to_keep: self.keep_entries,
            purge_batch_size: PURGE_BATCH_ENTRIES.min(self.snapshot_entries),
            enable_pre_vote: Some(true),
            // A node restored from an older copy of its directory has lost entries that it acknowledged. That
            // cannot be undone, and not letting it catch up would only prolong the inconsistency.
            allow_log_reversion: Some(true),
            // Replicate an entry while the leader is still writing it.
            broadcast_submitted_on_append: Some(true),
            // A restarted leader's tables are behind its log, and it may have been replaced, so it gets no head
            // start in the election.
            enable_leader_restore: Some(false),
            state_machine_channel_size: Some(UNAPPLIED_COMMITS_MAX),
            ..openraft::Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| vec![FieldError::new("raft", error.to_string())])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invalid_fields(change: impl FnOnce(&mut RaftConfig)) -> Vec<String> {
        let mut config = RaftConfig::default();
        change(&mut config);
        let fields = config.to_openraft("test").expect_err("the configuration must be rejected");
        fields.into_iter().map(|error| error.field.into_owned()).collect()
    }

    #[test]
    fn defaults_are_valid() {
        let config = RaftConfig::default().to_openraft("test").expect("the defaults must be valid");
        assert_eq!((config.heartbeat_interval, config.election_timeout_min), (100, 500));
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
    }

    #[test]
    fn violated_constraint_names_its_setting() {
        assert_eq!(invalid_fields(|c| c.heartbeat = Millis::ZERO), ["raft.heartbeat"]);
        assert_eq!(invalid_fields(|c| c.heartbeat = Millis::new(200)), ["raft.election_timeout_min"]);
        assert_eq!(
            invalid_fields(|c| c.election_timeout_max = Millis::new(500)),
            ["raft.election_timeout_max"]
        );
        assert_eq!(invalid_fields(|c| c.snapshot_timeout = Millis::new(200)), ["raft.snapshot_timeout"]);
        assert_eq!(invalid_fields(|c| c.snapshot_entries = 0), ["raft.snapshot_entries"]);
        assert_eq!(invalid_fields(|c| c.fast_failover_step = Millis::new(500)), ["raft.fast_failover_step"]);
    }
}
