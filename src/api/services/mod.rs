//! The gRPC services, one module for each. `dispatch_controls`, `log_level` and `login_sessions` are not services;
//! they implement some calls on behalf of one.

pub(crate) mod access;
pub(crate) mod alarm;
pub(crate) mod audit;
pub(crate) mod calendar;
pub(crate) mod call_router;
mod cancel_waiting;
pub mod cluster;
#[cfg(test)]
mod combinations;
pub(crate) mod dispatch_controls;
pub(crate) mod gate;
pub(crate) mod grpc_health;
pub(crate) mod job;
pub(crate) mod job_client;
pub(crate) mod leadership;
pub(crate) mod log_level;
pub(crate) mod login_sessions;
pub(crate) mod monitor;
pub(crate) mod node;
pub(crate) mod pauses;
pub(crate) mod schedule;
pub(crate) mod task_tracker;
pub(crate) mod workflow;

#[cfg(feature = "test-support")]
#[doc(hidden)]
pub use schedule::in_memory::InMemoryCluster;
