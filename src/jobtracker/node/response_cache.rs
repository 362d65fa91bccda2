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
use raftsman_domain::RequestId;
use raftsman_state_machine::schema::command::Fingerprint;
use tokio::sync::watch;
use tokio::time::Instant;

/// Many times the daily number of requests from operators and scripts, at a cost of a few megabytes.
const RESPONSES_MAX: usize = 20_000;

/// A cache for responses of type `A`. Clones are cheap and share their state.
#[derive(Debug)]
pub struct ResponseCache<A>(Arc<Mutex<CacheState<A>>>);

#[derive(Debug)]
struct CacheState<A> {
    entries: BTreeMap<RequestId, CacheEntry<A>>,
    /// Request ids in order of arrival. An id may be stale if its request was removed and has arrived again
    /// since.
    arrivals: VecDeque<(Instant, RequestId)>,
}

#[derive(Debug)]
struct CacheEntry<A> {
    received: Instant,
    fingerprint: Fingerprint,
    /// `None` while the request is in flight.
    response: watch::Receiver<Option<A>>,
}

/// The result of running a request through the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CachedResponse<A> {
    /// The request was new and has been executed.
    Fresh(A),
    /// The request is a retry, and this is its first response.
    Replayed(A),
    /// The id was already used for a different request.
    Mismatch,
    /// The operation started but ended without a response.
    Lost,
}

impl<A> Default for ResponseCache<A> {
    fn default() -> ResponseCache<A> {
        ResponseCache(Arc::new(Mutex::new(CacheState {
            entries: BTreeMap::new(),
            arrivals: VecDeque::new(),
        })))
    }
}

impl<A> Clone for ResponseCache<A> {
    fn clone(&self) -> ResponseCache<A> {
        ResponseCache(Arc::clone(&self.0))
    }
}

/// The id and fingerprint by which a retry is recognized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResponseCacheKey {
    pub id: RequestId,
    pub fingerprint: Fingerprint,
    /// How long the response is cached.
    pub window: Duration,
}

impl<A: Clone + Send + Sync + 'static> ResponseCache<A> {
    /// Runs `operation` unless the request has been seen before. The operation continues even if the caller
    /// stops waiting, because the caller may retry through another node. `was_not_done` decides whether a
    /// response is discarded so that a retry runs again.
    pub async fn run_once(
        &self,
        key: ResponseCacheKey,
        operation: impl Future<Output = A> + Send + 'static,
        was_not_done: fn(&A) -> bool,
    ) -> CachedResponse<A> {
        let (sender, in_flight) = watch::channel(None);
        let seen = self.0.lock().get_or_insert(&key, in_flight.clone());
        let (mut response, is_first) = match seen {
            Some((fingerprint, _)) if fingerprint != key.fingerprint => return CachedResponse::Mismatch,
            Some((_, response)) => (response, false),
            None => (in_flight, true),
        };
        if is_first {
            let known = Arc::clone(&self.0);
            tokio::spawn(async move {
                let response = operation.await;
                if was_not_done(&response) {
                    known.lock().entries.remove(&key.id);
                }
                sender.send_replace(Some(response));
            });
        }
        let Ok(value) = response.wait_for(Option::is_some).await.map(|value| value.clone()) else {
            return CachedResponse::Lost;
        };
        match value {
            Some(response) if is_first => CachedResponse::Fresh(response),
            Some(response) => CachedResponse::Replayed(response),
            None => CachedResponse::Lost,
        }
    }
}

impl<A> CacheState<A> {
    /// Returns the existing entry for the request, or registers the request as in flight and returns `None`.
    fn get_or_insert(
        &mut self,
        key: &ResponseCacheKey,
        response: watch::Receiver<Option<A>>,
    ) -> Option<(Fingerprint, watch::Receiver<Option<A>>)> {
        let now = Instant::now();
        self.evict(now, key.window);
        if let Some(first) = self.entries.get(&key.id) {
            return Some((first.fingerprint, first.response.clone()));
        }
        self.arrivals.push_back((now, key.id.clone()));
        self.entries
            .insert(key.id.clone(), CacheEntry { received: now, fingerprint: key.fingerprint, response });
        None
    }

    fn evict(&mut self, now: Instant, window: Duration) {
        let is_over = |received: Instant| now.saturating_duration_since(received) >= window;
        while let Some((received, id)) = self.arrivals.front() {
            if !is_over(*received) && self.arrivals.len() < RESPONSES_MAX {
                return;
            }
            if self.entries.get(id).is_some_and(|first| first.received == *received) {
                self.entries.remove(id);
            }
            self.arrivals.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    fn cache_key(id: &str, call: &str) -> ResponseCacheKey {
        let fingerprint = Fingerprint::of(call, b"");
        ResponseCacheKey { id: RequestId::new(id).unwrap(), fingerprint, window: Duration::from_secs(60) }
    }

    #[tokio::test]
    async fn retry_gets_first_response_and_reused_id_is_a_mismatch() {
        let (cache, done) = (ResponseCache::default(), Arc::new(AtomicU32::new(0)));
        let operation = || {
            let done = Arc::clone(&done);
            async move { done.fetch_add(1, Ordering::Relaxed) }
        };
        assert_eq!(
            cache.run_once(cache_key("r", "delete"), operation(), |_| false).await,
            CachedResponse::Fresh(0)
        );
        assert_eq!(
            cache.run_once(cache_key("r", "delete"), operation(), |_| false).await,
            CachedResponse::Replayed(0)
        );
        assert_eq!(
            cache.run_once(cache_key("r", "pause"), operation(), |_| false).await,
            CachedResponse::Mismatch
        );
        assert_eq!(
            cache.run_once(cache_key("s", "delete"), operation(), |_| false).await,
            CachedResponse::Fresh(1)
        );
    }

    #[tokio::test]
    async fn retry_waits_for_in_flight_request_after_first_caller_left() {
        let cache = ResponseCache::default();
        let (end, ended) = oneshot::channel::<u32>();
        let operation = async move { ended.await.unwrap() };
        let mut first = Box::pin(cache.run_once(cache_key("r", "delete"), operation, |_| false));
        assert!(timeout(Duration::ZERO, &mut first).await.is_err());
        drop(first);
        let mut again = Box::pin(cache.run_once(cache_key("r", "delete"), async { 8 }, |_| false));
        assert!(timeout(Duration::ZERO, &mut again).await.is_err());
        end.send(7).unwrap();
        assert_eq!(again.await, CachedResponse::Replayed(7));
    }

    #[tokio::test]
    async fn failed_requests_run_again_and_old_responses_are_evicted() {
        let cache = ResponseCache::default();
        let is_rejected = |response: &u32| *response == 0;
        assert_eq!(
            cache.run_once(cache_key("r", "delete"), async { 0 }, is_rejected).await,
            CachedResponse::Fresh(0)
        );
        assert_eq!(
            cache.run_once(cache_key("r", "delete"), async { 1 }, is_rejected).await,
            CachedResponse::Fresh(1)
        );
        let over = ResponseCacheKey { window: Duration::ZERO, ..cache_key("r", "delete") };
        assert_eq!(cache.run_once(over, async { 2 }, is_rejected).await, CachedResponse::Fresh(2));
        for n in 0..RESPONSES_MAX {
            cache.run_once(cache_key(&format!("n{n}"), "delete"), async { 3 }, is_rejected).await;
        }
        assert!(cache.0.lock().entries.len() <= RESPONSES_MAX);
        assert_eq!(
            cache.run_once(cache_key("r", "delete"), async { 4 }, is_rejected).await,
            CachedResponse::Fresh(4)
        );
    }
}
