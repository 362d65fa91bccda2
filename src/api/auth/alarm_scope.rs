//! Decides which alarms, silences and targets are within a token's scope.
//!
//! A token that is limited to kinds has only the alarms about jobs of these kinds, because the other alarms of a node
//! group concern all its jobs.

use raftsman_domain::{AlarmRule, AlarmSubject, Identity, Kind, NodeGroup, Scope, TaskId};
use raftsman_jobtracker::alarm::{AlarmView, SubjectForm};
use raftsman_protocol::pb;
use raftsman_state_machine::{BaseError, Key, ReadRows, Rows};

pub(crate) fn has_alarm(scope: &Scope, alarm: &AlarmView) -> bool {
    let has_kind =
        alarm.row.extension.job.as_ref().map_or(scope.kinds.is_empty(), |job| scope.has_kind(&job.kind));
    scope.is_all() || has_kind && alarm.node_group().is_some_and(|group| scope.has_group(&group))
}

/// Whether all alarms that the target receives are within the scope.
pub(crate) fn has_target(scope: &Scope, target: &pb::AlarmTarget) -> bool {
    let groups = target.route.as_ref().map_or(&[][..], |route| &route.node_groups);
    let is_own = |group: &String| NodeGroup::new(group.as_str()).is_ok_and(|group| scope.has_group(&group));
    scope.is_all() || scope.kinds.is_empty() && !groups.is_empty() && groups.iter().all(is_own)
}

/// Whether a silence covers only alarms within the scope. `alarms` are all replicated alarms.
pub(crate) fn has_silence(
    scope: &Scope,
    (rows, alarms): (&Rows<'_>, &[AlarmView]),
    rule: AlarmRule,
    subject: Option<&AlarmSubject>,
) -> Result<bool, BaseError> {
    let Some(subject) = subject.filter(|_| !scope.is_all()) else { return Ok(scope.is_all()) };
    let alarm = alarms.iter().find(|alarm| alarm.rule == rule && alarm.subject == *subject);
    if alarm.is_some_and(|alarm| !has_alarm(scope, alarm)) {
        return Ok(false);
    }
    let (subject, all_kinds) = (subject.as_str(), scope.kinds.is_empty());
    Ok(match SubjectForm::of(rule) {
        SubjectForm::Other => false,
        SubjectForm::NodeGroup => {
            all_kinds && NodeGroup::new(subject).is_ok_and(|group| scope.has_group(&group))
        }
        SubjectForm::TaskTracker => {
            let exists = |group: &NodeGroup, name: &str| match Identity::new(name) {
                Ok(identity) => Ok(rows.get(&Key::Tracker(group.clone(), identity))?.is_some()),
                Err(_) => Ok(false),
            };
            all_kinds && is_in_own_group(scope, rows, subject, exists)?
        }
        SubjectForm::Job => {
            // A subject that names a node group covers the alarms of all its jobs.
            if let Ok(group) = NodeGroup::new(subject) {
                if all_kinds && scope.has_group(&group) {
                    return Ok(!names_job_outside(scope, rows, subject)?);
                }
                if rows.get(&Key::Group(group))?.is_some() {
                    return Ok(false);
                }
            }
            let mut kinds = Vec::new();
            for (group, task) in splits(subject) {
                kinds.extend(kind_of(rows, &group, task)?);
            }
            // One alarm of these rules can report the jobs of several kinds.
            let is_shared = matches!(rule, AlarmRule::JobBlocked | AlarmRule::JobSkipped);
            let is_own_job = !is_shared && (alarm.is_some() || !kinds.is_empty());
            let exists = |group: &NodeGroup, task: &str| Ok(kind_of(rows, group, task)?.is_some());
            (all_kinds || is_own_job && kinds.iter().all(|kind| scope.has_kind(kind)))
                && is_in_own_group(scope, rows, subject, exists)?
        }
    })
}

/// Names may contain slashes, so a subject such as `eu/trade/nightly` can be read in several ways. It is within the scope
/// if one reading is, unless another names something that exists outside the scope, or a more specific node group.
fn is_in_own_group(
    scope: &Scope,
    rows: &Rows<'_>,
    subject: &str,
    exists: impl Fn(&NodeGroup, &str) -> Result<bool, BaseError>,
) -> Result<bool, BaseError> {
    let mut is_own = false;
    for (group, name) in splits(subject) {
        if scope.has_group(&group) {
            is_own = true;
        } else if exists(&group, name)? {
            return Ok(false);
        } else if rows.get(&Key::Group(group))?.is_some() {
            is_own = false;
        }
    }
    Ok(is_own)
}

fn names_job_outside(scope: &Scope, rows: &Rows<'_>, subject: &str) -> Result<bool, BaseError> {
    for (group, task) in splits(subject) {
        if !scope.has_group(&group) && kind_of(rows, &group, task)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns each way to read the subject as `node_group/name`, the shortest node group first.
fn splits(subject: &str) -> impl Iterator<Item = (NodeGroup, &str)> {
    subject
        .match_indices('/')
        .filter_map(|(at, _)| Some((NodeGroup::new(&subject[..at]).ok()?, &subject[at + 1..])))
}

fn kind_of(rows: &Rows<'_>, group: &NodeGroup, task: &str) -> Result<Option<Kind>, BaseError> {
    let Ok(task) = TaskId::new(task) else { return Ok(None) };
    let Some(job) = rows.find_job(group, &task)? else { return Ok(None) };
    Ok(rows.job(job)?.map(|row| row.spec.kind.clone()))
}
