//! Computes the cluster time: the latest time that the clocks of a majority of voters have reached.
//!
//! Every response between JobTrackers carries the sender's wall clock. A reading is extrapolated with the
//! local monotonic clock, so it lags the sender by the network latency and is never ahead of it. A single
//! wrong clock, even the leader's, therefore cannot make a job start early. The cluster time never decreases.
//!
//! Because it cannot be set back, a large forward jump of the majority (or of the only clock in a single-node
//! cluster) is not accepted immediately. Until the jump has persisted, the cluster time advances with the
//! monotonic clock.
//!
//! This module is pure: readings and the local time are inputs. `domain::Clock` reads the wall clock, and
//! `machine` interprets entry timestamps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftsman_domain::{Millis, Timestamp};
use raftsman_storage::NodeId;

/// Older readings are ignored, because the peer's host may have been suspended since.
const READING_AGE_MAX: Duration = Duration::from_secs(60);
/// How far the majority's clocks may run ahead of the elapsed monotonic time before this counts as a jump.
const JUMP_MAX: Duration = Duration::from_secs(10);
/// How long a jump must persist before it is accepted, so that a clock that is wrong for seconds has no
/// lasting effect.
const JUMP_ACCEPTED_AFTER: Duration = Duration::from_secs(60);

/// A peer's wall clock value and the monotonic time at which it was received.
#[derive(Clone, Copy, Debug)]
struct Reading {
    wall: Timestamp,
    received: Instant,
}

impl Reading {
    fn extrapolate(&self, now: Instant) -> Option<Timestamp> {
        let age = now.saturating_duration_since(self.received);
        (age <= READING_AGE_MAX).then(|| self.wall + Millis::from(age))
    }
}

/// The offset of a voter's clock from the majority's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skew {
    pub node: NodeId,
    /// Positive if the clock is ahead. Readings lag by the network latency, so a few milliseconds are not
    /// significant.
    pub ms: i64,
}

impl Skew {
    /// Returns whether the offset exceeds `bound` in either direction.
    pub fn exceeds(&self, bound: Millis) -> bool {
        self.ms.unsigned_abs() > bound.get()
    }
}

/// The current time of the local wall clock and monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct LocalTime {
    pub wall: Timestamp,
    pub monotonic: Instant,
}

/// Derives the cluster time from the clock readings of the voters.
#[derive(Debug)]
pub struct MajorityClock {
    me: NodeId,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The set of voters. During joint consensus there are two sets, and the time needs a majority of each.
    configs: Vec<BTreeSet<NodeId>>,
    readings: BTreeMap<NodeId, Reading>,
    /// The highest cluster time returned so far.
    floor: Timestamp,
    /// The last accepted majority time, and the monotonic time at which it was accepted.
    accepted: Option<(Timestamp, Instant)>,
    /// When the current, not yet accepted forward jump was first seen.
    jump_started: Option<Instant>,
}

impl MajorityClock {
    pub fn new(me: NodeId) -> MajorityClock {
        MajorityClock { me, state: Mutex::default() }
    }

    /// Sets the voters whose clocks count, and discards the readings of other nodes.
    pub fn set_voters(&self, configs: Vec<BTreeSet<NodeId>>) {
        let mut state = self.state.lock();
        state.readings.retain(|id, _| configs.iter().any(|config| config.contains(id)));
        state.configs = configs;
    }

    /// Records that a response from `peer` carried the time `wall` and arrived at `received`. The most recent
    /// reading wins, even if it is lower, because clocks can be set back.
    pub fn record_reading(&self, peer: NodeId, wall: Timestamp, received: Instant) {
        let mut state = self.state.lock();
        let known = state.configs.is_empty() || state.configs.iter().any(|config| config.contains(&peer));
        let newer = state.readings.get(&peer).is_none_or(|reading| reading.received <= received);
        if peer != self.me && known && newer {
            state.readings.insert(peer, Reading { wall, received });
        }
    }

    /// Raises the lower bound of the cluster time to a timestamp that is already in the log.
    pub fn raise_floor(&self, floor: Timestamp) {
        let mut state = self.state.lock();
        state.floor = state.floor.max(floor);
    }

    /// Returns the cluster time. While too few clocks are known, it stays at its last value.
    pub fn now(&self, local_time: LocalTime) -> Timestamp {
        let mut state = self.state.lock();
        if let Some(confirmed) = state.confirmed(self.me, local_time) {
            let accepted = state.limit_jump(confirmed, local_time.monotonic);
            state.floor = state.floor.max(accepted);
        }
        state.floor
    }

    /// Returns the time that a majority of clocks has reached, without jump protection. `None` if too few
    /// clocks are known.
    pub fn majority_time(&self, local_time: LocalTime) -> Option<Timestamp> {
        self.state.lock().confirmed(self.me, local_time)
    }

    /// Returns the skew of each known voter's clock, including this node's. Empty if too few clocks are
    /// known.
    pub fn skews(&self, local_time: LocalTime) -> Vec<Skew> {
        let state = self.state.lock();
        let Some(majority) = state.confirmed(self.me, local_time) else { return Vec::new() };
        let voters: BTreeSet<NodeId> = state.configs.iter().flatten().copied().collect();
        let times =
            voters.into_iter().filter_map(|node| Some((node, state.clock_of(node, self.me, local_time)?)));
        times.map(|(node, times)| Skew { node, ms: signed_difference(times, majority) }).collect()
    }
}

impl State {
    fn clock_of(&self, node: NodeId, me: NodeId, local_time: LocalTime) -> Option<Timestamp> {
        if node == me {
            return Some(local_time.wall);
        }
        self.readings.get(&node).and_then(|reading| reading.extrapolate(local_time.monotonic))
    }

    /// Applies jump protection: returns `confirmed` if it is plausible or the jump has persisted, and
    /// otherwise the time expected from the monotonic clock.
    fn limit_jump(&mut self, confirmed: Timestamp, now: Instant) -> Timestamp {
        let advance =
            |(time, at): (Timestamp, Instant)| time + Millis::from(now.saturating_duration_since(at));
        // The floor comes from the log or from earlier results, so a majority has accepted it too.
        let expected = self.accepted.map(|accepted| advance(accepted).max(self.floor));
        let Some(expected) = expected.filter(|expected| confirmed > *expected + Millis::from(JUMP_MAX))
        else {
            self.jump_started = None;
            // Keep the old baseline if the clocks fell far behind, so that their correction does not look
            // like a jump.
            if expected.is_none_or(|expected| confirmed + Millis::from(JUMP_MAX) >= expected) {
                self.accepted = Some((confirmed, now));
            }
            return confirmed;
        };
        let ahead = confirmed.since(expected);
        let since = *self.jump_started.get_or_insert_with(|| {
            raftsman_log::warn!(%ahead, "the clocks of a majority jumped forward; the jump is accepted if it persists for \
             a minute");
            now
        });
        if now.saturating_duration_since(since) < JUMP_ACCEPTED_AFTER {
            return expected;
        }
        raftsman_log::warn!(%ahead, "the forward clock jump persisted; accepting it as the cluster time");
        (self.accepted, self.jump_started) = (Some((confirmed, now)), None);
        confirmed
    }

    fn confirmed(&self, me: NodeId, local_time: LocalTime) -> Option<Timestamp> {
        let majorities = self.configs.iter().map(|config| {
            let times = config.iter().filter_map(|node| self.clock_of(*node, me, local_time)).collect();
            reached_by_majority(times, config.len())
        });
        majorities.min().flatten()
    }
}

/// Returns the highest time that more than half of `voters` clocks have reached. Unknown clocks count as not
/// having reached it.
fn reached_by_majority(mut times: Vec<Timestamp>, voters: usize) -> Option<Timestamp> {
    times.sort_unstable_by(|a, b| b.cmp(a));
    times.get(voters / 2).copied()
}

fn signed_difference(times: Timestamp, majority: Timestamp) -> i64 {
    let ahead = i64::try_from(times.since(majority).get()).unwrap_or(i64::MAX);
    let behind = i64::try_from(majority.since(times).get()).unwrap_or(i64::MAX);
    ahead - behind
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock, SystemClock};

    use super::*;

    /// A test clock on node 1. Times are milliseconds after an arbitrary start.
    struct Scenario {
        clock: MajorityClock,
        start: Instant,
    }

    const EPOCH: u64 = 1_000_000;

    impl Scenario {
        fn new(voters: &[NodeId]) -> Scenario {
            let clock = MajorityClock::new(1);
            clock.set_voters(vec![voters.iter().copied().collect()]);
            Scenario { clock, start: SystemClock.monotonic() }
        }

        fn record_reading(&self, peer: NodeId, clock_ms: u64, at: u64) {
            self.clock.record_reading(
                peer,
                Timestamp::from_millis(EPOCH + clock_ms),
                self.start + Duration::from_millis(at),
            );
        }

        fn local_time(&self, own: u64, at: u64) -> LocalTime {
            LocalTime {
                wall: Timestamp::from_millis(EPOCH + own),
                monotonic: self.start + Duration::from_millis(at),
            }
        }

        fn now(&self, own: u64, at: u64) -> u64 {
            self.clock.now(self.local_time(own, at)).as_millis().saturating_sub(EPOCH)
        }

        fn skews(&self, own: u64, at: u64) -> Vec<(NodeId, i64)> {
            self.clock.skews(self.local_time(own, at)).into_iter().map(|skew| (skew.node, skew.ms)).collect()
        }
    }

    #[test]
    fn one_fast_clock_does_not_advance_time() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 9_000, 0);
        scenario.record_reading(3, 0, 0);
        assert_eq!(scenario.now(100, 100), 100);
        assert_eq!(scenario.skews(100, 100), [(1, 0), (2, 9_000), (3, 0)]);
    }

    #[test]
    fn fast_local_clock_does_not_advance_time() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 0, 0);
        scenario.record_reading(3, 10, 0);
        assert_eq!(scenario.now(3_600_000, 100), 110);
        assert_eq!(scenario.skews(3_600_000, 100), [(1, 3_599_890), (2, -10), (3, 0)]);
    }

    #[test]
    fn one_slow_clock_does_not_delay_time() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 1_000, 0);
        scenario.record_reading(3, 0, 0);
        assert_eq!(scenario.now(1_000, 0), 1_000);
        assert_eq!(scenario.skews(1_000, 0), [(1, 0), (2, 0), (3, -1_000)]);
    }

    #[test]
    fn jump_of_one_clock_is_ignored() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 0, 0);
        scenario.record_reading(3, 0, 0);
        assert_eq!(scenario.now(0, 0), 0);
        scenario.record_reading(2, 3_600_000, 100);
        assert_eq!(scenario.now(100, 100), 100);
        scenario.record_reading(2, 200, 200);
        assert_eq!(scenario.now(200, 200), 200);
    }

    #[test]
    fn one_unknown_clock_counts_as_behind() {
        let scenario = Scenario::new(&[1, 2, 3]);
        assert_eq!(scenario.now(500, 500), 0, "one of three clocks is not a majority");
        assert_eq!(scenario.skews(500, 500), []);
        scenario.record_reading(2, 400, 500);
        assert_eq!(scenario.now(500, 500), 400, "both known clocks have reached this time");
        assert_eq!(scenario.now(600, 600), 500);
    }

    #[test]
    fn time_never_goes_back() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 1_000, 0);
        scenario.record_reading(3, 1_000, 0);
        assert_eq!(scenario.now(1_000, 0), 1_000);
        scenario.record_reading(2, 10, 10);
        scenario.record_reading(3, 10, 10);
        assert_eq!(scenario.now(10, 10), 1_000);
        scenario.clock.raise_floor(Timestamp::from_millis(EPOCH + 2_000));
        assert_eq!(scenario.now(20, 20), 2_000);
    }

    #[test]
    fn reading_is_extrapolated_until_it_expires() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 0, 0);
        assert_eq!(scenario.now(60_000, 60_000), 60_000);
        assert_eq!(scenario.now(60_001, 60_001), 60_000, "an expired reading must not advance the time");
        assert_eq!(scenario.skews(60_001, 60_001), []);
    }

    #[test]
    fn joint_consensus_requires_both_majorities() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.clock.set_voters(vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5])]);
        scenario.record_reading(2, 1_000, 0);
        scenario.record_reading(3, 1_000, 0);
        assert_eq!(scenario.now(1_000, 0), 0, "only node 3 of the new voters is known");
        scenario.record_reading(4, 700, 0);
        assert_eq!(scenario.now(1_000, 0), 700);
    }

    #[test]
    fn brief_majority_jump_has_no_lasting_effect() {
        const HOURS: u64 = 8 * 3_600_000;
        let scenario = Scenario::new(&[1]);
        assert_eq!(scenario.now(0, 0), 0);
        assert_eq!(scenario.now(1_000 + HOURS, 1_000), 1_000, "the time must follow the monotonic clock");
        assert_eq!(scenario.now(59_000 + HOURS, 59_000), 59_000);
        assert_eq!(
            scenario.now(60_000, 60_000),
            60_000,
            "the time must be correct after the jump is reverted"
        );
        assert_eq!(scenario.now(61_000 + HOURS, 61_000), 61_000);
        assert_eq!(
            scenario.now(120_000 + HOURS, 120_000),
            120_000,
            "a second jump must persist for a full minute of its own"
        );
        assert_eq!(
            scenario.now(121_000 + HOURS, 121_000),
            121_000 + HOURS,
            "the jump has persisted for a minute"
        );
        assert_eq!(scenario.now(122_000 + HOURS, 122_000), 122_000 + HOURS);
    }

    #[test]
    fn small_steps_and_recovering_clocks_are_accepted_immediately() {
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 0, 0);
        scenario.record_reading(3, 0, 0);
        assert_eq!(scenario.now(0, 0), 0);
        scenario.record_reading(2, 9_500, 500);
        assert_eq!(scenario.now(9_500, 500), 9_500, "a step of the size that NTP makes must be accepted");
        // The only peer clock that remains is an hour behind, for longer than a jump needs to be accepted.
        let scenario = Scenario::new(&[1, 2, 3]);
        scenario.record_reading(2, 3_600_000, 0);
        assert_eq!(scenario.now(3_600_000, 0), 3_600_000);
        scenario.record_reading(3, 100_000, 100_000);
        assert_eq!(scenario.now(3_700_000, 100_000), 3_600_000, "the time must stall");
        scenario.record_reading(2, 3_700_000, 100_000);
        assert_eq!(scenario.now(3_700_000, 100_000), 3_700_000, "the time must recover immediately");
    }

    #[test]
    fn a_single_voter_is_its_own_majority_and_learners_do_not_count() {
        let scenario = Scenario::new(&[1]);
        scenario.record_reading(7, 9_000, 0);
        assert_eq!(scenario.now(5, 5), 5);
        assert_eq!(scenario.skews(5, 5), [(1, 0)]);
    }

    #[test]
    fn skew_limit_applies_in_both_directions() {
        let alarm = Millis::new(500);
        assert!(Skew { node: 1, ms: 501 }.exceeds(alarm) && Skew { node: 1, ms: -501 }.exceeds(alarm));
        assert!(!Skew { node: 1, ms: -500 }.exceeds(alarm));
    }
}
