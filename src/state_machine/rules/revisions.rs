//! Reconstructs the retained revisions of a job. The row of each revision holds the specification of the one
//! before it, so the history is read backwards from the job's own row.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec};

use crate::ReadRows;
use crate::schema::revision::RevisionRow;
use crate::schema::row::JobRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// One revision of a job.
#[derive(Clone, Debug)]
pub struct RevisionView {
    pub number: u32,
    pub spec: Arc<JobSpec>,
    /// The change that created the revision. `None` for the oldest retained revision.
    pub change: Option<Arc<RevisionRow>>,
    /// Whether this or a later revision has `secret_payload`. The flag may have been set for a payload that was already stored.
    pub is_secret: bool,
}

impl RevisionView {
    /// Returns the specification to show or to restore, which has `secret_payload` if the revision is secret.
    pub fn protected_spec(&self) -> JobSpec {
        let mut spec = JobSpec::clone(&self.spec);
        if self.is_secret {
            spec.extension.secret_payload = true;
        }
        spec
    }
}

impl Rows<'_> {
    /// Returns the retained revisions whose number is at least `oldest`, newest first.
    pub fn revisions_since(
        &self,
        id: JobId,
        job: &JobRow,
        oldest: u32,
    ) -> Result<Vec<RevisionView>, BaseError> {
        let (mut revisions, mut is_secret) = (Vec::new(), false);
        let mut next_spec = Some(Arc::clone(&job.spec));
        for number in (oldest.max(1)..=job.revision).rev() {
            let Some(spec) = next_spec.take() else { break };
            let change = self.revision(id, number)?;
            next_spec = change.as_ref().map(|change| Arc::clone(&change.previous));
            is_secret |= spec.extension.secret_payload;
            revisions.push(RevisionView { number, spec, change, is_secret });
        }
        Ok(revisions)
    }
}
