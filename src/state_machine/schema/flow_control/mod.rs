//! The rows and commands of gates and calendars, and the timing of periodic jobs.

pub mod breaker;
pub mod calendar;
pub mod gate;
mod periodic;
pub mod position;
