//! Raft consensus: the replicated log, leadership, membership and the cluster time.
//!
//! The rest of the JobTracker uses `RaftNode`, and `server::serve` runs the peer port. openraft implements
//! Raft itself, and its types stay within this module and `store`. This module adds:
//!
//! - peer connections (`network`, `peers`, `dial`) and identity checks (`identity`)
//! - delayed commit notifications (`commit_notification`)
//! - fast failover after the leader exits, falls silent or stalls (`fast_failover`)
//! - the definition of a fit member, election timing that follows it (`health`), and the choice of a successor (`succession`)
//! - handling of members that changed their address (`address_change`) or were removed (`removal`)
//! - batched read index requests (`read_index`)
//! - a leadership watch that waits for the first entry of a term (`leadership`)
//! - the cluster time, derived from a majority of clocks (`clock`)
//! - the repair of nodes with damaged files (`repair`)
//!
//! `machine` interprets entries, `jobtracker` proposes them, and `store` persists them.

mod address_change;
mod clock;
mod config;
mod core;
mod error;
mod fast_failover;
mod forward;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
mod health;
mod identity;
mod leader_contact;
mod leadership;
mod lineage;
mod membership;
mod node;
mod probe;
mod read_index;
mod removal;
mod repair;
mod status;
mod succession;
#[cfg(test)]
mod tests;
pub mod transport;

/// The peer protocol, generated from `proto/raftsman/internal/v1`.
#[rustfmt::skip]
#[path = "../protocol/generated/raftsman.internal.v1.rs"]
#[allow(
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::wildcard_imports,
    missing_debug_implementations,
    unreachable_pub,
    reason = "generated"
)]
mod pb;

pub use clock::{LocalTime, MajorityClock, Skew};
pub use config::RaftConfig;
pub use error::{ForwardError, Member, MembershipError, NotApplied, ProposeError, ReadError, StartError};
pub use forward::{Digest, ForwardTarget, Forwarded, ForwardedCaller, Submitter};
pub use health::{DiskHealth, Fitness, Space};
pub use identity::{IdentityError, PeerIdentity, PersistClusterId};
pub use leadership::{Leader, Leadership};
pub use lineage::{MemberSurvey, Rival};
pub use membership::{HandshakeInfo, identify};
pub use node::{LEADER_REPLACED, PendingProposal, RaftNode, RaftSetup};
pub use probe::BrokenConnection;
pub use repair::{FinishRepair, PendingRepair, RepairTimeout};
pub use status::{NodeMetrics, PeerStatus, Role};
pub use transport::dial::TlsDial;
pub use transport::dial::{Dial, DialError, DialFuture, Socket, TcpDial};
pub use transport::peers::CallError;
#[doc(hidden)]
pub use transport::server;
pub use transport::snapshot_traits::{SendableSnapshot, SnapshotReceiver, SnapshotSink};
