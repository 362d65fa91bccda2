//! `raftsman cluster recover`: starts a new cluster from one node after a majority has lost its data.

use std::path::PathBuf;

use anyhow::Context as _;
use raftsman_domain::shell_command::shell_word;
use raftsman_domain::{Clock, SystemClock};
use raftsman_jobtracker::backup::{RecoverError, Recovery, RecoveryImpact};
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::fencing_floor::FencingFloor;
use super::common::output::{Row, Shape, column, print_stderr};
use super::jobtracker::{Settings, host_name};

#[derive(Debug, clap::Args)]
pub(super) struct Recover {
    /// Data directory (node.data_dir) of the stopped JobTracker to recover from
    #[arg(long, default_value = "/var/lib/raftsman", value_name = "DIRECTORY")]
    data_dir: PathBuf,
    /// Confirm the recovery and its data loss by passing the id of the old cluster
    #[arg(long, value_name = "CLUSTER")]
    yes: Option<String>,
    #[command(flatten)]
    floor: FencingFloor,
}

impl Recover {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let data_dir = self.data_dir.display().to_string();
        // Only the TLS settings are used, so an invalid configuration does not prevent a recovery.
        let options = Settings::default().load().ok().map(|loaded| loaded.config.node_options(&host_name()));
        let recovery = match Recovery::prepare_with(&self.data_dir, options.as_ref()).await {
            Err(error @ RecoverError::MajorityAvailable { .. }) => {
                return Err(Failure::Conflict(error.to_string()));
            }
            recovery => recovery.with_context(|| format!("cannot recover from {data_dir}"))?,
        };
        let lost = recovery.impact();
        print_stderr(warning(&lost, recovery.damage()));
        let Some(typed) = self.yes else {
            print_stderr(format_args!(
                "nothing was changed; to recover, run: raftsman cluster recover --data-dir \
                 {}{} --yes {}",
                shell_word(&data_dir),
                self.floor.to_argument(),
                lost.cluster_id
            ));
            return print(global, &lost, "");
        };
        if typed != lost.cluster_id {
            let problem = format!("is {typed:?}, but the node belongs to cluster {}", lost.cluster_id);
            return Err(Failure::usage("--yes", problem));
        }
        let cluster_id = recovery
            .begin(self.floor.at(SystemClock.wall()))
            .await
            .context("the recovery did not complete; run the command again")?;
        print_stderr(format_args!(
            "start {} now, then add other nodes with empty data directories",
            lost.node
        ));
        print_stderr("if you use an outbox, move its claim to the new cluster with `raftsman outbox claim`");
        print_stderr(
            "overdue at-most-once jobs and jobs that wait for a signal are held for review; see `raftsman job list --held`",
        );
        print(global, &lost, &cluster_id)
    }
}

fn warning(lost: &RecoveryImpact, damage: Option<&str>) -> String {
    let summary = format!(
        "{} has the data of cluster {} up to term {} and log index {}, written at {}",
        lost.node, lost.cluster_id, lost.last_term, lost.last_index, lost.time
    );
    let others = lost.others.join(", ");
    let summary = match damage {
        Some(damage) => {
            format!("{summary}. Its files are damaged ({damage}), and any later entries are unreadable")
        }
        None if others.is_empty() => {
            return format!("{summary}. It is the only node and can be started without recovery.");
        }
        None => summary,
    };
    if others.is_empty() {
        return format!("{summary}.");
    }
    format!(
        "{summary}. Later changes that only the other nodes acknowledged will be lost, and running \
         jobs may run twice.\nEmpty the data directories of {others} before you reuse those hosts. With \
         the old data, they stop at startup only if they can reach the new cluster."
    )
}

fn print(global: &GlobalOptions, lost: &RecoveryImpact, cluster_id: &str) -> CommandResult {
    let cells = vec![
        lost.node.clone(),
        lost.last_term.to_string(),
        lost.last_index.to_string(),
        lost.others.join(","),
        lost.cluster_id.clone(),
        cluster_id.into(),
    ];
    let columns = [
        column("NODE"),
        column("TERM"),
        column("INDEX"),
        column("REMOVED_NODES"),
        column("CLUSTER"),
        column("NEW_CLUSTER"),
    ];
    let json = json!({
        "node": lost.node, "term": lost.last_term, "index": lost.last_index, "time": lost.time.to_string(), "given_up": lost.others,
        "cluster_id": lost.cluster_id, "new_cluster_id": cluster_id,
    });
    Ok(global.output().print(Shape::One, &columns, &[Row { id: lost.cluster_id.clone(), cells, json }])?)
}
