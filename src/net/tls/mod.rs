//! TLS for listeners and outgoing connections, using rustls with ring.
//!
//! A listener detects TLS from the first byte, and a client detects whether the response is TLS. The four
//! modes therefore let a cluster move from plain text to TLS one process at a time, without downtime. Files
//! are reloaded when they change. Browser origin checks are in `front`, and requests to external services are
//! in `http_client`.

#[cfg(feature = "cli")]
pub mod ca;
mod counted;
mod dial;
#[cfg(feature = "cli")]
mod expiry;
mod files;
mod handshake_error;
mod names;
pub(crate) mod pem;
mod port;
mod resolver;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod trust;
#[cfg(feature = "server")]
mod verify;

#[cfg(feature = "cli")]
use expiry::days_valid;
#[cfg(feature = "cli")]
pub use expiry::earlier_expiry_of_ca;

pub use counted::Counted;
pub use dial::{ConnectionSecurityError, Connector, Dialer};
#[cfg(feature = "server")]
pub use files::ActiveCertificate;
pub use files::{Files, TlsError};
#[cfg(feature = "server")]
pub use handshake_error::describe as describe_handshake_error;
#[cfg(feature = "node")]
pub use handshake_error::is_certificate_rejected;
pub use names::Names;
#[cfg(feature = "server")]
pub use pem::certificates;
pub use port::{Incoming, Port};
#[cfg(feature = "server")]
pub use trust::random;
pub use trust::{Trust, provider, roots};
#[cfg(feature = "server")]
pub use verify::client_auth as verify_client_auth;

/// Whether connections are encrypted. The intermediate modes allow TLS to be enabled with rolling restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Connects in plain text and accepts only plain text.
    #[default]
    Off,
    /// Connects in plain text and accepts both plain text and TLS.
    Allow,
    /// Connects with TLS, or in plain text if the server does not support TLS. Accepts both.
    Prefer,
    /// Connects with TLS and accepts only TLS.
    Require,
}
