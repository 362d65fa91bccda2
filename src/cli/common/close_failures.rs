//! The values of `--close-failures`.

use raftsman_protocol::pb;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum CloseFailures {
    /// A later scheduled run that succeeds closes them, unless their outcome is unknown
    #[value(alias = "on_success")]
    OnSuccess,
    /// They stay open until they are retried, backfilled or dismissed
    Manually,
}

impl CloseFailures {
    /// The default stays unset, like that of a job that does not name the field.
    pub(crate) fn to_wire(self) -> Option<i32> {
        match self {
            CloseFailures::OnSuccess => Some(pb::CloseFailures::OnSuccess.into()),
            CloseFailures::Manually => None,
        }
    }
}
