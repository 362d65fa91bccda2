//! The flags of `raftsman job suspend`, `resume`, `trigger`, `rollback` and `delete`.

/// The flags that these commands share.
#[derive(Debug, clap::Args)]
pub(super) struct CommonFlags {
    /// Only act if the job is at this revision; see `raftsman job get`
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    pub(super) expected_revision: u64,
    /// Reason to record in the job log
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) reason: String,
}
