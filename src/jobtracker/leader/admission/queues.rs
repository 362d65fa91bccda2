//! The admission queues, in which commands wait for a log entry.
//!
//! Entries are filled in priority order, so that an overloaded cluster drains: completions and time updates,
//! then client requests, then logs. Client requests wait in a [`FairQueue`] and are subject to the
//! [`BacklogPacing`]. `AdmissionControl` limits the size of the queues.

use std::collections::VecDeque;
use std::sync::Arc;

use raftsman_domain::{JobSpec, NodeGroup, Workflow};
use raftsman_state_machine::schema::codec::encoded_len;
use raftsman_state_machine::schema::job_set::JobDefinition;
use raftsman_state_machine::{Command, Envelope};

use super::backlog_pacing::BacklogPacing;
use super::controller::AdmissionQueue;
use super::fair_queue::FairQueue;
use crate::session_messages::{ExecutionResult, FromTracker, LogLines};

/// The maximum number of commands in one entry.
const ENTRY_COMMANDS_MAX: usize = 4096;
/// The maximum size of an entry. A larger command gets an entry of its own.
const ENTRY_BYTES_MAX: usize = 1 << 20;
/// The approximate size of a command without its payloads.
const COMMAND_BYTES: usize = 128;
/// The allowance for one job, step, item, result or log line beyond its encoded size.
const ITEM_BYTES: usize = 64;

/// Returns the admission queue for a TaskTracker's message, and the bytes that it reserves there until it is
/// applied.
pub fn weight_of(message: &FromTracker) -> (AdmissionQueue, usize) {
    let ids = |count: usize| (AdmissionQueue::Completion, COMMAND_BYTES + 16 * count);
    match message {
        FromTracker::Completed { results, lines, .. } => {
            let weigh = |r: &ExecutionResult| COMMAND_BYTES + r.outcome.result.len() + r.outcome.error.len();
            let bytes = results.iter().map(weigh).sum::<usize>() + weight_of_lines(lines);
            (AdmissionQueue::Completion, COMMAND_BYTES + bytes)
        }
        FromTracker::BizLogs(lines) => (AdmissionQueue::Log, COMMAND_BYTES + weight_of_lines(lines)),
        FromTracker::Returned { executions, .. } => ids(executions.len()),
        FromTracker::Unknown(executions) => ids(executions.len()),
        FromTracker::Heartbeat { running, .. } => ids(running.len()),
        FromTracker::Samples(samples) => (AdmissionQueue::Log, COMMAND_BYTES * (1 + samples.len())),
        FromTracker::Accepting(_)
        | FromTracker::Resize(_)
        | FromTracker::Stopping
        | FromTracker::Left { .. } => ids(0),
    }
}

/// The bytes that log lines reserve in an admission queue.
pub fn weight_of_lines(lines: &[LogLines]) -> usize {
    lines.iter().flat_map(|of| &of.lines).map(|line| 32 + line.text.len()).sum()
}

/// The bytes that a command counts for in admission and in an entry: its encoded size, plus an allowance for each job, step,
/// item, result and log line, which take more memory and time than their few bytes suggest.
pub fn weight(envelope: &Envelope) -> usize {
    let command = &envelope.command;
    let steps = |workflow: Option<&Workflow>| workflow.map_or(0, Workflow::stored_steps);
    let items = match command {
        Command::Submit(_) | Command::ApplyJobs(_) => {
            jobs_of(command).map(|job| 1 + steps(job.extension.workflow.as_deref())).sum()
        }
        Command::Update(update) => {
            steps(update.patch.as_ref().and_then(|patch| patch.extension.workflow.as_ref()?.as_deref()))
        }
        Command::Emit(emit) => emit.items.len() + steps(emit.steps.as_deref()),
        Command::PruneJobs(prune) => prune.tasks.len(),
        Command::CancelJobs(cancel) => cancel.jobs.len(),
        Command::ChangeScheduleSet(change) => change.jobs.len(),
        Command::Complete(complete) => complete.results.len(),
        Command::BizLog(log) => log.lines.iter().map(|of| of.lines.len()).sum(),
        _ => 0,
    };
    COMMAND_BYTES + encoded_len(envelope) + ITEM_BYTES * items
}

/// How the submissions of node groups are throttled in one entry.
pub(crate) struct Pacing<F> {
    /// Selects the groups whose jobs count against their quota.
    pub(crate) applies_to: F,
    pub(crate) jobs_per_entry: usize,
    /// Whether an entry that would otherwise be empty takes a throttled submission.
    pub(crate) fills_empty_entry: bool,
}

/// The commands that wait for an entry. Each is paired with its origin, which receives the result.
#[derive(Debug)]
pub(crate) struct CommandQueues<O> {
    /// The completion queue, which has the highest priority. Like the log queue, it stores each command's weight.
    drain: VecDeque<(usize, Envelope, O)>,
    requests: FairQueue<(Envelope, O)>,
    throttle: BacklogPacing,
    log: VecDeque<(usize, Envelope, O)>,
}

impl<O> CommandQueues<O> {
    pub(crate) fn new() -> CommandQueues<O> {
        let (requests, throttle) = (FairQueue::default(), BacklogPacing::default());
        CommandQueues { drain: VecDeque::new(), requests, throttle, log: VecDeque::new() }
    }

    pub(crate) fn push(&mut self, queue: AdmissionQueue, command: Command, origin: O) {
        self.push_again(queue, command.into(), origin);
    }

    /// Queues a command that an entry has taken but not used.
    pub(crate) fn push_again(&mut self, queue: AdmissionQueue, envelope: Envelope, origin: O) {
        self.push_weighed(queue, weight(&envelope), envelope, origin);
    }

    /// Like [`CommandQueues::push`], for a command whose [`weight`] is known. Weighing encodes the whole command.
    pub(crate) fn push_weighed(
        &mut self,
        queue: AdmissionQueue,
        weight: usize,
        envelope: Envelope,
        origin: O,
    ) {
        match queue {
            AdmissionQueue::Completion => self.drain.push_back((weight, envelope, origin)),
            AdmissionQueue::Request => {
                self.requests.push(group_of(&envelope.command).cloned(), weight, (envelope, origin))
            }
            AdmissionQueue::Log => self.log.push_back((weight, envelope, origin)),
        }
    }

    /// Moves the log commands of the matching origins to the end of the completion queue, preserving their
    /// order.
    pub(crate) fn promote_logs(&mut self, which: impl Fn(&O) -> bool) {
        for (weight, envelope, origin) in std::mem::take(&mut self.log) {
            let queue = if which(&origin) { &mut self.drain } else { &mut self.log };
            queue.push_back((weight, envelope, origin));
        }
    }

    /// Removes as many commands as fit into one entry, in priority order.
    pub(crate) fn take_entry(&mut self, pacing: Pacing<impl Fn(&NodeGroup) -> bool>) -> Vec<(Envelope, O)> {
        let mut entry = EntryBuilder { taken: Vec::new(), bytes: 0 };
        if entry.take_all(&mut self.drain) && self.take_requests(&mut entry, &pacing) {
            entry.take_all(&mut self.log);
        }
        self.requests.resume_all();
        entry.taken
    }

    /// Renews the quotas of throttled groups. Every entry counts, even one without a queued command.
    pub(crate) fn end_entry(&mut self, jobs_per_entry: usize) {
        self.throttle.next_entry(jobs_per_entry);
    }

    /// Adds client requests to the entry. Returns false if the entry is full.
    fn take_requests(
        &mut self,
        entry: &mut EntryBuilder<O>,
        pacing: &Pacing<impl Fn(&NodeGroup) -> bool>,
    ) -> bool {
        while let Some(weight) = self.requests.next_weight() {
            let next = self.requests.next_group();
            let is_throttled =
                next.is_some_and(|group| self.throttle.is_throttled(group, pacing.jobs_per_entry));
            if is_throttled && !(pacing.fills_empty_entry && entry.taken.is_empty()) {
                self.requests.suspend_next();
                continue;
            }
            if !entry.try_reserve(weight) {
                return false;
            }
            let Some((envelope, origin)) = self.requests.pop() else { break };
            if let Some(group) = group_of(&envelope.command).filter(|group| (pacing.applies_to)(group)) {
                self.throttle.count(group, jobs_of(&envelope.command).count());
            }
            entry.taken.push((envelope, origin));
        }
        true
    }

    /// Removes and returns all queued commands.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = (Envelope, O)> {
        let requests = std::mem::take(&mut self.requests);
        let unweighed = |(_, envelope, origin)| (envelope, origin);
        self.drain
            .drain(..)
            .map(unweighed)
            .chain(requests.into_all())
            .chain(self.log.drain(..).map(unweighed))
    }
}

/// An entry that is being filled.
struct EntryBuilder<O> {
    taken: Vec<(Envelope, O)>,
    bytes: usize,
}

impl<O> EntryBuilder<O> {
    /// Reserves space for a command of this weight, and returns whether it fits.
    fn try_reserve(&mut self, weight: usize) -> bool {
        let full = self.taken.len() >= ENTRY_COMMANDS_MAX || self.bytes + weight > ENTRY_BYTES_MAX;
        let fits = !full || self.taken.is_empty();
        self.bytes += if fits { weight } else { 0 };
        fits
    }

    /// Moves commands from `queue` into the entry. Returns false if not all of them fit.
    fn take_all(&mut self, queue: &mut VecDeque<(usize, Envelope, O)>) -> bool {
        while queue.front().is_some_and(|(weight, ..)| self.try_reserve(*weight)) {
            self.taken.extend(queue.pop_front().map(|(_, envelope, origin)| (envelope, origin)));
        }
        queue.is_empty()
    }
}

/// Returns the node group under which a request is queued. A batch of submitted or applied jobs uses the group
/// of its first job. All other requests return `None` and share one queue.
pub fn group_of(command: &Command) -> Option<&NodeGroup> {
    jobs_of(command).next().map(|job| &job.node_group)
}

/// Returns the jobs that a command may create. Quotas and pacing count them.
pub(crate) fn jobs_of(command: &Command) -> impl Iterator<Item = &JobSpec> + Clone {
    let (submitted, applied): (&[Arc<JobSpec>], &[JobDefinition]) = match command {
        Command::Submit(submit) => (submit.jobs.as_slice(), &[]),
        Command::ApplyJobs(apply) => (&[], apply.jobs.as_slice()),
        _ => (&[], &[]),
    };
    submitted.iter().chain(applied.iter().map(|job| &job.spec)).map(|spec| &**spec)
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{ExecutionId, Item, Kind, Position, Step, TaskId};
    use raftsman_state_machine::schema::command::{BizLog, RequestKey, Return, Submit};
    use raftsman_state_machine::schema::job_set::ApplyJobs;
    use raftsman_state_machine::schema::workflow::Emit;

    use super::super::backlog_pacing::JOBS_PER_ENTRY;
    use super::*;

    fn with_backlog(name: &str) -> Pacing<impl Fn(&NodeGroup) -> bool> {
        let applies_to = move |group: &NodeGroup| group.as_str() == name;
        Pacing { applies_to, jobs_per_entry: JOBS_PER_ENTRY, fills_empty_entry: true }
    }

    fn command(n: usize) -> Command {
        match n % 2 {
            0 => Command::Return(Return { executions: Vec::new(), started: false }),
            _ => Command::BizLog(BizLog { lines: Vec::new() }),
        }
    }

    #[test]
    fn higher_priority_queue_goes_first_and_order_is_preserved() {
        let mut queues = CommandQueues::new();
        for n in 0..6 {
            queues.push(
                if n % 2 == 0 { AdmissionQueue::Completion } else { AdmissionQueue::Log },
                command(n),
                n,
            );
        }
        let order: Vec<_> = queues.take_entry(with_backlog("none")).into_iter().map(|(_, n)| n).collect();
        assert_eq!(order, [0, 2, 4, 1, 3, 5]);
    }

    #[test]
    fn promoted_logs_precede_later_completions() {
        let mut queues = CommandQueues::new();
        (0..4).for_each(|n| queues.push(AdmissionQueue::Log, command(1), n));
        queues.push(AdmissionQueue::Completion, command(0), 10);
        queues.promote_logs(|n| n % 2 == 1);
        queues.push(AdmissionQueue::Completion, command(0), 11);
        let order: Vec<_> = queues.take_entry(with_backlog("none")).into_iter().map(|(_, n)| n).collect();
        assert_eq!(order, [10, 1, 3, 11, 0, 2]);
    }

    #[test]
    fn an_entry_is_bounded_and_the_rest_waits() {
        let mut queues = CommandQueues::new();
        (0..10_000).for_each(|n| queues.push(AdmissionQueue::Completion, Command::Tick, n));
        let sizes: Vec<_> =
            std::iter::from_fn(|| Some(queues.take_entry(with_backlog("none")).len()).filter(|len| *len > 0))
                .collect();
        assert_eq!(sizes, [4096, 4096, 1808]);
    }

    #[test]
    fn applied_jobs_are_queued_and_weighed_like_submitted_jobs() {
        let Command::Submit(submit) = submit("trade", 100) else { unreachable!() };
        let definition = |spec| JobDefinition::new(spec, Vec::new());
        let apply = Command::ApplyJobs(ApplyJobs {
            request: RequestKey::None,
            set: "billing".parse().unwrap(),
            take_over: false,
            reason: String::new(),
            jobs: submit.jobs.iter().cloned().map(definition).collect(),
        });
        assert_eq!(group_of(&apply).map(NodeGroup::as_str), Some("trade"));
        assert_eq!(jobs_of(&apply).count(), 100);
        assert!(weight(&apply.into()) >= weight(&Command::Submit(submit).into()));
    }

    #[test]
    fn steps_and_items_are_weighed_but_are_not_jobs_for_quotas() {
        let step = Step::new("a".parse().unwrap());
        let of = |steps| Some(Arc::new(Workflow { steps, ..Workflow::default() }));
        let steps = of(vec![Step { workflow: of(vec![step.clone(); 4]), ..step }]);
        let allowances = |command: &Command| {
            let envelope = command.clone().into();
            (weight(&envelope) - COMMAND_BYTES - encoded_len(&envelope)) / ITEM_BYTES
        };
        let Command::Submit(mut submit) = submit("trade", 1) else { unreachable!() };
        Arc::make_mut(&mut submit.jobs[0]).extension.workflow.clone_from(&steps);
        assert_eq!(allowances(&Command::Submit(submit)), 1 + 5);
        let (execution, items) = (ExecutionId(Position::MIN), vec![Item::default(); 10]);
        let emit = Command::Emit(Emit { execution, first: 0, items, steps });
        assert_eq!((allowances(&emit), jobs_of(&emit).count()), (10 + 5, 0));
    }

    fn submit(group: &str, jobs: usize) -> Command {
        let (task, kind) = (TaskId::new("t").unwrap(), Kind::new("k").unwrap());
        let job = Arc::new(JobSpec::new(NodeGroup::new(group).unwrap(), task, kind));
        Command::Submit(Submit::new(RequestKey::None, vec![job; jobs]))
    }

    #[test]
    fn params_count_towards_the_size_of_an_entry() {
        let mut queues = CommandQueues::new();
        for n in 0..100 {
            let Command::Submit(mut submit) = submit("trade", 1) else { unreachable!() };
            Arc::make_mut(&mut submit.jobs[0]).params.insert("p".into(), "x".repeat(60_000));
            queues.push(AdmissionQueue::Request, Command::Submit(submit), n);
        }
        let bytes: usize =
            queues.take_entry(with_backlog("none")).iter().map(|(command, _)| encoded_len(command)).sum();
        assert!((ENTRY_BYTES_MAX / 2..=ENTRY_BYTES_MAX).contains(&bytes), "{bytes} bytes");
    }

    /// Returns the origins in the next entry, given that the group `flood` has a backlog.
    fn next(queues: &mut CommandQueues<&'static str>) -> Vec<&'static str> {
        let taken = queues.take_entry(with_backlog("flood"));
        queues.end_entry(JOBS_PER_ENTRY);
        taken.into_iter().map(|(_, origin)| origin).collect()
    }

    #[test]
    fn backlogged_group_is_throttled_without_delaying_others() {
        let mut queues = CommandQueues::new();
        (0..3).for_each(|_| queues.push(AdmissionQueue::Request, submit("flood", 1024), "flood"));
        for entry in 0..12 {
            queues.push(AdmissionQueue::Completion, command(0), "result");
            queues.push(AdmissionQueue::Request, submit("shop", 1024), "shop");
            queues.push(AdmissionQueue::Request, Command::Tick, "act");
            queues.push(AdmissionQueue::Log, command(1), "log");
            let mut taken = next(&mut queues);
            taken.sort_unstable();
            let flood = (entry % 4 == 0).then_some("flood");
            let all: Vec<_> = ["act"].into_iter().chain(flood).chain(["log", "result", "shop"]).collect();
            assert_eq!(taken, all, "entry {entry}");
        }
    }

    #[test]
    fn idle_entries_bypass_the_throttle_and_debt_is_capped() {
        let mut queues = CommandQueues::new();
        (0..101).for_each(|_| queues.push(AdmissionQueue::Request, submit("flood", 1024), "flood"));
        (0..100).for_each(|_| assert_eq!(next(&mut queues), ["flood"]));
        let beside_a_result = |_: &usize| {
            queues.push(AdmissionQueue::Completion, command(0), "result");
            next(&mut queues).contains(&"flood")
        };
        assert_eq!((1..100).find(beside_a_result), Some(8));
    }
}
