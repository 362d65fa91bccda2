//! The options of single sign-on.

use axum::http::HeaderName;
use raftsman_domain::Millis;
use raftsman_net::listener::Network;
use raftsman_net::oidc::Registration;
use reqwest::Url;

use super::role_map::RoleMap;

/// The path of the redirect URL below the console's URL.
pub const CALLBACK_PATH: &str = "/sso/callback";
/// The path at which the login page learns how a person can log in.
pub const OPTIONS_PATH: &str = "/sso/options";

#[derive(Clone, Debug)]
pub struct SsoOptions {
    pub source: IdentitySource,
    pub roles: RoleMap,
    /// Whom a person without access should ask.
    pub contact: String,
    pub session_lifetime: Millis,
}

/// The system that authenticates people.
#[derive(Clone, Debug)]
pub enum IdentitySource {
    Oidc(OidcOptions),
    Proxy(ProxyOptions),
}

#[derive(Clone, Debug)]
pub struct OidcOptions {
    pub registration: Registration,
    /// The URLs under which browsers reach the console. There is at least one.
    pub consoles: Vec<ConsoleUrl>,
    pub groups_claim: String,
    pub name_claims: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct ProxyOptions {
    /// The peers whose identity headers are trusted.
    pub addresses: Vec<Network>,
    pub user_header: HeaderName,
    pub groups_header: Option<HeaderName>,
    /// Where the browser goes to log out of the proxy; may be empty.
    pub logout_url: String,
}

/// A URL of the console, known from its redirect URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleUrl(Url);

impl ConsoleUrl {
    /// Returns `None` unless the URL's path ends with [`CALLBACK_PATH`].
    pub fn from_redirect_url(url: Url) -> Option<ConsoleUrl> {
        url.as_str().ends_with(CALLBACK_PATH).then_some(ConsoleUrl(url))
    }

    pub fn redirect_url(&self) -> &Url {
        &self.0
    }

    /// Appends a path that starts with a slash.
    pub fn join(&self, path: &str) -> String {
        format!("{}{path}", self.0.as_str().strip_suffix(CALLBACK_PATH).unwrap_or_default())
    }
}

impl SsoOptions {
    pub fn oidc(&self) -> Option<&OidcOptions> {
        match &self.source {
            IdentitySource::Oidc(oidc) => Some(oidc),
            IdentitySource::Proxy(_) => None,
        }
    }

    pub fn proxy(&self) -> Option<&ProxyOptions> {
        match &self.source {
            IdentitySource::Proxy(proxy) => Some(proxy),
            IdentitySource::Oidc(_) => None,
        }
    }
}
