//! Reads and changes the JobTrackers' log filters without a restart. The node that receives the call forwards
//! it to the others (one hop).
//!
//! The filters are not replicated. An unreachable node is reported in the response, and the other nodes are
//! still changed.

use std::time::Duration;

use futures_util::future::join_all;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::edge::wrong;
use super::relay::{self, is_relayed, relayed};
use crate::domain::{FieldError, Millis};
use crate::jobtracker::{Asking, JobTracker, in_the_same_name};
use crate::machine::audit::NoteOf;
use crate::process::{LogFilter, LogFilterNow};
use crate::raft::Member;
use crate::wire::pb::monitor_service_client::MonitorServiceClient;
use crate::wire::{Fault, Reason, duration, pb, read_duration};

type Other = MonitorServiceClient<Channel>;

/// The timeout of a call to another JobTracker.
const ASK_WITHIN: Duration = Duration::from_secs(2);
const KEEP_FOR_DEFAULT: Millis = Millis::from_secs(600);
const KEEP_FOR_MAX: Millis = Millis::from_secs(86_400);

pub(super) async fn get(
    tracker: &JobTracker,
    request: Request<pb::GetLogLevelRequest>,
) -> Result<pb::GetLogLevelResponse, Status> {
    let (others, here) = asked(tracker, is_relayed(&request), &request.get_ref().node)?;
    let own = here.then(|| own(tracker));
    let others = others.into_iter().map(|member| {
        let request = relayed(relay::with(&request, pb::GetLogLevelRequest::default()));
        one(tracker, member, |mut other: Other| async move {
            Ok(other.get_log_level(request).await?.into_inner().nodes)
        })
    });
    Ok(pb::GetLogLevelResponse { nodes: sorted(own, join_all(others).await) })
}

pub(super) async fn set(
    tracker: &JobTracker,
    request: Request<pb::SetLogLevelRequest>,
) -> Result<pb::SetLogLevelResponse, Status> {
    let (others, here) = asked(tracker, is_relayed(&request), &request.get_ref().node)?;
    let told = request.get_ref();
    let keep_for = keep_for(told.keep_for).map_err(|error| wrong(vec![error]))?;
    LogFilter::check(&told.filter).map_err(|problem| wrong(vec![FieldError::new("filter", problem)]))?;
    let own = here.then(|| change(tracker, &told.filter, keep_for));
    note(tracker, told);
    let others = others.into_iter().map(|member| {
        let mut request = relay::with(&request, told.clone());
        async move {
            relay::announce(tracker, &member, &mut request).await;
            let change = |mut other: Other| async move {
                Ok(other.set_log_level(relayed(request)).await?.into_inner().nodes)
            };
            one(tracker, member, change).await
        }
    });
    Ok(pb::SetLogLevelResponse { nodes: sorted(own, join_all(others).await) })
}

/// Records the change in the audit log, on the JobTracker that first received the call. It does not wait for
/// the commit, because logs are needed most when there is no leader.
fn note(tracker: &JobTracker, told: &pb::SetLogLevelRequest) {
    if Asking::now().is_some_and(|asking| asking.is_relayed) {
        return;
    }
    let filter = if told.filter.is_empty() { "as configured" } else { &told.filter };
    let (tracker, node, filter) = (tracker.clone(), told.node.clone(), filter.to_owned());
    tokio::spawn(in_the_same_name(async move { tracker.note(NoteOf::LogLevelSet, node, filter).await }));
}

/// Returns the other JobTrackers that the call targets, and whether it targets this one.
fn asked(tracker: &JobTracker, relayed: bool, node: &str) -> Result<(Vec<Member>, bool), Status> {
    let metrics = tracker.raft().metrics();
    let is_meant = |name: &str, id: String| node.is_empty() || node == name || node == id;
    let here = relayed || is_meant(tracker.name(), metrics.id.to_string());
    if relayed {
        return Ok((Vec::new(), here));
    }
    let members = metrics.voters.into_iter().chain(metrics.learners).filter(|member| member.id != metrics.id);
    let others: Vec<Member> =
        members.filter(|member| is_meant(&member.node.name, member.id.to_string())).collect();
    if others.is_empty() && !here {
        let text = format!("no JobTracker has the name or id {node:?}; `raftsman cluster status` lists the members");
        return Err(Fault::not_applied(Reason::NodeNotFound, text).into());
    }
    Ok((others, here))
}

fn keep_for(span: Option<prost_types::Duration>) -> Result<Duration, FieldError> {
    let wrong = |problem: String| FieldError::new("keep_for", problem);
    let span = span.map(read_duration).transpose().map_err(|problem| wrong(problem.to_string()))?;
    let span = span.unwrap_or(KEEP_FOR_DEFAULT);
    if span == Millis::ZERO || span > KEEP_FOR_MAX {
        return Err(wrong(format!("is {span}; must be more than zero and at most {KEEP_FOR_MAX}")));
    }
    Ok(span.into())
}

fn change(tracker: &JobTracker, filter: &str, keep_for: Duration) -> pb::NodeLogLevel {
    let Some(log) = LogFilter::of_this_process() else { return own(tracker) };
    let problem = match filter {
        "" => {
            log.restore();
            None
        }
        filter => log.change(filter, keep_for).err(),
    };
    pb::NodeLogLevel { problem: problem.unwrap_or_default(), ..own(tracker) }
}

fn own(tracker: &JobTracker) -> pb::NodeLogLevel {
    let node = tracker.name().to_owned();
    let Some(log) = LogFilter::of_this_process() else {
        return pb::NodeLogLevel { node, problem: "logging is controlled by the process that embeds this JobTracker".into(), ..Default::default() };
    };
    let LogFilterNow { filter, configured, stays } = log.now();
    let stays = stays.map(|stays| duration(stays.into()));
    pb::NodeLogLevel { node, filter, configured_filter: configured, stays, problem: String::new() }
}

/// Calls another JobTracker. A failure is returned in the `problem` field.
async fn one<Asked>(
    tracker: &JobTracker,
    member: Member,
    ask: impl FnOnce(Other) -> Asked,
) -> pb::NodeLogLevel
where
    Asked: Future<Output = Result<Vec<pb::NodeLogLevel>, Status>>,
{
    let answer = async {
        let channel = relay::connect(tracker, &member.node.client_addr).await;
        let channel = channel.map_err(|error| error.to_string())?;
        ask(Other::new(channel)).await.map_err(|status| status.message().to_owned())
    };
    let answer = tokio::time::timeout(ASK_WITHIN, answer).await;
    let answer = answer.unwrap_or_else(|_| Err("the request timed out".into()));
    match answer.map(|nodes| nodes.into_iter().next()) {
        Ok(Some(node)) => node,
        Ok(None) => silent(member, "the response contains no log level".into()),
        Err(problem) => silent(member, problem),
    }
}

fn silent(member: Member, problem: String) -> pb::NodeLogLevel {
    pb::NodeLogLevel { node: member.node.name, problem, ..Default::default() }
}

fn sorted(own: Option<pb::NodeLogLevel>, others: Vec<pb::NodeLogLevel>) -> Vec<pb::NodeLogLevel> {
    let mut all: Vec<pb::NodeLogLevel> = own.into_iter().chain(others).collect();
    all.sort_by(|one, other| one.node.cmp(&other.node));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_lasts_ten_minutes_unless_told_and_a_day_at_most() {
        let asked = |span: Millis| keep_for(Some(duration(span))).map_err(|error| error.field);
        assert_eq!(keep_for(None), Ok(Duration::from_secs(600)));
        assert_eq!(asked(Millis::from_secs(5)), Ok(Duration::from_secs(5)));
        assert_eq!(asked(Millis::ZERO), Err("keep_for".into()));
        assert_eq!(asked(Millis::from_secs(86_401)), Err("keep_for".into()));
    }
}
