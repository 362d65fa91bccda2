//! `TaskTrackerService`: sessions and long polls. The leader serves them, and a follower forwards them to the
//! leader (one hop). Every JobTracker serves the calls for items, inputs and checkpoints itself.

use std::future::ready;
use std::time::Duration;

use futures_util::StreamExt;
use raftsman_domain::ExecutionId;
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_protocol::limits::SESSION_BYTES_MAX;
use raftsman_protocol::pb::session_request::Message;
use raftsman_protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman_protocol::pb::task_tracker_service_server::TaskTrackerService;
use raftsman_protocol::{PROCESS_HEADER, pb};
use raftsman_raft::{LEADER_REPLACED, Leader};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::auth::middleware;
use crate::common::handler_support::linearize;
use crate::forwarding::leader_location::{LeaderLocation, locate_leader, not_leader, read_hello};
use crate::forwarding::leader_router::{LeaderRouter, Route, connect};
use crate::forwarding::peer_calls;
use crate::long_poll::tasktracker::{TaskTrackerPolls, process_number};
use crate::services::workflow::{checkpoints, execution};
use crate::streams::session_stream::{self, Responses};

/// How long a stopping follower keeps relaying a stream that the leader has not closed.
const RELAY_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

type Client = TaskTrackerServiceClient<Channel>;
type RpcResult<T> = Result<Response<T>, Status>;

pub(crate) struct TaskTrackerHandler {
    tracker: JobTracker,
    polls: TaskTrackerPolls,
    router: LeaderRouter,
}

impl TaskTrackerService for TaskTrackerHandler {
    type SessionStream = Responses;

    async fn session(&self, request: Request<Streaming<pb::SessionRequest>>) -> RpcResult<Responses> {
        match locate_leader(&self.tracker).await? {
            LeaderLocation::Local(leader) => self.attach(leader, request).await.map(Response::new),
            LeaderLocation::Remote(_) if peer_calls::is_forwarded(&request) => {
                Err(not_leader("the call was forwarded to a JobTracker that is not the leader; retry"))
            }
            LeaderLocation::Remote(leader) => self.forward_session(&leader, request).await.map(Response::new),
        }
    }

    async fn poll(&self, request: Request<pb::PollRequest>) -> RpcResult<pb::PollResponse> {
        let process = process_number(&request)?;
        match self.router.route(&request).await? {
            Route::Local(leader) => {
                let kinds = middleware::allowed_kinds(&self.tracker, &request, &request.get_ref().kinds)?;
                let poll = pb::PollRequest { kinds, ..request.into_inner() };
                self.polls.poll(&leader, poll, process, &CancellationToken::new()).await.map(Response::new)
            }
            Route::Remote(leader) => {
                let mut request = peer_calls::forwarded_request(request);
                request.metadata_mut().insert(PROCESS_HEADER, process.into());
                Box::pin(leader.wait(client(leader.channel()).poll(request))).await
            }
        }
    }

    async fn poll_many(&self, mut request: Request<pb::PollManyRequest>) -> RpcResult<pb::PollManyResponse> {
        let process = process_number(&request)?;
        match self.router.route(&request).await? {
            Route::Local(leader) => {
                let mut polls = std::mem::take(&mut request.get_mut().polls);
                for poll in &mut polls {
                    poll.kinds = middleware::allowed_kinds(&self.tracker, &request, &poll.kinds)?;
                }
                self.polls.poll_many(&leader, polls, process).await.map(Response::new)
            }
            Route::Remote(leader) => {
                let mut request = peer_calls::forwarded_request(request);
                request.metadata_mut().insert(PROCESS_HEADER, process.into());
                Box::pin(leader.wait(client(leader.channel()).poll_many(request))).await
            }
        }
    }

    async fn report(&self, request: Request<pb::ReportRequest>) -> RpcResult<pb::ReportResponse> {
        let newest = request.get_ref().logs.iter().map(|lines| lines.execution).max();
        match self.route_report(&request, newest).await? {
            Route::Local(_) => self.polls.report(request.into_inner()).await.map(Response::new),
            Route::Remote(leader) => {
                Box::pin(leader.wait(client(leader.channel()).report(peer_calls::forwarded_request(request))))
                    .await
            }
        }
    }

    async fn complete(&self, request: Request<pb::CompleteRequest>) -> RpcResult<pb::CompleteResponse> {
        let pb::CompleteRequest { results, marks, .. } = request.get_ref();
        let newest = results.iter().map(|result| result.execution).chain(marks.iter().copied()).max();
        match self.route_report(&request, newest).await? {
            Route::Local(_) => {
                let request = request.into_inner();
                let marking = checkpoints::mark(&self.tracker, &request);
                self.polls.complete(request, marking).await.map(Response::new)
            }
            Route::Remote(leader) => {
                Box::pin(
                    leader.wait(client(leader.channel()).complete(peer_calls::forwarded_request(request))),
                )
                .await
            }
        }
    }

    async fn r#return(&self, request: Request<pb::ReturnRequest>) -> RpcResult<pb::ReturnResponse> {
        let newest = request.get_ref().executions.iter().copied().max();
        match self.route_report(&request, newest).await? {
            Route::Local(_) => self.polls.return_executions(request.into_inner()).await.map(Response::new),
            Route::Remote(leader) => {
                Box::pin(
                    leader.wait(client(leader.channel()).r#return(peer_calls::forwarded_request(request))),
                )
                .await
            }
        }
    }

    async fn emit(&self, request: Request<pb::EmitRequest>) -> RpcResult<pb::EmitResponse> {
        execution::emit(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn write_checkpoint(
        &self,
        request: Request<pb::WriteCheckpointRequest>,
    ) -> RpcResult<pb::WriteCheckpointResponse> {
        checkpoints::write(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn read_checkpoints(
        &self,
        request: Request<pb::ReadCheckpointsRequest>,
    ) -> RpcResult<pb::ReadCheckpointsResponse> {
        checkpoints::read(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn read_inputs(
        &self,
        request: Request<pb::ReadInputsRequest>,
    ) -> RpcResult<pb::ReadInputsResponse> {
        execution::read_inputs(&self.tracker, request.into_inner()).await.map(Response::new)
    }
}

impl TaskTrackerHandler {
    pub(crate) fn of(tracker: &JobTracker) -> TaskTrackerHandler {
        TaskTrackerHandler {
            tracker: tracker.clone(),
            polls: TaskTrackerPolls::of(tracker),
            router: LeaderRouter::of(tracker),
        }
    }

    /// Routes a report about executions, of which `newest` has the highest id.
    async fn route_report<T>(&self, request: &Request<T>, newest: Option<u64>) -> Result<Route<'_>, Status> {
        let route = self.router.route(request).await?;
        let is_ahead = |execution| self.tracker.is_behind_execution(ExecutionId::from_u64(execution));
        if matches!(route, Route::Local(_)) && newest.is_some_and(is_ahead) {
            Box::pin(linearize(&self.tracker)).await?;
            return self.router.route(request).await;
        }
        Ok(route)
    }

    async fn attach(
        &self,
        leader: LeaderHandle,
        mut request: Request<Streaming<pb::SessionRequest>>,
    ) -> Result<Responses, Status> {
        let hello = read_hello(request.get_mut(), |first| match first.message? {
            Message::Hello(hello) => Some(hello),
            _ => None,
        });
        let mut hello = hello.await?;
        middleware::check_group(&self.tracker, &request, &hello.node_group)?;
        hello.kinds = middleware::allowed_kinds(&self.tracker, &request, &hello.kinds)?;
        session_stream::open(&self.tracker, leader, hello, request.into_inner(), None)
    }

    async fn forward_session(
        &self,
        leader: &Leader,
        request: Request<Streaming<pb::SessionRequest>>,
    ) -> Result<Responses, Status> {
        // A stopping follower ends only the requests. The leader then closes the responses behind its last push.
        let stopping = self.tracker.stopping().clone().cancelled_owned();
        let until_error = |messages: Streaming<pb::SessionRequest>| {
            messages.take_while(|m| ready(m.is_ok())).filter_map(|m| ready(m.ok())).take_until(stopping)
        };
        let request = peer_calls::forwarded_request(request.map(until_error));
        let mut client = client(connect(&self.tracker, leader).await?);
        let opened = self.tracker.raft().unless_replaced(leader, client.session(request)).await;
        let responses =
            opened.ok_or_else(|| not_leader(LEADER_REPLACED))?.map_err(peer_calls::stream_error)?;
        let responses = responses.into_inner().map(|response| response.map_err(peer_calls::stream_error));
        let (tracker, leader) = (self.tracker.clone(), leader.clone());
        let ended = async move {
            let drained = async {
                tracker.stopping().cancelled().await;
                tokio::time::sleep(RELAY_DRAIN_TIMEOUT).await;
            };
            tracker.raft().unless_replaced(&leader, drained).await
        };
        Ok(Box::pin(responses.take_until(ended)))
    }
}

fn client(channel: Channel) -> Client {
    TaskTrackerServiceClient::new(channel)
        .max_decoding_message_size(SESSION_BYTES_MAX)
        .max_encoding_message_size(SESSION_BYTES_MAX)
}
