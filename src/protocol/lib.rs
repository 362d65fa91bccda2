//! The wire protocol: the generated protobuf types and their conversions to and from domain types.
//!
//! `pb` is the public protocol, `raftsman.v1`. A request is validated once, here, and lower layers trust the
//! result. The generated Rust is checked in; `make proto` regenerates it with the crate in
//! `proto/generator`.
//! Sockets and streams are in `connection` and `api`.

#[doc(hidden)]
pub mod calendar;
mod convert;
#[cfg(feature = "cli")]
mod display_texts;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
pub mod gate;
mod job;
mod job_metadata;
#[cfg(feature = "json")]
pub mod json;
#[cfg(feature = "cli")]
mod limit_names;
#[cfg(feature = "json")]
#[doc(hidden)]
pub mod limits;
mod lts_command;
#[doc(hidden)]
pub mod payload;
mod reason;
mod rpc_error;
mod run_error;
mod run_overrides;
mod secret_payload;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod size;
mod time;
#[doc(hidden)]
pub mod unary;
pub mod workflow;

pub use convert::{line_to_wire, parse_error_origin, parse_id, parse_result, result_to_wire, truncate_utf8};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use display_texts::{display_limit_meaning, display_message};
pub use job::{parse_job, uses_level_8_fields};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use limit_names::{is_limit_name, limit_display_name, unlimited_value};
pub use lts_command::{ANY_IDENTITY, LtsResponse, lts_parameters};
pub use payload::{JSON, Payload};
pub use reason::Reason;
pub use rpc_error::{
    Certainty, ERROR_DOMAIN, LOG_INDEX_TRAILER, NOT_APPLIED, OUTCOME_TRAILER, RETRYABLE, RpcError,
    is_connection_lost,
};
pub use time::{duration, read_duration, read_timestamp, timestamp};

/// The maximum size of a received HTTP/2 frame. Each frame costs a write and a read, and with the default of
/// 16 KiB a batch of jobs would need several frames.
pub const FRAME_BYTES: u32 = 256 << 10;

/// The size of the prefix of each gRPC message: a compression flag and the length.
#[doc(hidden)]
pub const FRAME_HEADER_BYTES: usize = 5;

/// The header of a batch of submits that an SDK has combined by itself. If the batch is rejected, the SDK sends each job alone.
pub const SHARED_HEADER: &str = "x-raftsman-shared";

/// The header of a submit from a running execution: `EXECUTION,NODE_GROUP,IDENTITY`, with the TaskTracker's names percent-encoded.
/// Such a submit gets headroom while its node group is full or disk space is low.
pub const SUBMITTER_HEADER: &str = "x-raftsman-submitter";

/// The header in which a poll sends the `process_number` of a hello, in decimal.
pub const PROCESS_HEADER: &str = "x-raftsman-process";

/// The public protocol, generated from `proto/raftsman/v1`.
#[rustfmt::skip]
#[path = "generated/raftsman.v1.rs"]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::wildcard_imports,
    missing_debug_implementations,
    unreachable_pub,
    reason = "generated"
)]
pub mod pb;
