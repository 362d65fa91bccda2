//! Identifies which XXL-JOB table a file contains.

use std::fmt;

use crate::{SourceTable, TableSchema};

/// The tables of XXL-JOB that an import reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Table {
    /// `xxl_job_info`: the jobs.
    Info,
    /// `xxl_job_group`: the names of the executors, which jobs refer to by id.
    Group,
}

/// The name suffixes of both tables, including those used before version 2.1.
const NAMES: [(&str, Table); 4] = [
    ("xxl_job_info", Table::Info),
    ("qrtz_trigger_info", Table::Info),
    ("xxl_job_group", Table::Group),
    ("qrtz_trigger_group", Table::Group),
];
const NON_JOB_TABLES: [&str; 7] = [
    "xxl_job_log",
    "xxl_job_registry",
    "xxl_job_lock",
    "xxl_job_user",
    "qrtz_trigger_log",
    "qrtz_trigger_registry",
    "xxl_job_qrtz_",
];

/// The columns of both tables in versions 2 and 3, including the alternative names in the console's JSON.
static SHAPE: TableSchema = TableSchema {
    scheduler: "XXL-JOB",
    known_columns: &[
        "id",
        "job_group",
        "job_cron",
        "job_desc",
        "name",
        "add_time",
        "update_time",
        "author",
        "alarm_email",
        "schedule_type",
        "schedule_conf",
        "misfire_strategy",
        "executor_route_strategy",
        "executor_handler",
        "executor_param",
        "executor_block_strategy",
        "executor_timeout",
        "executor_fail_retry_count",
        "glue_type",
        "glue_source",
        "glue_remark",
        "glue_updatetime",
        "child_jobid",
        "child_job_id",
        "trigger_status",
        "trigger_last_time",
        "trigger_next_time",
        "app_name",
        "appname",
        "title",
        "order",
        "address_type",
        "address_list",
        "registry_list",
        "access_token",
    ],
    header_columns: &[&["job_group", "glue_type", "id"], &["app_name", "id"], &["appname", "id"]],
    identifier_columns: &["executor_handler", "app_name", "appname"],
    essential_columns: &["executor_param", "schedule_conf", "job_cron", "executor_handler"],
    row_keys: &["glue_type", "app_name", "appname"],
};

impl SourceTable for Table {
    const SCHEMA: &'static TableSchema = &SHAPE;
    const EXAMPLE: &'static str = "xxl_job_info";

    fn from_file_name(name: &str) -> Option<Table> {
        let name = name.to_ascii_lowercase();
        NAMES.into_iter().find(|(table, _)| name.contains(table)).map(|(_, table)| table)
    }

    fn from_columns(has: impl Fn(&str) -> bool) -> Option<Table> {
        match () {
            () if has("glue_type") => Some(Table::Info),
            () if has("app_name") || has("appname") => Some(Table::Group),
            () => None,
        }
    }

    fn is_without_jobs(name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        Table::from_file_name(&name).is_none() && NON_JOB_TABLES.iter().any(|other| name.contains(other))
    }

    fn required_columns(&self) -> &'static [&'static str] {
        match self {
            Table::Info => &["executor_handler", "executor_param"],
            Table::Group => &[],
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Table::Info => "xxl_job_info",
            Table::Group => "xxl_job_group",
        })
    }
}
