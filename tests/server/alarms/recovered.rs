//! Tests through the API how the status of schedules is listed: recovered ones apart, and problems before all others.

use raftsman::protocol::pb;
use raftsman::protocol::pb::schedule_service_client::ScheduleServiceClient;
use raftsman::protocol::pb::session_request::Message;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job, message};

fn yearly(task: &str) -> pb::Job {
    let cron = pb::CronSchedule { expression: "@yearly".into(), ..Default::default() };
    pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..job(task) }
}

/// Returns the id of the last job.
async fn submit(cluster: &Cluster, jobs: Vec<pb::Job>) -> String {
    let request = pb::SubmitRequest { jobs, idempotency: None };
    let response = cluster.jobs(0).await.submit(request).await.expect("the jobs are accepted");
    response.into_inner().results.pop().expect("each job has a result").job_id
}

async fn start() -> (Cluster, RawTracker) {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut tracker = RawTracker::open(cluster.channel(0).await, hello("trade", 4)).await;
    assert!(matches!(tracker.next().await, pb::session_response::Message::Welcome(_)));
    (cluster, tracker)
}

async fn run(cluster: &Cluster, tracker: &mut RawTracker, job_id: &str, action: pb::Action) {
    let target = Some(pb::trigger_request::Target::JobId(job_id.into()));
    let trigger = pb::TriggerRequest { target, ..Default::default() };
    cluster.jobs(0).await.trigger(trigger).await.expect("the job is triggered");
    let execution = tracker.next_push().await[0].execution;
    let result = pb::ExecutionResult { execution, action: action.into(), ..Default::default() };
    let completed = pb::Completed { results: vec![result], free_slots: 4 };
    tracker.requests.send(message(Message::Completed(completed))).await.expect("the session is open");
    while !matches!(tracker.next().await, pb::session_response::Message::CompletedAck(_)) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_schedules_are_listed_apart_only_on_request() {
    let (cluster, mut tracker) = start().await;
    let (broken, healed) =
        (submit(&cluster, vec![yearly("broken")]).await, submit(&cluster, vec![yearly("healed")]).await);
    run(&cluster, &mut tracker, &broken, pb::Action::ExecuteFailed).await;
    run(&cluster, &mut tracker, &healed, pb::Action::ExecuteFailed).await;
    run(&cluster, &mut tracker, &healed, pb::Action::ExecuteSuccess).await;
    let mut schedules = ScheduleServiceClient::new(cluster.channel(0).await);
    let mut list = async |separate_recovered| {
        let request = pb::ListProblemsRequest { separate_recovered, ..Default::default() };
        schedules.list_problems(request).await.expect("the call succeeds").into_inner()
    };
    let (plain, apart) = (list(false).await, list(true).await);
    assert_eq!(
        Vec::from_iter(plain.problems.iter().map(|it| it.code.as_str())),
        ["failed", "failed_earlier"]
    );
    assert_eq!((plain.recovered.len(), &apart.problems[..]), (0, &plain.problems[..1]));
    let [recovered] = &apart.recovered[..] else { panic!("{apart:?}") };
    let advice = recovered.advice.as_ref().expect("the problem has advice");
    assert_eq!((&recovered.job_id, advice.code.as_str(), apart.recovered_schedules), (&healed, "dismiss", 1));
    assert_eq!(recovered.failure_selection, plain.problems[1].failure_selection);

    let request = pb::ListJobsRequest { open_failures: true, ..Default::default() };
    let failures =
        cluster.jobs(0).await.list_jobs(request).await.expect("the call succeeds").into_inner().jobs;
    let groups = failures.into_iter().rev().map(|job| job.run.expect("the row is a run").failure_group);
    assert!(groups.eq(plain.problems.into_iter().map(|problem| problem.failure_group)));

    let request =
        pb::ListSchedulesRequest { job_ids: vec![healed.clone(), "1.999".into()], ..Default::default() };
    let named = schedules.list_schedules(request).await.expect("the call succeeds").into_inner().schedules;
    assert_eq!(Vec::from_iter(named.into_iter().filter_map(|it| Some(it.job?.job_id))), [healed]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problem_behind_10_000_schedules_is_listed_first() {
    let (cluster, mut tracker) = start().await;
    for batch in 0..10 {
        let on_demand =
            |n| pb::Job { on_demand: Some(true), schedule: None, ..job(&format!("a{batch}-{n}")) };
        submit(&cluster, (0..1000).map(on_demand).collect()).await;
    }
    submit(&cluster, vec![yearly("fine")]).await;
    let broken = submit(&cluster, vec![yearly("zz")]).await;
    run(&cluster, &mut tracker, &broken, pb::Action::ExecuteFailed).await;
    let mut schedules = ScheduleServiceClient::new(cluster.channel(0).await);
    let mut page = async |request: pb::ListSchedulesRequest| {
        let page = schedules.list_schedules(request).await.expect("the call succeeds").into_inner();
        let tasks = Vec::from_iter(page.schedules.into_iter().filter_map(|it| Some(it.job?.spec?.task_id)));
        (tasks, page.next_page_token)
    };
    let by_name = pb::ScheduleOrder::Name.into();
    let problems = pb::ListSchedulesRequest { only_problems: true, order: by_name, ..Default::default() };
    assert_eq!(page(problems).await, (vec!["zz".to_owned()], String::new()));
    // The first page is full after the first pass, or continues with the second.
    for (page_size, first_page) in [(1, &["zz"][..]), (2, &["zz", "a0-0"])] {
        let (tasks, page_token) = page(pb::ListSchedulesRequest { page_size, ..Default::default() }).await;
        assert_eq!(tasks, first_page);
        let (tasks, _) =
            page(pb::ListSchedulesRequest { page_size: 1, page_token, ..Default::default() }).await;
        assert_eq!(tasks, [format!("a0-{}", page_size - 1)]);
    }
    // The last window does not list the problem again.
    let only_last = pb::ListSchedulesRequest { search: "z".into(), ..Default::default() };
    let (tasks, page_token) = page(only_last.clone()).await;
    assert_eq!(tasks, ["zz"]);
    assert_eq!(page(pb::ListSchedulesRequest { page_token, ..only_last }).await, (Vec::new(), String::new()));
}
