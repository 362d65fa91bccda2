//! Tests health checks, metrics, statistics and traces.

mod health_and_metrics;
mod monitor;
mod trace_export;
mod traces;
mod usable_slots;
