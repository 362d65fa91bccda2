//! Rejects new work that cannot run as it is written. The leader asks before it proposes, so `apply` does not depend on this.

use raftsman_domain::{FieldError, JobSpec, Warning};

use crate::ReadRows;
use crate::rules::job_set::continuing;
use crate::rules::work::is_same_work;
use crate::schema::job_set::SetMemberRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// Returns the mistakes in `spec`, except those that the cluster has already accepted for the same work.
    pub fn new_mistakes(
        &self,
        spec: &JobSpec,
        stored: Option<&JobSpec>,
        member: Option<&SetMemberRow>,
    ) -> Vec<FieldError> {
        let (level, now) = (self.meta().feature_level, self.meta().now);
        let mistakes =
            |spec: &JobSpec| Vec::from_iter(spec.warnings(None).iter().filter_map(Warning::mistake));
        let mut found = mistakes(spec);
        if found.is_empty() {
            return found;
        }
        if let Some(stored) = stored.filter(|old| is_same_work(level, old, &continuing(spec, old, now))) {
            let accepted = mistakes(stored);
            found.retain(|mistake| !accepted.contains(mistake));
        } else if member.is_some_and(|member| member.extension.has_work(level, spec) == Some(true)) {
            found.clear();
        }
        found
    }

    /// Like [`Rows::new_mistakes`], for what is stored under the task key of a submitted job.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn mistakes_of_submit(&self, spec: &JobSpec) -> Result<Vec<FieldError>, BaseError> {
        let stored = self.find_job(&spec.node_group, &spec.task_id)?.map(|id| self.job(id));
        let stored = stored.transpose()?.flatten();
        let member = self.set_member(&spec.node_group, &spec.task_id)?;
        Ok(self.new_mistakes(spec, stored.as_ref().map(|row| &*row.spec), member.as_deref()))
    }

    /// Whether a set has last applied other work than `spec` under this membership.
    pub fn has_other_work(&self, member: &SetMemberRow, spec: &JobSpec) -> bool {
        member.extension.has_work(self.meta().feature_level, spec) == Some(false)
    }
}
