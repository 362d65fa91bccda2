//! Raises a cluster with older data to the lowest feature level at which this release serves.
//!
//! The raise cannot be undone, and a node that does not support the level stops when it applies it. It therefore waits until every
//! reachable voter supports the level. Until then, a leader hands the leadership to a voter that can serve at the old level.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman_raft::{ForwardedCaller, Member};
use raftsman_state_machine::schema::command::{LogEntry, RaiseLevel};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::{Command, StateMachine};

use crate::JobTracker;

/// The time limit of each call to another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts. A change of the leadership ends it early.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Returns once this node has applied the level, or stops.
pub(crate) async fn raise(tracker: JobTracker) {
    let mut leadership = tracker.leadership();
    let mut reported = Vec::new();
    let attempts = async {
        let mut has_waited = false;
        while !tracker.has_reached_level_floor() {
            let is_leader = leadership.borrow_and_update().am_leader;
            // A follower steps in only if the leader does not act. A leader of the previous release has a lower floor.
            if is_leader || has_waited {
                attempt(&tracker, is_leader, &mut reported).await;
            }
            match tokio::time::timeout(RETRY_INTERVAL, leadership.changed()).await {
                Ok(Err(_)) => return,
                changed => has_waited = changed.is_err(),
            }
        }
    };
    tracker.stopping().run_until_cancelled(attempts).await;
}

/// `reported` holds the outdated voters that the log has named last.
async fn attempt(tracker: &JobTracker, is_leader: bool, reported: &mut Vec<String>) {
    let raft = tracker.raft();
    // A follower that is replaying the log has a lower level than its cluster.
    if !is_leader && (raft.linearize(CALL_TIMEOUT).await.is_err() || tracker.has_reached_level_floor()) {
        return;
    }
    let outdated = outdated_voters(tracker).await;
    if outdated.is_empty() {
        return propose(tracker, is_leader).await;
    }
    let names = Vec::from_iter(outdated.iter().map(|voter| voter.node.name.clone()));
    if names != *reported {
        raftsman_log::warn!(
            outdated = names.join(", "),
            "this JobTracker serves no clients until these JobTrackers are upgraded or stopped, because they do not \
             support feature level {FLOOR}"
        );
        *reported = names;
    }
    if is_leader {
        for voter in outdated {
            match raft.transfer_leader(voter.id).await {
                Ok(()) => {
                    return raftsman_log::info!(
                        "handed the leadership to {voter}, which can serve at this level"
                    );
                }
                Err(error) => raftsman_log::warn!(%error, "failed to hand the leadership to {voter}"),
            }
        }
    }
}

/// Returns the voters that respond and do not support the level.
async fn outdated_voters(tracker: &JobTracker) -> Vec<Member> {
    let raft = tracker.raft();
    let queries = raft.metrics().voters.into_iter().map(async |voter| {
        let level_max = if voter.id == raft.id() {
            raft.feature_level_max()
        } else {
            raft.peer_status(&voter, CALL_TIMEOUT).await.ok()?.feature_level_max
        };
        (level_max < FLOOR).then_some(voter)
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// The command is idempotent, so the next attempt repeats it after any failure.
async fn propose(tracker: &JobTracker, is_leader: bool) {
    let (raft, command) = (tracker.raft(), Command::RaiseLevel(RaiseLevel { to: FLOOR }));
    let (from, now) = tracker.with_state(|machine: &StateMachine| (machine.feature_level(), machine.now()));
    let is_raised = if is_leader {
        raft.raise_time(now);
        raft.propose(LogEntry::new(raft.now(), [command])).await.is_ok()
    } else {
        raft.forward(&ForwardedCaller::default(), &command.into(), CALL_TIMEOUT).await.is_ok()
    };
    if is_raised {
        raftsman_log::info!(from, to = FLOOR, "raised the feature level");
    }
}
