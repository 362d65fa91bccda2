//! Messages of the protocol as JSON and back, by their descriptors: a new field needs nothing here.
//!
//! Names are those of the protos. Words are without their enum's prefix, ids are text, spans are `60s` and times RFC 3339; what
//! is absent is left out. Bytes are what jobs were given and returned: `bytes` tells how nothing of them is lost.

mod bytes;
mod members;
#[cfg_attr(not(feature = "server"), expect(dead_code, reason = "only a server reads requests"))]
mod read;
mod tree;
mod words;
mod write;

#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

pub use bytes::{base64, shown as shown_bytes};
#[cfg(feature = "server")]
pub(crate) use members::Members;
pub use read::{named, read, read_text_at};
#[cfg(feature = "server")]
pub(crate) use read::{read_request, request_members};
pub use tree::{Json, Object};
pub use words::word;
pub use write::write;

/// The public protocol with its comments, for whoever asks a port what it speaks. `wire::generate` makes it.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The same to look things up in.
pub static PROTOCOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).expect("a test makes it"));

/// What stands beside a field whose bytes cannot be read back from how they are shown.
pub const BASE64: &str = "_base64";

/// Whether a 64-bit number names something, so that it is text: JavaScript and jq round what is above 2^53. All lists of them
/// are of executions.
pub fn is_id(field: &FieldDescriptor) -> bool {
    matches!(field.kind(), Kind::Uint64)
        && (field.is_list() || ["execution", "start_number"].contains(&field.name()))
}
