//! Decides which TaskTrackers may execute a run.

use std::collections::BTreeSet;

use raftsman_domain::{Identity, JobSpec, Labels, NodeGroup, RunId, When};

use crate::ReadRows;
use crate::index::pins::PIN_GRACE;
use crate::index::trackers::Audience;
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::workflow::control;
use crate::schema::effect::Effect;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, FinalState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Makes a run that calls a URL require a worker that knows the fields of its request. Call it whenever the run gets a revision,
/// which is `spec`, or overrides.
pub(crate) fn follow_request(change: &Change<'_>, live: &mut ActiveRun, spec: &JobSpec) {
    if !spec.kind.is_http() || !Rule::RequestsNeedAWorkerOfTheirVersion.applies_at(change.feature_level()) {
        return;
    }
    let overridden = live.extension.overrides.as_ref().and_then(|overrides| overrides.payload.as_ref());
    let route = spec.route_for(overridden.unwrap_or(&spec.payload));
    // An assignment would allocate the extension of a plain run.
    if live.extension.route != route {
        live.extension.route = route;
    }
}

/// Returns the TaskTrackers of the audience that match the job's labels, pin and kind, sorted by identity. The kind of
/// a workflow does not matter, because only its steps are executed.
pub(crate) fn eligible_trackers(
    change: &Change<'_>,
    spec: &JobSpec,
    audience: Audience,
) -> Result<Vec<Identity>, BaseError> {
    let (route, no_labels) = (spec.extension.route.as_deref(), Labels::new());
    let labels = route.map_or(&no_labels, |route| &route.labels);
    let pin = route.and_then(|route| route.pin.as_ref());
    let kind = (!spec.is_workflow()).then_some(&spec.kind);
    let matching = change.indexes().matching_trackers(&spec.node_group, audience, kind, labels).into_iter();
    Ok(matching.filter(|identity| pin.is_none_or(|pin| pin == *identity)).cloned().collect())
}

/// Removes the TaskTrackers that cannot complete the workflow's steps in its own node group. They must accept the kind of
/// every step that is certain to be needed, and at least one kind.
pub(crate) fn retain_accepting_steps(change: &Change<'_>, workflow: &JobSpec, trackers: &mut Vec<Identity>) {
    let group = &workflow.node_group;
    let (mut kinds, mut required) = (BTreeSet::new(), BTreeSet::new());
    let mut pending: Vec<_> = workflow.extension.workflow.iter().map(|steps| (steps, true)).collect();
    while let Some((nested, is_certain)) = pending.pop() {
        // A step is skipped together with the source of its payload.
        let has_conditions = nested.all_steps().iter().any(|step| step.only_if.is_some());
        for step in nested.steps.iter().filter(|step| step.node_group.as_ref().is_none_or(|own| own == group))
        {
            let may_be_skipped = step.only_if.is_some()
                || step.items_from().is_some()
                || has_conditions && step.payload_from.is_some();
            let is_needed = is_certain && step.when != When::Failure && !step.optional && !may_be_skipped;
            kinds.extend(&step.kind);
            required.extend(step.kind.as_ref().filter(|_| is_needed));
            pending.extend(step.workflow.as_ref().map(|steps| (steps, is_needed)));
        }
    }
    if Rule::NestedBroadcastsMatchKinds.applies_at(change.feature_level()) && !kinds.is_empty() {
        let accepting =
            |kind| change.indexes().matching_trackers(group, Audience::Broadcast, Some(kind), &Labels::new());
        let any: BTreeSet<&Identity> = kinds.into_iter().flat_map(accepting).collect();
        for allowed in required.into_iter().map(accepting).map(BTreeSet::from_iter).chain([any]) {
            trackers.retain(|identity| allowed.contains(identity));
        }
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
    let mut error = format!(
        "the run is pinned to TaskTracker {pin}, which {problem} for at least {PIN_GRACE}; {fix} and retry the workflow"
    );
    if change
        .tracker(&live.node_group, pin)?
        .is_some_and(|row| row.extension.traits.fixed_identity && !row.is_online())
    {
        error += "; if it is gone for good, drain it and retry with --skip for this step";
    }
    end::end_run(change, run, ActiveRun::clone(&live), RunEnd::without_result(FinalState::Dead, error))
}
