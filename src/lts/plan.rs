//! Plans an LTS import: each row is imported, merged into its template, or skipped with a reason.
//!
//! In LTS, a periodic job has a template and, while it waits, a row for its next cycle in the executable
//! queue. In Raftsman it is one job, so the cycle rows are merged. If tables conflict, the row that LTS would
//! have run takes precedence, in this order: cron, repeat, one-time, suspended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::convert::{Options, convert};
use super::row::{Row, When};
use super::table::Table;
use crate::domain::Timestamp;
use crate::import::{Entry, Fate, Note, Plan, Reason, Record};

type Key = (String, String);

/// A row and its plan entry while the plan is being built.
struct Item {
    table: Table,
    entry: Entry,
    row: Option<Row>,
}

impl Item {
    fn read(file: &Arc<str>, table: &Table, record: &Record) -> Item {
        let text = |column| record.get(column).unwrap_or_default().to_owned();
        let (row, fate) = match Row::read(record) {
            Ok(row) => (Some(row), Fate::Folded),
            Err(note) => (None, Fate::Left(note)),
        };
        let entry = Entry {
            file: Arc::clone(file),
            row: record.row(),
            table: table.to_string(),
            task_id: text("task_id"),
            node_group: text("task_tracker_node_group"),
            job_id: text("job_id"),
            fate,
            notes: Vec::new(),
        };
        Item { table: table.clone(), entry, row }
    }

    fn leave(&mut self, reason: Reason, message: impl Into<String>) {
        self.entry.fate = Fate::Left(Note::new(reason, message));
    }

    /// Returns the node group and task id of the row's job.
    fn key(&self) -> Option<Key> {
        self.row.as_ref().map(|row| (row.node_group.clone(), row.real_task_id.clone()))
    }
}

/// The state that accumulates while the tables are processed.
struct Desk<'a> {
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
        let items = records.iter().map(|record| Item::read(file, table, record));
        items.collect::<Vec<_>>()
    };
    let mut items: Vec<Item> = files.iter().flat_map(read).collect();
    let of_table = |item: &&Item, table| item.table == table && item.row.is_some();
    let executing = items.iter().filter(|item| of_table(item, Table::Executing)).filter_map(Item::key);
    let (templates, taken) = (BTreeMap::new(), BTreeMap::new());
    let mut desk = Desk { options, now, executing: executing.collect(), templates, taken };
    for item in items.iter_mut().filter(|item| item.table == Table::Executing && item.row.is_some()) {
        item.leave(Reason::Executing, "the job was in lts_executing_job_queue");
    }
    // Suspended templates have the lowest precedence, but are processed before the cycles so that their
    // cycles are merged too.
    for table in [Table::Cron, Table::Repeat] {
        desk.each(&mut items, |item| item.table == table, Desk::template);
    }
    desk.each(&mut items, |item| item.table == Table::Executable && item.is_one_shot(), Desk::one_shot);
    desk.each(&mut items, |item| item.table == Table::Suspend, Desk::suspended);
    desk.each(&mut items, |item| item.table == Table::Executable && !item.is_one_shot(), Desk::cycle);
    Plan { entries: items.into_iter().map(|item| item.entry).collect() }
}

impl Item {
    fn is_one_shot(&self) -> bool {
        self.row.as_ref().is_some_and(|row| !row.is_periodic())
    }
}

impl<'a> Desk<'a> {
    fn each(
        &mut self,
        items: &mut [Item],
        of: impl Fn(&Item) -> bool,
        decide: impl Fn(&mut Desk<'a>, &mut Item, &Row, Key),
    ) {
        for item in items.iter_mut().filter(|item| of(item)) {
            if let (Some(row), Some(key)) = (item.row.clone(), item.key()) {
                decide(self, item, &row, key);
            }
        }
    }

    fn template(&mut self, item: &mut Item, row: &Row, key: Key) {
        if !row.is_periodic() {
            let problem = format!(
                "a {} job has neither a cron expression nor a repeat count with an interval",
                item.table
            );
            return item.leave(Reason::RowUnreadable, problem);
        }
        self.carry(item, row, key.clone());
        let carried = matches!(item.entry.fate, Fate::Carry(_));
        *self.templates.entry(key).or_default() |= carried;
    }

    fn suspended(&mut self, item: &mut Item, row: &Row, key: Key) {
        self.template(item, row, key);
        if let Fate::Carry(carried) = &mut item.entry.fate {
            carried.suspended = true;
        }
    }

    fn one_shot(&mut self, item: &mut Item, row: &Row, key: Key) {
        if self.executing.contains(&key) {
            return item.leave(Reason::Executing, "the job is also in lts_executing_job_queue");
        }
        self.carry(item, row, key);
    }

    /// Merges the waiting cycle of a periodic job into its template.
    fn cycle(&mut self, item: &mut Item, row: &Row, key: Key) {
        match self.templates.get(&key) {
            None => {
                let (group, task) = key;
                let problem = format!("no file has a template {task:?} in node group {group:?}");
                return item.leave(Reason::TemplateNotCarried, problem);
            }
            Some(false) => return item.leave(Reason::TemplateNotCarried, "its template was skipped"),
            Some(true) => {}
        }
        item.entry.fate = Fate::Folded;
        let due = row.trigger_time.map(Timestamp::from_millis);
        if row.retry_times > 0 {
            let told = format!("retry {} of {}", row.retry_times, row.max_retry_times);
            item.entry.notes.push(Note::new(Reason::RetryOfCycleDropped, told));
        } else if let Some(due) = due.filter(|due| *due < self.now) {
            item.entry.notes.push(Note::new(Reason::OverdueCycleSkipped, format!("was due at {due}")));
        }
    }

    fn carry(&mut self, item: &mut Item, row: &Row, key: Key) {
        if let Some(table) = self.taken.get(&key) {
            let (group, task) = key;
            let problem = format!("{task:?} in node group {group:?} is already imported from the {table} queue");
            return item.leave(Reason::DuplicateKey, problem);
        }
        let executes = self.executing.contains(&key) && matches!(row.when, When::Repeat(_));
        match convert(row, executes, self.now, self.options, &mut item.entry.notes) {
            Ok(carried) => {
                self.taken.insert(key, item.table.clone());
                item.entry.fate = Fate::Carry(Box::new(carried));
            }
            Err(note) => {
                item.entry.notes.clear();
                item.entry.fate = Fate::Left(note);
            }
        }
    }
}
