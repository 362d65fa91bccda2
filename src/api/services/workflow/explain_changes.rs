//! Explains what has happened to a run or its job since the run started: a newer revision, a halt, or retention.

use raftsman_domain::RunId;
use raftsman_jobtracker::health::{Action, Advice};
use raftsman_protocol::pb;
use raftsman_state_machine::rules::work::changed_work;
use raftsman_state_machine::schema::row::ActiveRun;
use raftsman_state_machine::{BaseError, JobView, ReadRows, RunView};

use super::explainer::{Explainer, advised, cause, related_to};
use super::step_causes::why_stopped;

impl Explainer<'_> {
    /// Reports that the run's workflow does other work than its job now shows. `job approve` relies on this cause.
    pub(super) fn revision_cause(
        &self,
        run: RunId,
        active: &ActiveRun,
    ) -> Result<Option<pb::Cause>, BaseError> {
        let root = active.extension.child.as_ref().map_or(run, |link| link.root);
        let live = self.rows.active_run(root)?.filter(|live| live.parent_state().is_some());
        let (Some(live), Some(job)) = (live, self.rows.job(root.job)?) else { return Ok(None) };
        if live.revision == job.revision {
            return Ok(None);
        }
        let level = self.rows.meta().feature_level;
        let changes = self
            .rows
            .spec_of(root, &live)?
            .map(|old| changed_work(level, &old, &job.spec))
            .unwrap_or_default();
        let difference = match (changes.join(", "), live.superseded) {
            (changes, false) if changes.is_empty() => return Ok(None),
            (changes, false) => format!("has changed the job's {changes}"),
            (_, true) => "has replaced it".to_owned(),
        };
        let description =
            format!("run {root} uses revision {}, but revision {} {difference}", live.revision, job.revision);
        let advice = Advice::new(
            "terminate the run if it is outdated; compare the revisions with",
            Action::History(root.job),
        );
        Ok(Some(related_to(
            (root != run).then_some(root),
            advised("older_revision", description, Some(&advice)),
        )))
    }

    /// Reports the changed steps that a retry did not repeat. `job retry` shows this cause as a warning.
    pub(super) fn correction_cause(&self, run: &RunView) -> Result<Option<pb::Cause>, BaseError> {
        let rerun = self.rows.ignored_corrections(run)?;
        if rerun.is_empty() {
            return Ok(None);
        }
        let description = format!(
            "the retry does not repeat successful work, although its definition or input has changed in these steps: {}",
            Vec::from_iter(rerun.iter().map(ToString::to_string)).join(", ")
        );
        let action = Action::Review { run: run.id, rerun, warnings: Vec::new() };
        let advice = Advice::new("once the run has ended, see what repeating them would do with", action);
        Ok(Some(advised("change_not_applied", description, Some(&advice))))
    }

    pub(super) fn halt_cause(&self, run: RunId, active: &ActiveRun) -> Result<Option<pb::Cause>, BaseError> {
        let id = active.parent_state().and(active.extension.workflow).filter(|_| active.stop.is_none());
        let row = id.map(|id| self.rows.workflow(id)).transpose()?.flatten();
        Ok(row.filter(|row| row.halt.is_some()).map(|row| {
            advised(
                "cleaning_up",
                format!("only its cleanup steps still run, because {}", why_stopped(&row)),
                Some(&Advice::new("wait, or stop those too with", Action::Terminate(run))),
            )
        }))
    }
}

/// For a job without a retained run: reports that it has had runs.
pub(super) fn expiry_cause(job: &JobView) -> Option<pb::Cause> {
    let runs = job.periodic.as_ref().map_or(job.row.next_number, |row| row.next_number);
    (runs > 0).then(|| {
        cause(
            "runs_expired",
            "retention has removed its finished runs",
            "see `finished_retention`, `finished_runs_max` and `finished_bytes_max` in `raftsman cluster limits`",
        )
    })
}
