//! The fields that rows and limits gained from feature level 7 on. To add one, add a line to its block, and set it only
//! when the cluster has reached the line's level. The blocks of jobs and patches are in [`raftsman_domain::extension`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::extension::extension;
use raftsman_domain::{
    AlarmTarget, CalendarName, ErrorOrigin, ExecutionId, Kind, Millis, NodeGroup, Position, Route, RunId,
    RunOverrides, SecretParams, ShiftProgress, TaskId, Timestamp, TrackerTraits,
};

use super::alarm_delivery::{AlarmOccasion, DeliveryState, Incident, MergedOccasions};
use super::checkpoint::{RunWait, StoreId, WaitName};
use super::gate::RunGate;
use super::job_alarm::{AlarmCause, AlarmJob};
use super::workflow::{ChildLink, Decision, Resumption, StagedOutput, WorkflowId};

extension! {
    /// Further fields of an [`ActiveRun`](super::row::ActiveRun).
    pub struct ActiveRunExtension {
        /// For a manual retry: the planned time of the run that it retries. For a child: that of its workflow.
        [tag 1, level 7] planned: Option<Timestamp> = None,
        /// The number of the run that this one resolves, provided that it starts.
        [tag 2, level 7] resolves: Option<u64> = None,
        /// The input that replaces the job's own for this run.
        [tag 3, level 8] overrides: Option<Arc<RunOverrides>> = None,
        /// Whether the run creates children. Such a run is never dispatched.
        [tag 4, level 9] is_workflow: bool = false,
        /// The steps that the run is working on or, for a nested workflow in a retry, is going to continue.
        [tag 5, level 9] workflow: Option<WorkflowId> = None,
        /// Set if a step created the run.
        [tag 6, level 9] child: Option<Arc<ChildLink>> = None,
        /// What the current execution has emitted. That of an earlier execution stays until it is replaced or the run ends.
        [tag 7, level 9] output: Option<Box<StagedOutput>> = None,
        /// Set for a manual retry that continues the steps of an earlier run.
        [tag 8, level 9] resumption: Option<Arc<Resumption>> = None,
        /// The route of the revision that the run uses, for the ready index.
        [tag 9, level 9] route: Option<Box<Route>> = None,
        /// The gate and key. They no longer change once the run has begun.
        [tag 10, level 10] gate: Option<Arc<RunGate>> = None,
        /// For a run with a gate: whether it has retries left, so that a breaker prefers it as a probe.
        [tag 135, level 19] can_retry: bool = false,
        /// The number of failed executions that used no retry, because a breaker held the run's key.
        [tag 136, level 19] free_retries: u32 = 0,
        /// How long after its scheduled time the run may start, because of its job's spread.
        [tag 11, level 10] delay: Millis = Millis::new(0),
        /// Set until a child is approved: the deadline for that, or [`Timestamp::MAX`] if there is none.
        [tag 25, level 13] approve_by: Option<Timestamp> = None,
        /// For a retry that skips steps and has not started: who requested it.
        [tag 26, level 15] skip_decision: Option<Box<Decision>> = None,
        /// The run's checkpoints and unread signals.
        [tag 30, level 16] store: Option<StoreId> = None,
        /// For a manual retry: the number of the run from which it took the store.
        [tag 31, level 16] store_from: Option<u64> = None,
        /// For a manual retry that continues earlier work: the number of the run that began it.
        [tag 32, level 16] first_number: Option<u64> = None,
        /// The number of executions that ended in a wait.
        [tag 33, level 16] parks: u32 = 0,
        /// Set for the history row: while an at-most-once run is being ended, or once a child has ended with an unknown outcome.
        [tag 34, level 16] outcome_unknown: bool = false,
        /// Whether the store has a checkpoint.
        [tag 35, level 16] has_checkpoints: bool = false,
        /// The wait that the current or last execution has begun.
        [tag 36, level 16] wait: Option<Box<RunWait>> = None,
        /// The number of reclaims when the run last made progress.
        [tag 37, level 16] forgiven_reclaims: u32 = 0,
        /// Whether the current execution has marked itself as the last.
        [tag 38, level 16] at_most_once: bool = false,
        /// The earlier revision whose input the run keeps because of its checkpoints. The run counts as one of its users.
        [tag 39, level 16] input_revision: Option<u32> = None,
        /// The completed and the total units of work at the last checkpoint.
        [tag 40, level 16] progress: Option<Box<(u64, u64)>> = None,
        /// When the run's latest wait ends or has ended. It replaces the due time in the order of dispatch.
        [tag 41, level 17] wakes: Option<Timestamp> = None,
        /// For a root: the time of the snapshot after which a restore may have lost its signals. A review clears it.
        [tag 42, level 17] signals_lost_after: Option<Timestamp> = None,
        /// While a hold stops the deadline of a signal: the time that the wait has left.
        [tag 43, level 17] wait_left: Option<Millis> = None,
        /// If `wait` stands for several waits: those with a checkpoint, in the order in which they take signals.
        [tag 50, level 17] concurrent_waits: Vec<WaitName> = Vec::new(),
        /// For a child: the secret params of its current or last execution, if a rotation has replaced those of its job.
        [tag 51, level 17] rotated_secrets: Option<SecretParams> = None,
        /// If the job counts runs: how many its schedule created before this one.
        [tag 100, level 18] repeated_count: Option<u64> = None,
        /// For a cancelled run in flight: the task key that a later submit has taken from its job.
        [tag 110, level 19] yielded_key: Option<Box<(NodeGroup, TaskId)>> = None,
        /// The run that keeps this one from starting: a cancelled one that has yielded the task key of this run's job or, from
        /// level 20 on, another run of a schedule that forbids overlap.
        [tag 111, level 19] awaited_run: Option<RunId> = None,
        /// Whether the run's overrides, or the steps that it continues, stay secret even if its job no longer has `secret_payload`.
        [tag 125, level 19] secret_input: bool = false,
        /// For the child that runs one time of a backfill: the periodic job.
        [tag 210, level 20] backfill_of: Option<raftsman_domain::JobId> = None,
        /// Whether the run is a failure handler, which goes only to a TaskTracker that names its kind.
        [tag 220, level 20] is_handler: bool = false,
        /// For a manual retry: the failure handlers of the runs that it retries, which its success cancels.
        [tag 221, level 20] earlier_handlers: Vec<raftsman_domain::JobId> = Vec::new(),
        /// For a run that `can_retry`: whether none of its executions has failed.
        [tag 222, level 20] is_untried: bool = false,
        /// For any other run with a gate: whether a breaker may risk it as a probe, because it is not at most once.
        [tag 223, level 20] is_expendable: bool = false,
        /// Whether a breaker holds the run back although it has begun. It then counts against its gate's total only while it is
        /// in progress.
        [tag 224, level 20] yields_permit: bool = false,
        /// The execution whose TaskTracker has gone silent and has not returned.
        [tag 230, level 21] out_of_contact: Option<ExecutionId> = None,
    }
}

extension! {
    /// Further fields of a [`CheckpointRow`](super::checkpoint::CheckpointRow).
    pub struct CheckpointExtension {
        /// The last concurrent wait that ended while this one was pending.
        [tag 1, level 17] preceded_by: Option<String> = None,
    }
}

extension! {
    /// Further fields of a [`PeriodicRow`](super::row::PeriodicRow).
    pub struct PeriodicExtension {
        /// The calendar of a cron job.
        [tag 1, level 10] calendar: Option<CalendarName> = None,
        /// The revision of the calendar that the look-ahead follows.
        [tag 2, level 10] calendar_revision: u64 = 0,
        /// No occurrence up to this time remains to be planned, because it precedes a change of the calendar.
        [tag 3, level 10] complete_until: Timestamp = Timestamp::ZERO,
        /// Set if the calendar allows no occurrence after the look-ahead. The job waits for the calendar to change, and
        /// ends at this time. [`Timestamp::MAX`] means never.
        [tag 4, level 10] idle_until: Option<Timestamp> = None,
        /// The offset by which the job's spread delays each occurrence.
        [tag 5, level 10] delay: Millis = Millis::new(0),
        /// The end of a repeat job. That of a cron job is the planner's concern.
        [tag 6, level 10] end: Option<Timestamp> = None,
        /// For a job with a shift: the progress at `settled`, and at each later date of the look-ahead.
        [tag 7, level 10] shift_progress: Vec<ShiftProgress> = Vec::new(),
        /// Set for an on-demand job, which has no occurrences. The row only counts its runs.
        [tag 20, level 13] on_demand: bool = false,
        /// For a job that got its calendar and shift in an edit: until this time, its dates ran without being moved.
        [tag 8, level 13] unshifted_until: Option<Timestamp> = None,
        /// Whether the interval of a repeat job counts from the end of its previous run.
        [tag 21, level 16] fixed_delay: bool = false,
        /// If the job counts runs: how many the schedule has created.
        [tag 100, level 18] repeated_count: u64 = 0,
        /// The progress of a repeat job. A row from before feature level 18 gets it when its schedule is edited.
        [tag 90, level 18] position: Option<super::position::SchedulePosition> = None,
    }
}

extension! {
    /// Further fields of a [`JobPlan`](super::command::JobPlan).
    pub struct PlanExtension {
        /// The revision of the job's calendar. The plan is rejected unless it is the current one.
        [tag 1, level 10] calendar_revision: u64 = 0,
        /// See [`PeriodicExtension::idle_until`].
        [tag 2, level 10] idle_until: Option<Timestamp> = None,
        /// What the plan adds to [`PeriodicExtension::shift_progress`].
        [tag 3, level 10] shift_progress: Vec<ShiftProgress> = Vec::new(),
    }
}

extension! {
    /// Further fields of a [`HistoryRow`](super::row::HistoryRow).
    pub struct HistoryExtension {
        /// For a manual retry: the planned time of the run that it retried.
        [tag 1, level 7] planned: Option<Timestamp> = None,
        /// The number of the latest run that retried this one.
        [tag 2, level 7] retried_by: Option<u64> = None,
        /// Whether an operator or the TaskTracker dismissed this run. A dead child is always dismissed, because its root stands for it.
        [tag 3, level 7] dismissed: bool = false,
        /// A retry ended without having started, so the job log's record of a retry does not count.
        [tag 4, level 7] retry_withdrawn: bool = false,
        /// The input that replaced the job's own for this run.
        [tag 5, level 8] overrides: Option<Arc<RunOverrides>> = None,
        /// The steps that the run worked on. A later retry may have taken them over.
        [tag 6, level 9] workflow: Option<WorkflowId> = None,
        /// For a retry of a workflow: the number of the run whose steps it was to continue.
        [tag 7, level 9] resumes: Option<u64> = None,
        /// For a run of an ordered gate: its key, and its position if it was a retry itself.
        [tag 8, level 10] gate: Option<Arc<RunGate>> = None,
        /// See [`ActiveRunExtension::free_retries`].
        [tag 136, level 19] free_retries: u32 = 0,
        /// For a run of a deleted workflow: the node, slot and index of the next child to delete.
        [tag 20, level 13] deletion_cursor: Option<(Position, u32, u32)> = None,
        /// When the run started its steps.
        [tag 21, level 15] steps_started: Option<Timestamp> = None,
        /// The run's checkpoints and unread signals. A later retry may have taken them over.
        [tag 30, level 16] store: Option<StoreId> = None,
        /// See [`ActiveRunExtension::store_from`]. A retry that never started has given the store back.
        [tag 31, level 16] store_from: Option<u64> = None,
        /// See [`ActiveRunExtension::first_number`].
        [tag 32, level 16] first_number: Option<u64> = None,
        /// The number of executions that ended in a wait.
        [tag 33, level 16] parks: u32 = 0,
        /// Whether the run or a descendant was at most once, and its execution was lost, was interrupted or threw an exception.
        [tag 34, level 16] outcome_unknown: bool = false,
        /// The earlier revision whose input the run kept because of its checkpoints.
        [tag 39, level 16] input_revision: Option<u32> = None,
        /// Whether the run is no open failure, because an operator ended it or a later trigger did its work. Unlike a
        /// dismissal, this does not keep it from being retried.
        [tag 40, level 17] failure_closed: bool = false,
        /// Whether the run is a retry that was cancelled after its start, and so stands for the failure of its original.
        [tag 41, level 17] inherits_failure: bool = false,
        /// The origin of the error that ended the run.
        [tag 60, level 18] error_origin: Option<Arc<ErrorOrigin>> = None,
        /// Set only while the run is in the dead-run table, which keeps its steps for the retry.
        [tag 85, level 18] pending_edit: Option<Box<super::workflow::PendingEdit>> = None,
        /// Whether an operator has dismissed the pending edit of a successful run.
        [tag 86, level 18] edit_dismissed: bool = false,
        /// See [`ActiveRunExtension::secret_input`].
        [tag 125, level 19] secret_input: bool = false,
        /// The steps that a retry has started again. The tree has only the retry's progress.
        [tag 210, level 20] replaced_steps: Option<Arc<Vec<super::workflow::ReplacedStep>>> = None,
        /// The failure handler that the end of the run has created.
        [tag 220, level 20] handler: Option<raftsman_domain::JobId> = None,
        /// See [`ActiveRunExtension::earlier_handlers`].
        [tag 221, level 20] earlier_handlers: Vec<raftsman_domain::JobId> = Vec::new(),
        /// Whether the execution whose outcome was unknown has reported a success since.
        [tag 230, level 21] succeeded_late: bool = false,
    }
}

extension! {
    /// Further fields of a [`Hold`](super::row::Hold).
    pub struct HoldExtension {
        /// The time at which a `Tick` lifts the pause.
        [tag 150, level 19] until: Option<Timestamp> = None,
        /// For the pause of all node groups: those that have been resumed one by one.
        [tag 151, level 19] resumed_groups: BTreeSet<NodeGroup> = BTreeSet::new(),
    }
}

extension! {
    /// Further fields of an [`AlarmRow`](super::alarm::AlarmRow).
    pub struct AlarmExtension {
        /// The job that the alarm is about.
        [tag 1, level 8] job: Option<Box<AlarmJob>> = None,
        /// Whether targets may still need notifications about this occasion.
        [tag 2, level 15] delivery: DeliveryState = DeliveryState::Untracked,
        /// The earlier occasions that this one stands for.
        [tag 3, level 15] merged: Option<Box<MergedOccasions>> = None,
        /// The incident to which the leader has assigned this occasion.
        [tag 4, level 17] incident: Option<Box<Incident>> = None,
        /// The origin of the failures that the alarm reports, unless their outcome is unknown.
        [tag 60, level 18] error_origin: Option<Arc<ErrorOrigin>> = None,
        /// The causes of the failures that the alarm reports. The one that was seen last comes last.
        [tag 61, level 18] causes: Vec<AlarmCause> = Vec::new(),
        /// All runs whose failures an alarm about one cause has counted. It is empty if they are too many or not known.
        [tag 62, level 18] failed_runs: Vec<RunId> = Vec::new(),
        /// For a schedule that has failed in more than one way: each of those causes. The one that was seen last comes last.
        [tag 170, level 19] schedule_causes: Vec<AlarmCause> = Vec::new(),
    }
}

extension! {
    /// Further fields of a [`Completion`](super::command::Completion).
    pub struct CompletionExtension {
        /// The origin of the error, if the execution has failed.
        [tag 60, level 18] error_origin: Option<Arc<ErrorOrigin>> = None,
        /// Whether the TaskTracker has dismissed the failure as expected.
        [tag 125, level 19] dismissed: bool = false,
    }
}

extension! {
    /// Further fields of [`TrackerOnline`](super::command::TrackerOnline).
    pub struct OnlineExtension {
        /// The number that the TaskTrackers of one process share. With 0, a TaskTracker that keeps its session keeps its number.
        [tag 120, level 19] process: u64 = 0,
        /// Without any, a TaskTracker that keeps its session keeps its traits.
        [tag 190, level 20] traits: TrackerTraits = TrackerTraits::NONE,
        /// The kinds whose payloads it declares secret. A TaskTracker that keeps its session keeps those that it has declared.
        [tag 200, level 20] secret_kinds: BTreeSet<Kind> = BTreeSet::new(),
        /// The kinds of the failure handlers that it accepts. A TaskTracker that keeps its session keeps those that it has declared.
        [tag 220, level 20] handler_kinds: BTreeSet<Kind> = BTreeSet::new(),
    }
}

extension! {
    /// Further fields of a [`TrackerRow`](super::row::TrackerRow). They end with its session.
    pub struct TrackerExtension {
        /// The number of its process, or 0 if that is unknown. Whoever knows it can hold the process back, so no API returns it.
        [tag 120, level 19] process: u64 = 0,
        /// When its latest suspected poison job, or the series to which that belongs, began to hold back the process.
        [tag 121, level 19] holds_since: Option<Timestamp> = None,
        /// When an execution of another TaskTracker of its process was last reclaimed while this one had executions.
        [tag 122, level 19] neighbour_lost: Option<Timestamp> = None,
        [tag 190, level 20] traits: TrackerTraits = TrackerTraits::NONE,
        /// The at-most-once executions that it had when it went silent, and that it may still be running. A hello keeps those that
        /// it lists.
        [tag 191, level 20] lost_executions: Vec<(ExecutionId, RunId)> = Vec::new(),
        /// The secret kinds of this identity. One that only an earlier process has declared has the time at which that one ended.
        [tag 200, level 20] secret_kinds: BTreeMap<Kind, Option<Timestamp>> = BTreeMap::new(),
        /// The kinds of the failure handlers that it accepts although it accepts all kinds.
        [tag 220, level 20] handler_kinds: BTreeSet<Kind> = BTreeSet::new(),
        /// When this identity first came online. It is stored once `since` no longer has that time.
        [tag 221, level 20] joined: Option<Timestamp> = None,
    }
}

extension! {
    /// Further fields of [`AlarmsNotified`](super::command::AlarmsNotified).
    pub struct NotifiedExtension {
        /// The recovered occasions that no target needs any more; at most [`super::limits::ALARM_CHANGES_MAX`].
        [tag 1, level 15] finished: Vec<AlarmOccasion> = Vec::new(),
        /// The incidents of occasions that have none yet; at most [`super::limits::ALARM_CHANGES_MAX`].
        [tag 2, level 17] grouped: Vec<(AlarmOccasion, Incident)> = Vec::new(),
        /// The runs whose reports leave the queue of a target.
        [tag 80, level 18] reported: Option<(AlarmTarget, Vec<RunId>)> = None,
    }
}

extension! {
    /// Further fields of a [`TargetRoute`](super::target::TargetRoute).
    pub struct RouteExtension {
        /// Whether the target receives the reports of the jobs within its route.
        [tag 80, level 18] reports: bool = false,
    }
}

extension! {
    /// Further [`Limits`](super::limits::Limits).
    #[derive(Copy)]
    pub struct LimitsExtension {
        /// How long an unresolved dead run is exempt from the limits of finished runs.
        [tag 1, level 7] dead_kept: Millis = Millis::from_secs(30 * 24 * 3600),
        /// How many unresolved dead runs of a node group are exempt. Each takes about 50 bytes of memory.
        [tag 2, level 7] dead_runs_max: u64 = 100_000,
        /// The maximum size of the finished runs of all node groups; 0 means unlimited. A new cluster starts with a limit.
        [tag 3, level 11] finished_bytes_max: u64 = 0,
        /// The value that an operator has set. [`Limits::schedule_runs_min`](super::limits::Limits::schedule_runs_min) has the default.
        [tag 75, level 18] schedule_runs_min: Option<u32> = None,
        /// How long a quarantine may leave ordinary runs without any TaskTracker; 0 means unlimited.
        [tag 76, level 18] quarantine_stall_max: Millis = Millis::new(0),
    }
}

extension! {
    /// Further fields of a [`FinishedRow`](super::finished_index::FinishedRow).
    #[derive(Copy)]
    pub struct FinishedExtension {
        /// The total size of the runs. Each of them counts as an equal share of it.
        [tag 1, level 11] bytes: u64 = 0,
    }
}

extension! {
    /// Further fields of a [`GroupRow`](super::row::GroupRow). Samples and statistics do not store them.
    #[derive(Copy)]
    pub struct GroupExtension {
        /// The total size of the group's rows in the index of finished runs.
        [tag 1, level 11] finished_bytes: u64 = 0,
        /// How many of the failed runs were ended by an operator, or were children whose failure their step tolerates.
        [tag 2, level 15] tolerated_failed: u64 = 0,
        /// The same for the dead runs.
        [tag 3, level 15] tolerated_dead: u64 = 0,
    }
}

extension! {
    /// Further fields of the [`MetaRow`](super::row::MetaRow).
    #[derive(Copy)]
    pub struct MetaExtension {
        /// For each of the first four alarm rules about jobs, an upper bound of its rows, without its overflow alarm.
        [tag 1, level 8] job_alarm_rows: [u32; 4] = [0; 4],
        /// The last id that an alarm about a job got.
        [tag 2, level 8] last_job_alarm_id: Position = Position::MIN,
        /// How often an alarm about a job was raised or recovered. A change wakes the notification targets.
        [tag 3, level 8] job_alarm_transitions: u64 = 0,
        /// The number of finished runs that own a tree. While it is 0, retention does not look for trees.
        [tag 4, level 9] owned_trees: u64 = 0,
        /// The number of gates.
        [tag 5, level 10] gates: u32 = 0,
        /// Continues `job_alarm_rows` for the later rules about jobs.
        [tag 6, level 15] later_job_alarm_rows: [u32; 5] = [0; 5],
        /// The number of earlier occasions of alarms in the queue of notifications.
        [tag 15, level 15] queued_alarms: u32 = 0,
        /// Continues `later_job_alarm_rows` for `signal_unread`.
        [tag 41, level 17] signal_alarm_rows: u32 = 0,
        /// The number of rows in the table of kept runs.
        [tag 75, level 18] kept_rows: u64 = 0,
        /// The total size of their runs.
        [tag 76, level 18] kept_run_bytes: u64 = 0,
        /// The total size of their logs.
        [tag 77, level 18] kept_log_bytes: u64 = 0,
        /// The row of that table at which the next cleanup continues, unless it starts at the first.
        [tag 78, level 18] kept_swept: Option<RunId> = None,
        /// The number of audit records that are details of bulk requests.
        [tag 180, level 19] audit_details: u64 = 0,
        /// No such record has a smaller number.
        [tag 181, level 19] audit_details_from: u64 = 0,
        /// How many numbers in the range of the audit log have no record, because it was purged early.
        [tag 182, level 19] audit_gaps: u64 = 0,
    }
}
