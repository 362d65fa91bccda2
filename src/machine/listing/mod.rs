//! Paginated listings: queues, node groups, node history, the audit log and the job log.
//!
//! Listings use keyset pagination: a page continues after the last key that was examined, never at an offset.
//! A row that does not change therefore appears on exactly one page, whatever happens to other rows. Each
//! page examines a bounded number of rows, so a filter that rarely matches can produce short or empty pages
//! before the end.
//!
//! A listing reads a snapshot of the rows while writes continue. Data that only the in-memory indexes have,
//! such as the order of a queue, is captured at the same moment: see [`ListSnapshot`] and [`CountsSnapshot`].

mod audit;
mod candidates;
mod counted;
mod ended;
mod filter;
mod groups;
mod jobs;
mod living;
mod log;
mod nodes;
mod noted;
mod place;

pub use audit::{AuditFilter, AuditView};
pub use counted::{CountsSnapshot, LoadSnapshot, TrackerView};
pub use filter::{JobFilter, TimeRange};
pub use groups::GroupView;
pub use jobs::{JobListRequest, ListEntry, Queue};
pub use log::{LogCursor, LogFilter, LogLine, LogScope};
pub use nodes::{NodeEventFilter, NodeEventView};
pub use noted::ListSnapshot;
pub use place::ListCursor;

/// The maximum number of rows that one page scans sequentially.
const SCANNED_MAX: usize = 6_000;

/// Which end of a list comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    #[default]
    Oldest,
    Newest,
}
