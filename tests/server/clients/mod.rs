//! Tests the Rust SDK and the behaviour that other clients rely on.

mod admin_calls;
mod fail_store;
mod sdk;
mod sdk_applications;
mod third_party;
