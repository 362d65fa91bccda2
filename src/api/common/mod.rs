//! Helpers that all handlers share: errors, idempotency, pagination and request limits.

pub(crate) mod call_metrics;
pub(crate) mod decode_errors;
pub(crate) mod fallback;
pub(crate) mod handler_support;
pub(crate) mod idempotency;
pub(crate) mod local_operations;
pub(crate) mod pagination;
pub(crate) mod request_limits;
pub(crate) mod stream_errors;
