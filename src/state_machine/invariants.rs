//! The invariants that the tables must satisfy at every log index, one function per invariant. Tests check
//! them after each step, and the simulation at the end of each seed.
//!
//! The check reads every row into memory and is not for the hot path. It does not check that a session
//! executes at most as many runs as its concurrency, because a reconnecting TaskTracker may lower its
//! concurrency below its current executions. The model test checks that `Dispatch` respects the concurrency.

mod job_sets;
mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::StateMachine;
use super::index::active::Indexes;
use super::lifecycle::end::count_final_state;
use super::schema::alarm::AlarmRow;
use super::schema::finished_index;
use super::schema::job_set::SetMemberRow;
use super::schema::key::Key;
use super::schema::limits::{
    ALARM_SUBJECTS_MAX, ALARM_TARGETS_MAX, ATTEMPTS_RETAINED, CLIENT_WINDOW, JOB_LINES_MAX, PLAN_AHEAD_MAX,
};
use super::schema::revision::RevisionRow;
use super::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, ClientRow, FeedbackGroupRow, FeedbackRow, FeedbackState,
    FinalState, GroupRow, HistoryRow, Hold, JobRow, LogAgeRow, NodeEvent, NodeEventRow, NodeType, OldSpecRow,
    PeriodicRow, Recurrence, Row, TrackerRow,
};
use super::schema::run_summary::RunSummaryRow;
use super::schema::stats::{MINUTE, minute_of};
use super::schema::target::TARGETS_MAX;
use super::schema::token::TokenRow;
use super::tables::base_store::BaseError;
use super::tables::job_log;
use super::tables::state::Tables;
use crate::domain::{
    Action, AlarmRule, AlarmSubject, ClientId, Identity, JobId, JobSpec, Labels, NodeGroup, Position,
    RequestId, RunId, Schedule, SessionId, TaskId, Timestamp, TokenId,
};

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
    #[error("request {0}: its row and its entry in the age index do not match")]
    Request(RequestId),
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
        runs_are_active_or_finished,
        runs_add_up,
        executing_runs_are_on_a_known_session,
        jobs_are_active_or_reachable_by_retention,
        task_keys_point_at_jobs_and_back,
        periodic_rows_count_their_runs,
        old_specs_count_their_users,
        suspended_jobs_dispatch_nothing,
        deleted_jobs_do_not_exist,
        occurrences_are_settled_once_and_in_order,
        finished_index_mirrors_history,
        protected_runs_are_dead,
        queued_retries_follow_an_active_run,
        job_log_refers_to_existing_runs,
        session_replies_are_within_their_window,
        request_ages_mirror_requests,
        counters_cover_retained_runs,
        alarms_are_bounded_and_consistent,
        feedback_matches_history_and_counters,
        active_runs_have_their_feedback_group,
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
    ];
    invariants.iter().for_each(|invariant| invariant(&rows, &mut violations));
    indexes_mirror_rows(tables, &rows, &mut violations);
    histories_add_up(tables, &rows, &mut violations);
    workflows::owned_trees_are_counted(tables, &rows, &mut violations);
    ids_are_unique_and_applied(tables, &rows, &mut violations);
    stats_rows_are_counted_and_aligned(tables, &rows, &mut violations);
    Ok(violations)
}

/// Every row, by table.
#[derive(Default)]
struct AllRows {
    jobs: BTreeMap<JobId, Arc<JobRow>>,
    old_specs: BTreeMap<(JobId, u32), OldSpecRow>,
    task_keys: BTreeMap<(NodeGroup, TaskId), JobId>,
    active: BTreeMap<RunId, Arc<ActiveRun>>,
    periodic: BTreeMap<JobId, Arc<PeriodicRow>>,
    history: BTreeMap<RunId, Arc<HistoryRow>>,
    finished: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    dead_runs: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    /// The size of each line.
    job_log: BTreeMap<(RunId, Position), u64>,
    trackers: BTreeMap<(NodeGroup, Identity), Arc<TrackerRow>>,
    groups: BTreeMap<NodeGroup, GroupRow>,
    clients: BTreeMap<ClientId, ClientRow>,
    session_replies: BTreeSet<(ClientId, u64)>,
    requests: BTreeSet<(Timestamp, RequestId)>,
    paused: BTreeMap<NodeGroup, Hold>,
    request_ages: BTreeSet<(Timestamp, RequestId)>,
    feedback: BTreeMap<(NodeGroup, RunId), Arc<FeedbackRow>>,
    feedback_groups: BTreeMap<NodeGroup, FeedbackGroupRow>,
    deleted: BTreeMap<JobId, NodeGroup>,
    node_events: BTreeMap<Position, NodeEventRow>,
    audit: BTreeMap<u64, Timestamp>,
    log_ages: BTreeMap<(Position, RunId), LogAgeRow>,
    stats: Vec<(Timestamp, Key)>,
    sampled: BTreeMap<NodeGroup, GroupRow>,
    alarms: BTreeMap<(AlarmRule, AlarmSubject), AlarmRow>,
    tokens: BTreeMap<TokenId, Box<TokenRow>>,
    members: BTreeMap<(NodeGroup, TaskId), SetMemberRow>,
    revisions: BTreeMap<(JobId, u32), Arc<RevisionRow>>,
    summaries: BTreeMap<JobId, Arc<RunSummaryRow>>,
    targets: usize,
    labels: BTreeMap<(NodeGroup, Identity), Arc<Labels>>,
    trees: workflows::TreeRows,
}

impl AllRows {
    fn read(tables: &Tables, violations: &mut Vec<Violation>) -> Result<AllRows, BaseError> {
        let mut rows = AllRows::default();
        for row in tables.scan(Bound::Included(&Key::RaftMeta(0)), &Key::end()) {
            let (key, row) = row?;
            if let Some(key) = rows.add(key, row) {
                violations.push(Violation::WrongTable(format!("{key:?}")));
            }
        }
        Ok(rows)
    }

    /// Adds a row. Returns the key if the row belongs to a different table.
    fn add(&mut self, key: Key, row: Row) -> Option<Key> {
        match (key, row) {
            (Key::RaftMeta(_), Row::RaftMeta(_)) | (Key::Meta, Row::Meta(_)) => {}
            (Key::Job(job), Row::Job(row)) => drop(self.jobs.insert(job, row)),
            (Key::OldSpec(job, revision), Row::OldSpec(row)) => {
                drop(self.old_specs.insert((job, revision), row))
            }
            (Key::TaskKey(group, task), Row::TaskKey(row)) => {
                self.task_keys.insert((group, task), row);
            }
            (Key::Active(run), Row::Active(row)) => drop(self.active.insert(run, row)),
            (Key::Periodic(job), Row::Periodic(row)) => drop(self.periodic.insert(job, row)),
            (Key::History(run), Row::History(row)) => drop(self.history.insert(run, row)),
            (Key::Finished(group, at, first), Row::Finished(runs)) => {
                let runs = finished_index::runs_of(first, runs);
                self.finished.extend(runs.into_iter().map(|run| (group.clone(), at, run)));
            }
            (Key::DeadRun(group, at, run), Row::DeadRun) => {
                self.dead_runs.insert((group, at, run));
            }
            (Key::JobLog(run, position), Row::JobLog(row)) => {
                self.job_log.insert((run, position), job_log::line_bytes(&row));
            }
            (Key::Tracker(group, identity), Row::Tracker(row)) => {
                drop(self.trackers.insert((group, identity), row))
            }
            (Key::Group(group), Row::Group(row)) => drop(self.groups.insert(group, *row)),
            (Key::Client(client), Row::Client(row)) => drop(self.clients.insert(client, row)),
            (Key::SessionReply(client, sequence), Row::SessionReply(_)) => {
                self.session_replies.insert((client, sequence));
            }
            (Key::Request(id), Row::Request(row)) => {
                self.requests.insert((row.at, id));
            }
            (Key::RequestAge(at, id), Row::RequestAge) => {
                self.request_ages.insert((at, id));
            }
            (Key::Feedback(group, run), Row::Feedback(row)) => {
                self.feedback.insert((group, run), row);
            }
            (Key::FeedbackGroup(group), Row::FeedbackGroup(row)) => {
                self.feedback_groups.insert(group, *row);
            }
            (Key::Deleted(job), Row::Deleted(group)) => drop(self.deleted.insert(job, group)),
            (Key::NodeEvent(position), Row::NodeEvent(row)) => {
                self.node_events.insert(position, *row);
            }
            (Key::LogAge(position, run), Row::LogAge(row)) => {
                self.log_ages.insert((position, run), row);
            }
            (Key::Paused(group), Row::Paused(row)) => drop(self.paused.insert(group, *row)),
            (Key::Sampled(group), Row::Sampled(row)) => drop(self.sampled.insert(group, *row)),
            (key @ Key::GroupStats(minute, _), Row::GroupStats(_))
            | (key @ Key::TrackerStats(minute, ..), Row::TrackerStats(_))
            | (key @ Key::JobTrackerStats(minute, _), Row::JobTrackerStats(_)) => {
                self.stats.push((minute, key));
            }
            (Key::Alarm(rule, subject), Row::Alarm(row)) => {
                self.alarms.insert((rule, subject), *row);
            }
            (Key::Audit(number), Row::Audit(row)) => drop(self.audit.insert(number, row.at)),
            (Key::Token(id), Row::Token(row)) => drop(self.tokens.insert(id, row)),
            (Key::SetMember(group, task), Row::SetMember(row)) => {
                drop(self.members.insert((group, task), *row))
            }
            (Key::Revision(job, revision), Row::Revision(row)) => {
                drop(self.revisions.insert((job, revision), row))
            }
            (Key::RunSummary(job), Row::RunSummary(row)) => drop(self.summaries.insert(job, row)),
            (Key::Target(_), Row::Target(_)) => self.targets += 1,
            (Key::Silence(..), Row::Silence(_)) => {}
            (Key::TrackerLabels(group, identity), Row::TrackerLabels(labels)) => {
                self.labels.insert((group, identity), labels);
            }
            (key, row) => return self.trees.add(key, row),
        }
        None
    }

    fn active_runs_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<ActiveRun>)> {
        self.active.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    fn history_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<HistoryRow>)> {
        self.history.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    /// The entries of both tables that order finished runs by their end.
    fn ended(&self) -> impl Iterator<Item = &(NodeGroup, Timestamp, RunId)> {
        self.finished.iter().chain(&self.dead_runs)
    }

    fn is_active(&self, job: JobId) -> bool {
        self.periodic.contains_key(&job) || self.active_runs_of(job).next().is_some()
    }

    /// The specification of the revision that an active run uses.
    fn spec_of(&self, job: JobId, active: &ActiveRun) -> Option<&Arc<JobSpec>> {
        let newest = self.jobs.get(&job).filter(|job| job.revision == active.revision).map(|job| &job.spec);
        newest.or(self.old_specs.get(&(job, active.revision)).map(|old| &old.spec))
    }

    fn is_known(&self, run: RunId) -> bool {
        self.active.contains_key(&run) || self.history.contains_key(&run)
    }
}

/// A run is not both active and finished, its job exists, and its number was assigned. The type of an active
/// run already ensures that it has exactly one state.
fn runs_are_active_or_finished(rows: &AllRows, violations: &mut Vec<Violation>) {
    for run in rows.active.keys().filter(|run| rows.history.contains_key(run)) {
        violations.push(Violation::ActiveAndFinished(*run));
    }
    for run in rows.active.keys().chain(rows.history.keys()) {
        let next = match (rows.periodic.get(&run.job), rows.jobs.get(&run.job)) {
            (Some(periodic), Some(_)) => periodic.next_number,
            (None, Some(job)) => job.next_number,
            (_, None) if rows.deleted.contains_key(&run.job) && rows.history.contains_key(run) => continue,
            (_, None) => {
                violations.push(Violation::Run(*run, "its job is unknown".into()));
                continue;
            }
        };
        if run.number >= next {
            violations.push(Violation::Run(
                *run,
                format!("its number has not been assigned yet; the next number is {next}"),
            ));
        }
    }
}

/// Returns the number of executions that did not end in a retry, a reclaim or an interruption. Interruptions
/// are counted from the retained attempts. If attempts may have been dropped, the result is capped at `cap`.
fn unexplained_executions(executions: u32, counted: u32, attempts: &[Attempt], cap: i64) -> i64 {
    let interrupted = attempts.iter().filter(|attempt| attempt.end == AttemptEnd::Interrupted).count();
    let unexplained =
        i64::from(executions) - i64::from(counted) - i64::try_from(interrupted).unwrap_or(i64::MAX);
    if attempts.len() < ATTEMPTS_RETAINED { unexplained } else { unexplained.min(cap) }
}

/// Returns the executions that a TaskTracker received. A run whose steps started without one counts that start instead.
fn dispatched_executions(executions: u32, attempts: &[Attempt], has_steps: bool) -> u32 {
    executions - u32::from(has_steps && executions == 1 && attempts.is_empty())
}

/// Each execution is the current one, returned steps, or ended in a retry, a reclaim or an interruption. A push that
/// the TaskTracker returned does not count.
fn runs_add_up(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let current = u32::from(active.execution().is_some());
        let is_parent = active.parent_state().is_some();
        let executions = dispatched_executions(active.executions, &active.attempts, is_parent);
        let (retries, reclaims) = (active.retries, active.reclaims);
        let success = AttemptEnd::Completed(Action::ExecuteSuccess);
        let returned_steps = is_parent && active.attempts.last().is_some_and(|last| last.end == success);
        let wanted = i64::from(current) + i64::from(returned_steps);
        if unexplained_executions(executions, retries + reclaims, &active.attempts, wanted) != wanted {
            let text = format!(
                "{executions} executions do not match {retries} retries, {reclaims} reclaims \
                 and {current} current"
            );
            violations.push(Violation::Run(*run, text));
        }
        if active.stop.is_some() && !active.is_in_flight() {
            violations
                .push(Violation::Run(*run, "it was asked to stop but is waiting for another attempt".into()));
        }
        let ended = usize::try_from(executions - current.min(executions)).unwrap_or(usize::MAX);
        if active.attempts.len() != ended.min(ATTEMPTS_RETAINED) {
            violations.push(Violation::Run(
                *run,
                format!("{} of {ended} attempts are retained", active.attempts.len()),
            ));
        }
    }
    for (run, row) in &rows.history {
        let last = unexplained_executions(row.executions, row.retries + row.reclaims, &row.attempts, 1);
        if !(0..=1).contains(&last) {
            violations.push(Violation::Run(*run, format!("{last} executions have no known end")));
        }
    }
}

fn executing_runs_are_on_a_known_session(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let ActiveState::Executing { execution, session, tracker, .. } = &active.state else { continue };
        let row = rows.trackers.get(&(active.node_group.clone(), tracker.clone()));
        if !row.is_some_and(|row| row.is_online() && row.session == *session) {
            let text =
                format!("execution {execution} is on {tracker}, which has no online session {session}");
            violations.push(Violation::Run(*run, text));
        }
    }
    let mut sessions = BTreeMap::<SessionId, u32>::new();
    for row in rows.trackers.values() {
        *sessions.entry(row.session).or_default() += 1;
    }
    for (session, _) in sessions.into_iter().filter(|(_, count)| *count > 1) {
        violations.push(Violation::IdRepeats(session.0));
    }
}

/// Every job is active or is reachable by retention, through a finished run or its own end marker. No job is
/// retained forever by accident.
fn jobs_are_active_or_reachable_by_retention(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut retained: BTreeSet<JobId> = rows.history.keys().map(|run| run.job).collect();
    retained.extend(rows.finished.iter().map(|(_, _, run)| run.job));
    for job in rows.jobs.keys() {
        if !rows.is_active(*job) && !retained.contains(job) {
            violations
                .push(Violation::Job(*job, "it has finished, but retention will never purge it".into()));
        }
    }
    for job in rows.periodic.keys().filter(|job| !rows.jobs.contains_key(job)) {
        violations.push(Violation::Job(*job, "it has a periodic row but no job row".into()));
    }
}

fn task_keys_point_at_jobs_and_back(rows: &AllRows, violations: &mut Vec<Violation>) {
    for ((group, task), id) in &rows.task_keys {
        let mut report = |detail: &str| {
            let text = format!("job {id} {detail}");
            violations.push(Violation::TaskKey(group.clone(), task.clone(), text));
        };
        match rows.jobs.get(id) {
            None => report("holds the task key but does not exist"),
            Some(job) if (&job.spec.node_group, &job.spec.task_id) != (group, task) => {
                report("holds the task key but has a different node group or task id");
            }
            Some(job) if job.spec.extension.parent.is_some() => report("holds the task key but is a child"),
            Some(_) => {}
        }
    }
    let submitted = rows.jobs.iter().filter(|(_, job)| job.spec.extension.parent.is_none());
    for (id, job) in submitted.filter(|(id, _)| rows.is_active(**id)) {
        let key = rows.task_keys.get(&(job.spec.node_group.clone(), job.spec.task_id.clone()));
        if key != Some(id) {
            violations.push(Violation::Job(*id, "it is active but does not hold its task key".into()));
        }
    }
}

fn periodic_rows_count_their_runs(rows: &AllRows, violations: &mut Vec<Violation>) {
    for id in rows.jobs.keys() {
        let counted = rows.active_runs_of(*id).filter(|(_, active)| active.periodic).count();
        let all = rows.active_runs_of(*id).count();
        let Some(periodic) = rows.periodic.get(id) else {
            let newest = rows.jobs[id].next_number.checked_sub(1);
            if rows.active_runs_of(*id).any(|(run, _)| Some(run.number) != newest) {
                violations
                    .push(Violation::Job(*id, "it has no periodic row, but an older run is active".into()));
            }
            if counted > 0 || all > 1 {
                let text =
                    format!("it has no periodic row, but {all} active runs, {counted} of them periodic");
                violations.push(Violation::Job(*id, text));
            }
            continue;
        };
        if (counted, all) != (periodic.active_runs as usize, periodic.active_runs as usize) {
            let text = format!(
                "its periodic row counts {} active runs, but it has {all}, {counted} of them periodic",
                periodic.active_runs
            );
            violations.push(Violation::Job(*id, text));
        }
        if periodic.active_runs == 0 && periodic.is_exhausted() {
            violations.push(Violation::Job(*id, "it has no occurrences left but has not finished".into()));
        }
        let job = rows.jobs.get(id);
        if job.is_some_and(|job| job.schedule_revision != periodic.revision) {
            violations.push(Violation::Job(*id, "its periodic row follows an outdated schedule".into()));
        }
        if job.is_some_and(|job| job.spec.node_group != periodic.node_group) {
            violations.push(Violation::Job(*id, "its periodic row has a different node group".into()));
        }
        recurrence_is_consistent(*id, periodic, violations);
    }
}

fn recurrence_is_consistent(id: JobId, row: &PeriodicRow, violations: &mut Vec<Violation>) {
    let problem = match &row.recurrence {
        Recurrence::Planned { ahead, ended, stalled } => {
            let times: Vec<Timestamp> = std::iter::once(row.settled).chain(ahead.iter().copied()).collect();
            match () {
                () if times.windows(2).any(|pair| pair[0] >= pair[1]) => "its look-ahead is out of order",
                () if ahead.len() > PLAN_AHEAD_MAX => "its look-ahead is too long",
                () if *ended && *stalled => "its plan is stalled although the schedule has ended",
                () => return,
            }
        }
        Recurrence::Grid { next, .. } if *next < row.settled => "its next occurrence is already settled",
        Recurrence::Grid { .. } | Recurrence::Stopped { .. } => return,
    };
    violations.push(Violation::Job(id, problem.into()));
}

fn old_specs_count_their_users(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut users = BTreeMap::<(JobId, u32), u32>::new();
    for (run, active) in &rows.active {
        let newest = rows.jobs.get(&run.job).map_or(0, |job| job.revision);
        let is_newest = active.revision == newest;
        if active.revision > newest || active.superseded && is_newest {
            let text = format!("it runs revision {}, but the newest is {newest}", active.revision);
            violations.push(Violation::Run(*run, text));
        }
        if !is_newest && !active.is_in_flight() {
            violations
                .push(Violation::Run(*run, "it is waiting for an attempt but has an old revision".into()));
        }
        if !is_newest {
            *users.entry((run.job, active.revision)).or_default() += 1;
        }
    }
    let retained: BTreeMap<_, _> = rows.old_specs.iter().map(|(of, body)| (*of, body.users)).collect();
    for of in users.keys().chain(retained.keys()).filter(|of| users.get(of) != retained.get(of)) {
        let text = format!(
            "revision {} is used by {:?} runs, but its row counts {:?}",
            of.1,
            users.get(of),
            retained.get(of)
        );
        violations.push(Violation::Job(of.0, text));
    }
}

/// A suspended job has no waiting or ready runs and no planned occurrences, except for runs requested
/// manually since the suspension.
fn suspended_jobs_dispatch_nothing(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, job) in &rows.jobs {
        let suspended = job.suspended.is_some();
        if suspended && !rows.is_active(*id) {
            violations.push(Violation::Job(*id, "it has finished but is suspended".into()));
        }
        if let Some(row) = rows.periodic.get(id) {
            if row.suspended != suspended {
                violations.push(Violation::Job(
                    *id,
                    "its periodic row and its job row disagree about the suspension".into(),
                ));
            }
            let planned = matches!(&row.recurrence, Recurrence::Planned { ahead, .. } if !ahead.is_empty());
            if planned && (suspended || row.resumed.is_some()) {
                violations.push(Violation::Job(*id, "it was suspended but has planned occurrences".into()));
            }
        }
        for (run, active) in rows.active_runs_of(*id) {
            let is_suspended = matches!(active.state, ActiveState::Suspended { .. });
            let has_own_reason = suspended && !active.periodic && !active.despite_suspend;
            if is_suspended && !has_own_reason && !workflows::waits_for_an_ancestor(rows, active) {
                violations.push(Violation::Run(*run, "it is suspended without a reason".into()));
            }
            if suspended && !is_suspended && !active.is_in_flight() && !active.despite_suspend {
                violations
                    .push(Violation::Run(*run, "its job is suspended, but it can be dispatched".into()));
            }
        }
    }
}

fn deleted_jobs_do_not_exist(rows: &AllRows, violations: &mut Vec<Violation>) {
    for job in rows.deleted.keys() {
        if rows.jobs.contains_key(job) || rows.is_active(*job) {
            violations.push(Violation::Job(*job, "it was deleted but still exists".into()));
        }
    }
}

/// The occurrences that one run or skipped range covers.
struct Settled {
    number: u64,
    /// The revision whose schedule produced them.
    revision: u32,
    first: Timestamp,
    last: Timestamp,
    count: u64,
}

/// Returns the occurrences of a job in the order of its run numbers. Manual runs are not occurrences.
fn settled_of(rows: &AllRows, job: JobId) -> Vec<Settled> {
    let active = rows.active_runs_of(job).filter(|(_, active)| !active.manual).map(|(run, active)| Settled {
        number: run.number,
        revision: active.schedule_revision,
        first: active.due,
        last: active.due,
        count: 1,
    });
    let ended = rows.history_of(job).filter(|(_, row)| !row.manual).map(|(run, row)| {
        let (last, count) = match row.final_state {
            FinalState::Skipped { last, count, .. } => (last, count),
            FinalState::Succeeded | FinalState::Failed | FinalState::Dead | FinalState::Cancelled => {
                (row.due, 1)
            }
        };
        Settled { number: run.number, revision: row.schedule_revision, first: row.due, last, count }
    });
    let mut settled: Vec<Settled> = active.chain(ended).collect();
    settled.sort_by_key(|settled| settled.number);
    settled
}

/// No occurrence has two final states, none is settled before an earlier one, and a repeat schedule has no
/// gaps.
fn occurrences_are_settled_once_and_in_order(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, job) in &rows.jobs {
        let settled = settled_of(rows, *id);
        for pair in settled.windows(2) {
            let [a, b] = pair else { continue };
            if (a.revision, a.last) >= (b.revision, b.first) {
                let text = format!("occurrence {} of run {} was already settled", b.first, b.number);
                violations.push(Violation::Job(*id, text));
            }
        }
        if let Some(row) = rows.periodic.get(id)
            && let Some(last) = settled.last().filter(|last| last.revision == row.revision)
            && are_manual(rows, *id, last.number + 1..row.next_number)
            && last.last != row.settled
        {
            let text =
                format!("it is settled up to {}, but its last occurrence is at {}", row.settled, last.last);
            violations.push(Violation::Job(*id, text));
        }
        repeat_schedule_has_no_gap(*id, job, &settled, rows, violations);
    }
}

/// Whether all of these run numbers are manual runs. If so, the occurrences on either side are adjacent, with
/// none purged between them.
fn are_manual(rows: &AllRows, job: JobId, mut numbers: std::ops::Range<u64>) -> bool {
    numbers.all(|number| {
        let run = RunId { job, number };
        let active = rows.active.get(&run).is_some_and(|active| active.manual);
        active || rows.history.get(&run).is_some_and(|row| row.manual)
    })
}

fn repeat_schedule_has_no_gap(
    id: JobId,
    job: &JobRow,
    settled: &[Settled],
    rows: &AllRows,
    violations: &mut Vec<Violation>,
) {
    let Schedule::Repeat(repeat) = &job.spec.schedule else { return };
    let newest: Vec<&Settled> = settled.iter().filter(|one| one.revision == job.schedule_revision).collect();
    for one in &newest {
        let steps = one.last.since(one.first).get() / repeat.interval.get().max(1);
        if steps + 1 != one.count {
            let text =
                format!("the range of run {} has {} occurrences, not {}", one.number, steps + 1, one.count);
            violations.push(Violation::Job(id, text));
        }
    }
    for pair in newest.windows(2) {
        let [a, b] = pair else { continue };
        let adjacent = are_manual(rows, id, a.number + 1..b.number);
        if adjacent && a.last + repeat.interval != b.first {
            violations.push(Violation::Job(
                id,
                format!("an occurrence between {} and {} has no final state", a.last, b.first),
            ));
        }
    }
    if let (Some(last), Some(row)) = (newest.last(), rows.periodic.get(&id))
        && are_manual(rows, id, last.number + 1..row.next_number)
        && let Recurrence::Grid { next, .. } = &row.recurrence
        && last.last + repeat.interval != *next
    {
        violations.push(Violation::Job(
            id,
            format!("the occurrence after {} is {next}, which does not match the interval", last.last),
        ));
    }
}

/// The index of finished runs has one entry per history row, in the node group in which the run finished. An
/// entry with the maximum run number stands for the end of the job itself.
fn finished_index_mirrors_history(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut retained = BTreeMap::<NodeGroup, u64>::new();
    let mut expected = BTreeSet::new();
    for (run, row) in &rows.history {
        if rows.jobs.contains_key(&run.job) || rows.deleted.contains_key(&run.job) {
            expected.insert((row.ended, *run));
        }
    }
    let mut actual = BTreeSet::new();
    for (group, ended, run) in rows.ended().filter(|(_, _, run)| !run.is_whole()) {
        *retained.entry(group.clone()).or_default() += 1;
        if !actual.insert((*ended, *run)) {
            violations.push(Violation::Run(*run, "it is in the index of finished runs twice".into()));
        }
    }
    for (group, at, end) in rows.finished.iter().filter(|(_, _, run)| run.is_whole()) {
        let marked = rows.jobs.get(&end.job).and_then(|job| job.end_marker.as_ref());
        if marked != Some(&(group.clone(), *at)) {
            violations.push(Violation::Job(end.job, format!("its job row lacks the end marker at {at}")));
        }
    }
    for (_, run) in expected.symmetric_difference(&actual) {
        violations.push(Violation::Run(*run, "the index of finished runs and the run history differ".into()));
    }
    for (group, row) in &rows.groups {
        let is = retained.get(group).copied().unwrap_or_default();
        if row.retained != is {
            violations.push(Violation::RetainedCount(group.clone(), row.retained, is));
        }
    }
}

fn protected_runs_are_dead(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (_, _, run) in &rows.dead_runs {
        if rows
            .history
            .get(run)
            .is_none_or(|row| row.final_state != FinalState::Dead || row.extension.dismissed)
        {
            violations.push(Violation::Run(
                *run,
                "it is in the dead-run table but is dismissed or not dead".into(),
            ));
        }
    }
}

/// Only the end of an earlier run starts a queued retry.
fn queued_retries_follow_an_active_run(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, _) in rows.active.iter().filter(|(_, active)| active.is_queued()) {
        if rows.active_runs_of(run.job).next().is_some_and(|(first, _)| first == run) {
            violations
                .push(Violation::Run(*run, "it is queued, but no earlier run of its job is active".into()));
        }
    }
}

fn job_log_refers_to_existing_runs(rows: &AllRows, violations: &mut Vec<Violation>) {
    let (of_jobs, of_runs): (Vec<_>, Vec<_>) =
        rows.job_log.keys().copied().partition(|(run, _)| run.is_whole());
    let mut lines = BTreeMap::<JobId, usize>::new();
    of_jobs.iter().for_each(|(run, _)| *lines.entry(run.job).or_default() += 1);
    for (job, lines) in lines {
        match rows.jobs.contains_key(&job) || rows.deleted.contains_key(&job) {
            true if lines <= JOB_LINES_MAX => {}
            true => violations.push(Violation::Job(job, format!("its log has {lines} lines about itself"))),
            false => {
                violations.push(Violation::Job(job, format!("it does not exist but has {lines} log lines")))
            }
        }
    }
    for (run, position) in of_runs.into_iter().filter(|(run, _)| !rows.is_known(*run)) {
        violations.push(Violation::Run(run, format!("it does not exist but has the log line {position}")));
    }
}

/// The audit log has no gaps. Every stored job log line has a retention record. The counters of job log bytes
/// and node events are correct. The events of each node alternate between connected and disconnected.
fn histories_add_up(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, position) in rows.job_log.keys() {
        let at_most = rows.log_ages.range(..=(*position, *run)).rev();
        let age = at_most.into_iter().find(|((_, of), _)| of == run);
        if age.is_none_or(|(_, age)| age.last < *position) {
            violations.push(Violation::Run(*run, format!("its log line {position} has no retention record")));
        }
    }
    let bytes: u64 = rows.job_log.values().sum();
    if bytes != tables.meta().job_log_bytes {
        violations.push(Violation::History("job log", tables.meta().job_log_bytes, bytes));
    }
    let events = rows.node_events.len() as u64;
    if events != tables.meta().node_events {
        violations.push(Violation::History("nodes", tables.meta().node_events, events));
    }
    let range = tables.meta().audit;
    if !rows.audit.keys().copied().eq(range.first..range.next) {
        violations.push(Violation::History("audit", range.count(), rows.audit.len() as u64));
    }
    let mut last = BTreeMap::<(NodeType, &Option<NodeGroup>, &Identity), &NodeEventRow>::new();
    for event in rows.node_events.values() {
        let node = (event.node_type, &event.node_group, &event.identity);
        let before = last.insert(node, event);
        if before
            .is_some_and(|before| (before.event == NodeEvent::Online) == (event.event == NodeEvent::Online))
        {
            violations.push(Violation::NodeHistory(event.identity.clone(), event.at));
        }
    }
}

fn session_replies_are_within_their_window(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (client, sequence) in &rows.session_replies {
        let problem = match rows.clients.get(client) {
            None => "has stored replies but does not exist".into(),
            Some(row) if *sequence > row.highest_sequence => format!(
                "has a reply for sequence {sequence}, but its highest sequence is {}",
                row.highest_sequence
            ),
            Some(row) if row.highest_sequence - sequence >= CLIENT_WINDOW => {
                format!(
                    "has a reply for sequence {sequence}, outside the window that ends at {}",
                    row.highest_sequence
                )
            }
            Some(_) => continue,
        };
        violations.push(Violation::Client(*client, problem));
    }
}

fn request_ages_mirror_requests(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (_, id) in rows.requests.symmetric_difference(&rows.request_ages) {
        violations.push(Violation::Request(id.clone()));
    }
}

/// Each active run has the feedback group of its own job revision.
fn active_runs_have_their_feedback_group(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let wanted = rows.spec_of(run.job, active).and_then(|spec| spec.feedback_group());
        if active.feedback_to.as_ref() != wanted {
            let text =
                format!("its feedback goes to {:?}, but its job specifies {wanted:?}", active.feedback_to);
            violations.push(Violation::Run(*run, text));
        }
    }
}

/// Feedback exists only for finished runs and matches the run history while that is retained. The counters
/// account for every item.
fn feedback_matches_history_and_counters(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut retained = BTreeMap::<&NodeGroup, (u64, u64)>::new();
    for ((group, run), row) in &rows.feedback {
        let (pending, dead) = retained.entry(group).or_default();
        match row.state {
            FeedbackState::Pending { .. } => *pending += 1,
            FeedbackState::Dead { .. } => *dead += 1,
        }
        let agrees = rows.history.get(run).is_none_or(|history| {
            let same_end = (history.final_state, history.ended, history.planned())
                == (row.final_state, row.ended, row.due);
            same_end && (&history.result, &history.error) == (&row.result, &row.error)
        });
        if rows.active.contains_key(run) || !agrees {
            violations.push(Violation::Feedback(
                group.clone(),
                format!("run {run} is active or differs from its history row"),
            ));
        }
    }
    let groups: BTreeSet<&NodeGroup> = retained.keys().copied().chain(rows.feedback_groups.keys()).collect();
    for group in groups {
        let counts = rows.feedback_groups.get(group).copied().unwrap_or_default();
        let removed = counts.acknowledged + counts.dropped + counts.expired + counts.discarded;
        let is = retained.get(group).copied().unwrap_or_default();
        if (counts.pending, counts.dead) != is || counts.created != counts.pending + counts.dead + removed {
            violations.push(Violation::Feedback(
                group.clone(),
                format!(
                    "the counters {counts:?} do not add up or differ from the stored (pending, dead) \
             items {is:?}"
                ),
            ));
        }
    }
}

fn alarms_are_bounded_and_consistent(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut subjects = BTreeMap::<AlarmRule, usize>::new();
    for ((rule, subject), row) in &rows.alarms {
        *subjects.entry(*rule).or_default() += 1;
        let problem = match () {
            () if row.seen < row.raised => "it was seen before it was raised",
            () if row.recovered.is_some_and(|at| at < row.raised) => "it recovered before it was raised",
            () if row.notified.len() > ALARM_TARGETS_MAX + TARGETS_MAX => {
                "it records too many notified targets"
            }
            () if subjects[rule] > ALARM_SUBJECTS_MAX => "its rule has too many subjects",
            _ => continue,
        };
        violations.push(Violation::Alarm(*rule, subject.clone(), problem));
    }
}

fn indexes_mirror_rows(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut rebuilt = Indexes::default();
    for (run, row) in &rows.active {
        rebuilt.update(&Key::Active(*run), None, Some(&Row::Active(Arc::clone(row))));
    }
    for (job, row) in &rows.periodic {
        rebuilt.update(&Key::Periodic(*job), None, Some(&Row::Periodic(Arc::clone(row))));
    }
    for ((group, identity), row) in &rows.trackers {
        let key = Key::Tracker(group.clone(), identity.clone());
        rebuilt.update(&key, None, Some(&Row::Tracker(Arc::clone(row))));
    }
    for ((group, identity), labels) in &rows.labels {
        let key = Key::TrackerLabels(group.clone(), identity.clone());
        rebuilt.update(&key, None, Some(&Row::TrackerLabels(Arc::clone(labels))));
    }
    for ((group, run), row) in &rows.feedback {
        let key = Key::Feedback(group.clone(), *run);
        rebuilt.update(&key, None, Some(&Row::Feedback(Arc::clone(row))));
    }
    for (group, ended, run) in &rows.dead_runs {
        rebuilt.update(&Key::DeadRun(group.clone(), *ended, *run), None, Some(&Row::DeadRun));
    }
    for (group, hold) in &rows.paused {
        rebuilt.update(&Key::Paused(group.clone()), None, Some(&Row::Paused(Box::new(hold.clone()))));
    }
    for (id, row) in &rows.tokens {
        rebuilt.update(&Key::Token(id.clone()), None, Some(&Row::Token(row.clone())));
    }
    violations.extend(tables.indexes().differences(&rebuilt).into_iter().map(Violation::IndexDiffers));
    let mirrors = |(group, row): (&NodeGroup, &GroupRow)| {
        let from = (group.clone(), Timestamp::ZERO, RunId::default());
        let oldest = rows.finished.range(from..).next().filter(|(of, _, _)| of == group);
        tables.retained_runs.mirrors(group, row, oldest.map(|(_, ended, _)| *ended))
    };
    let is_counted = |(group, _, _): &(NodeGroup, Timestamp, RunId)| rows.groups.contains_key(group);
    if !(rows.groups.iter().all(mirrors) && rows.ended().all(is_counted)) {
        violations.push(Violation::IndexDiffers("retained runs"));
    }
}

fn ids_are_unique_and_applied(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let attempts = |attempts: &[super::schema::row::Attempt]| -> Vec<Position> {
        attempts.iter().map(|attempt| attempt.execution.0).collect()
    };
    let mut ids: Vec<Position> = Vec::new();
    ids.extend(rows.jobs.keys().map(|job| job.0));
    ids.extend(rows.trackers.values().map(|row| row.session.0));
    ids.extend(rows.clients.keys().map(|client| client.0));
    ids.extend(rows.job_log.keys().map(|(_, position)| *position));
    ids.extend(rows.node_events.keys());
    ids.extend(rows.alarms.values().map(|row| row.id.0));
    ids.extend(
        rows.active.values().filter_map(|active| active.execution()).map(|(execution, _)| execution.0),
    );
    ids.extend(rows.active.values().flat_map(|active| attempts(&active.attempts)));
    ids.extend(rows.history.values().flat_map(|row| attempts(&row.attempts)));
    ids.sort();
    violations
        .extend(ids.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| Violation::IdRepeats(pair[0])));
    let last = Position::new(tables.meta().id_base + tables.meta().applied, Position::ORDINAL_MAX);
    let future = ids.last().filter(|newest| **newest > last);
    violations.extend(future.map(|newest| Violation::IdFromTheFuture(*newest, last)));
}

/// Runs are purged but counters are not reset, so a counter may exceed the total of the remaining runs but
/// must never be below it.
fn counters_cover_retained_runs(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut shown = BTreeMap::<NodeGroup, GroupRow>::new();
    for (group, _, run) in rows.ended() {
        let Some(row) = rows.history.get(run) else { continue };
        let group = shown.entry(group.clone()).or_default();
        count_final_state(group, row.final_state);
        let has_steps = row.extension.workflow.is_some();
        group.exe_success += u64::from(row.final_state == FinalState::Succeeded && !has_steps);
        group.dispatched += u64::from(dispatched_executions(row.executions, &row.attempts, has_steps));
        group.retried += u64::from(row.retries);
        group.reclaimed += u64::from(row.reclaims);
    }
    for active in rows.active.values() {
        let group = shown.entry(active.node_group.clone()).or_default();
        let is_parent = active.parent_state().is_some();
        group.dispatched += u64::from(dispatched_executions(active.executions, &active.attempts, is_parent));
        group.retried += u64::from(active.retries);
        group.reclaimed += u64::from(active.reclaims);
    }
    for (name, shown) in shown {
        let counted = rows.groups.get(&name).copied().unwrap_or_default();
        let pairs = [
            ("dispatched", counted.dispatched, shown.dispatched),
            ("succeeded", counted.succeeded, shown.succeeded),
            ("failed", counted.failed, shown.failed),
            ("dead", counted.dead, shown.dead),
            ("cancelled", counted.cancelled, shown.cancelled),
            ("skipped", counted.skipped, shown.skipped),
            ("retried", counted.retried, shown.retried),
            ("reclaimed", counted.reclaimed, shown.reclaimed),
            ("executed with success", counted.exe_success, shown.exe_success),
        ];
        let below = pairs.into_iter().filter(|(_, counted, shown)| counted < shown);
        violations
            .extend(below.map(|(detail, is, shown)| Violation::Counter(name.clone(), detail, is, shown)));
    }
}

fn stats_rows_are_counted_and_aligned(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let (counted, are) = (tables.meta().stats_rows, rows.stats.len() as u64);
    if counted != are {
        violations.push(Violation::StatsRows(counted, are));
    }
    for (group, then) in &rows.sampled {
        let now = rows.groups.get(group).copied().unwrap_or_default();
        if now.since(then).plus(then) != now {
            violations.push(Violation::Sampled(group.clone()));
        }
    }
    let last = tables.meta().now + MINUTE;
    let report = rows.stats.iter().filter(|(minute, _)| *minute != minute_of(*minute) || *minute > last);
    violations.extend(report.map(|(_, key)| Violation::StatsMinute(format!("{key:?}"))));
}
