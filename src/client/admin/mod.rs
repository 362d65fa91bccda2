//! The calls for an application's own pages: node groups, the state and log of a job, and schedules that users edit.

mod groups;
mod job_state;
mod schedules;

pub use groups::Group;
pub use job_state::{JobInfo, LogPage, Progress};
pub use schedules::{PutResult, ScheduleInfo, SchedulePreview, Schedules};
