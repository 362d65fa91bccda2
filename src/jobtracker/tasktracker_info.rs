//! Holds the version, host and process id that each connected TaskTracker reports, for display only.
//!
//! Like [`super::progress`], the data is only in memory and is dropped when the stream that reported it ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{Identity, NodeGroup};

/// The process details that a TaskTracker reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskTrackerInfo {
    pub version: String,
    pub host: String,
    /// 0 if the TaskTracker did not report it.
    pub pid: u32,
}

/// Identifies a TaskTracker and one of its streams.
type Key = (NodeGroup, Identity, u64);

/// The details reported on all streams that are open on this node.
#[derive(Debug, Default)]
pub struct TaskTrackerRegistry(Mutex<BTreeMap<Key, TaskTrackerInfo>>);

impl TaskTrackerRegistry {
    /// Returns the details from the TaskTracker's newest stream.
    pub fn get(&self, node_group: &NodeGroup, identity: &Identity) -> Option<TaskTrackerInfo> {
        let key = |stream| (node_group.clone(), identity.clone(), stream);
        self.0.lock().range(key(0)..=key(u64::MAX)).next_back().map(|(_, info)| info.clone())
    }
}

/// Keeps one stream's details registered until it is dropped.
#[derive(Debug)]
pub struct TaskTrackerRegistration(Arc<TaskTrackerRegistry>, Key);

impl TaskTrackerRegistration {
    pub fn new(
        registry: Arc<TaskTrackerRegistry>,
        key: Key,
        info: TaskTrackerInfo,
    ) -> TaskTrackerRegistration {
        registry.0.lock().insert(key.clone(), info);
        TaskTrackerRegistration(registry, key)
    }
}

impl Drop for TaskTrackerRegistration {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_open_stream_wins() {
        let registry = Arc::new(TaskTrackerRegistry::default());
        let (group, w1) = (NodeGroup::new("trade").unwrap(), Identity::new("w1").unwrap());
        let register = |stream, pid| {
            let info = TaskTrackerInfo { pid, ..TaskTrackerInfo::default() };
            TaskTrackerRegistration::new(Arc::clone(&registry), (group.clone(), w1.clone(), stream), info)
        };
        let pid = || registry.get(&group, &w1).map(|info| info.pid);
        let (old, new) = (register(1, 10), register(2, 20));
        assert_eq!(pid(), Some(20));
        drop(new);
        assert_eq!(pid(), Some(10));
        drop(old);
        assert_eq!(pid(), None);
    }
}
