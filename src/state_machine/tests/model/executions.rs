//! Models executions: dispatching, completing, returning and reclaiming them.

use std::sync::Arc;

use raftsman_domain::{Action, ExecutionId, Millis, RunFailureCause, RunId, SessionId, Timestamp};

use super::{Model, Recurrence, Run, State, Tracker, forced_final_state};
use crate::schema::command::{Completion, ReclaimReason, RunClass};
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::reply::{CompleteReply, Dispatched, Push, Rejection, Reply};
use crate::schema::row::{FinalState, SkipReason};

impl Model {
    pub(super) fn run_of_execution(&self, execution: ExecutionId) -> Option<RunId> {
        let runs = self.jobs.iter().flat_map(|(job, it)| it.runs.iter().map(move |run| (*job, run)));
        let mut current = runs.filter(|(_, (_, run))| run.execution().is_some_and(|(id, _)| id == execution));
        current.next().map(|(job, (number, _))| RunId { job, number: *number })
    }

    pub(super) fn executions_of(&self, session: SessionId) -> Vec<ExecutionId> {
        let runs = self.jobs.values().flat_map(|job| job.runs.values());
        let on = runs.filter_map(Run::execution).filter(|(_, on)| *on == session);
        let mut executions: Vec<ExecutionId> = on.map(|(execution, _)| execution).collect();
        executions.sort();
        executions
    }

    pub(super) fn dispatch(&mut self, session: SessionId, want: u32, only: Option<RunClass>) -> Reply {
        let online = |tracker: &&Tracker| tracker.session == session && tracker.online;
        let Some(group) =
            self.trackers.iter().find(|(_, it)| online(it)).map(|((group, _), _)| group.clone())
        else {
            return Reply::Rejected(Rejection::UnknownSession(session));
        };
        let tracker = self.trackers.values().find(online).expect("the same lookup succeeded above");
        if tracker.drained.is_some() {
            self.coverage("dispatch to a drained TaskTracker");
            return Reply::Rejected(Rejection::Draining(session));
        }
        if self.pauses.covers(&group) {
            self.coverage("dispatch in a paused group");
            return Reply::Rejected(Rejection::Paused(group));
        }
        let free = (tracker.slots.unwrap_or(tracker.capacity) as usize)
            .saturating_sub(self.executions_of(session).len());
        let class =
            |run: &Run| if run.reclaims >= 2 { RunClass::SuspectedPoison } else { RunClass::Ordinary };
        let is_quarantined = self.jobs.values().flat_map(|job| job.runs.values()).any(|run| {
            run.execution().is_some_and(|(_, on)| on == session) && class(run) == RunClass::SuspectedPoison
        });
        let is_exempt = only == Some(RunClass::Ordinary) && self.level >= 18;
        let may_start =
            |run: &Run| only.is_none_or(|only| (is_exempt || !is_quarantined) && class(run) == only);
        let mut ready: Vec<(i32, Timestamp, RunId)> = Vec::new();
        for (job, it) in &self.jobs {
            for (number, run) in it.runs.iter().filter(|(_, run)| run.state == State::Ready) {
                let must_be_named = self.level >= 18 && run.spec.kind.as_str() == "raftsman.http"
                    || run.spec.extension.failure.is_some();
                let accepts =
                    (tracker.kinds.is_empty() && !must_be_named) || tracker.kinds.contains(&run.spec.kind);
                if accepts && run.group == group && may_start(run) {
                    ready.push((run.spec.priority, run.due, RunId { job: *job, number: *number }));
                }
            }
        }
        ready.sort();
        ready.truncate(free.min(want as usize));
        let pushes = ready.into_iter().filter_map(|(_, _, run)| self.push(run, session)).collect();
        Reply::Dispatched(Dispatched { session, pushes })
    }

    pub(super) fn push(&mut self, id: RunId, session: SessionId) -> Option<Push> {
        let now = self.now;
        let run = self.run(id)?;
        if run.executions == 0 && run.start_by.is_some_and(|start_by| now > start_by) {
            let final_state =
                FinalState::Skipped { reason: SkipReason::DeadlinePassed, last: run.due, count: 1 };
            self.end(id, final_state);
            return None;
        }
        if self.await_cancelled(id) || self.await_turn(id) {
            return None;
        }
        let execution = ExecutionId(self.next_id());
        let run = self.run_mut(id)?;
        run.executions += 1;
        run.state = State::Executing(execution, session);
        Some(Push {
            execution,
            run: id,
            spec: Arc::clone(&run.spec),
            due: run.due,
            planned: run.retry.planned.unwrap_or(run.due),
            start_by: run.start_by.filter(|_| run.executions == 1),
            attempt: run.executions,
            retries: run.retries,
            reclaims: run.reclaims,
            has_checkpoints: false,
            checkpoint_scope: run.retry.scope.map(|first| first.to_string()),
            repeated_count: None,
        })
    }

    pub(super) fn complete(&mut self, result: &Completion) -> CompleteReply {
        let action = result.outcome.action;
        let Some(id) = self.run_of_execution(result.execution) else {
            let Some(run) = self.run(result.run) else { return CompleteReply::Stale };
            if run.recorded.contains(&(result.execution, action)) {
                self.coverage("duplicate completion");
                return CompleteReply::Accepted;
            }
            let group = self.jobs[&result.run.job].spec.node_group.clone();
            self.counts(&group).stale += 1;
            self.coverage("stale completion");
            self.next_id();
            return CompleteReply::Stale;
        };
        let group = self.run(id).expect("the same lookup succeeded above").group.clone();
        *self.counts(&group).executed.entry(action.as_str()).or_default() += 1;
        let run = self.run_mut(id).expect("the same lookup succeeded above");
        run.recorded.insert((result.execution, action));
        let is_permanent = action == Action::ExecuteFailed;
        run.failure.last_cause =
            Some(if is_permanent { RunFailureCause::Failed } else { RunFailureCause::RetriesExhausted });
        run.failure.was_last_attempt = is_permanent || run.retries >= run.spec.retry.retries_max;
        match action {
            Action::ExecuteSuccess => self.end(id, FinalState::Succeeded),
            Action::ExecuteFailed => self.end_as(id, FinalState::Failed, false),
            Action::ExecuteLater | Action::ExecuteException => {
                let run = run.clone();
                self.retry_or_end(id, &run, result.outcome.retry_after);
            }
        }
        let has_origins = Rule::FailuresGroupByOrigin.applies_at(self.level);
        if let Some(origin) = &result.extension.error_origin
            && let Some(run) = self.run_mut(id)
            && has_origins
            && action != Action::ExecuteSuccess
            && !run.is_active()
        {
            run.origin_line = Some(origin.line);
        }
        CompleteReply::Accepted
    }

    fn retry_or_end(&mut self, id: RunId, run: &Run, after: Option<Millis>) {
        if let Some(final_state) = forced_final_state(run) {
            return self.end(id, final_state);
        }
        // The newest revision decides.
        let spec = Arc::clone(&self.jobs[&id.job].spec);
        if run.retries >= spec.retry.retries_max {
            return self.end(id, FinalState::Dead);
        }
        let until = self.now + after.unwrap_or_else(|| spec.retry.delay(id, run.retries + 1));
        let is_suspended = self.is_run_suspended(id);
        if is_suspended && self.jobs[&id.job].recurrence.is_some() {
            self.coverage("no retry of a suspended job");
            return self.end(id, FinalState::Failed);
        }
        let job = &self.jobs[&id.job];
        let next = job.recurrence.as_ref().filter(|_| !job.suspended).and_then(Recurrence::first);
        if spec.rely_on_previous_cycle && next.is_some_and(|next| next <= until) {
            self.coverage("next cycle before retry");
            return self.end(id, FinalState::Failed);
        }
        let run = self.run_mut(id).expect("the run exists");
        (run.retries, run.state) = (run.retries + 1, State::Waiting(until));
        if is_suspended {
            self.suspend_run(id);
            self.coverage("no retry of a suspended job");
        }
        self.adopt_newest(id);
    }

    pub(super) fn return_execution(&mut self, execution: ExecutionId, began: bool) {
        let Some(id) = self.run_of_execution(execution) else { return };
        let run = self.run_mut(id).expect("the same lookup succeeded above");
        run.executions -= u32::from(!began);
        run.failure.was_last_attempt = false;
        if began {
            run.failure.last_cause = Some(RunFailureCause::WorkerLost);
        }
        let group = run.group.clone();
        self.counts(&group).returned += u64::from(!began);
        let skips_unstarted = self.level >= COMPOSITION;
        let run = self.run_mut(id).expect("the same lookup succeeded above");
        let skipped = FinalState::Skipped { reason: SkipReason::Superseded, last: run.due, count: 1 };
        match forced_final_state(run) {
            Some(_) if skips_unstarted && run.stop.is_none() && run.executions == 0 => self.end(id, skipped),
            Some(final_state) => self.end(id, final_state),
            None => self.requeue(id),
        }
        self.coverage(if began { "interrupted" } else { "returned" });
    }

    pub(super) fn reclaim(&mut self, execution: ExecutionId, reason: ReclaimReason) {
        let Some(id) = self.run_of_execution(execution) else { return };
        let own_limit = self.jobs[&id.job].spec.extension.reclaims_max;
        let limit = own_limit.unwrap_or(u32::MAX).min(self.limits.reclaims_max);
        let run = self.run_mut(id).expect("the same lookup succeeded above");
        run.reclaims += 1;
        let cause = if reason == ReclaimReason::TimedOut {
            RunFailureCause::TimedOut
        } else {
            RunFailureCause::WorkerLost
        };
        (run.failure.last_cause, run.failure.was_last_attempt) = (Some(cause), false);
        let is_over_limit = run.reclaims > limit;
        let dead = reason == ReclaimReason::TimedOut || is_over_limit;
        match forced_final_state(run).or(dead.then_some(FinalState::Dead)) {
            Some(final_state) => self.end(id, final_state),
            None => self.requeue(id),
        }
        self.coverage(if is_over_limit { "dead by reclaims" } else { "reclaimed" });
    }

    fn requeue(&mut self, id: RunId) {
        self.run_mut(id).expect("the run is active").state = State::Ready;
        if self.is_run_suspended(id) {
            self.suspend_run(id);
        }
        self.adopt_newest(id);
    }
}
