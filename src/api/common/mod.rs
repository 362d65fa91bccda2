//! Helpers that all handlers share: errors, idempotency, pagination, request limits, call metrics and the
//! readiness check.

pub(crate) mod backend;
pub(crate) mod call_metrics;
pub(crate) mod decode_errors;
pub(crate) mod handler_support;
pub(crate) mod http_errors;
pub(crate) mod idempotency;
pub(crate) mod keepalive;
pub(crate) mod local_operations;
pub(crate) mod pagination;
pub(crate) mod planning;
pub(crate) mod readiness;
pub(crate) mod request_limits;
pub(crate) mod require_grpc;
pub(crate) mod stream_errors;
