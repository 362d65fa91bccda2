//! Tests the workflow methods of a job context without a cluster.

use raftsman_domain::Action;
use raftsman_protocol::Payload;

use super::*;
use crate::testing::{TestJob, Tester};

#[derive(serde::Serialize, serde::Deserialize)]
struct Count(u32);

impl Payload for Count {
    const KIND: &'static str = "count";
}

#[tokio::test]
async fn items_and_steps_take_effect_only_after_a_success() {
    async fn produce(context: JobContext, count: Count) -> JobResult {
        context.emit_keyed("first", "a").await?;
        context.emit(Count(7)).await?;
        let step = pb::Step { name: "next".into(), ..Default::default() };
        context.return_steps_with([step], OnFailure::Stop).await;
        anyhow::ensure!(count.0 > 0, "nothing to do");
        Ok(())
    }
    let tester = Tester::of(produce);
    let (_, output) = tester.run_with_output(TestJob::of(&Count(1))).await;
    let item = |key: &str, payload: &'static str| Item { payload: payload.into(), key: key.into() };
    assert_eq!(output.items, [item("first", "\"a\""), item("", "7")]);
    assert_eq!((output.steps[0].name.as_str(), output.on_failure), ("next", pb::OnFailure::Stop));
    let (outcome, output) = tester.run_with_output(TestJob::of(&Count(0))).await;
    assert!(!outcome.is_success() && output.items.is_empty() && output.steps.is_empty());
}

#[tokio::test]
async fn ignored_error_of_emit_still_fails_the_run() {
    async fn careless(context: JobContext, count: Count) -> JobResult {
        let _ = context.emit("x".repeat(count.0 as usize)).await;
        Ok(())
    }
    let outcome = Tester::of(careless).run(TestJob::of(&Count(1 << 20))).await;
    assert_eq!(outcome.action, Action::ExecuteFailed);
    assert!(outcome.error.starts_with("an item has 1048578 bytes"), "{}", outcome.error);
}

#[tokio::test]
async fn step_reads_the_inputs_of_one_predecessor() {
    async fn sum(context: JobContext, _: Count) -> JobResult<(u32, u32)> {
        let (mut inputs, mut total, mut failed) = (context.inputs_of("count"), 0, 0);
        while let Some(input) = inputs.next().await? {
            match input.is_success() {
                true => total += input.result::<u32>()?,
                false => failed += 1,
            }
        }
        Ok((total, failed))
    }
    let job = || TestJob::of(&Count(0));
    let step = job().input("count", "3").failed_input("count", "no").input("count", "4").input("other", "9");
    assert_eq!(Tester::of(sum).run(step).await.result, "[7,1]");
    assert_eq!(Tester::of(sum).run(job()).await.result, "[0,0]");
}
