//! Tests a JobClient with a FailStore against fake JobTrackers that become unavailable and recover.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use raftsman_test_kit::wait;
use tokio::net::TcpSocket;

use super::*;
use crate::tests::{FakeJobs, FakeNode, InjectedFault};
use crate::{ClientCounters, JobClient, JobHandle, SubmitOutcome};

/// Long enough for a healthy request on a busy host. Only the first submit of an outage waits this long.
const SAVE_AFTER: Duration = Duration::from_millis(1500);

async fn leader() -> (FakeNode, FakeJobs) {
    let jobs = FakeJobs::default();
    let node = FakeNode::start(&jobs).await;
    node.leadership.announce(node.server.address, 1);
    (node, jobs)
}

fn client_of(node: &FakeNode, options: FailStoreOptions) -> JobClient {
    let client = JobClient::builder().addresses(node.server.address.to_string()).node_group("trade");
    client
        .fail_store(options.save_after(SAVE_AFTER))
        .request_timeout(Duration::from_secs(2))
        .open()
        .expect("the client opens")
}

/// Opens a new client, retrying until the previous client's tasks have released the directory.
async fn reopened(node: &FakeNode, directory: &Path) -> JobClient {
    wait::until_async("the release of the directory", async || {
        let client = JobClient::builder().addresses(node.server.address.to_string()).node_group("trade");
        match client.fail_store(FailStoreOptions::at(directory).save_after(SAVE_AFTER)).open() {
            Ok(client) => Some(client),
            Err(ClientError::FailStore(error)) if matches!(*error, FailStoreError::InUse(_)) => None,
            Err(error) => panic!("{error}"),
        }
    })
    .await
}

async fn submit(client: &JobClient, task_id: &str) -> JobHandle {
    client.submit_raw("k", "1").task_id(task_id).await.expect("the job is accepted or saved")
}

/// Also waits for the replay, because a busy host can take longer than [`SAVE_AFTER`] for a healthy request.
async fn submit_and_send(client: &JobClient, task_id: &str) {
    submit(client, task_id).await;
    client.fail_store_drained().await;
}

fn task_ids(jobs: &FakeJobs) -> Vec<String> {
    jobs.0.lock().jobs.iter().map(|job| job.task_id.clone()).collect()
}

async fn wait_for_dead_letters(client: &JobClient, count: usize) {
    let fail_store = client.0.batches.fail_store.as_ref().expect("the client has a FailStore");
    let mut stats = fail_store.0.stats.subscribe();
    stats.wait_for(|stats| stats.dead_letters == count).await.expect("the store is open");
}

#[tokio::test]
async fn jobs_saved_during_an_outage_are_sent_in_order() {
    let directory = tempfile::tempdir().unwrap();
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
    let address = socket.local_addr().expect("the socket is bound");
    let client = JobClient::builder().addresses(address.to_string()).node_group("trade");
    let options = FailStoreOptions::at(directory.path()).save_after(SAVE_AFTER);
    let client = client.fail_store(options).connect().await.expect("connect does not wait for a JobTracker");
    let mut saved = Vec::new();
    for n in 0..30 {
        saved.push(submit(&client, &format!("t{n}")).await);
    }
    assert!(saved.iter().all(|job| job.outcome() == SubmitOutcome::SavedLocally && job.id().is_empty()));
    let more = (30..50).map(|n| client.submit_raw("k", "1").task_id(format!("t{n}")));
    assert!(client.submit_all(more).await.into_iter().all(|job| job.is_ok()));
    let stats = client.fail_store_stats().expect("the client has a FailStore");
    assert_eq!((stats.waiting_jobs, stats.dead_letters), (50, 0));
    assert!(stats.oldest_saved_at.is_some());
    let jobs = FakeJobs::default();
    let node = FakeNode::on(socket, &jobs).await;
    node.leadership.announce(address, 1);
    client.fail_store_drained().await;
    let sent = saved[7].sent().await.expect("the job is sent");
    assert_eq!((sent.id(), sent.outcome()), ("8.0", SubmitOutcome::Accepted));
    assert_eq!(submit(&client, "last").await.outcome(), SubmitOutcome::Accepted);
    let order: Vec<String> = (0..50).map(|n| format!("t{n}")).chain(["last".into()]).collect();
    assert_eq!(task_ids(&jobs), order);
    assert!(jobs.0.lock().submits <= 3, "too many requests for batched jobs: {}", jobs.0.lock().submits);
    let counters =
        ClientCounters { submit_success: 1, fail_store: 50, submit_fail_store: 50, ..Default::default() };
    assert_eq!(client.counters(), counters);
    assert!(client.prometheus().contains("raftsman_jobclient_fail_store_jobs 0"));
}

#[tokio::test]
async fn saved_submit_with_a_lost_response_is_applied_once() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let client = client_of(&node, directory.path().into());
    submit_and_send(&client, "first").await;
    jobs.0.lock().faults.push_back(InjectedFault::Hang);
    let saved = submit(&client, "hung").await;
    assert_eq!(saved.outcome(), SubmitOutcome::SavedLocally);
    let sent = saved.sent().await.expect("the job is sent");
    assert!(sent.replayed(), "the replay must use the key of the first attempt");
    assert_eq!(task_ids(&jobs), ["first", "hung"]);
}

#[tokio::test]
async fn restarted_client_keeps_its_identity_and_sends_saved_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let client = client_of(&node, directory.path().into());
    submit_and_send(&client, "before").await;
    let earlier_submits = jobs.0.lock().submits;
    // The submit is applied but its response is lost, and then the cluster loses its leader.
    jobs.0.lock().faults.push_back(InjectedFault::Hang);
    let hung = client.submit_raw("k", "1").task_id("hung");
    let hung = tokio::spawn(hung.into_future());
    wait::until_async("the submit", async || jobs.0.lock().submits > earlier_submits).await;
    jobs.0.lock().leaderless = true;
    assert_eq!(hung.await.unwrap().unwrap().outcome(), SubmitOutcome::SavedLocally);
    for n in 0..10 {
        submit(&client, &format!("t{n}")).await;
    }
    drop(client);
    let client = reopened(&node, directory.path()).await;
    assert_eq!(client.fail_store_stats().unwrap().waiting_jobs, 11);
    submit(&client, "after").await;
    jobs.0.lock().leaderless = false;
    client.fail_store_drained().await;
    let order: Vec<String> =
        ["before".into(), "hung".into()].into_iter().chain((0..10).map(|n| format!("t{n}"))).collect();
    assert_eq!(task_ids(&jobs), order.into_iter().chain(["after".into()]).collect::<Vec<_>>());
    let identities = jobs.0.lock().identities.clone();
    assert!(identities.len() >= 2 && identities.windows(2).all(|two| two[0] == two[1]), "{identities:?}");
}

#[tokio::test]
async fn job_rejected_on_replay_becomes_a_dead_letter_and_can_be_resent() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let reported = Arc::new(Mutex::new(Vec::new()));
    let ids = Arc::clone(&reported);
    let options = FailStoreOptions::at(directory.path())
        .on_dead_letter(move |letter| ids.lock().push((letter.id(), letter.reason.clone())));
    let client = client_of(&node, options);
    jobs.0.lock().leaderless = true;
    submit(&client, "good").await;
    let bad = client.submit_raw("bad", "1").task_id("bad").await.expect("the job is saved");
    submit(&client, "good too").await;
    jobs.0.lock().leaderless = false;
    let rejected = bad.sent().await.expect_err("the job is rejected");
    assert_eq!(rejected.reason(), Some(Reason::InvalidArgument), "{rejected}");
    client.fail_store_drained().await;
    wait_for_dead_letters(&client, 1).await;
    assert_eq!(task_ids(&jobs), ["good", "good too"]);
    let letters = client.dead_letters().await.unwrap();
    assert_eq!((letters[0].job.task_id.as_str(), letters[0].maybe_done), ("bad", false));
    assert!(client.resend(&letters[0]).await.unwrap());
    client.fail_store_drained().await;
    let letters = client.dead_letters().await.unwrap();
    assert_eq!(letters[0].id(), "3.0", "the resent job was rejected again");
    assert!(client.discard(&letters[0]).await.unwrap() && client.dead_letters().await.unwrap().is_empty());
    assert_eq!(
        *reported.lock(),
        [("1.0", "INVALID_ARGUMENT"), ("3.0", "INVALID_ARGUMENT")].map(|(id, r)| (id.into(), r.to_owned()))
    );
}

#[tokio::test]
async fn attempted_job_is_not_resent_after_its_session_expires() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let client = client_of(&node, directory.path().into());
    jobs.0.lock().faults.push_back(InjectedFault::Hang);
    let hung = client.submit_raw("k", "1").task_id("hung");
    let hung = tokio::spawn(hung.into_future());
    wait::until_async("the submit", async || jobs.0.lock().submits > 0).await;
    jobs.0.lock().leaderless = true;
    let hung = hung.await.unwrap().unwrap();
    let never_tried = submit(&client, "never tried").await;
    // Simulate a week passing, so that every existing session expires.
    {
        let mut cluster = jobs.0.lock();
        (cluster.expired, cluster.leaderless) = (cluster.clients, false);
    }
    let unknown = hung.sent().await.expect_err("the outcome is unknown");
    assert!(unknown.is_unknown() && unknown.reason() == Some(Reason::ClientUnknown), "{unknown}");
    assert_eq!(
        never_tried.sent().await.expect("an unattempted job is sent").outcome(),
        SubmitOutcome::Accepted
    );
    assert_eq!(task_ids(&jobs), ["hung", "never tried"], "each job is applied once");
    let letters = client.dead_letters().await.unwrap();
    assert_eq!((letters.len(), letters[0].job.task_id.as_str(), letters[0].maybe_done), (1, "hung", true));
}

#[tokio::test]
async fn full_store_rejects_new_jobs_and_keeps_saved_ones() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let client = client_of(&node, FailStoreOptions::at(directory.path()).jobs_max(2));
    jobs.0.lock().leaderless = true;
    submit(&client, "a").await;
    submit(&client, "b").await;
    let full = client.submit_raw("k", "1").await.expect_err("the FailStore is full");
    assert!(
        matches!(&full, ClientError::NotDone(rpc_error) if rpc_error.reason == Reason::FailStoreFull),
        "{full}"
    );
    assert!(full.to_string().contains("2 jobs with"), "{full}");
    jobs.0.lock().leaderless = false;
    client.fail_store_drained().await;
    assert_eq!(task_ids(&jobs), ["a", "b"]);
    assert_eq!(client.counters().submit_failed, 1);
}

#[tokio::test]
async fn second_client_on_a_directory_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let (node, _jobs) = leader().await;
    let _client = client_of(&node, directory.path().into());
    let second =
        JobClient::builder().fail_store(directory.path()).open().expect_err("the directory is locked");
    assert!(second.to_string().contains("is in use by another process"), "{second}");
}

#[tokio::test]
async fn immediately_rejected_job_is_not_saved() {
    let directory = tempfile::tempdir().unwrap();
    let (node, _jobs) = leader().await;
    // The rejection must arrive before the job would be saved, however busy the host is.
    let options = FailStoreOptions::at(directory.path()).save_after(Duration::from_secs(30));
    let client = JobClient::builder().addresses(node.server.address.to_string()).node_group("trade");
    let client = client.fail_store(options).open().expect("the client opens");
    let rejected = client.submit_raw("bad", "1").await.expect_err("the job is rejected");
    assert_eq!(rejected.reason(), Some(Reason::InvalidArgument));
    assert_eq!(client.fail_store_stats().unwrap().waiting_jobs, 0);
    let counters = ClientCounters { submit_failed: 1, ..Default::default() };
    assert_eq!(client.counters(), counters);
}

/// The environment variable that passes the FailStore directory to the child process.
const CHILD_DIRECTORY: &str = "RAFTSMAN_TEST_FAIL_STORE";

/// The child process of `saved_jobs_survive_a_kill`. It is not a test by itself.
#[tokio::test]
#[ignore = "run as a child process by another test"]
async fn submits_until_it_is_killed() {
    let Ok(directory) = std::env::var(CHILD_DIRECTORY) else { return };
    let options = FailStoreOptions::at(directory).save_after(SAVE_AFTER);
    // Nothing listens on the discard port.
    let client = JobClient::builder().addresses("127.0.0.1:9").node_group("trade").fail_store(options);
    let client = client.open().expect("the client opens");
    for n in 0_u64.. {
        let job = submit(&client, &format!("t{n}")).await;
        assert_eq!(job.outcome(), SubmitOutcome::SavedLocally);
        println!("saved {n}");
    }
}

#[tokio::test]
async fn saved_jobs_survive_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    let mut confirmed = 0;
    for round in 0..3_u64 {
        let mut child = Command::new(std::env::current_exe().expect("the test binary has a path"))
            .args(["--exact", "fail_store::tests::submits_until_it_is_killed"])
            .args(["--ignored", "--nocapture"])
            .env(CHILD_DIRECTORY, directory.path())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the child starts");
        let lines = BufReader::new(child.stdout.take().expect("stdout is piped")).lines();
        let saved = lines.map_while(Result::ok).filter(|line| line.starts_with("saved"));
        confirmed += saved.take(5 + 4 * usize::try_from(round).unwrap()).count();
        child.kill().expect("the child is running");
        child.wait().expect("the child exits");
    }
    assert_eq!(confirmed, 5 + 9 + 13);
    let waiting = FailStoreContents::read(directory.path()).unwrap().waiting;
    assert!(waiting.len() >= confirmed, "{} of {confirmed}", waiting.len());
    let client = reopened(&node, directory.path()).await;
    client.fail_store_drained().await;
    let sent = task_ids(&jobs);
    assert_eq!(sent, waiting.into_iter().map(|saved| saved.job.task_id).collect::<Vec<_>>(), "in order");
    // Each of the three children started at 0, and its task ids have no gap.
    let mut starts = sent.split(|task_id| task_id == "t0").skip(1);
    assert!(starts.all(|of_one| of_one.iter().zip(1..).all(|(task_id, n)| *task_id == format!("t{n}"))));
}

#[tokio::test]
async fn a_full_node_group_holds_up_only_its_own_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let (node, jobs) = leader().await;
    jobs.0.lock().leaderless = true;
    jobs.0.lock().full_group = Some("full".into());
    let client = client_of(&node, FailStoreOptions::at(directory.path()));
    let submit = async |client: &JobClient, group: &str, task_id: &str| {
        client
            .submit_raw("k", "1")
            .node_group(group)
            .task_id(task_id)
            .await
            .expect("the job is accepted or saved")
    };
    // The batch of two groups queues behind a saved job, so it is saved without an attempt. An attempt could
    // time out with an unknown outcome, and such a batch cannot be split by group.
    submit(&client, "full", "f1").await;
    let job = |group: &str, task_id: &str| client.submit_raw("k", "1").node_group(group).task_id(task_id);
    assert!(client.submit_all([job("full", "f2"), job("free", "a")]).await.iter().all(Result::is_ok));
    let last = submit(&client, "free", "b").await;
    jobs.0.lock().leaderless = false;
    last.sent().await.expect("the job overtakes the full group");
    assert_eq!(task_ids(&jobs), ["a", "b"]);

    drop((last, client));
    let client = reopened(&node, directory.path()).await;
    submit(&client, "free", "c").await.sent().await.expect("the job also overtakes after a restart");
    let last = submit(&client, "full", "f3").await;
    assert_eq!(last.outcome(), SubmitOutcome::SavedLocally);
    jobs.0.lock().full_group = None;
    last.sent().await.expect("the group accepts jobs again");
    assert_eq!(task_ids(&jobs), ["a", "b", "c", "f1", "f2", "f3"]);
}
