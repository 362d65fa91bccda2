//! Explains a late start. The cause of a past wait is not stored, so it is inferred from what else happened between
//! the run's due time and its start.

use raftsman_domain::{Identity, Millis, RunId, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{ActiveState, LoggedOperation};
use raftsman_state_machine::{BaseError, JobView, Order, ReadRows, RunState, RunView};

use super::explainer::{Explainer, cause, related_to};

/// A shorter delay is not worth an explanation.
const LATE_AFTER: Millis = Millis::from_secs(5);
/// The number of earlier runs to search for the one that this run waited for.
const EARLIER_RUNS_MAX: usize = 4;

impl Explainer<'_> {
    /// Returns `None` if the run has not started, or started on time.
    pub(super) fn late_start(&self, job: &JobView, run: &RunView) -> Result<Option<pb::Cause>, BaseError> {
        let Some((started, tracker)) = self.first_start(run)? else { return Ok(None) };
        let (due, created) = match &run.state {
            RunState::Active(active) => (active.due, Some(active.created)),
            RunState::Ended(row) => (row.due, (!job.row.spec.is_periodic()).then_some(job.row.created)),
        };
        let delay = started.since(due);
        if delay <= LATE_AFTER {
            return Ok(None);
        }
        let late = |why: String, remedy: &str| {
            cause("started_late", format!("it started {delay} after its due time {due}; {why}"), remedy)
        };
        let released = |at: Timestamp| at > due && at <= started && started.since(at) <= LATE_AFTER;
        let spec = &job.row.spec;
        for suspended in
            [Some(job.id), spec.extension.parent.as_ref().map(|parent| parent.root.job)].into_iter().flatten()
        {
            let resumed = self.rows.last_operation(RunId::of_whole(suspended), LoggedOperation::Resumed)?;
            if let Some((at, _)) = resumed.filter(|(at, _)| (due..=started).contains(at)) {
                return Ok(Some(late(
                    format!("job {suspended} was suspended or awaited approval until {at}"),
                    "",
                )));
            }
        }
        for earlier in self.rows.runs(job.id, Order::Newest, Some(run.id.number), EARLIER_RUNS_MAX)?.rows {
            if let RunState::Ended(row) = &earlier.state
                && spec.rely_on_previous_cycle
                && !spec.is_on_demand()
                && row.executions > 0
                && released(row.ended)
            {
                let why = format!("the earlier run {} was active until {}", earlier.id, row.ended);
                let remedy =
                    format!("if runs may overlap, use `raftsman job update {} --allow-overlap true`", job.id);
                return Ok(Some(related_to(Some(earlier.id), late(why, &remedy))));
            }
        }
        let group = &spec.node_group;
        if let Some(identity) = tracker
            && let Some(row) = self.rows.tracker(group, &identity)?
            && row.is_online()
            && released(row.since)
        {
            let why = format!("its TaskTracker {identity} came online only at {}", row.since);
            let remedy =
                format!("keep a TaskTracker online; `raftsman tasktracker list -g {group}` shows them");
            return Ok(Some(late(why, &remedy)));
        }
        Ok(Some(match created.filter(|created| released(*created)) {
            Some(at) if spec.is_periodic() => {
                let why = format!(
                    "the run was created only at {at}, for example because the cluster had no leader"
                );
                late(why, "check the JobTrackers with `raftsman cluster status`")
            }
            Some(at) => late(format!("it was submitted only at {at}"), ""),
            None => late(
                format!(
                    "no other cause is recorded, so node group {group} probably had no free slot or was paused"
                ),
                "look for pauses with `raftsman audit list`, or add slots with `raftsman tasktracker concurrency`",
            ),
        }))
    }

    /// Returns when the run first started, and on which TaskTracker. It returns `None` if that is no longer known.
    fn first_start(&self, run: &RunView) -> Result<Option<(Timestamp, Option<Identity>)>, BaseError> {
        let (attempts, finished_executions) = match &run.state {
            RunState::Active(active) => match &active.state {
                ActiveState::Executing { tracker, since, .. } if active.attempts.is_empty() => {
                    return Ok(Some((*since, Some(tracker.clone()))));
                }
                ActiveState::Executing { .. } => (&active.attempts, active.executions.saturating_sub(1)),
                _ => (&active.attempts, active.executions),
            },
            RunState::Ended(row) => (&row.attempts, row.executions),
        };
        if let Some(first) = attempts.first() {
            // A run keeps only its most recent attempts.
            let is_first = attempts.len() >= finished_executions as usize;
            return Ok(is_first.then(|| (first.started, Some(first.tracker.clone()))));
        }
        let workflow = run.workflow().map(|id| self.rows.workflow(id)).transpose()?.flatten();
        Ok(workflow.filter(|row| row.run == run.id).map(|row| (row.started, None)))
    }
}
