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
//! [`EarlyProbes`] has two more delays, so that jobs that always fail cannot keep a healthy job from probing.
//! `lifecycle::gates::breakers` stores the results, and the gate index offers the probes.

use std::collections::BTreeSet;

use raftsman_domain::{Breaker, GateLimits, JobId, JobSpec, Millis, RunId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::schema::row::ActiveRun;

/// The priority, the time in the queue and the id by which ready runs are ordered.
type ReadyRank = (i32, Timestamp, RunId);

/// The counted failures of a key since its last success.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyBreaker {
    failures: u32,
    /// Set while all counted failures have this [`Failure::source`].
    only_source: Option<RunId>,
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

/// The delays of the runs that need not wait for the turn of a tripped key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EarlyProbes {
    /// The probes of untried runs that have failed. Only they double the delay of the next such run.
    untried_failures: u32,
    is_untried_due: bool,
    /// The start of the last probe that could end its run. The next one is due after the longest delay.
    last_risk: Option<Timestamp>,
    is_risk_due: bool,
}

/// How suitable a run is as a probe, in the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProbeClass {
    /// It has retries left and has not failed, so its result says most about the service.
    Untried,
    /// It has retries left.
    Retried,
    /// A failure would end it.
    Expendable,
    /// It is at most once.
    Protected,
}

/// The number of a key's active runs in each [`ProbeClass`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClassCounts(pub(crate) [u32; 4]);

/// A counted failure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure<'a> {
    pub(crate) run: RunId,
    /// Equal for the failures of what counts as one job. It need not be the id of a run.
    pub(crate) source: RunId,
    pub(crate) error: &'a str,
}

/// A ready run that the limits of its key let start. The order of the fields is the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    pub(crate) class: ProbeClass,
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

impl ProbeClass {
    pub(crate) fn of(live: &ActiveRun) -> ProbeClass {
        let fields = &live.extension;
        match fields.can_retry {
            true if fields.is_untried => ProbeClass::Untried,
            true => ProbeClass::Retried,
            false if fields.is_expendable => ProbeClass::Expendable,
            false => ProbeClass::Protected,
        }
    }

    pub(crate) fn can_retry(self) -> bool {
        self <= ProbeClass::Retried
    }
}

impl ClassCounts {
    pub(crate) fn total(self) -> u32 {
        self.0.iter().sum()
    }

    fn has(self, class: ProbeClass) -> bool {
        self.0[class as usize] > 0
    }

    /// Whether a run could probe without risk, now or after its backoff.
    fn can_retry(self) -> bool {
        self.has(ProbeClass::Untried) || self.has(ProbeClass::Retried)
    }

    /// Whether a run of this class probes besides the others, instead of taking the key's turn. Otherwise it would take every
    /// turn once the delays are longest.
    pub(crate) fn is_extra(self, class: ProbeClass, limits: &GateLimits) -> bool {
        class == ProbeClass::Expendable && self.can_retry() && !limits.ordered
    }
}

impl KeyBreaker {
    /// Returns the state after a counted failure. One bad job must not delay others, unless they are behind it in
    /// an ordered gate anyway.
    pub(crate) fn after_failure(
        before: Option<KeyBreaker>,
        (limits, breaker): (&GateLimits, &Breaker),
        Failure { run, source, error }: Failure<'_>,
        now: Timestamp,
    ) -> KeyBreaker {
        let mut state = before.unwrap_or(KeyBreaker {
            failures: 0,
            only_source: Some(source),
            last_failure: now,
            trip: None,
        });
        (state.failures, state.last_failure) = (state.failures.saturating_add(1), now);
        state.only_source.take_if(|only| *only != source);
        if let Some(trip) = &mut state.trip {
            error.clone_into(&mut trip.error);
            trip.error_of = run.job;
        } else if state.failures >= breaker.failures && (limits.ordered || state.only_source.is_none()) {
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
        let of_trip =
            self.holding().map(|trip| (trip.at + breaker.give_up_after).min(trip.stage_end(breaker)));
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
                stage if now < trip.stage_end(breaker) => stage,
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
    pub(crate) fn next_probe(
        &self,
        (limits, breaker): (&GateLimits, &Breaker),
        early: Option<&EarlyProbes>,
        runs: ClassCounts,
    ) -> Option<Timestamp> {
        if self.has_given_up() {
            return None;
        }
        let has_extra = runs.has(ProbeClass::Expendable) && runs.is_extra(ProbeClass::Expendable, limits);
        let mut time = self.probe_time(breaker);
        if let Some(early) = early {
            if runs.has(ProbeClass::Untried) {
                time = time.min(early.untried_time(self, breaker));
            }
            if has_extra {
                time = time.min(early.risk_time(self, breaker));
            }
        }
        Some(time)
    }

    /// The place of the last probe among the key's ready runs. The next turn is that of the run after it.
    pub(crate) fn last_rank(&self) -> Option<ReadyRank> {
        self.last_probe.map(|(_, rank)| rank)
    }

    /// Whether the first run of an ordered key may start.
    pub(crate) fn lets_head_start(&self, class: ProbeClass, early: Option<&EarlyProbes>) -> bool {
        self.stage != Stage::Waiting
            || class == ProbeClass::Untried && early.is_some_and(|it| it.is_untried_due)
    }

    /// Returns the candidates that may start as the next probe. `takers` tells apart the candidates that different obstacles can
    /// keep from starting. Runs without retries wait for the others, even while those are in their backoff.
    pub(crate) fn probes<T, K: Ord>(
        &self,
        mut candidates: Vec<(Candidate, T)>,
        (early, runs): (Option<&EarlyProbes>, ClassCounts),
        takers: impl Fn(&T) -> K,
    ) -> Vec<(Candidate, T)> {
        candidates.sort_by_key(|(candidate, _)| *candidate);
        let (mut seen, mut seen_in_class) = (BTreeSet::new(), BTreeSet::new());
        candidates.retain(|(Candidate { class, .. }, lane)| {
            let (is_first, is_first_for_takers) = (seen.is_empty(), seen.insert(takers(lane)));
            let is_first_in_class = seen_in_class.insert((*class, takers(lane)));
            let has_turn = match self.stage {
                Stage::Waiting | Stage::GaveUp(_) => false,
                Stage::Due => is_first && (class.can_retry() || !runs.can_retry()),
                Stage::Overdue => is_first_for_takers,
            };
            match (class, early.filter(|_| runs.can_retry())) {
                (ProbeClass::Untried, Some(early)) => has_turn || early.is_untried_due && is_first_in_class,
                (ProbeClass::Expendable, Some(early)) => early.is_risk_due && is_first_in_class,
                (ProbeClass::Protected, Some(early)) => early.is_risk_due && has_turn,
                (ProbeClass::Retried, _) | (_, None) => has_turn,
            }
        });
        candidates
    }

    fn stage_end(&self, breaker: &Breaker) -> Timestamp {
        match self.stage {
            Stage::Waiting => self.probe_time(breaker),
            Stage::Due => self.probe_time(breaker) + breaker.probe_max,
            Stage::Overdue | Stage::GaveUp(_) => Timestamp::MAX,
        }
    }

    fn probe_time(&self, breaker: &Breaker) -> Timestamp {
        self.after_doublings(self.probes, breaker)
    }

    fn after_doublings(&self, doublings: u32, breaker: &Breaker) -> Timestamp {
        let delay = breaker.probe_initial.get().saturating_mul(1 << doublings.min(32));
        self.last_probe.map_or(self.at, |(started, _)| started) + Millis::new(delay).min(breaker.probe_max)
    }
}

impl EarlyProbes {
    /// Records the start of a probe. See [`ClassCounts::is_extra`].
    pub(crate) fn on_start(&mut self, class: ProbeClass, is_extra: bool, now: Timestamp) {
        self.is_untried_due &= is_extra;
        if !class.can_retry() {
            (self.last_risk, self.is_risk_due) = (Some(now), false);
        }
    }

    pub(crate) fn on_untried_failure(&mut self) {
        (self.untried_failures, self.is_untried_due) = (self.untried_failures.saturating_add(1), false);
    }

    /// The time at which [`EarlyProbes::advance`] changes the state.
    pub(crate) fn timer(&self, trip: &Trip, breaker: &Breaker) -> Option<Timestamp> {
        let untried = (!self.is_untried_due).then(|| self.untried_time(trip, breaker));
        untried.into_iter().chain((!self.is_risk_due).then(|| self.risk_time(trip, breaker))).min()
    }

    pub(crate) fn advance(&mut self, trip: &Trip, breaker: &Breaker, now: Timestamp) {
        self.is_untried_due |= self.untried_time(trip, breaker) <= now;
        self.is_risk_due |= self.risk_time(trip, breaker) <= now;
    }

    fn untried_time(&self, trip: &Trip, breaker: &Breaker) -> Timestamp {
        trip.after_doublings(self.untried_failures, breaker)
    }

    fn risk_time(&self, trip: &Trip, breaker: &Breaker) -> Timestamp {
        self.last_risk.unwrap_or(trip.at) + breaker.probe_max
    }
}
