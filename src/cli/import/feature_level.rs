//! Adapts an import to a cluster whose feature level is too low for some of the planned jobs.

use raftsman_client::{ClientError, JobClient};
use raftsman_domain::level;
use raftsman_protocol::{Reason, pb};

use super::report::Report;

/// Switches to a plan that the cluster can store. An older JobTracker would silently drop the newer fields, so this
/// must succeed before anything is submitted.
pub(super) async fn fit_to_cluster(client: &JobClient, report: &mut Report) -> Result<(), ClientError> {
    if report.is_at_most_once() {
        client.require_feature_level(pb::Job::CHECKPOINTS_LEVEL, "--at-most-once").await?;
    }
    if report.sends_reports() {
        client.require_feature_level(pb::Job::LEVEL_18, "--report-output").await?;
    }
    if report.closes_failures_on_success() {
        client.require_feature_level(level::V0_1_3, "--close-failures").await?;
    }
    if report.calls_urls() {
        client.require_feature_level(level::URL_JOBS, "--http-jobs").await?;
    }
    if report.has_on_demand_jobs() && !supports(client, level::COMPOSITION, "on-demand jobs").await? {
        report.skip_on_demand_jobs();
    }
    if report.needs_timing() && !supports(client, level::GATES, "start times, end times and spread").await? {
        report.use_untimed_jobs();
    }
    if report.needs_workflows() && !supports(client, level::WORKFLOWS, "workflows").await? {
        report.use_plain_jobs();
    }
    Ok(())
}

async fn supports(client: &JobClient, level: u32, feature: &str) -> Result<bool, ClientError> {
    match client.require_feature_level(level, feature).await {
        Err(error) if error.reason() == Some(Reason::NodeBehind) => Ok(false),
        other => other.map(|()| true),
    }
}
