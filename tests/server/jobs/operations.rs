//! Tests suspending, resuming, triggering and deleting jobs on a real node.

use raftsman::protocol::pb;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job};

type Jobs = JobServiceClient<Channel>;

async fn get(jobs: &mut Jobs, job_id: &str) -> Result<pb::StoredJob, tonic::Status> {
    let target = Some(pb::get_job_request::Target::JobId(job_id.into()));
    let response = jobs.get_job(pb::GetJobRequest { target, ..Default::default() }).await?;
    Ok(response.into_inner().job.expect("the response has the job"))
}

async fn submit(jobs: &mut Jobs, spec: pb::Job) -> pb::SubmitResult {
    let request = pb::SubmitRequest { jobs: vec![spec], idempotency: None };
    jobs.submit(request).await.expect("the call succeeds").into_inner().results.remove(0)
}

async fn suspend(
    jobs: &mut Jobs,
    job_id: &str,
    expected_revision: u64,
) -> Result<pb::SuspendOutcome, String> {
    let target = Some(pb::suspend_request::Target::JobId(job_id.into()));
    let request = pb::SuspendRequest { target, expected_revision, ..Default::default() };
    let response = jobs.suspend(request).await.map_err(|status| status.message().to_owned())?;
    Ok(response.into_inner().outcome())
}

async fn resume(jobs: &mut Jobs, job_id: &str) -> pb::ResumeResponse {
    let target = Some(pb::resume_request::Target::JobId(job_id.into()));
    let request = pb::ResumeRequest { target, reason: "moved".into(), ..Default::default() };
    jobs.resume(request).await.expect("the call succeeds").into_inner()
}

async fn trigger(jobs: &mut Jobs, job_id: &str) -> pb::TriggerResponse {
    let target = Some(pb::trigger_request::Target::JobId(job_id.into()));
    jobs.trigger(pb::TriggerRequest { target, ..Default::default() })
        .await
        .expect("the call succeeds")
        .into_inner()
}

async fn delete(jobs: &mut Jobs, job_id: &str) -> pb::DeleteResponse {
    let target = Some(pb::delete_request::Target::JobId(job_id.into()));
    jobs.delete(pb::DeleteRequest { target, ..Default::default() })
        .await
        .expect("the call succeeds")
        .into_inner()
}

/// Returns every scheduled second that the job's history accounts for, without the manual run.
async fn seconds(jobs: &mut Jobs, job_id: &str, manual_run: &str) -> Vec<i64> {
    let target = Some(pb::list_runs_request::Target::JobId(job_id.into()));
    let request = pb::ListRunsRequest { target, page_size: 1_000, ..Default::default() };
    let runs = jobs.list_runs(request).await.expect("the job exists").into_inner().runs;
    let mut seconds = Vec::new();
    for run in runs.iter().filter(|run| run.run_id != manual_run) {
        let first = run.planned_time.expect("the run has a planned time").seconds;
        let last = run.planned_until_time.map_or(first, |until| until.seconds);
        assert_eq!(i64::try_from(run.count), Ok(last - first + 1), "{run:?}");
        seconds.extend(first..=last);
    }
    seconds
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_reason_reaches_the_tasktracker_and_is_resent_on_its_next_stream() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let mut jobs = cluster.jobs(0).await;
    let mut reasons = Vec::new();
    for (task, terminated) in [("t1", true), ("t2", false)] {
        let job_id = submit(&mut jobs, job(task)).await.job_id;
        let push = tracker.next_push().await.remove(0);
        let reason = format!("the order of {task} was withdrawn");
        if terminated {
            let request = pb::TerminateRequest { run_id: push.run_id, reason, ..Default::default() };
            jobs.terminate(request).await.expect("the run is executing");
        } else {
            let target = Some(pb::cancel_request::Target::JobId(job_id));
            let request = pb::CancelRequest { target, reason, ..Default::default() };
            jobs.cancel(request).await.expect("the run is executing");
        }
        reasons.push((push.execution, next_stop(&mut tracker).await));
    }
    let [(first, by_terminate), (second, by_cancel)] = &reasons[..] else { panic!("two runs were stopped") };
    assert_eq!(by_terminate, &(*first, "the order of t1 was withdrawn".to_owned()));
    assert_eq!(by_cancel, &(*second, "the order of t2 was withdrawn".to_owned()));

    let running = vec![*first, *second];
    let again = pb::Hello { running, stream_number: 2, ..hello("trade", 4) };
    let mut again = RawTracker::open(cluster.channel(0).await, again).await;
    assert_eq!(next_stop(&mut again).await, *by_terminate);
    assert_eq!(next_stop(&mut again).await, *by_cancel);
    cluster.stop().await;
}

async fn next_stop(tracker: &mut RawTracker) -> (u64, String) {
    loop {
        if let ServerMessage::Terminate(stop) = tracker.next().await {
            return (stop.execution, stop.reason);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suspended_cron_job_waits_for_resume_and_records_every_occurrence() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let mut jobs = cluster.jobs(0).await;
    let cron = pb::CronSchedule { expression: "* * * * * ?".into(), ..pb::CronSchedule::default() };
    let mut spec = job("tick");
    spec.schedule = Some(pb::job::Schedule::Cron(cron));
    let id = submit(&mut jobs, spec.clone()).await.job_id;
    let first = tracker.next_push().await.remove(0);

    // The job is suspended while its first run is executing, so that no second run can start before that.
    let conflict = suspend(&mut jobs, &id, 9).await.expect_err("the job has another revision");
    assert!(conflict.contains("has revision 1"), "{conflict}");
    assert_eq!(suspend(&mut jobs, &id, 1).await, Ok(pb::SuspendOutcome::Suspended));
    assert_eq!(suspend(&mut jobs, &id, 0).await, Ok(pb::SuspendOutcome::AlreadySuspended));
    tracker.complete(first.execution, b"").await;
    assert_eq!(submit(&mut jobs, spec).await.outcome(), pb::SubmitOutcome::Exists);
    let suspended = get(&mut jobs, &id).await.expect("the job exists");
    assert_eq!(suspended.state(), pb::JobState::Suspended);
    assert!(suspended.why_waiting.starts_with("it is suspended since "), "{}", suspended.why_waiting);

    // However much time passes, the only run that is dispatched now is the manual one.
    let manual_run = trigger(&mut jobs, &id).await;
    assert_eq!(manual_run.outcome(), pb::TriggerOutcome::Triggered);
    let push = tracker.next_push().await.remove(0);
    assert_eq!(push.run_id, manual_run.run_id);
    assert_eq!(delete(&mut jobs, &id).await.outcome(), pb::DeleteOutcome::Executing);
    tracker.complete(push.execution, b"").await;

    let resumed = resume(&mut jobs, &id).await;
    assert_eq!(resumed.outcome(), pb::ResumeOutcome::Resumed);
    assert!(resumed.next_time.is_some());
    let next = tracker.next_push().await.remove(0);
    tracker.complete(next.execution, b"").await;
    let seconds = seconds(&mut jobs, &id, &manual_run.run_id).await;
    assert!(seconds.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{seconds:?}");
    assert!(seconds.contains(&next.planned_time.expect("the run has a planned time").seconds), "{seconds:?}");

    let target = Some(pb::get_logs_request::Target::JobId(id.clone()));
    let logs = jobs.get_logs(pb::GetLogsRequest { target, page_size: 1_000, ..Default::default() }).await;
    let logs = logs.expect("the job exists").into_inner().entries;
    let actions: Vec<(pb::JobLogType, &str)> = logs
        .iter()
        .filter(|line| line.run_id.is_empty())
        .map(|line| (line.r#type(), line.text.as_str()))
        .collect();
    let triggered = format!("as run {}", manual_run.run_id);
    let expected = [
        (pb::JobLogType::Suspend, ""),
        (pb::JobLogType::Trigger, triggered.as_str()),
        (pb::JobLogType::Resume, "moved"),
    ];
    assert_eq!(actions, expected);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_job_disappears_immediately_and_frees_its_task_id() {
    let cluster = Cluster::of(1).await;
    let mut jobs = cluster.jobs(0).await;
    let id = submit(&mut jobs, job("t1")).await.job_id;
    let deleted = delete(&mut jobs, &id).await;
    assert_eq!((deleted.outcome(), deleted.job_id), (pb::DeleteOutcome::Deleted, id.clone()));
    assert_eq!(delete(&mut jobs, &id).await.outcome(), pb::DeleteOutcome::NotFound);
    assert!(get(&mut jobs, &id).await.is_err());
    let again = submit(&mut jobs, job("t1")).await;
    assert_eq!(again.outcome(), pb::SubmitOutcome::Accepted);
    assert_ne!(again.job_id, id);
    assert_eq!(trigger(&mut jobs, &again.job_id).await.outcome(), pb::TriggerOutcome::AlreadyReady);
    cluster.stop().await;
}
