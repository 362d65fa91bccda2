//! Gives the children of a started workflow the current values of its secret params.
//!
//! The jobs of the children keep the values with which the run started. Those are replaced for each execution, so a rotation
//! also reaches nested steps, retries and children that already wait. An execution keeps the values that it has
//! received, so that its output can be masked.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, SecretParams};

use crate::query::work_changes::changed_work;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// Records the secret values with which a child is dispatched, unless its own job has them.
#[inline]
pub(crate) fn record_secrets(
    change: &Change<'_>,
    (job, live): (JobId, &mut ActiveRun),
    pushed: &SecretParams,
) -> Result<(), BaseError> {
    if live.extension.child.is_some()
        && !pushed.is_empty()
        && Rule::StepsGetRotatedSecrets.applies_at(change.feature_level())
    {
        let own = change.spec_of(job, live.extension.input_revision.unwrap_or(live.revision))?;
        live.extension.rotated_secrets = (own.secret_params != *pushed).then(|| pushed.clone());
    }
    Ok(())
}

impl Rows<'_> {
    /// Replaces the secret values that a child has inherited. If the workflow's work has changed too, the new values may be
    /// meant for another system, so the child keeps the old ones.
    #[inline]
    pub(crate) fn with_rotated_secrets(
        &self,
        live: &ActiveRun,
        spec: Arc<JobSpec>,
    ) -> Result<Arc<JobSpec>, BaseError> {
        if live.execution().is_some() {
            return Ok(match &live.extension.rotated_secrets {
                Some(secrets) if !spec.secret_params.is_empty() => {
                    Arc::new(JobSpec { secret_params: secrets.clone(), ..JobSpec::clone(&spec) })
                }
                Some(_) | None => spec,
            });
        }
        if let Some(link) = &live.extension.child
            && !live.extension.is_workflow
            && !spec.secret_params.reveal().is_empty()
            && Rule::StepsGetRotatedSecrets.applies_at(self.meta().feature_level)
            && let (Some(root), Some(job)) = (self.active_run(link.root)?, self.job_row(link.root.job)?)
            && let used = root.extension.input_revision.unwrap_or(root.revision)
            && used != job.revision
            && let Some(Row::OldSpec(old)) = self.get(&Key::OldSpec(link.root.job, used))?
            && old.spec.secret_params != job.spec.secret_params
            && changed_work(&old.spec, &job.spec).is_empty()
        {
            let mut secrets = spec.secret_params.reveal().clone();
            for (name, value) in &mut secrets {
                if old.spec.secret_params.reveal().get(name) == Some(&*value)
                    && let Some(current) = job.spec.secret_params.reveal().get(name)
                {
                    value.clone_from(current);
                }
            }
            return Ok(Arc::new(JobSpec {
                secret_params: SecretParams::new(secrets),
                ..JobSpec::clone(&spec)
            }));
        }
        Ok(spec)
    }
}
