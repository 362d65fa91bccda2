//! The peer protocol: connections between JobTrackers and the messages on them.

pub(crate) mod commit_notification;
pub(crate) mod convert;
pub(crate) mod dial;
pub(crate) mod network;
mod outages;
pub(crate) mod peers;
pub(crate) mod round_trips;
pub mod server;
pub(crate) mod snapshot_traits;
