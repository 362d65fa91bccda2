//! The state of one job as clients can observe it: the results that each state allows, and the transitions
//! that the cluster can make by itself.

use crate::checker::command::{JobType, OnConflict};
use crate::checker::operation::{Operation, OperationResult};
use crate::checker::reply::{CancelResult, FinalState, SubmitResult};
use crate::checker::values::Id;

/// An operation and its result, which is `None` if no response arrived.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Op {
    Submit { periodic: bool, replaces: bool, answer: Option<SubmitResult> },
    Cancel { answer: Option<CancelResult> },
    Get { seen: Option<ObservedState> },
}

/// The state that a read returned.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ObservedState {
    /// There is no such job.
    Nothing,
    NotExecuting(Id),
    Executing(Id),
    Ended(Id, FinalState),
}

impl Op {
    /// Returns `None` for operations that this rule does not check.
    pub(super) fn of(operation: &Operation, i: usize) -> Option<Op> {
        match (operation.f.as_str(), &operation.answer) {
            // A rejected operation has no effect.
            (_, OperationResult::Refused(_)) => None,
            ("submit" | "submit_batch", answer) => {
                let answer = match answer {
                    OperationResult::Submitted(answers) => Some(answers.get(i)?.clone()),
                    _ => None,
                };
                let spec = operation.specs().ok().and_then(|specs| specs.into_iter().nth(i));
                let job_type = spec.as_ref().map(|spec| spec.job_type);
                let periodic = matches!(job_type, Some(JobType::Cron | JobType::Repeat));
                let replaces = spec.is_some_and(|spec| spec.on_conflict == OnConflict::Replace);
                Some(Op::Submit { periodic, replaces, answer })
            }
            ("cancel", OperationResult::Cancelled(answer)) => {
                Some(Op::Cancel { answer: Some(answer.clone()) })
            }
            ("cancel", _) => Some(Op::Cancel { answer: None }),
            ("get", OperationResult::Got(None)) => Some(Op::Get { seen: Some(ObservedState::Nothing) }),
            ("get", OperationResult::Got(Some(job))) => {
                let seen = match (job.fate(), job.word().as_str()) {
                    (Some(fate), _) => ObservedState::Ended(job.id, fate),
                    (None, "executing") => ObservedState::Executing(job.id),
                    (None, "waiting" | "ready") => ObservedState::NotExecuting(job.id),
                    (None, _) => return None,
                };
                Some(Op::Get { seen: Some(seen) })
            }
            _ => None,
        }
    }
}

/// The lifecycle state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum JobLifecycle {
    #[default]
    Absent,
    /// The id is `None` if the submit got no response and no client has seen the job yet.
    Live { id: Option<Id>, phase: Phase },
    /// The final state is `None` until a client has seen it.
    Ended { id: Option<Id>, fate: Option<FinalState> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// The job has never been executed.
    Fresh,
    Executing,
    /// The job was executed and is waiting for another attempt.
    Between,
    /// The job is running and has been cancelled.
    Stopping,
    /// The job is recurring or was replaced, so runs may start and finish at any time.
    Cycling,
    /// The job is recurring or was replaced, has been cancelled, and still has an active execution.
    CyclingStopping,
}

impl JobLifecycle {
    /// Returns the states that the cluster can reach without a client operation.
    pub(super) fn steps(self) -> Vec<JobLifecycle> {
        let JobLifecycle::Live { id, phase } = self else { return Vec::new() };
        let live = |phase| JobLifecycle::Live { id, phase };
        let ended = |fate| JobLifecycle::Ended { id, fate };
        match phase {
            Phase::Fresh => vec![live(Phase::Executing), ended(Some(FinalState::Skipped))],
            // A dispatch that the TaskTracker returned does not count as an attempt.
            Phase::Executing => vec![live(Phase::Between), live(Phase::Fresh), ended(None)],
            Phase::Between => vec![live(Phase::Executing), ended(None)],
            Phase::Stopping | Phase::Cycling | Phase::CyclingStopping => vec![ended(None)],
        }
    }

    /// Returns the possible states after the operation takes effect in this state with its recorded result.
    pub(super) fn after(self, op: &Op) -> Vec<JobLifecycle> {
        match op {
            Op::Submit { periodic, replaces, answer } => {
                self.after_submit(*periodic, *replaces, answer.as_ref())
            }
            Op::Cancel { answer } => self.after_cancel(answer.as_ref()),
            Op::Get { seen } => seen.and_then(|seen| self.shows(seen)).into_iter().collect(),
        }
    }

    fn after_submit(
        self,
        periodic: bool,
        replaces: bool,
        answer: Option<&SubmitResult>,
    ) -> Vec<JobLifecycle> {
        // A rejected submit has no effect.
        if let Some(SubmitResult::Refused(_)) = answer {
            return vec![self];
        }
        let phase = if periodic { Phase::Cycling } else { Phase::Fresh };
        let new = |id| vec![JobLifecycle::Live { id, phase }];
        match (self, answer) {
            (JobLifecycle::Absent | JobLifecycle::Ended { .. }, None) => new(None),
            (JobLifecycle::Absent | JobLifecycle::Ended { .. }, Some(SubmitResult::Accepted(id))) => {
                new(Some(*id))
            }
            (JobLifecycle::Live { id, .. }, None) if replaces => {
                vec![JobLifecycle::Live { id, phase: Phase::Cycling }]
            }
            (JobLifecycle::Live { .. }, None) => vec![self],
            (
                JobLifecycle::Live { phase, .. },
                Some(SubmitResult::Exists(id) | SubmitResult::Conflict(id)),
            ) => self.is(*id).map(|id| JobLifecycle::Live { id: Some(id), phase }).into_iter().collect(),
            (JobLifecycle::Live { .. }, Some(SubmitResult::Replaced { job, .. })) => {
                let cycling = |id| JobLifecycle::Live { id: Some(id), phase: Phase::Cycling };
                self.is(*job).map(cycling).into_iter().collect()
            }
            (_, Some(_)) => Vec::new(),
        }
    }

    fn after_cancel(self, answer: Option<&CancelResult>) -> Vec<JobLifecycle> {
        let Some(answer) = answer else {
            // The result is unknown, so every result is possible.
            let JobLifecycle::Live { id, phase } = self else { return vec![self] };
            let cancelled = JobLifecycle::Ended { id, fate: Some(FinalState::Cancelled) };
            return match phase {
                Phase::Fresh | Phase::Between => vec![cancelled],
                Phase::Executing | Phase::Stopping => vec![JobLifecycle::Live { id, phase: Phase::Stopping }],
                Phase::Cycling | Phase::CyclingStopping => {
                    vec![
                        JobLifecycle::Live { id, phase: Phase::CyclingStopping },
                        JobLifecycle::Ended { id, fate: None },
                    ]
                }
            };
        };
        if let CancelResult::AlreadyFinished { job, .. } = answer
            && self.is_of_an_earlier(*job)
        {
            return vec![self];
        }
        let known = answer.job().and_then(|job| self.is(job));
        match (self, answer, known) {
            (JobLifecycle::Absent, CancelResult::NotFound, _) => vec![self],
            (JobLifecycle::Live { phase: Phase::Fresh, .. }, CancelResult::Cancelled(_), Some(id)) => {
                vec![JobLifecycle::Ended { id: Some(id), fate: Some(FinalState::Cancelled) }]
            }
            (JobLifecycle::Live { phase: Phase::Cycling, .. }, CancelResult::Cancelled(_), Some(id)) => {
                vec![JobLifecycle::Ended { id: Some(id), fate: None }]
            }
            (JobLifecycle::Live { phase, .. }, CancelResult::CancelRequested(_), Some(id)) => {
                let live = |phase| JobLifecycle::Live { id: Some(id), phase };
                match phase {
                    Phase::Fresh => Vec::new(),
                    Phase::Between => {
                        vec![JobLifecycle::Ended { id: Some(id), fate: Some(FinalState::Cancelled) }]
                    }
                    Phase::Executing | Phase::Stopping => vec![live(Phase::Stopping)],
                    Phase::Cycling | Phase::CyclingStopping => {
                        vec![live(Phase::CyclingStopping), JobLifecycle::Ended { id: Some(id), fate: None }]
                    }
                }
            }
            (
                JobLifecycle::Ended { fate, .. },
                CancelResult::AlreadyFinished { fate: told, .. },
                Some(id),
            ) => {
                let fits = fate.is_none_or(|fate| fate == *told);
                fits.then_some(JobLifecycle::Ended { id: Some(id), fate: Some(*told) }).into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether the id belongs to an earlier, finished job with the same key. Such a result does not
    /// constrain this job.
    fn is_of_an_earlier(self, told: Id) -> bool {
        match self {
            JobLifecycle::Live { id: Some(id), .. } | JobLifecycle::Ended { id: Some(id), .. } => told < id,
            JobLifecycle::Absent
            | JobLifecycle::Live { id: None, .. }
            | JobLifecycle::Ended { id: None, .. } => false,
        }
    }

    /// Returns the id if it can belong to this job.
    fn is(self, told: Id) -> Option<Id> {
        match self {
            JobLifecycle::Absent => None,
            JobLifecycle::Live { id, .. } | JobLifecycle::Ended { id, .. } => {
                id.is_none_or(|id| id == told).then_some(told)
            }
        }
    }

    fn shows(self, seen: ObservedState) -> Option<JobLifecycle> {
        let phase = match self {
            JobLifecycle::Live { phase, .. } => Some(phase),
            JobLifecycle::Absent | JobLifecycle::Ended { .. } => None,
        };
        let live = |id: Id| Some(JobLifecycle::Live { id: Some(self.is(id)?), phase: phase? });
        let cycles = matches!(phase, Some(Phase::Cycling | Phase::CyclingStopping));
        match seen {
            ObservedState::Nothing => (self == JobLifecycle::Absent).then_some(self),
            ObservedState::NotExecuting(id)
                if cycles || matches!(phase, Some(Phase::Fresh | Phase::Between)) =>
            {
                live(id)
            }
            ObservedState::Executing(id)
                if cycles || matches!(phase, Some(Phase::Executing | Phase::Stopping)) =>
            {
                live(id)
            }
            ObservedState::NotExecuting(_) | ObservedState::Executing(_) => None,
            ObservedState::Ended(id, _) if self.is_of_an_earlier(id) => Some(self),
            ObservedState::Ended(id, told) => {
                let JobLifecycle::Ended { fate, .. } = self else { return None };
                let id = self.is(id)?;
                fate.is_none_or(|fate| fate == told)
                    .then_some(JobLifecycle::Ended { id: Some(id), fate: Some(told) })
            }
        }
    }
}
