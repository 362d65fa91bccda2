//! The job options that control when runs start: gates, debouncing, calendars, start and end times, and spread.

mod check;
pub mod gate;
pub(crate) mod on_demand;
mod repeat_grid;
pub mod work_calendar;
