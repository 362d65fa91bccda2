//! The import report: the outcome of every row as JSON, a table of the rows that need attention, and a line
//! of totals.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};

use super::super::Global;
use super::super::output::{Column, Format, Row, Shape, column, say, warn, wide};
use crate::import::{Carried, Entry, Fate, Note, Plan, Reason};

/// The result of submitting one job.
#[derive(Clone, Debug)]
pub(super) enum Done {
    Imported {
        job_id: String,
    },
    /// An earlier import created the job, or an active job has the same task id.
    There {
        job_id: String,
        note: Option<Note>,
    },
    /// An earlier import created it and it is missing now, but the caller cannot find out whether it was deleted.
    Missing,
    Refused(Note),
}

/// The scheduler that jobs are imported from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin {
    pub(super) name: &'static str,
    /// The JSON key for a job's id in that scheduler.
    pub(super) id_key: &'static str,
}

/// The rows of an import with their outcomes.
#[derive(Debug)]
pub(super) struct Report {
    origin: Origin,
    plan: Plan,
    /// The files, and how they were read.
    files: Vec<Value>,
    /// Problems of the import as a whole.
    warnings: Vec<String>,
    dry_run: bool,
    /// The outcomes take the cluster's jobs into account. False only for a dry run that could not read them.
    cluster_checked: bool,
    done: BTreeMap<usize, Done>,
}

/// The outcome codes of the report. They are stable.
const IMPORTED: &str = "IMPORTED";
const WOULD_IMPORT: &str = "WOULD_IMPORT";
const ALREADY_THERE: &str = "ALREADY_THERE";
const FOLDED: &str = "FOLDED";
const LEFT: &str = "LEFT";

const MISSING_WARNING: &str = "some jobs of an earlier import no longer exist and were not imported again; to import deleted jobs \
                               again, use a token that may read the audit log";

/// The outcome of one row, as the report shows it.
struct Told<'a> {
    outcome: &'static str,
    reason: Option<&'a Note>,
    job_id: &'a str,
    suspended: bool,
}

/// The number of rows that the table shows for one repeated note.
const REPEATED_MAX: usize = 3;

const COLUMNS: [Column; 8] = [
    column("TABLE"),
    column("ROW"),
    column("NODE_GROUP"),
    column("TASK_ID"),
    column("OUTCOME"),
    column("CODE"),
    column("MESSAGE"),
    wide("FILE"),
];

impl Report {
    pub(super) fn new(origin: Origin, plan: Plan, files: Vec<Value>, dry_run: bool) -> Report {
        Report {
            origin,
            plan,
            files,
            warnings: Vec::new(),
            dry_run,
            cluster_checked: !dry_run,
            done: BTreeMap::new(),
        }
    }

    pub(super) fn with_warnings(self, warnings: Vec<String>) -> Report {
        Report { warnings, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.plan.entries.is_empty()
    }

    pub(super) fn origin(&self) -> Origin {
        self.origin
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    pub(super) fn set_cluster_checked(&mut self) {
        self.cluster_checked = true;
    }

    /// Returns the jobs to submit, each with its row index.
    pub(super) fn carried(&self) -> Vec<(usize, Carried)> {
        let carried = |(at, entry): (usize, &Entry)| match &entry.fate {
            Fate::Carry(carried) => Some((at, Carried::clone(carried))),
            Fate::Folded | Fate::Left(_) => None,
        };
        self.plan.entries.iter().enumerate().filter_map(carried).collect()
    }

    pub(super) fn done(&mut self, at: usize, done: Done) {
        if let Done::There { note: Some(note), .. } = &done {
            self.plan.entries[at].notes.push(note.clone());
        }
        if matches!(done, Done::Missing) && !self.warnings.iter().any(|warning| warning == MISSING_WARNING) {
            self.warnings.push(MISSING_WARNING.into());
        }
        self.done.insert(at, done);
    }

    fn told<'a>(&'a self, at: usize, entry: &'a Entry, not_tried: &'a Note) -> Told<'a> {
        let (outcome, reason, job_id, suspended) = match (&entry.fate, self.done.get(&at)) {
            (Fate::Folded, _) => (FOLDED, None, "", false),
            (Fate::Left(note), _) | (Fate::Carry(_), Some(Done::Refused(note))) => {
                (LEFT, Some(note), "", false)
            }
            (Fate::Carry(carried), Some(Done::Imported { job_id })) => {
                (IMPORTED, None, job_id.as_str(), carried.suspended)
            }
            (Fate::Carry(carried), Some(Done::There { job_id, .. })) => {
                (ALREADY_THERE, None, job_id.as_str(), carried.suspended)
            }
            (Fate::Carry(carried), Some(Done::Missing)) => (ALREADY_THERE, None, "", carried.suspended),
            (Fate::Carry(carried), None) if self.dry_run => (WOULD_IMPORT, None, "", carried.suspended),
            (Fate::Carry(_), None) => (LEFT, Some(not_tried), "", false),
        };
        Told { outcome, reason, job_id, suspended }
    }

    fn each<T>(&self, mut show: impl FnMut(&Entry, Told<'_>) -> T) -> Vec<T> {
        let not_tried = Note::new(Reason::NotTried, "the cluster could not be reached");
        let entries = self.plan.entries.iter().enumerate();
        entries.map(|(at, entry)| show(entry, self.told(at, entry, &not_tried))).collect()
    }

    /// Counts the rows by outcome.
    fn totals(&self) -> BTreeMap<&'static str, usize> {
        let mut totals = BTreeMap::new();
        for outcome in self.each(|_, told| told.outcome) {
            *totals.entry(outcome).or_default() += 1;
        }
        totals
    }

    pub(super) fn left(&self) -> usize {
        self.totals().get(LEFT).copied().unwrap_or(0)
    }

    /// Returns the whole report as JSON.
    pub(super) fn json(&self) -> Value {
        let rows = self.each(|entry, told| row_json(entry, told, self.origin.id_key));
        json!({
            "dry_run": self.dry_run, "files": self.files, "rows_total": rows.len(), "totals": self.totals(), "rows": rows,
            "warnings": self.warnings, "cluster_checked": self.cluster_checked,
        })
    }

    /// Prints the rows that need attention, and the totals on stderr.
    pub(super) fn print(&self, global: &Global) -> io::Result<()> {
        let mut lines: Vec<Line> = self.each(rows_of).into_iter().flatten().collect();
        let is_for_people = matches!(global.output, Format::Table | Format::Wide);
        let more = if is_for_people { take_repeated(&mut lines) } else { Vec::new() };
        let rows: Vec<Row> = lines.into_iter().map(|line| line.row).collect();
        if !rows.is_empty() {
            global.output().print(Shape::Many, &COLUMNS, &rows)?;
        }
        more.into_iter().for_each(say);
        let word = |outcome: &str| outcome.to_lowercase().replace('_', " ");
        let totals: Vec<String> =
            self.totals().into_iter().map(|(outcome, count)| format!("{count} {}", word(outcome))).collect();
        say(format!("{} rows: {}", self.plan.entries.len(), totals.join(", ")));
        self.warnings.iter().for_each(warn);
        Ok(())
    }
}

fn note_json(note: &Note) -> Value {
    json!({ "code": note.reason.as_str(), "about": note.reason.about(), "message": note.message })
}

fn row_json(entry: &Entry, told: Told<'_>, id_key: &str) -> Value {
    json!({
        "file": entry.file.as_ref(), "row": entry.row, "table": entry.table,
        "node_group": entry.node_group, "task_id": entry.task_id, id_key: entry.job_id,
        "outcome": told.outcome, "job_id": told.job_id, "suspended": told.suspended,
        "reason": told.reason.map(note_json), "notes": entry.notes.iter().map(note_json).collect::<Vec<_>>(),
    })
}

/// A line of the table.
struct Line {
    /// The message, if it is a kind of note that many rows may repeat.
    shared: Option<String>,
    row: Row,
}

/// Keeps only the first `REPEATED_MAX` lines of each repeated note, and returns a summary line for the
/// others.
fn take_repeated(lines: &mut Vec<Line>) -> Vec<String> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    lines.retain(|line| match &line.shared {
        None => true,
        Some(message) => {
            let count = seen.entry(message.clone()).or_default();
            *count += 1;
            *count <= REPEATED_MAX
        }
    });
    let more = seen.into_iter().filter(|(_, count)| *count > REPEATED_MAX);
    more.map(|(message, count)| format!("{} more: {message}", count - REPEATED_MAX)).collect()
}

/// Returns one line for the row's skip reason, if any, and one for each note.
fn rows_of(entry: &Entry, told: Told<'_>) -> Vec<Line> {
    let row = |note: &Note| Row {
        id: entry.task_id.clone(),
        cells: vec![
            entry.table.clone(),
            entry.row.to_string(),
            entry.node_group.clone(),
            entry.task_id.clone(),
            told.outcome.into(),
            note.reason.to_string(),
            note.message.clone(),
            entry.file.to_string(),
        ],
        json: json!({
            "file": entry.file.as_ref(), "row": entry.row, "table": entry.table,
            "node_group": entry.node_group, "task_id": entry.task_id, "outcome": told.outcome,
            "code": note.reason.as_str(), "message": note.message,
        }),
    };
    let line = |note: &Note| Line {
        shared: (note.reason == Reason::NotCarried).then(|| note.message.clone()),
        row: row(note),
    };
    told.reason.into_iter().chain(&entry.notes).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::{How, read};
    use crate::lts::{Options, Table, plan};

    fn report(dry_run: bool) -> Report {
        let csv = "task_id,task_tracker_node_group,cron_expression,trigger_time\n\
                   a,g,,\nb,g,* * *,\nc,g,,1000\nc,g,,1000\n";
        let parts = read::<Table>(csv.as_bytes(), How::default()).expect("the CSV is valid");
        let rows = parts.into_iter().flat_map(|part| part.rows).collect();
        let now = crate::domain::Timestamp::from_millis(1_800_000_000_000);
        let files = [("f.csv".into(), Table::Executable, rows)];
        let origin = Origin { name: "LTS", id_key: "lts_job_id" };
        Report::new(origin, plan(&files, &Options::default(), now), Vec::new(), dry_run)
    }

    fn told(report: &Report) -> Vec<String> {
        let rows = report.json()["rows"].as_array().expect("rows").clone();
        let text = |row: &Value, at: &str| row.pointer(at).and_then(Value::as_str).unwrap_or("").to_owned();
        let note = |row: &Value| format!("{}{}", text(row, "/reason/code"), text(row, "/notes/0/code"));
        rows.iter()
            .map(|row| format!("{} {} {}", text(row, "/task_id"), text(row, "/outcome"), note(row)))
            .collect()
    }

    #[test]
    fn every_row_is_in_the_report_with_what_became_of_it() {
        let dry = report(true);
        assert_eq!(
            told(&dry),
            [
                "a WOULD_IMPORT ",
                "b LEFT TEMPLATE_NOT_CARRIED",
                "c WOULD_IMPORT OVERDUE_RUNS_NOW",
                "c LEFT DUPLICATE_KEY"
            ]
        );
        assert_eq!((dry.left(), dry.json()["totals"]["WOULD_IMPORT"].as_u64()), (2, Some(2)));
        let mut wet = report(false);
        assert_eq!(told(&wet)[0], "a LEFT NOT_TRIED");
        wet.done(0, Done::Imported { job_id: "7.0".into() });
        wet.done(2, Done::Refused(Note::new(Reason::ClusterRefused, "no")));
        assert_eq!(told(&wet)[0], "a IMPORTED ");
        assert_eq!(told(&wet)[2], "c LEFT CLUSTER_REFUSEDOVERDUE_RUNS_NOW");
        let note = Note::new(Reason::ImportedOtherwise, "before");
        wet.done(2, Done::There { job_id: String::new(), note: Some(note) });
        assert_eq!((wet.left(), wet.json()["rows_total"].as_u64()), (2, Some(4)));
    }
}
