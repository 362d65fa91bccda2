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
const SAYS_NOTHING: Duration = Duration::from_secs(1);
/// How often a full port checks again for a connection to evict.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// The minimum interval between warnings that the limit is reached.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// Limits the open connections of one port. Clones share their state.
#[derive(Clone, Debug)]
pub struct Places(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Describes the port's clients for the log.
    of: &'static str,
    most: usize,
    /// A connection that has had no request for this long may be evicted.
    idle_for: Duration,
    free: Arc<Semaphore>,
    taken: Mutex<Taken>,
    gave_way: AtomicU64,
}

#[derive(Debug, Default)]
struct Taken {
    last: u64,
    uses: BTreeMap<u64, Use>,
    told: Option<Instant>,
}

/// The permit for one connection. Dropping it frees the capacity.
#[derive(Debug)]
pub(super) struct Place {
    number: u64,
    pub(super) using: Use,
    places: Places,
    _free: OwnedSemaphorePermit,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.0.taken.lock().uses.remove(&self.number);
    }
}

/// The request activity of one connection. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Use(Arc<InUse>);

#[derive(Debug)]
struct InUse {
    calls: Mutex<Calls>,
    gives_way: AtomicBool,
    reader: AtomicWaker,
}

#[derive(Debug)]
struct Calls {
    under_way: usize,
    /// The in-flight requests that are waiting for their body.
    uploads: usize,
    /// The latest time at which one of those bodies was keeping up with the minimum rate.
    uploaded: Instant,
    /// Whether the connection has ever had a request.
    ever: bool,
    /// When the last request ended, or when the connection was accepted.
    since: Instant,
}

/// Counts a request as in flight until it is dropped.
#[derive(Debug)]
pub(super) struct Call(Use);

impl Drop for Call {
    fn drop(&mut self) {
        let mut calls = self.0.0.calls.lock();
        calls.under_way -= 1;
        calls.since = Instant::now();
    }
}

/// Counts a request as waiting for its body until it is dropped.
#[derive(Debug)]
pub struct Upload(Use);

impl Upload {
    /// Records since when the body has been behind its minimum rate.
    pub fn behind_since(&self, since: Instant) {
        let mut calls = self.0.0.calls.lock();
        calls.uploaded = calls.uploaded.max(since);
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.0.0.calls.lock().uploads -= 1;
    }
}

impl Use {
    fn new() -> Use {
        let now = Instant::now();
        let calls = Mutex::new(Calls { under_way: 0, uploads: 0, uploaded: now, ever: false, since: now });
        Use(Arc::new(InUse { calls, gives_way: AtomicBool::new(false), reader: AtomicWaker::new() }))
    }

    pub(super) fn begin(&self) -> Call {
        let mut calls = self.0.calls.lock();
        (calls.under_way, calls.ever) = (calls.under_way + 1, true);
        drop(calls);
        Call(self.clone())
    }

    pub(super) fn upload(&self) -> Upload {
        self.0.calls.lock().uploads += 1;
        Upload(self.clone())
    }

    /// Returns since when the connection has been idle or has had only stalled uploads, if that is long
    /// enough to evict it.
    fn idle_since(&self, now: Instant, idle_for: Duration) -> Option<Instant> {
        let calls = self.0.calls.lock();
        let enough = if calls.ever && calls.uploads == 0 { idle_for } else { idle_for.min(SAYS_NOTHING) };
        let since = calls.since.max(calls.uploaded);
        (calls.under_way <= calls.uploads && now.duration_since(since) >= enough).then_some(since)
    }

    fn give_way(&self) {
        self.0.gives_way.store(true, Ordering::Release);
        self.0.reader.wake();
    }

    /// Returns `Ready` once the connection has been evicted.
    pub(super) fn poll_gives_way(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.reader.register(context.waker());
        if self.0.gives_way.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Places {
    /// Creates a limiter for `max` connections. `clients` describes them in the log.
    pub fn new(of: &'static str, most: usize, idle_for: Duration) -> Places {
        let most = most.min(Semaphore::MAX_PERMITS);
        let free = Arc::new(Semaphore::new(most));
        let (taken, gave_way) = (Mutex::default(), AtomicU64::new(0));
        Places(Arc::new(Shared { of, most, idle_for, free, taken, gave_way }))
    }

    /// Returns the number of permits in use.
    pub fn taken(&self) -> usize {
        self.0.taken.lock().uses.len()
    }

    /// Returns the number of idle connections that have been evicted.
    pub fn gave_way(&self) -> u64 {
        self.0.gave_way.load(Ordering::Relaxed)
    }

    /// Waits for a permit, evicting an idle connection if necessary.
    pub(super) async fn take(&self) -> Place {
        loop {
            if let Ok(free) = Arc::clone(&self.0.free).try_acquire_owned() {
                return self.place(free);
            }
            self.make_room(Instant::now());
            let free = Arc::clone(&self.0.free).acquire_owned();
            if let Ok(free) = tokio::time::timeout(LOOK_AGAIN_AFTER, free).await {
                return self.place(free.expect("the semaphore is never closed"));
            }
        }
    }

    fn place(&self, free: OwnedSemaphorePermit) -> Place {
        let using = Use::new();
        let mut taken = self.0.taken.lock();
        taken.last += 1;
        let number = taken.last;
        taken.uses.insert(number, using.clone());
        Place { number, using, places: self.clone(), _free: free }
    }

    /// Evicts the connection that has been idle longest, if it has been idle long enough.
    fn make_room(&self, now: Instant) {
        let mut taken = self.0.taken.lock();
        let idle_for = self.0.idle_for;
        let idle = |(number, using): (&u64, &Use)| Some((using.idle_since(now, idle_for)?, *number));
        let longest = taken.uses.iter().filter_map(idle).min();
        let gives_way = longest.and_then(|(_, number)| taken.uses.remove(&number));
        if taken.told.is_none_or(|told| now.duration_since(told) >= TELL_EVERY) {
            taken.told = Some(now);
            tracing::warn!(
                of = self.0.of,
                most = self.0.most,
                "connection limit reached; evicting idle connections while new ones wait"
            );
        }
        drop(taken);
        if let Some(gives_way) = gives_way {
            self.0.gave_way.fetch_add(1, Ordering::Relaxed);
            gives_way.give_way();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const IDLE: Duration = Duration::from_secs(10);

    async fn gives_way(place: &Place) -> bool {
        std::future::poll_fn(|context| Poll::Ready(place.using.poll_gives_way(context).is_ready())).await
    }

    #[tokio::test]
    async fn the_one_that_is_idle_for_longest_gives_way_and_one_in_use_never() {
        let places = Places::new("tests", 3, IDLE);
        let (busy, first, second) = (places.take().await, places.take().await, places.take().await);
        let _call = busy.using.begin();
        drop(second.using.begin());
        drop(first.using.begin());
        let gone = async || [gives_way(&busy).await, gives_way(&first).await, gives_way(&second).await];
        places.make_room(Instant::now() + IDLE / 2);
        assert_eq!(gone().await, [false, false, false], "no connection has been idle long enough");
        places.make_room(Instant::now() + IDLE);
        assert_eq!(gone().await, [false, false, true]);
        assert!(places.take().now_or_never().is_none(), "the permit is free only after the connection closes");
        drop(second);
        let next = places.take().now_or_never().expect("a permit is free");
        assert_eq!((places.taken(), places.gave_way()), (3, 1));
        drop((busy, first, next));
        assert_eq!(places.taken(), 0);
    }

    #[tokio::test]
    async fn who_has_never_called_gives_way_soon() {
        let places = Places::new("tests", 2, IDLE);
        let (polite, silent) = (places.take().await, places.take().await);
        drop(polite.using.begin());
        places.make_room(Instant::now() + SAYS_NOTHING);
        assert_eq!((gives_way(&polite).await, gives_way(&silent).await), (false, true));
    }
}
