//! Gives the children of a started workflow the current values of its secret params.
//!
//! The jobs of the children keep the values with which the run started. Those are replaced for each execution, so a rotation
//! also reaches nested steps, retries and children that already wait.

use std::sync::Arc;

use raftsman_domain::{JobSpec, SecretParams};

use crate::query::work_changes::changed_work;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// Replaces the secret values that a child has inherited. If the workflow's work has changed too, the new values may be
    /// meant for another system, so the child keeps the old ones.
    #[inline]
    pub(crate) fn with_rotated_secrets(
        &self,
        live: &ActiveRun,
        spec: Arc<JobSpec>,
    ) -> Result<Arc<JobSpec>, BaseError> {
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

    /// Adds the original and the newest values of a child's secret params under other names, so that its output can be masked.
    /// The execution may have received either, because the job can change while it runs.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn with_possible_secrets(
        &self,
        live: &ActiveRun,
        spec: Arc<JobSpec>,
    ) -> Result<Arc<JobSpec>, BaseError> {
        if let Some(link) = &live.extension.child
            && !spec.secret_params.reveal().is_empty()
            && let (Some(root), Some(job)) = (self.active_run(link.root)?, self.job_row(link.root.job)?)
            && let used = root.extension.input_revision.unwrap_or(root.revision)
            && used != job.revision
            && let Some(Row::OldSpec(old)) = self.get(&Key::OldSpec(link.root.job, used))?
        {
            let mut secrets = spec.secret_params.reveal().clone();
            for (name, value) in spec.secret_params.reveal() {
                for (age, source) in [("original", &old.spec), ("newest", &job.spec)] {
                    if let Some(other) =
                        source.secret_params.reveal().get(name).filter(|other| *other != value)
                    {
                        secrets.entry(format!("{age} {name}")).or_insert_with(|| other.clone());
                    }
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
