//! Finds the client's address behind trusted reverse proxies.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use tonic::codegen::http::HeaderMap;

/// One address, or a range in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    /// The address as IPv6. IPv4 addresses are mapped.
    address: u128,
    host_bits: u32,
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Network, String> {
        let invalid =
            || format!("has {text:?}; expected IP addresses or CIDR ranges, such as 127.0.0.1 or 10.0.0.0/8");
        let (address, prefix) =
            text.split_once('/').map_or((text, None), |(left, right)| (left, Some(right)));
        let address: IpAddr = address.parse().map_err(|_| invalid())?;
        let width: u32 = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Ok(width), str::parse).map_err(|_| invalid())?;
        Ok(Network { address: bits(address), host_bits: width.checked_sub(prefix).ok_or_else(invalid)? })
    }
}

impl Network {
    pub(crate) fn contains(self, address: IpAddr) -> bool {
        (self.address ^ bits(address)).checked_shr(self.host_bits).unwrap_or(0) == 0
    }
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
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
    fn invalid_networks_are_rejected() {
        for invalid in ["", "localhost", "10.0.0.0/33", "10.0.0.0/", "::/129"] {
            assert!(invalid.parse::<Network>().is_err(), "{invalid}");
        }
        assert!("::/0".parse::<Network>().unwrap().contains("2001:db8::1".parse().unwrap()));
    }
}
