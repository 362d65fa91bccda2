//! Runs the `tasktracker` command: a TaskTracker, and beside it the registration of its schedules.

use std::time::Duration;

use raftsman::client::Submit;
use raftsman::tasktracker::{TaskTrackerBuilder, TaskTrackerHandle};
use raftsman::{JobClient, TaskTracker};
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use crate::line::{duration, emit, text, texts, with_flags};
use crate::typed_jobs;
use crate::user_code::{Function, Functions};

pub(crate) fn start(line: Value, functions: &Functions) -> TaskTrackerHandle {
    let tracker = configure(&line, functions);
    let handle = tracker.handle();
    let watched = handle.clone();
    let mut terminate = signal(SignalKind::terminate()).expect("the SIGTERM handler can be installed");
    tokio::spawn(async move {
        let mut signalled = false;
        let result = tokio::select! {
            result = tracker.run_until(async { signalled = terminate.recv().await.is_some() }) => result.map_err(Into::into),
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

/// `reject_missing_fields` needs no option, because serde always does it.
fn configure(line: &Value, functions: &Functions) -> TaskTrackerBuilder {
    let mut tracker = TaskTracker::builder(text(line, "node_group"));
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
    } else {
        for kind in texts(line, "kinds") {
            tracker = tracker.register_raw(kind, Function(functions.clone()));
        }
    }
    if line["retry_undecodable"] == true { tracker.retry_undecodable() } else { tracker }
}

async fn register_and_report_ready(line: &Value, tracker: TaskTrackerHandle) -> anyhow::Result<()> {
    if line["schedules"].is_null() && line["schedule_set"].is_null() {
        report_ready(tracker).await;
        return Ok(());
    }
    let client = JobClient::builder().node_group(text(line, "node_group")).open()?;
    let schedules: Vec<Submit> =
        line["schedules"].as_array().into_iter().flatten().map(|one| schedule(&client, one)).collect();
    let Some(name) = line["schedule_set"].as_str() else {
        client.register_schedules(schedules).await?;
        report_ready(tracker).await;
        return Ok(());
    };
    let mut set = schedules.into_iter().fold(client.schedule_set(name), |set, one| set.schedule(one));
    if let Some(time) = duration(line, "prune_after") {
        set = set.prune_after(time);
    }
    tokio::spawn(report_ready(tracker));
    Ok(set.run_until(std::future::pending()).await?)
}

async fn report_ready(tracker: TaskTrackerHandle) {
    while let Ok(state) = tracker.state().await {
        if state.attached {
            return emit(&json!({ "event": "ready" }));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn schedule(client: &JobClient, line: &Value) -> Submit {
    let mut job = typed_jobs::submit(client, text(line, "kind"), &line["value"]).task_id(text(line, "name"));
    job = with_flags(job, line);
    if let Some(end) = line["end_time"].as_str() {
        job = job.end_time(end.parse().expect("the suite writes RFC 3339"));
    }
    match duration(line, "every") {
        Some(interval) => job.repeat(interval, line["count"].as_u64()),
        None => job.cron(text(line, "cron"), "UTC"),
    }
}
