//! The replies to commands. A rejection is data, not an error: every decodable command gets a reply in every
//! state.

use std::fmt;
use std::sync::Arc;

use raftsman_domain::{
    CalendarName, ClientId, ExecutionId, FieldError, GateName, Identity, JobId, JobSpec, NodeGroup, RunId,
    SessionId, Timestamp,
};
use serde::{Deserialize, Serialize};

use super::checkpoint::CheckpointReply;
use super::command::SweepCursor;
use super::job_set::AppliedJob;
use super::limits::{ACTIVE_RUNS_MAX, DEAD_RUN_LOOKBACK};
use super::row::FinalState;
use super::target::TARGETS_MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was applied and has no further result.
    Done,
    ClientOpened(ClientId),
    /// One result per job of the request, in request order.
    Submitted(Vec<SubmitReply>),
    Cancelled(CancelReply),
    Terminating(ExecutionId),
    Retried(RunId),
    /// The result of Suspend, Resume, Trigger, Delete or Dismiss.
    Operation(OperationReply),
    Updated(UpdateReply),
    /// Whether a command such as a pause, a drain or a concurrency override changed anything. False means
    /// that the state was already as requested.
    Changed(bool),
    Online(SessionId),
    Dispatched(Dispatched),
    /// One result per completion, in request order.
    Completed(Vec<CompleteReply>),
    /// The number of feedback items that were retried or dropped. Less than a full batch means that none are
    /// left.
    FeedbackMoved(u32),
    Rejected(Rejection),
    /// The original reply to a retried request. The retry itself changed nothing.
    Duplicate(Box<Reply>),
    /// One result per job definition, in request order.
    Applied(Vec<AppliedJob>),
    /// For each task, in request order, whether its membership of the set has changed.
    Pruned(Vec<bool>),
    /// The number of items that the execution has emitted so far.
    Emitted(u32),
    Checkpointed(CheckpointReply),
    /// The signal was stored for this run.
    Signalled(RunId),
    Swept(SweepReply),
    /// For each job of a `CancelJobs`, in request order, whether it was cancelled.
    JobsCancelled(Vec<bool>),
}

impl Reply {
    /// Returns the reply itself or, for a retried request, the original reply.
    pub fn original(&self) -> &Reply {
        match self {
            Reply::Duplicate(first) => first,
            reply => reply,
        }
    }
}

/// The result of submitting one job.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SubmitReply {
    Accepted(JobId),
    /// An active job has this task key. Nothing changed.
    Exists(JobId),
    /// The active job took the new specification as this revision.
    Replaced(JobId, u32),
    /// An active job has this task key, and the submitter asked for a new job.
    Conflict(JobId),
    /// The job failed validation before the command entered the log.
    Rejected,
    /// The active periodic job already has this specification, as this revision. Nothing changed.
    Unchanged(JobId, u32),
    /// The job names a gate or calendar that it cannot use. Nothing changed.
    Refused(Box<Rejection>),
    /// The job's outbox row was submitted before. No job changed.
    KnownRow,
}

/// The result of cancelling a job. It distinguishes the cases that LTS reports as "job may be running".
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CancelReply {
    /// No run of the job was or will be dispatched.
    Cancelled(JobId),
    /// A run is executing, or was executed and is waiting for a retry. It is asked to stop and gets no
    /// further attempt.
    CancelRequested(JobId),
    /// The job had already finished in this state.
    AlreadyFinished(JobId, FinalState),
    NotFound,
}

/// The result of one `CancelWaiting`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SweepReply {
    pub cancelled: u32,
    pub next: Option<SweepCursor>,
}

/// The result of an operation on a job. docs/guides/jobs.md shows when each one occurs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OperationReply {
    /// Executing runs finish, but no other run of the job is dispatched until it is resumed.
    Suspended(JobId),
    AlreadySuspended(JobId),
    /// The job continues from the current time.
    Resumed(JobId),
    NotSuspended(JobId),
    /// The job was suspended or resumed and had no runs left to start, so it has finished.
    Ended(JobId),
    /// This run of the job is now ready.
    Triggered(RunId),
    /// The run of this one-shot job is already ready for dispatch. Nothing changed.
    AlreadyReady(RunId),
    /// The run of this one-shot job is already executing. Nothing changed.
    AlreadyRunning(RunId),
    /// The job and its history were deleted.
    Deleted(JobId),
    /// This run is executing: cancel its job or terminate the run first. Nothing changed.
    StillExecuting(RunId),
    /// The job was already cancelled, and its executing runs were asked to stop. Nothing changed.
    CancelRequested(JobId),
    /// The job had already finished in this state. Nothing changed.
    AlreadyFinished(JobId, FinalState),
    NotFound,
    /// This dead run has left the dead queue.
    Dismissed(RunId),
}

/// The result of updating a job. It distinguishes the cases that LTS reports as "deleted or running".
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum UpdateReply {
    /// The job now has this revision.
    Updated(JobId, u32),
    /// The job has this revision instead of the expected one. Nothing changed.
    RevisionConflict(JobId, u32),
    /// The job had already finished in this state.
    AlreadyFinished(JobId, FinalState),
    NotFound,
    /// This active job has the same task id in the target node group.
    KeyTaken(JobId),
    /// The new schedule is for a different job type. Changing the type requires a submit that replaces the
    /// job.
    TypeDiffers(JobId),
    /// The updated job would be invalid; the text explains why.
    Invalid(String),
    /// The patch failed validation before the command entered the log.
    Rejected,
    /// The updated job would name a gate or calendar that it cannot use. Nothing changed.
    Refused(Box<Rejection>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompleteReply {
    /// The outcome is recorded, either by this command or by an earlier delivery.
    Accepted,
    /// The execution is not the run's current one. The completion is acknowledged and changes nothing.
    Stale,
}

/// The executions that a `Dispatch` started. The leader pushes them to the TaskTracker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dispatched {
    pub session: SessionId,
    pub pushes: Vec<Push>,
}

/// Everything that a TaskTracker needs to run an execution. A new leader rebuilds it from the tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Push {
    pub execution: ExecutionId,
    pub run: RunId,
    pub spec: Arc<JobSpec>,
    pub due: Timestamp,
    /// The scheduled time that the run stands for; earlier than `due` for a manual retry.
    pub planned: Timestamp,
    /// The deadline for the start of the first attempt.
    pub start_by: Option<Timestamp>,
    /// 1 for the first attempt.
    pub attempt: u32,
    pub retries: u32,
    pub reclaims: u32,
    pub has_checkpoints: bool,
    /// See [`ActiveRun::checkpoint_scope`](super::row::ActiveRun::checkpoint_scope).
    pub checkpoint_scope: Option<String>,
    /// If the job counts runs: how many its schedule created before this one.
    pub repeated_count: Option<u64>,
}

/// The error text that follows the id of a job that is missing or outside a token's scope. The API and the state
/// machine both use it, so that a caller cannot distinguish the two cases. It is never stored.
pub const NO_JOB_IN_SCOPE: &str =
    "does not exist or is outside this token's scope; check the id and the token";

/// The reason why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rejection {
    /// The client session was never opened or has expired.
    UnknownClient(ClientId),
    /// The request is older than the session's deduplication window. It may or may not have been applied.
    RequestTooOld {
        client: ClientId,
        sequence: u64,
    },
    /// The session is not the current session of a TaskTracker, or the TaskTracker is offline.
    UnknownSession(SessionId),
    /// The session's TaskTracker accepts no new runs.
    Draining(SessionId),
    UnknownRun(RunId),
    /// The run has no execution that could be terminated.
    NotExecuting(RunId),
    /// The run is still active.
    StillActive(RunId),
    /// An active job holds the task key.
    KeyTaken(JobId),
    /// The plan does not match the job's current state.
    PlanOutdated(JobId),
    /// The sequence number or request id was already used for a different request.
    RequestMismatch,
    /// The new limits are invalid; the text explains why.
    InvalidLimits(String),
    /// The job has this revision, not the expected one.
    RevisionDiffers {
        job: JobId,
        revision: u32,
    },
    /// None of the job's most recent runs is dead.
    NoDeadRun(JobId),
    /// The job was never accepted, or it was purged or deleted.
    UnknownJob,
    /// The job has too many active runs to add a manual one.
    TooManyActive(JobId),
    /// The current limits differ from the limits that the command expected to replace.
    LimitsChanged,
    UnknownGroup(NodeGroup),
    /// The node group has active jobs, retained finished runs or online TaskTrackers.
    GroupInUse {
        node_group: NodeGroup,
        active: u64,
        retained: u64,
        online: u64,
    },
    /// The node group is paused.
    Paused(NodeGroup),
    /// No TaskTracker of this node group has this identity.
    UnknownTracker(NodeGroup, Identity),
    /// The TaskTracker is offline, so it cannot be asked to exit.
    TrackerOffline(NodeGroup, Identity),
    /// The command reaches beyond the scope of the caller's token, or needs an approver; the text explains how.
    OutOfScope(String),
    /// The job with this id or task id does not exist, or is outside the scope of the caller's token.
    NoJobInScope(String),
    /// The run has no failure that can be dismissed.
    NotDead(RunId),
    AlreadyRetried(RunId),
    AlreadyDismissed(RunId),
    /// The overrides of a trigger cannot be used; the text explains why.
    InvalidOverrides(String),
    /// The cluster already stores the maximum number of notification targets.
    TooManyTargets,
    /// The operation is not possible for this workflow or child; the text explains why.
    Workflow(String),
    /// The execution is not the current execution of any run.
    UnknownExecution(ExecutionId),
    UnknownGate(NodeGroup, GateName),
    /// The operation contradicts a gate's limits or its current use; the text explains why.
    GateConflict(String),
    UnknownCalendar(CalendarName),
    /// The calendar has another revision, is in use, or would be one too many; the text explains why.
    CalendarConflict(String),
    /// The operation does not fit the run's checkpoints or their limits; the text explains why.
    Checkpoint(String),
    /// No run can take the signal; the text explains why.
    Signal(String),
    /// A condition of the request does not hold; the text explains why.
    Precondition(String),
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejection::UnknownClient(client) => write!(f, "client session {client} is unknown or expired"),
            Rejection::RequestTooOld { client, sequence } => {
                write!(
                    f,
                    "request {sequence} of client session {client} is too old to know whether it was applied"
                )
            }
            Rejection::UnknownSession(session) => {
                write!(f, "session {session} is not the current session of a TaskTracker")
            }
            Rejection::Draining(session) => write!(f, "session {session} is draining"),
            Rejection::Paused(group) => write!(f, "node group {group} is paused"),
            Rejection::UnknownTracker(group, identity) => {
                write!(f, "TaskTracker {identity} of node group {group} is unknown or expired")
            }
            Rejection::TrackerOffline(group, identity) => {
                write!(f, "TaskTracker {identity} of node group {group} is not online")
            }
            Rejection::UnknownRun(run) => write!(f, "run {run} is unknown or expired"),
            Rejection::NotExecuting(run) => write!(f, "run {run} is not executing"),
            Rejection::StillActive(run) => write!(f, "run {run} has not finished"),
            Rejection::NotDead(run) => write!(f, "run {run} is not dead"),
            Rejection::AlreadyRetried(run) => write!(f, "run {run} was already retried"),
            Rejection::AlreadyDismissed(run) => write!(f, "run {run} was already dismissed"),
            Rejection::KeyTaken(job) => write!(f, "active job {job} has the same task id"),
            Rejection::PlanOutdated(job) => write!(f, "the plan of job {job} is outdated"),
            Rejection::RequestMismatch => {
                f.write_str("the sequence number or request id was already used for another request")
            }
            Rejection::RevisionDiffers { job, revision } => {
                write!(f, "job {job} has revision {revision}, not the expected one")
            }
            Rejection::NoDeadRun(job) => {
                write!(f, "none of the last {DEAD_RUN_LOOKBACK} runs of job {job} is dead")
            }
            Rejection::OutOfScope(problem)
            | Rejection::Workflow(problem)
            | Rejection::Checkpoint(problem)
            | Rejection::Signal(problem)
            | Rejection::Precondition(problem)
            | Rejection::GateConflict(problem)
            | Rejection::CalendarConflict(problem) => f.write_str(problem),
            Rejection::UnknownGate(group, gate) => write!(f, "node group {group} has no gate {gate}"),
            Rejection::UnknownCalendar(calendar) => write!(f, "calendar {calendar} does not exist"),
            Rejection::UnknownExecution(execution) => {
                write!(f, "execution {} has ended or never started", execution.as_u64())
            }
            Rejection::NoJobInScope(job) => {
                write!(f, "job {job} {NO_JOB_IN_SCOPE}")
            }
            Rejection::UnknownJob => f.write_str("job not found"),
            Rejection::TooManyActive(job) => {
                write!(f, "job {job} already has the maximum of {ACTIVE_RUNS_MAX} active runs")
            }
            Rejection::InvalidLimits(problem) => write!(f, "invalid limits: {problem}"),
            Rejection::InvalidOverrides(problem) => write!(f, "invalid overrides: {problem}"),
            Rejection::TooManyTargets => {
                write!(f, "the cluster already has the maximum of {TARGETS_MAX} targets; delete one first")
            }
            Rejection::LimitsChanged => {
                f.write_str("the limits were changed by another request; read them again and retry")
            }
            Rejection::UnknownGroup(group) => write!(f, "node group {group} not found"),
            Rejection::GroupInUse { node_group, active, retained, online } => write!(
                f,
                "node group {node_group} is in use: {active} active jobs, {retained} retained \
                 finished runs, {online} online TaskTrackers"
            ),
        }
    }
}

impl From<Vec<FieldError>> for Rejection {
    fn from(errors: Vec<FieldError>) -> Rejection {
        let problems: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Rejection::InvalidLimits(problems.join("; "))
    }
}
