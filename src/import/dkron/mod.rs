//! Converts jobs exported from Dkron's API into Raftsman jobs.
//!
//! The conversion is pure: its inputs are the file contents and the current time. `job` parses the JSON,
//! `schedule` parses schedule expressions, `script` translates the `shell` and `http` executors, `request` turns the
//! latter into a call instead, and `plan`
//! converts each job or records why it is skipped. `cli` submits the jobs.

mod job;
mod plan;
mod readable;
mod request;
mod schedule;
mod script;
#[cfg(test)]
mod tests;
mod window;

pub use job::{FileJobs, Job, read};
pub use plan::{Options, needs_zone, plan, plan_workflows};
