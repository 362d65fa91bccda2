//! Adapts an import to a cluster that cannot store workflows yet.

use super::report::Report;
use crate::client::{ClientError, JobClient};
use crate::protocol::Reason;

/// The feature level of steps, shards, labels and sticky keys.
const WORKFLOWS_LEVEL: u32 = 9;

/// Switches to the plan with plain jobs if the cluster is below the level of workflows. An older JobTracker would
/// silently drop the steps, so this must succeed before anything is submitted.
pub(super) async fn fit_to_cluster(client: &JobClient, report: &mut Report) -> Result<(), ClientError> {
    if !report.needs_workflows() {
        return Ok(());
    }
    match client.require_feature_level(WORKFLOWS_LEVEL, "workflows").await {
        Err(error) if error.reason() == Some(Reason::NodeBehind) => {
            report.use_plain_jobs();
            Ok(())
        }
        other => other,
    }
}
