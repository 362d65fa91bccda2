//! `ClusterService`: cluster status, membership changes, leadership transfer and other cluster-wide
//! operations.
//!
//! Any JobTracker accepts these calls. Calls that need the leader are forwarded to it, over at most one hop.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman_jobtracker::{CommandError, JobTracker};
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_protocol::pb::cluster_service_server::ClusterService;
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_raft::{Leader, Member, MembershipError, NodeMetrics};
use raftsman_state_machine::schema::audit::NoteKind;
use raftsman_storage::NodeId;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::{feature_level, init, limits, log_export, save_snapshot, status};
use crate::common::handler_support::{command_error, linearize};
use crate::common::idempotency::IdempotencyKey;
use crate::common::local_operations;
use crate::forwarding::peer_calls::{self, forwarded_request};
use crate::services::leadership::address;

/// How long a check waits for the first heartbeats of a new leader.
const POLL_TIMEOUT: Duration = Duration::from_millis(800);
/// The timeout for the first request over a new connection, which takes three round trips with TLS.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// A member that has not responded to the leader for this long counts as unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a node waits to learn of the new leader.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct ClusterHandler(pub(crate) JobTracker);

impl ClusterService for ClusterHandler {
    async fn status(
        &self,
        _request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        Ok(Response::new(status::status(&self.0).await))
    }

    async fn init(&self, request: Request<pb::InitRequest>) -> Result<Response<pb::InitResponse>, Status> {
        init::init(&self.0, request).await.map(Response::new)
    }

    async fn add_node(
        &self,
        mut request: Request<pb::AddNodeRequest>,
    ) -> Result<Response<pb::AddNodeResponse>, Status> {
        if let Some(mut leader) = self.remote_leader(&mut request).await? {
            return leader.add_node(forwarded_request(request)).await.map_err(peer_calls::call_error);
        }
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "add_node", &request)?;
        let cluster = ClusterHandler::of(&self.0);
        let add = async move { cluster.add(&request.peer_address).await };
        local_operations::run_once(&self.0, key, add).await.map(Response::new)
    }

    async fn promote_node(
        &self,
        mut request: Request<pb::PromoteNodeRequest>,
    ) -> Result<Response<pb::PromoteNodeResponse>, Status> {
        if let Some(mut leader) = self.remote_leader(&mut request).await? {
            return leader.promote_node(forwarded_request(request)).await.map_err(peer_calls::call_error);
        }
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "promote_node", &request)?;
        let cluster = ClusterHandler::of(&self.0);
        let promote = async move { cluster.promote(&request.node).await };
        local_operations::run_once(&self.0, key, promote).await.map(Response::new)
    }

    async fn remove_node(
        &self,
        mut request: Request<pb::RemoveNodeRequest>,
    ) -> Result<Response<pb::RemoveNodeResponse>, Status> {
        if let Some(mut leader) = self.remote_leader(&mut request).await? {
            return leader.remove_node(forwarded_request(request)).await.map_err(peer_calls::call_error);
        }
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "remove_node", &request)?;
        let cluster = ClusterHandler::of(&self.0);
        let remove = async move { cluster.remove(&request.node).await };
        local_operations::run_once(&self.0, key, remove).await.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        mut request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        if let Some(mut leader) = self.remote_leader(&mut request).await? {
            return leader.transfer_leader(forwarded_request(request)).await.map_err(peer_calls::call_error);
        }
        let pb::TransferLeaderRequest { node: wanted, term } = request.into_inner();
        let metrics = self.0.raft().metrics();
        if term != 0 && metrics.term != term {
            let expected = if wanted.is_empty() { None } else { Some(self.find(&wanted)?) };
            return self.confirm_leader(expected).await.map(Response::new);
        }
        let to = if wanted.is_empty() {
            self.best_successor().await?
        } else {
            self.check_successor(self.find(&wanted)?).await?
        };
        if to == metrics.id {
            return self.confirm_leader(Some(to)).await.map(Response::new);
        }
        let pause = self.0.deliver_dispatches().await;
        self.0.raft().transfer_leader(to).await.map_err(|error| membership_error_status(&error))?;
        drop(pause);
        let response = self.current_leader().await;
        self.0.record_audit_event(NoteKind::LeaderMoved, self.name_of(to), "").await;
        if !names_leader(&response, to) {
            let text = format!("{} became the leader, but lost the leadership again", self.name_of(to));
            return Err(RpcError::unknown(Reason::OutcomeUnknown, text).into());
        }
        Ok(Response::new(response))
    }

    type ExportLogStream = ReceiverStream<Result<pb::ExportLogResponse, Status>>;

    async fn export_log(
        &self,
        request: Request<pb::ExportLogRequest>,
    ) -> Result<Response<Self::ExportLogStream>, Status> {
        log_export::export(&self.0, &request.into_inner()).map(ReceiverStream::new).map(Response::new)
    }

    type SaveSnapshotStream = save_snapshot::ChunkStream;

    async fn save_snapshot(
        &self,
        request: Request<pb::SaveSnapshotRequest>,
    ) -> Result<Response<Self::SaveSnapshotStream>, Status> {
        save_snapshot::save(&self.0, &request.into_inner()).await.map(Response::new)
    }

    async fn digest(
        &self,
        request: Request<pb::DigestRequest>,
    ) -> Result<Response<pb::DigestResponse>, Status> {
        log_export::digest_at(&self.0, &request.into_inner()).await.map(Response::new)
    }

    async fn get_limits(
        &self,
        request: Request<pb::GetLimitsRequest>,
    ) -> Result<Response<pb::GetLimitsResponse>, Status> {
        limits::get(&self.0, &request.into_inner()).await.map(Response::new)
    }

    async fn set_limits(
        &self,
        request: Request<pb::SetLimitsRequest>,
    ) -> Result<Response<pb::SetLimitsResponse>, Status> {
        limits::set(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn finish_upgrade(
        &self,
        mut request: Request<pb::FinishUpgradeRequest>,
    ) -> Result<Response<pb::FinishUpgradeResponse>, Status> {
        if let Some(mut leader) = self.remote_leader(&mut request).await? {
            return leader.finish_upgrade(forwarded_request(request)).await.map_err(peer_calls::call_error);
        }
        feature_level::finish(&self.0).await.map(Response::new)
    }
}

impl ClusterHandler {
    pub(crate) fn of(tracker: &JobTracker) -> ClusterHandler {
        ClusterHandler(tracker.clone())
    }

    async fn add(&self, peer_address: &str) -> Result<pb::AddNodeResponse, Status> {
        if self.0.options().single {
            let text = "this JobTracker has node.single, so it would start a second cluster after losing its disk; \
                        replace that setting with node.join, restart it, and then add the node";
            return Err(RpcError::not_applied(Reason::InvalidArgument, text).into());
        }
        let greeting = self.0.raft().handshake(peer_address, None, HANDSHAKE_TIMEOUT).await;
        let greeting = greeting
            .map_err(|error| RpcError::not_applied(Reason::NodeNotFound, error.describe_at(peer_address)))?;
        let ours = self.0.raft().identity().cluster();
        if greeting.cluster.is_some() && greeting.cluster != ours {
            let text =
                format!("{} belongs to another cluster; wipe its data directory first", greeting.member);
            return Err(RpcError::not_applied(Reason::InvalidArgument, text).into());
        }
        feature_level::check_joining_node(&self.0, &greeting)?;
        self.check_connections(&greeting.member).await?;
        self.check_majority(self.0.raft().metrics().voters).await?;
        let node = Some(address(&greeting.member));
        let name = greeting.member.node.name.clone();
        self.0.raft().add_learner(greeting.member).await.map_err(|error| membership_error_status(&error))?;
        self.0.record_audit_event(NoteKind::NodeAdded, name, peer_address).await;
        Ok(pb::AddNodeResponse { node })
    }

    async fn promote(&self, node: &str) -> Result<pb::PromoteNodeResponse, Status> {
        let learners = self.0.raft().metrics().learners;
        // Only a learner can be promoted, so a voter with the same name causes no ambiguity.
        let node = match learners.iter().filter(|learner| is_named(learner, node)).collect::<Vec<_>>()[..] {
            [learner] => learner.id,
            _ => self.find(node)?,
        };
        let name = self.name_of(node);
        if let Some(learner) = learners.iter().find(|learner| learner.id == node) {
            // A stopped learner of a quiet cluster does not lag, but as a voter it could cost the majority.
            let peer_address = &learner.node.peer_addr;
            self.0.raft().handshake(peer_address, Some(node), HANDSHAKE_TIMEOUT).await.map_err(|error| {
                let text = format!("cannot promote {name}: {}", error.describe_at(peer_address));
                RpcError::not_applied(Reason::NodeNotFound, text)
            })?;
            self.check_connections(learner).await?;
            let fitness = self.0.raft().fitness_of(node, UNREACHABLE_AFTER).await;
            if let Some(problem) = fitness.and_then(|it| it.problem_ignoring_space()) {
                return Err(RpcError::not_applied(
                    Reason::NodeBehind,
                    format!("cannot promote {name}: {problem}"),
                )
                .into());
            }
            self.check_majority([self.0.raft().metrics().voters, vec![learner.clone()]].concat()).await?;
        }
        self.0.raft().promote(node).await.map_err(|error| membership_error_status(&error))?;
        self.0.record_audit_event(NoteKind::NodePromoted, name, "").await;
        Ok(pb::PromoteNodeResponse { voters: self.voters() })
    }

    async fn remove(&self, node: &str) -> Result<pb::RemoveNodeResponse, Status> {
        let node = self.find(node)?;
        let mut remaining = self.0.raft().metrics().voters;
        remaining.retain(|voter| voter.id != node);
        self.check_majority(remaining).await?;
        let name = self.name_of(node);
        let _pause = if node == self.0.raft().id() { Some(self.0.deliver_dispatches().await) } else { None };
        self.0.raft().remove(node).await.map_err(|error| membership_error_status(&error))?;
        self.0.record_audit_event(NoteKind::NodeRemoved, name, format!("had the id {node}")).await;
        Ok(pb::RemoveNodeResponse { voters: self.voters() })
    }

    async fn check_connections(&self, joining: &Member) -> Result<(), Status> {
        let checked = self.0.raft().check_connections(joining).await;
        checked.map_err(|broken| RpcError::not_applied(Reason::NodeNotFound, broken.to_string()).into())
    }

    /// Responds to a transfer that changes nothing. A majority confirms the leader, which must be `expected`.
    async fn confirm_leader(&self, expected: Option<NodeId>) -> Result<pb::TransferLeaderResponse, Status> {
        linearize(&self.0).await?;
        let response = self.current_leader().await;
        let Some(other) = expected.filter(|expected| !names_leader(&response, *expected)) else {
            return Ok(response);
        };
        let text = format!(
            "an election overlapped with the transfer, and {} does not lead in term {}; request the transfer again",
            self.name_of(other),
            response.term
        );
        Err(RpcError::not_applied(Reason::NodeNotFound, text).into())
    }

    /// Returns the current leader. A node that has just transferred the leadership may learn of its successor
    /// a moment later.
    async fn current_leader(&self) -> pb::TransferLeaderResponse {
        let mut leadership = self.0.leadership();
        // After the timeout, the response reports that no leader is known.
        let _ =
            tokio::time::timeout(NEW_LEADER_TIMEOUT, leadership.wait_for(|seen| seen.leader.is_some())).await;
        let seen = leadership.borrow().clone();
        let leader = seen.leader.map(|leader| address(&Member { id: leader.id, node: leader.node }));
        pb::TransferLeaderResponse { leader, term: seen.term }
    }

    /// Finds a member by id or by name. A replacement may have the name of the member that it replaces.
    fn find(&self, name_or_id: &str) -> Result<NodeId, Status> {
        let metrics = self.0.raft().metrics();
        let members = metrics.voters.iter().chain(&metrics.learners);
        let found: Vec<&Member> = members.filter(|member| is_named(member, name_or_id)).collect();
        match found[..] {
            [member] => Ok(member.id),
            [] => {
                let text = format!(
                    "the cluster has no member with the name or id {name_or_id:?}; `raftsman cluster \
                     status` lists the members"
                );
                Err(RpcError::not_applied(Reason::NodeNotFound, text).into())
            }
            _ => {
                let describe = |member: &Member| {
                    let state = if is_responsive(&metrics, member.id) { "up" } else { "down" };
                    format!("{} ({state}, at {})", member.id, member.node.peer_addr)
                };
                let ids: Vec<String> = found.into_iter().map(describe).collect();
                let text = format!("several members are named {name_or_id:?}; use an id: {}", ids.join(", "));
                Err(RpcError::not_applied(Reason::InvalidArgument, text).into())
            }
        }
    }

    fn name_of(&self, node: NodeId) -> String {
        let metrics = self.0.raft().metrics();
        let mut members = metrics.voters.iter().chain(&metrics.learners);
        members.find(|member| member.id == node).map_or(node.to_string(), |member| member.node.name.clone())
    }

    async fn best_successor(&self) -> Result<NodeId, Status> {
        // A new leader first needs responses to its heartbeats.
        poll_until(|| self.0.raft().best_successor()).await;
        let Some(best) = self.0.raft().live_successor().await else {
            let text = "cannot transfer the leadership: no other voter is reachable and fit; check `raftsman cluster status`";
            return Err(RpcError::not_applied(Reason::NodeNotFound, text).into());
        };
        self.check_successor(best).await
    }

    /// Checks that a member is reachable and can take over. A leader accepts no commands during a transfer, so
    /// it must not wait for an unreachable successor.
    async fn check_successor(&self, node: NodeId) -> Result<NodeId, Status> {
        let wanted = self.name_of(node);
        let replicates =
            poll_until(|| is_responsive(&self.0.raft().metrics(), node).then_some(())).await.is_some();
        let is_learner = self.0.raft().metrics().learners.iter().any(|learner| learner.id == node);
        let problem = match self.0.raft().transfer_obstacle(node).await {
            _ if is_learner => "it is a learner, and must be promoted first".to_owned(),
            Some(problem) => problem,
            None if replicates => return Ok(node),
            None => "it does not respond".to_owned(),
        };
        let text = format!(
            "cannot transfer the leadership to {wanted}: {problem}; check `raftsman cluster status` or choose \
             another voter"
        );
        Err(RpcError::not_applied(Reason::NodeNotFound, text).into())
    }

    /// Returns the sorted names of the voters.
    fn voters(&self) -> Vec<String> {
        let voters = self.0.raft().metrics().voters;
        let mut names: Vec<_> = voters.into_iter().map(|member| member.node.name).collect();
        names.sort();
        names
    }

    /// Checks that a majority of `voters`, the result of a membership change, is reachable and fit. Disk space does not count.
    async fn check_majority(&self, voters: Vec<Member>) -> Result<(), Status> {
        let problems = join_all(voters.iter().map(|voter| self.problem_of(voter))).await;
        let problems: Vec<String> = problems.into_iter().flatten().collect();
        let (fit, all) = (voters.len() - problems.len(), voters.len());
        if 2 * fit > all {
            return Ok(());
        }
        let summary = format!(
            "only {fit} of the {all} remaining voters are reachable and fit, which is not a majority"
        );
        let text =
            [vec![summary], problems, vec!["restore or replace voters first".to_owned()]].concat().join("; ");
        Err(RpcError::not_applied(Reason::MajorityAtRisk, text).into())
    }

    async fn problem_of(&self, member: &Member) -> Option<String> {
        let raft = self.0.raft();
        // A learner that was just added may not have acknowledged anything yet.
        let replicates =
            |metrics: NodeMetrics| is_responsive(&metrics, member.id) || metrics.learners.contains(member);
        let (replicates, fitness) = tokio::join!(
            poll_until(|| replicates(raft.metrics()).then_some(())),
            raft.fitness_of(member.id, UNREACHABLE_AFTER)
        );
        let problem = match fitness.map(|fitness| fitness.problem_ignoring_space()) {
            Some(Some(problem)) => problem,
            Some(None) if replicates.is_some() => return None,
            Some(None) | None => "it does not respond".to_owned(),
        };
        Some(format!("{}: {problem}", member.node.name))
    }

    /// Connects to the leader if another node leads. A call that was already forwarded is rejected instead of
    /// forwarded again. Without a leader the call fails, because the local membership may be outdated.
    async fn remote_leader<T>(
        &self,
        request: &mut Request<T>,
    ) -> Result<Option<ClusterServiceClient<tonic::transport::Channel>>, Status> {
        if self.0.raft().identity().cluster().is_none() {
            return Err(command_error(CommandError::NotInitialized).into());
        }
        let leader = poll_until(|| self.0.raft().live_leader()).await;
        let Leader { id, node, .. } = leader.ok_or_else(|| command_error(CommandError::NoLeader))?;
        if id == self.0.raft().id() {
            return Ok(None);
        }
        if peer_calls::is_forwarded(request) {
            return Err(RpcError::not_applied(
                Reason::NotLeader,
                "the call was forwarded to a JobTracker that is not the leader; retry",
            )
            .into());
        }
        let failed = |error: tonic::transport::Error| {
            let text = format!(
                "the leader at {} is not reachable: {error}; retry, or check its client address",
                node.client_addr
            );
            Status::from(RpcError::not_applied(Reason::NoLeader, text))
        };
        let channel = peer_calls::connect(&self.0, &node.client_addr).await.map_err(failed)?;
        peer_calls::announce(&self.0, &Member { id, node }, request).await;
        Ok(Some(ClusterServiceClient::new(channel)))
    }
}

/// Polls `check` until it returns a value or the timeout expires. A new leader needs a moment to receive
/// responses from its members.
async fn poll_until<T>(check: impl Fn() -> Option<T>) -> Option<T> {
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    let polling = async {
        loop {
            ticker.tick().await;
            if let Some(found) = check() {
                return found;
            }
        }
    };
    tokio::time::timeout(POLL_TIMEOUT, polling).await.ok()
}

/// Whether a member has responded to this leader recently.
fn is_responsive(metrics: &NodeMetrics, member: NodeId) -> bool {
    let is_recent = |silence: &Duration| *silence < UNREACHABLE_AFTER;
    member == metrics.id || metrics.time_since_ack.get(&member).is_some_and(is_recent)
}

fn names_leader(response: &pb::TransferLeaderResponse, node: NodeId) -> bool {
    response.leader.as_ref().is_some_and(|leader| leader.node_id == node.to_string())
}

fn is_named(member: &Member, name_or_id: &str) -> bool {
    member.node.name == name_or_id || member.id.to_string() == name_or_id
}

fn membership_error_status(error: &MembershipError) -> Status {
    let text = error.to_string();
    let reason = match error {
        MembershipError::NotLeader { .. } => Reason::NotLeader,
        MembershipError::InProgress => Reason::MembershipBusy,
        MembershipError::UnknownNode(_) => Reason::NodeNotFound,
        MembershipError::Lagging { .. } => Reason::NodeBehind,
        MembershipError::AlreadyInitialized | MembershipError::Rejected(_) => Reason::InvalidArgument,
        MembershipError::TransferFailed { .. } | MembershipError::Unknown => {
            return RpcError::unknown(Reason::OutcomeUnknown, text).into();
        }
        MembershipError::Stopped => Reason::ShuttingDown,
    };
    RpcError::not_applied(reason, text).into()
}
