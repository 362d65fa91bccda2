//! Turns a job id or task key into the run that a request means.

use raftsman_domain::{JobId, RunId};

use crate::rules::runs::Order;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// What a request wants from the run that a job stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The newest run, even if it was skipped.
    Explain,
    /// The newest run that was not skipped.
    Inspect,
    /// The last dead run. It may be resolved already, so that a repeated request does not reach an earlier one.
    ResolveFailure,
}

impl Rows<'_> {
    pub fn resolve_run(&self, job: JobId, purpose: Purpose) -> Result<Option<RunId>, BaseError> {
        Ok(match purpose {
            Purpose::Explain => self.runs(job, Order::Newest, None, 1)?.rows.pop().map(|run| run.id),
            Purpose::Inspect => self.newest_unskipped_run(job)?.map(|run| run.id),
            Purpose::ResolveFailure => self.last_dead_run(job)?,
        })
    }
}
