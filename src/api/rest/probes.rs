//! Serves `/livez`, `/readyz`, `/metrics` and `/version` on the client port, for orchestrators and
//! Prometheus.
//!
//! Readiness depends on a quorum. Liveness does not, because restarting a node does not restore a quorum.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use raftsman_domain::Right;
use raftsman_jobtracker::JobTracker;

use crate::auth::middleware::require;
use crate::auth::permissions::Requirement;
use crate::common::call_metrics::CallMetrics;
use crate::common::readiness::why_not_ready;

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
        raftsman_raft::Role::Stopped => (StatusCode::SERVICE_UNAVAILABLE, "consensus has stopped\n"),
        raftsman_raft::Role::Learner
        | raftsman_raft::Role::Follower
        | raftsman_raft::Role::Candidate
        | raftsman_raft::Role::Leader => (StatusCode::OK, "ok\n"),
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

async fn metrics(State(tracker): State<JobTracker>, call_metrics: Arc<CallMetrics>) -> String {
    raftsman_jobtracker::metrics::render(&tracker).await + &call_metrics.render()
}
