//! The leader's backstop for run timeouts. The TaskTracker enforces the timeout. If it still reports no
//! result, the leader asks it to stop the execution, and later reclaims the execution.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{ExecutionId, RunId, SessionId};
use raftsman_state_machine::schema::reply::Push;

/// The action to take for an execution that should have finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverdueAction {
    Terminate { session: SessionId, execution: ExecutionId, run: RunId },
    Reclaim { execution: ExecutionId },
}

#[derive(Debug)]
struct Watched {
    session: SessionId,
    run: RunId,
    at: Instant,
    grace: Duration,
    stop_requested: bool,
}

#[derive(Debug, Default)]
pub struct RunTimeouts {
    watched: BTreeMap<ExecutionId, Watched>,
    by_time: BTreeSet<(Instant, ExecutionId)>,
}

impl RunTimeouts {
    /// Starts timers for the pushes that have a run timeout. The TaskTracker gets a grace period before the
    /// leader intervenes.
    pub fn watch(&mut self, now: Instant, grace: Duration, session: SessionId, pushes: &[Push]) {
        for push in pushes {
            let Some(timeout) = push.spec.run_timeout else { continue };
            let at = now + Duration::from(timeout) + grace;
            let watched = Watched { session, run: push.run, at, grace, stop_requested: false };
            self.by_time.insert((at, push.execution));
            self.watched.insert(push.execution, watched);
        }
    }

    pub fn unwatch(&mut self, execution: ExecutionId) {
        if let Some(watched) = self.watched.remove(&execution) {
            self.by_time.remove(&(watched.at, execution));
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Returns the executions that are overdue now. Each is first terminated, and reclaimed after two more
    /// grace periods.
    pub fn overdue(&mut self, now: Instant) -> Vec<OverdueAction> {
        let mut overdue = Vec::new();
        while let Some((at, execution)) = self.by_time.first().copied().filter(|(at, _)| *at <= now) {
            self.by_time.remove(&(at, execution));
            let Some(watched) = self.watched.get_mut(&execution) else { continue };
            if watched.stop_requested {
                self.watched.remove(&execution);
                overdue.push(OverdueAction::Reclaim { execution });
            } else {
                watched.stop_requested = true;
                watched.at = now + 2 * watched.grace;
                self.by_time.insert((watched.at, execution));
                overdue.push(OverdueAction::Terminate {
                    session: watched.session,
                    execution,
                    run: watched.run,
                });
            }
        }
        overdue
    }
}
