//! The JobTracker node, which connects Raft, storage and the leader's loop. It does not depend on the
//! client-facing gRPC or HTTP APIs; those (`rpc`) call into it.

#[cfg(feature = "server")]
mod access;
pub mod alarm;
mod announced;
mod asking;
#[cfg(feature = "server")]
pub mod backup;
#[cfg(feature = "server")]
pub mod config;
mod disk_guard;
mod groups;
pub mod introductions;
pub mod leader;
mod log_tail;
#[cfg(feature = "server")]
mod member_secrets;
#[cfg(feature = "server")]
pub mod metrics;
mod monitor;
mod node;
pub mod progress;
mod quotas;
pub mod session;
mod snapshots;
#[cfg(feature = "server")]
mod token;
#[cfg(feature = "server")]
pub mod traces;
#[cfg(feature = "server")]
mod validity;
mod waiters;

#[cfg(feature = "server")]
pub use access::{Caller, OWN_SECRET_FILE, Stranger};
pub use announced::Announced;
pub use asking::{Asking, in_the_same_name};
pub use groups::{GroupNow, groups_now};
pub use log_tail::{LogTail, LogTailError};
pub use node::{
    Addresses, Answered, Answers, ClientPort, CommandError, Committed, ConnectionLimits, JobTracker, Named,
    NodeError, NodeOptions, OpenStore, PeerPort, SessionTimes, Surroundings, TlsOptions, lane_of,
};
#[cfg(feature = "server")]
pub use token::TokenText;
#[cfg(feature = "server")]
pub use validity::Validity;
pub use waiters::JobMoves;

pub use crate::dispatch::client_notifier::{Listening, WINDOW_DEFAULT, WINDOW_MAX};
