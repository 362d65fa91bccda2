//! One gate: its keys, the totals over them, and the runs that the keys offer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{GateKey, GateLimits, RunId, Timestamp};

use super::dispatch::known_tokens;
use super::key::{KeyState, Startable, Turn};
use super::lane::{Lane, Need};
use super::trips::{TripTimes, Trips};
use super::{GateTimer, set_member};
use crate::index::ready::ReadyRank;
use crate::schema::breaker::ClassCounts;
use crate::schema::gate::{GateKeyRow, GateRow};
use crate::schema::row::{ActiveRun, ActiveState};

/// The indexed state of one gate.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GateState {
    /// `None` if the gate was deleted although later runs name it.
    row: Option<Arc<GateRow>>,
    pub(super) keys: BTreeMap<GateKey, Box<KeyState>>,
    /// The number of ready runs in each lane. All runs of a lane share its allocation.
    lanes: BTreeMap<Arc<Lane>, usize>,
    pub(super) totals: Totals,
}

/// The sum of the [`Contribution`]s of all keys.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    offers: BTreeMap<Arc<Lane>, BTreeSet<Turn>>,
    timers: BTreeSet<(Timestamp, GateKey)>,
    pub(super) permits: usize,
    pub(super) ready_runs: usize,
    startable: Startable,
    pub(super) active_runs: usize,
    pub(super) active_keys: usize,
    /// The keys that have permits.
    pub(super) holding: BTreeSet<GateKey>,
    pub(super) halted: BTreeSet<GateKey>,
    pub(super) overridden: BTreeSet<GateKey>,
    pub(super) trips: Trips,
    /// The ready runs of the tripped keys.
    pub(super) tripped_runs: usize,
}

/// What one key adds to the totals of its gate.
struct Contribution {
    offers: Vec<(Arc<Lane>, Turn)>,
    timer: Option<Timestamp>,
    permits: usize,
    ready_runs: usize,
    startable: Startable,
    active_runs: usize,
    is_halted: bool,
    is_overridden: bool,
    trip: Option<TripTimes>,
}

impl GateState {
    /// The gate's row, or `None` if the gate does not exist.
    pub fn row(&self) -> Option<&Arc<GateRow>> {
        self.row.as_ref()
    }

    /// The row of a key and the numbers of its active runs.
    pub(crate) fn key_row_and_runs(&self, key: &GateKey) -> (Option<&GateKeyRow>, ClassCounts) {
        self.keys.get(key).map(|state| (state.row.as_deref(), state.classes)).unwrap_or_default()
    }

    /// The runs that hold the permits of a key.
    pub(crate) fn holders(&self, key: &GateKey) -> impl Iterator<Item = RunId> {
        self.keys.get(key).into_iter().flat_map(|state| state.holders(self.limits().hold))
    }

    pub(crate) fn key_row(&self, key: &GateKey) -> Option<&GateKeyRow> {
        self.keys.get(key)?.row.as_deref()
    }

    pub(crate) fn overridden_keys(&self) -> &BTreeSet<GateKey> {
        &self.totals.overridden
    }

    pub(super) fn limits(&self) -> GateLimits {
        self.row.as_ref().map(|row| row.limits).unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.row.is_none() && self.keys.is_empty()
    }

    /// The number of permits that the gate may still grant.
    pub(super) fn free_permits(&self) -> usize {
        let limit = self.row.as_ref().map_or(Some(0), |row| row.limits.total_concurrency);
        limit.map_or(usize::MAX, |limit| (limit as usize).saturating_sub(self.totals.permits))
    }

    /// The number of executions that the gate would let start at `now`, if there were enough TaskTrackers.
    pub(super) fn startable(&self, now: Timestamp) -> usize {
        let Some(row) = self.row.as_ref().filter(|row| !row.bucket.throttled) else { return 0 };
        let Startable { with_permit, without_permit } = self.totals.startable;
        let tokens = known_tokens(&row.bucket.reopened(row.limits.total_rate, now), row.limits.total_rate);
        tokens.min(with_permit + without_permit.min(self.free_permits()))
    }

    /// The lanes that the gate's totals leave open, each with the turns of its open keys.
    pub(super) fn open_lanes(&self) -> impl Iterator<Item = (&Arc<Lane>, &BTreeSet<Turn>)> {
        self.totals.offers.iter().filter(|(lane, _)| self.is_open(lane))
    }

    pub(super) fn has_open_workflow_lane(&self) -> bool {
        self.totals.offers.keys().rev().take_while(|lane| lane.is_workflow).any(|lane| self.is_open(lane))
    }

    /// Returns the run that starts next among the lanes that `accepts` allows.
    pub(super) fn next_run(&self, accepts: impl Fn(&Lane) -> bool) -> Option<ReadyRank> {
        self.next_lane(accepts).map(|(_, turn)| turn.rank())
    }

    /// Returns the lane whose turn it is, with that turn. `accepts` is asked only about lanes that would improve the
    /// choice, because finding the owner of a sticky key is expensive.
    pub(super) fn next_lane(&self, accepts: impl Fn(&Lane) -> bool) -> Option<(&Lane, &Turn)> {
        let mut best: Option<(&Lane, &Turn)> = None;
        for (lane, turns) in self.open_lanes() {
            let Some(turn) = turns.first() else { continue };
            if best.is_none_or(|(_, best)| turn < best) && accepts(lane) {
                best = Some((lane, turn));
            }
        }
        best
    }

    /// The turns of the open keys of a lane, in the order of fairness.
    pub(super) fn turns(&self, lane: &Lane) -> impl Iterator<Item = &Turn> + use<'_> {
        self.totals.offers.get(lane).into_iter().flatten()
    }

    pub(super) fn ready_workflows(&self) -> impl Iterator<Item = RunId> {
        let ready = self.keys.values().flat_map(|key| key.ready_runs().iter());
        ready.filter(|(lane, _)| lane.is_workflow).map(|(_, (_, _, run))| *run)
    }

    /// The time at which the total rate allows a start again, if it is exhausted.
    pub(super) fn reopens_at(&self) -> Option<Timestamp> {
        self.row.as_ref().and_then(|row| row.bucket.reopens_at(row.limits.total_rate))
    }

    pub(super) fn next_timer(&self) -> Option<Timestamp> {
        self.reopens_at().into_iter().chain(self.totals.timers.first().map(|(at, _)| *at)).min()
    }

    pub(super) fn due(&self, now: Timestamp) -> impl Iterator<Item = GateTimer> {
        let of_gate = self.reopens_at().filter(|at| *at <= now).map(|_| GateTimer::ReopenGate);
        let keys = self.totals.timers.iter().take_while(move |(at, _)| *at <= now);
        let keys = keys.filter_map(|(_, key)| Some((key.clone(), self.keys.get(key)?)));
        let limits = self.limits();
        of_gate.into_iter().chain(keys.map(move |(key, state)| match state.runs {
            active_runs if state.breaker_timer(&limits).is_some_and(|at| at <= now) => {
                GateTimer::Breaker { key, active_runs }
            }
            0 => GateTimer::ExpireKey(key),
            _ => GateTimer::ReopenKey(key),
        }))
    }

    /// Replaces the gate's row. New limits in the same mode affect only the keys that have permits, a row or several
    /// ready runs, because every limit lets an unused key start one run.
    pub(super) fn set_row(&mut self, row: Option<Arc<GateRow>>) {
        let old = self.limits();
        self.row = row;
        let new = self.limits();
        if old == new {
            return;
        }
        let is_affected = |state: &KeyState| {
            !old.has_mode_of(&new)
                || state.row.is_some()
                || state.permits(old.hold) > 0
                || state.ready_runs().len() > 1
        };
        for (key, state) in self.keys.iter().filter(|(_, state)| is_affected(state)) {
            self.totals.replace(key, Contribution::of(key, state, &old), Contribution::of(key, state, &new));
        }
    }

    pub(super) fn set_key_row(&mut self, key: &GateKey, row: Option<Arc<GateKeyRow>>) {
        self.edit_key(key, |state| state.row = row);
    }

    pub(super) fn replace_run(
        &mut self,
        key: &GateKey,
        run: RunId,
        old: Option<&ActiveRun>,
        new: Option<&ActiveRun>,
    ) {
        let is_ready = |live: &&ActiveRun| matches!(live.state, ActiveState::Ready { .. });
        let new_lane = new.filter(is_ready).map(|live| self.enter_lane(Lane::of(live)));
        let old_lane = old.filter(is_ready).and_then(|live| self.leave_lane(&Lane::of(live)));
        self.edit_key(key, |state| {
            if let Some(old) = old {
                state.remove(run, old, old_lane);
            }
            if let Some(new) = new {
                state.insert(run, new, new_lane);
            }
        });
    }

    fn is_open(&self, lane: &Lane) -> bool {
        self.row.as_ref().is_some_and(|row| match lane.need(row.limits.hold) {
            Need::Nothing => true,
            Need::Token => !row.bucket.throttled,
            Need::PlaceAndToken | Need::PermitAndToken => !row.bucket.throttled && self.free_permits() > 0,
        })
    }

    fn enter_lane(&mut self, lane: Lane) -> Arc<Lane> {
        let shared = self.lanes.get_key_value(&lane).map(|(lane, _)| Arc::clone(lane));
        let lane = shared.unwrap_or_else(|| Arc::new(lane));
        *self.lanes.entry(Arc::clone(&lane)).or_default() += 1;
        lane
    }

    fn leave_lane(&mut self, lane: &Lane) -> Option<Arc<Lane>> {
        let (lane, runs) = self.lanes.get_key_value(lane).map(|(lane, runs)| (Arc::clone(lane), *runs))?;
        match runs {
            1 => self.lanes.remove(&lane),
            _ => self.lanes.insert(Arc::clone(&lane), runs - 1),
        };
        Some(lane)
    }

    fn edit_key(&mut self, key: &GateKey, change: impl FnOnce(&mut KeyState)) {
        let limits = self.limits();
        let state = self.keys.entry(key.clone()).or_default();
        let before = Contribution::of(key, state, &limits);
        change(state);
        self.totals.replace(key, before, Contribution::of(key, state, &limits));
        if state.is_empty() {
            self.keys.remove(key);
        }
    }
}

impl Contribution {
    fn of(key: &GateKey, state: &KeyState, limits: &GateLimits) -> Contribution {
        let offers = state.offers(key, limits);
        Contribution {
            timer: state.timer(limits).into_iter().chain(state.breaker_timer(limits)).min(),
            permits: state.shared_permits(limits.hold),
            ready_runs: state.ready_runs().len(),
            startable: state.startable(limits, &offers),
            active_runs: state.runs as usize,
            is_halted: state.halted_by().is_some(),
            is_overridden: !state.limits().is_empty(),
            trip: TripTimes::of(state, limits),
            offers,
        }
    }
}

impl Totals {
    fn replace(&mut self, key: &GateKey, old: Contribution, new: Contribution) {
        self.permits = self.permits - old.permits + new.permits;
        self.ready_runs = self.ready_runs - old.ready_runs + new.ready_runs;
        let Startable { with_permit, without_permit } = &mut self.startable;
        *with_permit = *with_permit - old.startable.with_permit + new.startable.with_permit;
        *without_permit = *without_permit - old.startable.without_permit + new.startable.without_permit;
        self.active_runs = self.active_runs - old.active_runs + new.active_runs;
        self.active_keys =
            self.active_keys - usize::from(old.active_runs > 0) + usize::from(new.active_runs > 0);
        for (keys, was_member, is_member) in [
            (&mut self.holding, old.permits > 0, new.permits > 0),
            (&mut self.halted, old.is_halted, new.is_halted),
            (&mut self.overridden, old.is_overridden, new.is_overridden),
        ] {
            if was_member != is_member {
                set_member(keys, key.clone(), is_member);
            }
        }
        let tripped_runs = |key: &Contribution| key.trip.map_or(0, |_| key.ready_runs);
        self.tripped_runs = self.tripped_runs - tripped_runs(&old) + tripped_runs(&new);
        if old.trip != new.trip {
            self.trips.replace(key, old.trip, new.trip);
        }
        if old.timer != new.timer {
            if let Some(at) = old.timer {
                self.timers.remove(&(at, key.clone()));
            }
            self.timers.extend(new.timer.map(|at| (at, key.clone())));
        }
        if old.offers != new.offers {
            old.offers.iter().for_each(|(lane, turn)| self.withdraw(lane, turn));
            for (lane, turn) in new.offers {
                self.offers.entry(lane).or_default().insert(turn);
            }
        }
    }

    fn withdraw(&mut self, lane: &Lane, turn: &Turn) {
        let Some(turns) = self.offers.get_mut(lane) else { return };
        turns.remove(turn);
        if turns.is_empty() {
            self.offers.remove(lane);
        }
    }
}
