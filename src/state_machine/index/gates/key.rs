//! The runs and the history of one key of a gate, and which of those runs the key's own limits let start.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{GateHold, GateKey, GateLimits, JobId, KeyLimits, Millis, Position, RunId, Timestamp};

use super::dispatch::known_tokens;
use super::lane::{Lane, Need};
use crate::collections::small_set::SmallSet;
use crate::index::ready::ReadyRank;
use crate::schema::breaker::{Candidate, ClassCounts, EarlyProbes, KeyBreaker, ProbeClass, Trip};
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
    begun: SmallSet<(Holding, RunId)>,
    executing: u32,
    yielded: u32,
    /// The ready runs that need a TaskTracker: those that have not begun, those that have, and those that have yielded.
    ready_executions: [u32; 3],
    /// The number of active runs in any state.
    pub(super) runs: u32,
    pub(super) classes: ClassCounts,
}

/// The state of a run that has begun. The runs that count against a limit come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Holding {
    Executing,
    BetweenExecutions,
    /// It waits for a breaker, and does not count against the gate's total.
    Yielded,
}

/// The executions that the limits of keys would let start now, if there were enough TaskTrackers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Startable {
    /// Those that already count against the gate's total.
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
        self.classes.0[ProbeClass::of(live) as usize] += 1;
        let holding = Holding::of(live);
        self.executing += u32::from(holding == Holding::Executing);
        self.yielded += u32::from(holding == Holding::Yielded);
        if live.executions > 0 {
            self.begun.insert((holding, run));
        } else if let Some(place) = Place::of(run, live, lane.as_ref()) {
            self.order.insert(place);
        }
        if let Some(lane) = lane {
            self.ready_executions[usize::from(lane.has_begun) + usize::from(lane.has_yielded)] +=
                u32::from(!lane.is_workflow);
            self.ready.insert((lane, (live.priority, live.queue_time(), run)));
        }
    }

    pub(super) fn remove(&mut self, run: RunId, live: &ActiveRun, lane: Option<Arc<Lane>>) {
        self.runs -= 1;
        self.classes.0[ProbeClass::of(live) as usize] -= 1;
        let holding = Holding::of(live);
        self.executing -= u32::from(holding == Holding::Executing);
        self.yielded -= u32::from(holding == Holding::Yielded);
        if live.executions > 0 {
            self.begun.remove(&(holding, run));
        } else if let Some(place) = Place::of(run, live, lane.as_ref()) {
            self.order.remove(&place);
        }
        if let Some(lane) = lane {
            self.ready_executions[usize::from(lane.has_begun) + usize::from(lane.has_yielded)] -=
                u32::from(!lane.is_workflow);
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
        self.begun.iter_from(Bound::Included(&(Holding::Executing, run))).next()
            == Some(&(Holding::Executing, run))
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

    /// The permits that count against the gate's total. They are the first of the [`KeyState::holders`].
    pub(super) fn shared_permits(&self, hold: GateHold) -> usize {
        self.permits(hold) - if hold == GateHold::Run { self.yielded as usize } else { 0 }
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
        let [new, begun, yielded] = self.ready_executions.map(|count| count as usize);
        if new + begun + yielded == 0 || self.is_throttled() {
            return Startable::default();
        }
        let [holding, resuming, mut waiting] = match limits.hold {
            _ if self.holding_trip(limits).is_some() => self.count_probes(limits, offers),
            GateHold::Run => [begun, yielded, new],
            GateHold::Execution => [0, 0, new + begun + yielded],
        };
        if limits.ordered && self.holding_trip(limits).is_none() {
            let head = self.order.first().and_then(|place| place.ready.as_ref());
            waiting = usize::from(head.is_some_and(|(lane, ..)| !lane.is_workflow));
        }
        let bucket = self.row.as_ref().map(|row| row.bucket).unwrap_or_default();
        let tokens = known_tokens(&bucket, limits.rate_of(&self.limits()));
        let with_permit = holding.min(tokens);
        let without_permit = (resuming + waiting.min(self.free_permits(limits))).min(tokens - with_permit);
        Startable { with_permit, without_permit }
    }

    /// Counts the probes that need a token, also a place, and also a permit. One offer takes the key's turn, and one may be extra.
    fn count_probes(&self, limits: &GateLimits, offers: &[(Arc<Lane>, Turn)]) -> [usize; 3] {
        let is_extra =
            |lane: &Lane| self.early_probes().is_some() && self.classes.is_extra(lane.class, limits);
        let lanes = || offers.iter().map(|(lane, _)| lane).filter(|lane| !lane.is_workflow);
        let probes = [false, true].map(|extra| lanes().find(|lane| is_extra(lane) == extra));
        [Need::Token, Need::PlaceAndToken, Need::PermitAndToken]
            .map(|need| probes.iter().flatten().filter(|lane| lane.need(limits.hold) == need).count())
    }

    /// Returns the run that the key would start next in each lane, if the gate's totals allow it.
    pub(super) fn offers(&self, key: &GateKey, limits: &GateLimits) -> Vec<(Arc<Lane>, Turn)> {
        let has_token = !self.is_throttled();
        let has_permit = has_token && self.free_permits(limits) > 0;
        let is_open = |lane: &Lane| match lane.need(limits.hold) {
            Need::Nothing => true,
            Need::Token | Need::PlaceAndToken => has_token,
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
        let (state, breaker) = (self.breaker()?, limits.breaker.as_ref());
        let early = self.early_probes().and_then(|early| early.timer(state.holding()?, breaker?));
        state.timer(breaker, self.runs).into_iter().chain(early).min()
    }

    /// The earliest start of the next probe, unless the breaker has given up.
    pub(super) fn next_probe(&self, limits: &GateLimits) -> Option<Timestamp> {
        self.trip(limits)?.next_probe((limits, limits.breaker.as_ref()?), self.early_probes(), self.classes)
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

    fn early_probes(&self) -> Option<&EarlyProbes> {
        self.row.as_ref()?.extension.early_probes.as_deref()
    }

    /// Replaces the first runs of the open lanes with those that a tripped key lets start.
    fn probes<'a>(
        &'a self,
        trip: &Trip,
        limits: &GateLimits,
        open: impl Iterator<Item = (&'a Arc<Lane>, ReadyRank)>,
    ) -> Vec<(&'a Arc<Lane>, ReadyRank)> {
        let early = self.early_probes();
        if limits.ordered {
            return open.filter(|(lane, _)| trip.lets_head_start(lane.class, early)).collect();
        }
        // With early probes, a probe yields its permit.
        let permits_are_shared =
            limits.hold == GateHold::Run && limits.total_concurrency.is_some() && early.is_none();
        let takes_shared_permit = |lane: &Lane| permits_are_shared && !lane.has_begun;
        let (mut offered, mut candidates) = (Vec::new(), Vec::new());
        for (lane, first) in open {
            if lane.need(limits.hold) == Need::Nothing {
                offered.push((lane, first));
                continue;
            }
            let is_new =
                !lane.has_begun && matches!(lane.class, ProbeClass::Untried | ProbeClass::Expendable);
            let next = match trip.last_rank().filter(|last| first <= *last && !is_new) {
                Some(last) => self.after(lane, last).filter(|(of, _)| of == lane).map(|(_, rank)| *rank),
                None => Some(first),
            };
            let candidate = Candidate {
                class: lane.class,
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
        let probes = trip.probes(candidates, (early, self.classes), takers);
        offered.extend(probes.into_iter().map(|(probe, lane)| (lane, probe.rank)));
        offered
    }

    fn turn(&self, key: &GateKey, (priority, due, run): ReadyRank, hold: GateHold) -> Turn {
        let weight = self.limits().weight.unwrap_or(1).max(1);
        let last_start = self.row.as_ref().map(|row| row.last_start).unwrap_or_default();
        Turn {
            priority,
            share: self.shared_permits(hold) as u64 * SHARE_UNIT / u64::from(weight),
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

impl Holding {
    fn of(live: &ActiveRun) -> Holding {
        if live.execution().is_some() {
            Holding::Executing
        } else if live.extension.yields_permit && live.executions > 0 && live.parent_state().is_none() {
            Holding::Yielded
        } else {
            Holding::BetweenExecutions
        }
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
