//! The Rust SDK's driver for the conformance suite. It reads commands from standard input, and writes responses
//! and events to standard output. `sdk/conformance/README.md` defines the protocol.

mod admin_calls;
mod checkpoints;
mod job_examples;
mod line;
mod typed_jobs;
mod user_code;
mod worker;

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::time::Duration;

use raftsman::client::{CancelResult, ClientError, JobHandle, Submit};
use raftsman::tasktracker::TaskTrackerHandle;
use raftsman::{JobClient, shutdown_signal};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use line::{base64, duration, text};
use typed_jobs::{Typed as _, with_kind};
use user_code::{Functions, Handlers};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).init();
    let mut lines = lines();
    let mut driver = Driver::default();
    while let Some(line) = lines.recv().await {
        driver.execute(line)?;
    }
    // The suite has closed standard input, so the driver exits without waiting for running jobs.
    std::process::exit(0);
}

/// Returns the commands from standard input. The channel closes when the input ends.
fn lines() -> mpsc::UnboundedReceiver<Value> {
    let (sender, lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            let line = serde_json::from_str(&line).expect("the suite writes JSON");
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    lines
}

#[derive(Default)]
struct Driver {
    identity: Option<String>,
    /// One client for each request timeout.
    clients: BTreeMap<Option<Duration>, JobClient>,
    functions: Functions,
    handlers: Handlers,
    tracker: Option<TaskTrackerHandle>,
}

impl Driver {
    fn execute(&mut self, line: Value) -> anyhow::Result<()> {
        match text(&line, "do") {
            "client" => self.identity = Some(text(&line, "identity").into()),
            "tasktracker" => self.tracker = Some(worker::start(line, &self.functions)),
            "health" => {
                let tracker = self.tracker.clone().expect("the suite has started a TaskTracker");
                tokio::spawn(async move { line::respond(&line, json!(tracker.health().await)) });
            }
            "listen" => {
                let (client, handlers) = (self.client(&line)?, self.handlers.clone());
                let group = text(&line, "group").to_owned();
                let listen = client.listen(group, move |feedback| handlers.clone().handle(feedback));
                tokio::spawn(listen.run_until(shutdown_signal()));
            }
            "heard" | "handler_fails" => self.handlers.send(text(&line, "run_id"), line.clone()),
            "log" | "progress" | "emit" | "inputs" | "script" | "end" | "throw" => {
                self.functions.send(text(&line, "execution"), line.clone())
            }
            _ => {
                let client = self.client(&line)?;
                tokio::spawn(async move {
                    line::respond(&line, call(&client, &line).await.unwrap_or_else(|error| failure(&error)));
                });
            }
        }
        Ok(())
    }

    fn client(&mut self, line: &Value) -> Result<JobClient, ClientError> {
        let timeout = duration(line, "timeout").filter(|_| !text(line, "do").starts_with("result"));
        if let Some(known) = self.clients.get(&timeout) {
            return Ok(known.clone());
        }
        let mut client = JobClient::builder();
        if let Some(identity) = &self.identity {
            client = client.identity(identity);
        }
        if let Some(timeout) = timeout {
            client = client.request_timeout(timeout);
        }
        Ok(self.clients.entry(timeout).or_insert(client.open()?).clone())
    }
}

async fn call(client: &JobClient, line: &Value) -> Result<Value, ClientError> {
    let job_id = text(line, "job_id");
    Ok(match text(line, "do") {
        "submit" => {
            let job = line::submit(client, &line["job"]);
            submitted(&line["request_id"].as_str().into_iter().fold(job, Submit::request_id).await?)
        }
        "outbox_json" => json!({ "json": line::submit(client, &line["job"]).outbox_json()? }),
        "call" => admin_calls::call(client, line).await?,
        "submit_burst" => {
            let indexes = 0..line["count"].as_u64().unwrap_or_default();
            let submits: Vec<_> =
                indexes.map(|index| line::burst_submit(client, line, index).into_future()).collect();
            line::emit(&json!({ "event": "burst_started" }));
            let results = futures_util::future::join_all(submits).await;
            let mut response =
                results.iter().find_map(|result| result.as_ref().err()).map_or(json!({}), failure);
            response["succeeded"] = results.iter().flatten().count().into();
            response
        }
        "submit_typed" => {
            let job = typed_jobs::submit(client, text(line, "kind"), &line["value"]);
            submitted(&job.node_group(text(line, "node_group")).task_id(text(line, "task_id")).await?)
        }
        "result_typed" => {
            client.wait(job_id, duration(line, "timeout")).await?;
            json!({ "value": with_kind!(text(line, "kind"), T => client.result::<T>(job_id).await?.describe()) })
        }
        "submit_many" => {
            let jobs = line["jobs"].as_array().into_iter().flatten().map(|job| line::submit(client, job));
            let responses = client.submit_all(jobs).await.into_iter();
            let jobs = responses.map(|response| response.as_ref().map_or_else(failure, submitted));
            json!({ "jobs": jobs.collect::<Vec<_>>() })
        }
        "submit_examples" => {
            let results = client.submit_all(job_examples::all(client, text(line, "node_group"))).await;
            results.into_iter().try_for_each(|result| result.map(drop))?;
            json!({})
        }
        "result" => {
            let job = client.wait(job_id, duration(line, "timeout")).await?;
            let state = job.state().as_str_name().trim_start_matches("JOB_STATE_");
            let run = job.run.clone().unwrap_or_default();
            json!({ "state": state, "result_base64": base64(&run.result), "failure": run.error })
        }
        "cancel" => json!({ "job_id": job_id, "outcome": match client.cancel(job_id).await? {
            CancelResult::Cancelled { .. } => "CANCELLED",
            CancelResult::CancelRequested { .. } => "CANCEL_REQUESTED",
            CancelResult::AlreadyFinished { .. } => "ALREADY_FINISHED",
            CancelResult::NotFound => "NOT_FOUND",
        } }),
        "terminate" => {
            let response = client.terminate(text(line, "run_id"), text(line, "reason")).await?;
            json!({ "outcome": response.outcome().as_str_name().trim_start_matches("TERMINATE_OUTCOME_") })
        }
        "signal" => checkpoints::signal(client, line).await?,
        "checkpoints" => checkpoints::list(client, line).await?,
        "retry" => checkpoints::retry(client, line).await?,
        "run" => checkpoints::run(client, line).await?,
        unknown => panic!("the suite sent the unknown command {unknown:?}"),
    })
}

fn submitted(job: &JobHandle) -> Value {
    json!({ "job_id": job.id(), "outcome": format!("{:?}", job.outcome()).to_uppercase() })
}

fn failure(error: &ClientError) -> Value {
    let fields = match error {
        ClientError::Refused(fault) => {
            fault.violations.iter().map(|violation| violation.field.to_string()).collect()
        }
        ClientError::Wrong(violation) => vec![violation.field.to_string()],
        _ => Vec::new(),
    };
    json!({ "error": {
        "reason": error.reason().map(|reason| reason.as_str()),
        "retryable": !matches!(error, ClientError::Refused(_)) && error.reason().is_some_and(|reason| reason.is_retryable()),
        "maybe_done": error.is_unknown(),
        "message": error.to_string(),
        "fields": fields,
    } })
}
