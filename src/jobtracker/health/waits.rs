//! Decides whether the wait of one run is ordinary, deliberate or a problem.

use std::sync::Arc;

use raftsman_domain::shell_command::shell_word;
use raftsman_domain::{JobId, JobSpec, Kind, Millis, NodeGroup, RunId, TaskId, Timestamp};
use raftsman_protocol::pb::WaitReason;
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState};
use raftsman_state_machine::{BaseError, GateCause, GateWait, HaltedKey, ReadRows, RunState, TrippedKey};

use super::runs::Root;
use super::wait_reasons::{WaitDetail, WaitExplanation, key_of_gate, label_list, last_error, parked};
use super::{Cause, Condition, Health, Problem, ProblemCode, option, read_indexes};

/// How many halted keys are searched for a run, under the lock of the state machine.
const HALTED_KEYS_MAX: usize = 1000;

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
            ActiveState::Waiting { .. } if live.extension.awaited_run.is_some() => live.created,
            ActiveState::Waiting { .. } => return Ok(live.parked().map(parked).map(Wait::Ordinary)),
            ActiveState::Executing { .. } | ActiveState::Parent(_) => return Ok(None),
        };
        let Some(view) = self.rows.job_view(run.job)? else { return Ok(None) };
        let Some(why) = self.waits.explain_run(&view, run, live)? else { return Ok(None) };
        if matches!(why.detail, Some(WaitDetail::CancelledRun(_) | WaitDetail::OtherRun(_))) {
            return Ok(Some(Wait::Ordinary(why)));
        }
        let why = self.waits.prefer_closed_gate(why, run, live);
        let (group, kind) = (&live.node_group, &live.kind);
        let problem = |condition, code| self.wait_problem(root, (run, live, since), (condition, code), &why);
        let lacks_worker = |condition, code, cause: &str| -> Result<Problem, BaseError> {
            Ok(Problem { lacks_worker: true, ..problem(condition, code)?.shared(root.qualify(group, cause)) })
        };
        let found = match (&why.detail, why.details.reason()) {
            (Some(WaitDetail::Approval), _) if self.rows.suspended_ancestor(live)?.is_none() => {
                self.approval(problem(Condition::Approval, ProblemCode::AwaitingApproval)?, run, live)?
            }
            (Some(WaitDetail::Gate(gate)), _) => {
                let threshold = match gate.cause {
                    GateCause::Missing | GateCause::Halted | GateCause::Tripped => Millis::ZERO,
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
                Problem { threshold, ..problem(Condition::Blocked, ProblemCode::of_gate(&gate.cause))? }
                    .shared(root.qualify(group, gate.name.as_str()))
            }
            (Some(WaitDetail::LabelsNotOffered(labels)), _) => {
                lacks_worker(Condition::Blocked, ProblemCode::LabelsNotOffered, &label_list(labels, ","))?
            }
            (Some(WaitDetail::PinnedUnavailable(identity)), _) => {
                lacks_worker(Condition::Blocked, ProblemCode::PinnedTaskTrackerOffline, identity.as_str())?
            }
            (_, WaitReason::KindNotTaken) => {
                lacks_worker(Condition::Blocked, ProblemCode::KindNotAccepted, kind.as_str())?
            }
            (detail, WaitReason::NoTasktracker) => {
                // The rule `no_tasktracker` counts a TaskTracker that is shutting down as online. It reaches neither the
                // job's owner nor the team of a workflow in another node group.
                let is_covered = detail.is_none() && root.is_routed_like(group, self);
                let condition = if is_covered { Condition::NoTaskTracker } else { Condition::Blocked };
                lacks_worker(condition, ProblemCode::NoTaskTracker, "")?
            }
            // Who paused another team's node group, and why, is not for everyone who may read the root.
            (_, WaitReason::GroupPaused) if group != root.node_group() => {
                let sentence = format!("node group {group} is paused");
                return Ok(Some(Wait::Deliberate(WaitExplanation::new(WaitReason::GroupPaused, sentence))));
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
        (run, live, since): (RunId, &ActiveRun, Timestamp),
        kind: (Condition, ProblemCode),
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
        let cause = match &why.details.gate {
            Some(gate) => Cause::Gate(live.node_group.clone(), gate.name.clone()),
            None => Cause::Workers(live.node_group.clone()),
        };
        Ok(Problem {
            cause,
            step,
            child,
            child_path,
            waiting: Some(why.details.clone()),
            ..root.problem(kind, since, description)
        })
    }

    /// Adds the approvers and the deadline.
    fn approval(&self, mut problem: Problem, run: RunId, live: &ActiveRun) -> Result<Problem, BaseError> {
        if let Some(link) = live.extension.child.as_deref()
            && let Some((steps, position)) = self.rows.step_of_child(link)?
        {
            let step = &steps.definition.steps[position];
            if !step.approvers.is_empty() {
                problem.description = format!("{} by {}", problem.description, step.approvers.join(" or "));
            }
        }
        if let Some(deadline) = live.approval_deadline() {
            problem.description = format!("{} until {deadline}", problem.description);
        }
        Ok(Problem { cause: Cause::Approval(run), ..problem })
    }

    pub(crate) fn key_halted_by(&self, run: RunId) -> Option<HaltedKey> {
        read_indexes(self.indexes, |indexes| {
            indexes.halted_keys().take(HALTED_KEYS_MAX).find(|key| key.wait.runs.contains(&run))
        })
    }

    /// Reports a halted key to the node group of its gate, as a problem of the run that halted it.
    pub(super) fn halt(&self, halted: &HaltedKey) -> Result<Problem, BaseError> {
        let HaltedKey { node_group, wait } = halted;
        let failed = wait.runs.first().copied().unwrap_or_default();
        let spec = self.spec_in(node_group, failed.job)?;
        let since = match self.rows.run(failed)?.map(|run| run.state) {
            Some(RunState::Ended(row)) => row.ended,
            Some(RunState::Active(_)) | None => self.now,
        };
        let WaitExplanation { sentence, details, .. } = WaitExplanation::of_gate(wait.clone());
        let problem = Problem::new(
            (Condition::Blocked, ProblemCode::of_gate(&wait.cause)),
            (failed.job, &spec),
            since,
            sentence,
        );
        let cause = Cause::Gate(node_group.clone(), wait.name.to_string());
        Ok(Problem { run: Some(failed), waiting: Some(details), cause, ..problem }.shared(&wait.name))
    }

    /// Reports a tripped key to the node group of its gate, as a problem of the run that tripped it.
    pub(super) fn trip(&self, tripped: &TrippedKey) -> Result<Problem, BaseError> {
        let TrippedKey { node_group, gate, key, trip, tripped_keys, .. } = tripped;
        let own = self.spec_in(node_group, trip.run.job)?;
        // A step has neither the owner nor the tags by which its workflow's alarms are routed.
        let root = own.extension.parent.as_ref().map(|parent| parent.root.job);
        let root = root.map(|job| self.rows.job(job)).transpose()?.flatten().zip(root);
        let (job, spec) = match root {
            Some((row, job)) if row.spec.node_group == *node_group => (job, Arc::clone(&row.spec)),
            Some(_) | None => (trip.run.job, own),
        };
        let effect = match trip.next_probe {
            Some(_) => {
                "has tripped, so its runs wait and keep their retries, but a probe without retries can fail for good"
            }
            None => "has given up, so its runs start and use their retries",
        };
        // The problem counts the runs of all these keys.
        let breaker = match tripped_keys {
            0 | 1 => format!("the breaker of {}", key_of_gate(key, gate)),
            all => format!(
                "gate {gate} has {all} tripped keys (see `raftsman gate show {} {}`); the breaker of key {:?}",
                shell_word(gate.as_str()),
                option("-g", node_group.as_str()),
                key.as_str()
            ),
        };
        let description = format!("{breaker} {effect}{}", last_error(&trip.error));
        let wait = GateWait {
            name: gate.clone(),
            key: key.clone(),
            cause: GateCause::Tripped,
            runs: Vec::from_iter(trip.probe),
            until: trip.next_probe,
            error: String::new(),
        };
        let problem =
            Problem::new((Condition::Blocked, ProblemCode::GateTripped), (job, &spec), trip.at, description);
        Ok(Problem {
            run: Some(trip.run),
            waiting: Some(WaitExplanation::of_gate(wait).details),
            cause: Cause::Gate(node_group.clone(), gate.to_string()),
            error: trip.error.clone(),
            ..problem.shared(gate)
        })
    }

    /// Whether the key that an alarm names has tripped or given up since the alarm last recorded that.
    pub(crate) fn has_unreported_trip(&self, alarm: &AlarmRow) -> bool {
        read_indexes(self.indexes, |indexes| indexes.gates().unreported_trip(alarm).is_some())
    }

    /// A key stays halted or tripped after its job has been deleted, purged or moved.
    fn spec_in(&self, group: &NodeGroup, job: JobId) -> Result<Arc<JobSpec>, BaseError> {
        if let Some(row) = self.rows.job(job)?.filter(|row| row.spec.node_group == *group) {
            return Ok(Arc::clone(&row.spec));
        }
        let task = TaskId::new(job.to_string()).expect("a job id is a valid name");
        Ok(Arc::new(JobSpec::new(group.clone(), task, Kind::new("unknown").expect("the name is valid"))))
    }
}
