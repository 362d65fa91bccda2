//! `--if-safe` on a cluster at feature level 17, which does not know the request field.
//!
//! The command line then makes the dry run itself, and names its result in the request id.

use raftsman_client::JobClient;
use raftsman_domain::{WarningCode, level};
use raftsman_protocol::pb;

use super::print_plan_warnings;
use crate::common::failure::{CommandResult, Failure};

/// Whether the cluster checks `if_safe` itself. An older JobTracker would ignore the field and act.
pub(crate) async fn is_checked_by_cluster(client: &JobClient) -> Result<bool, Failure> {
    client.require_feature_level(level::PLANS, "--if-safe").await?;
    Ok(client.has_feature_level(level::URL_JOBS).await?)
}

/// Fails if a warning of the plan says that work may be repeated or dropped.
pub(crate) fn require_safe(plan: Option<&pb::Plan>) -> CommandResult {
    let mut codes =
        plan.into_iter().flat_map(|plan| &plan.warnings).map(|it| WarningCode::from_name(&it.code));
    if !codes.any(|code| code.is_none_or(WarningCode::risks_work)) {
        return Ok(());
    }
    print_plan_warnings(plan);
    Err(Failure::Conflict(
        "the command may repeat work, so nothing changed; `raftsman job problems` has the current advice"
            .into(),
    ))
}

/// Returns a key with which the cluster rejects the request if another run has taken on the work since the dry run.
pub(crate) fn conditional_key(predicted_run: &str) -> pb::Idempotency {
    let request_id = format!("if-safe:{predicted_run}:{:016x}", fastrand::u64(..));
    pb::Idempotency { request_id, ..pb::Idempotency::default() }
}
