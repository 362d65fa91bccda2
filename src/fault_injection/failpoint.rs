//! Failpoints: named points at which a test can make the process panic or sleep. Each lies between two steps
//! where a crash must not violate a guarantee.
//!
//! Only a binary with the `failpoints` feature sets a handler; otherwise [`failpoint`] does nothing. The
//! `FAILPOINTS` environment variable configures them in the syntax of the `fail` crate:
//! `log::after_sync=1%panic;leader::before_push=20*off->panic`. With the feature, any panic ends the process
//! like a crash, and `raftsman failpoints` lists the failpoints.

use std::sync::OnceLock;

/// A Cargo feature in this crate would compile every crate above it a second time.
static HANDLER: OnceLock<fn(&str)> = OnceLock::new();

/// Sets the function that every failpoint calls with its name. Only the first call has an effect.
pub fn set_handler(handler: fn(&str)) {
    HANDLER.get_or_init(|| handler);
}

/// Declares a failpoint. See the module documentation.
#[inline]
pub fn failpoint(name: &str) {
    if let Some(handler) = HANDLER.get() {
        handler(name);
    }
}

/// The name of every failpoint, with a description of the state at that point.
pub const FAILPOINTS: &[(&str, &str)] = &[
    (
        "hand_over::before_take_over",
        "a follower detected that the leader's process ended and has not started an election",
    ),
    ("leader::before_completed_ack", "results are committed but not acknowledged to their TaskTracker"),
    ("leader::before_plan_goes_on", "a plan is applied but its effects are not processed"),
    ("leader::before_propose", "an entry is complete but not proposed to Raft"),
    ("leader::before_push", "a dispatch is committed but not pushed to a TaskTracker"),
    ("leader::before_recover", "this node is elected but has not read its tables"),
    ("leader::before_redispatch", "a TaskTracker's executions are reclaimed but not dispatched again"),
    ("leader::before_reply", "a request and its response are committed but the response is not sent"),
    ("leader::before_step_down", "leadership is lost but no caller is notified"),
    ("leader::before_terminate", "a cancel is committed but the stop order is not sent to the TaskTracker"),
    ("leader::before_welcome", "a hello is committed but the welcome is not sent to the TaskTracker"),
    ("leader::recovered", "the leader has recovered its state and has proposed nothing"),
    ("log::after_ack", "entries are acknowledged"),
    ("log::after_append", "entries are readable but not written"),
    ("log::after_purge", "old entries are purged from the log"),
    ("log::after_sync", "entries are synced and not acknowledged"),
    ("log::before_append", "entries are received but not yet readable"),
    ("log::before_purge", "old entries can be purged but are still in the log"),
    ("log::before_sync", "entries are written, a sync begins"),
    ("log::before_truncate", "entries that conflict with a newer leader's log are not yet truncated"),
    ("snapshot::after_current", "an installed snapshot is the current state on disk but not yet in use"),
    ("snapshot::after_rename", "a snapshot has its final name"),
    ("snapshot::before_build", "a snapshot is requested but not built"),
    ("snapshot::before_current", "a snapshot is ready to become the current state"),
    ("snapshot::before_install", "a snapshot is received and verified"),
    ("snapshot::before_rename", "a snapshot is on disk under a temporary name"),
    ("snapshot::before_save", "a snapshot's tables are linked, its manifest is not written"),
    ("state::after_apply", "an entry is visible in the tables but no listener is notified"),
    ("state::after_flush", "the written data is durable"),
    ("state::after_layer_write", "a write buffer is written but its log entries cannot be purged yet"),
    ("state::before_apply", "an entry is committed and not applied"),
    ("state::before_flush", "write buffers are written but not yet durable"),
    ("state::before_layer_write", "a write buffer is sealed but not written"),
    ("state::before_reply", "an entry is applied but its proposer has no reply"),
    ("state::mid_batch", "an entry is applied but the next one in its batch is not"),
    ("tracker::after_forget", "an acknowledged result is deleted from the FailStore"),
    ("tracker::after_keep", "results are in the FailStore and were not sent"),
    ("tracker::before_forget", "a result is acknowledged and still in the FailStore"),
    ("tracker::before_keep", "a result is not yet saved in the FailStore"),
    ("tracker::before_send", "a message is about to be sent to the cluster"),
    ("tracker::ended", "user code has returned but its outcome is not processed"),
    ("vote::after_save", "a vote is durable but not sent"),
    ("vote::before_save", "a vote is requested but not written"),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::*;

    fn collect_sources(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).expect("src/ can be read") {
            let path = entry.expect("src/ can be read").path();
            if path.is_dir() {
                collect_sources(&path, found);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.push(path);
            }
        }
    }

    /// Returns the sorted names of the failpoints in the source files.
    fn names() -> Vec<String> {
        let mut found = Vec::new();
        collect_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut found);
        let texts = found.iter().map(|path| fs::read_to_string(path).expect("a source is UTF-8"));
        let mut names: Vec<String> = texts
            .flat_map(|text| {
                let uses = text.split("failpoint(\"").skip(1);
                uses.filter_map(|rest| rest.split('"').next().map(str::to_owned)).collect::<Vec<_>>()
            })
            .filter(|name| name.contains("::"))
            .collect();
        names.sort();
        names
    }

    #[test]
    fn every_failpoint_is_unique_and_described() {
        let described: Vec<&str> = FAILPOINTS.iter().map(|(name, _)| *name).collect();
        assert_eq!(names(), described, "FAILPOINTS must list exactly the failpoints in the source files");
        assert_eq!(described.iter().collect::<BTreeSet<_>>().len(), described.len());
        assert!(described.len() >= 30, "only {} failpoints", described.len());
    }
}
