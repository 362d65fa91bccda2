//! Runs a session stream on behalf of one long-polling TaskTracker, and serves the calls that wait for that
//! session's messages.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::book::{Book, Over};
use crate::domain::Scope;
use crate::jobtracker::leader::LeaderHandle;
use crate::jobtracker::{Asking, JobTracker};
use crate::rpc::at_leader::not_leader;
use crate::rpc::session_stream::{self, HEARTBEATS_MISSED, Responses};
use crate::wire::pb::session_request::Message;
use crate::wire::{Fault, Reason, pb};

/// The capacity of the channel to the session.
const SAID_MAX: usize = 64;
/// The maximum number of session messages that one poll produces.
const SAID_A_POLL: usize = 6;

pub(super) struct Link {
    say: mpsc::Sender<pb::SessionRequest>,
    book: watch::Sender<Book>,
    kinds: Vec<String>,
    /// The scope of the token that opened the session. The session's messages are checked against it.
    scope: Scope,
    /// How long a poll waits for something to deliver.
    hold: Duration,
    /// Cancelled when the poller disconnects before its response, or when the token that opened the session
    /// expires or is revoked.
    gone: CancellationToken,
}

impl Link {
    /// Opens a session with a hello built from the poll. The caller must run [`SessionBridge::receive`] with
    /// the returned responses.
    pub(super) fn open(
        tracker: &JobTracker,
        leader: LeaderHandle,
        poll: &pb::PollRequest,
    ) -> Result<(Arc<Link>, Responses), Status> {
        let hello = pb::Hello {
            node_group: poll.node_group.clone(),
            identity: poll.identity.clone(),
            start_number: poll.start_number,
            capacity: poll.capacity,
            kinds: poll.kinds.clone(),
            running: poll.running.clone(),
            owed: poll.owed.clone(),
            draining: poll.draining,
            ..pb::Hello::default()
        };
        let (say, said) = mpsc::channel(SAID_MAX);
        let responses = session_stream::open(tracker, leader, hello, ReceiverStream::new(said).map(Ok))?;
        let link = Link {
            say,
            book: watch::Sender::new(Book::new(poll)),
            kinds: poll.kinds.clone(),
            scope: Asking::scope(),
            hold: tracker.options().sessions.heartbeat,
            gone: Asking::cancelled_with_access(),
        };
        Ok((Arc::new(link), responses))
    }

    /// Records the session's messages until the session ends.
    pub(super) async fn hear(&self, responses: Responses) {
        let mut responses = pin!(responses.take_until(self.gone.cancelled()));
        while let Some(Ok(response)) = responses.next().await {
            if let Some(message) = response.message {
                self.note(|book| book.hear(message));
            }
        }
        self.note(|book| book.end(Over::Ended));
    }

    pub(super) fn is_over(&self) -> bool {
        self.book.borrow().over().is_some()
    }

    pub(super) fn takes_kinds_of(&self, poll: &pb::PollRequest) -> bool {
        self.kinds == poll.kinds
    }

    pub(super) fn has_scope_of_caller(&self) -> bool {
        self.scope == Asking::scope()
    }

    /// Serves one poll. Returns once a quorum has confirmed the leader and either there is something to
    /// deliver or the wait has timed out.
    pub(super) async fn poll(&self, poll: &pb::PollRequest) -> Result<pb::PollResponse, Over> {
        self.soon(Book::is_attached).await?;
        let Ok(room) = self.say.try_reserve_many(SAID_A_POLL) else {
            let busy = Fault::not_applied(Reason::Busy, "too many messages of this TaskTracker are queued; retry with fewer concurrent requests");
            return Err(if self.say.is_closed() { Over::Ended } else { Over::Refused(Box::new(busy)) });
        };
        let turn = self.note(|book| {
            let (turn, told) = book.poll(poll);
            // Send while the state is locked, so that the session receives the polls in order.
            room.zip(told).for_each(|(place, message)| place.send(request(message)));
            turn
        });
        let mut held = Held { link: self, turn, answered: false };
        if poll.leave {
            return match self.soon(|_| false).await {
                Err(Over::Ended) => Ok(self.note(|book| book.answer(turn))),
                other => other.map(|()| pb::PollResponse::default()),
            };
        }
        self.soon(|book| book.is_confirmed(turn)).await?;
        // A timeout is not an error: it produces a response without new jobs.
        let news = tokio::time::timeout(self.hold, self.until(|book| book.has_news(turn))).await;
        news.unwrap_or(Ok(()))?;
        held.answered = true;
        Ok(self.note(|book| book.answer(turn)))
    }

    /// Reports results and returns their acknowledgements, or `None` if the session ended before all had
    /// arrived.
    pub(super) async fn complete(&self, results: &[pb::ExecutionResult]) -> Option<Vec<pb::CompletedAnswer>> {
        let answers = |book: &Book| book.answers(results.iter().map(|result| result.execution));
        self.until(Book::is_attached).await.ok()?;
        let known = answers(&self.book.borrow());
        if known.is_none() {
            let free_slots = u32::from(!self.book.borrow().is_draining());
            self.say(Message::Completed(pb::Completed { results: results.to_vec(), free_slots })).await?;
            // Acknowledgements that have arrived stay valid even if the session has ended since.
            let _ = self.until(|book| answers(book).is_some()).await;
        }
        known.or_else(|| answers(&self.book.borrow()))
    }

    /// Reports log lines and returns the last committed or dropped line of each execution, or `None` if the
    /// session ended first.
    pub(super) async fn report(&self, logs: &[pb::ExecutionLines]) -> Option<Vec<pb::ExecutionLinesAck>> {
        let acks: Vec<_> = logs.iter().map(all_lines).collect();
        let are_known = |book: &Book| acks.iter().all(|ack| book.has_lines(ack.execution, ack.up_to));
        self.until(Book::is_attached).await.ok()?;
        if !are_known(&self.book.borrow()) {
            self.say(Message::BizLogs(pb::BizLogs { executions: logs.to_vec() })).await?;
            let _ = self.until(are_known).await;
        }
        are_known(&self.book.borrow()).then_some(acks)
    }

    /// Reports progress. It is best effort, so no acknowledgement is awaited.
    pub(super) async fn progress(&self, executions: Vec<pb::ExecutionProgress>) {
        if !executions.is_empty() {
            let _ = self.say(Message::Progress(pb::Progress { executions })).await;
        }
    }

    /// Returns executions to the cluster. The result is `None` if the session has ended.
    pub(super) async fn give_back(&self, returned: &pb::Returned) -> Option<()> {
        self.until(Book::is_attached).await.ok()?;
        self.note(|book| book.returned(&returned.executions));
        self.say(Message::Returned(returned.clone())).await
    }

    /// Waits until the state satisfies the condition or the session ends.
    async fn until(&self, shows: impl Fn(&Book) -> bool) -> Result<(), Over> {
        let mut book = self.book.subscribe();
        let seen = book.wait_for(|book| book.over().is_some() || shows(book)).await;
        seen.map_or(Err(Over::Ended), |book| book.over().cloned().map_or(Ok(()), Err))
    }

    /// Like `wait_until`, but with a timeout, for conditions that a leader with a majority meets promptly.
    async fn soon(&self, shows: impl Fn(&Book) -> bool) -> Result<(), Over> {
        let patience = HEARTBEATS_MISSED * self.hold;
        tokio::time::timeout(patience, self.until(shows)).await.unwrap_or_else(|_| {
            let fault = not_leader("this JobTracker could not confirm its leadership with a majority; retry").into();
            Err(Over::Refused(Box::new(fault)))
        })
    }

    async fn say(&self, message: Message) -> Option<()> {
        self.say.send(request(message)).await.ok()
    }

    fn note<T>(&self, change: impl FnOnce(&mut Book) -> T) -> T {
        let mut noted = None;
        self.book.send_modify(|book| noted = Some(change(book)));
        noted.expect("send_modify runs the closure")
    }
}

/// A poll that has not returned yet.
struct Held<'a> {
    link: &'a Link,
    turn: u64,
    answered: bool,
}

impl Drop for Held<'_> {
    /// A poller that disconnects has either stopped or will poll again. As with a broken stream, it receives
    /// no jobs until then.
    fn drop(&mut self) {
        if !self.answered && self.link.book.borrow().is_newest(self.turn) {
            self.link.gone.cancel();
        }
    }
}

pub(super) fn all_lines(of: &pb::ExecutionLines) -> pb::ExecutionLinesAck {
    let first = of.lines.first().map_or(0, |line| line.number);
    let up_to = (first + of.lines.len() as u64).saturating_sub(1);
    pb::ExecutionLinesAck { execution: of.execution, up_to }
}

fn request(message: Message) -> pb::SessionRequest {
    pb::SessionRequest { message: Some(message) }
}
