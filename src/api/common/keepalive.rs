//! The HTTP/2 keepalive settings of the client port. Forwarded calls use the same timeout.

use std::time::Duration;

/// The idle time after which an HTTP/2 ping is sent. Dead TaskTrackers are detected sooner, by their missing
/// heartbeats.
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(10);
pub(crate) const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
