//! The proof of the machine: stories, golden bytes, a model, the count of keys.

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
