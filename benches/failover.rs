//! Measures how long job processing pauses when the leader fails, and checks that no job is lost or
//! duplicated.
//!
//! Under a light load (`--rate JOBS_PER_SECOND`), the leader is disrupted in three ways:
//!
//! - `--kills N` times it is killed with SIGKILL and restarted.
//! - `--freezes N` times it is paused with SIGSTOP, and resumed once another node leads.
//! - `--shutdowns N` times it is stopped with SIGTERM, which transfers leadership, and restarted.
//!
//! For each disruption, the benchmark records the longest gap between acknowledged submits, the longest gap
//! between job starts, and the time until a job that was submitted after the disruption starts. At the end,
//! it checks every job against the run history and prints one line of JSON.

use raftsman_benches::job_starts::Start;
use raftsman_benches::leader_faults::{freeze, kill, shut_down};
use raftsman_benches::load::{Load, Submitted};
use raftsman_benches::percentiles::Times;
use raftsman_benches::verification::verify;
use raftsman_benches::{BenchCluster, Worker, option, pause};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

// The benchmark fails if a gap reaches one of these limits.
const KILL_P50_MS_MAX: f64 = 100.0;
const KILL_MS_MAX: f64 = 500.0;
const FREEZE_MS_MAX: f64 = 2_500.0;
const SHUTDOWN_MS_MAX: f64 = 50.0;

fn main() -> anyhow::Result<()> {
    raftsman_benches::run(&["--kills", "--freezes", "--shutdowns", "--rate", "--secure"], bench())
}

async fn bench() -> anyhow::Result<()> {
    let kills = option("--kills", 50_u32)?;
    let freezes = option("--freezes", 20_u32)?;
    let shutdowns = option("--shutdowns", 50_u32)?;
    let rate = option("--rate", 300.0)?;
    let mut cluster = BenchCluster::start().await?;
    let group = "failover";
    let mut worker = Worker::start(&cluster, group)?;
    let stop = CancellationToken::new();
    let submitter = Load::on(&cluster.client, group).at_rate(rate, stop.clone().cancelled_owned());
    pause(2_000).await;
    let (mut killed, mut frozen, mut stopped) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..kills {
        killed.push(kill(&mut cluster).await?);
    }
    for _ in 0..freezes {
        frozen.push(freeze(&mut cluster).await?);
    }
    for _ in 0..shutdowns {
        stopped.push(shut_down(&mut cluster).await?);
    }
    stop.cancel();
    let submitted = submitter.await?;
    let acknowledged = submitted.iter().filter(|submit| submit.acked.is_ok()).count();
    worker.drain(acknowledged as u64).await?;
    let starts = worker.finish().await?;
    let verdict = verify(&cluster.client, group, &submitted, &starts).await?;
    println!("{} jobs at {rate} jobs/s", submitted.len());
    verdict.report();
    let all_faults: Vec<u64> = [&killed[..], &frozen, &stopped].concat();
    let gaps = |faults: &[u64]| FailoverGaps::of(faults, &all_faults, &submitted, &starts);
    let (killed, frozen, stopped) = (gaps(&killed), gaps(&frozen), gaps(&stopped));
    killed.print("SIGKILL of the leader");
    frozen.print("SIGSTOP of the leader");
    stopped.print("SIGTERM of the leader");
    verdict.check()?;
    let summary = json!({
        "bench": "failover", "kill": killed.json(), "freeze": frozen.json(), "shutdown": stopped.json(),
    });
    println!("{summary}");
    let median = killed.starts.percentile(50.0);
    let checks = [
        (kills > 0 && (median >= KILL_P50_MS_MAX || killed.worst() >= KILL_MS_MAX), "SIGKILL"),
        (freezes > 0 && frozen.worst() >= FREEZE_MS_MAX, "SIGSTOP"),
        (shutdowns > 0 && stopped.worst() >= SHUTDOWN_MS_MAX, "SIGTERM"),
    ];
    let slow: Vec<&str> = checks.into_iter().filter_map(|(is_slow, name)| is_slow.then_some(name)).collect();
    anyhow::ensure!(slow.is_empty(), "the failover exceeded its time limit after {}", slow.join(", "));
    Ok(())
}

/// The gaps in job processing that one kind of disruption caused.
struct FailoverGaps {
    /// For each fault, the longest gap between acknowledged submits.
    acks: Times,
    /// For each fault, the longest gap between job starts.
    starts: Times,
    /// For each fault, the time until a job that was submitted after it starts.
    next: Times,
    /// The values of `starts` in milliseconds, in the order of the faults.
    in_order: Vec<f64>,
}

impl FailoverGaps {
    /// Computes the gaps for `faults`, which is a subset of `all_faults`. Both hold times in ascending order.
    fn of(faults: &[u64], all_faults: &[u64], submitted: &[Submitted], starts: &[Start]) -> FailoverGaps {
        let started: Vec<u64> = starts.iter().map(|start| start.at_ns).collect();
        let acked = submitted.iter().filter_map(|submit| submit.acked.as_ref().ok().copied()).collect();
        let mut submitted_at =
            vec![u64::MAX; submitted.iter().map(|submit| submit.job + 1).max().unwrap_or(0) as usize];
        submitted.iter().for_each(|submit| submitted_at[submit.job as usize] = submit.at_ns);
        let longest = |mut events: Vec<u64>| -> Vec<u64> {
            events.sort_unstable();
            let gaps = faults.iter().map(|fault| {
                let next_fault = all_faults.iter().find(|next| *next > fault).copied();
                longest_gap(&events, *fault, next_fault.unwrap_or(u64::MAX))
            });
            gaps.collect()
        };
        let next = faults.iter().map(|fault| {
            let after = starts.iter().filter(|start| submitted_at[start.job as usize] >= *fault);
            after.map(|start| start.at_ns).filter(|at| at >= fault).min().map_or(u64::MAX, |at| at - fault)
        });
        let started = longest(started);
        let in_order = started.iter().map(|ns| *ns as f64 / 1e6).collect();
        let (acks, starts) = (Times::of_ns(longest(acked)), Times::of_ns(started));
        FailoverGaps { acks, starts, next: Times::of_ns(next), in_order }
    }

    fn worst(&self) -> f64 {
        self.acks.max().max(self.starts.max()).max(self.next.max())
    }

    fn json(&self) -> Value {
        json!({ "count": self.in_order.len(), "p50_ms": self.starts.percentile(50.0), "max_ms": self.worst() })
    }

    fn print(&self, label: &str) {
        println!("{label}");
        println!("  start gaps in order  {:.0?}", self.in_order);
        println!("  acknowledgement gap  {}", self.acks);
        println!("  start gap            {}", self.starts);
        println!("  first new job        {}", self.next);
    }
}

/// Returns the longest gap between consecutive events from `fault` to `next_fault`. A gap that spans `next_fault`
/// is attributed to that fault, unless it also spans `fault`.
fn longest_gap(events: &[u64], fault: u64, next_fault: u64) -> u64 {
    let from = events.partition_point(|at| *at < fault).saturating_sub(1);
    let to = events.partition_point(|at| *at < next_fault).max(from + 2).min(events.len());
    events[from..to].windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(u64::MAX)
}
