//! Tests gates, debouncing and calendars.

mod api;
mod jobs;
mod outage;
mod scenarios;
