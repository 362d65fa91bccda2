//! Holds the version, host and process id that each connected TaskTracker reports, for display only.
//!
//! Like [`super::progress`], the data is only in memory and is dropped when the stream that reported it ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::domain::{Identity, NodeGroup};

/// The process details that a TaskTracker reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct About {
    pub version: String,
    pub host: String,
    /// 0 if the TaskTracker did not report it.
    pub pid: u32,
}

/// Identifies a TaskTracker and one of its streams.
type Key = (NodeGroup, Identity, u64);

/// The details reported on all streams that are open on this node.
#[derive(Debug, Default)]
pub struct Introductions(Mutex<BTreeMap<Key, About>>);

impl Introductions {
    /// Returns the details from the TaskTracker's newest stream.
    pub fn of(&self, node_group: &NodeGroup, identity: &Identity) -> Option<About> {
        let key = |stream| (node_group.clone(), identity.clone(), stream);
        self.0.lock().range(key(0)..=key(u64::MAX)).next_back().map(|(_, about)| about.clone())
    }
}

/// Keeps one stream's details registered until it is dropped.
#[derive(Debug)]
pub struct Introduced(Arc<Introductions>, Key);

impl Introduced {
    pub fn new(all: Arc<Introductions>, key: Key, about: About) -> Introduced {
        all.0.lock().insert(key.clone(), about);
        Introduced(all, key)
    }
}

impl Drop for Introduced {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_stream_is_believed_for_as_long_as_it_lasts() {
        let all = Arc::new(Introductions::default());
        let (group, w1) = (NodeGroup::new("trade").unwrap(), Identity::new("w1").unwrap());
        let said = |stream, pid| {
            let about = About { pid, ..About::default() };
            Introduced::new(Arc::clone(&all), (group.clone(), w1.clone(), stream), about)
        };
        let pid = || all.of(&group, &w1).map(|about| about.pid);
        let (old, new) = (said(1, 10), said(2, 20));
        assert_eq!(pid(), Some(20));
        drop(new);
        assert_eq!(pid(), Some(10));
        drop(old);
        assert_eq!(pid(), None);
    }
}
