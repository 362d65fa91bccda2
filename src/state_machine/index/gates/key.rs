//! The runs and the history of one key of a gate, and which of those runs the key's own limits let start.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{GateHold, GateKey, GateLimits, JobId, KeyLimits, Millis, Position, RunId, Timestamp};

use super::dispatch::known_tokens;
use super::lane::{Lane, Need};
use crate::collections::small_set::SmallSet;
use crate::index::ready::ReadyRank;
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

    /// Counts the executions that the key's own limits let start.
    pub(super) fn startable(&self, limits: &GateLimits) -> Startable {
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
        open.chain(head).map(|(lane, rank)| (Arc::clone(lane), self.turn(key, rank, limits.hold))).collect()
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
        (row.halted_by.is_none() && row.limits.is_empty()).then(|| expires + to_next_step)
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
