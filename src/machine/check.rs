//! The invariants that the tables must satisfy at every log index, one function per invariant. Tests check
//! them after each step, and the simulation at the end of each seed.
//!
//! The check reads every row into memory and is not for the hot path. It does not check that a session
//! executes at most as many runs as its concurrency, because a reconnecting TaskTracker may lower its
//! concurrency below its current executions. The model test checks that `Dispatch` respects the concurrency.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::Machine;
use super::alarm::AlarmRow;
use super::base::BaseError;
use super::finished;
use super::index::Indexes;
use super::job_log;
use super::key::Key;
use super::limits::{
    ALARM_SUBJECTS_MAX, ALARM_TARGETS_MAX, ATTEMPTS_KEPT, CLIENT_WINDOW, JOB_LINES_MAX, PLAN_AHEAD_MAX,
};
use super::queue::end::tally;
use super::row::{
    Attempt, AttemptEnd, BodyRow, ClientRow, Fate, FeedbackGroupRow, FeedbackRow, FeedbackState, GroupRow,
    Hold, JobRow, LedgerRow, LiveRun, LiveState, LogAgeRow, NodeEvent, NodeEventRow, NodeType, PeriodicRow,
    Rhythm, Row, TrackerRow,
};
use super::stats::{MINUTE, minute_of};
use super::tables::Tables;
use super::token::TokenRow;
use crate::domain::{
    AlarmRule, AlarmSubject, ClientId, Identity, JobId, NodeGroup, Position, RequestId, RunId, Schedule,
    SessionId, TaskId, Timestamp, TokenId,
};

/// A violated invariant, with a human-readable message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("row {0} belongs to a different table than its key")]
    MixedUp(String),
    #[error("index {0} differs from an index rebuilt from the rows")]
    IndexDiffers(&'static str),
    #[error("id {0} was assigned twice")]
    IdRepeats(Position),
    #[error("id {0} is greater than {1}, the last id of the applied entries")]
    IdFromTheFuture(Position, Position),
    #[error("run {0} is both active and finished")]
    LiveAndEnded(RunId),
    #[error("run {0}: {1}")]
    Run(RunId, String),
    #[error("job {0}: {1}")]
    Job(JobId, String),
    #[error("task {0}/{1}: {2}")]
    TaskKey(NodeGroup, TaskId, String),
    #[error("node group {0} counts {1} finished runs but retains {2}")]
    Kept(NodeGroup, u64, u64),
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
}

impl Machine {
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
    let mut found = Vec::new();
    let rows = Rows::read(tables, &mut found)?;
    let invariants = [
        runs_have_one_place,
        runs_add_up,
        executing_runs_are_on_a_known_session,
        jobs_are_alive_or_remembered,
        task_keys_point_at_jobs_and_back,
        periodic_rows_count_their_runs,
        bodies_are_used,
        what_is_suspended_rests,
        what_is_deleted_is_unknown,
        instants_are_settled_once_and_in_order,
        the_finished_index_mirrors_the_ledger,
        protected_runs_are_dead,
        queued_retries_follow_a_live_run,
        the_job_log_is_about_what_is_known,
        answers_lie_in_their_window,
        request_ages_mirror_requests,
        counters_hold_what_the_runs_show,
        alarms_are_few_and_in_order,
        feedback_is_of_ended_runs_and_adds_up,
        live_runs_know_who_wants_feedback,
    ];
    invariants.iter().for_each(|invariant| invariant(&rows, &mut found));
    indexes_mirror_rows(tables, &rows, &mut found);
    histories_add_up(tables, &rows, &mut found);
    ids_are_unique_and_past(tables, &rows, &mut found);
    series_are_counted_and_past(tables, &rows, &mut found);
    Ok(found)
}

/// Every row, by table.
#[derive(Default)]
struct Rows {
    jobs: BTreeMap<JobId, Arc<JobRow>>,
    bodies: BTreeMap<(JobId, u32), BodyRow>,
    task_keys: BTreeMap<(NodeGroup, TaskId), JobId>,
    live: BTreeMap<RunId, Arc<LiveRun>>,
    periodic: BTreeMap<JobId, Arc<PeriodicRow>>,
    ledger: BTreeMap<RunId, Arc<LedgerRow>>,
    finished: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    dead_runs: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    /// The size of each line.
    job_log: BTreeMap<(RunId, Position), u64>,
    trackers: BTreeMap<(NodeGroup, Identity), Arc<TrackerRow>>,
    groups: BTreeMap<NodeGroup, GroupRow>,
    clients: BTreeMap<ClientId, ClientRow>,
    answers: BTreeSet<(ClientId, u64)>,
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
}

impl Rows {
    fn read(tables: &Tables, found: &mut Vec<Violation>) -> Result<Rows, BaseError> {
        let mut rows = Rows::default();
        for row in tables.scan(Bound::Included(&Key::Mark(0)), &Key::end()) {
            let (key, row) = row?;
            if let Some(key) = rows.add(key, row) {
                found.push(Violation::MixedUp(format!("{key:?}")));
            }
        }
        Ok(rows)
    }

    /// Adds a row. Returns the key if the row belongs to a different table.
    fn add(&mut self, key: Key, row: Row) -> Option<Key> {
        match (key, row) {
            (Key::Mark(_), Row::Mark(_)) | (Key::Meta, Row::Meta(_)) => {}
            (Key::Job(job), Row::Job(row)) => drop(self.jobs.insert(job, row)),
            (Key::Body(job, revision), Row::Body(row)) => drop(self.bodies.insert((job, revision), row)),
            (Key::TaskKey(group, task), Row::TaskKey(row)) => {
                self.task_keys.insert((group, task), row);
            }
            (Key::Live(run), Row::Live(row)) => drop(self.live.insert(run, row)),
            (Key::Periodic(job), Row::Periodic(row)) => drop(self.periodic.insert(job, row)),
            (Key::Ledger(run), Row::Ledger(row)) => drop(self.ledger.insert(run, row)),
            (Key::Finished(group, at, first), Row::Finished(runs)) => {
                let runs = finished::runs_of(first, runs);
                self.finished.extend(runs.into_iter().map(|run| (group.clone(), at, run)));
            }
            (Key::DeadRun(group, at, run), Row::DeadRun) => {
                self.dead_runs.insert((group, at, run));
            }
            (Key::JobLog(run, position), Row::JobLog(row)) => {
                self.job_log.insert((run, position), job_log::cost(&row));
            }
            (Key::Tracker(group, who), Row::Tracker(row)) => drop(self.trackers.insert((group, who), row)),
            (Key::Group(group), Row::Group(row)) => drop(self.groups.insert(group, *row)),
            (Key::Client(client), Row::Client(row)) => drop(self.clients.insert(client, row)),
            (Key::Answer(client, sequence), Row::Answer(_)) => {
                self.answers.insert((client, sequence));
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
            (Key::Silence(..), Row::Silence(_)) => {}
            (key, _) => return Some(key),
        }
        None
    }

    fn live_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<LiveRun>)> {
        self.live.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    fn ledger_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<LedgerRow>)> {
        self.ledger.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    /// The entries of both tables that order finished runs by their end.
    fn ended(&self) -> impl Iterator<Item = &(NodeGroup, Timestamp, RunId)> {
        self.finished.iter().chain(&self.dead_runs)
    }

    fn is_alive(&self, job: JobId) -> bool {
        self.periodic.contains_key(&job) || self.live_of(job).next().is_some()
    }

    fn is_known(&self, run: RunId) -> bool {
        self.live.contains_key(&run) || self.ledger.contains_key(&run)
    }
}

/// A run is not both active and finished, its job exists, and its number was assigned. The type of an active
/// run already ensures that it has exactly one state.
fn runs_have_one_place(rows: &Rows, found: &mut Vec<Violation>) {
    for run in rows.live.keys().filter(|run| rows.ledger.contains_key(run)) {
        found.push(Violation::LiveAndEnded(*run));
    }
    for run in rows.live.keys().chain(rows.ledger.keys()) {
        let next = match (rows.periodic.get(&run.job), rows.jobs.get(&run.job)) {
            (Some(periodic), Some(_)) => periodic.next_number,
            (None, Some(job)) => job.next_number,
            (_, None) if rows.deleted.contains_key(&run.job) && rows.ledger.contains_key(run) => continue,
            (_, None) => {
                found.push(Violation::Run(*run, "its job is unknown".into()));
                continue;
            }
        };
        if run.number >= next {
            found.push(Violation::Run(*run, format!("its number has not been assigned yet; the next number is {next}")));
        }
    }
}

/// Returns the number of executions that did not end in a retry, a reclaim or an interruption. Interruptions
/// are counted from the retained attempts. If attempts may have been dropped, the result is capped at `cap`.
fn left(executions: u32, counted: u32, attempts: &[Attempt], most: i64) -> i64 {
    let interrupted = attempts.iter().filter(|attempt| attempt.end == AttemptEnd::Interrupted).count();
    let left = i64::from(executions) - i64::from(counted) - i64::try_from(interrupted).unwrap_or(i64::MAX);
    if attempts.len() < ATTEMPTS_KEPT { left } else { left.min(most) }
}

/// Each execution is the current one or ended in a retry, a reclaim or an interruption. A push that the
/// TaskTracker returned does not count.
fn runs_add_up(rows: &Rows, found: &mut Vec<Violation>) {
    for (run, live) in &rows.live {
        let current = u32::from(live.execution().is_some());
        let (executions, retries, reclaims) = (live.executions, live.retries, live.reclaims);
        let wanted = i64::from(current);
        if left(executions, retries + reclaims, &live.attempts, wanted) != wanted {
            let text = format!(
                "{executions} executions do not match {retries} retries, {reclaims} reclaims \
                 and {current} current"
            );
            found.push(Violation::Run(*run, text));
        }
        if live.stop.is_some() && current == 0 {
            found.push(Violation::Run(*run, "it was asked to stop but is waiting for another attempt".into()));
        }
        let ended = usize::try_from(live.executions - current.min(live.executions)).unwrap_or(usize::MAX);
        if live.attempts.len() != ended.min(ATTEMPTS_KEPT) {
            found.push(Violation::Run(*run, format!("{} of {ended} attempts are retained", live.attempts.len())));
        }
    }
    for (run, row) in &rows.ledger {
        let last = left(row.executions, row.retries + row.reclaims, &row.attempts, 1);
        if !(0..=1).contains(&last) {
            found.push(Violation::Run(*run, format!("{last} executions have no known end")));
        }
    }
}

fn executing_runs_are_on_a_known_session(rows: &Rows, found: &mut Vec<Violation>) {
    for (run, live) in &rows.live {
        let LiveState::Executing { execution, session, tracker, .. } = &live.state else { continue };
        let row = rows.trackers.get(&(live.node_group.clone(), tracker.clone()));
        if !row.is_some_and(|row| row.is_online() && row.session == *session) {
            let text = format!("execution {execution} is on {tracker}, which has no online session {session}");
            found.push(Violation::Run(*run, text));
        }
    }
    let mut sessions = BTreeMap::<SessionId, u32>::new();
    for row in rows.trackers.values() {
        *sessions.entry(row.session).or_default() += 1;
    }
    for (session, _) in sessions.into_iter().filter(|(_, count)| *count > 1) {
        found.push(Violation::IdRepeats(session.0));
    }
}

/// Every job is active or is reachable by retention, through a finished run or its own end marker. No job is
/// retained forever by accident.
fn jobs_are_alive_or_remembered(rows: &Rows, found: &mut Vec<Violation>) {
    let mut remembered: BTreeSet<JobId> = rows.ledger.keys().map(|run| run.job).collect();
    remembered.extend(rows.finished.iter().map(|(_, _, run)| run.job));
    for job in rows.jobs.keys() {
        if !rows.is_alive(*job) && !remembered.contains(job) {
            found.push(Violation::Job(*job, "it has finished, but retention will never purge it".into()));
        }
    }
    for job in rows.periodic.keys().filter(|job| !rows.jobs.contains_key(job)) {
        found.push(Violation::Job(*job, "it has a periodic row but no job row".into()));
    }
}

fn task_keys_point_at_jobs_and_back(rows: &Rows, found: &mut Vec<Violation>) {
    for ((group, task), id) in &rows.task_keys {
        let mut wrong = |what: &str| {
            let text = format!("job {id} {what}");
            found.push(Violation::TaskKey(group.clone(), task.clone(), text));
        };
        match rows.jobs.get(id) {
            None => wrong("holds the task key but does not exist"),
            Some(job) if (&job.spec.node_group, &job.spec.task_id) != (group, task) => {
                wrong("holds the task key but has a different node group or task id");
            }
            Some(_) => {}
        }
    }
    for (id, job) in rows.jobs.iter().filter(|(id, _)| rows.is_alive(**id)) {
        let key = rows.task_keys.get(&(job.spec.node_group.clone(), job.spec.task_id.clone()));
        if key != Some(id) {
            found.push(Violation::Job(*id, "it is active but does not hold its task key".into()));
        }
    }
}

fn periodic_rows_count_their_runs(rows: &Rows, found: &mut Vec<Violation>) {
    for id in rows.jobs.keys() {
        let counted = rows.live_of(*id).filter(|(_, live)| live.periodic).count();
        let all = rows.live_of(*id).count();
        let Some(periodic) = rows.periodic.get(id) else {
            let newest = rows.jobs[id].next_number.checked_sub(1);
            if rows.live_of(*id).any(|(run, _)| Some(run.number) != newest) {
                found.push(Violation::Job(*id, "it has no periodic row, but an older run is active".into()));
            }
            if counted > 0 || all > 1 {
                let text = format!("it has no periodic row, but {all} active runs, {counted} of them periodic");
                found.push(Violation::Job(*id, text));
            }
            continue;
        };
        if (counted, all) != (periodic.live as usize, periodic.live as usize) {
            let text = format!("its periodic row counts {} active runs, but it has {all}, {counted} of them periodic", periodic.live);
            found.push(Violation::Job(*id, text));
        }
        if periodic.live == 0 && periodic.is_exhausted() {
            found.push(Violation::Job(*id, "it has no occurrences left but has not finished".into()));
        }
        let job = rows.jobs.get(id);
        if job.is_some_and(|job| job.schedule_revision != periodic.revision) {
            found.push(Violation::Job(*id, "its periodic row follows an outdated schedule".into()));
        }
        if job.is_some_and(|job| job.spec.node_group != periodic.node_group) {
            found.push(Violation::Job(*id, "its periodic row has a different node group".into()));
        }
        rhythm_is_in_order(*id, periodic, found);
    }
}

fn rhythm_is_in_order(id: JobId, row: &PeriodicRow, found: &mut Vec<Violation>) {
    let problem = match &row.rhythm {
        Rhythm::Planned { ahead, ended, stalled } => {
            let instants: Vec<Timestamp> =
                std::iter::once(row.settled).chain(ahead.iter().copied()).collect();
            match () {
                () if instants.windows(2).any(|pair| pair[0] >= pair[1]) => "its look-ahead is out of order",
                () if ahead.len() > PLAN_AHEAD_MAX => "its look-ahead is too long",
                () if *ended && *stalled => "its plan is stalled although the schedule has ended",
                () => return,
            }
        }
        Rhythm::Grid { next, .. } if *next < row.settled => "its next occurrence is already settled",
        Rhythm::Grid { .. } | Rhythm::Stopped { .. } => return,
    };
    found.push(Violation::Job(id, problem.into()));
}

fn bodies_are_used(rows: &Rows, found: &mut Vec<Violation>) {
    let mut users = BTreeMap::<(JobId, u32), u32>::new();
    for (run, live) in &rows.live {
        let newest = rows.jobs.get(&run.job).map_or(0, |job| job.revision);
        let is_newest = live.revision == newest;
        if live.revision > newest || live.superseded && is_newest {
            let text = format!("it runs revision {}, but the newest is {newest}", live.revision);
            found.push(Violation::Run(*run, text));
        }
        if !is_newest && live.execution().is_none() {
            found.push(Violation::Run(*run, "it is waiting for an attempt but has an old revision".into()));
        }
        if !is_newest {
            *users.entry((run.job, live.revision)).or_default() += 1;
        }
    }
    let kept: BTreeMap<_, _> = rows.bodies.iter().map(|(of, body)| (*of, body.users)).collect();
    for of in users.keys().chain(kept.keys()).filter(|of| users.get(of) != kept.get(of)) {
        let text = format!("revision {} is used by {:?} runs, but its row counts {:?}", of.1, users.get(of), kept.get(of));
        found.push(Violation::Job(of.0, text));
    }
}

/// A suspended job has no waiting or ready runs and no planned occurrences, except for runs requested
/// manually since the suspension.
fn what_is_suspended_rests(rows: &Rows, found: &mut Vec<Violation>) {
    for (id, job) in &rows.jobs {
        let suspended = job.suspended.is_some();
        if suspended && !rows.is_alive(*id) {
            found.push(Violation::Job(*id, "it has finished but is suspended".into()));
        }
        if let Some(row) = rows.periodic.get(id) {
            if row.suspended != suspended {
                found.push(Violation::Job(*id, "its periodic row and its job row disagree about the suspension".into()));
            }
            let planned = matches!(&row.rhythm, Rhythm::Planned { ahead, .. } if !ahead.is_empty());
            if planned && (suspended || row.resumed.is_some()) {
                found.push(Violation::Job(*id, "it was suspended but has planned occurrences".into()));
            }
        }
        for (run, live) in rows.live_of(*id) {
            let rests = matches!(live.state, LiveState::Suspended { .. });
            if rests && (!suspended || live.periodic || live.despite_suspend) {
                found.push(Violation::Run(*run, "it is suspended without a reason".into()));
            }
            if suspended && !rests && live.execution().is_none() && !live.despite_suspend {
                found.push(Violation::Run(*run, "its job is suspended, but it can be dispatched".into()));
            }
        }
    }
}

fn what_is_deleted_is_unknown(rows: &Rows, found: &mut Vec<Violation>) {
    for job in rows.deleted.keys() {
        if rows.jobs.contains_key(job) || rows.is_alive(*job) {
            found.push(Violation::Job(*job, "it was deleted but still exists".into()));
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
fn settled_of(rows: &Rows, job: JobId) -> Vec<Settled> {
    let live = rows.live_of(job).filter(|(_, live)| !live.by_hand).map(|(run, live)| Settled {
        number: run.number,
        revision: live.schedule_revision,
        first: live.due,
        last: live.due,
        count: 1,
    });
    let ended = rows.ledger_of(job).filter(|(_, row)| !row.by_hand).map(|(run, row)| {
        let (last, count) = match row.fate {
            Fate::Skipped { last, count, .. } => (last, count),
            Fate::Succeeded | Fate::Failed | Fate::Dead | Fate::Cancelled => (row.due, 1),
        };
        Settled { number: run.number, revision: row.schedule_revision, first: row.due, last, count }
    });
    let mut settled: Vec<Settled> = live.chain(ended).collect();
    settled.sort_by_key(|settled| settled.number);
    settled
}

/// No occurrence has two final states, none is settled before an earlier one, and a repeat schedule has no
/// gaps.
fn instants_are_settled_once_and_in_order(rows: &Rows, found: &mut Vec<Violation>) {
    for (id, job) in &rows.jobs {
        let settled = settled_of(rows, *id);
        for pair in settled.windows(2) {
            let [a, b] = pair else { continue };
            if (a.revision, a.last) >= (b.revision, b.first) {
                let text = format!("occurrence {} of run {} was already settled", b.first, b.number);
                found.push(Violation::Job(*id, text));
            }
        }
        if let Some(row) = rows.periodic.get(id)
            && let Some(last) = settled.last().filter(|last| last.revision == row.revision)
            && are_by_hand(rows, *id, last.number + 1..row.next_number)
            && last.last != row.settled
        {
            let text = format!("it is settled up to {}, but its last occurrence is at {}", row.settled, last.last);
            found.push(Violation::Job(*id, text));
        }
        grid_has_no_hole(*id, job, &settled, rows, found);
    }
}

/// Whether all of these run numbers are manual runs. If so, the occurrences on either side are adjacent, with
/// none purged between them.
fn are_by_hand(rows: &Rows, job: JobId, mut numbers: std::ops::Range<u64>) -> bool {
    numbers.all(|number| {
        let run = RunId { job, number };
        let live = rows.live.get(&run).is_some_and(|live| live.by_hand);
        live || rows.ledger.get(&run).is_some_and(|row| row.by_hand)
    })
}

fn grid_has_no_hole(id: JobId, job: &JobRow, settled: &[Settled], rows: &Rows, found: &mut Vec<Violation>) {
    let Schedule::Repeat(repeat) = &job.spec.schedule else { return };
    let newest: Vec<&Settled> = settled.iter().filter(|one| one.revision == job.schedule_revision).collect();
    for one in &newest {
        let steps = one.last.since(one.first).get() / repeat.interval.get().max(1);
        if steps + 1 != one.count {
            let text =
                format!("the range of run {} has {} occurrences, not {}", one.number, steps + 1, one.count);
            found.push(Violation::Job(id, text));
        }
    }
    for pair in newest.windows(2) {
        let [a, b] = pair else { continue };
        let adjacent = are_by_hand(rows, id, a.number + 1..b.number);
        if adjacent && a.last + repeat.interval != b.first {
            found.push(Violation::Job(
                id,
                format!("an occurrence between {} and {} has no final state", a.last, b.first),
            ));
        }
    }
    if let (Some(last), Some(row)) = (newest.last(), rows.periodic.get(&id))
        && are_by_hand(rows, id, last.number + 1..row.next_number)
        && let Rhythm::Grid { next, .. } = &row.rhythm
        && last.last + repeat.interval != *next
    {
        found.push(Violation::Job(id, format!("the occurrence after {} is {next}, which does not match the interval", last.last)));
    }
}

/// The index of finished runs has one entry per history row, in the node group in which the run finished. An
/// entry with the maximum run number stands for the end of the job itself.
fn the_finished_index_mirrors_the_ledger(rows: &Rows, found: &mut Vec<Violation>) {
    let mut kept = BTreeMap::<NodeGroup, u64>::new();
    let mut expected = BTreeSet::new();
    for (run, row) in &rows.ledger {
        if rows.jobs.contains_key(&run.job) || rows.deleted.contains_key(&run.job) {
            expected.insert((row.ended, *run));
        }
    }
    let mut actual = BTreeSet::new();
    for (group, ended, run) in rows.ended().filter(|(_, _, run)| !run.is_whole()) {
        *kept.entry(group.clone()).or_default() += 1;
        if !actual.insert((*ended, *run)) {
            found.push(Violation::Run(*run, "it is in the index of finished runs twice".into()));
        }
    }
    for (group, at, end) in rows.finished.iter().filter(|(_, _, run)| run.is_whole()) {
        let marked = rows.jobs.get(&end.job).and_then(|job| job.end_marked.as_ref());
        if marked != Some(&(group.clone(), *at)) {
            found.push(Violation::Job(end.job, format!("its job row lacks the end marker at {at}")));
        }
    }
    for (_, run) in expected.symmetric_difference(&actual) {
        found.push(Violation::Run(*run, "the index of finished runs and the run history differ".into()));
    }
    for (group, row) in &rows.groups {
        let is = kept.get(group).copied().unwrap_or_default();
        if row.kept != is {
            found.push(Violation::Kept(group.clone(), row.kept, is));
        }
    }
}

fn protected_runs_are_dead(rows: &Rows, found: &mut Vec<Violation>) {
    for (_, _, run) in &rows.dead_runs {
        if rows.ledger.get(run).is_none_or(|row| row.fate != Fate::Dead || row.extension.dismissed) {
            found.push(Violation::Run(
                *run,
                "it is in the dead-run table but is dismissed or not dead".into(),
            ));
        }
    }
}

/// Only the end of an earlier run starts a queued retry.
fn queued_retries_follow_a_live_run(rows: &Rows, found: &mut Vec<Violation>) {
    for (run, _) in rows.live.iter().filter(|(_, live)| live.is_queued()) {
        if rows.live_of(run.job).next().is_some_and(|(first, _)| first == run) {
            found.push(Violation::Run(*run, "it is queued, but no earlier run of its job is active".into()));
        }
    }
}

fn the_job_log_is_about_what_is_known(rows: &Rows, found: &mut Vec<Violation>) {
    let (of_jobs, of_runs): (Vec<_>, Vec<_>) =
        rows.job_log.keys().copied().partition(|(run, _)| run.is_whole());
    let mut lines = BTreeMap::<JobId, usize>::new();
    of_jobs.iter().for_each(|(run, _)| *lines.entry(run.job).or_default() += 1);
    for (job, lines) in lines {
        match rows.jobs.contains_key(&job) || rows.deleted.contains_key(&job) {
            true if lines <= JOB_LINES_MAX => {}
            true => found.push(Violation::Job(job, format!("its log has {lines} lines about itself"))),
            false => found.push(Violation::Job(job, format!("it does not exist but has {lines} log lines"))),
        }
    }
    for (run, position) in of_runs.into_iter().filter(|(run, _)| !rows.is_known(*run)) {
        found.push(Violation::Run(run, format!("it does not exist but has the log line {position}")));
    }
}

/// The audit log has no gaps. Every stored job log line has a retention record. The counters of job log bytes
/// and node events are correct. The events of each node alternate between connected and disconnected.
fn histories_add_up(tables: &Tables, rows: &Rows, found: &mut Vec<Violation>) {
    for (run, position) in rows.job_log.keys() {
        let at_most = rows.log_ages.range(..=(*position, *run)).rev();
        let age = at_most.into_iter().find(|((_, of), _)| of == run);
        if age.is_none_or(|(_, age)| age.last < *position) {
            found.push(Violation::Run(*run, format!("its log line {position} has no retention record")));
        }
    }
    let bytes: u64 = rows.job_log.values().sum();
    if bytes != tables.meta().job_log_bytes {
        found.push(Violation::History("job log", tables.meta().job_log_bytes, bytes));
    }
    let events = rows.node_events.len() as u64;
    if events != tables.meta().node_events {
        found.push(Violation::History("nodes", tables.meta().node_events, events));
    }
    let span = tables.meta().audit;
    if !rows.audit.keys().copied().eq(span.first..span.next) {
        found.push(Violation::History("audit", span.count(), rows.audit.len() as u64));
    }
    let mut last = BTreeMap::<(NodeType, &Option<NodeGroup>, &Identity), &NodeEventRow>::new();
    for event in rows.node_events.values() {
        let node = (event.node_type, &event.node_group, &event.identity);
        let before = last.insert(node, event);
        if before
            .is_some_and(|before| (before.event == NodeEvent::Online) == (event.event == NodeEvent::Online))
        {
            found.push(Violation::NodeHistory(event.identity.clone(), event.at));
        }
    }
}

fn answers_lie_in_their_window(rows: &Rows, found: &mut Vec<Violation>) {
    for (client, sequence) in &rows.answers {
        let problem = match rows.clients.get(client) {
            None => "has stored replies but does not exist".into(),
            Some(row) if *sequence > row.high => format!("has a reply for sequence {sequence}, but its highest sequence is {}", row.high),
            Some(row) if row.high - sequence >= CLIENT_WINDOW => {
                format!("has a reply for sequence {sequence}, outside the window that ends at {}", row.high)
            }
            Some(_) => continue,
        };
        found.push(Violation::Client(*client, problem));
    }
}

fn request_ages_mirror_requests(rows: &Rows, found: &mut Vec<Violation>) {
    for (_, id) in rows.requests.symmetric_difference(&rows.request_ages) {
        found.push(Violation::Request(id.clone()));
    }
}

/// Each active run has the feedback group of its own job revision.
fn live_runs_know_who_wants_feedback(rows: &Rows, found: &mut Vec<Violation>) {
    for (run, live) in &rows.live {
        let newest = rows.jobs.get(&run.job).filter(|job| job.revision == live.revision).map(|job| &job.spec);
        let old = rows.bodies.get(&(run.job, live.revision)).map(|body| &body.spec);
        let wanted = newest.or(old).and_then(|spec| spec.feedback_group());
        if live.feedback_to.as_ref() != wanted {
            let text = format!("its feedback goes to {:?}, but its job specifies {wanted:?}", live.feedback_to);
            found.push(Violation::Run(*run, text));
        }
    }
}

/// Feedback exists only for finished runs and matches the run history while that is retained. The counters
/// account for every item.
fn feedback_is_of_ended_runs_and_adds_up(rows: &Rows, found: &mut Vec<Violation>) {
    let mut kept = BTreeMap::<&NodeGroup, (u64, u64)>::new();
    for ((group, run), row) in &rows.feedback {
        let (pending, dead) = kept.entry(group).or_default();
        match row.state {
            FeedbackState::Pending { .. } => *pending += 1,
            FeedbackState::Dead { .. } => *dead += 1,
        }
        let agrees = rows.ledger.get(run).is_none_or(|ledger| {
            let same_end = (ledger.fate, ledger.ended, ledger.planned()) == (row.fate, row.ended, row.due);
            same_end && (&ledger.result, &ledger.error) == (&row.result, &row.error)
        });
        if rows.live.contains_key(run) || !agrees {
            found.push(Violation::Feedback(group.clone(), format!("run {run} is active or differs from its history row")));
        }
    }
    let groups: BTreeSet<&NodeGroup> = kept.keys().copied().chain(rows.feedback_groups.keys()).collect();
    for group in groups {
        let counts = rows.feedback_groups.get(group).copied().unwrap_or_default();
        let gone = counts.heard + counts.dropped + counts.expired + counts.discarded;
        let is = kept.get(group).copied().unwrap_or_default();
        if (counts.pending, counts.dead) != is || counts.made != counts.pending + counts.dead + gone {
            found.push(Violation::Feedback(group.clone(), format!("the counters {counts:?} do not add up or differ from the stored (pending, dead) \
             items {is:?}")));
        }
    }
}

fn alarms_are_few_and_in_order(rows: &Rows, found: &mut Vec<Violation>) {
    let mut subjects = BTreeMap::<AlarmRule, usize>::new();
    for ((rule, subject), row) in &rows.alarms {
        *subjects.entry(*rule).or_default() += 1;
        let problem = match () {
            () if row.seen < row.raised => "it was seen before it was raised",
            () if row.recovered.is_some_and(|at| at < row.raised) => "it recovered before it was raised",
            () if row.told.len() > ALARM_TARGETS_MAX => "it records too many notified targets",
            () if subjects[rule] > ALARM_SUBJECTS_MAX => "its rule has too many subjects",
            _ => continue,
        };
        found.push(Violation::Alarm(*rule, subject.clone(), problem));
    }
}

fn indexes_mirror_rows(tables: &Tables, rows: &Rows, found: &mut Vec<Violation>) {
    let mut rebuilt = Indexes::default();
    for (run, row) in &rows.live {
        rebuilt.update(&Key::Live(*run), None, Some(&Row::Live(Arc::clone(row))));
    }
    for (job, row) in &rows.periodic {
        rebuilt.update(&Key::Periodic(*job), None, Some(&Row::Periodic(Arc::clone(row))));
    }
    for ((group, who), row) in &rows.trackers {
        let key = Key::Tracker(group.clone(), who.clone());
        rebuilt.update(&key, None, Some(&Row::Tracker(Arc::clone(row))));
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
    found.extend(tables.indexes().differences(&rebuilt).into_iter().map(Violation::IndexDiffers));
    let mirrors = |(group, row): (&NodeGroup, &GroupRow)| {
        let from = (group.clone(), Timestamp::ZERO, RunId::default());
        let oldest = rows.finished.range(from..).next().filter(|(of, _, _)| of == group);
        tables.kept_runs.mirrors(group, row, oldest.map(|(_, ended, _)| *ended))
    };
    let is_counted = |(group, _, _): &(NodeGroup, Timestamp, RunId)| rows.groups.contains_key(group);
    if !(rows.groups.iter().all(mirrors) && rows.ended().all(is_counted)) {
        found.push(Violation::IndexDiffers("retained runs"));
    }
}

fn ids_are_unique_and_past(tables: &Tables, rows: &Rows, found: &mut Vec<Violation>) {
    let attempts = |attempts: &[super::row::Attempt]| -> Vec<Position> {
        attempts.iter().map(|attempt| attempt.execution.0).collect()
    };
    let mut ids: Vec<Position> = Vec::new();
    ids.extend(rows.jobs.keys().map(|job| job.0));
    ids.extend(rows.trackers.values().map(|row| row.session.0));
    ids.extend(rows.clients.keys().map(|client| client.0));
    ids.extend(rows.job_log.keys().map(|(_, position)| *position));
    ids.extend(rows.node_events.keys());
    ids.extend(rows.alarms.values().map(|row| row.id.0));
    ids.extend(rows.live.values().filter_map(|live| live.execution()).map(|(execution, _)| execution.0));
    ids.extend(rows.live.values().flat_map(|live| attempts(&live.attempts)));
    ids.extend(rows.ledger.values().flat_map(|row| attempts(&row.attempts)));
    ids.sort();
    found.extend(ids.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| Violation::IdRepeats(pair[0])));
    let last = Position::new(tables.meta().id_base + tables.meta().applied, Position::ORDINAL_MAX);
    let future = ids.last().filter(|newest| **newest > last);
    found.extend(future.map(|newest| Violation::IdFromTheFuture(*newest, last)));
}

/// Runs are purged but counters are not reset, so a counter may exceed the total of the remaining runs but
/// must never be below it.
fn counters_hold_what_the_runs_show(rows: &Rows, found: &mut Vec<Violation>) {
    let mut shown = BTreeMap::<NodeGroup, GroupRow>::new();
    for (group, _, run) in rows.ended() {
        let Some(row) = rows.ledger.get(run) else { continue };
        let group = shown.entry(group.clone()).or_default();
        tally(group, row.fate);
        group.dispatched += u64::from(row.executions);
        group.retried += u64::from(row.retries);
        group.reclaimed += u64::from(row.reclaims);
    }
    for live in rows.live.values() {
        let group = shown.entry(live.node_group.clone()).or_default();
        group.dispatched += u64::from(live.executions);
        group.retried += u64::from(live.retries);
        group.reclaimed += u64::from(live.reclaims);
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
            ("executed with success", counted.exe_success, shown.succeeded),
        ];
        let below = pairs.into_iter().filter(|(_, counted, shown)| counted < shown);
        found.extend(below.map(|(what, is, shown)| Violation::Counter(name.clone(), what, is, shown)));
    }
}

fn series_are_counted_and_past(tables: &Tables, rows: &Rows, found: &mut Vec<Violation>) {
    let (counted, are) = (tables.meta().stats_rows, rows.stats.len() as u64);
    if counted != are {
        found.push(Violation::StatsRows(counted, are));
    }
    for (group, then) in &rows.sampled {
        let now = rows.groups.get(group).copied().unwrap_or_default();
        if now.since(then).plus(then) != now {
            found.push(Violation::Sampled(group.clone()));
        }
    }
    let last = tables.meta().now + MINUTE;
    let wrong = rows.stats.iter().filter(|(minute, _)| *minute != minute_of(*minute) || *minute > last);
    found.extend(wrong.map(|(_, key)| Violation::StatsMinute(format!("{key:?}"))));
}
