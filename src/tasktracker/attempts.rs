//! Keeps a run from starting beside itself. After a lost lease, a run can return to a TaskTracker whose earlier attempt is still
//! running, or has succeeded too late for the cluster.
//!
//! The attempts of a run take turns at one lock, in which each may leave its success for the next.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::ExecutionId;
use raftsman_protocol::pb;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::context::StopSignal;

/// How many successes are kept until the cluster accepts them. A forgotten one only makes its job run again.
const SUCCESSES_MAX: usize = 1000;

pub(super) type RunLock = OwnedMutexGuard<Option<Success>>;

/// The result of an attempt that has done all its work.
#[derive(Debug)]
pub(super) struct Success {
    input_hash: u64,
    result: Bytes,
}

#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// The runs that have an attempt or a success.
    runs: BTreeMap<String, Arc<Mutex<Option<Success>>>>,
    /// The runs of the successes that the cluster has not accepted.
    successes: BTreeMap<ExecutionId, String>,
    hasher: RandomState,
}

/// One execution's place among the attempts of its run.
#[derive(Clone)]
pub(super) struct Attempt {
    run: Arc<Mutex<Option<Success>>>,
    input_hash: u64,
}

impl Attempts {
    pub(super) fn begin(&mut self, push: &pb::JobPush, payload: &[u8]) -> Attempt {
        let pb::JobPush { kind, content_type, params, planned_time, checkpoint_scope, .. } = push;
        let input = (kind, content_type, params, planned_time, checkpoint_scope, payload);
        let input_hash = self.hasher.hash_one(input);
        Attempt { run: Arc::clone(self.runs.entry(push.run_id.clone()).or_default()), input_hash }
    }

    /// Call this after the execution's [`Attempt`] has ended.
    pub(super) fn end(&mut self, execution: ExecutionId, run_id: String) {
        let run = self.runs.get(&run_id);
        if !run.is_some_and(|run| run.try_lock().is_ok_and(|success| success.is_some())) {
            return self.remove_if_unused(&run_id);
        }
        self.successes.insert(execution, run_id);
        if self.successes.len() > SUCCESSES_MAX
            && let Some(oldest) = self.successes.keys().next().copied()
        {
            self.forget(oldest);
        }
    }

    /// Forgets a success, so that another execution of its run does the work again.
    pub(super) fn forget(&mut self, execution: ExecutionId) {
        let Some(run_id) = self.successes.remove(&execution) else { return };
        if let Some(mut success) = self.runs.get(&run_id).and_then(|run| run.try_lock().ok()) {
            *success = None;
        }
        self.remove_if_unused(&run_id);
    }

    fn remove_if_unused(&mut self, run_id: &str) {
        if self.runs.get(run_id).is_some_and(|run| Arc::strong_count(run) == 1) {
            self.runs.remove(run_id);
        }
    }
}

impl Attempt {
    /// Waits for the earlier attempts, and returns the result of the last one if it has done the work of this one.
    pub(super) async fn take_turn(self, stop: &StopSignal) -> Option<Bytes> {
        let mut lock = self.run.lock_owned().await;
        let success = lock.take().filter(|success| success.input_hash == self.input_hash);
        *stop.run_lock.lock() = Some(lock);
        success.map(|success| success.result)
    }

    /// Lets the next attempt begin. Items and steps belong to one execution, so a success that has any cannot be passed on.
    pub(super) fn end(self, stop: &StopSignal, success: Option<&Bytes>) {
        let Some(mut lock) = stop.run_lock.lock().take() else { return };
        if !stop.is_observed() && !stop.output.is_used() {
            *lock = success.map(|result| Success { input_hash: self.input_hash, result: result.clone() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs an attempt that succeeds, and returns whether it got the result of an earlier one.
    async fn succeed(attempts: &mut Attempts, execution: u64, run: u64) -> bool {
        let (push, stop) =
            (pb::JobPush { run_id: run.to_string(), ..Default::default() }, StopSignal::default());
        let attempt = attempts.begin(&push, b"");
        let earlier = attempt.clone().take_turn(&stop).await;
        attempt.end(&stop, Some(&Bytes::new()));
        attempts.end(ExecutionId::from_u64(execution), push.run_id);
        earlier.is_some()
    }

    #[tokio::test]
    async fn success_is_kept_until_it_is_accepted_or_too_many_have_followed() {
        let mut attempts = Attempts::default();
        assert!(!succeed(&mut attempts, 1, 7).await);
        assert!(succeed(&mut attempts, 2, 7).await);
        attempts.forget(ExecutionId::from_u64(2));
        assert!(attempts.runs.is_empty());
        for number in 3..3000 {
            assert!(!succeed(&mut attempts, number, number).await);
        }
        assert_eq!((attempts.runs.len(), attempts.successes.len()), (SUCCESSES_MAX, SUCCESSES_MAX));
    }
}
