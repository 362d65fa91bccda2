//! Prints the results of `apply` and `diff`.

use std::io;

use raftsman_protocol::pb;
use serde_json::{Value, json};

use super::changes::Changes;
use super::plan::{Obsolete, Step, count};
use super::resource_plan::ResourceStep;
use super::resources::ResourceId;
use crate::common::json::{enum_name, time};
use crate::common::output::{Column, Format, Output, Row, Shape, column, wide, write_raw};
use crate::job::plan::item_lines;

const COLUMNS: [Column; 6] = [
    column("OUTCOME"),
    column("NODE_GROUP"),
    column("TASK_ID"),
    column("JOB"),
    column("SET"),
    wide("SOURCE"),
];

impl Changes<'_> {
    pub(super) fn summary(&self) -> String {
        use pb::ApplyOutcome::{Created, Ended, Unchanged, Updated};
        let [created, updated, unchanged, ended] = [Created, Updated, Unchanged, Ended]
            .map(|outcome| self.steps.iter().filter(|step| step.result.outcome() == outcome).count());
        let renamed = match self.steps.iter().filter(|step| step.result.renamed).count() {
            0 => String::new(),
            renamed => format!("; {} renamed", count(renamed, "job")),
        };
        let (pruned, mut resources) = (self.pruned.len(), String::new());
        if self.resources.len() + self.pruned_resources.len() > 0 {
            let [created, updated, unchanged] = [Created, Updated, Unchanged]
                .map(|outcome| self.resources.iter().filter(|step| step.outcome == outcome).count());
            let pruned = self.pruned_resources.len();
            resources = format!(
                "; gates and calendars: {created} created, {updated} updated, {unchanged} unchanged, {pruned} pruned"
            );
        }
        format!(
            "{created} created, {updated} updated, {unchanged} unchanged, {ended} ended, {pruned} pruned{renamed}{}{resources}",
            self.joined_note()
        )
    }

    /// Returns the end of a summary, which counts the existing jobs that a later `--prune` of their set can now remove.
    pub(super) fn joined_note(&self) -> String {
        match self.steps.iter().filter(|step| step.joins_set()).count() {
            0 => String::new(),
            joined => format!("; {} joining a set", count(joined, "existing job")),
        }
    }

    pub(super) fn has_differences(&self) -> bool {
        !self.pruned.is_empty()
            || self.steps.iter().any(|step| step.changes_job() || step.result.awaits_choice)
            || !self.pruned_resources.is_empty()
            || self.resources.iter().any(|step| step.outcome != pb::ApplyOutcome::Unchanged)
    }

    /// Prints one row for each job. The default table omits unchanged jobs, which the summary counts.
    pub(super) fn print_rows(&self, output: Output) -> io::Result<()> {
        let is_table = output.format == Format::Table;
        let shown = self.steps.iter().filter(|step| {
            !is_table || step.result.outcome() != pb::ApplyOutcome::Unchanged || step.restores_gate()
        });
        let mut rows: Vec<Row> =
            shown.map(step_json).chain(self.pruned.iter().map(pruned_json)).map(row).collect();
        // Gates and calendars have no id.
        if output.format == Format::Id {
            return output.print(Shape::Many, &COLUMNS, &rows);
        }
        for step in
            self.resources.iter().filter(|step| !is_table || step.outcome != pb::ApplyOutcome::Unchanged)
        {
            let fields = json!({
                "outcome": enum_name(step.outcome.as_str_name(), "APPLY_OUTCOME_"),
                "job_set": step.set(),
                "source": step.entry.place,
                "joined": step.joined,
                "changes": changes_json(&step.changes),
                "warnings": step.warning.as_slice(),
            });
            rows.push(resource_row(&step.entry.resource.id(), fields));
        }
        for (id, set) in &self.pruned_resources {
            rows.push(resource_row(id, json!({ "outcome": "PRUNED", "job_set": set })));
        }
        if is_table && rows.is_empty() { Ok(()) } else { output.print(Shape::Many, &COLUMNS, &rows) }
    }

    /// Prints the changed fields of each job, or the rows if the output is for a program.
    pub(super) fn print_differences(&self, output: Output) -> io::Result<()> {
        if !matches!(output.format, Format::Table | Format::Wide) {
            return self.print_rows(output);
        }
        let mut lines: Vec<String> = self.resources.iter().flat_map(describe_resource).collect();
        lines.extend(self.steps.iter().flat_map(describe));
        for Obsolete { set, task, .. } in &self.pruned {
            lines.push(format!(
                "- {}/{} (no longer in the files of the set {set})",
                task.node_group, task.task_id
            ));
        }
        for (id, set) in &self.pruned_resources {
            lines.push(format!(
                "- {id} (no longer in the files of the set {set}; it is deleted unless it is in use or overridden)"
            ));
        }
        write_raw(lines.iter().map(|line| escape_controls(line) + "\n").collect::<String>().as_bytes())
    }
}

fn describe_resource(step: &ResourceStep<'_>) -> Vec<String> {
    let sign = match step.outcome {
        pb::ApplyOutcome::Created => '+',
        pb::ApplyOutcome::Updated => '~',
        _ if step.joined => '=',
        _ => return Vec::new(),
    };
    let mut lines = vec![format!("{sign} {} ({})", step.entry.resource.id(), step.entry.place)];
    for pb::FieldChange { field, before, after } in &step.changes {
        lines.push(format!("    {field}: {} -> {}", or(before, "(unset)"), or(after, "(unset)")));
    }
    if step.joined && step.outcome != pb::ApplyOutcome::Created {
        lines.push(format!("    joins the set {}", step.set()));
    }
    lines
}

fn describe(step: &Step<'_>) -> Vec<String> {
    let (job, result) = (&step.definition.job, &step.result);
    let mut details = Vec::new();
    for change in &result.changes {
        let pb::FieldChange { field, before, after } = change;
        if before.contains('\n') || after.contains('\n') {
            details.push(format!("{field}:"));
            details.extend(changed_lines(before, after));
        } else if result.outcome() == pb::ApplyOutcome::Created && before.is_empty() {
            details.push(format!("{field}: {after}"));
        } else {
            details.push(format!("{field}: {} -> {}", or(before, "(unset)"), or(after, "(unset)")));
        }
    }
    details.extend(item_lines(result.plan.as_ref()));
    for revision in &result.manual_revisions {
        let fields: Vec<&str> = revision.changes.iter().map(|change| change.field.as_str()).collect();
        let reason =
            if revision.reason.is_empty() { String::new() } else { format!(" ({})", revision.reason) };
        details.push(format!(
            "changed by hand in revision {} by {} at {}: {}{reason}",
            revision.revision,
            or(&revision.by, "an unnamed caller"),
            or(&time(revision.create_time), "an unknown time"),
            or(&fields.join(", "), "unknown fields"),
        ));
    }
    if step.joins_set() {
        details.push(format!("joins the set {}", step.set()));
    }
    if result.renamed {
        details
            .push(format!("is renamed from {}, and keeps its history", step.definition.options.renamed_from));
    }
    if result.suspended
        && !step.definition.options.suspended
        && result.changes.iter().all(|it| it.field != "suspended")
    {
        details.push("is suspended, and stays suspended".into());
    }
    let sign = match result.outcome() {
        pb::ApplyOutcome::Created => '+',
        pb::ApplyOutcome::Updated => '~',
        pb::ApplyOutcome::Ended if result.awaits_choice => {
            details.push(format!(
                "has edited steps that wait for a choice, which `apply` does not make; see `raftsman job explain {}`",
                result.job_id
            ));
            '~'
        }
        pb::ApplyOutcome::Ended => {
            details.push(
                "has ended; to run it again, give it a new time, or edit it and pass --allow-repeat".into(),
            );
            if result.renamed { '~' } else { '=' }
        }
        _ if details.is_empty() => return details,
        _ => '=',
    };
    let title = format!("{sign} {}/{} ({})", job.node_group, job.task_id, step.definition.place_of(""));
    std::iter::once(title).chain(details.iter().map(|line| format!("    {line}"))).collect()
}

/// Returns the lines from the first difference to the last, after one common line that shows where they are.
fn changed_lines(before: &str, after: &str) -> Vec<String> {
    let [old, new] =
        [before, after].map(|text| text.split('\n').filter(|_| !text.is_empty()).collect::<Vec<_>>());
    let leading = old.iter().zip(&new).take_while(|(one, other)| one == other).count();
    let context = old[..leading].last().map(|line| format!("    {line}"));
    let (old, new) = (&old[leading..], &new[leading..]);
    let trailing = old.iter().rev().zip(new.iter().rev()).take_while(|(one, other)| one == other).count();
    let removed = old[..old.len() - trailing].iter().map(|line| format!("  - {line}"));
    let added = new[..new.len() - trailing].iter().map(|line| format!("  + {line}"));
    context.into_iter().chain(removed).chain(added).collect()
}

fn or<'a>(text: &'a str, fallback: &'a str) -> &'a str {
    if text.is_empty() { fallback } else { text }
}

/// Keeps a stored value from sending commands to the terminal.
fn escape_controls(line: &str) -> String {
    line.chars()
        .map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}

fn step_json(step: &Step<'_>) -> Value {
    let (job, result) = (&step.definition.job, &step.result);
    let manual_revisions = result.manual_revisions.iter().map(|revision| {
        json!({
            "revision": revision.revision,
            "by": revision.by,
            "create_time": time(revision.create_time),
            "reason": revision.reason,
            "changes": changes_json(&revision.changes),
        })
    });
    json!({
        "outcome": enum_name(result.outcome().as_str_name(), "APPLY_OUTCOME_"),
        "node_group": job.node_group,
        "task_id": job.task_id,
        "job_id": result.job_id,
        "job_set": step.set(),
        "source": step.definition.place_of(""),
        "revision": result.revision,
        "suspended": result.suspended,
        "joined": result.joined,
        "renamed": result.renamed,
        "awaits_choice": result.awaits_choice,
        "warnings": result.warnings,
        "plan": result.plan.as_ref().map(crate::common::json::to_json),
        "changes": changes_json(&result.changes),
        "manual_revisions": Value::from_iter(manual_revisions),
    })
}

fn changes_json(changes: &[pb::FieldChange]) -> Value {
    changes
        .iter()
        .map(|change| json!({ "field": change.field, "before": change.before, "after": change.after }))
        .collect()
}

fn pruned_json(job: &Obsolete) -> Value {
    json!({
        "outcome": "PRUNED",
        "node_group": job.task.node_group,
        "task_id": job.task.task_id,
        "job_id": job.job_id,
        "job_set": job.set,
    })
}

/// The row has the key `gate` or `calendar` instead of `task_id`.
fn resource_row(id: &ResourceId, mut fields: Value) -> Row {
    let (noun, name) = match id {
        ResourceId::Gate { node_group, name } => {
            fields["node_group"] = json!(node_group);
            ("gate", name)
        }
        ResourceId::Calendar { name } => ("calendar", name),
    };
    fields[noun] = json!(name);
    let mut shown = fields.clone();
    shown["task_id"] = json!(format!("({noun} {name})"));
    Row { json: fields, ..row(shown) }
}

fn row(json: Value) -> Row {
    let text = |name: &str| json[name].as_str().unwrap_or_default().to_owned();
    let cells = ["outcome", "node_group", "task_id", "job_id", "job_set", "source"].map(text).to_vec();
    Row { id: text("job_id"), cells, json }
}
