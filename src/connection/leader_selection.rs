//! Chooses the JobTracker to use from leadership updates and connection states. It does no I/O.
//!
//! Within a cluster, the highest term wins, whichever JobTracker reports it. A cluster is forgotten once another one has replaced it at
//! all connected addresses. The leader is used while its connection is up.
//! Otherwise any connected JobTracker is used, because followers forward to the leader. A JobTracker outside any
//! cluster, such as one whose disk was replaced, is the last resort.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use raftsman_protocol::pb;

/// The maximum number of addresses that are followed. No cluster is this large.
const ADDRESSES_MAX: usize = 32;

/// `host:port` of a JobTracker's client port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address(Arc<str>);

impl Address {
    /// Parses `host:port`, with an optional `http://` or `https://` prefix.
    ///
    /// # Errors
    /// A lower-case sentence fragment with an example of a valid address.
    pub fn parse(text: &str) -> Result<Address, String> {
        let text = text.trim();
        let bare = ["http://", "https://"].iter().find_map(|scheme| text.strip_prefix(scheme));
        let bare = bare.unwrap_or(text).trim_end_matches('/');
        let (host, port) = bare.rsplit_once(':').unwrap_or((bare, ""));
        let legal = !host.is_empty() && !host.contains(['/', '@', ' ', ',']) && port.parse::<u16>().is_ok();
        legal
            .then(|| Address(bare.into()))
            .ok_or_else(|| format!("{text:?} is not an address such as 127.0.0.1:5870"))
    }

    /// Parses a comma-separated list of addresses.
    ///
    /// # Errors
    /// If the list is empty or an address is invalid.
    pub fn parse_list(text: &str) -> Result<Vec<Address>, String> {
        text.split(',').map(Address::parse).collect()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The leader of the highest known term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    pub address: Address,
    pub node_id: String,
    pub name: String,
    pub term: u64,
}

/// The latest leadership update of a connected JobTracker.
#[derive(Debug, PartialEq, Eq)]
enum Report {
    Leader(Address),
    NoLeader,
    NoCluster,
}

impl Report {
    fn of(update: &pb::SubscribeResponse) -> Option<Report> {
        match update.leadership.as_ref()? {
            pb::subscribe_response::Leadership::Available(available) => {
                Address::parse(&available.leader.as_ref()?.client_address).ok().map(Report::Leader)
            }
            pb::subscribe_response::Leadership::Unavailable(unavailable) => {
                let is_new = unavailable.term == 0 && update.jobtrackers.is_empty();
                Some(if is_new { Report::NoCluster } else { Report::NoLeader })
            }
        }
    }
}

/// The known JobTrackers, their connection states and the leader.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// The configured addresses, in their configured order.
    configured: Vec<Address>,
    /// Every address with whether its connection is up.
    addresses: BTreeMap<Address, bool>,
    /// The configured addresses whose first connection attempt has not ended yet.
    untried: BTreeSet<Address>,
    reports: BTreeMap<Address, Report>,
    /// The cluster that each connected JobTracker belongs to.
    cluster_ids: BTreeMap<Address, String>,
    clusters: BTreeMap<String, Leadership>,
}

/// What the JobTrackers of one cluster have reported.
#[derive(Debug, Default)]
struct Leadership {
    /// The highest term.
    term: u64,
    leader: Option<Leader>,
}

impl Roster {
    pub(super) fn new(addresses: impl IntoIterator<Item = Address>) -> Roster {
        let configured: Vec<Address> = addresses.into_iter().collect();
        let addresses = configured.iter().map(|address| (address.clone(), false)).collect();
        let untried = configured.iter().cloned().collect();
        Roster { configured, addresses, untried, ..Roster::default() }
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &Address> {
        self.addresses.keys()
    }

    /// If two clusters are connected, a recovered or restored one has higher terms than its predecessor.
    pub(super) fn leader(&self) -> Option<&Leader> {
        self.clusters.values().max_by_key(|cluster| cluster.term)?.leader.as_ref()
    }

    pub(super) fn up(&mut self, address: &Address) {
        self.addresses.insert(address.clone(), true);
        self.untried.remove(address);
    }

    /// Marks a connection as down. The leader stays known, because other JobTrackers may still reach it.
    pub(super) fn down(&mut self, address: &Address) {
        self.addresses.insert(address.clone(), false);
        self.untried.remove(address);
        self.reports.remove(address);
        self.cluster_ids.remove(address);
        self.forget_replaced_clusters();
    }

    pub(super) fn apply_update(&mut self, from: &Address, reported: pb::SubscribeResponse) {
        self.reports.extend(Report::of(&reported).map(|report| (from.clone(), report)));
        for known in &reported.jobtrackers {
            self.learn(&known.client_address);
        }
        if self.reports.get(from) == Some(&Report::NoCluster) && reported.cluster_id.is_empty() {
            return;
        }
        self.cluster_ids.insert(from.clone(), reported.cluster_id.clone());
        self.forget_replaced_clusters();
        match reported.leadership {
            Some(pb::subscribe_response::Leadership::Available(available)) => {
                self.available(reported.cluster_id, available)
            }
            Some(pb::subscribe_response::Leadership::Unavailable(unavailable)) => {
                self.unavailable(reported.cluster_id, from, unavailable)
            }
            None => {}
        }
    }

    fn forget_replaced_clusters(&mut self) {
        if !self.cluster_ids.is_empty() {
            self.clusters.retain(|id, _| self.cluster_ids.values().any(|connected| connected == id));
        }
    }

    fn available(&mut self, cluster_id: String, available: pb::Available) {
        let Some(reported) = available.leader else { return };
        let Some(address) = self.learn(&reported.client_address) else { return };
        let cluster = self.clusters.entry(cluster_id).or_default();
        if available.term >= cluster.term {
            cluster.term = available.term;
            cluster.leader = Some(Leader {
                address,
                node_id: reported.node_id,
                name: reported.name,
                term: available.term,
            });
        }
    }

    /// Clears the leader if it reported its own unavailability or a higher term exists. A follower that lost
    /// contact proves nothing about the leader.
    fn unavailable(&mut self, cluster_id: String, from: &Address, unavailable: pb::Unavailable) {
        let cluster = self.clusters.entry(cluster_id).or_default();
        let deposed = cluster.leader.as_ref().is_some_and(|leader| {
            unavailable.term > leader.term || (leader.address == *from && unavailable.term >= leader.term)
        });
        cluster.term = cluster.term.max(unavailable.term);
        if deposed {
            cluster.leader = None;
        }
    }

    fn learn(&mut self, text: &str) -> Option<Address> {
        let address = Address::parse(text).ok()?;
        if !self.addresses.contains_key(&address) {
            if self.addresses.len() >= ADDRESSES_MAX {
                return None;
            }
            self.addresses.insert(address.clone(), false);
        }
        Some(address)
    }

    /// Returns the first configured member whose connection is up, whether or not it is the leader.
    pub(super) fn first_configured(&self) -> Option<&Address> {
        self.configured.iter().find(|address| self.is_connected_member(address))
    }

    /// Returns the leader if its connection is up. Otherwise `salt` selects one of the connected JobTrackers,
    /// if there is any.
    pub(super) fn choose(&self, salt: usize) -> Option<Address> {
        if let Some(leader) = self.leader().filter(|leader| self.is_connected_member(&leader.address)) {
            return Some(leader.address.clone());
        }
        let mut up: Vec<&Address> =
            self.addresses().filter(|address| self.is_connected_member(address)).collect();
        if up.is_empty() && self.untried.is_empty() {
            up.extend(self.addresses().filter(|address| self.is_up(address)));
        }
        up.get(salt % up.len().max(1)).copied().cloned()
    }

    /// Whether the connected members agree that there is no leader. A leader's own report overrides those of its
    /// followers.
    pub(super) fn is_leaderless(&self) -> bool {
        let names_leader = |report: &Report| match report {
            Report::Leader(leader) => {
                self.reports.get(leader).is_none_or(|own| matches!(own, Report::Leader(_)))
            }
            Report::NoLeader | Report::NoCluster => false,
        };
        self.reports.values().any(|report| *report == Report::NoLeader)
            && !self.reports.values().any(names_leader)
    }

    fn is_up(&self, address: &Address) -> bool {
        self.addresses.get(address).copied().unwrap_or(false)
    }

    fn is_connected_member(&self, address: &Address) -> bool {
        self.is_up(address) && self.reports.get(address) != Some(&Report::NoCluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(n: u16) -> Address {
        Address::parse(&format!("127.0.0.1:{n}")).unwrap()
    }

    fn available(leader: u16, term: u64) -> pb::SubscribeResponse {
        let leader = pb::JobTrackerAddress {
            node_id: leader.to_string(),
            name: format!("n{leader}"),
            client_address: address(leader).as_str().into(),
        };
        let leadership =
            pb::subscribe_response::Leadership::Available(pb::Available { leader: Some(leader), term });
        pb::SubscribeResponse { leadership: Some(leadership), ..Default::default() }
    }

    fn of_cluster(id: &str, update: pb::SubscribeResponse) -> pb::SubscribeResponse {
        pb::SubscribeResponse { cluster_id: id.into(), ..update }
    }

    #[test]
    fn terms_are_compared_only_within_a_cluster() {
        let mut roster = Roster::new([address(1)]);
        for (cluster, term) in [("volume", 3), ("empty", 900), ("volume", 4)] {
            roster.down(&address(1));
            roster.up(&address(1));
            roster.apply_update(&address(1), of_cluster(cluster, available(1, term)));
            assert_eq!(roster.leader().map(|leader| leader.term), Some(term));
        }
    }

    #[test]
    fn recovered_cluster_is_preferred_to_its_predecessor() {
        let mut roster = Roster::new([address(1), address(2)]);
        for (node, cluster, term) in [(2, "recovered", 900), (1, "old", 3), (1, "old", 4)] {
            roster.up(&address(node));
            roster.apply_update(&address(node), of_cluster(cluster, available(node, term)));
            assert_eq!(roster.choose(0), Some(address(2)));
        }
    }

    fn unavailable(term: u64) -> pb::SubscribeResponse {
        let leadership = pb::subscribe_response::Leadership::Unavailable(pb::Unavailable { term });
        pb::SubscribeResponse { leadership: Some(leadership), ..Default::default() }
    }

    fn three_up() -> Roster {
        let mut roster = Roster::new([1, 2, 3].map(address));
        [1, 2, 3].iter().for_each(|n| roster.up(&address(*n)));
        roster
    }

    #[test]
    fn highest_term_wins_regardless_of_its_source() {
        let mut roster = three_up();
        roster.apply_update(&address(3), available(2, 7));
        roster.apply_update(&address(1), available(1, 6));
        assert_eq!(roster.choose(0), Some(address(2)));
        roster.apply_update(&address(1), available(3, 8));
        assert_eq!(roster.choose(0), Some(address(3)));
    }

    #[test]
    fn first_configured_address_is_independent_of_the_leader() {
        let mut roster = Roster::new([address(2), address(1)]);
        roster.up(&address(1));
        roster.apply_update(&address(1), available(3, 7));
        roster.up(&address(3));
        assert_eq!((roster.choose(0), roster.first_configured()), (Some(address(3)), Some(&address(1))));
        roster.up(&address(2));
        assert_eq!(roster.first_configured(), Some(&address(2)));
    }

    #[test]
    fn unreachable_leader_is_reached_through_a_follower() {
        let mut roster = three_up();
        roster.apply_update(&address(3), available(2, 7));
        roster.down(&address(2));
        assert_eq!(roster.choose(0), Some(address(1)));
        assert_eq!(roster.choose(1), Some(address(3)));
        roster.up(&address(2));
        assert_eq!(roster.choose(0), Some(address(2)));
    }

    #[test]
    fn leader_is_cleared_by_itself_or_a_higher_term_but_not_by_a_follower() {
        let mut roster = three_up();
        roster.apply_update(&address(3), available(2, 7));
        roster.apply_update(&address(3), unavailable(7));
        assert!(roster.leader().is_some());
        roster.apply_update(&address(2), unavailable(7));
        assert!(roster.leader().is_none());
        roster.apply_update(&address(3), available(2, 7));
        roster.apply_update(&address(1), unavailable(9));
        assert!(roster.leader().is_none());
        roster.apply_update(&address(3), available(2, 8));
        assert!(roster.leader().is_none(), "term 8 is stale after term 9");
    }

    #[test]
    fn node_without_a_cluster_is_the_last_resort() {
        let mut roster = Roster::new([1, 2].map(address));
        roster.up(&address(1));
        roster.apply_update(&address(1), unavailable(0));
        assert_eq!(roster.choose(0), None, "the other address may still lead to a member");
        roster.up(&address(2));
        roster.apply_update(&address(2), available(1, 7));
        assert_eq!((roster.choose(0), roster.first_configured()), (Some(address(2)), Some(&address(2))));
        roster.down(&address(2));
        assert_eq!(roster.choose(0), Some(address(1)));
        assert!(!roster.is_leaderless());
    }

    #[test]
    fn cluster_is_leaderless_unless_a_member_names_a_leader_that_does_not_deny_it() {
        let mut roster = three_up();
        roster.apply_update(&address(1), unavailable(7));
        assert!(roster.is_leaderless());
        roster.apply_update(&address(2), available(3, 7));
        assert!(!roster.is_leaderless());
        roster.apply_update(&address(3), unavailable(7));
        assert!(roster.is_leaderless());
    }

    #[test]
    fn addresses_are_learned_and_bounded() {
        let mut roster = Roster::new([address(1)]);
        let member = |n: u16| pb::JobTrackerAddress {
            client_address: address(n).as_str().into(),
            ..Default::default()
        };
        let jobtrackers = (1..100).map(member).collect();
        roster.apply_update(&address(1), pb::SubscribeResponse { jobtrackers, ..Default::default() });
        assert_eq!(roster.addresses().count(), ADDRESSES_MAX);
        assert_eq!(roster.choose(5), None, "no connection is up");
    }

    #[test]
    fn an_address_is_host_and_port() {
        assert_eq!(Address::parse(" http://n1.example:5870/ ").unwrap().as_str(), "n1.example:5870");
        assert_eq!(Address::parse("https://n1.example:5870").unwrap().as_str(), "n1.example:5870");
        assert_eq!(Address::parse("[::1]:5870").unwrap().as_str(), "[::1]:5870");
        for invalid in ["", "n1", "n1:", ":5870", "n1:99999", "ftp://n1:5870", "n1:5870/x", "a b:1"] {
            let problem = Address::parse(invalid).expect_err(invalid);
            assert!(problem.ends_with("is not an address such as 127.0.0.1:5870"), "{problem}");
        }
        assert_eq!(Address::parse_list("a:1,b:2").unwrap().len(), 2);
    }
}
