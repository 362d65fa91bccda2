//! `jst run`: performs one test run and leaves a directory for the checker. The phases are startup, warm-up,
//! fault injection, healing, draining, final reads through each JobTracker, a power loss on all JobTrackers,
//! and final reads again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use raftsman::protocol::pb;
use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use tokio::sync::{Barrier, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::clients::feedback_listener::{self, FeedbackListener};
use crate::clients::flood;
use crate::clients::job_actions::ActionKind;
use crate::clients::logical_client::{
    CallOutcome, Client, JobHandle, KillSignal, NodeChannel, SharedClientState,
};
use crate::clients::probes;
use crate::cluster::access::{Role, Route, Setup};
use crate::cluster::binary_info::failpoints;
use crate::cluster::fenced_store::FencedStoreServer;
use crate::cluster::jobtracker::{JobTracker, Options, Releases};
use crate::cluster::language::{Language, Programs};
use crate::cluster::topology::{CLIENTS, Cluster};
use crate::commands::doctor::{ProbeResult, is_root, probe_nemeses};
use crate::commands::negative_control::NegativeControl;
use crate::generator::schedule::{PlannedFault, schedule};
use crate::generator::spec::{GROUP, JobBehavior, Kind, job};
use crate::history::format::{Answer, Event, Exec, Fault, FaultOutcome, RunInfo, Save};
use crate::history::log_export::{LogExports, digests};
use crate::history::recorder::Recorder;
use crate::history::summary::Summary;
use crate::host::disk::{Filesystem, text};
use crate::host::network::enter;
use crate::host::sandbox::Sandbox;
use crate::host::stall_detector::StallDetector;
use crate::host::timestamps::{monotonic_ns, wall_text};
use crate::nemesis::{self, Nemesis};
use crate::workload::{AcknowledgedJobs, Workload, WorkloadDriver};

/// The detail in `nemesis.jsonl` of the power loss that ends every test run.
pub(super) const FINAL_POWER_LOSS: &str = "all, at the end";
/// The number of clients in each client namespace.
const CLIENTS_PER_HOST: u64 = 8;
/// This many of them have the admin token, and the others a scoped one.
const ADMINS_PER_HOST: u64 = 2;
const WARM_UP: Duration = Duration::from_secs(3);
/// The time for electing a leader after healing. It only ends a stuck test run; the checker applies the
/// guaranteed bound.
const AGREE_TIMEOUT: Duration = Duration::from_secs(60);
/// Three TaskTracker session timeouts, plus the duration of the longest job.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that one JobTracker has to list the feedback groups, before the next one is tried.
const LIST_FEEDBACK_TIMEOUT: Duration = Duration::from_secs(15);
/// The time that a client thread has to finish its last operation and exit.
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// The time for reading all pages of one list. It ends a test run in which the page tokens never run out.
const PAGING_TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(250);
const PAGE_ROWS: i32 = 500;

/// The parameters of a test run.
#[derive(Clone, Debug)]
pub(crate) struct RunConfig {
    pub(crate) setup: Setup,
    pub(crate) workload: Workload,
    pub(crate) nemeses: Vec<Nemesis>,
    pub(crate) languages: Vec<Language>,
    /// The number of JobTrackers.
    pub(crate) nodes: usize,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) binary: PathBuf,
    pub(crate) dir: PathBuf,
    /// Additional environment variables for the JobTrackers and TaskTrackers.
    pub(crate) env: Vec<(String, String)>,
    /// The faults from `--fault`. If there are any, no random schedule is generated.
    pub(crate) explicit_faults: Vec<PlannedFault>,
    pub(crate) write_back: bool,
    pub(crate) control: Option<NegativeControl>,
    /// The release that the JobTrackers start with, for the `upgrade` nemesis.
    pub(crate) released: Option<PathBuf>,
}

/// Creates an empty directory. Nodes append to their files, so an earlier test run with the same seed must be
/// removed.
pub(super) fn empty(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::create_dir_all(directory),
    }
}

/// Performs the test run and writes its records to the configured directory.
///
/// # Errors
/// If the host does not support the test run, or the cluster does not start or recover.
pub(crate) async fn run(config: &RunConfig) -> anyhow::Result<Summary> {
    anyhow::ensure!(is_root(), "a test run needs root for namespaces and mounts; see jst doctor");
    let failpoints = failpoints(&config.binary).await;
    let (nemeses, skipped) = allowed(&config.all_nemeses(), config.setup, failpoints.as_ref().err()).await?;
    anyhow::ensure!(
        config.released.is_some() || !nemeses.contains(&Nemesis::Upgrade),
        "the upgrade nemesis needs an older release; pass its binary with --released"
    );
    anyhow::ensure!(
        config.languages.iter().any(|language| *language != Language::Rust)
            || !nemeses.contains(&Nemesis::Balancer),
        "the balancer nemesis serves only HTTP; add python or java to --languages"
    );
    empty(&config.dir.join("nodes")).with_context(|| config.dir.display().to_string())?;
    let run_dir = fs::canonicalize(&config.dir)?;
    let sandbox = Sandbox::take()?;
    let effects = FencedStoreServer::serve(&sandbox.dir().join("effects"), &run_dir.join("effects.jsonl"))?;
    let options = options(config, &nemeses, failpoints.unwrap_or_default()).await?;
    let stalls = StallDetector::start()?;
    let (started_at, started_ns, began) = (wall_text(), monotonic_ns(), Instant::now());
    let cluster = Cluster::boot(&sandbox, &run_dir, &options, sandbox.dir().join("effects")).await?;
    let exports = LogExports::follow(&cluster, &run_dir)?;
    let digest_record = Recorder::create(&run_dir.join("digests.jsonl"))?;
    cluster.start_trackers(&exports).await?;
    if config.write_back || config.control.is_some() {
        crate::commands::negative_control::write_back(&cluster);
    }
    for ProbeResult { nemesis, problem } in &skipped {
        let problem = problem.clone().unwrap_or_default();
        println!("  {} SKIPPED: {problem}", nemesis.name());
        cluster.faults.open(&nemesis.name(), problem, Vec::new()).start(FaultOutcome::Skipped);
    }
    let mut plans = match config.explicit_faults.as_slice() {
        [] => schedule(config.seed, &nemeses, config.time),
        explicit_faults => {
            explicit_faults.iter().filter(|plan| nemeses.contains(&plan.nemesis)).cloned().collect()
        }
    };
    if config.explicit_faults.is_empty() {
        plans.extend(config.workload.mandatory_faults(config.time));
        plans.sort_by_key(|plan| plan.at);
    }
    if let Some(control) = config.control {
        control.aim(&mut plans);
    }
    fs::write(
        run_dir.join("schedule.txt"),
        plans.iter().map(|plan| format!("{plan:?}\n")).collect::<String>(),
    )?;

    // An interpreter's startup takes much of a small host, so it ends before the main load begins.
    for client in &cluster.sdk_clients {
        client.start().await?;
    }
    for client in &cluster.sdk_clients {
        client.await_first_call().await?;
    }
    let shared = Arc::new(SharedClientState::new(Recorder::create(&run_dir.join("history.jsonl"))?));
    let known = Arc::new(AcknowledgedJobs::default());
    let (stop_sender, stop) = watch::channel(false);
    let (routes, admin_routes) = (cluster.routes(Role::Submitter)?, cluster.routes(Role::Admin)?);
    let connected = Arc::new(Barrier::new(CLIENTS.len() + 1));
    let mut client_threads = Vec::new();
    for (number, host) in CLIENTS.into_iter().enumerate() {
        let client_host = ClientHost {
            host,
            namespace: cluster.network.host(host).namespace.clone(),
            routes: routes.clone(),
            admin_routes: admin_routes.clone(),
            connected: Arc::clone(&connected),
            kill_signal: cluster.clients[number].subscribe(),
            seed: config.seed.wrapping_mul(97).wrapping_add(number as u64),
            workload: config.workload,
        };
        let (shared, known, stop) = (Arc::clone(&shared), Arc::clone(&known), stop.clone());
        client_threads.push(
            std::thread::Builder::new()
                .name(host.into())
                .spawn(move || client_host.run(&shared, &known, &stop))?,
        );
    }
    timeout(JOIN_TIMEOUT, connected.wait()).await.context("the clients did not connect")?;
    let (listeners_stop_sender, listeners_stop) = watch::channel(false);
    let feedback = feedback_listener::record(&run_dir)?;
    let mut listeners = Vec::new();
    if config.workload == Workload::Feedback {
        for host in CLIENTS {
            let namespace = cluster.network.host(host).namespace.clone();
            let access = cluster.access.for_sdk(Role::Submitter);
            let listener = FeedbackListener { host, namespace, addresses: cluster.addresses(), access };
            listeners.push(listener.start(&feedback, listeners_stop.clone())?);
        }
    }
    if config.workload.saves() {
        for submitter in &cluster.submitters {
            submitter.start().await?;
        }
    }
    sleep(WARM_UP).await;
    let mut flood =
        if config.workload.floods() { Some(flood::prepare(&cluster, &shared).await?) } else { None };
    let faults_from_ns = monotonic_ns();
    println!("  {:.1?} to boot and warm up; faults for {} s", began.elapsed(), config.time.as_secs());
    let flooding = async {
        match &mut flood {
            Some(flood) => flood::generate_load(flood, &cluster, &shared, config).await,
            None => Ok(()),
        }
    };
    let probes = nemeses
        .iter()
        .any(|nemesis| nemesis.requires_progress())
        .then(|| probes::start(&routes, &shared, config.time));
    tokio::join!(nemesis::run(&cluster, &plans, config.time), flooding).1?;
    cluster.heal().await?;
    let healed_ns = monotonic_ns();
    let agreed = cluster.admin.await_common_leader(AGREE_TIMEOUT).await?;
    println!("  healed; all nodes agree on the leader after {agreed:.1?}");
    // The clients continue briefly, to show that the cluster serves requests again.
    let mut final_phase = FinalPhase {
        cluster: &cluster,
        shared: &shared,
        routes: &admin_routes,
        exports: &exports,
        digests: &digest_record,
    };
    let serves = final_phase.serves_again().await?;
    println!("  all nodes accept writes after {serves:.1?}");
    sleep(WARM_UP).await;
    let _ = stop_sender.send(true);
    probes.unwrap_or_default().join_all().await;
    for client_host in client_threads {
        join(client_host).await?;
    }
    for submitter in cluster.submitters.iter().chain(&cluster.sdk_clients) {
        submitter.stop().await?;
    }
    for client in &cluster.sdk_clients {
        let path = run_dir.join("nodes").join(&client.name).join("history.jsonl");
        // If the client has failed to start, rules X1 and X2 report that.
        let events = if path.exists() { lines::<Event>(&path)? } else { Vec::new() };
        events.into_iter().for_each(|event| shared.add(&event));
    }
    final_phase.end_recurring().await?;
    let mut undrained = final_phase.drain().await?;
    if let Some(flood) = &mut flood {
        flood::await_recovery(flood, &cluster, &shared).await?;
        undrained.extend(final_phase.drain().await?);
    }
    let mut problems = Vec::new();
    if !listeners.is_empty() {
        problems.extend(final_phase.await_feedback().await?);
    }
    let drained_ns = monotonic_ns();
    if !undrained.is_empty() {
        let named = undrained[..undrained.len().min(5)].join(", ");
        problems.push(format!("{} jobs are still active after {DRAIN_TIMEOUT:?}: {named}", undrained.len()));
    }
    let final_phase_began = Instant::now();
    problems.extend(final_phase.read_all("drained").await?);
    final_phase.lose_all_power().await?;
    problems.extend(final_phase.read_all("after-power").await?);
    let _ = listeners_stop_sender.send(true);
    for listener in listeners {
        join(listener).await?;
    }
    feedback.flush()?;
    cluster.stop().await?;
    exports.end()?;
    println!("  {:.1?} to read back, lose power and stop", final_phase_began.elapsed());
    digest_record.flush()?;

    let effective = effective_config(&config.binary, &options.settings).await?;
    fs::write(run_dir.join("config.txt"), &effective)?;
    let info = RunInfo {
        workload: config.workload.name(),
        nemeses: config.all_nemeses().iter().map(|nemesis| nemesis.name()).collect(),
        seed: config.seed,
        time_s: config.time.as_secs(),
        version: version(&config.binary).await?,
        config_hash: config_hash(&config.binary, &options.settings).await?,
        default_config_hash: config_hash(&config.binary, &[]).await?,
        started_at,
        started_ns,
        faults_from_ns,
        healed_ns,
        drained_ns,
        undrained,
        filesystem: options.filesystem.name().into(),
        settings: options.settings.clone(),
        stalled_ms: stalls.stalled_ms(),
        nodes: cluster.nodes.iter().map(|node| node.name.clone()).collect(),
        guests: cluster.guests.iter().map(|node| node.name.clone()).collect(),
        flood,
        languages: config
            .languages
            .iter()
            .map(|language| (*language, cluster.trackers_in(*language)))
            .collect(),
        deploys: cluster.deploys.lock().await.clone(),
        rerun: config.rerun(),
    };
    fs::write(run_dir.join("run.json"), serde_json::to_string_pretty(&info)?)?;
    shared.history.flush()?;
    effects.flush()?;
    cluster.faults.flush()?;
    let faults = gather(&run_dir)?;
    let count = |counter: &std::sync::atomic::AtomicU64| counter.load(std::sync::atomic::Ordering::Relaxed);
    if count(&shared.denied) > 0 {
        problems.push(format!("{} calls with a valid token were denied", count(&shared.denied)));
    }
    let mut summary = Summary {
        acknowledged: count(&shared.acknowledged),
        changes: count(&shared.changes),
        rejected: count(&shared.rejected),
        unknown: count(&shared.unknown),
        resent: count(&shared.resent),
        config_hash: info.default_config_hash,
        problems,
        ..Summary::default()
    };
    summary.count(&faults);
    summary.write(&run_dir)?;
    Ok(summary)
}

/// Splits the nemeses into those that this host supports and those that it does not.
pub(super) async fn allowed(
    nemeses: &[Nemesis],
    setup: Setup,
    no_failpoints: Option<&anyhow::Error>,
) -> anyhow::Result<(Vec<Nemesis>, Vec<ProbeResult>)> {
    if let Some(nemesis) = nemeses.iter().find(|nemesis| nemesis.needs_production_setup()) {
        anyhow::ensure!(
            setup == Setup::Production,
            "the nemesis {} does not work with --setup plain",
            nemesis.name()
        );
    }
    let mut findings = probe_nemeses(nemeses.to_vec()).await?;
    for finding in findings.iter_mut().filter(|finding| finding.nemesis == Nemesis::Failpoint) {
        finding.problem = finding.problem.take().or(no_failpoints.map(|error| format!("{error:#}")));
    }
    let (supported, skipped): (Vec<_>, Vec<_>) =
        findings.into_iter().partition(|finding| finding.problem.is_none());
    Ok((supported.into_iter().map(|finding| finding.nemesis).collect(), skipped))
}

/// Returns the settings that the JobTrackers need under these nemeses.
pub(super) fn node_settings(nemeses: &[Nemesis]) -> Vec<String> {
    let mut settings = vec!["telemetry.log_filter=info,openraft=warn".to_owned()];
    settings.extend(nemeses.iter().flat_map(|nemesis| nemesis.settings()).map(|s| (*s).to_owned()));
    settings
}

/// Returns the environment variables that the JobTrackers need under these nemeses.
pub(super) fn node_environment(nemeses: &[Nemesis]) -> anyhow::Result<Vec<(String, String)>> {
    let mut env = Vec::new();
    if nemeses.contains(&Nemesis::Clock) {
        env.extend(
            crate::host::clock_skew::environment().context("libfaketime is not installed; see jst doctor")?,
        );
    }
    Ok(env)
}

async fn options(
    config: &RunConfig,
    nemeses: &[Nemesis],
    failpoints: Vec<String>,
) -> anyhow::Result<Options> {
    let settings = node_settings(nemeses);
    let mut env = config.env.clone();
    if let Some(control) = config.control {
        env.extend(control.environment()?);
    }
    env.extend(node_environment(nemeses)?);
    let (tracker_env, filesystem) = (config.env.clone(), Filesystem::of_run(config.seed));
    let upgraded = config.released.clone().filter(|_| nemeses.contains(&Nemesis::Upgrade));
    let releases = upgraded.map(|old| Releases { old, new: config.binary.clone() });
    let binary = releases.as_ref().map_or(&config.binary, |releases| &releases.old).clone();
    let (groups, has_guests) = (config.workload.groups(), nemeses.contains(&Nemesis::Members));
    Ok(Options {
        setup: config.setup,
        binary,
        settings,
        env,
        tracker_env,
        failpoints,
        releases,
        filesystem,
        groups,
        has_guests,
        has_balancer: nemeses.contains(&Nemesis::Balancer),
        nodes: config.nodes,
        programs: Programs::prepare(&config.languages).await?,
        seed: config.seed,
        delays_syncs: nemeses.iter().any(|nemesis| nemesis.delays_syncs()),
    })
}

/// The clients of one namespace. They share one thread.
struct ClientHost {
    host: &'static str,
    namespace: String,
    routes: Vec<Route>,
    admin_routes: Vec<Route>,
    /// The workload begins when the clients of all hosts have connected.
    connected: Arc<Barrier>,
    seed: u64,
    workload: Workload,
    kill_signal: KillSignal,
}

impl ClientHost {
    fn run(
        self,
        shared: &Arc<SharedClientState>,
        known: &Arc<AcknowledgedJobs>,
        stop: &watch::Receiver<bool>,
    ) -> anyhow::Result<()> {
        enter(&self.namespace)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut rng = Rng::with_seed(self.seed);
            let mut unstarted = Vec::new();
            for number in 0..CLIENTS_PER_HOST {
                let role = if number < ADMINS_PER_HOST { Role::Admin } else { Role::Submitter };
                let routes = if role == Role::Admin { &self.admin_routes } else { &self.routes };
                // Each client has its own connections, as separate processes would.
                let endpoints: Vec<NodeChannel> = routes.iter().cloned().map(NodeChannel::new).collect();
                // Dozens of simultaneous TLS handshakes would delay the first jobs of an unoptimised binary.
                for endpoint in &endpoints {
                    endpoint.connect().await;
                }
                let name = format!("{}{number}", self.host);
                let client = Client::new(Arc::clone(shared), name, endpoints, rng.fork());
                let client = client.with_kill_signal(self.kill_signal.clone());
                let mut driver = WorkloadDriver {
                    client,
                    known: Arc::clone(known),
                    workload: self.workload,
                    mix: self.workload.mix(),
                    role,
                };
                let (stop, initial_jobs) =
                    (stop.clone(), if number == 0 { self.workload.initial_jobs() / 2 } else { 0 });
                unstarted.push(async move {
                    driver.submit_initial_jobs(initial_jobs).await;
                    driver.run(stop).await;
                });
            }
            self.connected.wait().await;
            tokio::task::JoinSet::from_iter(unstarted).join_all().await;
        });
        Ok(())
    }
}

/// Waits for a client thread that has been signalled to stop, without blocking the runtime.
pub(crate) async fn join(thread: std::thread::JoinHandle<anyhow::Result<()>>) -> anyhow::Result<()> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    while !thread.is_finished() {
        let name = thread.thread().name().unwrap_or_default();
        anyhow::ensure!(Instant::now() < deadline, "the thread {name} did not stop within {JOIN_TIMEOUT:?}");
        sleep(Duration::from_millis(20)).await;
    }
    thread.join().map_err(|_| anyhow::anyhow!("a client's thread panicked"))?
}

/// The steps that complete a test run after fault injection.
struct FinalPhase<'a> {
    cluster: &'a Arc<Cluster>,
    shared: &'a Arc<SharedClientState>,
    routes: &'a [Route],
    exports: &'a LogExports,
    digests: &'a Recorder,
}

impl FinalPhase<'_> {
    fn client(&self, name: String, node: &JobTracker) -> Client {
        let route = self.routes.iter().find(|route| route.node == node.name).expect("every node has a route");
        Client::only(Arc::clone(self.shared), name, NodeChannel::new(route.clone()))
    }

    /// Writes through each JobTracker, so that the history shows how long the healed cluster takes to
    /// recover.
    async fn serves_again(&mut self) -> anyhow::Result<Duration> {
        let began = Instant::now();
        for node in &self.cluster.nodes {
            let mut client = self.client(format!("again-{}", node.name), node);
            let mut number = 0;
            loop {
                let task_id = format!("again-{}-{number}", node.name);
                let work = JobBehavior { ms: 1, failures: 0 };
                if let CallOutcome::Acknowledged { .. } = client.submit(job(task_id, Kind::Sleep, work)).await
                {
                    break;
                }
                let waited = began.elapsed();
                anyhow::ensure!(
                    waited < AGREE_TIMEOUT,
                    "{} still accepts no job after {waited:.1?}",
                    node.name
                );
                number += 1;
                sleep(POLL).await;
            }
        }
        Ok(began.elapsed())
    }

    /// Cancels recurring jobs and resumes suspended one-shot jobs, so that all jobs can finish.
    async fn end_recurring(&mut self) -> anyhow::Result<()> {
        let mut client = self.client("close".into(), &self.cluster.nodes[0]);
        let mut cancelled = 0;
        for job in
            list_all_jobs(&mut client, &[pb::JobState::Waiting, pb::JobState::Ready, pb::JobState::Executing])
                .await?
        {
            if matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat) {
                let task_id = job.spec.map(|spec| spec.task_id).unwrap_or_default();
                let task = JobHandle { node_group: GROUP.into(), task_id, job_id: Some(job.job_id) };
                client.cancel(task).await;
                cancelled += 1;
            }
        }
        for job in list_all_jobs(&mut client, &[pb::JobState::Suspended]).await? {
            let recurs = matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
            let task_id = job.spec.map(|spec| spec.task_id).unwrap_or_default();
            let task = JobHandle { node_group: GROUP.into(), task_id, job_id: Some(job.job_id) };
            if recurs {
                client.cancel(task).await;
                cancelled += 1;
            } else {
                client.act(ActionKind::Resume, task).await;
            }
        }
        if cancelled > 0 {
            println!("  {cancelled} recurring jobs cancelled");
        }
        Ok(())
    }

    /// Waits until all jobs have finished. Returns those that are still active at the timeout.
    async fn drain(&mut self) -> anyhow::Result<Vec<String>> {
        let began = Instant::now();
        let mut client = self.client("drain".into(), &self.cluster.nodes[1]);
        loop {
            let states = [
                pb::JobState::Waiting,
                pb::JobState::Ready,
                pb::JobState::Executing,
                pb::JobState::Suspended,
            ];
            let live = list_all_jobs(&mut client, &states).await;
            match live {
                Ok(live) if live.is_empty() => {
                    println!("  drained after {:.1?}", began.elapsed());
                    return Ok(Vec::new());
                }
                Ok(live) if began.elapsed() > DRAIN_TIMEOUT => {
                    return Ok(live.iter().map(|job| format!("{} {:?}", job.job_id, job.state())).collect());
                }
                Err(error) if began.elapsed() > DRAIN_TIMEOUT => return Err(error),
                Ok(_) | Err(_) => sleep(POLL).await,
            }
        }
    }

    /// Waits until the JobClients have acknowledged all feedback. Returns a description of the problem on a
    /// timeout.
    async fn await_feedback(&mut self) -> anyhow::Result<Option<String>> {
        let began = Instant::now();
        loop {
            let mut left = None;
            for node in &self.cluster.nodes {
                let mut client = JobClientServiceClient::new(self.cluster.admin.channel(&node.name));
                let request = pb::ListFeedbackGroupsRequest { consistency: 0 };
                if let Ok(Ok(response)) =
                    timeout(LIST_FEEDBACK_TIMEOUT, client.list_feedback_groups(request)).await
                {
                    let groups = response.into_inner().groups;
                    left = Some(
                        groups.iter().map(|group| group.pending + group.dead + group.dropped).sum::<u64>(),
                    );
                    break;
                }
            }
            match left {
                Some(0) => {
                    println!("  all feedback was acknowledged after {:.1?}", began.elapsed());
                    return Ok(None);
                }
                left if began.elapsed() > DRAIN_TIMEOUT => {
                    return Ok(Some(format!(
                        "{left:?} feedback items are unacknowledged after {DRAIN_TIMEOUT:?}"
                    )));
                }
                _ => sleep(POLL).await,
            }
        }
    }

    /// Reads all jobs through each JobTracker, and the run histories of the recurring jobs. Then compares the
    /// digests, and returns a description of any problem with them.
    async fn read_all(&mut self, when: &str) -> anyhow::Result<Option<String>> {
        let mut counts = Vec::new();
        for (number, node) in self.cluster.nodes.iter().enumerate() {
            let mut client = self.client(format!("{when}-{}", node.name), node);
            let jobs = list_all_jobs(&mut client, &[]).await?;
            counts.push(jobs.len());
            for (at, job) in jobs.iter().enumerate() {
                let recurs = matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
                if recurs && at % self.cluster.nodes.len() == number {
                    read_run_history(&mut client, job).await?;
                }
            }
        }
        println!("  {when}: {counts:?} jobs read per node");
        match digests(self.cluster, self.digests, when, AGREE_TIMEOUT).await {
            Ok(index) => {
                self.exports.reach(index.unwrap_or(0), AGREE_TIMEOUT).await;
                Ok(None)
            }
            Err(error) => Ok(Some(format!("{error:#}"))),
        }
    }

    /// Simulates a power loss on all JobTrackers at once, and restarts them.
    async fn lose_all_power(&mut self) -> anyhow::Result<()> {
        let nodes = &self.cluster.nodes;
        let names = nodes.iter().map(|node| node.name.clone()).collect();
        let open = self.cluster.faults.open("power", FINAL_POWER_LOSS.into(), names);
        for node in nodes {
            node.lose_power().await?;
        }
        open.start(FaultOutcome::Installed);
        for node in nodes {
            node.remount().await?;
        }
        for node in nodes {
            node.start().await?;
        }
        open.stop(FaultOutcome::Installed, "");
        let agreed = self.cluster.admin.await_common_leader(AGREE_TIMEOUT).await?;
        println!("  restarted after a power loss; all nodes agree on the leader after {agreed:.1?}");
        Ok(())
    }
}

async fn list_all_jobs(client: &mut Client, states: &[pb::JobState]) -> anyhow::Result<Vec<pb::StoredJob>> {
    let mut request = pb::ListJobsRequest {
        states: states.iter().map(|state| (*state).into()).collect(),
        page_size: PAGE_ROWS,
        ..pb::ListJobsRequest::default()
    };
    let mut jobs = Vec::new();
    let deadline = Instant::now() + PAGING_TIMEOUT;
    loop {
        anyhow::ensure!(Instant::now() < deadline, "the list of jobs did not end within {PAGING_TIMEOUT:?}");
        match client.list(request.clone()).await {
            CallOutcome::Acknowledged { response, .. } => {
                jobs.extend(response.jobs);
                if response.next_page_token.is_empty() {
                    return Ok(jobs);
                }
                request.page_token = response.next_page_token;
            }
            CallOutcome::Rejected(error) | CallOutcome::Unknown(error) => {
                return Err(error).context("cannot list all jobs");
            }
        }
    }
}

async fn read_run_history(client: &mut Client, job: &pb::StoredJob) -> anyhow::Result<()> {
    let task_id = job.spec.as_ref().map(|spec| spec.task_id.clone()).unwrap_or_default();
    let mut token = String::new();
    let deadline = Instant::now() + PAGING_TIMEOUT;
    loop {
        anyhow::ensure!(Instant::now() < deadline, "a run history did not end within {PAGING_TIMEOUT:?}");
        match client.runs(&task_id, &job.job_id, &token).await {
            CallOutcome::Acknowledged { response, .. } if response.next_page_token.is_empty() => {
                return Ok(());
            }
            CallOutcome::Acknowledged { response, .. } => token = response.next_page_token,
            CallOutcome::Rejected(error) | CallOutcome::Unknown(error) => {
                return Err(error).context("cannot read a run history");
            }
        }
    }
}

async fn version(binary: &Path) -> anyhow::Result<String> {
    Ok(crate::host::system_command::run(&[text(binary), "version", "-o", "id"]).await?.trim().to_owned())
}

/// Returns the effective configuration, as the product prints it.
async fn effective_config(binary: &Path, settings: &[String]) -> anyhow::Result<String> {
    of_config(binary, &["show", "--effective"], settings).await
}

async fn config_hash(binary: &Path, settings: &[String]) -> anyhow::Result<String> {
    Ok(of_config(binary, &["hash"], settings).await?.trim().to_owned())
}

async fn of_config(binary: &Path, subcommand: &[&str], settings: &[String]) -> anyhow::Result<String> {
    let mut command = [&[text(binary), "config"], subcommand].concat();
    settings.iter().for_each(|setting| command.extend(["--set", setting]));
    crate::host::system_command::run(&command).await
}

impl RunConfig {
    /// Returns the nemeses from `--nemesis` and `--fault`.
    fn all_nemeses(&self) -> Vec<Nemesis> {
        let mut nemeses = self.nemeses.clone();
        for plan in &self.explicit_faults {
            if !nemeses.contains(&plan.nemesis) {
                nemeses.push(plan.nemesis);
            }
        }
        nemeses
    }

    /// Returns the command that repeats this test run.
    pub(crate) fn rerun(&self) -> String {
        let nemeses: Vec<String> = self.nemeses.iter().map(|nemesis| nemesis.name()).collect();
        let env: String = self.env.iter().map(|(name, value)| format!(" --env {name}={value}")).collect();
        let explicit_faults: String =
            self.explicit_faults.iter().map(|plan| format!(" --fault {plan}")).collect();
        let languages = Language::list(&self.languages);
        let control =
            self.control.map_or_else(String::new, |control| format!(" --control {}", control.name()));
        format!(
            "jst run --workload {}{} --nodes {} --seed {} --time {} --languages {languages}{env}{explicit_faults}{control}{}{}",
            self.workload.name(),
            if nemeses.is_empty() { String::new() } else { format!(" --nemesis {}", nemeses.join(",")) },
            self.nodes,
            self.seed,
            self.time.as_secs(),
            if self.write_back { " --write-back" } else { "" },
            if self.setup == Setup::Plain { " --setup plain" } else { "" }
        )
    }
}

/// Merges the records of all TaskTrackers and of all submitters into one file each, and sorts the faults by
/// time.
fn gather(run_dir: &Path) -> anyhow::Result<Vec<Fault>> {
    gather_one::<Exec>(run_dir, "exec.jsonl", |line| line.t)?;
    gather_one::<Answer>(run_dir, "answers.jsonl", |line| line.t)?;
    gather_one::<Save>(run_dir, "saves.jsonl", |line| line.t)?;
    let mut faults = lines::<Fault>(&run_dir.join("nemesis.jsonl"))?;
    faults.sort_by_key(|line| line.t);
    let record = Recorder::create(&run_dir.join("nemesis.jsonl"))?;
    for line in &faults {
        record.append(|_| line);
    }
    record.flush()?;
    Ok(faults)
}

/// Merges the hosts' files with this name in time order.
fn gather_one<T: serde::Serialize + serde::de::DeserializeOwned>(
    run_dir: &Path,
    name: &str,
    at: impl Fn(&T) -> u64,
) -> anyhow::Result<()> {
    let mut seen: Vec<T> = Vec::new();
    for entry in fs::read_dir(run_dir.join("nodes"))? {
        let path = entry?.path().join(name);
        if path.exists() {
            seen.extend(lines::<T>(&path)?);
        }
    }
    seen.sort_by_key(at);
    let record = Recorder::create(&run_dir.join(name))?;
    for line in &seen {
        record.append(|_| line);
    }
    record.flush()
}

/// Reads a file of JSON lines. It skips incomplete lines, which a killed process can leave behind.
pub(crate) fn lines<T: serde::de::DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let complete = text.lines().filter(|line| line.ends_with('}'));
    complete.map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}
