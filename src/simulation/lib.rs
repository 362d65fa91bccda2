//! Deterministic simulation of the real state machine and the real leader.
//!
//! TaskTrackers crash, stall and return late. Leaders change with work in flight. Proposals are lost, or
//! committed without their proposer's knowledge. Clocks are wrong and clients retry.
//!
//! A simulation runs on one thread in virtual time, without sockets or files. The same seed gives the same
//! history, so a seed is a complete bug report. `RAFTSMAN_SEED=n` replays one seed and `RAFTSMAN_SEEDS=n`
//! runs the first n. `RAFTSMAN_TRACE=42.0` prints the commands that mention that job or execution. `history`
//! checks the log during the run, `guarantees` checks the final state, and `coverage` counts the rare events that a
//! run must cover. The seeds from 2^32 on simulate workflows, those from 2^33 on gates, debouncing and calendars,
//! those from 2^34 on checkpoints, signals and at-most-once jobs, and those from 2^35 on processes that serve two node groups.
//! `level_plan` chooses the feature levels, and `outbox` adds a database to the plain seeds.
//!
//! Run it with `cargo test -p raftsman-simulation`, and add `-- --include-ignored` for the slow tests.
//!
//! The full-cluster simulation in `full_cluster` adds the real consensus, storage and peer protocol. Neither
//! simulation runs the SDK's own code.

#![cfg(any(test, feature = "simulation"))]

#[cfg(test)]
mod calls;
mod checkpoints;
#[cfg(test)]
mod cluster;
#[cfg(test)]
mod combinations;
#[cfg_attr(
    not(test),
    expect(
        dead_code,
        reason = "the full-cluster simulation covers fewer events and sums them from text output"
    )
)]
mod coverage;
#[cfg(test)]
mod drain;
#[cfg(test)]
mod environment;
mod failure_handlers;
#[cfg(feature = "simulation")]
mod full_cluster;
mod gates;
mod guarantees;
mod history;
#[cfg_attr(not(test), expect(dead_code, reason = "parts are used only by the state machine simulation"))]
mod jobs;
#[cfg(test)]
mod leader;
mod level_plan;
#[cfg(test)]
mod outbox;
#[cfg(test)]
mod pagination;
#[cfg(test)]
mod processes;
#[cfg_attr(not(test), expect(dead_code, reason = "the full-cluster simulation uses only the disk"))]
mod replica;
mod rng;
#[cfg(test)]
mod steps;
#[cfg(test)]
mod tests;
mod tracker;
#[cfg(test)]
mod tracker_events;
mod tracker_messages;
#[cfg(test)]
mod workflow_scripts;
mod workflows;
mod workload;
#[cfg(test)]
mod world;

#[cfg(feature = "simulation")]
pub use full_cluster::main;
