//! A reference model of the state machine, written as simply as possible: one map of jobs with their runs,
//! and full scans.
//!
//! It follows the specification rather than the implementation. It has no write buffers, indexes or work
//! limits, and it settles one occurrence at a time. It shares only types (commands, replies and ids) with the
//! state machine. It does not model the lines of the job log or the limit on the number of finished runs.

mod drain;
mod executions;
mod failure_handlers;
mod feedback;
mod job_sets;
mod jobs;
mod manual_retries;
mod operations;
mod outbox;
pub(super) mod pauses;
mod positions;
mod requests;
mod resubmissions;
mod time;
mod trackers;
mod turns;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{
    Action, AlarmId, AlarmTarget, ClientId, ExecutionId, Identity, JobId, JobSpec, Millis, NodeGroup,
    Position, RequestId, RunId, RunOverrides, SessionId, TaskId, Timestamp, TokenId,
};

use super::alarm_model::Alarms;
use crate::Envelope;
use crate::schema::command::{
    Cancel, Command, Fingerprint, LogEntry, RequestKey, Retry, RetryFrom, RetryTarget, Submit, TrackerOnline,
    Trigger,
};
use crate::schema::limits::Limits;
use crate::schema::outbox::{OutboxRowId, OutboxRowState};
use crate::schema::reply::{Rejection, Reply, SubmitReply};
use crate::schema::row::{FinalState, SkipReason, StopReason};
use crate::schema::token::SetToken;

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) now: Timestamp,
    pub(super) limits: Limits,
    /// The feature level, or 0 if it was never raised.
    level: u32,
    tokens: BTreeSet<TokenId>,
    targets: BTreeSet<AlarmTarget>,
    pub(super) members: BTreeMap<(NodeGroup, TaskId), job_sets::Member>,
    index: u64,
    ordinal: u32,
    pub(super) jobs: BTreeMap<JobId, Job>,
    /// The job that holds each task key, or held it last.
    keys: BTreeMap<(NodeGroup, TaskId), JobId>,
    pub(super) trackers: BTreeMap<(NodeGroup, Identity), Tracker>,
    pub(super) clients: BTreeMap<ClientId, Client>,
    requests: BTreeMap<RequestId, (Timestamp, (Fingerprint, Reply))>,
    pub(super) outbox_rows: BTreeMap<OutboxRowId, OutboxRowState>,
    pub(super) pauses: pauses::Pauses,
    pub(super) alarms: Alarms,
    /// The end markers of periodic jobs. A marker retains its job in the same way as a finished run.
    ends: BTreeSet<(Timestamp, JobId)>,
    /// The feedback of each group of JobClients.
    pub(super) feedback: BTreeMap<NodeGroup, Feedback>,
    /// The node history: time, node, session, and whether the node connected.
    pub(super) events: Vec<(Timestamp, (NodeGroup, Identity), SessionId, bool)>,
    /// The groups that have counters.
    groups: BTreeSet<NodeGroup>,
    /// For each group, the counts that cannot be derived from the remaining runs.
    pub(super) counts: BTreeMap<NodeGroup, Counts>,
    /// For each group, the number of runs of deleted jobs that the next `Expire` purges.
    deleted_runs: BTreeMap<NodeGroup, u64>,
    /// The keys of the time series: minute, table, group and node.
    pub(super) series: BTreeSet<(Timestamp, u8, String, String)>,
    /// Coverage counters: how often each rare case was reached.
    pub(super) coverage: BTreeMap<&'static str, u64>,
}

/// The undelivered feedback of a group of JobClients, and the counts of all its feedback.
#[derive(Debug, Default)]
pub(super) struct Feedback {
    pub(super) items: BTreeMap<RunId, FeedbackItem>,
    pub(super) created: u64,
    pub(super) acknowledged: u64,
    pub(super) dropped: u64,
    pub(super) expired: u64,
    pub(super) discarded: u64,
}

#[derive(Clone, Debug)]
pub(super) struct FeedbackItem {
    pub(super) final_state: FinalState,
    ended: Timestamp,
    pub(super) tries: u32,
    /// `None` for a dead letter.
    pub(super) next_try: Option<Timestamp>,
}

impl Feedback {
    pub(super) fn pending(&self) -> u64 {
        self.items.values().filter(|it| it.next_try.is_some()).count() as u64
    }

    pub(super) fn dead(&self) -> u64 {
        self.items.len() as u64 - self.pending()
    }
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) spec: Arc<JobSpec>,
    pub(super) revision: u32,
    /// The revision that introduced the schedule and misfire policy. A plan must refer to it.
    pub(super) schedule_revision: u32,
    next_number: u64,
    pub(super) runs: BTreeMap<u64, Run>,
    pub(super) recurrence: Option<Recurrence>,
    active: bool,
    pub(super) suspended: bool,
    final_progress: Option<positions::FinalProgress>,
    /// The first run that no success has closed under `close_failures: on_success`.
    first_unclosed: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Recurrence {
    pub(super) settled: Timestamp,
    pub(super) next: Upcoming,
    pub(super) stalled: bool,
    /// The time at which the job was resumed. The next plan clears it.
    pub(super) resumed: Option<Timestamp>,
    /// The run number and reason of the last settled occurrences, if they were skipped.
    last_skip: Option<(u64, SkipReason)>,
    /// `Some` for a repeat job that was started or rescheduled at feature level 18.
    progress: Option<positions::Progress>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Upcoming {
    Planned {
        ahead: Vec<Timestamp>,
        ended: bool,
    },
    Interval {
        next: Timestamp,
        interval: Millis,
        remaining: Option<u64>,
    },
    /// There are no further occurrences. With `restart`, a one-shot revision waits for the executing runs.
    Stopped {
        restart: bool,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Run {
    spec: Arc<JobSpec>,
    /// The group in which the run is dispatched. It follows the job's group until the first execution.
    pub(super) group: NodeGroup,
    pub(super) revision: u32,
    pub(super) due: Timestamp,
    pub(super) manual: bool,
    start_by: Option<Timestamp>,
    pub(super) state: State,
    pub(super) executions: u32,
    pub(super) retries: u32,
    pub(super) reclaims: u32,
    pub(super) stop: Option<StopReason>,
    superseded: bool,
    /// The run was requested manually while its job was suspended.
    ignores_suspension: bool,
    /// The results that were accepted.
    recorded: BTreeSet<(ExecutionId, Action)>,
    /// The line of the origin of the error that ended the run.
    pub(super) origin_line: Option<u32>,
    pub(super) retry: manual_retries::RetryState,
    failure: failure_handlers::HandlerState,
    overrides: Option<Arc<RunOverrides>>,
    /// The task key that a submit has taken from the job of this cancelled run.
    yielded_key: Option<(NodeGroup, TaskId)>,
    /// The run was about to start while a run that had yielded its task key was executing.
    awaits_cancelled: bool,
    /// The number of the executing run that was in its way.
    awaits_turn: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    Waiting(Timestamp),
    Ready,
    /// On resume, the run waits until the given time, or becomes ready if there is none.
    Suspended(Option<Timestamp>),
    Executing(ExecutionId, SessionId),
    Ended(FinalState, Timestamp),
}

#[derive(Debug)]
pub(super) struct Tracker {
    pub(super) session: SessionId,
    start: u64,
    pub(super) online: bool,
    since: Timestamp,
    pub(super) capacity: u32,
    kinds: Vec<raftsman_domain::Kind>,
    /// `Some` if the TaskTracker is drained. The value is whether it must exit.
    pub(super) drained: Option<bool>,
    pub(super) slots: Option<u32>,
}

/// The counts of a group that cannot be derived from its remaining runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts {
    pub(super) received: u64,
    pub(super) executed: BTreeMap<&'static str, u64>,
    pub(super) returned: u64,
    pub(super) stale: u64,
    /// The runs that were purged.
    pub(super) purged: Vec<Run>,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    high: u64,
    used: Timestamp,
    responses: BTreeMap<u64, (Fingerprint, Reply)>,
}

impl Run {
    pub(super) fn is_active(&self) -> bool {
        !matches!(self.state, State::Ended(..))
    }

    fn execution(&self) -> Option<(ExecutionId, SessionId)> {
        match self.state {
            State::Executing(execution, session) => Some((execution, session)),
            State::Waiting(_) | State::Ready | State::Suspended(_) | State::Ended(..) => None,
        }
    }
}

impl Recurrence {
    fn new(settled: Timestamp, next: Upcoming) -> Recurrence {
        Recurrence { settled, next, stalled: false, resumed: None, last_skip: None, progress: None }
    }

    fn is_exhausted(&self) -> bool {
        match &self.next {
            Upcoming::Planned { ahead, ended } => *ended && ahead.is_empty(),
            Upcoming::Interval { remaining, .. } => *remaining == Some(0),
            Upcoming::Stopped { restart } => !restart,
        }
    }

    fn first(&self) -> Option<Timestamp> {
        match &self.next {
            Upcoming::Planned { ahead, .. } => ahead.first().copied(),
            Upcoming::Interval { remaining: Some(0), .. } | Upcoming::Stopped { .. } => None,
            Upcoming::Interval { next, .. } => Some(*next),
        }
    }

    pub(super) fn planned_until(&self) -> Timestamp {
        match &self.next {
            Upcoming::Planned { ahead, .. } => ahead.last().copied().unwrap_or(self.settled),
            Upcoming::Interval { .. } | Upcoming::Stopped { .. } => self.settled,
        }
    }

    /// Removes and returns the next occurrence.
    fn take(&mut self, used: u64) -> Timestamp {
        match &mut self.next {
            Upcoming::Planned { ahead, .. } => ahead.remove(0),
            Upcoming::Interval { next, interval, remaining } => {
                let occurrence = *next;
                *next = occurrence + *interval;
                *remaining = remaining.map(|remaining| remaining - used);
                if let Some(progress) = &mut self.progress {
                    progress.used += remaining.map_or(0, |_| used);
                    progress.last = Some(occurrence);
                }
                occurrence
            }
            Upcoming::Stopped { .. } => unreachable!("a stopped recurrence has no occurrence"),
        }
    }

    /// Returns the number of known occurrences before `limit`, and whether there may be more.
    fn count_before(&self, limit: Timestamp, skip_uses: u64) -> (u64, bool) {
        match &self.next {
            Upcoming::Planned { ahead, ended } => {
                let count = ahead.iter().filter(|occurrence| **occurrence < limit).count();
                (count as u64, count == ahead.len() && !ended)
            }
            Upcoming::Interval { .. } => {
                let mut ahead = self.clone();
                let mut count = 0;
                while ahead.first().is_some_and(|first| first < limit) {
                    ahead.take(skip_uses);
                    count += 1;
                }
                (count, false)
            }
            Upcoming::Stopped { .. } => (0, false),
        }
    }
}

impl Job {
    pub(super) fn active_runs(&self) -> usize {
        self.runs.values().filter(|run| run.is_active()).count()
    }

    fn active_run_numbers(&self) -> Vec<u64> {
        self.runs.iter().filter(|(_, run)| run.is_active()).map(|(number, _)| *number).collect()
    }

    pub(super) fn is_active(&self) -> bool {
        self.active
    }
}

impl Model {
    pub(super) fn apply(&mut self, index: u64, entry: &LogEntry) -> Vec<Reply> {
        (self.index, self.ordinal) = (index, 0);
        self.now = self.now.max(entry.at);
        entry
            .commands
            .iter()
            .map(|envelope| {
                let mut reply = self.envelope(envelope);
                self.end_turns();
                self.settle_retries();
                self.settle_suspensions();
                self.settle_job_sets(&mut reply);
                reply
            })
            .collect()
    }

    fn next_id(&mut self) -> Position {
        self.ordinal += 1;
        Position::new(self.index, self.ordinal - 1)
    }

    fn counts(&mut self, group: &NodeGroup) -> &mut Counts {
        self.counts.entry(group.clone()).or_default()
    }

    fn coverage(&mut self, case: &'static str) {
        *self.coverage.entry(case).or_default() += 1;
    }

    fn envelope(&mut self, envelope: &Envelope) -> Reply {
        let Envelope { actor: _, request_id, guard, bulk_request: _, precondition, command } = envelope;
        assert!(guard.is_none(), "the model has no tokens; `guard` tests these");
        assert!(precondition.is_none(), "the model has no plans; the API's combinations test these");
        match request_id.clone() {
            Some((id, fingerprint)) => {
                self.deduplicate(&RequestKey::Id { id, fingerprint }, |model| model.command(command))
            }
            None => self.command(command),
        }
    }

    fn command(&mut self, command: &Command) -> Reply {
        match command {
            Command::Cancel(Cancel { rejects_approval: true, .. })
            | Command::Retry(Retry { from: RetryFrom::Steps(_), .. })
            | Command::TrackerOnline(TrackerOnline { labels: Some(_), .. })
            | Command::Emit(_) => unreachable!("the model has no workflows or labels"),
            Command::Retry(Retry { from: RetryFrom::Start, .. })
            | Command::Checkpoint(_)
            | Command::Signal(_) => {
                unreachable!("the model has no checkpoints")
            }
            Command::Submit(Submit { outbox: Some(rows), jobs, .. }) => self.submit_rows(rows, jobs),
            Command::ClientOpen(_) => {
                let client = ClientId(self.next_id());
                self.clients.insert(client, Client { used: minute(self.now), ..Client::default() });
                Reply::ClientOpened(client)
            }
            Command::Submit(submit) => self.deduplicate(&submit.request, |model| {
                let mut results: Vec<SubmitReply> =
                    submit.jobs.iter().map(|spec| model.submit(spec)).collect();
                for index in &submit.rejected {
                    if *index as usize <= results.len() {
                        results.insert(*index as usize, SubmitReply::Rejected);
                    }
                }
                Reply::Submitted(results)
            }),
            Command::Cancel(cancel) => {
                self.deduplicate(&cancel.request, |model| Reply::Cancelled(model.cancel(&cancel.job)))
            }
            Command::Terminate(it) => self.deduplicate(&it.request, |model| model.terminate(it.run)),
            Command::Retry(it) => self.deduplicate(&it.request, |model| match &it.target {
                RetryTarget::Run(run) => model.retry(*run),
                RetryTarget::Unresolved(run) => model.retry_unresolved(*run),
                RetryTarget::LastDead(job) => model.retry_last_dead(job),
            }),
            Command::Dismiss(it) => self.deduplicate(&it.request, |model| model.dismiss(&it.run)),
            Command::Suspend(it) => self.deduplicate(&it.operation.request, |model| {
                model.apply_operation(&it.operation, |model, id| model.suspend_until(id, it.until))
            }),
            Command::Resume(operation) => {
                self.deduplicate(&operation.request, |model| model.apply_operation(operation, Model::resume))
            }
            Command::Trigger(Trigger { operation, overrides: None }) => {
                self.deduplicate(&operation.request, |model| model.apply_operation(operation, Model::trigger))
            }
            Command::Delete(operation) => {
                self.deduplicate(&operation.request, |model| model.delete_job(operation))
            }
            Command::Update(it) => self.deduplicate(&it.request, |model| Reply::Updated(model.update(it))),
            Command::PauseQueue(it) => {
                self.pauses.pause_group(&it.node_group, it.until.unwrap_or(Timestamp::MAX))
            }
            Command::ResumeQueue(it) => self.pauses.resume_group(&it.node_group),
            Command::PauseCluster(it) => self.pause_cluster(it),
            Command::ResumeCluster(it) => self.resume_cluster(it.scope),
            Command::Drain(it) => self.drain(it),
            Command::Undrain(it) => self.undrain(it),
            Command::SetSlots(it) => self.set_slots(it),
            Command::TrackerOnline(online) => Reply::Online(self.online(online)),
            Command::TrackerOffline(offline) => self.offline(offline.session),
            Command::Dispatch(dispatch) => self.dispatch(dispatch.session, dispatch.runs_max, dispatch.only),
            Command::Return(it) => {
                it.executions.iter().for_each(|execution| self.return_execution(*execution, it.started));
                Reply::Done
            }
            Command::Complete(it) => {
                Reply::Completed(it.results.iter().map(|result| self.complete(result)).collect())
            }
            Command::Reclaim(it) => {
                it.executions.iter().for_each(|execution| self.reclaim(*execution, it.reason));
                Reply::Done
            }
            Command::Plan(plan) => {
                let rejected: Vec<JobId> =
                    plan.jobs.iter().filter(|job| !self.plan(job)).map(|job| job.job).collect();
                rejected.first().map_or(Reply::Done, |job| Reply::Rejected(Rejection::PlanOutdated(*job)))
            }
            Command::Tick => {
                self.tick();
                Reply::Done
            }
            // The model stores no log lines. The tests follow each planned purge with `Expire`, which has the
            // same result without it.
            Command::BizLog(_) | Command::Purge(_) => Reply::Done,
            Command::Expire => {
                self.expire();
                self.expire_rows();
                Reply::Done
            }
            Command::Stats(report) => {
                self.stats(report);
                Reply::Done
            }
            Command::SetLimits(set) => match set.limits.check() {
                Ok(()) if set.expected.as_deref().is_some_and(|expected| *expected != self.limits) => {
                    Reply::Rejected(Rejection::LimitsChanged)
                }
                Ok(()) => {
                    self.limits = set.limits;
                    Reply::Done
                }
                Err(error) => Reply::Rejected(error.into()),
            },
            Command::AckFeedback(it) => {
                let feedback = self.feedback.entry(it.client_group.clone()).or_default();
                let acknowledged = it.runs.iter().filter(|run| feedback.items.remove(run).is_some()).count();
                feedback.acknowledged += acknowledged as u64;
                *self.coverage.entry("feedback acknowledged").or_default() += acknowledged as u64;
                Reply::Done
            }
            Command::FeedbackFailed(it) => {
                it.failures.iter().for_each(|failure| self.feedback_failed(&it.client_group, failure));
                Reply::Done
            }
            Command::FeedbackRetry(it) => self.retry_feedback(&it.client_group, &it.selector),
            Command::FeedbackDrop(it) => {
                let chosen = self.selected_feedback(&it.client_group, &it.selector);
                let feedback = self.feedback.entry(it.client_group.clone()).or_default();
                let removed = chosen.iter().filter(|run| feedback.items.remove(run).is_some()).count();
                feedback.discarded += removed as u64;
                Reply::FeedbackMoved(removed as u32)
            }
            Command::DeleteGroup(delete) => self.delete_group(&delete.node_group),
            Command::SetAlarms(set) => {
                for one in &set.changes {
                    let id = AlarmId(Position::new(self.index, self.ordinal));
                    self.ordinal += u32::from(self.alarms.change(self.level, self.now, id, one));
                }
                Reply::Done
            }
            Command::AlarmsNotified(report) => {
                report.deliveries.iter().for_each(|one| self.alarms.record_notification(one));
                Reply::Done
            }
            Command::SilenceAlarm(silence) => {
                self.alarms.silence(self.level, self.now, silence);
                Reply::Done
            }
            Command::SetToken(set) => Reply::Changed(match set {
                SetToken::Create(id, _) => self.tokens.insert(id.clone()),
                SetToken::Revoke(id) => self.tokens.remove(id),
                SetToken::Used(id) => self.tokens.contains(id),
            }),
            Command::RaiseLevel(raise) => {
                let rises = raise.to > self.level.max(1);
                self.level = self.level.max(raise.to);
                Reply::Changed(rises)
            }
            Command::Note(_) => Reply::Done,
            Command::ApplyJobs(it) => self.deduplicate(&it.request, |model| model.apply_jobs(it)),
            Command::ChangeScheduleSet(it) => self.change_schedule_set(it),
            Command::PruneJobs(it) => self.deduplicate(&it.request, |model| model.prune_jobs(it)),
            Command::Trigger(Trigger { operation, overrides: Some(overrides) }) => {
                self.deduplicate(&operation.request, |model| model.trigger_with(operation, overrides))
            }
            Command::SetTarget(it) => self.set_target(it),
            Command::ChangeGate(_) | Command::SetCalendar(_) => {
                unreachable!("the model has no gates or calendars")
            }
            Command::TrackerStopping(_) => unreachable!("the model has no sticky keys or broadcasts"),
            Command::Overtake(_) => unreachable!("the model has no bursts"),
            Command::CancelWaiting(it) => Reply::Swept(self.cancel_waiting(it)),
            Command::CancelJobs(it) => self.deduplicate(&it.request, |model| model.cancel_jobs(&it.jobs)),
            Command::ConfirmOutbox(it) => self.confirm_rows(it),
            Command::SetJobAlarms(_) => unreachable!("the model has no alarms about jobs"),
        }
    }
}

/// Returns the final state of a run that must not have another attempt.
fn forced_final_state(run: &Run) -> Option<FinalState> {
    match run.stop {
        Some(StopReason::Cancel) => Some(FinalState::Cancelled),
        Some(StopReason::Terminate) => Some(FinalState::Failed),
        None => run.superseded.then_some(FinalState::Failed),
    }
}

fn minute(at: Timestamp) -> Timestamp {
    Timestamp::from_millis(at.as_millis() - at.as_millis() % 60_000)
}
