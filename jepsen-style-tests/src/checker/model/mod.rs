//! A reference model of the job lifecycle. It is written from the protocol, the scenarios and the guarantees,
//! not from Raftsman's code. When it replays the merged log, it must produce every reply that Raftsman
//! produced.
//!
//! Where the specification allows several results, the model adopts the recorded one if it is allowed. This
//! applies to the numbers of new ids within an entry, and to the run that determines a finished job's state.
//! The model does not support expiry, more due runs than fit into one entry, or random delays. It reports
//! these cases, and the verdict of the replay is then unknown.

mod actions;
mod deduplication;
mod finish;
mod recurrence;
mod resubmission;
mod start;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde_json::Value;

use super::command::{Command, Spec};
use super::reply::{CompleteResult, FinalState, Reply};
use super::values::{Id, RunRef};
use deduplication::Requests;
use recurrence::Recurrence;

/// The reason why the model cannot continue.
pub(crate) type Unsupported = String;

#[derive(Debug, Default)]
pub(crate) struct Model {
    /// The latest time of any entry, in milliseconds.
    pub(crate) now: i64,
    pub(crate) jobs: BTreeMap<Id, Job>,
    /// The outcomes of the occurrences of deleted jobs.
    deleted: BTreeMap<Id, Vec<SettledRange>>,
    /// Returns the active job with this key, or the last job that had it.
    keys: BTreeMap<(String, String), Id>,
    trackers: BTreeMap<(String, String), Tracker>,
    /// The drained TaskTrackers, and whether their current process was asked to exit.
    drained: BTreeMap<(String, String), bool>,
    /// The ready runs, ordered by node group, priority, due time and id.
    ready: BTreeSet<(String, i64, i64, RunRef)>,
    waiting: BTreeSet<(i64, i64, RunRef)>,
    executing: BTreeMap<Id, (RunRef, Id)>,
    /// The run of every past and current execution.
    known: BTreeMap<Id, RunRef>,
    periodic: BTreeSet<Id>,
    requests: Requests,
    reclaims_max: Option<u64>,
    /// The feature level is 7 or higher: unchanged jobs are not replaced, and retries wait for earlier runs.
    is_level_7: bool,
    /// The feature level is 8 or higher: a run that fails may raise an alarm, which takes an id.
    is_level_8: bool,
    /// The feature level is 13 or higher: a superseded run that is returned before it started is skipped.
    is_level_13: bool,
    /// The feature level is 17 or higher: a first time in the past fixes the times of a repeat job.
    is_level_17: bool,
    /// The feature level is 18 or higher: a quarantined TaskTracker can take ordinary runs.
    is_level_18: bool,
    /// The feature level is 19 or higher: a submit can take the task key of a cancelled job that is still executing.
    is_level_19: bool,
    /// The feature level is 20 or higher: the runs of a schedule take turns, a skipped occurrence uses up no count, and a
    /// replacement keeps the next time.
    is_level_20: bool,
    awaiting_turn: BTreeSet<RunRef>,
    /// The skipped occurrences that have used up no count.
    pub(crate) uncounted: BTreeSet<(Id, i64)>,
    /// The first occurrence of each revision that has kept the next time of its predecessor.
    pub(crate) kept_occurrences: BTreeMap<(Id, u64), i64>,
    ids: IdAllocator,
}

/// The time until which a run waits if only the end of other runs makes it ready, as it does a queued retry.
const QUEUED: i64 = i64::MAX;

/// The product's default for how often a run may be reclaimed before it is dead.
const RECLAIMS_MAX: u64 = 5;

#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) spec: Rc<Spec>,
    pub(crate) revision: u64,
    pub(crate) is_active: bool,
    pub(crate) runs: BTreeMap<u64, Run>,
    live: usize,
    recurrence: Recurrence,
    /// True if the job has future occurrences or runs of past ones, or if a one-shot revision is waiting for
    /// such runs.
    periodic: bool,
    pub(crate) suspended: bool,
    /// The time at which a cron job was resumed. The next plan clears it.
    resumed: Option<i64>,
    /// A new revision of a one-shot job begins when the last execution of the old one has ended.
    restart: bool,
    cancelled: bool,
    last_ended: Option<FinalState>,
    /// The latest row and its reason, if it holds skipped occurrences. Consecutive skips for one reason share
    /// a row.
    skipping: Option<(u64, SkipReason)>,
    settled: Vec<SettledRange>,
}

/// The outcome of one occurrence of a recurring job, or of a range of occurrences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SettledRange {
    first: i64,
    last: i64,
    /// `None` if the occurrence became a run.
    skipped: Option<SkipReason>,
}

impl SettledRange {
    pub(crate) fn first(&self) -> i64 {
        self.first
    }

    pub(crate) fn last(&self) -> i64 {
        self.last
    }

    pub(crate) fn was_skipped(&self) -> bool {
        self.skipped.is_some()
    }

    pub(crate) fn covers(&self, due: i64) -> bool {
        (self.first..=self.last).contains(&due)
    }

    pub(crate) fn name(&self) -> &'static str {
        match self.skipped {
            None => "became a run that was never dispatched",
            Some(SkipReason::PreviousLive) => "skipped, previous run still active",
            Some(SkipReason::Misfired) => "skipped, missed",
            Some(SkipReason::Deadline) => "skipped, past the start deadline",
            Some(SkipReason::TooManyLive) => "skipped, too many active runs",
            Some(SkipReason::Suspended) => "skipped, suspended",
        }
    }
}

/// The reason why an occurrence was skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SkipReason {
    PreviousLive,
    Misfired,
    Deadline,
    TooManyLive,
    Suspended,
}

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) due: i64,
    pub(crate) state: State,
    spec: Rc<Spec>,
    executions: u64,
    retries: u64,
    reclaims: u64,
    stop: Stop,
    superseded: bool,
    /// Whether the run counts towards its job's recurring runs.
    periodic: bool,
    /// The run was requested manually, so it has no start deadline.
    is_manual: bool,
    /// The run was requested manually during a suspension, so the suspension does not hold it.
    ignores_suspension: bool,
    /// A manual retry from feature level 7 on. It is dead, not failed, when its attempts are cut short.
    is_retry: bool,
    /// The run is cancelled but still executing, and a newer job has taken its task key.
    has_yielded_key: bool,
    /// The run was about to start while such a run had its task key, or while another run of its schedule had its turn.
    awaits_other_run: bool,
    /// The results that the run's executions reported.
    reported_results: Vec<(Id, super::command::Action)>,
}

impl Run {
    /// Returns whether JobClients must receive feedback for this run: the job requested it, and the run has
    /// finished without being skipped or cancelled before its first execution.
    pub(crate) fn needs_feedback(&self) -> bool {
        let ran = match self.state {
            State::Ended(FinalState::Succeeded | FinalState::Failed | FinalState::Dead) => true,
            State::Ended(FinalState::Cancelled) => self.executions > 0,
            State::Ended(FinalState::Skipped)
            | State::Waiting { .. }
            | State::Ready
            | State::Suspended { .. }
            | State::Executing(_) => false,
        };
        ran && self.spec.need_feedback
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Waiting {
        until: i64,
    },
    Ready,
    /// The run is held because its job is suspended. `until` is the time that it was waiting for.
    Suspended {
        until: Option<i64>,
    },
    Executing(Id),
    Ended(FinalState),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    No,
    Terminate,
    Cancel,
}

#[derive(Debug)]
struct Tracker {
    session: Id,
    start: Value,
    online: bool,
    capacity: usize,
    kinds: Vec<String>,
}

/// Allocates the ids of one log entry. All kinds of id share one counter.
#[derive(Debug, Default)]
struct IdAllocator {
    index: u64,
    next: u64,
    /// The ids that the recorded reply allocated, in order.
    hints: Vec<Id>,
    /// True if something that the model omits may have consumed ids, such as job log lines for stale
    /// completions, manual actions or user code.
    unsure: bool,
    guessed: bool,
}

impl IdAllocator {
    fn make(&mut self) -> Id {
        let hint = (!self.hints.is_empty()).then(|| self.hints.remove(0));
        let hint = hint.filter(|id| id.index() == self.index && id.ordinal() >= self.next);
        self.guessed |= hint.is_none() && self.unsure;
        let id = hint.unwrap_or(Id::new(self.index, self.next));
        self.next = id.ordinal() + 1;
        id
    }
}

impl Model {
    /// Starts a new log entry.
    pub(crate) fn enter(&mut self, index: u64, at: i64) {
        self.now = self.now.max(at);
        self.ids = IdAllocator { index, ..IdAllocator::default() };
    }

    /// # Errors
    /// If the model does not support the command. The error names the unsupported part.
    pub(crate) fn apply(
        &mut self,
        command: &Command,
        recorded: Option<&Reply>,
    ) -> Result<Reply, Unsupported> {
        let index = self.ids.index;
        let hints = recorded.map(Reply::ids).unwrap_or_default();
        self.ids.hints = hints.into_iter().filter(|id| id.index() == index).collect();
        // A scoped token may not learn whether a job exists, so it gets this rejection, which is not remembered.
        let out_of_scope = Reply::refused("no_job_in_scope");
        if recorded == Some(&out_of_scope) && self.lacks_target_of(command) {
            return Ok(out_of_scope);
        }
        if let Some(reply) = self.requests.cached_reply(command) {
            return Ok(reply);
        }
        let reply = self.perform(command, recorded)?;
        self.end_turns();
        if recorded.is_none() && self.ids.guessed {
            return Err("ids that were allocated by an unrecorded reply".into());
        }
        self.requests.remember(command, &reply);
        Ok(reply)
    }

    fn perform(&mut self, command: &Command, recorded: Option<&Reply>) -> Result<Reply, Unsupported> {
        Ok(match command {
            Command::ClientOpen {} => {
                let client = self.ids.make();
                self.requests.open(client);
                Reply::ClientOpened(client)
            }
            Command::Submit { jobs, .. } => {
                let recorded = |at: usize| match recorded {
                    Some(Reply::Submitted(results)) => results.get(at),
                    _ => None,
                };
                let results = jobs.iter().enumerate().map(|(at, spec)| self.submit(spec, recorded(at)));
                Reply::Submitted(results.collect::<Result<_, _>>()?)
            }
            Command::Cancel { job, .. } => {
                let result = self.cancel(job, recorded);
                self.ids.unsure = true;
                Reply::Cancelled(result)
            }
            Command::Terminate { run, .. } => {
                let result = self.terminate(*run);
                self.ids.unsure = true;
                result
            }
            Command::Retry { run, last_dead_of, .. } => {
                let result = match (run, last_dead_of) {
                    (Some(run), _) => self.retry(*run, recorded),
                    (None, Some(job)) => self.retry_last_dead(job, recorded),
                    (None, None) => return Err("a retry without a target".into()),
                };
                self.ids.unsure = true;
                result
            }
            Command::Suspend(action) => self.apply_action(action, recorded, Model::suspend)?,
            Command::Resume(action) => self.apply_action(action, recorded, Model::resume)?,
            Command::Trigger(action) => self.apply_action(action, recorded, Model::trigger)?,
            Command::Delete(action) => self.apply_action(action, recorded, Model::delete)?,
            Command::TrackerOnline { node_group, identity, start, capacity, kinds, holds } => {
                let tracker = Tracker {
                    session: Id(0),
                    start: start.clone(),
                    online: true,
                    capacity: usize::try_from(*capacity).unwrap_or(usize::MAX),
                    kinds: kinds.clone(),
                };
                Reply::Online(self.online((node_group.clone(), identity.clone()), tracker, holds))
            }
            Command::TrackerOffline { session, .. } => self.offline(*session),
            Command::Drain { node_group, identity, leave } => {
                self.drain((node_group.clone(), identity.clone()), *leave)
            }
            Command::Undrain { node_group, identity } => {
                self.undrain(&(node_group.clone(), identity.clone()))
            }
            Command::Dispatch { session, want, only } => self.dispatch(*session, *want, only.as_deref()),
            Command::Return { executions, began } => {
                executions.iter().for_each(|execution| self.return_execution(*execution, *began));
                Reply::Done {}
            }
            Command::Complete { results } => {
                let replies = results.iter().map(|result| self.complete(result));
                Reply::Completed(replies.collect::<Result<Vec<CompleteResult>, _>>()?)
            }
            Command::Reclaim { executions, reason } => {
                executions.iter().for_each(|execution| self.reclaim(*execution, reason == "timed_out"));
                Reply::Done {}
            }
            Command::Plan(plans) => self.plan(plans, recorded),
            Command::Tick {} => {
                self.tick()?;
                Reply::Done {}
            }
            Command::BizLog(_) => {
                self.ids.unsure = true;
                Reply::Done {}
            }
            // Feedback delivery does not change jobs. Rule B5 checks it.
            Command::FeedbackHeard { .. } | Command::FeedbackFailed { .. } => Reply::Done {},
            Command::FeedbackRetry(_) | Command::FeedbackDrop(_) => {
                recorded.cloned().unwrap_or(Reply::FeedbackMoved(0))
            }
            // Alarms do not change jobs, but each new alarm consumes an id.
            Command::SetAlarms(_) | Command::SetJobAlarms(_) => {
                self.ids.unsure = true;
                Reply::Done {}
            }
            Command::AlarmsTold(_) | Command::SilenceAlarm(_) | Command::Note(_) => Reply::Done {},
            Command::SetToken(_) => recorded.cloned().unwrap_or(Reply::Done {}),
            Command::RaiseLevel(raise) => {
                let level = raise.get("to").and_then(Value::as_u64).unwrap_or_default();
                self.is_level_7 |= level >= 7;
                self.is_level_8 |= level >= 8;
                self.is_level_13 |= level >= 13;
                self.is_level_17 |= level >= 17;
                self.is_level_18 |= level >= 18;
                self.is_level_19 |= level >= 19;
                self.is_level_20 |= level >= 20;
                recorded.cloned().unwrap_or(Reply::Switched(true))
            }
            // No job of these workloads has a gate or a calendar. `jst workflows` checks them.
            Command::SetGate(_)
            | Command::SetGateKey(_)
            | Command::ReleaseGateKey(_)
            | Command::DeleteGate(_)
            | Command::SetCalendar(_) => recorded.cloned().unwrap_or(Reply::Switched(true)),
            Command::Once { action, .. } => self.perform(action, recorded)?,
            // With the default limits, nothing in a test run is old enough to expire.
            Command::Expire {} | Command::Stats {} | Command::TrackerStopping {} | Command::Overtake {} => {
                Reply::Done {}
            }
            Command::SetLimits(limits) => {
                if let Some(refused @ Reply::Refused(_)) = recorded {
                    return Ok(refused.clone());
                }
                self.reclaims_max = limits.get("reclaims_max").and_then(Value::as_u64).or(self.reclaims_max);
                Reply::Done {}
            }
        })
    }

    fn reclaims_max(&self) -> u64 {
        self.reclaims_max.unwrap_or(RECLAIMS_MAX)
    }

    fn run(&mut self, run: RunRef) -> Option<&mut Run> {
        self.jobs.get_mut(&run.job)?.runs.get_mut(&run.number)
    }

    /// Returns the outcomes of a recurring job's occurrences.
    pub(crate) fn settled(&self, id: Id) -> &[SettledRange] {
        let deleted = self.deleted.get(&id).map(Vec::as_slice);
        self.jobs.get(&id).map(|job| job.settled.as_slice()).or(deleted).unwrap_or_default()
    }

    pub(crate) fn executing(&self) -> impl Iterator<Item = (Id, RunRef)> {
        self.executing.iter().map(|(execution, (run, _))| (*execution, *run))
    }

    /// Returns the protocol's name for the state that a read must show, or `None` if several runs are active.
    pub(crate) fn shown_state(&self, id: Id) -> Option<&'static str> {
        let job = self.jobs.get(&id)?;
        if job.suspended {
            return Some("suspended");
        }
        if !job.is_active {
            return job.allowed_final_states().first().copied().map(final_state_name);
        }
        let mut live = job.runs.values().filter(|run| !matches!(run.state, State::Ended(_)));
        match (live.next().map(|run| run.state), live.next()) {
            (None, _) | (Some(State::Waiting { .. }), None) => Some("waiting"),
            (Some(State::Ready), None) => Some("ready"),
            (Some(State::Executing(_)), None) => Some("executing"),
            // A job whose run is held is suspended.
            (Some(State::Suspended { .. }), None) | (Some(_), _) => None,
        }
    }

    /// Returns the active job with this key, or the last job that had it.
    pub(crate) fn by_key(&self, node_group: &str, task_id: &str) -> Option<Id> {
        self.keys.get(&(node_group.to_owned(), task_id.to_owned())).copied()
    }
}

fn final_state_name(final_state: FinalState) -> &'static str {
    match final_state {
        FinalState::Succeeded => "succeeded",
        FinalState::Failed => "failed",
        FinalState::Dead => "dead",
        FinalState::Cancelled => "cancelled",
        FinalState::Skipped => "skipped",
    }
}

impl Job {
    /// Returns the final states that a finished job may show: that of its newest run, that of the run
    /// that finished last, and that of the newest run that was not skipped.
    fn allowed_final_states(&self) -> Vec<FinalState> {
        let last = self.runs.values().next_back().map(|run| run.state);
        let last = match last {
            Some(State::Ended(final_state)) => Some(final_state),
            _ => None,
        };
        let unskipped = self.runs.values().rev().find_map(|run| match run.state {
            State::Ended(final_state) if final_state != FinalState::Skipped => Some(final_state),
            _ => None,
        });
        let mut final_states: Vec<FinalState> =
            last.into_iter().chain(self.last_ended).chain(unskipped).collect();
        if final_states.is_empty() || self.cancelled {
            final_states.push(FinalState::Cancelled);
        }
        final_states.dedup();
        final_states
    }

    /// Returns the recorded final state if it is allowed, and otherwise the first allowed one.
    fn ended_as(&self, reported: Option<FinalState>) -> FinalState {
        let final_states = self.allowed_final_states();
        let reported = reported.filter(|final_state| final_states.contains(final_state));
        reported.or(final_states.first().copied()).unwrap_or(FinalState::Cancelled)
    }
}
