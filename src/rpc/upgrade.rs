//! Raises the cluster's feature level once every member supports the new one: at cluster creation, and at the
//! end of a rolling upgrade.

use std::time::Duration;

use futures_util::future::join_all;
use tonic::Status;

use super::edge::command;
use crate::jobtracker::JobTracker;
use crate::machine::Command;
use crate::machine::audit::NoteOf;
use crate::machine::command::RaiseLevel;
use crate::machine::level;
use crate::raft::Greeting;
use crate::wire::{Fault, Reason, pb};

/// How long each member may take to report its highest feature level.
const ASK_WITHIN: Duration = Duration::from_secs(2);

/// Handles `cluster finish-upgrade`: raises the level as far as possible and records it in the audit log.
pub(super) async fn finish(tracker: &JobTracker) -> Result<pb::FinishUpgradeResponse, Status> {
    let finished = raise(tracker, level::NEWEST).await?;
    if !finished.already {
        let to = format!("feature level {}", finished.feature_level);
        tracker.note(NoteOf::UpgradeFinished, "", to).await;
    }
    Ok(finished)
}

/// Raises the level to the highest that all members support, but not above `level_max`.
pub(super) async fn raise(tracker: &JobTracker, most: u32) -> Result<pb::FinishUpgradeResponse, Status> {
    let is = tracker.look(|machine| machine.feature_level());
    if is >= most {
        return Ok(pb::FinishUpgradeResponse { feature_level: is, already: true });
    }
    let metrics = tracker.raft().metrics();
    let others = metrics.voters.iter().chain(&metrics.learners).filter(|member| member.id != metrics.id);
    let asked = others.map(async |member| match tracker.raft().peer_status(member, ASK_WITHIN).await {
        Ok(status) if status.feature_level_max > is => Ok(status.feature_level_max),
        Ok(status) => Err(format!("{} runs {}, which supports no higher level", member.node.name, status.version)),
        Err(_) => Err(format!("{} is not reachable", member.node.name)),
    });
    let (known, behind): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().partition(Result::is_ok);
    if !behind.is_empty() {
        let behind: Vec<String> = behind.into_iter().filter_map(Result::err).collect();
        let text = format!(
            "the feature level stays {is}: {}; upgrade or remove these members, then retry",
            behind.join("; ")
        );
        return Err(Fault::not_applied(Reason::NodeBehind, text).into());
    }
    let to = known.into_iter().filter_map(Result::ok).fold(most, u32::min);
    command(tracker, Command::RaiseLevel(RaiseLevel { to })).await?;
    tracing::info!(from = is, to, "raised the feature level; older releases are rejected from now on");
    Ok(pb::FinishUpgradeResponse { feature_level: to, already: false })
}

/// Checks that a joining node supports the cluster's feature level.
pub(super) fn check_newcomer(tracker: &JobTracker, greeting: &Greeting) -> Result<(), Status> {
    let is = tracker.look(|machine| machine.feature_level());
    if greeting.feature_level_max >= is {
        return Ok(());
    }
    let text = format!(
        "{} runs {}, which supports feature level {} but not the cluster's level {is}; start \
         it with the newer release",
        greeting.member, greeting.version, greeting.feature_level_max
    );
    Err(Fault::not_applied(Reason::NodeBehind, text).into())
}
