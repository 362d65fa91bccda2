//! Commands that limit dispatch: `group pause|resume` and `tasktracker drain|undrain|concurrency`.

use std::time::Duration;

use raftsman_client::JobClient;
use raftsman_protocol::pb;

use super::GlobalOptions;
use super::common::connect::{new_idempotency, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, Record};
use super::common::output::{Row, Shape, column, print_stderr, printable, warn};
use super::common::pause::{PauseEndFlags, caller_name, describe_for_group, warn_of_longer_pause};
use super::group::warn_if_unknown_with_hint;

/// The polling interval of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The name under which `--all` prints its result.
const ALL_GROUPS: &str = "*";

/// Stop dispatching a node group's jobs until the group is resumed
///
/// Running jobs continue. Runs that become due stay queued until the group is resumed. They do
/// not count as misfires, but --start-deadline still applies. The pause survives failovers and
/// restarts. Pausing a group that does not exist yet succeeds with a warning.
///
/// By default, only the first occurrence of a schedule waits, and the later ones are skipped.
///
/// A second pause can only lengthen the first: the later end applies, and a pause without an end
/// removes it.
///
/// Examples:
///   raftsman group pause trade --reason 'exchange is down'
///   raftsman group pause trade --for 2h
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Pause {
    /// Node group to pause
    #[arg(value_name = "GROUP", required_unless_present = "all", conflicts_with = "all")]
    group: Option<String>,
    /// Pause every node group, including those that are created later; needs a token without a scope
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    end: PauseEndFlags,
    /// Reason for the pause, shown with every job that is waiting because of it
    #[arg(long, default_value = "")]
    reason: String,
}

/// Resume dispatching a paused node group's jobs
///
/// Naming a group lifts its own pause, and takes it out of a pause of all groups.
///
/// Examples:
///   raftsman group resume trade
///   raftsman group resume --all
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Resume {
    /// Node group to resume
    #[arg(value_name = "GROUP", required_unless_present = "all", conflicts_with = "all")]
    group: Option<String>,
    /// Lift only the pause of `group pause --all`; the pauses of single groups remain
    #[arg(long)]
    all: bool,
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
    #[arg(long = "exit")]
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
    let mut cells = vec![name.into(), outcome.into(), since, hold.by, hold.reason];
    let mut columns =
        vec![column("NAME"), column("OUTCOME"), column("SINCE"), column("BY"), column("REASON")];
    if hold.until_time.is_some() {
        cells.push(json::time(hold.until_time));
        columns.push(column("UNTIL"));
    }
    Ok(global.output().print(Shape::One, &columns, &[Row { id: name.into(), cells, json }])?)
}

impl Pause {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let (by, reason, idempotency) = (caller_name(), self.reason, new_idempotency());
        let end = self.end.resolve()?;
        let outcome = |changed: bool, hold: Option<&pb::Hold>, target: &str| {
            if !changed && end.is_some() {
                warn_of_longer_pause(
                    hold.and_then(|hold| hold.until_time),
                    &format!("raftsman group resume {target}"),
                );
            }
            if changed { "PAUSED" } else { "ALREADY_PAUSED" }
        };
        let Some(group) = self.group else {
            let request = pb::PauseAllGroupsRequest { by, reason, end, idempotency, silence_alarms: false };
            let response =
                client.call(request, async |via, request| nodes(via).pause_all_groups(request).await).await?;
            let hold = response.hold.as_ref();
            return print(global, &response, ALL_GROUPS, outcome(response.changed, hold, "--all"), hold);
        };
        let request = pb::PauseGroupRequest { node_group: group.clone(), by, reason, idempotency, end };
        let response =
            client.call(request, async |via, request| nodes(via).pause_group(request).await).await?;
        warn_if_unknown_with_hint(&client, &group, hint_at_all("pause", &group)).await;
        let hold = response.hold.as_ref();
        print(global, &response, &group, outcome(response.changed, hold, &group), hold)
    }
}

impl Resume {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let outcome = |changed: bool| if changed { "RESUMED" } else { "NOT_PAUSED" };
        let Some(group) = self.group else {
            let request = pb::ResumeAllGroupsRequest {
                by: caller_name(),
                idempotency: new_idempotency(),
                unsilence_alarms: false,
            };
            let response = client
                .call(request, async |via, request| nodes(via).resume_all_groups(request).await)
                .await?;
            warn_of_remaining_pauses(&client, "").await;
            return print(global, &response, ALL_GROUPS, outcome(response.changed), None);
        };
        let request = pb::ResumeGroupRequest { node_group: group.clone(), idempotency: new_idempotency() };
        let response =
            client.call(request, async |via, request| nodes(via).resume_group(request).await).await?;
        warn_if_unknown_with_hint(&client, &group, hint_at_all("resume", &group)).await;
        warn_of_remaining_pauses(&client, &group).await;
        print(global, &response, &group, outcome(response.changed), None)
    }
}

/// Suggests `--all` for a name that was probably meant as every node group.
fn hint_at_all(command: &str, group: &str) -> Option<String> {
    (group.eq_ignore_ascii_case("all") || group == ALL_GROUPS)
        .then(|| format!("to {command} every node group, run `raftsman group {command} --all`"))
}

/// Names the groups that are still paused: this one or, if the name is empty, any. A failed lookup is ignored, because the
/// command has succeeded.
async fn warn_of_remaining_pauses(client: &JobClient, node_group: &str) {
    let request = pb::ListNodeGroupsRequest { node_group: node_group.to_owned(), ..Default::default() };
    let listed = client.read(request, async |via, request| nodes(via).list_node_groups(request).await).await;
    for group in listed.map(|listed| listed.node_groups).unwrap_or_default() {
        if let Some(hold) = &group.paused {
            warn(format_args!(
                "node group {} is still paused {}",
                group.name,
                printable(&describe_for_group(hold))
            ));
        }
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

/// Polls until the TaskTracker has no executions, not even out of contact, and is offline if it is going to exit.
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
        let Some(node) = page.nodes.into_iter().next() else { return Ok(()) };
        if node.executing == 0 && !(will_exit && node.online) {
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
