//! Tracks executions: which session received which run and how each execution ended. Checks that every
//! dispatch was allowed.

use raftsman_domain::{Action, ExecutionId, JobSpec, JobType, RunId, SessionId, Timestamp};
use raftsman_state_machine::Effect;
use raftsman_state_machine::schema::command::{Completion, ReclaimReason, TrackerOnline};
use raftsman_state_machine::schema::level::Rule;
use raftsman_state_machine::schema::reply::{CompleteReply, Push};

use super::{CheckFailure, Execution, ExecutionEnd, History, processes};
use crate::coverage::RareEvent;

impl History {
    pub(super) fn online(&mut self, online: &TrackerOnline, session: SessionId) {
        let identity = (online.node_group.clone(), online.identity.clone());
        let old = self.identities.insert(identity, session);
        if let Some(old) = old.filter(|old| *old != session) {
            for execution in self.executing_on(old) {
                if online.held_executions.contains(&execution) {
                    self.count_event(RareEvent::TakenOver);
                    self.executions.get_mut(&execution).expect("the execution is running").session = session;
                } else {
                    self.reclaimed(execution, ReclaimReason::TrackerRestarted);
                }
            }
        }
        let known = self.sessions.entry(session).or_default();
        known.kinds = online.kinds.iter().cloned().collect();
        // The leader repeats a hello without its declarations.
        known.handler_kinds.extend(online.extension.handler_kinds.iter().cloned());
        known.continues_at_most_once |= online.extension.traits.continues_at_most_once;
        known.group = Some(online.node_group.clone());
        (known.capacity, known.process) = (online.capacity, known.process.max(online.extension.process));
    }

    pub(super) fn dispatched(&mut self, session: SessionId, push: &Push) -> Result<(), CheckFailure> {
        let Push { execution, run, .. } = push;
        self.count_event(RareEvent::Executions);
        self.check_session(session, push)?;
        self.check_process(session, push)?;
        if push.due > self.now {
            return Err(format!(
                "run {run} was dispatched at {}, before its due time {}",
                self.now, push.due
            ));
        }
        if let Some(until) = self.not_before.get(run).filter(|until| **until > self.now) {
            return Err(format!("the retry of run {run} was dispatched at {} before {until}", self.now));
        }
        if let Some(other) = self.current.get(run) {
            return Err(format!("run {run} was dispatched as {execution} while {other} was executing"));
        }
        let last = self.executions_by_run.get(run).and_then(|executions| executions.last());
        if last.is_some_and(|last| last >= execution) {
            return Err(format!("the fencing token of run {run} went from {last:?} to {execution}"));
        }
        self.check_not_cancelled(*run)?;
        self.check_not_suspended(*run)?;
        if self.pauses.is_paused(&push.spec.node_group, self.now) {
            return Err(format!("run {run} was dispatched while its node group is paused"));
        }
        if push.spec.is_workflow() {
            return Err(format!("run {run} was dispatched although it is a workflow"));
        }
        if let Some(place) = &push.spec.extension.parent {
            self.check_origin(push, place).map_err(|failure| format!("child {run}: {failure}"))?;
            self.child_dispatched(*run, place)?;
        } else if let Some(other) = self.execution_with_key_of(run.job, &push.spec) {
            return Err(format!("run {run} was dispatched while run {other} with its task id was executing"));
        }
        if let Some(other) = self.overlaps(*run, &push.spec) {
            return Err(format!("run {run} was dispatched while its previous cycle {other} was executing"));
        }
        self.current.insert(*run, *execution);
        self.executions_by_run.entry(*run).or_default().push(*execution);
        let (since, timeout, is_suspect) = (self.now, push.spec.run_timeout, processes::is_suspect(push));
        let (is_at_most_once, is_terminated) = (push.spec.extension.at_most_once, false);
        let new = Execution {
            run: *run,
            session,
            is_suspect,
            is_at_most_once,
            is_terminated,
            since,
            timeout,
            end: None,
        };
        let known = self.executions.insert(*execution, new);
        known.map_or(Ok(()), |_| Err(format!("execution {execution} was dispatched twice")))
    }

    /// Returns whether a stop of this execution is justified at `true_time`, because it was requested or the
    /// execution timed out.
    pub(crate) fn may_be_stopped(&self, execution: ExecutionId, true_time: Timestamp) -> bool {
        let Some(known) = self.executions.get(&execution) else { return true };
        let is_late = known.timeout.is_some_and(|timeout| true_time >= known.since + timeout);
        known.end.is_some()
            || self.no_more_attempts.contains(&known.run)
            || is_late
            || self.may_be_cancelled_by_root(known.run)
    }

    fn check_session(&self, session: SessionId, push: &Push) -> Result<(), CheckFailure> {
        let Some(known) = self.sessions.get(&session) else {
            return Err(format!("dispatched to unknown session {session}"));
        };
        if self.drained.iter().any(|name| self.identities.get(name) == Some(&session)) {
            return Err(format!("session {session} was given run {} although it is drained", push.run));
        }
        if self.executing_on(session).len() >= known.capacity as usize {
            return Err(format!("session {session} was given more than its {} slots", known.capacity));
        }
        let takes_all = known.kinds.is_empty()
            && (push.spec.extension.failure.is_none() || known.handler_kinds.contains(&push.spec.kind));
        if !takes_all && !known.kinds.contains(&push.spec.kind) {
            return Err(format!("session {session} was given kind {}", push.spec.kind));
        }
        if known.group.as_ref() != Some(&push.spec.node_group) {
            return Err(format!("session {session} was given a run of group {}", push.spec.node_group));
        }
        Ok(())
    }

    /// Checks that a cancelled or terminated run is not dispatched again, except by a manual retry or
    /// trigger.
    pub(super) fn check_not_cancelled(&self, run: RunId) -> Result<(), CheckFailure> {
        if self.no_more_attempts.contains(&run) {
            return Err(format!("run {run} was dispatched although it must have no further attempt"));
        }
        let manual = self.manual_retries.get(&run).copied().unwrap_or(0);
        match self.cancelled.get(&run.job) {
            Some(at) if *at >= manual.max(self.triggered.get(&run).copied().unwrap_or(0)) => {
                Err(format!("run {run} was dispatched after its job was cancelled"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns another scheduled run of the job that is executing, if the job forbids overlap.
    fn overlaps(&self, run: RunId, spec: &JobSpec) -> Option<RunId> {
        let periodic = matches!(spec.job_type(), JobType::Cron | JobType::Repeat);
        let is_manual =
            |run: &RunId| self.manual_retries.contains_key(run) || self.triggered.contains_key(run);
        if !periodic || !spec.rely_on_previous_cycle || is_manual(&run) {
            return None;
        }
        self.executing_of(run.job).find(|other| !is_manual(other))
    }

    pub(super) fn completed(
        &mut self,
        result: &Completion,
        response: CompleteReply,
    ) -> Result<(), CheckFailure> {
        let (execution, parks) = (result.execution, self.parking.contains(&result.execution));
        let action = if parks { Action::ExecuteLater } else { result.outcome.action };
        let known = self.executions.get(&execution).map(|execution| (execution.run, execution.end));
        match (response, known) {
            (_, None) => Err(format!("execution {execution} has a result but was never dispatched")),
            (CompleteReply::Accepted, Some((run, None))) => {
                self.count_event(RareEvent::Completions);
                self.end(execution, ExecutionEnd::Completed(action));
                if parks {
                    self.count_event(RareEvent::Parks);
                } else {
                    self.note_retry(run, result);
                }
                Ok(())
            }
            (CompleteReply::Accepted, Some((_, Some(ExecutionEnd::Completed(first))))) if first == action => {
                self.count_event(RareEvent::DuplicateResults);
                Ok(())
            }
            (CompleteReply::Accepted, Some((run, Some(end)))) => {
                Err(format!("run {run} was completed by {execution}, which had ended: {end:?}"))
            }
            (CompleteReply::Stale, Some((run, None))) => {
                Err(format!("the result of {execution}, the current one of run {run}, was stale"))
            }
            (CompleteReply::Stale, Some((run, _))) if self.deleted.contains(&run.job) => Ok(()),
            (CompleteReply::Stale, Some((run, Some(ExecutionEnd::Completed(first))))) if first == action => {
                Err(format!(
                    "the result of {execution} of run {run} was accepted first and stale when it came again"
                ))
            }
            (CompleteReply::Stale, Some(_)) => {
                self.stale += 1;
                self.count_event(RareEvent::StaleCompletions);
                Ok(())
            }
        }
    }

    fn note_retry(&mut self, run: RunId, result: &Completion) {
        if !result.outcome.action.is_retryable() {
            return;
        }
        let retryable = |end: Option<ExecutionEnd>| matches!(end, Some(ExecutionEnd::Completed(action)) if action.is_retryable());
        let retry = self.ends_of(run).filter(|end| retryable(*end)).count() - self.parks(run);
        let retry = u32::try_from(retry).expect("few retries");
        let policy = self.spec_of(run).map(|spec| spec.retry);
        let delay = result.outcome.retry_after.or(policy.map(|policy| policy.delay(run, retry)));
        let until = delay.map_or(self.now, |delay| self.now + delay);
        self.not_before.insert(run, until);
    }

    /// Returns the specification of a run's job if it has only one revision. Other jobs are checked against
    /// the state machine's rows.
    fn spec_of(&self, run: RunId) -> Option<&JobSpec> {
        match self.jobs.get(&run.job)?.as_slice() {
            [only] => Some(&only.spec),
            _ => None,
        }
    }

    /// Whether the execution stays out of contact when its TaskTracker goes silent.
    pub(super) fn outlasts_silence(&self, execution: ExecutionId) -> bool {
        let known = &self.executions[&execution];
        let newest = self.jobs.get(&known.run.job).and_then(|revisions| revisions.last());
        // A cancel takes precedence over a termination, and only the effects show that a workflow has cancelled its child.
        let is_stop_order =
            |effect: &Effect| matches!(effect, Effect::Terminate { execution: it, .. } if *it == execution);
        Rule::AtMostOnceOutlastsSilence.applies_at(self.level)
            && self.sessions[&known.session].continues_at_most_once
            && (known.is_at_most_once || newest.is_some_and(|it| it.spec.extension.at_most_once))
            && !self.parking.contains(&execution)
            && !(known.is_terminated && self.effects.iter().any(is_stop_order))
    }

    pub(super) fn on_terminated(&mut self, execution: ExecutionId) {
        let Some(known) = self.executions.get_mut(&execution) else { return };
        known.is_terminated = true;
        if self.sessions[&known.session].is_offline {
            self.reclaimed(execution, ReclaimReason::TrackerSilent);
        }
    }

    /// Checks the answer to a result that a TaskTracker has received, after which it forgets the result.
    #[cfg(feature = "simulation")]
    pub(crate) fn check_final_answer(
        &self,
        execution: ExecutionId,
        answer: CompleteReply,
    ) -> Result<(), CheckFailure> {
        match (answer, self.executions.get(&execution).and_then(|known| known.end)) {
            (CompleteReply::Accepted, Some(ExecutionEnd::Completed(_))) | (CompleteReply::Stale, Some(_)) => {
                Ok(())
            }
            (_, end) => {
                Err(format!("L3: the result of {execution} was answered {answer:?}, but its end is {end:?}"))
            }
        }
    }

    pub(super) fn reclaimed(&mut self, execution: ExecutionId, reason: ReclaimReason) {
        let Some(run) = self.end(execution, ExecutionEnd::Reclaimed(reason)) else { return };
        self.not_before.remove(&run);
        self.count_event(match reason {
            ReclaimReason::TrackerSilent => RareEvent::ReclaimsSilent,
            ReclaimReason::TrackerLeft => RareEvent::ReclaimsLeft,
            ReclaimReason::TrackerRestarted => RareEvent::ReclaimsRestarted,
            ReclaimReason::Unknown => RareEvent::ReclaimsUnknown,
            ReclaimReason::TimedOut => RareEvent::ReclaimsTimedOut,
        });
    }

    /// Ends an execution and returns its run, or `None` if it had already ended.
    pub(super) fn end(&mut self, execution: ExecutionId, end: ExecutionEnd) -> Option<RunId> {
        let known = self.executions.get_mut(&execution).filter(|execution| execution.end.is_none())?;
        known.end = Some(end);
        self.current.remove(&known.run);
        Some(known.run)
    }
}
