//! Decides whether an advertised address leads to the cluster that the program was configured for. Pure.
//!
//! A JobTracker advertises addresses that are valid on its own network. Behind a tunnel or a port mapping, the same address can
//! lead to a different cluster. Configured addresses are always trusted and define the cluster, so a restored cluster is adopted
//! as soon as one of them serves it.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_protocol::pb;

use super::Address;

/// The cluster identities that the connected addresses have reported.
#[derive(Debug)]
pub(super) struct ClusterCheck {
    configured: BTreeSet<Address>,
    /// The latest report of each configured address. It is kept while that address is down.
    expected: BTreeMap<Address, Report>,
    /// The latest accepted report of each advertised address.
    accepted: BTreeMap<Address, Report>,
}

#[derive(Clone, Debug)]
struct Report {
    /// Empty if the node belongs to no cluster yet.
    cluster_id: String,
    members: BTreeSet<String>,
}

/// Whether any configured address is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Configured {
    Up,
    Down,
}

impl ClusterCheck {
    pub(super) fn new(configured: &[Address]) -> ClusterCheck {
        let configured = configured.iter().cloned().collect();
        ClusterCheck { configured, expected: BTreeMap::new(), accepted: BTreeMap::new() }
    }

    /// Records a message from an address, and returns whether that address may be used.
    pub(super) fn accept(
        &mut self,
        from: &Address,
        message: &pb::SubscribeResponse,
        configured: Configured,
    ) -> bool {
        let report = Report::of(message);
        if self.configured.contains(from) {
            // A node that is not initialised yet belongs to no cluster, so it changes no expectation.
            if !report.cluster_id.is_empty() {
                self.expected.insert(from.clone(), report);
            }
            return true;
        }
        // `cluster recover` gives a surviving node a new cluster id, and the configured nodes may be the lost ones.
        let is_recovered = configured == Configured::Down
            && self.accepted.get(from).is_some_and(|earlier| earlier.shares_member(&report));
        if !self.is_expected(&report) && !is_recovered {
            self.accepted.remove(from);
            return false;
        }
        self.accepted.insert(from.clone(), report);
        true
    }

    /// Removes and returns the advertised addresses whose cluster is no longer served by any configured
    /// address.
    pub(super) fn take_outdated(&mut self) -> Vec<Address> {
        let outdated = self.accepted.iter().filter(|(_, report)| !self.is_expected(report));
        let outdated: Vec<Address> = outdated.map(|(address, _)| address.clone()).collect();
        self.accepted.retain(|address, _| !outdated.contains(address));
        outdated
    }

    fn is_expected(&self, report: &Report) -> bool {
        self.expected.is_empty()
            || self.expected.values().any(|expected| expected.cluster_id == report.cluster_id)
    }
}

impl Report {
    fn of(message: &pb::SubscribeResponse) -> Report {
        let members = message.jobtrackers.iter().map(|member| member.node_id.clone());
        Report {
            cluster_id: message.cluster_id.clone(),
            members: members.filter(|id| !id.is_empty()).collect(),
        }
    }

    fn shares_member(&self, other: &Report) -> bool {
        !self.members.is_disjoint(&other.members)
    }
}

#[cfg(test)]
mod tests {
    use super::Configured::{Down, Up};
    use super::*;

    fn address(host: &str) -> Address {
        Address::parse(&format!("{host}:5870")).unwrap()
    }

    fn message(cluster_id: &str, members: &[&str]) -> pb::SubscribeResponse {
        let member = |id: &&str| pb::JobTrackerAddress { node_id: (*id).into(), ..Default::default() };
        let jobtrackers = members.iter().map(member).collect();
        pb::SubscribeResponse { cluster_id: cluster_id.into(), jobtrackers, leadership: None }
    }

    /// The configured address has reported this cluster, with members 1 and 2.
    fn expecting(cluster_id: &str) -> ClusterCheck {
        let mut check = ClusterCheck::new(&[address("given")]);
        assert!(check.accept(&address("given"), &message(cluster_id, &["1", "2"]), Down));
        check
    }

    #[test]
    fn clusters_are_compared_by_id() {
        for (ours, theirs, members, is_accepted) in [
            ("a", "a", &[][..], true),
            ("a", "b", &["2"][..], false),
            ("a", "", &["2"][..], false),
            ("a", "", &[][..], false),
        ] {
            for configured in [Up, Down] {
                let accepted = expecting(ours).accept(&address("n2"), &message(theirs, members), configured);
                assert_eq!(accepted, is_accepted, "{ours:?} and {theirs:?} with {members:?}");
            }
        }
    }

    #[test]
    fn a_restored_cluster_at_a_configured_address_replaces_the_old_one() {
        let mut check = expecting("old");
        assert!(check.accept(&address("n2"), &message("old", &["1", "2"]), Up));
        assert!(check.accept(&address("given"), &message("", &[]), Up));
        assert!(check.take_outdated().is_empty(), "an emptied node changes nothing");
        assert!(check.accept(&address("given"), &message("new", &["7"]), Up));
        assert_eq!(check.take_outdated(), [address("n2")]);
        assert!(check.accept(&address("n2"), &message("new", &["7", "8"]), Up));
    }

    #[test]
    fn a_recovered_member_is_followed_only_while_the_configured_nodes_are_down() {
        for (configured, members, is_accepted) in
            [(Down, ["2"], true), (Up, ["2"], false), (Down, ["9"], false)]
        {
            let mut check = expecting("old");
            assert!(check.accept(&address("n2"), &message("old", &["1", "2"]), Up));
            assert_eq!(check.accept(&address("n2"), &message("new", &members), configured), is_accepted);
        }
    }
}
