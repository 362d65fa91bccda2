//! The outgoing HTTP client, shared by the HTTP runner, alarm webhooks, single sign-on and the trace exporter.
//!
//! With [`client`], each request uses its own connection. A server may close a pooled connection while the next request is
//! being written to it, which leaves the outcome of that request unknown. The cost is one connect per
//! request, plus a TLS handshake that is resumed after the first.
//!
//! Redirects are not followed. Following one would turn a POST into a GET without a body, and could mistake a
//! login page for a success.

mod self_signed;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;

use reqwest::header::{CONNECTION, HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, Url};
use rustls::{ClientConfig, RootCertStore};

use crate::tls::{provider, roots};

pub use crate::tls::Trust;

/// Whether a request may go through a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyPolicy {
    Never,
    /// Follows `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`, except for requests to the local
    /// host.
    Environment,
}

/// Returns a client builder for requests to `url`.
///
/// # Errors
/// Fails if the root certificates cannot be read or there are none.
pub fn client(url: &Url, trust: &Trust, proxies: ProxyPolicy) -> anyhow::Result<ClientBuilder> {
    // `Connection: close` makes the server close first. Otherwise the local ports would stay in TIME_WAIT for
    // a minute and run out at a few hundred requests per second.
    let headers = HeaderMap::from_iter([(CONNECTION, HeaderValue::from_static("close"))]);
    Ok(pooling_client(url, trust, proxies)?.pool_max_idle_per_host(0).default_headers(headers))
}

/// Like [`client`], but reuses connections. The caller must handle a request that fails on a stale one.
///
/// # Errors
/// Fails if the root certificates cannot be read or there are none.
pub fn pooling_client(url: &Url, trust: &Trust, proxies: ProxyPolicy) -> anyhow::Result<ClientBuilder> {
    // Plain HTTP needs no root certificates, and must also work on a system that has none.
    let roots = Arc::new(if url.scheme() == "https" { roots(trust)? } else { RootCertStore::empty() });
    let mut tls = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(Arc::clone(&roots))
        .with_no_client_auth();
    if let Trust::File(file) | Trust::SystemAndFile(file) = trust
        && !roots.is_empty()
    {
        tls.dangerous().set_certificate_verifier(Arc::new(self_signed::Verifier::new(roots, file)?));
    }
    let client = ClientBuilder::new().tls_backend_preconfigured(tls).redirect(Policy::none());
    Ok(if proxies == ProxyPolicy::Never || is_localhost(url) { client.no_proxy() } else { client })
}

/// Reads a body until it ends or exceeds `bytes_max`. A longer result means that the body is incomplete.
#[cfg(feature = "server")]
pub async fn read_limited(response: &mut reqwest::Response, bytes_max: usize) -> reqwest::Result<Vec<u8>> {
    let mut body = Vec::new();
    while body.len() <= bytes_max
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Whether the URL has a loopback address, or a name that is reserved for the local host.
pub fn is_localhost(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => host == "localhost" || host.ends_with(".localhost"),
    }
}
