//! Tests submitting, managing, listing and purging jobs.

mod bulk_operations;
mod failure_handlers;
mod large_bulk_operations;
mod lifecycle;
mod lists;
mod metadata;
mod operations;
mod retention;
mod submit_idempotency;
mod waits;
