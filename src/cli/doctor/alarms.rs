//! Findings on raised alarms. A local alarm exists only in the memory of its node, so every node must be asked.

use std::collections::BTreeSet;

use raftsman_connection::GrpcChannel;
use raftsman_domain::Millis;
use raftsman_protocol::pb;
use raftsman_protocol::pb::alarm_service_client::AlarmServiceClient;

use super::{Finding, problems};

/// The raised alarms from one source, or `None` if they could not be read.
pub(super) type RaisedAlarms = Option<Vec<pb::Alarm>>;

/// Returns the raised local alarms of one node. This needs no leader.
pub(super) async fn read_local(channel: GrpcChannel, timeout: Millis) -> Result<Vec<pb::Alarm>, String> {
    let consistency = pb::Consistency::Stale.into();
    let request = pb::ListAlarmsRequest { raised_only: true, consistency, ..Default::default() };
    let mut client = AlarmServiceClient::new(channel);
    let response = tokio::time::timeout(timeout.into(), client.list_alarms(request)).await;
    let response = response.map_err(|_| format!("no response within {timeout}"))?;
    let mut alarms = response.map_err(|status| status.message().to_owned())?.into_inner().alarms;
    alarms.retain(|alarm| !alarm.local_to.is_empty());
    Ok(alarms)
}

/// Reports each alarm once, except those that the `other` findings replace. The node that lists the cluster's alarms includes
/// its local ones.
pub(super) fn findings(sources: &[RaisedAlarms], other: &[Finding]) -> Vec<Finding> {
    // A problem that has just been resolved keeps its alarm for a minute, and a pending approval is no fault.
    let has_checked_jobs = other.iter().any(|finding| finding.check == "jobs");
    let (replaced, alarms): (Vec<_>, Vec<_>) =
        sources.iter().flatten().flatten().partition(|alarm| has_checked_jobs && problems::covers(alarm));
    if alarms.is_empty() && sources.iter().all(Option::is_some) {
        let found = if replaced.is_empty() {
            "no alarms are raised"
        } else {
            "no alarms are raised, apart from those about the jobs that were checked above"
        };
        return vec![Finding::passed("alarms", "", found)];
    }
    let finding = |alarm: &pb::Alarm| {
        let fix = format!("see {} in `raftsman help alarms`", alarm.rule);
        let text = format!("{}: {}", alarm.rule, crate::alarm::text(alarm));
        Finding::failed("alarms", &alarm.subject, text, fix)
    };
    let mut seen = BTreeSet::new();
    alarms.into_iter().filter(|&alarm| seen.insert((&alarm.rule, &alarm.subject))).map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::shown;
    use super::*;

    #[test]
    fn alarms_of_every_node_are_reported_once() {
        let slow = |node: &str| {
            let (rule, text) = ("slow_disk".into(), "slow".into());
            Some(vec![pb::Alarm { rule, subject: node.into(), text, ..Default::default() }])
        };
        assert_eq!(
            shown(&findings(&[slow("n1"), slow("n1"), None, slow("n3")], &[])),
            "alarms | n1 | wrong | slow_disk: slow\nalarms | n3 | wrong | slow_disk: slow"
        );
        assert_eq!(
            shown(&findings(&[Some(vec![]), slow("n2")], &[])),
            "alarms | n2 | wrong | slow_disk: slow"
        );
    }

    #[test]
    fn recovering_alarm_says_so_and_still_fails() {
        let (rule, subject, text) = ("slow_disk".into(), "n1".into(), "slow".into());
        let alarm = pb::Alarm { rule, subject, text, recovering: true, ..Default::default() };
        assert_eq!(
            shown(&findings(&[Some(vec![alarm])], &[])),
            "alarms | n1 | wrong | slow_disk: slow (recovering)"
        );
    }

    #[test]
    fn alarm_that_the_check_of_jobs_replaces_is_neither_repeated_nor_denied() {
        let blocked = pb::Alarm { rule: "job_blocked".into(), text: "waits".into(), ..Default::default() };
        let sources = [Some(vec![blocked])];
        assert_eq!(
            shown(&findings(&sources, &[Finding::passed("jobs", "", "no job is blocked")])),
            "alarms |  | ok | no alarms are raised, apart from those about the jobs that were checked above"
        );
        assert_eq!(shown(&findings(&sources, &[])), "alarms |  | wrong | job_blocked: waits");
    }

    #[test]
    fn unread_alarms_do_not_count_as_absent() {
        assert_eq!(shown(&findings(&[Some(vec![])], &[])), "alarms |  | ok | no alarms are raised");
        assert_eq!(shown(&findings(&[Some(vec![]), None], &[])), "");
    }
}
