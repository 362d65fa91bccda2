//! `raftsman feedback`: lists, receives, retries and drops feedback, the run results that are delivered to
//! JobClients.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::{Subcommand, ValueEnum};
use pb::feedback_selection::Which;
use raftsman_client::{Feedback, JobClient};
use raftsman_protocol::pb;
use raftsman_tasktracker::shutdown_signal;
use tokio::sync::Notify;

use super::GlobalOptions;
use super::common::connect::{clients, new_idempotency};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject, Record, enum_name};
use super::common::output::row_spool::RowSpool;
use super::common::output::{Column, Row, Shape, column, wide};
use super::common::pagination::Limit;
use super::interruptible;

/// The maximum page size that the cluster allows.
const PAGE_SIZE: i32 = 1_000;
/// The maximum number of runs in one request.
const SELECTED_MAX: usize = 1_000;

/// Manage feedback: run results that are delivered to JobClients
#[derive(Debug, clap::Args)]
pub(super) struct FeedbackCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// List JobClient groups with their feedback counters
    ///
    /// A nonzero DROPPED or EXPIRED count means that feedback was lost and needs investigation.
    ///
    /// Example:
    ///   raftsman feedback groups
    #[command(verbatim_doc_comment)]
    Groups,
    /// List a group's unacknowledged feedback and dead letters
    ///
    /// Examples:
    ///   raftsman feedback list shop
    ///   raftsman feedback list shop --state dead -o json
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List {
        /// Node group of the JobClients
        group: String,
        /// Only feedback in this state
        #[arg(long, value_enum, ignore_case = true)]
        state: Option<State>,
    },
    /// Receive a group's feedback and print one JSON object per line
    ///
    /// Printed feedback is acknowledged, so no other JobClient in the group receives it. The
    /// command runs until it is interrupted or reaches --count.
    ///
    /// Examples:
    ///   raftsman feedback listen shop
    ///   raftsman feedback listen shop --count 1
    #[command(verbatim_doc_comment)]
    Listen {
        /// Node group of the JobClients
        group: String,
        /// Exit after receiving this many items
        #[arg(long, value_name = "COUNT")]
        count: Option<u64>,
    },
    /// Redeliver feedback now and reset its delivery attempts
    ///
    /// Examples:
    ///   raftsman feedback retry shop 42.0/0 42.1/0
    ///   raftsman feedback retry shop --dead
    #[command(verbatim_doc_comment)]
    Retry(Selection),
    /// Discard feedback without delivering it; it is counted as discarded
    ///
    /// Examples:
    ///   raftsman feedback drop shop 42.0/0
    ///   raftsman feedback drop shop --dead
    #[command(verbatim_doc_comment)]
    Drop(Selection),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum State {
    /// Waiting for a JobClient or for the next delivery attempt
    Pending,
    /// Out of delivery attempts; an operator must retry or drop it
    Dead,
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// Node group of the JobClients
    group: String,
    /// Ids of the runs whose feedback to select, such as 42.0/0
    #[arg(value_name = "RUN", required_unless_present_any = ["dead", "pending"])]
    runs: Vec<String>,
    /// Select all dead letters
    #[arg(long, conflicts_with_all = ["runs", "pending"])]
    dead: bool,
    /// Select all pending feedback
    #[arg(long, conflicts_with = "runs")]
    pending: bool,
    /// With --dead or --pending: list the selected feedback and change nothing
    #[arg(long, conflicts_with = "runs")]
    dry_run: bool,
}

impl FeedbackCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Groups => interruptible(groups(global)).await,
            Subcommands::List { group, state } => interruptible(list(global, group, state)).await,
            Subcommands::Listen { group, count } => listen(global, group, count).await,
            Subcommands::Retry(selection) | Subcommands::Drop(selection) if selection.dry_run => {
                let state = if selection.dead { State::Dead } else { State::Pending };
                interruptible(list(global, selection.group, Some(state))).await
            }
            Subcommands::Retry(selection) => interruptible(selection.retry(global)).await,
            Subcommands::Drop(selection) => interruptible(selection.drop(global)).await,
        }
    }
}

async fn groups(global: &GlobalOptions) -> CommandResult {
    let columns = [
        column("GROUP"),
        column("PENDING"),
        column("DEAD"),
        column("ACKNOWLEDGED"),
        column("DROPPED"),
        column("EXPIRED"),
        wide("DISCARDED"),
        wide("FAILED"),
        wide("CREATED"),
    ];
    let client = global.connect.client().await?;
    let call = async |via, request| clients(via).list_feedback_groups(request).await;
    let response = client.read(pb::ListFeedbackGroupsRequest { consistency: 0 }, call).await?;
    let rows: Vec<_> = response.groups.iter().map(group_row).collect();
    Ok(global.output().print(Shape::Many, &columns, &rows)?)
}

fn group_row(group: &pb::FeedbackGroup) -> Row<JsonObject> {
    let counts = [
        group.pending,
        group.dead,
        group.heard,
        group.dropped,
        group.expired,
        group.discarded,
        group.failed,
        group.made,
    ];
    let counts = counts.iter().map(ToString::to_string);
    Row {
        id: group.node_group.clone(),
        cells: std::iter::once(group.node_group.clone()).chain(counts).collect(),
        json: json::to_json(group),
    }
}

const COLUMNS: [Column; 8] = [
    column("RUN"),
    column("TASK_ID"),
    column("STATE"),
    column("FEEDBACK"),
    column("ATTEMPTS"),
    column("SINCE"),
    wide("NODE_GROUP"),
    wide("HANDLER_ERROR"),
];

async fn list(global: &GlobalOptions, node_group: String, state: Option<State>) -> CommandResult {
    let client = global.connect.client().await?;
    let state = match state {
        None => pb::FeedbackState::Unspecified,
        Some(State::Pending) => pb::FeedbackState::Pending,
        Some(State::Dead) => pb::FeedbackState::Dead,
    };
    let mut request = pb::ListFeedbackRequest {
        node_group,
        state: state.into(),
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut rows = RowSpool::new(global.output(), &COLUMNS, &Limit::default().or_all());
    loop {
        let call = async |via, request| clients(via).list_feedback(request).await;
        let page = client.read(request.clone(), call).await.map_err(Failure::from)?;
        page.feedback.iter().try_for_each(|stored| rows.push(&row(stored)))?;
        if page.next_page_token.is_empty() {
            return Ok(rows.print()?);
        }
        request.page_token = page.next_page_token;
    }
}

fn row(stored: &pb::StoredFeedback) -> Row<JsonObject> {
    let feedback = stored.feedback.clone().unwrap_or_default();
    let waits_for = enum_name(stored.state().as_str_name(), "FEEDBACK_STATE_");
    Row {
        id: feedback.run_id.clone(),
        cells: vec![
            feedback.run_id.clone(),
            feedback.task_id.clone(),
            enum_name(feedback.state().as_str_name(), "RUN_STATE_").into(),
            waits_for.into(),
            stored.tries.to_string(),
            json::time(stored.since_time),
            feedback.node_group.clone(),
            stored.handler_error.clone(),
        ],
        json: json::to_json(stored),
    }
}

async fn listen(global: &GlobalOptions, group: String, count: Option<u64>) -> CommandResult {
    let client: JobClient = interruptible_client(global).await?;
    let (done, received) = (Arc::new(Notify::new()), Arc::new(AtomicU64::new(0)));
    let last = Arc::clone(&done);
    let print = move |feedback: Feedback| {
        let outcome = print_line(&feedback, count, &received, &last);
        std::future::ready(outcome)
    };
    // With --count, handle one item at a time so that the count is exact.
    let listen = client.listen(group, print).concurrency(if count.is_some() { 1 } else { 16 });
    let until = async {
        tokio::select! {
            () = shutdown_signal() => {}
            () = done.notified() => {}
        }
    };
    Ok(listen.stop_when_denied().run_until(until).await?)
}

async fn interruptible_client(global: &GlobalOptions) -> Result<JobClient, Failure> {
    tokio::select! {
        client = global.connect.client() => client,
        () = shutdown_signal() => Err(Failure::Interrupted),
    }
}

/// Prints one item. An error leaves the item unacknowledged, so that it is delivered again.
fn print_line(
    feedback: &Feedback,
    count: Option<u64>,
    received: &AtomicU64,
    done: &Notify,
) -> Result<(), io::Error> {
    if count.is_some_and(|count| received.load(Ordering::Relaxed) >= count) {
        return Err(io::Error::other("the listener reached its --count limit"));
    }
    let line = serde_json::to_string(&json::to_json(feedback.message()))? + "\n";
    let mut out = io::stdout().lock();
    let printed = out.write_all(line.as_bytes()).and_then(|()| out.flush());
    let all = received.fetch_add(1, Ordering::Relaxed) + 1;
    if printed.is_err() || count.is_some_and(|count| all >= count) {
        done.notify_one();
    }
    printed
}

impl Selection {
    async fn retry(self, global: &GlobalOptions) -> CommandResult {
        let (node_group, selection) = self.into_request()?;
        let client = global.connect.client().await?;
        let request = pb::RetryFeedbackRequest { node_group, selection, idempotency: new_idempotency() };
        let call = async |via, request| clients(via).retry_feedback(request).await;
        let response = client.call(request, call).await?;
        print_count(global, column("RETRIED"), &response, response.moved)
    }

    async fn drop(self, global: &GlobalOptions) -> CommandResult {
        let (node_group, selection) = self.into_request()?;
        let client = global.connect.client().await?;
        let request = pb::DropFeedbackRequest { node_group, selection, idempotency: new_idempotency() };
        let call = async |via, request| clients(via).drop_feedback(request).await;
        let response = client.call(request, call).await?;
        print_count(global, column("DROPPED"), &response, response.moved)
    }

    fn into_request(self) -> Result<(String, Option<pb::FeedbackSelection>), Failure> {
        if self.runs.len() > SELECTED_MAX {
            return Err(Failure::usage("RUN", format!("has {} runs; the maximum is 1,000", self.runs.len())));
        }
        let which = match (self.dead, self.pending) {
            (true, _) => Which::Dead(pb::AllDead {}),
            (_, true) => Which::Pending(pb::AllPending {}),
            (false, false) => Which::Runs(pb::FeedbackRuns { run_ids: self.runs }),
        };
        Ok((self.group, Some(pb::FeedbackSelection { which: Some(which) })))
    }
}

fn print_count(global: &GlobalOptions, heading: Column, response: &impl Record, count: u64) -> CommandResult {
    let row = Row { id: count.to_string(), cells: vec![count.to_string()], json: json::to_json(response) };
    Ok(global.output().print(Shape::One, &[heading], &[row])?)
}
