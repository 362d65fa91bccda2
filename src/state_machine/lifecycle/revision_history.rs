//! Records who changed a job and what it was before. A job retains its last [`REVISIONS_MAX`] changes.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSet, JobSpec};

use crate::rules::job_set::without_secret_values;
use crate::schema::key::Key;
use crate::schema::level::JOB_SETS;
use crate::schema::revision::{REVISIONS_MAX, RevisionRow};
use crate::schema::row::JobRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Records that `new` becomes the revision after `old`. `set` is the job set whose files made the change.
pub(crate) fn record(
    change: &mut Change<'_>,
    (id, old): (JobId, &JobRow),
    new: &JobSpec,
    reason: &str,
    set: Option<&JobSet>,
) -> Result<(), BaseError> {
    if change.feature_level() < JOB_SETS {
        return Ok(());
    }
    let (before, after) = (old.spec.secret_params.reveal(), new.secret_params.reveal());
    let changed = before.iter().filter(|(name, value)| after.get(*name).is_some_and(|new| new != *value));
    let row = RevisionRow {
        at: change.now(),
        by: change.caller().to_owned(),
        reason: reason.to_owned(),
        set: set.cloned(),
        changed_secrets: changed.map(|(name, _)| name.clone()).collect(),
        previous: Arc::new(without_secret_values(&old.spec)),
    };
    let revision = old.revision + 1;
    // The first revision is not a change and has no row.
    if let Some(expired) = revision.checked_sub(REVISIONS_MAX).filter(|expired| *expired > 1) {
        change.delete(Key::Revision(id, expired))?;
    }
    change.put_revision(id, revision, row)
}
