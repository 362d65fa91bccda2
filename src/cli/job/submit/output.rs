//! Prints the outcome of a submission.

use raftsman_protocol::pb;
use serde_json::json;

use crate::GlobalOptions;
use crate::common::failure::CommandResult;
use crate::common::output::{Row, Shape, column, print_stderr};
use crate::cron::explain;

/// Says that an existing job was kept, or else prints a cron schedule in words.
pub(super) fn explain_outcome(
    job_id: &str,
    task_id: &str,
    schedule: Option<&pb::job::Schedule>,
    outcome: &str,
) {
    if outcome == "EXISTS" {
        print_stderr(format_args!(
            "job {job_id} already has the task id {task_id:?} and was left unchanged; to replace it, pass \
             --on-conflict replace, or to add a job, choose another --task-id"
        ));
    } else if let Some(pb::job::Schedule::Cron(cron)) = schedule {
        explain(&cron.expression, &cron.time_zone);
    }
}

/// The outcome of a submission, as it is printed.
pub(super) struct Submitted<'a> {
    pub(super) job_id: &'a str,
    pub(super) task_id: &'a str,
    pub(super) outcome: &'a str,
    pub(super) revision: u64,
    pub(super) unchanged: bool,
    pub(super) log_index: u64,
    pub(super) replayed: bool,
}

impl Submitted<'_> {
    pub(super) fn print(&self, global: &GlobalOptions) -> CommandResult {
        let Submitted { job_id, task_id, outcome, revision, unchanged, log_index, replayed } = *self;
        if unchanged {
            print_stderr(format_args!("job {job_id} already has this specification; nothing changed"));
        }
        let columns = [column("JOB"), column("TASK_ID"), column("OUTCOME"), column("REVISION")];
        let row = Row {
            id: job_id.into(),
            cells: vec![job_id.into(), task_id.into(), outcome.into(), revision.to_string()],
            json: json!({
                "job_id": job_id, "task_id": task_id, "outcome": outcome, "revision": revision,
                "unchanged": unchanged, "log_index": log_index, "replayed": replayed,
            }),
        };
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}
