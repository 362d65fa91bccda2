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

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::Mutex;
use raftsman::JobClient;
use raftsman::domain::{Clock as _, Millis, SystemClock};
use raftsman::protocol::{pb, timestamp};
use raftsman_benches::clock::monotonic_ns;
use raftsman_benches::console_pages::pages;
use raftsman_benches::load::{payload, submit_batches};
use raftsman_benches::percentiles::{Times, median};
use raftsman_benches::{BenchCluster, Worker, option, pause, timeout_for, try_until};
use raftsman_test_kit::wait::Wait;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::Instant;

const FINISHED: u64 = 1_000_000;
const READERS: usize = 3;
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(8);
/// The requests in flight while the history is filled.
const CALLS: u64 = 8;
/// One in this many jobs runs. The others have no TaskTracker and are skipped at their start deadline.
const RUN_ONE_IN: u64 = 100;
/// A fast user opens pages at this interval.
const CLICK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between submits, which makes a light load.
const SUBMIT_INTERVAL: Duration = Duration::from_millis(10);

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(&["--finished", "--readers", "--browsers", "--rounds"], bench())
}

async fn bench() -> anyhow::Result<()> {
    let finished = option("--finished", FINISHED)?;
    let readers = option("--readers", READERS)?;
    let browsers = option("--browsers", 0)?;
    let rounds = option("--rounds", ROUNDS)?;
    let cluster = BenchCluster::start().await?;
    fill_history(&cluster, finished).await?;
    let before = cluster.status().await?.term;
    let (mut ratios, mut pages, load_times) = (Vec::new(), 0, PageLoadTimes::default());
    for round in 1..=rounds {
        let alone = tokio::spawn(submit_latencies(cluster.client.clone())).await??;
        let read = Arc::new(AtomicU64::new(0));
        let reading = match browsers {
            0 => start_readers(&cluster, readers, &read).await?,
            _ => start_browsers(&cluster, browsers, &load_times, &read).await?,
        };
        let with_readers = tokio::spawn(submit_latencies(cluster.client.clone())).await??;
        drop(reading);
        pages += read.load(Ordering::Relaxed);
        let ratio = with_readers.percentile(50.0) / alone.percentile(50.0);
        println!("round {round}: alone        {alone}");
        println!("         with readers {with_readers}: the median is {ratio:.2} times as long");
        ratios.push(ratio);
    }
    let after = cluster.status().await?.term;
    anyhow::ensure!(before == after, "the leader changed: term {before} became {after}");
    let median = median(&ratios).context("--rounds must be at least 1")?;
    let slowest = report_pages(&load_times);
    let page_rate = pages as f64 / (ROUND.as_secs_f64() * rounds as f64);
    println!("the median submit takes {median:.2} times as long while readers load {page_rate:.0} pages/s");
    let summary = json!({
        "bench": "readers", "finished": finished, "readers": readers, "browsers": browsers,
        "submit_median_ratio": median, "pages_per_second": page_rate, "slowest_page_ms": slowest,
    });
    println!("{summary}");
    Ok(())
}

/// Submits jobs and waits until all have finished.
async fn fill_history(cluster: &BenchCluster, jobs: u64) -> anyhow::Result<()> {
    let mut worker = Worker::start(cluster, "ran")?;
    submit_batches(&cluster.client, jobs, CALLS, |job, number| match number % RUN_ONE_IN {
        0 => job.node_group("ran"),
        _ => job.node_group("skipped").start_deadline(Duration::from_millis(1)),
    })
    .await?;
    worker.drain(jobs.div_ceil(RUN_ONE_IN)).await?;
    try_until(Wait::new("all jobs to finish").timeout(timeout_for(jobs)), async || {
        Ok(cluster.client.count_jobs("").await?.total.context("the response has no total")?.finished >= jobs)
    })
    .await?;
    println!("{jobs} jobs have finished");
    drop(worker);
    // The last write buffers are flushed during this pause.
    pause(5_000).await;
    Ok(())
}

/// Submits one job at a time for one phase, and returns the latencies.
async fn submit_latencies(client: JobClient) -> anyhow::Result<Times> {
    let (end, mut elapsed_ns) = (Instant::now() + ROUND, Vec::new());
    while Instant::now() < end {
        let began = monotonic_ns();
        let job = client.submit_raw("noop", payload(0)).node_group("new").run_in(Duration::from_secs(86_400));
        job.await?;
        elapsed_ns.push(monotonic_ns() - began);
        tokio::time::sleep(SUBMIT_INTERVAL).await;
    }
    Ok(Times::of_ns(elapsed_ns))
}

/// Starts readers that page through lists until the returned set is dropped.
async fn start_readers(
    cluster: &BenchCluster,
    readers: usize,
    pages: &Arc<AtomicU64>,
) -> anyhow::Result<JoinSet<()>> {
    let mut reading = JoinSet::new();
    for reader in 0..readers {
        let client = JobClient::builder().addresses(cluster.addresses()).connect().await?;
        let (pages, lists) = (Arc::clone(pages), lists());
        reading.spawn(async move {
            for list in lists.iter().cycle().skip(reader * lists.len() / readers) {
                let mut request = list.clone();
                loop {
                    let page = client.list_jobs(request.clone()).await.expect("listing jobs succeeds");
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

/// Starts simulated browsers, spread over the JobTrackers. Each begins at a random page.
async fn start_browsers(
    cluster: &BenchCluster,
    browsers: usize,
    load_times: &PageLoadTimes,
    read: &Arc<AtomicU64>,
) -> anyhow::Result<JoinSet<()>> {
    let ran = pb::ListJobsRequest { node_group: "ran".into(), page_size: 1, ..Default::default() };
    let job = cluster.client.list_jobs(ran).await?.jobs.pop().context("no job has run")?.job_id;
    let mut browsing = JoinSet::new();
    for browser in 0..browsers {
        let address = cluster.jobtrackers[browser % cluster.jobtrackers.len()].address();
        let (load_times, read, pages) = (Arc::clone(load_times), Arc::clone(read), pages(&job));
        browsing.spawn(async move {
            let mut click = tokio::time::interval(CLICK_INTERVAL);
            for page in pages.iter().cycle().skip(fastrand::usize(..pages.len())) {
                click.tick().await;
                let elapsed_ns = page.open(&address).await.expect("the page loads");
                read.fetch_add(1, Ordering::Relaxed);
                load_times.lock().entry(page.0).or_default().push(elapsed_ns);
            }
        });
    }
    Ok(browsing)
}

/// Prints the load times of each page, and returns the largest median in milliseconds.
fn report_pages(load_times: &PageLoadTimes) -> f64 {
    let load_times = load_times.lock();
    let times = load_times.iter().map(|(name, elapsed_ns)| (name, Times::of_ns(elapsed_ns.iter().copied())));
    times.fold(0.0, |slowest, (name, times)| {
        println!("{name:24} {times}");
        slowest.max(times.percentile(50.0))
    })
}

/// Returns a request for each filter, and for the queues of finished and dead jobs.
fn lists() -> Vec<pb::ListJobsRequest> {
    let minute_ago = SystemClock.wall() - Millis::from_secs(60);
    let since = Some(pb::TimeSpan { from_time: Some(timestamp(minute_ago)), to_time: None });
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
