//! Forwards calls to the leader or to another JobTracker.

pub(crate) mod leader_location;
pub(crate) mod leader_router;
pub(crate) mod peer_calls;
