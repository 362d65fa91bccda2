//! The final phase of a simulation. All faults are healed, periodic jobs are cancelled and the remaining work
//! drains. The whole history is then checked against the guarantees.

use parking_lot::RwLockReadGuard;
use raftsman_domain::{Identity, JobId};
use raftsman_state_machine::schema::command::{Cancel, JobOperation, JobRef, RequestKey};
use raftsman_state_machine::{Command, ReadRows, StateMachine};

use super::cluster::NODES;
use super::history::CheckFailure;
use super::workload::Environment as _;
use super::world::{SimEvent, World};

/// The time in milliseconds within which all work must finish after healing.
const DRAIN_MAX: u64 = 300_000;

impl World {
    /// # Errors
    /// Returns the first violated guarantee, or an error if some work never finishes.
    pub(super) fn end(&mut self) -> Result<(), CheckFailure> {
        self.heal()?;
        self.run_until(self.now + 4_000)?;
        if self.has_shared_processes {
            self.submit_waiting_suspects();
        }
        let limit = self.now + DRAIN_MAX;
        while !self.is_drained() {
            if self.now > limit {
                return Err(format!("the cluster did not drain: {}", self.describe_remaining_work()));
            }
            self.finish_remaining_jobs();
            self.run_until(self.now + 500)?;
        }
        self.check_replicas_agree()?;
        let level = self.machine().feature_level();
        if level != self.levels.last() {
            return Err(format!(
                "the cluster ended at feature level {level}, but the seed has {:?}",
                self.levels
            ));
        }
        self.workload.check_end(&self.cluster.replicas[0].machine.read(), &mut self.history)
    }

    fn heal(&mut self) -> Result<(), CheckFailure> {
        self.healing = true;
        self.cluster.offsets = [0; NODES];
        self.reconnect_listener();
        for node in 0..NODES {
            self.after(0, SimEvent::NodeUp { node });
        }
        if self.leader_term.is_none() {
            self.after(10, SimEvent::Elect);
        }
        for number in 0..self.trackers.len() {
            self.trackers[number].frozen_until = self.trackers[number].frozen_until.min(self.now);
            self.thaw(number)?;
            self.after(0, SimEvent::Restart { tracker: number });
        }
        Ok(())
    }

    pub(super) fn machine(&self) -> RwLockReadGuard<'_, StateMachine> {
        let node = self.leader_term.as_ref().map_or(0, |leader_term| leader_term.node);
        self.cluster.replicas[node].machine.read()
    }

    fn is_drained(&self) -> bool {
        let machine = self.machine();
        let indexes = machine.tables().indexes();
        let no_active_runs =
            indexes.executing() == 0 && indexes.waiting() == 0 && indexes.ready_groups().next().is_none();
        let trackers_idle = self.trackers.iter().all(|tracker| tracker.alive && tracker.is_idle());
        let nothing_in_flight =
            self.leader_term.as_ref().is_some_and(|leader_term| leader_term.in_flight.is_empty());
        let feedback_delivered = !self.has_pending_feedback();
        no_active_runs
            && indexes.workflows().parents().is_empty()
            && trackers_idle
            && nothing_in_flight
            && feedback_delivered
            && self.calls.is_idle()
            && self.periodic_jobs().is_empty()
            && self.suspended_jobs().is_empty()
    }

    fn describe_remaining_work(&self) -> String {
        let machine = self.machine();
        let indexes = machine.tables().indexes();
        let busy: Vec<&Identity> = self
            .trackers
            .iter()
            .filter(|process| !process.is_idle())
            .map(|process| &process.identity)
            .collect();
        format!(
            "{} executing, {} waiting, ready groups {:?}, periodic jobs {:?}, calls idle: {}, busy TaskTrackers {:?}, \
             {:?} in flight, feedback pending: {}",
            indexes.executing(),
            indexes.waiting(),
            indexes.ready_groups().map(|(group, ready)| (group, ready.len())).collect::<Vec<_>>(),
            self.periodic_jobs(),
            self.calls.is_idle(),
            busy,
            self.leader_term.as_ref().map(|leader_term| leader_term.in_flight.len()),
            self.has_pending_feedback(),
        )
    }

    /// Returns the jobs that still have a recurrence.
    fn periodic_jobs(&self) -> Vec<JobId> {
        let machine = self.machine();
        let tables = machine.tables();
        let is_recurring = |job: &JobId| tables.periodic(*job).expect("memory").is_some();
        self.history.jobs.keys().copied().filter(is_recurring).collect()
    }

    /// Returns the suspended one-shot jobs.
    fn suspended_jobs(&self) -> Vec<JobId> {
        let machine = self.machine();
        let tables = machine.tables();
        let is_suspended = |job: &JobId| {
            let row = tables.job(*job).expect("memory");
            let is_periodic = tables.periodic(*job).expect("memory").is_some();
            row.is_some_and(|row| row.suspended.is_some()) && !is_periodic
        };
        self.history.jobs.keys().copied().filter(is_suspended).collect()
    }

    fn finish_remaining_jobs(&mut self) {
        if self.calls.is_idle() {
            self.requests().release_waiting_work();
            for job in self.suspended_jobs() {
                let (request, job, reason) = (RequestKey::None, JobRef::Id(job), String::new());
                self.schedule_call(
                    1,
                    Command::Resume(JobOperation { request, job, expected_revision: 0, reason }),
                    true,
                );
            }
            for job in self.periodic_jobs() {
                let (request, job) = (RequestKey::None, JobRef::Id(job));
                self.schedule_call(
                    1,
                    Command::Cancel(Cancel { request, job, reason: String::new(), rejects_approval: false }),
                    true,
                );
            }
        }
    }

    /// Checks that all replicas have equal tables at the same index, including one that restarts from its
    /// disk and the log.
    fn check_replicas_agree(&mut self) -> Result<(), CheckFailure> {
        let committed = self.cluster.committed();
        self.cluster.replicas[1].crash();
        self.cluster.replicas[1].up = true;
        for node in 0..NODES {
            self.apply(node, committed)?;
        }
        let digests = [0, 1, 2].map(|node| self.cluster.replicas[node].machine.read().digest());
        if digests.iter().any(|digest| *digest != digests[0]) {
            return Err(format!("digests differ at {committed}: {digests:x?}"));
        }
        self.check(1)
    }
}
