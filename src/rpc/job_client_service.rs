//! `JobClientService`: delivers feedback to JobClients, and lets operators list, retry and drop
//! unacknowledged feedback.
//!
//! Only the leader serves listener streams: a follower rejects them with NOT_LEADER, and the SDK reconnects
//! to the leader. Any node accepts long polls.

use std::pin::Pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::access;
use super::asked::Asked;
use super::at_leader::{Place, greeting, not_leader, place};
use super::edge::{committed, mismatch, read_rows, refused, wrong};
use super::feedback::{
    OUTBOX_MESSAGES_MAX, feedback, hearer, listening, read_answer, selection, stored, weight,
};
use super::hearings::Hearings;
use super::last_word::{LastWord, ended_by_a_word, said};
use super::way::{Answering, Way};
use super::{SESSION_BYTES_MAX, feedback_scope, page, relay};
use crate::domain::NodeGroup;
use crate::jobtracker::leader::{Lane, LeaderHandle, ToLeader};
use crate::jobtracker::session::ToClient;
use crate::jobtracker::{Asking, Committed, JobTracker, Listening};
use crate::machine::command::{FeedbackDrop, FeedbackRetry, FeedbackWhich};
use crate::machine::limits::FEEDBACK_BATCH_MAX;
use crate::machine::row::FeedbackGroupRow;
use crate::machine::{Command, Reply, Rows};
use crate::wire::pb;
use crate::wire::pb::job_client_service_client::JobClientServiceClient;
use crate::wire::pb::job_client_service_server::JobClientService;
use crate::wire::pb::listen_request::Message;
use crate::wire::pb::listen_response::Message as Told;

pub(super) struct Clients {
    tracker: JobTracker,
    hearings: Hearings,
    way: Way,
}

type Responses = Pin<Box<dyn Stream<Item = Result<pb::ListenResponse, Status>> + Send>>;

#[tonic::async_trait]
impl JobClientService for Clients {
    type ListenStream = Responses;

    async fn listen(
        &self,
        request: Request<Streaming<pb::ListenRequest>>,
    ) -> Result<Response<Self::ListenStream>, Status> {
        match place(&self.tracker).await? {
            Place::Here(leader) => self.attach(leader, request).await.map(Response::new),
            Place::At(leader) => {
                let (address, name) = (&leader.node.client_addr, &leader.node.name);
                Err(not_leader(&format!("only the leader serves feedback streams; connect to {address} ({name})")))
            }
        }
    }

    async fn hear(&self, request: Request<pb::HearRequest>) -> Result<Response<pb::HearResponse>, Status> {
        access::check_group(&self.tracker, &request, &request.get_ref().node_group)?;
        match self.way.answering(&request).await? {
            Answering::Here(leader) => {
                let hearer = hearer(request.into_inner(), self.tracker.now()).map_err(wrong)?;
                self.hearings.hear(&leader, &hearer).await.map(Response::new)
            }
            Answering::Elsewhere(leader) => {
                let mut leader =
                    JobClientServiceClient::new(leader).max_decoding_message_size(SESSION_BYTES_MAX);
                leader.hear(relay::relayed(request)).await.map_err(relay::failed)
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
        let fitting = |answer: &pb::ListFeedbackResponse| page::fitting(&answer.feedback);
        page::within_an_answer(request.page_size, fitting, one_page).await.map(Response::new)
    }

    async fn list_feedback_groups(
        &self,
        request: Request<pb::ListFeedbackGroupsRequest>,
    ) -> Result<Response<pb::ListFeedbackGroupsResponse>, Status> {
        let look = |rows: &Rows<'_>, ()| rows.feedback_groups();
        let (found, mark) = read_rows(&self.tracker, request.into_inner().consistency, |_| (), look).await?;
        let group = |(name, row): (NodeGroup, FeedbackGroupRow)| pb::FeedbackGroup {
            node_group: name.to_string(),
            made: row.made,
            pending: row.pending,
            dead: row.dead,
            heard: row.heard,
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
        let asked = Asked::of(request.idempotency.take(), "retry_feedback", &request)?;
        let (client_group, which) =
            (group(request.node_group)?, selection(request.selection).map_err(wrong)?);
        let retry = |client_group, which| Command::FeedbackRetry(FeedbackRetry { client_group, which });
        let (moved, last) = self.until_done(&asked, &client_group, &which, retry).await?;
        Ok(Response::new(pb::RetryFeedbackResponse { moved, committed: committed(&last) }))
    }

    async fn drop_feedback(
        &self,
        request: Request<pb::DropFeedbackRequest>,
    ) -> Result<Response<pb::DropFeedbackResponse>, Status> {
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "drop_feedback", &request)?;
        let (client_group, which) =
            (group(request.node_group)?, selection(request.selection).map_err(wrong)?);
        let drop = |client_group, which| Command::FeedbackDrop(FeedbackDrop { client_group, which });
        let (moved, last) = self.until_done(&asked, &client_group, &which, drop).await?;
        Ok(Response::new(pb::DropFeedbackResponse { moved, committed: committed(&last) }))
    }
}

fn group(name: String) -> Result<NodeGroup, Status> {
    NodeGroup::new(name).map_err(|violation| wrong(vec![violation]))
}

impl Clients {
    pub(super) fn of(tracker: &JobTracker) -> Clients {
        Clients { tracker: tracker.clone(), hearings: Hearings::of(tracker), way: Way::of(tracker) }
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
        let (after, limit) = (page::after(&request.page_token)?, page::size(request.page_size));
        let group = group(request.node_group)?;
        let order = page::order(request.newest_first);
        let look = |rows: &Rows<'_>, ()| {
            let counts = rows.feedback_group(&group)?;
            Ok((rows.feedback(&group, dead, order, after, limit)?, counts))
        };
        let ((found, counts), mark) = read_rows(&self.tracker, request.consistency, |_| (), look).await?;
        let total = Some(match dead {
            Some(true) => counts.dead,
            Some(false) => counts.pending,
            None => counts.dead + counts.pending,
        });
        let next_page_token = found.next.map(|run| run.to_string()).unwrap_or_default();
        let scope = Asking::scope();
        let within = found.rows.iter().filter(|(_, row)| scope.has(&row.node_group, &row.kind));
        let feedback = within.map(|(run, row)| stored(*run, row)).collect();
        Ok(pb::ListFeedbackResponse { feedback, next_page_token, read: mark, total })
    }

    /// Proposes commands until the whole selection is processed. Each command handles a bounded batch.
    async fn until_done(
        &self,
        asked: &Asked,
        group: &NodeGroup,
        which: &FeedbackWhich,
        command: fn(NodeGroup, FeedbackWhich) -> Command,
    ) -> Result<(u64, Committed), Status> {
        let (mut all, mut step) = (0, 0);
        loop {
            let which = feedback_scope::narrowed(&self.tracker, group, which).await?;
            let done = asked.step(step).propose(&self.tracker, command(group.clone(), which)).await?;
            let moved = match &done.reply {
                Reply::FeedbackMoved(moved) => *moved,
                Reply::Refused(refusal) => return Err(refused(&done, refusal)),
                _ => return Err(mismatch(&done)),
            };
            all += u64::from(moved);
            if (moved as usize) < FEEDBACK_BATCH_MAX {
                return Ok((all, done));
            }
            step += 1;
        }
    }

    async fn attach(
        &self,
        leader: LeaderHandle,
        mut request: Request<Streaming<pb::ListenRequest>>,
    ) -> Result<Responses, Status> {
        let greeted = greeting(request.get_mut(), |first| match first.message? {
            Message::Hello(hello) => Some(hello),
            _ => None,
        });
        let hello = greeted.await?;
        access::check_group(&self.tracker, &request, &hello.node_group)?;
        let (listening, messages) =
            (listening(hello, self.tracker.now()).map_err(wrong)?, request.into_inner());
        let (outbox, inbox) = mpsc::channel(OUTBOX_MESSAGES_MAX);
        let stream = self.tracker.next_stream();
        // Only the leader's loop holds the outbox, so the response stream ends when the loop drops it.
        let listens = leader.messages.send(ToLeader::Listen { listening, outbox, stream });
        listens.map_err(|_| not_leader("this JobTracker is no longer the leader; retry"))?;
        let ended = CancellationToken::new();
        let responses_live = ended.clone().drop_guard();
        let responses = ReceiverStream::new(inbox).map(move |message| {
            let _ = &responses_live;
            Ok(told(message))
        });
        let (last_word, responses) = ended_by_a_word(responses, self.tracker.stopping().clone());
        tokio::spawn(hear(self.tracker.clone(), leader, stream, messages, ended, last_word));
        Ok(Box::pin(responses))
    }
}

fn told(message: ToClient) -> pb::ListenResponse {
    let message = match message {
        ToClient::Welcome { term } => Told::Welcome(pb::ListenWelcome { term }),
        ToClient::Feedback(letters) => {
            let feedback = letters.iter().map(|(run, row)| feedback(*run, row)).collect();
            Told::Feedback(pb::FeedbackBatch { feedback })
        }
    };
    pb::ListenResponse { message: Some(message) }
}

/// Reads a listener's acknowledgements until its stream ends. An invalid message ends the stream with an
/// error that describes it.
async fn hear(
    tracker: JobTracker,
    leader: LeaderHandle,
    stream: u64,
    messages: Streaming<pb::ListenRequest>,
    ended: CancellationToken,
    last_word: LastWord,
) {
    let heard = tokio::select! {
        heard = hear_all(&leader, stream, messages) => heard,
        () = ended.cancelled() => Ok(()),
        () = tracker.stopping().cancelled() => Ok(()),
    };
    // The send fails only if the leader term has ended, which has already removed the stream.
    let _ = leader.messages.send(ToLeader::Unlisten { stream });
    if let Err(status) = heard {
        tracing::warn!(stream, problem = status.message(), "closing a JobClient's stream after an invalid message");
        // The JobClient may already have disconnected.
        let _ = last_word.send(status);
    }
}

/// Forwards the messages to the leader with backpressure: they are read no faster than they are applied.
async fn hear_all(
    leader: &LeaderHandle,
    stream: u64,
    mut messages: Streaming<pb::ListenRequest>,
) -> Result<(), Status> {
    while let Some(message) = said(messages.message().await, |envelope| envelope.message)? {
        let what = read_answer(message).map_err(wrong)?;
        let pass = leader.door.wait(Lane::Drain, weight(&what)).await;
        if leader.messages.send(ToLeader::FromClient { stream, what, pass, done: None }).is_err() {
            break;
        }
    }
    Ok(())
}

/// How long to wait for the leader's loop to list its listeners.
const SHOW_WITHIN: Duration = Duration::from_secs(1);

/// Returns the connected listeners. Only the leader tracks them, so the list is empty on other nodes.
pub(super) async fn listeners(tracker: &JobTracker) -> Vec<Listening> {
    let Some(leader) = tracker.leader() else { return Vec::new() };
    let (asked, answer) = tokio::sync::oneshot::channel();
    if leader.messages.send(ToLeader::Listeners(asked)).is_err() {
        return Vec::new();
    }
    tokio::time::timeout(SHOW_WITHIN, answer).await.ok().and_then(Result::ok).unwrap_or_default()
}
