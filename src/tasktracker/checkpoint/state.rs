//! What one execution knows about the checkpoints of its run.
//!
//! The first reason to halt is kept. It fails every later call and decides the outcome, whatever the runner returns.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use pb::CheckpointKind as Kind;
use raftsman_domain::checkpoint::limits::NAMES_MAX;
use raftsman_domain::checkpoint::name_problem;
use raftsman_protocol::pb;
use tokio::sync::{OnceCell, RwLock};
use tokio::task;

use super::wait_order::WaitOrder;
use crate::workflow::LinkError;
use crate::{JobError, JobResult};

/// The checkpoints of one execution. It allocates nothing until it is used.
#[derive(Debug, Default)]
pub(crate) struct CheckpointSlot(OnceLock<Box<State>>);

#[derive(Debug, Default)]
pub(super) struct State {
    /// Set when the checkpoints of earlier executions have been read.
    pub(super) loaded: OnceCell<()>,
    /// A call that may park holds this exclusively, so that no other call begins work that could not be stored.
    pub(super) turn: RwLock<()>,
    pub(super) names: Mutex<Names>,
    pub(super) waits: Mutex<WaitOrder>,
    pub(super) has_job_failed: AtomicBool,
    pub(super) has_job_ended: AtomicBool,
    halt: OnceLock<Halt>,
    sibling_locks: Mutex<BTreeMap<Siblings, Arc<RwLock<()>>>>,
}

/// Identifies the calls that one `try_join!` can drop together: their task, and their enclosing `once`.
type Siblings = (Option<task::Id>, Option<String>);

/// The reason why an execution must not continue.
#[derive(Debug)]
pub(super) enum Halt {
    Parked(String),
    Failed(LinkError),
}

#[derive(Debug, Default)]
pub(super) struct Names {
    stored: BTreeMap<String, pb::Checkpoint>,
    /// The names that this execution has used.
    used: BTreeMap<String, Kind>,
    /// The names of the `once` calls that have not ended.
    running: BTreeSet<String>,
    /// The position of the latest call of each `once` among those of this execution.
    once_numbers: BTreeMap<String, u64>,
    once_count: u64,
    /// The numbers of the calls that began while a failed `once` ran.
    nested: BTreeMap<String, Range<u64>>,
    /// The results whose write has not ended. A `try_join!` or `select!` can drop the call at that point.
    pub(super) unstored: BTreeMap<String, Bytes>,
    /// The number of the last save that was sent for each cursor, even if its call was dropped.
    sequences: BTreeMap<String, u64>,
}

impl CheckpointSlot {
    pub(super) fn state(&self) -> &State {
        self.0.get_or_init(Box::default)
    }

    pub(crate) fn is_used(&self) -> bool {
        self.0.get().is_some()
    }

    /// Replaces the runner's result if the execution has halted.
    pub(crate) fn overrule<T>(&self, result: JobResult<T>) -> JobResult<T> {
        match self.0.get().and_then(|state| state.halt.get()) {
            Some(Halt::Failed(LinkError::Interrupted(_))) if result.is_err() => result,
            Some(halt) => Err(halt.to_job_error()),
            None => result,
        }
    }

    /// Whether the execution has begun a wait or a snooze.
    pub(crate) fn is_parked(&self) -> bool {
        matches!(self.0.get().and_then(|state| state.halt.get()), Some(Halt::Parked(_)))
    }
}

impl State {
    /// Returns the lock that the calling `once` shares with its siblings.
    pub(super) fn sibling_lock(&self) -> Arc<RwLock<()>> {
        let siblings = (task::try_id(), super::OnceScope::current_name());
        let mut locks = self.sibling_locks.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(siblings).or_default())
    }

    pub(super) fn check(&self) -> JobResult {
        self.halt.get().map_or(Ok(()), |halt| Err(halt.to_job_error()))
    }

    pub(super) fn halt(&self, halt: Halt) -> anyhow::Error {
        self.halt.get_or_init(|| halt).to_job_error()
    }
}

impl Halt {
    fn to_job_error(&self) -> anyhow::Error {
        match self {
            Halt::Parked(why) => JobError::later(why.clone()),
            Halt::Failed(error) => error.to_job_error(),
        }
    }
}

impl Names {
    /// Records the use of a name, and returns its checkpoint if that is finished. The error describes a misuse.
    pub(super) fn claim(&mut self, name: &str, kind: Kind) -> Result<Option<pb::Checkpoint>, String> {
        // The cluster checks this too, but only after the function of a `once` has run.
        if let Some(problem) = name_problem(name) {
            return Err(format!("the checkpoint name {name:?} {problem}"));
        }
        if kind == Kind::Result {
            self.release_nested(name);
            self.once_numbers.insert(name.into(), self.once_count);
            self.once_count += 1;
        }
        let stored = self.stored.get(name);
        if let Some(other) = stored.map(pb::Checkpoint::kind).filter(|other| *other != kind) {
            let (other, call) = (call_of(other), call_of(kind));
            return Err(format!("checkpoint {name:?} was stored by {other}, so {call} needs another name"));
        }
        if self
            .used
            .insert(name.into(), kind)
            .is_some_and(|used| (used, kind) != (Kind::Cursor, Kind::Cursor))
        {
            return Err(format!(
                "checkpoint {name:?} is used twice in one execution; in a loop, add the index or a key to the name"
            ));
        }
        if kind == Kind::Result && stored.is_none() {
            let running = self.running.iter().filter(|other| !self.stored.contains_key(*other));
            if self.stored.len() + running.count() >= NAMES_MAX as usize {
                return Err(format!(
                    "checkpoint {name:?} exceeds the maximum of {NAMES_MAX} checkpoints of a run; keep a cursor instead \
                     of one for each item"
                ));
            }
            self.running.insert(name.into());
        }
        Ok(stored.filter(|stored| !stored.pending).cloned())
    }

    /// Ends a `once`. If it has stored nothing, its name can be used again.
    pub(super) fn end_once(&mut self, name: &str) {
        self.running.remove(name);
        if !self.stored.contains_key(name) {
            self.used.remove(name);
            if let Some(number) = self.once_numbers.remove(name) {
                self.nested.insert(name.into(), number + 1..self.once_count);
            }
        }
    }

    /// Lets another attempt at a failed `once` repeat the calls that its last attempt finished.
    fn release_nested(&mut self, name: &str) {
        let Some(nested) = self.nested.remove(name) else { return };
        for (other, number) in &self.once_numbers {
            if nested.contains(number) && self.stored.contains_key(other) {
                self.used.remove(other);
            }
        }
    }

    pub(super) fn running_once(&self) -> Option<String> {
        self.running.first().cloned()
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        self.running.contains(name)
    }

    pub(super) fn dropped_results(&self) -> Vec<(String, Bytes)> {
        let dropped = self.unstored.iter().filter(|(name, _)| !self.is_running(name));
        dropped.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    pub(super) fn next_sequence(&mut self, name: &str) -> u64 {
        let stored = self.stored.get(name).map_or(0, |stored| stored.sequence);
        let sent = self.sequences.entry(name.into()).or_default();
        *sent = stored.max(*sent).saturating_add(1);
        *sent
    }

    /// Caches a checkpoint, unless the response to a later save arrived first.
    pub(super) fn remember(&mut self, checkpoint: pb::Checkpoint) {
        if self.stored.get(&checkpoint.name).is_none_or(|known| known.sequence <= checkpoint.sequence) {
            self.stored.insert(checkpoint.name.clone(), checkpoint);
        }
    }
}

fn call_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Result => "`once`",
        Kind::Cursor => "`save`",
        Kind::Wait => "`wait`",
        Kind::Signal => "`receive`",
        Kind::Unspecified => "a newer version",
    }
}
