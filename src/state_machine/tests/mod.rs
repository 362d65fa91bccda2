//! Tests of the state machine: scripted scenarios, golden bytes, comparison with a reference model, and I/O
//! budgets.

mod alarm_model;
mod arbitrary;
mod bounds;
mod counters;
mod determinism;
mod filtered_listing;
mod formats;
mod guard;
mod io_budget;
mod job_alarms;
mod job_sets;
mod listing;
mod memory_base;
mod model;
mod operations_by_state;
mod planned_purge;
mod random;
mod rebuild;
mod restore;
mod routes;
mod scenario_runner;
mod scenarios;
mod script;
mod transcript;
mod workflows;
