//! An in-memory response cache that makes requests idempotent. A retry gets the first response, and waits for
//! it if the request is still in flight.
//!
//! A request that definitely had no effect is removed immediately, so that it can be retried. Other responses
//! stay until the deduplication window ends or the cache is full.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::domain::RequestId;
use crate::machine::command::Fingerprint;

/// Many times the daily number of requests from operators and scripts, at a cost of a few megabytes.
const ANSWERS_MAX: usize = 20_000;

/// A cache for responses of type `A`. Clones are cheap and share their state.
#[derive(Debug)]
pub struct Answers<A>(Arc<Mutex<Known<A>>>);

#[derive(Debug)]
struct Known<A> {
    first: BTreeMap<RequestId, First<A>>,
    /// Request ids in order of arrival. An id may be stale if its request was removed and has arrived again
    /// since.
    came: VecDeque<(Instant, RequestId)>,
}

#[derive(Debug)]
struct First<A> {
    came: Instant,
    asks: Fingerprint,
    /// `None` while the request is in flight.
    answer: watch::Receiver<Option<A>>,
}

/// The result of running a request through the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answered<A> {
    /// The request was new and has been executed.
    Now(A),
    /// The request is a retry, and this is its first response.
    Again(A),
    /// The id was already used for a different request.
    Mismatch,
    /// The operation started but ended without a response.
    Lost,
}

impl<A> Default for Answers<A> {
    fn default() -> Answers<A> {
        Answers(Arc::new(Mutex::new(Known { first: BTreeMap::new(), came: VecDeque::new() })))
    }
}

impl<A> Clone for Answers<A> {
    fn clone(&self) -> Answers<A> {
        Answers(Arc::clone(&self.0))
    }
}

/// The id and fingerprint by which a retry is recognized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub id: RequestId,
    pub asks: Fingerprint,
    /// How long the response is cached.
    pub window: Duration,
}

impl<A: Clone + Send + Sync + 'static> Answers<A> {
    /// Runs `operation` unless the request has been seen before. The operation continues even if the caller
    /// stops waiting, because the caller may retry through another node. `was_not_done` decides whether a
    /// response is discarded so that a retry runs again.
    pub async fn once(
        &self,
        named: Named,
        act: impl Future<Output = A> + Send + 'static,
        was_not_done: fn(&A) -> bool,
    ) -> Answered<A> {
        let (tell, under_way) = watch::channel(None);
        let seen = self.0.lock().seen_or_begun(&named, under_way.clone());
        let (mut answer, is_first) = match seen {
            Some((asks, _)) if asks != named.asks => return Answered::Mismatch,
            Some((_, answer)) => (answer, false),
            None => (under_way, true),
        };
        if is_first {
            let known = Arc::clone(&self.0);
            tokio::spawn(async move {
                let answer = act.await;
                if was_not_done(&answer) {
                    known.lock().first.remove(&named.id);
                }
                tell.send_replace(Some(answer));
            });
        }
        let Ok(told) = answer.wait_for(Option::is_some).await.map(|told| told.clone()) else {
            return Answered::Lost;
        };
        match told {
            Some(answer) if is_first => Answered::Now(answer),
            Some(answer) => Answered::Again(answer),
            None => Answered::Lost,
        }
    }
}

impl<A> Known<A> {
    /// Returns the existing entry for the request, or registers the request as in flight and returns `None`.
    fn seen_or_begun(
        &mut self,
        named: &Named,
        answer: watch::Receiver<Option<A>>,
    ) -> Option<(Fingerprint, watch::Receiver<Option<A>>)> {
        let now = Instant::now();
        self.forget(now, named.window);
        if let Some(first) = self.first.get(&named.id) {
            return Some((first.asks, first.answer.clone()));
        }
        self.came.push_back((now, named.id.clone()));
        self.first.insert(named.id.clone(), First { came: now, asks: named.asks, answer });
        None
    }

    fn forget(&mut self, now: Instant, window: Duration) {
        let is_over = |came: Instant| now.saturating_duration_since(came) >= window;
        while let Some((came, id)) = self.came.front() {
            if !is_over(*came) && self.came.len() < ANSWERS_MAX {
                return;
            }
            if self.first.get(id).is_some_and(|first| first.came == *came) {
                self.first.remove(id);
            }
            self.came.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    fn named(id: &str, call: &str) -> Named {
        let asks = Fingerprint::of(call, b"");
        Named { id: RequestId::new(id).unwrap(), asks, window: Duration::from_secs(60) }
    }

    #[tokio::test]
    async fn what_comes_again_gets_the_first_answer_and_another_request_none() {
        let (answers, done) = (Answers::default(), Arc::new(AtomicU32::new(0)));
        let act = || {
            let done = Arc::clone(&done);
            async move { done.fetch_add(1, Ordering::Relaxed) }
        };
        assert_eq!(answers.once(named("r", "delete"), act(), |_| false).await, Answered::Now(0));
        assert_eq!(answers.once(named("r", "delete"), act(), |_| false).await, Answered::Again(0));
        assert_eq!(answers.once(named("r", "pause"), act(), |_| false).await, Answered::Mismatch);
        assert_eq!(answers.once(named("s", "delete"), act(), |_| false).await, Answered::Now(1));
    }

    #[tokio::test]
    async fn what_is_under_way_is_waited_for_though_its_first_caller_is_gone() {
        let answers = Answers::default();
        let (end, ended) = oneshot::channel::<u32>();
        let act = async move { ended.await.unwrap() };
        let mut first = Box::pin(answers.once(named("r", "delete"), act, |_| false));
        assert!(timeout(Duration::ZERO, &mut first).await.is_err());
        drop(first);
        let mut again = Box::pin(answers.once(named("r", "delete"), async { 8 }, |_| false));
        assert!(timeout(Duration::ZERO, &mut again).await.is_err());
        end.send(7).unwrap();
        assert_eq!(again.await, Answered::Again(7));
    }

    #[tokio::test]
    async fn what_was_not_done_is_tried_again_and_old_answers_are_forgotten() {
        let answers = Answers::default();
        let refused = |answer: &u32| *answer == 0;
        assert_eq!(answers.once(named("r", "delete"), async { 0 }, refused).await, Answered::Now(0));
        assert_eq!(answers.once(named("r", "delete"), async { 1 }, refused).await, Answered::Now(1));
        let over = Named { window: Duration::ZERO, ..named("r", "delete") };
        assert_eq!(answers.once(over, async { 2 }, refused).await, Answered::Now(2));
        for n in 0..ANSWERS_MAX {
            answers.once(named(&format!("n{n}"), "delete"), async { 3 }, refused).await;
        }
        assert!(answers.0.lock().first.len() <= ANSWERS_MAX);
        assert_eq!(answers.once(named("r", "delete"), async { 4 }, refused).await, Answered::Now(4));
    }
}
