//! Tests that polling TaskTrackers get the same guarantees as those with a session stream: at any JobTracker,
//! across a leader change, and when responses are lost.

use std::time::Duration;

use raftsman::jobtracker::SessionTimes;
use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman::protocol::{Reason, RpcError};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::jobs::job;
use crate::support::cluster::Cluster;

type Client = TaskTrackerServiceClient<Channel>;

/// A polling TaskTracker. It retries each request at each JobTracker in turn until one responds.
struct Poller {
    clients: Vec<Client>,
    turn: usize,
    is: pb::PollRequest,
}

impl Poller {
    async fn of(cluster: &Cluster, identity: &str, start_number: u64) -> Poller {
        let mut clients = Vec::new();
        for node in 0..cluster.nodes.len() {
            clients.push(TaskTrackerServiceClient::new(cluster.channel(node).await));
        }
        let is = pb::PollRequest {
            node_group: "trade".into(),
            identity: identity.into(),
            start_number,
            capacity: 4,
            ..pb::PollRequest::default()
        };
        Poller { clients, turn: 0, is }
    }

    async fn ask<Q: Clone, A>(
        &mut self,
        request: Q,
        call: impl AsyncFn(Client, Request<Q>) -> Result<Response<A>, Status>,
    ) -> A {
        loop {
            self.turn += 1;
            let client = self.clients[self.turn % self.clients.len()].clone();
            match call(client, Request::new(request.clone())).await {
                Ok(answer) => return answer.into_inner(),
                Err(status) => {
                    let fault = RpcError::from(status);
                    assert!(fault.reason.is_retryable(), "{fault}");
                }
            }
        }
    }

    async fn poll(&mut self) -> pb::PollResponse {
        self.is.poll_number += 1;
        self.ask(self.is.clone(), async |mut client, request| client.poll(request).await).await
    }

    /// Polls until there is a job, and has not begun it yet.
    async fn next_jobs(&mut self) -> Vec<pb::JobPush> {
        loop {
            let jobs = self.poll().await.jobs;
            if !jobs.is_empty() {
                return jobs;
            }
        }
    }

    async fn take(&mut self) -> pb::JobPush {
        let job = self.next_jobs().await.remove(0);
        self.is.running.push(job.execution);
        job
    }

    async fn complete(&mut self, execution: u64) -> pb::CompletedOutcome {
        let action = pb::Action::ExecuteSuccess.into();
        let result = pb::ExecutionResult { execution, action, ..pb::ExecutionResult::default() };
        let request = pb::CompleteRequest {
            node_group: self.is.node_group.clone(),
            identity: self.is.identity.clone(),
            start_number: self.is.start_number,
            results: vec![result],
        };
        let answer = self.ask(request, async |mut client, request| client.complete(request).await).await;
        self.is.running.retain(|running| *running != execution);
        answer.answers[0].outcome()
    }

    async fn say(&mut self, execution: u64, numbers: std::ops::Range<u64>) {
        let line = |number| pb::BizLogLine {
            number,
            level: pb::LogLevel::Info.into(),
            text: format!("line {number}"),
            ..Default::default()
        };
        let request = pb::ReportRequest {
            node_group: self.is.node_group.clone(),
            identity: self.is.identity.clone(),
            start_number: self.is.start_number,
            logs: vec![pb::ExecutionLines { execution, lines: numbers.map(line).collect() }],
            progress: vec![pb::ExecutionProgress { execution, done: 1, total: 2 }],
        };
        self.ask(request, async |mut client, request| client.report(request).await).await;
    }
}

async fn submit(cluster: &Cluster, node: usize, task: &str) -> String {
    let request = pb::SubmitRequest { jobs: vec![job(task)], idempotency: None };
    let answer = cluster.jobs(node).await.submit(request).await.expect("it is accepted").into_inner();
    answer.results[0].job_id.clone()
}

async fn ended(cluster: &Cluster, node: usize, job_id: &str) -> pb::WaitResponse {
    let target = Some(pb::wait_request::Target::JobId(job_id.to_owned()));
    let waited = cluster.jobs(node).await.wait(pb::WaitRequest { target, timeout: None }).await;
    waited.expect("it is known").into_inner()
}

async fn lines(cluster: &Cluster, node: usize, run_id: &str) -> Vec<String> {
    let target = Some(pb::get_logs_request::Target::RunId(run_id.to_owned()));
    let request = pb::GetLogsRequest { target, ..pb::GetLogsRequest::default() };
    let page = cluster.jobs(node).await.get_logs(request).await.expect("it is known").into_inner();
    let said = |entry: &pb::JobLogEntry| entry.r#type() == pb::JobLogType::Biz;
    page.entries.into_iter().filter(said).map(|entry| entry.text).collect()
}

fn quick(times: &mut SessionTimes) {
    times.heartbeat = Duration::from_millis(200);
    times.stop_working_after = Duration::from_millis(700);
    times.reclaim_after = Duration::from_secs(2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_is_taken_told_of_and_completed_at_whichever_jobtracker_is_asked() {
    let cluster = Cluster::of(3).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let id = submit(&cluster, 0, "t1").await;
    let lost = poller.next_jobs().await;
    let again = poller.take().await;
    assert_eq!((lost.len(), &lost[0]), (1, &again), "what no poll named comes again as the same execution");
    assert_eq!((again.task_id.as_str(), &again.payload[..]), ("t1", &b"hi"[..]));
    assert_eq!(poller.poll().await.jobs, []);
    poller.say(again.execution, 1..3).await;
    poller.say(again.execution, 2..4).await;
    assert_eq!(poller.complete(again.execution).await, pb::CompletedOutcome::Accepted);
    assert_eq!(poller.complete(again.execution).await, pb::CompletedOutcome::Accepted, "its answer was lost");
    assert_eq!(ended(&cluster, 1, &id).await.state(), pb::JobState::Succeeded);
    assert_eq!(lines(&cluster, 2, &again.run_id).await, ["line 1", "line 2", "line 3"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_goes_on_with_what_polls_name() {
    let cluster = Cluster::of(3).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    let ids = [submit(&cluster, 0, "t1").await, submit(&cluster, 0, "t2").await];
    let first = poller.take().await;
    let session = poller.poll().await.session_id;
    let second = poller.take().await;
    let old = cluster.leader().await;
    cluster.nodes[old].shutdown().await;
    // No poll has reached the next leader, which takes the result all the same.
    assert_eq!(poller.complete(first.execution).await, pb::CompletedOutcome::Accepted);
    let answer = poller.poll().await;
    assert_eq!((answer.session_id, answer.jobs), (session, vec![]));
    assert_eq!(poller.complete(second.execution).await, pb::CompletedOutcome::Accepted);
    let other = (old + 1) % 3;
    for id in ids {
        let ended = ended(&cluster, other, &id).await;
        assert_eq!((ended.state(), ended.run.expect("it ran").attempts.len()), (pb::JobState::Succeeded, 1));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_silent_for_too_long_is_fenced() {
    let cluster = Cluster::with(1, |options| quick(&mut options.sessions)).await;
    let mut frozen = Poller::of(&cluster, "w1", 7).await;
    let id = submit(&cluster, 0, "t1").await;
    let lost = frozen.take().await;
    let mut other = Poller::of(&cluster, "w2", 8).await;
    let taken_over = other.take().await;
    assert_eq!((taken_over.run_id, taken_over.reclaims), (lost.run_id, 1));
    assert!(taken_over.execution > lost.execution);
    assert_eq!(frozen.complete(taken_over.execution).await, pb::CompletedOutcome::Stale, "not its own");
    assert_eq!(frozen.complete(lost.execution).await, pb::CompletedOutcome::Stale);
    frozen.is.running = vec![lost.execution];
    let told = frozen.poll().await;
    assert_eq!(told.stop.iter().map(|stop| stop.execution).collect::<Vec<_>>(), [lost.execution]);
    assert_eq!(other.complete(taken_over.execution).await, pb::CompletedOutcome::Accepted);
    assert_eq!(ended(&cluster, 0, &id).await.state(), pb::JobState::Succeeded);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_reach_who_polls() {
    let cluster = Cluster::of(1).await;
    let mut poller = Poller::of(&cluster, "w1", 7).await;
    submit(&cluster, 0, "t1").await;
    let job = poller.take().await;
    let request =
        pb::TerminateRequest { run_id: job.run_id.clone(), reason: "wrong day".into(), ..Default::default() };
    let (told, polled) = {
        let mut jobs = cluster.jobs(0).await;
        tokio::join!(jobs.terminate(request), poller.poll())
    };
    told.expect("it executes");
    let stop = if polled.stop.is_empty() { poller.poll().await.stop } else { polled.stop };
    assert_eq!((stop.len(), stop[0].execution, stop[0].reason.as_str()), (1, job.execution, "wrong day"));
    let mut nodes = NodeServiceClient::new(cluster.channel(0).await);
    let drain = pb::DrainTaskTrackerRequest { identity: "w1".into(), leave: true, ..Default::default() };
    nodes.drain_task_tracker(drain).await.expect("it is known");
    let told = poller.poll().await.drain.expect("it is drained");
    assert!(told.leave);
    poller.complete(job.execution).await;
    (poller.is.draining, poller.is.leave) = (true, true);
    poller.poll().await;
    let r#type = pb::NodeType::Tasktracker.into();
    let listed = nodes.list_nodes(pb::ListNodesRequest { r#type, ..Default::default() }).await;
    let listed = listed.expect("they are listed").into_inner().nodes;
    assert_eq!(listed.iter().map(|node| node.online).collect::<Vec<_>>(), [false]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_is_taken_while_its_holder_polls_and_free_when_it_has_hung_up() {
    let cluster = Cluster::of(1).await;
    let mut holder = Poller::of(&cluster, "w1", 7).await;
    holder.poll().await;
    let mut client = holder.clients[0].clone();
    let rival = pb::PollRequest { start_number: 8, ..holder.is.clone() };
    let refused = client.poll(rival.clone()).await.expect_err("two would have one name");
    assert_eq!(RpcError::from(refused).reason, Reason::IdentityInUse);
    let held = tokio::time::timeout(Duration::from_millis(100), holder.poll()).await;
    assert!(held.is_err(), "there is no news to answer with");
    let mut tries = 0;
    while let Err(status) = client.poll(rival.clone()).await {
        assert_eq!(RpcError::from(status).reason, Reason::IdentityInUse);
        tries += 1;
        assert!(tries < 1000, "the JobTracker sees soon that nobody waits for the answer");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_wrong_with_a_call_is_named_as_the_call_has_it() {
    let cluster = Cluster::of(1).await;
    let poller = Poller::of(&cluster, "w1", 7).await;
    let mut client = poller.clients[0].clone();
    let fields = |status: Status| {
        let fault = RpcError::from(status);
        assert_eq!(fault.reason, Reason::InvalidArgument, "{fault}");
        fault.violations.into_iter().map(|wrong| wrong.field.into_owned()).collect::<Vec<_>>()
    };
    let nobody = pb::PollRequest { start_number: 0, capacity: 100_000, ..poller.is.clone() };
    assert_eq!(fields(client.poll(nobody).await.expect_err("it is refused")), ["start_number", "capacity"]);
    let nameless = client.poll(pb::PollRequest::default()).await;
    assert_eq!(fields(nameless.expect_err("it is refused")), ["node_group", "identity"]);
    let (node_group, identity) = (poller.is.node_group.clone(), poller.is.identity.clone());
    let complete = |results| pb::CompleteRequest {
        node_group: node_group.clone(),
        identity: identity.clone(),
        start_number: 7,
        results,
    };
    let nothing = client.complete(complete(Vec::new())).await;
    assert_eq!(fields(nothing.expect_err("it is refused")), ["results"]);
    let no_action = pb::ExecutionResult { execution: 7, ..Default::default() };
    let no_action = client.complete(complete(vec![no_action])).await;
    assert_eq!(fields(no_action.expect_err("it is refused")), ["results[0].action"]);
    let logs = vec![pb::ExecutionLines { execution: 7, lines: vec![pb::BizLogLine::default()] }];
    let report = pb::ReportRequest { node_group, identity, start_number: 7, logs, ..Default::default() };
    let report = client.report(report).await;
    assert_eq!(fields(report.expect_err("it is refused")), ["logs.lines.number"]);
    cluster.stop().await;
}
