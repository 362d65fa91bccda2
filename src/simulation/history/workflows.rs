//! Tracks the children of workflows, and checks that none starts early, twice, or against a cancel or suspension.

use raftsman_domain::{Action, Children, JobId, JobSpec, OnFailure, Parent, RunId, Step, StepName, When};

use super::{CheckFailure, ExecutionEnd, History};
use crate::coverage::RareEvent;

impl History {
    /// Returns the newest specification of a job if it is a workflow.
    pub(super) fn workflow_spec(&self, job: JobId) -> Option<&JobSpec> {
        Some(self.jobs.get(&job)?.last()?.spec.as_ref()).filter(|spec| spec.is_workflow())
    }

    pub(super) fn child_dispatched(&mut self, run: RunId, place: &Parent) -> Result<(), CheckFailure> {
        self.count_event(RareEvent::ChildExecutions);
        self.counts.add(RareEvent::ChildrenOfLaterRuns, u64::from(place.root.number > 0));
        let is_nested = place.run != place.root && !self.children.contains_key(&place.run);
        self.counts.add(RareEvent::NestedChildren, u64::from(is_nested));
        self.check_not_cancelled(place.root)
            .and_then(|()| self.check_not_suspended(place.root))
            .and_then(|()| self.check_predecessors(place))
            .and_then(|()| self.check_resumption(place))
            .map_err(|failure| format!("child {run}: {failure}"))?;
        if let Some((twin, _)) = self.children.iter().find(|(other, known)| **other != run && *known == place)
        {
            return Err(format!("{place:?} was created as both {twin} and {run}"));
        }
        self.children.insert(run, place.clone());
        Ok(())
    }

    /// Checks the predecessors of a top-level step.
    fn check_predecessors(&self, place: &Parent) -> Result<(), CheckFailure> {
        let Some(workflow) = self.workflow_spec(place.run.job).and_then(JobSpec::definition) else {
            return Ok(());
        };
        let Some(step) = workflow.steps.iter().find(|step| step.name == place.step) else {
            return Err(format!("its workflow has no step {}", place.step));
        };
        for before in workflow.steps.iter().filter(|other| step.after.contains(&other.name)) {
            let is_of_step = |other: &Parent| other.run == place.run && other.step == before.name;
            if self.executing().any(|run| self.children.get(&run).is_some_and(is_of_step)) {
                return Err(format!("it started while step {} was executing", before.name));
            }
            if step.when == When::Success && !self.has_succeeded(place.run.job, before) {
                return Err(format!("it started before step {} had succeeded", before.name));
            }
        }
        Ok(())
    }

    /// Checks that a retry does not repeat a successful child of the first run, if its step has no predecessors. Other
    /// steps are evaluated afresh when a predecessor runs again.
    fn check_resumption(&mut self, place: &Parent) -> Result<(), CheckFailure> {
        let job = place.root.job;
        let may_start_over = self.reruns.contains(&job) || self.triggered.keys().any(|run| run.job == job);
        if may_start_over || !self.manual_retries.contains_key(&place.run) {
            return Ok(());
        }
        let success = Some(ExecutionEnd::Completed(Action::ExecuteSuccess));
        let succeeded: Vec<&Parent> = (self.children.iter())
            .filter(|(_, other)| other.run == RunId { job, number: 0 })
            .filter(|(run, _)| self.ends_of(**run).any(|end| end == success))
            .filter(|(run, _)| !self.published(**run).has_steps)
            .map(|(_, other)| other)
            .collect();
        let is_first_step = self.workflow_spec(job).and_then(JobSpec::definition).is_some_and(|workflow| {
            workflow.steps.iter().any(|step| step.name == place.step && step.after.is_empty())
        });
        if is_first_step
            && succeeded.iter().any(|other| other.step == place.step && other.index == place.index)
        {
            return Err(format!(
                "the retry repeats child {} of step {}, which had succeeded",
                place.index, place.step
            ));
        }
        let has_resumed = !succeeded.is_empty();
        self.counts.add(RareEvent::ResumedChildren, u64::from(has_resumed));
        Ok(())
    }

    /// Whether each child of a top-level step has succeeded in some run of the job. A step without a kind has no
    /// executions of its own, so it counts as successful. The items of a step differ between runs, so only those of the
    /// first run count, and only while it is the only run.
    pub(crate) fn has_succeeded(&self, job: JobId, step: &Step) -> bool {
        let total = match &step.fan_out.children {
            Children::Shards(count) => *count,
            Children::ItemsFrom(source) => {
                let is_repeated =
                    self.manual_retries.keys().chain(self.triggered.keys()).any(|run| run.job == job);
                if is_repeated { 0 } else { self.items_of(RunId { job, number: 0 }, source) }
            }
            _ => 1,
        };
        let success = Some(ExecutionEnd::Completed(Action::ExecuteSuccess));
        let has_succeeded = |index: u32| {
            self.children.iter().any(|(run, place)| {
                (place.run.job, &place.step, place.index) == (job, &step.name, index)
                    && self.ends_of(*run).any(|end| end == success)
            })
        };
        step.kind.is_none() || (0..total).all(has_succeeded)
    }

    /// The number of items that the children of a step have published for its successors.
    pub(crate) fn items_of(&self, parent: RunId, step: &StepName) -> u32 {
        let count = |run: &RunId| u32::try_from(self.published(*run).items).expect("few items");
        let (mut own, mut returned) = (0, 0);
        for (run, _) in self.children.iter().filter(|(_, place)| place.run == parent && place.step == *step) {
            if self.published(*run).has_steps {
                let children = self.children.iter().filter(|(_, place)| place.run == *run);
                returned += count(run) + children.map(|(child, _)| count(child)).sum::<u32>();
            } else {
                own += count(run);
            }
        }
        own + returned
    }

    /// Whether the run is a child whose parent was terminated, or whose root was cancelled or can time out or stop on a
    /// failure.
    pub(crate) fn may_be_cancelled_by_root(&self, run: RunId) -> bool {
        let Some(place) = self.children.get(&run) else { return false };
        let may_halt = |spec: &JobSpec| {
            spec.workflow_timeout().is_some()
                || spec.definition().is_some_and(|workflow| workflow.on_failure == OnFailure::Stop)
        };
        self.check_not_cancelled(place.root).is_err()
            || self.no_more_attempts.contains(&place.run)
            || self.workflow_spec(place.root.job).is_some_and(may_halt)
    }
}
