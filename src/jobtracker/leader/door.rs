//! Admission: how much may wait for the leader's loop and in its lanes.
//!
//! Each lane is bounded in bytes; beyond its bound a call's answer is BUSY with a hint, a TaskTracker's stream is read no further,
//! and lines of user code are dropped: at the door, before anything was promised.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::domain::NodeGroup;
pub use crate::machine::command_table::Lane;

/// Places at which the requests of node groups are counted.
const SHARES: usize = 256;
/// The most log lines in one command, in bytes. Replicas reject a command above 16 MiB, so it must never reach the log.
const LOG_COMMAND_BYTES_MAX: usize = 12 << 20;

/// How many bytes may wait in each lane.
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

/// The lane is full; try again soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Bytes that wait, counted at the door.
#[derive(Clone, Debug)]
pub struct Door {
    bounds: LaneBytes,
    used: Arc<Used>,
}

#[derive(Debug)]
struct Used {
    bytes: [AtomicUsize; 3],
    /// Bytes of requests by node group; few groups have their place in common.
    shares: [AtomicUsize; SHARES],
    /// How many wait for room.
    waiting: AtomicUsize,
    left: Notify,
}

/// A command's weight in its lane, given back when it leaves.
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

    /// # Errors
    /// If the lane has no room for so many bytes; an empty lane lets anything in that fits a command.
    pub fn enter(&self, lane: Lane, bytes: usize) -> Result<Pass, Full> {
        if lane == Lane::Log && bytes > LOG_COMMAND_BYTES_MAX {
            return Err(Full);
        }
        self.admit(lane, bytes)?;
        Ok(self.pass(lane, None, bytes))
    }

    /// What clients ask for, of one node group or of none: of all that waits it may have as much as there is room left. So one
    /// that floods the cluster gets half of the lane, two get a third each, and there is always room for others.
    ///
    /// # Errors
    /// If there is no room for so many bytes.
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
        // In one order with `waiting`, so that who finds no room is seen by who leaves.
        let entered = self.used.bytes[lane as usize].fetch_update(Ordering::SeqCst, Ordering::SeqCst, admit);
        entered.map(drop).map_err(|_| Full)
    }

    /// Waits until the lane has room.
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

    /// Bytes that wait in a lane.
    pub fn used(&self, lane: Lane) -> usize {
        self.used.bytes[lane as usize].load(Ordering::Relaxed)
    }
}

impl Pass {
    /// A pass without weight, for an earlier part of the message that this pass covers.
    pub(super) fn for_part(&self) -> Pass {
        Pass { used: Arc::clone(&self.used), lane: self.lane, share: None, bytes: 0, since: self.since }
    }

    /// When it was let in.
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

/// Counts one that waits, as long as it does.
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
        assert!(futures_util::poll!(waiting.as_mut()).is_pending(), "40 are too few");
        drop(first);
        let pass = waiting.await;
        assert_eq!((pass.bytes, door.used(Lane::Drain)), (50, 50));
    }

    #[test]
    fn a_full_lane_refuses_and_lets_in_again_when_something_left() {
        let door = Door::new(LaneBytes { drain: 100, request: 100, log: 100 });
        let first = door.enter(Lane::Request, 80).expect("it is empty");
        assert_eq!(door.enter(Lane::Request, 30).map(|_| ()), Err(Full));
        assert_eq!(door.used(Lane::Request), 80);
        drop(first);
        let large = door.enter(Lane::Request, 500).map(|pass| pass.bytes);
        assert_eq!(large, Ok(500), "an empty lane takes even what is larger than it");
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
        assert_eq!(flooding.len(), 50, "half of the lane");
        let others = enter_all(&other);
        assert_eq!(others.len(), 25);
        assert!(door.enter_request(Some(&flood), 10).is_err());
        assert!(door.enter_request(Some(&third), 10).is_ok() && door.enter_request(None, 10).is_ok());
        drop((flooding, others));
        assert_eq!((door.used(Lane::Request), enter_all(&third).len()), (0, 50));
    }
}
