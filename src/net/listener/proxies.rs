//! Finds the client's address behind trusted reverse proxies.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use ipnet::{IpNet, Ipv6Net};
use tonic::codegen::http::HeaderMap;

/// One address, or a range in CIDR notation. IPv4 is mapped to IPv6, so both forms of an address match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(Ipv6Net);

/// The length of the prefix `::ffff:0:0/96`, which holds the IPv4-mapped addresses.
const MAPPED_PREFIX_BITS: u8 = 96;

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Network, String> {
        let invalid =
            || format!("has {text:?}; expected IP addresses or CIDR ranges, such as 127.0.0.1 or 10.0.0.0/8");
        // The parser of `ipnet` is not used, because it accepts ambiguous addresses such as 010.0.0.0.
        let (address, prefix) =
            text.split_once('/').map_or((text, None), |(left, right)| (left, Some(right)));
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        let network = match prefix {
            Some(prefix) => {
                IpNet::new(address, prefix.parse().map_err(|_| invalid())?).map_err(|_| invalid())?
            }
            None => IpNet::from(address),
        };
        Ok(Network(match network {
            IpNet::V4(network) => {
                Ipv6Net::new_assert(to_ipv6(address), MAPPED_PREFIX_BITS + network.prefix_len())
            }
            IpNet::V6(network) => network,
        }))
    }
}

impl Network {
    pub fn contains(self, address: IpAddr) -> bool {
        self.0.contains(&to_ipv6(address))
    }
}

fn to_ipv6(address: IpAddr) -> Ipv6Addr {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    }
}

/// Returns the last address in `X-Forwarded-For` that a trusted proxy appended, or `peer` if that is not a
/// trusted proxy. Earlier entries are ignored, because the client can forge them. The same is true of other
/// forwarding headers, which most proxies pass on unchanged.
pub fn client_address(peer: IpAddr, headers: &HeaderMap, trusted: &[Network]) -> IpAddr {
    let lists = headers.get_all("x-forwarded-for").iter().rev();
    let mut hops = lists.flat_map(|list| list.as_bytes().rsplit(|byte| *byte == b','));
    let mut client = peer;
    while trusted.iter().any(|network| network.contains(client))
        && let Some(hop) = hops.next().and_then(parse_hop)
    {
        client = hop;
    }
    client
}

/// Parses one entry of the header. Some load balancers append the port to the address.
fn parse_hop(hop: &[u8]) -> Option<IpAddr> {
    let hop = std::str::from_utf8(hop).ok()?.trim();
    hop.parse().or_else(|_| hop.parse().map(|address: SocketAddr| address.ip())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, forwarded_for: &[&str]) -> String {
        let trusted = ["127.0.0.1", "10.0.0.0/8", "fd00::/8"].map(|network| network.parse().unwrap());
        let mut headers = HeaderMap::new();
        for list in forwarded_for {
            headers.append("x-forwarded-for", list.parse().unwrap());
        }
        client_address(peer.parse().unwrap(), &headers, &trusted).to_string()
    }

    #[test]
    fn only_entries_of_trusted_proxies_count() {
        assert_eq!(client("192.0.2.1", &["192.0.2.2"]), "192.0.2.1");
        assert_eq!(client("127.0.0.1", &[]), "127.0.0.1");
        assert_eq!(client("::ffff:127.0.0.1", &["192.0.2.9, 192.0.2.2, 10.1.2.3"]), "192.0.2.2");
        assert_eq!(client("fd00::1", &["192.0.2.9", "[2001:db8::1]:443"]), "2001:db8::1");
        assert_eq!(client("10.0.0.1", &["192.0.2.9, unknown"]), "10.0.0.1");
    }

    #[test]
    fn networks_ignore_host_bits_and_match_both_forms_of_an_ipv4_address() {
        for (network, address, expected) in [
            ("10.1.2.3/8", "10.0.0.0", true),
            ("10.1.2.3/8", "11.0.0.0", false),
            ("10.0.0.0/008", "::ffff:10.255.255.255", true),
            ("::ffff:10.0.0.0/104", "10.0.0.1", true),
            ("::/0", "192.0.2.1", true),
            ("0.0.0.0/0", "2001:db8::1", false),
        ] {
            let is_contained = network.parse::<Network>().unwrap().contains(address.parse().unwrap());
            assert_eq!(is_contained, expected, "{address} in {network}");
        }
    }

    #[test]
    fn invalid_networks_are_rejected() {
        for invalid in ["", "localhost", "10.0.0.0/33", "10.0.0.0/", "::/129", "010.0.0.0/8"] {
            assert!(invalid.parse::<Network>().is_err(), "{invalid}");
        }
        assert!("::/0".parse::<Network>().unwrap().contains("2001:db8::1".parse().unwrap()));
    }
}
