//! Decides which TaskTrackers may execute a run.

use std::collections::BTreeSet;

use raftsman_domain::{Identity, JobSpec, Labels, NodeGroup, RunId};

use crate::index::pins::PIN_GRACE;
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::workflow::control;
use crate::schema::effect::Effect;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, FinalState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the online, undrained TaskTrackers that match the job's labels, pin and kind, sorted by identity. The kind of
/// a workflow does not matter, because only its steps are executed.
pub(crate) fn eligible_trackers(change: &Change<'_>, spec: &JobSpec) -> Result<Vec<Identity>, BaseError> {
    let (route, no_labels) = (spec.extension.route.as_deref(), Labels::new());
    let labels = route.map_or(&no_labels, |route| &route.labels);
    let pin = route.and_then(|route| route.pin.as_ref());
    let kind = (!spec.is_workflow()).then_some(&spec.kind);
    let matching = change.indexes().matching_trackers(&spec.node_group, kind, labels).into_iter();
    Ok(matching.filter(|identity| pin.is_none_or(|pin| pin == *identity)).cloned().collect())
}

/// Removes the TaskTrackers that accept none of the kinds that the workflow executes in its own node group.
pub(crate) fn retain_accepting_steps(change: &Change<'_>, workflow: &JobSpec, trackers: &mut Vec<Identity>) {
    let group = &workflow.node_group;
    let (mut kinds, mut pending) = (BTreeSet::new(), Vec::from_iter(&workflow.extension.workflow));
    while let Some(nested) = pending.pop() {
        for step in nested.steps.iter().filter(|step| step.node_group.as_ref().is_none_or(|own| own == group))
        {
            kinds.extend(&step.kind);
            pending.extend(&step.workflow);
        }
    }
    if Rule::NestedBroadcastsMatchKinds.applies_at(change.feature_level()) && !kinds.is_empty() {
        let accepting = |kind| change.indexes().matching_trackers(group, Some(kind), &Labels::new());
        let accepting: BTreeSet<&Identity> = kinds.into_iter().flat_map(accepting).collect();
        trackers.retain(|identity| accepting.contains(identity));
    }
}

/// Tells the leader that a change to a TaskTracker may have moved sticky keys to others that have free slots.
pub(crate) fn on_tracker_changed(change: &mut Change<'_>, group: &NodeGroup) {
    if change.indexes().ready(group).is_some_and(|ready| ready.has_routes())
        || change.indexes().gates().has_startable_runs(group)
    {
        change.effect(Effect::Ready(group.clone()));
    }
}

/// Ends a ready run that has waited too long for the TaskTracker to which it is pinned.
pub(crate) fn give_up_pinned_run(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    let Some(pin) = live.extension.route.as_ref().and_then(|route| route.pin.as_ref()) else { return Ok(()) };
    if !matches!(live.state, ActiveState::Ready { .. }) || !control::admit(change, run, &live)? {
        return Ok(());
    }
    let (problem, fix) = match change.tracker(&live.node_group, pin)? {
        None => ("has been unknown", "start it"),
        Some(row) if !row.is_online() => ("has been offline", "start it"),
        Some(row) if row.drained.is_some() => ("has been drained", "undrain it"),
        Some(_) => ("has not matched the run's kind and labels", "restore them"),
    };
    let error = format!(
        "the run is pinned to TaskTracker {pin}, which {problem} for at least {PIN_GRACE}; {fix} and retry the workflow"
    );
    end::end_run(change, run, ActiveRun::clone(&live), RunEnd::without_result(FinalState::Dead, error))
}
