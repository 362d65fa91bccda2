#![cfg_attr(feature = "sdk", doc = include_str!("../docs/guides/rust-sdk.md"))]

// The crates in `src/` are the layers of docs/internals/architecture.md. Only the SDK is documented API. The
// hidden modules are public for the binaries, tests and benchmarks of this repository.

#[cfg(feature = "sdk")]
#[doc(inline)]
pub use raftsman_client as client;
#[doc(inline)]
pub use raftsman_domain as domain;
#[cfg(feature = "sdk")]
#[doc(inline)]
pub use raftsman_protocol as protocol;
#[cfg(feature = "sdk")]
#[doc(inline)]
pub use raftsman_tasktracker as tasktracker;

#[cfg(feature = "server-base")]
#[doc(hidden)]
pub use raftsman_api as api;
#[cfg(feature = "machine")]
#[doc(hidden)]
pub use raftsman_calendar as calendar;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use raftsman_cli as cli;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub use raftsman_connection as connection;
#[doc(hidden)]
pub use raftsman_fault_injection as fault_injection;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub use raftsman_fuzz as fuzz;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use raftsman_import as import;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use raftsman_jobtracker as jobtracker;
// The dispatcher is pure, so the `machine` feature has it without the rest of the JobTracker.
#[cfg(all(feature = "machine", not(feature = "node")))]
#[doc(hidden)]
pub mod jobtracker {
    pub use raftsman_dispatch as dispatch;
}
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub use raftsman_net as net;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub use raftsman_platform as platform;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use raftsman_raft as raft;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub use raftsman_simulation as simulation;
#[cfg(feature = "machine")]
#[doc(hidden)]
pub use raftsman_state_machine as state_machine;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use raftsman_storage as storage;

#[cfg(feature = "sdk")]
pub use bytes::Bytes;
#[cfg(feature = "sdk")]
pub use client::{ClientError, JobClient, JobHandle, Retry};
// The SDK's signatures use these types of hidden modules, so they are documented here.
#[cfg(feature = "sdk")]
#[doc(inline)]
pub use connection::{Access, Address, Bearer, ClusterView, FailStoreError, GrpcChannel, Leader, Target};
#[cfg(feature = "sdk")]
pub use domain::BizLogLevel;
#[cfg(feature = "sdk")]
#[doc(inline)]
pub use net::tls::Mode as TlsMode;
#[cfg(feature = "sdk")]
pub use protocol::{Payload, pb::RunFailure, pb::RunFailureCause};
#[cfg(feature = "sdk")]
pub use tasktracker::{
    BizLogger, JobContext, JobError, JobResult, JobRunner, RawRunner, SignalTimeout, TaskTracker,
    shutdown_signal,
};

/// Compiles the Rust program of the manual's cheat sheet.
#[cfg(all(doctest, feature = "sdk"))]
#[doc = include_str!("../docs/reference/cheat-sheet.md")]
struct CheatSheet;
