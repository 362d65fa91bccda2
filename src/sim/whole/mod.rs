//! Deterministic simulation of a full cluster. Three or five real JobTrackers, including consensus, the
//! store, the leader loop and the peer port over tonic, run on simulated hosts, disks and a simulated
//! network. Everything runs on one thread in virtual time.
//!
//! `docs/decisions/simulation.md` lists which parts are real. A run has a fault phase and a healing phase,
//! after which the cluster must drain. During the run, `book` checks that all nodes apply the same entries
//! and that acknowledged commands are in the log, and `sim::history` checks the replies. `sim::promises`
//! checks the final state.

mod alone;
mod asking;
mod batch;
mod book;
mod faults;
mod finale;
mod host;
#[cfg(feature = "planted-bugs")]
mod hunt;
mod least;
mod minimise;
mod net;
mod options;
mod people;
mod readmit;
mod run;
mod trace;
mod world;

pub use run::main;
