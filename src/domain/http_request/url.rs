//! Checks and shortens the URL of a request.
//!
//! The check rejects everything that URL parsers repair in different ways, such as backslashes and tabs, so the host that
//! people are shown is the host that a TaskTracker calls.

use std::net::Ipv6Addr;

/// The longest URL in bytes. Common servers reject longer request lines.
const URL_BYTES_MAX: usize = 8 << 10;

/// Describes why a URL is invalid.
pub(super) fn check(url: &str) -> Result<(), String> {
    if url.len() > URL_BYTES_MAX {
        return Err(format!(
            "has {} bytes, and the limit is {URL_BYTES_MAX}; send the data as a body",
            url.len()
        ));
    }
    let is_http = |scheme: &str| ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known));
    let Some((_, authority)) = origin(url).split_once("://").filter(|(scheme, _)| is_http(scheme)) else {
        return Err(
            "does not start with https:// or http://; write a URL such as https://shop.example/refresh"
                .into(),
        );
    };
    if url.contains(|c: char| c.is_whitespace() || c.is_control() || c == '\\') {
        return Err(
            "has a space, a backslash or a control character; percent-encode it, such as %20 for a space"
                .into(),
        );
    }
    if authority.contains('@') {
        return Err(
            "has a user or password, which every reader of the job would see; use basic_auth with a secret"
                .into(),
        );
    }
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (authority, None),
    };
    if !is_host(host) {
        return Err("has no valid host; write a name or an IP address after the //".into());
    }
    let is_port = |port: &str| !port.starts_with('+') && port.parse::<u16>().is_ok_and(|port| port > 0);
    if !port.is_none_or(is_port) {
        return Err("has an invalid port; write a number from 1 to 65535".into());
    }
    Ok(())
}

pub(super) fn without_query(url: &str) -> &str {
    &url[..url.find(['?', '#']).unwrap_or(url.len())]
}

pub(super) fn origin(url: &str) -> &str {
    let url = without_query(url);
    let host_start = url.find("://").map_or(0, |at| at + "://".len());
    url[host_start..].find('/').map_or(url, |length| &url[..host_start + length])
}

fn is_host(host: &str) -> bool {
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(|c| c.is_alphanumeric() || "-._".contains(c)),
    }
}
