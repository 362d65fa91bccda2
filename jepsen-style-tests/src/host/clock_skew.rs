//! Skews the wall clock of a JobTracker with libfaketime, which reads the offset from a file. The monotonic
//! clock is not affected.

use std::fs;
use std::path::Path;

use anyhow::Context as _;

use crate::cluster::jobtracker::JobTracker;

const PRELOAD: &str = "LD_PRELOAD";
/// This environment variable marks a process whose clock can be skewed.
pub(crate) const MARKER_VARIABLE: &str = "FAKETIME_DONT_FAKE_MONOTONIC";
pub(crate) const FILE_VARIABLE: &str = "FAKETIME_TIMESTAMP_FILE";
/// No offset.
pub(crate) const NO_OFFSET: &str = "+0";
const LIBRARIES: [&str; 2] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
];

/// Returns the environment variables that allow clock skew, or `None` if libfaketime is not installed.
pub(crate) fn environment() -> Option<Vec<(String, String)>> {
    let library = LIBRARIES.into_iter().find(|library| Path::new(library).exists())?;
    let settings = [(PRELOAD, library), ("FAKETIME_CACHE_DURATION", "1"), (MARKER_VARIABLE, "1")];
    Some(settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
}

/// Sets the offset of a JobTracker's wall clock. It takes effect within a second.
///
/// # Errors
/// If the JobTracker was started without libfaketime.
pub(crate) fn offset(node: &JobTracker, seconds: i64) -> anyhow::Result<()> {
    let file = node.clock.as_ref().context("the JobTracker was started without libfaketime")?;
    // Replace the file atomically, because a partially written number would be a different offset.
    let fresh = file.with_extension("new");
    fs::write(&fresh, format!("{seconds:+}"))?;
    Ok(fs::rename(&fresh, file)?)
}
