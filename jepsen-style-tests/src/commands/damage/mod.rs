//! `jst damage`: many short, seeded runs with one damaged file, a lagging node and a leader restart. It needs no root.

pub(crate) mod files;
mod node;
mod scenario;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tokio::task::JoinSet;

use self::scenario::Reaction;

/// From this many runs on, a campaign in which no leader repaired a node has tested nothing.
const RUNS_FOR_COVERAGE: u64 = 5;

/// The arguments of `jst damage`.
#[derive(clap::Args, Debug)]
pub(crate) struct DamageArgs {
    /// Number of test runs.
    #[arg(long, default_value_t = 5)]
    runs: u64,
    /// Seed of the first test run. Later runs count up from it.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Number of concurrent test runs.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..))]
    jobs: u16,
    /// Path of the `raftsman` binary. Default: the release build.
    #[arg(long, env = "JST_BINARY")]
    pub(crate) binary: Option<PathBuf>,
    /// Directory in which the data and logs of failed test runs are stored.
    #[arg(long, default_value = "runs")]
    dir: PathBuf,
}

impl DamageArgs {
    /// Returns whether every run passed. It needs a `LocalSet`.
    ///
    /// # Errors
    /// If the campaign is interrupted, or a run panics.
    pub(crate) async fn run(&self, binary: &Path) -> anyhow::Result<bool> {
        let (mut seeds, mut running) = (self.seed..self.seed + self.runs, JoinSet::new());
        let (mut reactions, mut failed) = (BTreeMap::<Reaction, u64>::new(), Vec::new());
        loop {
            for seed in seeds.by_ref().take(usize::from(self.jobs) - running.len()) {
                let (binary, dir) = (binary.to_owned(), self.dir.join(format!("damage-{seed}")));
                running.spawn_local(async move { (seed, run_in(&binary, &dir, seed).await) });
            }
            let ended = tokio::select! {
                ended = running.join_next() => ended,
                () = raftsman::shutdown_signal() => anyhow::bail!("interrupted"),
            };
            match ended.transpose()? {
                None => break,
                Some((seed, Ok(rounds))) => {
                    for (damage, reaction) in rounds {
                        println!("seed {seed}: {damage}: {reaction:?}");
                        *reactions.entry(reaction).or_default() += 1;
                    }
                }
                Some((seed, Err(error))) => {
                    println!("seed {seed}: FAILED: {error:#}");
                    failed.push(seed);
                }
            }
        }
        println!("{} runs, {} failed {failed:?}; damaged files: {reactions:?}", self.runs, failed.len());
        let is_covered = self.runs < RUNS_FOR_COVERAGE || reactions.contains_key(&Reaction::RepairedByLeader);
        anyhow::ensure!(is_covered || !failed.is_empty(), "no run needed a repair by the leader");
        Ok(failed.is_empty())
    }
}

/// The directory is kept only if the run fails.
async fn run_in(binary: &Path, dir: &Path, seed: u64) -> anyhow::Result<Vec<(String, Reaction)>> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    fs::create_dir_all(dir)?;
    let rounds = scenario::run(binary, dir, seed).await.with_context(|| format!("see {}", dir.display()))?;
    fs::remove_dir_all(dir)?;
    Ok(rounds)
}
