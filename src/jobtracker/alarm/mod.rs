//! Built-in alarms: evaluates rules and sends notifications to webhooks and by email.
//!
//! The leader evaluates the cluster-wide rules and writes state changes to the Raft log, so an alarm keeps
//! its identity across leader changes. Each node evaluates its local rules (no leader, disk, open files,
//! memory) itself and holds those alarms in memory. The state machine raises the alarms about failed runs.
//! Each notification target has its own task, so an
//! unresponsive target does not delay the others. `docs/operations/alarms.md` is the guide for on-call
//! engineers. The options and the in-memory state are in `node_state`, because the node owns them.

mod calendar_expiry;
#[cfg(feature = "server")]
mod delivery;
mod evaluate;
mod job_monitor;
mod job_rules;
mod readings;
mod rules;
mod token_expiry;
mod view;
mod window;

use std::time::{Duration, Instant};

use raftsman_domain::{AlarmId, Millis, Timestamp};
#[cfg(feature = "server")]
use raftsman_platform::Probe;
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState, SetAlarms};
use raftsman_state_machine::schema::job_alarm::SetJobAlarms;
use raftsman_state_machine::{BaseError, Command};

use super::JobTracker;
use super::leader::AdmissionQueue;
use super::node_state::alarms::AlarmRows;
use evaluate::{EvaluationTime, Evaluator};
use job_monitor::JobMonitor;
use readings::ClusterReadings;
use rules::{LocalReadings, RecentRuns};
use window::SlidingWindow;

pub use super::node_state::alarm_options::{
    AlarmOptions, ChatBot, MAIL_TARGET, MailOptions, MailSecurity, Thresholds, WebhookOptions,
    default_severity,
};
#[cfg(feature = "server")]
pub use delivery::TestError;
#[cfg(feature = "server")]
pub(super) use delivery::is_address;
pub use view::{AlarmView, SilenceView, TargetView};

/// How long the leader waits for alarm changes to commit. After a timeout, the next evaluation produces them
/// again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Beyond this number of local alarms, the oldest recovered ones are dropped.
const LOCAL_ALARMS_MAX: usize = 64;
/// The minimum interval between two checks for alarms that the state machine raised. A busy node applies
/// thousands of entries in that time.
#[cfg(feature = "server")]
const WAKE_INTERVAL: Duration = Duration::from_millis(250);

/// Starts the tasks that evaluate rules and send notifications until the node stops.
pub(super) fn start(tracker: &JobTracker) {
    tokio::spawn(watch(tracker.clone()));
    #[cfg(feature = "server")]
    {
        tokio::spawn(wake_targets_for_job_alarms(tracker.clone()));
        delivery::start(tracker);
    }
}

/// Wakes the targets when an applied entry has raised or recovered an alarm about a job.
#[cfg(feature = "server")]
async fn wake_targets_for_job_alarms(tracker: JobTracker) {
    let (mut applied, mut known) = (tracker.applied(), 0);
    let wake = async {
        while applied.changed().await.is_ok() {
            let count = tracker.with_state(|machine| machine.tables().meta().extension.job_alarm_transitions);
            if std::mem::replace(&mut known, count) != count {
                tracker.alarms().wake_targets();
            }
            tokio::time::sleep(WAKE_INTERVAL).await;
        }
    };
    tokio::select! {
        () = wake => {}
        () = tracker.stopping().cancelled() => {}
    }
}

async fn watch(tracker: JobTracker) {
    let options = tracker.options().alarms.clone();
    let mut ticker = tokio::time::interval(options.evaluate_every);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut monitor = AlarmMonitor::new(&tracker, options);
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = tracker.stopping().cancelled() => return,
        }
        monitor.evaluate_local_rules(&tracker);
        if let Err(error) = monitor.evaluate_cluster_rules(&tracker).await {
            // A disk failure here also fails the next log entry, which stops the node.
            raftsman_log::warn!(%error, "failed to evaluate alarm rules");
        }
        if let Err(error) = monitor.evaluate_job_rules(&tracker).await {
            raftsman_log::warn!(%error, "failed to evaluate the alarm rules about jobs");
        }
    }
}

/// The state that a node carries from one evaluation to the next.
struct AlarmMonitor {
    options: AlarmOptions,
    cluster: Evaluator,
    jobs: JobMonitor,
    node: Evaluator,
    window: SlidingWindow,
    /// The term in which this node led at the last evaluation, or `None` if it was not the leader.
    term: Option<u64>,
    leaderless_since: Option<Instant>,
    #[cfg(feature = "server")]
    probe: Probe,
}

impl AlarmMonitor {
    fn new(tracker: &JobTracker, options: AlarmOptions) -> AlarmMonitor {
        let now = tracker.clock().monotonic();
        let thresholds = &options.thresholds;
        AlarmMonitor {
            cluster: Evaluator::new(now),
            jobs: JobMonitor::new(now),
            node: Evaluator::new(now),
            window: SlidingWindow::new(thresholds.failure_window.max(thresholds.dead_run_window)),
            term: None,
            leaderless_since: None,
            #[cfg(feature = "server")]
            probe: Probe::new(std::sync::Arc::clone(tracker.clock())),
            options,
        }
    }

    fn now(tracker: &JobTracker) -> EvaluationTime {
        EvaluationTime { monotonic: tracker.clock().monotonic(), time: tracker.now() }
    }

    /// Evaluates the local rules. Their alarms are not replicated, which would be impossible without a
    /// leader.
    fn evaluate_local_rules(&mut self, tracker: &JobTracker) {
        let mut now = AlarmMonitor::now(tracker);
        if now.time == Timestamp::default() {
            // The node belongs to no cluster, or has had no contact with a majority since it started.
            now.time = tracker.clock().wall();
        }
        let local = self.local_readings(tracker, now.monotonic);
        let found = rules::evaluate_node(&local, &self.options);
        let alarms = tracker.alarms();
        let mut rows = alarms.local.lock();
        let changes = self.node.step(now, &self.options, found, &rows);
        if changes.is_empty() {
            return;
        }
        changes.iter().for_each(|change| log(change, rows.get(&(change.rule, change.subject.clone()))));
        changes.into_iter().for_each(|change| apply_local_change(&mut rows, change, now));
        drop(rows);
        alarms.wake_targets();
    }

    fn local_readings(&mut self, tracker: &JobTracker, now: Instant) -> LocalReadings {
        let metrics = tracker.raft().metrics();
        // A single voter is its own majority and receives no responses from peers.
        let needs_others = metrics.voters.len() > 1;
        let leadership = tracker.leadership().borrow().clone();
        // If a majority has never responded to this leader, count the silence from the start of its term.
        // This happens when the last other running node transferred leadership to it.
        let leads_for = || now.saturating_duration_since(leadership.since);
        let cut_off = (needs_others && metrics.leader == Some(metrics.id))
            .then(|| metrics.time_since_quorum_ack.unwrap_or_else(leads_for));
        let in_a_cluster = tracker.raft().identity().cluster().is_some();
        let leaderless = leadership.leader.is_none();
        self.leaderless_since = (in_a_cluster && leaderless).then(|| self.leaderless_since.unwrap_or(now));
        let disk = match tracker.check_disk() {
            Ok(free_percent) => Some((free_percent, tracker.options().disk_free_min_percent)),
            Err(error) => {
                raftsman_log::warn!(%error, "failed to read free disk space");
                None
            }
        };
        #[cfg(feature = "server")]
        let (files, memory) = {
            let info = self.probe.sample();
            let files = (info.open_files, info.open_files_max);
            (Some(files), Some((info.memory_bytes, info.machine.memory_bytes)))
        };
        // A simulated node has no process of its own.
        #[cfg(not(feature = "server"))]
        let (files, memory) = (None, None);
        let leaderless = self.leaderless_since.map(|since| now.saturating_duration_since(since)).or(cut_off);
        let open_ports = tracker.options().open_ports();
        LocalReadings { node: tracker.name().to_owned(), leaderless, disk, files, memory, open_ports }
    }

    async fn evaluate_cluster_rules(&mut self, tracker: &JobTracker) -> Result<(), BaseError> {
        let now = AlarmMonitor::now(tracker);
        let finished = tracker.read_rows(|_| (), |rows, ()| readings::finished(rows)).await?;
        self.window.sample(now.monotonic, finished);
        let term = tracker.leader().map(|leader| leader.term);
        if term != self.term {
            self.cluster.reset();
            self.jobs = JobMonitor::new(now.monotonic);
            self.term = term;
        }
        if term.is_none() {
            return Ok(());
        }
        let known = tracker.with_state(|machine| view::cluster_rows(machine.tables()))?;
        let readings = ClusterReadings::read(tracker).await?;
        let thresholds = &self.options.thresholds;
        let mut dead_runs = self.window.within(thresholds.dead_run_window);
        let window_ms = u64::try_from(thresholds.dead_run_window.as_millis()).unwrap_or(u64::MAX);
        let since = readings.now - Millis::new(window_ms);
        tracker.with_state(|machine| readings::exclude_dead_children(machine, since, &mut dead_runs));
        let recent = RecentRuns { failures: self.window.within(thresholds.failure_window), dead_runs };
        let found = rules::evaluate_cluster(&readings, &recent, &self.options);
        let changes = self.cluster.step(now, &self.options, found, &known);
        if changes.is_empty() {
            return Ok(());
        }
        changes.iter().for_each(|change| log(change, known.get(&(change.rule, change.subject.clone()))));
        let command = Command::SetAlarms(SetAlarms { changes });
        // If the command fails, the next evaluation produces the changes again.
        if tracker.command(AdmissionQueue::Completion, command, COMMIT_TIMEOUT).await.is_ok() {
            tracker.alarms().wake_targets();
        }
        Ok(())
    }

    async fn evaluate_job_rules(&mut self, tracker: &JobTracker) -> Result<(), BaseError> {
        if self.term.is_none() {
            return Ok(());
        }
        let (now, jobs, options) = (AlarmMonitor::now(tracker), &mut self.jobs, &self.options);
        let executing = tracker.with_state(|machine| jobs.next_executions(machine.tables().indexes()));
        let changes = tracker.read_rows(|_| (), |rows, ()| jobs.step(rows, &executing, now, options)).await?;
        if changes.is_empty() {
            return Ok(());
        }
        let command = Command::SetJobAlarms(SetJobAlarms { changes });
        // If the command fails, a later evaluation produces the changes again.
        if tracker.command(AdmissionQueue::Completion, command, COMMIT_TIMEOUT).await.is_ok() {
            tracker.alarms().wake_targets();
        }
        Ok(())
    }
}

/// Logs an alarm that is raised or recovers. The refresh of a raised alarm is not logged.
fn log(change: &AlarmChange, known: Option<&AlarmRow>) {
    let was_raised = known.is_some_and(AlarmRow::is_raised);
    match &change.to {
        AlarmState::Raised(_) if was_raised => {}
        AlarmState::Raised(reading) => raftsman_log::warn!(
            rule = %change.rule, subject = %change.subject, severity = %reading.severity, "alarm: {}", reading.text
        ),
        AlarmState::Recovered => {
            raftsman_log::info!(rule = %change.rule, subject = %change.subject, "alarm recovered");
        }
    }
}

fn apply_local_change(rows: &mut AlarmRows, change: AlarmChange, now: EvaluationTime) {
    let key = (change.rule, change.subject);
    let known = rows.get(&key);
    let row = match change.to {
        AlarmState::Raised(reading) => {
            let id = AlarmId::from_u64(now.time.as_millis());
            Some(AlarmRow::raise(known, id, reading, now.time))
        }
        AlarmState::Recovered => known.and_then(|row| row.recover(now.time, false)),
    };
    rows.extend(row.map(|row| (key, row)));
    while rows.len() > LOCAL_ALARMS_MAX {
        let over = rows.iter().filter_map(|(key, row)| Some((row.recovered?, key.clone())));
        let Some((_, oldest)) = over.min() else { return };
        rows.remove(&oldest);
    }
}
