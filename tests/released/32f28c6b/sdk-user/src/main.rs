//! A program written against the Rust SDK of release 32f28c6b. RAFTSMAN_ADDR names an empty cluster.

#[rustfmt::skip]
#[path = "../../api/rust.rs"]
mod api;

use std::sync::Mutex;
use std::time::Duration;

use raftsman::{JobClient, JobContext, JobResult, Payload, TaskTracker};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

// The API list lacks the types of these two items, because the crate that defines them hides their module from its documentation.
const _: &str = raftsman::protocol::JSON;
const _: &str = <Tick as Payload>::KIND;

const MOMENT: Duration = Duration::from_millis(10);
static EFFECTS: Mutex<Vec<String>> = Mutex::new(Vec::new());
static IMPORTING: Notify = Notify::const_new();

#[derive(Serialize, Deserialize)]
struct Decide {
    order: u32,
}

impl Payload for Decide {
    const KIND: &'static str = "decide";
}

#[derive(Serialize, Deserialize)]
struct Tick {}

impl Payload for Tick {
    const KIND: &'static str = "tick";
}

#[derive(Serialize, Deserialize)]
struct Import {
    rows: u32,
}

impl Payload for Import {
    const KIND: &'static str = "import";
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let old = TaskTracker::builder("shop").register(await_decision).register(overlap_next_occurrences);
    let old = old.register(|context: JobContext, import: Import| import_rows("old", context, import));
    let old = tokio::spawn(old.run_until(IMPORTING.notified()));
    let client = JobClient::builder().node_group("shop").connect().await?;

    let order = client.submit(Decide { order: 17 }).await?;
    client.signal(&order, "rejected", Decide { order: 18 }).await?;
    order.result::<()>().await?;
    expect(&["rejected: 18"]);

    client.submit(Tick {}).repeat(10 * MOMENT, Some(2)).count_runs().await?.wait(None).await?;
    expect(&["tick", "tick"]);

    let rows = client.submit(Import { rows: 2 }).await?;
    old.await??;
    let new = TaskTracker::builder("shop");
    let new = new.register(|context: JobContext, import: Import| import_rows("new", context, import));
    new.run_until(async move { rows.result::<()>().await.unwrap() }).await?;
    expect(&["row 0 on old", "row 1 on new"]);

    println!("ok: the Rust program of 32f28c6b");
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

async fn overlap_next_occurrences(_: JobContext, _: Tick) -> JobResult {
    record("tick".into());
    tokio::time::sleep(30 * MOMENT).await;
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
