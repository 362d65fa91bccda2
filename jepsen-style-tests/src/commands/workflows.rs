//! `jst workflows`: runs the workflow workloads on one cluster while injecting faults, and checks the result.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::checker::Verdict;
use crate::cluster::access::{Role, Route, Setup};
use crate::cluster::jobtracker::Options;
use crate::cluster::language::Programs;
use crate::cluster::topology::{Cluster, NODES_DEFAULT, TRACKERS};
use crate::commands::check::{table_row, verdict_name};
use crate::commands::coverage::RunPlan;
use crate::commands::doctor::is_root;
use crate::commands::run::{allowed, empty, lines, node_environment, node_settings};
use crate::generator::schedule::{PlannedFault, schedule};
use crate::generator::spec::GROUP;
use crate::history::format::Fault;
use crate::history::log_export::{LogExports, digests};
use crate::history::recorder::Recorder;
use crate::history::summary::Summary;
use crate::host::disk::Filesystem;
use crate::host::sandbox::Sandbox;
use crate::host::stall_detector::StallDetector;
use crate::nemesis::{self, Nemesis};
use crate::workflows::checker::check;
use crate::workflows::client::{Phase, WorkflowClient};
use crate::workflows::evidence::{Case, EVIDENCE_FILE, OBSERVATIONS_FILE, Observation, WorkflowEvidence};
use crate::workflows::log_events::MergedLog;
use crate::workflows::plan::WorkflowWorkload;
use crate::workflows::runner::WORKFLOWS_VARIABLE;
use crate::workflows::upgrade;

/// The workloads share this many clients equally, but each has at least two.
const CLIENTS_MIN: usize = 12;
const AGREE_TIMEOUT: Duration = Duration::from_secs(60);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the last workflows may take after healing. They normally need a few seconds.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
const DEFAULT_NEMESES: [Nemesis; 8] = [
    Nemesis::Kill,
    Nemesis::Pause,
    Nemesis::Power,
    Nemesis::Partition,
    Nemesis::Snapshot,
    Nemesis::TrackerKill,
    Nemesis::TrackerPause,
    Nemesis::TrackerCut,
];
/// These need a binary with failpoints, or the clients or the rules of `jst run`.
const UNSUPPORTED_NEMESES: [Nemesis; 6] = [
    Nemesis::Failpoint,
    Nemesis::ClientKill,
    Nemesis::TrackerDeploy,
    Nemesis::Permanent,
    Nemesis::DnsFailover,
    Nemesis::Balancer,
];

/// The arguments of `jst workflows`.
#[derive(clap::Args, Debug)]
pub(crate) struct WorkflowsArgs {
    /// Workloads that run at the same time, separated by commas. Default: all.
    #[arg(long, value_enum, value_delimiter = ',')]
    workload: Vec<WorkflowWorkload>,
    /// Nemeses to enable, separated by commas. Default: kills, pauses and partitions of JobTrackers and
    /// TaskTrackers, power losses and frequent snapshots.
    #[arg(long, value_enum, value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// Inject this fault instead of a random schedule, for example `kill:at=1000,hold=0,aim=leader`. Can be
    /// repeated.
    #[arg(long)]
    fault: Vec<PlannedFault>,
    /// How the cluster is set up.
    #[arg(long, value_enum, default_value_t)]
    setup: Setup,
    /// Seed for all random choices. Default: a random seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Duration of fault injection, in seconds.
    #[arg(long, default_value_t = 60)]
    time: u64,
    /// Path of the `raftsman` binary. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Path of an older release. The JobTrackers start with it, and are upgraded one at a time between the faults.
    #[arg(long)]
    released: Option<PathBuf>,
    /// Directory in which the test run is stored. Default: `runs/workflows-<seed>`.
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl WorkflowsArgs {
    /// Performs the test run and returns its verdict.
    ///
    /// # Errors
    /// If the host does not support the test run, or the cluster does not start or recover.
    pub(crate) async fn run(mut self, binary: &Path) -> anyhow::Result<Verdict> {
        anyhow::ensure!(is_root(), "a test run needs root for namespaces and mounts; see jst doctor");
        let seed = self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
        let dir = self.dir.take().unwrap_or_else(|| PathBuf::from(format!("runs/workflows-{seed}")));
        if self.workload.is_empty() {
            self.workload = WorkflowWorkload::ALL.to_vec();
        }
        println!("workflow workloads {:?}, seed {seed}, stored in {}", self.workload, dir.display());
        empty(&dir.join("nodes")).with_context(|| dir.display().to_string())?;
        let dir = fs::canonicalize(dir)?;
        let evidence = self.record(binary, seed, &dir).await?;
        fs::write(dir.join(EVIDENCE_FILE), serde_json::to_vec(&evidence)?)?;
        check_directory(&dir)
    }

    pub(crate) fn plan(self) -> RunPlan {
        let uses_defaults = self.nemesis.is_empty() && self.fault.is_empty();
        RunPlan {
            setup: self.setup,
            workflow_workloads: if self.workload.is_empty() {
                WorkflowWorkload::ALL.to_vec()
            } else {
                self.workload
            },
            nemeses: if uses_defaults { DEFAULT_NEMESES.to_vec() } else { self.nemesis },
            explicit_faults: self.fault,
            seed: self.seed.unwrap_or_default(),
            time: Duration::from_secs(self.time),
            ..RunPlan::default()
        }
    }

    async fn record(&self, binary: &Path, seed: u64, dir: &Path) -> anyhow::Result<WorkflowEvidence> {
        let (nemeses, time) = (self.supported_nemeses().await?, Duration::from_secs(self.time));
        let mut faults = self.fault.clone();
        // The upgrade lasts for the whole test run, so it is not scheduled.
        let scheduled: Vec<Nemesis> =
            nemeses.iter().copied().filter(|one| *one != Nemesis::Upgrade).collect();
        if faults.is_empty() {
            faults = schedule(seed, &scheduled, time);
        }
        faults.retain(|fault| scheduled.contains(&fault.nemesis));
        fs::write(
            dir.join("schedule.txt"),
            faults.iter().map(|fault| format!("{fault}\n")).collect::<String>(),
        )?;

        let sandbox = Sandbox::take()?;
        let (stalls, started) = (StallDetector::start()?, Instant::now());
        let options = options(self.released.as_deref().unwrap_or(binary), self.setup, seed, &nemeses)?;
        // No step writes to the fenced store, so nothing has to listen on its socket.
        let cluster = Cluster::boot(&sandbox, dir, &options, sandbox.dir().join("effects")).await?;
        let exports = LogExports::follow(&cluster, dir)?;
        cluster.start_trackers(&exports).await?;
        // A child must not become dead merely because its TaskTrackers were killed often.
        cluster.admin.limit("reclaims_max", 1_000).await?;
        if self.workload.contains(&WorkflowWorkload::Fanout) {
            cluster.admin.limit("finished_retention", 1_000).await?;
        }

        let phase = watch::Sender::new(Phase::Submitting);
        let clients = self.start_clients(&cluster, seed, &phase)?;
        let upgrade = if self.released.is_some() {
            Some(upgrade::run(&cluster, binary, &faults, time).await?)
        } else {
            nemesis::run(&cluster, &faults, time).await;
            None
        };
        phase.send_replace(Phase::Draining);
        cluster.heal().await?;
        cluster.admin.await_common_leader(AGREE_TIMEOUT).await?;
        let cases = drain(clients, &phase).await;

        let digest_record = Recorder::create(&dir.join("digests.jsonl"))?;
        let compared = digests(&cluster, &digest_record, "drained", AGREE_TIMEOUT).await;
        if let Ok(Some(index)) = compared {
            exports.reach(index, EXPORT_TIMEOUT).await;
        }
        cluster.stop().await?;
        exports.end()?;
        digest_record.flush()?;
        cluster.faults.flush()?;
        let mut summary = Summary::default();
        summary.count(&lines::<Fault>(&dir.join("nemesis.jsonl"))?);
        println!("  {:.1?} in total; faults: {}", started.elapsed(), summary.faults_text());
        summary.problems.extend(compared.err().map(|error| format!("{error:#}")));
        let log = merged_log(dir)?;
        let needs_events = self.workload.iter().any(|workload| workload.reads_log());
        Ok(WorkflowEvidence {
            workloads: self.workload.clone(),
            cases,
            observations: observations(dir)?,
            log: if needs_events { log.events()? } else { Vec::new() },
            digests: log.digests,
            upgrade,
            cluster_problems: summary.problems,
            // As for the other workloads, the limit is 5% of the test run.
            was_overloaded: Duration::from_millis(stalls.stalled_ms()) > started.elapsed() / 20,
        })
    }

    /// Returns the requested nemeses that this host supports.
    async fn supported_nemeses(&self) -> anyhow::Result<Vec<Nemesis>> {
        let mut requested = self.nemesis.clone();
        requested.extend(self.fault.iter().map(|fault| fault.nemesis));
        anyhow::ensure!(
            self.released.is_some() || !requested.contains(&Nemesis::Upgrade),
            "the upgrade nemesis needs an older release; pass its binary with --released"
        );
        if requested.is_empty() {
            requested = DEFAULT_NEMESES.to_vec();
        }
        requested.sort();
        requested.dedup();
        if let Some(nemesis) = requested.iter().find(|nemesis| UNSUPPORTED_NEMESES.contains(nemesis)) {
            anyhow::bail!("the nemesis {} works only with jst run; leave it out", nemesis.name());
        }
        let (supported, skipped) = allowed(&requested, self.setup, None).await?;
        for probe in skipped {
            println!("  {} SKIPPED: {}", probe.nemesis.name(), probe.problem.unwrap_or_default());
        }
        anyhow::ensure!(!supported.is_empty(), "this host supports none of the nemeses; see jst doctor");
        Ok(supported)
    }

    fn start_clients(
        &self,
        cluster: &Cluster,
        seed: u64,
        phase: &watch::Sender<Phase>,
    ) -> anyhow::Result<JoinSet<Vec<Case>>> {
        let (mut rng, mut clients) = (Rng::with_seed(seed), JoinSet::new());
        let count = CLIENTS_MIN.max(2 * self.workload.len());
        for (number, workload) in self.workload.iter().cycle().take(count).enumerate() {
            // A submitter may not change gates or calendars.
            let is_operator = matches!(workload, WorkflowWorkload::Gates | WorkflowWorkload::Calendar);
            let role = if is_operator { Role::Admin } else { Role::Submitter };
            let client = WorkflowClient {
                name: format!("{}-{number}", workload.name()),
                workload: *workload,
                channels: cluster.routes(role)?.iter().map(Route::channel).collect(),
                phase: phase.subscribe(),
                seed: rng.u64(..),
            };
            clients.spawn(client.run());
        }
        Ok(clients)
    }
}

/// Checks the directory of a finished test run and prints a table of the rules.
///
/// # Errors
/// If the evidence cannot be read.
pub(crate) fn check_directory(dir: &Path) -> anyhow::Result<Verdict> {
    let path = dir.join(EVIDENCE_FILE);
    let context = || format!("reading {}", path.display());
    let evidence: WorkflowEvidence =
        serde_json::from_slice(&fs::read(&path).with_context(context)?).with_context(context)?;
    let findings = check(&evidence);
    for (id, name, finding) in &findings {
        print!("{}", table_row(id, name, finding));
    }
    let verdict = Verdict::combine(findings.iter().map(|(_, _, finding)| finding.verdict()));
    println!("verdict: {}", verdict_name(verdict));
    Ok(verdict)
}

fn options(binary: &Path, setup: Setup, seed: u64, nemeses: &[Nemesis]) -> anyhow::Result<Options> {
    Ok(Options {
        setup,
        binary: binary.to_owned(),
        settings: node_settings(nemeses),
        env: node_environment(nemeses)?,
        tracker_env: vec![(WORKFLOWS_VARIABLE.into(), "true".into())],
        failpoints: Vec::new(),
        releases: None,
        filesystem: Filesystem::of_run(seed),
        groups: [GROUP; TRACKERS.len()],
        programs: Programs::rust_only(),
        seed,
        has_guests: nemeses.contains(&Nemesis::Members),
        has_balancer: false,
        nodes: NODES_DEFAULT,
        delays_syncs: nemeses.iter().any(|nemesis| nemesis.delays_syncs()),
    })
}

/// Waits for the clients, and makes them give up if their workflows do not end in time.
async fn drain(clients: JoinSet<Vec<Case>>, phase: &watch::Sender<Phase>) -> Vec<Case> {
    let mut finished = std::pin::pin!(clients.join_all());
    if let Ok(cases) = timeout(DRAIN_TIMEOUT, &mut finished).await {
        return cases.concat();
    }
    phase.send_replace(Phase::TimedOut);
    finished.await.concat()
}

/// Reads the exported logs of all JobTrackers.
fn merged_log(dir: &Path) -> anyhow::Result<MergedLog> {
    let mut log = MergedLog::default();
    for entry in fs::read_dir(dir.join("nodes"))? {
        let entry = entry?;
        let path = entry.path().join("log.jsonl");
        if path.exists() {
            log.add(&entry.file_name().to_string_lossy(), lines(&path)?);
        }
    }
    Ok(log)
}

/// Reads the observations of all TaskTrackers.
fn observations(dir: &Path) -> anyhow::Result<Vec<Observation>> {
    let mut observations = Vec::new();
    for entry in fs::read_dir(dir.join("nodes"))? {
        let path = entry?.path().join(OBSERVATIONS_FILE);
        if path.exists() {
            observations.extend(lines::<Observation>(&path)?);
        }
    }
    Ok(observations)
}
