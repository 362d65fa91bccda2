//! Parses a row of LTS's five job tables, which store its `JobPo` class.

use std::collections::BTreeMap;

use super::params::{self, Params};
use crate::{CellReader, Note, Reason, Record};

/// The only key in `internal_ext_params` that affects a job. The others are LTS's bookkeeping.
const FIRST_FIRE_TIME: &str = "__LTS_Repeat_Job_First_Fire_Time";

/// The schedule of an LTS job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LtsSchedule {
    /// Runs once, at its trigger time or immediately.
    Once(Option<u64>),
    Cron(String),
    Repeat(Repeat),
}

/// The schedule and progress of a repeat job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Repeat {
    pub(super) interval: u64,
    /// The total number of cycles; -1 repeats forever.
    pub(super) count: i64,
    /// The number of finished cycles.
    pub(super) repeated: u64,
    pub(super) first_fire: Option<u64>,
    pub(super) trigger_time: Option<u64>,
}

/// A parsed row of an LTS job table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) job_id: String,
    pub(super) task_id: String,
    /// The task id that the submitter chose, without the suffix that LTS adds for each instance.
    pub(super) real_task_id: String,
    pub(super) node_group: String,
    pub(super) submit_node_group: String,
    pub(super) schedule: LtsSchedule,
    pub(super) trigger_time: Option<u64>,
    pub(super) priority: i32,
    pub(super) retry_times: u32,
    pub(super) max_retry_times: u32,
    pub(super) params: Params,
    pub(super) rely_on_previous_cycle: bool,
    pub(super) need_feedback: bool,
    pub(super) is_running: bool,
    /// A repeat count that has no effect because there is no interval.
    pub(super) ignored_count: Option<i64>,
}

impl Row {
    /// Parses a record.
    ///
    /// # Errors
    /// Returns a note for the report that names every invalid column.
    pub(super) fn read(record: &Record) -> Result<Row, Note> {
        // In a corrupt row, the other columns cannot be trusted even if they look valid.
        if let Some(damage) = record.corruption() {
            return Err(Note::new(Reason::RowUnreadable, damage));
        }
        let mut cells = CellReader::new(record);
        let task_id = cells.required("task_id");
        let node_group = cells.required("task_tracker_node_group");
        let text = |column| record.get(column).unwrap_or_default().to_owned();
        let params = params::read(record.get("ext_params"));
        let internal = params::read(record.get("internal_ext_params"))
            .map_err(|problem| cells.errors.push(format!("internal_ext_params {problem}")))
            .unwrap_or_default();
        let trigger_time = cells.timestamp_ms("trigger_time");
        let (when, ignored_count) = parse_schedule(&mut cells, &internal.texts, trigger_time);
        let row = Row {
            job_id: text("job_id"),
            real_task_id: record.get("real_task_id").map_or_else(|| task_id.clone(), str::to_owned),
            task_id,
            node_group,
            submit_node_group: text("submit_node_group"),
            schedule: when,
            trigger_time,
            priority: cells.number("priority").unwrap_or(raftsman_domain::PRIORITY_DEFAULT),
            retry_times: cells.number("retry_times").unwrap_or(0),
            max_retry_times: cells.number("max_retry_times").unwrap_or(0),
            params: Params::default(),
            rely_on_previous_cycle: cells.flag("rely_on_prev_cycle").unwrap_or(true),
            need_feedback: cells.flag("need_feedback").unwrap_or(false),
            is_running: cells.flag("is_running").unwrap_or(false),
            ignored_count,
        };
        if !cells.errors.is_empty() {
            return Err(Note::new(Reason::RowUnreadable, cells.errors.join("; ")));
        }
        let unreadable = |problem| Note::new(Reason::ParamsUnreadable, format!("ext_params {problem}"));
        Ok(Row { params: params.map_err(unreadable)?, ..row })
    }

    pub(super) fn is_periodic(&self) -> bool {
        !matches!(self.schedule, LtsSchedule::Once(_))
    }

    /// Returns the text from which the request id is hashed, so that a repeated import recognizes the row. It
    /// covers the submitter's settings and excludes state that changes as the job runs.
    pub(super) fn fingerprint(&self) -> String {
        let parse_schedule = match &self.schedule {
            LtsSchedule::Once(at) => format!("once {at:?}"),
            LtsSchedule::Cron(expression) => format!("cron {expression}"),
            LtsSchedule::Repeat(repeat) => format!("repeat {} {}", repeat.interval, repeat.count),
        };
        let fixed = [
            self.job_id.as_str(),
            self.node_group.as_str(),
            self.real_task_id.as_str(),
            self.submit_node_group.as_str(),
            parse_schedule.as_str(),
        ];
        let numbers = format!("{} {} {}", self.priority, self.max_retry_times, self.rely_on_previous_cycle);
        let params = self.params.texts.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()]);
        fixed.into_iter().chain([numbers.as_str()]).chain(params).collect::<Vec<_>>().join("\u{1f}")
    }
}

/// Determines the schedule as LTS does: a cron expression takes precedence, then a nonzero count with an
/// interval. A count without an interval is returned separately.
fn parse_schedule(
    cells: &mut CellReader<'_>,
    internal: &BTreeMap<String, String>,
    trigger_time: Option<u64>,
) -> (LtsSchedule, Option<i64>) {
    let count = cells.number("repeat_count").unwrap_or(0);
    if let Some(expression) = cells.record.get("cron_expression").filter(|text| !text.trim().is_empty()) {
        return (LtsSchedule::Cron(expression.trim().to_owned()), None);
    }
    if count == 0 {
        return (LtsSchedule::Once(trigger_time), None);
    }
    let interval = cells.number("repeat_interval").unwrap_or(0);
    if count < -1 {
        cells.errors.push(format!("repeat_count is {count}; must be -1 or more"));
    }
    if interval == 0 {
        return (LtsSchedule::Once(trigger_time), Some(count));
    }
    let repeat = Repeat {
        interval,
        count,
        repeated: cells.number("repeated_count").unwrap_or(0),
        first_fire: internal.get(FIRST_FIRE_TIME).and_then(|ms| ms.parse().ok()),
        trigger_time,
    };
    (LtsSchedule::Repeat(repeat), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_booleans_are_parsed_in_every_export_notation() {
        let row = |column: &str, text: &str| {
            let names = [("task_id", "t"), ("task_tracker_node_group", "g")];
            Row::read(&Record::from_pairs(names.into_iter().chain([(column, text)])))
        };
        for text in ["100", "100.0", "1.00E+02", "100.00"] {
            assert_eq!(row("priority", text).map(|row| row.priority), Ok(100), "{text}");
        }
        for text in ["1E+02", "100.5", "1,000", "soon", "E+", "."] {
            assert!(row("priority", text).is_err(), "{text}");
        }
        for (text, is) in [
            ("True", true),
            ("b'1'", true),
            ("1.0", true),
            ("\u{1}", true),
            ("FALSE", false),
            ("b'0'", false),
        ] {
            assert_eq!(row("need_feedback", text).map(|row| row.need_feedback), Ok(is), "{text}");
        }
        assert!(row("need_feedback", "2").is_err());
    }
}
