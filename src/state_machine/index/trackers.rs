//! Indexes what each TaskTracker offers, and assigns the buckets of sticky keys by rendezvous hashing.
//!
//! Every replica must choose the same owner for a key, so the hash functions in this file can never change.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{Identity, Kind, Labels, NodeGroup, SessionId};
use xxhash_rust::xxh3::xxh3_64;

use crate::schema::row::{ActiveRun, TrackerRow};

/// The number of buckets. It bounds the queues that a dispatch examines, however many keys there are.
const BUCKETS: u64 = 1024;

/// A set of sticky keys that always have the same owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bucket(u64);

impl Bucket {
    pub(super) fn of(key: &str) -> Bucket {
        Bucket(xxh3_64(key.as_bytes()) % BUCKETS)
    }
}

/// What a run requires of a TaskTracker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Requirement {
    kind: Kind,
    labels: Labels,
    /// A TaskTracker that accepts all kinds would take a failure handler for the work that has failed.
    must_name_kind: bool,
}

impl Requirement {
    pub(super) fn of(live: &ActiveRun) -> Requirement {
        let labels = live.dispatch_route().map(|route| route.labels.clone()).unwrap_or_default();
        Requirement { kind: live.kind.clone(), labels, must_name_kind: live.extension.is_handler }
    }
}

/// The TaskTrackers among which a fan-out chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// Those that are online and undrained.
    Available,
    /// Also those that have crashed and are expected back, because a broadcast must not succeed without them.
    Broadcast,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrackerIndex {
    groups: BTreeMap<NodeGroup, BTreeMap<Identity, Member>>,
    pub(super) feature_level: u32,
}

/// A TaskTracker of a node group. Its row and its labels are stored separately and arrive in either order.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Member {
    /// The hash of the identity.
    seed: u64,
    /// The feature level of the cluster, which decides what "all kinds" includes.
    feature_level: u32,
    pub(super) row: Option<Arc<TrackerRow>>,
    pub(super) labels: Option<Arc<Labels>>,
}

impl TrackerIndex {
    pub(super) fn get(&self, group: &NodeGroup, identity: &Identity) -> Option<&Member> {
        self.groups.get(group)?.get(identity)
    }

    /// The TaskTrackers of a node group that are online and undrained, sorted by identity.
    pub(super) fn available(&self, group: &NodeGroup) -> Vec<(&Identity, &Member)> {
        self.of_audience(group, Audience::Available)
    }

    /// The TaskTrackers of a node group that belong to the audience, sorted by identity.
    pub(super) fn of_audience(&self, group: &NodeGroup, audience: Audience) -> Vec<(&Identity, &Member)> {
        let is_awaited = |member: &Member| {
            audience == Audience::Broadcast && member.row.as_ref().is_some_and(|row| row.is_expected_back())
        };
        let members = self.groups.get(group).into_iter().flatten();
        members.filter(|(_, member)| member.is_available() || is_awaited(member)).collect()
    }

    /// Returns the TaskTrackers, all of which may now accept other kinds.
    pub(super) fn set_feature_level(&mut self, feature_level: u32) -> Vec<(NodeGroup, Identity)> {
        self.feature_level = feature_level;
        let mut changed = Vec::new();
        for (group, members) in &mut self.groups {
            for (identity, member) in members {
                member.feature_level = feature_level;
                changed.push((group.clone(), identity.clone()));
            }
        }
        changed
    }

    pub(super) fn update(
        &mut self,
        group: &NodeGroup,
        identity: &Identity,
        change: impl FnOnce(&mut Member),
    ) {
        let feature_level = self.feature_level;
        let members = self.groups.entry(group.clone()).or_default();
        let member = members.entry(identity.clone()).or_insert_with(|| Member::new(identity, feature_level));
        change(member);
        if member.row.is_none() && member.labels.is_none() {
            members.remove(identity);
        }
        if members.is_empty() {
            self.groups.remove(group);
        }
    }
}

impl Member {
    fn new(identity: &Identity, feature_level: u32) -> Member {
        Member { seed: xxh3_64(identity.as_str().as_bytes()), feature_level, row: None, labels: None }
    }

    pub(super) fn session(&self) -> Option<SessionId> {
        self.row.as_ref().map(|row| row.session)
    }

    pub(super) fn is_available(&self) -> bool {
        self.row.as_ref().is_some_and(|row| row.is_online() && !row.is_draining())
    }

    pub(super) fn meets(&self, required: &Requirement) -> bool {
        let Requirement { kind, labels, must_name_kind } = required;
        self.accepts(kind) && self.offers(labels) && (!must_name_kind || self.names(kind))
    }

    pub(super) fn names(&self, kind: &Kind) -> bool {
        self.row.as_ref().is_some_and(|row| row.names(kind))
    }

    pub(super) fn accepts(&self, kind: &Kind) -> bool {
        self.row.as_ref().is_some_and(|row| row.accepts(kind, self.feature_level))
    }

    pub(super) fn offers(&self, required: &Labels) -> bool {
        let offered = self.labels.as_deref();
        required.iter().all(|(name, value)| offered.and_then(|offered| offered.get(name)) == Some(value))
    }

    /// The TaskTracker with the greatest weight owns the bucket. The mixing is that of SplitMix64, and the session
    /// only breaks ties.
    pub(super) fn weight(&self, bucket: Bucket) -> (u64, Option<SessionId>) {
        let mixed = self.seed.wrapping_add(bucket.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31), self.session())
    }
}

/// Returns the session of the bucket's owner, if that is one of `asked` and not one of `others`. The search of `others`
/// ends at the first greater weight, which on average takes a logarithmic number of steps.
pub(super) fn owner_among(bucket: Bucket, asked: &[&Member], others: &[&Member]) -> Option<SessionId> {
    let best = asked.iter().map(|member| member.weight(bucket)).max()?;
    if others.iter().any(|other| other.weight(bucket) > best) { None } else { best.1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas of different releases would dispatch different runs if these values changed.
    #[test]
    fn hashes_are_stable() {
        let bucket = Bucket::of("customer-42");
        assert_eq!(bucket, Bucket(609));
        assert_eq!(Member::new(&Identity::new("w1").unwrap(), 0).weight(bucket).0, 0xaf53_77d0_73e5_a1fd);
    }
}
