//! Plans an LTS import: each row is imported, merged into its template, or skipped with a reason.
//!
//! In LTS, a periodic job has a template and, while it waits, a row for its next cycle in the executable
//! queue. In Raftsman it is one job, so the cycle rows are merged. If tables conflict, the row that LTS would
//! have run takes precedence, in this order: cron, repeat, one-time, suspended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::Timestamp;

use super::convert::{Options, convert};
use super::row::{LtsSchedule, Row};
use super::table::Table;
use crate::{Disposition, Entry, Note, Plan, Reason, Record};

type Key = (String, String);

/// A row and its plan entry while the plan is being built.
struct PendingRow {
    table: Table,
    entry: Entry,
    row: Option<Row>,
}

impl PendingRow {
    fn read(file: &Arc<str>, table: &Table, record: &Record) -> PendingRow {
        let text = |column| record.get(column).unwrap_or_default().to_owned();
        let (row, disposition) = match Row::read(record) {
            Ok(row) => (Some(row), Disposition::Merged),
            Err(note) => (None, Disposition::Skipped(note)),
        };
        let entry = Entry {
            file: Arc::clone(file),
            row: record.row(),
            table: table.to_string(),
            task_id: text("task_id"),
            node_group: text("task_tracker_node_group"),
            job_id: text("job_id"),
            disposition,
            notes: Vec::new(),
        };
        PendingRow { table: table.clone(), entry, row }
    }

    fn skip(&mut self, reason: Reason, message: impl Into<String>) {
        self.entry.disposition = Disposition::Skipped(Note::new(reason, message));
    }

    /// Returns the node group and task id of the row's job.
    fn key(&self) -> Option<Key> {
        self.row.as_ref().map(|row| (row.node_group.clone(), row.real_task_id.clone()))
    }
}

/// The state that accumulates while the tables are processed.
struct Planner<'a> {
    options: &'a Options,
    now: Timestamp,
    executing: BTreeSet<Key>,
    /// For each job that has a template, whether the template is imported.
    templates: BTreeMap<Key, bool>,
    taken: BTreeMap<Key, Table>,
}

/// Plans the import of all rows of all files as of `now`.
pub fn plan(files: &[(Arc<str>, Table, Vec<Record>)], options: &Options, now: Timestamp) -> Plan {
    let read = |(file, table, records): &(Arc<str>, Table, Vec<Record>)| {
        let items = records.iter().map(|record| PendingRow::read(file, table, record));
        items.collect::<Vec<_>>()
    };
    let mut items: Vec<PendingRow> = files.iter().flat_map(read).collect();
    let is_in_table = |item: &&PendingRow, table| item.table == table && item.row.is_some();
    let executing =
        items.iter().filter(|item| is_in_table(item, Table::Executing)).filter_map(PendingRow::key);
    let (templates, taken) = (BTreeMap::new(), BTreeMap::new());
    let mut planner = Planner { options, now, executing: executing.collect(), templates, taken };
    for item in items.iter_mut().filter(|item| item.table == Table::Executing && item.row.is_some()) {
        item.skip(Reason::Executing, "the job was in lts_executing_job_queue");
    }
    // Suspended templates have the lowest precedence, but are processed before the cycles so that their
    // cycles are merged too.
    for table in [Table::Cron, Table::Repeat] {
        planner.for_each_row(&mut items, |item| item.table == table, Planner::plan_template);
    }
    planner.for_each_row(
        &mut items,
        |item| item.table == Table::Executable && item.is_one_shot(),
        Planner::plan_one_shot,
    );
    planner.for_each_row(&mut items, |item| item.table == Table::Suspend, Planner::plan_suspended);
    planner.for_each_row(
        &mut items,
        |item| item.table == Table::Executable && !item.is_one_shot(),
        Planner::plan_cycle,
    );
    Plan { entries: items.into_iter().map(|item| item.entry).collect() }
}

impl PendingRow {
    fn is_one_shot(&self) -> bool {
        self.row.as_ref().is_some_and(|row| !row.is_periodic())
    }
}

impl<'a> Planner<'a> {
    fn for_each_row(
        &mut self,
        items: &mut [PendingRow],
        filter: impl Fn(&PendingRow) -> bool,
        decide: impl Fn(&mut Planner<'a>, &mut PendingRow, &Row, Key),
    ) {
        for item in items.iter_mut().filter(|item| filter(item)) {
            if let (Some(row), Some(key)) = (item.row.clone(), item.key()) {
                decide(self, item, &row, key);
            }
        }
    }

    fn plan_template(&mut self, item: &mut PendingRow, row: &Row, key: Key) {
        if !row.is_periodic() {
            let problem = format!(
                "a {} job has neither a cron expression nor a repeat count with an interval",
                item.table
            );
            return item.skip(Reason::RowUnreadable, problem);
        }
        self.import_row(item, row, key.clone());
        let imported = matches!(item.entry.disposition, Disposition::Import(_));
        *self.templates.entry(key).or_default() |= imported;
    }

    fn plan_suspended(&mut self, item: &mut PendingRow, row: &Row, key: Key) {
        self.plan_template(item, row, key);
        if let Disposition::Import(imported) = &mut item.entry.disposition {
            imported.suspended = true;
        }
    }

    fn plan_one_shot(&mut self, item: &mut PendingRow, row: &Row, key: Key) {
        if self.executing.contains(&key) {
            return item.skip(Reason::Executing, "the job is also in lts_executing_job_queue");
        }
        self.import_row(item, row, key);
    }

    /// Merges the waiting cycle of a periodic job into its template.
    fn plan_cycle(&mut self, item: &mut PendingRow, row: &Row, key: Key) {
        match self.templates.get(&key) {
            None => {
                let (group, task) = key;
                let problem = format!("no file has a template {task:?} in node group {group:?}");
                return item.skip(Reason::TemplateNotCarried, problem);
            }
            Some(false) => return item.skip(Reason::TemplateNotCarried, "its template was skipped"),
            Some(true) => {}
        }
        item.entry.disposition = Disposition::Merged;
        let due = row.trigger_time.map(Timestamp::from_millis);
        if row.retry_times > 0 {
            let message = format!("retry {} of {}", row.retry_times, row.max_retry_times);
            item.entry.notes.push(Note::new(Reason::RetryOfCycleDropped, message));
        } else if let Some(due) = due.filter(|due| *due < self.now) {
            item.entry.notes.push(Note::new(Reason::OverdueCycleSkipped, format!("was due at {due}")));
        }
    }

    fn import_row(&mut self, item: &mut PendingRow, row: &Row, key: Key) {
        if let Some(table) = self.taken.get(&key) {
            let (group, task) = key;
            let problem =
                format!("{task:?} in node group {group:?} is already imported from the {table} queue");
            return item.skip(Reason::DuplicateKey, problem);
        }
        let is_executing = self.executing.contains(&key) && matches!(row.schedule, LtsSchedule::Repeat(_));
        match convert(row, is_executing, self.now, self.options, &mut item.entry.notes) {
            Ok(imported) => {
                self.taken.insert(key, item.table.clone());
                item.entry.disposition = Disposition::Import(Box::new(imported));
            }
            Err(note) => {
                item.entry.notes.clear();
                item.entry.disposition = Disposition::Skipped(note);
            }
        }
    }
}
