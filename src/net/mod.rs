//! Networking that is not specific to jobs: TLS, listeners, HTTP request guards and the outgoing HTTP client.

#[cfg(feature = "cli")]
pub(crate) mod http_client;
pub(crate) mod http_guard;
#[cfg(feature = "node")]
pub mod listener;
pub mod rejection_log;
pub mod tls;
