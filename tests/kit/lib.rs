//! Shared support for tests, benchmarks and the demo: reserved ports, child processes, JobTrackers, logs and waiting.
//!
//! Every wait has a deadline and names what it waited for. The crate depends on no product crate, so the unit
//! tests of every layer can use it.

mod log;
pub mod node;
pub mod ports;
pub mod process;
pub mod suites;
pub mod sync_delay;
pub mod wait;

pub use log::Log;
pub use node::Node;
pub use process::{Process, Signal};
