//! The invariants that the tables must satisfy at every log index, one function per invariant. Tests check
//! them after each step, and the simulation at the end of each seed.
//!
//! The check reads every row into memory and is not for the hot path. It does not check that a session
//! executes at most as many runs as its concurrency, because a reconnecting TaskTracker may lower its
//! concurrency below its current executions. The model test checks that `Dispatch` respects the concurrency.

mod checkpoints;
mod feedback;
mod gates;
mod history;
mod ids;
mod indexes;
mod job_sets;
mod jobs;
mod monitoring;
mod requests;
mod rows;
mod runs;
mod schedules;
mod workflows;

use raftsman_domain::{
    AlarmRule, AlarmSubject, ClientId, Identity, JobId, NodeGroup, Position, RequestId, RunId, TaskId,
    Timestamp,
};

use super::StateMachine;
use super::schema::outbox::OutboxRowId;
use super::schema::target::TARGETS_MAX;
use super::tables::base_store::BaseError;
use super::tables::state::Tables;
use rows::AllRows;

/// A violated invariant, with a human-readable message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("row {0} belongs to a different table than its key")]
    WrongTable(String),
    #[error("index {0} differs from an index rebuilt from the rows")]
    IndexDiffers(&'static str),
    #[error("id {0} was assigned twice")]
    IdRepeats(Position),
    #[error("id {0} is greater than {1}, the last id of the applied entries")]
    IdFromTheFuture(Position, Position),
    #[error("run {0} is both active and finished")]
    ActiveAndFinished(RunId),
    #[error("run {0}: {1}")]
    Run(RunId, String),
    #[error("job {0}: {1}")]
    Job(JobId, String),
    #[error("task {0}/{1}: {2}")]
    TaskKey(NodeGroup, TaskId, String),
    #[error("node group {0} counts {1} finished runs but retains {2}")]
    RetainedCount(NodeGroup, u64, u64),
    #[error("client session {0}: {1}")]
    Client(ClientId, String),
    #[error("the {0} history counts {1} but contains {2}")]
    History(&'static str, u64, u64),
    #[error("node {0} has two consecutive events of the same kind, the second at {1}")]
    NodeHistory(Identity, Timestamp),
    #[error("alarm {0} of {1}: {2}")]
    Alarm(AlarmRule, AlarmSubject, &'static str),
    #[error(
        "the queue of notifications has {1} rows, which exceeds its limit or differs from its count of {0}"
    )]
    AlarmQueue(u32, usize),
    #[error("request {0}: its row and its entry in the age index do not match")]
    Request(RequestId),
    #[error("outbox row {0}: its state and its entry in the age index do not match")]
    OutboxRow(OutboxRowId),
    #[error("feedback of {0}: {1}")]
    Feedback(NodeGroup, String),
    #[error("node group {0} has a counter of {2} for {1}, but its runs add up to {3}")]
    Counter(NodeGroup, &'static str, u64, u64),
    #[error("node group {0}: its sampled counters are greater than its current counters")]
    Sampled(NodeGroup),
    #[error("{0} statistics rows are counted, but {1} exist")]
    StatsRows(u64, u64),
    #[error("statistics row {0} is not at a whole minute, or is in the future")]
    StatsMinute(String),
    #[error("{0} notification targets are stored, but at most {TARGETS_MAX} are allowed")]
    TooManyTargets(usize),
    #[error("workflow tree {0}: {1}")]
    Tree(Position, String),
    #[error("{0} trees of finished runs are counted, but {1} exist")]
    OwnedTrees(u64, u64),
    #[error("TaskTracker {0}/{1} has a row of labels that is empty or has outlived the TaskTracker")]
    TrackerLabels(NodeGroup, Identity),
    #[error("gates: {0}")]
    Gates(String),
}

impl StateMachine {
    /// Returns all violated invariants. The list is empty if the state is consistent.
    ///
    /// # Errors
    /// Fails if the disk fails or contains data that this version cannot read.
    pub fn check(&self) -> Result<Vec<Violation>, BaseError> {
        check(&self.tables)
    }
}

/// Returns all invariants that these tables violate.
pub(super) fn check(tables: &Tables) -> Result<Vec<Violation>, BaseError> {
    let mut violations = Vec::new();
    let rows = AllRows::read(tables, &mut violations)?;
    let invariants = [
        runs::runs_are_active_or_finished,
        runs::runs_add_up,
        runs::executing_runs_are_on_a_known_session,
        jobs::jobs_are_active_or_reachable_by_retention,
        jobs::task_keys_point_at_jobs_and_back,
        jobs::awaited_runs_have_yielded_the_key,
        schedules::periodic_rows_count_their_runs,
        jobs::old_specs_count_their_users,
        jobs::suspended_jobs_dispatch_nothing,
        jobs::deleted_jobs_do_not_exist,
        schedules::occurrences_are_settled_once_and_in_order,
        history::finished_index_mirrors_history,
        history::protected_runs_are_dead,
        runs::queued_retries_follow_an_active_run,
        history::job_log_refers_to_existing_runs,
        requests::session_replies_are_within_their_window,
        requests::request_ages_mirror_requests,
        requests::outbox_ages_mirror_outbox_rows,
        monitoring::counters_cover_retained_runs,
        monitoring::alarms_are_bounded_and_consistent,
        feedback::feedback_matches_history_and_counters,
        feedback::active_runs_have_their_feedback_group,
        job_sets::members_refer_to_their_jobs,
        job_sets::revisions_are_the_last_changes_of_a_job,
        job_sets::summaries_are_bounded_and_have_a_job,
        job_sets::targets_are_bounded,
        workflows::active_children_match_their_rows,
        workflows::step_counters_equal_a_scan,
        workflows::parents_can_make_progress,
        workflows::running_steps_meet_their_conditions,
        workflows::trees_have_one_holder,
        workflows::tree_bytes_add_up,
        workflows::pinned_runs_execute_on_their_tracker,
        workflows::labels_belong_to_a_tracker,
        checkpoints::store_counters_equal_a_scan,
        checkpoints::runs_match_their_stores,
        checkpoints::waits_can_end,
    ];
    invariants.iter().for_each(|invariant| invariant(&rows, &mut violations));
    indexes::indexes_mirror_rows(tables, &rows, &mut violations);
    schedules::plans_follow_their_calendars(tables, &rows, &mut violations);
    gates::runs_match_their_gates(tables, &rows, &mut violations);
    gates::key_rows_belong_to_gates(tables, &rows, &mut violations);
    gates::preferred_probes_can_retry(&rows, &mut violations);
    history::histories_add_up(tables, &rows, &mut violations);
    history::kept_runs_add_up(tables, &rows, &mut violations);
    workflows::owned_trees_are_counted(tables, &rows, &mut violations);
    ids::ids_are_unique_and_applied(tables, &rows, &mut violations);
    monitoring::stats_rows_are_counted_and_aligned(tables, &rows, &mut violations);
    monitoring::alarm_queue_is_bounded_and_counted(tables, &rows, &mut violations);
    Ok(violations)
}
