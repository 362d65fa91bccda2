//! The keys of a gate whose breaker has tripped, for the API, metrics and alarms. Dispatch does not use these sets.

use std::collections::BTreeSet;

use raftsman_domain::{GateKey, GateLimits, GateName, JobId, NodeGroup, RunId, Timestamp};

use super::key::KeyState;
use super::{GateIndex, GateState, set_member};
use crate::schema::alarm::AlarmRow;
use crate::schema::gate::GateKeyId;

/// How many tripped keys of a gate the alarms examine, starting with the latest news.
const REPORTED_KEYS_MAX: usize = 64;

/// The state of a key whose breaker has tripped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TripStatus {
    pub at: Timestamp,
    /// The run whose failure tripped the key.
    pub run: RunId,
    /// When the key tripped or, if it has, gave up.
    pub changed_at: Timestamp,
    /// The earliest start of the next probe. It is `None` once the breaker has given up.
    pub next_probe: Option<Timestamp>,
    /// The last probe, while it executes.
    pub probe: Option<RunId>,
    /// The beginning of the last counted error.
    pub error: String,
}

/// A tripped key of a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrippedKey {
    pub node_group: NodeGroup,
    pub gate: GateName,
    pub key: GateKey,
    pub trip: TripStatus,
    pub ready_runs: u64,
    /// For the first key of a gate: the ready runs of the tripped keys that are too many to be listed.
    pub unlisted_runs: u64,
    /// The number of tripped keys of the gate, including this one.
    pub tripped_keys: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Trips {
    keys: BTreeSet<GateKey>,
    changes: BTreeSet<(Timestamp, GateKey)>,
    probes: BTreeSet<(Timestamp, GateKey)>,
}

/// What [`Trips`] records about one key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct TripTimes {
    changed_at: Timestamp,
    next_probe: Option<Timestamp>,
}

impl GateIndex {
    /// Returns the keys of each gate that have most recently tripped or given up, the latest first.
    pub fn tripped_keys(&self) -> impl Iterator<Item = TrippedKey> {
        self.all().flat_map(|(group, name, gate)| {
            let listed: usize = gate.latest_trips().map(|(_, state)| state.ready_runs().len()).sum();
            let mut unlisted = gate.totals.tripped_runs - listed;
            gate.latest_trips().filter_map(move |(key, state)| {
                Some(TrippedKey {
                    node_group: group.clone(),
                    gate: name.clone(),
                    key: key.clone(),
                    trip: state.trip_status(&gate.limits())?,
                    ready_runs: state.ready_runs().len() as u64,
                    unlisted_runs: std::mem::take(&mut unlisted) as u64,
                    tripped_keys: gate.totals.trips.len() as u64,
                })
            })
        })
    }

    /// Returns all tripped keys whose last error is that of one of the jobs.
    pub(crate) fn keys_quoting(&self, jobs: &BTreeSet<JobId>) -> Vec<GateKeyId> {
        let mut keys = Vec::new();
        for (group, name, gate) in self.all() {
            for key in gate.totals.trips.keys() {
                let trip = gate.keys.get(key).and_then(|state| state.trip(&gate.limits()));
                if trip.is_some_and(|trip| jobs.contains(&trip.error_of)) {
                    keys.push(GateKeyId { node_group: group.clone(), gate: name.clone(), key: key.clone() });
                }
            }
        }
        keys
    }

    /// Returns the gate of which this run has tripped one of the [`GateIndex::tripped_keys`], and when that key last changed.
    pub fn tripped_by(&self, group: &NodeGroup, run: RunId) -> Option<(&GateName, Timestamp)> {
        self.groups.get(group)?.iter().find_map(|(name, gate)| {
            let mut trips = gate.latest_trips().filter_map(|(_, state)| state.trip(&gate.limits()));
            trips.find(|trip| trip.run == run).map(|trip| (name, trip.changed_at()))
        })
    }

    /// Returns the run of an alarm and the last change of the key that it tripped, unless the alarm has recorded that.
    pub fn unreported_trip(&self, alarm: &AlarmRow) -> Option<(RunId, Timestamp)> {
        let job = alarm.extension.job.as_deref()?;
        let (_, changed_at) = self.tripped_by(&job.node_group, job.run?)?;
        let is_new = alarm.extension.causes.iter().all(|cause| cause.key < changed_at.as_millis());
        is_new.then_some((job.run?, changed_at))
    }
}

impl GateState {
    fn latest_trips(&self) -> impl Iterator<Item = (&GateKey, &KeyState)> {
        let latest = self.totals.trips.changes.iter().rev().take(REPORTED_KEYS_MAX);
        latest.filter_map(|(_, key)| Some((key, &**self.keys.get(key)?)))
    }
}

impl KeyState {
    pub(super) fn trip_status(&self, limits: &GateLimits) -> Option<TripStatus> {
        let trip = self.trip(limits)?;
        let probe = trip.last_rank().map(|(.., run)| run);
        Some(TripStatus {
            at: trip.at,
            run: trip.run,
            changed_at: trip.changed_at(),
            next_probe: self.next_probe(limits),
            probe: probe.filter(|run| self.is_executing(*run) && !trip.has_given_up()),
            error: trip.error.clone(),
        })
    }
}

impl TripTimes {
    #[inline]
    pub(super) fn of(state: &KeyState, limits: &GateLimits) -> Option<TripTimes> {
        Some(TripTimes { changed_at: state.trip(limits)?.changed_at(), next_probe: state.next_probe(limits) })
    }
}

impl Trips {
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &GateKey> {
        self.keys.iter()
    }

    pub(super) fn next_probe(&self) -> Option<Timestamp> {
        self.probes.first().map(|(at, _)| *at)
    }

    pub(super) fn replace(&mut self, key: &GateKey, old: Option<TripTimes>, new: Option<TripTimes>) {
        for (times, is_member) in [(old, false), (new, true)] {
            let Some(TripTimes { changed_at, next_probe }) = times else { continue };
            set_member(&mut self.keys, key.clone(), is_member);
            set_member(&mut self.changes, (changed_at, key.clone()), is_member);
            if let Some(at) = next_probe {
                set_member(&mut self.probes, (at, key.clone()), is_member);
            }
        }
    }
}
