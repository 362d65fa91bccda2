//! Tests the checkpoint methods of a job context without a cluster.

use futures_util::FutureExt as _;
use raftsman_domain::Action;
use raftsman_protocol::Payload;

use super::*;
use crate::StopCause;
use crate::context::StopSignal;
use crate::testing::{TestJob, TestOutcome, Tester};

const HOUR: Duration = Duration::from_secs(3600);

#[derive(serde::Serialize, serde::Deserialize)]
struct Case(String);

impl Payload for Case {
    const KIND: &'static str = "case";
}

async fn execute(runner: impl crate::JobRunner<Case>, case: &str, run: &TestCheckpoints) -> TestOutcome {
    Tester::of(runner).run(TestJob::of(&Case(case.into())).checkpoints(run)).await
}

/// Logs its name, so that a test sees whether it ran.
async fn work(context: &JobContext, name: &str) -> JobResult<u32> {
    let working = async {
        context.biz_logger().info(name);
        tokio::task::yield_now().await;
        Ok(7)
    };
    context.once(name, || working).await
}

async fn fulfil(context: JobContext, _: Case) -> JobResult<(u32, u32, String)> {
    let executions = context.load("executions").await?.unwrap_or(0) + 1;
    context.save("executions", executions).await?;
    let (charged, _) = tokio::try_join!(work(&context, "charge"), work(&context, "reserve"))?;
    context.wait("cool-off", HOUR).await?;
    Ok((executions, charged, context.receive("packed").timeout(HOUR).await?))
}

#[tokio::test]
async fn later_executions_skip_finished_parts() {
    let run = TestCheckpoints::new();
    let first = execute(fulfil, "", &run).await;
    assert_eq!((first.action, first.lines.len()), (Action::ExecuteLater, 2));
    assert_eq!(execute(fulfil, "", &run).await.error, "parked to wait at checkpoint \"cool-off\"");
    run.end_wait();
    run.signal("packed", "\"box\"");
    let last = execute(fulfil, "", &run).await;
    assert_eq!((last.result, last.lines.len(), run.is_parked()), (r#"[3,7,"box"]"#.into(), 0, false));
}

#[tokio::test]
async fn unhandled_signal_timeout_fails_the_run() {
    let run = TestCheckpoints::new();
    for _wait in ["cool-off", "packed"] {
        execute(fulfil, "", &run).await;
        run.end_wait();
    }
    let last = execute(fulfil, "", &run).await;
    assert!(last.action == Action::ExecuteFailed && last.error.contains("timed out"), "{last:?}");
}

#[tokio::test]
async fn failed_function_stores_nothing_and_releases_its_name() {
    async fn twice(context: JobContext, _: Case) -> JobResult<u32> {
        let failed: JobResult<u32> = context.once("a", || async { anyhow::bail!("declined") }).await;
        assert_eq!(failed.unwrap_err().to_string(), "declined");
        work(&context, "a").await
    }
    assert_eq!(execute(twice, "", &TestCheckpoints::new()).await.result, "7");
}

#[tokio::test]
async fn ignored_error_still_decides_the_outcome_and_stops_later_work() {
    async fn careless(context: JobContext, case: Case) -> JobResult {
        work(&context, "done").await?;
        context.save("cursor", "text").await?;
        let _ignored = match case.0.as_str() {
            "park" => context.snooze(HOUR).await,
            "repeat" => work(&context, "done").await.map(drop),
            "kind" => context.wait("cursor", HOUR).await,
            "name" => work(&context, "").await.map(drop),
            "decode" => context.load::<u32>("cursor").await.map(drop),
            "encode" => context.save("a", f64::NAN).await,
            "size" => context.save("a", "x".repeat(64 << 10)).await,
            "emit" => context.once("a", || context.emit(1)).await,
            _ => context.once("a", || context.wait("b", HOUR)).await,
        };
        let _ignored = work(&context, "later").await;
        Ok(())
    }
    for (case, expected) in [
        ("park", "parked to snooze"),
        ("repeat", "\"done\" is used twice"),
        ("kind", "\"cursor\" was stored by `save`"),
        ("name", "is empty"),
        ("decode", "cannot decode checkpoint \"cursor\""),
        ("encode", "\"a\" cannot be written as JSON"),
        ("size", "\"a\" has 65538 bytes"),
        ("emit", "inside the `once` of checkpoint \"a\""),
        ("wait", "while the `once` of checkpoint \"a\" is running"),
    ] {
        let outcome = execute(careless, case, &TestCheckpoints::new()).await;
        let action = if case == "park" { Action::ExecuteLater } else { Action::ExecuteFailed };
        assert!(outcome.action == action && outcome.error.contains(expected), "{case}: {outcome:?}");
        assert_eq!(outcome.lines, ["INFO done"], "{case}");
    }
}

#[tokio::test]
async fn select_returns_the_wait_that_ended_first_and_a_join_needs_both() {
    async fn order(context: JobContext, case: Case) -> JobResult<u32> {
        let (limit, paid) = (context.wait("limit", HOUR), context.receive::<u32>("paid").into_future());
        if case.0 == "join" {
            tokio::try_join!(limit, paid)?;
        } else {
            tokio::select! {
                biased;
                expired = limit => expired?,
                amount = paid => return amount,
            }
        }
        work(&context, "later").await
    }
    for (case, is_paid, expected) in [("join", true, "7"), ("select", true, "5"), ("select", false, "7")] {
        let run = TestCheckpoints::new();
        execute(order, case, &run).await;
        if is_paid {
            run.signal("paid", "5");
        }
        if case == "join" {
            assert_eq!(execute(order, case, &run).await.action, Action::ExecuteLater);
        }
        run.end_wait();
        run.signal("paid", "6");
        assert_eq!(execute(order, case, &run).await.result, expected, "{case}");
    }
}

#[tokio::test]
async fn result_whose_write_was_dropped_is_stored_before_a_failure_is_reported() {
    async fn charge(context: JobContext, case: Case) -> JobResult<u32> {
        if case.0 == "dropped" {
            // A write in memory never yields, so the test leaves the state of a dropped one.
            context.stop.checkpoints.state().names.lock().unstored.insert("charge".into(), "5".into());
            anyhow::bail!("the sibling has failed");
        }
        work(&context, "charge").await
    }
    let run = TestCheckpoints::new();
    execute(charge, "dropped", &run).await;
    assert_eq!(execute(charge, "", &run).await.result, "5");
}

#[tokio::test]
async fn hung_once_delays_a_stop_for_a_limited_time_unless_the_lease_is_lost() {
    async fn is_delayed(mut context: JobContext, case: Case) -> JobResult<bool> {
        context.stop = StopSignal::new(Duration::from_secs(1)).into();
        let _running = context.checkpoints().begin_once("hung", Purpose::Progress).await?;
        context.stop.request_stop(if case.0 == "drain" { StopCause::Draining } else { StopCause::CutOff });
        let is_pending = context.checkpoints().delay_stop().now_or_never().is_none();
        context.checkpoints().delay_stop().await;
        Ok(is_pending)
    }
    for (case, expected) in [("drain", "true"), ("cut off", "false")] {
        assert_eq!(execute(is_delayed, case, &TestCheckpoints::new()).await.result, expected, "{case}");
    }
}

#[tokio::test]
async fn error_in_try_join_lets_running_work_finish_and_starts_no_more() {
    async fn both(mut context: JobContext, case: Case) -> JobResult {
        context.stop = StopSignal::new(HOUR).into();
        let sibling = async {
            work(&context, "running").await?;
            work(&context, "later").await
        };
        let failing = async {
            if case.0 == "stop" {
                context.stop.request_stop(StopCause::TimedOut);
            }
            context.once::<(), _>("failing", || async { anyhow::bail!("declined") }).await
        };
        tokio::try_join!(sibling, failing).map(drop)
    }
    async fn resume(context: JobContext, _: Case) -> JobResult<u32> {
        work(&context, "running").await?;
        work(&context, "later").await
    }
    for case in ["failure", "stop"] {
        let run = TestCheckpoints::new();
        assert_eq!(execute(both, case, &run).await.lines, ["INFO running"], "{case}");
        assert_eq!(execute(resume, "", &run).await.lines, ["INFO later"], "{case}");
    }
}

#[tokio::test]
async fn wait_that_is_not_polled_blocks_no_other_call() {
    async fn auction(context: JobContext, _: Case) -> JobResult<u32> {
        // A write in memory never yields, so the test holds the lock as another wait's request would.
        let request = context.stop.checkpoints.state().turn.write().await;
        let mut end = std::pin::pin!(context.wait("end", HOUR));
        for _poll in 0..2 {
            assert!(end.as_mut().now_or_never().is_none());
            tokio::time::sleep(ending::TICK * 2).await;
        }
        drop(request);
        work(&context, "bid").await
    }
    assert_eq!(execute(auction, "", &TestCheckpoints::new()).await.result, "7");
}

#[tokio::test]
async fn request_continues_while_its_caller_is_not_polled() {
    let (sender, finished) = tokio::sync::oneshot::channel();
    let mut caller = std::pin::pin!(calls::in_background(Box::pin(async move {
        tokio::task::yield_now().await;
        Ok(sender.send(()).is_ok())
    })));
    assert!(caller.as_mut().now_or_never().is_none());
    finished.await.unwrap();
    assert!(caller.await.unwrap());
}

#[tokio::test]
async fn save_that_is_not_polled_blocks_no_wait() {
    async fn import(context: JobContext, _: Case) -> JobResult {
        let request = context.stop.checkpoints.state().turn.write().await;
        let mut saving = std::pin::pin!(context.save("row", 1));
        assert!(saving.as_mut().now_or_never().is_none());
        drop(request);
        context.wait("pause", HOUR).await
    }
    assert_eq!(execute(import, "", &TestCheckpoints::new()).await.action, Action::ExecuteLater);
}

async fn decide(context: JobContext, case: Case) -> JobResult<String> {
    let decision = context.receive_any::<u32>(case.0.split(' ')).name("decision").timeout(HOUR).await?;
    context.wait("cool-off", HOUR).await?;
    Ok(format!("{} {}", decision.signal, decision.payload))
}

#[tokio::test]
async fn receive_any_has_the_same_winner_in_every_execution_and_closes_the_losers() {
    for (winner, loser) in [("yes", "no"), ("no", "yes")] {
        let run = TestCheckpoints::new();
        execute(decide, "yes no", &run).await;
        assert!(run.is_parked());
        run.signal(winner, "1");
        // A deploy may reorder the list, and may remove the winner from it afterwards.
        assert_eq!(execute(decide, "no yes", &run).await.error, "parked to wait at checkpoint \"cool-off\"");
        run.signal(loser, "2");
        run.end_wait();
        for signals in ["yes no", loser] {
            assert_eq!(execute(decide, signals, &run).await.result, format!("\"{winner} 1\""));
        }
        let later = move |context: JobContext, _: Case| context.receive::<u32>(loser).into_future();
        assert_eq!(execute(later, "", &run).await.result, "2", "the loser's signal stays unread");
    }
}

#[tokio::test]
async fn timeout_of_receive_any_is_final() {
    let run = TestCheckpoints::new();
    execute(decide, "yes no", &run).await;
    run.end_wait();
    run.signal("no", "1");
    let last = execute(decide, "yes no", &run).await;
    let error = r#"checkpoint "decision" timed out while waiting for the signal "yes or no""#;
    assert_eq!((last.action, last.error.as_str()), (Action::ExecuteFailed, error));
}

#[tokio::test]
async fn receive_any_counts_as_one_wait_in_a_join() {
    async fn both(context: JobContext, _: Case) -> JobResult<String> {
        let decision = context.receive_any::<u32>(["yes", "no"]).into_future();
        let (decision, paid) = tokio::try_join!(decision, context.receive::<u32>("paid").into_future())?;
        Ok(format!("{} {paid}", decision.signal))
    }
    let run = TestCheckpoints::new();
    for signal in ["no", "yes", "paid"] {
        assert_eq!(execute(both, "", &run).await.action, Action::ExecuteLater);
        run.signal(signal, "5");
    }
    assert_eq!(execute(both, "", &run).await.result, "\"no 5\"");
}

#[tokio::test]
async fn invalid_list_of_signals_fails_the_run() {
    async fn receive(context: JobContext, case: Case) -> JobResult {
        let _ignored = context.receive_any::<u32>(case.0.split_terminator(',')).name("vote").await;
        Ok(())
    }
    let long = format!("a,{}", "b".repeat(128));
    for (signals, expected) in [
        ("", "at least one"),
        ("a,b,a", "listed twice"),
        (",a", "is empty"),
        (long.as_str(), "has 133 bytes"),
    ] {
        let TestOutcome { action, error, .. } = execute(receive, signals, &TestCheckpoints::new()).await;
        assert!(
            action == Action::ExecuteFailed && error.contains(expected) && error.contains("vote"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn save_after_a_stop_is_stored_only_as_cleanup() {
    async fn stopped(context: JobContext, case: Case) -> JobResult {
        let save = async {
            context.stop.request_stop(StopCause::TimedOut);
            if case.0 == "seen" {
                context.cancelled().await;
            }
            let _ignored = if case.0 == "cleanup" {
                context.cleanup_save("row", 1).await
            } else {
                context.save("row", 1).await
            };
            Ok(())
        };
        match case.0.as_str() {
            "once" => context.once("batch", || save).await,
            "cleanup once" => context.cleanup_once("batch", || save).await,
            "marked" => {
                context.at_most_once().await?;
                save.await
            }
            _ => save.await,
        }
    }
    for case in ["plain", "seen", "once", "marked", "cleanup", "cleanup once"] {
        let (run, is_cleanup) = (TestCheckpoints::new(), case.starts_with("cleanup"));
        assert_eq!(
            execute(stopped, case, &run).await.error,
            if is_cleanup { "" } else { "cancelled" },
            "{case}"
        );
        assert_eq!(run.value("row").is_some(), is_cleanup, "{case}");
        assert_eq!(run.value("batch").is_some(), case == "cleanup once", "{case}");
    }
}

#[tokio::test]
async fn running_once_is_stored_unless_its_function_may_have_seen_the_stop() {
    async fn charge(context: JobContext, case: Case) -> JobResult {
        let work = async {
            context.stop.request_stop(StopCause::Draining);
            let (shared, look) = (context.clone(), async || Ok(context.is_cancelled()));
            match case.0.as_str() {
                "seen" => _ = look().await,
                "task" => _ = tokio::spawn(async move { shared.is_cancelled() }).await,
                "refused" => _ = context.once("inner", look).await,
                "nested" => _ = context.cleanup_once("inner", look).await,
                _ => {}
            }
            Ok(())
        };
        context.once("charge", || work).await
    }
    for case in ["unnoticed", "seen", "task", "refused", "nested"] {
        let run = TestCheckpoints::new();
        let is_success = execute(charge, case, &run).await.is_success();
        assert_eq!([is_success, run.value("charge").is_some()], [case == "unnoticed"; 2], "{case}");
    }
}

/// The loop tolerates bad rows and failed saves, and its commit fails if it notices the stop.
#[tokio::test]
async fn loop_that_is_stopped_at_any_point_skips_no_row() {
    const ROWS: u32 = 4;
    async fn import(context: JobContext, case: Case) -> JobResult {
        let mut points = 0..;
        let mut point = || {
            if points.next() == case.0.parse::<u32>().ok() {
                context.stop.request_stop(StopCause::Draining);
            }
        };
        point();
        for row in context.load("row").await?.unwrap_or(0)..ROWS {
            point();
            if !context.is_cancelled() {
                context.biz_logger().info(row);
            }
            point();
            let _ignored = context.save("row", row + 1).await;
        }
        point();
        Ok(())
    }
    for point in 0..2 * ROWS + 2 {
        let run = TestCheckpoints::new();
        let mut outcome = execute(import, &point.to_string(), &run).await;
        if !outcome.is_success() {
            outcome.lines.extend(execute(import, "never", &run).await.lines);
        }
        outcome.lines.dedup();
        assert_eq!(
            outcome.lines,
            Vec::from_iter((0..ROWS).map(|row| format!("INFO {row}"))),
            "point {point}"
        );
    }
}
