//! The outgoing HTTP client, shared by the HTTP runner, alarm webhooks, single sign-on and the trace exporter.
//!
//! With [`client`], each request uses its own connection. A server may close a pooled connection while the next request is
//! being written to it, which leaves the outcome of that request unknown. The cost is one connect per
//! request, plus a TLS handshake that is resumed after the first.
//!
//! Redirects are not followed. Following one would turn a POST into a GET without a body, and could mistake a
//! login page for a success.
//!
//! A response is read as leniently as curl reads it, because rejecting one makes its caller repeat work that was done.

mod self_signed;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;

use hyper::body::Bytes;
use reqwest::header::{CONNECTION, CONTENT_LENGTH, HeaderMap, HeaderValue, TRANSFER_ENCODING};
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, Response, Url};
use rustls::{ClientConfig, RootCertStore};

use crate::tls::{provider, roots};

pub use crate::tls::Trust;

/// Discord and common firewall rules refuse a request without one.
const USER_AGENT: &str = concat!("raftsman/", env!("CARGO_PKG_VERSION"));
/// The most headers of a response. A server that sets many cookies exceeds the library's default of 100.
const RESPONSE_HEADERS_MAX: usize = 1000;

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
    let client = ClientBuilder::new()
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .user_agent(USER_AGENT)
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .http1_max_headers(RESPONSE_HEADERS_MAX);
    Ok(if proxies == ProxyPolicy::Never || is_localhost(url) { client.no_proxy() } else { client })
}

/// Reads the next part of a body. One that has no length ends with its connection, also if the server omits TLS's
/// `close_notify`.
///
/// # Errors
/// Fails if the connection breaks, or ends before a body that has a length or chunks is complete.
pub async fn next_chunk(response: &mut Response) -> reqwest::Result<Option<Bytes>> {
    let read = response.chunk().await;
    let Err(error) = &read else { return read };
    let is_chunked = response
        .headers()
        .get_all(TRANSFER_ENCODING)
        .iter()
        .any(|codings| codings.as_bytes().to_ascii_lowercase().trim_ascii_end().ends_with(b"chunked"));
    let has_length = is_chunked || response.headers().contains_key(CONTENT_LENGTH);
    if !has_length && has_io_error(error, ErrorKind::UnexpectedEof) { Ok(None) } else { read }
}

/// Whether the server sent something that is not a valid response, so it may have processed the request.
pub fn is_unreadable_response(error: &reqwest::Error) -> bool {
    has_io_error(error, ErrorKind::InvalidData)
        || anyhow::Chain::new(error).any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_parse))
}

/// Reads a body until it ends or exceeds `bytes_max`. A longer result means that the body is incomplete.
#[cfg(feature = "server")]
pub async fn read_limited(response: &mut Response, bytes_max: usize) -> reqwest::Result<Vec<u8>> {
    let mut body = Vec::new();
    while body.len() <= bytes_max
        && let Some(chunk) = next_chunk(response).await?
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

fn has_io_error(error: &reqwest::Error, kind: ErrorKind) -> bool {
    anyhow::Chain::new(error)
        .any(|cause| cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == kind))
}
