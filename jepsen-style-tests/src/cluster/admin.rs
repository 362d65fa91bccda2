//! Administrative calls to the cluster, such as finding the leader and listing the members. They are sent
//! from the router's namespace, which no partition affects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::leadership_service_client::LeadershipServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::access::{Access, Channel, Role};
use crate::cluster::jobtracker::JobTracker;

const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// A client for administrative calls, with a channel to each JobTracker.
#[derive(Debug)]
pub(crate) struct AdminClient {
    access: Arc<Access>,
    nodes: Vec<Arc<JobTracker>>,
    channels: BTreeMap<String, Channel>,
}

impl AdminClient {
    /// Initializes a cluster of `nodes`, and creates the tokens for these node groups. Guests are temporary members.
    /// They are queried for the leader, but need not agree on it.
    ///
    /// # Errors
    /// If a call fails or times out.
    pub(crate) async fn init(
        access: Arc<Access>,
        nodes: &[Arc<JobTracker>],
        guests: &[Arc<JobTracker>],
        groups: &[&str],
    ) -> anyhow::Result<AdminClient> {
        let (creator, token) = repeat_until_ok(CHANGE_TIMEOUT, || create_cluster(&access, nodes)).await?;
        access.create_tokens(&token, &creator.client, groups).await?;
        let mut channels = BTreeMap::new();
        for node in nodes.iter().chain(guests) {
            channels.insert(node.name.clone(), access.route(&node.name, Role::Admin)?.channel());
        }
        Ok(AdminClient { access, nodes: nodes.to_vec(), channels })
    }

    pub(crate) fn channel(&self, node: &str) -> Channel {
        self.channels[node].clone()
    }

    fn cluster(&self, node: &str) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel(node))
    }

    /// Returns the status of one JobTracker, or `None` if it does not respond promptly.
    pub(crate) async fn status(&self, node: &str) -> Option<pb::StatusResponse> {
        let response =
            timeout(STATUS_TIMEOUT, async { self.cluster(node).status(pb::StatusRequest {}).await });
        Some(response.await.ok()?.ok()?.into_inner())
    }

    /// Returns the name of the leader, according to the JobTracker with the highest term.
    pub(crate) async fn leader(&self) -> Option<String> {
        let mut best: Option<(u64, String)> = None;
        for node in self.channels.keys() {
            let Some(status) = self.status(node).await else { continue };
            let named =
                status.nodes.iter().find(|one| one.node_id == status.leader_id && !one.name.is_empty());
            if let Some(leader) = named
                && best.as_ref().is_none_or(|(term, _)| status.term > *term)
            {
                best = Some((status.term, leader.name.clone()));
            }
        }
        best.map(|(_, name)| name)
    }

    /// Transfers the leadership to this JobTracker, and returns whether that succeeded.
    pub(crate) async fn transfer(&self, to: &str) -> bool {
        let Some(leader) = self.leader().await.filter(|leader| leader != to) else {
            return self.leader().await.is_some_and(|leader| leader == to);
        };
        let request = pb::TransferLeaderRequest { node: to.into(), term: 0 };
        let call = timeout(TRANSFER_TIMEOUT, async { self.cluster(&leader).transfer_leader(request).await });
        matches!(call.await, Ok(Ok(_)))
    }

    /// Finishes an upgrade by raising the feature level.
    ///
    /// # Errors
    /// If a JobTracker does not support the level, or the call times out.
    pub(crate) async fn finish_upgrade(&self) -> anyhow::Result<()> {
        let mut first = self.cluster(&self.nodes[0].name);
        timeout(CHANGE_TIMEOUT, first.finish_upgrade(pb::FinishUpgradeRequest {}))
            .await
            .context("finishing the upgrade timed out")??;
        Ok(())
    }

    /// Changes a cluster-wide limit, as `raftsman cluster limits --set` does.
    ///
    /// # Errors
    /// If the cluster rejects the change, or the call times out.
    pub(crate) async fn limit(&self, name: &str, value: u64) -> anyhow::Result<()> {
        let changes = vec![pb::LimitChange { name: name.into(), value }];
        let mut first = self.cluster(&self.nodes[0].name);
        let set = first.set_limits(pb::SetLimitsRequest { changes, ..Default::default() });
        timeout(CHANGE_TIMEOUT, set).await.context("setting the limit timed out")??;
        Ok(())
    }

    /// Waits until all JobTrackers report the same leader, and returns how long that took.
    ///
    /// # Errors
    /// If they do not agree within `time_limit`.
    pub(crate) async fn await_common_leader(&self, time_limit: Duration) -> anyhow::Result<Duration> {
        let began = Instant::now();
        loop {
            let mut leaders = Vec::new();
            for node in &self.nodes {
                leaders
                    .push(self.status(&node.name).await.map(|status| status.leader_id).unwrap_or_default());
            }
            if leaders.iter().all(|leader| !leader.is_empty() && *leader == leaders[0]) {
                return Ok(began.elapsed());
            }
            anyhow::ensure!(
                began.elapsed() < time_limit,
                "no common leader within {time_limit:?}: {leaders:?}"
            );
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until another JobTracker leads. It subscribes to a follower, because a status waits for every member.
    ///
    /// # Errors
    /// If that does not happen within `time_limit`.
    pub(crate) async fn await_successor(
        &self,
        leader: &JobTracker,
        time_limit: Duration,
    ) -> anyhow::Result<()> {
        let follower =
            self.nodes.iter().find(|node| node.name != leader.name).expect("a cluster has several nodes");
        let subscribe = || async {
            let mut client = LeadershipServiceClient::new(self.channel(&follower.name));
            let mut views = client.subscribe(pb::SubscribeRequest {}).await?.into_inner();
            while let Some(view) = views.message().await? {
                if let Some(pb::subscribe_response::Leadership::Available(available)) = view.leadership
                    && available.leader.is_some_and(|successor| successor.name != leader.name)
                {
                    return Ok(());
                }
            }
            anyhow::bail!("{} ended the subscription", follower.name)
        };
        let replaced = timeout(time_limit, repeat_until_ok(time_limit, subscribe)).await;
        replaced.with_context(|| format!("no node replaced {} within {time_limit:?}", leader.name))?
    }

    /// Waits until this many TaskTrackers are online. Python and Java need seconds to start on a busy host.
    ///
    /// # Errors
    /// If they are not online within `time_limit`.
    pub(crate) async fn await_trackers(&self, count: usize, time_limit: Duration) -> anyhow::Result<()> {
        let are_online = || async {
            let r#type = pb::NodeType::Tasktracker.into();
            let request = pb::ListNodesRequest { r#type, online_only: true, ..Default::default() };
            let mut first = NodeServiceClient::new(self.channel(&self.nodes[0].name));
            let listed =
                timeout(CHANGE_TIMEOUT, first.list_nodes(request)).await.context("the list timed out")??;
            let online = listed.into_inner().nodes.len();
            anyhow::ensure!(
                online == count,
                "{online} of {count} TaskTrackers are online; see tasktracker.log in nodes/"
            );
            Ok(())
        };
        repeat_until_ok(time_limit, are_online).await
    }

    /// Adds a JobTracker with an empty disk to the cluster. Its old node id is removed, and the new one
    /// becomes a voter.
    ///
    /// # Errors
    /// If the change does not complete in time.
    pub(crate) async fn add_node(&self, node: &JobTracker, time_limit: Duration) -> anyhow::Result<()> {
        repeat_until_ok(time_limit, move || self.add_node_once(node)).await
    }

    /// Removes a JobTracker from the cluster, even if it is the leader.
    ///
    /// # Errors
    /// If the change does not complete in time.
    pub(crate) async fn remove_node(&self, node: &JobTracker, time_limit: Duration) -> anyhow::Result<()> {
        repeat_until_ok(time_limit, move || self.remove_node_once(node)).await
    }

    /// Returns whether the leader lists a JobTracker as a member.
    ///
    /// # Errors
    /// If no leader responds in time.
    pub(crate) async fn has(&self, node: &JobTracker, time_limit: Duration) -> anyhow::Result<bool> {
        let members = repeat_until_ok(time_limit, move || self.members()).await?;
        Ok(members.iter().any(|one| one.peer_address == node.peer))
    }

    async fn members(&self) -> anyhow::Result<Vec<pb::ClusterNode>> {
        let leader = self.leader().await.context("no leader")?;
        Ok(self.status(&leader).await.context("the leader does not respond")?.nodes)
    }

    async fn remove_node_once(&self, node: &JobTracker) -> anyhow::Result<()> {
        let members = self.members().await?;
        let Some(member) = members.iter().find(|one| one.peer_address == node.peer) else { return Ok(()) };
        let mut cluster = self.cluster(&self.leader().await.context("no leader")?);
        let remove = pb::RemoveNodeRequest { node: member.node_id.clone(), ..Default::default() };
        timeout(CHANGE_TIMEOUT, cluster.remove_node(remove))
            .await
            .context("removing the node timed out")??;
        Ok(())
    }

    /// Makes one attempt to add the node. Every step is idempotent.
    async fn add_node_once(&self, node: &JobTracker) -> anyhow::Result<()> {
        let leader = self.leader().await.context("no leader")?;
        anyhow::ensure!(leader != node.name, "the new node is still reported as the leader");
        let status = self.status(&leader).await.context("the leader does not respond")?;
        let mut new = as_local_admin(&self.access, node)?;
        let own = timeout(CHANGE_TIMEOUT, new.status(pb::StatusRequest {})).await;
        let own = own.context("the new node does not respond")??.into_inner().node_id;
        let mut cluster = self.cluster(&leader);
        let same_name = |one: &&pb::ClusterNode| one.peer_address == node.peer;
        for old in status.nodes.iter().filter(same_name).filter(|one| one.node_id != own) {
            let remove = cluster
                .remove_node(pb::RemoveNodeRequest { node: old.node_id.clone(), ..Default::default() });
            timeout(CHANGE_TIMEOUT, remove).await.context("removing the node timed out")??;
        }
        match status.nodes.iter().find(|one| one.node_id == own).map(pb::ClusterNode::role) {
            Some(pb::NodeRole::Follower | pb::NodeRole::Leader | pb::NodeRole::Candidate) => return Ok(()),
            Some(pb::NodeRole::Learner) => {}
            Some(pb::NodeRole::Outsider | pb::NodeRole::Unspecified) | None => {
                let add = cluster
                    .add_node(pb::AddNodeRequest { peer_address: node.peer.clone(), ..Default::default() });
                timeout(CHANGE_TIMEOUT, add).await.context("adding the node timed out")??;
            }
        }
        let promote = cluster.promote_node(pb::PromoteNodeRequest { node: own, ..Default::default() });
        timeout(CHANGE_TIMEOUT, promote).await.context("promoting the node timed out")??;
        Ok(())
    }
}

/// Returns the node that created the cluster, and the first admin token. With tokens, only the node with the lowest id
/// accepts the call, so each is tried in turn.
async fn create_cluster<'a>(
    access: &Access,
    nodes: &'a [Arc<JobTracker>],
) -> anyhow::Result<(&'a JobTracker, String)> {
    let addresses: Vec<String> = nodes.iter().map(|node| node.peer.clone()).collect();
    let mut errors = Vec::new();
    for node in nodes {
        let request = pb::InitRequest { addresses: addresses.clone(), ..Default::default() };
        let created = timeout(CHANGE_TIMEOUT, as_local_admin(access, node)?.init(request)).await;
        match created.context("initializing the cluster timed out")? {
            Ok(response) => return Ok((node, response.into_inner().token)),
            Err(status) => errors.push(format!("{}: {}", node.name, status.message())),
        }
    }
    anyhow::bail!("cannot initialize the cluster: {}", errors.join("; "))
}

/// Returns a client that uses the secret in a node's data directory. A node outside the cluster knows no other token.
fn as_local_admin(access: &Access, node: &JobTracker) -> anyhow::Result<ClusterServiceClient<Channel>> {
    let secret = node.disk.mount().join("data/admin-token");
    Ok(ClusterServiceClient::new(access.route_with(&node.name, &secret)?.channel()))
}

/// Repeats an idempotent operation until it succeeds or `time_limit` expires.
pub(crate) async fn repeat_until_ok<T, Trying>(
    time_limit: Duration,
    once: impl Fn() -> Trying,
) -> anyhow::Result<T>
where
    Trying: Future<Output = anyhow::Result<T>>,
{
    let began = Instant::now();
    loop {
        match once().await {
            Err(error) if began.elapsed() > time_limit => return Err(error),
            Err(_) => sleep(Duration::from_millis(250)).await,
            done => return done,
        }
    }
}
