//! Admission control: limits the bytes that may wait in the leader's inbox and admission queues.
//!
//! When a queue is full, a request is rejected with `BUSY` and a retry delay, a TaskTracker's stream is no
//! longer read (backpressure), and job log lines are dropped. All of this happens before anything is
//! acknowledged.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::domain::NodeGroup;
pub use crate::machine::command_table::Lane;

/// The number of hash buckets in which request bytes are counted per node group.
const SHARES: usize = 256;
/// The most log lines in one command, in bytes. Replicas reject a command above 16 MiB, so it must never reach the log.
const LOG_COMMAND_BYTES_MAX: usize = 12 << 20;

/// The capacity of each admission queue, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaneBytes {
    pub drain: usize,
    pub request: usize,
    pub log: usize,
}

impl Default for LaneBytes {
    fn default() -> LaneBytes {
        LaneBytes { drain: 256 << 20, request: 64 << 20, log: 8 << 20 }
    }
}

impl LaneBytes {
    fn of(self, lane: Lane) -> usize {
        match lane {
            Lane::Drain => self.drain,
            Lane::Request => self.request,
            Lane::Log => self.log,
        }
    }
}

/// The admission queue is full. The caller should retry shortly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Counts the bytes in each admission queue and issues a permit for each admitted command.
#[derive(Clone, Debug)]
pub struct Door {
    bounds: LaneBytes,
    used: Arc<Used>,
}

#[derive(Debug)]
struct Used {
    bytes: [AtomicUsize; 3],
    /// The request bytes per node group. Groups whose names hash to the same bucket share a counter.
    shares: [AtomicUsize; SHARES],
    /// The number of tasks that are waiting for capacity.
    waiting: AtomicUsize,
    left: Notify,
}

/// Reserves a command's bytes in its admission queue until it is dropped.
#[derive(Debug)]
pub struct Pass {
    used: Arc<Used>,
    lane: Lane,
    share: Option<usize>,
    bytes: usize,
    since: Instant,
}

impl Door {
    pub fn new(bounds: LaneBytes) -> Door {
        let (waiting, left) = (AtomicUsize::new(0), Notify::new());
        let (bytes, shares) = (Default::default(), std::array::from_fn(|_| AtomicUsize::new(0)));
        Door { bounds, used: Arc::new(Used { bytes, shares, waiting, left }) }
    }

    /// Reserves `bytes` in a queue without waiting.
    ///
    /// # Errors
    /// Fails if the queue lacks the capacity. An empty queue admits anything that fits in one command.
    pub fn enter(&self, lane: Lane, bytes: usize) -> Result<Pass, Full> {
        if lane == Lane::Log && bytes > LOG_COMMAND_BYTES_MAX {
            return Err(Full);
        }
        self.admit(lane, bytes)?;
        Ok(self.pass(lane, None, bytes))
    }

    /// Reserves `bytes` for a client request. A node group (or the requests without one) may hold only as
    /// many bytes as are still free in the queue. One group that floods the cluster therefore gets half of
    /// the queue, two get a third each, and there is always capacity for others.
    ///
    /// # Errors
    /// Fails if the group's share or the queue lacks the capacity.
    pub fn enter_request(&self, group: Option<&NodeGroup>, bytes: usize) -> Result<Pass, Full> {
        let left = self.bounds.request.saturating_sub(self.used(Lane::Request));
        let place = place_of(group);
        let share = &self.used.shares[place];
        let admit = |has: usize| {
            let after = has.saturating_add(bytes);
            (has == 0 || after <= left).then_some(after)
        };
        share.fetch_update(Ordering::SeqCst, Ordering::SeqCst, admit).map_err(|_| Full)?;
        if let Err(full) = self.admit(Lane::Request, bytes) {
            share.fetch_sub(bytes, Ordering::SeqCst);
            return Err(full);
        }
        Ok(self.pass(Lane::Request, Some(place), bytes))
    }

    fn pass(&self, lane: Lane, share: Option<usize>, bytes: usize) -> Pass {
        Pass { used: Arc::clone(&self.used), lane, share, bytes, since: Instant::now() }
    }

    fn admit(&self, lane: Lane, bytes: usize) -> Result<(), Full> {
        let bound = self.bounds.of(lane);
        let admit = |used: usize| {
            let after = used.saturating_add(bytes);
            (used == 0 || after <= bound).then_some(after)
        };
        // `SeqCst` orders this with `waiting`, so a task that releases a permit always sees a task that found
        // the queue full.
        let entered = self.used.bytes[lane as usize].fetch_update(Ordering::SeqCst, Ordering::SeqCst, admit);
        entered.map(drop).map_err(|_| Full)
    }

    /// Waits until the queue has capacity, then reserves `bytes`.
    pub async fn wait(&self, lane: Lane, bytes: usize) -> Pass {
        if let Ok(pass) = self.enter(lane, bytes) {
            return pass;
        }
        let _waiting = Waiting::begin(&self.used);
        loop {
            let mut left = pin!(self.used.left.notified());
            left.as_mut().enable();
            if let Ok(pass) = self.enter(lane, bytes) {
                return pass;
            }
            left.await;
        }
    }

    /// Returns the bytes that are reserved in a queue.
    pub fn used(&self, lane: Lane) -> usize {
        self.used.bytes[lane as usize].load(Ordering::Relaxed)
    }
}

impl Pass {
    /// Returns a zero-byte permit for an earlier part of the message that this permit covers.
    pub(super) fn for_part(&self) -> Pass {
        Pass { used: Arc::clone(&self.used), lane: self.lane, share: None, bytes: 0, since: self.since }
    }

    /// Returns when the permit was issued.
    pub(super) fn since(&self) -> Instant {
        self.since
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        if let Some(place) = self.share {
            self.used.shares[place].fetch_sub(self.bytes, Ordering::SeqCst);
        }
        self.used.bytes[self.lane as usize].fetch_sub(self.bytes, Ordering::SeqCst);
        if self.used.waiting.load(Ordering::SeqCst) > 0 {
            self.used.left.notify_waiters();
        }
    }
}

/// Counts a task as waiting for capacity until it is dropped.
struct Waiting<'a>(&'a Used);

impl Waiting<'_> {
    fn begin(used: &Used) -> Waiting<'_> {
        used.waiting.fetch_add(1, Ordering::SeqCst);
        Waiting(used)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::SeqCst);
    }
}

fn place_of(group: Option<&NodeGroup>) -> usize {
    let mut hasher = DefaultHasher::new();
    group.hash(&mut hasher);
    usize::from(hasher.finish().to_le_bytes()[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn who_waits_for_room_enters_when_enough_has_left() {
        let door = Door::new(LaneBytes { drain: 100, request: 100, log: 100 });
        let (first, second) = (door.enter(Lane::Drain, 60), door.enter(Lane::Drain, 40));
        let mut waiting = pin!(door.wait(Lane::Drain, 50));
        assert!(futures_util::poll!(waiting.as_mut()).is_pending());
        drop(second);
        assert!(futures_util::poll!(waiting.as_mut()).is_pending(), "40 free bytes are not enough");
        drop(first);
        let pass = waiting.await;
        assert_eq!((pass.bytes, door.used(Lane::Drain)), (50, 50));
    }

    #[test]
    fn a_full_lane_refuses_and_lets_in_again_when_something_left() {
        let door = Door::new(LaneBytes { drain: 100, request: 100, log: 100 });
        let first = door.enter(Lane::Request, 80).expect("the queue is empty");
        assert_eq!(door.enter(Lane::Request, 30).map(|_| ()), Err(Full));
        assert_eq!(door.used(Lane::Request), 80);
        drop(first);
        let large = door.enter(Lane::Request, 500).map(|pass| pass.bytes);
        assert_eq!(large, Ok(500), "an empty queue admits an oversized request");
    }

    #[test]
    fn log_lines_that_would_not_fit_a_command_are_dropped() {
        assert_eq!(Door::new(LaneBytes::default()).enter(Lane::Log, 17 << 20).map(drop), Err(Full));
    }

    #[test]
    fn a_group_that_floods_leaves_room_for_the_others() {
        let door = Door::new(LaneBytes { drain: 100, request: 1000, log: 100 });
        let [flood, other, third] = ["flood", "other", "third"].map(|name| NodeGroup::new(name).unwrap());
        let enter_all =
            |group| std::iter::from_fn(|| door.enter_request(Some(group), 10).ok()).collect::<Vec<_>>();
        let flooding = enter_all(&flood);
        assert_eq!(flooding.len(), 50, "half of the queue");
        let others = enter_all(&other);
        assert_eq!(others.len(), 25);
        assert!(door.enter_request(Some(&flood), 10).is_err());
        assert!(door.enter_request(Some(&third), 10).is_ok() && door.enter_request(None, 10).is_ok());
        drop((flooding, others));
        assert_eq!((door.used(Lane::Request), enter_all(&third).len()), (0, 50));
    }
}
