//! The rows and commands of gates, pauses and calendars, and the timing of periodic jobs.

pub mod breaker;
pub mod calendar;
pub mod gate;
pub mod pause;
mod periodic;
pub mod position;
