//! Checkpoints, waits and signals, with which a later execution continues the work of an earlier one.
//!
//! A wait has two parts. A `Checkpoint` command records it while the execution is still current, and the end of that
//! execution parks the run. A signal can end the wait at any moment from the first part on, so no wake-up is lost.

pub(crate) mod at_most_once;
pub(crate) mod changed_input;
pub(crate) mod concurrent_waits;
pub(crate) mod deadlines;
pub(crate) mod inheritance;
pub(crate) mod lost_executions;
pub(crate) mod parking;
pub(crate) mod review;
pub(crate) mod signal_reports;
pub(crate) mod signals;
pub(crate) mod store;
pub(crate) mod waits;

use crate::tables::base_store::BaseError;

/// The value of an operation, or the reason why it was rejected without any change.
pub(crate) type Checked<T> = Result<Result<T, String>, BaseError>;
