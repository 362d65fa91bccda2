//! The rows of the tables. The order of variants and fields is part of the stored format (see `codec`).

use std::collections::{BTreeMap, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::extension::Sparse;
use raftsman_domain::{
    Action, BizLogLevel, ClientId, ExecutionId, Identity, Item, JobId, JobSpec, JobType, Kind, Labels,
    Millis, NodeGroup, Position, RunId, Schedule, SessionId, TaskId, Timestamp, Workflow,
};
use serde::{Deserialize, Deserializer, Serialize};

use super::alarm::{AlarmRow, SilenceRow};
use super::audit::{AuditRange, AuditRow};
use super::calendar::CalendarRow;
use super::checkpoint::{CheckpointRow, SignalRow, StoreRow};
use super::command::{Fingerprint, OfflineReason, ReclaimReason, RequestKey};
use super::extension::{
    ActiveRunExtension, GroupExtension, HistoryExtension, HoldExtension, MetaExtension, PeriodicExtension,
    TrackerExtension,
};
use super::finished_index::FinishedRow;
use super::gate::{GateKeyRow, GateRow};
use super::job_set::{AppliedJob, SetMemberRow};
use super::limits::{AddedLimits, Limits};
use super::outbox::OutboxRowState;
use super::reply::{CancelReply, OperationReply, Rejection, SubmitReply, SweepReply, UpdateReply};
use super::revision::RevisionRow;
use super::run_summary::RunSummaryRow;
use super::stats::{GroupStats, JobTrackerStats, TrackerStats};
use super::target::{ReportsRow, TargetRow};
use super::token::TokenRow;
use super::workflow::{ChildRow, ParentState, WorkflowId, WorkflowRow};

/// The stored error of a run that a restore skipped.
pub const SKIPPED_BY_RESTORE: &str = "it was due before its cluster was restored from a snapshot";

/// A value in one of the tables. Its variant matches the variant of its key.
///
/// Large values are behind a pointer, because write buffers and write sets keep rows in maps that move them
/// often.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Row {
    Job(Arc<JobRow>),
    OldSpec(OldSpecRow),
    /// The job that holds, or last held, a task key.
    TaskKey(JobId),
    Active(Arc<ActiveRun>),
    Periodic(Arc<PeriodicRow>),
    History(Arc<HistoryRow>),
    /// The runs that one command finished in a node group.
    Finished(FinishedRow),
    JobLog(Box<JobLogRow>),
    Tracker(Arc<TrackerRow>),
    Group(Box<GroupRow>),
    Client(ClientRow),
    SessionReply(Box<SessionReplyRow>),
    Request(Box<RequestRow>),
    RequestAge,
    /// The node group of a deleted or purged job, kept while any of the job's rows remain.
    Deleted(NodeGroup),
    NodeEvent(Box<NodeEventRow>),
    LogAge(LogAgeRow),
    /// Also stored under [`Key::Suspension`](super::key::Key::Suspension) and
    /// [`Key::ClusterPause`](super::key::Key::ClusterPause).
    Paused(Box<Hold>),
    /// A node group's counters at the time its last statistics row was written.
    Sampled(Box<GroupRow>),
    GroupStats(Box<GroupStats>),
    TrackerStats(Box<TrackerStats>),
    JobTrackerStats(Box<JobTrackerStats>),
    /// Also stored under [`Key::QueuedAlarm`](super::key::Key::QueuedAlarm).
    Alarm(Box<AlarmRow>),
    Silence(Box<SilenceRow>),
    Meta(Box<MetaRow>),
    /// Opaque Raft metadata. It is stored here so that it is flushed together with the rows that it
    /// describes.
    RaftMeta(Bytes),
    Feedback(Arc<FeedbackRow>),
    FeedbackGroup(Box<FeedbackGroupRow>),
    // The digest includes the variant's index, so new variants must be added at the end.
    Token(Box<TokenRow>),
    Audit(Box<AuditRow>),
    DeadRun,
    SetMember(Box<SetMemberRow>),
    Target(Box<TargetRow>),
    Revision(Arc<RevisionRow>),
    RunSummary(Arc<RunSummaryRow>),
    TrackerLabels(Arc<Labels>),
    /// The root workflow of the tree that a finished run owns.
    TreeOwner(WorkflowId),
    UnusedTree,
    /// This variant and the following four are stored under [`Key::Tree`](super::key::Key::Tree).
    TreeBytes(u64),
    Workflow(Arc<WorkflowRow>),
    Definition(Arc<Workflow>),
    Child(Arc<ChildRow>),
    Item(Arc<Item>),
    Gate(Arc<GateRow>),
    GateKey(Arc<GateKeyRow>),
    Calendar(Arc<CalendarRow>),
    /// This variant and the following three are stored under [`Key::Tree`](super::key::Key::Tree).
    Store(Box<StoreRow>),
    Checkpoint(Arc<CheckpointRow>),
    Signal(Arc<SignalRow>),
    Receiver,
    Kept(KeptRow),
    Reports(Arc<ReportsRow>),
    OutboxAge,
    OutboxRow(OutboxRowState),
}

const _: () = assert!(size_of::<Row>() <= 40, "a row must stay small because it is moved often");

/// A job at its newest revision. The row is written once per revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct JobRow {
    pub revision: u32,
    pub created: Timestamp,
    /// When this revision was created.
    pub updated: Timestamp,
    /// The number of the next run, unless the job has a [`PeriodicRow`], which then holds that number.
    pub next_number: u64,
    /// When the job was suspended. Only an active job can be suspended. See also [`JobRow::HELD`].
    pub suspended: Option<Timestamp>,
    /// The job's own entry in the index of finished runs. It is set if the job ended without a run through
    /// which retention would find it.
    pub end_marker: Option<(NodeGroup, Timestamp)>,
    /// The revision that set the schedule and misfire policy. Updating other fields does not affect the job's
    /// plan.
    pub schedule_revision: u32,
    /// When the schedule was set. An expression such as `@every 90s` counts from this time.
    pub schedule_since: Timestamp,
    pub spec: Arc<JobSpec>,
}

/// The leading fields of a stored [`JobRow`], up to and including its schedule.
pub(crate) type JobFields = (
    u32,
    Timestamp,
    Timestamp,
    u64,
    Option<Timestamp>,
    Option<(NodeGroup, Timestamp)>,
    u32,
    Timestamp,
    (TaskId, NodeGroup, SkippedString, SkippedString, Vec<(SkippedString, SkippedString)>, i32, Schedule),
);

/// A stored string that is skipped during decoding.
pub(crate) struct SkippedString;

impl<'de> Deserialize<'de> for SkippedString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SkippedString, D::Error> {
        <&[u8]>::deserialize(deserializer).map(|_| SkippedString)
    }
}

/// The fields of a job that decide whether and how it is purged together with its run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JobHead {
    pub(crate) revision: u32,
    pub(crate) next_number: u64,
    pub(crate) task_id: TaskId,
    pub(crate) node_group: NodeGroup,
    pub(crate) job_type: JobType,
}

impl JobRow {
    /// The value of `suspended` for a job that a restore holds for review. Every release treats it as a suspension, so a
    /// snapshot of any feature level can be restored with it.
    pub const HELD: Option<Timestamp> = Some(Timestamp::ZERO);

    /// Whether a restore holds the job for review.
    pub fn is_held(&self) -> bool {
        self.suspended == JobRow::HELD
    }

    /// Returns the time of the suspension for display. For a held job, it is the time of the last update.
    pub fn suspended_since(&self) -> Option<Timestamp> {
        if self.is_held() { Some(self.updated) } else { self.suspended }
    }

    /// Whether the job may have revisions, a run summary or a pruned set member. The first revision of a one-shot job
    /// never has any, so retention can purge it without reading it.
    pub fn may_have_details(&self) -> bool {
        self.revision > 1 || self.spec.is_periodic()
    }

    pub(crate) fn head(&self) -> JobHead {
        JobHead {
            revision: self.revision,
            next_number: self.next_number,
            task_id: self.spec.task_id.clone(),
            node_group: self.spec.node_group.clone(),
            job_type: self.spec.job_type(),
        }
    }
}

/// The specification of an older revision that executing runs still use.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OldSpecRow {
    /// The number of runs that use this revision. The last of them deletes the row.
    pub users: u32,
    pub spec: Arc<JobSpec>,
}

/// A run that has not finished.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ActiveRun {
    pub node_group: NodeGroup,
    pub kind: Kind,
    pub priority: i32,
    /// The job revision that the run executes. It is the newest one, unless the run was dispatched before
    /// that revision was created.
    pub revision: u32,
    /// The revision whose schedule produced this run.
    pub schedule_revision: u32,
    /// The scheduled time, or the time of the request for a manual run.
    pub due: Timestamp,
    pub created: Timestamp,
    /// The run is skipped if it has not started by this time.
    pub start_by: Option<Timestamp>,
    /// Whether the run is counted in the job's [`PeriodicRow`].
    pub periodic: bool,
    /// Whether an operator requested the run, in which case it is not a scheduled occurrence.
    pub manual: bool,
    /// Whether the job was replaced while the run was executing. The run then gets no further attempt.
    pub superseded: bool,
    /// The JobClient group that receives feedback when the run finishes.
    pub feedback_to: Option<NodeGroup>,
    pub state: ActiveState,
    pub retries: u32,
    pub reclaims: u32,
    /// Set by Cancel and Terminate. The run then gets no further attempt.
    pub stop: Option<StopReason>,
    /// Whether the run was requested manually while its job was suspended. The suspension then does not apply
    /// to it.
    pub despite_suspend: bool,
    /// The number of executions so far, including the current one.
    pub executions: u32,
    /// The most recent finished executions, oldest first, at most [`super::limits::ATTEMPTS_RETAINED`].
    pub attempts: Vec<Attempt>,
    /// The number of biz log lines of the current execution that were written or dropped.
    pub log_lines: u64,
    /// The number of biz log bytes written for the current execution.
    pub log_bytes: u32,
    /// The position of the job log line that counts the current execution's dropped lines, and that count.
    pub log_dropped: Option<(Position, u64)>,
    #[serde(skip)]
    pub extension: Sparse<ActiveRunExtension>,
}

impl ActiveRun {
    /// Returns the start deadline, or `None` if the run has none or has already started once.
    pub fn may_start_by(&self) -> Option<Timestamp> {
        // The child of a signal step starts by waiting.
        self.start_by.filter(|_| self.executions == 0 && self.extension.wait.is_none())
    }

    /// Whether the run is a scheduled occurrence of a periodic job and has not started.
    pub fn is_unstarted_occurrence(&self) -> bool {
        self.periodic && !self.manual && self.executions == 0
    }

    pub fn is_too_late(&self, now: Timestamp) -> bool {
        self.may_start_by().is_some_and(|start_by| now > start_by)
    }
}

/// The leading fields of a stored [`ActiveRun`], up to and including its state.
pub(crate) type ActiveRunHead = (
    NodeGroup,
    Kind,
    i32,
    u32,
    u32,
    Timestamp,
    Timestamp,
    Option<Timestamp>,
    bool,
    bool,
    bool,
    Option<NodeGroup>,
    ActiveState,
);

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ActiveState {
    /// Not yet due, waiting for a retry, or parked.
    Waiting {
        until: Timestamp,
    },
    /// Ready to be dispatched.
    Ready {
        since: Timestamp,
    },
    /// The run of a suspended one-shot job. When the job is resumed, the run waits for `until`, or becomes
    /// ready if that is `None`.
    Suspended {
        until: Option<Timestamp>,
    },
    Executing {
        execution: ExecutionId,
        session: SessionId,
        tracker: Identity,
        since: Timestamp,
    },
    /// A workflow that waits for its children. From feature level 9 on.
    Parent(Box<ParentState>),
}

/// Why a run gets no further attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StopReason {
    Cancel,
    Terminate,
}

/// One finished execution.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Attempt {
    pub execution: ExecutionId,
    pub tracker: Identity,
    pub started: Timestamp,
    pub ended: Timestamp,
    pub end: AttemptEnd,
    /// Whether the result was delivered more than once, or arrived only when it was resent.
    pub resent: bool,
    /// The error that the runner reported, truncated to fit.
    pub error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AttemptEnd {
    Completed(Action),
    Reclaimed(ReclaimReason),
    /// The TaskTracker interrupted the execution for its own reasons and returned it.
    Interrupted,
}

/// The scheduling state of a cron or repeat job that still has future occurrences or active runs.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PeriodicRow {
    pub node_group: NodeGroup,
    /// The revision that set the schedule.
    pub revision: u32,
    pub recurrence: Recurrence,
    /// The last scheduled time that has a run or a final state. Initially it is the time from which planning
    /// starts.
    pub settled: Timestamp,
    /// The number of the next run or skipped range.
    pub next_number: u64,
    /// The number of active runs.
    pub active_runs: u32,
    /// The run number and reason of the last history row, if that row is a skipped range. The next skip
    /// extends the range.
    pub last_skip: Option<(u64, SkipReason)>,
    /// Whether the job is suspended. If so, no occurrence becomes due and none is planned.
    pub suspended: bool,
    /// When the cron job was resumed. The next plan lists the occurrences up to this time that became due
    /// during the suspension.
    pub resumed: Option<Timestamp>,
    #[serde(skip)]
    pub extension: Sparse<PeriodicExtension>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Recurrence {
    /// A cron schedule, for which the leader plans ahead.
    ///
    /// `stalled` means that the next occurrences are late and that the misfire policy cannot decide about
    /// them until the plan is extended.
    Planned { ahead: VecDeque<Timestamp>, ended: bool, stalled: bool },
    /// A repeat schedule that starts at `next` and advances by `interval`. `remaining` includes `next`;
    /// `None` means unlimited.
    Grid { next: Timestamp, interval: Millis, remaining: Option<u64> },
    /// The job was cancelled, or it was replaced by a one-shot job that starts when the last active run has
    /// finished.
    Stopped { restart: bool },
}

/// An entry of the run history: a finished run, or a range of skipped occurrences.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HistoryRow {
    pub revision: u32,
    /// The revision whose schedule produced this run.
    pub schedule_revision: u32,
    /// Whether an operator requested the run, in which case it is not a scheduled occurrence.
    pub manual: bool,
    /// The scheduled time. For a skipped range, it is the first one.
    pub due: Timestamp,
    pub ended: Timestamp,
    pub final_state: FinalState,
    pub retries: u32,
    pub reclaims: u32,
    pub executions: u32,
    pub attempts: Vec<Attempt>,
    /// The value that the runner returned.
    pub result: Bytes,
    /// Why the run did not succeed.
    pub error: String,
    #[serde(skip)]
    pub extension: Sparse<HistoryExtension>,
}

/// The final state of a run. Each occurrence gets exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FinalState {
    Succeeded,
    /// The runner reported a failure, or an operator terminated the run. It is not retried.
    Failed,
    /// The run has exhausted its retries or reclaims.
    Dead,
    Cancelled,
    /// The occurrences from `due` to `last` never ran.
    Skipped {
        reason: SkipReason,
        last: Timestamp,
        count: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum SkipReason {
    /// Another run of the job was active, and the job relies on its previous cycle.
    PreviousStillActive,
    /// The occurrence became due too late, and the misfire policy dropped it.
    Misfired,
    /// The run could not start before its start deadline.
    DeadlinePassed,
    /// The job got a newer revision before the run started.
    Superseded,
    /// The job had too many active runs.
    TooManyActive,
    /// The job was suspended.
    Suspended,
}

/// A stored line of the job log, about a run or about the job itself. Other lines of the job log are derived
/// from other rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct JobLogRow {
    pub at: Timestamp,
    /// None when the line is about the job or about a run as a whole.
    pub execution: Option<ExecutionId>,
    pub kind: JobLogKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum JobLogKind {
    Biz {
        level: BizLogLevel,
        text: String,
    },
    /// Lines that exceeded the limit or were dropped in transit.
    BizDropped {
        lines: u64,
    },
    /// The completion of an earlier execution arrived late.
    StaleCompletion {
        action: Action,
    },
    /// A user performed an operation on the job or on one of its runs.
    Operation {
        operation: LoggedOperation,
        requester: Requester,
    },
}

/// A manual operation on a job, as recorded in the job log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LoggedOperation {
    /// The job now has this revision.
    Updated(u32),
    Cancelled,
    Suspended,
    Resumed,
    /// The job was triggered, which started this run.
    Triggered(RunId),
    /// A finished run was retried as this new run.
    Retried(RunId),
    /// This execution was asked to stop.
    Terminated(ExecutionId),
    /// The dead run was taken out of the dead queue.
    Dismissed,
}

/// The client that requested an operation, and its reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Requester {
    /// The client session, if the request used one.
    pub by: Option<ClientId>,
    /// The caller's reason; may be empty.
    pub reason: String,
}

impl Requester {
    pub fn of(request: &RequestKey, reason: &str) -> Requester {
        let by = match request {
            RequestKey::Session { client, .. } => Some(*client),
            RequestKey::None | RequestKey::Id { .. } => None,
        };
        Requester { by, reason: reason.to_owned() }
    }
}

/// A TaskTracker, keyed by node group and identity.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TrackerRow {
    pub session: SessionId,
    pub incarnation: u64,
    pub state: TrackerState,
    /// When the TaskTracker entered this state.
    pub since: Timestamp,
    /// The concurrency that the TaskTracker reported.
    pub capacity: u32,
    pub kinds: Vec<Kind>,
    /// Set by an operator. It survives restarts of the TaskTracker until the TaskTracker is undrained.
    pub drained: Option<Drained>,
    /// The concurrency override, if an operator set one. Like `drained`, it survives restarts.
    pub slots: Option<u32>,
    #[serde(skip)]
    pub extension: TrackerExtension,
}

/// Omits an unused extension, because the golden files record this text.
impl std::fmt::Debug for TrackerRow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let TrackerRow { session, incarnation, state, since, capacity, kinds, drained, slots, extension } =
            self;
        let mut shown = f.debug_struct("TrackerRow");
        shown
            .field("session", session)
            .field("incarnation", incarnation)
            .field("state", state)
            .field("since", since)
            .field("capacity", capacity)
            .field("kinds", kinds)
            .field("drained", drained)
            .field("slots", slots);
        if *extension != TrackerExtension::default() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

/// Who paused something or drained a TaskTracker, when and why.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hold {
    pub since: Timestamp,
    pub by: String,
    pub reason: String,
    /// It is stored only for a pause, not for a drain.
    #[serde(skip)]
    pub extension: HoldExtension,
}

/// The state of a drained TaskTracker, which gets no new runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Drained {
    pub hold: Hold,
    /// Whether the process should exit once it is idle. This does not apply to a later start of the process.
    pub leave: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TrackerState {
    Online,
    Offline(OfflineReason),
    /// The TaskTracker is online, but only finishes its executions before it shuts down.
    Stopping,
}

/// A node connected or disconnected.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeEventRow {
    pub at: Timestamp,
    pub node_type: NodeType,
    /// `None` for a JobTracker.
    pub node_group: Option<NodeGroup>,
    pub identity: Identity,
    /// The session id or, for a JobTracker, the node id.
    pub id: u64,
    pub event: NodeEvent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NodeType {
    JobTracker,
    TaskTracker,
    JobClient,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NodeEvent {
    Online,
    Offline(OfflineReason),
}

/// The retention record of the job log lines that one command wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogAgeRow {
    pub at: Timestamp,
    /// The position of the last line. The position of the first line is in the key.
    pub last: Position,
}

/// What `schedule_runs_min` keeps of one run beyond the other retention limits. The row exists while either size is above 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeptRow {
    /// The size of the run if it has left the index of finished runs, and otherwise 0.
    pub run_bytes: u64,
    /// The size of the log lines that have lost their retention records. It is an upper bound, because purging a run does not
    /// update this row.
    pub log_bytes: u64,
    /// The position after the last of those lines.
    pub log_end: Position,
}

impl KeptRow {
    pub(crate) fn is_empty(&self) -> bool {
        self.run_bytes == 0 && self.log_bytes == 0
    }
}

/// The counters of a node group since the cluster was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupRow {
    pub submitted: u64,
    pub dispatched: u64,
    pub succeeded: u64,
    pub failed: u64,
    pub dead: u64,
    pub cancelled: u64,
    pub skipped: u64,
    pub retried: u64,
    pub reclaimed: u64,
    pub stale: u64,
    /// This field and the next three count executions by the action that the runner reported, like LTS's
    /// `exeSuccessNum`.
    pub exe_success: u64,
    pub exe_failed: u64,
    pub exe_later: u64,
    pub exe_exception: u64,
    /// Lines from user code that are missing from the job log because they exceeded the limit or were dropped
    /// in transit.
    pub log_lines_dropped: u64,
    /// The number of finished runs that are currently retained.
    pub retained: u64,
    #[serde(skip)]
    pub extension: GroupExtension,
}

/// The feedback for one finished run, stored until a JobClient of the group acknowledges it. The run id
/// identifies it, since each run has at most one.
///
/// It holds everything that is delivered, because the run itself may be purged earlier.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FeedbackRow {
    pub node_group: NodeGroup,
    pub task_id: TaskId,
    pub kind: Kind,
    pub params: BTreeMap<String, String>,
    pub revision: u32,
    pub due: Timestamp,
    pub ended: Timestamp,
    pub final_state: FinalState,
    pub executions: u32,
    /// The last execution, if there was one.
    pub execution: Option<ExecutionId>,
    /// The value that the runner returned.
    pub result: Bytes,
    /// Why the run did not succeed.
    pub error: String,
    pub state: FeedbackState,
    /// The number of handler failures since the feedback was created or last retried by an operator.
    pub tries: u32,
    /// The error of the last handler that failed.
    pub handler_error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FeedbackState {
    /// The feedback can be delivered from `next_try` on.
    Pending { next_try: Timestamp },
    /// The delivery attempts are exhausted, and the feedback waits for an operator.
    Dead { since: Timestamp },
}

/// The feedback counters of a JobClient group since the cluster was created. `created` is the sum of all
/// other fields except `failed`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FeedbackGroupRow {
    pub created: u64,
    /// Currently waiting for delivery.
    pub pending: u64,
    /// Currently dead letters.
    pub dead: u64,
    pub acknowledged: u64,
    /// Dropped because a list was full.
    pub dropped: u64,
    /// Dropped because no JobClient acknowledged it in time.
    pub expired: u64,
    /// Discarded by an operator.
    pub discarded: u64,
    /// The number of handler failures. It is not part of the sum.
    pub failed: u64,
}

/// The session of one JobClient process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClientRow {
    /// The highest sequence number seen.
    pub highest_sequence: u64,
    /// Rounded down to the minute, so that it rarely changes.
    pub last_used: Timestamp,
}

/// The original reply to a request, stored so that retries get the same reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StoredReply {
    Submitted(Vec<SubmitReply>),
    Cancelled(CancelReply),
    Terminating(ExecutionId),
    Retried(RunId),
    Rejected(Rejection),
    Operation(OperationReply),
    Updated(UpdateReply),
    /// This variant and the following ones exist from feature level 2 on.
    Done,
    Changed(bool),
    FeedbackMoved(u32),
    /// This variant and the following one exist from feature level 8 on.
    Applied(Vec<AppliedJob>),
    Pruned(Vec<bool>),
    /// This variant exists from feature level 16 on.
    Signalled(RunId),
    /// This variant and the following ones exist from feature level 19 on.
    Swept(SweepReply),
    JobsCancelled(Vec<bool>),
    /// Not a reply, but the number of the audit record that summarizes a large bulk request.
    BulkSummary(u64),
}

/// A stored reply, keyed by client session and sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SessionReplyRow {
    pub fingerprint: Fingerprint,
    pub reply: StoredReply,
}

/// A stored reply, keyed by request id.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestRow {
    pub at: Timestamp,
    pub fingerprint: Fingerprint,
    pub reply: StoredReply,
}

/// The global state of the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaRow {
    /// Added to a log index to form ids. A restore into a new cluster raises it far above all ids used so
    /// far.
    pub id_base: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// Cluster time: the greatest `at` of all applied entries.
    pub now: Timestamp,
    /// A hash chained over each entry's write set.
    pub digest: u64,
    pub limits: Limits,
    /// Determines the enabled behaviour of `apply`. See [`super::level`].
    pub feature_level: u32,
    /// The session at which the last `Expire` stopped scanning for expired client sessions.
    pub clients_swept: ClientId,
    /// The number of retained node events.
    pub node_events: u64,
    /// The size of the stored job log lines, as computed by `job_log::line_bytes`.
    pub job_log_bytes: u64,
    /// The number of rows in the statistics tables.
    pub stats_rows: u64,
    /// The range of retained audit records. It exists from feature level 4 on; see [`MetaRow::added`].
    #[serde(skip)]
    pub audit: AuditRange,
    #[serde(skip)]
    pub extension: MetaExtension,
}

impl Default for MetaRow {
    fn default() -> MetaRow {
        MetaRow {
            id_base: 0,
            applied: 0,
            now: Timestamp::ZERO,
            digest: 0,
            limits: Limits::default(),
            feature_level: super::level::FIRST,
            clients_swept: ClientId::default(),
            node_events: 0,
            job_log_bytes: 0,
            stats_rows: 0,
            audit: AuditRange::default(),
            extension: MetaExtension::default(),
        }
    }
}

/// The fields that feature level 4 added. They are stored separately from the other fields.
pub(crate) type AddedToMeta = (AddedLimits, AuditRange);

impl MetaRow {
    /// Returns the fields added by feature level 4, or `None` while they are unused, so that the stored bytes
    /// stay unchanged.
    pub(crate) fn added(&self) -> Option<AddedToMeta> {
        let is_used = self.limits.added().is_some() || self.audit != AuditRange::default();
        is_used.then(|| (self.limits.added().unwrap_or_default(), self.audit))
    }

    pub(crate) fn with_added(self, (limits, audit): AddedToMeta) -> MetaRow {
        MetaRow { limits: self.limits.with_added(limits), audit, ..self }
    }
}

/// Hashes the original fields as the derived implementation did, and newer fields only if they are used,
/// because different releases compare their digests.
impl Hash for MetaRow {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let MetaRow { id_base, applied, now, digest, limits, feature_level, clients_swept, .. } = self;
        (id_base, applied, now, digest).hash(state);
        (limits, feature_level, clients_swept).hash(state);
        (self.node_events, self.job_log_bytes, self.stats_rows).hash(state);
        if self.audit != AuditRange::default() {
            self.audit.hash(state);
        }
        self.extension.hash(state);
    }
}

impl GroupRow {
    /// Combines each counter with the same counter of `other`. `retained` is a gauge and keeps its value.
    fn combine(self, other: &GroupRow, join: impl Fn(u64, u64) -> u64) -> GroupRow {
        GroupRow {
            submitted: join(self.submitted, other.submitted),
            dispatched: join(self.dispatched, other.dispatched),
            succeeded: join(self.succeeded, other.succeeded),
            failed: join(self.failed, other.failed),
            dead: join(self.dead, other.dead),
            cancelled: join(self.cancelled, other.cancelled),
            skipped: join(self.skipped, other.skipped),
            retried: join(self.retried, other.retried),
            reclaimed: join(self.reclaimed, other.reclaimed),
            stale: join(self.stale, other.stale),
            exe_success: join(self.exe_success, other.exe_success),
            exe_failed: join(self.exe_failed, other.exe_failed),
            exe_later: join(self.exe_later, other.exe_later),
            exe_exception: join(self.exe_exception, other.exe_exception),
            log_lines_dropped: join(self.log_lines_dropped, other.log_lines_dropped),
            retained: self.retained,
            extension: GroupExtension::default(),
        }
    }

    /// Returns the increase of each counter since `earlier`.
    pub fn since(self, earlier: &GroupRow) -> GroupRow {
        self.combine(earlier, u64::saturating_sub)
    }

    /// Adds two sets of counter increases.
    pub fn plus(self, other: &GroupRow) -> GroupRow {
        self.combine(other, u64::saturating_add)
    }

    /// Counts an execution by the action that its runner reported.
    pub fn count_execution(&mut self, action: Action) {
        match action {
            Action::ExecuteSuccess => self.exe_success += 1,
            Action::ExecuteFailed => self.exe_failed += 1,
            Action::ExecuteLater => self.exe_later += 1,
            Action::ExecuteException => self.exe_exception += 1,
        }
    }
}

impl ActiveRun {
    /// Resets the log counters, so that the next execution starts with an empty log.
    pub(crate) fn reset_log(&mut self) {
        (self.log_lines, self.log_bytes, self.log_dropped) = (0, 0, None);
    }
}

impl TrackerRow {
    /// Whether the TaskTracker accepts jobs of this kind at this feature level.
    pub fn accepts(&self, kind: &Kind, feature_level: u32) -> bool {
        let must_be_named =
            kind.is_http() && super::level::Rule::RequestsNeedTheirOwnWorker.applies_at(feature_level);
        let is_offered = self.kinds.contains(kind) || (self.kinds.is_empty() && !must_be_named);
        is_offered && !self.extension.traits.excludes(kind)
    }

    /// When this identity first came online.
    pub fn joined(&self) -> Timestamp {
        self.extension.joined.unwrap_or(if self.is_online() { self.since } else { Timestamp::ZERO })
    }

    /// Whether the TaskTracker names the kind, as a failure handler requires.
    pub fn names(&self, kind: &Kind) -> bool {
        self.kinds.contains(kind) || self.extension.handler_kinds.contains(kind)
    }

    /// Whether the TaskTracker was lost without leaving, and will return under its identity. A drain writes it off.
    pub fn is_expected_back(&self) -> bool {
        self.state == TrackerState::Offline(OfflineReason::Silent)
            && self.extension.traits.fixed_identity
            && self.drained.is_none()
    }

    pub fn is_online(&self) -> bool {
        matches!(self.state, TrackerState::Online | TrackerState::Stopping)
    }

    /// Whether the TaskTracker takes no new runs, because an operator drained it or it is shutting down.
    pub fn is_draining(&self) -> bool {
        self.drained.is_some() || self.state == TrackerState::Stopping
    }

    /// Returns the effective concurrency: 0 while drained, otherwise the operator's override or the reported
    /// value.
    pub fn slots(&self) -> u32 {
        if self.drained.is_some() { 0 } else { self.slots.unwrap_or(self.capacity) }
    }
}

impl ActiveRun {
    /// The current execution with its session.
    pub fn execution(&self) -> Option<(ExecutionId, SessionId)> {
        match &self.state {
            ActiveState::Executing { execution, session, .. } => Some((*execution, *session)),
            ActiveState::Waiting { .. }
            | ActiveState::Ready { .. }
            | ActiveState::Suspended { .. }
            | ActiveState::Parent(_) => None,
        }
    }
}
