//! Bounds the number of values of the `node_group` label in the Prometheus metrics.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_state_machine::schema::row::GroupRow;

use crate::group_status::NodeGroupStatus;

/// The label value for all remaining groups.
const OTHER: &str = "other";

/// Tracks which node groups have their own label value, and the totals reported for `other`.
///
/// Prometheus treats a decreasing counter as a reset. A group therefore keeps its label for as long as it
/// exists, and the counts in `other` remain after their groups are deleted.
#[derive(Debug, Default)]
pub(crate) struct GroupLabels {
    names: BTreeSet<String>,
    /// The sum over the unlabelled groups at the last scrape, and the monotonic total that was reported for
    /// them.
    others: GroupRow,
    reported: GroupRow,
}

impl GroupLabels {
    /// Returns up to `limit` groups under their own names and the rest aggregated as `other`. Free labels go
    /// to the busiest groups.
    pub(crate) fn assign(
        &mut self,
        groups: BTreeMap<String, NodeGroupStatus>,
        limit: usize,
    ) -> BTreeMap<String, NodeGroupStatus> {
        self.names.retain(|name| groups.contains_key(name));
        let mut unlabelled: Vec<_> = groups.iter().filter(|(name, _)| !self.names.contains(*name)).collect();
        unlabelled
            .sort_by_key(|(_, group)| std::cmp::Reverse(group.counts.dispatched.max(group.counts.submitted)));
        let free = limit.saturating_sub(self.names.len());
        let fresh: Vec<String> = unlabelled.into_iter().take(free).map(|(name, _)| name.clone()).collect();
        self.names.extend(fresh);
        let (mut reported, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            groups.into_iter().partition(|(name, _)| self.names.contains(name));
        let mut other = NodeGroupStatus::default();
        others.values().for_each(|group| add(&mut other, group));
        self.reported = self.reported.plus(&other.counts.since(&self.others));
        self.others = std::mem::replace(&mut other.counts, self.reported);
        if !others.is_empty() || self.reported != GroupRow::default() {
            reported.insert(OTHER.to_owned(), other);
        }
        reported
    }
}

fn add(sum: &mut NodeGroupStatus, group: &NodeGroupStatus) {
    sum.counts = sum.counts.plus(&group.counts);
    sum.depth.waiting += group.depth.waiting;
    sum.depth.ready += group.depth.ready;
    sum.depth.executing += group.depth.executing;
    sum.usable_slots += group.usable_slots;
    let since = [sum.depth.ready_since, group.depth.ready_since];
    sum.depth.ready_since = since.into_iter().flatten().min();
    sum.last_minute.wait.merge(&group.last_minute.wait);
    sum.last_minute.run.merge(&group.last_minute.run);
    sum.last_minute.cron_lateness.merge(&group.last_minute.cron_lateness);
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Millis;

    use super::*;

    fn groups(counts: &[(&str, u64)]) -> BTreeMap<String, NodeGroupStatus> {
        let group = |(name, n): &(&str, u64)| {
            let mut group = NodeGroupStatus::default();
            (group.counts.submitted, group.counts.dispatched, group.depth.ready) = (*n, *n, 1);
            group.last_minute.wait.add(Millis::new(*n));
            ((*name).to_owned(), group)
        };
        counts.iter().map(group).collect()
    }

    #[test]
    fn groups_beyond_the_limit_are_aggregated_as_other() {
        let all = [("a", 1), ("b", 9), ("c", 2), ("d", 8), ("e", 7), ("f", 3)];
        let reported = GroupLabels::default().assign(groups(&all), 3);
        assert_eq!(reported.keys().map(String::as_str).collect::<Vec<_>>(), ["b", "d", "e", OTHER]);
        let other = &reported[OTHER];
        assert_eq!((other.counts.dispatched, other.depth.ready, other.last_minute.wait.count()), (6, 3, 3));
        assert_eq!(GroupLabels::default().assign(groups(&all), 6).len(), 6);
    }

    #[test]
    fn other_counter_never_decreases() {
        let mut memory = GroupLabels::default();
        let mut other = |all: &[(&str, u64)]| memory.assign(groups(all), 1)[OTHER].counts.dispatched;
        assert_eq!(other(&[("a", 5), ("b", 3), ("c", 1)]), 4);
        assert_eq!(
            other(&[("a", 5), ("b", 90), ("b stays in `other` after it overtakes a", 1)]),
            91,
            "b does not take its count away with it"
        );
        assert_eq!(other(&[("a", 5), ("c", 1)]), 91, "the count of a deleted group remains");
        assert_eq!(other(&[("a", 5), ("c", 3)]), 93);
    }
}
