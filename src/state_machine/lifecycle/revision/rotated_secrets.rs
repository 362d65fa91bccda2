//! Gives the children of a started workflow the current values of its secret params.
//!
//! The jobs of the children keep the values with which the run started. Those are replaced for each execution, so a rotation
//! also reaches nested steps, retries, backfills and children that already wait. An execution keeps the values that it has
//! received, so that its output can be masked.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId, SecretParams};

use crate::ReadRows;
use crate::rules::backfills::{backfill_job, named_source};
use crate::rules::work::changed_work;
use crate::schema::level::Rule;
use crate::schema::row::ActiveRun;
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
            && let Some([old, new]) = self.started_and_newest_spec(link.root)?
            && old.secret_params != new.secret_params
            && changed_work(self.meta().feature_level, &old, &new).is_empty()
        {
            let mut secrets = spec.secret_params.reveal().clone();
            for (name, value) in &mut secrets {
                if old.secret_params.reveal().get(name) == Some(&*value)
                    && let Some(current) = new.secret_params.reveal().get(name)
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

    /// Whether the remaining times of a running backfill get new values of its job's secrets.
    pub(crate) fn backfill_follows_rotation(&self, run: RunId) -> Result<bool, BaseError> {
        Ok(Rule::StepsGetRotatedSecrets.applies_at(self.meta().feature_level)
            && self.active_run(run)?.is_some_and(|root| root.extension.overrides.is_none())
            && self
                .started_and_newest_spec(run)?
                .is_some_and(|[old, new]| only_secret_values_differ(self.meta().feature_level, &old, &new)))
    }

    /// Returns the specification with which a workflow run started, and the newest one. A backfill follows its periodic job.
    fn started_and_newest_spec(&self, run: RunId) -> Result<Option<[Arc<JobSpec>; 2]>, BaseError> {
        let (Some(root), Some(job)) = (self.active_run(run)?, self.job(run.job)?) else {
            return Ok(None);
        };
        let used = root.extension.input_revision.unwrap_or(root.revision);
        let started = if used == job.revision {
            Arc::clone(&job.spec)
        } else if let Some(old) = self.old_spec(run.job, used)? {
            Arc::clone(&old.spec)
        } else {
            return Ok(None);
        };
        // A run with its own input does other work than the periodic job, and must not receive that job's secrets.
        if let Some(source) = named_source(&job.spec).filter(|_| root.extension.overrides.is_none())
            && let Some(source) = self.job(source)?
            && source.revision > 1
            && source.updated >= job.updated
            && let Some(step) =
                started.extension.workflow.as_ref().and_then(|workflow| workflow.steps.first())
        {
            let newest = backfill_job(&source.spec, started.task_id.clone(), step.fan_out.clone());
            return Ok(Some([started, Arc::new(newest)]));
        }
        Ok(Some([started, Arc::clone(&job.spec)]))
    }
}

/// Whether two specifications do the same work with secrets of the same names.
pub(crate) fn only_secret_values_differ(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    changed_work(level, old, new).is_empty()
        && old.secret_params.reveal().keys().eq(new.secret_params.reveal().keys())
}
