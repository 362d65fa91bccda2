//! Tests Raft's guarantees through `RaftNode`, with real nodes on real storage over loopback.
//!
//! `cluster` starts, kills and restarts nodes, and `partition` isolates them from each other. Each node has
//! its own runtime, so that killing it closes its sockets as a process exit would.

mod cluster;
mod failover;
mod invalid_requests;
mod members;
mod metrics_order;
mod partition;
