//! The Rust SDK's driver for the conformance suite. It reads commands from standard input, and writes responses
//! and events to standard output. `sdk/conformance/README.md` defines the protocol.

mod job_examples;
mod line;
mod user_code;

use std::collections::BTreeMap;
use std::io::BufRead as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftsman::client::{CancelResult, ClientError, JobHandle};
use raftsman::{JobClient, TaskTracker, shutdown_signal};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use line::{base64, duration, emit, text, texts};
use user_code::{Function, Functions, Handlers};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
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
}

impl Driver {
    fn execute(&mut self, line: Value) -> anyhow::Result<()> {
        match text(&line, "do") {
            "client" => self.identity = Some(text(&line, "identity").into()),
            "tasktracker" => self.start_tasktracker(&line),
            "listen" => {
                let (client, handlers) = (self.client(&line)?, self.handlers.clone());
                let group = text(&line, "group").to_owned();
                let listen = client.listen(group, move |feedback| handlers.clone().handle(feedback));
                tokio::spawn(listen.run_until(shutdown_signal()));
            }
            "heard" | "handler_fails" => self.handlers.send(text(&line, "run_id"), line.clone()),
            "log" | "progress" | "end" | "throw" => {
                self.functions.send(text(&line, "execution"), line.clone())
            }
            _ => {
                let client = self.client(&line)?;
                tokio::spawn(async move {
                    let mut response = call(&client, &line).await.unwrap_or_else(|error| failure(&error));
                    response["answer"] = line["call"].clone();
                    emit(&response);
                });
            }
        }
        Ok(())
    }

    fn client(&mut self, line: &Value) -> Result<JobClient, ClientError> {
        let timeout = duration(line, "timeout").filter(|_| text(line, "do") != "result");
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

    fn start_tasktracker(&self, line: &Value) {
        let mut tracker = TaskTracker::builder(text(line, "node_group")).identity(text(line, "identity"));
        if let Some(slots) = line["slots"].as_u64() {
            tracker = tracker.concurrency(u32::try_from(slots).expect("the slot count fits in a u32"));
        }
        if let Some(directory) = line["results_dir"].as_str() {
            tracker = tracker.data_dir(directory);
        }
        if let Some(timeout) = duration(line, "drain_timeout") {
            tracker = tracker.drain_timeout(timeout);
        }
        for kind in texts(line, "kinds") {
            tracker = tracker.register_raw(kind, Function(self.functions.clone()));
        }
        let handle = tracker.handle();
        tokio::spawn(async move {
            while handle.state().await.is_ok_and(|state| !state.attached) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            emit(&json!({ "event": "ready" }));
        });
        let signalled = Arc::new(AtomicBool::new(false));
        let (was_signalled, shutdown) = (Arc::clone(&signalled), async move {
            shutdown_signal().await;
            signalled.store(true, Ordering::Relaxed);
        });
        tokio::spawn(async move {
            let result = tracker.run_until(shutdown).await;
            let error = result.err().map(|error| json!({ "message": error.to_string() }));
            emit(&json!({ "event": "left", "error": error }));
            if was_signalled.load(Ordering::Relaxed) {
                std::process::exit(0);
            }
        });
    }
}

async fn call(client: &JobClient, line: &Value) -> Result<Value, ClientError> {
    let job_id = text(line, "job_id");
    Ok(match text(line, "do") {
        "submit" => submitted(&line::submit(client, &line["job"]).await?),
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
        "retryable": error.reason().is_some_and(|reason| reason.is_retryable()),
        "maybe_done": error.is_unknown(),
        "message": error.to_string(),
        "fields": fields,
    } })
}
