//! Tests that the stored formats stay readable: golden bytes, and logs that earlier releases recorded.

mod codec;
mod golden_retries;
pub(super) mod released;
