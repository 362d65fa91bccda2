//! The places of one port: who has one, for how long it has been idle, and who gives way when none is left.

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
/// How soon it is looked again who may give way.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// Being full is told once in this time.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// All places of one port; clones are the same.
#[derive(Clone, Debug)]
pub struct Places(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// For people: whose connections these are.
    of: &'static str,
    most: usize,
    /// Who has had no call for so long may have to give way.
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

/// The right to one connection, until it is dropped.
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

/// What a connection is used for; clones are the same.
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
    /// Those of them that wait for their request body.
    uploads: usize,
    /// The latest time at which one of those bodies was not behind.
    uploaded: Instant,
    /// There was one.
    ever: bool,
    /// When the last one ended, or the connection was made.
    since: Instant,
}

/// A call under way, until it is dropped.
#[derive(Debug)]
pub(super) struct Call(Use);

impl Drop for Call {
    fn drop(&mut self) {
        let mut calls = self.0.0.calls.lock();
        calls.under_way -= 1;
        calls.since = Instant::now();
    }
}

/// A call that waits for its request body, until it is dropped.
#[derive(Debug)]
pub struct Upload(Use);

impl Upload {
    /// Records since when the body is behind its minimum rate.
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

    /// Since when the connection is idle or has only stalled uploads, if that is long enough to evict it.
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

    /// Ready when the connection must end.
    pub(super) fn poll_gives_way(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.reader.register(context.waker());
        if self.0.gives_way.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Places {
    /// So many, for connections `of` somebody.
    pub fn new(of: &'static str, most: usize, idle_for: Duration) -> Places {
        let most = most.min(Semaphore::MAX_PERMITS);
        let free = Arc::new(Semaphore::new(most));
        let (taken, gave_way) = (Mutex::default(), AtomicU64::new(0));
        Places(Arc::new(Shared { of, most, idle_for, free, taken, gave_way }))
    }

    /// How many are taken.
    pub fn taken(&self) -> usize {
        self.0.taken.lock().uses.len()
    }

    /// How many idle connections have had to give way.
    pub fn gave_way(&self) -> u64 {
        self.0.gave_way.load(Ordering::Relaxed)
    }

    /// Waits until there is one.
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

    /// Lets the one go that has been idle for longest, if that is long enough.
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
                "all connections that may be open are; idle ones give way, others wait"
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
        assert_eq!(gone().await, [false, false, false], "nobody has been idle for long enough");
        places.make_room(Instant::now() + IDLE);
        assert_eq!(gone().await, [false, false, true]);
        assert!(places.take().now_or_never().is_none(), "its place is free only when it has gone");
        drop(second);
        let next = places.take().now_or_never().expect("there is room");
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
