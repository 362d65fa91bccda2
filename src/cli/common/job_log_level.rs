//! The command-line form of job log levels.

use clap::ValueEnum;
use raftsman_domain::BizLogLevel;
use raftsman_protocol::pb;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Level {
    Debug,
    Info,
    #[value(alias = "warning")]
    Warn,
    Error,
}

impl From<Level> for BizLogLevel {
    fn from(level: Level) -> BizLogLevel {
        match level {
            Level::Debug => BizLogLevel::Debug,
            Level::Info => BizLogLevel::Info,
            Level::Warn => BizLogLevel::Warn,
            Level::Error => BizLogLevel::Error,
        }
    }
}

impl From<Level> for pb::LogLevel {
    fn from(level: Level) -> pb::LogLevel {
        match level {
            Level::Debug => pb::LogLevel::Debug,
            Level::Info => pb::LogLevel::Info,
            Level::Warn => pb::LogLevel::Warn,
            Level::Error => pb::LogLevel::Error,
        }
    }
}
