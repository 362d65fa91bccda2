//! `raftsman job rollback`: restores the specification of an earlier revision.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{new_idempotency, schedules};
use super::super::common::failure::CommandResult;
use super::common_flags::CommonFlags;
use super::plan::DryRunFlag;
use super::target::{Target, target};
use super::update::report;

/// Restore an earlier revision of an active job
///
/// The rollback is an update that creates the job's next revision, so it can be rolled back too.
/// Secret parameters keep their current values. Exits 6 on a conflict, or 3 if the job does not
/// exist.
///
/// Example:
///   raftsman job rollback --task-id nightly -g reports --to 1 --reason 'the new time was too late'
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Rollback {
    #[command(flatten)]
    target: Target,
    /// Revision to restore; see `raftsman job history`
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..))]
    to: u64,
    #[command(flatten)]
    flags: CommonFlags,
    #[command(flatten)]
    preview: DryRunFlag,
}

impl Rollback {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let request = pb::RollbackJobRequest {
            dry_run: self.preview.dry_run,
            target: target!(rollback_job_request, self.target.job_ref(&client).await?),
            revision: self.to,
            expected_revision,
            reason,
            idempotency: new_idempotency(),
        };
        let response =
            client.call(request, async |via, request| schedules(via).rollback_job(request).await).await?;
        report(global, &response.update.unwrap_or_default(), self.preview)
    }
}
