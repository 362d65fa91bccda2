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
pub use access::{ADMIN_TOKEN_FILE, AuthError, Caller};
pub use announced::ForwardTickets;
pub use asking::{CallerContext, with_current_caller};
pub use groups::{NodeGroupStatus, group_statuses};
pub use log_tail::{LogTail, LogTailError};
pub use node::{
    CachedResponse, ClientPort, CommandError, Committed, ConnectionLimits, JobTracker, ListenAddresses,
    NodeEnvironment, NodeError, NodeOptions, OpenStore, PeerPort, ResponseCache, ResponseCacheKey,
    SessionTimes, TlsOptions, queue_of,
};
#[cfg(feature = "server")]
pub use token::TokenText;
#[cfg(feature = "server")]
pub use validity::CredentialValidity;
pub use waiters::JobWatcher;

pub use crate::dispatch::client_notifier::{Subscription, WINDOW_DEFAULT, WINDOW_MAX};
