//! Converts protocol messages to and from JSON by reflection, so a new proto field needs no code here.
//!
//! Field names are those of the protos. Enum values omit their enum's prefix, ids are strings, durations look
//! like `60s`, and timestamps are RFC 3339. Absent fields are omitted. Bytes fields hold job payloads and
//! results; the `bytes` module describes their lossless representation.

mod bytes;
#[doc(hidden)]
pub mod direct;
mod enum_names;
mod integers;
mod members;
mod read;
mod short_form;
mod tree;
mod write;

#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use prost::Message as _;
use prost_reflect::{DescriptorPool, FieldDescriptor, FileDescriptor, Kind};
use prost_types::FileDescriptorSet;

pub use bytes::{base64, bytes_to_json as shown_bytes};
pub use enum_names::enum_name;
#[doc(hidden)]
pub use members::Members;
pub use read::{present_field_paths, read, read_text_at};
#[doc(hidden)]
pub use read::{read_request, request_members};
#[doc(hidden)]
pub use short_form::{SHORT_FIELDS, has_short_form};
pub use tree::{Json, Object};
pub use write::{job_request, write};
// Job files have the same form, but their reader keeps positions and their writer omits more.
#[doc(hidden)]
pub use {
    bytes::from_base64,
    enum_names::all_names as enum_value_names,
    members::excerpt,
    read::{base64_target, conflicting_oneof_field, from_text, unknown_field_problem},
    write::{SECRET_PARAMS_FIELD, WellKnownType, entry_value, value_to_json},
};

/// The encoded descriptors of the public protocol, with comments, as served by gRPC reflection.
/// `make proto` generates them.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The descriptors for lookups. They have no comments, which would take most of the time to decode them in each command.
pub static PROTOCOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let encoded: &[u8] = include_bytes!("../generated/descriptors-without-comments.bin");
    DescriptorPool::decode(encoded).expect("the generated descriptors are valid")
});

/// Returns the comment above an element of a proto file, as one line.
pub fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    static FILES: LazyLock<FileDescriptorSet> = LazyLock::new(|| {
        FileDescriptorSet::decode(DESCRIPTORS).expect("the generated descriptors are valid")
    });
    let source = FILES.file.iter().find(|each| each.name() == file.name());
    let mut locations = source.iter().flat_map(|file| &file.source_code_info).flat_map(|info| &info.location);
    let text = locations.find(|at| at.path == path).map(|at| at.leading_comments());
    text.unwrap_or_default().lines().map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned()
}

/// The suffix of the companion field that holds bytes which cannot be recovered from their JSON
/// representation.
pub const BASE64: &str = "_base64";

/// Whether a 64-bit field is an id. Ids are written as strings, because JavaScript and jq round numbers above
/// 2^53. Every list of 64-bit numbers holds execution ids.
pub fn is_id(field: &FieldDescriptor) -> bool {
    matches!(field.kind(), Kind::Uint64)
        && (field.is_list() || ["execution", "start_number"].contains(&field.name()))
}
