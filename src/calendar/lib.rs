//! Computes when cron jobs fire: expressions, time zones and daylight saving time (DST).
//!
//! This module is pure. It reads no clock and uses only the compiled-in time zone data, so the same input
//! gives the same times on every node of one version. The state machine never calls it: the leader computes
//! the scheduled times and proposes them in a command.
//!
//! `expression` splits the text, `field` validates and rewrites each field, and `cron_crates` passes the result
//! to the `cron` or `croner` crate. `local_pattern` searches the resulting [pattern of local times](wall::Wall),
//! `zone` finds the offset transitions, and [`PreparedCron`] combines the two into UTC times. `working_days`
//! applies a business calendar to the dates of the pattern, and `explanation` says what that changes.
//!
//! User input first goes through [`normalize_schedule`], which converts it to the stored spelling. Stored
//! expressions are parsed unchanged.
//!
//! Misfires and repeat jobs are handled in `machine`, and the planning horizon in `jobtracker::dispatch::planner`. See
//! `docs/decisions/schedules.md` for the rationale.

mod cron_crates;
mod description;
mod explanation;
mod expression;
mod field;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
mod input;
mod job_schedule;
mod local_pattern;
mod prepared;
mod shift_progress;
mod working_days;
mod zone;

#[cfg(test)]
mod brute_force_tests;
#[cfg(test)]
mod working_days_tests;

pub use description::{Preview, describe, preview};
pub use explanation::Exclusion;
pub use expression::{CronExpression, EVERY_MAX, EVERY_MIN};
pub use field::{YEAR_MAX, YEAR_MIN};
pub use input::{normalize_expression, normalize_schedule, normalize_zone, weekday_note};
pub use job_schedule::{SPREAD_OCCURRENCES_MAX, check_schedule};
pub use prepared::PreparedCron;
