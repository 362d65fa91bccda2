//! Identifies which LTS table a file contains.

use std::fmt;

use crate::{SourceTable, TableSchema};

/// The tables of LTS that hold jobs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// `lts_cron_job_queue`: templates of cron jobs.
    Cron,
    /// `lts_repeat_job_queue`: templates of repeat jobs.
    Repeat,
    /// `lts_wjq_{group}`: one-time jobs, and the next cycle of each periodic job.
    Executable,
    /// `lts_suspend_job_queue`: templates that the console paused.
    Suspend,
    /// `lts_executing_job_queue`: jobs that were running during the export.
    Executing,
}

const FIXED_NAMES: [(&str, Table); 4] = [
    ("lts_cron_job_queue", Table::Cron),
    ("lts_repeat_job_queue", Table::Repeat),
    ("lts_suspend_job_queue", Table::Suspend),
    ("lts_executing_job_queue", Table::Executing),
];
/// The second prefix was used by early versions of LTS 1.6.
const EXECUTABLE_PREFIXES: [&str; 2] = ["lts_wjq_", "lts_executable_job_queue"];

/// The name prefixes of LTS's other tables: logs, feedback, node groups and console statistics.
const NON_JOB_TABLES: [&str; 6] = [
    "lts_job_log_po",
    "lts_fjq_",
    "lts_feedback_job_queue",
    "lts_job_feedback",
    "lts_node_group_store",
    "lts_admin_",
];

/// The columns of all five job tables.
static SHAPE: TableSchema = TableSchema {
    scheduler: "LTS",
    known_columns: &[
        "id",
        "_id",
        "class_name",
        "job_id",
        "job_type",
        "priority",
        "retry_times",
        "max_retry_times",
        "task_id",
        "real_task_id",
        "gmt_created",
        "gmt_modified",
        "submit_node_group",
        "task_tracker_node_group",
        "ext_params",
        "internal_ext_params",
        "is_running",
        "running",
        "task_tracker_identity",
        "need_feedback",
        "cron_expression",
        "trigger_time",
        "repeat_count",
        "repeated_count",
        "repeat_interval",
        "rely_on_prev_cycle",
        "last_generate_trigger_time",
    ],
    header_columns: &[&["task_id", "task_tracker_node_group"]],
    identifier_columns: &[
        "job_id",
        "task_id",
        "real_task_id",
        "submit_node_group",
        "task_tracker_node_group",
    ],
    essential_columns: &["ext_params", "cron_expression", "trigger_time", "repeat_count", "repeat_interval"],
    row_keys: &["task_id", "task_tracker_node_group", "job_id", "cron_expression"],
};

impl SourceTable for Table {
    const SCHEMA: &'static TableSchema = &SHAPE;
    const EXAMPLE: &'static str = "lts_cron_job_queue";

    fn from_file_name(name: &str) -> Option<Table> {
        let name = name.to_ascii_lowercase();
        let whole = FIXED_NAMES.into_iter().find(|(table, _)| name.contains(table)).map(|(_, table)| table);
        whole.or_else(|| {
            EXECUTABLE_PREFIXES.iter().any(|prefix| name.contains(prefix)).then_some(Table::Executable)
        })
    }

    fn is_without_jobs(name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        Table::from_file_name(&name).is_none() && NON_JOB_TABLES.iter().any(|other| name.contains(other))
    }

    fn display_name(&self) -> String {
        format!("the {self} queue")
    }

    fn required_columns(&self) -> &'static [&'static str] {
        match self {
            Table::Cron => &["ext_params", "cron_expression"],
            Table::Repeat => &["ext_params", "repeat_count", "repeat_interval"],
            // Without its schedule, a cycle of a periodic job would look like a job that should run
            // immediately.
            Table::Executable => &["ext_params", "cron_expression", "trigger_time", "repeat_count"],
            Table::Suspend => &["ext_params", "cron_expression", "repeat_count"],
            Table::Executing => &[],
        }
    }

    /// Early versions of LTS 1.6 had no repeat jobs. A later table that lost `repeat_count` still has its other new columns.
    fn predates(&self, column: &str, has: impl Fn(&str) -> bool) -> bool {
        let later = ["job_type", "real_task_id", "repeat_interval", "repeated_count", "rely_on_prev_cycle"];
        column == "repeat_count"
            && *self != Table::Repeat
            && has("gmt_created")
            && !later.into_iter().any(has)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Table::Cron => "cron",
            Table::Repeat => "repeat",
            Table::Executable => "executable",
            Table::Suspend => "suspend",
            Table::Executing => "executing",
        })
    }
}
