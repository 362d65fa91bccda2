//! `NodeService`: lists JobTrackers, TaskTrackers, listening JobClients and their connection history, and
//! manages node groups.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use raftsman_domain::{FieldError, Identity, Labels, NodeGroup, Position};
use raftsman_jobtracker::{JobTracker, Subscription};
use raftsman_protocol::pb::node_service_client::NodeServiceClient;
use raftsman_protocol::pb::node_service_server::NodeService;
use raftsman_protocol::{Reason, RpcError, pb, timestamp};
use raftsman_raft::NodeMetrics;
use raftsman_state_machine::schema::command::{DeleteGroup, OfflineReason};
use raftsman_state_machine::schema::row::{NodeEvent, NodeType};
use raftsman_state_machine::{
    Command, GroupView, NodeEventFilter, NodeEventView, Reply, Rows, StateMachine, TrackerView,
};
use tonic::{Request, Response, Status};

use super::dispatch_controls;
use super::job::listing::{self, FilterErrors};
use super::job_client::listeners;
use crate::common::handler_support::{
    commit_info, invalid_argument, linearize_within, read, read_rows, rejection_status,
};
use crate::common::idempotency::IdempotencyKey;
use crate::common::pagination::{self, FilterFingerprint};
use crate::forwarding::peer_calls;

/// How long `GetUsableSlots` waits for a leader. Autoscalers poll with short timeouts, and should see the error.
const USABLE_SLOTS_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct NodeHandler(pub(crate) JobTracker);

impl NodeService for NodeHandler {
    async fn list_nodes(
        &self,
        request: Request<pb::ListNodesRequest>,
    ) -> Result<Response<pb::ListNodesResponse>, Status> {
        // Only the leader knows the listening JobClients and the details that TaskTrackers report about
        // themselves.
        if request.get_ref().consistency() != pb::Consistency::Stale {
            let forwarded = peer_calls::from_leader(&self.0, &request, |leader, request| async move {
                NodeServiceClient::new(leader).list_nodes(request).await
            });
            if let Some(forwarded) = forwarded.await {
                return Ok(forwarded);
            }
        }
        let request = request.into_inner();
        let without_paging = pb::ListNodesRequest {
            page_size: 0,
            page_token: String::new(),
            consistency: 0,
            ..request.clone()
        };
        let (filters, limit) =
            (FilterFingerprint::of("nodes", &without_paging), pagination::size(request.page_size));
        let after: Option<NodeCursor> = filters.parse_cursor(&request.page_token)?;
        let note = |machine: &StateMachine| machine.tables().load_snapshot();
        let (trackers, mark) = read_rows(&self.0, request.consistency, note, |rows, busy| {
            let mut trackers = Vec::new();
            for view in rows.trackers(&busy)? {
                trackers.push((rows.offered_labels(&view.node_group, &view.identity)?, view));
            }
            Ok(trackers)
        })
        .await?;
        let mut nodes = jobtrackers(&self.0.raft().metrics());
        nodes.extend(trackers.iter().map(|(labels, view)| tasktracker(&self.0, view, labels)));
        nodes.extend(listeners(&self.0).await.iter().map(jobclient));
        let identity_part = request.identity_contains.to_lowercase();
        let wanted = |node: &pb::Node| {
            (request.r#type == 0 || request.r#type == node.r#type)
                && (request.node_group.is_empty() || request.node_group == node.node_group)
                && (request.identity.is_empty() || request.identity == node.identity)
                && node.identity.to_lowercase().contains(&identity_part)
                && (!request.online_only || node.online)
        };
        nodes.retain(wanted);
        let (nodes, next) = one_page(nodes, after.as_ref(), limit);
        let next_page_token = next.map(|cursor| filters.token(&cursor)).unwrap_or_default();
        Ok(Response::new(pb::ListNodesResponse { nodes, next_page_token, read: mark }))
    }

    async fn list_node_events(
        &self,
        request: Request<pb::ListNodeEventsRequest>,
    ) -> Result<Response<pb::ListNodeEventsResponse>, Status> {
        let request = request.into_inner();
        let filter = event_filter(&request)?;
        let without_paging = pb::ListNodeEventsRequest {
            page_size: 0,
            page_token: String::new(),
            consistency: 0,
            ..request.clone()
        };
        let (filters, limit) =
            (FilterFingerprint::of("node events", &without_paging), pagination::size(request.page_size));
        let before: Option<Position> = filters.parse_cursor(&request.page_token)?;
        let read = |rows: &Rows<'_>, ()| rows.node_events(&filter, before, limit);
        let (found, mark) = read_rows(&self.0, request.consistency, |_| (), read).await?;
        let next_page_token = found.next.map(|position| filters.token(&position)).unwrap_or_default();
        let events = found.rows.iter().map(event).collect();
        Ok(Response::new(pb::ListNodeEventsResponse { events, next_page_token, read: mark }))
    }

    async fn list_node_groups(
        &self,
        request: Request<pb::ListNodeGroupsRequest>,
    ) -> Result<Response<pb::ListNodeGroupsResponse>, Status> {
        let request = request.into_inner();
        let mut errors = FilterErrors::default();
        let only = errors.name("node_group", &request.node_group, NodeGroup::new);
        let only = errors.finish(only)?;
        let note = |machine: &StateMachine| machine.tables().counts_snapshot();
        let (groups, mark) =
            read_rows(&self.0, request.consistency, note, |rows, counted| rows.groups(&counted)).await?;
        let wanted = groups.iter().filter(|view| only.as_ref().is_none_or(|only| *only == view.node_group));
        let node_groups = wanted.map(node_group).collect();
        Ok(Response::new(pb::ListNodeGroupsResponse { node_groups, read: mark }))
    }

    async fn get_usable_slots(
        &self,
        request: Request<pb::GetUsableSlotsRequest>,
    ) -> Result<Response<pb::GetUsableSlotsResponse>, Status> {
        let group = NodeGroup::new(request.into_inner().node_group).map_err(|e| invalid_argument(vec![e]))?;
        let query = |machine: &StateMachine| machine.tables().usable_slots_of(&group);
        linearize_within(&self.0, USABLE_SLOTS_TIMEOUT).await?;
        let (slots, mark) = read(&self.0, pb::Consistency::Stale.into(), query).await?;
        let Some(slots) = slots else {
            let text = format!("node group {group} has no job and no TaskTracker; check the name");
            return Err(RpcError::not_applied(Reason::GroupNotFound, text).into());
        };
        let count = |runs: u64| u32::try_from(runs).unwrap_or(u32::MAX);
        Ok(Response::new(pb::GetUsableSlotsResponse {
            usable_slots: count(slots.total()),
            executing: count(slots.executing),
            startable: count(slots.startable),
            read: mark.map(|mark| pb::ReadMark { consistency: pb::Consistency::Linearizable.into(), ..mark }),
        }))
    }

    async fn delete_node_group(
        &self,
        request: Request<pb::DeleteNodeGroupRequest>,
    ) -> Result<Response<pb::DeleteNodeGroupResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "delete_node_group", &request)?;
        let node_group = NodeGroup::new(request.name);
        let node_group =
            node_group.map_err(|e| invalid_argument(vec![FieldError::new("name", e.problem)]))?;
        let done = key.propose(&self.0, Command::DeleteGroup(DeleteGroup { node_group })).await?;
        match &done.reply {
            Reply::Rejected(rejection) => Err(rejection_status(&done, rejection)),
            _ => Ok(Response::new(pb::DeleteNodeGroupResponse { committed: commit_info(&done) })),
        }
    }

    async fn pause_group(
        &self,
        request: Request<pb::PauseGroupRequest>,
    ) -> Result<Response<pb::PauseGroupResponse>, Status> {
        dispatch_controls::pause(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn resume_group(
        &self,
        request: Request<pb::ResumeGroupRequest>,
    ) -> Result<Response<pb::ResumeGroupResponse>, Status> {
        dispatch_controls::resume(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn pause_all_groups(
        &self,
        request: Request<pb::PauseAllGroupsRequest>,
    ) -> Result<Response<pb::PauseAllGroupsResponse>, Status> {
        super::pauses::pause_all(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn resume_all_groups(
        &self,
        request: Request<pb::ResumeAllGroupsRequest>,
    ) -> Result<Response<pb::ResumeAllGroupsResponse>, Status> {
        super::pauses::resume_all(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn list_pauses(
        &self,
        request: Request<pb::ListPausesRequest>,
    ) -> Result<Response<pb::ListPausesResponse>, Status> {
        super::pauses::list(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn cancel_waiting(
        &self,
        request: Request<pb::CancelWaitingRequest>,
    ) -> Result<Response<pb::CancelWaitingResponse>, Status> {
        super::cancel_waiting::cancel_waiting(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn drain_task_tracker(
        &self,
        request: Request<pb::DrainTaskTrackerRequest>,
    ) -> Result<Response<pb::DrainTaskTrackerResponse>, Status> {
        dispatch_controls::drain(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn undrain_task_tracker(
        &self,
        request: Request<pb::UndrainTaskTrackerRequest>,
    ) -> Result<Response<pb::UndrainTaskTrackerResponse>, Status> {
        dispatch_controls::undrain(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn set_slots(
        &self,
        request: Request<pb::SetSlotsRequest>,
    ) -> Result<Response<pb::SetSlotsResponse>, Status> {
        dispatch_controls::set_slots(&self.0, request.into_inner()).await.map(Response::new)
    }
}

/// A node's sort position in the list. The id distinguishes two JobClients with the same identity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeCursor {
    node_type: i32,
    node_group: String,
    identity: String,
    id: String,
}

impl NodeCursor {
    fn of(node: &pb::Node) -> NodeCursor {
        let (node_group, identity) = (node.node_group.clone(), node.identity.clone());
        NodeCursor { node_type: node.r#type, node_group, identity, id: node.id.clone() }
    }
}

impl fmt::Display for NodeCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Names never contain a line break, so it can serve as the separator.
        write!(f, "{}\n{}\n{}\n{}", self.node_type, self.node_group, self.identity, self.id)
    }
}

impl FromStr for NodeCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<NodeCursor, ()> {
        let parts: Vec<&str> = text.split('\n').collect();
        let [node_type, node_group, identity, id] = parts[..] else { return Err(()) };
        let [node_group, identity, id] = [node_group, identity, id].map(str::to_owned);
        Ok(NodeCursor { node_type: node_type.parse().map_err(|_| ())?, node_group, identity, id })
    }
}

/// Returns the first `limit` nodes after a cursor, and the cursor of the last one if more nodes follow.
fn one_page(
    nodes: Vec<pb::Node>,
    after: Option<&NodeCursor>,
    limit: usize,
) -> (Vec<pb::Node>, Option<NodeCursor>) {
    let mut sorted: Vec<(NodeCursor, pb::Node)> =
        nodes.into_iter().map(|node| (NodeCursor::of(&node), node)).collect();
    sorted.retain(|(cursor, _)| after.is_none_or(|after| cursor > after));
    sorted.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    let next = sorted.get(limit).and_then(|_| Some(sorted[limit.checked_sub(1)?].0.clone()));
    (sorted.into_iter().take(limit).map(|(_, node)| node).collect(), next)
}

fn event_filter(request: &pb::ListNodeEventsRequest) -> Result<NodeEventFilter, Status> {
    let mut errors = FilterErrors::default();
    if pb::NodeType::try_from(request.r#type).is_err() {
        errors.add(
            "type",
            format!(
                "{} is not a node type that this JobTracker supports; choose another or upgrade the \
         JobTracker",
                request.r#type
            ),
        );
    }
    let filter = NodeEventFilter {
        node_type: match request.r#type() {
            pb::NodeType::Unspecified => None,
            pb::NodeType::Jobtracker => Some(NodeType::JobTracker),
            pb::NodeType::Tasktracker => Some(NodeType::TaskTracker),
            pb::NodeType::Jobclient => Some(NodeType::JobClient),
        },
        node_group: errors.name("node_group", &request.node_group, NodeGroup::new),
        identity: errors.name("identity", &request.identity, Identity::new),
        identity_part: request.identity_contains.to_lowercase(),
        online: request.online,
        at: errors.time_range("time", request.time),
    };
    errors.finish(filter)
}

fn event(view: &NodeEventView) -> pb::NodeEvent {
    let row = &view.row;
    let (online, reason) = match row.event {
        NodeEvent::Online => (true, pb::OfflineReason::Unspecified),
        NodeEvent::Offline(OfflineReason::Silent) => (false, pb::OfflineReason::Silent),
        NodeEvent::Offline(OfflineReason::Left) => (false, pb::OfflineReason::Left),
        NodeEvent::Offline(OfflineReason::Replaced) => (false, pb::OfflineReason::Replaced),
    };
    let (node_type, id) = match row.node_type {
        NodeType::JobTracker => (pb::NodeType::Jobtracker, row.id.to_string()),
        NodeType::TaskTracker => (pb::NodeType::Tasktracker, Position::from_u64(row.id).to_string()),
        NodeType::JobClient => (pb::NodeType::Jobclient, Position::from_u64(row.id).to_string()),
    };
    pb::NodeEvent {
        event_id: view.position.to_string(),
        time: Some(timestamp(row.at)),
        r#type: node_type.into(),
        node_group: row.node_group.as_ref().map(ToString::to_string).unwrap_or_default(),
        identity: row.identity.to_string(),
        id,
        online,
        offline_reason: reason.into(),
    }
}

fn node_group(view: &GroupView) -> pb::NodeGroup {
    pb::NodeGroup {
        name: view.node_group.to_string(),
        tasktrackers_online: view.trackers_online,
        tasktrackers_offline: view.trackers_offline,
        slots: view.slots,
        counts: Some(listing::counts(view)),
        paused: view.paused.as_ref().map(|pause| pb::Hold {
            all_groups: pause.is_of_all_groups,
            ..dispatch_controls::hold(&pause.hold)
        }),
        suspended_schedules: view.suspended_schedules,
    }
}

fn jobtrackers(metrics: &NodeMetrics) -> Vec<pb::Node> {
    let learner = |id| metrics.learners.iter().any(|member| member.id == id);
    let node = |member: &raftsman_raft::Member| pb::Node {
        r#type: pb::NodeType::Jobtracker.into(),
        identity: member.node.name.clone(),
        id: member.id.to_string(),
        online: member.id == metrics.id
            || metrics.time_since_ack.get(&member.id).is_none_or(|silence| silence.as_secs() < 2),
        host: member.node.client_addr.clone(),
        role: match () {
            () if metrics.leader == Some(member.id) => "leader",
            () if learner(member.id) => "learner",
            () => "follower",
        }
        .into(),
        ..pb::Node::default()
    };
    metrics.voters.iter().chain(&metrics.learners).map(node).collect()
}

fn tasktracker(tracker: &JobTracker, view: &TrackerView, labels: &Labels) -> pb::Node {
    let details = tracker.tasktracker_info().get(&view.node_group, &view.identity).unwrap_or_default();
    pb::Node {
        r#type: pb::NodeType::Tasktracker.into(),
        identity: view.identity.to_string(),
        node_group: view.node_group.to_string(),
        id: view.row.session.to_string(),
        online: view.row.is_online(),
        since_time: Some(timestamp(view.row.since)),
        capacity: view.row.slots.unwrap_or(view.row.capacity),
        own_capacity: view.row.slots.map_or(0, |_| view.row.capacity),
        excludes_commands: view.row.extension.traits.excludes_commands,
        draining: view.row.is_draining(),
        leaving: view.row.drained.as_ref().is_some_and(|drained| drained.leave),
        drained: view.row.drained.as_ref().map(|drained| dispatch_controls::hold(&drained.hold)),
        executing: u32::try_from(view.executing + view.continuing).unwrap_or(u32::MAX),
        kinds: view.row.kinds.iter().map(ToString::to_string).collect(),
        labels: labels.clone().into_iter().collect(),
        version: details.version,
        host: details.host,
        ..pb::Node::default()
    }
}

fn jobclient(listening: &Subscription) -> pb::Node {
    pb::Node {
        r#type: pb::NodeType::Jobclient.into(),
        identity: listening.identity.to_string(),
        node_group: listening.node_group.to_string(),
        id: format!("{:016x}", listening.incarnation),
        online: true,
        since_time: Some(timestamp(listening.since)),
        ..pb::Node::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(node_type: pb::NodeType, node_group: &str, identity: &str) -> pb::Node {
        pb::Node {
            r#type: node_type.into(),
            node_group: node_group.into(),
            identity: identity.into(),
            ..pb::Node::default()
        }
    }

    #[test]
    fn paging_is_stable_while_nodes_connect_and_disconnect() {
        let all = |workers: &[&str]| {
            let workers = workers.iter().map(|name| node(pb::NodeType::Tasktracker, "g", name));
            let others = [node(pb::NodeType::Jobclient, "", "a b"), node(pb::NodeType::Jobtracker, "", "n1")];
            workers.chain(others).collect::<Vec<_>>()
        };
        let names = |page: &[pb::Node]| page.iter().map(|node| node.identity.clone()).collect::<Vec<_>>();
        let (page, next) = one_page(all(&["w3", "w1", "w2"]), None, 2);
        assert_eq!(names(&page), ["n1", "w1"]);
        let next: NodeCursor =
            next.expect("more nodes follow").to_string().parse().expect("a printed cursor can be parsed");
        let (page, next) = one_page(all(&["w0", "w2", "w3"]), Some(&next), 3);
        assert_eq!(names(&page), ["w2", "w3", "a b"]);
        assert_eq!(next, None, "that was the last page");
        assert_eq!("1\nx".parse::<NodeCursor>(), Err(()));
    }
}
