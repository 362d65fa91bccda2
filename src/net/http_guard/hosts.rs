//! The allowlist of host names for browser requests, which protects against DNS rebinding.
//!
//! If a page's host name is pointed at this server after the page has loaded, the browser treats its requests
//! as same-origin, and only the `Host` header reveals the attack. IP addresses and `localhost` cannot be
//! rebound.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The host names that are allowed in addition to IP addresses and `localhost`.
#[derive(Clone, Debug)]
pub struct AllowedHosts {
    /// The server's own names.
    own: BTreeSet<String>,
    /// The names that the operator configured. Pages from these hosts may also reach the server under another
    /// name, as happens behind a proxy.
    configured: BTreeSet<String>,
    setting: &'static str,
}

impl AllowedHosts {
    /// Creates the allowlist. Each name may include a port. `setting` is the setting that adds names, for
    /// error messages.
    pub fn new<'a>(
        own: impl IntoIterator<Item = &'a str>,
        configured: impl IntoIterator<Item = &'a str>,
        setting: &'static str,
    ) -> AllowedHosts {
        let name = |text: &'a str| Authority::parse(text).map(|parsed| parsed.host.to_ascii_lowercase());
        let (own, configured) = (own.into_iter().filter_map(name), configured.into_iter().filter_map(name));
        AllowedHosts { own: own.collect(), configured: configured.collect(), setting }
    }

    pub(super) fn allows(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        is_address(&host)
            || host == "localhost"
            || host.ends_with(".localhost")
            || self.own.contains(&host)
            || self.configured.contains(&host)
    }

    pub(super) fn is_configured(&self, host: &str) -> bool {
        self.configured.contains(&host.to_ascii_lowercase())
    }

    pub(super) fn setting(&self) -> &'static str {
        self.setting
    }
}

fn is_address(host: &str) -> bool {
    let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    host.parse::<Ipv4Addr>().is_ok() || ipv6.is_some_and(|ipv6| ipv6.parse::<Ipv6Addr>().is_ok())
}

/// The `host:port` of a request or an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Authority<'a> {
    /// The host. An IPv6 address includes its brackets.
    pub(super) host: &'a str,
    pub(super) port: Option<u16>,
}

impl Authority<'_> {
    pub(super) fn parse(text: &str) -> Option<Authority<'_>> {
        let end = match text.strip_prefix('[') {
            Some(_) => text.find(']')? + 1,
            None => text.find(':').unwrap_or(text.len()),
        };
        let (host, rest) = text.split_at(end);
        let port = match rest {
            "" | ":" => None,
            _ => Some(rest.strip_prefix(':')?.parse().ok()?),
        };
        // A fully qualified name may end with a dot.
        let host = host.strip_suffix('.').unwrap_or(host);
        (!host.is_empty()).then_some(Authority { host, port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_localhost_and_listed_names_are_allowed() {
        let hosts = AllowedHosts::new(["n1", "N1.example.org:5870", "[::1]:5870"], ["jobs.example.org"], "x");
        for known in [
            "127.0.0.1",
            "10.0.0.5",
            "[::1]",
            "localhost",
            "LOCALHOST",
            "a.localhost",
            "n1",
            "n1.example.org",
            "jobs.example.org",
        ] {
            assert!(hosts.allows(known), "{known}");
        }
        for unknown in
            ["evil.example", "n2", "127.0.0.1.evil.example", "localhost.evil.example", "example.org", "1"]
        {
            assert!(!hosts.allows(unknown), "{unknown}");
        }
        assert!(hosts.is_configured("Jobs.Example.org") && !hosts.is_configured("n1"));
    }

    #[test]
    fn a_host_is_read_with_and_without_its_port() {
        let read = |text| Authority::parse(text).map(|read| (read.host, read.port));
        assert_eq!(read("n1:5870"), Some(("n1", Some(5870))));
        assert_eq!(read("n1."), Some(("n1", None)));
        assert_eq!(read("[::1]:80"), Some(("[::1]", Some(80))));
        for wrong in ["", ":80", "n1:port", "[::1", "[::1]x", "n1:80:80"] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }
}
