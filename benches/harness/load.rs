//! The load generator: submits jobs of 200 bytes through the SDK, and records when each was submitted and
//! acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use raftsman::JobClient;
use raftsman::client::Submit;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::clock::monotonic_ns;

/// The number of submits in flight. The SDK batches them.
pub const CALLERS: usize = 4_000;
/// The default payload size.
pub const PAYLOAD_BYTES: usize = 200;

/// The client's record of one submit.
#[derive(Clone, Debug)]
pub struct Submitted {
    pub job: u64,
    pub at_ns: u64,
    /// The time of the acknowledgement, or the error.
    pub acked: Result<u64, String>,
}

/// Submits consecutively numbered jobs. Clones share the counter.
#[derive(Clone, Debug)]
pub struct Load {
    client: JobClient,
    groups: Arc<[String]>,
    payload_bytes: usize,
    options: fn(Submit, u64) -> Submit,
    next: Arc<AtomicU64>,
}

impl Load {
    pub fn on(client: &JobClient, group: &str) -> Load {
        Load::over(client, vec![group.into()])
    }

    /// Distributes the jobs over `groups`, round robin.
    pub fn over(client: &JobClient, groups: Vec<String>) -> Load {
        let next = Arc::new(AtomicU64::new(0));
        Load {
            client: client.clone(),
            groups: groups.into(),
            payload_bytes: PAYLOAD_BYTES,
            options: |job, _| job,
            next,
        }
    }

    pub fn with_payloads_of(self, payload_bytes: usize) -> Load {
        Load { payload_bytes, ..self }
    }

    /// `options` completes each submit, given the job's number.
    pub fn with_options(self, options: fn(Submit, u64) -> Submit) -> Load {
        Load { options, ..self }
    }

    /// Returns the number of submits that have begun.
    pub fn count(&self) -> u64 {
        self.next.load(Ordering::Relaxed)
    }

    pub async fn submit(&self) -> Submitted {
        let job = self.next.fetch_add(1, Ordering::Relaxed);
        let at_ns = monotonic_ns();
        let submit = self.client.submit_raw("noop", payload_of(job, self.payload_bytes));
        let group = &self.groups[job as usize % self.groups.len()];
        // The task ids ascend, like those that the SDK generates.
        let result = (self.options)(submit, job).node_group(group).task_id(format!("{job:09}")).await;
        let acked = result.map(|_| monotonic_ns()).map_err(|error| error.to_string());
        Submitted { job, at_ns, acked }
    }

    /// Runs a closed-loop load for `time`: each of the `callers` keeps one submit in flight.
    pub async fn saturate(&self, callers: usize, time: Duration) -> Vec<Submitted> {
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

    /// Starts `callers` tasks that submit until this load has reached a total of `jobs`.
    pub fn submit_all(&self, callers: usize, jobs: u64) -> JoinSet<anyhow::Result<()>> {
        let mut tasks = JoinSet::new();
        for _ in 0..callers {
            let load = self.clone();
            tasks.spawn(async move {
                while load.count() < jobs {
                    load.submit().await.acked.map_err(anyhow::Error::msg)?;
                }
                Ok(())
            });
        }
        tasks
    }

    /// Spawns an open-loop load, which submits at a constant rate, regardless of latency, until `stop` completes.
    pub fn at_rate(
        &self,
        jobs_per_second: f64,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<Vec<Submitted>> {
        tokio::spawn(self.clone().submit_at_rate(jobs_per_second, stop))
    }

    async fn submit_at_rate(self, jobs_per_second: f64, stop: impl Future<Output = ()>) -> Vec<Submitted> {
        let mut stop = std::pin::pin!(stop);
        let mut interval = tokio::time::interval(Duration::from_millis(1));
        let began = Instant::now();
        let mut tasks = JoinSet::new();
        let (mut count, mut done) = (0.0, Vec::new());
        loop {
            tokio::select! {
                _ = interval.tick() => {}
                () = &mut stop => break,
            }
            while count < began.elapsed().as_secs_f64() * jobs_per_second {
                count += 1.0;
                let load = self.clone();
                tasks.spawn(async move { load.submit().await });
            }
            // A finished task holds kilobytes until it is joined, and page faults are slow. The records are stored in
            // chunks, because reallocating one large vector would delay the submits.
            let finished = std::iter::from_fn(|| tasks.try_join_next());
            done.push(finished.map(|submit| submit.expect("a submit does not panic")).collect());
        }
        done.push(tasks.join_all().await);
        done.into_iter().flatten().collect()
    }
}

/// Submits `jobs` numbered jobs in batches, with `calls` requests in flight. `options` completes each submit.
pub async fn submit_batches(
    client: &JobClient,
    jobs: u64,
    calls: u64,
    options: impl Fn(Submit) -> Submit + Copy + Send + Sync + 'static,
) -> anyhow::Result<()> {
    const BATCH: u64 = 500;
    let mut tasks = JoinSet::new();
    for caller in 0..calls {
        let client = client.clone();
        tasks.spawn(async move {
            for first in (caller * BATCH..jobs).step_by(usize::try_from(calls * BATCH)?) {
                let job = |n: u64| options(client.submit_raw("noop", payload(n)).task_id(format!("{n:09}")));
                let batch = (first..(first + BATCH).min(jobs)).map(job);
                client.submit_all(batch).await.into_iter().collect::<Result<Vec<_>, _>>()?;
            }
            anyhow::Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

pub fn payload(job: u64) -> Bytes {
    payload_of(job, PAYLOAD_BYTES)
}

/// Returns the job's number followed by incompressible bytes.
fn payload_of(job: u64, length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    fastrand::Rng::with_seed(job).fill(&mut bytes);
    bytes[..8].copy_from_slice(&job.to_le_bytes());
    bytes.into()
}

pub fn job_number(payload: &[u8]) -> Option<u64> {
    payload.first_chunk::<8>().map(|number| u64::from_le_bytes(*number))
}
