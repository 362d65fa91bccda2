//! The JobTracker node, which connects Raft, storage and the leader's loop. It does not depend on the
//! client-facing gRPC or HTTP APIs; those (`api`) call into it.
//!
//! From the bottom up, in the order that `tests/repository/architecture.rs` checks:
//!
//! 1. `dispatch`: the pure dispatcher, which also builds without the rest of this folder.
//! 2. `session_messages` and `leader`: the leader's loop and the messages that it exchanges.
//! 3. `caller_context`, `forward_tickets`, `group_status`, `log_tail`, `progress`, `tasktracker_info`,
//!    `waiters` and `node_state`: the state and helpers of a node, which do not depend on its handle.
//! 4. `node`: the [`JobTracker`] handle.
//! 5. `auth`, `health`, `alarm`, `backup`, `metrics`, `traces`, `single_node` and `background`: the features and periodic
//!    tasks that use the handle or its options.
//! 6. `config` and `startup`: load the settings, and start a node with all of its tasks.

pub mod alarm;
#[cfg(feature = "server")]
mod auth;
mod background;
#[cfg(feature = "server")]
pub mod backup;
mod caller_context;
#[cfg(feature = "server")]
pub mod config;
pub use raftsman_dispatch as dispatch;
mod forward_tickets;
mod group_status;
pub mod health;
pub mod leader;
mod log_tail;
#[cfg(feature = "server")]
pub mod metrics;
mod node;
mod node_state;
pub mod progress;
pub mod session_messages;
#[cfg(feature = "server")]
pub mod single_node;
mod startup;
pub mod tasktracker_info;
#[cfg(feature = "server")]
pub mod traces;
mod waiters;

#[cfg(feature = "server")]
pub use auth::authenticate::{AuthError, Caller};
#[cfg(feature = "server")]
pub use auth::credential_validity::CredentialValidity;
pub use caller_context::{CallerContext, on_behalf_of_caller, with_current_caller};
pub use forward_tickets::ForwardTickets;
pub use group_status::{NodeGroupStatus, group_statuses};
pub use log_tail::{LogTail, LogTailError};
pub use node::{
    CachedResponse, ClientPort, CommandError, Committed, ConnectionLimits, JobTracker, ListenAddresses,
    NodeEnvironment, NodeError, NodeOptions, OpenStore, PeerPort, ResponseCache, ResponseCacheKey,
    SessionTimes, TlsOptions,
};
#[cfg(feature = "server")]
pub use node_state::auth::ADMIN_TOKEN_FILE;
pub use node_state::outboxes::{OutboxOptions, OutboxSource, OutboxState, OutboxStatus, OutboxSurvey};
#[cfg(feature = "server")]
pub use node_state::token_format::TokenText;
pub use waiters::JobWatcher;

/// The options and login sessions of single sign-on.
#[cfg(feature = "server")]
pub mod sso {
    pub use super::auth::login_sessions::{
        SessionDetails, SessionError, SessionRequest, no_access, sessions,
    };
    pub use super::node_state::role_map::{Person, to_name};
    pub use super::node_state::role_map::{RoleMap, RoleRule};
    pub use super::node_state::sso_options::{CALLBACK_PATH, OPTIONS_PATH};
    pub use super::node_state::sso_options::{
        ConsoleUrl, IdentitySource, OidcOptions, ProxyOptions, SsoOptions,
    };
}

pub use raftsman_dispatch::client_notifier::{Subscription, WINDOW_DEFAULT, WINDOW_MAX};
