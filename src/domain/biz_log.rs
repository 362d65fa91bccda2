//! Business log lines, which user code writes during a run. They are stored in the job log.

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The level of a business log line: LTS's levels plus `Warn`. Variants are stored by position, so only
/// append new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BizLogLevel {
    Debug,
    Info,
    Warn,
    Error,
}

impl BizLogLevel {
    pub const fn as_str(self) -> &'static str {
        match self {
            BizLogLevel::Debug => "DEBUG",
            BizLogLevel::Info => "INFO",
            BizLogLevel::Warn => "WARN",
            BizLogLevel::Error => "ERROR",
        }
    }
}

/// One business log line. Its timestamp comes from the TaskTracker's clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BizLogLine {
    pub at: Timestamp,
    pub level: BizLogLevel,
    pub text: String,
}
