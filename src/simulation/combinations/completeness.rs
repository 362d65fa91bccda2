//! Keeps the test complete. A new job field, step field, command or run state does not compile until it is classified
//! here, and the cases must reach every listed state with every way to edit.

use std::sync::Arc;

use raftsman_domain::extension::JobExtension;
use raftsman_domain::{JobId, JobSpec, JobType, Step, Timestamp};
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, PeriodicRow};

use super::case::{SHAPES, WAYS};

pub(super) fn required() -> impl Iterator<Item = String> {
    let states = "timed cron repeat on-demand gated shifted paused unplanned overdue delayed waiting retrying ready \
                  suspended executing parent approval parked fixed-delay at-most-once";
    let labels = states.split(' ').map(str::to_owned).chain(SHAPES.map(|shape| format!("{shape:?}")));
    let one_shot =
        ["Update real-time", "Rollback real-time", "Apply real-time", "Apply ended"].map(str::to_owned);
    labels.flat_map(|state| WAYS.map(|way| format!("{way:?} {state}"))).chain(one_shot)
}

/// Names the states that an edit meets.
pub(super) fn states(
    spec: &JobSpec,
    row: Option<&PeriodicRow>,
    runs: &[(JobId, Arc<ActiveRun>)],
    now: Timestamp,
) -> Vec<&'static str> {
    let job_type = match spec.job_type() {
        JobType::RealTime => "real-time",
        JobType::TriggerTime => "timed",
        JobType::Cron => "cron",
        JobType::Repeat if spec.is_on_demand() => "on-demand",
        JobType::Repeat => "repeat",
    };
    let has_passed =
        |time: fn(&PeriodicRow) -> Option<Timestamp>| row.and_then(time).is_some_and(|time| time <= now);
    let of_job = [
        (job_type, true),
        ("fixed-delay", spec.extension.fixed_delay),
        ("at-most-once", spec.has_at_most_once_work()),
        ("gated", spec.extension.gate.is_some()),
        ("shifted", spec.extension.shift != 0),
        ("approval", spec.extension.workflow.iter().flat_map(|workflow| &workflow.steps).any(has_approval)),
        ("paused", row.is_some_and(|row| row.suspended)),
        ("unplanned", row.is_some_and(PeriodicRow::needs_plan)),
        ("overdue", has_passed(PeriodicRow::due_at)),
        ("delayed", has_passed(PeriodicRow::next_scheduled_time) && !has_passed(PeriodicRow::due_at)),
        ("ended", row.is_none() && runs.is_empty()),
    ];
    let of_runs = runs.iter().map(|(_, run)| match run.state {
        ActiveState::Waiting { .. } if run.parked().is_some() => "parked",
        ActiveState::Waiting { .. } if run.executions > 0 => "retrying",
        ActiveState::Waiting { .. } => "waiting",
        ActiveState::Ready { .. } => "ready",
        ActiveState::Suspended { .. } => "suspended",
        ActiveState::Executing { .. } => "executing",
        ActiveState::Parent(_) => "parent",
    });
    of_job.into_iter().filter_map(|(state, holds)| holds.then_some(state)).chain(of_runs).collect()
}

/// Whether an edit has left alone what runs and when.
#[rustfmt::skip]
pub(super) fn has_same_work(old: &JobSpec, new: &JobSpec) -> bool {
    let JobSpec {
        // The stories edit these.
        priority: _, run_timeout: _, on_conflict: _, extension,
        // The cases vary these.
        schedule: _, retry: _, start_deadline: _, rely_on_previous_cycle: _, misfire: _, misfire_after: _, params: _,
        // These have no state that an edit could lose.
        task_id: _, node_group: _, kind: _, content_type: _, payload: _, submit_node_group: _, need_feedback: _, trace: _,
        secret_params: _, submitted_by: _,
    } = new;
    let JobExtension {
        // The stories edit these.
        description: _, owner: _, tags: _, notify: _, calendar, end,
        // The cases vary these.
        workflow: _, sharding: _, parent: _, gate: _, debounce: _, shift: _, start: _, spread: _, on_demand: _,
        fixed_delay: _, at_most_once: _,
        // These have no state that an edit could lose.
        actor: _, backfill: _, keeps_position: _, route: _, may_spawn: _, finish_within: _, count_runs: _, counts_skipped: _, report_on: _,
        secret_payload: _, secret_by_kind: _, close_failures: _, failure: _, reclaims_max: _, failure_handler: _,
    } = &**extension;
    (calendar, end) == (&old.extension.calendar, &old.extension.end)
}

#[rustfmt::skip]
fn has_approval(step: &Step) -> bool {
    let Step {
        // The cases vary these.
        approval, workflow, name: _, kind: _, retry: _, after: _, when: _, delay: _, fan_out: _, only_if: _, optional: _,
        secrets: _, signal: _, at_most_once: _,
        // These are copied to children, which an edit of their root does not touch.
        node_group: _, content_type: _, payload: _, payload_from: _, params: _, priority: _, run_timeout: _,
        start_deadline: _, labels: _, sticky: _, may_spawn: _, need_feedback: _, gate: _, approvers: _,
    } = step;
    *approval || workflow.iter().flat_map(|nested| &nested.steps).any(has_approval)
}

/// Whether a command can revise a job. Such a command needs a [`Way`](super::case::Way).
#[rustfmt::skip]
pub(super) fn may_edit(command: &Command) -> bool {
    use Command as C;
    match command {
        C::Submit(_) | C::Update(_) | C::ApplyJobs(_) => true,
        C::ClientOpen(_) | C::Cancel(_) | C::Terminate(_) | C::Retry(_) | C::Suspend(_) | C::Resume(_)
        | C::Trigger(_) | C::Delete(_) | C::TrackerOnline(_) | C::TrackerOffline(_) | C::Dispatch(_)
        | C::Return(_) | C::Complete(_) | C::Reclaim(_) | C::Plan(_) | C::Tick
        | C::BizLog(_) | C::Expire | C::SetLimits(_) | C::AckFeedback(_) | C::FeedbackFailed(_)
        | C::FeedbackRetry(_) | C::FeedbackDrop(_) | C::DeleteGroup(_) | C::PauseQueue(_) | C::ResumeQueue(_)
        | C::Drain(_) | C::Undrain(_) | C::SetSlots(_) | C::Stats(_) | C::SetAlarms(_) | C::AlarmsNotified(_)
        | C::SilenceAlarm(_) | C::RaiseLevel(_) | C::SetToken(_) | C::Note(_) | C::Purge(_) | C::Dismiss(_)
        | C::PruneJobs(_) | C::SetTarget(_) | C::SetJobAlarms(_) | C::Emit(_) | C::ChangeGate(_) | C::SetCalendar(_)
        | C::TrackerStopping(_) | C::ChangeScheduleSet(_) | C::Checkpoint(_) | C::Signal(_) | C::Overtake(_)
        | C::CancelWaiting(_) | C::PauseCluster(_) | C::ResumeCluster(_) | C::CancelJobs(_) | C::ConfirmOutbox(_) => false,
    }
}
