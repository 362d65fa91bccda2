//! Stops executions after a timeout, a partition or a drain, and kills those that do not stop in time.

use raftsman_domain::{ExecutionId, Millis};
use raftsman_protocol::pb;

use super::events::Effect;
use super::heartbeat::plus;
use super::{Draining, Running, Session};
use crate::StopCause;

/// The grace period after a partition. It is short because the execution must end before the cluster runs the
/// job elsewhere.
const CUT_OFF_GRACE: Millis = Millis::from_secs(1);

impl Session {
    /// Asks an execution to stop and schedules its kill. A second request has no effect.
    pub(super) fn stop(
        &mut self,
        execution: u64,
        cause: StopCause,
        now: Millis,
        grace: Millis,
        effects: &mut Vec<Effect>,
    ) {
        let Some(running) = self.running.get_mut(&execution).filter(|running| running.stopping.is_none())
        else {
            return;
        };
        running.stopping = Some(cause.clone());
        let kill_at = plus(now, grace);
        let old = running.timer.replace(kill_at);
        self.clear_timer(old, execution);
        self.timers.insert((kill_at, execution));
        effects.push(Effect::Stop { execution: ExecutionId::from_u64(execution), cause, grace });
    }

    pub(super) fn clear_timer(&mut self, timer: Option<Millis>, execution: u64) {
        if let Some(at) = timer {
            self.timers.remove(&(at, execution));
        }
    }

    fn stop_all(&mut self, cause: &StopCause, now: Millis, effects: &mut Vec<Effect>) {
        let is_spared = |running: &Running| running.is_at_most_once && *cause == StopCause::CutOff;
        let stopped: Vec<u64> = self
            .running
            .iter()
            .filter(|(_, running)| !is_spared(running))
            .map(|(execution, _)| *execution)
            .collect();
        for execution in stopped {
            self.stop(execution, cause.clone(), now, self.grace.min(CUT_OFF_GRACE), effects);
        }
    }

    pub(super) fn fire_timers(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        while let Some((_, execution)) = self.timers.first().copied().filter(|(at, _)| *at <= now) {
            self.timers.pop_first();
            let running = self.running.get_mut(&execution).expect("timers are removed with their execution");
            running.timer = None;
            if running.stopping.is_some() {
                effects.push(Effect::Kill(ExecutionId::from_u64(execution)));
            } else {
                self.stop(execution, StopCause::TimedOut, now, self.grace, effects);
            }
        }
    }

    pub(super) fn stop_working_if_cut_off(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        if self.heartbeats.stop_working_at().is_some_and(|at| at <= now) {
            if !std::mem::replace(&mut self.cut_off, true) {
                raftsman_log::warn!(
                    "no leader has acknowledged a heartbeat for {} (scheduler.stop_working_after); stopping all running jobs \
                     that are not at most once",
                    self.heartbeats.stop_working_after
                );
            }
            self.stop_all(&StopCause::CutOff, now, effects);
        }
    }

    pub(super) fn drain(&mut self, timeout: Millis, now: Millis) {
        let until = plus(now, timeout);
        match &mut self.draining {
            Some(draining) => draining.until = draining.until.min(until),
            None => self.draining = Some(Draining { until, reported: false }),
        }
    }

    /// Whether the TaskTracker is shutting down, or an operator has drained it.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.is_some() || self.drained
    }

    /// Handles an operator's drain. The cluster stops dispatching by itself, so the TaskTracker acts only if
    /// it must also exit.
    pub(super) fn on_drain(&mut self, request: &pb::Drain, now: Millis) {
        if std::mem::replace(&mut self.drained, request.draining) != request.draining {
            let pb::Drain { draining, leave, reason } = request;
            raftsman_log::info!(draining, leave, reason, "operator changed this TaskTracker's drain state");
        }
        if request.draining && request.leave {
            self.drain(Millis::new(u64::MAX), now);
        }
    }

    /// Applies an operator's concurrency. Running executions above a lower limit are allowed to finish.
    pub(super) fn on_resize(&mut self, slots: u32) {
        if slots > 0 && self.slots.unwrap_or(self.info.capacity) != slots {
            raftsman_log::info!(slots, "operator changed the concurrency");
            self.slots = Some(slots);
            self.must_report_slots = true;
        }
    }

    pub(super) fn stop_after_drain_timeout(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        if self.draining.as_ref().is_some_and(|draining| draining.until <= now) {
            self.stop_all(&StopCause::Draining, now, effects);
        }
    }
}
