//! Finds the problems of an active run and of its descendants.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{AlarmRule, Children, NodeGroup, RunId, Step, Timestamp};
use raftsman_protocol::pb::WaitReason;
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::rules::failures::has_failed_by_decision;
use raftsman_state_machine::rules::steps::ChildOutcome;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState, FinalState, HistoryRow, JobRow};
use raftsman_state_machine::schema::run_summary::ERROR_EXCERPT_BYTES_MAX;
use raftsman_state_machine::schema::workflow::{Halt, StepRow, StepState, WorkflowId};
use raftsman_state_machine::{BaseError, ReadRows};

use super::outcomes::{Overdue, has_restarted, running_since};
use super::wait_reasons::WaitExplanation;
use super::waits::Wait;
use super::{Condition, Health, Problem, ProblemCode, format_duration, read_indexes};

/// How many descendants of one run are examined.
const DESCENDANTS_MAX: usize = 1_000;
/// How many active children of a step are examined if they all wait for the same things.
const SIMILAR_CHILDREN_MAX: u32 = 4;
/// The same for children that can each have a problem of their own, such as approvals and nested workflows.
const DISTINCT_CHILDREN_MAX: u32 = 250;

/// The run at the top of a tree, to which the problems of its descendants belong.
pub(super) struct Root {
    pub(super) run: RunId,
    job: Arc<JobRow>,
    /// Whether a later occurrence of the job has become due.
    pub(super) is_overtaken: bool,
    overdue: Option<Overdue>,
}

impl Root {
    pub(super) fn problem(
        &self,
        kind: (Condition, ProblemCode),
        since: Timestamp,
        description: String,
    ) -> Problem {
        let problem = Problem::new(kind, (self.run.job, &self.job.spec), since, description);
        Problem { run: Some(self.run), ..problem }
    }

    /// Names a cause in a node group, which is not the root's own if a step runs elsewhere.
    pub(super) fn qualify(&self, group: &NodeGroup, cause: &str) -> String {
        if *group == self.job.spec.node_group { cause.to_owned() } else { format!("{group}:{cause}") }
    }

    /// Whether an alarm about this node group reaches everyone whom an alarm about the job reaches.
    pub(super) fn is_routed_like(&self, group: &NodeGroup, health: &Health<'_>) -> bool {
        *group == self.job.spec.node_group
            && self.job.spec.extension.owner.is_none()
            && !health.has_own_route(&self.job.spec)
    }

    pub(super) fn node_group(&self) -> &NodeGroup {
        &self.job.spec.node_group
    }

    fn blocks_schedule(&self) -> bool {
        self.overdue == Some(Overdue::BlocksSchedule)
    }

    pub(super) fn effect_on_schedule(&self) -> &'static str {
        if self.blocks_schedule() { ", and its later occurrences are skipped" } else { "" }
    }
}

/// What an examination of a tree has found.
#[derive(Default)]
struct Tree {
    problems: Vec<Problem>,
    /// A descendant that is executing.
    executing: Option<RunId>,
    /// A run that waits without a problem, and whether an operator caused that.
    waiting: Option<(RunId, WaitExplanation, bool)>,
    examined: usize,
}

impl Tree {
    /// Whether the tree waits only for something that an operator has paused, drained or suspended.
    fn is_held_back(&self) -> bool {
        self.executing.is_none() && self.waiting.as_ref().is_some_and(|waiting| waiting.2)
    }

    /// Adds what the tree waits for to a problem of its root.
    fn explain(&self, problem: Problem) -> Problem {
        if let Some(first) = self.problems.first() {
            return Problem { awaited: first.child.or(first.run), cause: first.cause(), ..problem };
        }
        let waiting = self.waiting.as_ref().filter(|_| self.executing.is_none());
        Problem { awaited: waiting.map(|waiting| waiting.0), ..problem }
    }
}

impl Health<'_> {
    /// Returns the root of any run, unless retention has removed its job.
    pub(super) fn root_of(&self, run: RunId) -> Result<Option<Root>, BaseError> {
        let Some(own) = self.rows.job(run.job)? else { return Ok(None) };
        let (run, job) = match &own.spec.extension.parent {
            Some(parent) => (parent.root, self.rows.job(parent.root.job)?),
            None => (run, Some(own)),
        };
        let Some(job) = job else { return Ok(None) };
        let periodic = if job.spec.is_periodic() { self.rows.periodic(run.job)? } else { None };
        let (mut is_overtaken, mut overdue) = (false, None);
        if let Some(row) = periodic.filter(|row| !row.suspended)
            && let Some(live) = self.rows.active_run(run)?
        {
            (is_overtaken, overdue) = (row.settled > live.due, self.overdue((run.job, &row), &live)?);
        }
        Ok(Some(Root { run, job, is_overtaken, overdue }))
    }

    /// Returns the names of the steps that lead from the root to a run, such as `deploy/confirm`.
    pub(super) fn step_path(&self, run: RunId) -> Result<String, BaseError> {
        let (mut names, mut next) = (Vec::new(), run.job);
        while let Some(job) = self.rows.job(next)?
            && let Some(parent) = &job.spec.extension.parent
        {
            names.insert(0, parent.step.to_string());
            next = parent.run.job;
        }
        Ok(names.join("/"))
    }

    /// Like [`Health::step_path`] for an active run, with the index of each child of a fan-out.
    pub(super) fn child_path(&self, run: RunId) -> Result<String, BaseError> {
        let (mut names, mut next) = (Vec::new(), run);
        while let Some(live) = self.rows.active_run(next)?
            && let Some(link) = live.extension.child.as_deref()
            && let Some((steps, position)) = self.rows.step_of_child(link)?
        {
            let step = &steps.definition.steps[position];
            let index = if step.fan_out.children == Children::One {
                String::new()
            } else {
                format!("[{}]", link.index)
            };
            names.insert(0, format!("{}{index}", step.name));
            next = link.parent;
        }
        Ok(names.join("/"))
    }

    /// Returns the problem that makes one run wait, without examining its relatives.
    pub(super) fn obstacle(&self, run: RunId) -> Result<Option<Problem>, BaseError> {
        let (Some(live), Some(root)) = (self.rows.active_run(run)?, self.root_of(run)?) else {
            return Ok(None);
        };
        Ok(if let Some(Wait::Problem(problem)) = self.wait(&root, run, &live)? {
            Some(*problem)
        } else {
            None
        })
    }

    /// Whether an active run is held back by an operator, is being stopped, or has a required step that has failed.
    #[cfg(feature = "server")]
    pub(crate) fn is_held_back_or_failing(&self, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
        if let Some(id) = live.parent_state().and(live.extension.workflow)
            && let Some(steps) = self.rows.started_steps(id)?
            && let Some((_, workflow)) = &steps.progress
        {
            let mut steps = steps.definition.steps.iter().zip(&workflow.steps);
            if workflow.halt.is_some()
                || steps.any(|(step, row)| !step.optional && row.state == StepState::Failed)
            {
                return Ok(true);
            }
        }
        Ok(live.stop.is_some() || self.add_run_problems((run, live), &mut Vec::new())?)
    }

    /// Returns whether the run waits only because an operator wants it to.
    pub(super) fn add_run_problems(
        &self,
        (run, live): (RunId, &ActiveRun),
        problems: &mut Vec<Problem>,
    ) -> Result<bool, BaseError> {
        let Some(root) = self.root_of(run)? else { return Ok(false) };
        let mut tree = Tree::default();
        self.examine(&root, (run, live), true, &mut tree)?;
        if run == root.run {
            let is_paused = root.job.suspended.is_some() && !live.despite_suspend
                || self.rows.paused(&live.node_group)?.is_some();
            let delay = self.delay(&root, live, &tree, is_paused)?;
            let missed = if is_paused { None } else { self.missed_deadline(&root, live, &tree)? };
            tree.problems.extend(delay.into_iter().chain(missed));
        }
        problems.append(&mut tree.problems);
        Ok(tree.is_held_back())
    }

    /// `is_required` says whether a failure of this run makes the root fail.
    fn examine(
        &self,
        root: &Root,
        (run, live): (RunId, &ActiveRun),
        is_required: bool,
        tree: &mut Tree,
    ) -> Result<(), BaseError> {
        tree.examined += 1;
        if live.execution().is_some() && run != root.run {
            tree.executing.get_or_insert(run);
        }
        match self.wait(root, run, live)? {
            Some(Wait::Problem(problem)) => tree.problems.push(*problem),
            Some(Wait::Ordinary(why)) => tree.waiting = Some((run, why, false)),
            Some(Wait::Deliberate(why)) => _ = tree.waiting.get_or_insert((run, why, true)),
            None => {}
        }
        let Some(id) = live.parent_state().and(live.extension.workflow) else { return Ok(()) };
        let Some(steps) = self.rows.started_steps(id)? else { return Ok(()) };
        let Some((_, workflow)) = &steps.progress else { return Ok(()) };
        // Whoever stopped the workflow already knows that it is going to fail.
        let is_required = is_required && live.stop.is_none() && workflow.halt != Some(Halt::Requested);
        let oldest: Vec<RunId> = read_indexes(self.indexes, |indexes| {
            indexes
                .workflows()
                .children_after(run, RunId::default())
                .take(SIMILAR_CHILDREN_MAX as usize)
                .collect()
        });
        for (step, row) in steps.definition.steps.iter().zip(&workflow.steps) {
            let is_required = is_required && !step.optional;
            let is_lost = row.state == StepState::Running && row.failed > step.fan_out.tolerate;
            if is_required
                && (row.state == StepState::Failed || is_lost)
                && !has_failed_by_decision(self.rows, id, row)?
            {
                tree.problems.push(self.failed_step(root, run, (id, row))?);
            }
            for child in self.children_to_examine((id, row), step, &oldest, tree.examined)? {
                if tree.examined < DESCENDANTS_MAX
                    && let Some(live) = self.rows.active_run(child)?
                    && live.extension.child.as_ref().is_some_and(|link| link.slot == row.slot)
                {
                    self.examine(root, (child, &live), is_required && step.fan_out.tolerate == 0, tree)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the newest active children of a step, and those of `oldest`, which may belong to any step.
    fn children_to_examine(
        &self,
        (id, row): (WorkflowId, &StepRow),
        step: &Step,
        oldest: &[RunId],
        examined: usize,
    ) -> Result<BTreeSet<RunId>, BaseError> {
        if row.active == 0 {
            return Ok(BTreeSet::new());
        }
        let are_distinct = step.approval
            || step.workflow.is_some()
            || !step.may_spawn.is_empty()
            || step.fan_out.children == Children::Broadcast;
        let limit = if are_distinct { DISTINCT_CHILDREN_MAX } else { SIMILAR_CHILDREN_MAX };
        if are_distinct && row.active > limit || examined >= DESCENDANTS_MAX {
            self.has_reached_a_limit.set(true);
        }
        let first = row.next.saturating_sub(limit);
        let newest =
            self.rows.step_children((id, row), Some(ChildOutcome::Active), first, limit as usize)?.rows;
        let older = if newest.len() < row.active as usize { oldest } else { &[] };
        Ok(newest.iter().map(|child| child.run()).chain(older.iter().copied()).collect())
    }

    fn failed_step(
        &self,
        root: &Root,
        parent: RunId,
        (id, row): (WorkflowId, &StepRow),
    ) -> Result<Problem, BaseError> {
        let step = format!("{}/{}", self.step_path(parent)?, row.name).trim_start_matches('/').to_owned();
        let child = self.rows.step_children((id, row), Some(ChildOutcome::Failed), 0, 1)?.rows.pop();
        let since = row.ended.or(child.as_ref().and_then(|child| Some(child.row.end.as_ref()?.at)));
        let (run, error) = (root.run, truncate_utf8(row.error.clone(), ERROR_EXCERPT_BYTES_MAX));
        let description = format!("step {step} has failed, so run {run} cannot succeed: {error}");
        let problem = root.problem(
            (Condition::StepFailed, ProblemCode::StepFailed),
            since.unwrap_or(self.now),
            description,
        );
        // A run that ends soon reports its failure itself.
        let child = child.map(|child| child.run());
        Ok(Problem { step, child, threshold: self.late_after, ..problem }.with_error(error))
    }

    /// Reports a root that takes too long. A late start stands for that if another rule reports it, or if it is deliberate.
    fn delay(
        &self,
        root: &Root,
        live: &ActiveRun,
        tree: &Tree,
        is_paused: bool,
    ) -> Result<Option<Problem>, BaseError> {
        let mut late = None;
        if let ActiveState::Ready { since } = live.state
            && live.periodic
            && !is_paused
        {
            late = self.late_start(root, (live, since), tree)?;
            let is_reported = late.as_ref().map_or(!has_restarted(live), |late| late.rule.is_some());
            if is_reported || !tree.problems.is_empty() || tree.is_held_back() {
                return Ok(late);
            }
        }
        Ok(self.slowness(root, live, tree, root.overdue.filter(|_| !is_paused))?.or(late))
    }

    /// A job's own limit replaces the default one, so that a job that is meant to outlast its interval can say so.
    fn slowness(
        &self,
        root: &Root,
        live: &ActiveRun,
        tree: &Tree,
        overdue: Option<Overdue>,
    ) -> Result<Option<Problem>, BaseError> {
        let running = running_since(live).filter(|_| overdue.is_none() || !has_restarted(live));
        let Some(since) = running.or(overdue.map(|_| live.created)) else { return Ok(None) };
        let (age, own_limit) = (self.now.since(since), root.job.spec.extension.notify.running_longer_than);
        let code = match (own_limit, overdue) {
            (Some(limit), _) if age > limit => ProblemCode::RunningTooLong,
            (None, Some(overdue)) if root.blocks_schedule() || age > self.late_after => overdue.code(),
            _ => return Ok(None),
        };
        let threshold = own_limit.unwrap_or(self.late_after);
        let error = live.attempts.last().map(|attempt| attempt.error.clone()).unwrap_or_default();
        let error = truncate_utf8(error, ERROR_EXCERPT_BYTES_MAX);
        let description = format!(
            "run {} has been {} for {} (threshold: {}){}{}{}{error}",
            root.run,
            if running.is_some() { "running" } else { "active" },
            format_duration(age),
            format_duration(threshold),
            if code == Overdue::NoSuccess.code() {
                ", and no run has succeeded meanwhile"
            } else {
                root.effect_on_schedule()
            },
            self.position(tree)?,
            if error.is_empty() { "" } else { "; its last attempt failed: " },
        );
        let problem =
            tree.explain(root.problem((Condition::Slow, code), since, description).with_error(error));
        Ok(Some(Problem {
            threshold,
            child: tree.executing,
            step: tree.executing.map(|child| self.step_path(child)).transpose()?.unwrap_or_default(),
            is_consequence: own_limit.is_none() && !tree.problems.is_empty(),
            rule: problem.rule.filter(|_| own_limit.is_some() || !tree.is_held_back()),
            ..problem
        }))
    }

    fn late_start(
        &self,
        root: &Root,
        (live, since): (&ActiveRun, Timestamp),
        tree: &Tree,
    ) -> Result<Option<Problem>, BaseError> {
        if !root.blocks_schedule() && self.now.since(since) <= self.late_after {
            return Ok(None);
        }
        let kind = (Condition::Late, ProblemCode::Late);
        let Some((_, why, _)) = &tree.waiting else {
            let problem = root.problem(kind, since, format!("run {} is late", root.run));
            return Ok(Some(tree.explain(Problem { is_consequence: !tree.problems.is_empty(), ..problem })));
        };
        let problem = self.wait_problem(root, (root.run, live, since), kind, why)?;
        let gate = why.details.gate.as_ref().map(|gate| gate.name.clone());
        let lacks_slots = gate.is_none() && why.details.reason() == WaitReason::SlotsBusy;
        let rule = (lacks_slots && live.is_unstarted_occurrence()).then_some(AlarmRule::CronLateness);
        Ok(Some(Problem { rule, ..problem }.shared(gate.unwrap_or_default())))
    }

    /// The time of a manual run counts from its request, because a retry keeps the scheduled time of the original.
    fn missed_deadline(
        &self,
        root: &Root,
        live: &ActiveRun,
        tree: &Tree,
    ) -> Result<Option<Problem>, BaseError> {
        let limit = root.job.spec.extension.finish_within;
        let Some(limit) = limit.filter(|limit| self.now.since(live.due) > *limit) else { return Ok(None) };
        let (run, due) = (root.run, live.due);
        let description = format!(
            "run {run} has not finished within {} of its scheduled time {due}{}",
            format_duration(limit),
            self.position(tree)?
        );
        let problem =
            root.problem((Condition::DeadlineMissed, ProblemCode::DeadlineMissed), due, description);
        let rule = problem.rule.filter(|_| !tree.is_held_back() || !tree.problems.is_empty());
        let mut problem = tree.explain(Problem { threshold: limit, rule, ..problem });
        if let Some(cause) = tree.problems.first() {
            problem.description = format!("{}; {}", problem.description, cause.description);
        }
        Ok(Some(problem))
    }

    /// Reports a run that has just succeeded after its deadline. It may have done so between two evaluations, or while the
    /// cluster had no leader.
    pub(super) fn late_finish(&self, job: &JobRow, run: RunId, row: &HistoryRow) -> Option<Problem> {
        let (limit, took) = (job.spec.extension.finish_within?, row.ended.since(row.due));
        if took <= limit
            || row.resolution().is_some()
            || job.spec.extension.parent.is_some()
            || row.final_state != FinalState::Succeeded
            || self.now.since(row.ended) > self.late_after
        {
            return None;
        }
        let description = format!(
            "run {run} finished {} after its scheduled time {} (threshold: {})",
            format_duration(took),
            row.due,
            format_duration(limit)
        );
        let problem = Problem::new(
            (Condition::DeadlineMissed, ProblemCode::DeadlineMissed),
            (run.job, &job.spec),
            row.due,
            description,
        );
        Some(Problem { run: Some(run), threshold: limit, ..problem })
    }

    /// Says what a run is doing, as the continuation of a sentence.
    fn position(&self, tree: &Tree) -> Result<String, BaseError> {
        Ok(match (tree.executing, &tree.waiting) {
            (Some(child), _) => format!("; step {} is running", self.step_path(child)?),
            (None, Some((run, why, _))) => match self.step_path(*run)?.as_str() {
                "" => format!("; {}", why.sentence),
                step => format!("; step {step} waits: {}", why.sentence),
            },
            (None, None) => String::new(),
        })
    }
}
