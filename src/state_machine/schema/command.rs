//! The commands in the replicated log. A command describes a request; `apply` decides its result.
//!
//! The order of fields, and of the variants of their types, is part of the stored format. `codec` writes the fields that serde
//! skips. The constants in `limits` bound the size of a command, and the API checks them before the command enters the log.

mod envelope;
pub mod outbox;

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::extension::Sparse;
use raftsman_domain::{
    AlarmId, AlarmRule, AlarmSubject, AlarmTarget, BizLogLine, ClientId, ExecutionId, Identity, JobId,
    JobPatch, JobSpec, Kind, Labels, Millis, NodeGroup, Outcome, RequestId, RunId, RunOverrides, Scope,
    SessionId, TaskId, Timestamp,
};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

pub use self::envelope::{Envelope, Precondition, TaskHolder};
use self::outbox::{ConfirmOutbox, OutboxRows};
use super::alarm::{AlarmReading, AlarmTransition};
use super::audit::Note;
use super::calendar::SetCalendar;
use super::checkpoint::{Signal, WriteCheckpoint};
use super::extension::{CompletionExtension, NotifiedExtension, OnlineExtension, PlanExtension};
use super::gate::ChangeGate;
use super::job_alarm::SetJobAlarms;
use super::job_set::{ApplyJobs, PruneJobs};
use super::limits::{Limits, PURGE_MAX};
use super::pause::{PauseCluster, ResumeCluster};
use super::schedule_set::ChangeScheduleSet;
use super::stats::{Histogram, JobTrackerStats, QueueDepth, TrackerStats};
use super::target::SetTarget;
use super::token::SetToken;
use super::workflow::{Emit, StepChoices};

/// One log entry: the cluster time that the leader confirmed, and a batch of commands that share one fsync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    pub at: Timestamp,
    pub commands: Vec<Envelope>,
}

impl LogEntry {
    pub fn new(at: Timestamp, commands: impl IntoIterator<Item = impl Into<Envelope>>) -> LogEntry {
        LogEntry { at, commands: commands.into_iter().map(Into::into).collect() }
    }
}

/// A change to the replicated state. `command_table` lists the properties of each command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    ClientOpen(ClientOpen),
    Submit(Submit),
    Cancel(Cancel),
    Terminate(Terminate),
    Retry(Retry),
    Suspend(Suspend),
    Resume(JobOperation),
    Trigger(Trigger),
    Delete(JobOperation),
    Update(Update),
    TrackerOnline(TrackerOnline),
    TrackerOffline(TrackerOffline),
    Dispatch(Dispatch),
    Return(Return),
    Complete(Complete),
    Reclaim(Reclaim),
    Plan(Plan),
    Tick,
    BizLog(BizLog),
    Expire,
    SetLimits(SetLimits),
    AckFeedback(AckFeedback),
    FeedbackFailed(FeedbackFailed),
    FeedbackRetry(FeedbackRetry),
    FeedbackDrop(FeedbackDrop),
    DeleteGroup(DeleteGroup),
    PauseQueue(PauseQueue),
    ResumeQueue(ResumeQueue),
    Drain(Drain),
    Undrain(Undrain),
    SetSlots(SetSlots),
    Stats(Stats),
    SetAlarms(SetAlarms),
    AlarmsNotified(AlarmsNotified),
    SilenceAlarm(SilenceAlarm),
    RaiseLevel(RaiseLevel),
    SetToken(SetToken),
    Note(Note),
    Purge(Purge),
    Dismiss(Dismiss),
    ApplyJobs(ApplyJobs),
    PruneJobs(PruneJobs),
    SetTarget(SetTarget),
    SetJobAlarms(SetJobAlarms),
    Emit(Emit),
    ChangeGate(Box<ChangeGate>),
    SetCalendar(SetCalendar),
    TrackerStopping(TrackerStopping),
    ChangeScheduleSet(ChangeScheduleSet),
    Checkpoint(WriteCheckpoint),
    Signal(Box<Signal>),
    Overtake(Overtake),
    CancelWaiting(CancelWaiting),
    PauseCluster(PauseCluster),
    ResumeCluster(ResumeCluster),
    CancelJobs(CancelJobs),
    ConfirmOutbox(ConfirmOutbox),
}

impl Command {
    /// Suspends a job without an end, in the name of the audited caller.
    pub fn suspend(operation: JobOperation) -> Command {
        Command::Suspend(Suspend { operation, by: String::new(), until: None })
    }

    /// Triggers a job with its own input.
    pub fn trigger(operation: JobOperation) -> Command {
        Command::Trigger(Trigger { operation, overrides: None })
    }
}

/// The idempotency key by which a retry of a mutating request is recognised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestKey {
    /// No key: a resent request counts as a new request.
    None,
    /// A client session and a sequence number.
    Session { client: ClientId, sequence: u64, fingerprint: Fingerprint },
    /// An id that the caller chose. It is recognised within the request window.
    Id { id: RequestId, fingerprint: Fingerprint },
}

/// A hash of a request's content. A retry has the same fingerprint as the original request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprint(u64);

impl Fingerprint {
    /// Hashes the name of a call and its encoded request without the idempotency key.
    pub fn of(call: &str, request: &[u8]) -> Fingerprint {
        Fingerprint(xxh3_64_with_seed(request, xxh3_64(call.as_bytes())))
    }

    /// Returns the raw hash, so that it can be forwarded to another JobTracker.
    pub fn to_u64(self) -> u64 {
        self.0
    }

    pub fn from_u64(hash: u64) -> Fingerprint {
        Fingerprint(hash)
    }
}

/// Identifies a job by its id, or by node group and task id as LTS does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobRef {
    Id(JobId),
    Key(NodeGroup, TaskId),
}

/// Opens a session for a JobClient process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientOpen {
    pub identity: Identity,
}

/// Submits new jobs. Each job gets its own result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submit {
    pub request: RequestKey,
    /// At most [`super::limits::SUBMIT_JOBS_MAX`].
    pub jobs: Vec<Arc<JobSpec>>,
    /// The positions in the request, in ascending order, of the jobs that failed validation before the
    /// command was proposed. `jobs` holds the other jobs in request order. The positions are recorded because
    /// a cron expression that is rejected now may have been accepted when the request was first sent.
    pub rejected: Vec<u32>,
    /// The rows of an outbox from which the jobs come. They take the place of a request key, and no position is rejected.
    #[serde(skip)]
    pub outbox: Option<Box<OutboxRows>>,
}

impl Submit {
    /// Submits jobs that have all passed validation.
    pub fn new(request: RequestKey, jobs: Vec<Arc<JobSpec>>) -> Submit {
        Submit { request, jobs, rejected: Vec::new(), outbox: None }
    }
}

/// Cancels a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancel {
    pub request: RequestKey,
    pub job: JobRef,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
    /// Cancels only a child that still waits for its approval.
    #[serde(skip)]
    pub rejects_approval: bool,
}

/// Cancels those of the jobs that are one-shot jobs as they were submitted, and have never started. Each ends as after a `Cancel`.
/// The others are left alone, so that the caller can send a `Cancel` for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelJobs {
    pub request: RequestKey,
    /// At most [`super::limits::CANCEL_WAITING_MAX`].
    pub jobs: Vec<JobId>,
    /// The scope of the caller. A job outside it is left alone.
    pub scope: Scope,
    pub reason: String,
}

/// Cancels those of the runs that are still the only run of a one-shot job of the node group, and have never started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelWaiting {
    pub node_group: NodeGroup,
    /// At most [`super::limits::CANCEL_WAITING_MAX`].
    pub runs: Vec<RunId>,
    /// The cluster time of the sweep's first read. A job that was changed after it is spared.
    pub began: Timestamp,
    /// Where the sweep continues. The reply repeats it, so that a retried request continues at the same place.
    pub next: Option<SweepCursor>,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
}

/// The progress of a sweep over the active runs, which takes one [`CancelWaiting`] for each batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SweepCursor {
    /// The last run that was examined.
    pub after: RunId,
    /// The lowest id of the jobs that were submitted after the sweep's first read.
    pub end: JobId,
    /// The cluster time of that read.
    pub began: Timestamp,
}

/// Stops the current execution of a run. The run gets no further attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terminate {
    pub request: RequestKey,
    pub run: RunId,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
    /// Whether the cleanup steps of a workflow still run.
    #[serde(skip)]
    pub cleanup: bool,
}

/// Manually retries a finished run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retry {
    pub request: RequestKey,
    pub target: RetryTarget,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
    #[serde(skip)]
    pub from: RetryFrom,
}

/// What a retry keeps of the original run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RetryFrom {
    /// It keeps the checkpoints, signals and steps, and repeats what did not succeed.
    #[default]
    Failure,
    /// Like `Failure`, but it also reruns or skips these steps.
    Steps(StepChoices),
    /// It keeps nothing.
    Start,
}

impl RetryFrom {
    /// Returns the exceptions to what the retry keeps, or `None` if it keeps nothing.
    pub fn choices(&self) -> Option<&StepChoices> {
        static NO_EXCEPTIONS: StepChoices = StepChoices { rerun: Vec::new(), skip: Vec::new() };
        match self {
            RetryFrom::Failure => Some(&NO_EXCEPTIONS),
            RetryFrom::Steps(steps) => Some(steps),
            RetryFrom::Start => None,
        }
    }
}

impl From<StepChoices> for RetryFrom {
    fn from(steps: StepChoices) -> RetryFrom {
        if steps == StepChoices::default() { RetryFrom::Failure } else { RetryFrom::Steps(steps) }
    }
}

/// Selects the run to retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetryTarget {
    Run(RunId),
    /// The last dead run of a job.
    LastDead(JobRef),
    /// This run, unless it was already retried or dismissed. From feature level 7 on.
    Unresolved(RunId),
}

/// Takes a dead run out of the dead queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dismiss {
    pub request: RequestKey,
    pub run: RunRef,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
}

/// A run, named directly or through its job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunRef {
    Id(RunId),
    /// The last dead run of a job.
    LastDead(JobRef),
}

/// The arguments of an operation on one job: Suspend, Resume, Trigger or Delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobOperation {
    pub request: RequestKey,
    pub job: JobRef,
    /// The command is rejected unless the job has this revision. 0 matches any revision.
    pub expected_revision: u32,
    /// Written to the job log; at most [`super::limits::REASON_CHARS_MAX`] characters.
    pub reason: String,
}

/// Suspends a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspend {
    pub operation: JobOperation,
    /// The name that the caller gave for itself. If it is empty, the author is the audited caller.
    pub by: String,
    /// The time at which the cluster resumes the job by itself.
    pub until: Option<Timestamp>,
}

impl Suspend {
    /// Whether the command names its author or an end.
    pub fn has_details(&self) -> bool {
        !self.by.is_empty() || self.until.is_some()
    }
}

/// Runs a job now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    pub operation: JobOperation,
    /// Input that applies to this run only, of at most [`RunOverrides::BYTES_MAX`] bytes.
    pub overrides: Option<Arc<RunOverrides>>,
}

/// Changes fields of a job's specification. The change applies to all runs that have not been dispatched yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    pub request: RequestKey,
    pub job: JobRef,
    /// The revision that the caller last saw. 0 matches any revision.
    pub expected_revision: u32,
    /// `None` if the patch failed validation before the command was proposed. The command then only looks up
    /// the stored reply, because a cron expression that is rejected now may have been accepted when the
    /// request was first sent.
    pub patch: Option<Box<JobPatch>>,
    /// The caller's reason, written to the job log.
    pub reason: String,
}

/// Pauses a node group: none of its runs is dispatched until it is resumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PauseQueue {
    pub node_group: NodeGroup,
    pub by: String,
    pub reason: String,
    /// The time at which the cluster resumes the group by itself.
    #[serde(skip)]
    pub until: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeQueue {
    pub node_group: NodeGroup,
}

/// Processes the runs and occurrences that are due, except those of the bursts that the leader has paced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overtake {
    /// The due time of each node group's burst.
    pub bursts: BTreeMap<NodeGroup, Timestamp>,
}

/// Records whether a TaskTracker is finishing its executions in order to shut down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackerStopping {
    pub session: SessionId,
    pub stopping: bool,
}

/// Drains a TaskTracker: it gets no new runs until it is undrained, even if it restarts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    pub node_group: NodeGroup,
    pub identity: Identity,
    pub by: String,
    pub reason: String,
    /// Whether the TaskTracker's process should also exit.
    pub leave: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undrain {
    pub node_group: NodeGroup,
    pub identity: Identity,
}

/// Overrides the concurrency of a TaskTracker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSlots {
    pub node_group: NodeGroup,
    pub identity: Identity,
    /// From 1 to [`super::limits::CAPACITY_MAX`]. `None` removes the override.
    pub slots: Option<u32>,
}

/// Registers a TaskTracker that connected to a leader that does not know its session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackerOnline {
    pub node_group: NodeGroup,
    pub identity: Identity,
    /// A random incarnation id, generated once per process start. The same incarnation keeps its session.
    pub incarnation: u64,
    /// The TaskTracker's concurrency, from 1 to [`super::limits::CAPACITY_MAX`].
    pub capacity: u32,
    /// The job kinds that the TaskTracker accepts. An empty list accepts all kinds.
    pub kinds: Vec<Kind>,
    /// The executions that the TaskTracker is running or whose results are unacknowledged. All other
    /// executions of its previous session are reclaimed.
    pub held_executions: Vec<ExecutionId>,
    /// The labels that the TaskTracker offers, if it names any.
    #[serde(skip)]
    pub labels: Option<Labels>,
    #[serde(skip)]
    pub extension: OnlineExtension,
}

/// Why a TaskTracker is offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OfflineReason {
    /// The TaskTracker sent nothing for longer than `reclaim_after`.
    Silent,
    /// The TaskTracker drained and disconnected.
    Left,
    /// A new process with the same identity replaced it.
    Replaced,
}

/// Ends a TaskTracker's session and reclaims its executions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackerOffline {
    pub session: SessionId,
    pub reason: OfflineReason,
}

/// Starts up to `runs_max` ready runs on a session, limited by the session's free slots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dispatch {
    pub session: SessionId,
    pub runs_max: u32,
    /// Set in a node group that has suspected poison jobs: runs that lost their TaskTracker twice and may be the cause of those
    /// crashes. No such job then starts on a session that is already executing one. Below feature level 18, nothing starts there.
    #[serde(skip)]
    pub only: Option<RunClass>,
}

/// Distinguishes ordinary runs from suspected poison jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunClass {
    Ordinary,
    SuspectedPoison,
}

/// Executions that a TaskTracker returns. Their runs become ready again, and no retry or reclaim is counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Return {
    pub executions: Vec<ExecutionId>,
    /// Whether user code had started. If so, each execution counts as an attempt. Otherwise the TaskTracker
    /// could not accept the executions when they were pushed.
    pub started: bool,
}

/// Reports the outcomes of executions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Complete {
    pub results: Vec<Completion>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completion {
    pub execution: ExecutionId,
    /// The run in whose job log a stale completion is recorded.
    pub run: RunId,
    pub outcome: Outcome,
    /// Whether the completion was sent before without the sender knowing that it arrived.
    pub resent: bool,
    #[serde(skip)]
    pub extension: CompletionExtension,
}

/// Omits an unused extension, because the golden files record this text.
impl std::fmt::Debug for Completion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Completion { execution, run, outcome, resent, extension } = self;
        let mut shown = f.debug_struct("Completion");
        shown
            .field("execution", execution)
            .field("run", run)
            .field("outcome", outcome)
            .field("resent", resent);
        if *extension != CompletionExtension::default() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

/// Why an execution is reclaimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReclaimReason {
    /// The TaskTracker sent nothing for longer than `reclaim_after`.
    TrackerSilent,
    /// The TaskTracker disconnected without reporting a result.
    TrackerLeft,
    /// The TaskTracker's process restarted and does not know the execution.
    TrackerRestarted,
    /// The TaskTracker was asked about the execution and does not know it.
    Unknown,
    /// The execution did not stop in time after its run timeout.
    TimedOut,
}

/// Reclaims executions. Each run becomes ready again, or dead if it was reclaimed too often.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reclaim {
    pub executions: Vec<ExecutionId>,
    pub reason: ReclaimReason,
}

/// Adds the scheduled times that the leader's calendar computed for cron jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// At most [`super::limits::PLAN_JOBS_MAX`].
    pub jobs: Vec<JobPlan>,
}

/// The next scheduled times of one cron job. The plan is rejected unless `revision` and `after` match the
/// tables, which rules out gaps, duplicates and applying a plan twice.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPlan {
    pub job: JobId,
    pub revision: u32,
    /// The last scheduled time that is already settled or planned.
    pub after: Timestamp,
    /// The time at which the job was resumed, if it has not been planned since.
    pub resumed: Option<Timestamp>,
    /// Used with `resumed`: the occurrences after `after`, up to and including `resumed`, which became due
    /// while the job was suspended.
    pub suspended: Option<SkippedRange>,
    /// Past occurrences that the misfire policy drops, as one range before `scheduled_times`.
    pub skipped: Option<SkippedRange>,
    /// Strictly increasing, and later than both `after` and the skipped range.
    pub scheduled_times: Vec<Timestamp>,
    /// Whether the cron expression has no further occurrences after these.
    pub ended: bool,
    #[serde(skip)]
    pub extension: Sparse<PlanExtension>,
}

/// A range of `count` occurrences from `first` to `last`, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedRange {
    pub first: Timestamp,
    pub last: Timestamp,
    pub count: u64,
}

/// Appends log lines written by user code to the job log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BizLog {
    pub lines: Vec<ExecutionLines>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutionLines {
    pub execution: ExecutionId,
    /// The number of the first line within its execution. Lines that are already stored are ignored.
    pub first: u64,
    pub lines: Vec<BizLogLine>,
}

/// Records one minute of statistics. The leader collects the samples of node groups, and each node collects
/// its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    /// Samples of the last complete minute at the time the command is applied. Each of the three lists has at
    /// most [`super::stats::SAMPLES_MAX`] entries.
    pub groups: Vec<GroupSample>,
    pub trackers: Vec<TrackerSample>,
    pub jobtrackers: Vec<JobTrackerSample>,
}

/// A sample of a node group. It omits the group's counters, because those are already in the tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSample {
    pub node_group: NodeGroup,
    pub waiting: u64,
    pub ready: u64,
    pub executing: u64,
    pub oldest_ready: Millis,
    /// The three histograms cover the time since the previous sample.
    pub wait: Histogram,
    pub run: Histogram,
    pub cron_lateness: Histogram,
}

impl GroupSample {
    /// Creates a sample with the queue depths at `now` and empty histograms.
    pub fn of(node_group: NodeGroup, now: Timestamp, depth: &QueueDepth) -> GroupSample {
        GroupSample {
            node_group,
            waiting: depth.waiting,
            ready: depth.ready,
            executing: depth.executing,
            oldest_ready: depth.ready_since.map_or(Millis::ZERO, |since| now.since(since)),
            wait: Histogram::default(),
            run: Histogram::default(),
            cron_lateness: Histogram::default(),
        }
    }
}

/// One minute of a TaskTracker's statistics. It may be an earlier minute, during which the TaskTracker was
/// disconnected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackerSample {
    /// The sampled minute, according to the TaskTracker's clock.
    pub minute: Timestamp,
    pub node_group: NodeGroup,
    pub identity: Identity,
    pub stats: TrackerStats,
}

/// A sample of a JobTracker's statistics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobTrackerSample {
    /// The JobTracker's name.
    pub name: Identity,
    pub stats: JobTrackerStats,
}

/// Replaces the replicated cluster limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetLimits {
    pub limits: Limits,
    /// Compare-and-swap: the command is rejected if the current limits differ from these. This prevents lost
    /// updates when two operators change different limits at once.
    pub expected: Option<Box<Limits>>,
}

/// Raises the feature level, which enables the features that depend on it. See [`super::level`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub to: u32,
}

/// Acknowledges feedback that the JobClients of a group have handled, so that it is not delivered again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckFeedback {
    pub client_group: NodeGroup,
    /// At most [`super::limits::FEEDBACK_BATCH_MAX`].
    pub runs: Vec<RunId>,
}

/// Reports failed feedback handlers. Each item is delivered again later or becomes a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackFailed {
    pub client_group: NodeGroup,
    /// At most [`super::limits::FEEDBACK_BATCH_MAX`].
    pub failures: Vec<FeedbackFailure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackFailure {
    pub run: RunId,
    /// The number of the delivery attempt, starting at 1. An attempt is counted only once.
    pub attempt: u32,
    /// The handler's error, truncated to [`super::limits::HANDLER_ERROR_BYTES_MAX`].
    pub error: String,
}

/// Makes feedback deliverable immediately and resets its attempt count, at an operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackRetry {
    pub client_group: NodeGroup,
    pub selector: FeedbackSelector,
}

/// Discards feedback without delivering it, at an operator's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedbackDrop {
    pub client_group: NodeGroup,
    pub selector: FeedbackSelector,
}

/// Selects feedback of a group. One command affects at most [`super::limits::FEEDBACK_BATCH_MAX`] items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedbackSelector {
    Runs(Vec<RunId>),
    /// All dead letters, the oldest jobs first.
    Dead,
    /// All pending feedback, in the order in which it is due.
    Pending,
}

/// Deletes a node group. Rejected if the group has jobs, retained runs or online TaskTrackers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteGroup {
    pub node_group: NodeGroup,
}

/// Like `Expire`, but includes the jobs to purge, which the leader has looked up in advance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purge {
    /// The index of the last applied entry when the leader looked up the jobs.
    pub as_of_index: u64,
    /// The number of oldest runs to purge in each node group, sorted by group name. At most [`PURGE_MAX`] in
    /// total.
    pub runs: Vec<(NodeGroup, u32)>,
    /// The jobs to purge, sorted by id.
    pub jobs: Vec<JobIdRange>,
    /// The task keys that these jobs hold.
    pub tasks: Vec<PurgedTaskKeys>,
}

/// The id range `from..to`, which contains exactly `jobs` jobs. All of them are simple: each ran once, its
/// run is being purged, and it has no lines in the job log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobIdRange {
    pub from: JobId,
    pub to: JobId,
    pub jobs: u32,
}

/// The task keys of one node group that a [`Purge`] deletes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgedTaskKeys {
    pub node_group: NodeGroup,
    /// Sorted half-open ranges. No other job holds a key within them.
    pub ranges: Vec<(TaskId, TaskId)>,
    pub single_keys: Vec<TaskId>,
}

impl Purge {
    /// Whether the job is in one of the id ranges.
    pub(crate) fn contains_job(&self, job: JobId) -> bool {
        let range = self.jobs.get(self.jobs.partition_point(|range| range.to <= job));
        range.is_some_and(|range| range.from <= job)
    }

    /// Whether the command satisfies the ordering and size rules documented on its fields.
    pub(crate) fn is_well_formed(&self) -> bool {
        let tasks_ascend = |keys: &PurgedTaskKeys| {
            keys.ranges.iter().all(|(from, to)| from < to)
                && keys.ranges.is_sorted_by(|one, next| one.1 <= next.0)
        };
        self.runs.is_sorted_by(|(one, _), (next, _)| one < next)
            && self.runs.iter().all(|(_, runs)| *runs > 0)
            && self.runs.iter().map(|(_, runs)| u64::from(*runs)).sum::<u64>() <= PURGE_MAX as u64
            && self.jobs.iter().flat_map(|range| [range.from, range.to]).is_sorted()
            && self.tasks.iter().all(tasks_ascend)
    }
}

/// Raises, refreshes or recovers alarms according to the leader's evaluation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAlarms {
    /// At most [`super::limits::ALARM_CHANGES_MAX`].
    pub changes: Vec<AlarmChange>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlarmChange {
    pub rule: AlarmRule,
    pub subject: AlarmSubject,
    pub to: AlarmState,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlarmState {
    Raised(AlarmReading),
    Recovered,
}

/// Records that targets were notified of alarms.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlarmsNotified {
    /// At most [`super::limits::ALARM_CHANGES_MAX`].
    pub deliveries: Vec<AlarmDelivery>,
    #[serde(skip)]
    pub extension: NotifiedExtension,
}

impl AlarmsNotified {
    pub fn new(deliveries: Vec<AlarmDelivery>) -> AlarmsNotified {
        AlarmsNotified { deliveries, extension: NotifiedExtension::default() }
    }
}

/// Omits an unused extension, because the golden files record this output for commands of earlier releases.
impl std::fmt::Debug for AlarmsNotified {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut command = f.debug_struct("AlarmsNotified");
        command.field("deliveries", &self.deliveries);
        if self.extension != NotifiedExtension::default() {
            command.field("extension", &self.extension);
        }
        command.finish()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlarmDelivery {
    pub rule: AlarmRule,
    pub subject: AlarmSubject,
    /// Identifies the occasion on which the alarm was raised.
    pub id: AlarmId,
    pub target: AlarmTarget,
    pub transition: AlarmTransition,
}

/// Suppresses the notifications of an alarm until a given time. The command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilenceAlarm {
    pub rule: AlarmRule,
    /// `None` silences all subjects of the rule.
    pub subject: Option<AlarmSubject>,
    /// `None` ends the silence.
    pub until: Option<Timestamp>,
    /// The operator who requested the silence.
    pub by: Identity,
}
