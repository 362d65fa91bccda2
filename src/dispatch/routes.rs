//! Chooses how many runs with labels, sticky keys, pins or gates each TaskTracker gets.
//!
//! A `Dispatch` carries only a number, and the state machine fills it by priority, so a TaskTracker may receive other
//! runs than the ones counted here. The leader assigns again after every reply, which corrects that. It never asks for
//! a run that the tables do not offer to the session, so it does not repeat empty dispatches.

use std::collections::BTreeMap;

use raftsman_domain::{NodeGroup, SessionId};
use raftsman_state_machine::Indexes;
use raftsman_state_machine::index::routes::Demand;

use super::tasktrackers::Roster;

/// The routed and gated runs of a node group for which no `Dispatch` has been proposed yet.
#[derive(Debug, Default)]
pub struct RoutedDemand {
    demands: Vec<Demand>,
    /// The reserved slots that dispatches in flight are expected to fill with routed runs.
    pub in_flight: usize,
}

impl RoutedDemand {
    /// Whether the group has routed or gated runs that could start.
    pub fn exists(indexes: &Indexes, group: &NodeGroup) -> bool {
        indexes.ready(group).is_some_and(|ready| ready.has_routes())
            || indexes.gates().has_startable_runs(group)
    }

    pub fn of(roster: &Roster, indexes: &Indexes, group: &NodeGroup) -> RoutedDemand {
        if !RoutedDemand::exists(indexes, group) {
            return RoutedDemand::default();
        }
        let (mut order, mut reserved) = (Vec::new(), BTreeMap::new());
        for (session, tracker) in roster.of_group(group) {
            let slots = roster.reserved_of(session) as usize;
            if slots > 0 || tracker.free() > 0 {
                order.push((tracker.last_used, session));
                reserved.insert(session, slots);
            }
        }
        order.sort_unstable();
        let sessions: Vec<SessionId> = order.into_iter().map(|(_, session)| session).collect();
        let (mut demands, mut in_flight) = (indexes.routed_demand(group, &sessions), 0);
        let slots = roster.free(group) as usize + roster.reserved(group) as usize;
        demands.extend(indexes.gated_demand(group, &sessions, slots));
        demands.sort_by_key(|demand| demand.sessions.len());
        for demand in &mut demands {
            for session in &demand.sessions {
                let Some(slots) = reserved.get_mut(session) else { continue };
                let taken = demand.runs.min(*slots);
                *slots -= taken;
                demand.runs -= taken;
                in_flight += taken;
            }
        }
        RoutedDemand { demands, in_flight }
    }

    /// Limits the demand to about `runs_max` runs. Each route gets an equal share, so that none starves.
    pub fn at_most(mut self, runs_max: u32) -> RoutedDemand {
        let routes = self.demands.iter().filter(|demand| demand.runs > 0).count();
        let share = (runs_max as usize).div_ceil(routes.max(1));
        self.demands.iter_mut().for_each(|demand| demand.runs = demand.runs.min(share));
        self
    }

    /// Spreads each demand evenly over its sessions, least recently used first, and reserves the slots.
    pub(super) fn assign(self, roster: &mut Roster) -> BTreeMap<SessionId, u32> {
        let mut assigned: BTreeMap<SessionId, u32> = BTreeMap::new();
        for Demand { runs, mut sessions } in self.demands {
            let mut left = u32::try_from(runs).unwrap_or(u32::MAX);
            loop {
                sessions.retain(|session| roster.free_of(*session) > 0);
                if left == 0 || sessions.is_empty() {
                    break;
                }
                let chunk = left.div_ceil(u32::try_from(sessions.len()).unwrap_or(u32::MAX));
                for session in &sessions {
                    let share = chunk.min(left).min(roster.free_of(*session));
                    if share > 0 {
                        roster.reserve(*session, share);
                        *assigned.entry(*session).or_default() += share;
                        left -= share;
                    }
                }
            }
        }
        assigned
    }
}
