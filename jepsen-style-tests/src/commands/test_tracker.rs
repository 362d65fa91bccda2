//! `jst test-tracker`: a TaskTracker, built on the SDK, that behaves as each job's payload specifies and
//! records its executions. The file is unbuffered, so its lines survive a kill of the process.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, JobError, JobResult, RawRunner, TaskTracker};
use tokio::time::{Instant, sleep};

use crate::cluster::fenced_store::{FencedStoreClient, FencedWrite};
use crate::generator::spec::{JobBehavior, Kind};
use crate::history::format::{Exec, ExecEvent};
use crate::host::timestamps::{monotonic_ns, wall_ns};
use crate::workflows::evidence::OBSERVATIONS_FILE;
use crate::workflows::plan::labels_of;
use crate::workflows::runner::{STEP_KIND, StepRunner, WORKFLOWS_VARIABLE};

/// The interval between a job's writes to the fenced store.
const WRITE_EVERY: Duration = Duration::from_millis(250);

/// Runs a TaskTracker for the test harness.
#[derive(clap::Args, Debug)]
pub(crate) struct TestTracker {
    #[arg(long)]
    group: String,
    #[arg(long)]
    identity: String,
    /// JobTracker addresses, separated by commas.
    #[arg(long)]
    addresses: String,
    #[arg(long)]
    concurrency: u32,
    /// How long a shutdown waits for running jobs.
    #[arg(long)]
    drain_timeout_ms: u64,
    /// Directory of the FailStore.
    #[arg(long)]
    data_dir: PathBuf,
    /// File in which executions are recorded.
    #[arg(long)]
    exec: PathBuf,
    /// Socket of the fenced store.
    #[arg(long)]
    effects: PathBuf,
    /// Offer labels and execute the steps of the workflow workloads.
    #[arg(long, env = WORKFLOWS_VARIABLE)]
    workflows: bool,
}

impl TestTracker {
    /// Runs until SIGTERM.
    ///
    /// # Errors
    /// If the SDK returns an error.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let file = OpenOptions::new().create(true).append(true).open(&self.exec);
            let file = file.with_context(|| self.exec.display().to_string())?;
            let recorder = Arc::new(ExecRecorder { tracker: self.identity.clone(), file: Mutex::new(file) });
            let store = FencedStoreClient::at(self.effects);
            let labels = labels_of(&self.identity);
            let mut builder = TaskTracker::builder(self.group)
                .addresses(self.addresses)
                .identity(self.identity)
                .data_dir(self.data_dir)
                .concurrency(self.concurrency)
                .drain_timeout(Duration::from_millis(self.drain_timeout_ms));
            for kind in Kind::ALL {
                let runner = Runner { kind, recorder: Arc::clone(&recorder), store: store.clone() };
                builder = builder.register_raw(kind.name(), runner);
            }
            if self.workflows {
                let runner = StepRunner::recording_to(&self.exec.with_file_name(OBSERVATIONS_FILE))?;
                builder = builder.register_raw(STEP_KIND, runner);
                for &(name, value) in labels {
                    builder = builder.label(name, value);
                }
            }
            Ok(builder.run_until(raftsman::shutdown_signal()).await?)
        })
    }
}

/// Writes `exec.jsonl`.
struct ExecRecorder {
    tracker: String,
    file: Mutex<File>,
}

impl ExecRecorder {
    fn record(&self, context: &JobContext, ev: ExecEvent) {
        let planned = context.planned_time();
        let mut file = self.file.lock().expect("no thread panics while it writes a line");
        let line = Exec {
            t: monotonic_ns(),
            tracker: self.tracker.clone(),
            pid: std::process::id(),
            job: context.task_id().into(),
            run: context.run_id().into(),
            due: planned.to_string(),
            due_ns: i64::try_from(planned.as_millis()).unwrap_or(i64::MAX).saturating_mul(1_000_000),
            wall_ns: wall_ns(),
            attempt: context.attempt(),
            execution: context.fencing_token(),
            ev,
        };
        let mut text = serde_json::to_vec(&line).expect("the record can be written");
        text.push(b'\n');
        file.write_all(&text).expect("the record can be written");
    }
}

#[derive(Clone)]
struct Runner {
    kind: Kind,
    recorder: Arc<ExecRecorder>,
    store: FencedStoreClient,
}

impl RawRunner for Runner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        let runner = self.clone();
        Box::pin(async move {
            runner.recorder.record(&context, ExecEvent::Begin);
            let work: JobBehavior =
                serde_json::from_slice(&payload).map_err(|error| JobError::fail(error.to_string()))?;
            match runner.kind {
                // The SDK drops a future that ignores an interrupt, but it cannot drop a separate task.
                Kind::Stubborn => {
                    tokio::spawn(async move { runner.run_ignoring_interrupts(&context, work).await }).await?
                }
                Kind::Sleep | Kind::Fail | Kind::Effect | Kind::Poison => {
                    runner.run_until_interrupted(&context, work).await
                }
            }
        })
    }
}

impl Runner {
    /// Runs the job until it finishes or is interrupted.
    async fn run_until_interrupted(&self, context: &JobContext, work: JobBehavior) -> JobResult<Bytes> {
        tokio::select! {
            done = self.work(context, work) => done,
            () = context.cancelled() => {
                self.recorder.record(context, ExecEvent::Interrupted);
                Err(JobError::Cancelled.into())
            }
        }
    }

    /// Records an interrupt, but runs the job to its end.
    async fn run_ignoring_interrupts(&self, context: &JobContext, work: JobBehavior) -> JobResult<Bytes> {
        let mut working = std::pin::pin!(self.work(context, work));
        tokio::select! {
            done = &mut working => return done,
            () = context.cancelled() => self.recorder.record(context, ExecEvent::Interrupted),
        }
        working.await
    }

    async fn work(&self, context: &JobContext, work: JobBehavior) -> JobResult<Bytes> {
        match self.kind {
            Kind::Effect | Kind::Stubborn => return self.write_for(context, work).await,
            Kind::Poison => {
                sleep(Duration::from_millis(work.ms)).await;
                std::process::abort();
            }
            Kind::Sleep | Kind::Fail => sleep(Duration::from_millis(work.ms)).await,
        }
        self.recorder.record(context, ExecEvent::End);
        if context.attempt() <= work.failures {
            anyhow::bail!("attempt {} fails; {} failures are planned", context.attempt(), work.failures);
        }
        Ok(Bytes::new())
    }

    /// Writes to the fenced store at the start, periodically and at the end.
    async fn write_for(&self, context: &JobContext, work: JobBehavior) -> JobResult<Bytes> {
        let end = Instant::now() + Duration::from_millis(work.ms);
        let write = FencedWrite {
            job: context.task_id().into(),
            run: context.run_id().into(),
            execution: context.fencing_token(),
        };
        loop {
            let accepted = self.store.write(&write).await?;
            if !accepted && self.kind == Kind::Effect {
                self.recorder.record(context, ExecEvent::End);
                return Err(JobError::fail("a newer execution has written to the store"));
            }
            if Instant::now() >= end {
                break;
            }
            sleep(WRITE_EVERY.min(end.saturating_duration_since(Instant::now()))).await;
        }
        self.recorder.record(context, ExecEvent::End);
        Ok(Bytes::new())
    }
}
