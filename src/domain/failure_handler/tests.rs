//! Tests which handlers a job may name, and what a handler inherits.

use super::*;
use crate::{JobId, Position};

fn job(handler: &str) -> JobSpec {
    let mut job = JobSpec::new("media".parse().unwrap(), "t".parse().unwrap(), "upload".parse().unwrap());
    job.extension.failure_handler = Some(handler.parse().unwrap());
    job
}

fn failure(task_id: &str, run: RunId) -> RunFailure {
    RunFailure {
        run,
        task_id: task_id.parse().unwrap(),
        kind: "upload".parse().unwrap(),
        planned: Timestamp::ZERO,
        cause: RunFailureCause::Failed,
        error: String::new(),
        outcome_unknown: false,
    }
}

#[test]
fn handler_that_would_repeat_the_work_or_chain_is_rejected() {
    assert_eq!(job("upload.failed").check(), Ok(()));
    let mut chained = job("upload.failed").handler_for(failure("t", RunId::default())).unwrap();
    assert_eq!(chained.check(), Ok(()));
    chained.extension.failure_handler = Some("again".parse().unwrap());
    let mut reclaimed = job("upload.failed");
    reclaimed.extension.reclaims_max = Some(1001);
    let errors = [job("upload"), job("sh"), job("raftsman.http"), chained, reclaimed]
        .map(|job| job.check().expect_err("the job is invalid")[0].to_string());
    expect_test::expect![[r#"
        failure_handler: is the job's own kind; name the kind of a separate function
        failure_handler: is sh, which would execute the job's payload; name a kind that your own worker handles
        failure_handler: is raftsman.http, which would execute the job's payload; name a kind that your own worker handles
        failure_handler: is not allowed on a child or on another failure handler; remove it
        reclaims_max: is 1001; must be between 0 and 1000"#]]
    .assert_eq(&errors.join("\n"));
}

#[test]
fn longest_ids_fit_into_the_task_id_of_a_handler() {
    let run = RunId { job: JobId(Position::from_u64(u64::MAX)), number: u64::MAX };
    let task_id = failure(&"单".repeat(256), run).handler_task_id(u64::MAX);
    assert!(task_id.as_str().ends_with(&format!("-{0}-{0}", u64::MAX)), "{task_id}");
}
