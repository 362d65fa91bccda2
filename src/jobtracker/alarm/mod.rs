//! Built-in alarms: evaluates rules and sends notifications to webhooks and by email.
//!
//! The leader evaluates the cluster-wide rules and writes state changes to the Raft log, so an alarm keeps
//! its identity across leader changes. Each node evaluates its local rules (no leader, disk, backups, open files,
//! memory) itself and keeps those alarms in a file. The state machine raises the alarms about failed runs.
//! Each notification target has its own task, so an
//! unresponsive target does not delay the others. `docs/operations/alarms.md` is the guide for on-call
//! engineers. The options and the in-memory state are in `node_state`, because the node owns them.

mod calendar_expiry;
mod counted_failures;
#[cfg(feature = "server")]
mod delivery;
mod evaluate;
mod job_findings;
mod job_monitor;
mod job_rules;
#[cfg(feature = "server")]
mod local_file;
mod local_monitor;
mod lost_trackers;
mod member_ages;
#[cfg(any(test, feature = "test-support"))]
pub mod offline;
mod readings;
mod recovering;
#[cfg(feature = "server")]
mod removed_members;
mod rules;
mod texts;
mod token_expiry;
mod view;
mod window;

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman_domain::Millis;
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::{AlarmChange, AlarmState, SetAlarms};
use raftsman_state_machine::schema::job_alarm::SetJobAlarms;
use raftsman_state_machine::{BaseError, Command, Rows};

use super::JobTracker;
use super::leader::AdmissionQueue;
use evaluate::{EvaluationTime, Evaluator};
use job_monitor::JobMonitor;
use member_ages::MemberAges;
use readings::ClusterReadings;
use rules::RecentRuns;
use window::SlidingWindow;

pub use super::node_state::alarm_options::{
    AlarmOptions, ChatBot, MAIL_TARGET, MailOptions, MailSecurity, ProxyOptions, Thresholds, WebhookOptions,
    default_severity,
};
#[cfg(feature = "server")]
pub use delivery::TestError;
#[cfg(feature = "server")]
pub(super) use delivery::{is_address, telegram_url_problem};
pub use view::{AlarmView, SilenceView, SubjectForm, TargetView};

/// How long the leader waits for alarm changes to commit. After a timeout, the next evaluation produces them
/// again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum interval between two checks for alarms that the state machine raised. A busy node applies
/// thousands of entries in that time.
#[cfg(feature = "server")]
const WAKE_INTERVAL: Duration = Duration::from_millis(250);

/// Starts the tasks that evaluate rules and send notifications until the node stops.
pub(super) fn start(tracker: &JobTracker) {
    tracker.spawn(watch(tracker.clone()));
    #[cfg(feature = "server")]
    local_file::start(tracker);
    tracker.spawn(local_monitor::watch(tracker.clone()));
    #[cfg(feature = "server")]
    {
        tracker.spawn(wake_targets_for_job_alarms(tracker.clone()));
        tracker.spawn(removed_members::watch(tracker.clone()));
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
    members: MemberAges,
    window: SlidingWindow,
    /// The term in which this node led at the last evaluation, or `None` if it was not the leader.
    term: Option<u64>,
}

impl AlarmMonitor {
    fn new(tracker: &JobTracker, options: AlarmOptions) -> AlarmMonitor {
        let now = tracker.clock().monotonic();
        let thresholds = &options.thresholds;
        AlarmMonitor {
            cluster: Evaluator::new(now),
            jobs: JobMonitor::new(now),
            window: SlidingWindow::new(thresholds.failure_window.max(thresholds.dead_run_window)),
            members: MemberAges::default(),
            term: None,
            options,
        }
    }

    fn now(tracker: &JobTracker) -> EvaluationTime {
        EvaluationTime { monotonic: tracker.clock().monotonic(), time: tracker.now() }
    }

    async fn evaluate_cluster_rules(&mut self, tracker: &JobTracker) -> Result<(), BaseError> {
        let now = AlarmMonitor::now(tracker);
        let metrics = tracker.raft().metrics();
        let members = metrics.voters.iter().chain(&metrics.learners);
        self.members.observe(members.map(|member| member.id), now.monotonic);
        let finished = tracker.read_rows(|_| (), |rows, ()| readings::finished(rows)).await?;
        self.window.sample(now.monotonic, finished);
        let term = tracker.leader().map(|leader| leader.term);
        if term != self.term {
            self.cluster.reset();
            tracker.alarms().recovering.send_modify(BTreeSet::clear);
            self.jobs = JobMonitor::new(now.monotonic);
            self.term = term;
        }
        if term.is_none() {
            return Ok(());
        }
        let known = tracker.with_state(|machine| view::cluster_rows(machine.tables()))?;
        let readings = ClusterReadings::read(tracker, &self.members).await?;
        let thresholds = &self.options.thresholds;
        let mut dead_runs = self.window.within(thresholds.dead_run_window);
        let window_ms = u64::try_from(thresholds.dead_run_window.as_millis()).unwrap_or(u64::MAX);
        let since = readings.now - Millis::new(window_ms);
        tracker.with_state(|machine| readings::exclude_dead_children(machine, since, &mut dead_runs));
        let recent = RecentRuns { failures: self.window.within(thresholds.failure_window), dead_runs };
        let found = rules::evaluate_cluster(&readings, &recent, &self.options);
        tracker.note_recovering(&known, &found);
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
        let step = |rows: &Rows<'_>, load| {
            jobs.step((rows, &tracker.health(rows, &load, &tracker.index_reader())), &executing, now, options)
        };
        let changes = tracker.read_rows(|machine| machine.tables().load_snapshot(), step).await?;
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
