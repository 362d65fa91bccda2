//! Queries the JobTrackers concurrently. Any call to a node whose disk hangs may hang, so each has a time limit.

use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use raftsman_client::JobClient;
use raftsman_connection::GrpcChannel;
use raftsman_protocol::pb;

use super::alarms::{self, RaisedAlarms};
use super::{Finding, check_node, connections, outboxes, single_sign_on};
use crate::common::connect::{ConnectOptions, cluster};
use crate::common::failure::Failure;
use crate::common::http_get;

/// How long the leader may take to report the status before the configured addresses are asked as well.
const HEDGE_AFTER: Duration = Duration::from_secs(3);

/// Returns the leader's view of the cluster, or that of another member if the leader does not respond.
pub(super) async fn status(
    connect: &ConnectOptions,
    client: &JobClient,
) -> Result<pb::StatusResponse, Failure> {
    let from_any = async {
        tokio::time::sleep(HEDGE_AFTER.min(Duration::from(connect.request_timeout) / 2)).await;
        let ask = async |address| {
            let view = connect.status_at(address).await.ok().map(|(_, view)| view);
            view.filter(|view| !view.nodes.is_empty()).ok_or(())
        };
        select_ok(connect.addr.split(',').map(|address| Box::pin(ask(address)))).await.map(|(view, _)| view)
    };
    tokio::select! {
        view = client.read(pb::StatusRequest {}, async |via, request| cluster(via).status(request).await) => Ok(view?),
        Ok(view) = from_any => Ok(view),
    }
}

/// Checks every member that is up and reads its local alarms. The status already has the finding on a member whose disk
/// is stalled.
pub(super) async fn findings(
    connect: &ConnectOptions,
    status: &pb::StatusResponse,
) -> (Vec<Finding>, Vec<RaisedAlarms>) {
    let working = status
        .nodes
        .iter()
        .filter(|node| node.health() == pb::NodeHealth::Up && node.disk_stalled_for.is_none());
    let (mut findings, mut views, mut channels) = (Vec::new(), Vec::new(), Vec::new());
    let (mut local_alarms, mut pages) = (Vec::new(), Vec::new());
    for (node, response) in join_all(working.map(async |node| (node, query(connect, node).await))).await {
        match response {
            Ok(MemberReport { channel, view, metrics, alarms }) => {
                let metrics = String::from_utf8_lossy(&metrics).into_owned();
                findings.extend(check_node(&node.name, &metrics));
                pages.push((node.name.as_str(), metrics));
                if let Err(error) = &alarms {
                    let found = format!("cannot read its alarms: {error}");
                    let fix = "check `raftsman cluster status`, the node's log and its disk";
                    findings.push(Finding::failed("reads", &node.name, found, fix));
                }
                local_alarms.push(alarms.ok());
                views.push(view);
                channels.push((node.name.clone(), channel));
            }
            Err(error) => {
                let fix = format!(
                    "check that clients can reach {}, and that its disk responds",
                    node.client_address
                );
                findings.push(Finding::failed("metrics", &node.name, error.message().trim(), fix));
                local_alarms.push(None);
            }
        }
    }
    findings.extend(check_time_zones(&views));
    findings.extend(outboxes::findings(&pages));
    findings.extend(connections::findings(&views));
    findings.extend(single_sign_on::findings(channels).await);
    (findings, local_alarms)
}

struct MemberReport {
    channel: GrpcChannel,
    view: pb::StatusResponse,
    metrics: Vec<u8>,
    alarms: Result<Vec<pb::Alarm>, String>,
}

async fn query(connect: &ConnectOptions, node: &pb::ClusterNode) -> Result<MemberReport, Failure> {
    let (mut channel, view) = connect.member(node).await?;
    let alarms = alarms::read_local(channel.clone(), connect.request_timeout);
    let (metrics, alarms) =
        tokio::join!(http_get::get(&mut channel, "/metrics", connect.request_timeout), alarms);
    Ok(MemberReport { channel, view, metrics: metrics?, alarms })
}

/// Members with different time zone data may disagree on the times of a schedule.
fn check_time_zones(views: &[pb::StatusResponse]) -> Option<Finding> {
    let mut versions: Vec<&str> =
        views.iter().map(|view| &*view.time_zone_data).filter(|version| !version.is_empty()).collect();
    versions.sort_unstable();
    versions.dedup();
    let (found, fix) = (format!("IANA data {}", versions.join(" and ")), "run the same build on every node");
    (!versions.is_empty()).then(|| Finding::subject(versions.len() == 1, "time zones", "", found, fix))
}
