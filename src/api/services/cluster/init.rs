//! `cluster init`: creates exactly one cluster, even if the call is repeated or sent to several nodes at
//! once.
//!
//! Every node chooses the same founder: the prospective member that has already created or started to create
//! a cluster, or otherwise the one with the lowest id. Only the founder creates the cluster, one call at a
//! time. The other nodes forward the call to it (one hop) and respond once they are members. An unreachable
//! node may still be starting, so it is retried for a while. If it stays unreachable, nothing is created,
//! because it might already belong to a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Extensions;
use axum::response::Response;
use futures_util::future::try_join_all;
use raftsman_domain::{FieldError, Right};
use raftsman_jobtracker::{Caller, JobTracker};
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_raft::{HandshakeInfo, Member, MembershipError};
use raftsman_state_machine::schema::level;
use raftsman_storage::NodeId;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Request, Status};

use super::{creation_wait, feature_level};
use crate::common::handler_support::invalid_argument;
use crate::common::request_limits::DirectLoopback;
use crate::forwarding::peer_calls;
use crate::services::access;

/// The time limit for reaching all initial members.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of the handshake with one of them.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time limit for electing the first leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The reason why the cluster could not be created.
enum InitError {
    /// The cause may disappear shortly, such as a node that is starting or a concurrent call that creates the
    /// cluster.
    Transient(Status),
    Permanent(Status),
}

/// Rejects a caller that may not initialise the cluster, before the request body is read. Other calls pass,
/// but wait while the cluster is being created or raises its feature level.
pub(crate) async fn guard<F: Future<Output = Response>>(
    tracker: &JobTracker,
    request: axum::extract::Request,
    next: impl FnOnce(axum::extract::Request) -> F,
) -> Response {
    if request.uri().path() != "/raftsman.v1.ClusterService/Init" {
        creation_wait::wait(tracker).await;
        if let Err(status) = feature_level::wait_for_floor(tracker, request.uri().path()).await {
            return status.into_http();
        }
    } else if let Err(status) = check_caller(tracker, request.extensions()) {
        return status.into_http();
    }
    next(request).await
}

/// Serves a call that [`guard`] has admitted. It returns when the cluster has its initial feature level, even
/// if another call creates the cluster.
pub async fn init(
    tracker: &JobTracker,
    request: Request<pb::InitRequest>,
) -> Result<pb::InitResponse, Status> {
    let is_forwarded = peer_calls::is_forwarded(&request);
    let mut wanted = request.into_inner();
    check_level(wanted.feature_level)?;
    if wanted.addresses.is_empty() {
        wanted.addresses.clone_from(&tracker.options().join);
    }
    let deadline = Instant::now() + DISCOVERY_TIMEOUT;
    loop {
        if let Some(cluster_id) = current_cluster(tracker) {
            creation_wait::wait(tracker).await;
            return Ok(pb::InitResponse { cluster_id, already: true, token: String::new() });
        }
        match try_init(tracker, &wanted, is_forwarded).await {
            Ok(created) => return Ok(created),
            Err(InitError::Permanent(status)) => return Err(status),
            Err(InitError::Transient(status)) if Instant::now() >= deadline => return Err(status),
            Err(InitError::Transient(_)) => sleep(RETRY_INTERVAL).await,
        }
    }
}

/// With authentication enabled, the caller that creates the cluster receives its first token. The caller must
/// therefore be on this host, or have read the secret in the data directory.
fn check_caller(tracker: &JobTracker, request: &Extensions) -> Result<(), Status> {
    let caller = request.get::<Caller>();
    let is_admin = caller.is_some_and(|caller| caller.has(Right::Administer));
    let allows_loopback = tracker.options().init_from_loopback;
    let is_local = allows_loopback && request.get::<DirectLoopback>().is_some();
    if is_admin || !tracker.requires_authentication() || (is_local && current_cluster(tracker).is_none()) {
        return Ok(());
    }
    let alternative =
        if allows_loopback { ", or a direct connection over loopback without a proxy" } else { "" };
    let text = format!(
        "`cluster init` needs the secret in admin-token in the JobTracker's data directory{alternative}"
    );
    let reason = if caller.is_some() { Reason::PermissionDenied } else { Reason::Unauthenticated };
    Err(RpcError::not_applied(reason, text).into())
}

/// Validates the requested initial feature level. 0 selects the newest level.
fn check_level(wanted: u32) -> Result<(), Status> {
    let lowest = level::FLOOR;
    if wanted == 0 || (lowest..=level::NEWEST).contains(&wanted) {
        return Ok(());
    }
    let problem =
        format!("is {wanted}; this JobTracker can start a cluster at levels {lowest} to {}", level::NEWEST);
    Err(invalid_argument(vec![FieldError::new("feature_level", problem)]))
}

/// Returns the wanted level, or the highest that all members support if that is lower.
fn initial_level(found: &[HandshakeInfo], wanted: u32) -> u32 {
    let wanted = if wanted == 0 { level::NEWEST } else { wanted };
    found.iter().map(|one| one.feature_level_max).fold(wanted, u32::min)
}

/// Derives the cluster id from the founder's id, so that a founder that was interrupted recognises the
/// cluster as its own.
pub(super) fn cluster_id_for(founder: NodeId) -> String {
    format!("{founder:016x}")
}

/// Returns the id of this node's cluster, unless the node has only started to create it.
pub(super) fn current_cluster(tracker: &JobTracker) -> Option<String> {
    let known = tracker.raft().identity().cluster()?;
    // The first log entry defines the membership.
    let is_created = known != cluster_id_for(tracker.raft().id())
        || !tracker.raft().metrics().voters.is_empty()
        || tracker.raft().awaits_repair().is_some();
    is_created.then_some(known)
}

async fn try_init(
    tracker: &JobTracker,
    wanted: &pb::InitRequest,
    is_forwarded: bool,
) -> Result<pb::InitResponse, InitError> {
    let found = discover_members(tracker, &wanted.addresses).await.map_err(|unreachable| {
        let text = format!(
            "{unreachable}; start that JobTracker, or use --join to list only the members that should \
         start without it"
        );
        InitError::Transient(RpcError::not_applied(Reason::NodeNotFound, text).into())
    })?;
    let rejected = |text| InitError::Permanent(RpcError::not_applied(Reason::InvalidArgument, text).into());
    if let Some(old) = found.iter().find(|one| one.feature_level_max < level::FLOOR) {
        return Err(rejected(format!("{} runs {}, which is too old; upgrade it", old.member, old.version)));
    }
    let founder = founder(&found).map_err(rejected)?.clone();
    if founder.id == tracker.raft().id() {
        let to = initial_level(&found, wanted.feature_level);
        let members = found.into_iter().map(|one| one.member).collect();
        return create_cluster(tracker, members, to).await;
    }
    if is_forwarded {
        let text = format!("the cluster must be created by {founder}, not by this JobTracker; retry");
        return Err(InitError::Transient(RpcError::not_applied(Reason::NotLeader, text).into()));
    }
    if tracker.requires_authentication() {
        let text = format!(
            "{founder} creates this cluster and its first token; run this command on that \
         JobTracker's host"
        );
        return Err(InitError::Permanent(RpcError::not_applied(Reason::NotLeader, text).into()));
    }
    let addresses = found.iter().map(|one| one.member.node.peer_addr.clone()).collect();
    forward_to_founder(tracker, &founder, pb::InitRequest { addresses, ..*wanted }).await
}

/// Contacts the prospective members at `addresses` and returns them with this node. The error names a node
/// that is unreachable.
async fn discover_members(tracker: &JobTracker, addresses: &[String]) -> Result<Vec<HandshakeInfo>, String> {
    let raft = tracker.raft();
    let me = HandshakeInfo {
        member: Member { id: raft.id(), node: tracker.node().clone() },
        cluster: raft.identity().cluster(),
        initialized: false,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        feature_level_max: level::NEWEST,
    };
    let others = addresses.iter().filter(|address| **address != me.member.node.peer_addr);
    let greet = async |address: &String| {
        raft.handshake(address, None, HANDSHAKE_TIMEOUT).await.map_err(|error| error.describe_at(address))
    };
    let greetings = try_join_all(others.map(greet)).await?;
    let mut found = vec![me];
    for greeting in greetings {
        if found.iter().all(|known| known.member.id != greeting.member.id) {
            found.push(greeting);
        }
    }
    Ok(found)
}

/// Chooses the founder. The function is pure, so all nodes choose the same one.
fn founder(found: &[HandshakeInfo]) -> Result<&Member, String> {
    let begun: BTreeSet<&String> = found.iter().filter_map(|one| one.cluster.as_ref()).collect();
    let belongs = || found.iter().filter_map(|one| Some((&one.member, one.cluster.as_ref()?)));
    match begun.first() {
        None => {
            Ok(&found.iter().min_by_key(|one| one.member.id).expect("the list includes this node").member)
        }
        Some(_) if begun.len() > 1 => {
            let which: Vec<String> =
                belongs().map(|(member, cluster)| format!("{member} to {cluster}")).collect();
            Err(format!(
                "the JobTrackers already belong to different clusters: {}; keep one cluster \
                 and give the other JobTrackers an empty data directory",
                which.join(", ")
            ))
        }
        Some(cluster) => {
            let creator = found.iter().find(|one| cluster_id_for(one.member.id) == **cluster);
            creator.map(|one| &one.member).ok_or_else(|| {
                let (member, _) = belongs().next().expect("some node belongs to the cluster");
                let address = &member.node.peer_addr;
                format!(
                    "{member} at {address} already belongs to a cluster; add this node to that \
                 cluster instead"
                )
            })
        }
    }
}

async fn create_cluster(
    tracker: &JobTracker,
    members: Vec<Member>,
    feature_level: u32,
) -> Result<pb::InitResponse, InitError> {
    let one_at_a_time = Arc::clone(&tracker.creation().lock).lock_owned().await;
    if let Some(cluster_id) = current_cluster(tracker) {
        return Ok(pb::InitResponse { cluster_id, already: true, token: String::new() });
    }
    // A separate task finishes the work even if the caller disconnects, which would otherwise leave the
    // cluster at the first level.
    let founder = tracker.clone();
    let creating = tokio::spawn(async move {
        let started = start_cluster(&founder, members, feature_level).await;
        drop(one_at_a_time);
        started
    });
    let cluster_id = creating.await.map_err(|error| {
        let text = format!("the creation of the cluster was interrupted: {error}; retry");
        InitError::Permanent(RpcError::unknown(Reason::Internal, text).into())
    })??;
    creation_wait::wait(tracker).await;
    let mut token = String::new();
    if tracker.requires_authentication() {
        token = access::create_first_token(tracker).await.map_err(InitError::Permanent)?;
    }
    Ok(pb::InitResponse { cluster_id, already: false, token })
}

/// Writes the membership, sets the feature level and returns the cluster id.
async fn start_cluster(tracker: &JobTracker, members: Vec<Member>, level: u32) -> Result<String, InitError> {
    let cluster_id = cluster_id_for(tracker.raft().id());
    tracker.raft().initialize(&cluster_id, members).await.map_err(|error| match error {
        // Another founder has just initialized this node.
        MembershipError::AlreadyInitialized => InitError::Transient(rejection(&error)),
        _ => InitError::Permanent(rejection(&error)),
    })?;
    feature_level::set_initial(tracker, level).await.map_err(InitError::Permanent)?;
    if !wait_for_leader(tracker).await {
        let text = "the cluster was created, but no leader was elected within 5s; check `raftsman cluster \
         status`";
        return Err(InitError::Permanent(RpcError::unknown(Reason::NoLeader, text).into()));
    }
    Ok(cluster_id)
}

fn rejection(error: &MembershipError) -> Status {
    RpcError::not_applied(Reason::InvalidArgument, error.to_string()).into()
}

async fn wait_for_leader(tracker: &JobTracker) -> bool {
    let mut leadership = tracker.leadership();
    let elected = leadership.wait_for(|seen| seen.leader.is_some());
    matches!(timeout_at(Instant::now() + ELECTION_TIMEOUT, elected).await, Ok(Ok(_)))
}

/// Forwards the call to the founder, and waits until this node is a member of the new cluster.
async fn forward_to_founder(
    tracker: &JobTracker,
    founder: &Member,
    wanted: pb::InitRequest,
) -> Result<pb::InitResponse, InitError> {
    let channel = peer_calls::connect(tracker, &founder.node.client_addr).await.map_err(|error| {
        let text = format!("{founder} at {} is not reachable: {error}", founder.node.client_addr);
        InitError::Transient(RpcError::not_applied(Reason::NodeNotFound, text).into())
    })?;
    let mut client = ClusterServiceClient::new(channel);
    let response = client.init(peer_calls::forwarded_request(Request::new(wanted))).await;
    let created = response.map_err(|status| match RpcError::from(status.clone()).reason {
        // The cluster exists but lacks its level. A retry would report only that it exists.
        Reason::NodeBehind => InitError::Permanent(status),
        // A rejection may be transient, because concurrent calls may be creating the same cluster.
        _ => InitError::Transient(peer_calls::call_error(status)),
    });
    let created = created?.into_inner();
    let status = client.status(pb::StatusRequest {}).await.map(tonic::Response::into_inner);
    let me = tracker.raft().id().to_string();
    let nodes = status.map(|status| status.nodes).unwrap_or_default();
    if !nodes.is_empty() && nodes.iter().all(|node| node.node_id != me) {
        let address = &founder.node.peer_addr;
        let text = format!(
            "{founder} at {address} already belongs to a cluster; add this node to that cluster instead"
        );
        return Err(InitError::Permanent(RpcError::not_applied(Reason::InvalidArgument, text).into()));
    }
    if !wait_for_leader(tracker).await {
        let text = "the cluster was created, but this node found no leader within 5s; check `raftsman \
         cluster status`";
        return Err(InitError::Permanent(RpcError::unknown(Reason::NoLeader, text).into()));
    }
    Ok(created)
}

#[cfg(test)]
mod tests {
    use raftsman_storage::Node;

    use super::*;

    fn node(id: NodeId, cluster: Option<NodeId>) -> HandshakeInfo {
        let node = Node { name: format!("n{id}"), peer_addr: format!("n{id}:5871"), ..Node::default() };
        let cluster = cluster.map(cluster_id_for);
        let member = Member { id, node };
        HandshakeInfo {
            member,
            cluster,
            initialized: false,
            version: String::new(),
            feature_level_max: level::NEWEST,
        }
    }

    fn founder_of(found: &[HandshakeInfo]) -> Result<NodeId, String> {
        founder(found).map(|member| member.id)
    }

    #[test]
    fn all_nodes_choose_the_same_founder() {
        assert_eq!(founder_of(&[node(7, None), node(3, None), node(5, None)]), Ok(3));
        assert_eq!(founder_of(&[node(5, None), node(7, None), node(3, None)]), Ok(3));
    }

    #[test]
    fn initial_level_is_limited_by_the_request_and_by_the_oldest_member() {
        let mixed = [node(3, None), HandshakeInfo { feature_level_max: level::FLOOR, ..node(5, None) }];
        assert_eq!(initial_level(&mixed[..1], 0), level::NEWEST);
        assert_eq!(initial_level(&mixed, 0), level::FLOOR);
        assert_eq!(initial_level(&mixed[..1], level::FLOOR), level::FLOOR);
    }

    #[test]
    fn interrupted_init_is_finished_by_the_same_founder() {
        assert_eq!(founder_of(&[node(3, None), node(5, Some(5)), node(7, None)]), Ok(5));
        assert_eq!(founder_of(&[node(3, Some(5)), node(5, Some(5)), node(7, None)]), Ok(5));
    }

    #[test]
    fn foreign_or_multiple_clusters_are_rejected_with_advice() {
        let rejected = founder_of(&[node(3, None), node(5, Some(9))])
            .expect_err("the founder, node 9, is not in the list");
        assert_eq!(
            rejected,
            "n5 (5) at n5:5871 already belongs to a cluster; add this node to that cluster instead"
        );
        let rejected =
            founder_of(&[node(3, Some(3)), node(5, Some(5))]).expect_err("the nodes belong to two clusters");
        assert!(rejected.contains("n3 (3) to 0000000000000003, n5 (5) to 0000000000000005"), "{rejected}");
    }
}
