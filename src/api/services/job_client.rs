//! `JobClientService`: delivers feedback to JobClients, and lets operators list, retry and drop
//! unacknowledged feedback.
//!
//! Only the leader serves listener streams: a follower rejects them with NOT_LEADER, and the SDK reconnects
//! to the leader. Any node accepts long polls.

use std::pin::Pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use raftsman_domain::NodeGroup;
use raftsman_jobtracker::leader::{AdmissionQueue, LeaderHandle, ToLeader};
use raftsman_jobtracker::session_messages::ToClient;
use raftsman_jobtracker::{CallerContext, Committed, JobTracker, Subscription};
use raftsman_protocol::limits::SESSION_BYTES_MAX;
use raftsman_protocol::pb;
use raftsman_protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman_protocol::pb::job_client_service_server::JobClientService;
use raftsman_protocol::pb::listen_request::Message;
use raftsman_protocol::pb::listen_response::Message as ResponseMessage;
use raftsman_state_machine::schema::command::{FeedbackDrop, FeedbackRetry, FeedbackSelector};
use raftsman_state_machine::schema::limits::FEEDBACK_BATCH_MAX;
use raftsman_state_machine::schema::row::FeedbackGroupRow;
use raftsman_state_machine::{Command, Reply, Rows};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::auth::feedback_scope;
use crate::auth::middleware;
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, read_rows, rejection_status,
};
use crate::common::idempotency::IdempotencyKey;
use crate::common::pagination;
use crate::common::stream_errors::{ErrorSender, unwrap_message, with_error_channel};
use crate::forwarding::leader_location::{LeaderLocation, locate_leader, not_leader, read_hello};
use crate::forwarding::leader_router::{LeaderRouter, Route};
use crate::forwarding::peer_calls;
use crate::long_poll::feedback::FeedbackPolls;
use crate::streams::feedback_messages::{
    OUTBOX_MESSAGES_MAX, feedback, parse_client_message, parse_feedback_poll, parse_listen_hello, selection,
    stored_feedback, weight,
};

pub(crate) struct JobClientHandler {
    tracker: JobTracker,
    feedback_polls: FeedbackPolls,
    router: LeaderRouter,
}

type Responses = Pin<Box<dyn Stream<Item = Result<pb::ListenResponse, Status>> + Send>>;

impl JobClientService for JobClientHandler {
    type ListenStream = Responses;

    async fn listen(
        &self,
        request: Request<Streaming<pb::ListenRequest>>,
    ) -> Result<Response<Self::ListenStream>, Status> {
        match locate_leader(&self.tracker).await? {
            LeaderLocation::Local(leader) => self.attach(leader, request).await.map(Response::new),
            LeaderLocation::Remote(leader) => {
                let (address, name) = (&leader.node.client_addr, &leader.node.name);
                Err(not_leader(&format!(
                    "only the leader serves feedback streams; connect to {address} ({name})"
                )))
            }
        }
    }

    async fn hear(&self, request: Request<pb::HearRequest>) -> Result<Response<pb::HearResponse>, Status> {
        middleware::check_group(&self.tracker, &request, &request.get_ref().node_group)?;
        match self.router.route(&request).await? {
            Route::Local(leader) => {
                let poll = parse_feedback_poll(request.into_inner(), self.tracker.now())
                    .map_err(invalid_argument)?;
                self.feedback_polls.poll(&leader, &poll).await.map(Response::new)
            }
            Route::Remote(leader) => {
                let mut client = JobClientServiceClient::new(leader.channel())
                    .max_decoding_message_size(SESSION_BYTES_MAX);
                leader.wait(client.hear(peer_calls::forwarded_request(request))).await
            }
        }
    }

    async fn list_feedback(
        &self,
        request: Request<pb::ListFeedbackRequest>,
    ) -> Result<Response<pb::ListFeedbackResponse>, Status> {
        let request = request.into_inner();
        let one_page =
            |page_size| self.feedback_page(pb::ListFeedbackRequest { page_size, ..request.clone() });
        let fitting = |response: &pb::ListFeedbackResponse| pagination::rows_that_fit(&response.feedback);
        pagination::read_size_limited(request.page_size, fitting, one_page).await.map(Response::new)
    }

    async fn list_feedback_groups(
        &self,
        request: Request<pb::ListFeedbackGroupsRequest>,
    ) -> Result<Response<pb::ListFeedbackGroupsResponse>, Status> {
        let read = |rows: &Rows<'_>, ()| rows.feedback_groups();
        let (found, mark) = read_rows(&self.tracker, request.into_inner().consistency, |_| (), read).await?;
        let group = |(name, row): (NodeGroup, FeedbackGroupRow)| pb::FeedbackGroup {
            node_group: name.to_string(),
            made: row.created,
            pending: row.pending,
            dead: row.dead,
            heard: row.acknowledged,
            dropped: row.dropped,
            expired: row.expired,
            discarded: row.discarded,
            failed: row.failed,
        };
        let groups = found.into_iter().map(group).collect();
        Ok(Response::new(pb::ListFeedbackGroupsResponse { groups, read: mark }))
    }

    async fn retry_feedback(
        &self,
        request: Request<pb::RetryFeedbackRequest>,
    ) -> Result<Response<pb::RetryFeedbackResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "retry_feedback", &request)?;
        let (client_group, selected) =
            (group(request.node_group)?, selection(request.selection).map_err(invalid_argument)?);
        let retry = |client_group, selected| {
            Command::FeedbackRetry(FeedbackRetry { client_group, selector: selected })
        };
        let (moved, last) = self.propose_in_batches(&key, &client_group, &selected, retry).await?;
        Ok(Response::new(pb::RetryFeedbackResponse { moved, committed: commit_info(&last) }))
    }

    async fn drop_feedback(
        &self,
        request: Request<pb::DropFeedbackRequest>,
    ) -> Result<Response<pb::DropFeedbackResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "drop_feedback", &request)?;
        let (client_group, selected) =
            (group(request.node_group)?, selection(request.selection).map_err(invalid_argument)?);
        let drop =
            |client_group, selected| Command::FeedbackDrop(FeedbackDrop { client_group, selector: selected });
        let (moved, last) = self.propose_in_batches(&key, &client_group, &selected, drop).await?;
        Ok(Response::new(pb::DropFeedbackResponse { moved, committed: commit_info(&last) }))
    }
}

fn group(name: String) -> Result<NodeGroup, Status> {
    NodeGroup::new(name).map_err(|violation| invalid_argument(vec![violation]))
}

impl JobClientHandler {
    pub(crate) fn of(tracker: &JobTracker) -> JobClientHandler {
        JobClientHandler {
            tracker: tracker.clone(),
            feedback_polls: FeedbackPolls::of(tracker),
            router: LeaderRouter::of(tracker),
        }
    }

    async fn feedback_page(
        &self,
        request: pb::ListFeedbackRequest,
    ) -> Result<pb::ListFeedbackResponse, Status> {
        let dead = match request.state() {
            pb::FeedbackState::Unspecified => None,
            pb::FeedbackState::Pending => Some(false),
            pb::FeedbackState::Dead => Some(true),
        };
        let (after, limit) = (pagination::after(&request.page_token)?, pagination::size(request.page_size));
        let group = group(request.node_group)?;
        let order = pagination::order(request.newest_first);
        let read = |rows: &Rows<'_>, ()| {
            let counts = rows.feedback_group(&group)?;
            Ok((rows.feedback(&group, dead, order, after, limit)?, counts))
        };
        let ((found, counts), mark) = read_rows(&self.tracker, request.consistency, |_| (), read).await?;
        let total = Some(match dead {
            Some(true) => counts.dead,
            Some(false) => counts.pending,
            None => counts.dead + counts.pending,
        });
        let next_page_token = found.next.map(|run| run.to_string()).unwrap_or_default();
        let scope = CallerContext::scope();
        let within = found.rows.iter().filter(|(_, row)| scope.has(&row.node_group, &row.kind));
        let feedback = within.map(|(run, row)| stored_feedback(*run, row)).collect();
        Ok(pb::ListFeedbackResponse { feedback, next_page_token, read: mark, total })
    }

    /// Proposes commands until the whole selection is processed. Each command handles a bounded batch.
    async fn propose_in_batches(
        &self,
        key: &IdempotencyKey,
        group: &NodeGroup,
        selected: &FeedbackSelector,
        command: fn(NodeGroup, FeedbackSelector) -> Command,
    ) -> Result<(u64, Committed), Status> {
        let (mut total, mut step) = (0, 0);
        loop {
            let selected = feedback_scope::restrict_to_scope(&self.tracker, group, selected).await?;
            let done = key.step(step).propose(&self.tracker, command(group.clone(), selected)).await?;
            let moved = match &done.reply {
                Reply::FeedbackMoved(moved) => *moved,
                Reply::Rejected(rejection) => return Err(rejection_status(&done, rejection)),
                _ => return Err(mismatch_status(&done)),
            };
            total += u64::from(moved);
            if (moved as usize) < FEEDBACK_BATCH_MAX {
                return Ok((total, done));
            }
            step += 1;
        }
    }

    async fn attach(
        &self,
        leader: LeaderHandle,
        mut request: Request<Streaming<pb::ListenRequest>>,
    ) -> Result<Responses, Status> {
        let first_message = read_hello(request.get_mut(), |first| match first.message? {
            Message::Hello(hello) => Some(hello),
            _ => None,
        });
        let hello = first_message.await?;
        middleware::check_group(&self.tracker, &request, &hello.node_group)?;
        let (listening, messages) =
            (parse_listen_hello(hello, self.tracker.now()).map_err(invalid_argument)?, request.into_inner());
        let (outbox, inbox) = mpsc::channel(OUTBOX_MESSAGES_MAX);
        let stream = self.tracker.next_stream();
        // Only the leader's loop holds the outbox, so the response stream ends when the loop drops it.
        let sent = leader.messages.send(ToLeader::Listen { listening, outbox, stream });
        sent.map_err(|_| not_leader("this JobTracker is no longer the leader; retry"))?;
        let ended = CancellationToken::new();
        let responses_live = ended.clone().drop_guard();
        let responses = ReceiverStream::new(inbox).map(move |message| {
            let _ = &responses_live;
            Ok(to_response(message))
        });
        let (error_sender, responses) = with_error_channel(responses, self.tracker.stopping().clone());
        tokio::spawn(read_listener_stream(
            self.tracker.clone(),
            leader,
            stream,
            messages,
            ended,
            error_sender,
        ));
        Ok(Box::pin(responses))
    }
}

fn to_response(message: ToClient) -> pb::ListenResponse {
    let message = match message {
        ToClient::Welcome { term } => ResponseMessage::Welcome(pb::ListenWelcome { term }),
        ToClient::Feedback(records) => {
            let feedback = records.iter().map(|(run, row)| feedback(*run, row)).collect();
            ResponseMessage::Feedback(pb::FeedbackBatch { feedback })
        }
    };
    pb::ListenResponse { message: Some(message) }
}

/// Reads a listener's acknowledgements until its stream ends. An invalid message ends the stream with an
/// error that describes it.
async fn read_listener_stream(
    tracker: JobTracker,
    leader: LeaderHandle,
    stream: u64,
    messages: Streaming<pb::ListenRequest>,
    ended: CancellationToken,
    error_sender: ErrorSender,
) {
    let result = tokio::select! {
        result = forward_messages(&leader, stream, messages) => result,
        () = ended.cancelled() => Ok(()),
        () = tracker.stopping().cancelled() => Ok(()),
    };
    // The send fails only if the leader term has ended, which has already removed the stream.
    let _ = leader.messages.send(ToLeader::Unlisten { stream });
    if let Err(status) = result {
        raftsman_log::warn!(
            stream,
            problem = status.message(),
            "closing a JobClient's stream after an invalid message"
        );
        // The JobClient may already have disconnected.
        let _ = error_sender.send(status);
    }
}

/// Forwards the messages to the leader with backpressure: they are read no faster than they are applied.
async fn forward_messages(
    leader: &LeaderHandle,
    stream: u64,
    mut messages: Streaming<pb::ListenRequest>,
) -> Result<(), Status> {
    while let Some(message) = unwrap_message(messages.message().await, |envelope| envelope.message)? {
        let parsed = parse_client_message(message).map_err(invalid_argument)?;
        let permit = leader.admission.acquire(AdmissionQueue::Completion, weight(&parsed)).await;
        if leader.messages.send(ToLeader::FromClient { stream, message: parsed, permit, done: None }).is_err()
        {
            break;
        }
    }
    Ok(())
}

/// How long to wait for the leader's loop to list its listeners.
const LIST_LISTENERS_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the connected listeners. Only the leader tracks them, so the list is empty on other nodes.
pub(crate) async fn listeners(tracker: &JobTracker) -> Vec<Subscription> {
    let Some(leader) = tracker.leader() else { return Vec::new() };
    let (key, response) = tokio::sync::oneshot::channel();
    if leader.messages.send(ToLeader::Listeners(key)).is_err() {
        return Vec::new();
    }
    tokio::time::timeout(LIST_LISTENERS_TIMEOUT, response).await.ok().and_then(Result::ok).unwrap_or_default()
}
