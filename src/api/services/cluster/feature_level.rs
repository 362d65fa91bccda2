//! Raises the cluster's feature level once every member supports the new one: at cluster creation, and at the
//! end of a rolling upgrade.

use std::time::Duration;

use futures_util::future::join_all;
use tonic::Status;

use crate::api::common::handler_support::propose_command;
use crate::jobtracker::JobTracker;
use crate::protocol::{Reason, RpcError, pb};
use crate::raft::HandshakeInfo;
use crate::state_machine::Command;
use crate::state_machine::schema::audit::NoteKind;
use crate::state_machine::schema::command::RaiseLevel;
use crate::state_machine::schema::level;

/// How long each member may take to report its highest feature level.
const PEER_STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Handles `cluster finish-upgrade`: raises the level as far as possible and records it in the audit log.
pub(crate) async fn finish(tracker: &JobTracker) -> Result<pb::FinishUpgradeResponse, Status> {
    let finished = raise(tracker, level::NEWEST).await?;
    if !finished.already {
        let to = format!("feature level {}", finished.feature_level);
        tracker.record_audit_event(NoteKind::UpgradeFinished, "", to).await;
    }
    Ok(finished)
}

/// Raises the level to the highest that all members support, but not above `level_max`.
pub(crate) async fn raise(tracker: &JobTracker, level_max: u32) -> Result<pb::FinishUpgradeResponse, Status> {
    let current = tracker.with_state(|machine| machine.feature_level());
    if current >= level_max {
        return Ok(pb::FinishUpgradeResponse { feature_level: current, already: true });
    }
    let metrics = tracker.raft().metrics();
    let others = metrics.voters.iter().chain(&metrics.learners).filter(|member| member.id != metrics.id);
    let queries =
        others.map(async |member| match tracker.raft().peer_status(member, PEER_STATUS_TIMEOUT).await {
            Ok(status) if status.feature_level_max > current => Ok(status.feature_level_max),
            Ok(status) => {
                Err(format!("{} runs {}, which supports no higher level", member.node.name, status.version))
            }
            Err(_) => Err(format!("{} is not reachable", member.node.name)),
        });
    let (supported, behind): (Vec<_>, Vec<_>) = join_all(queries).await.into_iter().partition(Result::is_ok);
    if !behind.is_empty() {
        let behind: Vec<String> = behind.into_iter().filter_map(Result::err).collect();
        let text = format!(
            "the feature level stays {current}: {}; upgrade or remove these members, then retry",
            behind.join("; ")
        );
        return Err(RpcError::not_applied(Reason::NodeBehind, text).into());
    }
    let to = supported.into_iter().filter_map(Result::ok).fold(level_max, u32::min);
    propose_command(tracker, Command::RaiseLevel(RaiseLevel { to })).await?;
    tracing::info!(from = current, to, "raised the feature level; older releases are rejected from now on");
    Ok(pb::FinishUpgradeResponse { feature_level: to, already: false })
}

/// Checks that a joining node supports the cluster's feature level.
pub(crate) fn check_joining_node(tracker: &JobTracker, greeting: &HandshakeInfo) -> Result<(), Status> {
    let current = tracker.with_state(|machine| machine.feature_level());
    if greeting.feature_level_max >= current {
        return Ok(());
    }
    let text = format!(
        "{} runs {}, which supports feature level {} but not the cluster's level {current}; start \
         it with the newer release",
        greeting.member, greeting.version, greeting.feature_level_max
    );
    Err(RpcError::not_applied(Reason::NodeBehind, text).into())
}
