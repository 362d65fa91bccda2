//! A program written against the Rust SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster.

use std::sync::Mutex;
use std::time::Duration;

use raftsman::{JobClient, JobContext, JobResult, Payload, TaskTracker};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

const MOMENT: Duration = Duration::from_millis(10);
static IMPORTED: Mutex<Vec<u32>> = Mutex::new(Vec::new());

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

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (stop, stopped) = oneshot::channel::<()>();
    let tracker = TaskTracker::builder("shop").register(race_signals).register(resume_from_cursor);
    let running = tokio::spawn(tracker.run_until(async { stopped.await.unwrap_or_default() }));
    let client = JobClient::builder().node_group("shop").connect().await?;

    let order = client.submit(Decide { order: 17 }).await?;
    client.signal(&order, "rejected", Decide { order: 18 }).await?;
    assert_eq!(order.result::<u32>().await?, 18);
    assert_eq!(client.submit(Import { rows: 4 }).await?.result::<u32>().await?, 4);
    assert_eq!(*IMPORTED.lock().unwrap(), [0, 1, 2, 3]);

    drop(stop);
    running.await??;
    println!("ok: the Rust program of 9f09b2fb");
    Ok(())
}

async fn race_signals(context: JobContext, _: Decide) -> JobResult<u32> {
    let decision = tokio::select! {
        approved = context.receive::<Decide>("approved") => approved?,
        rejected = context.receive::<Decide>("rejected") => rejected?,
    };
    context.wait("cool-off", MOMENT).await?;
    Ok(decision.order)
}

async fn resume_from_cursor(context: JobContext, import: Import) -> JobResult<u32> {
    for row in context.load::<u32>("next").await?.unwrap_or(0)..import.rows {
        context.once(&format!("row-{row}"), || import_row(row)).await?;
        context.save("next", row + 1).await?;
        if row == 1 {
            return context.snooze(MOMENT).await;
        }
    }
    Ok(import.rows)
}

async fn import_row(row: u32) -> JobResult<u32> {
    IMPORTED.lock().unwrap().push(row);
    Ok(row)
}
