//! The HTTP interfaces: the JSON API, the console login, health probes and the legacy LTS commands.

pub(crate) mod console_login;
pub(crate) mod lts_commands;
pub(crate) mod probes;
pub(crate) mod transcoding;
