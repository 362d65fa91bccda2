//! Generates the flood of the `overload` workload. Clients of two node groups submit three times as many jobs
//! as their TaskTrackers can run, and a backlog limit makes the cluster reject the excess. Resource usage is
//! measured before the flood, and again after all accepted jobs have finished. The quiet node group is driven
//! by the ordinary workload code.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::checker::unrecovered_resources;
use crate::clients::logical_client::{Client, NodeChannel, SharedClientState};
use crate::cluster::access::{Role, Route};
use crate::cluster::tasktracker::CONCURRENCY;
use crate::cluster::topology::{CLIENTS, Cluster};
use crate::commands::run::{RunConfig, join};
use crate::generator::spec::{JobBehavior, Kind, job};
use crate::history::format::{Flood, Usage};
use crate::host::network::enter;
use crate::host::timestamps::monotonic_ns;

/// The flooding node groups. Each has one TaskTracker.
pub(crate) const GROUPS: [&str; 2] = ["loud1", "loud2"];
/// The duration of a job. A group can therefore run 32 jobs per second.
const WORK_MS: u64 = 500;
/// The ratio of the offered load to the capacity.
const OVERLOAD_FACTOR: u32 = 3;
/// The backlog limit of a group. It amounts to about ten seconds of work on any host.
const WAITING_MAX: u64 = 300;
/// The number of clients per group and host. There are enough that one slow response does not reduce the
/// load.
const CALLERS: u32 = 24;
/// After this time a client is replaced by one with a new connection.
const CLIENT_LIFETIME: Duration = Duration::from_secs(5);
/// The payload is large enough that leaked requests show in the memory usage.
const PAYLOAD_BYTES: usize = 1024;
/// The number of submits through each JobTracker per measurement.
const PROBES: usize = 15;
/// How long the JobTrackers may take to recover. Their allocator releases memory after ten seconds.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Sets the backlog limit and measures the baseline.
///
/// # Errors
/// If the limit cannot be set, or a JobTracker is not running.
pub(crate) async fn prepare(cluster: &Cluster, shared: &Arc<SharedClientState>) -> anyhow::Result<Flood> {
    cluster.admin.limit("group_waiting_max", WAITING_MAX).await?;
    let groups = GROUPS.map(str::to_owned).to_vec();
    let before = measure(cluster, shared, "before").await?;
    Ok(Flood { groups, from_ns: 0, to_ns: 0, before, after: Vec::new() })
}

/// Floods the cluster for the configured time.
///
/// # Errors
/// If the clients cannot be started.
pub(crate) async fn generate_load(
    flood: &mut Flood,
    cluster: &Cluster,
    shared: &Arc<SharedClientState>,
    config: &RunConfig,
) -> anyhow::Result<()> {
    flood.from_ns = monotonic_ns();
    let (stop_sender, stop) = watch::channel(false);
    let numbers = Arc::new(AtomicU64::new(0));
    let mut hosts = Vec::new();
    for (number, host) in CLIENTS.into_iter().enumerate() {
        let callers = FloodHost {
            host,
            namespace: cluster.network.host(host).namespace.clone(),
            routes: cluster.routes(Role::Submitter)?,
            rng: Rng::with_seed(config.seed.wrapping_mul(89).wrapping_add(number as u64)),
            shared: Arc::clone(shared),
            numbers: Arc::clone(&numbers),
            stop: stop.clone(),
        };
        let thread = std::thread::Builder::new().name(format!("flood-{host}"));
        hosts.push(thread.spawn(move || callers.call())?);
    }
    sleep(config.time).await;
    let _ = stop_sender.send(true);
    for host in hosts {
        join(host).await?;
    }
    flood.to_ns = monotonic_ns();
    println!("  the flood has ended after {} submits", numbers.load(Ordering::Relaxed));
    Ok(())
}

/// Measures resource usage until it has returned to normal or the timeout expires.
///
/// # Errors
/// If a JobTracker is not running.
pub(crate) async fn await_recovery(
    flood: &mut Flood,
    cluster: &Cluster,
    shared: &Arc<SharedClientState>,
) -> anyhow::Result<()> {
    let began = Instant::now();
    loop {
        let when = format!("after-{}", flood.after.len());
        flood.after.extend(measure(cluster, shared, &when).await?);
        let unrecovered = unrecovered_resources(flood);
        if unrecovered.is_empty() || began.elapsed() > RECOVERY_TIMEOUT {
            println!(
                "  resources above their limits {:.1?} after the flood: {unrecovered:?}",
                began.elapsed()
            );
            return Ok(());
        }
        sleep(MEASURE_INTERVAL).await;
    }
}

/// Measures each JobTracker's submit latency, and its resource usage according to the kernel.
async fn measure(
    cluster: &Cluster,
    shared: &Arc<SharedClientState>,
    when: &str,
) -> anyhow::Result<Vec<Usage>> {
    let mut all = Vec::new();
    for node in &cluster.nodes {
        let name = format!("{when}-{}", node.name);
        let endpoint = NodeChannel::new(cluster.access.route(&node.name, Role::Submitter)?);
        let mut client = Client::only(Arc::clone(shared), name.clone(), endpoint);
        let mut took = Vec::new();
        for number in 0..PROBES {
            let began = Instant::now();
            // Only the latency matters, not the result.
            client
                .submit(job(format!("{name}-{number}"), Kind::Sleep, JobBehavior { ms: 1, failures: 0 }))
                .await;
            took.push(began.elapsed());
        }
        took.sort_unstable();
        let pid = node.pid().await.with_context(|| format!("{} is not running", node.name))?;
        all.push(Usage {
            node: node.name.clone(),
            memory_bytes: memory_bytes(pid)?,
            open_files: std::fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64,
            submit_us: u64::try_from(took[PROBES / 2].as_micros()).unwrap_or(u64::MAX),
            changes: shared.changes.load(Ordering::Relaxed),
        });
    }
    Ok(all)
}

fn memory_bytes(pid: u32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let kib =
        line.and_then(|line| line.split_whitespace().next()).context("the process status has no RssAnon")?;
    Ok(kib.parse::<u64>()? * 1024)
}

/// The flooding clients of both node groups on one host. They share one thread.
struct FloodHost {
    host: &'static str,
    namespace: String,
    routes: Vec<Route>,
    rng: Rng,
    shared: Arc<SharedClientState>,
    /// A counter that makes the task ids unique.
    numbers: Arc<AtomicU64>,
    stop: watch::Receiver<bool>,
}

impl FloodHost {
    fn call(mut self) -> anyhow::Result<()> {
        enter(&self.namespace)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut callers = JoinSet::new();
            for number in 0..CALLERS {
                for group in GROUPS {
                    let name = format!("{group}-{}-{number}", self.host);
                    let (routes, rng) = (self.routes.clone(), self.rng.fork());
                    let (shared, numbers) = (Arc::clone(&self.shared), Arc::clone(&self.numbers));
                    callers.spawn(
                        FloodClient { group, name, routes, rng, shared, numbers }.until(self.stop.clone()),
                    );
                }
            }
            callers.join_all().await;
        });
        Ok(())
    }
}

/// A source of open-loop load: its clients submit at a fixed rate, regardless of the responses and their
/// latency.
struct FloodClient {
    group: &'static str,
    name: String,
    routes: Vec<Route>,
    rng: Rng,
    shared: Arc<SharedClientState>,
    numbers: Arc<AtomicU64>,
}

impl FloodClient {
    async fn until(mut self, mut stop: watch::Receiver<bool>) {
        let mut next = Instant::now();
        loop {
            let route = self.routes[self.rng.usize(..self.routes.len())].clone();
            let client = Client::only(Arc::clone(&self.shared), self.name.clone(), NodeChannel::new(route));
            let mut client = client.without_retries();
            let expires = Instant::now() + CLIENT_LIFETIME;
            while next < expires {
                next += mean_gap().mul_f64(-(1.0 - self.rng.f64()).ln());
                if timeout_at(next, stop.wait_for(|stop| *stop)).await.is_ok() {
                    return;
                }
                client.submit(self.next_job()).await;
            }
        }
    }

    fn next_job(&self) -> raftsman::protocol::pb::Job {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let work = JobBehavior { ms: WORK_MS, failures: 0 };
        let mut one = job(format!("{}-{number}", self.group), Kind::Sleep, work);
        // JSON allows trailing spaces.
        let mut payload = one.payload.to_vec();
        payload.resize(PAYLOAD_BYTES, b' ');
        (one.node_group, one.payload) = (self.group.into(), payload.into());
        one
    }
}

/// Returns the mean interval between a client's calls that makes a group submit [`OVERLOAD_FACTOR`] times its
/// capacity.
fn mean_gap() -> Duration {
    let clients = CALLERS * u32::try_from(CLIENTS.len()).expect("there are two hosts");
    Duration::from_millis(WORK_MS) * clients / (CONCURRENCY * OVERLOAD_FACTOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offered_load_is_three_times_the_capacity() {
        let clients = f64::from(CALLERS) * CLIENTS.len() as f64;
        let offered = clients / mean_gap().as_secs_f64();
        let served = f64::from(CONCURRENCY) / Duration::from_millis(WORK_MS).as_secs_f64();
        assert!((2.9..3.1).contains(&(offered / served)), "{offered} of {served}");
    }
}
