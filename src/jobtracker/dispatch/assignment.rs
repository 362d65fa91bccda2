//! Chooses how many ready runs each TaskTracker gets. Pure: the roster and the ready counts are the inputs.
//!
//! A burst is assigned in chunks of ceil(ready / TaskTrackers), so that it spreads over all of them. Ties go
//! to the least recently used TaskTracker. The remainder is assigned in further rounds until no run is ready
//! or no slot is free.

use std::collections::{BTreeMap, BTreeSet};

use super::accepts_kind;
use super::tasktrackers::Roster;
use crate::domain::{Kind, NodeGroup, SessionId};

/// The number of ready runs of each kind for which no `Dispatch` has been proposed yet.
pub type ReadyCounts = BTreeMap<Kind, usize>;

/// Assigns the ready runs of a node group to its TaskTrackers and reserves the slots.
pub(super) fn assign(
    roster: &mut Roster,
    group: &NodeGroup,
    mut ready: ReadyCounts,
) -> Vec<(SessionId, u32)> {
    let mut left: usize = ready.values().sum();
    let mut assigned: BTreeMap<SessionId, u32> = BTreeMap::new();
    let mut order: Vec<_> = roster
        .of_group(group)
        .filter(|(_, tracker)| tracker.free() > 0)
        .filter_map(|(session, tracker)| {
            Some((tracker.last_used, session, tracker.free(), tracker.kinds()?.clone()))
        })
        .collect();
    order.sort_unstable();
    while left > 0 && !order.is_empty() {
        let chunk = u32::try_from(left.div_ceil(order.len())).unwrap_or(u32::MAX);
        let before = left;
        for (_, session, free, kinds) in &mut order {
            let runs = take(&mut ready, kinds, chunk.min(*free));
            *free -= runs;
            left -= runs as usize;
            *assigned.entry(*session).or_default() += runs;
        }
        order.retain(|(_, _, free, _)| *free > 0);
        if left == before {
            break;
        }
    }
    assigned.retain(|_, runs| *runs > 0);
    let mut assignments: Vec<_> = assigned.into_iter().collect();
    assignments.sort_unstable_by_key(|(session, runs)| (std::cmp::Reverse(*runs), *session));
    assignments.iter().for_each(|(session, runs)| roster.reserve(*session, *runs));
    assignments
}

/// Takes up to `limit` ready runs of the accepted kinds and returns their number.
fn take(ready: &mut ReadyCounts, kinds: &BTreeSet<Kind>, limit: u32) -> u32 {
    let mut taken = 0;
    for (_, count) in ready.iter_mut().filter(|(kind, _)| accepts_kind(kinds, kind)) {
        let some = u32::try_from(*count).unwrap_or(u32::MAX).min(limit - taken);
        *count -= some as usize;
        taken += some;
    }
    taken
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::jobtracker::dispatch::Attachment;

    fn group() -> NodeGroup {
        NodeGroup::new("trade").unwrap()
    }

    fn kind(name: &str) -> Kind {
        Kind::new(name).unwrap()
    }

    fn roster(trackers: &[(u64, u32, &[&str])]) -> Roster {
        let mut roster = Roster::default();
        for (session, capacity, kinds) in trackers {
            let kinds = kinds.iter().map(|name| kind(name)).collect();
            let attached = Attachment { stream: 1, node_group: group(), kinds, capacity: *capacity };
            #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
            roster.attach(Instant::now(), SessionId::from_u64(*session), attached, 0);
        }
        roster
    }

    fn check(roster: &mut Roster, ready: &[(&str, usize)], expected: &[(u64, u32)]) {
        let ready = ready.iter().map(|(name, count)| (kind(name), *count)).collect();
        let assignments = assign(roster, &group(), ready);
        let expected: Vec<_> = expected.iter().map(|(id, runs)| (SessionId::from_u64(*id), *runs)).collect();
        assert_eq!(assignments, expected);
    }

    #[test]
    fn burst_is_spread_over_all_trackers() {
        check(
            &mut roster(&[(1, 64, &[]), (2, 64, &[]), (3, 64, &[])]),
            &[("a", 10)],
            &[(1, 4), (2, 4), (3, 2)],
        );
    }

    #[test]
    fn excess_of_a_full_tracker_goes_to_the_others() {
        check(&mut roster(&[(1, 1, &[]), (2, 64, &[])]), &[("a", 10)], &[(2, 9), (1, 1)]);
    }

    #[test]
    fn single_runs_are_assigned_round_robin() {
        let mut roster = roster(&[(1, 64, &[]), (2, 64, &[])]);
        check(&mut roster, &[("a", 1)], &[(1, 1)]);
        check(&mut roster, &[("a", 1)], &[(2, 1)]);
        check(&mut roster, &[("a", 1)], &[(1, 1)]);
    }

    #[test]
    fn tracker_gets_only_the_kinds_it_accepts() {
        check(&mut roster(&[(1, 64, &["a"]), (2, 64, &["b"])]), &[("b", 5), ("c", 7)], &[(2, 5)]);
    }

    #[test]
    fn reserved_slots_are_not_free() {
        let mut roster = roster(&[(1, 4, &[])]);
        check(&mut roster, &[("a", 3)], &[(1, 3)]);
        check(&mut roster, &[("a", 3)], &[(1, 1)]);
        check(&mut roster, &[("a", 3)], &[]);
        roster.started(SessionId::from_u64(1), 4, 2);
        check(&mut roster, &[("a", 3)], &[(1, 2)]);
    }
}
