//! The state of one job as clients can observe it: the results that each state allows, and the transitions
//! that the cluster can make by itself.

use crate::checker::command::{JobType, OnConflict};
use crate::checker::operation::{Operation, OperationResult};
use crate::checker::reply::{CancelResult, FinalState, SubmitResult};
use crate::checker::values::Id;

/// An operation and its result, which is `None` if no response arrived.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Op {
    Submit { periodic: bool, replaces: bool, result: Option<SubmitResult> },
    Cancel { result: Option<CancelResult> },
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
        match (operation.f.as_str(), &operation.result) {
            // A rejected operation has no effect.
            (_, OperationResult::Refused(_)) => None,
            ("submit" | "submit_batch", result) => {
                let result = match result {
                    OperationResult::Submitted(results) => Some(results.get(i)?.clone()),
                    _ => None,
                };
                let spec = operation.specs().ok().and_then(|specs| specs.into_iter().nth(i));
                let job_type = spec.as_ref().map(|spec| spec.job_type);
                let periodic = matches!(job_type, Some(JobType::Cron | JobType::Repeat));
                let replaces = spec.is_some_and(|spec| spec.on_conflict == OnConflict::Replace);
                Some(Op::Submit { periodic, replaces, result })
            }
            ("cancel", OperationResult::Cancelled(result)) => {
                Some(Op::Cancel { result: Some(result.clone()) })
            }
            ("cancel", _) => Some(Op::Cancel { result: None }),
            ("get", OperationResult::Got(None)) => Some(Op::Get { seen: Some(ObservedState::Nothing) }),
            ("get", OperationResult::Got(Some(job))) => {
                let seen = match (job.final_state(), job.name().as_str()) {
                    (Some(final_state), _) => ObservedState::Ended(job.id, final_state),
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

/// The state of a task key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyState {
    /// The job that holds the key or held it last.
    holder: JobLifecycle,
    /// An earlier job that was still stopping when a submit took its key, until it has ended.
    predecessor: JobLifecycle,
}

impl KeyState {
    /// Returns the states that the cluster can reach without a client operation.
    pub(super) fn steps(self) -> Vec<KeyState> {
        let is_waiting = self.predecessor != JobLifecycle::Absent;
        let starts = |next: &JobLifecycle| matches!(next, JobLifecycle::Live { phase: Phase::Executing, .. });
        let of_holder = self.holder.steps().into_iter().filter(|next| !(is_waiting && starts(next)));
        let stopped = is_waiting.then_some(KeyState { predecessor: JobLifecycle::Absent, ..self });
        of_holder.map(|holder| KeyState { holder, ..self }).chain(stopped).collect()
    }

    /// Returns the possible states after the operation takes effect in this state with its recorded result.
    pub(super) fn after(self, op: &Op) -> Vec<KeyState> {
        let mut states =
            Vec::from_iter(self.holder.after(op).into_iter().map(|holder| KeyState { holder, ..self }));
        match op {
            Op::Submit { replaces: false, .. } if self.holder.is_stopping() => {
                let accepted =
                    JobLifecycle::Absent.after(op).into_iter().filter(|it| *it != JobLifecycle::Absent);
                states.extend(accepted.map(|holder| KeyState { holder, predecessor: self.holder }));
            }
            // These can name the predecessor by its id.
            Op::Cancel { result: Some(_) } | Op::Get { .. } => {
                let stopping = self.predecessor.after(op).into_iter().filter(|it| it.is_stopping());
                states.extend(stopping.map(|predecessor| KeyState { predecessor, ..self }));
            }
            Op::Submit { .. } | Op::Cancel { result: None } => {}
        }
        states
    }
}

/// The lifecycle state of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum JobLifecycle {
    #[default]
    Absent,
    /// The id is `None` if the submit got no response and no client has seen the job yet.
    Live { id: Option<Id>, phase: Phase },
    /// The final state is `None` until a client has seen it.
    Ended { id: Option<Id>, final_state: Option<FinalState> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The job has never been executed.
    Fresh,
    Executing,
    /// The job was executed and is waiting for another attempt.
    AwaitingRetry,
    /// The job is running and has been cancelled.
    Stopping,
    /// The job is recurring or was replaced, so runs may start and finish at any time.
    Cycling,
    /// The job is recurring or was replaced, has been cancelled, and still has an active execution.
    CyclingStopping,
}

impl JobLifecycle {
    fn is_stopping(self) -> bool {
        matches!(self, JobLifecycle::Live { phase: Phase::Stopping | Phase::CyclingStopping, .. })
    }

    fn steps(self) -> Vec<JobLifecycle> {
        let JobLifecycle::Live { id, phase } = self else { return Vec::new() };
        let live = |phase| JobLifecycle::Live { id, phase };
        let ended = |final_state| JobLifecycle::Ended { id, final_state };
        match phase {
            Phase::Fresh => vec![live(Phase::Executing), ended(Some(FinalState::Skipped))],
            // A dispatch that the TaskTracker returned does not count as an attempt.
            Phase::Executing => vec![live(Phase::AwaitingRetry), live(Phase::Fresh), ended(None)],
            Phase::AwaitingRetry => vec![live(Phase::Executing), ended(None)],
            Phase::Stopping | Phase::Cycling | Phase::CyclingStopping => vec![ended(None)],
        }
    }

    fn after(self, op: &Op) -> Vec<JobLifecycle> {
        match op {
            Op::Submit { periodic, replaces, result } => {
                self.after_submit(*periodic, *replaces, result.as_ref())
            }
            Op::Cancel { result } => self.after_cancel(result.as_ref()),
            Op::Get { seen } => seen.and_then(|seen| self.shows(seen)).into_iter().collect(),
        }
    }

    fn after_submit(
        self,
        periodic: bool,
        replaces: bool,
        result: Option<&SubmitResult>,
    ) -> Vec<JobLifecycle> {
        // A rejected submit has no effect.
        if let Some(SubmitResult::Refused(_)) = result {
            return vec![self];
        }
        let phase = if periodic { Phase::Cycling } else { Phase::Fresh };
        let new = |id| vec![JobLifecycle::Live { id, phase }];
        match (self, result) {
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
            ) => self
                .matching_id(*id)
                .map(|id| JobLifecycle::Live { id: Some(id), phase })
                .into_iter()
                .collect(),
            (JobLifecycle::Live { .. }, Some(SubmitResult::Replaced { job, .. })) => {
                let cycling = |id| JobLifecycle::Live { id: Some(id), phase: Phase::Cycling };
                self.matching_id(*job).map(cycling).into_iter().collect()
            }
            (_, Some(_)) => Vec::new(),
        }
    }

    fn after_cancel(self, result: Option<&CancelResult>) -> Vec<JobLifecycle> {
        let Some(result) = result else {
            // The result is unknown, so every result is possible.
            let JobLifecycle::Live { id, phase } = self else { return vec![self] };
            let cancelled = JobLifecycle::Ended { id, final_state: Some(FinalState::Cancelled) };
            return match phase {
                Phase::Fresh | Phase::AwaitingRetry => vec![cancelled],
                Phase::Executing | Phase::Stopping => vec![JobLifecycle::Live { id, phase: Phase::Stopping }],
                Phase::Cycling | Phase::CyclingStopping => {
                    vec![
                        JobLifecycle::Live { id, phase: Phase::CyclingStopping },
                        JobLifecycle::Ended { id, final_state: None },
                    ]
                }
            };
        };
        if let CancelResult::AlreadyFinished { job, .. } = result
            && self.is_earlier_job(*job)
        {
            return vec![self];
        }
        let known = result.job().and_then(|job| self.matching_id(job));
        match (self, result, known) {
            (JobLifecycle::Absent, CancelResult::NotFound, _) => vec![self],
            (JobLifecycle::Live { phase: Phase::Fresh, .. }, CancelResult::Cancelled(_), Some(id)) => {
                vec![JobLifecycle::Ended { id: Some(id), final_state: Some(FinalState::Cancelled) }]
            }
            (JobLifecycle::Live { phase: Phase::Cycling, .. }, CancelResult::Cancelled(_), Some(id)) => {
                vec![JobLifecycle::Ended { id: Some(id), final_state: None }]
            }
            (JobLifecycle::Live { phase, .. }, CancelResult::CancelRequested(_), Some(id)) => {
                let live = |phase| JobLifecycle::Live { id: Some(id), phase };
                match phase {
                    Phase::Fresh => Vec::new(),
                    Phase::AwaitingRetry => {
                        vec![JobLifecycle::Ended { id: Some(id), final_state: Some(FinalState::Cancelled) }]
                    }
                    Phase::Executing | Phase::Stopping => vec![live(Phase::Stopping)],
                    Phase::Cycling | Phase::CyclingStopping => {
                        vec![
                            live(Phase::CyclingStopping),
                            JobLifecycle::Ended { id: Some(id), final_state: None },
                        ]
                    }
                }
            }
            (
                JobLifecycle::Ended { final_state, .. },
                CancelResult::AlreadyFinished { final_state: reported, .. },
                Some(id),
            ) => {
                let fits = final_state.is_none_or(|final_state| final_state == *reported);
                fits.then_some(JobLifecycle::Ended { id: Some(id), final_state: Some(*reported) })
                    .into_iter()
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns whether the id belongs to an earlier, finished job with the same key. Such a result does not
    /// constrain this job.
    fn is_earlier_job(self, reported: Id) -> bool {
        match self {
            JobLifecycle::Live { id: Some(id), .. } | JobLifecycle::Ended { id: Some(id), .. } => {
                reported < id
            }
            JobLifecycle::Absent
            | JobLifecycle::Live { id: None, .. }
            | JobLifecycle::Ended { id: None, .. } => false,
        }
    }

    /// Returns the id if it can belong to this job.
    fn matching_id(self, reported: Id) -> Option<Id> {
        match self {
            JobLifecycle::Absent => None,
            JobLifecycle::Live { id, .. } | JobLifecycle::Ended { id, .. } => {
                id.is_none_or(|id| id == reported).then_some(reported)
            }
        }
    }

    fn shows(self, seen: ObservedState) -> Option<JobLifecycle> {
        let phase = match self {
            JobLifecycle::Live { phase, .. } => Some(phase),
            JobLifecycle::Absent | JobLifecycle::Ended { .. } => None,
        };
        let live = |id: Id| Some(JobLifecycle::Live { id: Some(self.matching_id(id)?), phase: phase? });
        let cycles = matches!(phase, Some(Phase::Cycling | Phase::CyclingStopping));
        match seen {
            ObservedState::Nothing => (self == JobLifecycle::Absent).then_some(self),
            ObservedState::NotExecuting(id)
                if cycles || matches!(phase, Some(Phase::Fresh | Phase::AwaitingRetry)) =>
            {
                live(id)
            }
            ObservedState::Executing(id)
                if cycles || matches!(phase, Some(Phase::Executing | Phase::Stopping)) =>
            {
                live(id)
            }
            ObservedState::NotExecuting(_) | ObservedState::Executing(_) => None,
            ObservedState::Ended(id, _) if self.is_earlier_job(id) => Some(self),
            ObservedState::Ended(id, reported) => {
                let JobLifecycle::Ended { final_state, .. } = self else { return None };
                let id = self.matching_id(id)?;
                final_state
                    .is_none_or(|final_state| final_state == reported)
                    .then_some(JobLifecycle::Ended { id: Some(id), final_state: Some(reported) })
            }
        }
    }
}
