//! `raftsman job resume`. It prints the exact outcome and maps it to an exit code.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{enum_name, job_state, time, to_json};
use super::common_flags::CommonFlags;
use super::outcome::{OutcomeRow, job_not_found};
use super::target::{Target, target};

/// Resume a suspended job, skipping occurrences that were due while it was suspended
///
/// The outcome is ENDED if the schedule has no occurrences left. Exits 6 if the job is not
/// suspended, or 3 if it does not exist.
///
/// Example:
///   raftsman job resume --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Resume {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

impl Resume {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(resume_request, self.target.job_ref(&client).await?);
        let request = pb::ResumeRequest { target, expected_revision, reason, idempotency: new_idempotency() };
        let response = client.call(request, async |via, request| jobs(via).resume(request).await).await?;
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::ResumeOutcome::NotFound {
            let outcome = enum_name(outcome.as_str_name(), "RESUME_OUTCOME_");
            let detail = ("next_time", time(response.next_time));
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json: to_json(&response) }
                .print(global)?;
        }
        resume_result(outcome, &response.job_id, final_state)
    }
}

fn resume_result(outcome: pb::ResumeOutcome, job_id: &str, final_state: &str) -> CommandResult {
    use pb::ResumeOutcome::{
        AlreadyFinished, CancelRequested, Ended, NotFound, NotSuspended, Resumed, Unspecified,
    };
    match outcome {
        Resumed | Ended => Ok(()),
        NotSuspended => Err(Failure::Conflict(format!("job {job_id} is not suspended; nothing changed"))),
        CancelRequested => Err(Failure::Conflict(format!("job {job_id} was cancelled; nothing changed"))),
        AlreadyFinished => {
            Err(Failure::Conflict(format!("job {job_id} already finished as {final_state}; nothing changed")))
        }
        NotFound | Unspecified => job_not_found(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        let resumes = (1..=6).map(|n| pb::ResumeOutcome::try_from(n).expect("an outcome"));
        let resumes: Vec<u8> = resumes.map(|outcome| code(resume_result(outcome, "42.0", "DEAD"))).collect();
        assert_eq!(resumes, [0, 6, 0, 6, 6, 3]);
    }
}
