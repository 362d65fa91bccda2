//! Commands that limit dispatch: `group pause|resume` and `tasktracker drain|undrain|concurrency`.

use std::time::Duration;

use raftsman_client::JobClient;
use raftsman_protocol::pb;

use super::GlobalOptions;
use super::common::connect::{new_idempotency, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, Record};
use super::common::output::{Row, Shape, column, print_stderr};
use super::group::warn_if_unknown;

/// The polling interval of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Stop dispatching a node group's jobs until the group is resumed
///
/// Running jobs continue. Runs that become due stay queued until the group is resumed. They do
/// not count as misfires, but --start-deadline still applies. The pause survives failovers and
/// restarts. Pausing a group that does not exist yet succeeds with a warning.
///
/// Example:
///   raftsman group pause trade --reason 'exchange is down'
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Pause {
    /// Node group to pause
    #[arg(value_name = "GROUP")]
    group: String,
    /// Reason for the pause, shown with every job that is waiting because of it
    #[arg(long, default_value = "")]
    reason: String,
}

/// Resume dispatching a paused node group's jobs
///
/// Example:
///   raftsman group resume trade
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Resume {
    /// Node group to resume
    #[arg(value_name = "GROUP")]
    group: String,
}

/// Stop dispatching new jobs to a TaskTracker until it is undrained
///
/// Running jobs continue. The drain survives reconnects and restarts, and can be set while the
/// TaskTracker is offline.
///
/// Examples:
///   raftsman tasktracker drain w1 --reason 'new disk' --wait
///   raftsman tasktracker drain w1 -g trade --exit --wait
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Drain {
    #[command(flatten)]
    selector: TaskTrackerSelector,
    /// Reason for the drain, shown with the TaskTracker
    #[arg(long, default_value = "")]
    reason: String,
    /// Make the TaskTracker process exit once it is idle; it stays drained after a restart
    #[arg(long = "exit", alias = "and-leave")]
    and_leave: bool,
    /// Wait until the TaskTracker is idle or, with --exit, offline
    #[arg(long)]
    wait: bool,
}

/// Resume dispatching jobs to a drained TaskTracker
///
/// Example:
///   raftsman tasktracker undrain w1
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Undrain {
    #[command(flatten)]
    selector: TaskTrackerSelector,
}

/// Set how many jobs a TaskTracker runs at once
///
/// Lowering the value does not interrupt running jobs; it takes effect as they finish. The
/// value survives reconnects and restarts until you reset it.
///
/// Examples:
///   raftsman tasktracker concurrency w1 16
///   raftsman tasktracker concurrency w1 --reset
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct SetConcurrency {
    #[command(flatten)]
    selector: TaskTrackerSelector,
    /// Maximum number of concurrent executions, from 1 to 4096
    #[arg(value_name = "COUNT", required_unless_present = "reset", conflicts_with = "reset")]
    slots: Option<u32>,
    /// Return to the TaskTracker's own concurrency setting
    #[arg(long)]
    reset: bool,
}

/// The TaskTracker that a command applies to.
#[derive(Clone, Debug, clap::Args)]
struct TaskTrackerSelector {
    /// Identity of the TaskTracker; see `raftsman tasktracker list`
    #[arg(value_name = "IDENTITY")]
    identity: String,
    /// Node group of the TaskTracker; required if several groups use the same identity
    #[arg(
        short = 'g',
        long = "node-group",
        visible_alias = "group",
        value_name = "GROUP",
        default_value = ""
    )]
    node_group: String,
}

/// Returns `user@host` for the caller, leaving out any part that is unknown.
fn caller_name() -> String {
    let user = std::env::var("USER").unwrap_or_default();
    let host = hostname::get().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
    let caller_name = match (user.is_empty(), host.is_empty()) {
        (false, false) => format!("{user}@{host}"),
        _ => user + &host,
    };
    caller_name.chars().filter(|c| !c.is_control()).take(100).collect()
}

fn print(
    global: &GlobalOptions,
    response: &impl Record,
    name: &str,
    outcome: &str,
    hold: Option<&pb::Hold>,
) -> CommandResult {
    let hold = hold.cloned().unwrap_or_default();
    let since = json::time(hold.since_time);
    let json =
        json::to_json(response).with("name", name).with("outcome", outcome).with("since", since.as_str());
    let json = json.with("by", hold.by.as_str()).with("reason", hold.reason.as_str());
    let cells = vec![name.into(), outcome.into(), since, hold.by, hold.reason];
    let columns = [column("NAME"), column("OUTCOME"), column("SINCE"), column("BY"), column("REASON")];
    Ok(global.output().print(Shape::One, &columns, &[Row { id: name.into(), cells, json }])?)
}

impl Pause {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let request = pb::PauseGroupRequest {
            node_group: self.group.clone(),
            by: caller_name(),
            reason: self.reason,
            idempotency: new_idempotency(),
        };
        let response =
            client.call(request, async |via, request| nodes(via).pause_group(request).await).await?;
        let outcome = if response.changed { "PAUSED" } else { "ALREADY_PAUSED" };
        warn_if_unknown(&client, &self.group).await;
        print(global, &response, &self.group, outcome, response.hold.as_ref())
    }
}

impl Resume {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let request =
            pb::ResumeGroupRequest { node_group: self.group.clone(), idempotency: new_idempotency() };
        let response =
            client.call(request, async |via, request| nodes(via).resume_group(request).await).await?;
        let outcome = if response.changed { "RESUMED" } else { "NOT_PAUSED" };
        warn_if_unknown(&client, &self.group).await;
        print(global, &response, &self.group, outcome, None)
    }
}

impl Drain {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let TaskTrackerSelector { identity, node_group } = self.selector;
        let request = pb::DrainTaskTrackerRequest {
            identity: identity.clone(),
            node_group,
            by: caller_name(),
            reason: self.reason,
            leave: self.and_leave,
            idempotency: new_idempotency(),
        };
        let call = async |via, request| nodes(via).drain_task_tracker(request).await;
        let response = client.call(request, call).await?;
        let outcome = if response.changed { "DRAINED" } else { "ALREADY_DRAINED" };
        if self.wait {
            wait_until_idle(&client, &identity, &response.node_group, self.and_leave).await?;
        }
        print(global, &response, &identity, outcome, response.hold.as_ref())
    }
}

/// Polls until the TaskTracker is offline or, unless it is going to exit, idle.
async fn wait_until_idle(
    client: &JobClient,
    identity: &str,
    node_group: &str,
    will_exit: bool,
) -> CommandResult {
    let mut last_reported = None;
    loop {
        let request = pb::ListNodesRequest {
            r#type: pb::NodeType::Tasktracker.into(),
            node_group: node_group.to_owned(),
            identity: identity.to_owned(),
            ..Default::default()
        };
        let call = async |via, request| nodes(via).list_nodes(request).await;
        let page = client.read(request, call).await.map_err(Failure::from)?;
        let Some(node) = page.nodes.into_iter().next().filter(|node| node.online) else { return Ok(()) };
        if node.executing == 0 && !will_exit {
            return Ok(());
        }
        if last_reported.replace(node.executing) != Some(node.executing) {
            print_stderr(format!("waiting for {} running executions on {identity}", node.executing));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Undrain {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let TaskTrackerSelector { identity, node_group } = self.selector;
        let request = pb::UndrainTaskTrackerRequest {
            identity: identity.clone(),
            node_group,
            idempotency: new_idempotency(),
        };
        let call = async |via, request| nodes(via).undrain_task_tracker(request).await;
        let response = client.call(request, call).await?;
        let outcome = if response.changed { "UNDRAINED" } else { "NOT_DRAINED" };
        print(global, &response, &identity, outcome, None)
    }
}

impl SetConcurrency {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let TaskTrackerSelector { identity, node_group } = self.selector;
        let request = pb::SetSlotsRequest {
            identity: identity.clone(),
            node_group,
            slots: self.slots,
            idempotency: new_idempotency(),
        };
        let call = async |via, request| nodes(via).set_slots(request).await;
        let response = client.call(request, call).await?;
        let outcome = if response.changed { "SET" } else { "AS_BEFORE" };
        print_stderr(format!("the concurrency of {identity} is {}", response.slots));
        print(global, &response, &identity, outcome, None)
    }
}
