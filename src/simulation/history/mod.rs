//! A black-box checker of the committed log. It tracks the current execution of each run and the replies that
//! callers received, and it reports any reply that violates a guarantee. It sees only commands and replies,
//! never rows.
//!
//! The checks that need the final state are in `guarantees`.

mod calendars;
mod checkpoints;
mod executions;
mod jobs;
mod operations;
mod outputs;
mod pauses;
mod processes;
mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, CalendarName, ClientId, ExecutionId, Identity, JobId, JobSpec, Kind, Millis, NodeGroup, Parent,
    RequestId, RunId, SessionId, Timestamp, WorkCalendar,
};
use raftsman_state_machine::schema::command::{OfflineReason, ReclaimReason, RequestKey, Suspend, Trigger};
use raftsman_state_machine::{Applied, Command, Envelope, LogEntry, Reply};

use super::coverage::{EventCounts, RareEvent};

/// A human-readable description of a violated guarantee.
pub(super) type CheckFailure = String;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExecutionEnd {
    Completed(Action),
    Reclaimed(ReclaimReason),
    /// The TaskTracker returned the push without starting it.
    Returned,
    /// The TaskTracker started the execution and then returned it.
    Interrupted,
}

#[derive(Debug)]
pub(super) struct Execution {
    pub(super) run: RunId,
    session: SessionId,
    is_suspect: bool,
    /// By the option of its job at the dispatch, or by its own mark.
    is_at_most_once: bool,
    is_terminated: bool,
    /// The cluster time of the dispatch. The next field is the run timeout.
    pub(super) since: Timestamp,
    pub(super) timeout: Option<Millis>,
    pub(super) end: Option<ExecutionEnd>,
}

/// One revision of a job, as derived from the log.
#[derive(Debug)]
pub(super) struct Revision {
    pub(super) number: u32,
    pub(super) spec: Arc<JobSpec>,
    /// The cluster time at which the revision was submitted.
    pub(super) from: Timestamp,
    /// Whether the previous revision was a repeat job with the same first time.
    pub(super) keeps_first_time: bool,
    /// Whether the previous revision had the same interval and count, so that this one may continue at its next time.
    pub(super) may_keep_next_time: bool,
    /// The time from which an `@every` expression counts.
    pub(super) anchor: Timestamp,
    /// When a cancel or a newer revision ended it. Occurrences that were due before then must have final
    /// states.
    pub(super) until: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RequestIdentity {
    Session(ClientId, u64),
    Id(RequestId),
}

#[derive(Debug, Default)]
struct Session {
    capacity: u32,
    kinds: BTreeSet<Kind>,
    handler_kinds: BTreeSet<Kind>,
    group: Option<NodeGroup>,
    is_offline: bool,
    continues_at_most_once: bool,
    process: u64,
    /// When its latest suspected poison job began to hold back the process.
    holds_since: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    level: u32,
    /// The effects of the current entry.
    effects: Vec<raftsman_state_machine::Effect>,
    /// The current cluster time.
    pub(super) now: Timestamp,
    /// The true time plus the small error that a majority of correct clocks can have.
    pub(super) true_time: Timestamp,
    /// The leader has processed all occurrences that were due up to this time.
    pub(super) processed_until: Timestamp,
    index: u64,
    /// The sequence number of the current command, counted across all entries.
    command_number: u64,
    pub(super) executions: BTreeMap<ExecutionId, Execution>,
    /// The executions whose user code started.
    pub(super) begun: BTreeSet<ExecutionId>,
    /// The executions that were told to park.
    parking: BTreeSet<ExecutionId>,
    /// The jobs that have made a checkpoint call.
    resumable: BTreeSet<JobId>,
    /// The resumable runs that a terminate cancelled between two executions.
    pub(super) withdrawn: BTreeSet<RunId>,
    current: BTreeMap<RunId, ExecutionId>,
    /// All executions of each run, in log order.
    pub(super) executions_by_run: BTreeMap<RunId, Vec<ExecutionId>>,
    /// The earliest time at which each pending retry may start.
    not_before: BTreeMap<RunId, Timestamp>,
    sessions: BTreeMap<SessionId, Session>,
    identities: BTreeMap<(NodeGroup, Identity), SessionId>,
    /// The TaskTrackers that an operator has drained.
    pub(super) drained: BTreeSet<(NodeGroup, Identity)>,
    pub(super) pauses: pauses::Pauses,
    quarantine_stall_max: Millis,
    replies: BTreeMap<RequestIdentity, Reply>,
    pub(super) jobs: BTreeMap<JobId, Vec<Revision>>,
    /// The revisions of each calendar, with the times at which they were set.
    pub(super) calendars: BTreeMap<CalendarName, Vec<(Timestamp, Arc<WorkCalendar>)>>,
    /// The accepted plans of each revision of a calendar job, in log order.
    planned_periods: BTreeMap<(JobId, u32), Vec<calendars::PlannedPeriod>>,
    /// The children of workflows that were dispatched.
    pub(super) children: BTreeMap<RunId, Parent>,
    /// The failure handler of each run that has one.
    pub(super) handlers: BTreeMap<RunId, JobId>,
    outputs: BTreeMap<ExecutionId, outputs::Output>,
    /// The execution that emitted each item, by the item's payload.
    producers: BTreeMap<Bytes, ExecutionId>,
    /// The workflows in which a retry was asked to repeat steps.
    reruns: BTreeSet<JobId>,
    /// The cancelled jobs, with the sequence number of the cancel.
    cancelled: BTreeMap<JobId, u64>,
    /// The runs that must have no further attempt.
    pub(super) no_more_attempts: BTreeSet<RunId>,
    /// The manually retried runs, with the sequence number of the retry.
    pub(super) manual_retries: BTreeMap<RunId, u64>,
    /// The suspended jobs. Some may have ended since.
    suspended: BTreeMap<JobId, operations::Suspension>,
    unplanned: BTreeMap<JobId, operations::Resumed>,
    /// The triggered runs, with the sequence number of the last trigger.
    triggered: BTreeMap<RunId, u64>,
    pub(super) deleted: BTreeSet<JobId>,
    /// The times of the `Tick` commands, at which due occurrences could be processed, in ascending order.
    pub(super) ticks: Vec<Timestamp>,
    pub(super) stale: u64,
    /// The runs whose feedback was acknowledged.
    pub(super) feedback_acked: BTreeSet<RunId>,
    /// If set, every command whose text or reply contains this string is printed.
    pub(super) trace: Option<String>,
    pub(super) counts: EventCounts,
}

impl History {
    pub(super) fn count_event(&mut self, event: RareEvent) {
        self.counts.count_event(event);
    }

    /// Checks an entry when it is applied for the first time.
    pub(super) fn entry(&mut self, entry: &LogEntry, applied: &Applied) -> Result<(), CheckFailure> {
        self.index = applied.index;
        self.count_event(RareEvent::Entries);
        self.now = self.now.max(entry.at);
        self.effects.clone_from(&applied.effects);
        if entry.at > self.true_time {
            return Err(format!(
                "entry {} is from the future: {} at {}",
                self.index, entry.at, self.true_time
            ));
        }
        for (Envelope { command, .. }, reply) in entry.commands.iter().zip(&applied.replies) {
            if let Some(of) = &self.trace {
                let line = format!("{} at {}: {command:?} -> {reply:?}", self.index, self.now);
                if line.contains(of) {
                    println!("{line}");
                }
            }
            self.command(command, reply).map_err(|failure| format!("at {}: {failure}", self.index))?;
        }
        Ok(())
    }

    fn command(&mut self, command: &Command, reply: &Reply) -> Result<(), CheckFailure> {
        self.command_number += 1;
        match (command, reply) {
            (Command::Submit(submit), reply) if self.is_first(&submit.request, reply)? => {
                self.submitted(submit, reply)
            }
            (Command::Cancel(cancel), reply) if self.is_first(&cancel.request, reply)? => {
                self.cancel(&cancel.job, reply)
            }
            (Command::CancelJobs(cancel), reply) if self.is_first(&cancel.request, reply)? => {
                self.cancelled_in_bulk(&cancel.jobs, reply)
            }
            (Command::Terminate(terminate), reply) if self.is_first(&terminate.request, reply)? => {
                self.terminate(terminate.run, reply)?;
                if let Reply::Terminating(execution) = reply {
                    self.on_terminated(*execution);
                }
                Ok(())
            }
            (Command::Retry(retry), reply) if self.is_first(&retry.request, reply)? => {
                if let Reply::Retried(run) = reply
                    && retry.from.choices().is_some_and(|steps| !steps.rerun.is_empty())
                {
                    self.reruns.insert(run.job);
                }
                self.retried(&retry.target, reply)
            }
            (Command::Emit(emit), reply) => self.emitted(emit, reply),
            (Command::Checkpoint(write), reply) => self.checkpointed(write, reply),
            (Command::Signal(signal), reply) => self.signalled(signal, reply),
            (
                Command::Suspend(Suspend { operation: action, .. })
                | Command::Resume(action)
                | Command::Trigger(Trigger { operation: action, .. })
                | Command::Delete(action),
                reply,
            ) if self.is_first(&action.request, reply)? => self.record_operation(reply),
            (Command::TrackerOnline(online), Reply::Online(session)) => {
                self.online(online, *session);
                Ok(())
            }
            (Command::Drain(drain), Reply::Changed(_)) => {
                self.drained.insert((drain.node_group.clone(), drain.identity.clone()));
                Ok(())
            }
            (Command::Undrain(undrain), Reply::Changed(_)) => {
                self.drained.remove(&(undrain.node_group.clone(), undrain.identity.clone()));
                Ok(())
            }
            (Command::TrackerOffline(offline), Reply::Done) => {
                let reason = match offline.reason {
                    OfflineReason::Silent => ReclaimReason::TrackerSilent,
                    OfflineReason::Left => ReclaimReason::TrackerLeft,
                    OfflineReason::Replaced => ReclaimReason::TrackerRestarted,
                };
                self.sessions.entry(offline.session).or_default().is_offline = true;
                for execution in self.executing_on(offline.session) {
                    if offline.reason == OfflineReason::Silent && self.outlasts_silence(execution) {
                        self.count_event(RareEvent::OutOfContact);
                    } else {
                        self.reclaimed(execution, reason);
                    }
                }
                Ok(())
            }
            (Command::RaiseLevel(raise), reply) if !matches!(reply, Reply::Rejected(_)) => {
                self.level = self.level.max(raise.to);
                Ok(())
            }
            (Command::Dispatch(dispatch), Reply::Dispatched(dispatched)) => {
                if dispatched.pushes.is_empty() {
                    self.count_event(RareEvent::IdleDispatches);
                    if self.hold_on(dispatch.session).is_some_and(|until| self.now < until) {
                        self.count_event(RareEvent::DispatchesHeldBack);
                    }
                }
                for push in &dispatched.pushes {
                    self.dispatched(dispatch.session, push)?;
                }
                Ok(())
            }
            (Command::Return(returned), _) => {
                let (end, rare) = match returned.started {
                    true => (ExecutionEnd::Interrupted, RareEvent::Interrupts),
                    false => (ExecutionEnd::Returned, RareEvent::Returns),
                };
                for execution in &returned.executions {
                    if self.end(*execution, end).is_some() {
                        self.count_event(rare);
                    }
                }
                Ok(())
            }
            (Command::Complete(complete), Reply::Completed(responses)) => {
                let mut results = complete.results.iter().zip(responses);
                results.try_for_each(|(result, response)| self.completed(result, *response))
            }
            (Command::Reclaim(reclaim), _) => {
                for execution in &reclaim.executions {
                    self.reclaimed(*execution, reclaim.reason);
                }
                Ok(())
            }
            (Command::Plan(plan), reply) => {
                self.planned(plan);
                self.record_planned_periods(plan, reply);
                Ok(())
            }
            (Command::SetCalendar(set), Reply::Changed(true)) => {
                self.calendar_changed(set);
                Ok(())
            }
            (Command::SetLimits(set), _) => {
                self.quarantine_stall_max = set.limits.extension.quarantine_stall_max;
                Ok(())
            }
            (Command::Tick, _) => {
                self.ticks.push(self.now);
                Ok(())
            }
            (Command::BizLog(_), _) => {
                self.count_event(RareEvent::BizLines);
                Ok(())
            }
            (Command::AckFeedback(ack), _) => {
                for run in &ack.runs {
                    if self.feedback_acked.insert(*run) {
                        self.count_event(RareEvent::FeedbackAcked);
                    }
                }
                Ok(())
            }
            (_, Reply::Changed(_)) => {
                self.pauses.record(command);
                Ok(())
            }
            (_, _) => Ok(()),
        }
    }

    /// Returns whether this is the first time that the request is applied. Checks that a repeated request
    /// gets the original reply.
    fn is_first(&mut self, request: &RequestKey, reply: &Reply) -> Result<bool, CheckFailure> {
        let key = match request {
            RequestKey::None => return Ok(true),
            RequestKey::Session { client, sequence, .. } => RequestIdentity::Session(*client, *sequence),
            RequestKey::Id { id, .. } => RequestIdentity::Id(id.clone()),
        };
        match self.replies.get(&key) {
            None if matches!(reply, Reply::Duplicate(_)) => {
                Err(format!("request {key:?} got the duplicate reply {reply:?} but had no earlier reply"))
            }
            None => {
                self.replies.insert(key, reply.clone());
                Ok(true)
            }
            Some(first) if matches!(reply, Reply::Duplicate(again) if **again == *first) => {
                self.count_event(RareEvent::DuplicateRequests);
                Ok(false)
            }
            Some(first) => Err(format!("request {key:?} got {first:?} and then {reply:?}")),
        }
    }

    pub(super) fn ends_of(&self, run: RunId) -> impl Iterator<Item = Option<ExecutionEnd>> + '_ {
        self.executions_by_run.get(&run).into_iter().flatten().map(|execution| self.executions[execution].end)
    }

    /// Returns all executing runs.
    pub(super) fn executing(&self) -> impl Iterator<Item = RunId> + '_ {
        self.current.keys().copied()
    }

    fn executing_on(&self, session: SessionId) -> Vec<ExecutionId> {
        let on = |execution: &&ExecutionId| self.executions[*execution].session == session;
        self.current.values().filter(on).copied().collect()
    }

    fn runs_of(&self, job: JobId) -> impl Iterator<Item = RunId> + '_ {
        let all = RunId { job, number: 0 }..=RunId { job, number: u64::MAX };
        self.executions_by_run.range(all).map(|(run, _)| *run)
    }

    pub(super) fn executing_of(&self, job: JobId) -> impl Iterator<Item = RunId> + '_ {
        let all = RunId { job, number: 0 }..=RunId { job, number: u64::MAX };
        self.current.range(all).map(|(run, _)| *run)
    }
}

/// Returns whether every retry of the request must get this reply again. A rejected signal may succeed when it is redelivered.
pub(super) fn is_final_reply(command: &Command, reply: &Reply) -> bool {
    !matches!((command, reply), (Command::Signal(_), Reply::Rejected(_)))
}
