//! Lists node groups with their counts. The cost depends on the number of groups, not on the number of jobs.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::NodeGroup;

use super::counts::CountsSnapshot;
use crate::index::active::GroupCounts;
use crate::schema::key::Key;
use crate::schema::row::{GroupRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::pauses::GroupPause;

/// A node group with its counts.
#[derive(Clone, Debug)]
pub struct GroupView {
    pub node_group: NodeGroup,
    /// The current numbers of active runs.
    pub live: GroupCounts,
    /// Totals since the cluster was created.
    pub counters: GroupRow,
    pub trackers_online: u32,
    pub trackers_offline: u32,
    /// The total concurrency of the group's online TaskTrackers.
    pub slots: u64,
    pub paused: Option<GroupPause>,
    pub suspended_schedules: u64,
    /// The part of [`GroupCounts::repeat`] that are on-demand jobs.
    pub on_demand: u64,
}

impl Rows<'_> {
    /// Returns every node group that has a job, counters, a TaskTracker or a pause.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn groups(&self, counts: &CountsSnapshot) -> Result<Vec<GroupView>, BaseError> {
        let mut found = BTreeMap::<NodeGroup, GroupView>::new();
        let mut view = |group: NodeGroup, change: &dyn Fn(&mut GroupView)| {
            change(found.entry(group).or_insert_with_key(|group| GroupView::new(group.clone())));
        };
        for (group, live) in &counts.groups {
            view(group.clone(), &|view| view.live = *live);
        }
        for row in self.scan(Bound::Included(&Key::first_group()), &Key::first_client()) {
            if let (Key::Group(group), Row::Group(row)) = row? {
                view(group, &|view| view.counters = *row);
            }
        }
        for (group, count) in &counts.suspended_schedules {
            view(group.clone(), &|view| view.suspended_schedules = *count);
        }
        for (group, count) in &counts.on_demand {
            view(group.clone(), &|view| view.on_demand = *count);
        }
        let (mut own_pauses, all_paused) =
            (BTreeMap::from_iter(self.own_pauses()?), self.all_groups_pause()?);
        own_pauses.keys().for_each(|group| view(group.clone(), &|_| ()));
        for (group, view) in &mut found {
            view.paused = GroupPause::of(group, own_pauses.remove(group), all_paused.as_ref());
        }
        for tracker in self.trackers(&counts.load)? {
            let Some(group_view) = found.get_mut(&tracker.node_group) else { continue };
            group_view.live.executing += tracker.executing as u64;
            match tracker.row.is_online() {
                true => {
                    group_view.trackers_online += 1;
                    group_view.slots += u64::from(tracker.row.slots());
                }
                false => group_view.trackers_offline += 1,
            }
        }
        Ok(found.into_values().collect())
    }

    /// Returns the groups that may have finished runs.
    pub(super) fn groups_with_history(&self, only: Option<&NodeGroup>) -> Result<Vec<NodeGroup>, BaseError> {
        if let Some(only) = only {
            return Ok(vec![only.clone()]);
        }
        let mut groups = Vec::new();
        for row in self.scan(Bound::Included(&Key::first_group()), &Key::first_client()) {
            if let (Key::Group(group), _) = row? {
                groups.push(group);
            }
        }
        Ok(groups)
    }
}

impl GroupView {
    fn new(node_group: NodeGroup) -> GroupView {
        GroupView {
            node_group,
            live: GroupCounts::default(),
            counters: GroupRow::default(),
            trackers_online: 0,
            trackers_offline: 0,
            slots: 0,
            paused: None,
            suspended_schedules: 0,
            on_demand: 0,
        }
    }
}
