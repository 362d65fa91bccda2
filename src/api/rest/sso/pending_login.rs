//! A login between its start and its callback. It is stored in a cookie, so any JobTracker can finish it, and an
//! unauthenticated request allocates nothing in the cluster. Each login has its own cookie, so tabs do not interfere.

use axum::http::{HeaderMap, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use raftsman_domain::{Millis, TokenId};
use raftsman_jobtracker::sso::ConsoleUrl;
use raftsman_net::oidc::Attempt;
use reqwest::Url;

use crate::auth::cookies::{self, CookieWriter, SameSite};

const COOKIE_PREFIX: &str = "raftsman-login-";
/// Browsers do not let other hosts of the domain set a cookie with this prefix. It requires TLS.
const HOST_ONLY_PREFIX: &str = "__Host-";
/// Enough time to reset a password or to enrol a second factor.
const LIFETIME: Millis = Millis::from_secs(30 * 60);
/// Together, these two limits keep the cookies well below the 8 KiB that nginx allows for a header.
const PENDING_MAX: usize = 4;
const RETURN_BYTES_MAX: usize = 768;

pub(super) struct PendingLogin<'a> {
    pub(super) attempt: Attempt,
    pub(super) console: &'a ConsoleUrl,
    /// The page to open after the login, as a path below the console's URL.
    pub(super) return_to: String,
    /// The session that the browser had when the login began. Its cookie is not sent to the callback.
    pub(super) replaces: Option<TokenId>,
}

impl<'a> PendingLogin<'a> {
    /// Returns `None` unless `return_to` is a page of the console.
    pub(super) fn begin(console: &'a ConsoleUrl, return_to: &str) -> Option<PendingLogin<'a>> {
        let return_to = console_page(console, return_to)?;
        let return_to = if return_to.len() <= RETURN_BYTES_MAX { return_to } else { "/".into() };
        Some(PendingLogin { attempt: Attempt::begin(), console, return_to, replaces: None })
    }

    /// Finds the login with this state among the browser's cookies.
    pub(super) fn resume(
        consoles: &'a [ConsoleUrl],
        headers: &HeaderMap,
        state: &str,
    ) -> Option<PendingLogin<'a>> {
        let mut found = cookies::all(headers).filter_map(|(name, value)| {
            let [secret, replaces, rest] = value.split('.').collect::<Vec<_>>().try_into().ok()?;
            let rest = String::from_utf8(URL_SAFE_NO_PAD.decode(rest).ok()?).ok()?;
            let (redirect_url, return_to) = rest.split_once(' ')?;
            let console = consoles.iter().find(|console| console.redirect_url().as_str() == redirect_url)?;
            let return_to = console_page(console, return_to)?;
            let login = PendingLogin {
                attempt: Attempt::resume(secret)?,
                console,
                return_to,
                replaces: TokenId::new(replaces).ok(),
            };
            (login.cookie_name() == name).then_some(login)
        });
        found.find(|login| login.attempt.state() == state)
    }

    /// Returns the cookie that stores this login, and those that remove the browser's oldest logins.
    pub(super) fn store(&self, headers: &HeaderMap) -> Vec<HeaderValue> {
        let is_login = |name: &&str| name.trim_start_matches(HOST_ONLY_PREFIX).starts_with(COOKIE_PREFIX);
        let earlier: Vec<&str> = cookies::all(headers).map(|(name, _)| name).filter(is_login).collect();
        let rest = URL_SAFE_NO_PAD.encode(format!("{} {}", self.console.redirect_url(), self.return_to));
        let replaces = self.replaces.as_ref().map_or("", TokenId::as_str);
        let value = format!("{}.{replaces}.{rest}", self.attempt.reveal());
        let own = self.cookies().set(&self.cookie_name(), &value, LIFETIME, SameSite::Lax);
        let surplus = earlier.iter().rev().skip(PENDING_MAX - 1).map(|name| self.cookies().remove(name));
        [own].into_iter().chain(surplus).collect()
    }

    pub(super) fn remove(&self) -> HeaderValue {
        self.cookies().remove(&self.cookie_name())
    }

    pub(super) fn cookies(&self) -> CookieWriter {
        CookieWriter { is_secure: self.console.redirect_url().scheme() == "https" }
    }

    fn cookie_name(&self) -> String {
        let prefix = if self.cookies().is_secure { HOST_ONLY_PREFIX } else { "" };
        format!("{prefix}{COOKIE_PREFIX}{:.12}", self.attempt.state())
    }
}

/// Normalizes a path as a browser would, and returns it if it stays among the console's pages. The legacy commands
/// are excluded because a GET request to them can change jobs.
fn console_page(console: &ConsoleUrl, path: &str) -> Option<String> {
    let is_plain = path.starts_with('/') && !path.contains(char::is_control);
    let url = Url::parse(&console.join(path)).ok().filter(|_| is_plain)?;
    let page = url.as_str().strip_prefix(&console.join("/"))?;
    let is_page = !["/", "-/", "sso/"].iter().any(|other| page.starts_with(other));
    is_page.then(|| format!("/{page}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn return_url_cannot_leave_the_console() {
        let url = Url::parse("https://jobs.example/tools/sso/callback").unwrap();
        let console = ConsoleUrl::from_redirect_url(url).unwrap();
        for (path, expected) in [
            ("/", "/"),
            ("/jobs/42.0/runs/3", "/jobs/42.0/runs/3"),
            ("/jobs?q=a b&next=//x#log", "/jobs?q=a%20b&next=//x#log"),
        ] {
            assert_eq!(console_page(&console, path).as_deref(), Some(expected));
        }
        for path in [
            "",
            "https://other.example/",
            "//other.example",
            "/\\other.example",
            "/\t/other.example",
            "/.//other.example",
            "@other.example",
            ".other.example",
            "javascript:alert(1)",
            "/../admin",
            "/%2e%2e/admin",
            "/jobs\r\nset-cookie: a=b",
            "/x/../-/jobCancel",
            "/sso/login",
        ] {
            assert_eq!(console_page(&console, path), None, "{path:?}");
        }
    }
}
