//! Tests that polling TaskTrackers get the same guarantees as those with a session stream: at any JobTracker,
//! across a leader change, and when responses are lost.

use std::cell::Cell;
use std::time::Duration;

use raftsman::domain::{Clock as _, Millis, SystemClock};
use raftsman::jobtracker::SessionTimes;
use raftsman::protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman::protocol::pb::workflow_service_client::WorkflowServiceClient;
use raftsman::protocol::{PROCESS_HEADER, Reason, RpcError, pb, timestamp};
use raftsman_test_kit::wait;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::support::cluster::Cluster;
use crate::support::dynamic_client::long_sessions;
use crate::support::raw_grpc::job;

type Client = TaskTrackerServiceClient<Channel>;

/// A polling TaskTracker. It retries each request at each JobTracker in turn until one responds.
struct Poller {
    clients: Vec<Client>,
    turn: usize,
    request: pb::PollRequest,
    /// The value of the header `x-raftsman-process`.
    process: Option<&'static str>,
}

impl Poller {
    async fn of(cluster: &Cluster, identity: &str, start_number: u64) -> Poller {
        let mut clients = Vec::new();
        for node in 0..cluster.nodes.len() {
            clients.push(TaskTrackerServiceClient::new(cluster.channel(node).await));
        }
        let request = pb::PollRequest {
            node_group: "trade".into(),
            identity: identity.into(),
            start_number,
            capacity: 4,
            ..pb::PollRequest::default()
        };
        Poller { clients, turn: 0, request, process: None }
    }

    async fn call_any_node<Q: Clone, A>(
        &mut self,
        request: Q,
        call: impl AsyncFn(Client, Request<Q>) -> Result<Response<A>, Status>,
    ) -> A {
        let response = wait::until_async("a JobTracker to respond", async || {
            self.turn += 1;
            let client = self.clients[self.turn % self.clients.len()].clone();
            let mut request = Request::new(request.clone());
            if let Some(process) = self.process {
                request.metadata_mut().insert(PROCESS_HEADER, process.parse().expect("it is ASCII"));
            }
            let result = call(client, request).await.map_err(RpcError::from);
            result.inspect_err(|error| assert!(error.reason.is_retryable(), "{error}"))
        })
        .await;
        response.into_inner()
    }

    async fn poll(&mut self) -> pb::PollResponse {
        self.request.poll_number += 1;
        self.call_any_node(self.request.clone(), async |mut client, request| client.poll(request).await).await
    }

    /// Polls until jobs arrive, without marking them as running.
    async fn next_jobs(&mut self) -> Vec<pb::JobPush> {
        wait::until_async("a job", async || Some(self.poll().await.jobs).filter(|jobs| !jobs.is_empty()))
            .await
    }

    async fn take(&mut self) -> pb::JobPush {
        let job = self.next_jobs().await.remove(0);
        self.request.running.push(job.execution);
        job
    }

    async fn complete(&mut self, execution: u64) -> pb::CompletedOutcome {
        self.complete_with_lines(execution, Vec::new()).await
    }

    fn result(&self, execution: u64, lines: Vec<pb::BizLogLine>) -> pb::CompleteRequest {
        let action = pb::Action::ExecuteSuccess.into();
        let result = pb::ExecutionResult { execution, action, lines, ..pb::ExecutionResult::default() };
        pb::CompleteRequest {
            node_group: self.request.node_group.clone(),
            identity: self.request.identity.clone(),
            start_number: self.request.start_number,
            results: vec![result],
            ..pb::CompleteRequest::default()
        }
    }

    async fn complete_with_lines(
        &mut self,
        execution: u64,
        lines: Vec<pb::BizLogLine>,
    ) -> pb::CompletedOutcome {
        let request = self.result(execution, lines);
        let response =
            self.call_any_node(request, async |mut client, request| client.complete(request).await).await;
        self.request.running.retain(|running| *running != execution);
        response.answers[0].outcome()
    }

    async fn report_lines(&mut self, execution: u64, numbers: std::ops::Range<u64>) {
        let request = pb::ReportRequest {
            node_group: self.request.node_group.clone(),
            identity: self.request.identity.clone(),
            start_number: self.request.start_number,
            logs: vec![pb::ExecutionLines { execution, lines: numbered_lines(numbers) }],
            progress: vec![pb::ExecutionProgress { execution, done: 1, total: 2, message: String::new() }],
        };
        self.call_any_node(request, async |mut client, request| client.report(request).await).await;
    }
}

fn numbered_lines(numbers: std::ops::Range<u64>) -> Vec<pb::BizLogLine> {
    let level = pb::LogLevel::Info.into();
    numbers
        .map(|number| pb::BizLogLine { number, level, text: format!("line {number}"), time: None })
        .collect()
}

async fn submit(cluster: &Cluster, node: usize, task: &str) -> String {
    let request = pb::SubmitRequest { jobs: vec![job(task)], idempotency: None };
    let response = cluster.jobs(node).await.submit(request).await.expect("the job is accepted").into_inner();
    response.results[0].job_id.clone()
}

async fn ended(cluster: &Cluster, node: usize, job_id: &str) -> pb::WaitResponse {
    let target = Some(pb::wait_request::Target::JobId(job_id.to_owned()));
    let waited = cluster.jobs(node).await.wait(pb::WaitRequest { target, timeout: None }).await;
    waited.expect("the job exists").into_inner()
}

async fn lines(cluster: &Cluster, node: usize, run_id: &str) -> Vec<String> {
    let target = Some(pb::get_logs_request::Target::RunId(run_id.to_owned()));
    let request = pb::GetLogsRequest { target, ..pb::GetLogsRequest::default() };
    let page = cluster.jobs(node).await.get_logs(request).await.expect("the job exists").into_inner();
    let is_business_log = |entry: &pb::JobLogEntry| entry.r#type() == pb::JobLogType::Biz;
    page.entries.into_iter().filter(is_business_log).map(|entry| entry.text).collect()
}

fn short_sessions(times: &mut SessionTimes) {
    times.stop_working_after = Duration::from_secs(3);
    times.reclaim_after = Duration::from_secs(5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_is_polled_reported_and_completed_at_any_jobtracker() {
    let cluster = Cluster::of(3).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let id = submit(&cluster, 0, "t1").await;
    let lost = poller.next_jobs().await;
    let again = poller.take().await;
    assert_eq!(
        (lost.len(), &lost[0]),
        (1, &again),
        "a job that no poll has named is redelivered as the same execution"
    );
    assert_eq!((again.task_id.as_str(), &again.payload[..]), ("t1", &b"hi"[..]));
    assert_eq!(poller.poll().await.jobs, []);
    poller.report_lines(again.execution, 1..3).await;
    poller.report_lines(again.execution, 2..4).await;
    assert_eq!(poller.complete(again.execution).await, pb::CompletedOutcome::Accepted);
    assert_eq!(
        poller.complete(again.execution).await,
        pb::CompletedOutcome::Accepted,
        "a retried result is accepted again"
    );
    assert_eq!(ended(&cluster, 1, &id).await.state(), pb::JobState::Succeeded);
    assert_eq!(lines(&cluster, 2, &again.run_id).await, ["line 1", "line 2", "line 3"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lines_in_a_result_are_stored_once_and_only_by_the_owner() {
    let cluster = Cluster::with(1, long_sessions).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    // Only the first start number has a session.
    for start_number in [7, 8] {
        submit(&cluster, 0, &format!("t{start_number}")).await;
        let job = poller.take().await;
        poller.report_lines(job.execution, 1..3).await;
        let mut stranger = Poller::of(&cluster, "w2", 9).await;
        let foreign = stranger.complete_with_lines(job.execution, numbered_lines(3..9)).await;
        assert_eq!(foreign, pb::CompletedOutcome::Stale);
        poller.request.start_number = start_number;
        let own = poller.complete_with_lines(job.execution, numbered_lines(2..5)).await;
        assert_eq!(own, pb::CompletedOutcome::Accepted);
        assert_eq!(lines(&cluster, 0, &job.run_id).await, ["line 1", "line 2", "line 3", "line 4"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn low_disk_drops_the_lines_of_a_result_but_not_the_result() {
    let cluster = Cluster::with(1, long_sessions).await;
    let ids = [submit(&cluster, 0, "t1").await, submit(&cluster, 0, "t2").await];
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let (first, second) = (poller.take().await, poller.take().await);
    drop(poller);
    let data = cluster.stop_and_keep_dirs().await.remove(0);
    let cluster = Cluster::on_with(data, "n1", |options| {
        long_sessions(options);
        options.disk_free_min_percent = 101;
    })
    .await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    poller.request.running = vec![first.execution, second.execution];
    let without_session = poller.complete_with_lines(first.execution, numbered_lines(1..3)).await;
    // The execution that is no longer listed makes the poll return at once.
    poller.request.running.clear();
    assert_eq!(poller.take().await.execution, second.execution);
    let with_session = poller.complete_with_lines(second.execution, numbered_lines(1..3)).await;
    assert_eq!([without_session, with_session], [pb::CompletedOutcome::Accepted; 2]);
    for id in ids {
        assert_eq!(ended(&cluster, 0, &id).await.state(), pb::JobState::Succeeded);
    }
    assert_eq!(lines(&cluster, 0, &second.run_id).await, ["2 lines were dropped"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_keeps_the_executions_that_polls_name() {
    let cluster = Cluster::of(3).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let ids = [submit(&cluster, 0, "t1").await, submit(&cluster, 0, "t2").await];
    let first = poller.take().await;
    let session = poller.poll().await.session_id;
    let second = poller.take().await;
    let old = cluster.leader().await;
    cluster.nodes[old].shutdown().await;
    // The next leader accepts the result, although no poll has reached it yet.
    assert_eq!(poller.complete(first.execution).await, pb::CompletedOutcome::Accepted);
    let response = poller.poll().await;
    assert_eq!((response.session_id, response.jobs), (session, vec![]));
    assert_eq!(poller.complete(second.execution).await, pb::CompletedOutcome::Accepted);
    let other = (old + 1) % 3;
    for id in ids {
        let ended = ended(&cluster, other, &id).await;
        assert_eq!(
            (ended.state(), ended.run.expect("the job has a run").attempts.len()),
            (pb::JobState::Succeeded, 1)
        );
    }
    cluster.stop().await;
}

/// The leader cannot tell lost followers from followers that have elected a successor, which may have started the execution.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_calls_an_unknown_execution_stale_only_if_a_majority_confirms_it() {
    let cluster = Cluster::of(3).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    submit(&cluster, 0, "t1").await;
    let later = poller.take().await.execution + (1 << 40);
    assert_eq!(poller.complete(later).await, pb::CompletedOutcome::Stale);

    let leader = cluster.leader().await;
    tokio::join!(cluster.nodes[(leader + 1) % 3].shutdown(), cluster.nodes[(leader + 2) % 3].shutdown());
    let response = poller.clients[leader].clone().complete(poller.result(later + 1, Vec::new())).await;
    let error = RpcError::from(response.expect_err("no answer is final"));
    assert!(error.reason.is_retryable(), "{error}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_poller_is_fenced() {
    let cluster = Cluster::with(1, |options| short_sessions(&mut options.sessions)).await;
    let mut frozen = Poller::of(&cluster, "w1", 7).await;
    let id = submit(&cluster, 0, "t1").await;
    let lost = frozen.take().await;
    let mut other = Poller::of(&cluster, "w2", 8).await;
    let taken_over = other.take().await;
    assert_eq!((taken_over.run_id, taken_over.reclaims), (lost.run_id, 1));
    assert!(taken_over.execution > lost.execution);
    let is_checked = Cell::new(false);
    let check_frozen = async {
        assert_eq!(
            frozen.complete(taken_over.execution).await,
            pb::CompletedOutcome::Stale,
            "the execution belongs to another TaskTracker"
        );
        assert_eq!(frozen.complete(lost.execution).await, pb::CompletedOutcome::Stale);
        frozen.request.running = vec![lost.execution];
        let response = frozen.poll().await;
        assert_eq!(response.stop.iter().map(|stop| stop.execution).collect::<Vec<_>>(), [lost.execution]);
        is_checked.set(true);
    };
    // The new owner keeps polling, so that its session survives however long the checks take.
    let keep_polling = wait::until_async("the checks of the fenced TaskTracker", async || {
        other.poll().await;
        is_checked.get()
    });
    tokio::join!(check_frozen, keep_polling);
    assert_eq!(other.complete(taken_over.execution).await, pb::CompletedOutcome::Accepted);
    assert_eq!(ended(&cluster, 0, &id).await.state(), pb::JobState::Succeeded);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn terminate_and_drain_reach_a_poller() {
    // With long sessions, a poll returns only when it has something to deliver.
    let cluster = Cluster::with(1, long_sessions).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    submit(&cluster, 0, "t1").await;
    let job = poller.take().await;
    let request =
        pb::TerminateRequest { run_id: job.run_id.clone(), reason: "wrong day".into(), ..Default::default() };
    let (response, polled) = {
        let mut jobs = cluster.jobs(0).await;
        tokio::join!(jobs.terminate(request), poller.poll())
    };
    response.expect("the run is executing");
    let stop = polled.stop;
    assert_eq!((stop.len(), stop[0].execution, stop[0].reason.as_str()), (1, job.execution, "wrong day"));
    let mut nodes = NodeServiceClient::new(cluster.channel(0).await);
    let drain = pb::DrainTaskTrackerRequest { identity: "w1".into(), leave: true, ..Default::default() };
    nodes.drain_task_tracker(drain).await.expect("the TaskTracker exists");
    let order = poller.poll().await.drain.expect("the TaskTracker is drained");
    assert!(order.leave);
    poller.complete(job.execution).await;
    (poller.request.draining, poller.request.leave) = (true, true);
    poller.poll().await;
    let r#type = pb::NodeType::Tasktracker.into();
    let listed = nodes.list_nodes(pb::ListNodesRequest { r#type, ..Default::default() }).await;
    let listed = listed.expect("the nodes are listed").into_inner().nodes;
    assert_eq!(listed.iter().map(|node| node.online).collect::<Vec<_>>(), [false]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn identity_is_in_use_while_its_holder_polls_and_free_after_it_disconnects() {
    // No poll or session times out during the test, so only the disconnect can free the identity.
    let cluster = Cluster::with(1, long_sessions).await;
    let mut holder = Poller::of(&cluster, "w1", 7).await;
    submit(&cluster, 0, "t1").await;
    holder.take().await;
    let mut client = holder.clients[0].clone();
    let rival = pb::PollRequest { start_number: 8, running: Vec::new(), ..holder.request.clone() };

    // The changed capacity shows that the leader has received the poll. Dropping the poll then disconnects.
    holder.request.capacity = 5;
    let mut nodes = NodeServiceClient::new(cluster.channel(0).await);
    let has_arrived = wait::until_async("the poll to reach the leader", async || {
        let listed = nodes.list_nodes(pb::ListNodesRequest::default()).await;
        listed.expect("the nodes are listed").into_inner().nodes.iter().any(|node| node.capacity == 5)
    });
    // A holder that polled again after the rival's hello would keep its identity for its whole lease.
    let rival_is_rejected = async {
        has_arrived.await;
        let rejected = client.poll(rival.clone()).await.expect_err("the identity is in use");
        assert_eq!(RpcError::from(rejected).reason, Reason::IdentityInUse);
    };
    tokio::select! {
        response = holder.poll() => panic!("the poll returned with nothing to deliver: {response:?}"),
        () = rival_is_rejected => {}
    }
    // The rival's first accepted poll returns with the reclaimed job.
    wait::until_async("the identity to be free", async || {
        let result = client.poll(rival.clone()).await.map_err(RpcError::from);
        result.inspect_err(|error| assert_eq!(error.reason, Reason::IdentityInUse))
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn at_most_once_job_that_no_poll_has_fetched_still_runs() {
    let cluster = Cluster::with(1, |_| {}).await;
    Poller::of(&cluster, "w1", 7).await.poll().await;
    let jobs = vec![pb::Job { at_most_once: Some(true), ..job("t1") }];
    cluster
        .jobs(0)
        .await
        .submit(pb::SubmitRequest { jobs, idempotency: None })
        .await
        .expect("the job is accepted");
    assert_eq!(Poller::of(&cluster, "w2", 8).await.take().await.task_id, "t1");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeat_needs_an_open_session_and_gets_no_jobs() {
    let cluster = Cluster::with(1, long_sessions).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let mut client = poller.clients[0].clone();
    submit(&cluster, 0, "t1").await;
    let heartbeat = pb::PollRequest { heartbeat_only: true, poll_number: 1, ..poller.request.clone() };
    let rejected = client.poll(heartbeat.clone()).await.expect_err("there is no session");
    assert_eq!(RpcError::from(rejected).reason, Reason::SessionUnknown);
    let downloading = poller.next_jobs().await;
    let response = client.poll(heartbeat).await.expect("the session is open").into_inner();
    assert!(response.jobs.is_empty() && response.stop_working_after.is_some(), "{response:?}");
    assert_eq!(poller.next_jobs().await, downloading);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeat_renews_a_named_session_only_for_its_owner_and_while_it_is_open() {
    let cluster = Cluster::with(1, long_sessions).await;
    let poller = Poller::of(&cluster, "w1", 7).await;
    let mut client = poller.clients[0].clone();
    submit(&cluster, 0, "t1").await;
    let session_id =
        client.poll(poller.request.clone()).await.expect("a session opens").into_inner().session_id;
    let heartbeat = pb::PollRequest { heartbeat_only: true, session_id, ..poller.request.clone() };
    let response = client.poll(heartbeat.clone()).await.expect("the session is open").into_inner();
    assert!(response.jobs.is_empty() && response.stop_working_after.is_some(), "{response:?}");
    let foreign = client.poll(pb::PollRequest { identity: "w2".into(), ..heartbeat.clone() }).await;
    assert_eq!(RpcError::from(foreign.expect_err("w1 owns the session")).reason, Reason::SessionUnknown);
    client.poll(pb::PollRequest { leave: true, ..poller.request.clone() }).await.expect("the session ends");
    let ended = client.poll(heartbeat).await.expect_err("the session has ended");
    assert_eq!(RpcError::from(ended).reason, Reason::SessionUnknown);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_outlasts_missed_heartbeats_during_a_large_response() {
    let cluster = Cluster::with(1, |options| {
        long_sessions(options);
        options.sessions.heartbeat = Duration::from_secs(1);
    })
    .await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let large = pb::Job { payload: vec![b'x'; 100_000].into(), ..job("large") };
    let request = pb::SubmitRequest { jobs: vec![large], idempotency: None };
    cluster.jobs(0).await.submit(request).await.expect("the job is accepted");
    poller.next_jobs().await;
    // Only time can show that nothing closes the session.
    tokio::time::sleep(Duration::from_secs(4)).await;
    let heartbeat = pb::PollRequest { heartbeat_only: true, ..poller.request.clone() };
    poller.clients[0].poll(heartbeat).await.expect("the session is still open");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quarantine_covers_the_process_that_polls_name_at_a_follower() {
    let cluster = Cluster::of(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let connect = async |node_group: &str, start_number| {
        let mut poller = Poller::of(&cluster, "w1", start_number).await;
        poller.clients = vec![poller.clients.swap_remove(follower)];
        (poller.request.node_group, poller.process) = (node_group.into(), Some("9223372036854775807"));
        poller
    };
    submit(&cluster, follower, "poison").await;
    for start_number in 1..=2 {
        let mut crashing = connect("trade", start_number).await;
        crashing.take().await;
        crashing.request.leave = true;
        crashing.poll().await;
    }
    let (mut trade, mut mail) = (connect("trade", 3).await, connect("mail", 3).await);
    let suspect = trade.take().await;
    let jobs = vec![pb::Job { node_group: "mail".into(), ..job("welcome") }];
    let submitted = cluster.jobs(follower).await.submit(pb::SubmitRequest { jobs, idempotency: None }).await;
    let job_id = submitted.expect("the job is accepted").into_inner().results.remove(0).job_id;
    assert_eq!(mail.poll().await.jobs, []);

    let request =
        pb::ExplainRequest { target: Some(pb::explain_request::Target::JobId(job_id)), ..Default::default() };
    let explained = WorkflowServiceClient::new(cluster.channel(follower).await).explain(request).await;
    let cause = explained.expect("the job exists").into_inner().causes.remove(0);
    assert_eq!((cause.code.as_str(), &cause.related_run_id), ("process_quarantine", &suspect.run_id));
    trade.complete(suspect.execution).await;
    assert_eq!(mail.take().await.task_id, "welcome");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_request_names_fields_by_their_paths_in_that_request() {
    let cluster = Cluster::of(1).await;
    let poller = Poller::of(&cluster, "w1", 7).await;
    let mut client = poller.clients[0].clone();
    let fields = |status: Status| {
        let error = RpcError::from(status);
        assert_eq!(error.reason, Reason::InvalidArgument, "{error}");
        error.violations.into_iter().map(|violation| violation.field.into_owned()).collect::<Vec<_>>()
    };
    let invalid = pb::PollRequest { start_number: 0, capacity: 100_000, ..poller.request.clone() };
    assert_eq!(
        fields(client.poll(invalid).await.expect_err("the request is rejected")),
        ["start_number", "capacity"]
    );
    let mut negative = Request::new(poller.request.clone());
    negative.metadata_mut().insert(PROCESS_HEADER, (-7).into());
    assert_eq!(fields(client.poll(negative).await.expect_err("the request is rejected")), [PROCESS_HEADER]);
    let nameless = client.poll(pb::PollRequest::default()).await;
    assert_eq!(fields(nameless.expect_err("the request is rejected")), ["node_group", "identity"]);
    let (node_group, identity) = (poller.request.node_group.clone(), poller.request.identity.clone());
    let complete = |results| pb::CompleteRequest {
        node_group: node_group.clone(),
        identity: identity.clone(),
        start_number: 7,
        results,
        ..pb::CompleteRequest::default()
    };
    let nothing = client.complete(complete(Vec::new())).await;
    assert_eq!(fields(nothing.expect_err("the request is rejected")), ["results"]);
    let no_action = pb::ExecutionResult { execution: 7, ..Default::default() };
    let no_action = client.complete(complete(vec![no_action])).await;
    assert_eq!(fields(no_action.expect_err("the request is rejected")), ["results[0].action"]);
    let unnumbered =
        pb::ExecutionResult { execution: 7, action: 1, lines: numbered_lines(0..1), ..Default::default() };
    let unnumbered = client.complete(complete(vec![unnumbered])).await;
    assert_eq!(fields(unnumbered.expect_err("the request is rejected")), ["results.lines.number"]);
    let logs = vec![pb::ExecutionLines { execution: 7, lines: vec![pb::BizLogLine::default()] }];
    let report = pb::ReportRequest { node_group, identity, start_number: 7, logs, ..Default::default() };
    let report = client.report(report).await;
    assert_eq!(fields(report.expect_err("the request is rejected")), ["logs.lines.number"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn samples_of_polls_feed_the_series_once_although_they_are_resent() {
    let cluster = Cluster::with(1, |options| {
        long_sessions(options);
        // The leader holds samples for up to a third of this interval.
        options.stats_every = Duration::from_secs(1);
    })
    .await;
    submit(&cluster, 0, "t1").await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    assert_eq!(poller.poll().await.limits.expect("a response has limits").samples_per_poll_max, 100);
    let minute = Some(timestamp(SystemClock.wall() - Millis::from_secs(60)));
    let sample = pb::Sample { number: 1, minute, exe_success: 3, ..pb::Sample::default() };

    let invalid = [
        vec![sample; 101],
        vec![pb::Sample { number: 0, ..sample }],
        vec![pb::Sample { minute: None, ..sample }],
    ];
    for (samples, field) in invalid.into_iter().zip(["samples", "samples.number", "samples.minute"]) {
        let rejected = poller.clients[0].poll(pb::PollRequest { samples, ..poller.request.clone() }).await;
        assert_eq!(RpcError::from(rejected.expect_err("the poll is rejected")).violations[0].field, field);
    }

    // The job is never listed as running, so each poll returns at once.
    poller.request.samples = vec![sample];
    wait::until_async("the acknowledgement", async || poller.poll().await.samples_acknowledged == 1).await;
    let request = pb::QuerySeriesRequest {
        scope: pb::SeriesScope::Tasktracker.into(),
        identity: "w1".into(),
        names: vec!["exeSuccessNum".into()],
        ..Default::default()
    };
    let mut monitor = MonitorServiceClient::new(cluster.channel(0).await);
    let series = monitor.query_series(request).await.expect("the call succeeds").into_inner().series;
    assert_eq!(series[0].points.iter().map(|point| point.value).sum::<u64>(), 3);
    cluster.stop().await;
}
