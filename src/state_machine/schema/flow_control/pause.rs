//! Pauses that can end by themselves: those of a node group, of a job, of all node groups and of all notifications.
//!
//! Each of them is stored as a [`Hold`]. It covers the time from its start up to, but not including, its end.

use raftsman_domain::{NodeGroup, Timestamp};
use serde::{Deserialize, Serialize};

use crate::schema::extension::HoldExtension;
use crate::schema::row::Hold;

/// How many node groups can be resumed one by one during a pause of all groups. It keeps that row below 300 KiB.
pub const RESUMED_GROUPS_MAX: usize = 1_000;

/// What a pause of the whole cluster stops. The discriminant is part of the stored key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ClusterPause {
    /// The dispatch of every node group, including those that are created later.
    Groups = 0,
    /// The notifications of every alarm.
    Alarms = 1,
}

impl ClusterPause {
    pub const ALL: [ClusterPause; 2] = [ClusterPause::Groups, ClusterPause::Alarms];
}

/// Pauses all node groups, or silences all alarms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseCluster {
    pub scope: ClusterPause,
    pub by: String,
    pub reason: String,
    pub until: Option<Timestamp>,
}

/// Ends a [`PauseCluster`], and no other pause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeCluster {
    pub scope: ClusterPause,
    pub by: String,
}

impl Hold {
    pub fn new(since: Timestamp, by: &str, reason: &str, until: Option<Timestamp>) -> Hold {
        let extension = HoldExtension { until, ..HoldExtension::default() };
        Hold { since, by: by.to_owned(), reason: reason.to_owned(), extension }
    }

    /// The time at which the cluster lifts the pause by itself.
    pub fn until(&self) -> Option<Timestamp> {
        self.extension.until
    }

    /// Whether this pause ends later than `other`. A pause without an end is the longest.
    pub fn outlasts(&self, other: &Hold) -> bool {
        other.until().is_some_and(|end| self.until().is_none_or(|own| own > end))
    }

    /// Whether this pause of all node groups applies to `group`.
    pub fn covers(&self, group: &NodeGroup) -> bool {
        !self.extension.resumed_groups.contains(group)
    }

    /// Returns the pause after a second request, or `None` if that changes nothing.
    ///
    /// A request can only lengthen a pause, so that its timer never lifts what somebody else has asked for. Whoever sets the
    /// end is the one to ask about it, and so becomes the author.
    pub(crate) fn lengthened_by(&self, request: Hold) -> Option<Hold> {
        if !request.outlasts(self) {
            return None;
        }
        let reason = if request.reason.is_empty() { self.reason.clone() } else { request.reason };
        Some(Hold { since: self.since, reason, ..request })
    }
}
