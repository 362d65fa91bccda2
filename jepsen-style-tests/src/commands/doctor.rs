//! `jst doctor`: reports which nemeses this host supports. It injects each fault into a small test bed of two
//! hosts and a disk, and then removes it. Without root, every nemesis is skipped.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use raftsman_test_kit::sync_delay::SyncDelay;
use rustix::process::Signal;
use tokio::time::{Instant, timeout};

use crate::cluster::process::ProcessSpec;
use crate::host::cpu_limit::CpuLimit;
use crate::host::disk::{Disk, Filesystem, text};
use crate::host::network::{Network, both_directions};
use crate::host::packet_delay::Delay;
use crate::host::sandbox::Sandbox;
use crate::host::system_command::run;
use crate::nemesis::Nemesis;

const HOSTS: [&str; 2] = ["h1", "h2"];
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of testing whether this host supports one nemesis.
#[derive(Debug)]
pub(crate) struct ProbeResult {
    pub(crate) nemesis: Nemesis,
    /// The reason why the nemesis is unsupported, if it is.
    pub(crate) problem: Option<String>,
}

/// Namespaces and mounts require root, so every test run does.
pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Probes these nemeses on a separate thread, because probing changes the thread's network namespace.
///
/// # Errors
/// If the temporary directory cannot be created.
pub(crate) async fn probe_nemeses(nemeses: Vec<Nemesis>) -> anyhow::Result<Vec<ProbeResult>> {
    // A thread of the runtime's blocking pool would stay in the machine's namespaces, and could later serve a lookup.
    let (sender, findings) = tokio::sync::oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::spawn(move || sender.send(runtime.block_on(probe_all(&nemeses))));
    findings.await.context("the probing thread panicked")?
}

/// Tries the host features that each nemesis needs.
///
/// # Errors
/// If the temporary directory cannot be created.
async fn probe_all(nemeses: &[Nemesis]) -> anyhow::Result<Vec<ProbeResult>> {
    if !is_root() {
        let skipped =
            |nemesis: &Nemesis| ProbeResult { nemesis: *nemesis, problem: Some("needs root".into()) };
        return Ok(nemeses.iter().map(skipped).collect());
    }
    let sandbox = Sandbox::take()?;
    let test_bed = TestBed::create(&sandbox).await;
    let mut findings = Vec::new();
    for nemesis in nemeses {
        let tried = match &test_bed {
            Ok(test_bed) => match timeout(PROBE_TIMEOUT, test_bed.probe(*nemesis)).await {
                Ok(tried) => tried,
                Err(_) => Err(anyhow::anyhow!("the probe timed out")),
            },
            Err(error) => Err(anyhow::anyhow!("{error:#}")),
        };
        findings.push(ProbeResult { nemesis: *nemesis, problem: tried.err().map(|error| one_line(&error)) });
    }
    Ok(findings)
}

/// The network, directory and CPU limit on which the faults are tried.
struct TestBed {
    network: std::sync::Arc<Network>,
    dir: PathBuf,
    throttle: String,
}

impl TestBed {
    /// Fails if the host has no network namespaces, which every nemesis needs.
    async fn create(sandbox: &Sandbox) -> anyhow::Result<TestBed> {
        let network = Network::build(sandbox, &HOSTS).await?;
        Ok(TestBed { network, dir: sandbox.dir().to_owned(), throttle: sandbox.namespace("doctor") })
    }

    async fn probe(&self, nemesis: Nemesis) -> anyhow::Result<()> {
        match nemesis {
            Nemesis::Kill
            | Nemesis::TrackerKill
            | Nemesis::TrackerTwin
            | Nemesis::TrackerDeploy
            | Nemesis::Rolling
            | Nemesis::Upgrade
            | Nemesis::Snapshot
            | Nemesis::Balancer
            | Nemesis::Failpoint => self.signals(&[Signal::KILL]).await,
            Nemesis::Pause | Nemesis::LeaderPause | Nemesis::TrackerPause => {
                self.signals(&[Signal::STOP, Signal::CONT, Signal::KILL]).await
            }
            Nemesis::Partition | Nemesis::TrackerCut | Nemesis::Flap => self.partition().await,
            Nemesis::Loss => self.loss().await,
            Nemesis::Delay => self.delay().await,
            Nemesis::Power | Nemesis::TrackerPower | Nemesis::DiskDead => self.power().await,
            Nemesis::DiskFull => self.full().await,
            Nemesis::DiskSlow => self.slow().await,
            Nemesis::Wipe | Nemesis::Corrupt | Nemesis::Members => self.emptied().await,
            Nemesis::SyncDelay => Ok(SyncDelay::new(&self.dir, "doctor")?.clear()?),
            Nemesis::Permanent => {
                SyncDelay::new(&self.dir, "doctor")?;
                self.partition().await
            }
            Nemesis::Clock => self.clock().await,
            Nemesis::CpuStarve => self.starve().await,
            Nemesis::DnsDown
            | Nemesis::DnsSlow
            | Nemesis::DnsFailover
            | Nemesis::Move
            | Nemesis::CertRenewal => self.names().await,
            // Clients are tasks of the harness.
            Nemesis::ClientKill => Ok(()),
        }
    }

    async fn disk(&self, name: &str) -> anyhow::Result<Disk> {
        Disk::make(&self.dir, name, Filesystem::Ext4).await
    }

    fn sleeper(&self) -> anyhow::Result<crate::cluster::process::Process> {
        let host = self.network.host(HOSTS[0]).clone();
        let (program, args) = (PathBuf::from("sleep"), vec!["60".to_owned()]);
        ProcessSpec { host, program, args, env: Vec::new(), log: self.dir.join("sleep.log") }.start()
    }

    async fn signals(&self, signals: &[Signal]) -> anyhow::Result<()> {
        let process = self.sleeper()?;
        signals.iter().for_each(|signal| process.signal(*signal));
        process.end(PROBE_TIMEOUT).await.context("a process survived SIGKILL").map(drop)
    }

    /// Returns the round-trip time between the two hosts, or an error if packets are dropped.
    async fn ping(&self) -> anyhow::Result<Duration> {
        let (from, to) = (self.network.host(HOSTS[0]), self.network.host(HOSTS[1]));
        let namespace = format!("--net=/run/netns/{}", from.namespace);
        let began = Instant::now();
        connect(&namespace, to.ip).await?;
        Ok(began.elapsed())
    }

    async fn partition(&self) -> anyhow::Result<()> {
        let directions = both_directions(&[HOSTS[0].to_owned()], &[HOSTS[1].to_owned()]);
        self.ping().await.context("the two hosts cannot reach each other")?;
        self.network.close(&directions).await?;
        let closed = self.ping().await;
        self.network.open(&directions).await?;
        anyhow::ensure!(closed.is_err(), "packets arrive though they should be dropped");
        self.ping().await.map(drop)
    }

    /// Checks that a mount namespace can have its own resolver files.
    async fn names(&self) -> anyhow::Result<()> {
        run(&["unshare", "--mount", "mount", "--bind", "/dev/null", "/etc/resolv.conf"]).await.map(drop)
    }

    async fn loss(&self) -> anyhow::Result<()> {
        let directions = both_directions(&[HOSTS[0].to_owned()], &[HOSTS[1].to_owned()]);
        self.network.lose(&directions, 50).await?;
        self.network.lose(&directions, 0).await
    }

    async fn delay(&self) -> anyhow::Result<()> {
        let delaying = Delay { base_ms: 300, jitter_ms: 0, seed: 0 }.start(&[HOSTS[1].to_owned()]).await?;
        let took = self.ping().await;
        delaying.stop().await?;
        anyhow::ensure!(took? >= Duration::from_millis(300), "packets are not delayed");
        Ok(())
    }

    /// Checks that a power loss preserves synced data and discards unsynced data.
    async fn power(&self) -> anyhow::Result<()> {
        let disk = self.disk("power").await?;
        let [synced, unsynced] = ["kept", "lost"].map(|name| disk.mount().join(name));
        fs::write(&synced, "kept")?;
        run(&["sync", "-f", text(disk.mount())]).await?;
        fs::write(&unsynced, "lost")?;
        disk.cut().await?;
        disk.unmount().await?;
        disk.attach().await?;
        anyhow::ensure!(fs::read(&synced).is_ok_and(|bytes| bytes == b"kept"), "synced data was lost");
        anyhow::ensure!(!fs::read(&unsynced).is_ok_and(|bytes| bytes == b"lost"), "unsynced data survived");
        disk.unmount().await
    }

    async fn full(&self) -> anyhow::Result<()> {
        let disk = self.disk("full").await?;
        disk.fill().await?;
        let refused = fs::write(disk.mount().join("more"), vec![1; 1 << 20]).is_err();
        disk.free()?;
        anyhow::ensure!(refused, "a full disk accepted a write");
        disk.unmount().await
    }

    async fn emptied(&self) -> anyhow::Result<()> {
        let disk = self.disk("empty").await?;
        disk.empty().await?;
        disk.unmount().await
    }

    async fn slow(&self) -> anyhow::Result<()> {
        let disk = self.disk("slow").await?;
        let process = self.sleeper()?;
        disk.slow(&self.throttle, process.pid(), 100_000)?;
        disk.fast(&self.throttle)?;
        disk.unmount().await
    }

    /// Checks that a busy loop is throttled. The caller's timeout bounds the wait.
    async fn starve(&self) -> anyhow::Result<()> {
        let host = self.network.host(HOSTS[0]).clone();
        let args = vec!["-c".to_owned(), "while :; do :; done".into()];
        let log = self.dir.join("busy.log");
        let busy =
            ProcessSpec { host, program: PathBuf::from("bash"), args, env: Vec::new(), log }.start()?;
        let cpu = CpuLimit::of(&self.throttle);
        cpu.limit(busy.pid(), 10)?;
        while cpu.throttled()? == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        cpu.free()
    }

    async fn clock(&self) -> anyhow::Result<()> {
        let environment = crate::host::clock_skew::environment()
            .context("libfaketime is not installed (Debian: faketime)")?;
        let mut words: Vec<String> =
            environment.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        words.push("FAKETIME=+3600".into());
        let mut command: Vec<&str> = words.iter().map(String::as_str).collect();
        command.insert(0, "env");
        command.extend(["date", "+%s"]);
        let faked: i64 = run(&command).await?.trim().parse()?;
        let actual: i64 = run(&["date", "+%s"]).await?.trim().parse()?;
        anyhow::ensure!((faked - actual - 3600).abs() < 60, "the clock did not move");
        Ok(())
    }
}

/// Checks that a host is reachable. A refused connection proves that too.
async fn connect(namespace: &str, ip: std::net::Ipv4Addr) -> anyhow::Result<()> {
    let script = format!("exec 3<>/dev/tcp/{ip}/9");
    let tried = run(&["nsenter", namespace, "timeout", "2", "bash", "-c", &script]).await;
    match tried {
        Ok(_) => Ok(()),
        Err(error) if format!("{error:#}").contains("refused") => Ok(()),
        Err(error) => Err(error),
    }
}

fn one_line(error: &anyhow::Error) -> String {
    format!("{error:#}").split_whitespace().collect::<Vec<_>>().join(" ")
}
