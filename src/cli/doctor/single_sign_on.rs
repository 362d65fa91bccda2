//! Has each JobTracker test its single sign-on settings, because its network and its clock are the ones that count.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman_connection::GrpcChannel;
use raftsman_protocol::pb;
use raftsman_protocol::pb::access_service_client::AccessServiceClient;

use super::Finding;

/// A JobTracker waits for two rounds of requests to the provider.
const TIMEOUT: Duration = Duration::from_secs(30);
const CHECK: &str = "single sign-on";

/// `nodes` has the name of each reachable JobTracker and a channel to it.
pub(super) async fn findings(nodes: Vec<(String, GrpcChannel)>) -> Vec<Finding> {
    let results = join_all(nodes.into_iter().map(async |(name, channel)| {
        let mut client = AccessServiceClient::new(channel);
        let call = client.check_single_sign_on(pb::CheckSingleSignOnRequest {});
        let result = tokio::time::timeout(TIMEOUT, call).await;
        (name, result.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no response in time"))))
    }))
    .await;
    let is_used =
        results.iter().any(|(_, result)| result.as_ref().is_ok_and(|it| !it.get_ref().checks.is_empty()));
    let mut findings = Vec::new();
    for (node, result) in results {
        match result.map(|response| response.into_inner().checks) {
            Ok(checks) if checks.is_empty() && is_used => {
                let fix = "give all JobTrackers the same [sso] section";
                findings.push(Finding::failed(CHECK, &node, "it is not configured on this JobTracker", fix));
            }
            Ok(checks) => findings.extend(checks.into_iter().map(|check| {
                let found = format!("{}: {}", check.name, check.finding);
                Finding::subject(check.fix.is_empty(), CHECK, &node, found, &check.fix)
            })),
            Err(status) if is_used => {
                let found = format!("the check failed: {}", status.message());
                findings.push(Finding::failed(CHECK, &node, found, "check its release and its log"));
            }
            // The token may not make the call.
            Err(_) => {}
        }
    }
    findings
}
