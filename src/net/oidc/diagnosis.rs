//! Tests the settings against the provider without logging a person in, for `raftsman doctor`.
//!
//! A check fails only on evidence. If a response proves nothing, the check passes and says so.

use futures_util::future::join_all;
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::Url;
use reqwest::header::{DATE, HeaderName, LOCATION};

use super::discovery::{self, Metadata};
use super::error::describe_oauth_error;
use super::http::{self, Response};
use super::id_token::{self, CLOCK_FIX, CLOCK_SKEW_SECONDS_MAX};
use super::provider::{authorization_url, redeem, token_rejection};
use super::{Attempt, Cause, OidcError, Prompt, Registration};

/// The errors with which a provider responds to a valid request from a person who is not logged in.
const NOT_LOGGED_IN: [&str; 4] =
    ["login_required", "interaction_required", "consent_required", "account_selection_required"];

/// The result of one check.
#[derive(Clone, Debug)]
pub struct Finding {
    pub check: &'static str,
    /// What was found if the check passed.
    pub result: Result<String, OidcError>,
}

/// Runs all checks. Each redirect URL comes with a URL on the same console, whose response mentions the redirect URL.
pub async fn diagnose(registration: &Registration, consoles: &[(String, Url)]) -> Vec<Finding> {
    let metadata = match discovery::discover(registration).await {
        Ok(metadata) => metadata,
        Err(error) => return vec![Finding { check: "issuer", result: Err(error) }],
    };
    let (attempt, first) = (Attempt::begin(), consoles.first().map_or("", |(redirect_url, _)| redirect_url));
    let (keys, redeemed, registered, reached) = tokio::join!(
        id_token::fetch_keys(registration, &metadata),
        redeem(registration, &metadata, &attempt, first, "raftsman-doctor"),
        join_all(consoles.iter().map(|(url, _)| check_registered(registration, &metadata, url))),
        join_all(consoles.iter().map(|(url, probe)| check_leads_to_console(registration, url, probe))),
    );
    let issuer = &registration.issuer;
    let keys =
        keys.map(|keys| format!("{issuer} matches its discovery document; signing keys: {}", keys.len()));
    let mut findings = vec![Finding { check: "issuer", result: keys }];
    // The clock is read from this response, because no cache serves a POST.
    findings
        .extend(redeemed.iter().map(|response| Finding { check: "clock", result: check_clock(response) }));
    findings.push(Finding { check: "client", result: redeemed.and_then(|response| check_client(&response)) });
    findings.extend(registered.into_iter().zip(reached).map(|(registered, reached)| Finding {
        check: "redirect URL",
        result: registered.and_then(|registered| Ok(format!("{registered}; {}", reached?))),
    }));
    findings
}

fn check_clock(response: &Response) -> Result<String, OidcError> {
    let date = header(response, DATE).and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
    let Some(date) = date else {
        return Ok("not checked, because the provider does not send its time".into());
    };
    let ahead = Timestamp::now().as_second() - date.as_second();
    if ahead.unsigned_abs() <= CLOCK_SKEW_SECONDS_MAX {
        return Ok(format!("the clock differs from the provider's by {} s", ahead.abs()));
    }
    let direction = if ahead > 0 { "ahead of" } else { "behind" };
    let problem = format!(
        "the clock is {} s {direction} the provider's, and logins tolerate {CLOCK_SKEW_SECONDS_MAX} s",
        ahead.abs()
    );
    Err(OidcError::provider(problem, CLOCK_FIX))
}

/// The code is invalid. Most providers authenticate the client before they look at the code.
fn check_client(response: &Response) -> Result<String, OidcError> {
    match token_rejection(response) {
        Some(error) if error.cause == Cause::Login => {
            Ok("the provider does not reject the credentials".into())
        }
        Some(error) => Err(error),
        None => {
            let problem =
                format!("{} returned HTTP {} instead of an OAuth error", response.url, response.status);
            Err(OidcError::provider(problem, "check the provider and any proxy in front of it"))
        }
    }
}

/// A provider sends the error of a silent login to a registered redirect URL, and never to any other.
async fn check_registered(
    registration: &Registration,
    metadata: &Metadata,
    redirect_url: &str,
) -> Result<String, OidcError> {
    let url = authorization_url(registration, metadata, &Attempt::begin(), redirect_url, Prompt::Never);
    let response = http::get(registration, &url).await?;
    let location = header(&response, LOCATION).and_then(|location| url.join(location).ok());
    if let Some(location) = location.as_ref().filter(|location| location.as_str().starts_with(redirect_url)) {
        let parameter = |name| location.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value);
        let Some(error) = parameter("error").filter(|error| !NOT_LOGGED_IN.contains(&error.as_ref())) else {
            return Ok(format!("the provider accepts {redirect_url}"));
        };
        let error = describe_oauth_error(&error, parameter("error_description").as_deref());
        let fix = "check sso.scopes, and that the client may use the authorization code flow";
        return Err(OidcError::provider(format!("the provider rejects logins with {error}"), fix));
    }
    // Google redirects to its error page instead of responding with it.
    if response.status.is_client_error() || location.is_some_and(|location| location.path().contains("error"))
    {
        let problem =
            format!("the provider rejects {redirect_url} for the client {:?}", registration.client_id);
        let fix = "register exactly this URL at the provider, or correct sso.redirect_urls or sso.client_id";
        return Err(OidcError::provider(problem, fix));
    }
    Ok(format!(
        "the provider's response (HTTP {}) does not show whether it accepts {redirect_url}",
        response.status
    ))
}

/// JobTrackers need not be able to reach the console's public URL, so only a wrong response is a failure.
async fn check_leads_to_console(
    registration: &Registration,
    redirect_url: &str,
    probe: &Url,
) -> Result<String, OidcError> {
    let unknown = |why: String| {
        format!("check in a browser that it leads to the console, because this JobTracker {why}")
    };
    let response = match http::get(registration, probe).await {
        Ok(response) => response,
        Err(error) => return Ok(unknown(error.problem)),
    };
    match response.status.as_u16() {
        200 if String::from_utf8_lossy(&response.body).contains(redirect_url) => {
            Ok("it leads to the console".into())
        }
        200 | 404 => Err(OidcError::provider(
            format!("{redirect_url} does not lead to a JobTracker with these settings"),
            "correct the host, port and path prefix in sso.redirect_urls",
        )),
        status => Ok(unknown(format!("gets HTTP {status} there"))),
    }
}

fn header(response: &Response, name: HeaderName) -> Option<&str> {
    response.headers.get(name)?.to_str().ok()
}
