//! Negative controls: test runs that disable a mechanism on which a guarantee depends. The checker must
//! report a violation; otherwise the checker or the nemesis is ineffective.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;

use crate::cluster::topology::Cluster;
use crate::generator::schedule::{FaultTarget, PlannedFault};
use crate::host::disk::text;
use crate::host::system_command::run;
use crate::nemesis::Nemesis;

const LIBRARIES: [&str; 2] =
    ["/usr/lib/x86_64-linux-gnu/libeatmydata.so", "/usr/lib/aarch64-linux-gnu/libeatmydata.so"];
/// The interval of the simulated background writeback. A real kernel writes back every 5 to 30 s.
const WRITE_BACK_EVERY: Duration = Duration::from_secs(2);

/// The mechanism that a negative control disables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum NegativeControl {
    /// JobTrackers acknowledge writes without fsync, and every power loss affects all of them at once.
    NoFsync,
}

impl NegativeControl {
    pub(crate) fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self)
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns the environment variables for the JobTrackers.
    ///
    /// # Errors
    /// If libeatmydata is not installed.
    pub(crate) fn environment(self) -> anyhow::Result<Vec<(String, String)>> {
        match self {
            NegativeControl::NoFsync => {
                let library = LIBRARIES.into_iter().find(|library| Path::new(library).exists());
                let library = library.context("libeatmydata is not installed (Debian: eatmydata)")?;
                Ok(vec![("LD_PRELOAD".into(), library.into())])
            }
        }
    }

    /// Makes every power loss affect all nodes, because the others would repair a single node that lost data.
    pub(crate) fn aim(self, plans: &mut [PlannedFault]) {
        plans
            .iter_mut()
            .filter(|plan| plan.nemesis == Nemesis::Power)
            .for_each(|plan| plan.aim = FaultTarget::All);
    }
}

/// Removes the sync record of a JobTracker that runs without fsync. It could be ahead of the log, and the node would then wait
/// for a repair instead of losing the jobs that the checkers must miss.
pub(crate) fn remove_sync_record(env: &[(String, String)], data: &Path) {
    if env.iter().any(|(_, value)| LIBRARIES.contains(&value.as_str())) {
        // The file does not exist before the first start.
        let _ = std::fs::remove_file(data.join("synced"));
    }
}

/// Writes the disks back periodically. Otherwise a power loss would erase a whole node instead of its latest
/// writes.
pub(crate) fn write_back(cluster: &Arc<Cluster>) {
    let cluster = Arc::clone(cluster);
    tokio::spawn(async move {
        loop {
            for node in &cluster.nodes {
                // This fails during a power loss.
                let _ = run(&["sync", "-f", text(node.disk.mount())]).await;
            }
            sleep(WRITE_BACK_EVERY).await;
        }
    });
}
