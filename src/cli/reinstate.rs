//! `raftsman cluster reinstate`: lets a node serve again that has stopped because of a recovery.

use std::path::PathBuf;

use anyhow::Context as _;
use raftsman_domain::shell_command::shell_word;
use raftsman_jobtracker::backup::SupersededNode;

use super::common::failure::{CommandResult, Failure};
use super::common::output::print_stderr;

#[derive(Debug, clap::Args)]
pub(super) struct Reinstate {
    /// Data directory (node.data_dir) of the JobTracker that does not start
    #[arg(long, default_value = "/var/lib/raftsman", value_name = "DIRECTORY")]
    data_dir: PathBuf,
    /// Confirm that the recovered cluster has run no jobs by passing its id
    #[arg(long, value_name = "CLUSTER")]
    yes: Option<String>,
}

impl Reinstate {
    pub(super) fn run(self) -> CommandResult {
        let data_dir = self.data_dir.display().to_string();
        let failed = || format!("cannot reinstate the node in {data_dir}");
        let Some(node) = SupersededNode::open(&self.data_dir).with_context(failed)? else {
            let problem = "this node has not stopped because of a recovery, so nothing was changed";
            return Err(Failure::Conflict(problem.into()));
        };
        let (cluster_id, name) = (node.successor.cluster_id.clone(), node.successor.node.clone());
        match self.yes {
            None => print_stderr(format_args!(
                "this node has stopped because of cluster {cluster_id} on {name}. If that cluster has run jobs, empty this \
                 node and add it there. Reinstating it would lose those jobs' results, run at-most-once jobs again, and lower the \
                 fencing tokens.\nnothing was changed; to reinstate, run: raftsman cluster reinstate --data-dir {} --yes {cluster_id}",
                shell_word(&data_dir)
            )),
            Some(typed) if typed != cluster_id => {
                return Err(Failure::usage(
                    "--yes",
                    format!("is {typed:?}, but the recovered cluster is {cluster_id}"),
                ));
            }
            Some(_) => {
                node.reinstate().with_context(failed)?;
                print_stderr(format_args!(
                    "stop {name} and empty its data directory, and then start this node"
                ));
            }
        }
        Ok(())
    }
}
