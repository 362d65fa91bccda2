//! `raftsman job history`: lists who changed which fields of a job, when and why.

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::failure::CommandResult;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::{Column, Row, Shape, column};
use super::shortened;
use super::target::{Target, target};
use crate::client::JobRef;
use crate::protocol::pb;

/// Show who changed which fields of a job, when and why
///
/// Revisions are listed newest first, and a job retains its last 20 changes. The table shortens
/// long values; -o json shows more. To restore a revision, use `raftsman job rollback`.
///
/// Example:
///   raftsman job history --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct History {
    #[command(flatten)]
    target: Target,
}

const COLUMNS: [Column; 6] = [
    column("REVISION"),
    column("TIME"),
    column("BY"),
    column("JOB_SET"),
    column("REASON"),
    column("CHANGES"),
];

impl History {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let target = target!(list_revisions_request, self.target);
        let request = pb::ListRevisionsRequest { target, ..Default::default() };
        let response =
            client.read(request, async |via, request| schedules(via).list_revisions(request).await).await?;
        let rows: Vec<_> = response.revisions.iter().map(revision_row).collect();
        Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
    }
}

fn revision_row(revision: &pb::Revision) -> Row<JsonObject> {
    let value = |text: &str| if text.is_empty() { "(unset)".to_owned() } else { shortened(text.as_bytes()) };
    let describe = |change: &pb::FieldChange| {
        format!("{}: {} -> {}", change.field, value(&change.before), value(&change.after))
    };
    let changes: Vec<String> = revision.changes.iter().map(describe).collect();
    Row {
        id: revision.revision.to_string(),
        cells: vec![
            revision.revision.to_string(),
            json::time(revision.create_time),
            revision.by.clone(),
            revision.job_set.clone(),
            revision.reason.clone(),
            if revision.revision == 1 { "created".to_owned() } else { changes.join("; ") },
        ],
        json: json::to_json(revision),
    }
}
