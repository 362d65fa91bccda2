//! `raftsman job history`: lists who changed which fields of a job, when and why.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::schedules;
use super::super::common::failure::CommandResult;
use super::super::common::json::{self, JsonObject};
use super::super::common::output::{Column, Row, Shape, column};
use super::target::{Target, target};
use super::{CELL_CHARS_MAX, shortened};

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

/// The number of changed fields that a row lists.
const CHANGES_SHOWN_MAX: usize = 5;
/// How much of the text before the first difference is shown if a value has to be shortened.
const CONTEXT_CHARS_MAX: usize = 30;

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
        let target = target!(list_revisions_request, self.target.job_ref(&client).await?);
        let request = pb::ListRevisionsRequest { target, ..Default::default() };
        let response =
            client.read(request, async |via, request| schedules(via).list_revisions(request).await).await?;
        let oldest = response.revisions.last().map_or(0, |revision| revision.revision);
        let rows: Vec<_> = response.revisions.iter().map(|revision| revision_row(revision, oldest)).collect();
        Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
    }
}

fn revision_row(revision: &pb::Revision, oldest: u64) -> Row<JsonObject> {
    Row {
        id: revision.revision.to_string(),
        cells: vec![
            revision.revision.to_string(),
            json::time(revision.create_time),
            revision.by.clone(),
            revision.job_set.clone(),
            revision.reason.clone(),
            changes_cell(revision, oldest),
        ],
        json: json::to_json(revision),
    }
}

/// `oldest` is the oldest retained revision, which has no predecessor to be compared with.
fn changes_cell(revision: &pb::Revision, oldest: u64) -> String {
    match revision.changes.len() {
        _ if revision.revision == 1 => "created".to_owned(),
        0 if revision.revision == oldest => "(not recorded)".to_owned(),
        0 => "(none)".to_owned(),
        count => {
            let shown = revision.changes.iter().take(CHANGES_SHOWN_MAX).map(describe);
            let more = (count > CHANGES_SHOWN_MAX).then(|| format!("and {} more", count - CHANGES_SHOWN_MAX));
            shown.chain(more).collect::<Vec<_>>().join("; ")
        }
    }
}

fn describe(change: &pb::FieldChange) -> String {
    let pb::FieldChange { field, before, after } = change;
    let common = before.chars().zip(after.chars()).take_while(|(old, new)| old == new).count();
    let is_long = before.chars().count().max(after.chars().count()) > CELL_CHARS_MAX;
    let skipped = if is_long { common.saturating_sub(CONTEXT_CHARS_MAX) } else { 0 };
    let value = |text: &str| match skipped {
        _ if text.is_empty() => "(unset)".to_owned(),
        0 => shortened(text.as_bytes()),
        _ => format!("…{}", shortened(text.chars().skip(skipped).collect::<String>().as_bytes())),
    };
    format!("{field}: {} -> {}", value(before), value(after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_cell_is_never_blank_and_lists_at_most_five_fields() {
        let cell = |revision: u64, count: usize| {
            let change =
                pb::FieldChange { field: "owner".into(), before: String::new(), after: "ops".into() };
            changes_cell(&pb::Revision { revision, changes: vec![change; count], ..Default::default() }, 2)
        };
        assert_eq!(cell(2, 0), "(not recorded)");
        assert_eq!(cell(3, 0), "(none)");
        assert_eq!(cell(3, 7), "owner: (unset) -> ops; ".repeat(5) + "and 2 more");
    }
}
