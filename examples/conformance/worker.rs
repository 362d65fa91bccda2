//! Runs the `tasktracker` command: a TaskTracker, and beside it the registration of its schedules.

use std::time::Duration;

use bytes::Bytes;
use raftsman::client::Submit;
use raftsman::tasktracker::{RawRunner as _, TaskTrackerBuilder, TaskTrackerHandle};
use raftsman::{JobClient, JobContext, JobResult, Payload, TaskTracker};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use crate::line::{duration, emit, text, texts, with_flags};
use crate::typed_jobs;
use crate::user_code::{Function, Functions, report_failure};

/// The payload of a function that is declared at most once. The cases on a real cluster have another kind than those on the mock.
#[derive(Serialize, Deserialize)]
struct Protected<const IS_REAL: bool>(String);

impl<const IS_REAL: bool> Payload for Protected<IS_REAL> {
    const KIND: &'static str = if IS_REAL { "script" } else { "k" };
    const AT_MOST_ONCE: bool = true;
}

#[derive(Serialize, Deserialize)]
struct Secret(String);

impl Payload for Secret {
    const KIND: &'static str = "k";
    const SECRET_PAYLOAD: bool = true;
}

/// The payload of a function that has a failure handler, and may be secret and at most once.
#[derive(Serialize, Deserialize)]
struct Handled<const IS_PROTECTED: bool>(String);

impl<const IS_PROTECTED: bool> Payload for Handled<IS_PROTECTED> {
    const KIND: &'static str = "k";
    const HAS_FAILURE_HANDLER: bool = true;
    const AT_MOST_ONCE: bool = IS_PROTECTED;
    const SECRET_PAYLOAD: bool = IS_PROTECTED;
}

pub(crate) fn start(line: Value, functions: &Functions) -> TaskTrackerHandle {
    let tracker = configure(&line, functions);
    let handle = tracker.handle();
    let second = line["also"].is_object().then(|| configure(&second_line(&line), functions));
    let watched =
        [handle.clone()].into_iter().chain(second.as_ref().map(TaskTrackerBuilder::handle)).collect();
    let mut terminate = signal(SignalKind::terminate()).expect("the SIGTERM handler can be installed");
    tokio::spawn(async move {
        let mut signalled = false;
        let (first_running, first_stopping) = tokio::sync::oneshot::channel::<()>();
        let first = tracker.run_until(async {
            signalled = terminate.recv().await.is_some();
            drop(first_running);
        });
        let second = async {
            let Some(second) = second else { return Ok(()) };
            second.run_until(async { _ = first_stopping.await }).await
        };
        let result = tokio::select! {
            result = async { tokio::try_join!(first, second) } => result.map(drop).map_err(Into::into),
            Err(error) = register_and_report_ready(&line, watched) => Err(error),
        };
        emit(&result.map_or_else(
            |error: anyhow::Error| json!({ "event": "left", "error": { "message": error.to_string() } }),
            |()| json!({ "event": "left" }),
        ));
        if signalled {
            std::process::exit(0);
        }
    });
    handle
}

/// Returns the settings of the second TaskTracker, which stops with the first.
fn second_line(line: &Value) -> Value {
    let mut second = line.clone();
    for name in ["node_group", "identity", "results_dir"] {
        second[name] = line["also"][name].clone();
    }
    second
}

/// `reject_missing_fields` needs no option, because serde always does it.
fn configure(line: &Value, functions: &Functions) -> TaskTrackerBuilder {
    let mut tracker = TaskTracker::builder(text(line, "node_group")).on_failure(report_failure);
    if let Some(identity) = line["identity"].as_str() {
        tracker = tracker.identity(identity);
    }
    if let Some(slots) = line["slots"].as_u64() {
        tracker = tracker.concurrency(u32::try_from(slots).expect("the slot count fits in a u32"));
    }
    if let Some(directory) = line["results_dir"].as_str() {
        tracker = tracker.data_dir(directory);
    }
    if let Some(timeout) = duration(line, "drain_timeout") {
        tracker = tracker.drain_timeout(timeout);
    }
    if line["typed"] == true {
        tracker = typed_jobs::register(tracker);
    } else if line["secret_payload"] == true {
        tracker = register_function::<Secret>(tracker, functions);
    } else if line["at_most_once"] == true {
        for kind in texts(line, "kinds") {
            tracker = match kind {
                Protected::<true>::KIND => register_function::<Protected<true>>(tracker, functions),
                Protected::<false>::KIND => register_function::<Protected<false>>(tracker, functions),
                unknown => panic!("the kind {unknown:?} is not declared at most once"),
            };
        }
    } else if line["kinds"].is_null() {
        tracker = tracker.register_any(Function(functions.clone()));
    } else {
        for kind in texts(line, "kinds") {
            tracker = tracker.register_raw(kind, Function(functions.clone()));
        }
    }
    if line["failure_handlers"].is_array() {
        tracker = if line["secret_payload"] == true {
            register_failure_handler::<true>(tracker, functions)
        } else {
            register_failure_handler::<false>(tracker, functions)
        };
    }
    tracker = match line["enforce_at_most_once"].as_bool() {
        Some(true) => tracker.enforce_at_most_once(),
        Some(false) => tracker.no_enforce_at_most_once(),
        None => tracker,
    };
    match line["retry_undecodable"].as_bool() {
        Some(true) => tracker.retry_undecodable(),
        Some(false) => tracker.no_retry_undecodable(),
        None => tracker,
    }
}

fn register_function<P: Payload>(tracker: TaskTrackerBuilder, functions: &Functions) -> TaskTrackerBuilder {
    let functions = functions.clone();
    tracker.register(move |context: JobContext, _: P| {
        let function = Function(functions.clone());
        async move {
            let result = function.run_raw(context, Bytes::new()).await?;
            JobResult::Ok(serde_json::from_slice::<Value>(&result).unwrap_or_default())
        }
    })
}

fn register_failure_handler<const IS_PROTECTED: bool>(
    tracker: TaskTrackerBuilder,
    functions: &Functions,
) -> TaskTrackerBuilder {
    let functions = functions.clone();
    tracker.register_failure_handler(move |context, Handled::<IS_PROTECTED>(payload), _| {
        let function = Function(functions.clone());
        async move { function.run_raw(context, payload.into()).await.map(drop) }
    })
}

async fn register_and_report_ready(line: &Value, trackers: Vec<TaskTrackerHandle>) -> anyhow::Result<()> {
    if line["schedules"].is_null() && line["schedule_set"].is_null() {
        report_ready(trackers).await;
        return Ok(());
    }
    let client = JobClient::builder().node_group(text(line, "node_group")).open()?;
    let schedules: Vec<Submit> =
        line["schedules"].as_array().into_iter().flatten().map(|one| schedule(&client, one)).collect();
    let Some(name) = line["schedule_set"].as_str() else {
        client.register_schedules(schedules).await?;
        report_ready(trackers).await;
        return Ok(());
    };
    let mut set = schedules.into_iter().fold(client.schedule_set(name), |set, one| set.schedule(one));
    if let Some(time) = duration(line, "prune_after") {
        set = set.prune_after(time);
    }
    tokio::spawn(report_ready(trackers));
    Ok(set.run_until(std::future::pending()).await?)
}

async fn report_ready(trackers: Vec<TaskTrackerHandle>) {
    for tracker in trackers {
        loop {
            match tracker.state().await {
                Ok(state) if state.attached => break,
                Ok(_) => tokio::time::sleep(Duration::from_millis(10)).await,
                Err(_) => return,
            }
        }
    }
    emit(&json!({ "event": "ready" }));
}

fn schedule(client: &JobClient, line: &Value) -> Submit {
    let mut job = typed_jobs::submit(client, text(line, "kind"), &line["value"]).task_id(text(line, "name"));
    job = with_flags(job, line);
    if let Some(end) = line["end_time"].as_str() {
        job = job.end_time(end.parse().expect("the suite writes RFC 3339"));
    }
    match duration(line, "every") {
        Some(interval) => {
            let job = job.repeat(interval, line["count"].as_u64());
            match line["count_runs"].as_bool() {
                Some(true) => job.count_runs(),
                Some(false) => job.no_count_runs(),
                None => job,
            }
        }
        None => job.cron(text(line, "cron"), "UTC"),
    }
}
