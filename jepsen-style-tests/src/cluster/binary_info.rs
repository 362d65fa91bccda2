//! Queries a `raftsman` binary for its failpoints. A shipped binary has none.

use std::path::Path;

use anyhow::Context as _;
use serde::Deserialize;

use crate::host::disk::text;
use crate::host::system_command::run;

/// A failpoint, as the binary lists it.
#[derive(Debug, Deserialize)]
struct FailpointInfo {
    name: String,
}

/// # Errors
/// If the binary was built without the feature `failpoints`.
pub(crate) async fn failpoints(binary: &Path) -> anyhow::Result<Vec<String>> {
    let listed = run(&[text(binary), "failpoints"]).await.with_context(|| {
        format!("{}: no failpoints; build it with the feature failpoints", binary.display())
    })?;
    Ok(lines::<FailpointInfo>(&listed)?.into_iter().map(|failpoint| failpoint.name).collect())
}

fn lines<T: serde::de::DeserializeOwned>(listed: &str) -> anyhow::Result<Vec<T>> {
    listed.lines().map(|line| serde_json::from_str(line).with_context(|| line.to_owned())).collect()
}
