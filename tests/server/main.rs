//! Integration tests that start real nodes on loopback, mostly in the test process, and call them as any
//! client would.
//!
//! All of these tests share one binary, because each binary that uses openraft takes a minute to build.

mod access_control;
mod admin_idempotency;
mod admission;
mod alarms;
mod audit;
mod bad_input;
mod browser_requests;
mod bulk_operations;
mod certificates;
mod connection_limits;
mod corruption;
mod destructive;
mod fail_store;
mod feedback;
mod feedback_polling;
mod full_groups;
mod gate_api;
mod gate_stories;
mod health_and_metrics;
mod http_api;
mod http_conditional_requests;
mod http_parameters;
mod http_runner;
mod http_runner_tls;
mod http_streams;
mod input_limits;
mod interrupted_operations;
mod job_alarms;
mod job_metadata;
mod job_operations;
mod job_sets;
mod jobs;
mod lists;
mod log_export;
mod lts_commands;
mod membership;
mod monitor;
mod network;
mod notification_targets;
mod operator_controls;
#[path = "../ports/mod.rs"]
mod ports;
mod reconnects;
mod retention;
mod reverse_proxies;
mod revisions;
mod schedules;
mod sdk;
mod secret_params;
mod sessions;
mod snapshots;
mod stalled_bodies;
mod submit_idempotency;
mod support;
mod tasktracker_polling;
mod third_party_clients;
mod tls;
mod token_lifetime;
mod token_scope;
mod trace_export;
mod traces;
mod upgrade;
mod workflows;
