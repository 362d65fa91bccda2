//! Serves `/livez`, `/readyz`, `/metrics` and `/version` on the client port, for orchestrators and
//! Prometheus.
//!
//! Readiness depends on a quorum. Liveness does not, because restarting a node does not restore a quorum.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;

use crate::api::auth::middleware::require;
use crate::api::auth::permissions::Requirement;
use crate::api::common::call_metrics::CallMetrics;
use crate::domain::Right;
use crate::jobtracker::JobTracker;

/// A node that is more than this many entries behind is not ready.
const LAG_MAX: u64 = 100_000;
/// A node is not ready if it needs longer than this to apply the entries that were already committed.
const BEHIND_MAX: Duration = Duration::from_secs(10);
/// After this long without contact, the leader may be down or unable to reach this node. Heartbeats arrive
/// several times per second.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub(crate) fn routes(tracker: JobTracker, call_metrics: Arc<CallMetrics>) -> Router {
    let metrics_requirement =
        if tracker.options().open_metrics { Requirement::Public } else { Requirement::Right(Right::See) };
    let metrics =
        Router::new().route("/metrics", get(move |tracker| metrics(tracker, Arc::clone(&call_metrics))));
    let version = Router::new().route("/version", get(async || concat!(env!("CARGO_PKG_VERSION"), "\n")));
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .with_state(tracker.clone())
        .merge(require(&tracker, metrics_requirement, metrics.with_state(tracker.clone())))
        .merge(require(&tracker, Requirement::Token, version))
}

async fn livez(State(tracker): State<JobTracker>) -> (StatusCode, &'static str) {
    match tracker.raft().metrics().role {
        crate::raft::Role::Stopped => (StatusCode::SERVICE_UNAVAILABLE, "consensus has stopped\n"),
        crate::raft::Role::Learner
        | crate::raft::Role::Follower
        | crate::raft::Role::Candidate
        | crate::raft::Role::Leader => (StatusCode::OK, "ok\n"),
    }
}

async fn readyz(State(tracker): State<JobTracker>) -> (StatusCode, String) {
    match why_not_ready(&tracker) {
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
        None => (StatusCode::OK, format!("ok\n{}", warnings(&tracker))),
    }
}

/// Returns warnings that operators should see but that do not make the node unready.
fn warnings(tracker: &JobTracker) -> String {
    tracker.time_paused_for().map_or_else(String::new, |ahead| {
        format!(
            "cluster time is {ahead} ahead of the clocks, so scheduled runs and retries are \
         delayed; see `raftsman help guarantees`\n"
        )
    })
}

/// Returns the reason why the node is not ready, or `None` if it can serve clients.
pub(crate) fn why_not_ready(tracker: &JobTracker) -> Option<String> {
    let (raft, metrics) = (tracker.raft(), tracker.raft().metrics());
    if raft.is_removed() {
        return Some("removed from the cluster".into());
    }
    if let Some(damage) = raft.awaits_repair() {
        return Some(format!("waiting for a repair: {damage}"));
    }
    let Some(leader) = tracker.leadership().borrow().leader.clone() else {
        return Some(match () {
            () if tracker.stopping().is_cancelled() => "stopping".into(),
            () if raft.identity().cluster().is_none() => "not part of a cluster yet".into(),
            () => "no leader is known".into(),
        });
    };
    // A restarted node remembers the last leader, which does not prove that the leader can reach it.
    let silence = match leader.id == raft.id() {
        true => raft.time_since_quorum_ack().filter(|_| metrics.voters.len() > 1).unwrap_or_default(),
        false => raft.time_since_leader_contact().unwrap_or(Duration::MAX),
    };
    let behind = raft.apply_lag();
    if tracker.stopping().is_cancelled() {
        Some("stopping".into())
    } else if silence == Duration::MAX {
        Some(format!("the leader, {}, has not contacted this node yet", leader.node.name))
    } else if silence > SILENCE_MAX.max(2 * Duration::from(tracker.options().raft.election_timeout_max)) {
        Some(format!("no contact with the other JobTrackers for {} s", silence.as_secs()))
    } else if metrics.committed_index.saturating_sub(metrics.applied_index) > LAG_MAX || behind > BEHIND_MAX {
        Some(format!("too far behind: {} s", behind.as_secs()))
    } else {
        None
    }
}

async fn metrics(State(tracker): State<JobTracker>, call_metrics: Arc<CallMetrics>) -> String {
    crate::jobtracker::metrics::render(&tracker).await + &call_metrics.render()
}
