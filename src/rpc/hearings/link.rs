//! Listens to the leader on behalf of one long-polling JobClient, and serves that JobClient's polls.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::book::{Book, Has};
use crate::jobtracker::leader::{Lane, LeaderHandle, ToLeader};
use crate::jobtracker::session::{FromClient, ToClient};
use crate::jobtracker::{Asking, JobTracker, Listening};
use crate::machine::row::{FeedbackRow, FeedbackState};
use crate::rpc::at_leader::not_leader;
use crate::rpc::edge::within;
use crate::rpc::feedback::{Hearer, OUTBOX_MESSAGES_MAX, weight};
use crate::rpc::session_stream::HEARTBEATS_MISSED;
use crate::wire::{Fault, Reason, pb};

pub(super) struct Link {
    tracker: JobTracker,
    leader: LeaderHandle,
    stream: u64,
    listening: Listening,
    book: watch::Sender<Book>,
    /// How long a poll waits for feedback.
    hold: Duration,
    gone: CancellationToken,
}

impl Link {
    /// Registers a listener with the leader. The caller must run [`FeedbackBridge::receive`] with the
    /// returned receiver.
    pub(super) fn open(
        tracker: &JobTracker,
        leader: LeaderHandle,
        listening: Listening,
    ) -> Result<(Arc<Link>, mpsc::Receiver<ToClient>), Status> {
        let (outbox, told) = mpsc::channel(OUTBOX_MESSAGES_MAX);
        let stream = tracker.next_stream();
        let listens = ToLeader::Listen { listening: listening.clone(), outbox, stream };
        leader.messages.send(listens).map_err(|_| not_leader("this JobTracker is no longer the leader; retry"))?;
        let link = Link {
            tracker: tracker.clone(),
            leader,
            stream,
            listening,
            book: watch::Sender::default(),
            hold: tracker.options().sessions.heartbeat,
            gone: Asking::cancelled_with_access(),
        };
        Ok((Arc::new(link), told))
    }

    /// Buffers the leader's deliveries until the leader term ends or the JobClient stops polling.
    pub(super) async fn hear(&self, mut told: mpsc::Receiver<ToClient>) {
        let mut silence = pin!(self.silence());
        loop {
            tokio::select! {
                message = told.recv() => match message {
                    Some(ToClient::Feedback(feedback)) => self.note(|book| book.tell(feedback)),
                    Some(ToClient::Welcome { .. }) => {}
                    None => break,
                },
                () = &mut silence => break,
                () = self.gone.cancelled() => break,
            }
        }
        // The send fails only if the leader term has ended, which has already removed the stream.
        let _ = self.leader.messages.send(ToLeader::Unlisten { stream: self.stream });
        self.note(Book::end);
    }

    pub(super) fn is_over(&self) -> bool {
        self.gone.is_cancelled() || self.book.borrow().is_over()
    }

    pub(super) fn can_serve(&self, listening: &Listening) -> bool {
        self.listening.window >= listening.window && self.listening.scope == listening.scope
    }

    /// Stops listening. The unacknowledged feedback goes to other JobClients.
    pub(super) fn leave(&self) {
        self.gone.cancel();
    }

    /// Serves one poll. Returns when feedback is available or the wait times out, or `None` if this listener
    /// ended first.
    pub(super) async fn ask(&self, hearer: &Hearer) -> Result<Option<Vec<pb::Feedback>>, Status> {
        let _call = Call::begin(self);
        within(self.settle(hearer)).await?;
        if hearer.leaves {
            self.leave();
            return Ok(Some(Vec::new()));
        }
        let has = Has { handling: &hearer.handling, window: hearer.listening.window };
        match tokio::time::timeout(self.hold, self.until(|book| book.has_news(&has))).await {
            Ok(Over::No) => {}
            Ok(Over::Yes) => return Ok(None),
            // An empty response is valid only if this node is still the leader.
            Err(_) => self.confirm().await?,
        }
        Ok(Some(self.tracker.look(|machine| {
            let of_group = machine.tables().indexes().feedback(&self.listening.node_group);
            let waits = |run, row: &FeedbackRow| match row.state {
                FeedbackState::Pending { next_try } => {
                    of_group.is_some_and(|of_group| of_group.is_pending(next_try, run))
                }
                FeedbackState::Dead { .. } => false,
            };
            self.note(|book| book.answer(&has, waits))
        })))
    }

    /// Commits the acknowledgements and failures that the poll reports. This is idempotent.
    async fn settle(&self, hearer: &Hearer) -> Result<(), Status> {
        let heard = (!hearer.heard.is_empty()).then(|| FromClient::Heard(hearer.heard.clone()));
        let failed = (!hearer.failed.is_empty()).then(|| FromClient::Failed(hearer.failed.clone()));
        let runs = hearer.heard.iter().copied().chain(hearer.failed.iter().map(|failure| failure.run));
        self.note(|book| book.answered(runs));
        let mut under_way = Vec::new();
        for what in heard.into_iter().chain(failed) {
            let pass = self.leader.door.wait(Lane::Drain, weight(&what)).await;
            let (done, committed) = oneshot::channel();
            let answer = ToLeader::FromClient { stream: self.stream, what, pass, done: Some(done) };
            // If the leader term has ended, the message and its `done` sender are dropped, which is detected
            // below.
            let _ = self.leader.messages.send(answer);
            under_way.push(committed);
        }
        for committed in under_way {
            committed.await.map_err(|_| {
                let text = "the leader changed before the feedback acknowledgements were committed; send \
                 them again";
                Status::from(Fault::unknown(Reason::OutcomeUnknown, text))
            })?;
        }
        Ok(())
    }

    /// Checks that a majority still accepts this node as the leader.
    async fn confirm(&self) -> Result<(), Status> {
        let confirmed =
            tokio::time::timeout(HEARTBEATS_MISSED * self.hold, self.tracker.raft().read_index()).await;
        match confirmed {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(not_leader("this JobTracker could not confirm its leadership with a majority; retry")),
        }
    }

    /// Completes when the JobClient has not polled for several heartbeat intervals.
    async fn silence(&self) {
        while self.until(|book| !book.is_asked()).await == Over::No {
            let calls = self.book.borrow().calls();
            let next = self.until(|book| book.calls() != calls);
            if tokio::time::timeout(HEARTBEATS_MISSED * self.hold, next).await.is_err() {
                return;
            }
        }
    }

    /// Waits until the state satisfies the condition or the delivery has ended.
    async fn until(&self, shows: impl Fn(&Book) -> bool) -> Over {
        let mut book = self.book.subscribe();
        let seen = book.wait_for(|book| book.is_over() || shows(book)).await;
        if seen.is_ok_and(|book| !book.is_over()) { Over::No } else { Over::Yes }
    }

    fn note<T>(&self, change: impl FnOnce(&mut Book) -> T) -> T {
        let mut noted = None;
        self.book.send_modify(|book| noted = Some(change(book)));
        noted.expect("send_modify runs the closure")
    }
}

/// Whether the leader has stopped delivering to this listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Over {
    Yes,
    No,
}

/// Counts a poll as in flight until it is dropped.
struct Call<'a>(&'a Link);

impl Call<'_> {
    fn begin(link: &Link) -> Call<'_> {
        link.note(Book::call_begins);
        Call(link)
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.note(Book::call_ends);
    }
}
