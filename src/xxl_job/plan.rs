//! The fate of every row of `xxl_job_info`: a job, or the reason why there is none.
//!
//! What a job cannot be without, such as running on all executors at once, leaves it; what it can lose, such as its mails, is
//! noted by its name and value.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::row::{Row, When, plain_id};
use super::script::script;
use super::table::Table;
use crate::domain::{
    Backoff, DstRule, Millis, MisfirePolicy, RepeatSchedule, RetryPolicy, Schedule, Timestamp,
};
use crate::import::{Carried, Entry, Fate, Grid, Note, Plan, Reason, Record, Zone, quartz};
use crate::wire::{duration, pb};

/// What XXL-JOB's rows do not say.
#[derive(Clone, Debug)]
pub struct Options {
    /// The node groups of executors by their numbers, where no file names them.
    pub node_groups: BTreeMap<String, String>,
    /// The node group of all others.
    pub node_group: Option<String>,
    /// The kind of scripts.
    pub kind: String,
    /// Whether jobs that ran on all executors at once run on one TaskTracker.
    pub one_node: bool,
    /// The zone of the JVM of the old scheduler, and its rule for changes of the clocks.
    pub zone: Zone,
    pub retry_delay: Millis,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            node_groups: BTreeMap::new(),
            node_group: None,
            kind: "sh".into(),
            one_node: false,
            zone: Zone { name: None, dst: DstRule::SkipSecond },
            retry_delay: Millis::from_secs(10),
        }
    }
}

/// What is known beside a row.
struct Desk<'a> {
    options: &'a Options,
    now: Timestamp,
    /// The names of executors by their numbers.
    groups: BTreeMap<String, String>,
    /// The jobs that start another one, by the other's id.
    parents: BTreeMap<String, Vec<String>>,
}

/// Decides about the rows of all files as they stand at `now`.
pub fn plan(files: &[(Arc<str>, Table, Vec<Record>)], options: &Options, now: Timestamp) -> Plan {
    let of_table = |wanted: Table| {
        let those = files.iter().filter(move |(_, table, _)| *table == wanted);
        those.flat_map(|(file, _, records)| records.iter().map(move |record| (file, record)))
    };
    let mut desk = Desk { options, now, groups: options.node_groups.clone(), parents: BTreeMap::new() };
    for (_, group) in of_table(Table::Group) {
        let name = group.get("app_name").or_else(|| group.get("appname"));
        if let (Some(id), Some(name)) = (group.get("id").map(plain_id), name) {
            desk.groups.entry(id.to_owned()).or_insert_with(|| name.to_owned());
        }
    }
    let jobs: Vec<_> =
        of_table(Table::Info).map(|(file, record)| (file, record, Row::read(record))).collect();
    for row in jobs.iter().filter_map(|(_, _, row)| row.as_ref().ok()) {
        for child in &row.children {
            desk.parents.entry(child.clone()).or_default().push(row.id.clone());
        }
    }
    Plan::without_doubles(jobs.into_iter().map(|(file, record, row)| desk.entry(file, record, row)).collect())
}

impl Desk<'_> {
    fn entry(&self, file: &Arc<str>, record: &Record, row: Result<Row, Note>) -> Entry {
        let id = record.get("id").map(plain_id).unwrap_or_default();
        let group = record.get("job_group").and_then(|group| self.group(plain_id(group))).unwrap_or_default();
        let mut notes = Vec::new();
        let fate = match row.and_then(|row| self.job(&row, &group, &mut notes)) {
            Ok(carried) => Fate::Carry(Box::new(carried)),
            Err(note) => {
                notes.clear();
                Fate::Left(note)
            }
        };
        Entry {
            file: Arc::clone(file),
            row: record.row(),
            table: Table::Info.to_string(),
            task_id: task_id(id),
            node_group: group,
            job_id: id.to_owned(),
            fate,
            notes,
        }
    }

    fn group(&self, number: &str) -> Option<String> {
        self.groups.get(number).or(self.options.node_group.as_ref()).cloned()
    }

    fn job(&self, row: &Row, group: &str, notes: &mut Vec<Note>) -> Result<Carried, Note> {
        if group.is_empty() {
            let problem = format!("job_group is {}, and no file names it; --node-group does", row.group);
            return Err(Note::new(Reason::RowUnreadable, problem));
        }
        let (schedule, grid) = self.schedule(row, notes)?;
        let (kind, payload) = self.work(row)?;
        self.note_differences(row, notes)?;
        let params = [("job_desc", &row.title), ("author", &row.author)];
        let params = params.into_iter().filter(|(_, text)| !text.is_empty());
        let misfire =
            if row.misfire == "FIRE_ONCE_NOW" { MisfirePolicy::RunOnceLate } else { MisfirePolicy::Skip };
        let backoff = Backoff::Fixed(self.options.retry_delay);
        let job = pb::Job {
            task_id: task_id(&row.id),
            node_group: group.to_owned(),
            kind,
            content_type: if payload.is_empty() { String::new() } else { "text/plain".into() },
            payload: payload.into(),
            params: params.map(|(name, text)| (name.to_owned(), text.clone())).collect(),
            schedule: Some(schedule.into()),
            retry: Some(RetryPolicy { retries_max: row.retries, backoff }.into()),
            run_timeout: (row.timeout_s > 0).then(|| duration(Millis::from_secs(row.timeout_s))),
            misfire: Some(misfire.into()),
            ..pb::Job::default()
        };
        let carried = Carried::checked(job, "xxl", &row.content(), self.now)?;
        Ok(Carried { suspended: row.is_started != Some(true), grid, ..carried })
    }

    fn schedule(&self, row: &Row, notes: &mut Vec<Note>) -> Result<(Schedule, Option<Grid>), Note> {
        match &row.when {
            When::Cron(expression) => {
                let zone = &self.options.zone;
                let cron = quartz(expression, zone, self.now, Reason::CronAsItRan, notes)?;
                Ok((Schedule::Cron(cron), None))
            }
            When::Every(seconds) => {
                let interval = Millis::from_secs(*seconds);
                let origin = row.next_time.map_or(self.now, Timestamp::from_millis);
                let grid = Grid { origin, interval };
                let first = Some(grid.next_after(self.now));
                Ok((Schedule::Repeat(RepeatSchedule { interval, count: None, first }), Some(grid)))
            }
            When::Never => {
                let after =
                    self.parents.get(&row.id).map(|parents| format!("after job {}", parents.join(", ")));
                let when = after.unwrap_or_else(|| "by hand or by the API".into());
                let told = format!("schedule_type NONE: it ran {when}; submit it when it is to run");
                Err(Note::new(Reason::NoCounterpart, told))
            }
            When::Unknown(other) => {
                Err(Note::new(Reason::NoCounterpart, format!("schedule_type {other} is not known")))
            }
        }
    }

    /// The kind and the payload.
    fn work(&self, row: &Row) -> Result<(String, String), Note> {
        if row.glue_type == "BEAN" {
            return Ok((row.handler.clone(), row.param.clone()));
        }
        if row.source.is_empty() {
            return Err(Note::new(Reason::RowUnreadable, "glue_source is missing: export it too"));
        }
        let script = script(&row.glue_type, &row.source, &row.param).ok_or_else(|| {
            let told = format!("glue_type {}: make its source a runner of yours", row.glue_type);
            Note::new(Reason::NoCounterpart, told)
        })?;
        Ok((self.options.kind.clone(), script))
    }

    /// Each by its name, with what is there in its place.
    fn note_differences(&self, row: &Row, notes: &mut Vec<Note>) -> Result<(), Note> {
        let mut note = |told: String| notes.push(Note::new(Reason::NotCarried, told));
        match row.route.as_str() {
            "SHARDING_BROADCAST" if !self.options.one_node => {
                let told = "executor_route_strategy SHARDING_BROADCAST: it ran on all executors at once; --one-node \
                            lets each run have one TaskTracker";
                return Err(Note::new(Reason::NoCounterpart, told));
            }
            "SHARDING_BROADCAST" | "FIRST" | "LAST" | "CONSISTENT_HASH" => {
                note(format!(
                    "executor_route_strategy {}: any TaskTracker with a free slot runs it",
                    row.route
                ));
            }
            // Whichever it takes, it is one that lives and has time.
            _ => {}
        }
        match row.block.as_str() {
            "COVER_EARLY" => note(
                "executor_block_strategy COVER_EARLY: while a run executes the next one is skipped, and does not stop it"
                    .into(),
            ),
            "SERIAL_EXECUTION" => note(
                "executor_block_strategy SERIAL_EXECUTION: while a run executes the next one is skipped, not queued".into(),
            ),
            _ => {}
        }
        if !row.mail.is_empty() {
            note(format!("alarm_email {}: alarms are for the whole cluster", row.mail));
        }
        if !row.children.is_empty() {
            note(format!("child_jobid {}: nothing starts when it has succeeded", row.children.join(", ")));
        }
        if row.is_started.is_none() {
            note("trigger_status is in no file: it is suspended until you resume it".into());
        }
        Ok(())
    }
}

fn task_id(id: &str) -> String {
    format!("xxl-{id}")
}
