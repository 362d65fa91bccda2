//! `raftsman job`: its subcommands, and the table rows for jobs and runs that they share.

mod approval_details;
mod approve;
mod backfill;
mod bulk;
mod bulk_preview;
mod bulk_progress;
mod bulk_targets;
mod cancel;
mod checkpoints;
mod common_flags;
mod delete;
pub(crate) mod details;
mod dismiss;
mod explain;
mod failure_report;
mod gate_flags;
mod history;
mod local_time;
mod logs;
mod metadata_flags;
mod outcome;
pub(crate) mod plan;
pub(crate) mod problems;
mod resume;
mod retry;
mod rollback;
mod run_choice;
mod run_counts;
mod run_status;
mod schedules;
mod show;
mod signal;
mod step_tree;
mod step_watch;
mod steps;
pub(crate) mod submit;
mod suspend;
mod target;
mod terminate;
mod timing_flags;
mod trigger;
mod upcoming;
mod update;
mod wait;
mod workflow_flags;

use clap::Subcommand;
use raftsman_protocol::{display_message, pb};

use super::GlobalOptions;
use super::common::failure::CommandResult;
use super::common::json::{self, JsonObject, LazyJson};
use super::common::output::{Column, Row, column, wide};
use super::job_files;
use failure_report::{error_cell, has_failed};
use local_time::JobZone;

/// The node group used when a command specifies none. `raftsman dev` runs a TaskTracker for it.
pub(super) const NODE_GROUP_DEFAULT: &str = "default";

/// Submit, inspect and manage jobs
#[derive(Debug, clap::Args)]
pub(super) struct JobCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    Submit(Box<submit::Submit>),
    Get(show::Get),
    List(Box<show::List>),
    Schedules(schedules::Schedules),
    Upcoming(upcoming::Upcoming),
    Runs(show::Runs),
    Steps(steps::Steps),
    Checkpoints(checkpoints::Checkpoints),
    Explain(explain::Explain),
    Problems(problems::Problems),
    Approvals(problems::Approvals),
    Wait(wait::Wait),
    Update(Box<update::Update>),
    History(history::History),
    Rollback(rollback::Rollback),
    Export(job_files::ExportArgs),
    Cancel(cancel::Cancel),
    Terminate(terminate::Terminate),
    Retry(retry::Retry),
    Dismiss(dismiss::Dismiss),
    Suspend(suspend::Suspend),
    Resume(resume::Resume),
    Trigger(trigger::Trigger),
    Approve(approve::Approve),
    Reject(approve::Reject),
    Signal(signal::Signal),
    Backfill(backfill::Backfill),
    Delete(delete::Delete),
    Bulk(Box<bulk::Bulk>),
    Logs(logs::Logs),
}

impl JobCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Submit(submit) => submit.run(global).await,
            Subcommands::Get(get) => get.run(global).await,
            Subcommands::List(list) => list.run(global).await,
            Subcommands::Schedules(schedules) => schedules.run(global).await,
            Subcommands::Upcoming(upcoming) => upcoming.run(global).await,
            Subcommands::Runs(runs) => runs.run(global).await,
            Subcommands::Steps(steps) => steps.run(global).await,
            Subcommands::Checkpoints(checkpoints) => checkpoints.run(global).await,
            Subcommands::Explain(explain) => explain.run(global).await,
            Subcommands::Problems(problems) => problems.run(global).await,
            Subcommands::Approvals(approvals) => approvals.run(global).await,
            Subcommands::Wait(wait) => wait.run(global).await,
            Subcommands::Update(update) => update.run(global).await,
            Subcommands::History(history) => history.run(global).await,
            Subcommands::Rollback(rollback) => rollback.run(global).await,
            Subcommands::Export(export) => job_files::export(export, global).await,
            Subcommands::Cancel(cancel) => cancel.run(global).await,
            Subcommands::Terminate(terminate) => terminate.run(global).await,
            Subcommands::Retry(retry) => retry.run(global).await,
            Subcommands::Dismiss(dismiss) => dismiss.run(global).await,
            Subcommands::Suspend(suspend) => suspend.run(global).await,
            Subcommands::Resume(resume) => resume.run(global).await,
            Subcommands::Trigger(trigger) => trigger.run(global).await,
            Subcommands::Approve(approve) => approve.run(global).await,
            Subcommands::Reject(reject) => reject.run(global).await,
            Subcommands::Signal(signal) => signal.run(global).await,
            Subcommands::Backfill(backfill) => backfill.run(global).await,
            Subcommands::Delete(delete) => delete.run(global).await,
            Subcommands::Bulk(bulk) => bulk.run(global).await,
            Subcommands::Logs(logs) => logs.run(global).await,
        }
    }
}

const JOB_COLUMNS: [Column; 16] = [
    column("JOB"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("KIND"),
    column("TYPE"),
    column("STATE"),
    column("NEXT"),
    column("ENDED"),
    wide("CREATED"),
    wide("PRIORITY"),
    wide("RUNS"),
    wide("WAIT_REASON"),
    wide("OWNER"),
    wide("TAGS"),
    column("INPUT"),
    column("ERROR"),
];

/// `job get` prints the input and the error below its table.
const SINGLE_JOB_COLUMNS: &[Column] = JOB_COLUMNS.split_at(JOB_COLUMNS.len() - 2).0;

fn job_row(job: &pb::StoredJob) -> Row<LazyJson<'_, pb::StoredJob>> {
    let spec = job.spec.clone().unwrap_or_default();
    let counts = job.counts.unwrap_or_default();
    let ended = counts.succeeded + counts.failed + counts.dead + counts.skipped + counts.cancelled;
    let state = json::job_state(job.state());
    Row {
        id: job.job_id.clone(),
        cells: vec![
            job.job_id.clone(),
            task_cell(spec.task_id, job.parent.as_ref()),
            spec.node_group,
            spec.kind,
            details::type_text(job),
            match () {
                () if job.cancel_requested => format!("{state} (cancel requested)"),
                () if details::is_failing(job) => format!("{state} (failing)"),
                () => job
                    .run
                    .as_ref()
                    .map_or_else(|| state.into(), |run| run_status::state_cell(state, run, "")),
            },
            json::time(job.next_time),
            json::time(job.end_time),
            json::time(job.create_time),
            spec.priority.unwrap_or(raftsman_domain::PRIORITY_DEFAULT).to_string(),
            ended.to_string(),
            display_message(&job.why_waiting),
            spec.owner,
            spec.tags.join(","),
            job.input_preview.clone(),
            failure_cell(job.run.as_ref()),
        ],
        json: LazyJson(job),
    }
}

/// Returns the error line of a run that has failed, and otherwise nothing.
fn failure_cell(run: Option<&pb::Run>) -> String {
    run.filter(|run| has_failed(run)).map(error_cell).unwrap_or_default()
}

/// Returns the TASK_ID cell. A child shares the task id of its workflow, so its step and index are appended.
fn task_cell(task_id: String, parent: Option<&pb::Parent>) -> String {
    match parent {
        Some(parent) => format!("{task_id}/{}[{}]", parent.step, parent.index),
        None => task_id,
    }
}

const RUN_COLUMNS: [Column; 12] = [
    column("RUN"),
    column("PLANNED"),
    column("STATE"),
    column("RETRIES"),
    column("RECLAIMS"),
    column("TASKTRACKER"),
    column("ENDED"),
    column("RESULT"),
    wide("OCCURRENCES"),
    column("ERROR"),
    column("DURATION"),
    column("PLANNED_LOCAL"),
];

/// Results are truncated to this length in tables. `-o json` prints them in full.
const CELL_CHARS_MAX: usize = 80;

/// `now` is the cluster time.
fn run_row(run: &pb::Run, zone: &JobZone, now: Option<prost_types::Timestamp>) -> Row<JsonObject> {
    let state = json::run_state(run.state());
    let why = match () {
        () if !run.retried_by.is_empty() => format!("retried by {}", run.retried_by),
        () if run.dismissed => "dismissed".to_owned(),
        () => json::enum_name(run.skip_reason().as_str_name(), "SKIP_REASON_").to_owned(),
    };
    let last = run.attempts.last().map(|attempt| attempt.tasktracker.clone()).unwrap_or_default();
    let (started, ended) = execution_span(run);
    Row {
        id: run.run_id.clone(),
        cells: vec![
            run.run_id.clone(),
            json::time(run.planned_time),
            run_status::state_cell(state, run, &why),
            run.retries.to_string(),
            run.reclaims.to_string(),
            last,
            json::time(run.end_time),
            shortened(&run.result),
            run.count.to_string(),
            error_cell(run),
            step_tree::elapsed(started, ended.or(now)),
            zone.local(run.planned_time),
        ],
        json: json::to_json(run),
    }
}

/// Returns the start and the end of the run's last execution or, if it has steps, of the whole run.
fn execution_span(run: &pb::Run) -> (Option<prost_types::Timestamp>, Option<prost_types::Timestamp>) {
    if run.has_steps {
        return (run.start_time, run.end_time);
    }
    run.attempts.last().map_or((None, None), |attempt| (attempt.dispatch_time, attempt.end_time))
}

/// Truncates a result for a table cell and removes its trailing whitespace.
fn shortened(result: &[u8]) -> String {
    let text = String::from_utf8_lossy(result);
    let line: String = text.trim_end().chars().take(CELL_CHARS_MAX).collect();
    if line.len() < text.trim_end().len() { line + "…" } else { line }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_result_is_truncated_and_trailing_newline_removed() {
        assert_eq!(shortened(b"hi\n"), "hi");
        let long = shortened("é".repeat(200).as_bytes());
        assert_eq!(long.chars().count(), CELL_CHARS_MAX + 1);
    }
}
