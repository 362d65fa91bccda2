//! The stream of a TaskTracker that polls, and everybody who waits for what its session says.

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

/// Messages to the session that may wait until it is read.
const SAID_MAX: usize = 64;
/// The most that one poll says.
const SAID_A_POLL: usize = 6;

pub(super) struct Link {
    say: mpsc::Sender<pb::SessionRequest>,
    book: watch::Sender<Book>,
    kinds: Vec<String>,
    /// The scope of the token that opened the session, by which its messages are checked.
    scope: Scope,
    /// How long a poll waits for news.
    hold: Duration,
    /// Whoever polled went away without its answer, or the token that opened the session has ended.
    gone: CancellationToken,
}

impl Link {
    /// Begins a session by the hello of a poll. [`Link::hear`] is to be run with its responses.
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

    /// Writes down all that the session says, until it ends.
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

    /// Answers when a quorum has confirmed the leader and there is news, or after a while without.
    pub(super) async fn poll(&self, poll: &pb::PollRequest) -> Result<pb::PollResponse, Over> {
        self.soon(Book::is_attached).await?;
        let Ok(room) = self.say.try_reserve_many(SAID_A_POLL) else {
            let busy = Fault::not_applied(Reason::Busy, "too much of this TaskTracker is waiting");
            return Err(if self.say.is_closed() { Over::Ended } else { Over::Refused(Box::new(busy)) });
        };
        let turn = self.note(|book| {
            let (turn, told) = book.poll(poll);
            // While the book is held, so that the session hears of polls in their order.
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
        // Nothing new is an answer as well.
        let news = tokio::time::timeout(self.hold, self.until(|book| book.has_news(turn))).await;
        news.unwrap_or(Ok(()))?;
        held.answered = true;
        Ok(self.note(|book| book.answer(turn)))
    }

    /// What became of each result; `None` if the session ended before all of it was known.
    pub(super) async fn complete(&self, results: &[pb::ExecutionResult]) -> Option<Vec<pb::CompletedAnswer>> {
        let answers = |book: &Book| book.answers(results.iter().map(|result| result.execution));
        self.until(Book::is_attached).await.ok()?;
        let known = answers(&self.book.borrow());
        if known.is_none() {
            let free_slots = u32::from(!self.book.borrow().is_draining());
            self.say(Message::Completed(pb::Completed { results: results.to_vec(), free_slots })).await?;
            // What is known counts, also if the session has ended since.
            let _ = self.until(|book| answers(book).is_some()).await;
        }
        known.or_else(|| answers(&self.book.borrow()))
    }

    /// Up to which line each execution's are committed or dropped; `None` if the session ended before that.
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

    /// Nothing depends on it, so nobody waits for it.
    pub(super) async fn progress(&self, executions: Vec<pb::ExecutionProgress>) {
        if !executions.is_empty() {
            let _ = self.say(Message::Progress(pb::Progress { executions })).await;
        }
    }

    /// `None` if the session has ended.
    pub(super) async fn give_back(&self, returned: &pb::Returned) -> Option<()> {
        self.until(Book::is_attached).await.ok()?;
        self.note(|book| book.returned(&returned.executions));
        self.say(Message::Returned(returned.clone())).await
    }

    /// Waits until the book shows it.
    async fn until(&self, shows: impl Fn(&Book) -> bool) -> Result<(), Over> {
        let mut book = self.book.subscribe();
        let seen = book.wait_for(|book| book.over().is_some() || shows(book)).await;
        seen.map_or(Err(Over::Ended), |book| book.over().cloned().map_or(Ok(()), Err))
    }

    /// The same for what a leader with a majority does at once.
    async fn soon(&self, shows: impl Fn(&Book) -> bool) -> Result<(), Over> {
        let patience = HEARTBEATS_MISSED * self.hold;
        tokio::time::timeout(patience, self.until(shows)).await.unwrap_or_else(|_| {
            let fault = not_leader("no majority confirms that this JobTracker leads").into();
            Err(Over::Refused(Box::new(fault)))
        })
    }

    async fn say(&self, message: Message) -> Option<()> {
        self.say.send(request(message)).await.ok()
    }

    fn note<T>(&self, change: impl FnOnce(&mut Book) -> T) -> T {
        let mut noted = None;
        self.book.send_modify(|book| noted = Some(change(book)));
        noted.expect("the change was made")
    }
}

/// A poll that is not answered yet.
struct Held<'a> {
    link: &'a Link,
    turn: u64,
    answered: bool,
}

impl Drop for Held<'_> {
    /// Whoever hangs up has ended, or polls again: like a stream that breaks, it gets nothing until then.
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
