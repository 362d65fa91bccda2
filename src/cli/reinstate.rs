//! `raftsman cluster reinstate`: lets a node serve again that has stopped because of a recovery.

use std::path::PathBuf;

use anyhow::Context as _;
use raftsman_jobtracker::backup::reinstate;

use super::common::failure::{CommandResult, Failure};
use super::common::output::print_stderr;

#[derive(Debug, clap::Args)]
pub(super) struct Reinstate {
    /// Data directory (node.data_dir) of the JobTracker that does not start
    #[arg(long, default_value = "/var/lib/raftsman", value_name = "DIRECTORY")]
    data_dir: PathBuf,
}

impl Reinstate {
    pub(super) fn run(self) -> CommandResult {
        let data_dir = self.data_dir.display();
        let found =
            reinstate(&self.data_dir).with_context(|| format!("cannot reinstate the node in {data_dir}"))?;
        let Some(successor) = found else {
            return Err(Failure::Conflict(
                "this node has not stopped because of a recovery, so nothing was changed".into(),
            ));
        };
        print_stderr(format_args!(
            "this node now ignores cluster {} on {}; stop that cluster before you start this node, or both run the same jobs",
            successor.cluster_id, successor.node
        ));
        Ok(())
    }
}
