//! TLS on the ports and on the way to them, by rustls with ring.
//!
//! A port tells by the first byte whether somebody speaks TLS, and a caller whether he got an answer in it; so four modes
//! lead from plain text to TLS one process after the other, and nothing stops. Files are read again when they change. Not here:
//! who may do what (`front`), and what calls out to services of others (`http_client`).

#[cfg(feature = "cli")]
pub(crate) mod authority;
mod dial;
#[cfg(feature = "cli")]
mod expiry;
mod files;
mod names;
mod port;
mod resolver;
#[cfg(test)]
pub(crate) mod tests;
mod trust;
#[cfg(feature = "server")]
mod verify;
mod why;

pub(crate) use dial::{Connector, Dialer, NotAsItMustBe};
#[cfg(feature = "cli")]
use expiry::lasts_for;
#[cfg(feature = "server")]
pub(crate) use files::InUse;
pub use files::{Files, TlsError};
pub use names::Names;
pub use port::{Incoming, Port};
#[cfg(feature = "server")]
pub(crate) use trust::random;
pub(crate) use trust::{Trust, provider, roots};
#[cfg(feature = "server")]
pub(crate) use verify::client_auth as verify_client_auth;
#[cfg(feature = "node")]
pub(crate) use why::is_refused;

/// Whether connections are encrypted; the steps between the ends make turning it on a rolling restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Plain text both ways.
    #[default]
    Off,
    /// Calls in plain text; takes both.
    Allow,
    /// Calls in TLS, and in plain text whom has none; takes both.
    Prefer,
    /// TLS both ways.
    Require,
}
