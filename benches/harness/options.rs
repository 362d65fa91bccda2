//! Reads a benchmark's command-line options.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use anyhow::Context as _;

/// `cargo bench` passes this flag to every benchmark.
const CARGO_FLAG: &str = "--bench";

/// Returns false under `cargo test --all-targets`, which must not start measurements.
pub fn is_benchmark_run() -> bool {
    flag(CARGO_FLAG)
}

pub fn reject_unknown(known: &[&str]) -> anyhow::Result<()> {
    for name in std::env::args().filter(|arg| arg.starts_with("--") && arg != CARGO_FLAG) {
        anyhow::ensure!(
            known.contains(&name.as_str()),
            "unknown option {name}; choose from {}",
            known.join(", ")
        );
    }
    Ok(())
}

pub fn flag(name: &str) -> bool {
    std::env::args().any(|arg| arg == name)
}

/// Returns the value of `name`, or `default` if the option is absent.
pub fn option<T: FromStr>(name: &str, default: T) -> anyhow::Result<T> {
    Ok(optional(name)?.unwrap_or(default))
}

/// Returns the `raftsman` binary to measure.
pub fn binary() -> anyhow::Result<PathBuf> {
    path("--binary")?.context("--binary is missing; run the benchmark with `make bench NAME=...`")
}

/// Resolves a path against the root of the checkout, because Cargo runs benchmarks in `benches/`.
pub fn path(name: &str) -> anyhow::Result<Option<PathBuf>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    Ok(optional::<PathBuf>(name)?.map(|path| root.join(path)))
}

pub(crate) fn optional<T: FromStr>(name: &str) -> anyhow::Result<Option<T>> {
    if !flag(name) {
        return Ok(None);
    }
    let value =
        std::env::args().skip_while(|arg| arg != name).nth(1).filter(|value| !value.starts_with("--"));
    let value = value.with_context(|| format!("{name} needs a value"))?;
    value.parse().ok().map(Some).with_context(|| format!("invalid value {value:?} for {name}"))
}
