//! Typed payloads: a Rust type declares its job kind and is serialized as JSON.

mod decode;
mod encode;
mod lenient;
mod stable_order;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use decode::{decode_payload, decode_result};
pub use encode::{encode, encode_sorted};
pub use stable_order::{StableOrder, is_same_json};

/// The deepest nesting that is read, as in `serde_json`.
const DEPTH_MAX: usize = 128;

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

    /// Whether an attempt whose payload cannot be decoded is retried, so that a newer worker can take it. The job needs retries
    /// for this. With `false`, the run fails permanently.
    const RETRY_UNDECODABLE: bool = true;

    /// Whether only the executing TaskTracker receives the payload. A JobClient submits such jobs with a secret payload, and a
    /// TaskTracker declares the kind, so that the cluster also hides those that someone submits by name.
    const SECRET_PAYLOAD: bool = false;

    /// Whether a run of this kind must never start twice. A JobClient submits such jobs as at most once, and a TaskTracker with
    /// `enforce_at_most_once` also protects those that someone submits by name. It requires feature level 16.
    const AT_MOST_ONCE: bool = false;

    /// Whether a JobClient submits such jobs with the failure handler `KIND.failed`, which a TaskTracker registers with
    /// `register_failure_handler`.
    const HAS_FAILURE_HANDLER: bool = false;

    /// The kind of the failure handler.
    #[doc(hidden)]
    fn failure_handler_kind() -> String {
        format!("{}.failed", Self::KIND)
    }
}
