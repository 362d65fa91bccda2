//! Converts LTS data to Raftsman jobs: table exports from its databases, and the job JSON of its HTTP
//! command.
//!
//! The conversion is pure: its inputs are the file contents and the current time. `table` identifies the
//! tables, `row` interprets a row, `convert` builds a job from it, `plan` decides which rows to import, and
//! `command` parses the HTTP command's job. `import` reads the files, `cli` submits the jobs, and `rpc`
//! serves the HTTP command.

mod command;
mod convert;
#[cfg(test)]
mod format_tests;
mod params;
mod plan;
mod row;
mod table;
#[cfg(test)]
mod tests;

pub use command::parse_job_command;
pub use convert::Options;
pub use plan::plan;
pub use table::Table;
