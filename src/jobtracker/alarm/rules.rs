//! The alarm rules: compares readings with thresholds and writes the alarm texts. Pure.
//!
//! The rules use hysteresis. A raised alarm recovers only when its value is well below the threshold (see
//! [`FindingLevel::Near`]), so a value that oscillates around the threshold causes one alarm instead of many.

mod outboxes;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use raftsman_domain::{AlarmRule, AlarmSubject, Millis, NodeGroup, Timestamp};
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::schema::alarm::AlarmReading;
use raftsman_state_machine::schema::limits::ALARM_TEXT_BYTES_MAX;

use super::AlarmOptions;
use super::evaluate::{Finding, FindingLevel};
use super::lost_trackers::LostTracker;
use super::readings::{Backlog, ClusterReadings, FinishedCounts};
use crate::health::format_duration;
use crate::node_state::backups::BackupAge;

/// The subject of a `clock_skew` alarm when cluster time is ahead of the clocks, as opposed to one clock
/// differing from the others.
const CLUSTER_TIME: &str = "cluster time";
/// An alarm recovers when its value falls below this percentage of the threshold.
const NEAR_PERCENT: i64 = 80;
/// The alarm outlasts the token, since a recovery at the moment of expiry would be misleading.
const TOKEN_EXPIRED_FOR_MAX: Millis = Millis::from_secs(24 * 3600);
/// Leaves time to obtain and import the holidays of the next year.
const CALENDAR_EXPIRY_WITHIN: Millis = Millis::from_secs(30 * 24 * 3600);

/// The runs that finished within the windows of the `failure_ratio` and `dead_run` rules.
#[derive(Debug, Default)]
pub(super) struct RecentRuns {
    pub(super) failures: BTreeMap<NodeGroup, FinishedCounts>,
    pub(super) dead_runs: BTreeMap<NodeGroup, FinishedCounts>,
}

/// The readings that a node takes of itself.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalReadings {
    pub(super) node: String,
    /// How long the node has been without a leader or, if it is the leader, without a majority. `None` if it
    /// belongs to no cluster.
    pub(super) leaderless: Option<Duration>,
    /// The free disk space and the required minimum, in percent.
    pub(super) disk: Option<(u64, u64)>,
    /// The number of open files and the limit.
    pub(super) files: Option<(u64, u64)>,
    /// The bytes of memory that the process uses and that the host has.
    pub(super) memory: Option<(u64, u64)>,
    /// Descriptions of the unprotected ports; see
    /// [`NodeOptions::open_ports`](crate::NodeOptions::open_ports).
    pub(super) open_ports: Vec<&'static str>,
    /// The typical duration of recent syncs, or the time that the node has been waiting for its disk if that is longer.
    pub(super) disk_delay: Duration,
    pub(super) is_disk_stalled: bool,
    pub(super) time_since_leader_contact: Option<Duration>,
    pub(super) backup: Option<BackupAge>,
    pub(super) rival: Option<raftsman_raft::Rival>,
    /// The validity periods of the TLS certificates in use and of their issuers.
    pub(super) certificates: Vec<Range<Timestamp>>,
    pub(super) wall_time: Timestamp,
}

/// Collects the findings of the enabled rules.
struct Findings<'a> {
    options: &'a AlarmOptions,
    found: Vec<Finding>,
}

impl Findings<'_> {
    /// Adds a finding if `value` has reached `threshold` or is close to it.
    fn check_threshold(
        &mut self,
        rule: AlarmRule,
        subject: &str,
        (value, threshold): (i64, i64),
        text: String,
    ) {
        let level = match () {
            () if value >= threshold => FindingLevel::Breached,
            () if value >= threshold.saturating_mul(NEAR_PERCENT) / 100 => FindingLevel::Near,
            () => return,
        };
        self.add(rule, subject, level, (value, threshold), text);
    }

    fn add(
        &mut self,
        rule: AlarmRule,
        subject: &str,
        level: FindingLevel,
        numbers: (i64, i64),
        text: String,
    ) {
        let Ok(subject) = AlarmSubject::new(subject) else { return };
        if self.options.is_enabled(rule) {
            let severity = self.options.severity(rule);
            let (value, threshold) = numbers;
            let reading = AlarmReading { severity, value, threshold, text };
            self.found.push(Finding { rule, subject, level, reading, delay: self.options.raise_delay(rule) });
        }
    }
}

/// Evaluates the cluster-wide rules, which only the leader does.
pub(super) fn evaluate_cluster(
    numbers: &ClusterReadings,
    recent: &RecentRuns,
    options: &AlarmOptions,
) -> Vec<Finding> {
    let mut findings = Findings { options, found: Vec::new() };
    for (group, backlog) in &numbers.groups {
        backlog_rules(&mut findings, numbers, group, backlog);
    }
    failures(&mut findings, &recent.failures);
    dead_runs(&mut findings, &recent.dead_runs);
    tasktrackers(&mut findings, numbers);
    jobtrackers(&mut findings, numbers);
    feedback(&mut findings, numbers);
    tokens(&mut findings, numbers);
    calendars(&mut findings, numbers);
    targets(&mut findings, numbers);
    numbers.outboxes.iter().for_each(|(options, status)| outboxes::check(&mut findings, options, status));
    findings.found
}

fn backlog_rules(
    findings: &mut Findings<'_>,
    numbers: &ClusterReadings,
    group: &NodeGroup,
    backlog: &Backlog,
) {
    let limits = &findings.options.thresholds;
    let (age_max, count_max) = (limits.backlog_age_max, limits.backlog_count_max);
    let (late_max, name) = (limits.cron_lateness_max, group.as_str());
    let count = integer(backlog.count as u64);
    if numbers.online.get(group).copied().unwrap_or_default() == 0 {
        let advice = match &backlog.example {
            Some(task) => format!("job {task} is waiting; {}", backlog.remedy),
            None => "start or reconnect one".to_owned(),
        };
        let text = format!("node group {name} has {count} ready runs and no TaskTracker online; {advice}");
        findings.add(AlarmRule::NoTaskTracker, name, FindingLevel::Breached, (count, 1), text);
    }
    let text = format!(
        "node group {name} has {count} ready runs (threshold: {count_max}); add TaskTrackers or \
     raise their concurrency"
    );
    findings.check_threshold(AlarmRule::BacklogCount, name, (count, integer(count_max)), text);
    if let Some(oldest) = backlog.oldest {
        let age = numbers.now.since(oldest);
        let text = format!(
            "the oldest of {count} ready runs in node group {name} has waited {} (threshold: {}); \
             check that the group has free TaskTrackers for the job's kind{}",
            format_duration(age),
            format_duration(age_max),
            String::from_iter(backlog.example.iter().map(|task| format!("; job {task} has waited longest")))
        );
        findings.check_threshold(AlarmRule::BacklogAge, name, (ms(age), ms(age_max)), text);
    }
    if let Some((run, due)) = backlog.late {
        let late = numbers.now.since(due);
        let text = format!(
            "run {run} in node group {name} was due {} ago and has not started (threshold: {}); \
             check that the group has free TaskTrackers",
            format_duration(late),
            format_duration(late_max)
        );
        findings.check_threshold(AlarmRule::CronLateness, name, (ms(late), ms(late_max)), text);
    }
}

fn failures(findings: &mut Findings<'_>, groups: &BTreeMap<NodeGroup, FinishedCounts>) {
    let limits = &findings.options.thresholds;
    let (percent, minimum) = (limits.failure_percent, limits.failure_min_finished);
    for (group, finished) in groups {
        let bad = finished.failed.saturating_add(finished.dead);
        let all = bad.saturating_add(finished.succeeded);
        if all < minimum.max(1) {
            continue;
        }
        let value = (u128::from(bad) * 100 / u128::from(all)) as u64;
        let text = format!(
            "{bad} of {all} recently finished runs in node group {group} failed ({value}%, threshold: \
         {percent}%); check the job logs"
        );
        let numbers = (integer(value), integer(percent));
        findings.check_threshold(AlarmRule::FailureRatio, group.as_str(), numbers, text);
    }
}

fn dead_runs(findings: &mut Findings<'_>, groups: &BTreeMap<NodeGroup, FinishedCounts>) {
    for (group, finished) in groups.iter().filter(|(_, finished)| finished.dead > 0) {
        let text = match finished.dead {
            1 => format!(
                "1 run in node group {group} has recently become DEAD (no retries or reclaims left); check its job log"
            ),
            dead => format!(
                "{dead} runs in node group {group} have recently become DEAD (no retries or reclaims left); check \
             their job logs"
            ),
        };
        let numbers = (integer(finished.dead), 1);
        findings.add(AlarmRule::DeadRun, group.as_str(), FindingLevel::Breached, numbers, text);
    }
}

fn tasktrackers(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    let limits = &findings.options.thresholds;
    let (after, missed_for) = (limits.tasktracker_offline_after, limits.tasktracker_missed_for);
    // The first TaskTracker of a process stands for the others. One without a process number stands alone.
    let mut processes = BTreeMap::new();
    for (position, lost) in numbers.lost.iter().enumerate() {
        if numbers.now.since(lost.since) < missed_for && !is_celery_control_group(&lost.group) {
            let process = (lost.process, (lost.process == 0).then_some(position));
            processes.entry(process).and_modify(|(_, others)| *others += 1).or_insert((lost, 0));
        }
    }
    for (LostTracker { group, identity, since, .. }, others) in processes.into_values() {
        let offline_for = numbers.now.since(*since);
        if offline_for >= after {
            let others = match others {
                0 => String::new(),
                _ => format!(", with {others} more of the same process"),
            };
            let text = format!(
                "{} for {} (threshold: {}){others}; check its process and network",
                offline_text(group.as_str(), identity.as_str()),
                format_duration(offline_for),
                format_duration(after)
            );
            let subject = format!("{group}/{identity}");
            let numbers = (ms(offline_for), ms(after));
            findings.add(AlarmRule::TaskTrackerOffline, &subject, FindingLevel::Breached, numbers, text);
        }
    }
}

/// A Celery worker receives commands in this node group. Its loss raises an alarm for its task queues already.
fn is_celery_control_group(group: &NodeGroup) -> bool {
    group.as_str().ends_with(".pidbox")
}

/// Returns the start of the text of a `tasktracker_offline` alarm.
pub(super) fn offline_text(group: &str, identity: &str) -> String {
    format!("TaskTracker {identity} in node group {group} has been offline")
}

fn jobtrackers(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    let limits = &findings.options.thresholds;
    let (down, skew_max) = (limits.jobtracker_down_after, limits.clock_skew_max);
    for (name, silence) in &numbers.silences {
        let silence = Millis::from(*silence);
        if silence >= down {
            let text = format!(
                "JobTracker {name} has not responded to the leader for {} (threshold: {}); \
                 check its process, disk and network",
                format_duration(silence),
                format_duration(down)
            );
            findings.add(
                AlarmRule::JobTrackerDown,
                name,
                FindingLevel::Breached,
                (ms(silence), ms(down)),
                text,
            );
        }
    }
    for (name, skew) in &numbers.skews {
        let text = format!(
            "the clock of JobTracker {name} differs from the majority by {skew} ms (limit: {} ms); \
             check time synchronization (NTP) on its host",
            ms(skew_max)
        );
        let value = skew.unsigned_abs();
        // A skew that equals the limit is still acceptable.
        findings.check_threshold(
            AlarmRule::ClockSkew,
            name,
            (integer(value), ms(skew_max).saturating_add(1)),
            text,
        );
    }
    if let Some(ahead) = numbers.time_paused_for {
        let text = format!(
            "cluster time is {} ahead of the clocks, because a majority of them was set ahead \
             earlier; scheduled runs are delayed until the clocks reach {}; use `raftsman job \
             trigger` to run a job now",
            format_duration(ahead),
            numbers.now
        );
        findings.add(
            AlarmRule::ClockSkew,
            CLUSTER_TIME,
            FindingLevel::Breached,
            (ms(ahead), ms(skew_max)),
            text,
        );
    }
}

fn feedback(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    let threshold = integer(findings.options.thresholds.feedback_percent);
    for (group, (stored, limit)) in numbers.feedback.iter().filter(|(_, (stored, _))| *stored > 0) {
        let percent = u128::from(*stored) * 100 / u128::from((*limit).max(1));
        let percent = i64::try_from(percent).unwrap_or(i64::MAX);
        let text = format!(
            "JobClient group {group} has {stored} undelivered feedback items, {percent}% of the \
         limit of {limit} (threshold: {threshold}%); check its JobClients and dead letters"
        );
        findings.check_threshold(AlarmRule::FeedbackBacklog, group.as_str(), (percent, threshold), text);
    }
}

fn calendars(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    for calendar in &numbers.calendars {
        let left = calendar.runs_out().since(numbers.now);
        if left > CALENDAR_EXPIRY_WITHIN {
            continue;
        }
        let (name, last) = (&calendar.name, calendar.covered_until);
        let text = format!(
            "calendar {name} covers dates only until {last}, after which its jobs follow just the weekend rule; add the \
             next holidays with `raftsman calendar set`"
        );
        let values = (ms(left), ms(CALENDAR_EXPIRY_WITHIN));
        findings.add(AlarmRule::CalendarExpiry, name.as_str(), FindingLevel::Breached, values, text);
    }
}

fn targets(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    for (name, attempts, error) in &numbers.failing_targets {
        let error = truncate_utf8(error.replace(char::is_control, " "), ALARM_TEXT_BYTES_MAX / 2);
        let text =
            format!("notification target {name} accepts no messages: {error}; repair it, or delete it");
        findings.add(
            AlarmRule::TargetFailing,
            name.as_str(),
            FindingLevel::Breached,
            (i64::from(*attempts), 1),
            text,
        );
    }
}

fn tokens(findings: &mut Findings<'_>, numbers: &ClusterReadings) {
    let within = findings.options.thresholds.token_expiry_within;
    for token in &numbers.tokens {
        let (left, ago) = (token.expires.since(numbers.now), numbers.now.since(token.expires));
        if left > within || ago >= TOKEN_EXPIRED_FOR_MAX {
            continue;
        }
        let when = match left.is_zero() {
            true => format!("expired {} ago", format_duration(ago)),
            false => format!("expires in {}", format_duration(left)),
        };
        let text = format!("token {} ({}) {when}; replace it, then revoke it", token.id, token.name);
        findings.add(
            AlarmRule::TokenExpiry,
            token.id.as_str(),
            FindingLevel::Breached,
            (ms(left), ms(within)),
            text,
        );
    }
}

/// Evaluates the rules that each node checks for itself.
pub(super) fn evaluate_node(local: &LocalReadings, options: &AlarmOptions) -> Vec<Finding> {
    let mut findings = Findings { options, found: Vec::new() };
    let (limits, node) = (&options.thresholds, local.node.as_str());
    // A node whose disk is stalled cannot record a new leader, although the cluster has one. It raises `slow_disk`.
    let hears_leader =
        local.time_since_leader_contact.is_some_and(|age| Millis::from(age) < limits.no_leader_after);
    if let Some(leaderless) = local.leaderless.map(Millis::from)
        && leaderless >= limits.no_leader_after
        && !(local.is_disk_stalled && hears_leader)
    {
        let text = format!(
            "JobTracker {node} has had no leader with a majority for {} (threshold: {}); \
             check that a majority of the JobTrackers is running and reachable",
            format_duration(leaderless),
            format_duration(limits.no_leader_after)
        );
        let numbers = (ms(leaderless), ms(limits.no_leader_after));
        findings.add(AlarmRule::NoLeader, node, FindingLevel::Breached, numbers, text);
    }
    if let Some(raftsman_raft::Rival { cluster_id, node: other }) = &local.rival {
        let text = format!(
            "a recovery has split the cluster of JobTracker {node} from cluster {cluster_id} on {other}, and both run the same \
             jobs; stop the one that has done less work since, as `raftsman help sites` describes"
        );
        findings.add(AlarmRule::SplitBrain, node, FindingLevel::Breached, (2, 1), text);
    }
    if let Some((free, minimum)) = local.disk
        && free < minimum
    {
        let text = format!(
            "JobTracker {node} has {free}% free disk space (minimum: {minimum}%); submissions are \
             rejected unless the leader and a majority have space; free up space or enlarge the disk"
        );
        findings.add(
            AlarmRule::DiskLow,
            node,
            FindingLevel::Breached,
            (integer(free), integer(minimum)),
            text,
        );
    }
    if let Some((open, limit)) = local.files.filter(|(_, limit)| *limit > 0) {
        let percent = integer((u128::from(open) * 100 / u128::from(limit)) as u64);
        let threshold = integer(limits.open_files_percent);
        let text = format!(
            "JobTracker {node} has {open} of {limit} files and connections open \
             ({percent}%, threshold: {threshold}%); raise its open file limit (`ulimit -n`)"
        );
        findings.check_threshold(AlarmRule::OpenFiles, node, (percent, threshold), text);
    }
    if let Some((used, host_memory)) = local.memory {
        let limit = if limits.memory_max == 0 { host_memory / 4 * 3 } else { limits.memory_max };
        let text = format!(
            "JobTracker {node} uses {} MiB of memory (threshold: {} MiB); reduce the backlog or add memory",
            used >> 20,
            limit >> 20
        );
        if limit > 0 {
            findings.check_threshold(AlarmRule::Memory, node, (integer(used), integer(limit)), text);
        }
    }
    if !local.open_ports.is_empty() {
        let text = format!("JobTracker {node}: {}", local.open_ports.join("; "));
        let numbers = (integer(local.open_ports.len() as u64), 1);
        findings.add(AlarmRule::OpenPorts, node, FindingLevel::Breached, numbers, text);
    }
    certificate_expiry(&mut findings, local);
    slow_disk(&mut findings, node, local.disk_delay.into());
    if let Some(backup) = &local.backup {
        stale_backup(&mut findings, node, backup);
    }
    findings.found
}

/// Certificates share the rule of tokens, which every release with that rule can route, silence and store.
fn certificate_expiry(findings: &mut Findings<'_>, local: &LocalReadings) {
    let within = findings.options.thresholds.token_expiry_within;
    // Short-lived certificates are renewed automatically, usually when a third of their lifetime remains.
    let readings = local.certificates.iter().map(|period| {
        let quarter = Millis::new(period.end.since(period.start).get() / 4);
        (period.end.since(local.wall_time), within.min(quarter))
    });
    let Some((left, threshold)) = readings.filter(|(left, threshold)| left <= threshold).min() else {
        return;
    };
    let when = match left.is_zero() {
        true => "has expired".to_owned(),
        false => format!("expires in {}", format_duration(left)),
    };
    let node = &local.node;
    let text = format!(
        "a TLS certificate of JobTracker {node} or of its CA {when}; renew it, or new connections fail"
    );
    findings.add(AlarmRule::TokenExpiry, node, FindingLevel::Breached, (ms(left), ms(threshold)), text);
}

fn slow_disk(findings: &mut Findings<'_>, node: &str, delay: Millis) {
    let threshold = findings.options.thresholds.slow_disk_latency;
    let text = format!(
        "the disk of JobTracker {node} takes {} or longer to sync (threshold: {}); check the disk \
         and its I/O limits, or replace the node",
        format_duration(delay),
        format_duration(threshold)
    );
    findings.check_threshold(AlarmRule::SlowDisk, node, (ms(delay), ms(threshold)), text);
}

fn stale_backup(findings: &mut Findings<'_>, node: &str, backup: &BackupAge) {
    if backup.age < backup.age_max {
        return;
    }
    let cause = match &backup.error {
        Some(error) => format!("the last attempt failed: {error}"),
        None => "the current attempt has not finished, so check that backup.dir responds".to_owned(),
    };
    let text = format!(
        "JobTracker {node} has written no backup for {} (threshold: {}); {cause}",
        format_duration(backup.age),
        format_duration(backup.age_max)
    );
    findings.add(
        AlarmRule::BackupStale,
        node,
        FindingLevel::Breached,
        (ms(backup.age), ms(backup.age_max)),
        text,
    );
}

fn integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(super) fn ms(duration: Millis) -> i64 {
    integer(duration.get())
}

#[cfg(test)]
mod tests;
