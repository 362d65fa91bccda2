//! A program written against the Rust SDK of release d6990772. RAFTSMAN_ADDR names an empty cluster.

use std::sync::Mutex;
use std::time::Duration;

use raftsman::client::Step;
use raftsman::{JobClient, JobContext, JobResult, Payload, SignalTimeout, TaskTracker};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

const MOMENT: Duration = Duration::from_millis(10);
static CHARGES: Mutex<Vec<String>> = Mutex::new(Vec::new());

#[derive(Serialize, Deserialize)]
struct Order {
    cents: u64,
}

impl Payload for Order {
    const KIND: &'static str = "fulfil";
    const RETRY_UNDECODABLE: bool = true;
}

#[derive(Serialize, Deserialize)]
struct Parcel {
    grams: u64,
}

impl Payload for Parcel {
    const KIND: &'static str = "weigh";
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (stop, stopped) = oneshot::channel::<()>();
    let tracker = TaskTracker::builder("shop").retry_undecodable().register(fulfil).register(weigh);
    let running = tokio::spawn(tracker.run_until(async { stopped.await.unwrap_or_default() }));
    let client = JobClient::builder().node_group("shop").connect().await?;

    let order = client.submit(Order { cents: 950 }).await?;
    client.signal(&order, "packed", Parcel { grams: 250 }).await?;
    assert_eq!(order.result::<String>().await?, "paid 950 for 250 g");
    assert_eq!(CHARGES.lock().unwrap().len(), 1);
    assert_eq!(client.checkpoints(&order).await?.checkpoints.len(), 5);

    let workflow = client
        .submit_raw("ship", "")
        .step(Step::wait_for_signal("packing", "packed"))
        .step(Step::of::<Parcel>("weigh").payload_from("packing").at_most_once())
        .await?;
    client.signal(&workflow, "packed", Parcel { grams: 40 }).await?;
    assert_eq!(workflow.result::<u64>().await?, 40);
    let poll = client.submit_raw("poll", "").repeat(Duration::from_secs(3600), None).fixed_delay().await?;
    poll.cancel().await?;

    drop(stop);
    running.await??;
    println!("ok: the Rust program of d6990772");
    Ok(())
}

async fn fulfil(context: JobContext, order: Order) -> JobResult<String> {
    let paid = context.once("charge", || charge(&order, context.checkpoint_key("charge"))).await?;
    if context.load::<u32>("polls").await?.is_none() {
        context.save("polls", 1).await?;
        return context.snooze(MOMENT).await;
    }
    context.wait("cool-off", MOMENT).await?;
    match context.receive::<String>("cancelled").timeout(MOMENT).await {
        Err(error) if error.is::<SignalTimeout>() => {}
        other => return other,
    }
    let parcel: Parcel = context.receive("packed").await?;
    context.at_most_once().await?;
    Ok(format!("paid {paid} for {} g", parcel.grams))
}

async fn charge(order: &Order, idempotency_key: String) -> JobResult<u64> {
    CHARGES.lock().unwrap().push(idempotency_key);
    Ok(order.cents)
}

async fn weigh(_: JobContext, parcel: Parcel) -> JobResult<u64> {
    Ok(parcel.grams)
}
