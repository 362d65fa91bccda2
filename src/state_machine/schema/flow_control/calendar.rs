//! The row and the command of business calendars. The state machine stores their dates and never interprets them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::{CalendarName, Timestamp, WorkCalendar};

/// A calendar, keyed by name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CalendarRow {
    pub revision: u64,
    pub updated: Timestamp,
    pub calendar: Arc<WorkCalendar>,
}

/// Creates, replaces or deletes a calendar. The reply is `Changed`, or a rejection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetCalendar {
    pub name: CalendarName,
    /// `None` deletes the calendar.
    pub calendar: Option<Arc<WorkCalendar>>,
    /// The expected revision of a calendar that does not exist is 0.
    pub expected_revision: Option<u64>,
}
