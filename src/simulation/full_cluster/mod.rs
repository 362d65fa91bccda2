//! Deterministic simulation of a full cluster. Three or five real JobTrackers, including consensus, the
//! store, the leader loop and the peer port over tonic, run on simulated hosts, disks and a simulated
//! network. Everything runs on one thread in virtual time.
//!
//! `docs/decisions/simulation.md` lists which parts are real. A run has a fault phase and a healing phase,
//! after which the cluster must drain. During the run, `applied_log` checks that all nodes apply the same entries
//! and that acknowledged commands are in the log, and `simulation::history` checks the replies. `simulation::guarantees`
//! checks the final state. With `--liveness`, `liveness` also requires progress before the faults heal.

mod applied_log;
mod batch;
mod clients;
mod command_line;
mod drain;
mod environment;
mod faults;
mod host;
mod incidents;
mod liveness;
mod minimise;
mod net;
mod options;
mod readmit;
mod required_coverage;
mod scenario;
mod single_seed;
mod trace;
mod tracker_drains;
mod trackers;
mod upgrade;
mod world;

pub use command_line::main;
