//! Converts exports of XXL-JOB's tables to Raftsman jobs.
//!
//! The conversion is pure: its inputs are the rows and the current time. `table` identifies the tables, `row`
//! interprets a row of XXL-JOB 2 or 3, `script` translates GLUE source code, and `plan` converts each row or
//! records why it is skipped. `import` reads the files, and `cli` submits the jobs.

mod plan;
mod row;
mod script;
mod table;
#[cfg(test)]
mod tests;

pub use plan::{Options, plan, plan_workflows};
pub use table::Table;
