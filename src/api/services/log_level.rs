//! Reads and changes the JobTrackers' log filters without a restart. The node that receives the call forwards
//! it to the others (one hop).
//!
//! The filters are not replicated. An unreachable node is reported in the response, and the other nodes are
//! still changed.

use std::time::Duration;

use futures_util::future::join_all;
use raftsman_domain::{FieldError, Millis};
use raftsman_jobtracker::{CallerContext, JobTracker, with_current_caller};
use raftsman_platform::{LogFilter, LogFilterStatus};
use raftsman_protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman_protocol::{Reason, RpcError, duration, pb, read_duration};
use raftsman_raft::Member;
use raftsman_state_machine::schema::audit::NoteKind;
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::common::handler_support::invalid_argument;
use crate::forwarding::peer_calls::{self, forwarded_request, is_forwarded};

type PeerClient = MonitorServiceClient<Channel>;

/// The timeout of a call to another JobTracker.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const KEEP_FOR_DEFAULT: Millis = Millis::from_secs(600);
const KEEP_FOR_MAX: Millis = Millis::from_secs(86_400);

pub(crate) async fn get(
    tracker: &JobTracker,
    request: Request<pb::GetLogLevelRequest>,
) -> Result<pb::GetLogLevelResponse, Status> {
    let (others, here) = target_nodes(tracker, is_forwarded(&request), &request.get_ref().node)?;
    let local = here.then(|| local_level(tracker));
    let others = others.into_iter().map(|member| {
        let request =
            forwarded_request(peer_calls::with_message(&request, pb::GetLogLevelRequest::default()));
        call_peer(tracker, member, |mut other: PeerClient| async move {
            Ok(other.get_log_level(request).await?.into_inner().nodes)
        })
    });
    Ok(pb::GetLogLevelResponse { nodes: sorted(local, join_all(others).await) })
}

pub(crate) async fn set(
    tracker: &JobTracker,
    request: Request<pb::SetLogLevelRequest>,
) -> Result<pb::SetLogLevelResponse, Status> {
    let (others, here) = target_nodes(tracker, is_forwarded(&request), &request.get_ref().node)?;
    let args = request.get_ref();
    let keep_for = keep_for(args.keep_for).map_err(|error| invalid_argument(vec![error]))?;
    LogFilter::check(&args.filter)
        .map_err(|problem| invalid_argument(vec![FieldError::new("filter", problem)]))?;
    let local = here.then(|| change(tracker, &args.filter, keep_for));
    audit_change(tracker, args);
    let others = others.into_iter().map(|member| {
        let mut request = peer_calls::with_message(&request, args.clone());
        async move {
            peer_calls::announce(tracker, &member, &mut request).await;
            let change = |mut other: PeerClient| async move {
                Ok(other.set_log_level(forwarded_request(request)).await?.into_inner().nodes)
            };
            call_peer(tracker, member, change).await
        }
    });
    Ok(pb::SetLogLevelResponse { nodes: sorted(local, join_all(others).await) })
}

/// Records the change in the audit log, on the JobTracker that first received the call. It does not wait for
/// the commit, because logs are needed most when there is no leader.
fn audit_change(tracker: &JobTracker, args: &pb::SetLogLevelRequest) {
    if CallerContext::current().is_some_and(|context| context.is_forwarded) {
        return;
    }
    let filter = if args.filter.is_empty() { "as configured" } else { &args.filter };
    let (tracker, node, filter) = (tracker.clone(), args.node.clone(), filter.to_owned());
    tokio::spawn(with_current_caller(async move {
        tracker.record_audit_event(NoteKind::LogLevelSet, node, filter).await
    }));
}

/// Returns the other JobTrackers that the call targets, and whether it targets this one.
fn target_nodes(tracker: &JobTracker, relayed: bool, node: &str) -> Result<(Vec<Member>, bool), Status> {
    let metrics = tracker.raft().metrics();
    let is_target = |name: &str, id: String| node.is_empty() || node == name || node == id;
    let here = relayed || is_target(tracker.name(), metrics.id.to_string());
    if relayed {
        return Ok((Vec::new(), here));
    }
    let members = metrics.voters.into_iter().chain(metrics.learners).filter(|member| member.id != metrics.id);
    let others: Vec<Member> =
        members.filter(|member| is_target(&member.node.name, member.id.to_string())).collect();
    if others.is_empty() && !here {
        let text =
            format!("no JobTracker has the name or id {node:?}; `raftsman cluster status` lists the members");
        return Err(RpcError::not_applied(Reason::NodeNotFound, text).into());
    }
    Ok((others, here))
}

fn keep_for(period: Option<prost_types::Duration>) -> Result<Duration, FieldError> {
    let invalid = |problem: String| FieldError::new("keep_for", problem);
    let period = period.map(read_duration).transpose().map_err(|problem| invalid(problem.to_string()))?;
    let period = period.unwrap_or(KEEP_FOR_DEFAULT);
    if period == Millis::ZERO || period > KEEP_FOR_MAX {
        return Err(invalid(format!("is {period}; must be more than zero and at most {KEEP_FOR_MAX}")));
    }
    Ok(period.into())
}

fn change(tracker: &JobTracker, filter: &str, keep_for: Duration) -> pb::NodeLogLevel {
    let Some(log) = LogFilter::global() else { return local_level(tracker) };
    let problem = match filter {
        "" => {
            log.restore();
            None
        }
        filter => log.change(filter, keep_for).err(),
    };
    pb::NodeLogLevel { problem: problem.unwrap_or_default(), ..local_level(tracker) }
}

fn local_level(tracker: &JobTracker) -> pb::NodeLogLevel {
    let node = tracker.name().to_owned();
    let Some(log) = LogFilter::global() else {
        return pb::NodeLogLevel {
            node,
            problem: "logging is controlled by the process that embeds this JobTracker".into(),
            ..Default::default()
        };
    };
    let LogFilterStatus { filter, configured, remaining } = log.status();
    let remaining = remaining.map(|remaining| duration(remaining.into()));
    pb::NodeLogLevel { node, filter, configured_filter: configured, stays: remaining, problem: String::new() }
}

/// Calls another JobTracker. A failure is returned in the `problem` field.
async fn call_peer<Call>(
    tracker: &JobTracker,
    member: Member,
    call: impl FnOnce(PeerClient) -> Call,
) -> pb::NodeLogLevel
where
    Call: Future<Output = Result<Vec<pb::NodeLogLevel>, Status>>,
{
    let response = async {
        let channel = peer_calls::connect(tracker, &member.node.client_addr).await;
        let channel = channel.map_err(|error| error.to_string())?;
        call(PeerClient::new(channel)).await.map_err(|status| status.message().to_owned())
    };
    let response = tokio::time::timeout(PEER_TIMEOUT, response).await;
    let response = response.unwrap_or_else(|_| Err("the request timed out".into()));
    match response.map(|nodes| nodes.into_iter().next()) {
        Ok(Some(node)) => node,
        Ok(None) => failed_node(member, "the response contains no log level".into()),
        Err(problem) => failed_node(member, problem),
    }
}

fn failed_node(member: Member, problem: String) -> pb::NodeLogLevel {
    pb::NodeLogLevel { node: member.node.name, problem, ..Default::default() }
}

fn sorted(local: Option<pb::NodeLogLevel>, others: Vec<pb::NodeLogLevel>) -> Vec<pb::NodeLogLevel> {
    let mut all: Vec<pb::NodeLogLevel> = local.into_iter().chain(others).collect();
    all.sort_by(|first, other| first.node.cmp(&other.node));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_lasts_ten_minutes_by_default_and_at_most_a_day() {
        let parse = |period: Millis| keep_for(Some(duration(period))).map_err(|error| error.field);
        assert_eq!(keep_for(None), Ok(Duration::from_secs(600)));
        assert_eq!(parse(Millis::from_secs(5)), Ok(Duration::from_secs(5)));
        assert_eq!(parse(Millis::ZERO), Err("keep_for".into()));
        assert_eq!(parse(Millis::from_secs(86_401)), Err("keep_for".into()));
    }
}
