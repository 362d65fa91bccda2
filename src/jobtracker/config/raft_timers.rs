//! Adapts the Raft timers that are not set to those that are, so that one setting is enough to change the pace of elections.
//!
//! A default changes only if it would be invalid. Every configuration that was valid without this step keeps its meaning.

use raftsman_domain::Millis;

use super::RaftSettings;
use super::constraints::{ELECTION_TIMEOUT_MAX, HEARTBEATS_BEFORE_ELECTION};

const HEARTBEAT: &str = "raft.heartbeat";
const MIN: &str = "raft.election_timeout_min";
const MAX: &str = "raft.election_timeout_max";
const STEP: &str = "raft.fast_failover_step";

/// Returns the keys of the timers that it has changed.
pub(super) fn derive(raft: &mut RaftSettings, is_set: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let mut derived = Vec::new();
    let mut adapt = |key, timer: &mut Millis, conflicts: bool, ms: u64| {
        if conflicts && !is_set(key) {
            *timer = Millis::new(ms.max(1));
            derived.push(key);
        }
    };
    let (min, max) = (raft.election_timeout_min.get(), raft.election_timeout_max.get());
    adapt(MIN, &mut raft.election_timeout_min, max <= min, max / 2);
    let (min, shortest) =
        (raft.election_timeout_min.get(), raft.heartbeat.get().saturating_mul(HEARTBEATS_BEFORE_ELECTION));
    adapt(MIN, &mut raft.election_timeout_min, is_set(HEARTBEAT) && min < shortest, shortest);
    let min = raft.election_timeout_min.get();
    adapt(
        MAX,
        &mut raft.election_timeout_max,
        max <= min,
        min.saturating_mul(2).min(ELECTION_TIMEOUT_MAX.get()),
    );
    adapt(HEARTBEAT, &mut raft.heartbeat, min < shortest, min / 5);
    let is_step_too_long = raft.fast_failover_step.get() >= min;
    adapt(STEP, &mut raft.fast_failover_step, is_step_too_long, min / 10);
    derived
}
