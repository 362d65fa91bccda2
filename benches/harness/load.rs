//! The load generator: submits jobs of 200 bytes through the SDK, and records when each was submitted and
//! acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use raftsman::JobClient;
use raftsman::client::Submit;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::clock::monotonic_ns;

/// Submits under way at a time; the SDK makes batches of them.
pub(crate) const CALLERS: usize = 4_000;
/// Unless told.
pub(crate) const PAYLOAD_BYTES: usize = 200;

/// One submit, as the client saw it.
#[derive(Clone, Debug)]
pub(crate) struct Submitted {
    pub(crate) job: u64,
    pub(crate) at_ns: u64,
    /// When it was acknowledged, or why it was not.
    pub(crate) acked: Result<u64, String>,
}

/// Where jobs go; each gets the next number.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    client: JobClient,
    groups: Arc<[String]>,
    payload_bytes: usize,
    options: fn(Submit, u64) -> Submit,
    next: Arc<AtomicU64>,
}

impl Load {
    pub(crate) fn on(client: &JobClient, group: &str) -> Load {
        Load::over(client, vec![group.into()])
    }

    /// One group after the other.
    pub(crate) fn over(client: &JobClient, groups: Vec<String>) -> Load {
        let next = Arc::new(AtomicU64::new(0));
        Load {
            client: client.clone(),
            groups: groups.into(),
            payload_bytes: PAYLOAD_BYTES,
            options: |job, _| job,
            next,
        }
    }

    pub(crate) fn with_payloads_of(self, payload_bytes: usize) -> Load {
        Load { payload_bytes, ..self }
    }

    /// `options` completes each submit, given the job's number.
    pub(crate) fn with_options(self, options: fn(Submit, u64) -> Submit) -> Load {
        Load { options, ..self }
    }

    /// How many jobs have a number.
    pub(crate) fn made(&self) -> u64 {
        self.next.load(Ordering::Relaxed)
    }

    pub(crate) async fn submit(&self) -> Submitted {
        let job = self.next.fetch_add(1, Ordering::Relaxed);
        let at_ns = monotonic_ns();
        let submit = self.client.submit_raw("noop", payload_of(job, self.payload_bytes));
        let group = &self.groups[job as usize % self.groups.len()];
        // They sort as they were made, like those that the SDK makes.
        let answer = (self.options)(submit, job).node_group(group).task_id(format!("{job:09}")).await;
        let acked = answer.map(|_| monotonic_ns()).map_err(|error| error.to_string());
        Submitted { job, at_ns, acked }
    }

    /// So many callers, each with one submit under way, until the time is over.
    pub(crate) async fn saturate(&self, callers: usize, time: Duration) -> Vec<Submitted> {
        let end = Instant::now() + time;
        let mut tasks = JoinSet::new();
        for _ in 0..callers {
            let load = self.clone();
            tasks.spawn(async move {
                let mut done = Vec::new();
                while Instant::now() < end {
                    done.push(load.submit().await);
                }
                done
            });
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// So many callers until it has made `jobs` in all, and they are acknowledged.
    pub(crate) fn submit_all(&self, callers: usize, jobs: u64) -> JoinSet<anyhow::Result<()>> {
        let mut tasks = JoinSet::new();
        for _ in 0..callers {
            let load = self.clone();
            tasks.spawn(async move {
                while load.made() < jobs {
                    load.submit().await.acked.map_err(anyhow::Error::msg)?;
                }
                Ok(())
            });
        }
        tasks
    }

    /// So many jobs a second, however long each takes, until `stop` is ready.
    pub(crate) async fn flow(&self, jobs_per_s: f64, stop: impl Future<Output = ()>) -> Vec<Submitted> {
        let mut stop = std::pin::pin!(stop);
        let mut beat = tokio::time::interval(Duration::from_millis(1));
        let began = Instant::now();
        let mut tasks = JoinSet::new();
        let (mut made, mut done) = (0.0, Vec::new());
        loop {
            tokio::select! {
                _ = beat.tick() => {}
                () = &mut stop => break,
            }
            while made < began.elapsed().as_secs_f64() * jobs_per_s {
                made += 1.0;
                let load = self.clone();
                tasks.spawn(async move { load.submit().await });
            }
            // A task that has ended keeps its kilobytes until it is joined, and fresh memory is slow. One list of them all would hold up
            // the submits whenever it is moved.
            let ended = std::iter::from_fn(|| tasks.try_join_next());
            done.push(ended.map(|one| one.expect("a submit does not panic")).collect());
        }
        done.push(tasks.join_all().await);
        done.into_iter().flatten().collect()
    }
}

pub(crate) fn payload(job: u64) -> Bytes {
    payload_of(job, PAYLOAD_BYTES)
}

/// The job's number, then what nothing can make smaller.
fn payload_of(job: u64, length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    fastrand::Rng::with_seed(job).fill(&mut bytes);
    bytes[..8].copy_from_slice(&job.to_le_bytes());
    bytes.into()
}

pub(crate) fn job_number(payload: &[u8]) -> Option<u64> {
    payload.first_chunk::<8>().map(|number| u64::from_le_bytes(*number))
}
