//! The HTTP interfaces: the JSON API, the console login, single sign-on, health probes, the legacy LTS commands and the
//! response for unknown paths.

pub(crate) mod console_login;
pub(crate) mod fallback;
pub(crate) mod leader_hint;
pub(crate) mod lts_commands;
pub(crate) mod probes;
pub(crate) mod sso;
pub(crate) mod transcoding;
