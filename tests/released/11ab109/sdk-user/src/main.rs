//! A program written against the Rust SDK of release 11ab109. RAFTSMAN_ADDR names an empty cluster.

use std::time::Duration;

use raftsman::client::{GateLimits, Job, Step, Submit};
use raftsman::tasktracker::testing::{TestJob, Tester};
use raftsman::{JobClient, JobContext, JobError, JobResult, Payload, Retry, TaskTracker};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

#[derive(Serialize, Deserialize)]
struct Text(String);

impl Payload for Text {
    const KIND: &'static str = "text";
}

#[derive(Serialize, Deserialize)]
struct Line(String);

impl Payload for Line {
    const KIND: &'static str = "line";
}

impl Job for Line {
    type Output = usize;

    fn defaults(&self, job: Submit) -> Submit {
        job.retry(Retry::exponential(1)).gate("lines").gate_limits(GateLimits::new().concurrency(1))
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (stop, stopped) = oneshot::channel::<()>();
    let tracker = TaskTracker::builder("words").concurrency(4).register(split_or_total).register(count);
    let running = tokio::spawn(tracker.run_until(async { stopped.await.unwrap_or_default() }));
    let client =
        JobClient::builder().node_group("words").request_timeout(Duration::from_secs(30)).connect().await?;

    let gated = client.enqueue(Line("to be".into())).with(|job| job.gate_key("acme")).await?;
    assert_eq!(gated.result().await?, 2);

    let workflow = client
        .submit(Text("to be\nor not to be".into()))
        .step(Step::of::<Text>("split"))
        .step(Step::of::<Line>("count").items_from("split").parallel(2))
        .step(Step::of::<Text>("total").after("count"))
        .await?;
    assert_eq!(workflow.result::<usize>().await?, 6);

    let failure = client.enqueue(Line(String::new())).await?.result().await.unwrap_err();
    assert!(failure.to_string().contains("empty line"), "unexpected error: {failure}");
    assert!(Tester::of(count).run(TestJob::of(&Line("one".into()))).await.is_success());

    drop(stop);
    running.await??;
    println!("ok: the Rust program of 11ab109");
    Ok(())
}

async fn split_or_total(context: JobContext, text: Text) -> JobResult<usize> {
    if context.step() == Some("split") {
        for line in text.0.lines() {
            context.emit(&Line(line.into())).await?;
        }
        return Ok(0);
    }
    let (mut inputs, mut words) = (context.inputs_of("count"), 0);
    while let Some(input) = inputs.next().await? {
        words += input.result::<usize>()?;
    }
    Ok(words)
}

async fn count(_: JobContext, line: Line) -> JobResult<usize> {
    if line.0.is_empty() {
        return Err(JobError::fail("empty line"));
    }
    Ok(line.0.split(' ').count())
}
