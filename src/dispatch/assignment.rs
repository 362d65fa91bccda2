//! Chooses how many ready runs each TaskTracker gets. Pure: the roster and the ready counts are the inputs.
//!
//! A burst is assigned in chunks of ceil(ready / TaskTrackers), so that it spreads over all of them. Ties go
//! to the least recently used TaskTracker. The remainder is assigned in further rounds until no run is ready
//! or no slot is free.

use std::collections::BTreeMap;

use raftsman_domain::{AcceptedKinds, Kind, NodeGroup, SessionId};

use super::tasktrackers::{Load, Roster};

/// The number of ready runs of each kind for which no `Dispatch` has been proposed yet.
pub type ReadyCounts = BTreeMap<Kind, usize>;

/// Assigns up to `runs_max` ready runs of a node group to its TaskTrackers and reserves the slots. `load_of` returns a session's
/// current load, or `None` if the roster's is current.
pub(super) fn assign(
    roster: &mut Roster,
    group: &NodeGroup,
    mut ready: ReadyCounts,
    runs_max: u32,
    load_of: impl Fn(SessionId) -> Option<Load>,
) -> Vec<(SessionId, u32)> {
    ready.retain(|_, count| *count > 0);
    let mut left = u32::try_from(ready.values().sum::<usize>()).unwrap_or(u32::MAX).min(runs_max);
    let mut assigned: BTreeMap<SessionId, u32> = BTreeMap::new();
    let mut order = candidates(roster, group, &ready, left, load_of);
    while left > 0 && !order.is_empty() {
        let chunk = left.div_ceil(u32::try_from(order.len()).unwrap_or(u32::MAX));
        let before = left;
        for (session, free, kinds) in &mut order {
            let runs = take(&mut ready, kinds, chunk.min(*free).min(left));
            *free -= runs;
            left -= runs;
            *assigned.entry(*session).or_default() += runs;
        }
        order.retain(|(_, free, _)| *free > 0);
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

/// Returns the TaskTrackers that can take one of the ready runs, with their free slots, least recently used first. It
/// stops once each of the `left` runs has a TaskTracker of its own, so that the rest of a large fleet costs nothing.
fn candidates<'a>(
    roster: &'a Roster,
    group: &'a NodeGroup,
    ready: &ReadyCounts,
    mut left: u32,
    load_of: impl Fn(SessionId) -> Option<Load>,
) -> Vec<(SessionId, u32, &'a AcceptedKinds)> {
    let (mut found, mut unplaced) = (Vec::new(), ready.clone());
    for (session, tracker, kinds) in roster.by_use(group) {
        if left == 0 {
            break;
        }
        if !ready.keys().any(|kind| kinds.contains(kind)) {
            continue;
        }
        let free = load_of(session).map_or_else(|| tracker.free(), |load| tracker.free_with(load));
        if free > 0 {
            left -= take(&mut unplaced, kinds, 1);
            found.push((session, free, kinds));
        }
    }
    found
}

/// Takes up to `limit` ready runs of the accepted kinds and returns their number.
fn take(ready: &mut ReadyCounts, kinds: &AcceptedKinds, limit: u32) -> u32 {
    let mut taken = 0;
    for (_, count) in ready.iter_mut().filter(|(kind, _)| kinds.contains(kind)) {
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
    use crate::Attachment;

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
            let attached = Attachment {
                stream: 1,
                node_group: group(),
                kinds: AcceptedKinds::new(kinds, Default::default()),
                capacity: *capacity,
            };
            #[expect(clippy::disallowed_methods, reason = "the test needs only an arbitrary starting time")]
            roster.attach(Instant::now(), SessionId::from_u64(*session), attached, 0);
        }
        roster
    }

    fn check(roster: &mut Roster, ready: &[(&str, usize)], expected: &[(u64, u32)]) {
        let ready = ready.iter().map(|(name, count)| (kind(name), *count)).collect();
        let assignments = assign(roster, &group(), ready, u32::MAX, |_| None);
        let expected: Vec<_> = expected.iter().map(|(id, runs)| (SessionId::from_u64(*id), *runs)).collect();
        assert_eq!(assignments, expected);
    }

    #[test]
    fn requests_are_assigned_only_to_trackers_that_name_their_kind() {
        let http = raftsman_domain::http_request::HTTP_KIND;
        check(&mut roster(&[(1, 64, &[]), (2, 64, &[http])]), &[(http, 4)], &[(2, 4)]);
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
    fn few_runs_consult_few_trackers_of_a_large_fleet() {
        let mut fleet: Vec<(u64, u32, &[&str])> =
            (1..=1000).map(|session| (session, 4, &["a"][..])).collect();
        fleet.push((1001, 4, &["b"]));
        let mut roster = roster(&fleet);
        let mut run = |name: &str, count: usize| {
            let consulted = std::cell::Cell::new(0);
            let load_of = |session| {
                consulted.set(consulted.get() + 1);
                Some(Load { executing: if session == SessionId::from_u64(2) { 4 } else { 0 }, slots: 4 })
            };
            let assigned = assign(&mut roster, &group(), [(kind(name), count)].into(), u32::MAX, load_of);
            (assigned.iter().map(|(session, _)| session.as_u64()).collect::<Vec<_>>(), consulted.get())
        };
        assert_eq!(run("a", 0), (vec![], 0));
        assert_eq!(run("a", 2), (vec![1, 3], 3));
        assert_eq!(run("a", 1), (vec![4], 2));
        assert_eq!(run("b", 3), (vec![1001], 1));
    }

    #[test]
    fn kind_of_the_last_used_tracker_is_not_starved() {
        let mut roster = roster(&[(1, 4, &["a"]), (2, 4, &["a"]), (3, 4, &["b"])]);
        check(&mut roster, &[("a", 1), ("b", 1)], &[(1, 1), (3, 1)]);
    }

    #[test]
    fn group_releases_the_reservations_of_a_removed_session() {
        let mut roster = roster(&[(1, 4, &[]), (2, 4, &[])]);
        check(&mut roster, &[("a", 6)], &[(1, 3), (2, 3)]);
        roster.remove(SessionId::from_u64(1));
        roster.started(SessionId::from_u64(1), 3, 0);
        assert_eq!(roster.reserved(&group()), 3);
        roster.started(SessionId::from_u64(2), 3, 3);
        assert_eq!(roster.reserved(&group()), 0);
    }

    #[test]
    fn limited_assignments_reach_every_tracker_in_turn() {
        let mut roster = roster(&[(1, 64, &["a"]), (2, 64, &["a"]), (3, 64, &["b"])]);
        let mut run = |runs_max| {
            let ready = [(kind("a"), 1000), (kind("b"), 1)].into();
            let assigned = assign(&mut roster, &group(), ready, runs_max, |_| None);
            assigned.iter().map(|(session, runs)| (session.as_u64(), *runs)).collect::<Vec<_>>()
        };
        assert_eq!(run(0), []);
        assert_eq!(run(2), [(1, 1), (2, 1)]);
        assert_eq!(run(2), [(1, 1), (3, 1)]);
        assert_eq!(run(9).iter().map(|(_, runs)| runs).sum::<u32>(), 9);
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
