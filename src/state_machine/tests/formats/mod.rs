//! Tests that the stored formats stay readable: golden bytes, and logs that earlier releases recorded.

mod codec;
mod gates;
mod golden_retries;
mod history_size;
mod job_sets;
pub(super) mod released;
mod workflows;
