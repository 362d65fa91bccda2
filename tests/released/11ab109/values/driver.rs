//! Runs the typed jobs of the conformance driver with the released SDK, one command at a time.

mod typed_jobs;

use raftsman::{JobClient, TaskTracker};
use serde_json::{Value, json};
use typed_jobs::{Typed as _, with_kind};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = JobClient::builder().connect().await?;
    for line in std::io::stdin().lines() {
        let line: Value = serde_json::from_str(&line?)?;
        let text = |field: &str| line[field].as_str().unwrap_or_default();
        let mut response = match text("do") {
            "tasktracker" => {
                let tracker = typed_jobs::register(TaskTracker::builder(text("node_group")));
                tokio::spawn(tracker.run_until(std::future::pending::<()>()));
                continue;
            }
            "submit_typed" => {
                let job = typed_jobs::submit(&client, text("kind"), &line["value"]);
                let job = job.node_group(text("node_group")).task_id(text("task_id")).await?;
                json!({ "job_id": job.id() })
            }
            _ => {
                // The release decodes only the results of its own submits, so the built-in TaskTracker returns the bytes again.
                let run = client.wait(text("job_id"), None).await?.run.ok_or("the job has no run")?;
                let job = client.submit_raw(text("kind"), run.result).node_group("echo").await?;
                match with_kind!(text("kind"), T => job.result::<T>().await.map(|value| value.describe())) {
                    Ok(value) => json!({ "value": value }),
                    Err(error) => json!({ "error": { "message": error.to_string() } }),
                }
            }
        };
        response["answer"] = line["call"].clone();
        println!("{response}");
    }
    Ok(())
}
