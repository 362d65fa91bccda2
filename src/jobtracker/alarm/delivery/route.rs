//! Decides which alarms a target receives.

use raftsman_domain::{AlarmRule, Timestamp};
use raftsman_state_machine::schema::target::TargetRoute;

use super::{AlarmOptions, AlarmView};
use crate::node_state::alarm_targets::{Origin, Target};

/// Whether the target is to learn of the alarm. A stored target does not learn of one that recovered before `since`.
pub(super) fn is_routed(
    target: &Target,
    since: Timestamp,
    alarm: &AlarmView,
    options: &AlarmOptions,
) -> bool {
    // The state machine raises the alarms about jobs even if their rule is disabled.
    if alarm.rule.is_about_jobs() && !options.is_enabled(alarm.rule) {
        return false;
    }
    if alarm.is_further_cause() && !target.takes_incidents() {
        return false;
    }
    match target.origin {
        Origin::Configured { .. } => options.is_routed_to(&target.name, alarm.rule),
        Origin::Stored => {
            alarm.row.recovered.is_none_or(|at| at > since)
                && is_selected(&target.settings.route, alarm, options)
        }
    }
}

fn is_selected(route: &TargetRoute, alarm: &AlarmView, options: &AlarmOptions) -> bool {
    let has_subject = match alarm.row.extension.job.as_deref() {
        Some(job) => route.has_job(job),
        None => {
            let has_group = || alarm.node_group().is_some_and(|group| route.node_groups.contains(&group));
            (route.node_groups.is_empty() || has_group()) && route.owners.is_empty() && route.tags.is_empty()
        }
    };
    // `dead_run` repeats the alarms about failed runs, and ignores the notification policy of their jobs.
    let is_redundant = alarm.rule == AlarmRule::DeadRun
        && options.is_enabled(AlarmRule::JobFailed)
        && options.is_enabled(AlarmRule::RunFailures);
    ((route.rules.is_empty() && !is_redundant) || route.rules.contains(&alarm.rule)) && has_subject
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{AlarmSeverity, Millis};
    use raftsman_state_machine::schema::alarm::AlarmTransition;
    use raftsman_state_machine::schema::target::{TargetFormat, TargetRow, WriteOnly};

    use super::super::notification::tests::{job_failure, notification};
    use super::*;

    fn route(group: &str, owner: &str, tag: &str, rule: &str) -> TargetRoute {
        TargetRoute {
            node_groups: group.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            owners: owner.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            tags: tag.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            rules: rule.split_whitespace().map(|name| name.parse().unwrap()).collect(),
            ..TargetRoute::default()
        }
    }

    fn is_pending(route: TargetRoute, since_ms: u64, alarm: &AlarmView) -> bool {
        let (url, secret) = (WriteOnly::default(), WriteOnly::default());
        let settings =
            TargetRow { format: TargetFormat::Webhook, url, secret, recipients: Vec::new(), route };
        let target = Target { name: "ops".parse().unwrap(), settings, origin: Origin::Stored };
        let (since, now) = (Timestamp::from_millis(since_ms), Timestamp::from_millis(70_000));
        let is_routed = || is_routed(&target, since, alarm, &AlarmOptions::default());
        !alarm.row.pending_notifications(&target.name, is_routed, now, Millis::ZERO).is_empty()
    }

    #[test]
    fn alarm_must_match_every_list_that_is_not_empty() {
        let failure = job_failure("ledger", "", &[]).alarm;
        assert!(is_pending(route("", "", "", ""), 0, &failure));
        assert!(is_pending(route("trade reports", "finance", "daily nightly", "job_failed"), 0, &failure));
        for other in [
            route("trade", "finance", "", ""),
            route("reports", "sales", "", ""),
            route("reports", "", "daily", ""),
            route("reports", "", "", "job_slow"),
        ] {
            assert!(!is_pending(other.clone(), 0, &failure), "{other:?}");
        }
        let backlog = notification(AlarmRule::BacklogAge, "reports", AlarmSeverity::Warning, false).alarm;
        assert!(is_pending(route("reports", "", "", ""), 0, &backlog));
        assert!(!is_pending(route("", "finance", "", ""), 0, &backlog));
    }

    #[test]
    fn earlier_recovery_reaches_only_a_target_that_knows_the_alarm() {
        let recovery = notification(AlarmRule::BacklogAge, "reports", AlarmSeverity::Warning, true);
        let mut alarm = AlarmView::clone(&recovery.alarm);
        assert!(is_pending(TargetRoute::default(), 60_000, &alarm));
        assert!(!is_pending(TargetRoute::default(), 62_000, &alarm));
        let (row, name) = (&alarm.row, "ops".parse().unwrap());
        alarm.row = row.record_notification(row.id, &name, AlarmTransition::Raised, row.raised).unwrap();
        assert!(is_pending(route("trade", "", "", ""), 62_000, &alarm));
    }

    #[test]
    fn dead_run_is_sent_only_on_request_or_in_place_of_a_disabled_rule() {
        let dead = notification(AlarmRule::DeadRun, "reports", AlarmSeverity::Warning, false).alarm;
        assert!(!is_pending(TargetRoute::default(), 0, &dead));
        assert!(is_pending(route("", "", "", "dead_run"), 0, &dead));
        let options = AlarmOptions { off: [AlarmRule::RunFailures].into(), ..AlarmOptions::default() };
        assert!(is_selected(&TargetRoute::default(), &dead, &options));
    }

    #[test]
    fn offline_tasktracker_is_routed_to_its_group_although_the_names_have_slashes() {
        let offline =
            notification(AlarmRule::TaskTrackerOffline, "eu/trade/pod/1", AlarmSeverity::Warning, false);
        let mut alarm = AlarmView::clone(&offline.alarm);
        alarm.row.reading.text = "TaskTracker pod/1 in node group eu/trade has been offline for 30 s".into();
        for (group, expected) in [("eu", false), ("eu/trade", true), ("eu/trade/pod", false)] {
            assert_eq!(is_pending(route(group, "", "", ""), 0, &alarm), expected, "{group}");
        }
    }
}
