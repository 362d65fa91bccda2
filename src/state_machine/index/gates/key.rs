//! The runs and the history of one key of a gate, and which of those runs the key's own limits let start.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{GateHold, GateKey, GateLimits, JobId, KeyLimits, Millis, Position, RunId, Timestamp};

use super::dispatch::known_tokens;
use super::lane::{Lane, Need};
use crate::collections::small_set::SmallSet;
use crate::index::ready::ReadyRank;
use crate::schema::breaker::{Candidate, KeyBreaker, Stage, Trip};
use crate::schema::gate::GateKeyRow;
use crate::schema::row::{ActiveRun, ActiveState};

/// The share of a key with one permit and the weight 1. It is large so that division by a weight loses little.
const SHARE_UNIT: u64 = 1 << 20;
/// The rows of idle keys expire at multiples of this interval, so that one `Tick` removes many.
const EXPIRY_STEP_MS: u64 = 1000;

const RANK_MIN: ReadyRank = (i32::MIN, Timestamp::ZERO, RunId { job: JobId(Position::MIN), number: 0 });
const RANK_MAX: ReadyRank = (i32::MAX, Timestamp::MAX, RunId { job: JobId(Position::MAX), number: u64::MAX });

/// A ready run with its lane.
pub(super) type ReadyRun = (Arc<Lane>, ReadyRank);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct KeyState {
    pub(super) row: Option<Arc<GateKeyRow>>,
    ready: SmallSet<ReadyRun>,
    /// The runs that have not begun, in the order in which an ordered gate starts them.
    order: SmallSet<Place>,
    /// The runs that have begun. The flag is false while a run executes, so that those come first.
    begun: SmallSet<(bool, RunId)>,
    executing: u32,
    /// The ready runs that need a TaskTracker: those that have not begun, and those that have.
    ready_executions: [u32; 2],
    /// The number of active runs in any state.
    pub(super) runs: u32,
    /// Those of them that have retries left.
    retryable_runs: u32,
}

/// The executions that the limits of keys would let start now, if there were enough TaskTrackers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Startable {
    /// Those that hold their permit from an earlier execution.
    pub(super) with_permit: usize,
    pub(super) without_permit: usize,
}

/// The place of a run in the order of its key.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// The due time and the id of the run or, for a manual retry, of the original run of the same job.
    position: (Timestamp, RunId),
    number: u64,
    /// The lane, priority and due time, if the run is ready.
    ready: Option<(Arc<Lane>, i32, Timestamp)>,
}

/// The next run of an open key. The order of the fields is the fairness rule: best priority, then fewest permits per
/// weight, then the longest time since the key's last start or the run's arrival.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    priority: i32,
    share: u64,
    since: (Timestamp, Position),
    due: Timestamp,
    run: RunId,
    pub(super) key: GateKey,
}

impl KeyState {
    /// Adds a run. `lane` is given if the run is ready.
    pub(super) fn insert(&mut self, run: RunId, live: &ActiveRun, lane: Option<Arc<Lane>>) {
        self.runs += 1;
        self.retryable_runs += u32::from(live.extension.can_retry);
        let is_executing = live.execution().is_some();
        self.executing += u32::from(is_executing);
        if live.executions > 0 {
            self.begun.insert((!is_executing, run));
        } else if let Some(place) = Place::of(run, live, lane.as_ref()) {
            self.order.insert(place);
        }
        if let Some(lane) = lane {
            self.ready_executions[usize::from(lane.has_begun)] += u32::from(!lane.is_workflow);
            self.ready.insert((lane, (live.priority, live.queue_time(), run)));
        }
    }

    pub(super) fn remove(&mut self, run: RunId, live: &ActiveRun, lane: Option<Arc<Lane>>) {
        self.runs -= 1;
        self.retryable_runs -= u32::from(live.extension.can_retry);
        let is_executing = live.execution().is_some();
        self.executing -= u32::from(is_executing);
        if live.executions > 0 {
            self.begun.remove(&(!is_executing, run));
        } else if let Some(place) = Place::of(run, live, lane.as_ref()) {
            self.order.remove(&place);
        }
        if let Some(lane) = lane {
            self.ready_executions[usize::from(lane.has_begun)] -= u32::from(!lane.is_workflow);
            self.ready.remove(&(lane, (live.priority, live.queue_time(), run)));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.runs == 0 && self.row.is_none()
    }

    pub(super) fn limits(&self) -> KeyLimits {
        self.row.as_ref().map(|row| row.limits).unwrap_or_default()
    }

    pub(super) fn halted_by(&self) -> Option<RunId> {
        self.row.as_ref()?.halted_by
    }

    /// The key's trip. It has no effect once the gate's breaker is removed, although a `Tick` has yet to delete it.
    pub(super) fn trip(&self, limits: &GateLimits) -> Option<&Trip> {
        limits.breaker.as_ref().and_then(|_| self.breaker()?.trip.as_ref())
    }

    /// The trip that lets only probes start.
    pub(super) fn holding_trip(&self, limits: &GateLimits) -> Option<&Trip> {
        limits.breaker.as_ref().and_then(|_| self.breaker()?.holding())
    }

    pub(super) fn is_executing(&self, run: RunId) -> bool {
        self.begun.iter_from(Bound::Included(&(false, run))).next() == Some(&(false, run))
    }

    pub(super) fn is_throttled(&self) -> bool {
        self.row.as_ref().is_some_and(|row| row.bucket.throttled)
    }

    pub(super) fn permits(&self, hold: GateHold) -> usize {
        match hold {
            GateHold::Execution => self.executing as usize,
            GateHold::Run => self.begun.len(),
        }
    }

    pub(super) fn holders(&self, hold: GateHold) -> impl Iterator<Item = RunId> {
        self.begun.iter().take(self.permits(hold)).map(|(_, run)| *run)
    }

    /// The number of permits that the key may still grant.
    pub(super) fn free_permits(&self, limits: &GateLimits) -> usize {
        if self.halted_by().is_some() {
            return 0;
        }
        let limit = limits.concurrency_of(&self.limits());
        limit.map_or(usize::MAX, |limit| (limit as usize).saturating_sub(self.permits(limits.hold)))
    }

    /// The first run in the key's order that has not begun.
    pub(super) fn head(&self) -> Option<RunId> {
        self.order.first().map(Place::run)
    }

    pub(super) fn ready_runs(&self) -> &SmallSet<ReadyRun> {
        &self.ready
    }

    /// The earliest due time of a ready run. Only the first run of each lane and priority can have it.
    pub(super) fn oldest_due(&self) -> Option<Timestamp> {
        let firsts = std::iter::successors(self.ready.first(), |(lane, (priority, ..))| {
            self.after(lane, (*priority, RANK_MAX.1, RANK_MAX.2))
        });
        firsts.map(|(_, (_, due, _))| *due).min()
    }

    /// Counts the ready runs of a lane, up to `max`.
    pub(super) fn count_ready(&self, lane: &Arc<Lane>, max: usize) -> usize {
        let from = (Arc::clone(lane), RANK_MIN);
        self.ready.iter_from(Bound::Included(&from)).take(max).take_while(|(of, _)| of == lane).count()
    }

    /// Counts the executions that the key's own limits let start. `offers` are those of the key.
    pub(super) fn startable(&self, limits: &GateLimits, offers: &[(Arc<Lane>, Turn)]) -> Startable {
        if self.holding_trip(limits).is_some() {
            let probe =
                offers.iter().find(|(lane, _)| !lane.is_workflow).map(|(lane, _)| lane.need(limits.hold));
            let count = |need| usize::from(probe == Some(need));
            return Startable {
                with_permit: count(Need::Token),
                without_permit: count(Need::PermitAndToken),
            };
        }
        let [new, begun] = self.ready_executions.map(|count| count as usize);
        if new + begun == 0 || self.is_throttled() {
            return Startable::default();
        }
        let (holding, mut waiting) =
            if limits.hold == GateHold::Run { (begun, new) } else { (0, new + begun) };
        if limits.ordered {
            let head = self.order.first().and_then(|place| place.ready.as_ref());
            waiting = usize::from(head.is_some_and(|(lane, ..)| !lane.is_workflow));
        }
        let bucket = self.row.as_ref().map(|row| row.bucket).unwrap_or_default();
        let tokens = known_tokens(&bucket, limits.rate_of(&self.limits()));
        let with_permit = holding.min(tokens);
        Startable {
            with_permit,
            without_permit: waiting.min(self.free_permits(limits)).min(tokens - with_permit),
        }
    }

    /// Returns the run that the key would start next in each lane, if the gate's totals allow it.
    pub(super) fn offers(&self, key: &GateKey, limits: &GateLimits) -> Vec<(Arc<Lane>, Turn)> {
        let has_token = !self.is_throttled();
        let has_permit = has_token && self.free_permits(limits) > 0;
        let is_open = |lane: &Lane| match lane.need(limits.hold) {
            Need::Nothing => true,
            Need::Token => has_token,
            Need::PermitAndToken => has_permit && !limits.ordered,
        };
        let firsts = std::iter::successors(self.ready.first(), |(lane, _)| self.after(lane, RANK_MAX));
        let open = firsts.filter(|(lane, _)| is_open(lane)).map(|(lane, rank)| (lane, *rank));
        let head = self.order.first().filter(|_| limits.ordered && has_permit).and_then(|place| {
            let (lane, priority, due) = place.ready.as_ref()?;
            Some((lane, (*priority, *due, place.run())))
        });
        let offer = |(lane, rank)| (Arc::clone(lane), self.turn(key, rank, limits.hold));
        match self.holding_trip(limits) {
            None => open.chain(head).map(offer).collect(),
            Some(trip) => self.probes(trip, limits, open.chain(head)).into_iter().map(offer).collect(),
        }
    }

    /// The time at which a `Tick` changes the state of the key's breaker.
    pub(super) fn breaker_timer(&self, limits: &GateLimits) -> Option<Timestamp> {
        self.breaker()?.timer(limits.breaker.as_ref(), self.runs)
    }

    /// The time at which a `Tick` reopens the key or, if it has no runs, deletes its row.
    pub(super) fn timer(&self, limits: &GateLimits) -> Option<Timestamp> {
        let row = self.row.as_ref()?;
        let rate = limits.rate_of(&row.limits);
        if self.runs > 0 {
            return row.bucket.reopens_at(rate);
        }
        let expires = row.bucket.full_at(rate).max(row.last_start.0);
        let to_next_step = Millis::new(EXPIRY_STEP_MS - expires.as_millis() % EXPIRY_STEP_MS);
        let is_needed = row.halted_by.is_some() || !row.limits.is_empty() || row.extension.breaker.is_some();
        (!is_needed).then(|| expires + to_next_step)
    }

    fn breaker(&self) -> Option<&KeyBreaker> {
        self.row.as_ref()?.extension.breaker.as_deref()
    }

    /// Replaces the first runs of the open lanes with those that a tripped key lets start.
    fn probes<'a>(
        &'a self,
        trip: &Trip,
        limits: &GateLimits,
        open: impl Iterator<Item = (&'a Arc<Lane>, ReadyRank)>,
    ) -> Vec<(&'a Arc<Lane>, ReadyRank)> {
        if limits.ordered {
            return open.filter(|_| trip.stage != Stage::Waiting).collect();
        }
        let permits_are_shared = limits.hold == GateHold::Run && limits.total_concurrency.is_some();
        let takes_shared_permit = |lane: &Lane| permits_are_shared && !lane.has_begun;
        let (mut offered, mut candidates) = (Vec::new(), Vec::new());
        for (lane, first) in open {
            if lane.need(limits.hold) == Need::Nothing {
                offered.push((lane, first));
                continue;
            }
            let next = match trip.last_rank().filter(|last| first <= *last) {
                Some(last) => self.after(lane, last).filter(|(of, _)| of == lane).map(|(_, rank)| *rank),
                None => Some(first),
            };
            let candidate = Candidate {
                is_last_resort: !lane.can_retry,
                takes_shared_permit: takes_shared_permit(lane),
                has_had_turn: next.is_none(),
                rank: next.unwrap_or(first),
            };
            candidates.push((candidate, lane));
        }
        let takers = |lane: &&'a Arc<Lane>| {
            let Lane { is_workflow, is_suspect, required, target, .. } = &***lane;
            (is_workflow, is_suspect, required, target, takes_shared_permit(lane))
        };
        let probes = trip.probes(candidates, self.retryable_runs, takers);
        offered.extend(probes.into_iter().map(|(probe, lane)| (lane, probe.rank)));
        offered
    }

    fn turn(&self, key: &GateKey, (priority, due, run): ReadyRank, hold: GateHold) -> Turn {
        let weight = self.limits().weight.unwrap_or(1).max(1);
        let last_start = self.row.as_ref().map(|row| row.last_start).unwrap_or_default();
        Turn {
            priority,
            share: self.permits(hold) as u64 * SHARE_UNIT / u64::from(weight),
            since: last_start.max((due, run.job.0)),
            due,
            run,
            key: key.clone(),
        }
    }

    fn after(&self, lane: &Arc<Lane>, rank: ReadyRank) -> Option<&ReadyRun> {
        // Most keys have one ready run, and this spares them the clone.
        if self.ready.len() < 2 {
            return None;
        }
        self.ready.iter_from(Bound::Excluded(&(Arc::clone(lane), rank))).next()
    }
}

impl Place {
    /// A queued retry has no place: it waits for other runs of its job, which might in turn wait for it.
    fn of(run: RunId, live: &ActiveRun, lane: Option<&Arc<Lane>>) -> Option<Place> {
        if live.manual && live.state == ActiveState::QUEUED && live.extension.awaited_run.is_none() {
            return None;
        }
        let position = live.extension.gate.as_ref()?.position.unwrap_or((live.due, run));
        let ready = lane.map(|lane| (Arc::clone(lane), live.priority, live.queue_time()));
        Some(Place { position, number: run.number, ready })
    }

    fn run(&self) -> RunId {
        RunId { job: self.position.1.job, number: self.number }
    }
}

impl Turn {
    pub(super) fn rank(&self) -> ReadyRank {
        (self.priority, self.due, self.run)
    }

    /// Whether only the waiting time orders the two turns. A key that starts a run moves behind all such turns.
    pub(super) fn ties_with(&self, other: &Turn) -> bool {
        (self.priority, self.share) == (other.priority, other.share)
    }
}
