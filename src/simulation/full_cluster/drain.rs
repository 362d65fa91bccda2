//! The final phase of the full-cluster simulation. After all faults are healed, the cluster must drain,
//! converge and satisfy every guarantee.

use raftsman_domain::JobId;
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::{ReadRows, StateMachine};
use raftsman_storage::simulated_disk::DiskBehavior;

use super::super::history::CheckFailure;
use super::super::tracker::Ms;
use super::super::workload::Environment as _;
use super::world::{SimEvent, World};

/// The time within which a healed cluster must have a working leader.
const LEADS_WITHIN: Ms = 10_000;
/// The time within which a wiped node must be a voter again.
const READMITS_WITHIN: Ms = 20_000;
/// The time within which all work must finish after healing.
const DRAIN_MAX: Ms = 300_000;
/// The time within which all JobTrackers must then reach the same state.
const CONVERGES_WITHIN: Ms = 20_000;

impl World {
    /// # Errors
    /// Returns the first violated guarantee, or an error if some work never finishes.
    pub(super) fn end(&mut self) -> Result<(), CheckFailure> {
        self.heal()?;
        self.await_leader()?;
        self.await_voters()?;
        let limit = self.now + DRAIN_MAX;
        while !self.is_drained() {
            if self.now > limit {
                return Err(format!("V1: the cluster did not drain: {}", self.describe_remaining_work()));
            }
            self.finish_remaining_jobs();
            self.run_until(self.now + 500)?;
        }
        self.converge()?;
        self.check_rejected_not_applied()?;
        for host in 0..self.hosts.len() {
            self.check(host)?;
        }
        let up = self.hosts[0].up.as_ref().ok_or("n1 is down")?;
        let machine = up.state.machine().clone();
        self.workload.check_end(&machine.read(), &mut self.history)
    }

    fn heal(&mut self) -> Result<(), CheckFailure> {
        self.healing = true;
        self.reset_paths();
        for host in &mut self.hosts {
            host.frozen_until = 0;
            host.set_loop_stuck(false);
            host.disk.set_behavior(DiskBehavior::default());
            host.clock.set_offset(0);
        }
        for host in 0..self.hosts.len() {
            self.host_up(host);
        }
        self.active_faults = 0;
        for tracker in 0..self.trackers.len() {
            self.cut_until[tracker] = 0;
            self.trackers[tracker].frozen_until = self.trackers[tracker].frozen_until.min(self.now);
            self.thaw_tracker(tracker)?;
            self.after(1, SimEvent::Restart { tracker });
        }
        Ok(())
    }

    fn await_leader(&mut self) -> Result<(), CheckFailure> {
        let limit = self.now + LEADS_WITHIN;
        while self.hosts.iter().any(|host| host.up.is_none()) || self.leader().is_none() {
            if self.now > limit {
                let statuses: Vec<String> = (self.hosts.iter())
                    .map(|host| match &host.up {
                        Some(up) => format!("{:?}", up.tracker.raft().metrics()),
                        None => "down".to_owned(),
                    })
                    .collect();
                return Err(format!("V1: no leader {LEADS_WITHIN} ms after healing: {statuses:?}"));
            }
            self.tick()?;
        }
        Ok(())
    }

    /// Waits until every wiped node is a voter again.
    fn await_voters(&mut self) -> Result<(), CheckFailure> {
        let limit = self.now + READMITS_WITHIN;
        while let Some(host) = self.hosts.iter().find(|host| host.needs_readmission) {
            if self.now > limit {
                return Err(format!(
                    "V1: n{} is not a voter {READMITS_WITHIN} ms after healing",
                    host.number + 1
                ));
            }
            self.tick()?;
        }
        Ok(())
    }

    fn read_leader<T>(&self, read: impl FnOnce(&StateMachine) -> T) -> Option<T> {
        let up = self.hosts[self.leader()?].up.as_ref()?;
        Some(up.tracker.with_state(read))
    }

    fn is_drained(&self) -> bool {
        let no_active_runs = self.read_leader(|machine| {
            let indexes = machine.tables().indexes();
            indexes.executing() == 0
                && indexes.waiting() == 0
                && indexes.ready_groups().next().is_none()
                && indexes.workflows().parents().is_empty()
        });
        let trackers_idle =
            self.trackers.iter().all(|tracker| tracker.alive && tracker.is_idle() && !tracker.draining);
        no_active_runs == Some(true)
            && self.feature_level() == self.options.levels.last()
            && trackers_idle
            && self.history.drained.is_empty()
            && self.pending_shutdowns == 0
            && self.hosts.iter().all(|host| host.up.is_some())
            && self.clients.open.is_empty()
            && self.periodic_jobs().is_empty()
    }

    fn describe_remaining_work(&self) -> String {
        let active = self.read_leader(|machine| {
            let indexes = machine.tables().indexes();
            let ready: Vec<_> = indexes.ready_groups().map(|(group, _)| group.to_string()).collect();
            format!("{} executing, {} waiting, ready {ready:?}", indexes.executing(), indexes.waiting())
        });
        format!(
            "{active:?}, periodic jobs {:?}, calls {:?}, drained {:?}, trackers {:?}",
            self.periodic_jobs(),
            self.clients.open,
            self.history.drained,
            self.trackers
        )
    }

    /// Returns the jobs that still have a recurrence.
    fn periodic_jobs(&self) -> Vec<JobId> {
        let is_recurring =
            |machine: &StateMachine, job: &JobId| matches!(machine.tables().periodic(*job), Ok(Some(_)));
        let jobs = self.history.jobs.keys().copied();
        self.read_leader(|machine| jobs.filter(|job| is_recurring(machine, job)).collect())
            .unwrap_or_default()
    }

    fn finish_remaining_jobs(&mut self) {
        if self.clients.open.is_empty() {
            self.undrain_remaining_trackers();
            self.resume_pauses_without_end();
            self.requests().release_waiting_work();
            self.periodic_jobs().into_iter().for_each(|job| self.cancel(JobRef::Id(job)));
        }
    }

    /// Waits until all JobTrackers reach the same index, and checks that their digests match.
    fn converge(&mut self) -> Result<(), CheckFailure> {
        let limit = self.now + CONVERGES_WITHIN;
        loop {
            let mut states = Vec::new();
            for host in &self.hosts {
                let up = host.up.as_ref().ok_or_else(|| format!("n{} is down", host.number + 1))?;
                states.push(up.tracker.with_state(|machine| (machine.applied_index(), machine.digest())));
            }
            let same = states.iter().all(|(index, _)| *index == states[0].0);
            if same && states.iter().all(|state| *state == states[0]) {
                return Ok(());
            }
            if same {
                return Err(format!("A1: digests differ: {states:x?}"));
            }
            if self.now > limit {
                return Err(format!("V1: the JobTrackers do not reach the same index: {states:x?}"));
            }
            self.tick()?;
        }
    }
}
