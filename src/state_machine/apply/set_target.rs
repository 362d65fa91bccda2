//! Creates, replaces or deletes a notification target.

use crate::ReadRows;
use crate::lifecycle::job_alarms::run_reports;
use crate::schema::key::Key;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::target::{SetTarget, TARGETS_MAX, TargetRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The reply reports whether the target existed before.
pub(super) fn apply(change: &mut Change<'_>, command: &SetTarget) -> Result<Reply, BaseError> {
    let existed = change.target(&command.name)?.is_some();
    match &command.target {
        Some(_) if !existed && change.targets()?.len() >= TARGETS_MAX => {
            return Ok(Reply::Rejected(Rejection::TooManyTargets));
        }
        Some(target) => change.put_target(&command.name, TargetRow::clone(target))?,
        None if existed => change.delete(Key::Target(command.name.clone()))?,
        None => {}
    }
    if !command.target.as_ref().is_some_and(|target| target.route.extension.reports) {
        run_reports::remove(change, &command.name, |_| true)?;
    }
    Ok(Reply::Changed(existed))
}
