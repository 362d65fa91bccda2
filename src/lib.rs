#![cfg_attr(feature = "sdk", doc = include_str!("../docs/guides/rust-sdk.md"))]

// The folders of `src/` are the layers of docs/internals/architecture.md. Only the SDK is documented API. The
// hidden modules are public for the binaries, tests and benchmarks of this repository.

#[cfg(feature = "sdk")]
pub mod client;
pub mod domain;
#[cfg(feature = "sdk")]
pub mod protocol;
#[cfg(feature = "sdk")]
pub mod tasktracker;

#[cfg(feature = "server")]
#[doc(hidden)]
pub mod api;
#[cfg(feature = "machine")]
#[doc(hidden)]
pub mod calendar;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
mod compat;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod connection;
#[doc(hidden)]
pub mod fault_injection;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzz;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod import;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod jobtracker;
// The dispatcher is pure, so the `machine` feature has it without the rest of the JobTracker.
#[cfg(all(feature = "machine", not(feature = "node")))]
#[doc(hidden)]
pub mod jobtracker {
    pub mod dispatch;
}
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod net;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod platform;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod raft;
#[cfg(all(test, feature = "machine", not(feature = "simulation")))]
mod simulation;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub mod simulation;
#[cfg(feature = "machine")]
#[doc(hidden)]
pub mod state_machine;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod storage;

#[cfg(feature = "sdk")]
pub use bytes::Bytes;
#[cfg(feature = "sdk")]
pub use client::{ClientError, JobClient, JobHandle, Retry};
#[doc(hidden)]
pub use compat::*;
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
pub use protocol::Payload;
#[cfg(feature = "sdk")]
pub use tasktracker::{
    BizLogger, JobContext, JobError, JobResult, JobRunner, RawRunner, TaskTracker, shutdown_signal,
};
