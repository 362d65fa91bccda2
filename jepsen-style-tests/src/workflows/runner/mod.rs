//! The runner that executes all steps of the workflow workloads and records its observations. The file is
//! unbuffered, so its lines survive a kill of the process.

mod programs;

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use raftsman::tasktracker::RawRun;
use raftsman::{JobContext, JobError, JobResult, RawRunner};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::evidence::{Event, Observation, item_text};
use super::plan::{TWO_BATCHES, Work};
use super::program::Program;
use crate::host::timestamps::monotonic_ns;

pub(crate) const STEP_KIND: &str = "step";
/// If this environment variable is `true`, a test TaskTracker offers labels and executes steps.
pub(crate) const WORKFLOWS_VARIABLE: &str = "JST_WORKFLOWS";
/// The duration of a job of a set. Some edits and prunes then arrive during an execution.
const SCHEDULED_WORK: Duration = Duration::from_millis(200);

/// The payload of a child, a program or a job of a set.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Behavior {
    Work(Work),
    /// Emits items and returns the execution id.
    Produce {
        items: u32,
        kills_tasktracker: bool,
    },
    /// Returns the item.
    Map(String),
    /// Reads all inputs.
    Reduce,
    Program(Program),
    /// Records its scheduled time and this number.
    Scheduled {
        version: u32,
    },
}

#[derive(Debug)]
pub(crate) struct StepRunner {
    file: Mutex<File>,
}

impl RawRunner for StepRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(async move {
            self.record(&context, Event::Began);
            let behavior: Behavior =
                serde_json::from_slice(&payload).map_err(|error| JobError::fail(error.to_string()))?;
            let result = tokio::select! {
                result = self.execute(&context, behavior) => result,
                () = context.cancelled() => Err(JobError::Cancelled.into()),
            };
            if result.is_ok() {
                self.record(&context, Event::Succeeded);
            }
            result.map(Bytes::from)
        })
    }
}

impl StepRunner {
    /// # Errors
    /// If the file for the observations cannot be opened.
    pub(crate) fn recording_to(path: &Path) -> anyhow::Result<StepRunner> {
        let file = OpenOptions::new().create(true).append(true).open(path);
        Ok(StepRunner { file: Mutex::new(file.with_context(|| path.display().to_string())?) })
    }

    async fn execute(&self, context: &JobContext, behavior: Behavior) -> JobResult<String> {
        let parent = || context.parent().context("the job is not a step of a workflow");
        match behavior {
            Behavior::Program(program) => self.run_program(context, &program).await.map(|()| String::new()),
            Behavior::Scheduled { version } => {
                let planned = context.planned_time().as_millis().cast_signed();
                self.record(context, Event::Scheduled { planned, version });
                sleep(SCHEDULED_WORK).await;
                Ok(String::new())
            }
            Behavior::Work(work) => {
                let parent = parent()?;
                sleep(Duration::from_millis(work.ms)).await;
                anyhow::ensure!(
                    !work.is_flaky || context.retries() > 0,
                    "the first attempt fails as planned"
                );
                let has_recovered = work.recovers && !parent.run_id.ends_with("/0");
                if parent.index < work.failing && !has_recovered {
                    self.record(context, Event::Failed);
                    return Err(JobError::fail("the child fails as planned"));
                }
                Ok(String::new())
            }
            Behavior::Produce { items, kills_tasktracker } => {
                let dies = parent()?.index == 0 && context.attempt() == 1;
                // The SDK sends only full batches early, so a producer must fill one to leave items behind.
                let count = if dies { TWO_BATCHES } else { items };
                for number in 0..count {
                    context.emit(Behavior::Map(item_text(context.fencing_token(), number))).await?;
                }
                if dies {
                    self.record(context, Event::Dying);
                    if kills_tasktracker {
                        std::process::abort();
                    }
                    anyhow::bail!("the producer fails as planned");
                }
                Ok(context.fencing_token().to_string())
            }
            Behavior::Map(item) => {
                self.record(context, Event::Received(item.clone()));
                Ok(item)
            }
            Behavior::Reduce => {
                let (mut inputs, mut results) = (context.inputs(), Vec::new());
                while let Some(input) = inputs.next().await? {
                    results.push((input.step, String::from_utf8_lossy(&input.result).into_owned()));
                }
                self.record(context, Event::Read(results));
                Ok(String::new())
            }
        }
    }

    fn record(&self, context: &JobContext, event: Event) {
        let parent = context.parent().cloned().unwrap_or_default();
        let observation = Observation {
            t: monotonic_ns(),
            tasktracker: context.tasktracker().into(),
            task: context.task_id().into(),
            parent_run: parent.run_id,
            step: parent.step,
            index: parent.index,
            job: context.job_id().into(),
            run: context.run_id().into(),
            execution: context.fencing_token(),
            event,
        };
        let mut line = serde_json::to_vec(&observation).expect("an observation is valid JSON");
        line.push(b'\n');
        let mut file = self.file.lock().expect("no thread panics while it writes a line");
        file.write_all(&line).expect("the harness has disk space for its records");
    }
}
