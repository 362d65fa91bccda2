//! Protects against cross-site request forgery (CSRF): decides from the headers whether a browser sent a
//! request, and for which origin. Pure.
//!
//! A web page cannot set `Origin`, which browsers send with everything except plain GETs, or
//! `Sec-Fetch-Site`, which they send to loopback addresses and over HTTPS. A GET over plain HTTP to another
//! host has neither, so a real visit cannot be distinguished from an image embedded in another site. Such a
//! request is read-only. It is recognized as a browser request by `Accept-Language`, which a page cannot
//! remove.

use std::fmt;

use axum::http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN};
use axum::http::{HeaderMap, Method, Uri};

use super::hosts::{AllowedHosts, Authority};

const SITE: &str = "sec-fetch-site";
const MODE: &str = "sec-fetch-mode";
const DESTINATION: &str = "sec-fetch-dest";

/// The access that a request has, based on its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OriginAccess {
    /// The request comes from a client other than a browser, or from a same-origin page.
    ReadWrite,
    /// The request must not change anything. Another site may have made the browser send it, but cannot read
    /// the response.
    ReadOnly,
}

/// The reason why a browser's request is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum OriginError {
    /// The `Host` header is not an allowed name for this server.
    Host { name: String, setting: &'static str },
    /// The request comes from a page of another origin, or the browser did not specify the origin.
    CrossOrigin(String),
}

impl fmt::Display for OriginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OriginError::Host { name, setting } => {
                write!(
                    f,
                    "host name {name:?} is not allowed for browser requests; to allow it, add it \
                 to {setting}"
                )
            }
            OriginError::CrossOrigin(from) => {
                write!(f, "cross-origin browser requests are not allowed on this port ({from})")
            }
        }
    }
}

pub(super) fn check_origin(
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
    hosts: &AllowedHosts,
) -> Result<OriginAccess, OriginError> {
    if !is_browser(headers) {
        return Ok(OriginAccess::ReadWrite);
    }
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = text(HOST.as_str()).or_else(|| uri.authority().map(|authority| authority.as_str()));
    let host = host.unwrap_or_default();
    let target = Authority::parse(host).filter(|target| hosts.allows(target.host));
    let target =
        target.ok_or_else(|| OriginError::Host { name: host.to_owned(), setting: hosts.setting() })?;
    let is_read = [Method::GET, Method::HEAD].contains(method);
    match (text(ORIGIN.as_str()), text(SITE)) {
        (Some(origin), _) if is_allowed_origin(origin, target, hosts) => Ok(OriginAccess::ReadWrite),
        (Some(origin), _) => Err(OriginError::CrossOrigin(format!("Origin: {origin}"))),
        // The request is same-origin, or the user typed the URL or used a bookmark.
        (None, Some("same-origin" | "none")) => Ok(OriginAccess::ReadWrite),
        // The user followed a link. The linking page cannot read the response.
        (None, Some(_))
            if is_read && text(MODE) == Some("navigate") && text(DESTINATION) == Some("document") =>
        {
            Ok(OriginAccess::ReadOnly)
        }
        (None, Some(site)) => Err(OriginError::CrossOrigin(format!("Sec-Fetch-Site: {site}"))),
        (None, None) if is_read => Ok(OriginAccess::ReadOnly),
        (None, None) => Err(OriginError::CrossOrigin("no Origin header".into())),
    }
}

/// Returns whether a browser sent the request. Node.js's `fetch` sends a mode and a language like a browser,
/// but no `Sec-Fetch-Site`, which browsers always send together with a mode.
fn is_browser(headers: &HeaderMap) -> bool {
    let has = |name: &str| headers.contains_key(name);
    has(ORIGIN.as_str()) || has(SITE) || (has(ACCEPT_LANGUAGE.as_str()) && !has(MODE))
}

fn is_allowed_origin(origin: &str, target: Authority<'_>, hosts: &AllowedHosts) -> bool {
    let (port, authority) = match origin.split_once("://") {
        Some(("http", authority)) => (80, authority),
        Some(("https", authority)) => (443, authority),
        // The origin `null` is a sandboxed page or a local file.
        Some(_) | None => return false,
    };
    let Some(from) = Authority::parse(authority) else { return false };
    let same = from.host.eq_ignore_ascii_case(target.host)
        && from.port.unwrap_or(port) == target.port.unwrap_or(port);
    same || hosts.is_configured(from.host)
}

#[cfg(test)]
mod tests;
