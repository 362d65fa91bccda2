//! Tests `command` and `http` in the jobs of the HTTP API.

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::dynamic_client::DynamicClient;
use crate::support::raw_http::{JSON, get, post, send};

const PATH: &str = "/v1/groups/g/tasks/t";

fn job(fields: &Value) -> Value {
    let mut job =
        json!({ "task_id": "t", "node_group": "g", "trigger_delay": "1h", "on_conflict": "REPLACE" });
    job.as_object_mut().expect("a job is an object").extend(fields.as_object().cloned().unwrap_or_default());
    job
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn short_form_is_compiled_and_returned() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let submit = async |fields: Value| {
        let response = post(address, "/v1/jobs", &job(&fields)).await;
        assert_eq!(response.status, 200, "{}", response.body);
        get(address, PATH).await.json()["job"]["spec"].take()
    };
    let written = json!({ "command": "dump | gzip", "shell": "bash", "dir": "/srv", "env": { "A": "it's", "B": { "secret": "k" } } });
    let mut fields = written.clone();
    fields["secret_params"] = json!({ "k": "hunter2" });
    let spec = submit(fields.clone()).await;
    assert!(spec["kind"] == "sh" && spec["payload"].as_str().unwrap().contains("pipefail"), "{spec}");
    written.as_object().unwrap().iter().for_each(|(name, value)| assert_eq!(spec[name], *value));

    let spec = submit(json!({ "http": "https://example.com/run" })).await;
    assert_eq!((&spec["kind"], &spec["http"]), (&json!("raftsman.http"), &spec["payload"]));
    assert_eq!(spec["http"], json!({ "method": "GET", "url": "https://example.com/run" }));

    let steps = json!([{ "name": "a", "command": "ls", "env": { "B": "2" } }, { "name": "b", "command": "ls", "dir": null }]);
    let spec = submit(json!({ "dir": "/srv", "env": { "A": "1" }, "steps": steps })).await;
    assert_eq!(
        (&spec["steps"][0]["dir"], &spec["steps"][0]["env"]),
        (&json!("/srv"), &json!({ "A": "1", "B": "2" }))
    );
    assert!(spec["steps"][1]["dir"].is_null(), "{spec}");

    fields["secret_payload"] = true.into();
    let spec = submit(fields).await;
    assert!(spec["kind"] == "sh" && !spec.to_string().contains("gzip") && spec["env"].is_null(), "{spec}");

    for (fields, field) in [
        (json!({ "command": "ls", "kind": "other" }), "command"),
        (json!({ "command": "ls", "payload": "pwd" }), "command"),
        (json!({ "command": "ls", "http": "https://example.com" }), "http"),
        (json!({ "command": "ls", "shell": "zsh" }), "shell"),
        (json!({ "command": "ls", "env": { "A": [] } }), "env.A"),
        (json!({ "kind": "k", "dir": "/srv" }), "dir"),
        (json!({ "steps": [{ "name": "a", "http": { "url": "ftp://example.com" } }] }), "steps[0].http.url"),
    ] {
        let response = post(address, "/v1/jobs", &job(&fields)).await;
        assert!(
            response.status == 400 && response.body.contains(&format!("\"field\":\"{field}\"")),
            "{}",
            response.body
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edit_of_either_form_takes_effect_when_a_job_is_sent_back() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    post(address, "/v1/jobs", &job(&json!({ "command": "first" }))).await;
    let patch = async |body: Value| {
        send(address, &format!("PATCH {PATH}"), JSON, body.to_string().as_bytes()).await.status
    };
    for (edits, status, stored) in [
        (vec![("command", "second")], 200, "second"),
        (vec![("payload", "third")], 200, "third"),
        (vec![("command", "one"), ("payload", "other")], 400, "third"),
    ] {
        let mut read = get(address, PATH).await.json();
        edits.iter().for_each(|(name, value)| read["job"]["spec"][name] = (*value).into());
        assert_eq!(patch(read).await, status);
        assert_eq!(get(address, PATH).await.json()["job"]["spec"]["payload"], stored);
    }
    assert_eq!(patch(json!({ "job": { "command": "fourth" } })).await, 200);
    assert_eq!(get(address, PATH).await.json()["job"]["spec"]["payload"], "fourth");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn omitted_parts_of_a_command_or_request_are_kept() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let spec = async || get(address, PATH).await.json()["job"]["spec"].take();
    let patch = async |job: Value| {
        let body = serde_json::to_vec_pretty(&json!({ "job": job })).unwrap();
        send(address, &format!("PATCH {PATH}"), JSON, &body).await.status
    };
    let trigger = async |overrides: Value| {
        post(address, &format!("{PATH}/trigger"), &json!({ "overrides": overrides })).await
    };

    let command = json!({ "command": "first", "dir": "/srv", "env": { "A": "1" } });
    post(address, "/v1/jobs", &job(&command)).await;
    assert_eq!(patch(json!({ "command": "second", "env": null })).await, 200);
    let stored = spec().await;
    assert_eq!(json!([stored["command"], stored["dir"], stored["env"]]), json!(["second", "/srv", null]));
    assert_eq!(trigger(json!({ "http": "https://example.com" })).await.status, 400);
    let run = trigger(json!({ "command": "once" })).await.json()["run_id"].take();
    let run =
        get(address, &format!("/v1/jobs/{}", run.as_str().unwrap().replace('/', "/runs/"))).await.json();
    assert_eq!(
        json!([run["run"]["overrides"]["command"], run["run"]["overrides"]["dir"]]),
        json!(["once", "/srv"])
    );
    assert_eq!(patch(json!({ "payload": "third\nfourth" })).await, 200);
    let stored = spec().await;
    assert_eq!(json!([stored["command"], stored["dir"]]), json!(["third\nfourth", "/srv"]));
    assert_eq!(patch(json!({ "secret_payload": true })).await, 200);
    assert_eq!(patch(json!({ "payload": "pwd" })).await, 400);
    let refused = trigger(json!({ "payload": "pwd" })).await.body;
    assert!(refused.contains("of a secret command"), "{refused}");
    assert_eq!(patch(json!({ "command": "pwd" })).await, 400, "it would reveal the secret directory");
    assert_eq!(patch(json!({ "payload": "#!/bin/sh\npwd" })).await, 200);

    let http = json!({ "method": "PUT", "url": "https://example.com/a", "body": "text" });
    post(address, "/v1/jobs", &job(&json!({ "http": http }))).await;
    assert_eq!(patch(json!({ "http": "https://example.com/b" })).await, 200);
    let mut read = spec().await;
    assert_eq!(read["http"], json!({ "method": "PUT", "url": "https://example.com/b", "body": "text" }));
    read["http"]["body"] = "other".into();
    assert_eq!(patch(read).await, 200);
    assert_eq!(spec().await["payload"]["body"], "other");
    let refused = trigger(json!({ "payload": { "all": false } })).await.body;
    assert!(refused.contains("overrides.payload"), "{refused}");

    post(address, "/v1/jobs", &job(&json!({ "dir": "/srv", "steps": [{ "name": "a", "command": "ls" }] })))
        .await;
    let mut read = spec().await;
    read["dir"] = "/var".into();
    assert_eq!(patch(read).await, 400, "the step's own directory would hide it");
    let steps = json!([{ "name": "b", "command": "pwd" }]);
    assert_eq!(patch(json!({ "steps": steps })).await, 400, "they would lose the directory");
    assert_eq!(patch(json!({ "steps": steps, "dir": "/var" })).await, 200);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_that_names_a_missing_secret_is_rejected() {
    let cluster = Cluster::of(1).await;
    let client = DynamicClient::new(&cluster, 0, "");
    let request = json!({ "url": "https://example.com/run", "bearer_token": { "secret": "hunter2" } });
    let (secrets, kind) = (json!({ "hunter2": "value", "other": "value" }), "raftsman.http");
    let payload = request.to_string();
    let call = json!({ "task_id": "t", "node_group": "g", "kind": kind, "payload": payload });
    let step = json!({ "name": "a", "kind": kind, "payload": payload });
    let group = json!({ "name": "g", "steps": [step], "secrets": { "names": ["other"] } });
    let restricted = job(&json!({ "kind": "workflow", "steps": [group], "secret_params": secrets }));
    let assert_rejected = async |name: &str, request: Value| {
        let text = match client.call(name, request).await {
            Ok(response) => response.to_string(),
            Err(error) => error.to_string(),
        };
        assert!(text.contains("refers to a secret") && !text.contains("hunter2"), "{name}: {text}");
    };
    assert_rejected("SubmitJob", json!({ "job": call })).await;
    assert_rejected("SubmitJob", json!({ "job": restricted })).await;
    assert_rejected("ApplyJobs", json!({ "job_set": "s", "jobs": [{ "job": call }] })).await;

    let id = client.submit(job(&json!({ "kind": kind, "payload": payload, "secret_params": secrets }))).await;
    assert_rejected("Update", json!({ "job_id": id, "job": {}, "update_mask": "secret_params" })).await;
    let stored = json!({ "job": call, "stored_secret_params": ["hunter2"] });
    let applied =
        client.ok("ApplyJobs", json!({ "job_set": "s", "take_over": true, "jobs": [stored] })).await;
    assert_eq!(applied["results"][0]["outcome"], "UPDATED", "{applied}");
    cluster.stop().await;
}
