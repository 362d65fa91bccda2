//! Quarantines suspected poison jobs ("suspects"): runs that have lost their TaskTracker twice and may be
//! causing it to crash.
//!
//! A TaskTracker that executes a suspect receives no further runs, so that another crash does not count
//! against unrelated runs again. At most a quarter of the TaskTrackers that accept the same kinds, but at
//! least one, are quarantined at a time. Other suspects wait, and ordinary runs overtake them. `quarantine_stalls` has the
//! exception for ordinary runs that no other TaskTracker can take, and `process_holds` the effect on other node groups.
//!
//! Below feature level 7, a dispatch cannot skip a suspect. The leader then dispatches up to the first
//! suspect, one command at a time, and every TaskTracker may be quarantined.

use std::collections::BTreeMap;

use raftsman_domain::{AcceptedKinds, NodeGroup, SessionId};
use raftsman_state_machine::schema::command::{Dispatch, RunClass};
use raftsman_state_machine::{Command, Envelope, ReadyGroup, ReadyRank, StateMachine};

use super::LeaderState;
use super::proposal::Origin;

/// One in this many TaskTrackers may be quarantined.
const QUARANTINE_SHARE: usize = 4;

impl LeaderState {
    /// Dispatches the group's next suspect if it is first in the queue and another TaskTracker may be
    /// quarantined. Of the TaskTrackers that its route allows, the one in the least loaded process receives it.
    pub(super) fn quarantine(
        &mut self,
        machine: &StateMachine,
        group: &NodeGroup,
        ready: &ReadyGroup,
    ) -> Option<(Envelope, Origin)> {
        // One at a time, since the tables count a quarantined session only after its dispatch is applied.
        if self.quarantining.contains_key(group) {
            return None;
        }
        let (roster, indexes) = (self.dispatcher.roster(), machine.tables().indexes());
        let has_room = |kinds: &AcceptedKinds| {
            let pool: Vec<SessionId> = roster.pool(group, kinds).collect();
            let quarantined = pool.iter().filter(|session| indexes.has_suspect(**session)).count();
            quarantined < (pool.len() / QUARANTINE_SHARE).max(1)
        };
        // The first plain runs are the same for a whole pool. The first routed and gated runs depend on the session.
        let first_plain = |kinds: &AcceptedKinds| {
            let first = |class| ready.first(kinds, class).copied();
            has_room(kinds).then(|| (first(RunClass::SuspectedPoison), first(RunClass::Ordinary)))
        };
        let first_of = |session: SessionId, class: RunClass, plain: Option<ReadyRank>| {
            let routed = indexes.routed_queues(session, Some(class)).into_iter();
            routed
                .filter_map(|ranks| ranks.first().copied())
                .chain(plain)
                .chain(indexes.next_gated_runs(session, Some(class), 1))
                .min()
        };
        let mut pools = BTreeMap::new();
        let own_load = |session| indexes.executing_on(session) + roster.reserved_of(session) as usize;
        let load = |session| indexes.neighbours(session).chain([session]).map(own_load).sum::<usize>();
        let (session, ..) = roster
            .free_trackers(group)
            .into_iter()
            .filter(|(session, ..)| !indexes.has_suspect(*session))
            .filter(|(session, _, kinds)| {
                let plain = *pools.entry(*kinds).or_insert_with(|| first_plain(kinds));
                plain.is_some_and(|(suspect, ordinary)| {
                    first_of(*session, RunClass::SuspectedPoison, suspect).is_some_and(|suspect| {
                        first_of(*session, RunClass::Ordinary, ordinary)
                            .is_none_or(|ordinary| suspect < ordinary)
                    })
                })
            })
            .min_by_key(|(session, ..)| load(*session))?;
        self.dispatcher.reserve(session, 1);
        self.quarantining.insert(group.clone(), session);
        let dispatch = Dispatch { session, runs_max: 1, only: Some(RunClass::SuspectedPoison) };
        Some((Command::Dispatch(dispatch).into(), Origin::Dispatch { session, requested: 1 }))
    }

    /// Clears the quarantine markers of dispatches that are no longer in flight.
    pub(super) fn settle_quarantine(&mut self) {
        let roster = self.dispatcher.roster();
        self.quarantining.retain(|_, session| roster.reserved_of(*session) > 0);
    }
}
