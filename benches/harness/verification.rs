//! Verifies a benchmark run by comparing the run history with the records of the client and the TaskTracker.
//! Every acknowledged submit must be one job with one final state, and every started execution must be in the
//! history. Each repeated execution of a run must be explained by how the previous one ended.

use std::collections::BTreeMap;

use raftsman::JobClient;
use raftsman::protocol::pb;

use crate::job_starts::Start;
use crate::load::Submitted;

const PAGE_ROWS: i32 = 1_000;

/// The counts and violations that a verification found.
#[derive(Debug, Default)]
pub struct Verdict {
    pub acknowledged: usize,
    pub succeeded: usize,
    /// Acknowledged jobs that are missing or did not succeed.
    pub lost: Vec<String>,
    /// Submits that led to several jobs, several outcomes or an unexplained execution.
    pub duplicated: Vec<String>,
    /// The number of executions after each job's first.
    pub repeated_executions: usize,
    /// Submits for which the client received no acknowledgement.
    pub unacknowledged: usize,
    /// Unacknowledged submits that the cluster stored nevertheless.
    pub unacknowledged_stored: usize,
}

impl Verdict {
    /// Fails if a job was lost or duplicated.
    pub fn check(&self) -> anyhow::Result<()> {
        let (lost, duplicated) = (self.lost.len(), self.duplicated.len());
        anyhow::ensure!(lost + duplicated == 0, "{lost} jobs were lost and {duplicated} were duplicated");
        Ok(())
    }

    pub fn report(&self) {
        println!(
            "  run history: {} acknowledged, {} succeeded, {} lost, {} duplicated; {} repeated executions; \
             {} unacknowledged, of which {} were stored",
            self.acknowledged,
            self.succeeded,
            self.lost.len(),
            self.duplicated.len(),
            self.repeated_executions,
            self.unacknowledged,
            self.unacknowledged_stored
        );
        self.lost.iter().take(5).for_each(|message| println!("  LOST: {message}"));
        self.duplicated.iter().take(5).for_each(|message| println!("  DUPLICATED: {message}"));
    }
}

pub async fn verify(
    client: &JobClient,
    group: &str,
    submitted: &[Submitted],
    starts: &[Start],
) -> anyhow::Result<Verdict> {
    let jobs = read(client, group).await?;
    let mut executions: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    starts.iter().for_each(|start| executions.entry(start.job).or_default().push(start.fencing_token));
    let mut verdict = Verdict::default();
    for submit in submitted {
        let stored = jobs.get(&submit.job).map_or(&[][..], Vec::as_slice);
        match &submit.acked {
            Ok(_) => verdict.acknowledged += 1,
            Err(_) => {
                verdict.unacknowledged += 1;
                verdict.unacknowledged_stored += usize::from(!stored.is_empty());
            }
        }
        if submit.acked.is_ok() || !stored.is_empty() {
            check_job(
                &mut verdict,
                submit.job,
                stored,
                executions.get(&submit.job).map_or(&[], Vec::as_slice),
            );
        }
    }
    Ok(verdict)
}

fn check_job(verdict: &mut Verdict, number: u64, stored: &[pb::StoredJob], executions: &[u64]) {
    let [job] = stored else {
        let violations = if stored.is_empty() { &mut verdict.lost } else { &mut verdict.duplicated };
        return violations.push(format!("job {number} is stored {} times", stored.len()));
    };
    let (state, run) = (job.state(), job.run.clone().unwrap_or_default());
    let counts = job.counts.unwrap_or_default();
    let outcomes = counts.succeeded + counts.failed + counts.dead + counts.skipped + counts.cancelled;
    if state != pb::JobState::Succeeded || executions.is_empty() {
        verdict.lost.push(format!(
            "job {number} {} is {state:?} and started {} times",
            job.job_id,
            executions.len()
        ));
    } else if outcomes > 1 {
        verdict.duplicated.push(format!("job {number} {} has {outcomes} outcomes", job.job_id));
    } else {
        verdict.succeeded += 1;
    }
    verdict.repeated_executions += executions.len() - usize::from(!executions.is_empty());
    let explained = |attempt: &pb::Attempt| attempt.end() != pb::AttemptEnd::Completed;
    let (last, before) = match run.attempts.split_last() {
        Some((last, before)) => (Some(last), before),
        None => (None, &[][..]),
    };
    let completed_once = last.is_some_and(|last| last.end() == pb::AttemptEnd::Completed);
    let unknown = executions
        .iter()
        .any(|fencing_token| !run.attempts.iter().any(|attempt| attempt.execution == *fencing_token));
    if unknown || !completed_once || !before.iter().all(explained) {
        let ends: Vec<_> = run.attempts.iter().map(|attempt| (attempt.execution, attempt.end())).collect();
        verdict.duplicated.push(format!(
            "job {number} {} started as {executions:?}, but its history has {ends:?}",
            job.job_id
        ));
    }
}

/// Lists all jobs of a node group, by job number.
async fn read(client: &JobClient, group: &str) -> anyhow::Result<BTreeMap<u64, Vec<pb::StoredJob>>> {
    let mut jobs: BTreeMap<u64, Vec<pb::StoredJob>> = BTreeMap::new();
    let mut request =
        pb::ListJobsRequest { node_group: group.into(), page_size: PAGE_ROWS, ..Default::default() };
    loop {
        let page = client.list_jobs(request.clone()).await?;
        for job in page.jobs {
            let number = job.spec.as_ref().and_then(|spec| spec.task_id.parse().ok());
            jobs.entry(number.unwrap_or(u64::MAX)).or_default().push(job);
        }
        if page.next_page_token.is_empty() {
            return Ok(jobs);
        }
        request.page_token = page.next_page_token;
    }
}
