//! Tests the shell runner on a cluster whose JobTrackers and agents are separate processes.

mod checkpoints;
mod cluster;
mod job_files;
mod outcomes;
mod process_cleanup;
mod process_watcher;
mod workflows;

use std::time::{Duration, SystemTime};

use serde_json::Value;

/// Returns the time since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "the processes under test use the system clock")]
fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("the clock is after 1970")
}

/// Converts a timestamp in JSON output to the time since the Unix epoch.
fn since_epoch(time: &Value) -> Duration {
    let time: jiff::Timestamp = time.as_str().expect("the time is set").parse().expect("the time is valid");
    Duration::from_millis(u64::try_from(time.as_millisecond()).expect("the time is after 1970"))
}
