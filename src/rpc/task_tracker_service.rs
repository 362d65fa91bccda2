//! `TaskTrackerService`: sessions and long polls. The leader serves them, and a follower forwards them to the
//! leader (one hop).

use std::future::ready;

use futures_util::StreamExt;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use super::access;
use super::at_leader::{Place, greeting, not_leader, place};
use super::polls::Polls;
use super::session_stream::{self, Responses};
use super::way::{Answering, Way, connect};
use super::{SESSION_BYTES_MAX, relay};
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::LeaderHandle;
use crate::raft::Leader;
use crate::wire::pb;
use crate::wire::pb::session_request::Message;
use crate::wire::pb::task_tracker_service_client::TaskTrackerServiceClient;
use crate::wire::pb::task_tracker_service_server::TaskTrackerService;

type Client = TaskTrackerServiceClient<Channel>;
type Answer<T> = Result<Response<T>, Status>;

pub(super) struct Sessions {
    tracker: JobTracker,
    polls: Polls,
    way: Way,
}

#[tonic::async_trait]
impl TaskTrackerService for Sessions {
    type SessionStream = Responses;

    async fn session(&self, request: Request<Streaming<pb::SessionRequest>>) -> Answer<Responses> {
        match place(&self.tracker).await? {
            Place::Here(leader) => self.attach(leader, request).await.map(Response::new),
            Place::At(_) if relay::is_relayed(&request) => {
                Err(not_leader("the call was forwarded to a JobTracker that is not the leader; retry"))
            }
            Place::At(leader) => self.relay(&leader, request).await.map(Response::new),
        }
    }

    async fn poll(&self, request: Request<pb::PollRequest>) -> Answer<pb::PollResponse> {
        match self.way.answering(&request).await? {
            Answering::Here(leader) => {
                let kinds = access::kinds(&self.tracker, &request, &request.get_ref().kinds)?;
                let poll = pb::PollRequest { kinds, ..request.into_inner() };
                self.polls.poll(&leader, poll).await.map(Response::new)
            }
            Answering::Elsewhere(leader) => {
                client(leader).poll(relay::relayed(request)).await.map_err(relay::failed)
            }
        }
    }

    async fn report(&self, request: Request<pb::ReportRequest>) -> Answer<pb::ReportResponse> {
        match self.way.answering(&request).await? {
            Answering::Here(_) => self.polls.report(request.into_inner()).await.map(Response::new),
            Answering::Elsewhere(leader) => {
                client(leader).report(relay::relayed(request)).await.map_err(relay::failed)
            }
        }
    }

    async fn complete(&self, request: Request<pb::CompleteRequest>) -> Answer<pb::CompleteResponse> {
        match self.way.answering(&request).await? {
            Answering::Here(_) => self.polls.complete(request.into_inner()).await.map(Response::new),
            Answering::Elsewhere(leader) => {
                client(leader).complete(relay::relayed(request)).await.map_err(relay::failed)
            }
        }
    }

    async fn r#return(&self, request: Request<pb::ReturnRequest>) -> Answer<pb::ReturnResponse> {
        match self.way.answering(&request).await? {
            Answering::Here(_) => self.polls.give_back(request.into_inner()).await.map(Response::new),
            Answering::Elsewhere(leader) => {
                client(leader).r#return(relay::relayed(request)).await.map_err(relay::failed)
            }
        }
    }
}

impl Sessions {
    pub(super) fn of(tracker: &JobTracker) -> Sessions {
        Sessions { tracker: tracker.clone(), polls: Polls::of(tracker), way: Way::of(tracker) }
    }

    async fn attach(
        &self,
        leader: LeaderHandle,
        mut request: Request<Streaming<pb::SessionRequest>>,
    ) -> Result<Responses, Status> {
        let hello = greeting(request.get_mut(), |first| match first.message? {
            Message::Hello(hello) => Some(hello),
            _ => None,
        });
        let mut hello = hello.await?;
        access::check_group(&self.tracker, &request, &hello.node_group)?;
        hello.kinds = access::kinds(&self.tracker, &request, &hello.kinds)?;
        session_stream::open(&self.tracker, leader, hello, request.into_inner())
    }

    async fn relay(
        &self,
        leader: &Leader,
        request: Request<Streaming<pb::SessionRequest>>,
    ) -> Result<Responses, Status> {
        let until_wrong = |messages: Streaming<pb::SessionRequest>| {
            messages.take_while(|m| ready(m.is_ok())).filter_map(|m| ready(m.ok()))
        };
        let request = relay::relayed(request.map(until_wrong));
        let mut client = client(connect(&self.tracker, leader).await?);
        let responses = client.session(request).await.map_err(relay::stream_failed)?.into_inner();
        let responses = responses.map(|response| response.map_err(relay::stream_failed));
        Ok(Box::pin(responses.take_until(self.tracker.stopping().clone().cancelled_owned())))
    }
}

fn client(channel: Channel) -> Client {
    TaskTrackerServiceClient::new(channel)
        .max_decoding_message_size(SESSION_BYTES_MAX)
        .max_encoding_message_size(SESSION_BYTES_MAX)
}
