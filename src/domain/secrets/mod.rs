//! The secret params and payloads of a job, and the removal of secrets and tokens from text that people read.

pub(crate) mod mask;
pub(crate) mod params;
mod payload;
mod plain_text;
pub(crate) mod redact;
