//! Tests of the state machine: scripted scenarios, golden bytes, comparison with a reference model, and I/O
//! budgets.

mod alarm_model;
mod arbitrary;
mod bounds;
mod budget;
mod codec;
mod determinism;
mod finding;
mod forgetting;
mod golden_reruns;
mod guard;
mod listing;
mod memory_base;
mod model;
mod operations_by_state;
mod random;
mod rebuild;
mod released;
mod restore;
mod script;
mod stories;
mod story;
mod tally;
mod transcript;
