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
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::clients::feedback_listener::{self, FeedbackListener};
use crate::clients::flood;
use crate::clients::job_actions::ActionKind;
use crate::clients::logical_client::{
    CallOutcome, Client, JobHandle, KillSignal, NodeChannel, SharedClientState,
};
use crate::cluster::binary_info::failpoints;
use crate::cluster::fenced_store::FencedStoreServer;
use crate::cluster::jobtracker::{JobTracker, Options, Releases};
use crate::cluster::topology::{CLIENTS, Cluster};
use crate::commands::doctor::{ProbeResult, ask, is_root};
use crate::commands::negative_control::NegativeControl;
use crate::generator::schedule::{PlannedFault, schedule};
use crate::generator::spec::{GROUP, JobBehavior, Kind, job};
use crate::history::format::{Exec, Fault, FaultOutcome, RunInfo, Save};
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

/// The number of clients in each client namespace.
const PLAYERS: u64 = 8;
const WARM_UP: Duration = Duration::from_secs(3);
/// The time for electing a leader after healing. It only ends a stuck test run; the checker applies the
/// guaranteed bound.
const AGREE_PATIENCE: Duration = Duration::from_secs(60);
/// Three TaskTracker session timeouts, plus the duration of the longest job.
const DRAIN_PATIENCE: Duration = Duration::from_secs(60);
/// The time that one JobTracker has to list the feedback groups, before the next one is tried.
const LIST_FEEDBACK_TIMEOUT: Duration = Duration::from_secs(15);
const POLL: Duration = Duration::from_millis(250);
const PAGE_ROWS: i32 = 500;

/// The parameters of a test run.
#[derive(Clone, Debug)]
pub(crate) struct RunConfig {
    pub(crate) workload: Workload,
    pub(crate) nemeses: Vec<Nemesis>,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
    pub(crate) binary: PathBuf,
    pub(crate) dir: PathBuf,
    /// Additional environment variables for the JobTrackers and TaskTrackers.
    pub(crate) env: Vec<(String, String)>,
    /// The faults from `--fault`. If there are any, no random schedule is generated.
    pub(crate) told: Vec<PlannedFault>,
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
pub(crate) async fn run(order: &RunConfig) -> anyhow::Result<Summary> {
    anyhow::ensure!(is_root(), "a test run needs root for namespaces and mounts; see jst doctor");
    let failpoints = failpoints(&order.binary).await;
    let (families, skipped) = allowed(&order.families(), failpoints.as_ref().err()).await?;
    anyhow::ensure!(
        order.released.is_some() || !families.contains(&Nemesis::Upgrade),
        "the upgrade nemesis needs an older release; pass its binary with --released"
    );
    empty(&order.dir.join("nodes")).with_context(|| order.dir.display().to_string())?;
    let kept = fs::canonicalize(&order.dir)?;
    let place = Sandbox::take()?;
    let effects = FencedStoreServer::serve(&place.dir().join("effects"), &kept.join("effects.jsonl"))?;
    let options = options(order, &families, failpoints.unwrap_or_default())?;
    let canaries = StallDetector::sing()?;
    let (started_at, started_ns, began) = (wall_text(), monotonic_ns(), Instant::now());
    let cluster = Cluster::boot(&place, &kept, &options, place.dir().join("effects")).await?;
    let tails = LogExports::follow(&cluster, &kept)?;
    let digested = Recorder::create(&kept.join("digests.jsonl"))?;
    cluster.keep_trackers_alive();
    if order.write_back || order.control.is_some() {
        crate::commands::negative_control::write_back(&cluster);
    }
    for ProbeResult { family, problem } in &skipped {
        let problem = problem.clone().unwrap_or_default();
        println!("  {} SKIPPED: {problem}", family.name());
        cluster.faults.open(&family.name(), problem, Vec::new()).start(FaultOutcome::Skipped);
    }
    let mut plans = match order.told.as_slice() {
        [] => schedule(order.seed, &families, order.time),
        told => told.iter().filter(|plan| families.contains(&plan.family)).cloned().collect(),
    };
    if order.told.is_empty() {
        plans.extend(order.workload.comes_anyway(order.time));
        plans.sort_by_key(|plan| plan.at);
    }
    if let Some(control) = order.control {
        control.aim(&mut plans);
    }
    fs::write(kept.join("schedule.txt"), plans.iter().map(|plan| format!("{plan:?}\n")).collect::<String>())?;

    let shared = Arc::new(SharedClientState::new(Recorder::create(&kept.join("history.jsonl"))?));
    let known = Arc::new(AcknowledgedJobs::default());
    let (tell_stop, stop) = watch::channel(false);
    let mut crowds = Vec::new();
    for (number, host) in CLIENTS.into_iter().enumerate() {
        let crowd = ClientHost {
            host,
            namespace: cluster.network.host(host).namespace.clone(),
            doors: cluster.nodes.iter().map(|node| (node.name.clone(), node.client.clone())).collect(),
            mortality: cluster.clients[number].subscribe(),
            seed: order.seed.wrapping_mul(97).wrapping_add(number as u64),
            workload: order.workload,
        };
        let (shared, known, stop) = (Arc::clone(&shared), Arc::clone(&known), stop.clone());
        crowds.push(
            std::thread::Builder::new()
                .name(host.into())
                .spawn(move || crowd.play(&shared, &known, &stop))?,
        );
    }
    let (tell_ears, ears_stop) = watch::channel(false);
    let heard = feedback_listener::record(&kept)?;
    let mut ears = Vec::new();
    if order.workload == Workload::Feedback {
        for host in CLIENTS {
            let namespace = cluster.network.host(host).namespace.clone();
            let addresses: Vec<&str> = cluster.nodes.iter().map(|node| node.client.as_str()).collect();
            let listener = FeedbackListener { host, namespace, addresses: addresses.join(",") };
            ears.push(listener.start(&heard, ears_stop.clone())?);
        }
    }
    if order.workload.saves() {
        for submitter in &cluster.submitters {
            submitter.start().await?;
        }
    }
    sleep(WARM_UP).await;
    let mut flood =
        if order.workload.floods() { Some(flood::expect(&cluster, &shared).await?) } else { None };
    let faults_from_ns = monotonic_ns();
    println!("  {:.1?} to boot and warm up; faults for {} s", began.elapsed(), order.time.as_secs());
    let flooding = async {
        match &mut flood {
            Some(flood) => flood::come(flood, &cluster, &shared, order).await,
            None => Ok(()),
        }
    };
    tokio::join!(nemesis::play(&cluster, &plans, order.time), flooding).1?;
    cluster.heal().await?;
    let healed_ns = monotonic_ns();
    let agreed = cluster.admin.agree(AGREE_PATIENCE).await?;
    println!("  healed; all nodes agree on the leader after {agreed:.1?}");
    // The clients continue briefly, to show that the cluster serves requests again.
    let mut closing = FinalPhase { cluster: &cluster, shared: &shared, tails: &tails, digests: &digested };
    let serves = closing.serves_again().await?;
    println!("  all nodes accept writes after {serves:.1?}");
    sleep(WARM_UP).await;
    let _ = tell_stop.send(true);
    for crowd in crowds {
        join(crowd).await?;
    }
    for submitter in &cluster.submitters {
        submitter.stop().await?;
    }
    closing.end_recurring().await?;
    let mut undrained = closing.drain().await?;
    if let Some(flood) = &mut flood {
        flood::ebb(flood, &cluster, &shared).await?;
        undrained.extend(closing.drain().await?);
    }
    let mut wrong = Vec::new();
    if !ears.is_empty() {
        wrong.extend(closing.all_heard().await?);
    }
    let drained_ns = monotonic_ns();
    if !undrained.is_empty() {
        let named = undrained[..undrained.len().min(5)].join(", ");
        wrong.push(format!("{} jobs are still active after {DRAIN_PATIENCE:?}: {named}", undrained.len()));
    }
    let closing_began = Instant::now();
    wrong.extend(closing.read_all("drained").await?);
    closing.lose_all_power().await?;
    wrong.extend(closing.read_all("after-power").await?);
    let _ = tell_ears.send(true);
    for ear in ears {
        join(ear).await?;
    }
    heard.flush()?;
    cluster.stop().await?;
    tails.end()?;
    println!("  {:.1?} to read back, lose power and stop", closing_began.elapsed());
    digested.flush()?;

    let config = self::config(&order.binary, &options.settings).await?;
    fs::write(kept.join("config.txt"), &config)?;
    let info = RunInfo {
        workload: order.workload.name(),
        nemeses: order.families().iter().map(|family| family.name()).collect(),
        seed: order.seed,
        time_s: order.time.as_secs(),
        version: version(&order.binary).await?,
        config_hash: config_hash(&order.binary, &options.settings).await?,
        default_config_hash: config_hash(&order.binary, &[]).await?,
        started_at,
        started_ns,
        faults_from_ns,
        healed_ns,
        drained_ns,
        undrained,
        filesystem: options.filesystem.name().into(),
        settings: options.settings.clone(),
        stalled_ms: canaries.stalled_ms(),
        nodes: cluster.nodes.iter().map(|node| node.name.clone()).collect(),
        guests: cluster.guests.iter().map(|node| node.name.clone()).collect(),
        flood,
        rerun: order.rerun(),
    };
    fs::write(kept.join("run.json"), serde_json::to_string_pretty(&info)?)?;
    shared.history.flush()?;
    effects.flush()?;
    cluster.faults.flush()?;
    let faults = gather(&kept)?;
    let count = |counter: &std::sync::atomic::AtomicU64| counter.load(std::sync::atomic::Ordering::Relaxed);
    let mut summary = Summary {
        answered: count(&shared.answered),
        changes: count(&shared.changes),
        refused: count(&shared.refused),
        unknown: count(&shared.unknown),
        inherited: count(&shared.inherited),
        config_hash: info.default_config_hash,
        wrong,
        ..Summary::default()
    };
    summary.count(&faults);
    summary.write(&kept)?;
    Ok(summary)
}

/// Splits the nemeses into those that this host supports and those that it does not.
pub(super) async fn allowed(
    families: &[Nemesis],
    no_failpoints: Option<&anyhow::Error>,
) -> anyhow::Result<(Vec<Nemesis>, Vec<ProbeResult>)> {
    let mut findings = ask(families.to_vec()).await?;
    for finding in findings.iter_mut().filter(|finding| finding.family == Nemesis::Failpoint) {
        finding.problem = finding.problem.take().or(no_failpoints.map(|error| format!("{error:#}")));
    }
    let (fine, skipped): (Vec<_>, Vec<_>) =
        findings.into_iter().partition(|finding| finding.problem.is_none());
    Ok((fine.into_iter().map(|finding| finding.family).collect(), skipped))
}

/// Returns the settings that the JobTrackers need under these nemeses.
pub(super) fn node_settings(families: &[Nemesis]) -> Vec<String> {
    let mut settings = vec!["telemetry.log_filter=info,openraft=warn".to_owned()];
    settings.extend(families.iter().flat_map(|family| family.settings()).map(|s| (*s).to_owned()));
    settings
}

/// Returns the environment variables that the JobTrackers need under these nemeses.
pub(super) fn node_environment(families: &[Nemesis]) -> anyhow::Result<Vec<(String, String)>> {
    let mut env = Vec::new();
    if families.contains(&Nemesis::Clock) {
        env.extend(
            crate::host::clock_skew::environment().context("libfaketime is not installed; see jst doctor")?,
        );
    }
    Ok(env)
}

fn options(order: &RunConfig, families: &[Nemesis], failpoints: Vec<String>) -> anyhow::Result<Options> {
    let settings = node_settings(families);
    let mut env = order.env.clone();
    if let Some(control) = order.control {
        env.extend(control.environment()?);
    }
    env.extend(node_environment(families)?);
    let (tracker_env, filesystem) = (order.env.clone(), Filesystem::of_run(order.seed));
    let upgraded = order.released.clone().filter(|_| families.contains(&Nemesis::Upgrade));
    let releases = upgraded.map(|old| Releases { old, new: order.binary.clone() });
    let binary = releases.as_ref().map_or(&order.binary, |releases| &releases.old).clone();
    let (groups, has_guests) = (order.workload.groups(), families.contains(&Nemesis::Members));
    Ok(Options { binary, settings, env, tracker_env, failpoints, releases, filesystem, groups, has_guests })
}

/// The clients of one namespace. They share one thread.
struct ClientHost {
    host: &'static str,
    namespace: String,
    /// Names and client addresses of the JobTrackers.
    doors: Vec<(String, String)>,
    seed: u64,
    workload: Workload,
    mortality: KillSignal,
}

impl ClientHost {
    fn play(
        self,
        shared: &Arc<SharedClientState>,
        known: &Arc<AcknowledgedJobs>,
        stop: &watch::Receiver<bool>,
    ) -> anyhow::Result<()> {
        enter(&self.namespace)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut rng = Rng::with_seed(self.seed);
            let mut players = tokio::task::JoinSet::new();
            for number in 0..PLAYERS {
                // Each client has its own connections, as separate processes would.
                let door =
                    |(node, address): &(String, String)| NodeChannel::new(node.clone(), address.clone());
                let doors = self.doors.iter().map(door).collect();
                let name = format!("{}{number}", self.host);
                let client = Client::new(Arc::clone(shared), name, doors, rng.fork());
                let client = client.mortal(self.mortality.clone());
                let mut player = WorkloadDriver {
                    client,
                    known: Arc::clone(known),
                    workload: self.workload,
                    mix: self.workload.mix(),
                };
                let (stop, planted) =
                    (stop.clone(), if number == 0 { self.workload.planted() / 2 } else { 0 });
                players.spawn(async move {
                    player.plant(planted).await;
                    player.play(stop).await;
                });
            }
            players.join_all().await;
        });
        Ok(())
    }
}

/// Waits for a client thread that has been signalled to stop, without blocking the runtime.
pub(crate) async fn join(thread: std::thread::JoinHandle<anyhow::Result<()>>) -> anyhow::Result<()> {
    while !thread.is_finished() {
        sleep(Duration::from_millis(20)).await;
    }
    thread.join().map_err(|_| anyhow::anyhow!("a client's thread panicked"))?
}

/// The steps that complete a test run after fault injection.
struct FinalPhase<'a> {
    cluster: &'a Arc<Cluster>,
    shared: &'a Arc<SharedClientState>,
    tails: &'a LogExports,
    digests: &'a Recorder,
}

impl FinalPhase<'_> {
    fn client(&self, name: String, node: &JobTracker) -> Client {
        let channel = self.cluster.admin.channel(&node.name);
        let door = NodeChannel { node: node.name.clone(), address: node.client.clone(), channel };
        Client::only(Arc::clone(self.shared), name, door)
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
                if let CallOutcome::Answered { .. } = client.submit(job(task_id, Kind::Sleep, work)).await {
                    break;
                }
                let waited = began.elapsed();
                anyhow::ensure!(
                    waited < AGREE_PATIENCE,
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
            all(&mut client, &[pb::JobState::Waiting, pb::JobState::Ready, pb::JobState::Executing]).await?
        {
            if matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat) {
                let task_id = job.spec.map(|spec| spec.task_id).unwrap_or_default();
                let task = JobHandle { node_group: GROUP.into(), task_id, job_id: Some(job.job_id) };
                client.cancel(task).await;
                cancelled += 1;
            }
        }
        for job in all(&mut client, &[pb::JobState::Suspended]).await? {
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
            let live = all(&mut client, &states).await;
            match live {
                Ok(live) if live.is_empty() => {
                    println!("  drained after {:.1?}", began.elapsed());
                    return Ok(Vec::new());
                }
                Ok(live) if began.elapsed() > DRAIN_PATIENCE => {
                    return Ok(live.iter().map(|job| format!("{} {:?}", job.job_id, job.state())).collect());
                }
                Err(error) if began.elapsed() > DRAIN_PATIENCE => return Err(error),
                Ok(_) | Err(_) => sleep(POLL).await,
            }
        }
    }

    /// Waits until the JobClients have acknowledged all feedback. Returns a description of the problem on a
    /// timeout.
    async fn all_heard(&mut self) -> anyhow::Result<Option<String>> {
        let began = Instant::now();
        loop {
            let mut left = None;
            for node in &self.cluster.nodes {
                let mut client = JobClientServiceClient::new(self.cluster.admin.channel(&node.name));
                let asked = pb::ListFeedbackGroupsRequest { consistency: 0 };
                if let Ok(Ok(answer)) =
                    timeout(LIST_FEEDBACK_TIMEOUT, client.list_feedback_groups(asked)).await
                {
                    let groups = answer.into_inner().groups;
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
                left if began.elapsed() > DRAIN_PATIENCE => {
                    return Ok(Some(format!(
                        "{left:?} feedback items are unacknowledged after {DRAIN_PATIENCE:?}"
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
            let jobs = all(&mut client, &[]).await?;
            counts.push(jobs.len());
            for (at, job) in jobs.iter().enumerate() {
                let recurs = matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat);
                if recurs && at % self.cluster.nodes.len() == number {
                    read_ledger(&mut client, job).await?;
                }
            }
        }
        println!("  {when}: {counts:?} jobs read per node");
        match digests(self.cluster, self.digests, when, AGREE_PATIENCE).await {
            Ok(index) => {
                self.tails.reach(index.unwrap_or(0), AGREE_PATIENCE).await;
                Ok(None)
            }
            Err(error) => Ok(Some(format!("{error:#}"))),
        }
    }

    /// Simulates a power loss on all JobTrackers at once, and restarts them.
    async fn lose_all_power(&mut self) -> anyhow::Result<()> {
        let nodes = &self.cluster.nodes;
        let names = nodes.iter().map(|node| node.name.clone()).collect();
        let open = self.cluster.faults.open("power", "all, at the end".into(), names);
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
        let agreed = self.cluster.admin.agree(AGREE_PATIENCE).await?;
        println!("  restarted after a power loss; all nodes agree on the leader after {agreed:.1?}");
        Ok(())
    }
}

async fn all(client: &mut Client, states: &[pb::JobState]) -> anyhow::Result<Vec<pb::StoredJob>> {
    let mut request = pb::ListJobsRequest {
        states: states.iter().map(|state| (*state).into()).collect(),
        page_size: PAGE_ROWS,
        ..pb::ListJobsRequest::default()
    };
    let mut jobs = Vec::new();
    loop {
        match client.list(request.clone()).await {
            CallOutcome::Answered { answer, .. } => {
                jobs.extend(answer.jobs);
                if answer.next_page_token.is_empty() {
                    return Ok(jobs);
                }
                request.page_token = answer.next_page_token;
            }
            CallOutcome::Refused(fault) | CallOutcome::Unknown(fault) => {
                return Err(fault).context("cannot list all jobs");
            }
        }
    }
}

async fn read_ledger(client: &mut Client, job: &pb::StoredJob) -> anyhow::Result<()> {
    let task_id = job.spec.as_ref().map(|spec| spec.task_id.clone()).unwrap_or_default();
    let mut token = String::new();
    loop {
        match client.runs(&task_id, &job.job_id, &token).await {
            CallOutcome::Answered { answer, .. } if answer.next_page_token.is_empty() => return Ok(()),
            CallOutcome::Answered { answer, .. } => token = answer.next_page_token,
            CallOutcome::Refused(fault) | CallOutcome::Unknown(fault) => {
                return Err(fault).context("cannot read a run history");
            }
        }
    }
}

async fn version(binary: &Path) -> anyhow::Result<String> {
    Ok(crate::host::system_command::run(&[text(binary), "version", "-o", "id"]).await?.trim().to_owned())
}

/// Returns the effective configuration, as the product prints it.
async fn config(binary: &Path, settings: &[String]) -> anyhow::Result<String> {
    of_config(binary, &["show", "--effective"], settings).await
}

async fn config_hash(binary: &Path, settings: &[String]) -> anyhow::Result<String> {
    Ok(of_config(binary, &["hash"], settings).await?.trim().to_owned())
}

async fn of_config(binary: &Path, verb: &[&str], settings: &[String]) -> anyhow::Result<String> {
    let mut words = [&[text(binary), "config"], verb].concat();
    settings.iter().for_each(|setting| words.extend(["--set", setting]));
    crate::host::system_command::run(&words).await
}

impl RunConfig {
    /// Returns the nemeses from `--nemesis` and `--fault`.
    fn families(&self) -> Vec<Nemesis> {
        let mut families = self.nemeses.clone();
        for plan in &self.told {
            if !families.contains(&plan.family) {
                families.push(plan.family);
            }
        }
        families
    }

    /// Returns the command that repeats this test run.
    pub(crate) fn rerun(&self) -> String {
        let nemeses: Vec<String> = self.nemeses.iter().map(|family| family.name()).collect();
        let env: String = self.env.iter().map(|(name, value)| format!(" --env {name}={value}")).collect();
        let told: String = self.told.iter().map(|plan| format!(" --fault {plan}")).collect();
        let control =
            self.control.map_or_else(String::new, |control| format!(" --control {}", control.name()));
        format!(
            "jst run --workload {}{} --seed {} --time {}{env}{told}{control}{}",
            self.workload.name(),
            if nemeses.is_empty() { String::new() } else { format!(" --nemesis {}", nemeses.join(",")) },
            self.seed,
            self.time.as_secs(),
            if self.write_back { " --write-back" } else { "" }
        )
    }
}

/// Merges the records of all TaskTrackers and of all submitters into one file each, and sorts the faults by
/// time.
fn gather(kept: &Path) -> anyhow::Result<Vec<Fault>> {
    gather_one::<Exec>(kept, "exec.jsonl", |line| line.t)?;
    gather_one::<Save>(kept, "saves.jsonl", |line| line.t)?;
    let mut faults = lines::<Fault>(&kept.join("nemesis.jsonl"))?;
    faults.sort_by_key(|line| line.t);
    let record = Recorder::create(&kept.join("nemesis.jsonl"))?;
    for line in &faults {
        record.append(|_| line);
    }
    record.flush()?;
    Ok(faults)
}

/// Merges the hosts' files with this name in time order.
fn gather_one<T: serde::Serialize + serde::de::DeserializeOwned>(
    kept: &Path,
    name: &str,
    at: impl Fn(&T) -> u64,
) -> anyhow::Result<()> {
    let mut seen: Vec<T> = Vec::new();
    for entry in fs::read_dir(kept.join("nodes"))? {
        let path = entry?.path().join(name);
        if path.exists() {
            seen.extend(lines::<T>(&path)?);
        }
    }
    seen.sort_by_key(at);
    let record = Recorder::create(&kept.join(name))?;
    for line in &seen {
        record.append(|_| line);
    }
    record.flush()
}

/// Reads a file of JSON lines. It skips incomplete lines, which a killed process can leave behind.
pub(super) fn lines<T: serde::de::DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let whole = text.lines().filter(|line| line.ends_with('}'));
    whole.map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}
