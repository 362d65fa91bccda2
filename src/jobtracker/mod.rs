//! The JobTracker node, which connects Raft, storage and the leader's loop. It does not depend on the
//! client-facing gRPC or HTTP APIs; those (`rpc`) call into it.

pub mod alarm;
#[cfg(feature = "server")]
mod auth;
#[cfg(feature = "server")]
pub mod backup;
mod caller_context;
#[cfg(feature = "server")]
pub mod config;
mod disk_guard;
pub mod dispatch;
mod forward_tickets;
mod group_status;
pub mod leader;
mod log_compaction;
mod log_tail;
#[cfg(feature = "server")]
pub mod metrics;
mod node;
pub mod progress;
pub mod session;
mod stats_reporter;
pub mod tasktracker_info;
#[cfg(feature = "server")]
pub mod traces;
mod waiters;

#[cfg(feature = "server")]
pub use auth::authenticate::{ADMIN_TOKEN_FILE, AuthError, Caller};
#[cfg(feature = "server")]
pub use auth::credential_validity::CredentialValidity;
#[cfg(feature = "server")]
pub use auth::token::TokenText;
pub use caller_context::{CallerContext, with_current_caller};
pub use forward_tickets::ForwardTickets;
pub use group_status::{NodeGroupStatus, group_statuses};
pub use log_tail::{LogTail, LogTailError};
pub use node::{
    CachedResponse, ClientPort, CommandError, Committed, ConnectionLimits, JobTracker, ListenAddresses,
    NodeEnvironment, NodeError, NodeOptions, OpenStore, PeerPort, ResponseCache, ResponseCacheKey,
    SessionTimes, TlsOptions, queue_of,
};
pub use waiters::JobWatcher;

// The name in earlier releases; see `compat.rs`.
#[doc(hidden)]
pub use tasktracker_info as introductions;

pub use crate::jobtracker::dispatch::client_notifier::{Subscription, WINDOW_DEFAULT, WINDOW_MAX};
