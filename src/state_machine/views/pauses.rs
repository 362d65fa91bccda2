//! Reads who has paused what, why and until when.
#![expect(clippy::missing_errors_doc, reason = "every function fails only if the disk fails")]

use std::ops::Bound;

use raftsman_domain::{NodeGroup, Timestamp};

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::pause::ClusterPause;
use crate::schema::row::{Hold, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The pause that decides when a node group dispatches again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupPause {
    pub hold: Hold,
    /// Whether it is the pause of all groups rather than the group's own.
    pub is_of_all_groups: bool,
}

impl GroupPause {
    /// Chooses the pause that ends later, and the group's own if they end together.
    pub(super) fn of(group: &NodeGroup, own: Option<Hold>, all: Option<&Hold>) -> Option<GroupPause> {
        match all {
            Some(all) if all.covers(group) && own.as_ref().is_none_or(|own| all.outlasts(own)) => {
                let hold = Hold::new(all.since, &all.by, &all.reason, all.until());
                Some(GroupPause { hold, is_of_all_groups: true })
            }
            Some(_) | None => own.map(|hold| GroupPause { hold, is_of_all_groups: false }),
        }
    }
}

impl Rows<'_> {
    /// Returns the pause that keeps a node group from dispatching: its own or that of all groups, whichever ends later.
    pub fn paused(&self, group: &NodeGroup) -> Result<Option<Hold>, BaseError> {
        Ok(self.group_pause(group)?.map(|pause| pause.hold))
    }

    /// Like [`Rows::paused`], and says which of the two pauses it is.
    pub fn group_pause(&self, group: &NodeGroup) -> Result<Option<GroupPause>, BaseError> {
        Ok(GroupPause::of(group, self.own_pause(group)?, self.all_groups_pause()?.as_ref()))
    }

    /// Returns the node groups that have their own pause, by name.
    pub fn own_pauses(&self) -> Result<Vec<(NodeGroup, Hold)>, BaseError> {
        let mut found = Vec::new();
        for row in self.scan(Bound::Included(&Key::first_paused()), &Key::alarms().0) {
            if let (Key::Paused(group), Row::Paused(hold)) = row? {
                found.push((group, *hold));
            }
        }
        Ok(found)
    }

    pub fn all_groups_pause(&self) -> Result<Option<Hold>, BaseError> {
        self.cluster_pause(ClusterPause::Groups)
    }

    /// Returns the silence of all alarms if it is in effect. It ends on time even if no leader removes its row.
    pub fn all_alarms_silence(&self, now: Timestamp) -> Result<Option<Hold>, BaseError> {
        let silence = self.cluster_pause(ClusterPause::Alarms)?;
        Ok(silence.filter(|silence| silence.until().is_none_or(|until| until > now)))
    }
}
