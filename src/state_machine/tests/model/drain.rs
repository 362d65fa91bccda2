//! Models draining TaskTrackers and overriding their concurrency.

use raftsman_domain::{Identity, NodeGroup};

use super::{Model, Tracker};
use crate::schema::command::{Drain, SetSlots, Undrain};
use crate::schema::reply::{Rejection, Reply};

impl Model {
    fn tracker(&mut self, group: &NodeGroup, identity: &Identity) -> Result<&mut Tracker, Reply> {
        let unknown = Rejection::UnknownTracker(group.clone(), identity.clone());
        self.trackers.get_mut(&(group.clone(), identity.clone())).ok_or(Reply::Rejected(unknown))
    }

    pub(super) fn drain(&mut self, drain: &Drain) -> Reply {
        let tracker = match self.tracker(&drain.node_group, &drain.identity) {
            Ok(tracker) => tracker,
            Err(unknown) => return unknown,
        };
        if drain.leave && !tracker.online {
            let (group, identity) = (drain.node_group.clone(), drain.identity.clone());
            return Reply::Rejected(Rejection::TrackerOffline(group, identity));
        }
        let before = tracker.drained;
        tracker.drained = Some(drain.leave || before == Some(true));
        Reply::Changed(tracker.drained != before)
    }

    pub(super) fn undrain(&mut self, undrain: &Undrain) -> Reply {
        match self.tracker(&undrain.node_group, &undrain.identity) {
            Ok(tracker) => Reply::Changed(tracker.drained.take().is_some()),
            Err(unknown) => unknown,
        }
    }

    pub(super) fn set_slots(&mut self, set: &SetSlots) -> Reply {
        let slots = set.slots.map(|slots| slots.clamp(1, 4096));
        let tracker = match self.tracker(&set.node_group, &set.identity) {
            Ok(tracker) => tracker,
            Err(unknown) => return unknown,
        };
        let changed = std::mem::replace(&mut tracker.slots, slots) != slots;
        if changed {
            self.coverage("slots changed");
        }
        Reply::Changed(changed)
    }
}
