//! Finds the edits of a job file that would start a job again without asking for it.
//!
//! Only a new time asks for that, or an edit of steps, which has its own rules. Any other edit may come from shared defaults or
//! from tidying the file.

use raftsman_domain::{JobSpec, Schedule, Timestamp, Warning, WarningCode};
use raftsman_state_machine::planner::{Plan, PlanEffect};
use raftsman_state_machine::rules::job_set::JobPlan;
use raftsman_state_machine::rules::work::{is_same_apart_from_settings, is_same_work};
use raftsman_state_machine::schema::job_set::ApplyOutcome;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{BaseError, JobState, Rows};

use crate::services::job::schedule_check::has_other_times;

/// What became of the job that an edit may start again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Restart {
    /// It is no longer retained, so nothing shows how it ended or what has changed.
    Purged,
    Succeeded,
    /// It was cancelled, or it is a schedule that has ended.
    Stopped,
    Active,
    /// It has failed or continues, so only its plan shows whether a success is repeated.
    Unfinished,
}

impl Restart {
    /// Returns `None` if the edit asks for the job to run, or cannot start it again.
    pub(super) fn of(rows: &Rows<'_>, plan: &JobPlan, now: Timestamp) -> Result<Option<Restart>, BaseError> {
        let (new, is_created) = (&*plan.desired, plan.result.outcome == ApplyOutcome::Created);
        let Some(member) = plan.member.as_ref().filter(|member| member.set.is_some()) else {
            return Ok(None);
        };
        if !plan.needs_write
            || plan.suspends == Some(true)
            || new.is_on_demand()
            || new.is_periodic() && !is_created
        {
            return Ok(None);
        }
        let Some(job) = rows.job_view(member.job)? else {
            // A job that was deleted while it was active has no definition, and has not ended.
            let has_ended = member.definition.is_some() && plan.used_count.is_none();
            let has_new_time = matches!(new.schedule, Schedule::TriggerTime(time) if time > now);
            return Ok((is_created && has_ended && !has_new_time).then_some(Restart::Purged));
        };
        let (level, old) = (rows.meta().feature_level, &*job.row.spec);
        // Removing a time names no new one.
        if is_same_work(level, old, new)
            || new.schedule != Schedule::RealTime && has_other_times(old, new, now)
        {
            return Ok(None);
        }
        let mut with_old_steps = JobSpec::clone(new);
        with_old_steps.extension.workflow.clone_from(&old.extension.workflow);
        let edits_only_steps =
            old.is_workflow() && new.is_workflow() && is_same_work(level, old, &with_old_steps);
        // Steps get their `shell`, `env` and `dir` from the workflow and the defaults, so a change of those edits no step.
        if edits_only_steps && !is_same_apart_from_settings(level, old, new) {
            return Ok(None);
        }
        Ok(Some(match job.state {
            JobState::Ended(_) if old.is_periodic() => Restart::Stopped,
            JobState::Ended(FinalState::Succeeded) if is_created => Restart::Succeeded,
            JobState::Ended(FinalState::Cancelled) if is_created => Restart::Stopped,
            JobState::Ended(_) => Restart::Unfinished,
            _ if edits_only_steps => Restart::Unfinished,
            _ => Restart::Active,
        }))
    }

    /// Returns the warning that refuses the edit unless it is confirmed.
    pub(super) fn warning(self, plan: &Plan) -> Option<Warning> {
        let has = |wanted| plan.items.iter().any(|(effect, _)| *effect == wanted);
        let (code, consequence) = match self {
            Restart::Purged => (
                WarningCode::HistoryIncomplete,
                "start again although it has ended and is no longer retained",
            ),
            Restart::Succeeded => (WarningCode::RepeatsSuccess, "run again although it has succeeded"),
            Restart::Stopped => (WarningCode::RepeatsFinishedSchedule, "start again although it has ended"),
            Restart::Active if has(PlanEffect::Keep) && has(PlanEffect::Run) => {
                (WarningCode::RepeatsStartedWork, "run a second time after its current run")
            }
            Restart::Unfinished if has(PlanEffect::Repeat) || has(PlanEffect::MayRepeat) => {
                (WarningCode::RepeatsSuccess, "repeat what has succeeded")
            }
            Restart::Active | Restart::Unfinished => return None,
        };
        let text =
            format!("the job would {consequence}; to avoid that, undo its edit or remove it from the file");
        Some(Warning::new(code, text))
    }
}
