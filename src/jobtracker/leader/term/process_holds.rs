//! Follows the holds that quarantines put on the other node groups of their processes.
//!
//! The state machine enforces a hold, which also covers the dispatches that are in flight when it begins. The leader only has to
//! send the runs elsewhere in the meantime, and to dispatch again when the hold ends.

use raftsman_domain::Timestamp;

use super::LeaderState;

impl LeaderState {
    /// Reads the holds at the cluster time `at`, and dispatches again in the groups of the released sessions.
    pub(super) fn update_process_holds(&mut self, at: Timestamp) {
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let holds = indexes.process_holds(at, &machine.tables().meta().limits);
        let released = self.process_holds.keys().filter(|session| !holds.contains_key(session));
        self.dirty.extend(released.filter_map(|session| Some(indexes.session(*session)?.0.clone())));
        self.process_holds = holds;
    }

    pub(super) fn next_release(&self) -> Option<Timestamp> {
        self.process_holds.values().map(|hold| hold.until).min()
    }
}
