//! Read-only views of gates, for the API, metrics and explanations.

use raftsman_domain::{GateKey, GateName, KeyLimits, RunId, Timestamp};

use super::key::KeyState;
use super::lane::{Lane, Need};
use super::trips::TripStatus;
use super::{GateIndex, GateState};
use crate::index::ready_classes::ReadyClass;
use crate::schema::row::{ActiveRun, ActiveState};

/// The number of runs that a view names.
const RUNS_SHOWN_MAX: usize = 10;

/// The current use of a gate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GateUsage {
    pub permits: u64,
    pub ready_runs: u64,
    pub active_runs: u64,
    pub active_keys: u64,
    pub halted_keys: u64,
    pub tripped_keys: u64,
    /// The earliest time at which a tripped key may be probed.
    pub next_probe: Option<Timestamp>,
    pub overridden_keys: u64,
    /// Set while the total rate allows no start.
    pub throttled_until: Option<Timestamp>,
}

/// The state of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyStatus {
    pub key: GateKey,
    pub permits: u64,
    /// The concurrency limit that applies to the key.
    pub concurrency: Option<u32>,
    pub ready_runs: u64,
    pub oldest_due: Option<Timestamp>,
    /// The first runs that hold permits.
    pub holders: Vec<RunId>,
    pub halted_by: Option<RunId>,
    pub trip: Option<TripStatus>,
    /// Set while the key's rate allows none of its runs to start.
    pub throttled_until: Option<Timestamp>,
    /// The key's override, which may be empty.
    pub limits: KeyLimits,
}

/// Why a gate holds a ready run back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GateWait {
    pub name: GateName,
    pub key: GateKey,
    pub cause: GateCause,
    /// The first runs that hold the permits, or the run that is ahead, has halted the key or executes as its probe.
    pub runs: Vec<RunId>,
    /// When an exhausted rate or a tripped breaker allows the next start.
    pub until: Option<Timestamp>,
    /// For a tripped key: the beginning of its last error.
    pub error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateCause {
    Missing,
    Halted,
    /// The key's breaker lets only probes start.
    Tripped,
    Order,
    /// All permits of the key, which has this limit, are in use.
    Concurrency(u32),
    TotalConcurrency(u32),
    Rate(raftsman_domain::Rate),
    TotalRate(raftsman_domain::Rate),
}

impl GateCause {
    /// The stable name of the cause in the API.
    pub fn code(self) -> &'static str {
        match self {
            GateCause::Missing => "gate_missing",
            GateCause::Halted => "gate_halted",
            GateCause::Tripped => "gate_tripped",
            GateCause::Order => "gate_order",
            GateCause::Concurrency(_) => "gate_concurrency",
            GateCause::TotalConcurrency(_) => "gate_total_concurrency",
            GateCause::Rate(_) => "gate_rate",
            GateCause::TotalRate(_) => "gate_total_rate",
        }
    }
}

impl GateIndex {
    /// Returns why the run's gate holds it back, or `None` if the run is not ready or may start.
    pub fn wait_of(&self, run: RunId, live: &ActiveRun) -> Option<GateWait> {
        let gate =
            live.extension.gate.as_deref().filter(|_| matches!(live.state, ActiveState::Ready { .. }))?;
        let state = self.get(&live.node_group, &gate.name)?;
        let (key, lane) = (state.keys.get(&gate.key)?, Lane::of(live));
        let (cause, runs, until, error) = match state.trip_ahead((&gate.key, key), run, &lane) {
            Some(trip) => (GateCause::Tripped, Vec::from_iter(trip.probe), trip.next_probe, trip.error),
            None => state
                .obstacle(key, run, &lane)
                .map(|(cause, runs, until)| (cause, runs, until, String::new()))?,
        };
        Some(GateWait { name: gate.name.clone(), key: gate.key.clone(), cause, runs, until, error })
    }
}

impl GateState {
    pub fn usage(&self) -> GateUsage {
        let totals = &self.totals;
        GateUsage {
            permits: totals.permits as u64,
            ready_runs: totals.ready_runs as u64,
            active_runs: totals.active_runs as u64,
            active_keys: totals.active_keys as u64,
            halted_keys: totals.halted.len() as u64,
            tripped_keys: totals.trips.len() as u64,
            next_probe: totals.trips.next_probe(),
            overridden_keys: totals.overridden.len() as u64,
            throttled_until: self.reopens_at(),
        }
    }

    /// Returns the state of any key, including one that has never been used.
    pub fn key_status(&self, key: &GateKey) -> KeyStatus {
        let (unused, limits) = (KeyState::default(), self.limits());
        let state = self.keys.get(key).map_or(&unused, Box::as_ref);
        KeyStatus {
            key: key.clone(),
            permits: state.permits(limits.hold) as u64,
            concurrency: limits.concurrency_of(&state.limits()),
            ready_runs: state.ready_runs().len() as u64,
            oldest_due: state.oldest_due(),
            holders: state.holders(limits.hold).take(RUNS_SHOWN_MAX).collect(),
            halted_by: state.halted_by(),
            trip: state.trip_status(&limits),
            throttled_until: state.timer(&limits).filter(|_| state.runs > 0),
            limits: state.limits(),
        }
    }

    /// Returns one class if the gate is missing, and otherwise one for each halted key and each open lane.
    pub(crate) fn ready_classes(&self) -> impl Iterator<Item = ReadyClass> {
        let of_key = |key: &KeyState| {
            let (_, (_, _, first)) = key.ready_runs().first()?;
            Some(ReadyClass { first: *first, runs: key.ready_runs().len() })
        };
        let is_missing = self.row().is_none();
        let keys = self.keys.values().take_while(|_| is_missing && self.totals.ready_runs > 0);
        let missing = keys.filter_map(|key| of_key(key)).next();
        let halted = self.totals.halted.iter().filter_map(move |key| of_key(self.keys.get(key)?));
        let open = self
            .open_lanes()
            .filter_map(|(_, turns)| Some(ReadyClass { first: turns.first()?.rank().2, runs: turns.len() }));
        let missing = missing.map(|class| ReadyClass { runs: self.totals.ready_runs, ..class });
        missing.into_iter().chain(halted.chain(open).take_while(move |_| !is_missing))
    }

    /// Describes the halted keys.
    pub(crate) fn halts(&self, name: &GateName) -> impl Iterator<Item = GateWait> {
        self.totals.halted.iter().filter_map(|key| {
            let failed = self.keys.get(key)?.halted_by()?;
            let (name, key) = (name.clone(), key.clone());
            Some(GateWait {
                name,
                key,
                cause: GateCause::Halted,
                runs: vec![failed],
                until: None,
                error: String::new(),
            })
        })
    }

    /// Returns the trip that holds a run back. A halt or a pause is reported instead, because it also stops the probes.
    fn trip_ahead(&self, (name, key): (&GateKey, &KeyState), run: RunId, lane: &Lane) -> Option<TripStatus> {
        let limits = self.limits();
        key.holding_trip(&limits)?;
        let need = lane.need(limits.hold);
        let is_key_closed = limits.concurrency_of(&key.limits()) == Some(0) || key.halted_by().is_some();
        let is_closed = need.takes_place() && limits.total_concurrency == Some(0)
            || need == Need::PermitAndToken && is_key_closed;
        let is_probe = key.offers(name, &limits).iter().any(|(_, turn)| turn.rank().2 == run);
        let is_held = need != Need::Nothing && !is_closed && !is_probe;
        is_held.then(|| key.trip_status(&limits)).flatten()
    }

    /// Returns the first rule that keeps a run from starting, with the runs and the time that it involves.
    fn obstacle(
        &self,
        key: &KeyState,
        run: RunId,
        lane: &Lane,
    ) -> Option<(GateCause, Vec<RunId>, Option<Timestamp>)> {
        let Some(row) = self.row() else { return Some((GateCause::Missing, Vec::new(), None)) };
        let limits = &row.limits;
        let missing = match lane.need(limits.hold) {
            Need::Nothing => return None,
            Need::Token => None,
            Need::PlaceAndToken => self.missing_place(),
            Need::PermitAndToken => self.missing_permit(key, run).or_else(|| self.missing_place()),
        };
        if let Some((cause, runs)) = missing {
            return Some((cause, runs, None));
        }
        if let Some(rate) = limits.rate_of(&key.limits()).filter(|_| key.is_throttled()) {
            return Some((GateCause::Rate(rate), Vec::new(), key.timer(limits)));
        }
        let rate = limits.total_rate.filter(|_| row.bucket.throttled)?;
        Some((GateCause::TotalRate(rate), Vec::new(), self.reopens_at()))
    }

    fn missing_permit(&self, key: &KeyState, run: RunId) -> Option<(GateCause, Vec<RunId>)> {
        let limits = self.limits();
        if let Some(failed) = key.halted_by() {
            return Some((GateCause::Halted, vec![failed]));
        }
        let limit = limits.concurrency_of(&key.limits());
        let ahead = key.holders(limits.hold).next().or(key.head()).filter(|ahead| *ahead != run);
        if let Some(ahead) = ahead.filter(|_| limits.ordered && limit != Some(0)) {
            return Some((GateCause::Order, vec![ahead]));
        }
        let limit = limit.filter(|_| key.free_permits(&limits) == 0)?;
        Some((GateCause::Concurrency(limit), key.holders(limits.hold).take(RUNS_SHOWN_MAX).collect()))
    }

    fn missing_place(&self) -> Option<(GateCause, Vec<RunId>)> {
        let limits = self.limits();
        let limit = limits.total_concurrency.filter(|_| self.free_permits() == 0)?;
        let holding = self.totals.holding.iter().filter_map(|key| self.keys.get(key));
        let holders = holding.flat_map(|key| key.holders(limits.hold).take(key.shared_permits(limits.hold)));
        Some((GateCause::TotalConcurrency(limit), holders.take(RUNS_SHOWN_MAX).collect()))
    }
}
