//! Limits how long a quarantine may leave ordinary runs without any TaskTracker, as it does on a host with a single worker.
//!
//! After `quarantine_stall_max`, the quarantined TaskTracker takes ordinary runs whenever one is ready that no other can take. It
//! never takes a second suspect. Only the leader knows these times, so a new leader starts them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_dispatch::Roster;
use raftsman_domain::{NodeGroup, SessionId};
use raftsman_state_machine::schema::command::RunClass;
use raftsman_state_machine::{ReadRows, StateMachine};

use super::LeaderState;

#[derive(Debug, Default)]
pub(super) struct QuarantineStalls {
    /// When this leader first saw each quarantined session.
    since: BTreeMap<SessionId, Instant>,
    /// The quarantined sessions that take ordinary runs.
    lifted: BTreeSet<SessionId>,
}

impl QuarantineStalls {
    pub(super) fn is_lifted(&self, session: SessionId) -> bool {
        self.lifted.contains(&session)
    }
}

impl LeaderState {
    /// Decides anew which quarantined sessions take ordinary runs.
    pub(super) fn limit_quarantine_stalls(&mut self, now: Instant) {
        let machine = self.machine.read();
        let (indexes, stalls) = (machine.tables().indexes(), &mut self.stalls);
        let limit =
            Duration::from_millis(machine.tables().meta().limits.extension.quarantine_stall_max.get());
        stalls.since.retain(|session, _| indexes.has_suspect(*session));
        stalls.lifted.clear();
        for (session, _) in indexes.suspects() {
            let since = *stalls.since.entry(session).or_insert(now);
            if !limit.is_zero()
                && now.saturating_duration_since(since) >= limit
                && let Some((group, _)) = indexes.session(session)
                && is_only_worker(&machine, self.dispatcher.roster(), group, session)
            {
                stalls.lifted.insert(session);
                self.dirty.insert(group.clone());
            }
        }
    }
}

/// Whether an ordinary run is ready that no TaskTracker outside quarantine can take. It examines the first run of each queue.
fn is_only_worker(machine: &StateMachine, roster: &Roster, group: &NodeGroup, session: SessionId) -> bool {
    let (tables, only) = (machine.tables(), Some(RunClass::Ordinary));
    let indexes = tables.indexes();
    let Some(ready) = indexes.ready(group) else { return false };
    let plain = ready.ranks(only).filter_map(|(_, mut ranks)| ranks.next().copied());
    let routed = indexes.routed_queues(session, only).into_iter().filter_map(|ranks| ranks.first().copied());
    plain.chain(routed).chain(indexes.next_gated_runs(session, only, 1)).any(|(_, _, run)| {
        // A disk failure here also fails the next entry, which stops the node.
        let Ok(Some(run)) = tables.active_run(run) else { return false };
        let can_take = |session: SessionId| {
            indexes.slots(session) > 0
                && roster.kinds_of(session).is_some_and(|kinds| kinds.contains(&run.kind))
                && indexes.may_execute(session, &run)
        };
        can_take(session)
            && !roster.sessions(group).any(|other| !indexes.has_suspect(other) && can_take(other))
    })
}
