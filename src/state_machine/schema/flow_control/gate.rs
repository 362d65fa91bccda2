//! The rows and the command of gates.
//!
//! Permits are never stored: the gate index counts them from the active runs, so they cannot leak. Rows hold only the
//! limits and the history that active runs do not show.

use raftsman_domain::extension::extension;
use raftsman_domain::{
    GateKey, GateLimits, GateName, JobSet, KeyLimits, Millis, NodeGroup, Position, Rate, RunId, Timestamp,
};
use serde::{Deserialize, Serialize};

use super::breaker::{EarlyProbes, KeyBreaker};
use crate::schema::level::{COMPOSITION, GATES, URL_JOBS, V0_1_3};

/// The parts of one token in a [`TokenBucket`].
const TOKEN: u64 = 1_000_000_000;
/// A throttled bucket reopens once it holds the tokens of this long, so that a high rate needs few log entries.
const REOPEN_BATCH: Millis = Millis::new(10);

/// A gate, keyed by node group and name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GateRow {
    pub limits: GateLimits,
    pub revision: u64,
    /// Whether the limits come from a job's declaration. Otherwise declarations are ignored.
    pub declared: bool,
    /// The bucket of the total rate.
    pub bucket: TokenBucket,
    #[serde(skip)]
    pub extension: GateExtension,
}

extension! {
    /// Further fields of a [`GateRow`].
    pub struct GateExtension {
        /// The job set that owns the gate, and the limits that it last applied.
        [tag 1, level 13] owner: Option<(JobSet, GateLimits)> = None,
    }
}

/// The override and the history of one key. The row exists only while one of them matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GateKeyRow {
    pub limits: KeyLimits,
    /// The time and the log position of the key's last start, for fairness.
    pub last_start: (Timestamp, Position),
    pub bucket: TokenBucket,
    /// The failed run that has closed the key.
    pub halted_by: Option<RunId>,
    #[serde(skip)]
    pub extension: GateKeyExtension,
}

extension! {
    /// Further fields of a [`GateKeyRow`].
    pub struct GateKeyExtension {
        /// Set from a counted failure until the next success.
        [tag 135, level 19] breaker: Option<Box<KeyBreaker>> = None,
        /// Set while the breaker holds the key's runs back.
        [tag 220, level 20] early_probes: Option<Box<EarlyProbes>> = None,
    }
}

/// Identifies a key of a gate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GateKeyId {
    pub node_group: NodeGroup,
    pub gate: GateName,
    pub key: GateKey,
}

/// The gate of a run, which is in the run's node group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunGate {
    pub name: GateName,
    pub key: GateKey,
    /// For a manual retry or a replacement: the due time and the id of the original run, whose place in the key's order it
    /// takes.
    pub position: Option<(Timestamp, RunId)>,
    /// The number of the job's run whose halt this run has lifted. The halt returns if this run ends without starting.
    pub lifts_halt_of: Option<u64>,
}

/// A token bucket on cluster time. It counts missing tokens, so the default is a full bucket, and a change of the rate
/// applies at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TokenBucket {
    /// The time of the last change.
    at: Timestamp,
    /// The missing tokens at that time, in parts of [`TOKEN`].
    missing: u64,
    /// Set when the last token is taken. A `Tick` clears it, so whether a key is open depends only on rows.
    pub throttled: bool,
}

/// Changes a gate at an operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeGate {
    pub node_group: NodeGroup,
    pub name: GateName,
    pub change: GateChange,
}

/// An operation on a gate. The reply is `Changed`, or a rejection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GateChange {
    /// Creates the gate or replaces its limits. The expected revision of a gate that does not exist is 0.
    Set {
        limits: GateLimits,
        expected_revision: Option<u64>,
    },
    /// Replaces the override of a key. Empty limits remove it.
    SetKey {
        key: GateKey,
        limits: KeyLimits,
    },
    /// Reopens a halted key.
    Release {
        key: GateKey,
    },
    Delete,
    /// Sets the limits from the files of a job set, which then owns the gate.
    Apply {
        set: JobSet,
        limits: GateLimits,
        /// Whether another set's ownership and an operator's limits are replaced.
        take_over: bool,
    },
    /// Deletes a gate that the set owns. A gate that is in use or overridden only leaves the set.
    Prune {
        set: JobSet,
        /// Whether an active job names the gate. The API searches for one, because no index has the answer.
        is_named: bool,
    },
    /// Reopens a halted key, unless another run than this one has halted it.
    ReleaseHalt {
        key: GateKey,
        halted_by: RunId,
    },
    /// Resets a key whose breaker has tripped. It never lifts a halt.
    ResetBreaker {
        key: GateKey,
    },
}

impl GateRow {
    /// Returns the first revision of a gate that no job set owns.
    pub fn new(limits: GateLimits) -> GateRow {
        let (bucket, extension) = Default::default();
        GateRow { limits, revision: 1, declared: false, bucket, extension }
    }

    pub fn job_set(&self) -> Option<&JobSet> {
        self.extension.owner.as_ref().map(|(set, _)| set)
    }

    /// Whether the limits are an operator's. Restoring those of the gate's job set ends the override.
    pub fn is_overridden(&self) -> bool {
        !self.declared && self.extension.owner.as_ref().is_none_or(|(_, applied)| *applied != self.limits)
    }
}

impl RunGate {
    pub fn is_same_key(&self, other: &RunGate) -> bool {
        self.name == other.name && self.key == other.key
    }
}

impl TokenBucket {
    /// The number of whole tokens when the bucket was last written.
    pub(crate) fn stored_tokens(&self, rate: Rate) -> u32 {
        u32::try_from(capacity(rate).saturating_sub(self.missing) / TOKEN).unwrap_or(u32::MAX)
    }

    /// Returns the bucket after its wait has ended.
    pub(crate) fn reopened(&self, rate: Option<Rate>, now: Timestamp) -> TokenBucket {
        TokenBucket { at: now, missing: rate.map_or(0, |rate| self.missing_at(rate, now)), throttled: false }
    }

    /// Takes a token for a start, and throttles the bucket if no whole token is left.
    pub(crate) fn take(&mut self, rate: Rate, now: Timestamp) {
        (self.missing, self.at) = (self.missing_at(rate, now).saturating_add(TOKEN), now);
        self.throttled = self.stored_tokens(rate) == 0;
    }

    /// The time at which a `Tick` may clear `throttled`, if it is set.
    pub fn reopens_at(&self, rate: Option<Rate>) -> Option<Timestamp> {
        self.throttled.then(|| {
            rate.map_or(self.at, |rate| {
                // Waiting for more than half of the burst would risk losing tokens to a full bucket.
                let batch = rate.starts_in(REOPEN_BATCH).min(rate.burst() / 2).max(1);
                self.refilled_at(rate, capacity(rate) - u64::from(batch) * TOKEN)
            })
        })
    }

    /// The time from which the bucket is as good as new.
    pub(crate) fn full_at(&self, rate: Option<Rate>) -> Timestamp {
        rate.map_or(self.at, |rate| self.refilled_at(rate, 0))
    }

    /// A bucket never misses more than its capacity, even if the burst was lowered.
    fn missing_at(&self, rate: Rate, now: Timestamp) -> u64 {
        let refill = u128::from(now.since(self.at).get()) * u128::from(rate.count) * u128::from(TOKEN)
            / u128::from(rate.period.get().max(1));
        self.missing.min(capacity(rate)).saturating_sub(u64::try_from(refill).unwrap_or(u64::MAX))
    }

    /// The first time at which at most `missing` parts are missing.
    fn refilled_at(&self, rate: Rate, missing: u64) -> Timestamp {
        let needed = u128::from(self.missing.min(capacity(rate)).saturating_sub(missing));
        let per_period = u128::from(rate.count.max(1)) * u128::from(TOKEN);
        let wait = (needed * u128::from(rate.period.get())).div_ceil(per_period);
        self.at + Millis::new(u64::try_from(wait).unwrap_or(u64::MAX))
    }
}

fn capacity(rate: Rate) -> u64 {
    u64::from(rate.burst()) * TOKEN
}

impl GateChange {
    /// Returns the audit action name, which is the CLI subcommand that performs the operation.
    pub fn action_name(&self) -> &'static str {
        match self {
            GateChange::Set { .. } | GateChange::SetKey { .. } | GateChange::Apply { .. } => "gate set",
            GateChange::Release { .. } | GateChange::ReleaseHalt { .. } | GateChange::ResetBreaker { .. } => {
                "gate release"
            }
            GateChange::Delete | GateChange::Prune { .. } => "gate delete",
        }
    }

    /// The feature level that introduced the operation and the limits that it sets.
    pub fn level(&self) -> u32 {
        match self {
            GateChange::Set { limits, .. } => limits.level(),
            GateChange::SetKey { .. } | GateChange::Release { .. } | GateChange::Delete => GATES,
            GateChange::Apply { limits, .. } => limits.level().max(COMPOSITION),
            GateChange::Prune { .. } => COMPOSITION,
            GateChange::ResetBreaker { .. } => V0_1_3,
            GateChange::ReleaseHalt { .. } => URL_JOBS,
        }
    }
}
