//! `raftsman job problems` and `approvals`: list the work that needs a person, with the commands that release it.

use clap::builder::NonEmptyStringValueParser;
use raftsman_protocol::{display_message, pb};

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::error_tips::quoted;
use super::super::common::failure::CommandResult;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::{
    Column, Format, Row, Shape, column, print_stderr, printable, warn, write_raw,
};
use super::super::group::warn_if_unknown;
use super::approval_details;

const AWAITING_APPROVAL: &str = "awaiting_approval";

/// List the work that needs a person, with the commands that resolve it
///
/// The most urgent problem comes first, and runs that have one cause share an entry. Deliberate
/// pauses and ordinary queueing are not problems. `raftsman help alarms` lists the codes.
///
/// Examples:
///   raftsman job problems
///   raftsman job problems -g trade --code gate_halted -o json
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Problems {
    /// Only problems in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only problems with this code
    #[arg(long, value_name = "CODE", value_parser = NonEmptyStringValueParser::new())]
    code: Option<String>,
}

/// List the steps that wait for an approval
///
/// Each entry shows the run, its params, the results so far and the steps that it releases.
///
/// Example:
///   raftsman job approvals -g trade
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Approvals {
    /// Only approvals in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
}

/// The columns of `-o wide` and `--no-headers`. Descriptions and commands are too long for the default table.
const COLUMNS: [Column; 9] = [
    column("RUN"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("STEP"),
    column("CODE"),
    column("RUNS"),
    column("SINCE"),
    column("DESCRIPTION"),
    column("COMMAND"),
];

impl Problems {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let none = match &self.code {
            Some(code) => format!("no problem has the code {code:?}"),
            None => "no job has a problem".to_owned(),
        };
        list(global, self.node_group, self.code.unwrap_or_default(), &none).await
    }
}

impl Approvals {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        list(global, self.node_group, AWAITING_APPROVAL.into(), "no step is waiting for an approval").await
    }
}

/// `none` is the message for a list that is both empty and complete.
async fn list(global: &GlobalOptions, group: Option<String>, code: String, none: &str) -> CommandResult {
    let client = global.connect.client().await?;
    let shows_approvals = code == AWAITING_APPROVAL;
    let request =
        pb::ListProblemsRequest { node_group: group.clone().unwrap_or_default(), code, ..Default::default() };
    let response =
        client.read(request, async |via, request| schedules(via).list_problems(request).await).await?;
    let (mut entries, mut rows) = (Vec::new(), Vec::new());
    for problem in &response.problems {
        let (mut entry, mut row) = (entry(problem), row(problem));
        if shows_approvals
            && let Some(approval) = approval_details::read(&client, &problem.child_run_id).await?
        {
            entry += &approval_details::text(&approval);
            row.json = row.json.with("approval", json::to_json(&approval));
        }
        entries.push(entry);
        rows.push(row);
    }
    let output = global.output();
    if output.format == Format::Table && output.headers {
        write_raw(entries.join("\n").as_bytes())?;
    } else {
        output.print(Shape::Many, &COLUMNS, &rows)?;
    }
    if response.incomplete {
        warn(
            "the list is incomplete, because a limit was reached; choose a node group with -g, or resolve these first",
        );
    } else if response.problems.is_empty() {
        if matches!(output.format, Format::Table | Format::Wide) {
            print_stderr(none);
        }
        if let Some(group) = group {
            warn_if_unknown(&client, &group).await;
        }
    }
    Ok(())
}

/// Returns the run that has the problem or, if it concerns the schedule, the job.
fn subject(problem: &pb::Problem) -> &str {
    if problem.run_id.is_empty() { &problem.job_id } else { &problem.run_id }
}

fn entry(problem: &pb::Problem) -> String {
    let pb::Problem { task_id, node_group, code, step, .. } = problem;
    let details = [
        Some(format!("{task_id} in {node_group} ({}): {code}", subject(problem))),
        (!step.is_empty()).then(|| format!("step {step}")),
        (problem.runs > 1).then(|| format!("{} runs", problem.runs)),
        problem.since_time.map(|since| format!("since {}", json::time(Some(since)))),
    ];
    let lines = [
        Some(details.into_iter().flatten().collect::<Vec<_>>().join(", ")),
        Some(format!("  {}", display_message(&problem.description))),
        (!problem.remedy.is_empty()).then(|| format!("  Fix: {}", problem.remedy)),
        (!problem.failure_group.is_empty()).then(|| {
            let (group, scope) = (&problem.failure_group, quoted(node_group));
            format!("  Or close without running: `raftsman job bulk dismiss -g {scope} --failure-group {group} --reason <why>`")
        }),
    ];
    lines.into_iter().flatten().map(|line| printable(&line) + "\n").collect()
}

fn row(problem: &pb::Problem) -> Row<JsonObject> {
    Row {
        id: subject(problem).into(),
        cells: vec![
            subject(problem).into(),
            problem.task_id.clone(),
            problem.node_group.clone(),
            problem.step.clone(),
            problem.code.clone(),
            problem.runs.to_string(),
            json::time(problem.since_time),
            display_message(&problem.description),
            problem.command.clone(),
        ],
        json: json::to_json(problem),
    }
}
