//! Networking that is not specific to jobs: TLS, listeners, HTTP request guards, the outgoing HTTP client and the
//! OpenID Connect client.

#[cfg(feature = "cli")]
pub mod http_client;
pub mod http_guard;
#[cfg(feature = "node")]
pub mod listener;
#[cfg(feature = "server")]
pub mod oidc;
pub mod rejection_log;
pub mod tls;
