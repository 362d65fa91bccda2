//! Typed payloads: a Rust type declares its job kind and is serialized as JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The media type of typed payloads and results.
pub const JSON: &str = "application/json";

/// A job's payload. The kind identifies the type on the wire, so it stays the same when the Rust type is
/// renamed.
///
/// ```
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct ShipOrder { order_id: u64 }
/// impl raftsman::Payload for ShipOrder { const KIND: &'static str = "order.ship"; }
/// ```
pub trait Payload: Serialize + DeserializeOwned + Send + 'static {
    /// The job kind: 1 to 64 printable characters. The JobClient and the TaskTracker must use the same kind.
    const KIND: &'static str;
}
