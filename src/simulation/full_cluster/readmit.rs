//! Simulates the replacement of a wiped JobTracker. It returns as a new node, and an operator removes the old
//! node and makes the new one a voter.

use raftsman_raft::Member;
use raftsman_storage::simulated_disk::Crash;
use raftsman_storage::{Node, NodeId};

use super::super::history::CheckFailure;
use super::super::tracker::Ms;
use super::net::address_of;
use super::world::{SimEvent, World};

/// The interval between the operator's steps.
const STEP_INTERVAL: Ms = 500;

impl World {
    /// Wipes a host, unless another wiped host is not yet a voter again.
    ///
    /// # Errors
    /// Fails if its directory cannot be removed.
    pub(super) fn wipe(&mut self, host: usize, duration: Ms) -> Result<(), CheckFailure> {
        let all_admitted = self.hosts.iter().all(|host| !host.needs_readmission);
        // The leader lists a promoted node as a voter before that entry is committed.
        let mut running = self.hosts.iter().filter_map(|host| host.up.as_ref());
        let all_agree = running.all(|up| up.tracker.raft().metrics().learners.is_empty());
        if !all_admitted || !all_agree || !self.hosts[host].is_running() || self.hosts[host].id.is_none() {
            return Ok(());
        }
        self.covered("wiped hosts");
        self.host_down(host, Crash::PowerCut, duration);
        self.hosts[host].wipe().map_err(|error| format!("n{} cannot be wiped: {error}", host + 1))?;
        self.active_faults += 1;
        self.after(STEP_INTERVAL, SimEvent::Readmit { host });
        Ok(())
    }

    /// Performs the operator's next step and schedules another until the host is a voter.
    pub(super) fn readmit(&mut self, host: usize) {
        if self.is_voter_again(host) {
            self.hosts[host].needs_readmission = false;
            self.hosts[host].wiped_id = None;
            self.active_faults = self.active_faults.saturating_sub(1);
            self.covered("wiped hosts that are voters again");
        } else {
            self.after(STEP_INTERVAL, SimEvent::Readmit { host });
            self.next_admission_step(host);
        }
    }

    /// Returns the leader's voters and learners, and whether a membership change is in progress.
    fn members(&self) -> Option<(Vec<NodeId>, Vec<NodeId>, bool)> {
        let metrics = self.hosts[self.leader()?].up.as_ref()?.tracker.raft().metrics();
        let ids = |members: Vec<Member>| members.into_iter().map(|member| member.id).collect();
        Some((ids(metrics.voters), ids(metrics.learners), metrics.is_joint_consensus))
    }

    fn is_voter_again(&self, host: usize) -> bool {
        let (Some((voters, learners, changing)), Some(id)) = (self.members(), self.hosts[host].id) else {
            return false;
        };
        let wiped_id = self.hosts[host].wiped_id;
        let is_known = voters.iter().chain(&learners).any(|member| Some(*member) == wiped_id);
        voters.contains(&id) && !is_known && !changing
    }

    fn next_admission_step(&self, host: usize) {
        let (Some(leader), Some((voters, learners, _))) = (self.leader(), self.members()) else { return };
        let (Some(leading), Some(id)) = (&self.hosts[leader].up, self.hosts[host].id) else { return };
        let (raft, wiped_id) = (leading.tracker.raft().clone(), self.hosts[host].wiped_id);
        let (name, address) = (format!("n{}", host + 1), address_of(host));
        let is_known = voters.iter().chain(&learners).any(|member| *member == id);
        let old = wiped_id.filter(|wiped_id| voters.contains(wiped_id) || learners.contains(wiped_id));
        self.hosts[leader].spawn(async move {
            let node = Node { name, peer_addr: address.clone(), client_addr: address };
            // A step that fails is retried later.
            let _ = match old {
                Some(wiped_id) => raft.remove(wiped_id).await,
                None if is_known => raft.promote(id).await,
                None => raft.add_learner(Member { id, node }).await,
            };
        });
    }
}
