//! `jst fuzz`: sends malformed traffic to both ports of a running node, and checks the node afterwards.
//!
//! The node must still be running, must not have panicked, must run a job as quickly as before, and must
//! release the memory and files that the traffic consumed. Every complete call that it rejected must have an
//! error reason. The Raft messages inside a peer envelope are covered by the targets in
//! `jepsen-style-tests/fuzz` instead.

mod attacks;
mod calls;
mod frames;
mod node;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use tokio::time::{Instant, sleep};

use attacks::Attack;
use calls::{CLIENT_METHODS, PEER_METHODS, ResponseCounts};
use node::{Node, ResourceUsage};

/// The number of concurrent attacks.
const CONCURRENT_ATTACKS: usize = 4;
/// The allowed memory growth after the first round of attacks. It covers the allocator's caches, the write
/// buffers and RocksDB's tables.
const MEMORY_GROWTH_MAX: u64 = 64 << 20;
/// The allowed growth in open files, because RocksDB opens and closes table files.
const FILES_GROWTH_MAX: usize = 16;
/// How long the node may take to release its resources.
const SETTLE: Duration = Duration::from_secs(15);

/// Send malformed traffic to both ports of a temporary node. Exits with 0 if the node stays healthy.
#[derive(clap::Args, Debug)]
pub(crate) struct FuzzArgs {
    /// Duration of the attacks, in seconds.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Seed for all random choices. Default: a random seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Path of the `raftsman` binary. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Directory for the node's data and log. It must not exist yet.
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Client port of the node. The peer port is the next number.
    #[arg(long, default_value_t = 17_870)]
    port: u16,
}

/// A port and its gRPC methods.
#[derive(Clone, Debug)]
struct Target {
    address: String,
    methods: &'static [&'static str],
}

/// The attacks that were sent, and their effects.
#[derive(Debug, Default)]
struct Report {
    attacks: BTreeMap<Attack, u64>,
    responses: ResponseCounts,
    /// The highest latency of a regular job during the attacks.
    slowest_job: Duration,
    /// The number of regular jobs that did not finish in time during the attacks.
    starved: u64,
    problems: Vec<String>,
}

impl FuzzArgs {
    /// Returns whether the node stayed healthy.
    ///
    /// # Errors
    /// If the test cannot be set up.
    pub(crate) async fn run(&self, binary: &Path) -> anyhow::Result<bool> {
        let seed = self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
        println!("jst fuzz --seconds {} --seed {seed}", self.seconds);
        let dir = self.dir.clone().unwrap_or_else(|| PathBuf::from(format!("runs/fuzz-{seed}")));
        anyhow::ensure!(!dir.exists(), "{} already exists", dir.display());
        let mut node = Node::start(binary, &dir, self.port).await?;
        let mut random = Rng::with_seed(seed);
        let mut report = Report::default();
        let targets = node.targets();
        for attack in Attack::ALL {
            for target in &targets {
                report.one(attack, target, &mut random).await;
            }
        }
        let before = settled(&node, None).await?;
        let end = Instant::now() + Duration::from_secs(self.seconds);
        while Instant::now() < end && node.is_running() {
            report.round(&node, &targets, &mut random).await;
        }
        report.evaluate(&mut node, before).await?;
        report.print();
        if report.problems.is_empty() && self.dir.is_none() {
            std::fs::remove_dir_all(&dir).context("the node's directory cannot be removed")?;
        }
        Ok(report.problems.is_empty())
    }
}

impl Node {
    fn targets(&self) -> [Target; 2] {
        [
            Target { address: self.client.clone(), methods: CLIENT_METHODS },
            Target { address: self.peer.clone(), methods: PEER_METHODS },
        ]
    }
}

/// Waits until the resource usage is at most `enough` or [`SETTLE`] has passed, and returns the usage.
async fn settled(node: &Node, enough: Option<ResourceUsage>) -> anyhow::Result<ResourceUsage> {
    let begun = Instant::now();
    loop {
        sleep(Duration::from_secs(1)).await;
        let now = node.footprint()?;
        let fits =
            enough.is_some_and(|limit| now.memory_bytes <= limit.memory_bytes && now.files <= limit.files);
        if fits || begun.elapsed() >= SETTLE || (enough.is_none() && begun.elapsed() >= SETTLE / 3) {
            return Ok(now);
        }
    }
}

impl Report {
    /// Runs several attacks and one regular job concurrently.
    async fn round(&mut self, node: &Node, targets: &[Target], random: &mut Rng) {
        let attacker = |mut random: Rng| {
            let attack = *random.choice(Attack::ALL.as_slice()).expect("there are attacks");
            let target = random.choice(targets).expect("there are two ports").clone();
            async move { (attack, attack.launch(&target, &mut random).await) }
        };
        let attackers: Vec<_> =
            (0..CONCURRENT_ATTACKS).map(|_| tokio::spawn(attacker(random.fork()))).collect();
        let task = format!("beside-{}", random.u64(..));
        match node.run_job(&task).await {
            Ok(took) => self.slowest_job = self.slowest_job.max(took),
            Err(_) => self.starved += 1,
        }
        for attacker in attackers {
            match attacker.await {
                Ok((attack, responses)) => self.note(attack, responses),
                Err(error) => self.problems.push(format!("an attack did not complete: {error}")),
            }
        }
    }

    async fn one(&mut self, attack: Attack, target: &Target, random: &mut Rng) {
        let responses = attack.launch(target, random).await;
        self.note(attack, responses);
    }

    fn note(&mut self, attack: Attack, responses: anyhow::Result<ResponseCounts>) {
        *self.attacks.entry(attack).or_default() += 1;
        match responses {
            Ok(responses) => self.responses.add(responses),
            Err(error) => self.problems.push(error.to_string()),
        }
    }

    async fn evaluate(&mut self, node: &mut Node, before: ResourceUsage) -> anyhow::Result<()> {
        self.problems.extend(node.panics()?.into_iter().map(|line| format!("a panic: {line}")));
        for (method, message) in &self.responses.problems {
            self.problems.push(format!("{method} was rejected without a reason: {message}"));
        }
        if !node.is_running() {
            self.problems.push("the node exited".into());
            return Ok(());
        }
        match node.run_job("afterwards").await {
            Ok(took) => println!("  a job after the attacks took {took:?}"),
            Err(error) => self.problems.push(format!("a job after the attacks failed: {error:#}")),
        }
        let limit = ResourceUsage {
            memory_bytes: before.memory_bytes + MEMORY_GROWTH_MAX,
            files: before.files + FILES_GROWTH_MAX,
        };
        let after = settled(node, Some(limit)).await?;
        let mib = |bytes: u64| bytes >> 20;
        println!(
            "  memory {} MiB before, {} MiB after (at most {}); files {} before, {} after (at most {})",
            mib(before.memory_bytes),
            mib(after.memory_bytes),
            mib(limit.memory_bytes),
            before.files,
            after.files,
            limit.files
        );
        if after.memory_bytes > limit.memory_bytes || after.files > limit.files {
            self.problems
                .push(format!("the node did not release its resources: {after:?}, up from {before:?}"));
        }
        Ok(())
    }

    fn print(&self) {
        let counted: Vec<String> = self.attacks.iter().map(|(attack, n)| format!("{attack:?} {n}")).collect();
        println!("  {} attacks: {}", self.attacks.values().sum::<u64>(), counted.join(", "));
        let counted: Vec<String> =
            self.responses.by_code.iter().map(|(code, n)| format!("{code} {n}")).collect();
        println!("  responses to complete calls: {}", counted.join(", "));
        println!("  jobs during the attacks: slowest {:?}, {} timed out", self.slowest_job, self.starved);
        self.problems.iter().for_each(|problem| println!("  PROBLEM: {problem}"));
        println!("{}", if self.problems.is_empty() { "passed" } else { "FAILED" });
    }
}
