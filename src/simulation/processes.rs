//! The seeds in which one process serves both node groups, so that a poison job crashes the TaskTrackers of both.
//!
//! When the faults have healed, a suspected poison job of one node group waits for a suspect of the other. The cluster then drains
//! only if the hold on their process ends. `history::processes` checks every dispatch against the holds.

use std::sync::Arc;

use raftsman_domain::{ExecutionId, JobSpec, Millis, NodeGroup, TaskId};
use raftsman_state_machine::schema::command::Submit;
use raftsman_state_machine::schema::limits::Limits;
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{Command, ReadRows};

use super::jobs;
use super::tracker::Ms;
use super::world::{SimEvent, World};

pub(super) const FIRST_SEED: u64 = 1 << 35;
/// Jobs of these kinds crash their process until they are suspects. The first then waits for the second to end.
const WAITER: &str = "waiter";
const AWAITED: &str = "awaited";
const POLL_INTERVAL: Ms = 500;

impl World {
    /// Gives each pair of TaskTrackers one process. A remaining TaskTracker sends no number. Only the first process accepts
    /// the jobs that wait for each other.
    pub(super) fn share_processes(&mut self) {
        for tracker in &mut self.trackers[jobs::GROUPS.len()..] {
            tracker.kinds = jobs::KINDS.into_iter().map(jobs::kind).collect();
        }
        for (pair, trackers) in (1..).zip(self.trackers.as_chunks_mut::<2>().0) {
            trackers.iter_mut().for_each(|tracker| tracker.process = pair << 32);
        }
    }

    /// Returns limits under which runs become suspects, with an unlimited or a short `quarantine_stall_max`.
    pub(super) fn process_limits(&mut self) -> Limits {
        let mut limits = Limits::default();
        limits.extension.quarantine_stall_max = Millis::new(*self.rng.pick(&[0, 0, 1_000]));
        limits
    }

    /// Returns the TaskTrackers that a crash of this one ends, and numbers the process in which they restart.
    pub(super) fn end_process(&mut self, number: usize) -> Vec<usize> {
        let process = self.trackers[number].process;
        if process == 0 {
            return vec![number];
        }
        let members = self.trackers.iter_mut().enumerate().filter(|(_, tracker)| tracker.process == process);
        let alive = members.filter_map(|(number, tracker)| {
            tracker.process += 1;
            tracker.alive.then_some(number)
        });
        alive.collect()
    }

    /// Returns when a crashed TaskTracker restarts. After healing, the waiting job's node group connects well before the other.
    pub(super) fn restart_delay(&mut self, number: usize) -> Ms {
        if !self.has_shared_processes || !self.healing {
            return self.rng.between(100, 4_000);
        }
        if self.trackers[number].node_group.as_str() == jobs::GROUPS[1] { 100 } else { 5_000 }
    }

    pub(super) fn submit_waiting_suspects(&mut self) {
        let job = |(number, (group, kind))| {
            let group = NodeGroup::new(group).expect("a short name");
            let task = TaskId::new(format!("{kind}{number}")).expect("a short name");
            Arc::new(JobSpec::new(group, task, jobs::kind(kind)))
        };
        let (waiter, awaited) = ((jobs::GROUPS[1], WAITER), (jobs::GROUPS[0], AWAITED));
        let jobs = [waiter, awaited].into_iter().enumerate().map(job).collect();
        let submit = Submit::new(self.request_key(), jobs);
        self.schedule_call(1, Command::Submit(submit), true);
    }

    /// Starts the code of a job that crashes or waits. Returns false for any other job.
    pub(super) fn begin_suspect(&mut self, tracker: usize, push: &Push) -> bool {
        let (start, kind) = (self.trackers[tracker].start, push.spec.kind.as_str());
        if [WAITER, AWAITED].contains(&kind) && push.reclaims < 2 {
            self.after(POLL_INTERVAL, SimEvent::Crash { tracker, start });
        } else if kind == WAITER {
            self.poll_awaited(tracker, start, push.execution);
        } else {
            return false;
        }
        true
    }

    pub(super) fn poll_awaited(&mut self, tracker: usize, start: u64, execution: ExecutionId) {
        let is_waiting = self.trackers[tracker].is_running(execution) && self.is_awaited_pending();
        let next = if is_waiting {
            SimEvent::PollAwaited { tracker, start, execution }
        } else {
            SimEvent::Ended { tracker, start, execution, interrupted: false }
        };
        self.after(POLL_INTERVAL, next);
    }

    /// An execution on a crashed TaskTracker is still pending.
    fn is_awaited_pending(&self) -> bool {
        let machine = self.machine();
        let (tables, indexes) = (machine.tables(), machine.tables().indexes());
        let mut executing =
            indexes.executing_after(None).filter_map(|(_, run)| tables.active_run(run).expect("memory"));
        let mut ready = indexes.ready_groups().flat_map(|(_, ready)| ready.plain_counts());
        executing.any(|run| run.kind.as_str() == AWAITED) || ready.any(|(kind, _)| kind.as_str() == AWAITED)
    }
}
