//! `raftsman job checkpoints`: shows the checkpoints and unread signals of a run.

use clap::builder::NonEmptyStringValueParser;
use raftsman_domain::Outcome;
use raftsman_protocol::pb;
use raftsman_protocol::pb::list_checkpoints_request::Target::{JobId, RunId};

use super::target::{TaskSelector, any_id};
use super::{run_status, shortened};
use crate::GlobalOptions;
use crate::common::connect::workflows;
use crate::common::failure::{CommandResult, Failure};
use crate::common::json;
use crate::common::output::{Column, Format, Row, Shape, column, print_stderr, printable, wide, write_raw};

/// Show the checkpoints, waits and unread signals of a run
///
/// A job id stands for the job's newest run. Each child of a workflow has its own checkpoints;
/// `raftsman job steps` shows its run id.
///
/// The table shows the start of each value, and -o json its first 1 KiB. With NAME, -o json and
/// --raw print the whole value. Exits 3 if the run has no such checkpoint.
///
/// Examples:
///   raftsman job checkpoints 42.0/3
///   raftsman job checkpoints invoice-17 charge --raw
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Checkpoints {
    /// Job id (42.0), run id (42.0/3) or task id; leave it out with --task-id
    #[arg(value_name = "JOB|RUN", required_unless_present = "task_id")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    job: Option<String>,
    /// Show only the checkpoint with this name
    #[arg(value_name = "NAME", conflicts_with = "task_id", value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,
    #[command(flatten)]
    task: TaskSelector,
    /// With NAME, write only the value to stdout, as raw bytes; exits 6 if the wait is pending or timed out
    #[arg(long)]
    raw: bool,
}

const COLUMNS: [Column; 8] = [
    column("NAME"),
    column("KIND"),
    column("STATE"),
    column("UPDATED"),
    column("DEADLINE"),
    column("VALUE"),
    wide("BYTES"),
    wide("SIGNAL"),
];

impl Checkpoints {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        // With --task-id, the only positional argument is the checkpoint's name.
        let (job, name) = if self.task.task_id.is_some() { (None, self.job) } else { (self.job, self.name) };
        let job = job.as_deref().map(any_id).transpose().map_err(|problem| Failure::usage("JOB", problem))?;
        if self.raw && name.is_none() {
            return Err(Failure::usage("--raw", "needs the name of a checkpoint"));
        }
        let client = global.connect.client().await?;
        let id = self.task.id(job.as_deref(), &client).await?;
        let request = pb::ListCheckpointsRequest {
            target: Some(if id.contains('/') { RunId(id) } else { JobId(id) }),
            name: name.unwrap_or_default(),
            ..Default::default()
        };
        let call = async |via, request| workflows(via).list_checkpoints(request).await;
        let response = client.read(request, call).await?;
        if self.raw {
            return write_value(&response);
        }
        let output = global.output();
        if matches!(output.format, Format::Json | Format::Jsonl) {
            let row = Row { id: String::new(), cells: Vec::new(), json: json::to_json(&response) };
            return Ok(output.print(Shape::One, &[], &[row])?);
        }
        let mut rows: Vec<Row<()>> = response.checkpoints.iter().map(checkpoint_row).collect();
        // Every id must be valid as NAME, which an unread signal is not.
        if output.format != Format::Id {
            rows.extend(response.signals.iter().map(signal_row));
        }
        output.print(Shape::Many, &COLUMNS, &rows)?;
        let mut summary = run_status::summary(response.run.as_ref());
        if !response.continued_by.is_empty() {
            summary += &format!("; the checkpoints are those of its retry {}", response.continued_by);
        }
        print_stderr(summary);
        Ok(())
    }
}

/// Fails without a value, so that a script cannot mistake a missing signal for an empty one.
fn write_value(response: &pb::ListCheckpointsResponse) -> CommandResult {
    match response.checkpoints.first() {
        None => Err(Failure::NotFound("the job has no run yet, and therefore no checkpoints".into())),
        Some(checkpoint) if checkpoint.pending || checkpoint.timed_out => Err(Failure::Conflict(format!(
            "checkpoint {:?} is {}, so it has no value",
            checkpoint.name,
            state(checkpoint)
        ))),
        Some(checkpoint) if Outcome::is_masked(&checkpoint.value) => Err(Failure::Failed(anyhow::anyhow!(
            "checkpoint {:?} contains a secret, so only its run can read the unaltered value",
            checkpoint.name
        ))),
        Some(checkpoint) => Ok(write_raw(&checkpoint.value)?),
    }
}

fn checkpoint_row(checkpoint: &pb::Checkpoint) -> Row<()> {
    let cells = vec![
        checkpoint.name.clone(),
        json::enum_name(checkpoint.kind().as_str_name(), "CHECKPOINT_KIND_").into(),
        state(checkpoint).into(),
        json::time(checkpoint.update_time),
        json::time(checkpoint.deadline),
        shortened(&checkpoint.value),
        checkpoint.value_bytes.to_string(),
        checkpoint.signal.clone(),
    ];
    Row { id: printable(&checkpoint.name), cells, json: () }
}

fn signal_row(signal: &pb::UnreadSignal) -> Row<()> {
    let cells = vec![
        signal.name.clone(),
        "SIGNAL".into(),
        "UNREAD".into(),
        json::time(signal.send_time),
        String::new(),
        shortened(&signal.payload),
        signal.payload_bytes.to_string(),
        signal.name.clone(),
    ];
    Row { id: String::new(), cells, json: () }
}

fn state(checkpoint: &pb::Checkpoint) -> &'static str {
    match checkpoint.kind() {
        _ if checkpoint.pending => "PENDING",
        _ if checkpoint.timed_out => "TIMED_OUT",
        pb::CheckpointKind::Wait => "ENDED",
        pb::CheckpointKind::Signal => "RECEIVED",
        pb::CheckpointKind::Result | pb::CheckpointKind::Cursor | pb::CheckpointKind::Unspecified => "STORED",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masked_value_is_not_written_as_raw_data() {
        let checkpoint =
            pb::Checkpoint { value: Outcome::mark_as_masked(b"***".to_vec()), ..Default::default() };
        let response = pb::ListCheckpointsResponse { checkpoints: vec![checkpoint], ..Default::default() };
        assert!(matches!(write_value(&response), Err(Failure::Failed(_))));
    }
}
