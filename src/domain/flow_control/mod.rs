//! The job options that control when runs start: gates, debouncing, calendars, start and end times, and spread.

pub(crate) mod breaker;
mod check;
pub mod gate;
pub(crate) mod on_demand;
mod repeat_grid;
mod stored_limits;
pub mod work_calendar;
