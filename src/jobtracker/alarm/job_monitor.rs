//! The leader's evaluation of the rules about jobs. It sweeps executions and periodic jobs a page at a time,
//! so its cost does not grow with their number, and it checks every raised alarm each time.
//!
//! The state machine raises `job_failed` and `run_failures` itself. For these rules the leader only proposes
//! the recoveries that depend on time or on changes to the job.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Instant;

use raftsman_domain::{AlarmId, AlarmRule, ExecutionId, JobId, NodeGroup, RunId};
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState};
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::level::JOB_SETS;
use raftsman_state_machine::schema::limits::ALARM_CHANGES_MAX;
use raftsman_state_machine::{BaseError, Indexes, Key, Rows};

use super::evaluate::{EvaluationTime, Evaluator};
use super::job_rules::{GracePeriods, JobFinding, JobRules};
use super::{AlarmOptions, log, view};
use crate::node_state::alarms::{AlarmKey, AlarmRows};

/// How many executions, workflows and periodic jobs one evaluation examines. Each costs one or two row reads.
const PAGE_ROWS_MAX: usize = 2000;
/// How many new alarms one evaluation proposes. The rest of the command is left for recoveries, which are what
/// makes room in a full rule.
const NEW_ALARMS_MAX: usize = ALARM_CHANGES_MAX / 2;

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
    /// The greatest alarm id at the previous evaluation, or `None` before the first one.
    last_logged: Option<AlarmId>,
    grace: GracePeriods,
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
            grace: GracePeriods::new(),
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
        rows: &Rows<'_>,
        executing: &[RunId],
        now: EvaluationTime,
        options: &AlarmOptions,
    ) -> Result<Vec<JobChange>, BaseError> {
        if rows.meta().feature_level < JOB_SETS {
            return Ok(Vec::new());
        }
        let rules = JobRules { rows, options, now: now.time };
        let known = view::job_rows(rows)?;
        self.log_new_failures(&known);
        let (mut changes, mut watched) = (Vec::new(), AlarmRows::new());
        for (key, row) in known.iter().filter(|(_, row)| row.is_raised()) {
            let is_over = match key.0 {
                _ if key.1.as_str() == AlarmJob::OVERFLOW_SUBJECT => rules.is_quiet(row),
                AlarmRule::RunFailures => rules.is_quiet(row),
                AlarmRule::JobFailed => rules.is_obsolete(key, row)?,
                _ => {
                    watched.insert(key.clone(), row.clone());
                    false
                }
            };
            let (rule, subject) = key.clone();
            changes.extend(is_over.then_some(AlarmChange { rule, subject, to: AlarmState::Recovered }));
        }
        let found = self.find(&rules, executing, &watched)?;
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

    /// Evaluates `job_slow` and `job_stale` for the raised alarms and for the next pages.
    fn find(
        &mut self,
        rules: &JobRules<'_>,
        executing: &[RunId],
        raised: &AlarmRows,
    ) -> Result<BTreeMap<AlarmKey, JobFinding>, BaseError> {
        self.grace.retain(|_, until| *until >= rules.now);
        let mut all = Vec::new();
        for ((rule, _), row) in raised {
            match (rule, row.extension.job.as_deref()) {
                (AlarmRule::JobSlow, Some(AlarmJob { run: Some(run), .. })) => all.extend(rules.slow(*run)?),
                (AlarmRule::JobStale, Some(job)) => all.extend(rules.stale(job.job, &mut self.grace)?),
                _ => {}
            }
        }
        for run in executing {
            all.extend(rules.slow(*run)?);
        }
        for job in self.next_periodic_jobs(rules.rows)? {
            all.extend(rules.stale(job, &mut self.grace)?);
        }
        let (mut found, mut new) = (BTreeMap::new(), 0);
        for (finding, job) in all {
            let key = (finding.rule, finding.subject.clone());
            let is_new = !raised.contains_key(&key);
            if !found.contains_key(&key) && (!is_new || new < NEW_ALARMS_MAX) {
                new += usize::from(is_new);
                found.insert(key, (finding, job));
            }
        }
        Ok(found)
    }

    fn next_periodic_jobs(&mut self, rows: &Rows<'_>) -> Result<Vec<JobId>, BaseError> {
        let from = Key::Periodic(self.last_periodic.unwrap_or(JobId::from_u64(0)));
        let to = Key::Periodic(JobId::from_u64(u64::MAX));
        let mut page = Vec::new();
        // No job has the id zero, because log indexes start at one.
        for row in rows.scan(Bound::Excluded(&from), &to).take(PAGE_ROWS_MAX) {
            if let (Key::Periodic(job), _) = row? {
                page.push(job);
            }
        }
        self.last_periodic = page.get(PAGE_ROWS_MAX - 1).copied();
        Ok(page)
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
