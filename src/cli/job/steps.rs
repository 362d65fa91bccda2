//! `raftsman job steps`: shows the progress of a workflow, or lists the children of one step.

use clap::builder::NonEmptyStringValueParser;
use raftsman_client::JobClient;
use raftsman_domain::Millis;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{self, JsonObject};
use super::super::common::output::row_spool::RowSpool;
use super::super::common::output::{
    Column, Format, Row, Shape, column, print_stderr, printable, wide, write_raw,
};
use super::super::common::pagination::{Limit, page_size, wants_more};
use super::failure_report::error_line;
use super::shortened;
use super::step_tree::{
    Selection, StepTree, child_path, child_run_id, elapsed, get_steps, list_children, step_name,
};
use super::step_watch::watch;
use super::target::RunTarget;

/// Show the steps of a workflow with their progress, and why each one waits
///
/// A job id stands for the job's newest run. Nested workflows and the first failed or cancelled
/// children of a fan-out appear below their step. PROGRESS counts the children that succeeded.
///
/// --watch redraws the tree on a terminal. Otherwise it prints one line for each change or,
/// with -o json, one object per line. It exits 7 if the run does not succeed.
///
/// Examples:
///   raftsman job steps 42.0/3
///   raftsman job steps --task-id nightly-close -g finance --watch
///   raftsman job steps 42.0 --step settle --failed
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Steps {
    #[command(flatten)]
    target: RunTarget,
    /// Follow the run until it finishes
    #[arg(short, long, conflicts_with = "step")]
    watch: bool,
    /// Time limit for --watch; exits 4 if it is exceeded. Default: no limit
    #[arg(long, value_name = "DURATION", requires = "watch", conflicts_with = "step")]
    timeout: Option<Millis>,
    /// List the children of this step. Name a nested step as OUTER/INNER
    #[arg(long, value_name = "STEP", value_parser = NonEmptyStringValueParser::new())]
    step: Option<String>,
    /// Only the steps, or with --step the children, with failures or cancellations
    #[arg(long)]
    failed: bool,
    #[command(flatten)]
    limit: Limit,
}

const CHILD_COLUMNS: [Column; 9] = [
    column("INDEX"),
    column("RUN"),
    column("KEY"),
    column("STATE"),
    column("DURATION"),
    column("RESULT"),
    column("ERROR"),
    wide("ENDED"),
    wide("DECISION"),
];

impl Steps {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        if let Some(step) = &self.step {
            return self.print_children(&client, global, find_step(&client, &id, step).await?).await;
        }
        let selection = if self.failed { Selection::Failed } else { Selection::All };
        if self.watch {
            let watching = watch(&client, global, &id, selection);
            let Some(timeout) = self.timeout else { return watching.await };
            let exceeded = |_| Failure::StillPending(format!("{id} did not finish within {timeout}"));
            return tokio::time::timeout(timeout.into(), watching).await.map_err(exceeded)?;
        }
        let (tree, output) = (StepTree::read(&client, &id, selection).await?, global.output());
        if matches!(output.format, Format::Json | Format::Jsonl) {
            return Ok(output.print(Shape::One, &[], &[tree.json_row()])?);
        }
        write_raw(tree.table(output).as_bytes())?;
        let note = match selection {
            _ if !tree.lines.is_empty() => "",
            Selection::All => "; it has no steps",
            Selection::Failed => "; no step has failed",
        };
        print_stderr(tree.summary() + note);
        if let Some(run) = tree.root.run.as_ref().filter(|run| run.has_checkpoints) {
            let command = global.suggested_command(format_args!("job checkpoints {}", run.run_id));
            print_stderr(format_args!("see its checkpoints and unread signals with `{command}`"));
        }
        if let Some(run) = tree.root.run.as_ref().filter(|run| run.state() == pb::RunState::Executing)
            && let Some(change) = super::explain::older_revision(&client, &run.run_id).await?
        {
            print_stderr(change);
        }
        Ok(())
    }

    async fn print_children(
        &self,
        client: &JobClient,
        global: &GlobalOptions,
        step: FoundStep,
    ) -> CommandResult {
        let limit = self.limit.rows_to_request();
        let filter = if self.failed { pb::ChildFilter::Failed } else { pb::ChildFilter::Unspecified };
        let mut request = step.children(filter);
        let mut rows = RowSpool::new(global.output(), &CHILD_COLUMNS, &self.limit);
        // A step that has not started has no children, and its job may have no run to ask about.
        let mut has_more = step.status.total > 0;
        while has_more {
            request.page_size = page_size(limit, rows.len());
            let page = list_children(client, request.clone()).await?;
            let now = page.read.and_then(|read| read.time);
            page.children.iter().try_for_each(|child| rows.push(&child_row(child, now)))?;
            has_more = wants_more(limit, rows.len(), &page.next_page_token);
            request.page_token = page.next_page_token;
        }
        Ok(rows.print()?)
    }
}

/// A step, and the run that it belongs to.
pub(super) struct FoundStep {
    /// Empty if the job has no run yet.
    pub(super) run_id: String,
    /// The same run, but as a path if it is nested.
    workflow: String,
    pub(super) status: pb::StepStatus,
}

impl FoundStep {
    /// Returns the request for the first page of the step's children.
    pub(super) fn children(&self, filter: pb::ChildFilter) -> pb::ListChildrenRequest {
        pb::ListChildrenRequest {
            run_id: self.workflow.clone(),
            step: step_name(&self.status).into(),
            filter: filter.into(),
            page_size: page_size(0, 0),
            ..Default::default()
        }
    }
}

/// Finds a step of a job or run. A path such as `deploy/confirm` leads through nested workflows.
///
/// # Errors
/// Fails if the step does not exist, and lists the steps that do.
pub(super) async fn find_step(client: &JobClient, id: &str, path: &str) -> Result<FoundStep, Failure> {
    let (mut id, mut path) = (id.to_owned(), path);
    let mut nested: Option<String> = None;
    loop {
        let (name, rest) = path.split_once('/').map_or((path, None), |(name, rest)| (name, Some(rest)));
        let response = get_steps(client, nested.as_deref().unwrap_or(&id)).await?;
        let run_id = response.run.as_ref().map(|run| run.run_id.clone()).unwrap_or_default();
        let workflow = nested.take().unwrap_or_else(|| run_id.clone());
        let Some(status) = response.steps.iter().find(|status| step_name(status) == name) else {
            let names: Vec<&str> = response.steps.iter().map(step_name).collect();
            return Err(Failure::NotFound(match names.is_empty() {
                true => format!("{id} has no steps"),
                false => format!("{id} has no step {name:?}; its steps are {}", printable(&names.join(", "))),
            }));
        };
        let Some(rest) = rest else {
            return Ok(FoundStep { run_id, workflow, status: status.clone() });
        };
        let Some(child) = &status.child else {
            return Err(Failure::Conflict(format!(
                "step {name:?} of {id} has not started or has several children; pass the run id of a child, which \
                 `raftsman job steps {id} --step {name}` lists"
            )));
        };
        nested = Some(child_path(&workflow, name, child));
        (id, path) = (child_run_id(child), rest);
    }
}

fn child_row(child: &pb::Child, now: Option<prost_types::Timestamp>) -> Row<JsonObject> {
    let run_id = child_run_id(child);
    Row {
        id: run_id.clone(),
        json: json::to_json(child).with("run_id", run_id.as_str()),
        cells: vec![
            child.index.to_string(),
            run_id,
            child.key.clone(),
            json::run_state(child.state()).into(),
            elapsed(child.create_time, child.end_time.or(now)),
            shortened(&child.result),
            error_line(&child.error),
            json::time(child.end_time),
            child.decision.as_ref().map(pb::ApprovalDecision::describe).unwrap_or_default(),
        ],
    }
}
