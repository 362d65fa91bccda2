//! API tokens and the identity of callers.

pub(crate) mod authenticate;
pub(crate) mod credential_validity;
pub(crate) mod member_secrets;
pub(crate) mod token;
