//! Tests the HTTP API and the LTS-compatible commands.

mod api;
mod conditional_requests;
mod lts_commands;
mod parameters;
mod streams;
