//! Decides whether the wait of one run is ordinary, deliberate or a problem.

use std::sync::Arc;

use raftsman_domain::{JobSpec, Kind, Millis, RunId, TaskId, Timestamp};
use raftsman_protocol::pb::WaitReason;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState};
use raftsman_state_machine::{BaseError, GateCause, HaltedKey, RunState};

use super::commands::{self, option, shell_word};
use super::runs::Root;
use super::wait_reasons::{WaitDetail, WaitExplanation, label_list, parked};
use super::{Condition, Health, Problem};

/// What a run that is ready, parked or suspended waits for.
pub(super) enum Wait {
    /// The wait ends by itself, as the queue for a slot or a permit does.
    Ordinary(WaitExplanation),
    /// An operator has paused, drained or suspended something.
    Deliberate(WaitExplanation),
    Problem(Box<Problem>),
}

impl Health<'_> {
    /// Classifies the wait of `root` or of one of its descendants. Returns `None` if the run waits only for its due time
    /// or a retry, or does not wait.
    pub(super) fn wait(&self, root: &Root, run: RunId, live: &ActiveRun) -> Result<Option<Wait>, BaseError> {
        let since = match live.state {
            ActiveState::Ready { since } => since,
            ActiveState::Suspended { .. } => live.created,
            ActiveState::Waiting { .. } => return Ok(live.parked().map(parked).map(Wait::Ordinary)),
            ActiveState::Executing { .. } | ActiveState::Parent(_) => return Ok(None),
        };
        let Some(view) = self.rows.job_view(run.job)? else { return Ok(None) };
        let Some(why) = self.waits.explain_run(&view, run, live)? else { return Ok(None) };
        let why = self.waits.prefer_closed_gate(why, run, live);
        let (group, kind) = (&live.node_group, &live.kind);
        let problem = |condition, code| self.wait_problem(root, (run, since), (condition, code), &why);
        let lacks_worker = |condition, code, cause: String, action: String| -> Result<Problem, BaseError> {
            let command = format!("raftsman tasktracker list {}", option("-g", group.as_str()));
            let problem = problem(condition, code)?.advise(action + "; list the known ones with", command);
            Ok(Problem { lacks_worker: true, ..problem.shared(root.qualify(group, &cause)) })
        };
        let found = match (&why.detail, why.details.reason()) {
            (Some(WaitDetail::Approval), _) if self.rows.suspended_ancestor(live)?.is_none() => {
                self.approval(problem(Condition::Approval, "awaiting_approval")?, run, live)?
            }
            (Some(WaitDetail::Gate(gate)), _) => {
                let threshold = match gate.cause {
                    GateCause::Missing | GateCause::Halted => Millis::ZERO,
                    GateCause::Concurrency(0) | GateCause::TotalConcurrency(0) => {
                        return Ok(Some(Wait::Deliberate(why)));
                    }
                    // Queueing at a gate becomes a problem when it makes a schedule fall behind.
                    _ if root.is_overtaken => self.late_after,
                    GateCause::Order
                    | GateCause::Concurrency(_)
                    | GateCause::TotalConcurrency(_)
                    | GateCause::Rate(_)
                    | GateCause::TotalRate(_) => return Ok(Some(Wait::Ordinary(why))),
                };
                let ahead = gate.runs.first().map(|run| self.rows.active_run(*run)).transpose()?.flatten();
                let (action, command) = commands::for_gate(group, gate, ahead.as_deref());
                Problem { threshold, ..problem(Condition::Blocked, gate.cause.code())? }
                    .advise(action, command)
                    .shared(root.qualify(group, gate.name.as_str()))
            }
            (Some(WaitDetail::LabelsNotOffered(labels)), _) => {
                let labels = label_list(labels, ",");
                let action = format!("start a TaskTracker with the labels {labels}");
                lacks_worker(Condition::Blocked, "labels_not_offered", labels, action)?
            }
            (Some(WaitDetail::PinnedUnavailable(identity)), _) => {
                let action = format!("start {identity} again, or give up this child with");
                lacks_worker(
                    Condition::Blocked,
                    "pinned_tasktracker_offline",
                    identity.to_string(),
                    String::new(),
                )?
                .advise(action, format!("raftsman job cancel {}", run.job))
            }
            (_, WaitReason::KindNotTaken) => {
                let action = format!("start a TaskTracker that accepts kind {kind}");
                lacks_worker(Condition::Blocked, "kind_not_accepted", kind.to_string(), action)?
            }
            (detail, WaitReason::NoTasktracker) => {
                // The rule `no_tasktracker` counts a TaskTracker that is shutting down as online. It reaches neither the
                // job's owner nor the team of a workflow in another node group.
                let is_covered = detail.is_none() && root.is_routed_like(group);
                let condition = if is_covered { Condition::NoTaskTracker } else { Condition::Blocked };
                lacks_worker(condition, "no_tasktracker", String::new(), "start a TaskTracker".into())?
            }
            (_, WaitReason::Suspended | WaitReason::GroupPaused | WaitReason::Drained) => {
                return Ok(Some(Wait::Deliberate(why)));
            }
            (
                _,
                WaitReason::SlotsBusy
                | WaitReason::NotDue
                | WaitReason::Retry
                | WaitReason::NextInstant
                | WaitReason::Planning
                | WaitReason::Unspecified,
            ) => return Ok(Some(Wait::Ordinary(why))),
        };
        Ok(Some(Wait::Problem(Box::new(found))))
    }

    /// Returns a problem of `root` that describes the wait of `run`.
    pub(super) fn wait_problem(
        &self,
        root: &Root,
        (run, since): (RunId, Timestamp),
        kind: (Condition, &'static str),
        why: &WaitExplanation,
    ) -> Result<Problem, BaseError> {
        let (step, child_path) = (self.step_path(run)?, self.child_path(run)?);
        let what = if step.is_empty() {
            format!("run {run}")
        } else {
            format!("step {child_path} of run {}", root.run)
        };
        let description = match kind.0 {
            Condition::Approval => format!("{what} waits for an approval"),
            _ => format!("{what} cannot start{}: {}", root.effect_on_schedule(), why.sentence),
        };
        let child = Some(run).filter(|run| *run != root.run);
        Ok(Problem {
            step,
            child,
            child_path,
            waiting: Some(why.details.clone()),
            ..root.problem(kind, since, description)
        })
    }

    /// Adds the approvers, the deadline and the command.
    fn approval(&self, mut problem: Problem, run: RunId, live: &ActiveRun) -> Result<Problem, BaseError> {
        let mut command = format!("raftsman job resume {}", run.job);
        if let Some(link) = live.extension.child.as_deref()
            && let Some((steps, position)) = self.rows.step_of_child(link)?
        {
            let step = &steps.definition.steps[position];
            if steps.progress.as_ref().is_some_and(|(_, row)| row.steps[position].total == Some(1)) {
                command = format!("raftsman job approve {} {}", link.parent, shell_word(step.name.as_str()));
            }
            if !step.approvers.is_empty() {
                problem.description = format!("{} by {}", problem.description, step.approvers.join(" or "));
            }
        }
        if let Some(deadline) = live.approval_deadline() {
            problem.description = format!("{} until {deadline}", problem.description);
        }
        Ok(problem.advise("grant it with", command))
    }

    /// Reports a halted key to the node group of its gate, as a problem of the run that halted it.
    pub(super) fn halt(&self, halted: &HaltedKey) -> Result<Problem, BaseError> {
        let HaltedKey { node_group, wait } = halted;
        let failed = wait.runs.first().copied().unwrap_or_default();
        let spec = match self.rows.job_row(failed.job)?.filter(|job| job.spec.node_group == *node_group) {
            Some(job) => Arc::clone(&job.spec),
            // The key stays halted after its job has been deleted, purged or moved.
            None => {
                let task = TaskId::new(failed.job.to_string()).expect("a job id is a valid name");
                Arc::new(JobSpec::new(
                    node_group.clone(),
                    task,
                    Kind::new("unknown").expect("the name is valid"),
                ))
            }
        };
        let since = match self.rows.run(failed)?.map(|run| run.state) {
            Some(RunState::Ended(row)) => row.ended,
            Some(RunState::Active(_)) | None => self.now,
        };
        let WaitExplanation { sentence, details, .. } = WaitExplanation::of_gate(wait.clone());
        let problem =
            Problem::new((Condition::Blocked, wait.cause.code()), (failed.job, &spec), since, sentence);
        let (action, command) = commands::for_gate(node_group, wait, None);
        Ok(Problem { run: Some(failed), waiting: Some(details), ..problem }
            .advise(action, command)
            .shared(&wait.name))
    }
}
