//! Measures whether reads slow down writes. It compares submit latency without readers and with `--readers N`
//! readers that page through lists of `--finished N` finished jobs, using every filter. A reader that reaches
//! the end of a list starts again at the first page.
//!
//! With `--browsers N`, the readers simulate people who open one console page per second, and the load time
//! of each page is reported.
//!
//! Three JobTrackers with default settings run as separate processes on loopback. Each of `--rounds N` rounds
//! has a phase without readers and a phase with them, and reports the ratio of the two medians. The benchmark
//! fails if the leader changes. The output ends with one line of JSON.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
mod harness;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use harness::BenchCluster;
use harness::clock::monotonic_ns;
use harness::console_pages::pages;
use harness::load::payload;
use harness::percentiles::Times;
use raftsman::JobClient;
use raftsman::domain::{Clock as _, Millis, SystemClock};
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::{pb, timestamp};
use tokio::task::JoinSet;
use tokio::time::Instant;

const FINISHED: u64 = 1_000_000;
const READERS: usize = 3;
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(8);
/// Jobs of one call, and calls under way.
const BATCH: u64 = 500;
const CALLS: u64 = 8;
/// Of so many jobs one runs; the others are skipped, since nobody starts them in time.
const RUN_ONE_OF: u64 = 100;
/// Somebody in a hurry.
const CLICK_EVERY: Duration = Duration::from_secs(1);
/// As a service submits that is not in a hurry.
const SUBMIT_EVERY: Duration = Duration::from_millis(10);

fn main() -> anyhow::Result<()> {
    harness::run(bench)
}

async fn bench() -> anyhow::Result<()> {
    let finished = harness::option("--finished", FINISHED)?;
    let readers = harness::option("--readers", READERS)?;
    let browsers = harness::option("--browsers", 0)?;
    let rounds = harness::option("--rounds", ROUNDS)?;
    let mut stage = BenchCluster::set().await?;
    finish(&mut stage, finished).await?;
    let before = term(&stage).await?;
    let (mut ratios, mut pages, opened) = (Vec::new(), 0, PageLoadTimes::default());
    for round in 1..=rounds {
        let calm = submits(&stage.client).await?;
        let read = Arc::new(AtomicU64::new(0));
        let reading = match browsers {
            0 => start_readers(&stage, readers, &read).await?,
            _ => start_browsers(&stage, browsers, &opened, &read).await?,
        };
        let under = submits(&stage.client).await?;
        drop(reading);
        pages += read.load(Ordering::Relaxed);
        let ratio = under.percentile(50.0) / calm.percentile(50.0);
        println!("round {round}: alone        {calm}");
        println!("         with readers {under}: the median is {ratio:.2} times as long");
        ratios.push(ratio);
    }
    let after = term(&stage).await?;
    anyhow::ensure!(before == after, "the leader changed: term {before} became {after}");
    ratios.sort_by(f64::total_cmp);
    let median = ratios[ratios.len() / 2];
    let slowest = told(&opened);
    let page_rate = pages as f64 / (ROUND.as_secs_f64() * rounds as f64);
    println!(
        "the median submit takes {median:.2} times as long beside readers, who got {page_rate:.0} pages/s"
    );
    println!(
        "{{{},\"finished\":{finished},\"readers\":{readers},\"browsers\":{browsers},\
         \"submit_median_ratio\":{median:.3},\"pages_per_second\":{page_rate:.0},\"slowest_page_ms\":{slowest:.1},\"leader_changes\":0}}",
        harness::title("readers")
    );
    Ok(())
}

/// Makes jobs that have ended, and waits until all have.
async fn finish(stage: &mut BenchCluster, jobs: u64) -> anyhow::Result<()> {
    let mut tracker = stage.tasktracker("ran")?;
    let mut calls = JoinSet::new();
    for lane in 0..CALLS {
        let client = stage.client.clone();
        calls.spawn(async move {
            for first in (lane * BATCH..jobs).step_by(usize::try_from(CALLS * BATCH).expect("small")) {
                let job = |n: u64| {
                    let job = client.submit_raw("noop", payload(n)).task_id(format!("{n:09}"));
                    match n % RUN_ONE_OF {
                        0 => job.node_group("ran"),
                        _ => job.node_group("skipped").start_deadline(Duration::from_millis(1)),
                    }
                };
                let batch = (first..(first + BATCH).min(jobs)).map(job);
                client.submit_all(batch).await.into_iter().collect::<Result<Vec<_>, _>>()?;
            }
            anyhow::Ok(())
        });
    }
    calls.join_all().await.into_iter().collect::<anyhow::Result<Vec<()>>>()?;
    tracker.drain(jobs.div_ceil(RUN_ONE_OF))?;
    loop {
        let counts = stage.client.count_jobs("").await?.total.context("there is a total")?;
        if counts.finished >= jobs {
            println!("{} jobs have ended", counts.finished);
            break;
        }
        harness::pause(200).await;
    }
    tracker.end()?;
    // What was written last goes to disk.
    harness::pause(5_000).await;
    Ok(())
}

/// One submit after the other for a while; how long each took.
async fn submits(client: &JobClient) -> anyhow::Result<Times> {
    let (end, mut took) = (Instant::now() + ROUND, Vec::new());
    while Instant::now() < end {
        let began = monotonic_ns();
        let job = client.submit_raw("noop", payload(0)).node_group("new").run_in(Duration::from_secs(86_400));
        job.await?;
        took.push(monotonic_ns() - began);
        tokio::time::sleep(SUBMIT_EVERY).await;
    }
    Ok(Times::of_ns(took))
}

/// Each reads its lists until the returned set is dropped.
async fn start_readers(
    stage: &BenchCluster,
    readers: usize,
    pages: &Arc<AtomicU64>,
) -> anyhow::Result<JoinSet<()>> {
    let mut reading = JoinSet::new();
    for reader in 0..readers {
        let addresses = harness::client_addresses(&stage.jobtrackers);
        let client = JobClient::builder().addresses(addresses).connect().await?;
        let (pages, lists) = (Arc::clone(pages), lists());
        reading.spawn(async move {
            for list in lists.iter().cycle().skip(reader * lists.len() / readers) {
                let mut request = list.clone();
                loop {
                    let page = client.list_jobs(request.clone()).await.expect("a list is answered");
                    pages.fetch_add(1, Ordering::Relaxed);
                    request.page_token = page.next_page_token;
                    if request.page_token.is_empty() {
                        break;
                    }
                }
            }
        });
    }
    Ok(reading)
}

/// The load times of the console's pages, by page name.
type PageLoadTimes = Arc<Mutex<BTreeMap<&'static str, Vec<u64>>>>;

/// Each is at another JobTracker, and begins with another page.
async fn start_browsers(
    stage: &BenchCluster,
    browsers: usize,
    opened: &PageLoadTimes,
    read: &Arc<AtomicU64>,
) -> anyhow::Result<JoinSet<()>> {
    let ran = pb::ListJobsRequest { node_group: "ran".into(), page_size: 1, ..Default::default() };
    let job = stage.client.list_jobs(ran).await?.jobs.pop().context("some have run")?.job_id;
    let mut browsing = JoinSet::new();
    for browser in 0..browsers {
        let address = stage.jobtrackers[browser % stage.jobtrackers.len()].place.client.clone();
        let (opened, read, pages) = (Arc::clone(opened), Arc::clone(read), pages(&job));
        browsing.spawn(async move {
            let mut click = tokio::time::interval(CLICK_EVERY);
            for page in pages.iter().cycle().skip(fastrand::usize(..pages.len())) {
                click.tick().await;
                let took = page.open(&address).await.expect("a page is answered");
                read.fetch_add(1, Ordering::Relaxed);
                opened.lock().expect("nobody panicked").entry(page.0).or_default().push(took);
            }
        });
    }
    Ok(browsing)
}

/// Says how long each page took; the greatest median of them, in milliseconds.
fn told(opened: &PageLoadTimes) -> f64 {
    let opened = opened.lock().expect("nobody panicked");
    let times = opened.iter().map(|(name, took)| (name, Times::of_ns(took.iter().copied())));
    times.fold(0.0, |slowest, (name, times)| {
        println!("{name:24} {times}");
        slowest.max(times.percentile(50.0))
    })
}

/// A list for each filter, and the queues of what has ended.
fn lists() -> Vec<pb::ListJobsRequest> {
    let lately = SystemClock.wall() - Millis::from_secs(60);
    let since = Some(pb::TimeSpan { from_time: Some(timestamp(lately)), to_time: None });
    let any = pb::ListJobsRequest::default;
    vec![
        pb::ListJobsRequest { states: vec![pb::JobState::Dead.into()], ..any() },
        pb::ListJobsRequest { states: vec![pb::JobState::Succeeded.into()], ..any() },
        pb::ListJobsRequest { node_group: "ran".into(), ..any() },
        pb::ListJobsRequest { tasktracker: "w1".into(), ..any() },
        pb::ListJobsRequest { task_id: "000000700".into(), ..any() },
        pb::ListJobsRequest { end_time: since, ..any() },
        pb::ListJobsRequest { due_time: since, ..any() },
        pb::ListJobsRequest { create_time: since, ..any() },
        pb::ListJobsRequest { kind: "none".into(), ..any() },
        pb::ListJobsRequest { task_id_prefix: "none".into(), ..any() },
        pb::ListJobsRequest { priority_max: Some(1), ..any() },
        pb::ListJobsRequest { queue: pb::Queue::Finished.into(), page_size: 1_000, ..any() },
        pb::ListJobsRequest { queue: pb::Queue::Dead.into(), ..any() },
        pb::ListJobsRequest { page_size: 1_000, ..any() },
    ]
}

async fn term(stage: &BenchCluster) -> anyhow::Result<u64> {
    let address = format!("http://{}", stage.jobtrackers[0].place.client);
    let status = ClusterServiceClient::connect(address).await?.status(pb::StatusRequest {}).await?;
    Ok(status.into_inner().term)
}
