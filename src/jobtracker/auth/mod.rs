//! Authenticates callers and ends their calls when a credential becomes invalid. The token format and the state
//! that the node owns are in `node_state`.

pub(crate) mod authenticate;
pub(crate) mod credential_validity;
pub(crate) mod login_sessions;
pub(crate) mod member_secrets;
pub(crate) mod proxy_identity;
