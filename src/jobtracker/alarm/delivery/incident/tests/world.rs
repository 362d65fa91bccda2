//! A cluster in virtual time. It connects the state machine, the leader's rules and the delivery of notifications, and
//! replaces only the network, the TaskTrackers and the loops that call them. Times are in seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use raftsman_domain::{
    Action, Clock as _, ErrorOrigin, JobSpec, Millis, Outcome, RunId, SessionId, SystemClock, Timestamp,
};
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, OfflineReason, RequestKey, SetAlarms, Submit, TrackerOffline,
    TrackerOnline,
};
use raftsman_state_machine::schema::extension::CompletionExtension;
use raftsman_state_machine::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};
use raftsman_state_machine::{Command, LogEntry, ReadRows, Reply, Tables};
use serde_json::Value;

use super::super::grouping;
use super::super::messages::Outbox;
use crate::alarm::delivery::notification::tests::source;
use crate::alarm::delivery::queue::{Queue, Recipient};
use crate::alarm::delivery::schedule::Schedule;
use crate::alarm::delivery::snapshot::Snapshot;
use crate::alarm::delivery::{SendError, details, progress};
use crate::alarm::evaluate::{EvaluationTime, Evaluator};
use crate::alarm::offline::OfflineMonitor;
use crate::alarm::readings::{self, ClusterReadings};
use crate::alarm::rules::{self, RecentRuns};
use crate::alarm::window::SlidingWindow;
use crate::alarm::{AlarmOptions, view};
use crate::health::Health;
use crate::node_state::alarm_targets::{Origin, Target};

const STEP: Millis = Millis::from_secs(10);
const SLOTS: u32 = 200;

pub(super) struct World {
    pub(super) fixture: Fixture,
    pub(super) options: AlarmOptions,
    /// The errors with which jobs fail, by the start of their task ids.
    pub(super) errors: BTreeMap<&'static str, &'static str>,
    /// The outcome of a job that fails.
    pub(super) failure: Action,
    /// The errors and origins with which jobs fail, by their task ids.
    pub(super) exceptions: BTreeMap<String, (String, ErrorOrigin)>,
    /// Whether the assignment of new alarms to incidents is still being committed.
    pub(super) is_grouping_delayed: bool,
    /// The task ids whose executions do not end.
    pub(super) hung: BTreeSet<&'static str>,
    pub(super) receivers: Vec<Receiver>,
    now: Timestamp,
    started: Instant,
    sessions: BTreeMap<String, SessionId>,
    jobs: OfflineMonitor,
    cluster: Evaluator,
    window: SlidingWindow,
}

pub(super) struct Receiver {
    pub(super) is_down: bool,
    pub(super) messages: Vec<Message>,
    pub(super) target: Target,
    schedule: Schedule,
}

/// One message, as a chat and as a webhook would get it.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) second: u64,
    pub(super) title: String,
    pub(super) text: String,
    pub(super) body: Value,
}

impl World {
    pub(super) fn at_level(level: u32) -> World {
        let (started, options) = (SystemClock.monotonic(), AlarmOptions::default());
        World {
            fixture: Fixture::at_level(level).checked_at_the_end(),
            window: SlidingWindow::new(options.thresholds.dead_run_window),
            options,
            errors: BTreeMap::new(),
            failure: Action::ExecuteFailed,
            exceptions: BTreeMap::new(),
            is_grouping_delayed: false,
            hung: BTreeSet::new(),
            receivers: Vec::new(),
            now: Timestamp::ZERO,
            started,
            sessions: BTreeMap::new(),
            jobs: OfflineMonitor::default(),
            cluster: Evaluator::new(started),
        }
    }

    /// Returns the index of the new receiver.
    pub(super) fn add_target(&mut self, name: &str, format: TargetFormat, route: TargetRoute) -> usize {
        let (url, secret) = (WriteOnly::default(), WriteOnly::default());
        let settings = TargetRow { format, url, secret, recipients: Vec::new(), route };
        self.apply(Command::SetTarget(SetTarget {
            name: name.parse().unwrap(),
            target: Some(Box::new(settings.clone())),
        }));
        let target = Target { name: name.parse().unwrap(), settings, origin: Origin::Stored };
        self.receivers.push(Receiver {
            is_down: false,
            messages: Vec::new(),
            target,
            schedule: Schedule::default(),
        });
        self.receivers.len() - 1
    }

    pub(super) fn apply(&mut self, command: Command) {
        let applied = self.fixture.apply(LogEntry::new(self.now, [command]));
        assert!(!matches!(applied.replies[0], Reply::Rejected(_)), "{:?}", applied.replies);
    }

    pub(super) fn submit(&mut self, jobs: impl IntoIterator<Item = JobSpec>) {
        let jobs = jobs.into_iter().map(Arc::new).collect();
        self.apply(Command::Submit(Submit::new(RequestKey::None, jobs)));
    }

    pub(super) fn start_worker(&mut self, group: &str, identity: &str) {
        let online = TrackerOnline {
            node_group: group.parse().unwrap(),
            identity: identity.parse().unwrap(),
            incarnation: 1,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        self.apply(Command::TrackerOnline(online.clone()));
        let row = self.tables().tracker(&online.node_group, &online.identity).unwrap().unwrap();
        self.sessions.insert(group.to_owned(), row.session);
    }

    pub(super) fn lose_worker(&mut self, group: &str) {
        self.disconnect(group, OfflineReason::Silent);
    }

    pub(super) fn disconnect(&mut self, group: &str, reason: OfflineReason) {
        let session = self.sessions.remove(group).unwrap();
        self.apply(Command::TrackerOffline(TrackerOffline { session, reason }));
    }

    /// Forgets everything that only the leader knows.
    pub(super) fn change_leader(&mut self) {
        self.jobs = OfflineMonitor::default();
        self.cluster.reset();
        self.receivers.iter_mut().for_each(|receiver| receiver.schedule = Schedule::default());
    }

    /// Returns the run, or its child, that has a problem with this code.
    pub(super) fn run_with(&self, code: &str) -> RunId {
        let problems = self.jobs.problems(&self.fixture.machine, self.now);
        let problem = problems.iter().find(|problem| problem.code.as_str() == code).unwrap();
        problem.child.or(problem.run).unwrap()
    }

    pub(super) fn run_until(&mut self, second: u64) {
        while self.now.as_millis() < second * 1000 {
            self.now = self.now + STEP;
            self.work();
            self.evaluate();
            self.notify();
        }
    }

    pub(super) fn queue(&self) -> Queue {
        Queue::read(self.tables(), &self.options, self.now).unwrap()
    }

    fn work(&mut self) {
        self.apply(Command::Tick);
        let commands = self
            .sessions
            .values()
            .map(|session| Command::Dispatch(Dispatch { session: *session, runs_max: SLOTS, only: None }));
        self.fixture.apply(LogEntry::new(self.now, commands));
        let mut results = Vec::new();
        for (execution, run) in self.tables().indexes().executing_after(None) {
            let task = self.tables().job(run.job).unwrap().unwrap().spec.task_id.to_string();
            let exception = self.exceptions.get(&task);
            let error =
                self.errors.iter().find(|(start, _)| task.starts_with(**start)).map(|(_, error)| *error);
            let extension = CompletionExtension {
                error_origin: exception.map(|(_, origin)| origin.clone().into()),
                ..CompletionExtension::default()
            };
            let (action, error) = match exception.map(|(error, _)| error.as_str()).or(error) {
                _ if self.hung.contains(task.as_str()) => continue,
                Some(error) => (self.failure, error.to_owned()),
                None => (Action::ExecuteSuccess, String::new()),
            };
            let outcome = Outcome { action, result: bytes::Bytes::new(), error, retry_after: None };
            results.push(Completion { execution, run, outcome, resent: false, extension });
        }
        self.apply(Command::Complete(Complete { results }));
    }

    fn evaluate(&mut self) {
        let now = EvaluationTime { monotonic: self.monotonic(), time: self.now };
        let finished = readings::finished(self.tables()).unwrap();
        self.window.sample(now.monotonic, finished);
        let mut readings = self
            .read(|it| ClusterReadings::of_tables(it.rows, it.health, it.indexes, Millis::from_secs(10)))
            .unwrap();
        readings.now = self.now;
        let failing = self.receivers.iter().filter(|receiver| receiver.schedule.failures_in_a_row() > 0);
        readings.failing_targets = failing.map(|it| (it.target.name.clone(), 1, "refused".into())).collect();
        let limits = &self.options.thresholds;
        let recent = RecentRuns {
            failures: self.window.within(limits.failure_window),
            dead_runs: self.window.within(limits.dead_run_window),
        };
        let found = rules::evaluate_cluster(&readings, &recent, &self.options);
        let known = view::cluster_rows(self.tables()).unwrap();
        let changes = self.cluster.step(now, &self.options, found, &known);
        self.apply(Command::SetAlarms(SetAlarms { changes }));
        if let Some(command) = self.jobs.evaluate(&self.fixture.machine, self.now) {
            self.apply(command);
        }
    }

    fn notify(&mut self) {
        let mut queue = self.queue();
        if !self.is_grouping_delayed && queue.ungrouped().next().is_some() {
            let command = self.read(|snapshot| grouping::command(&queue, snapshot)).unwrap();
            self.apply(command);
            queue = self.queue();
        }
        let mut receivers = std::mem::take(&mut self.receivers);
        let recipients: Vec<_> = receivers.iter().map(Receiver::recipient).collect();
        if let Some(command) =
            progress::finish_command(&queue.finished((&recipients, self.now), &self.options, self.now))
        {
            self.apply(command);
        }
        for receiver in &mut receivers {
            if receiver.schedule.is_ready(self.monotonic()) {
                self.round(&queue, receiver);
            }
        }
        self.receivers = receivers;
    }

    fn round(&mut self, queue: &Queue, receiver: &mut Receiver) {
        let mut outbox = Outbox::of(queue, receiver.recipient(), &self.options, (self.now, STEP));
        self.read(|snapshot| outbox.absorb_ends_without_news(snapshot, &receiver.target)).unwrap();
        let mut due = receiver.schedule.select(outbox.messages, Duration::ZERO, self.monotonic());
        let mut delivered = Vec::new();
        while !due.is_empty() {
            let size = if receiver.target.settings.format == TargetFormat::Slack {
                receiver.schedule.batch_size(&due)
            } else {
                1
            };
            let mut batch: Vec<_> = due.drain(..size).collect();
            if receiver.is_down {
                receiver.schedule.record_failure(
                    &batch,
                    &SendError::from(anyhow!("refused")),
                    self.monotonic(),
                );
                break;
            }
            self.read(|snapshot| details::add(snapshot, &receiver.target, &mut batch)).unwrap();
            let ((title, text), body) =
                (source().mail(&batch), serde_json::to_value(source().body(&batch[0])).unwrap());
            let (second, title) = (self.now.as_millis() / 1000, title.replace("[raftsman] ", ""));
            // The error follows the colon.
            let title = title.split(": ").next().unwrap().to_owned();
            receiver.messages.push(Message { second, title, text, body });
            receiver.schedule.record_success(&batch);
            delivered.extend(batch);
        }
        delivered.extend(outbox.absorbed);
        for command in progress::delivery_commands(&receiver.target.name, &delivered) {
            self.apply(command);
        }
    }

    fn read<T>(&self, read: impl FnOnce(&Snapshot<'_>) -> T) -> T {
        let tables = self.tables();
        let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
        let health =
            Health::new(tables, &load, &indexes, self.now, self.options.thresholds.cron_lateness_max);
        read(&Snapshot {
            rows: tables,
            load: &load,
            indexes: &indexes,
            health: &health,
            options: &self.options,
        })
    }

    fn tables(&self) -> &Tables {
        self.fixture.machine.tables()
    }

    fn monotonic(&self) -> Instant {
        self.started + Duration::from_millis(self.now.as_millis())
    }
}

impl Receiver {
    fn recipient(&self) -> Recipient<'_> {
        Recipient { target: &self.target, since: Timestamp::ZERO }
    }
}
