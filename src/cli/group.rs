//! `raftsman group`: lists and deletes node groups. Pausing and resuming are in `dispatch_control`.

use clap::Subcommand;
use raftsman_client::JobClient;
use raftsman_domain::nearest_name;
use raftsman_protocol::pb;

use super::common::connect::{new_idempotency, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject};
use super::common::output::{Column, Row, Shape, column, print_stderr, warn, wide};
use super::common::pause::describe_for_group;
use super::{GlobalOptions, dispatch_control};

/// List, pause, resume and delete node groups
#[derive(Debug, clap::Args)]
pub(super) struct GroupCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// List node groups with their TaskTracker counts, queue sizes and pauses
    ///
    /// Examples:
    ///   raftsman group list
    ///   raftsman group list -g trade -o wide
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List {
        /// Only this node group
        #[arg(short = 'g', long, value_name = "GROUP")]
        node_group: Option<String>,
    },
    Pause(dispatch_control::Pause),
    Resume(dispatch_control::Resume),
    /// Delete a node group that has no active jobs, retained runs or online TaskTrackers
    ///
    /// Example:
    ///   raftsman group delete old-orders
    #[command(visible_alias = "rm", verbatim_doc_comment)]
    Delete {
        /// Node group to delete
        #[arg(value_name = "GROUP")]
        node_group: String,
    },
}

const COLUMNS: [Column; 21] = [
    column("NODE_GROUP"),
    column("ONLINE"),
    column("SLOTS"),
    column("WAITING"),
    column("READY"),
    column("EXECUTING"),
    column("CRON"),
    column("REPEAT"),
    column("FINISHED"),
    wide("OFFLINE"),
    wide("SUSPENDED"),
    wide("SUBMITTED"),
    wide("SUCCEEDED"),
    wide("FAILED"),
    wide("DEAD"),
    wide("CANCELLED"),
    wide("SKIPPED"),
    wide("RETRIED"),
    wide("RECLAIMED"),
    column("PAUSED"),
    column("SUSPENDED_SCHEDULES"),
];

impl GroupCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Pause(pause) => pause.run(global).await,
            Subcommands::Resume(resume) => resume.run(global).await,
            Subcommands::List { node_group } => {
                let client = global.connect.client().await?;
                let node_group = node_group.unwrap_or_default();
                let request = pb::ListNodeGroupsRequest { node_group, consistency: 0 };
                let call = async |via, request| nodes(via).list_node_groups(request).await;
                let found = client.read(request, call).await.map_err(Failure::from)?.node_groups;
                let rows: Vec<_> = found.iter().map(row).collect();
                Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
            }
            Subcommands::Delete { node_group } => {
                let client = global.connect.client().await?;
                let request =
                    pb::DeleteNodeGroupRequest { name: node_group.clone(), idempotency: new_idempotency() };
                let call = async |via, request| nodes(via).delete_node_group(request).await;
                client.call(request, call).await?;
                print_stderr(format_args!("deleted node group {node_group}"));
                Ok(())
            }
        }
    }
}

/// Warns if a node group has never had a job or a TaskTracker, which usually means that its name is misspelled.
///
/// The command's result does not depend on this, so a failed lookup is ignored.
pub(super) async fn warn_if_unknown(client: &JobClient, name: &str) {
    warn_if_unknown_with_hint(client, name, None).await;
}

/// Like [`warn_if_unknown`], but `hint` replaces the suggestion of a similar name.
pub(super) async fn warn_if_unknown_with_hint(client: &JobClient, name: &str, hint: Option<String>) {
    let call = async |via, request| nodes(via).list_node_groups(request).await;
    let Ok(listed) = client.read(pb::ListNodeGroupsRequest::default(), call).await else { return };
    // Pausing a group creates it, so being listed is not enough.
    let is_used = |group: &&pb::NodeGroup| {
        group.tasktrackers_online > 0
            || group.tasktrackers_offline > 0
            || group.counts.unwrap_or_default() != Default::default()
    };
    let used: Vec<&str> =
        listed.node_groups.iter().filter(is_used).map(|group| group.name.as_str()).collect();
    if !used.contains(&name) {
        let hint = hint
            .or_else(|| nearest_name(name, used).map(|near| format!("did you mean {near:?}?")))
            .unwrap_or_else(|| "see `raftsman group list`".to_owned());
        warn(format_args!(
            "node group {name:?} has no jobs and no TaskTrackers, so no such group is known; {hint}"
        ));
    }
}

fn row(group: &pb::NodeGroup) -> Row<JsonObject> {
    let counts = group.counts.unwrap_or_default();
    let numbers = [
        u64::from(group.tasktrackers_online),
        group.slots,
        counts.waiting,
        counts.ready,
        counts.executing,
        counts.cron,
        counts.repeat,
        counts.finished,
        u64::from(group.tasktrackers_offline),
        counts.suspended,
        counts.submitted,
        counts.succeeded,
        counts.failed,
        counts.dead,
        counts.cancelled,
        counts.skipped,
        counts.retried,
        counts.reclaimed,
    ];
    let mut cells = vec![group.name.clone()];
    cells.extend(numbers.iter().map(ToString::to_string));
    cells.push(group.paused.as_ref().map(describe_for_group).unwrap_or_default());
    cells.push(group.suspended_schedules.to_string());
    Row { id: group.name.clone(), cells, json: json::to_json(group) }
}
