//! Tests TaskTracker sessions, polling, operator controls and the HTTP runner.

mod http_runner;
mod http_runner_tls;
mod operator_controls;
mod pauses;
mod polling;
mod reconnects;
mod sessions;
mod shared_calls;
