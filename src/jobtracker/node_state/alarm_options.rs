//! Alarm thresholds and notification targets. They should be the same on all JobTrackers, because the current
//! leader uses its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmTarget, Millis};
use raftsman_state_machine::schema::target::WriteOnly;

/// How a node evaluates alarm rules and sends notifications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlarmOptions {
    /// The interval between evaluations.
    pub evaluate_every: Duration,
    /// How long a rule's condition must be false before its alarm recovers.
    pub recover_after: Duration,
    /// The interval between reminders for an alarm that stays raised. Zero disables reminders.
    pub repeat_every: Millis,
    /// The disabled rules.
    pub off: BTreeSet<AlarmRule>,
    /// Overrides of [`default_severity`].
    pub severities: BTreeMap<AlarmRule, AlarmSeverity>,
    /// The targets of each rule. A rule without an entry notifies all targets.
    pub routes: BTreeMap<AlarmRule, BTreeSet<AlarmTarget>>,
    /// The address at which recipients reach the console, for links in notifications.
    pub console_url: Option<String>,
    pub thresholds: Thresholds,
    pub webhooks: Vec<WebhookOptions>,
    /// How long a webhook may take to respond.
    pub webhook_timeout: Duration,
    /// The HTTP proxy for all targets but email.
    pub proxy: Option<ProxyOptions>,
    pub mail: Option<MailOptions>,
}

/// The thresholds at which the rules raise alarms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Thresholds {
    pub no_tasktracker_after: Duration,
    pub backlog_age_max: Millis,
    pub backlog_count_max: u64,
    /// How long a backlog must stay at or above `backlog_count_max`.
    pub backlog_count_after: Duration,
    pub failure_percent: u64,
    pub failure_min_finished: u64,
    pub failure_window: Duration,
    pub dead_run_window: Duration,
    pub cron_lateness_max: Millis,
    pub tasktracker_offline_after: Millis,
    /// The alarm for a TaskTracker ends once it has been offline for this long.
    pub tasktracker_missed_for: Millis,
    pub jobtracker_down_after: Millis,
    pub clock_skew_max: Millis,
    pub no_leader_after: Millis,
    pub slow_disk_latency: Millis,
    /// How long the latency must stay at or above `slow_disk_latency`.
    pub slow_disk_after: Duration,
    pub feedback_percent: u64,
    pub token_expiry_within: Millis,
    pub open_files_percent: u64,
    /// In bytes. Zero means 75% of the host's memory.
    pub memory_max: u64,
}

/// A URL that alarms are posted to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookOptions {
    pub name: AlarmTarget,
    pub url: String,
    /// The file with the secret that signs request bodies.
    pub secret_file: Option<PathBuf>,
    /// The kind of chat bot behind the URL, if it is one.
    pub bot: Option<ChatBot>,
}

/// The HTTP proxy through which notifications are posted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyOptions {
    /// May contain a user and a password.
    pub url: WriteOnly,
    /// The domains, addresses and networks that are reached directly.
    pub exceptions: Vec<String>,
}

/// A chat or paging service that expects its own message format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChatBot {
    DingTalk,
    Feishu,
    WeCom,
    Slack,
    PagerDuty,
    Teams,
    Discord,
    Telegram,
}

impl FromStr for ChatBot {
    type Err = String;

    fn from_str(text: &str) -> Result<ChatBot, String> {
        match text.to_ascii_lowercase().as_str() {
            "dingtalk" => Ok(ChatBot::DingTalk),
            "feishu" | "lark" => Ok(ChatBot::Feishu),
            "wecom" => Ok(ChatBot::WeCom),
            "slack" => Ok(ChatBot::Slack),
            "pagerduty" => Ok(ChatBot::PagerDuty),
            "teams" => Ok(ChatBot::Teams),
            "discord" => Ok(ChatBot::Discord),
            "telegram" => Ok(ChatBot::Telegram),
            _ => Err(format!(
                "unknown chat service {text:?}; expected dingtalk, feishu, wecom, slack, teams, discord, telegram or pagerduty"
            )),
        }
    }
}

/// The settings for sending email.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailOptions {
    pub host: String,
    pub port: u16,
    pub security: MailSecurity,
    /// The SMTP user name. If it is empty, email is sent without authentication.
    pub user: String,
    pub password_file: PathBuf,
    pub from: String,
    pub to: Vec<String>,
    /// Notifications within this time are combined into one email.
    pub batch: Duration,
    pub timeout: Duration,
}

/// How the connection to the mail server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MailSecurity {
    /// The connection starts in plain text and must be upgraded to TLS.
    StartTls,
    /// TLS from the first byte.
    Tls,
    Plain,
}

/// The name of the email target.
pub const MAIL_TARGET: &str = "mail";

impl Default for AlarmOptions {
    fn default() -> AlarmOptions {
        AlarmOptions {
            evaluate_every: Duration::from_secs(5),
            recover_after: Duration::from_secs(60),
            repeat_every: Millis::ZERO,
            off: BTreeSet::new(),
            severities: BTreeMap::new(),
            routes: BTreeMap::new(),
            console_url: None,
            thresholds: Thresholds::default(),
            webhooks: Vec::new(),
            webhook_timeout: Duration::from_secs(10),
            proxy: None,
            mail: None,
        }
    }
}

impl Default for Thresholds {
    fn default() -> Thresholds {
        Thresholds {
            no_tasktracker_after: Duration::from_secs(30),
            backlog_age_max: Millis::from_secs(600),
            backlog_count_max: 100_000,
            backlog_count_after: Duration::from_secs(60),
            failure_percent: 80,
            failure_min_finished: 20,
            failure_window: Duration::from_secs(300),
            dead_run_window: Duration::from_secs(600),
            cron_lateness_max: Millis::from_secs(60),
            tasktracker_offline_after: Millis::from_secs(30),
            tasktracker_missed_for: Millis::from_secs(24 * 3600),
            jobtracker_down_after: Millis::from_secs(10),
            clock_skew_max: Millis::new(500),
            no_leader_after: Millis::from_secs(10),
            slow_disk_latency: Millis::new(500),
            slow_disk_after: Duration::from_secs(10),
            feedback_percent: 80,
            token_expiry_within: Millis::from_secs(7 * 24 * 3600),
            open_files_percent: 80,
            memory_max: 0,
        }
    }
}

/// Returns a rule's default severity. A rule is critical if its condition stops jobs from running, or would
/// after one more failure.
pub const fn default_severity(rule: AlarmRule) -> AlarmSeverity {
    match rule {
        AlarmRule::NoTaskTracker
        | AlarmRule::FailureRatio
        | AlarmRule::JobTrackerDown
        | AlarmRule::NoLeader
        | AlarmRule::SplitBrain
        | AlarmRule::DiskLow
        | AlarmRule::OutboxUnreachable
        | AlarmRule::OutboxClaimed
        | AlarmRule::OpenFiles => AlarmSeverity::Critical,
        AlarmRule::BacklogAge
        | AlarmRule::BacklogCount
        | AlarmRule::DeadRun
        | AlarmRule::CronLateness
        | AlarmRule::TaskTrackerOffline
        | AlarmRule::ClockSkew
        | AlarmRule::Memory
        | AlarmRule::FeedbackBacklog
        | AlarmRule::OpenPorts
        | AlarmRule::CalendarExpiry
        | AlarmRule::SlowDisk
        | AlarmRule::BackupStale
        | AlarmRule::TokenExpiry
        | AlarmRule::JobFailed
        | AlarmRule::RunFailures
        | AlarmRule::JobSlow
        | AlarmRule::JobStale
        | AlarmRule::JobBlocked
        | AlarmRule::ApprovalPending
        | AlarmRule::StepFailed
        | AlarmRule::JobLate
        | AlarmRule::JobSkipped
        | AlarmRule::TargetFailing
        | AlarmRule::OutboxRejected
        | AlarmRule::OutboxLag
        | AlarmRule::SignalUnread => AlarmSeverity::Warning,
    }
}

impl AlarmOptions {
    pub fn is_enabled(&self, rule: AlarmRule) -> bool {
        !self.off.contains(&rule)
    }

    pub fn severity(&self, rule: AlarmRule) -> AlarmSeverity {
        self.severities.get(&rule).copied().unwrap_or(default_severity(rule))
    }

    /// Returns whether `target` receives notifications for `rule`. The rules about failed runs follow the route
    /// of `dead_run` unless they have their own.
    pub fn is_routed_to(&self, target: &AlarmTarget, rule: AlarmRule) -> bool {
        let follows_dead_run = matches!(rule, AlarmRule::JobFailed | AlarmRule::RunFailures);
        let inherited = self.routes.get(&AlarmRule::DeadRun).filter(|_| follows_dead_run);
        self.routes.get(&rule).or(inherited).is_none_or(|targets| targets.contains(target))
    }

    /// Returns the names of all configured targets.
    pub fn targets(&self) -> Vec<AlarmTarget> {
        let mail = self.configured_mail().map(|_| mail_target());
        self.webhooks.iter().map(|webhook| webhook.name.clone()).chain(mail).collect()
    }

    /// Returns the settings of the target `mail`, which exists only if it has recipients.
    pub(crate) fn configured_mail(&self) -> Option<&MailOptions> {
        self.mail.as_ref().filter(|mail| !mail.to.is_empty())
    }

    /// Returns how long a rule's condition must be true before its alarm is raised.
    pub(crate) fn raise_delay(&self, rule: AlarmRule) -> Duration {
        match rule {
            AlarmRule::NoTaskTracker => self.thresholds.no_tasktracker_after,
            AlarmRule::BacklogCount => self.thresholds.backlog_count_after,
            AlarmRule::SlowDisk => self.thresholds.slow_disk_after,
            // As with a recovery, a shorter change is taken for noise.
            AlarmRule::TargetFailing | AlarmRule::OutboxUnreachable => self.recover_after,
            AlarmRule::BacklogAge
            | AlarmRule::OutboxClaimed
            | AlarmRule::OutboxRejected
            | AlarmRule::OutboxLag
            | AlarmRule::FailureRatio
            | AlarmRule::DeadRun
            | AlarmRule::CronLateness
            | AlarmRule::TaskTrackerOffline
            | AlarmRule::JobTrackerDown
            | AlarmRule::ClockSkew
            | AlarmRule::NoLeader
            | AlarmRule::SplitBrain
            | AlarmRule::DiskLow
            | AlarmRule::OpenFiles
            | AlarmRule::Memory
            | AlarmRule::FeedbackBacklog
            | AlarmRule::OpenPorts
            | AlarmRule::CalendarExpiry
            | AlarmRule::BackupStale
            | AlarmRule::TokenExpiry
            | AlarmRule::JobFailed
            | AlarmRule::RunFailures
            | AlarmRule::JobSlow
            | AlarmRule::JobStale
            | AlarmRule::JobBlocked
            | AlarmRule::ApprovalPending
            | AlarmRule::StepFailed
            | AlarmRule::JobLate
            | AlarmRule::JobSkipped
            | AlarmRule::SignalUnread => Duration::ZERO,
        }
    }

    /// Returns the length of a rule's sliding window. A node cannot recover the alarm until it has been
    /// observing for that long.
    pub(crate) fn window(&self, rule: AlarmRule) -> Duration {
        match rule {
            AlarmRule::FailureRatio => self.thresholds.failure_window,
            AlarmRule::DeadRun => self.thresholds.dead_run_window,
            AlarmRule::NoTaskTracker
            | AlarmRule::TargetFailing
            | AlarmRule::OutboxUnreachable
            | AlarmRule::OutboxClaimed
            | AlarmRule::OutboxRejected
            | AlarmRule::OutboxLag
            | AlarmRule::BacklogAge
            | AlarmRule::BacklogCount
            | AlarmRule::CronLateness
            | AlarmRule::TaskTrackerOffline
            | AlarmRule::JobTrackerDown
            | AlarmRule::ClockSkew
            | AlarmRule::NoLeader
            | AlarmRule::SplitBrain
            | AlarmRule::DiskLow
            | AlarmRule::OpenFiles
            | AlarmRule::Memory
            | AlarmRule::FeedbackBacklog
            | AlarmRule::OpenPorts
            | AlarmRule::CalendarExpiry
            | AlarmRule::SlowDisk
            | AlarmRule::BackupStale
            | AlarmRule::TokenExpiry
            | AlarmRule::JobFailed
            | AlarmRule::RunFailures
            | AlarmRule::JobSlow
            | AlarmRule::JobStale
            | AlarmRule::JobBlocked
            | AlarmRule::ApprovalPending
            | AlarmRule::StepFailed
            | AlarmRule::JobLate
            | AlarmRule::JobSkipped
            | AlarmRule::SignalUnread => Duration::ZERO,
        }
    }
}

pub(crate) fn mail_target() -> AlarmTarget {
    AlarmTarget::new(MAIL_TARGET).expect("the mail target name is valid")
}
