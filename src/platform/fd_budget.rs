//! Divides a JobTracker's file descriptor limit between its databases, peers and clients.
//!
//! A database that cannot open a file stops the node, and a node that cannot reach its peers drops out of the
//! cluster. Both therefore get a reserved share that clients cannot use, however low the limit is.

use rustix::process::{Resource, getrlimit};

/// The maximum number of file descriptors for each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileShares {
    /// Open files of the log database.
    pub log: u64,
    /// Open files of each generation of the state database. Up to three are open while a snapshot is received
    /// and inspected.
    pub state: u64,
    /// Connections from other JobTrackers.
    pub peers: u64,
    /// Connections from clients and TaskTrackers.
    pub clients: u64,
}

/// The reserve for listeners, locks, pipes, outgoing connections and files that are being copied.
const OTHER_FILES: u64 = 64;

impl FileShares {
    /// Returns the shares for this process's current limit.
    pub fn now() -> FileShares {
        FileShares::of(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    /// Returns the shares for the given limit. With a low limit, the databases keep fewer files open, which
    /// only makes them slower.
    pub fn of(limit: u64) -> FileShares {
        let part = |divisor: u64, enough: u64| (limit / divisor).min(enough);
        let (log, state, peers) = (part(16, 256), part(8, 512), part(16, 256));
        let own = log + 3 * state + peers + OTHER_FILES;
        FileShares { log, state, peers, clients: limit.saturating_sub(own) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_reserves_descriptors_at_any_limit() {
        assert_eq!(FileShares::of(1_024), FileShares { log: 64, state: 128, peers: 64, clients: 448 });
        assert_eq!(FileShares::of(65_536), FileShares { log: 256, state: 512, peers: 256, clients: 63_424 });
        for limit in [256, 1_024, 4_096, 1 << 20] {
            let FileShares { log, state, peers, clients } = FileShares::of(limit);
            assert_eq!(log + 3 * state + peers + clients + OTHER_FILES, limit);
        }
    }
}
