//! Sends the requests of the `schedules` workload, and waits until the jobs of the set have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::pb::schedule_service_client::ScheduleServiceClient;
use tokio::time::sleep;
use tonic::Code;

use super::{Channel, FINAL_STATES, POLL_INTERVAL, Phase, WorkflowClient, idempotency};
use crate::generator::spec::GROUP;
use crate::workflows::job_set::{Applied, Member, SetChange, SetRequest, SetResponse};
use crate::workflows::jobs::set_member;
use crate::workflows::script::request_id;

impl WorkflowClient {
    pub(super) async fn follow_job_set(&self, set: &str, requests: &mut [SetRequest]) -> anyhow::Result<()> {
        let mut jobs = BTreeSet::new();
        for (position, request) in requests.iter_mut().enumerate() {
            sleep(Duration::from_millis(request.delay_ms)).await;
            let response = self.change_set(set, request_id(set, position), &request.change).await;
            let response = response.with_context(|| format!("{:?} failed", request.change))?;
            jobs.extend(response.results.iter().filter_map(|result| result.job.clone()));
            request.response = Some(response);
        }
        for job in jobs {
            self.wait_for_job(job).await?;
        }
        Ok(())
    }

    async fn change_set(&self, set: &str, id: String, change: &SetChange) -> anyhow::Result<SetResponse> {
        let (job_set, idempotency) = (set.to_owned(), idempotency(id));
        let SetChange::Apply(definitions) = change else {
            let tasks = vec![pb::TaskKey { node_group: GROUP.into(), task_id: Member::Cron.task_id(set) }];
            let request = pb::PruneJobsRequest { job_set, tasks, idempotency, ..Default::default() };
            let response = call!(self, ScheduleServiceClient.prune_jobs(request));
            anyhow::ensure!(response.pruned.len() == 1, "the job was not a member of the set");
            return set_response(response.committed, Vec::new());
        };
        let jobs = definitions.iter().map(|definition| pb::JobDefinition {
            job: Some(set_member(set, definition)),
            // Its edits are meant to start it again after it has ended.
            allow_repeat: definition.member == Member::Counted,
            ..Default::default()
        });
        let request =
            pb::ApplyJobsRequest { job_set, jobs: jobs.collect(), idempotency, ..Default::default() };
        let response = call!(self, ScheduleServiceClient.apply_jobs(request));
        if let Some(refusal) = response.results.iter().find_map(|result| result.refusal.as_ref()) {
            anyhow::bail!("a job was refused: {refusal:?}");
        }
        anyhow::ensure!(response.results.len() == definitions.len(), "the response lacks results");
        let results = response.results.iter().map(|result| Applied {
            outcome: result.outcome().as_str_name().trim_start_matches("APPLY_OUTCOME_").into(),
            job: (!result.job_id.is_empty()).then(|| result.job_id.clone()),
        });
        set_response(response.committed, results.collect())
    }

    /// Waits until the job has ended. Retention may have removed it by then.
    async fn wait_for_job(&self, id: String) -> anyhow::Result<()> {
        loop {
            let target = Some(pb::get_job_request::Target::JobId(id.clone()));
            let request = pb::GetJobRequest { target, ..Default::default() };
            let read = |channel: Channel, request| async move {
                JobServiceClient::new(channel).get_job(request).await
            };
            let job = match self.call(request, read).await {
                Ok(response) => response.job.unwrap_or_default(),
                Err(status) if status.code() == Code::NotFound => return Ok(()),
                Err(status) => return Err(status).with_context(|| format!("cannot read job {id}")),
            };
            let state = job.state().as_str_name().trim_start_matches("JOB_STATE_");
            if FINAL_STATES.contains(&state) {
                return Ok(());
            }
            anyhow::ensure!(
                self.phase() != Phase::TimedOut,
                "job {id} is still {state} long after all faults were healed"
            );
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn set_response(committed: Option<pb::Committed>, results: Vec<Applied>) -> anyhow::Result<SetResponse> {
    let committed = committed.context("the response has no log position")?;
    Ok(SetResponse { log_index: committed.log_index, was_replayed: committed.replayed, results })
}
