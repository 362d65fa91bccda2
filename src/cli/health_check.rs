//! `raftsman node check`: reports the liveness or readiness of one JobTracker as an exit code, for containers
//! and scripts that have no curl.

use raftsman_client::ClientError;
use raftsman_protocol::{Reason, RpcError};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};

#[derive(Debug, clap::Args)]
pub(super) struct Check {
    /// Check readiness (the node is caught up with a leader and can serve clients) instead of liveness
    #[arg(long)]
    ready: bool,
}

impl Check {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let check = async {
            let mut health = HealthClient::new(global.connect.first_channel().await?);
            let response = health.check(HealthCheckRequest::default()).await;
            response.map_err(|status| unavailable(status.message()))
        };
        let response = tokio::time::timeout(global.connect.request_timeout.into(), check).await;
        let response = response
            .map_err(|_| unavailable("the JobTracker did not respond within --request-timeout"))??
            .into_inner();
        if self.ready && response.status() != ServingStatus::Serving {
            return Err(unavailable("the JobTracker is not ready; see /readyz for the reason"));
        }
        Ok(())
    }
}

fn unavailable(why: &str) -> Failure {
    ClientError::NotDone(RpcError::not_applied(Reason::NoJobTracker, why)).into()
}
