//! Paginated listings: queues, schedules, job sets, node groups, node history, the audit log and the job
//! log.
//!
//! Listings use keyset pagination: a page continues after the last key that was examined, never at an offset.
//! A row that does not change therefore appears on exactly one page, whatever happens to other rows. Each
//! page examines a bounded number of rows, so a filter that rarely matches can produce short or empty pages
//! before the end.
//!
//! A listing reads a snapshot of the rows while writes continue. Data that only the in-memory indexes have,
//! such as the order of a queue, is captured at the same moment: see [`ListSnapshot`] and [`CountsSnapshot`].

mod active_jobs;
mod audit;
mod candidates;
mod counts;
mod cursor;
mod filter;
mod finished_runs;
mod groups;
mod index_snapshot;
mod job_log_search;
mod jobs;
pub mod new_lines;
mod nodes;
pub mod open_failures;
pub mod run_lines;
pub mod schedules;
pub mod set_members;
pub(crate) mod unstarted;
pub mod upcoming;
mod watched_jobs;

pub use audit::{AuditFilter, AuditView};
pub use counts::{CountsSnapshot, LoadSnapshot, TrackerView};
pub use cursor::ListCursor;
pub use filter::{JobFilter, TimeRange};
pub use groups::GroupView;
pub use index_snapshot::ListSnapshot;
pub use job_log_search::{LogCursor, LogFilter, LogLine, LogScope};
pub use jobs::{JobListRequest, ListEntry, Queue};
pub use nodes::{NodeEventFilter, NodeEventView};

/// The maximum number of rows that one page scans sequentially.
const SCANNED_MAX: usize = 6_000;
