//! Sends requests to the provider, with limits on their time and on the size of responses.

use std::time::Duration;

use reqwest::header::{ACCEPT, HeaderMap};
use reqwest::{Method, RequestBuilder, StatusCode, Url};
use serde::de::DeserializeOwned;

use super::{OidcError, Registration};
use crate::http_client::{self, ProxyPolicy, Trust};

/// A person waits for up to four requests in a row, and proxies commonly give up after a minute.
const TIMEOUT: Duration = Duration::from_secs(8);
/// Far more than a key set, or a token with thousands of groups.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Whether secrets may be sent to `url`: it uses TLS, or it is on this host.
pub fn is_protected(url: &Url) -> bool {
    url.scheme() == "https" || (url.scheme() == "http" && http_client::is_localhost(url))
}

pub(super) struct Response {
    /// The URL of the request, without its query.
    pub(super) url: Url,
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Response {
    /// Whether the provider reports that it is failing or overloaded.
    pub(super) fn is_outage(&self) -> bool {
        self.status.is_server_error() || self.status == StatusCode::TOO_MANY_REQUESTS
    }

    /// Parses a successful response. `content` names what it should contain.
    pub(super) fn json<T: DeserializeOwned>(&self, content: &str, fix: &str) -> Result<T, OidcError> {
        let Response { url, status, .. } = self;
        if !status.is_success() {
            let fix = if self.is_outage() { "check the provider, and try again later" } else { fix };
            return Err(OidcError::provider(
                format!("{url} returned HTTP {status} instead of {content}"),
                fix,
            ));
        }
        serde_json::from_slice(&self.body).map_err(|error| {
            // The messages for wrong types quote the value, which could be a token.
            let detail = Some(error.to_string()).filter(|detail| detail.starts_with("missing field"));
            let detail = detail.unwrap_or_else(|| "it is not the expected JSON".into());
            OidcError::provider(format!("{url} did not return {content} ({detail})"), fix)
        })
    }
}

pub(super) async fn get(registration: &Registration, url: &Url) -> Result<Response, OidcError> {
    send(registration, Method::GET, url, |request| request).await
}

/// Sends one request, which `complete` can add to. Redirects are not followed.
pub(super) async fn send(
    registration: &Registration,
    method: Method,
    url: &Url,
    complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
) -> Result<Response, OidcError> {
    let mut shown = url.clone();
    shown.set_query(None);
    let unreachable = |error: reqwest::Error| {
        let error = anyhow::Error::new(error.without_url());
        let cause = error.root_cause().to_string();
        let fix = match cause.contains("certificate") {
            true if cause.contains("not valid for") => {
                "give it a certificate with this host as a subject alternative name"
            }
            true if cause.contains("expired") => "renew its certificate",
            true if registration.ca_file.is_some() => {
                "check that sso.ca_file holds the CA that issued its certificate, or the certificate itself if that is self-signed"
            }
            true => "check its certificate, and add a private CA to sso.ca_file",
            false if cause.contains("corrupt message") => "check that this port uses TLS",
            false => "check that it is running and that the JobTrackers can reach it",
        };
        OidcError::provider(format!("cannot reach {shown}: {cause}"), fix)
    };
    let request = client(registration, url).await?.request(method, url.clone());
    let mut response =
        complete(request.header(ACCEPT, "application/json")).send().await.map_err(unreachable)?;
    let body = http_client::read_limited(&mut response, RESPONSE_BYTES_MAX).await.map_err(unreachable)?;
    if body.len() > RESPONSE_BYTES_MAX {
        let problem = format!("the response of {shown} is larger than {RESPONSE_BYTES_MAX} bytes");
        return Err(OidcError::provider(problem, "check sso.issuer"));
    }
    Ok(Response { url: shown, status: response.status(), headers: response.headers().clone(), body })
}

/// The root certificates are read for each request, so a changed file needs no restart.
async fn client(registration: &Registration, url: &Url) -> Result<reqwest::Client, OidcError> {
    let (trust, url) =
        (registration.ca_file.clone().map_or(Trust::System, Trust::SystemAndFile), url.clone());
    let build = move || -> anyhow::Result<reqwest::Client> {
        let builder = http_client::client(&url, &trust, ProxyPolicy::Environment)?;
        Ok(builder.timeout(TIMEOUT).user_agent("raftsman").build()?)
    };
    let built = tokio::task::spawn_blocking(build).await.unwrap_or_else(|stopped| Err(stopped.into()));
    built.map_err(|error| {
        OidcError::provider(format!("cannot load the root certificates: {error:#}"), "check sso.ca_file")
    })
}
