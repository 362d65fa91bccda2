//! Queries a `raftsman` binary for its planted bugs and failpoints. A shipped binary has neither.

use std::path::Path;

use anyhow::Context as _;
use serde::Deserialize;

use crate::host::disk::text;
use crate::host::system_command::run;

/// A bug that can be planted, as the product lists it.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Bug {
    pub(crate) name: String,
    pub(crate) promise: u8,
    pub(crate) lane: String,
    /// The rule that must detect the bug.
    pub(crate) checker: String,
}

/// A failpoint, as the binary lists it.
#[derive(Debug, Deserialize)]
struct FailpointInfo {
    name: String,
}

/// # Errors
/// If the binary was built without the feature `planted-bugs`.
pub(crate) async fn planted_bugs(binary: &Path) -> anyhow::Result<Vec<Bug>> {
    let listed = run(&[text(binary), "planted-bugs"]).await.with_context(|| {
        format!("{}: no planted bugs; build it with the feature planted-bugs", binary.display())
    })?;
    lines(&listed)
}

/// # Errors
/// If the binary was built without the feature `failpoints`.
pub(crate) async fn failpoints(binary: &Path) -> anyhow::Result<Vec<String>> {
    let listed = run(&[text(binary), "failpoints"]).await.with_context(|| {
        format!("{}: no failpoints; build it with the feature failpoints", binary.display())
    })?;
    Ok(lines::<FailpointInfo>(&listed)?.into_iter().map(|place| place.name).collect())
}

fn lines<T: serde::de::DeserializeOwned>(listed: &str) -> anyhow::Result<Vec<T>> {
    listed.lines().map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}
