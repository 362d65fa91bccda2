//! The liveness mode, after TigerBeetle's simulator. The faults of a [`Scenario`] never heal during the check,
//! so a cluster that only waits for them to end fails it (rule V2).
//!
//! Probe jobs go to all nodes in turn. A probe counts once its submit is acknowledged and its result is
//! committed.

use std::collections::BTreeMap;
use std::time::Duration;

use raftsman_domain::{JobId, JobSpec, NodeGroup, RunId, TaskId};

use super::super::history::{CheckFailure, ExecutionEnd};
use super::super::jobs;
use super::super::tracker::Ms;
use super::host::Host;
use super::net::NetworkPath;
use super::scenario::{FREE_MIN_PERCENT, PermanentFault, Scenario, ScenarioKind, disk_with};
use super::world::World;

const PROBE_INTERVAL: Ms = 250;
/// The longest time without progress on fast disks. It allows for detecting the fault, an election, and one
/// attempt of the TaskTracker to reconnect to the old leader.
const PROGRESS_WITHIN: Ms = 15_000;
/// Slow disks extend that time by this many syncs. A round of an election takes about four, and the new
/// leader's first entry, the session, the submit, the dispatch and the result take up to two each.
const PROGRESS_SYNCS: u64 = 30;
/// The request timeout of a probe, which covers two consecutive syncs on the slowest core.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of new leaders that may follow the first progress. A faulty leader can run jobs for a while,
/// and its successor can be the other faulty node.
const LEADER_CHANGES_MAX: usize = 2;
/// Every node measures its disk within this time, and the leader can then act on the result.
const SPACE_STEP: Ms = 1_500;
/// Longer than any run.
const FOREVER: Ms = 1 << 40;

/// The time at which each probe was submitted.
type Probes = BTreeMap<TaskId, Ms>;

impl World {
    /// Runs the seed's temporary faults and then the scenario.
    ///
    /// # Errors
    /// Returns the first violated guarantee, followed by the permanent faults and the state of each node.
    pub(super) fn check_liveness(&mut self, scenario: &Scenario) -> Result<(), CheckFailure> {
        let mut probes = Probes::new();
        while self.now < self.options.fault_phase
            || self.active_faults > 0
            || self.newest_finished(&probes).is_none()
        {
            if self.now > self.options.fault_phase + PROGRESS_WITHIN {
                return Err(format!("V1: no job ran before the permanent faults{}", self.describe_nodes()));
            }
            self.probe(&mut probes)?;
        }
        if scenario.kind == ScenarioKind::LowDisks {
            self.check_low_disks_keep_the_leader()?;
        }
        let (began, hosts) = (self.now, self.assign_positions());
        self.inject_permanent_faults(scenario, &hosts);
        self.await_stable_progress(scenario).map_err(|failure| {
            let faults = scenario.describe(|position| format!("n{}", hosts[position] + 1));
            format!("{failure}\n    permanent faults since {began} ms: {faults}{}", self.describe_nodes())
        })
    }

    /// Disks that are all low must cause no election, and disks that move around the limit at most one.
    fn check_low_disks_keep_the_leader(&mut self) -> Result<(), CheckFailure> {
        self.active_faults += 1;
        // The followers fill first, so that none of them reports space that it no longer has.
        for host in self.assign_positions().into_iter().skip(1) {
            self.hosts[host].disk.set_behavior(disk_with(FREE_MIN_PERCENT - 1));
        }
        self.run_until(self.now + 2 * SPACE_STEP)?;
        let leaders_before = self.terms.len();
        for (steps, free_max, changes_max) in [(2, FREE_MIN_PERCENT - 1, 0), (8, FREE_MIN_PERCENT + 3, 1)] {
            for _ in 0..steps {
                for host in &self.hosts {
                    host.disk.set_behavior(disk_with(self.rng.between(FREE_MIN_PERCENT - 4, free_max)));
                }
                self.run_until(self.now + SPACE_STEP)?;
            }
            let changes = self.terms.len() - leaders_before;
            if changes > changes_max {
                return Err(format!(
                    "V2: the leader changed {changes} times on disks with at most {free_max}% free"
                ));
            }
        }
        for host in &self.hosts {
            host.disk.set_behavior(disk_with(100));
        }
        self.active_faults -= 1;
        self.run_until(self.now + SPACE_STEP)
    }

    /// Returns the host at each position of a scenario: the leader, and then the others in random order.
    fn assign_positions(&mut self) -> Vec<usize> {
        let mut rest: Vec<usize> = (0..self.hosts.len()).collect();
        let mut hosts = vec![rest.remove(self.leader().unwrap_or(0))];
        while !rest.is_empty() {
            hosts.push(rest.remove(self.rng.below(rest.len())));
        }
        hosts
    }

    fn inject_permanent_faults(&mut self, scenario: &Scenario, hosts: &[usize]) {
        self.trace.record("permanent faults", &[self.now]);
        self.covered(scenario.kind.name());
        self.covered(if hosts.len() == 3 { "clusters of three" } else { "clusters of five" });
        self.active_faults += 1;
        self.core = scenario.core.iter().map(|position| hosts[*position]).collect();
        for (position, fault) in &scenario.faults {
            let host = hosts[*position];
            match *fault {
                PermanentFault::Down(how) => self.host_down(host, how, FOREVER),
                PermanentFault::Frozen => self.hosts[host].frozen_until = FOREVER,
                PermanentFault::StuckLoop => self.hosts[host].set_loop_stuck(true),
                PermanentFault::Disk(behavior) => self.hosts[host].disk.set_behavior(behavior),
                PermanentFault::CannotSendTo(other) => self.cut(host, hosts[other]),
                PermanentFault::CannotConnectTo(other) => {
                    let path = NetworkPath { firewalled: true, ..self.net.path(host, hosts[other]) };
                    self.net.set_path(host, hosts[other], path);
                }
            }
        }
    }

    /// Sends probes until they have kept finishing under one leader for `scenario.stable_for`.
    fn await_stable_progress(&mut self, scenario: &Scenario) -> Result<(), CheckFailure> {
        let bound = PROGRESS_WITHIN + PROGRESS_SYNCS * scenario.core_sync_delay;
        // On equally slow disks, no node can do better than the leader.
        let changes_max = if scenario.kind == ScenarioKind::SlowDisks { 0 } else { LEADER_CHANGES_MAX };
        let (began, mut probes) = (self.now, Probes::new());
        let (mut changes, mut stable_since) = (0, None);
        loop {
            let leaders_before = self.terms.len();
            self.probe(&mut probes)?;
            if stable_since.is_some() && self.terms.len() > leaders_before {
                changes += self.terms.len() - leaders_before;
                stable_since = Some(self.now);
            }
            if changes > changes_max {
                return Err(format!(
                    "V2: the leader changed {changes} times after jobs ran again; the limit is {changes_max}"
                ));
            }
            let finished = self.newest_finished(&probes);
            let since = finished.unwrap_or(began);
            if self.now > since + bound {
                let accepted = self.accepted(&probes).filter(|(_, at)| *at > since).count();
                return Err(format!(
                    "V2: no job submitted after {since} ms finished within {bound} ms; {accepted} were accepted"
                ));
            }
            if finished.is_some_and(|at| at >= *stable_since.get_or_insert(at) + scenario.stable_for) {
                self.core.clear();
                return Ok(());
            }
        }
    }

    /// Submits a probe, sometimes sends a linearizable read, and runs until the next probe is due.
    fn probe(&mut self, probes: &mut Probes) -> Result<(), CheckFailure> {
        let task = TaskId::new(format!("probe{}", self.now)).expect("a short name");
        let group = NodeGroup::new(jobs::GROUPS[0]).expect("a short name");
        let mut spec = JobSpec::new(group, task.clone(), jobs::kind(jobs::KINDS[0]));
        spec.retry.retries_max = 0;
        // A few probes must fill small write buffers, because only full buffers wait for the state's disk.
        spec.payload = vec![0; 1 << 10].into();
        self.submit_once(probes.len() % self.hosts.len(), spec, PROBE_TIMEOUT);
        probes.insert(task, self.now);
        if self.rng.percent(25) {
            self.read();
        }
        self.run_until(self.now + PROBE_INTERVAL)
    }

    /// Returns the acknowledged probes and their submit times.
    fn accepted(&self, probes: &Probes) -> impl Iterator<Item = (JobId, Ms)> {
        self.clients.known.iter().filter_map(|(job, _, task)| Some((*job, *probes.get(task)?)))
    }

    /// Returns the submit time of the newest probe that has finished.
    fn newest_finished(&self, probes: &Probes) -> Option<Ms> {
        let has_finished = |job: JobId| {
            let mut executions =
                self.history.executions_by_run.get(&RunId { job, number: 0 }).into_iter().flatten();
            executions.any(|id| matches!(self.history.executions[id].end, Some(ExecutionEnd::Completed(_))))
        };
        self.accepted(probes).filter(|(job, _)| has_finished(*job)).map(|(_, at)| at).max()
    }

    /// Returns whether a TaskTracker can be directed to this leader. While faults are permanent it asks the
    /// core, so that it does not return to a deposed leader indefinitely by chance.
    pub(super) fn is_discoverable(&self, leader: usize) -> bool {
        let names_it = |host: &usize| {
            let up = self.hosts[*host].up.as_ref();
            up.is_some_and(|up| up.tracker.raft().metrics().leader == self.hosts[leader].id)
        };
        self.core.is_empty() || self.core.iter().any(names_it)
    }

    /// Returns indented lines with each node's Raft state, the leader of each term and the open sessions.
    fn describe_nodes(&self) -> String {
        let node = |host: &Host| format!("\n    n{}: {}", host.number + 1, self.raft_state(host));
        let nodes: String = self.hosts.iter().map(node).collect();
        let terms: String = self.terms.iter().map(|(term, host)| format!(" {term}:n{}", host + 1)).collect();
        let streams: String = self.links.values().map(|link| format!(" n{}", link.host + 1)).collect();
        format!("{nodes}\n    leaders by term:{terms}\n    TaskTracker streams:{streams}")
    }

    fn raft_state(&self, host: &Host) -> String {
        let (Some(up), Some(_clock)) = (&host.up, host.enter()) else { return "down".to_owned() };
        let (metrics, disk) = (up.tracker.raft().metrics(), up.tracker.raft().disk_health());
        let name = |id| match self.hosts.iter().find(|host| host.id == id) {
            Some(host) => format!("n{}", host.number + 1),
            None => "none".to_owned(),
        };
        let vote = host.last_vote.map(|vote| vote.leader_id);
        let vote = vote.map(|vote| format!("{}:{}", vote.term, name(Some(vote.voted_for))));
        format!(
            "{:?} in term {}, leader {}, saved vote {}, log {}, committed {}, applied {}, quorum ack {:?}, {disk:?}",
            metrics.role,
            metrics.term,
            name(metrics.leader),
            vote.as_deref().unwrap_or("none"),
            metrics.last_log_index,
            metrics.committed_index,
            metrics.applied_index,
            metrics.time_since_quorum_ack,
        )
    }
}
