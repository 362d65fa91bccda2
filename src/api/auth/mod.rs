//! Authenticates callers, and checks their rights and the scope of their tokens.

pub(crate) mod alarm_scope;
pub(crate) mod author;
pub(crate) mod cookies;
pub(crate) mod feedback_scope;
pub(crate) mod login_limit;
pub(crate) mod masked_output;
pub(crate) mod middleware;
pub(crate) mod permissions;
pub(crate) mod request_targets;
pub(crate) mod stored_secrets;
mod submitter;
pub(crate) mod tasktracker_scope;
pub(crate) mod token_revocation;
