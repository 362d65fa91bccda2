//! The stored and replicated formats: keys, rows, commands, replies, their codec and the feature levels.
//!
//! These formats only grow. Never reorder fields or variants.

pub mod alarm;
pub mod alarm_delivery;
pub mod audit;
pub mod checkpoint;
pub mod codec;
pub mod command;
pub mod command_table;
pub(crate) mod effect;
pub mod extension;
pub(crate) mod finished_index;
mod flow_control;
pub mod guard;
pub mod job_alarm;
pub mod job_set;
pub mod key;
pub mod level;
pub mod limits;
pub mod reply;
pub mod revision;
pub mod row;
pub mod run_summary;
pub mod stats;
pub mod target;
pub mod token;
pub mod workflow;

pub use command::outbox;
pub use flow_control::{breaker, calendar, gate, pause, position};
pub use job_set::schedule_set;
