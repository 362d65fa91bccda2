//! The leader's evaluation of the rules about jobs. It sweeps executions, active runs, periodic jobs and dead runs a page at
//! a time, so its cost does not grow with their number. Each time, it also checks the jobs that had a problem before.
//!
//! The state machine raises `job_failed` and `run_failures` itself. For these rules the leader only proposes
//! the recoveries that depend on time or on changes to the job.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Instant;

use raftsman_domain::{AlarmId, AlarmRule, ExecutionId, JobId, NodeGroup, RunId, Scope, Timestamp};
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::limits::ALARM_CHANGES_MAX;
use raftsman_state_machine::{BaseError, Indexes, Key, Rows};

use super::evaluate::{EvaluationTime, Evaluator};
use super::job_rules::JobRules;
use super::{AlarmOptions, job_findings, log, view};
use crate::health::{Condition, Health, Problem, Search};
use crate::node_state::alarms::AlarmRows;

/// How many executions, workflows, active runs and periodic jobs one evaluation examines. Most cost a few row reads.
const PAGE_ROWS_MAX: usize = 2000;
/// How many dead runs one evaluation examines for a pending edit. Their rows are larger, and are rarely cached.
const DEAD_RUNS_MAX: usize = 500;

/// A change of an alarm, with the job that raised it or, for a recovery, the job that was seen in it.
pub(super) type JobChange = (AlarmChange, Option<AlarmJob>);

/// The state that the leader carries from one evaluation to the next.
#[derive(Debug)]
pub(super) struct JobMonitor {
    evaluator: Evaluator,
    /// The last execution of the previous page, or `None` at the start of a sweep.
    last_execution: Option<ExecutionId>,
    /// The last running workflow of the previous page, or `None` at the start of a sweep.
    last_workflow: Option<(NodeGroup, RunId)>,
    /// The last periodic job of the previous page, or `None` at the start of a sweep.
    last_periodic: Option<JobId>,
    /// The last active run of the previous page, or `None` at the start of a sweep.
    last_waiting: Option<RunId>,
    /// The last key of the previous page of dead runs, or `None` at the start of a sweep.
    last_dead: Option<Key>,
    /// The jobs that had a problem at the previous evaluation, which must not wait for the next sweep.
    troubled: BTreeSet<JobId>,
    /// The greatest alarm id at the previous evaluation, or `None` before the first one.
    last_logged: Option<AlarmId>,
    /// For each job that the leader has seen suspended or in a paused node group, the time until which it raises no
    /// `job_stale`. A resumed job thereby has its whole `no_success_for` to succeed.
    grace: BTreeMap<JobId, Timestamp>,
    /// The same for `job_late` and the runs that the leader has seen miss their deadline because of a drain.
    excused: BTreeMap<RunId, Timestamp>,
}

impl JobMonitor {
    pub(super) fn new(started: Instant) -> JobMonitor {
        let evaluator = Evaluator::new(started);
        JobMonitor {
            evaluator,
            last_execution: None,
            last_workflow: None,
            last_periodic: None,
            last_logged: None,
            last_waiting: None,
            last_dead: None,
            troubled: BTreeSet::new(),
            grace: BTreeMap::new(),
            excused: BTreeMap::new(),
        }
    }

    /// Returns the next page of executions and of running workflows. The sweep goes from the newest to the oldest,
    /// so that it ends however fast new ones start.
    pub(super) fn next_executions(&mut self, indexes: &Indexes) -> Vec<RunId> {
        let page: Vec<_> = indexes.executing_before(self.last_execution).take(PAGE_ROWS_MAX).collect();
        self.last_execution = page.get(PAGE_ROWS_MAX - 1).map(|(execution, _)| *execution);
        page.into_iter().map(|(_, run)| run).chain(self.next_workflows(indexes)).collect()
    }

    fn next_workflows(&mut self, indexes: &Indexes) -> Vec<RunId> {
        let (last, mut page) = (self.last_workflow.take(), Vec::new());
        for (group, runs) in indexes.workflows().parents() {
            let before = match &last {
                Some((last_group, _)) if group < last_group => continue,
                Some((last_group, run)) if group == last_group => Bound::Excluded(*run),
                Some(_) | None => Bound::Unbounded,
            };
            let room = PAGE_ROWS_MAX - page.len();
            page.extend(runs.range((Bound::Unbounded, before)).rev().take(room).copied());
            if let Some(run) = page.get(PAGE_ROWS_MAX - 1) {
                self.last_workflow = Some((group.clone(), *run));
                break;
            }
        }
        page
    }

    /// Returns the changes that are due. A change that is not applied is returned again by a later step.
    pub(super) fn step(
        &mut self,
        (rows, health): (&Rows<'_>, &Health<'_>),
        executing: &[RunId],
        now: EvaluationTime,
        options: &AlarmOptions,
    ) -> Result<Vec<JobChange>, BaseError> {
        let rules = JobRules { rows, health, options, now: now.time };
        let known = view::job_rows(rows)?;
        self.log_new_failures(&known);
        let (mut changes, mut watched) = (Vec::new(), AlarmRows::new());
        for (key, row) in known.iter().filter(|(_, row)| row.is_raised()) {
            let is_over = match key.0 {
                _ if key.1.as_str() == AlarmJob::OVERFLOW_SUBJECT => rules.is_quiet(row),
                AlarmRule::RunFailures | AlarmRule::SignalUnread => rules.is_quiet(row),
                AlarmRule::JobSkipped if key.1.as_str().contains(AlarmJob::SKIPPED_ONE_SHOTS) => {
                    rules.is_quiet(row)
                }
                AlarmRule::JobFailed => rules.is_obsolete(row)?,
                _ => {
                    watched.insert(key.clone(), row.clone());
                    false
                }
            };
            let (rule, subject) = key.clone();
            changes.extend(is_over.then_some(AlarmChange { rule, subject, to: AlarmState::Recovered }));
        }
        let mut problems = self.search(health, executing, &watched)?;
        self.grace.retain(|_, until| *until >= now.time);
        problems.retain(|problem| {
            problem.condition != Condition::Stale || !self.grace.contains_key(&problem.job)
        });
        self.excuse_drained_runs(&mut problems, now.time, options);
        let found = job_findings::of(&rules, problems, &watched);
        // A key that trips later or gives up must not wait for the next refresh of its gate's alarm.
        for (key, row) in watched.iter_mut().filter(|((rule, _), _)| *rule == AlarmRule::JobBlocked) {
            row.extension.job = found.get(key).map(|(_, job)| Box::new(job.clone()));
            if health.has_unreported_trip(row) {
                row.seen = Timestamp::ZERO;
            }
        }
        let findings = found.values().map(|(finding, _)| finding.clone()).collect();
        changes.extend(self.evaluator.step(now, options, findings, &watched));
        changes.truncate(ALARM_CHANGES_MAX);
        let with_job = |change: AlarmChange| {
            let key = (change.rule, change.subject.clone());
            log(&change, known.get(&key));
            let job = match change.to {
                AlarmState::Raised(_) => found.get(&key).map(|(_, job)| job),
                AlarmState::Recovered => known.get(&key).and_then(|row| row.extension.job.as_deref()),
            };
            (change, job.cloned())
        };
        Ok(changes.into_iter().map(with_job).collect())
    }

    /// Gives a run its whole `finish_within` after a drain, plus the time for which a late finish remains a problem.
    fn excuse_drained_runs(&mut self, problems: &mut Vec<Problem>, now: Timestamp, options: &AlarmOptions) {
        self.excused.retain(|_, until| *until >= now);
        problems.retain(|problem| {
            let Some(run) = problem.run.filter(|_| problem.condition == Condition::DeadlineMissed) else {
                return true;
            };
            if problem.rule.is_none() {
                self.excused.insert(run, now + problem.threshold + options.thresholds.cron_lateness_max);
            }
            !self.excused.contains_key(&run)
        });
    }

    /// Searches the ready runs, the jobs that are known to have a problem, and the next pages.
    fn search(
        &mut self,
        health: &Health<'_>,
        executing: &[RunId],
        raised: &AlarmRows,
    ) -> Result<Vec<Problem>, BaseError> {
        let scope = Scope::default();
        let mut search = Search::new(health, &scope);
        search.add_ready_runs()?;
        self.last_periodic = search.add_periodic_jobs(self.last_periodic, PAGE_ROWS_MAX)?;
        self.last_waiting = search.add_waiting_runs(self.last_waiting, PAGE_ROWS_MAX)?;
        self.last_dead = search.add_pending_edits(self.last_dead.as_ref(), DEAD_RUNS_MAX)?;
        let alarmed = raised.values().filter_map(|row| Some(row.extension.job.as_ref()?.job));
        for job in alarmed.chain(self.troubled.iter().copied()).chain(executing.iter().map(|run| run.job)) {
            search.add_job(job)?;
        }
        let found = search.finish();
        self.grace.extend(found.grace);
        self.troubled = found.jobs.into_iter().take(PAGE_ROWS_MAX).collect();
        Ok(found.problems)
    }

    /// Logs the alarms that the state machine has raised since the previous evaluation.
    fn log_new_failures(&mut self, known: &AlarmRows) {
        let is_new = |rule: AlarmRule, row: &AlarmRow| {
            matches!(rule, AlarmRule::JobFailed | AlarmRule::RunFailures)
                && self.last_logged.is_some_and(|last| row.id > last)
        };
        for ((rule, subject), _) in known.iter().filter(|(key, row)| is_new(key.0, row)) {
            // The text is left out, because it quotes the job's error, which may contain private data.
            raftsman_log::warn!(%rule, %subject, "alarm: a job failed; `raftsman alarm list` shows the error");
        }
        let newest = known.values().map(|row| row.id).max();
        self.last_logged = self.last_logged.max(newest).or(Some(AlarmId::from_u64(0)));
    }
}

#[cfg(test)]
mod tests;
