//! The actions of an operator during an incident: pauses of one node group or of all, and bulk cancels.
//!
//! `history` checks that a paused group gets no dispatch, even after a change of leader, and that a bulk cancel stops only jobs
//! that have not started. After healing, only the pauses without an end are resumed, so the cluster drains only if it ends the
//! others by itself.

use raftsman_domain::{Millis, NodeGroup, Scope};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::CancelJobs;
use raftsman_state_machine::schema::command::{PauseQueue, ResumeQueue};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::schema::pause::{ClusterPause, PauseCluster, ResumeCluster};

use super::world::World;
use crate::jobs::GROUPS;
use crate::tracker::Ms;

/// A bulk cancel names this many of the most recently submitted jobs.
const CANCELLED_JOBS_MAX: usize = 40;

/// The node groups that a pause holds back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PauseTarget {
    /// The node group with this index in [`GROUPS`].
    Group(usize),
    Cluster,
}

impl World {
    /// Pauses for `duration` or, without one, until a resume.
    pub(super) fn pause(&mut self, target: PauseTarget, duration: Option<Ms>) {
        if self.feature_level() < FLOOR {
            return;
        }
        self.covered(if duration.is_some() { "pauses with an end" } else { "pauses without an end" });
        let until = duration.map(|duration| self.true_time() + Millis::new(duration));
        let (by, reason) = ("operator".to_owned(), String::new());
        let command = match target {
            PauseTarget::Cluster => {
                Command::PauseCluster(PauseCluster { scope: ClusterPause::Groups, by, reason, until })
            }
            PauseTarget::Group(index) => {
                Command::PauseQueue(PauseQueue { node_group: group(index), by, reason, until })
            }
        };
        self.schedule_call(command, false);
    }

    pub(super) fn resume(&mut self, target: PauseTarget) {
        match target {
            PauseTarget::Group(index) => self.resume_group(group(index)),
            PauseTarget::Cluster if self.feature_level() < FLOOR => {}
            PauseTarget::Cluster => {
                let resume = ResumeCluster { scope: ClusterPause::Groups, by: "operator".to_owned() };
                self.schedule_call(Command::ResumeCluster(resume), false);
            }
        }
    }

    fn resume_group(&mut self, node_group: NodeGroup) {
        self.schedule_call(Command::ResumeQueue(ResumeQueue { node_group }), false);
    }

    pub(super) fn resume_pauses_without_end(&mut self) {
        for node_group in self.history.pauses.groups_without_end() {
            self.resume_group(node_group);
        }
        if self.history.pauses.cluster_has_no_end() {
            self.resume(PauseTarget::Cluster);
        }
    }

    pub(super) fn cancel_in_bulk(&mut self) {
        if self.feature_level() < FLOOR {
            return;
        }
        let recent = self.clients.known.iter().rev().take(CANCELLED_JOBS_MAX);
        let jobs = recent.map(|(job, ..)| *job).collect();
        let (request, has_key) = self.key();
        let cancel = CancelJobs { request, jobs, scope: Scope::default(), reason: String::new() };
        self.schedule_call(Command::CancelJobs(cancel), has_key);
    }
}

fn group(index: usize) -> NodeGroup {
    NodeGroup::new(GROUPS[index]).expect("a short name")
}
