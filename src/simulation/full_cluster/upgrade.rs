//! Brings the cluster to the first feature level of its seed, as `cluster init` does, and in some seeds raises the level
//! during the faults, as `cluster finish-upgrade` does.

use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::RaiseLevel;
use raftsman_state_machine::schema::level::NEWEST;

use super::world::{SimEvent, World};
use crate::tracker::Ms;

/// A request can be lost, so it is repeated at this interval until the log shows the level.
const REQUEST_EVERY: Ms = 300;

impl World {
    /// Returns the level of the newest entry that any node has applied.
    pub(super) fn feature_level(&self) -> u32 {
        self.applied_log.machine.feature_level()
    }

    pub(super) fn raise_level(&mut self) {
        let plan = self.options.levels;
        if self.feature_level() == plan.last() {
            return self.covered(match plan.raise_at_percent {
                Some(_) => "clusters whose level was raised partway",
                None if plan.first == NEWEST => "clusters at the newest level",
                None => "clusters at a released level",
            });
        }
        let is_due = |percent: usize| self.now >= self.options.fault_phase * percent as Ms / 100;
        let to = if plan.raise_at_percent.is_some_and(is_due) { NEWEST } else { plan.first };
        if self.feature_level() < to && self.leader().is_some() {
            self.schedule_call(Command::RaiseLevel(RaiseLevel { to }), false);
        }
        self.after(REQUEST_EVERY, SimEvent::RaiseLevel);
    }
}
