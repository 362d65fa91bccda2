//! Finds the edits of a job file that would repeat work although they change only its settings.
//!
//! Many jobs share one `env`, `dir` or `shell`, so whoever corrects it has not asked for any of them to run again.

use raftsman_domain::{JobSpec, Warning, WarningCode};
use raftsman_state_machine::planner::{Plan, PlanEffect};
use raftsman_state_machine::rules::job_set::JobPlan;
use raftsman_state_machine::rules::work::{is_same_apart_from_settings, is_same_work};
use raftsman_state_machine::schema::job_set::ApplyOutcome;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{BaseError, JobState, Rows};

/// What became of the job whose settings are edited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SettingsEdit {
    /// It is no longer retained, so the edit may also be one of its own work.
    Purged,
    Succeeded,
    /// It was cancelled, or it is a schedule that has ended.
    Stopped,
    Active,
    /// It has failed or is a workflow, so only its plan shows whether a success is repeated.
    Unfinished,
}

impl SettingsEdit {
    /// Returns `None` if the edit names the job, or cannot start it again. `shared` is the definition's `shared_settings`.
    pub(super) fn of(
        rows: &Rows<'_>,
        plan: &JobPlan,
        shared: &[String],
    ) -> Result<Option<SettingsEdit>, BaseError> {
        let is_created = plan.result.outcome == ApplyOutcome::Created;
        let Some(member) = plan.member.as_ref().filter(|member| member.set.is_some()) else {
            return Ok(None);
        };
        if !plan.needs_write || plan.suspends == Some(true) || plan.desired.is_periodic() && !is_created {
            return Ok(None);
        }
        let Some(job) = rows.job_view(member.job)? else {
            let is_unknown = is_created && plan.used_count.is_none() && !shared.is_empty();
            return Ok(is_unknown.then_some(SettingsEdit::Purged));
        };
        let (level, old) = (rows.meta().feature_level, &*job.row.spec);
        let mut new = JobSpec::clone(&plan.desired);
        if shared.iter().any(|name| name == "params") {
            new.params.clone_from(&old.params);
        }
        if shared.iter().any(|name| name == "secret_params") {
            new.secret_params.clone_from(&old.secret_params);
        }
        if is_same_work(level, old, &plan.desired) || !is_same_apart_from_settings(level, old, &new) {
            return Ok(None);
        }
        Ok(Some(match job.state {
            JobState::Ended(_) if old.is_periodic() => SettingsEdit::Stopped,
            JobState::Ended(FinalState::Succeeded) if is_created => SettingsEdit::Succeeded,
            JobState::Ended(FinalState::Cancelled) if is_created => SettingsEdit::Stopped,
            JobState::Ended(_) => SettingsEdit::Unfinished,
            _ if old.is_workflow() => SettingsEdit::Unfinished,
            _ => SettingsEdit::Active,
        }))
    }

    /// Returns the warning that refuses the edit unless it is confirmed.
    pub(super) fn warning(self, plan: &Plan) -> Option<Warning> {
        let has = |wanted| plan.items.iter().any(|(effect, _)| *effect == wanted);
        let (code, consequence) = match self {
            SettingsEdit::Purged => {
                let text = "the job has ended and is no longer retained, so it may run again only because its defaults have \
                            changed; if it should not, remove it from the file";
                return Some(Warning::new(WarningCode::HistoryIncomplete, text.to_owned()));
            }
            SettingsEdit::Succeeded => (WarningCode::RepeatsSuccess, "run again although it has succeeded"),
            SettingsEdit::Stopped => {
                (WarningCode::RepeatsFinishedSchedule, "start again although it has ended")
            }
            SettingsEdit::Active if has(PlanEffect::Keep) && has(PlanEffect::Run) => {
                (WarningCode::RepeatsStartedWork, "run a second time after its current run")
            }
            SettingsEdit::Unfinished if has(PlanEffect::Repeat) || has(PlanEffect::MayRepeat) => {
                (WarningCode::RepeatsSuccess, "repeat what has succeeded")
            }
            SettingsEdit::Active | SettingsEdit::Unfinished => return None,
        };
        let text = format!(
            "the edit changes only `shell`, `env`, `dir` or shared params, but the job would {consequence}; to avoid that, remove it from the file, or \
             keep its old settings except on the steps that need the new ones"
        );
        Some(Warning::new(code, text))
    }
}
