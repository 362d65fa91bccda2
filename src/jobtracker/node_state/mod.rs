//! The options and in-memory state that a node holds for alarms, authentication, backups, outboxes and metrics.
//!
//! The `JobTracker` handle owns these types, so they do not depend on it. The code that needs the handle is in
//! `jobtracker::alarm`, `jobtracker::auth` and `jobtracker::metrics`.

pub(super) mod alarm_options;
#[cfg(feature = "server")]
pub(super) mod alarm_targets;
pub(super) mod alarms;
#[cfg(feature = "server")]
pub(super) mod auth;
pub(super) mod backups;
#[cfg(feature = "server")]
pub(super) mod gate_labels;
#[cfg(feature = "server")]
pub(super) mod group_labels;
pub(super) mod local_alarms;
#[cfg(feature = "server")]
pub(super) mod member_secrets;
pub(super) mod outboxes;
#[cfg(feature = "server")]
pub(super) mod role_map;
#[cfg(feature = "server")]
pub(super) mod sso_options;
#[cfg(feature = "server")]
pub(super) mod token_format;
