//! Makes a cancel, a halt, a replacement, a suspension and a resume reach all descendants of a run.
//!
//! The ancestors' own rows decide whether a child may start, so these operations take effect at once. Propagation only
//! brings the children's states in line with that, in batches.

use raftsman_domain::{RunId, Step};

use super::budget::{Budget, RUN_ROWS};
use super::{approval, halt, replacement};
use crate::ReadRows;
use crate::lifecycle::checkpoints::deadlines;
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::start::{overlap, resubmission, shard_deadline};
use crate::lifecycle::{stop, suspension};
use crate::schema::level::COMPOSITION;
use crate::schema::row::{ActiveRun, ActiveState, FinalState};
use crate::schema::workflow::{ChildLink, Halt};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Bounds the entry that raises the feature level to 13. A further parent catches up when an operation reaches it.
const UPGRADED_PARENTS_MAX: usize = 20_000;

/// What a parent and its ancestors allow its children to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    Run,
    /// A job on the path to the root is suspended.
    Hold,
    /// A run on the path to the root was cancelled or terminated.
    Stop,
}

/// Reads the rows of `parent` and of its ancestors, of which there are at most `DEPTH_MAX`.
pub(super) fn of(change: &Change<'_>, parent: RunId) -> Result<Control, BaseError> {
    let (mut next, mut control) = (Some(parent), Control::Run);
    while let Some(run) = next {
        let Some(live) = change.active_run(run)?.filter(|live| live.stop.is_none()) else {
            return Ok(Control::Stop);
        };
        if suspension::is_suspended(change, run.job, &live)? {
            control = Control::Hold;
        }
        next = live.extension.child.as_ref().map(|link| link.parent);
    }
    Ok(control)
}

/// Whether a suspension keeps the children of `parent` from starting.
pub(crate) fn is_held(change: &Change<'_>, parent: RunId) -> Result<bool, BaseError> {
    Ok(of(change, parent)? == Control::Hold)
}

/// Returns whether the ancestors of a ready run let it start. If they do not, the run leaves the ready queue.
pub(crate) fn admit(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
    let Some(link) = &live.extension.child else { return Ok(true) };
    let control = of(change, link.parent)?;
    if control != Control::Run {
        enforce(change, run, live, control)?;
    }
    Ok(control == Control::Run)
}

/// Suspends a waiting or ready run if one of its ancestors is suspended, and returns whether that is the case.
pub(crate) fn follow_suspension(
    change: &mut Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<bool, BaseError> {
    let Some(link) = &live.extension.child else { return Ok(false) };
    let is_held = of(change, link.parent)? == Control::Hold;
    if is_held {
        enforce(change, run, live, Control::Hold)?;
    }
    Ok(is_held)
}

/// Stores a run after it was stopped, suspended or resumed. If it has children, the change is propagated to them.
pub(crate) fn store(change: &mut Change<'_>, run: RunId, mut live: ActiveRun) -> Result<(), BaseError> {
    if let ActiveState::Parent(state) = &mut live.state {
        state.propagate_after = Some(RunId::default());
        state.queued.get_or_insert_with(|| change.new_id());
        overlap::end_turn(change, run)?;
    }
    change.put_active(run, live)
}

/// Makes the workflows in progress visit their children, so that the rules of feature level 13 apply to those too.
pub(crate) fn revisit_all(change: &mut Change<'_>) -> Result<(), BaseError> {
    for run in change.indexes().workflows().parents().values().flatten().take(UPGRADED_PARENTS_MAX) {
        if let Some(live) = change.active_run(*run)? {
            store(change, *run, ActiveRun::clone(&live))?;
        }
    }
    Ok(())
}

/// Tests the step that created a child.
pub(super) fn step_matches(
    change: &Change<'_>,
    link: &ChildLink,
    test: fn(&Step) -> bool,
) -> Result<bool, BaseError> {
    let (definition, row) =
        (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
    Ok(definition.steps.iter().zip(&row.steps).any(|(step, row)| row.slot == link.slot && test(step)))
}

/// Brings the children that follow `after` in line with `control`, and halts those in `halted_slots`. Returns the
/// child after which to continue, if the budget ran out.
pub(super) fn propagate(
    change: &mut Change<'_>,
    (parent, mut after): (RunId, RunId),
    (control, halted_slots): (Control, &[u32]),
    budget: &mut Budget,
) -> Result<Option<RunId>, BaseError> {
    for child in change.indexes().workflows().children_after(parent, after) {
        if !budget.has_room() {
            return Ok(Some(after));
        }
        budget.spend(RUN_ROWS, 0);
        after = child;
        let Some(live) = change.active_run(child)? else { continue };
        let is_halted = live.extension.child.as_ref().is_some_and(|link| halted_slots.contains(&link.slot));
        let can_clean_up = live.parent_state().is_some() && change.feature_level() >= COMPOSITION;
        if control == Control::Stop || is_halted && !can_clean_up {
            enforce(change, child, &live, Control::Stop)?;
        } else if is_halted {
            halt::begin(change, child, ActiveRun::clone(&live), Halt::Parent)?;
        } else {
            revisit(change, child, &live, control)?;
        }
    }
    Ok(None)
}

/// Updates a child whose step is neither cancelled nor halted.
fn revisit(change: &mut Change<'_>, run: RunId, live: &ActiveRun, control: Control) -> Result<(), BaseError> {
    let upgraded = approval::upgraded(change, run, live)?.or(shard_deadline::lifted(change, run, live)?);
    if let Some(live) = &upgraded {
        change.put_active(run, live.clone())?;
    }
    let live = upgraded.as_ref().unwrap_or(live);
    if live.awaits_approval() && replacement::is_replaced(change, live)? {
        return approval::expire(change, run, live.clone());
    }
    if replacement::ends_wait(change, live)? {
        let failed = RunEnd::without_result(FinalState::Failed, replacement::REPLACED);
        return end::end_run(change, run, live.clone(), failed);
    }
    enforce(change, run, live, control)
}

fn enforce(change: &mut Change<'_>, run: RunId, live: &ActiveRun, control: Control) -> Result<(), BaseError> {
    match (control, &live.state) {
        (Control::Stop, _) if live.stop.is_some() => Ok(()),
        (Control::Stop, _) => stop::cancel_run(change, run, live),
        (Control::Hold | Control::Run, ActiveState::Parent(_)) => store(change, run, live.clone()),
        (Control::Hold, ActiveState::Waiting { .. } | ActiveState::Ready { .. }) => {
            let mut live = live.clone();
            resubmission::end_wait(change.now(), &mut live);
            live.state = suspension::suspended_state(&live.state);
            deadlines::stop_if_held(change, run, &mut live)?;
            change.put_active(run, live)
        }
        // A child whose own job is suspended, for example for an approval, stays suspended.
        (Control::Run, ActiveState::Suspended { .. })
            if !suspension::is_suspended(change, run.job, live)? =>
        {
            suspension::resume_run(change, run, live.clone())
        }
        (Control::Hold | Control::Run, _) => Ok(()),
    }
}
