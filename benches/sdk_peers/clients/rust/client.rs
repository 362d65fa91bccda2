//! The client of the Rust SDK. ../../client.py describes its arguments and commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use raftsman::{JobClient, JobContext, JobResult, Payload, TaskTracker};
use raftsman_benches::clock::monotonic_ns;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

#[derive(Serialize, Deserialize)]
struct Noop {
    id: u64,
    sent: u64,
    pad: String,
}

impl Payload for Noop {
    const KIND: &'static str = "noop";
}

struct Bench {
    client: JobClient,
    group: String,
    noise: String,
    pad_bytes: usize,
    log_lines: usize,
    backlog: Semaphore,
    is_loading: AtomicBool,
    submitted: AtomicU64,
    started: AtomicU64,
    id_sum: AtomicU64,
}

impl Bench {
    async fn send(&self, sent: u64) -> anyhow::Result<()> {
        self.backlog.acquire().await?.forget();
        let id = self.submitted.fetch_add(1, SeqCst);
        let offset = id as usize * self.pad_bytes % (self.noise.len() - self.pad_bytes);
        let pad = self.noise[offset..offset + self.pad_bytes].to_owned();
        self.client.submit(Noop { id, sent, pad }).node_group(&self.group).await?;
        Ok(())
    }

    async fn produce(self: Arc<Self>) -> anyhow::Result<()> {
        while self.is_loading.load(SeqCst) {
            self.send(0).await?;
        }
        Ok(())
    }

    fn handle(&self, context: &JobContext, job: &Noop) -> JobResult<()> {
        if job.sent != 0 {
            println!("{}", (monotonic_ns() - job.sent) as f64 / 1e6);
        }
        assert_eq!(job.pad.len(), self.pad_bytes, "job {} has a damaged payload", job.id);
        self.id_sum.fetch_add(job.id, SeqCst);
        self.started.fetch_add(1, SeqCst);
        self.backlog.add_permits(1);
        for _ in 0..self.log_lines {
            context.biz_logger().info("a line of the job's log");
        }
        Ok(())
    }
}

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(2).collect();
    let [address, group, producer_count, concurrency, backlog, pad_bytes, log_lines] = &args[..] else {
        anyhow::bail!("this is a part of `make bench NAME=sdk_peers`");
    };
    let runtime = raftsman::platform::runtime()?;
    let _context = runtime.enter();
    let bench = Arc::new(Bench {
        client: runtime.block_on(JobClient::builder().addresses(address).connect())?,
        group: group.clone(),
        noise: std::iter::repeat_with(fastrand::alphanumeric).take(8 << 20).collect(),
        pad_bytes: pad_bytes.parse()?,
        log_lines: log_lines.parse()?,
        backlog: Semaphore::new(backlog.parse()?),
        is_loading: AtomicBool::new(false),
        submitted: AtomicU64::new(0),
        started: AtomicU64::new(0),
        id_sum: AtomicU64::new(0),
    });
    let runner = Arc::clone(&bench);
    let tracker = TaskTracker::builder(group)
        .addresses(address)
        .concurrency(concurrency.parse()?)
        .register(move |context: JobContext, job: Noop| std::future::ready(runner.handle(&context, &job)));
    tokio::spawn(tracker.run_until(std::future::pending()));

    let mut producers = JoinSet::new();
    let drain = |producers: &mut JoinSet<anyhow::Result<()>>| {
        runtime.block_on(async {
            bench.is_loading.store(false, SeqCst);
            while let Some(result) = producers.join_next().await {
                result??;
            }
            while bench.started.load(SeqCst) < bench.submitted.load(SeqCst) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(())
        })
    };
    // The start of a first job shows that the worker runs.
    runtime.block_on(bench.send(0))?;
    drain(&mut producers)?;
    println!("ready");
    for command in std::io::stdin().lines() {
        match command?.as_str() {
            "load" => {
                bench.is_loading.store(true, SeqCst);
                for _ in 0..producer_count.parse::<u32>()? {
                    producers.spawn(Arc::clone(&bench).produce());
                }
            }
            "count" => println!("{:?}", bench.started),
            "drain" => {
                drain(&mut producers)?;
                println!("{:?} {:?} {:?}", bench.submitted, bench.started, bench.id_sum);
            }
            "probe" => {
                let (bench, sent) = (Arc::clone(&bench), monotonic_ns());
                producers.spawn(async move { bench.send(sent).await });
            }
            "heap" => println!("0"),
            unknown => anyhow::bail!("unknown command {unknown:?}"),
        }
    }
    Ok(())
}
