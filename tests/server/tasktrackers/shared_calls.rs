//! Tests the calls that save polling TaskTrackers a request: shared polls, and results that carry jobs and marks.

use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, long_sessions, text};

/// Returns a client of a follower, so that every call is also forwarded.
async fn cluster() -> (Cluster, DynamicClient) {
    let cluster = Cluster::with(3, long_sessions).await;
    let api = DynamicClient::new(&cluster, (cluster.leader().await + 1) % 3, "");
    (cluster, api)
}

/// Returns a request of the TaskTracker of a node group.
fn from(group: &str, mut fields: Value) -> Value {
    for (name, value) in [("node_group", group), ("identity", "w"), ("start_number", "7")] {
        fields[name] = json!(value);
    }
    fields
}

fn job(group: &str, task: &str) -> Value {
    json!({ "node_group": group, "task_id": task, "kind": "k" })
}

fn tasks(response: &Value) -> Vec<String> {
    response["jobs"].as_array().into_iter().flatten().map(|job| text(&job["task_id"])).collect()
}

/// Polls until there are jobs, and returns their executions.
async fn executions(api: &DynamicClient, poll: &Value) -> Vec<Value> {
    wait::until_async("jobs", async || {
        let response = api.ok("Poll", poll.clone()).await;
        let jobs = response["jobs"].as_array().filter(|jobs| !jobs.is_empty())?;
        Some(jobs.iter().map(|job| job["execution"].clone()).collect())
    })
    .await
}

fn success(execution: &Value) -> Value {
    json!([{ "execution": execution, "action": "EXECUTE_SUCCESS" }])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_poll_delivers_to_each_tasktracker_and_leaves_errors_and_large_jobs_to_single_polls() {
    let (cluster, api) = cluster().await;
    api.submit(job("small", "s")).await;
    let mut large = job("large", "l");
    large["payload"] = json!("x".repeat(65 << 10));
    api.submit(large).await;
    let [idle, small, large] = ["idle", "small", "large"].map(|group| from(group, json!({})));
    for poll in [&small, &large] {
        executions(&api, poll).await;
    }
    let polls = json!([idle, small, large, from("", json!({})), from("gone", json!({ "leave": true }))]);
    let results = api.ok("PollMany", json!({ "polls": polls })).await["results"].clone();
    let delivered: Vec<_> =
        (0..5).map(|index| &results[index]["response"]).map(|it| it.is_object().then(|| tasks(it))).collect();
    assert_eq!(delivered, [Some(vec![]), Some(vec!["s".to_owned()]), None, None, None]);
    assert_eq!(tasks(&api.ok("Poll", large).await), ["l"]);
    let error = api.call("PollMany", json!({})).await.expect_err("a call needs a poll");
    assert!(error.to_string().contains("give from 1 to 1000"), "{error}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn result_carries_the_next_job_only_if_the_tasktracker_asks() {
    let (cluster, api) = cluster().await;
    for task in ["a", "b", "c", "d"] {
        api.submit(job("g", task)).await;
    }
    let poll = from("g", json!({}));
    let first = executions(&api, &poll).await.remove(0);
    let plain = api.ok("Complete", from("g", json!({ "results": success(&first) }))).await;
    assert_eq!(tasks(&plain), [""; 0]);
    let second = executions(&api, &poll).await.remove(0);
    // The job can reach the session just after the acknowledgement. A repeated result then carries it.
    let asking = from("g", json!({ "results": success(&second), "accepts_jobs": true }));
    let carried = wait::until_async("a carried job", async || {
        Some(api.ok("Complete", asking.clone()).await).filter(|response| !tasks(response).is_empty())
    })
    .await;
    assert_eq!(tasks(&carried), ["c"]);
    let third = &carried["jobs"][0]["execution"];
    assert_eq!(executions(&api, &poll).await, std::slice::from_ref(third), "no poll has listed it");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marks_travel_with_results_and_only_marked_runs_are_not_repeated() {
    let (cluster, api) = cluster().await;
    let jobs = ["done", "marked", "alone", "prefetched"].map(|task| job("g", task));
    let ids = api.ok("Submit", json!({ "jobs": jobs })).await["results"].clone();
    let poll = from("g", json!({ "capacity": 4 }));
    let [done, marked, alone, prefetched] =
        executions(&api, &poll).await.try_into().expect("all four are dispatched");
    let request = from("g", json!({ "results": success(&done), "marks": [marked, "999999999"] }));
    assert_eq!(api.ok("Complete", request).await["marked"], json!([marked]));
    assert_eq!(api.ok("Complete", from("g", json!({ "marks": [alone] }))).await["marked"], json!([alone]));
    let mut foreign = from("g", json!({ "marks": [prefetched] }));
    foreign["identity"] = json!("other");
    assert_eq!(api.ok("Complete", foreign).await["marked"], json!([]));

    let lost = json!({ "executions": [marked, alone, prefetched], "reason": "INTERRUPTED" });
    api.ok("Return", from("g", lost)).await;
    for index in [1, 2] {
        let waited = api.ok("Wait", json!({ "job_id": ids[index]["job_id"] })).await;
        assert_eq!(waited["state"], "DEAD");
    }
    let again = wait::until_async("the unmarked job", async || {
        Some(tasks(&api.ok("Poll", poll.clone()).await)).filter(|tasks| !tasks.is_empty())
    });
    assert_eq!(again.await, ["prefetched"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn poll_that_is_older_than_a_marked_job_does_not_lose_it_in_a_new_session() {
    let (cluster, api) = cluster().await;
    let ids =
        api.ok("Submit", json!({ "jobs": [job("g", "running"), job("g", "lost")] })).await["results"].clone();
    let poll = |number: u64, running: Value| {
        from("g", json!({ "capacity": 2, "poll_number": number, "running": running, "no_wait": true }))
    };
    let marks = executions(&api, &poll(1, json!([]))).await;
    assert_eq!(api.ok("Complete", from("g", json!({ "marks": marks }))).await["marked"], json!(marks));
    // Other kinds open a new session, as a new leader does.
    for mut poll in [poll(1, json!([])), poll(2, json!([marks[0]])), poll(3, json!([marks[0]]))] {
        poll["kinds"] = json!(["k"]);
        assert_eq!(tasks(&api.ok("Poll", poll).await), [""; 0]);
    }
    api.ok("Complete", from("g", json!({ "results": success(&marks[0]) }))).await;
    for (index, state) in ["SUCCEEDED", "DEAD"].into_iter().enumerate() {
        assert_eq!(api.ok("Wait", json!({ "job_id": ids[index]["job_id"] })).await["state"], state);
    }
    cluster.stop().await;
}
