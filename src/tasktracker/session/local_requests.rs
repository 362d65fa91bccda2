//! Handles requests from the TaskTracker's own process: change the concurrency, pause, terminate executions,
//! and read the state.

use raftsman_domain::{ExecutionId, Millis};
use raftsman_protocol::pb;

use super::events::Effect;
use super::heartbeat::plus;
use super::{Phase, Session, ToCluster};
use crate::StopCause;
use crate::handle::{RunningJob, TaskTrackerState};
use crate::health::NOT_CONNECTED;

impl Session {
    /// Sets the TaskTracker's own concurrency. The hello of the next stream also carries it.
    pub(super) fn set_concurrency(&mut self, slots: u32, effects: &mut Vec<Effect>) {
        self.info.capacity = slots;
        self.must_report_slots = true;
        if self.phase == Phase::Attached {
            effects.push(Effect::Send(ToCluster::Resize(pb::Resize { slots })));
        }
    }

    /// Stops accepting new work for `reason`, or resumes if it is `None`.
    pub(super) fn pause(&mut self, reason: Option<String>) {
        self.paused = reason;
        self.must_report_slots = true;
    }

    /// Asks the executions that match an execution id, run id or job id to stop. Returns how many matched.
    pub(crate) fn terminate(
        &mut self,
        id: &str,
        reason: &str,
        now: Millis,
        effects: &mut Vec<Effect>,
    ) -> usize {
        let is_match = |(execution, running): &(&u64, &super::Running)| {
            running.push.run_id == id
                || running.push.job_id == id
                || ExecutionId::from_u64(**execution).to_string() == id
        };
        let matched: Vec<u64> =
            self.running.iter().filter(is_match).map(|(execution, _)| *execution).collect();
        for execution in &matched {
            self.stop(*execution, StopCause::Terminated(reason.into()), now, self.grace, effects);
        }
        matched.len()
    }

    /// A short reconnect does not count, so that a leader change does not fail the probes of all workers.
    pub(crate) fn why_not_ready(&self, now: Millis) -> Option<String> {
        let limit = self.heartbeats.stop_working_after;
        match self.heartbeats.stop_working_at() {
            _ if self.draining.is_some() => Some("draining".into()),
            _ if self.drained => Some("drained by an operator".into()),
            _ if self.is_leader_too_old => Some(super::LEADER_TOO_OLD.into()),
            None if self.session_id.is_empty() => Some(NOT_CONNECTED.into()),
            Some(at) if at <= now => Some(format!("no leader has acknowledged a heartbeat for {limit}")),
            _ if !self.unacknowledged.is_empty() && plus(self.results_waiting_since, limit) <= now => {
                Some(format!("no leader has acknowledged a result for {limit}"))
            }
            _ => None,
        }
    }

    pub(crate) fn state(&self, now: Millis) -> TaskTrackerState {
        let job = |(execution, running): (&u64, &super::Running)| RunningJob {
            execution_id: ExecutionId::from_u64(*execution).to_string(),
            job_id: running.push.job_id.clone(),
            run_id: running.push.run_id.clone(),
            task_id: running.push.task_id.clone(),
            kind: running.push.kind.clone(),
            attempt: running.push.attempt,
            running_ms: now.get().saturating_sub(running.since.get()),
            stopping: running.stopping.as_ref().map(ToString::to_string),
        };
        TaskTrackerState {
            identity: self.info.identity.clone(),
            node_group: self.info.node_group.clone(),
            attached: self.phase == Phase::Attached,
            slots: self.slots.unwrap_or(self.info.capacity),
            free_slots: self.free_slots(),
            paused: self.paused.clone(),
            cut_off: self.cut_off,
            draining: self.draining.is_some(),
            results_owed: self.unacknowledged.len(),
            running: self.running.iter().map(job).collect(),
        }
    }
}
