//! The network of a test run: one namespace per host, and a router namespace that forwards all packets.
//! Packet filter rules exist only in the router, so they change neither the hosts nor the real network.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::sync::Mutex;

use crate::host::sandbox::Sandbox;
use crate::host::system_command::{run, run_with_stdin};

const ROUTER: &str = "router";
/// The address at which every host reaches the router itself.
pub(crate) const ROUTER_IP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);

/// A simulated host with its own network namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// The address with which the host starts.
    pub(crate) ip: Ipv4Addr,
    /// The address to which the host can move.
    pub(crate) spare_ip: Ipv4Addr,
}

/// The direction from the first host to the second.
pub(crate) type Direction = (String, String);

/// The hosts and the rules between them.
#[derive(Debug)]
pub(crate) struct Network {
    hosts: BTreeMap<String, Host>,
    /// The current address of each host.
    ips: std::sync::Mutex<BTreeMap<String, Ipv4Addr>>,
    /// The number of faults that block each direction, and the packet loss of each lossy direction in
    /// percent.
    rules: Mutex<FilterRules>,
}

/// The directions in which packets are currently blocked or randomly dropped.
#[derive(Debug, Default)]
struct FilterRules {
    closed: BTreeMap<Direction, u32>,
    lossy: BTreeMap<Direction, u8>,
}

impl Network {
    /// Creates the hosts and moves the calling thread into the router's namespace. From there it reaches
    /// every host, regardless of partitions. Its child processes inherit that namespace by default.
    ///
    /// # Errors
    /// If the host does not support network namespaces.
    pub(crate) async fn build(sandbox: &Sandbox, names: &[&str]) -> anyhow::Result<Arc<Network>> {
        let router = sandbox.namespace(ROUTER);
        let mut script = format!("netns add {router}\n");
        let mut hosts = BTreeMap::new();
        for (number, name) in (1..).zip(names) {
            let namespace = sandbox.namespace(name);
            let [ip, spare_ip] = [77, 78].map(|network| Ipv4Addr::new(10, network, number, 2));
            writeln!(script, "netns add {namespace}")?;
            hosts.insert((*name).to_owned(), Host { name: (*name).to_owned(), namespace, ip, spare_ip });
        }
        run_with_stdin(&["ip", "-batch", "-"], &script).await?;
        for Host { name, namespace, ip, spare_ip } in hosts.values() {
            let [first, second] = [*ip, *spare_ip].map(gateway);
            let outside = format!(
                "link add name {name} type veth peer name eth0 netns {namespace}\n\
                 addr add {first}/30 dev {name}\naddr add {second}/30 dev {name}\nlink set {name} up\n"
            );
            run_with_stdin(&["ip", "-n", &router, "-batch", "-"], &outside).await?;
            let inside = format!("link set eth0 up\nlink set lo up\n{}", configure_address(*ip));
            run_with_stdin(&["ip", "-n", namespace, "-batch", "-"], &inside).await?;
        }
        run_with_stdin(
            &["ip", "-n", &router, "-batch", "-"],
            &format!("link set lo up\naddr add {ROUTER_IP}/32 dev lo\n"),
        )
        .await?;
        enter(&router)?;
        run(&["sysctl", "-qw", "net.ipv4.ip_forward=1"]).await?;
        let ips = hosts.values().map(|host| (host.name.clone(), host.ip)).collect();
        let network = Network { hosts, ips: std::sync::Mutex::new(ips), rules: Mutex::default() };
        network.write(&FilterRules::default()).await?;
        Ok(Arc::new(network))
    }

    /// # Panics
    /// If there is no such host.
    pub(crate) fn host(&self, name: &str) -> &Host {
        self.hosts.get(name).expect("the cluster created a host with this name")
    }

    /// Returns the current address of a host, or `None` if there is no such host.
    pub(crate) fn ip(&self, name: &str) -> Option<Ipv4Addr> {
        self.ips.lock().expect("no thread panics while it holds the lock").get(name).copied()
    }

    /// Moves a host to its other address. Nothing responds at the previous one, and open connections hang.
    ///
    /// # Errors
    /// If the address cannot be changed.
    pub(crate) async fn move_host(&self, name: &str) -> anyhow::Result<()> {
        let host = self.host(name);
        let ip = if self.ip(name) == Some(host.ip) { host.spare_ip } else { host.ip };
        let script = format!("addr flush dev eth0\n{}", configure_address(ip));
        run_with_stdin(&["ip", "-n", &host.namespace, "-batch", "-"], &script).await?;
        self.ips.lock().expect("no thread panics while it holds the lock").insert(name.to_owned(), ip);
        Ok(())
    }

    /// Drops all packets in these directions, including those of open connections.
    ///
    /// # Errors
    /// If the rules cannot be changed.
    pub(crate) async fn close(&self, directions: &[Direction]) -> anyhow::Result<()> {
        let mut rules = self.rules.lock().await;
        directions.iter().for_each(|direction| *rules.closed.entry(direction.clone()).or_default() += 1);
        self.write(&rules).await
    }

    /// Unblocks these directions, unless another fault still blocks them.
    ///
    /// # Errors
    /// If the rules cannot be changed.
    pub(crate) async fn open(&self, directions: &[Direction]) -> anyhow::Result<()> {
        let mut rules = self.rules.lock().await;
        for direction in directions {
            if let Some(holders) = rules.closed.get_mut(direction) {
                *holders -= 1;
            }
        }
        rules.closed.retain(|_, holders| *holders > 0);
        self.write(&rules).await
    }

    /// Drops `percent` of the packets in these directions. 0 ends the packet loss.
    ///
    /// # Errors
    /// If the rules cannot be changed.
    pub(crate) async fn lose(&self, directions: &[Direction], percent: u8) -> anyhow::Result<()> {
        let mut rules = self.rules.lock().await;
        for direction in directions {
            rules.lossy.insert(direction.clone(), percent);
        }
        rules.lossy.retain(|_, percent| *percent > 0);
        self.write(&rules).await
    }

    /// Removes all partitions and packet loss.
    ///
    /// # Errors
    /// If the rules cannot be changed.
    pub(crate) async fn heal(&self) -> anyhow::Result<()> {
        let mut rules = self.rules.lock().await;
        *rules = FilterRules::default();
        self.write(&rules).await
    }

    /// Replaces all rules in one transaction.
    async fn write(&self, rules: &FilterRules) -> anyhow::Result<()> {
        let mut script = "table ip jst {}\ndelete table ip jst\ntable ip jst {\n chain forward {\n  \
             type filter hook forward priority 0; policy accept;\n"
            .to_owned();
        for (from, to) in rules.closed.keys() {
            writeln!(script, "  iifname \"{from}\" oifname \"{to}\" drop")?;
        }
        for ((from, to), percent) in &rules.lossy {
            writeln!(script, "  iifname \"{from}\" oifname \"{to}\" numgen random mod 100 < {percent} drop")?;
        }
        script.push_str(" }\n}\n");
        run_with_stdin(&["nft", "-f", "-"], &script).await.map(drop)
    }
}

/// Returns the commands of `ip` that give a host this address and a default route.
fn configure_address(ip: Ipv4Addr) -> String {
    format!("addr add {ip}/30 dev eth0\nroute replace default via {}\n", gateway(ip))
}

/// Returns the router's address in the subnet of a host.
fn gateway(ip: Ipv4Addr) -> Ipv4Addr {
    Ipv4Addr::from_bits(ip.to_bits() - 1)
}

/// Moves the calling thread into a namespace, which its new threads and processes inherit.
///
/// # Errors
/// If the namespace does not exist or cannot be entered.
#[cfg(target_os = "linux")]
pub(crate) fn enter(namespace: &str) -> anyhow::Result<()> {
    use std::os::fd::AsFd as _;

    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

    let path = format!("/run/netns/{namespace}");
    let file = std::fs::File::open(&path).with_context(|| path.clone())?;
    move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).with_context(|| path)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn enter(namespace: &str) -> anyhow::Result<()> {
    anyhow::bail!("cannot enter {namespace}, because network namespaces need Linux")
}

/// Returns both directions between each host of one set and each host of the other.
pub(crate) fn both_directions(some: &[String], others: &[String]) -> Vec<Direction> {
    let there = one_direction(some, others);
    let back = one_direction(others, some);
    there.into_iter().chain(back).collect()
}

/// Returns the directions from each host of one set to each host of the other.
pub(crate) fn one_direction(from: &[String], to: &[String]) -> Vec<Direction> {
    from.iter().flat_map(|from| to.iter().map(|to| (from.clone(), to.clone()))).collect()
}
