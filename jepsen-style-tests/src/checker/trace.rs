//! Derives the lifecycle of executions and jobs from the replies in the log, without the model: which
//! TaskTracker got each run, when, and how the execution ended.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::agreed_log::AgreedLog;
use super::command::{Action, Command, JobPlan, JobRef, Request, Spec};
use super::replay::Replay;
use super::reply::{ActionResult, CancelResult, CompleteResult, Reply, SubmitResult};
use super::values::{Id, RunRef};

#[derive(Debug, Default)]
pub(crate) struct Trace {
    /// Each run that a manual retry made, and the run that it retries, if the command names it.
    pub(crate) retry_of: BTreeMap<RunRef, Option<RunRef>>,
    /// All executions, in log order.
    pub(crate) executions: Vec<Execution>,
    pub(crate) by_id: BTreeMap<Id, usize>,
    by_job: BTreeMap<Id, Vec<usize>>,
    pub(crate) jobs: BTreeMap<Id, JobTrace>,
    pub(crate) completions: Vec<Completed>,
    pub(crate) cancels: Vec<Cancelled>,
    /// The number of times that suspend, resume, trigger and delete returned each result.
    pub(crate) action_results: BTreeMap<&'static str, usize>,
    pub(crate) trackers: BTreeMap<Id, Session>,
    /// The log index and cluster time of each tick.
    pub(crate) ticks: Vec<(u64, i64)>,
    /// The index of the entry that raised the feature level to 17 or higher.
    pub(crate) level_17_from: Option<u64>,
    /// The number of commands whose reply is unknown.
    pub(crate) unknown_replies: usize,
    /// The interrupted executions that the leader returned, because it lost their TaskTracker during a drain.
    pub(crate) returned_by_leader: BTreeSet<Id>,
    /// The executions that the previous command returned as started.
    just_returned: Vec<Id>,
    executing: BTreeMap<Id, usize>,
    current: BTreeMap<(String, String), Id>,
    /// The requests that were applied.
    done: BTreeSet<Request>,
}

#[derive(Debug)]
pub(crate) struct Execution {
    pub(crate) id: Id,
    /// The position in `Trace::executions`.
    pub(crate) position: usize,
    pub(crate) run: RunRef,
    pub(crate) task_id: String,
    pub(crate) due: i64,
    pub(crate) attempt: u64,
    pub(crate) session: Id,
    pub(crate) dispatched: u64,
    /// The cluster time of the dispatch.
    pub(crate) dispatched_at: i64,
    pub(crate) ended: Option<(u64, End)>,
    /// The other executions of the same job that were active at the dispatch.
    pub(crate) concurrent: Vec<Id>,
    /// The number of active executions in the session, including this one, and the session's capacity.
    pub(crate) load: (usize, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Completed(Action),
    /// The TaskTracker returned the execution without starting it.
    Returned,
    /// The TaskTracker started the execution, then stopped and returned it, or was lost during its drain.
    Interrupted,
    /// The execution was reclaimed, individually or because its session ended.
    Reclaimed,
}

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) node_group: String,
    pub(crate) identity: String,
    pub(crate) capacity: u64,
}

#[derive(Debug)]
pub(crate) struct JobTrace {
    /// Each revision, with the log index and cluster time of its submit.
    pub(crate) revisions: Vec<(u64, i64, Rc<Spec>)>,
    /// The log indexes of manual retries and triggers.
    pub(crate) retried: Vec<u64>,
    pub(crate) plans: Vec<(u64, JobPlan)>,
    /// The periods in which the job was suspended.
    pub(crate) suspensions: Vec<Suspension>,
    /// The log index and cluster time of the delete.
    pub(crate) deleted: Option<(u64, i64)>,
    /// How many executions of any job had been dispatched before each revision.
    pub(crate) dispatched: Vec<usize>,
}

impl JobTrace {
    pub(crate) fn spec(&self) -> &Spec {
        &self.revisions.last().expect("a job has a first revision").2
    }

    fn record_manual_run(&mut self, index: u64, run: RunRef) {
        self.retried.push(index);
        if let Some(suspension) = self.suspensions.last_mut().filter(|suspension| suspension.to.is_none()) {
            suspension.manual_runs.push(run);
        }
    }

    /// Returns whether the job was manually retried, triggered, suspended or deleted.
    pub(crate) fn was_acted_on(&self) -> bool {
        !self.retried.is_empty() || !self.suspensions.is_empty() || self.deleted.is_some()
    }

    /// Returns whether a replacement or a manual run in this range of indexes could have reactivated the job.
    pub(crate) fn revived_between(&self, after: u64, until: u64) -> bool {
        let replaced = self.revisions.iter().skip(1).map(|(index, ..)| *index);
        replaced.chain(self.retried.iter().copied()).any(|index| index >= after && index <= until)
    }
}

/// The period from a suspend to its resume.
#[derive(Debug)]
pub(crate) struct Suspension {
    pub(crate) from: LogPosition,
    /// `None` if the job is still suspended, or finished while it was suspended.
    pub(crate) to: Option<LogPosition>,
    /// The runs that were requested manually during the suspension.
    pub(crate) manual_runs: Vec<RunRef>,
}

/// A position in the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogPosition {
    pub(crate) index: u64,
    /// The cluster time.
    pub(crate) at: i64,
    /// The total number of earlier dispatched executions. It orders commands and dispatches within one entry.
    pub(crate) dispatched: usize,
}

#[derive(Debug)]
pub(crate) struct Completed {
    pub(crate) index: u64,
    pub(crate) execution: Id,
    pub(crate) action: Action,
    pub(crate) result: CompleteResult,
    /// True if this completion ended the execution.
    pub(crate) ended_it: bool,
}

#[derive(Debug)]
pub(crate) struct Cancelled {
    pub(crate) index: u64,
    /// The cluster time.
    pub(crate) at: i64,
    pub(crate) target: JobRef,
    pub(crate) result: CancelResult,
    /// The job's active executions at this position.
    pub(crate) executing: Vec<Id>,
    /// The total number of earlier dispatched executions. It orders commands and dispatches within one entry.
    pub(crate) dispatched: usize,
}

impl Trace {
    pub(crate) fn follow(log: &AgreedLog, replay: &Replay) -> Trace {
        let mut trace = Trace::default();
        let mut now = i64::MIN;
        for entry in log.entries.values() {
            now = entry.at.map_or(now, |at| now.max(at.0));
            let replies = replay.replies.get(&entry.index).map(Vec::as_slice).unwrap_or_default();
            for (logged, reply) in entry.commands.iter().zip(replies) {
                match reply {
                    Some(reply) if trace.is_duplicate(&logged.command, reply) => {}
                    Some(reply) => trace.step(entry.index, now, &logged.command, reply),
                    None => trace.unknown_replies += 1,
                }
            }
        }
        trace
    }

    /// Returns whether the request is a duplicate, which gets the original reply and has no effect. For
    /// example, a delayed copy of a suspend may arrive after the job was resumed.
    fn is_duplicate(&mut self, command: &Command, reply: &Reply) -> bool {
        let performed = command.request().filter(|_| !matches!(reply, Reply::Refused(_)));
        performed.is_some_and(|request| !self.done.insert(request.clone()))
    }

    fn step(&mut self, index: u64, now: i64, command: &Command, reply: &Reply) {
        let just_returned = std::mem::take(&mut self.just_returned);
        match (command, reply) {
            (Command::Submit { jobs, .. }, Reply::Submitted(results)) => {
                for (spec, result) in jobs.iter().zip(results) {
                    self.submitted(index, now, spec, result);
                }
            }
            (Command::Retry { run: original, .. }, Reply::Retried(run)) => {
                self.retry_of.insert(*run, *original);
                if let Some(job) = self.jobs.get_mut(&run.job) {
                    job.record_manual_run(index, *run);
                }
            }
            (_, Reply::Acted(result)) => self.acted(index, now, result),
            (Command::Cancel { job, .. }, Reply::Cancelled(result)) => {
                let of = result.job();
                let executing = of.map(|of| self.active_executions(of)).unwrap_or_default();
                let dispatched = self.executions.len();
                self.cancels.push(Cancelled {
                    index,
                    at: now,
                    target: job.clone(),
                    result: result.clone(),
                    executing,
                    dispatched,
                });
            }
            (Command::Plan(plans), Reply::Done {}) => {
                for plan in plans.jobs() {
                    if let Some(job) = self.jobs.get_mut(&plan.job) {
                        job.plans.push((index, plan.clone()));
                    }
                }
            }
            (Command::RaiseLevel(raise), _)
                if raise.get("to").and_then(serde_json::Value::as_u64) >= Some(17) =>
            {
                self.level_17_from.get_or_insert(index);
            }
            (Command::Tick {}, _) => self.ticks.push((index, now)),
            (
                Command::TrackerOnline { node_group, identity, capacity, holds, .. },
                Reply::Online(session),
            ) => {
                let names = Session {
                    node_group: node_group.clone(),
                    identity: identity.clone(),
                    capacity: *capacity,
                };
                self.trackers.insert(*session, names);
                let old = self.current.insert((node_group.clone(), identity.clone()), *session);
                if let Some(old) = old.filter(|old| old != session) {
                    self.attribute_to_leader(&just_returned, old);
                    self.end_session(index, old, Some((*session, holds)));
                }
            }
            (Command::TrackerOffline { session, reason }, Reply::Done {}) => {
                if reason != "left" {
                    self.attribute_to_leader(&just_returned, *session);
                }
                self.end_session(index, *session, None);
            }
            (Command::Dispatch { .. }, Reply::Dispatched { session, pushes }) => {
                for push in pushes {
                    let in_session = self.executing.values();
                    let in_session = in_session.filter(|i| self.executions[**i].session == *session).count();
                    let capacity = self.trackers.get(session).map_or(0, |session| session.capacity);
                    let concurrent = self.active_executions(push.run.job);
                    self.by_id.insert(push.execution, self.executions.len());
                    self.by_job.entry(push.run.job).or_default().push(self.executions.len());
                    self.executing.insert(push.execution, self.executions.len());
                    self.executions.push(Execution {
                        id: push.execution,
                        position: self.executions.len(),
                        run: push.run,
                        task_id: push.task_id.clone(),
                        due: push.due.0,
                        attempt: push.attempt,
                        session: *session,
                        dispatched: index,
                        dispatched_at: now,
                        ended: None,
                        concurrent,
                        load: (in_session + 1, capacity),
                    });
                }
            }
            (Command::Return { executions, began }, Reply::Done {}) => {
                if *began {
                    self.just_returned.clone_from(executions);
                }
                for id in executions {
                    self.end(index, *id, if *began { End::Interrupted } else { End::Returned });
                }
            }
            (Command::Reclaim { executions, .. }, Reply::Done {}) => {
                for id in executions {
                    self.end(index, *id, End::Reclaimed);
                }
            }
            (Command::Complete { results }, Reply::Completed(replies)) => {
                for (completion, result) in results.iter().zip(replies) {
                    let (execution, action, result) = (completion.execution, completion.action, *result);
                    let ended_it = result == CompleteResult::Accepted
                        && self.end(index, execution, End::Completed(action));
                    self.completions.push(Completed { index, execution, action, result, ended_it });
                }
            }
            _ => {}
        }
    }

    fn submitted(&mut self, index: u64, now: i64, spec: &Spec, result: &SubmitResult) {
        let revision = (index, now, Rc::new(spec.clone()));
        let dispatched = self.executions.len();
        match result {
            SubmitResult::Accepted(id) if id.index() == index => {
                let job = JobTrace {
                    revisions: vec![revision],
                    retried: Vec::new(),
                    plans: Vec::new(),
                    suspensions: Vec::new(),
                    deleted: None,
                    dispatched: vec![dispatched],
                };
                self.jobs.entry(*id).or_insert(job);
            }
            SubmitResult::Replaced { job, revision: number } => {
                if let Some(job) = self.jobs.get_mut(job)
                    && job.revisions.len() as u64 + 1 == *number
                {
                    job.revisions.push(revision);
                    job.dispatched.push(dispatched);
                }
            }
            SubmitResult::Accepted(_)
            | SubmitResult::Exists(_)
            | SubmitResult::Conflict(_)
            | SubmitResult::Refused(_) => {}
        }
    }

    fn acted(&mut self, index: u64, at: i64, result: &ActionResult) {
        *self.action_results.entry(result.name()).or_default() += 1;
        let position = LogPosition { index, at, dispatched: self.executions.len() };
        let Some(job) = result.job().and_then(|id| self.jobs.get_mut(&id)) else { return };
        match result {
            ActionResult::Suspended(_) => {
                // The job may have finished during its previous suspension, and been reactivated since.
                if let Some(suspension) = job.suspensions.last_mut() {
                    suspension.to.get_or_insert(position);
                }
                job.suspensions.push(Suspension { from: position, to: None, manual_runs: Vec::new() });
            }
            ActionResult::Resumed(_) => {
                if let Some(suspension) = job.suspensions.last_mut() {
                    suspension.to.get_or_insert(position);
                }
            }
            ActionResult::Triggered(run) => job.record_manual_run(index, *run),
            ActionResult::Deleted(_) => job.deleted = Some((index, at)),
            ActionResult::AlreadySuspended(_)
            | ActionResult::NotSuspended(_)
            | ActionResult::Ended(_)
            | ActionResult::AlreadyReady(_)
            | ActionResult::AlreadyRunning(_)
            | ActionResult::StillExecuting(_)
            | ActionResult::CancelRequested(_)
            | ActionResult::AlreadyFinished { .. }
            | ActionResult::NotFound => {}
        }
    }

    /// Ends an execution, and returns whether it was active.
    fn end(&mut self, index: u64, id: Id, how: End) -> bool {
        let Some(i) = self.executing.remove(&id) else { return false };
        self.executions[i].ended = Some((index, how));
        true
    }

    /// A return does not name its proposer. That of the leader directly precedes the loss of the session.
    fn attribute_to_leader(&mut self, just_returned: &[Id], lost: Id) {
        let was_lost = |id: &&Id| self.by_id.get(id).is_some_and(|i| self.executions[*i].session == lost);
        self.returned_by_leader.extend(just_returned.iter().filter(was_lost));
    }

    fn end_session(&mut self, index: u64, session: Id, successor: Option<(Id, &[Id])>) {
        let in_session: Vec<Id> = self
            .executing
            .iter()
            .filter(|(_, i)| self.executions[**i].session == session)
            .map(|(id, _)| *id)
            .collect();
        for id in in_session {
            match successor {
                Some((successor, holds)) if holds.contains(&id) => {
                    let i = self.executing[&id];
                    self.executions[i].session = successor;
                }
                _ => {
                    self.end(index, id, End::Reclaimed);
                }
            }
        }
    }

    fn active_executions(&self, job: Id) -> Vec<Id> {
        let executing = self.of_job(job).filter(|execution| execution.ended.is_none());
        executing.map(|execution| execution.id).collect()
    }

    /// Returns all executions of a job, in log order.
    pub(crate) fn of_job(&self, id: Id) -> impl Iterator<Item = &Execution> {
        self.by_job.get(&id).into_iter().flatten().map(|i| &self.executions[*i])
    }

    /// Returns the first tick at or after `index` whose time is at least `due`.
    pub(crate) fn first_tick(&self, index: u64, due: i64) -> Option<(u64, i64)> {
        let i = self.ticks.partition_point(|(at, now)| *at < index || *now < due);
        self.ticks.get(i).copied()
    }
}
