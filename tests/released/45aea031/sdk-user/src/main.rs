//! A program that follows the Rust manual of release 45aea031. RAFTSMAN_ADDR names an empty cluster.

use std::sync::Mutex;
use std::time::Duration;

use raftsman::{JobClient, JobContext, JobResult, Payload, RunFailure, TaskTracker};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

const MOMENT: Duration = Duration::from_millis(10);
static EFFECTS: Mutex<Vec<String>> = Mutex::new(Vec::new());
static IMPORTING: Notify = Notify::const_new();
static HANDLED: Notify = Notify::const_new();

#[derive(Serialize, Deserialize)]
struct Decide {
    order: u32,
}

impl Payload for Decide {
    const KIND: &'static str = "decide";
}

#[derive(Serialize, Deserialize)]
struct Import {
    rows: u32,
}

impl Payload for Import {
    const KIND: &'static str = "import";
}

#[derive(Serialize, Deserialize)]
struct Convert {
    upload: u32,
}

impl Payload for Convert {
    const KIND: &'static str = "convert";
    const HAS_FAILURE_HANDLER: bool = true;
    const SECRET_PAYLOAD: bool = true;
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let old = TaskTracker::builder("shop").register(await_decision);
    let old = old.register(convert).register_failure_handler(mark_failed);
    let old = old.register(|context: JobContext, import: Import| import_rows("old", context, import));
    let old = tokio::spawn(old.run_until(IMPORTING.notified()));
    let client = JobClient::builder().node_group("shop").connect().await?;

    let order = client.submit(Decide { order: 17 }).await?;
    client.signal(&order, "rejected", Decide { order: 18 }).await?;
    order.result::<()>().await?;
    expect(&["rejected: 18"]);

    client.submit(Convert { upload: 17 }).await?;
    HANDLED.notified().await;
    expect(&["17 failed"]);
    assert!(client.submit(Convert { upload: 18 }).outbox_json()?.contains("convert.failed"));

    let rows = client.submit(Import { rows: 2 }).await?;
    old.await??;
    let new = TaskTracker::builder("shop");
    let new = new.register(|context: JobContext, import: Import| import_rows("new", context, import));
    new.run_until(async move { rows.result::<()>().await.unwrap() }).await?;
    expect(&["row 0 on old", "row 1 on new"]);

    println!("ok: the Rust program of 45aea031");
    Ok(())
}

/// The execution after the wait gets the same winner.
async fn await_decision(context: JobContext, _: Decide) -> JobResult {
    let signals = context.receive_any::<Decide>(["approved", "rejected"]);
    let decision = signals.name("decision").timeout(Duration::from_secs(3_600)).await?;
    context.wait("cool-off", MOMENT).await?;
    record(format!("{}: {}", decision.signal, decision.payload.order));
    Ok(())
}

async fn convert(_: JobContext, _: Convert) -> JobResult {
    Err(std::io::Error::other("the upload is damaged").into())
}

async fn mark_failed(_: JobContext, job: Convert, failure: RunFailure) -> JobResult {
    assert!(failure.error.contains("is damaged"), "{failure:?}");
    record(format!("{} failed", job.upload));
    HANDLED.notify_one();
    Ok(())
}

/// The first row makes its worker drain, and lasts until it does.
async fn import_rows(worker: &str, context: JobContext, import: Import) -> JobResult {
    for row in context.load::<u32>("next").await?.unwrap_or(0)..import.rows {
        record(format!("row {row} on {worker}"));
        IMPORTING.notify_one();
        while row == 0 && !context.is_draining() {
            tokio::time::sleep(MOMENT).await;
        }
        context.save("next", row + 1).await?;
        if context.is_draining() {
            return context.snooze(Duration::ZERO).await;
        }
    }
    Ok(())
}

fn record(effect: String) {
    EFFECTS.lock().unwrap().push(effect);
}

fn expect(expected: &[&str]) {
    assert_eq!(std::mem::take(&mut *EFFECTS.lock().unwrap()), expected);
}
