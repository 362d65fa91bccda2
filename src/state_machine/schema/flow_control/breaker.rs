//! The rule of circuit breakers: when a key of a gate trips, which run probes it, and when it is reset or given up.
//!
//! ```text
//!                              delay          probe_max
//! counting ── failures ──> Waiting ──> Due ─────────> Overdue        all three hold the key's runs back
//!                             ^─────────┴───────────────┘ a probe starts
//! give_up_after leads from each of them to GaveUp. A success deletes the state.
//! ```
//!
//! A `Tick` changes the stage, so whether a key is open depends only on rows. The delay counts from the start of the last
//! probe. A probe that hangs, is lost or is cancelled therefore needs no handling, and cannot keep the key closed.
//! `lifecycle::gates::breakers` stores the results, and the gate index offers the probes.

use std::collections::BTreeSet;

use raftsman_domain::{Breaker, GateLimits, JobId, JobSpec, Millis, RunId, Timestamp};
use serde::{Deserialize, Serialize};

/// The priority, the time in the queue and the id by which ready runs are ordered.
type ReadyRank = (i32, Timestamp, RunId);

/// The counted failures of a key since its last success.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyBreaker {
    failures: u32,
    /// Set while all counted failures come from this run.
    only_run: Option<RunId>,
    last_failure: Timestamp,
    pub trip: Option<Trip>,
}

/// The state of a key whose breaker has tripped.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Trip {
    pub at: Timestamp,
    /// The run whose failure tripped the key.
    pub run: RunId,
    /// The beginning of the last counted error.
    pub error: String,
    /// The job that has failed with that error.
    pub error_of: JobId,
    pub stage: Stage,
    probes: u32,
    /// The start of the last probe, and its place among the key's ready runs.
    last_probe: Option<(Timestamp, ReadyRank)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Stage {
    /// Nothing starts.
    Waiting,
    /// The run whose turn it is may start.
    Due,
    /// That run has not started for `probe_max`, so any run may take its place.
    Overdue,
    /// The key's runs start and use their retries, since this time.
    GaveUp(Timestamp),
}

/// A ready run that the limits of its key let start. The order of the fields is the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    /// Whether a failure would end the run.
    pub(crate) is_last_resort: bool,
    /// Whether the run would keep a permit that other keys could use, for as long as the key is tripped.
    pub(crate) takes_shared_permit: bool,
    /// Whether the run comes no later than the last probe, so that its turn is in the next round.
    pub(crate) has_had_turn: bool,
    pub(crate) rank: ReadyRank,
}

/// Whether a run that has used `retries` would survive a failed probe.
pub(crate) fn can_retry(spec: &JobSpec, retries: u32) -> bool {
    retries < spec.retry.retries_max && !spec.extension.at_most_once && !spec.is_workflow()
}

impl KeyBreaker {
    /// Returns the state after a counted failure of `run`. One bad job must not delay others, unless they are behind it in
    /// an ordered gate anyway.
    pub(crate) fn after_failure(
        before: Option<KeyBreaker>,
        (limits, breaker): (&GateLimits, &Breaker),
        (run, error): (RunId, &str),
        now: Timestamp,
    ) -> KeyBreaker {
        let mut state =
            before.unwrap_or(KeyBreaker { failures: 0, only_run: Some(run), last_failure: now, trip: None });
        (state.failures, state.last_failure) = (state.failures.saturating_add(1), now);
        state.only_run.take_if(|only| *only != run);
        if let Some(trip) = &mut state.trip {
            error.clone_into(&mut trip.error);
            trip.error_of = run.job;
        } else if state.failures >= breaker.failures && (limits.ordered || state.only_run.is_none()) {
            let (error, error_of) = (error.to_owned(), run.job);
            state.trip = Some(Trip {
                at: now,
                run,
                error,
                error_of,
                stage: Stage::Waiting,
                probes: 0,
                last_probe: None,
            });
        }
        state
    }

    /// Whether the success of an execution that started at this time deletes the state. An earlier execution may have
    /// reached its target before the outage.
    pub(crate) fn is_reset_by(&self, started: Timestamp) -> bool {
        self.trip.as_ref().is_none_or(|trip| started > trip.at)
    }

    /// Returns the trip while it holds the key's runs back. Their failures then use no retries.
    pub(crate) fn holding(&self) -> Option<&Trip> {
        self.trip.as_ref().filter(|trip| !trip.has_given_up())
    }

    /// Records a start, which is a probe if the key is held back.
    pub(crate) fn on_start(&mut self, rank: ReadyRank, now: Timestamp) {
        if let Some(trip) = self.trip.as_mut().filter(|trip| !trip.has_given_up()) {
            trip.stage = Stage::Waiting;
            (trip.probes, trip.last_probe) = (trip.probes.saturating_add(1), Some((now, rank)));
        }
    }

    /// The time at which [`KeyBreaker::at`] changes the state. `breaker` is `None` if the gate no longer has one.
    pub(crate) fn timer(&self, breaker: Option<&Breaker>, active_runs: u32) -> Option<Timestamp> {
        let Some(breaker) = breaker else { return Some(Timestamp::ZERO) };
        let of_trip = self.holding().map(|trip| {
            let give_up = trip.at + breaker.give_up_after;
            match trip.stage {
                Stage::Waiting => give_up.min(trip.probe_time(breaker)),
                Stage::Due => give_up.min(trip.probe_time(breaker) + breaker.probe_max),
                Stage::Overdue | Stage::GaveUp(_) => give_up,
            }
        });
        of_trip.into_iter().chain(self.expiry(breaker, active_runs)).min()
    }

    /// Returns the state once its timer has expired, or `None` if the key is forgotten. A due probe becomes overdue in a
    /// later step, so the run whose turn it is gets its chance even after an interruption of the cluster.
    pub(crate) fn at(
        mut self,
        breaker: Option<&Breaker>,
        active_runs: u32,
        now: Timestamp,
    ) -> Option<KeyBreaker> {
        let breaker = breaker?;
        if self.expiry(breaker, active_runs).is_some_and(|expiry| expiry <= now) {
            return None;
        }
        if let Some(trip) = &mut self.trip {
            trip.stage = match trip.stage {
                Stage::GaveUp(since) => Stage::GaveUp(since),
                _ if trip.at + breaker.give_up_after <= now => Stage::GaveUp(now),
                Stage::Waiting => Stage::Due,
                Stage::Due | Stage::Overdue => Stage::Overdue,
            };
        }
        Some(self)
    }

    fn expiry(&self, breaker: &Breaker, active_runs: u32) -> Option<Timestamp> {
        (active_runs == 0).then(|| self.last_failure + breaker.give_up_after)
    }
}

impl Trip {
    pub fn has_given_up(&self) -> bool {
        matches!(self.stage, Stage::GaveUp(_))
    }

    /// When the key tripped or, if it has, gave up.
    pub fn changed_at(&self) -> Timestamp {
        if let Stage::GaveUp(since) = self.stage { since } else { self.at }
    }

    /// The earliest start of the next probe, unless the breaker has given up.
    pub(crate) fn next_probe(&self, breaker: &Breaker) -> Option<Timestamp> {
        (!self.has_given_up()).then(|| self.probe_time(breaker))
    }

    /// The place of the last probe among the key's ready runs. The next turn is that of the run after it.
    pub(crate) fn last_rank(&self) -> Option<ReadyRank> {
        self.last_probe.map(|(_, rank)| rank)
    }

    /// Returns the candidates of which one may start as the next probe. `takers` tells apart the candidates that different
    /// obstacles can keep from starting. `retryable_runs` counts the key's active runs that can be retried, for which
    /// the others wait even while they are in their backoff.
    pub(crate) fn probes<T, K: Ord>(
        &self,
        mut candidates: Vec<(Candidate, T)>,
        retryable_runs: u32,
        takers: impl Fn(&T) -> K,
    ) -> Vec<(Candidate, T)> {
        candidates.sort_by_key(|(candidate, _)| *candidate);
        match self.stage {
            Stage::Waiting | Stage::GaveUp(_) => candidates.clear(),
            Stage::Due => {
                candidates.truncate(1);
                candidates.retain(|(first, _)| !first.is_last_resort || retryable_runs == 0);
            }
            Stage::Overdue => {
                let mut seen = BTreeSet::new();
                candidates.retain(|(_, lane)| seen.insert(takers(lane)));
            }
        }
        candidates
    }

    fn probe_time(&self, breaker: &Breaker) -> Timestamp {
        let delay = breaker.probe_initial.get().saturating_mul(1 << self.probes.min(32));
        self.last_probe.map_or(self.at, |(started, _)| started) + Millis::new(delay).min(breaker.probe_max)
    }
}
