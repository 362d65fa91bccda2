//! Drives one client through a workload until it is stopped.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftsman::protocol::pb;
use tokio::sync::watch;
use tokio::time::timeout;

use super::{OperationMix, Workload, jobs};
use crate::clients::job_actions::ActionKind;
use crate::clients::logical_client::{CallOutcome, Client, JobHandle};
use crate::cluster::access::Role;
use crate::generator::spec::GROUP;

/// The maximum number of jobs in a batch.
const BATCH_MAX: usize = 12;
/// The maximum number of pages that are read from one list.
const PAGES_MAX: usize = 8;
/// A racing cancel is sent at most this long before or after the due time.
const RACE_MS: i64 = 50;
/// The states that lists filter by.
const STATES: [pb::JobState; 8] = [
    pb::JobState::Waiting,
    pb::JobState::Ready,
    pb::JobState::Executing,
    pb::JobState::Suspended,
    pb::JobState::Succeeded,
    pb::JobState::Failed,
    pb::JobState::Dead,
    pb::JobState::Cancelled,
];
/// The job types that lists filter by.
const TYPES: [pb::JobType; 4] =
    [pb::JobType::RealTime, pb::JobType::TriggerTime, pb::JobType::Cron, pb::JobType::Repeat];
/// Operations target one of this many most recently submitted jobs.
const RECENT: usize = 60;

/// The jobs that the cluster has acknowledged to any client of the test run.
#[derive(Debug, Default)]
pub(crate) struct AcknowledgedJobs {
    jobs: Mutex<Vec<AcknowledgedJob>>,
    numbers: AtomicU64,
}

/// The identifiers of one acknowledged job.
#[derive(Clone, Debug)]
pub(crate) struct AcknowledgedJob {
    pub(crate) task_id: String,
    pub(crate) job_id: String,
}

impl AcknowledgedJobs {
    fn add(&self, jobs: impl IntoIterator<Item = AcknowledgedJob>) {
        self.jobs.lock().expect("no thread panics while it holds the lock").extend(jobs);
    }

    /// Returns a random recently submitted job.
    fn recent(&self, rng: &mut fastrand::Rng) -> Option<AcknowledgedJob> {
        let jobs = self.jobs.lock().expect("no thread panics while it holds the lock");
        let from = jobs.len().saturating_sub(RECENT);
        (!jobs.is_empty()).then(|| jobs[rng.usize(from..jobs.len())].clone())
    }

    fn fresh_name(&self) -> String {
        format!("j{}", self.numbers.fetch_add(1, Ordering::Relaxed))
    }
}

/// One client and its workload.
#[derive(Debug)]
pub(crate) struct WorkloadDriver {
    pub(crate) client: Client,
    pub(crate) known: Arc<AcknowledgedJobs>,
    pub(crate) workload: Workload,
    pub(crate) mix: OperationMix,
    /// The role of the client's token. Only an admin may list the jobs of all node groups at once.
    pub(crate) role: Role,
}

impl WorkloadDriver {
    /// Performs operations until `stop` becomes true. The operation in flight is completed first.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            let gap = -(1.0 - self.client.rng.f64()).ln() * self.mix.gap.as_secs_f64();
            let pause = Duration::from_secs_f64(gap.min(5.0));
            if timeout(pause, stop.wait_for(|stop| *stop)).await.is_ok() {
                return;
            }
            self.operate().await;
        }
    }

    /// Submits the jobs that must exist before fault injection starts.
    pub(crate) async fn submit_initial_jobs(&mut self, jobs: u32) {
        for _ in 0..jobs {
            self.submit().await;
        }
    }

    async fn operate(&mut self) {
        let mix = self.mix;
        let changes = [mix.submit, mix.batch, mix.race, mix.cancel, mix.terminate, mix.retry, mix.act];
        let weights = [changes.as_slice(), &[mix.get, mix.list, mix.pages]].concat();
        let mut at = self.client.rng.u32(..weights.iter().sum::<u32>());
        let mut class = 0;
        while at >= weights[class] {
            at -= weights[class];
            class += 1;
        }
        match class {
            0 => self.submit().await,
            1 => self.batch().await,
            2 => self.race().await,
            3 => self.cancel().await,
            4 => self.terminate().await,
            5 => self.retry().await,
            6 => self.act().await,
            7 => self.get().await,
            8 => self.list().await,
            _ => self.pages().await,
        }
    }

    fn generate(&mut self) -> pb::Job {
        let mut job = jobs::generate(self.workload, &mut self.client.rng, self.known.fresh_name());
        // Sometimes reuse a task id, to cause a conflict.
        if self.client.rng.u8(..100) < 6
            && let Some(taken) = self.known.recent(&mut self.client.rng)
        {
            reuse_task_id(&mut job, taken.task_id);
            let all = [pb::OnConflict::Ignore, pb::OnConflict::Reject, pb::OnConflict::Replace];
            job.on_conflict = all[self.client.rng.usize(..all.len())].into();
        }
        job
    }

    async fn submit(&mut self) {
        let crons = matches!(self.workload, Workload::Cron | Workload::Mixed);
        let job = match self.client.rng.u8(..16) {
            0 if crons => jobs::impossible_cron(&mut self.client.rng, self.known.fresh_name()),
            _ => self.generate(),
        };
        self.submit_one(job).await;
    }

    async fn submit_one(&mut self, job: pb::Job) -> Option<AcknowledgedJob> {
        let described = job.clone();
        let CallOutcome::Acknowledged { response, .. } = self.client.submit(job).await else { return None };
        let acknowledged = response.results.first().and_then(|result| acknowledged(&described, result))?;
        self.known.add([acknowledged.clone()]);
        Some(acknowledged)
    }

    async fn batch(&mut self) {
        let size = self.client.rng.usize(1..=BATCH_MAX);
        let mut batch = Vec::new();
        for _ in 0..size {
            let name = self.known.fresh_name();
            batch.push(jobs::generate(self.workload, &mut self.client.rng, name));
        }
        if let CallOutcome::Acknowledged { response, .. } = self.client.submit_batch(batch.clone()).await {
            let pairs = batch.iter().zip(&response.results);
            self.known.add(pairs.filter_map(|(job, result)| acknowledged(job, result)));
        }
    }

    /// Submits a job and cancels it near its due time.
    async fn race(&mut self) {
        let due_in_ms = self.client.rng.u64(300..1_200);
        let due = tokio::time::Instant::now() + Duration::from_millis(due_in_ms);
        let job = jobs::soon(&mut self.client.rng, self.known.fresh_name(), due_in_ms);
        let Some(job) = self.submit_one(job).await else { return };
        let early_ms = self.client.rng.i64(0..=2 * RACE_MS);
        tokio::time::sleep_until(
            due + Duration::from_millis(early_ms.unsigned_abs())
                - Duration::from_millis(RACE_MS.unsigned_abs()),
        )
        .await;
        let by_key = self.client.rng.bool();
        self.client.cancel(task(&job, by_key)).await;
    }

    async fn cancel(&mut self) {
        if self.client.rng.u8(..20) == 0 {
            let missing = JobHandle { node_group: GROUP.into(), task_id: "missing".into(), job_id: None };
            self.client.cancel(missing).await;
        } else if self.workload == Workload::Marathon {
            // Cancel a running job, because that requires an interrupt to its TaskTracker.
            if let Some((task_id, job_id)) = self.job_in(pb::JobState::Executing).await {
                let job =
                    JobHandle { node_group: GROUP.into(), task_id: task_id.clone(), job_id: Some(job_id) };
                self.client.cancel(job).await;
                if self.client.rng.bool() {
                    // The submit often arrives while the cancelled job is still stopping.
                    let mut again =
                        jobs::generate(self.workload, &mut self.client.rng, self.known.fresh_name());
                    reuse_task_id(&mut again, task_id);
                    self.submit_one(again).await;
                }
            }
        } else if let Some(job) = self.known.recent(&mut self.client.rng) {
            let by_key = self.client.rng.bool();
            self.client.cancel(task(&job, by_key)).await;
        }
    }

    /// Terminates a running job, if there is one.
    async fn terminate(&mut self) {
        if let Some((task_id, run)) = self.run_in(pb::JobState::Executing).await {
            self.client.terminate(&task_id, &run).await;
        }
    }

    /// Manually retries a dead run, if there is one.
    async fn retry(&mut self) {
        if let Some((task_id, run)) = self.run_in(pb::JobState::Dead).await {
            self.client.retry(&task_id, &run).await;
        }
    }

    /// Performs a random job action: usually a suspend or a resume, sometimes a trigger, and rarely a delete.
    async fn act(&mut self) {
        let act = match self.client.rng.u8(..20) {
            0..=7 => ActionKind::Suspend,
            8..=14 => ActionKind::Resume,
            15..=17 => ActionKind::Trigger,
            _ => ActionKind::Delete,
        };
        if act == ActionKind::Resume
            && self.client.rng.u8(..3) > 0
            && let Some((task_id, job_id)) = self.job_in(pb::JobState::Suspended).await
        {
            let task = JobHandle { node_group: GROUP.into(), task_id, job_id: Some(job_id) };
            self.client.act(act, task).await;
        } else if let Some(job) = self.known.recent(&mut self.client.rng) {
            let by_key = self.client.rng.bool();
            self.client.act(act, task(&job, by_key)).await;
        }
    }

    /// Returns the task id and run id of a random job in this state.
    async fn run_in(&mut self, state: pb::JobState) -> Option<(String, String)> {
        let job = self.some_in(state).await?;
        Some((job.spec?.task_id, job.run?.run_id))
    }

    /// Returns the task id and job id of a random job in this state.
    async fn job_in(&mut self, state: pb::JobState) -> Option<(String, String)> {
        let job = self.some_in(state).await?;
        Some((job.spec?.task_id, job.job_id))
    }

    /// Lists the jobs in this state, and returns a random one.
    async fn some_in(&mut self, state: pb::JobState) -> Option<pb::StoredJob> {
        let request = pb::ListJobsRequest {
            node_group: GROUP.into(),
            states: vec![state.into()],
            page_size: 20,
            ..pb::ListJobsRequest::default()
        };
        let CallOutcome::Acknowledged { response, .. } = self.client.list(request).await else { return None };
        let count = response.jobs.len();
        response.jobs.into_iter().nth(self.client.rng.usize(..count.max(1)))
    }

    async fn get(&mut self) {
        if let Some(job) = self.known.recent(&mut self.client.rng) {
            let by_key = self.client.rng.u8(..4) == 0;
            self.client.get(task(&job, by_key)).await;
        }
    }

    async fn list(&mut self) {
        let request = self.filters(50);
        self.client.list(request).await;
    }

    /// Reads a list in small pages while jobs are being submitted and changed.
    async fn pages(&mut self) {
        let size = self.client.rng.i32(1..=40);
        let mut request = self.filters(size);
        for _ in 0..PAGES_MAX {
            let CallOutcome::Acknowledged { response, .. } = self.client.list(request.clone()).await else {
                return;
            };
            if response.next_page_token.is_empty() {
                return;
            }
            request.page_token = response.next_page_token;
        }
    }

    /// Returns a list request with a random combination of filters.
    fn filters(&mut self, page_size: i32) -> pb::ListJobsRequest {
        let rng = &mut self.client.rng;
        let mut request = pb::ListJobsRequest { page_size, ..pb::ListJobsRequest::default() };
        request.node_group = if rng.bool() && self.role == Role::Admin { "" } else { GROUP }.into();
        if rng.bool() {
            let mut states = STATES;
            rng.shuffle(&mut states);
            request.states = states[..rng.usize(1..=3)].iter().map(|state| (*state).into()).collect();
        }
        if rng.u8(..3) == 0 {
            request.task_id_prefix = format!("j{}", rng.u8(1..10));
        }
        if rng.u8(..3) == 0 {
            request.kind = ["sleep", "fail", "effect"][rng.usize(..3)].into();
        }
        if rng.u8(..3) == 0 {
            request.job_type = TYPES[rng.usize(..TYPES.len())].into();
        }
        if rng.u8(..4) == 0 {
            request.consistency = pb::Consistency::Stale.into();
        }
        request
    }
}

/// Gives a job the task id of another one, and keeps its own as a param. A replacement that changes only the priority or timeout
/// would act as an update, which the checker could not recognise, because the log export has no payloads.
fn reuse_task_id(job: &mut pb::Job, task_id: String) {
    let fresh_name = std::mem::replace(&mut job.task_id, task_id);
    job.params.insert("submission".into(), fresh_name);
}

fn task(job: &AcknowledgedJob, by_key: bool) -> JobHandle {
    let job_id = (!by_key).then(|| job.job_id.clone());
    JobHandle { node_group: GROUP.into(), task_id: job.task_id.clone(), job_id }
}

fn acknowledged(job: &pb::Job, result: &pb::SubmitResult) -> Option<AcknowledgedJob> {
    (result.outcome() != pb::SubmitOutcome::Refused)
        .then(|| AcknowledgedJob { task_id: job.task_id.clone(), job_id: result.job_id.clone() })
}
