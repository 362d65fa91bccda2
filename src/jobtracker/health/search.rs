//! Searches many jobs for problems, and merges those that have one cause.
//!
//! The indexes name the runs that can be stuck and the schedules that may have a problem, so the cost of a complete search
//! grows neither with the backlog nor with the healthy schedules. The leader's monitor adds jobs a page at a time instead.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use raftsman_domain::{AlarmRule, AlarmSubject, JobId, NodeGroup, RunId, Scope, Timestamp};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, PeriodicRow, Row};
use raftsman_state_machine::{BaseError, Key, ReadRows};

use super::failure_rows::CountedFailures;
use super::{Condition, Health, OpenFailure, Problem, ProblemCode, read_indexes};

/// How many classes of ready runs, and how many halted and tripped keys, one search examines.
const CLASSES_MAX: usize = 5_000;
/// How many running workflows and executions a complete search examines.
const IN_FLIGHT_MAX: usize = 2_000;
/// How many suspect schedules and active runs a complete search examines.
const SCANNED_MAX: usize = 10_000;
/// How many one-shot jobs with a hold or a time limit a complete search looks up.
const WATCHED_MAX: usize = 5_000;

/// The result of a search.
#[derive(Debug, Default)]
pub struct Found {
    /// The most urgent first, and among equals the oldest. Each stands for all runs with its cause.
    pub problems: Vec<Problem>,
    /// The jobs that were examined as a whole and have a problem other than a failure or a late start.
    pub jobs: BTreeSet<JobId>,
    /// The paused jobs that have a `no_success_for`, each with the time at which it would end if it started now.
    pub grace: Vec<(JobId, Timestamp)>,
    /// The number of open failures. Only a complete search counts them.
    pub open_failures: u64,
    /// Whether a limit has kept older failures from being counted.
    pub has_uncounted_failures: bool,
    /// Whether a limit has left candidates unexamined that no later page is going to cover.
    pub is_incomplete: bool,
}

/// The problems with one cause.
struct Merged {
    first: Problem,
    /// The runs that the indexes count. They may include the runs that were found one by one.
    indexed: u64,
    found: u64,
    /// For open failures, which of them `indexed` counts.
    counted: Option<CountedFailures>,
}

/// Unknown outcomes stay apart from other failures with their error, because they must not be retried with those.
fn key_of_failures(group: &str, outcome_unknown: bool) -> String {
    format!("{group} {outcome_unknown}")
}

/// A search in progress.
#[expect(missing_debug_implementations, reason = "it borrows a closure")]
pub struct Search<'a> {
    health: &'a Health<'a>,
    scope: &'a Scope,
    examined: BTreeSet<JobId>,
    causes: BTreeMap<String, Merged>,
    found: Found,
}

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl<'a> Search<'a> {
    pub fn new(health: &'a Health<'a>, scope: &'a Scope) -> Search<'a> {
        Search { health, scope, examined: BTreeSet::new(), causes: BTreeMap::new(), found: Found::default() }
    }

    /// Examines everything that may have a problem. If it reaches a limit, the result says so.
    pub fn complete(mut self) -> Result<Found, BaseError> {
        self.add_ready_runs()?;
        let (workflows, executing): (Vec<RunId>, Vec<RunId>) = read_indexes(self.health.indexes, |indexes| {
            let in_scope = |group: &&NodeGroup| self.scope.has_group(group);
            let parents = indexes.workflows().parents().iter().filter(|(group, _)| in_scope(group));
            (
                parents.flat_map(|(_, runs)| runs).take(IN_FLIGHT_MAX + 1).copied().collect(),
                indexes.executing_after(None).take(IN_FLIGHT_MAX + 1).map(|(_, run)| run).collect(),
            )
        });
        self.found.is_incomplete |= workflows.len() > IN_FLIGHT_MAX;
        let has_further_executions = executing.len() > IN_FLIGHT_MAX;
        self.add_suspect_schedules()?;
        for run in [workflows, executing].concat() {
            self.add_job(run.job)?;
        }
        let has_further_watched = !self.add_watched_jobs()?;
        // Without routes, this scan finds nothing but watched jobs.
        let has_unscanned = (has_further_watched || self.health.has_own_routes())
            && self.add_waiting_runs(None, SCANNED_MAX)?.is_some();
        self.found.is_incomplete |= has_further_watched && (has_unscanned || has_further_executions);
        let mut raised = BTreeSet::new();
        for rule in AlarmRule::about_jobs() {
            let (from, to) = Key::alarms_of(rule);
            for row in self.health.rows.scan(Bound::Included(&from), &to) {
                if let (Key::Alarm(_, subject), Row::Alarm(alarm)) = row?
                    && let Some(job) = alarm.extension.job.as_deref().filter(|_| alarm.is_raised())
                {
                    self.add_job(job.job)?;
                    raised.insert((rule, subject));
                }
            }
        }
        self.found.is_incomplete |= has_unscanned && self.has_alarm_for_unnamed_jobs(&raised);
        self.add_open_failures()?;
        Ok(self.finish())
    }

    /// Examines the schedules that may have a problem, starting with those that likely have one.
    fn add_suspect_schedules(&mut self) -> Result<(), BaseError> {
        let mut suspects = self.health.suspect_schedules(|group| self.scope.has_group(group));
        suspects.sort_by_key(|(_, suspicion)| Reverse(*suspicion));
        self.found.is_incomplete |= suspects.len() > SCANNED_MAX;
        for (id, _) in suspects.into_iter().take(SCANNED_MAX) {
            if let Some(periodic) = self.health.rows.periodic(id)? {
                self.examine(id, Some(&periodic))?;
            }
        }
        Ok(())
    }

    /// Examines the active one-shot jobs that are held or have a time limit. Returns whether it has reached all of them.
    fn add_watched_jobs(&mut self) -> Result<bool, BaseError> {
        let rows = self.health.rows;
        let Some(mut jobs) = rows.watched_jobs() else { return Ok(false) };
        for id in jobs.by_ref().take(WATCHED_MAX) {
            let Some(job) = rows.job(id)? else { continue };
            let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
            if rows.active_run(last)?.is_some_and(|live| self.has_waited(&live)) {
                self.add_job(id)?;
            }
        }
        Ok(jobs.next().is_none())
    }

    fn has_waited(&self, live: &ActiveRun) -> bool {
        live.due < self.health.now || matches!(live.state, ActiveState::Suspended { .. })
    }

    /// Whether a raised alarm stands for several entries of the list. It names only one of their jobs, so only a scan finds the others.
    fn has_alarm_for_unnamed_jobs(&self, raised: &BTreeSet<(AlarmRule, AlarmSubject)>) -> bool {
        let is_in_summary = |problem: &Problem| {
            let summary = problem.summary_subject();
            summary != problem.subject() && problem.rule.is_some_and(|rule| raised.contains(&(rule, summary)))
        };
        // The index of workflows names every approval.
        let mut scanned =
            self.causes.values().map(|cause| &cause.first).filter(|it| it.condition != Condition::Approval);
        raised.iter().any(|(_, subject)| subject.as_str() == AlarmJob::OVERFLOW_SUBJECT)
            || scanned.any(is_in_summary)
    }

    /// Counts the open failures by job and cause. The oldest one is named, unless it belongs to a failing schedule.
    fn add_open_failures(&mut self) -> Result<(), BaseError> {
        let open = self.health.open_failures(self.scope)?;
        self.found.is_incomplete |= open.is_incomplete;
        self.found.has_uncounted_failures = open.is_incomplete;
        open.edited.iter().try_for_each(|run| self.add_job(run.job))?;
        let mut groups = BTreeMap::<(&str, bool), Vec<&OpenFailure>>::new();
        for failure in open.runs.iter().filter(|failure| !failure.is_retrying) {
            groups.entry((&failure.group, failure.outcome_unknown)).or_default().push(failure);
            self.found.open_failures += 1;
        }
        for ((group, outcome_unknown), mut failures) in groups {
            failures.sort_by_key(|failure| (failure.ended, failure.run));
            let key = key_of_failures(group, outcome_unknown);
            if !self.causes.get(&key).is_some_and(|known| known.first.spec.is_periodic())
                && let Some(oldest) = failures.first()
                && let Some(problem) = self.health.listed_failure(oldest)?
            {
                self.add(problem, None);
            }
            if let Some(cause) = self.causes.get_mut(&key) {
                (cause.indexed, cause.found) = (failures.len() as u64, 0);
                cause.counted = CountedFailures::of(&failures, cause.first.run, open.is_incomplete);
                if cause.first.condition == Condition::FailedEarlier
                    && !outcome_unknown
                    && let Some(newest) = failures.last()
                    && self.health.has_succeeded_since(newest)?
                {
                    cause.first.recovered_after = Some(newest.ended);
                }
            }
        }
        Ok(())
    }

    /// Examines one run of each class of ready runs, and the halted and tripped keys.
    pub fn add_ready_runs(&mut self) -> Result<(), BaseError> {
        let (classes, halted) = read_indexes(self.health.indexes, |indexes| {
            let halted = indexes.halted_keys().take(CLASSES_MAX + 1);
            (Vec::from_iter(indexes.ready_classes().take(CLASSES_MAX + 1)), Vec::from_iter(halted))
        });
        self.found.is_incomplete |= classes.len().max(halted.len()) > CLASSES_MAX;
        for class in classes {
            if let Some(problem) = self.health.obstacle(class.first)? {
                self.add(problem, Some(class.runs as u64));
            }
        }
        for key in &halted {
            self.add(self.health.halt(key)?, Some(0));
        }
        let tripped: Vec<_> = read_indexes(self.health.indexes, |indexes| {
            indexes.gates().tripped_keys().take(CLASSES_MAX + 1).collect()
        });
        self.found.is_incomplete |= tripped.len() > CLASSES_MAX;
        for key in &tripped {
            self.add(self.health.trip(key)?, Some(key.ready_runs + key.unlisted_runs));
        }
        Ok(())
    }

    /// Examines a job with its runs and their descendants. A child is left to the examination of its root.
    pub fn add_job(&mut self, id: JobId) -> Result<(), BaseError> {
        self.examine(id, None)
    }

    /// Examines a page of periodic jobs. Returns the last one if the page is full.
    pub fn add_periodic_jobs(
        &mut self,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<Option<JobId>, BaseError> {
        // No job has the id zero, because log indexes start at one.
        let (from, to) =
            (Key::Periodic(after.unwrap_or(JobId::from_u64(0))), Key::Periodic(JobId::from_u64(u64::MAX)));
        let mut last = None;
        for (count, row) in self.health.rows.scan(Bound::Excluded(&from), &to).take(limit).enumerate() {
            let (Key::Periodic(id), Row::Periodic(periodic)) = row? else { continue };
            if self.scope.has_group(&periodic.node_group) {
                self.examine(id, Some(&periodic))?;
            }
            last = (count + 1 == limit).then_some(id);
        }
        Ok(last)
    }

    /// Examines the one-shot jobs that are held, may have missed a deadline or have their own route, among a page of active
    /// runs. Returns the last run if the page is full.
    pub fn add_waiting_runs(
        &mut self,
        after: Option<RunId>,
        limit: usize,
    ) -> Result<Option<RunId>, BaseError> {
        let (rows, mut last) = (self.health.rows, None);
        let mut audiences = BTreeSet::new();
        for (count, row) in rows.scan_active(after.unwrap_or_default()).take(limit).enumerate() {
            let (Key::Active(run), Row::Active(live)) = row? else { continue };
            if self.has_waited(&live)
                && !live.periodic
                && live.extension.child.is_none()
                && let Some(job) = rows.job(run.job)?
            {
                // The first run of a queue stands for the others, but its alarm may go to other targets.
                let is_first_of_audience = matches!(live.state, ActiveState::Ready { .. })
                    && self.health.has_own_route(&job.spec)
                    && audiences.insert((
                        live.node_group.clone(),
                        live.kind.clone(),
                        job.spec.extension.owner.clone(),
                        self.health.routed_tags(&job.spec),
                    ));
                if is_first_of_audience || job.is_held() || job.spec.extension.finish_within.is_some() {
                    self.add_job(run.job)?;
                }
            }
            last = (count + 1 == limit).then_some(run);
        }
        Ok(last)
    }

    /// Examines the jobs with a pending edit among a page of the dead-run table, which holds every run that has one. Returns the
    /// last key if the page is full.
    pub fn add_pending_edits(&mut self, after: Option<&Key>, limit: usize) -> Result<Option<Key>, BaseError> {
        let (rows, (first, end), mut last) = (self.health.rows, Key::dead_runs(), None);
        let from = after.map_or(Bound::Included(&first), Bound::Excluded);
        for (count, row) in rows.scan(from, &end).take(limit).enumerate() {
            let (key, _) = row?;
            if let Key::DeadRun(_, _, run) = key
                && let Some(Row::History(ended)) = rows.get(&Key::History(run))?
                && ended.extension.pending_edit.is_some()
            {
                self.add_job(run.job)?;
            }
            last = (count + 1 == limit).then_some(key);
        }
        Ok(last)
    }

    fn examine(&mut self, id: JobId, periodic: Option<&PeriodicRow>) -> Result<(), BaseError> {
        let rows = self.health.rows;
        if !self.examined.insert(id) {
            return Ok(());
        }
        let Some(job) = rows.job(id)? else { return Ok(()) };
        if job.spec.extension.parent.is_some() || !self.scope.has_job(&job.spec) {
            return Ok(());
        }
        let read = if periodic.is_none() && job.spec.is_periodic() { rows.periodic(id)? } else { None };
        let assessment = self.health.assess(id, &job, periodic.or(read.as_deref()))?;
        let limit = job
            .spec
            .extension
            .notify
            .no_success_for
            .filter(|_| assessment.is_paused || assessment.is_held_back);
        self.found.grace.extend(limit.map(|limit| (id, self.health.now + limit)));
        for problem in assessment.problems {
            if !matches!(problem.condition, Condition::Failed | Condition::Late) {
                self.found.jobs.insert(id);
            }
            self.add(problem, None);
        }
        Ok(())
    }

    fn add(&mut self, mut problem: Problem, indexed: Option<u64>) {
        if !self.scope.has_job(&problem.spec) {
            return;
        }
        problem.routed_tags = self.health.routed_tags(&problem.spec);
        let Problem { code, job, run, step, child, spec, routed_tags, .. } = &problem;
        let key = match (&problem.failure_group, &problem.shared_cause) {
            (Some(group), _) => key_of_failures(group, problem.outcome_unknown),
            (None, Some(cause)) => {
                let audience = (&spec.node_group, &spec.extension.owner, routed_tags);
                format!("{:?}", (code, audience, cause, problem.gate_key()))
            }
            (None, None) => format!("{:?}", (code, job, run, step, child)),
        };
        let cause = self.causes.entry(key).or_insert_with(|| Merged {
            first: problem.clone(),
            indexed: 0,
            found: 0,
            counted: None,
        });
        match indexed {
            Some(runs) => cause.indexed += runs,
            None => cause.found += 1,
        }
        // A run that waits for a halted key is named in preference to the one that halted it. Of the tripped keys of a
        // gate, the first is named, because it has the latest news.
        if indexed != Some(0) && problem.code != ProblemCode::GateTripped && problem.since < cause.first.since
        {
            cause.first = problem;
        }
    }

    pub fn finish(mut self) -> Found {
        self.found.is_incomplete |= self.health.has_reached_a_limit.get();
        let merged = |cause: Merged| Problem {
            runs: cause.indexed.max(cause.found).max(1),
            counted: cause.counted,
            ..cause.first
        };
        self.found.problems = self.causes.into_values().map(merged).collect();
        self.found.problems.sort_by_key(|problem| (problem.condition, problem.since));
        self.found
    }
}
