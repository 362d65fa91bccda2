//! Real nodes in one process, on loopback, spoken to as any client would.
//!
//! One binary for all of them: each binary that names openraft costs a minute to build.

mod access;
mod acts;
mod admission;
mod alarms;
mod any_call;
mod audit;
mod bad_input;
mod browsers;
mod cluster;
mod connections;
mod fail_store;
mod feedback;
mod forgetting;
mod gates;
mod hears;
mod holds;
mod http_api;
mod http_parameters;
mod http_runner;
mod http_streams;
mod jobs;
mod lists;
mod log_export;
mod lts_commands;
mod members;
mod monitor;
mod network;
mod once;
mod other_clients;
mod polls;
mod probes;
mod processes;
mod requests;
mod sdk;
mod secret_params;
mod selections;
mod sessions;
mod snapshots;
mod stops;
mod tls;
mod token_lifetime;
mod token_scope;
mod traces;
mod upgrade;
