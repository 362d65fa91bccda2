//! The connection limiter of one port. It tracks how long each connection has been idle, and evicts the
//! longest-idle one at the limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// A connection that has sent no request, or whose upload has stalled, may be evicted after this time.
const SILENT_EVICT_AFTER: Duration = Duration::from_secs(1);
/// How often a full port checks again for a connection to evict.
const EVICT_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum interval between warnings that the limit is reached.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

/// Limits the open connections of one port. Clones share their state.
#[derive(Clone, Debug)]
pub struct ConnectionLimiter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Describes the port's clients for the log.
    clients: &'static str,
    max: usize,
    /// A connection that has had no request for this long may be evicted.
    idle_for: Duration,
    free: Arc<Semaphore>,
    open: Mutex<OpenConnections>,
    evictions: AtomicU64,
}

#[derive(Debug, Default)]
struct OpenConnections {
    last: u64,
    activities: BTreeMap<u64, Activity>,
    warned: Option<Instant>,
}

/// The permit for one connection. Dropping it frees the capacity.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    number: u64,
    pub(super) activity: Activity,
    limiter: ConnectionLimiter,
    _free: OwnedSemaphorePermit,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.limiter.0.open.lock().activities.remove(&self.number);
    }
}

/// The request activity of one connection. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Activity(Arc<ActivityState>);

#[derive(Debug)]
struct ActivityState {
    calls: Mutex<RequestCounts>,
    evicted: AtomicBool,
    reader: AtomicWaker,
}

#[derive(Debug)]
struct RequestCounts {
    in_flight: usize,
    /// The in-flight requests that are waiting for their body.
    uploads: usize,
    /// The latest time at which one of those bodies was keeping up with the minimum rate.
    uploaded: Instant,
    /// Whether the connection has ever had a request.
    had_request: bool,
    /// When the last request ended, or when the connection was accepted.
    since: Instant,
}

/// Counts a request as in flight until it is dropped.
#[derive(Debug)]
pub(super) struct RequestGuard(Activity);

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let mut calls = self.0.0.calls.lock();
        calls.in_flight -= 1;
        calls.since = Instant::now();
    }
}

/// Counts a request as waiting for its body until it is dropped.
#[derive(Debug)]
pub struct UploadGuard(Activity);

impl UploadGuard {
    /// Records since when the body has been behind its minimum rate.
    pub fn behind_since(&self, since: Instant) {
        let mut calls = self.0.0.calls.lock();
        calls.uploaded = calls.uploaded.max(since);
    }
}

impl Drop for UploadGuard {
    fn drop(&mut self) {
        self.0.0.calls.lock().uploads -= 1;
    }
}

impl Activity {
    fn new() -> Activity {
        let now = Instant::now();
        let calls = Mutex::new(RequestCounts {
            in_flight: 0,
            uploads: 0,
            uploaded: now,
            had_request: false,
            since: now,
        });
        Activity(Arc::new(ActivityState {
            calls,
            evicted: AtomicBool::new(false),
            reader: AtomicWaker::new(),
        }))
    }

    pub(super) fn begin(&self) -> RequestGuard {
        let mut calls = self.0.calls.lock();
        (calls.in_flight, calls.had_request) = (calls.in_flight + 1, true);
        drop(calls);
        RequestGuard(self.clone())
    }

    pub(super) fn upload(&self) -> UploadGuard {
        self.0.calls.lock().uploads += 1;
        UploadGuard(self.clone())
    }

    /// Returns since when the connection has been idle or has had only stalled uploads, if that is long
    /// enough to evict it.
    fn idle_since(&self, now: Instant, idle_for: Duration) -> Option<Instant> {
        let calls = self.0.calls.lock();
        let enough =
            if calls.had_request && calls.uploads == 0 { idle_for } else { idle_for.min(SILENT_EVICT_AFTER) };
        let since = calls.since.max(calls.uploaded);
        (calls.in_flight <= calls.uploads && now.duration_since(since) >= enough).then_some(since)
    }

    fn evict(&self) {
        self.0.evicted.store(true, Ordering::Release);
        self.0.reader.wake();
    }

    /// Returns `Ready` once the connection has been evicted.
    pub(super) fn poll_evicted(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.reader.register(context.waker());
        if self.0.evicted.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl ConnectionLimiter {
    /// Creates a limiter for `max` connections. `clients` describes them in the log.
    pub fn new(clients: &'static str, max: usize, idle_for: Duration) -> ConnectionLimiter {
        let max = max.min(Semaphore::MAX_PERMITS);
        let free = Arc::new(Semaphore::new(max));
        let (open, evictions) = (Mutex::default(), AtomicU64::new(0));
        ConnectionLimiter(Arc::new(Shared { clients, max, idle_for, free, open, evictions }))
    }

    /// Returns the number of permits in use.
    pub fn in_use(&self) -> usize {
        self.0.open.lock().activities.len()
    }

    /// Returns the number of idle connections that have been evicted.
    pub fn evictions(&self) -> u64 {
        self.0.evictions.load(Ordering::Relaxed)
    }

    /// Waits for a permit, evicting an idle connection if necessary.
    pub(super) async fn acquire(&self) -> ConnectionPermit {
        loop {
            if let Ok(free) = Arc::clone(&self.0.free).try_acquire_owned() {
                return self.permit(free);
            }
            self.evict_longest_idle(Instant::now());
            let free = Arc::clone(&self.0.free).acquire_owned();
            if let Ok(free) = tokio::time::timeout(EVICT_RETRY_INTERVAL, free).await {
                return self.permit(free.expect("the semaphore is never closed"));
            }
        }
    }

    fn permit(&self, free: OwnedSemaphorePermit) -> ConnectionPermit {
        let activity = Activity::new();
        let mut open = self.0.open.lock();
        open.last += 1;
        let number = open.last;
        open.activities.insert(number, activity.clone());
        ConnectionPermit { number, activity, limiter: self.clone(), _free: free }
    }

    /// Evicts the connection that has been idle longest, if it has been idle long enough.
    fn evict_longest_idle(&self, now: Instant) {
        let mut open = self.0.open.lock();
        let idle_for = self.0.idle_for;
        let idle =
            |(number, activity): (&u64, &Activity)| Some((activity.idle_since(now, idle_for)?, *number));
        let longest = open.activities.iter().filter_map(idle).min();
        let victim = longest.and_then(|(_, number)| open.activities.remove(&number));
        if open.warned.is_none_or(|warned| now.duration_since(warned) >= WARN_INTERVAL) {
            open.warned = Some(now);
            raftsman_log::warn!(
                of = self.0.clients,
                most = self.0.max,
                "connection limit reached; evicting idle connections while new ones wait"
            );
        }
        drop(open);
        if let Some(victim) = victim {
            self.0.evictions.fetch_add(1, Ordering::Relaxed);
            victim.evict();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const IDLE: Duration = Duration::from_secs(10);

    async fn is_evicted(permit: &ConnectionPermit) -> bool {
        std::future::poll_fn(|context| Poll::Ready(permit.activity.poll_evicted(context).is_ready())).await
    }

    #[tokio::test]
    async fn longest_idle_connection_is_evicted_and_busy_one_never() {
        let limiter = ConnectionLimiter::new("tests", 3, IDLE);
        let (busy, first, second) =
            (limiter.acquire().await, limiter.acquire().await, limiter.acquire().await);
        let _call = busy.activity.begin();
        drop(second.activity.begin());
        drop(first.activity.begin());
        let evicted = async || [is_evicted(&busy).await, is_evicted(&first).await, is_evicted(&second).await];
        limiter.evict_longest_idle(Instant::now() + IDLE / 2);
        assert_eq!(evicted().await, [false, false, false], "no connection has been idle long enough");
        limiter.evict_longest_idle(Instant::now() + IDLE);
        assert_eq!(evicted().await, [false, false, true]);
        assert!(
            limiter.acquire().now_or_never().is_none(),
            "the permit is free only after the connection closes"
        );
        drop(second);
        let next = limiter.acquire().now_or_never().expect("a permit is free");
        assert_eq!((limiter.in_use(), limiter.evictions()), (3, 1));
        drop((busy, first, next));
        assert_eq!(limiter.in_use(), 0);
    }

    #[tokio::test]
    async fn connection_without_requests_is_evicted_early() {
        let limiter = ConnectionLimiter::new("tests", 2, IDLE);
        let (polite, silent) = (limiter.acquire().await, limiter.acquire().await);
        drop(polite.activity.begin());
        limiter.evict_longest_idle(Instant::now() + SILENT_EVICT_AFTER);
        assert_eq!((is_evicted(&polite).await, is_evicted(&silent).await), (false, true));
    }
}
