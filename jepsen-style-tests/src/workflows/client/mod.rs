//! A client that submits one workflow after another and follows each to its end. It resends every request
//! with the same id until a JobTracker responds, so the outcome of each operation is known.

/// Sends a request with `WorkflowClient::call`.
macro_rules! call {
    ($client:expr, $service:ident.$method:ident($request:expr)) => {
        $client
            .call($request, |channel: Channel, request| async move {
                $service::new(channel).$method(request).await
            })
            .await?
    };
}

mod job_sets;
mod scripts;

use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use raftsman::protocol::pb;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::pb::workflow_service_client::WorkflowServiceClient;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

use super::evidence::{Case, EXPIRED, FinishedRun, FinishedStep, Operation};
use super::jobs::job;
use super::plan::{Action, Plan, WorkflowWorkload};
use super::program::{Program, SIGNAL};
use super::script::{Mode, Script};
use crate::cluster::access::Channel;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const FINAL_STATES: [&str; 5] = ["SUCCEEDED", "FAILED", "DEAD", "SKIPPED", "CANCELLED"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Submitting,
    /// Clients finish their current workflow.
    Draining,
    /// Clients give up on their current workflow.
    TimedOut,
}

#[derive(Debug)]
pub(crate) struct WorkflowClient {
    /// The prefix of the task ids.
    pub(crate) name: String,
    pub(crate) workload: WorkflowWorkload,
    /// One channel for each JobTracker.
    pub(crate) channels: Vec<Channel>,
    pub(crate) phase: watch::Receiver<Phase>,
    pub(crate) seed: u64,
}

impl WorkflowClient {
    /// Runs at least one workflow or script, and more until the draining begins. A client of `gates` then fills each of
    /// its gates.
    pub(crate) async fn run(self) -> Vec<Case> {
        let (mut rng, mut cases) = (Rng::with_seed(self.seed), Vec::new());
        while cases.is_empty() || self.phase() == Phase::Submitting {
            let plan = self.workload.generate(&self.name, cases.len(), &mut rng);
            if !self.add_case(&mut cases, plan).await {
                return cases;
            }
        }
        for mode in Mode::ALL.into_iter().filter(|_| self.workload == WorkflowWorkload::Gates) {
            let (script, permits) = Script::full_gate(&self.name, mode);
            self.add_case(&mut cases, Plan::Gate { script, permits: Some(permits) }).await;
        }
        cases
    }

    /// Returns whether the client could follow the plan to its end.
    async fn add_case(&self, cases: &mut Vec<Case>, plan: Plan) -> bool {
        let mut case = Case::new(format!("{}-{}", self.name, cases.len()), plan);
        let followed = match &mut case.plan {
            Plan::Gate { script, permits } => self.follow_gate(&case.task, script, *permits).await,
            Plan::Calendar { script, finished_until } => {
                self.follow_calendar(&case.task, script).await.map(|until| *finished_until = until)
            }
            Plan::JobSet(requests) => self.follow_job_set(&case.task, requests).await,
            _ => self.follow(&mut case).await,
        };
        case.error = followed.as_ref().err().map(|error| format!("{error:#}"));
        cases.push(case);
        followed.is_ok()
    }

    fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    async fn follow(&self, case: &mut Case) -> anyhow::Result<()> {
        let request = pb::SubmitJobRequest {
            dry_run: false,
            job: job(&case.task, &case.plan),
            idempotency: idempotency(case.task.clone()),
        };
        let submit = |channel: Channel, request| async move {
            JobServiceClient::new(channel).submit_job(request).await
        };
        let job_id = self.call(request, submit).await.context("the submit failed")?.job_id;
        if let Plan::Tree { actions, .. } = case.plan.clone() {
            for (number, (delay_ms, action)) in actions.into_iter().enumerate() {
                sleep(Duration::from_millis(delay_ms)).await;
                let operation = self.act(action, job_id.clone(), format!("{}-{number}", case.task)).await;
                // A scoped token gets an error instead of an outcome for a tree that has ended and expired.
                let status = operation.as_ref().err().and_then(|error| error.downcast_ref::<Status>());
                if status.is_some_and(|status| status.code() == Code::NotFound) {
                    break;
                }
                case.operations.push(operation.with_context(|| format!("{action:?} failed"))?);
            }
        }
        let run_id = format!("{job_id}/0");
        if let Plan::Program(program) = &case.plan {
            self.send_signals(&case.task, &run_id, program).await?;
        }
        case.runs.push(self.wait_for_end(run_id.clone()).await?);
        if matches!(case.plan, Plan::Dag(_) | Plan::Program(_)) && case.runs[0].state == "DEAD" {
            let idempotency = idempotency(format!("{}-retry", case.task));
            // A lost execution may report a success after its run has ended, and a retry must then confirm the repeat. While
            // a TaskTracker still reports that execution, the retry is rejected and sent again.
            let allow_repeat = matches!(&case.plan, Plan::Program(program) if program.protected.is_some());
            let request = pb::RetryRequest { run_id, idempotency, allow_repeat, ..Default::default() };
            let retry = |channel: Channel, request| async move {
                JobServiceClient::new(channel).retry(request).await
            };
            let response = self.call(request, retry).await.context("the retry failed")?;
            let outcome = response.outcome();
            anyhow::ensure!(outcome == pb::RetryOutcome::Accepted, "the retry returned {outcome:?}");
            case.runs.push(self.wait_for_end(response.run_id).await?);
        }
        Ok(())
    }

    /// Sends each signal after the previous one was acknowledged, which fixes their order.
    async fn send_signals(&self, task: &str, run_id: &str, program: &Program) -> anyhow::Result<()> {
        for (number, round) in program.rounds.iter().enumerate() {
            sleep(Duration::from_millis(round.signal_after_ms)).await;
            let request = pb::SignalRequest {
                target: Some(pb::signal_request::Target::RunId(run_id.into())),
                name: SIGNAL.into(),
                payload: number.to_string().into(),
                idempotency: idempotency(format!("{task}-signal-{number}")),
            };
            let send = |channel: Channel, request| async move {
                WorkflowServiceClient::new(channel).signal(request).await
            };
            for _ in 0..=u8::from(round.resends_signal) {
                self.call(request.clone(), send).await.with_context(|| format!("signal {number} failed"))?;
            }
        }
        Ok(())
    }

    async fn act(&self, action: Action, job_id: String, request_id: String) -> anyhow::Result<Operation> {
        let idempotency = idempotency(request_id);
        let (took_effect, committed) = match action {
            Action::Suspend => {
                let target = Some(pb::suspend_request::Target::JobId(job_id));
                let request = pb::SuspendRequest { target, idempotency, ..Default::default() };
                let send = |channel: Channel, request| async move {
                    JobServiceClient::new(channel).suspend(request).await
                };
                let response = self.call(request, send).await?;
                (response.outcome() == pb::SuspendOutcome::Suspended, response.committed)
            }
            Action::Resume => {
                let target = Some(pb::resume_request::Target::JobId(job_id));
                let request = pb::ResumeRequest { target, idempotency, ..Default::default() };
                let send = |channel: Channel, request| async move {
                    JobServiceClient::new(channel).resume(request).await
                };
                let response = self.call(request, send).await?;
                (response.outcome() == pb::ResumeOutcome::Resumed, response.committed)
            }
            Action::Cancel => {
                let target = Some(pb::cancel_request::Target::JobId(job_id));
                let request = pb::CancelRequest { target, idempotency, ..Default::default() };
                let send = |channel: Channel, request| async move {
                    JobServiceClient::new(channel).cancel(request).await
                };
                let response = self.call(request, send).await?;
                let effective = [pb::CancelOutcome::Cancelled, pb::CancelOutcome::CancelRequested];
                (effective.contains(&response.outcome()), response.committed)
            }
        };
        let committed = committed.context("the response has no log position")?;
        Ok(Operation {
            action,
            log_index: committed.log_index,
            was_replayed: committed.replayed,
            took_effect,
        })
    }

    async fn wait_for_end(&self, id: String) -> anyhow::Result<FinishedRun> {
        loop {
            let target = Some(pb::get_steps_request::Target::RunId(id.clone()));
            let request = pb::GetStepsRequest { target, ..Default::default() };
            let read = |channel: Channel, request| async move {
                WorkflowServiceClient::new(channel).get_steps(request).await
            };
            let response = match self.call(request, read).await {
                Ok(response) => response,
                Err(status) if status.code() == Code::NotFound => {
                    return Ok(FinishedRun {
                        id,
                        state: EXPIRED.into(),
                        steps: Vec::new(),
                        outcome_unknown: false,
                    });
                }
                Err(status) => {
                    return Err(status).with_context(|| format!("cannot read the steps of run {id}"));
                }
            };
            let run = response.run.unwrap_or_default();
            let state = run.state().as_str_name().trim_start_matches("RUN_STATE_");
            if FINAL_STATES.contains(&state) {
                let steps = response.steps.iter().map(|step| FinishedStep {
                    state: step.state().as_str_name().trim_start_matches("STEP_STATE_").into(),
                    succeeded: step.succeeded,
                });
                return Ok(FinishedRun {
                    id,
                    state: state.into(),
                    steps: steps.collect(),
                    outcome_unknown: run.outcome_unknown,
                });
            }
            if self.phase() == Phase::TimedOut {
                let reasons: Vec<&str> = response.steps.iter().map(|step| step.why.as_str()).collect();
                anyhow::bail!("run {id} is still {state} long after all faults were healed: {reasons:?}");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends a request to random JobTrackers until it succeeds, is rejected permanently, or the drain times
    /// out.
    async fn call<Request, Reply, Call>(
        &self,
        request: Request,
        send: impl Fn(Channel, Request) -> Call,
    ) -> Result<Reply, Status>
    where
        Request: Clone,
        Call: Future<Output = Result<Response<Reply>, Status>>,
    {
        loop {
            let channel = self.channels[fastrand::usize(..self.channels.len())].clone();
            let call = send(channel, request.clone());
            let status = match timeout(CALL_TIMEOUT, call).await {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("the JobTracker did not respond"),
            };
            let is_final =
                matches!(status.code(), Code::InvalidArgument | Code::NotFound | Code::Unimplemented);
            if is_final || self.phase() == Phase::TimedOut {
                return Err(status);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn idempotency(request_id: String) -> Option<pb::Idempotency> {
    Some(pb::Idempotency { request_id, ..Default::default() })
}
