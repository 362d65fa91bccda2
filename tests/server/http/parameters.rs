//! Tests that the HTTP API accepts every parameter value that `docs/openapi.json` documents.

use std::net::SocketAddr;

use raftsman_test_kit::wait;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use crate::support::cluster::Cluster;
use crate::support::raw_http::{JSON, get, open, post, send};

/// The parsed OpenAPI document.
struct OpenApiDocument(Value);

/// An existing job and its submission time, for use as parameter values.
struct SampleJob {
    job: String,
    task: String,
    time: String,
}

impl OpenApiDocument {
    fn schema<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let Some(name) = schema["$ref"].as_str() else {
            return if schema["type"] == "array" { self.schema(&schema["items"]) } else { schema };
        };
        self.schema(self.0.pointer(name.trim_start_matches('#')).expect("the schema exists"))
    }

    /// Returns the documented values of a parameter, or a suitable sample if it has none.
    fn values(&self, parameter: &Value, known: &SampleJob) -> Vec<String> {
        let (name, schema) =
            (parameter["name"].as_str().expect("a parameter has a name"), self.schema(&parameter["schema"]));
        let all = |values: &Value| {
            values.as_array().map(|all| all.iter().filter_map(Value::as_str).map(str::to_owned).collect())
        };
        if let Some(given) = all(&schema["enum"]).or(all(&schema["examples"])) {
            return given;
        }
        let one = match (name.rsplit('.').next().unwrap_or(name), schema["type"].as_str()) {
            (_, Some("boolean")) => return vec!["true".into(), "false".into()],
            (_, Some("integer")) => "1",
            ("from_time" | "after_time" | "start_time" | "failed_since_time", _) => &known.time,
            ("to_time" | "end_time", _) => "2032-04-05T06:07:08Z",
            ("month", _) => "2031-10",
            ("page_token" | "token", _) => "",
            ("after", _) => "start",
            ("job_id" | "job_ids", _) => &known.job,
            ("run_id", _) => return vec![format!("{}/0", known.job)],
            ("task_id", _) => &known.task,
            ("number", _) => "0",
            ("expression", _) => "@daily",
            ("time_zone", _) => "UTC",
            ("names", _) => "receiveJobNum",
            ("node_group", _) => "trade",
            ("rule", _) => "dead_run",
            _ => "t1",
        };
        vec![one.to_owned()]
    }
}

/// Returns the status and the first bytes of a response, which may be an endless stream.
async fn status(address: SocketAddr, path: &str) -> (String, String) {
    let mut socket = open(address, &format!("GET {path}"), "", b"").await;
    let mut head = vec![0; 4096];
    let read = wait::within("the response", socket.read(&mut head)).await.expect("the connection is open");
    let head = String::from_utf8_lossy(&head[..read]).into_owned();
    (head.split(' ').nth(1).unwrap_or_default().to_owned(), head)
}

/// Submits a job and cancels it, so that no request waits for it.
async fn sample(address: SocketAddr, job: &Value) -> SampleJob {
    let submitted = post(address, "/v1/jobs", job).await.json();
    let task = job["task_id"].as_str().expect("a task id").to_owned();
    let job = submitted["job_id"].as_str().expect("an id").to_owned();
    send(address, &format!("POST /v1/jobs/{job}/cancel"), JSON, b"{}").await;
    let stored = get(address, &format!("/v1/jobs/{job}")).await.json();
    SampleJob { job, task, time: stored["job"]["create_time"].as_str().expect("a time").to_owned() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_documented_parameter_value_is_accepted() {
    let api = OpenApiDocument(
        serde_json::from_str(include_str!("../../../docs/openapi.json")).expect("the JSON is valid"),
    );
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let plain = sample(address, &json!({ "task_id": "t1", "node_group": "trade", "kind": "sh" })).await;
    let steps = json!([{ "name": "t1", "kind": "sh" }]);
    let workflow = json!({ "task_id": "w1", "node_group": "trade", "kind": "sh", "steps": steps });
    let workflow = sample(address, &workflow).await;
    let (mut tried, mut rejected) = (0, Vec::new());
    for (path, calls) in api.0["paths"].as_object().expect("there are paths") {
        let parameters = calls["get"]["parameters"].as_array().cloned().unwrap_or_default();
        let is_about_steps = ["/children", "/explain", "/steps"].iter().any(|end| path.ends_with(end));
        let known = if is_about_steps { &workflow } else { &plain };
        let (in_path, others): (Vec<_>, Vec<_>) =
            parameters.iter().partition(|parameter| parameter["in"] == "path");
        let path = in_path.iter().fold(path.clone(), |path, parameter| {
            let value = &api.values(parameter, known)[0];
            path.replace(&format!("{{{}}}", parameter["name"].as_str().expect("a name")), value)
        });
        for parameter in others.into_iter().filter(|parameter| parameter["in"] == "query") {
            let name = parameter["name"].as_str().expect("a name");
            // Only a run has children.
            if name.ends_with("include_children") && !path.contains("/runs/") {
                continue;
            }
            for value in api.values(parameter, known) {
                let needed = if name == "cron.shift" {
                    "&cron.expression=@daily&cron.calendar=t1"
                } else if path.ends_with("/preview") && name != "cron.expression" {
                    "&cron.expression=@daily"
                } else if path.ends_with("/children") && name != "step" {
                    "&step=t1"
                } else if ["/v1/upcoming", "/v1/timeline"].contains(&path.as_str()) && name == "to_time" {
                    // The range is at most 366 days long.
                    "&from_time=2032-04-05T00:00:00Z"
                } else {
                    ""
                };
                let url = format!("{path}?{name}={value}{needed}");
                tried += 1;
                let (status, response) = status(address, &url).await;
                if !["200", "404"].contains(&status.as_str()) {
                    rejected.push(format!("{url}: {}", response.lines().last().unwrap_or_default()));
                }
            }
        }
    }
    assert!(tried > 200, "only {tried} values were tried");
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
    cluster.stop().await;
}
