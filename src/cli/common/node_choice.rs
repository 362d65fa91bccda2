//! Chooses one of several addresses for a request that a JobTracker serves from its own state.
//!
//! An accepted connection proves little: the kernel accepts it for a frozen process, and an emptied or removed
//! node responds without having the cluster's data.

use std::time::Duration;

use raftsman_connection::GrpcChannel;
use raftsman_protocol::pb;
use raftsman_protocol::pb::leadership_service_client::LeadershipServiceClient;

use super::http_get;
use super::output::warn;

/// How long one JobTracker may take to connect and respond before the next one is tried.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// How well a JobTracker can serve a request, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fitness {
    Responding,
    Member,
    Ready,
}

/// Returns the first JobTracker with the `wanted` fitness, or else the first of the fittest that respond.
pub(super) async fn choose(
    addresses: &[&str],
    wanted: Fitness,
    connect: impl AsyncFn(&str) -> Result<GrpcChannel, String>,
) -> Option<GrpcChannel> {
    let mut best: Option<(Fitness, usize, GrpcChannel)> = None;
    let mut problems = Vec::new();
    for (position, address) in addresses.iter().enumerate() {
        let probing = async {
            let channel = connect(address).await.map_err(|_| "cannot connect".to_owned())?;
            let checked = check(channel.clone(), wanted).await;
            let fitness = checked.as_ref().err().map_or(wanted, |(fitness, _)| *fitness);
            if best.as_ref().is_none_or(|(highest, ..)| fitness > *highest) {
                best = Some((fitness, position, channel));
            }
            checked.map_err(|(_, problem)| problem)
        };
        match tokio::time::timeout(PROBE_TIMEOUT, probing).await {
            Ok(Ok(())) => break,
            Ok(Err(problem)) => problems.push(format!("{address} ({problem})")),
            Err(_) => problems.push(format!("{address} (no response within {PROBE_TIMEOUT:?})")),
        }
    }
    let (_, position, channel) = best?;
    if position > 0 {
        warn(format_args!("using {} instead of {}", addresses[position], problems[..position].join(", ")));
    }
    Some(channel)
}

/// Fails with the JobTracker's fitness and its problem if that fitness is below `wanted`.
async fn check(mut channel: GrpcChannel, wanted: Fitness) -> Result<(), (Fitness, String)> {
    let mut client = LeadershipServiceClient::new(channel.clone());
    let update = async { client.subscribe(pb::SubscribeRequest {}).await?.into_inner().message().await };
    let update = update.await.map_err(|status| (Fitness::Responding, status.message().to_owned()))?;
    if update.is_none_or(|update| update.jobtrackers.is_empty()) {
        return Err((Fitness::Responding, "not part of a cluster".into()));
    }
    if wanted == Fitness::Ready {
        let response = http_get::send(&mut channel, "/readyz").await;
        if !response.is_ok_and(|response| response.status().is_success()) {
            return Err((Fitness::Member, "not ready".into()));
        }
    }
    Ok(())
}
