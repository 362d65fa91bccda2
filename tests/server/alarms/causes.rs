//! Tests through the API that failures with one origin are one problem, and that its selection retries only those.

use raftsman::protocol::pb;
use raftsman::protocol::pb::alarm_service_client::AlarmServiceClient;
use raftsman::protocol::pb::schedule_service_client::ScheduleServiceClient;
use raftsman::protocol::pb::selection_service_client::SelectionServiceClient;
use raftsman::protocol::pb::session_request::Message;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job, message};

async fn submit(cluster: &Cluster, jobs: Vec<pb::Job>) {
    let request = pb::SubmitRequest { jobs, idempotency: None };
    cluster.jobs(0).await.submit(request).await.expect("the jobs are accepted");
}

/// Submits a job for the recipient, and fails it with a message that names the recipient.
async fn fail(cluster: &Cluster, tracker: &mut RawTracker, recipient: &'static str, line: u32) {
    let secret_params = [("key".to_owned(), "hunter2hunter2".to_owned())].into();
    submit(cluster, vec![pb::Job { payload: recipient.into(), secret_params, ..job(recipient) }]).await;
    let (file, function) = (format!("app\n{}", "é".repeat(200)), "send_hunter2hunter2".to_owned());
    let result = pb::ExecutionResult {
        execution: tracker.next_push().await[0].execution,
        action: pb::Action::ExecuteFailed.into(),
        error: format!("ValueError: bad address {recipient}\nTraceback"),
        error_origin: Some(pb::ErrorOrigin { r#type: "ValueError".into(), file, function, line }),
        ..Default::default()
    };
    let completed = pb::Completed { results: vec![result], free_slots: 4 };
    tracker.requests.send(message(Message::Completed(completed))).await.expect("the session is open");
    while !matches!(tracker.next().await, pb::session_response::Message::CompletedAck(_)) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_with_one_origin_are_one_problem_whose_selection_omits_later_ones() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut tracker = RawTracker::open(cluster.channel(0).await, hello("trade", 4)).await;
    let pb::session_response::Message::Welcome(welcome) = tracker.next().await else { panic!("no welcome") };
    assert_eq!(welcome.limits.expect("a welcome has limits").error_origin_bytes_max, 256);
    for (recipient, line) in [("ann", 7), ("bob", 7), ("cem", 7), ("dora", 7), ("eve", 9)] {
        fail(&cluster, &mut tracker, recipient, line).await;
    }
    let mut schedules = ScheduleServiceClient::new(cluster.channel(0).await);
    let listed =
        schedules.list_problems(pb::ListProblemsRequest::default()).await.expect("the call succeeds");
    let problems = listed.into_inner().problems;
    assert_eq!(Vec::from_iter(problems.iter().map(|problem| problem.runs)), [4, 1]);
    let request = pb::ListProblemsRequest { described_max: 1, ..Default::default() };
    let abridged = schedules.list_problems(request).await.expect("the call succeeds").into_inner().problems;
    let pb::Problem { code, node_group, job_id, rule, failure_group, .. } = problems[1].clone();
    let outline = pb::Problem { code, node_group, job_id, rule, failure_group, ..Default::default() };
    assert_eq!(abridged, [problems[0].clone(), outline]);
    let row = &problems[0];
    assert_eq!((row.error_line.as_str(), row.input_preview.as_str()), ("ValueError: bad address ann", "ann"));
    assert_eq!(
        Vec::from_iter(row.examples.iter().map(|it| it.input_preview.as_str())),
        ["ann", "dora", "cem"]
    );
    assert_eq!((row.first_time, row.last_time), (row.since_time, row.examples[1].end_time));
    let origin = row.error_origin.as_ref().expect("the problem has an origin");
    assert!(origin.file.starts_with("app é") && origin.file.len() == 256, "{origin:?}");
    assert!(origin.function.starts_with("send_") && !origin.function.contains("hunter2"), "{origin:?}");

    fail(&cluster, &mut tracker, "finn", 7).await;
    let mut selections = SelectionServiceClient::new(cluster.channel(0).await);
    let select = |failure_group: &str| pb::SelectJobsRequest {
        filter: Some(pb::ListJobsRequest { failure_group: failure_group.into(), ..Default::default() }),
        ..Default::default()
    };
    let cut = selections.select_jobs(select(&row.failure_selection[..20])).await;
    assert_eq!(cut.expect_err("the selection is truncated").code(), tonic::Code::InvalidArgument);
    let ids =
        selections.select_jobs(select(&row.failure_selection)).await.expect("it is valid").into_inner().ids;
    let retry = pb::ActOnJobsRequest { act: pb::JobAct::Retry.into(), ids, ..Default::default() };
    assert_eq!(selections.act_on_jobs(retry).await.expect("the call succeeds").into_inner().done, 4);
    let rest =
        selections.select_jobs(select(&row.failure_group)).await.expect("it is valid").into_inner().ids;
    assert_eq!(rest.len(), 1);

    let mut alarms = AlarmServiceClient::new(cluster.channel(0).await);
    let mut text = async || {
        let listed = alarms.list_alarms(pb::ListAlarmsRequest::default()).await.expect("the call succeeds");
        let mut all = listed.into_inner().alarms.into_iter();
        all.find(|alarm| alarm.rule == "run_failures" && alarm.value == 5).expect("it is raised").text
    };
    let open = text().await;
    assert!(open.contains("bad address finn; 1 failure is still open; ") && open.contains("retry"), "{open}");
    let dismiss = pb::ActOnJobsRequest { act: pb::JobAct::Dismiss.into(), ids: rest, ..Default::default() };
    assert_eq!(selections.act_on_jobs(dismiss).await.expect("the call succeeds").into_inner().done, 1);
    let closed = text().await;
    assert!(closed.ends_with("bad address finn; no failure is still open"), "{closed}");
}

/// Returns the `run_failures` alarm whose text has these words.
async fn alarm_with(cluster: &Cluster, words: &str) -> pb::Alarm {
    let mut alarms = AlarmServiceClient::new(cluster.channel(0).await);
    let listed = alarms.list_alarms(pb::ListAlarmsRequest::default()).await.expect("the call succeeds");
    let mut all = listed.into_inner().alarms.into_iter();
    all.find(|alarm| alarm.rule == "run_failures" && alarm.text.contains(words)).expect("it is listed")
}

/// Dismisses the run to which the alarm with these words links.
async fn dismiss_linked_run(cluster: &Cluster, words: &str) {
    let ids = vec![alarm_with(cluster, words).await.job.expect("the alarm has a job").run_id];
    let dismiss = pb::ActOnJobsRequest { act: pb::JobAct::Dismiss.into(), ids, ..Default::default() };
    let mut selections = SelectionServiceClient::new(cluster.channel(0).await);
    assert_eq!(selections.act_on_jobs(dismiss).await.expect("the call succeeds").into_inner().done, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alarm_advises_the_retry_of_all_open_runs_and_links_to_an_open_one() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    for recipient in ["ann", "bob", "cem"] {
        fail(&cluster, &mut tracker, recipient, 7).await;
    }
    dismiss_linked_run(&cluster, "cem").await;
    let mut schedules = ScheduleServiceClient::new(cluster.channel(0).await);
    let listed =
        schedules.list_problems(pb::ListProblemsRequest::default()).await.expect("the call succeeds");
    let selection = listed.into_inner().problems.remove(0).failure_selection;
    let text = alarm_with(&cluster, "cem").await.text;
    let advice = format!("its 2 runs with `raftsman job bulk retry -g trade --failure-group {selection}`");
    assert!(text.ends_with(&advice), "{text}");

    dismiss_linked_run(&cluster, "cem").await;
    let pb::Alarm { text, job: linked, .. } = alarm_with(&cluster, "cem").await;
    let linked = linked.expect("the alarm has a job");
    assert_eq!(linked.task_id, "ann");
    assert!(text.contains(&format!("`raftsman job retry {} ", linked.run_id)), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn summary_does_not_count_the_failures_of_a_cause_that_has_got_its_own_alarm() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    for (recipient, line) in ["ann", "bob", "cem", "dora", "eve", "finn", "gus"].into_iter().zip(1..) {
        fail(&cluster, &mut tracker, recipient, line).await;
    }
    dismiss_linked_run(&cluster, "various errors").await;
    dismiss_linked_run(&cluster, "address ann").await;
    fail(&cluster, &mut tracker, "hal", 7).await;
    assert!(!alarm_with(&cluster, "address hal").await.subject.ends_with("-other"));
    let summary = alarm_with(&cluster, "various errors").await;
    assert_eq!((summary.value, summary.open_failures), (2, Some(1)));
    assert!(summary.text.contains("; 1 failure is still open; "), "{}", summary.text);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_that_is_not_due_shows_that_it_lacks_a_tasktracker() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let cron = pb::CronSchedule { expression: "0 0 0 1 1 ?".into(), ..Default::default() };
    submit(&cluster, vec![pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..job("yearly") }]).await;
    let mut schedules = ScheduleServiceClient::new(cluster.channel(0).await);
    let mut status = async || {
        let listed = schedules.list_schedules(pb::ListSchedulesRequest::default()).await;
        let status = listed.expect("the call succeeds").into_inner().schedules.remove(0);
        (status.health(), status.lacks_tasktracker)
    };
    assert_eq!(status().await, (pb::ScheduleHealth::Healthy, true));
    let _tracker = RawTracker::attach(cluster.channel(0).await, "trade", 1).await;
    assert_eq!(status().await, (pb::ScheduleHealth::Healthy, false));
}
