//! `raftsman node check`: reports the liveness or readiness of one JobTracker as an exit code, for containers
//! and scripts that have no curl.

use raftsman_api::outbox::HEALTH_SERVICE;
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
    /// Also check that the node drains each of its outboxes or, if it is a follower, that it could
    #[arg(long)]
    outbox: bool,
}

impl Check {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let check = async {
            let mut health = HealthClient::new(global.connect.first_channel().await?);
            let mut is_serving = async |service: &str| {
                let response = health.check(HealthCheckRequest { service: service.into() }).await;
                let response = response.map_err(|status| unavailable(status.message()))?;
                Ok::<_, Failure>(response.into_inner().status() == ServingStatus::Serving)
            };
            if !is_serving("").await? && self.ready {
                return Err(unavailable("the JobTracker is not ready; see /readyz for the reason"));
            }
            if self.outbox && !is_serving(HEALTH_SERVICE).await? {
                return Err(Failure::StillPending(
                    "an outbox is not drained; the JobTracker's log gives the reason".into(),
                ));
            }
            Ok(())
        };
        let checked = tokio::time::timeout(global.connect.request_timeout.into(), check).await;
        checked.map_err(|_| unavailable("the JobTracker did not respond within --request-timeout"))?
    }
}

fn unavailable(why: &str) -> Failure {
    ClientError::NotDone(RpcError::not_applied(Reason::NoJobTracker, why)).into()
}
