//! Reads and sets the console's cookies.

use axum::http::header::COOKIE;
use axum::http::{HeaderMap, HeaderValue};
use raftsman_domain::{Millis, Role};
use raftsman_jobtracker::JobTracker;
use raftsman_net::tls::Mode;

/// Holds the console's token or login session.
pub(crate) const TOKEN: &str = "raftsman-token";
/// Present from a logout until the next login. The provider still has its own session, and must not let the next person
/// at this browser reuse it.
pub(crate) const LOGGED_OUT: &str = "raftsman-logged-out";
/// The console's script sets it to the role that a person with several roles has chosen.
const ROLE: &str = "raftsman-role";

/// Returns the name and value of each cookie, oldest first.
pub(crate) fn all(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    // Other applications on the same host may set cookies that are not ASCII.
    let pairs = headers.get_all(COOKIE).iter().flat_map(|list| list.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(|pair| std::str::from_utf8(pair).ok()?.trim().split_once('='))
}

pub(crate) fn get<'a>(headers: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    all(headers).find(|(name, value)| *name == wanted && !value.is_empty()).map(|(_, value)| value)
}

pub(crate) fn preferred_role(headers: &HeaderMap) -> Option<Role> {
    get(headers, ROLE)?.parse().ok()
}

/// The requests with which a browser sends a cookie.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SameSite {
    Strict,
    /// Includes navigations from another site, such as the return from the provider.
    Lax,
}

/// Builds `Set-Cookie` values for cookies that scripts cannot read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CookieWriter {
    /// Whether the browser uses TLS. It sends cookies to all ports of a host, so they are then marked `Secure`.
    pub(crate) is_secure: bool,
}

impl CookieWriter {
    /// For a browser that may be connected directly to the client port.
    pub(crate) fn for_port(tracker: &JobTracker) -> CookieWriter {
        CookieWriter { is_secure: tracker.options().tls.clients == Mode::Require }
    }

    /// The name and the value must be visible ASCII without `;`.
    pub(crate) fn set(self, name: &str, value: &str, lifetime: Millis, same_site: SameSite) -> HeaderValue {
        let (seconds, secure) = (lifetime.get().div_ceil(1000), if self.is_secure { "; Secure" } else { "" });
        let text =
            format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite={same_site:?}{secure}");
        HeaderValue::try_from(text).unwrap_or_else(|_| HeaderValue::from_static(""))
    }

    pub(crate) fn remove(self, name: &str) -> HeaderValue {
        self.set(name, "", Millis::ZERO, SameSite::Strict)
    }
}
