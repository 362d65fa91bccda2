//! The table of the right that each call requires, and of how token scopes apply to it. A test checks that no
//! call is missing.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use raftsman_domain::Right;
use raftsman_protocol::json::PROTOCOL;

/// The requirement that a caller must meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// No requirement: probes, and calls that authorize the caller themselves.
    Public,
    /// Any valid token.
    Token,
    Right(Right),
    /// A right, for a route that is safe for scoped tokens.
    Scoped(Right),
}

/// How long a call can stay open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallShape {
    Short,
    /// One response, for which the call may wait.
    LongPoll,
    ServerStream,
    Bidirectional,
}

/// The shape of the call with this gRPC path; `None` if the call needs no token.
pub(crate) fn shape_of(path: &str) -> Option<CallShape> {
    static SHAPES: LazyLock<BTreeMap<String, Option<CallShape>>> = LazyLock::new(|| {
        let mut shapes = BTreeMap::new();
        for service in PROTOCOL.services() {
            for call in service.methods() {
                let shape = match (requirement_of(service.name(), call.name()), call.name()) {
                    (Requirement::Public, _) => None,
                    _ if call.is_client_streaming() => Some(CallShape::Bidirectional),
                    _ if call.is_server_streaming() => Some(CallShape::ServerStream),
                    // It is open to viewers for its dry runs, but it may also commit.
                    (_, "ApplyJobs") => Some(CallShape::Short),
                    // Every read may wait, if only for a leader.
                    (Requirement::Right(Right::See), _) | (_, "Poll" | "PollMany" | "Hear") => {
                        Some(CallShape::LongPoll)
                    }
                    _ => Some(CallShape::Short),
                };
                shapes.insert(format!("/{}/{}", service.full_name(), call.name()), shape);
            }
        }
        shapes
    });
    // gRPC's own services: health needs no token, and reflection is bidirectional.
    let other = || (!path.starts_with("/grpc.health.")).then_some(CallShape::Bidirectional);
    SHAPES.get(path).copied().unwrap_or_else(other)
}

/// Returns the requirement of a gRPC call. A call that is not listed is restricted to admins.
pub(crate) fn requirement_of(service: &str, method: &str) -> Requirement {
    listed_requirement(service, method).unwrap_or(Requirement::Right(Right::Administer))
}

fn listed_requirement(service: &str, method: &str) -> Option<Requirement> {
    use Requirement::{Public, Token};
    let [see, submit, work, operate, administer] =
        [Right::See, Right::Submit, Right::Work, Right::Operate, Right::Administer].map(Requirement::Right);
    Some(match (service, method) {
        // `Init` is called before any token exists, and authorizes the caller itself.
        ("ClusterService", "Init") => Public,
        ("LeadershipService", "Subscribe")
        | ("CalendarService", "PreviewCron")
        | ("AccessService", "GetCaller") => Token,
        ("AccessService", "CreateToken" | "ListTokens" | "RevokeToken" | "ListLoginSessions" | "CheckSingleSignOn")
        | ("AlarmService", "SetTarget" | "DeleteTarget")
        | ("MonitorService", "SetLogLevel")
        | (
            "ClusterService",
            "AddNode" | "PromoteNode" | "RemoveNode" | "TransferLeader" | "ExportLog" | "SetLimits"
            | "FinishUpgrade" | "SaveSnapshot",
        ) => administer,
        ("AlarmService", "SilenceAlarm" | "UnsilenceAlarm" | "TestTarget")
        | (
            "NodeService",
            "DeleteNodeGroup" | "PauseGroup" | "ResumeGroup" | "DrainTaskTracker" | "UndrainTaskTracker"
            | "SetSlots" | "PauseAllGroups" | "ResumeAllGroups",
        )
        | ("JobClientService", "RetryFeedback" | "DropFeedback")
        | ("GateService", "SetGate" | "SetGateKey" | "ReleaseGateKey" | "DeleteGate")
        | ("CalendarService", "SetCalendar" | "DeleteCalendar")
        // The audit log shows the actions of all users in all node groups.
        | ("AuditService", "ListAudit") => operate,
        (
            "JobService",
            "OpenClient" | "SubmitJob" | "Submit" | "Cancel" | "Terminate" | "Retry" | "Suspend" | "Resume"
            | "Trigger" | "Delete" | "Update" | "DismissRun",
        )
        | ("NodeService", "CancelWaiting")
        | ("SelectionService", "ActOnJobs")
        | ("ScheduleService", "PruneJobs" | "PutSchedule" | "DeleteSchedule" | "DeclareSchedules" | "RollbackJob")
        | ("WorkflowService", "Backfill" | "Signal" | "Reject")
        | ("JobClientService", "Listen" | "Hear") => submit,
        (
            "TaskTrackerService",
            "Session" | "Poll" | "PollMany" | "Report" | "Complete" | "Return" | "Emit" | "ReadInputs" | "WriteCheckpoint"
            | "ReadCheckpoints",
        ) => work,
        ("AlarmService", "ListAlarms")
        | ("NodeService", "ListNodes" | "ListNodeEvents" | "ListNodeGroups" | "GetUsableSlots" | "ListPauses")
        | (
            "JobService",
            "GetJob" | "ListJobs" | "CountJobs" | "ListRuns" | "GetRun" | "Wait" | "WaitMany" | "GetLogs"
            | "SearchLogs" | "TailLogs",
        )
        | ("SelectionService", "SelectJobs")
        | ("WorkflowService", "GetSteps" | "ListChildren" | "GetApproval" | "Explain" | "ListCheckpoints")
        | ("GateService", "ListGates" | "GetGate")
        | ("CalendarService", "ListCalendars" | "GetCalendar" | "GetCalendarMonth")
        // The handler of `ApplyJobs` requires the right to submit unless the call is a dry run.
        | ("ScheduleService", "ApplyJobs" | "ListJobSet" | "ListRevisions" | "ListSchedules" | "ListProblems")
        | ("ScheduleService", "ListUpcomingRuns" | "GetTimeline")
        | ("JobClientService", "ListFeedback" | "ListFeedbackGroups")
        | ("ClusterService", "Status" | "Digest" | "GetLimits")
        | (
            "MonitorService",
            "QuerySeries" | "ListGroupStats" | "ListSlowEntries" | "GetProcess" | "GetLogLevel",
        ) => see,
        _ => return None,
    })
}

/// Whether a node with stale tables may authorize the call: reads, which wait for current tables unless the caller asks for
/// stale data.
pub(crate) fn tolerates_stale_tables(service: &str, method: &str) -> bool {
    matches!(
        requirement_of(service, method),
        Requirement::Public | Requirement::Token | Requirement::Right(Right::See)
    )
}

/// Whether a node with stale tables may authorize this privileged call as long as it hears from no leader.
pub(crate) fn is_needed_without_a_leader(method: &str) -> bool {
    matches!(method, "SaveSnapshot" | "ListAudit" | "SetLogLevel")
}

/// Whether the call concerns no node group, so that a scoped token may make it too.
pub(crate) fn is_about_no_group(service: &str, method: &str) -> bool {
    matches!(
        (service, method),
        ("LeadershipService", "Subscribe")
            | ("CalendarService", "PreviewCron" | "ListCalendars" | "GetCalendar")
            | ("AccessService", "GetCaller")
            | ("JobService", "OpenClient")
    )
}

/// Whether the call can expose all node groups even with a filter for one, so that a scoped token may not
/// make it.
pub(crate) fn is_about_all_groups(service: &str, method: &str) -> bool {
    matches!(
        (service, method),
        ("AuditService", "ListAudit")
            | ("NodeService", "PauseAllGroups" | "ResumeAllGroups")
            | ("AlarmService", "SetTarget" | "DeleteTarget")
            | ("CalendarService", "SetCalendar" | "DeleteCalendar")
    )
}

/// Whether the call returns jobs of all kinds unless it names a job.
pub(crate) fn is_about_all_kinds(service: &str, method: &str) -> bool {
    matches!((service, method), ("JobService", "SearchLogs" | "TailLogs"))
}

/// Whether the call acts on a whole node group, TaskTracker or gate, regardless of the kinds of its jobs.
pub(crate) fn affects_all_kinds(service: &str, method: &str) -> bool {
    matches!(service, "NodeService" | "GateService")
        && requirement_of(service, method) != Requirement::Right(Right::See)
}

/// Whether the call checks each job when it reaches it: commands through `state_machine::apply::common::scope_guard`, other calls by
/// filtering. For these calls, a job that no longer exists must not fail the whole call or its retry.
pub(crate) fn checks_each_job(service: &str, method: &str) -> bool {
    matches!(
        (service, method),
        (
            "JobService",
            "Cancel"
                | "Terminate"
                | "Retry"
                | "DismissRun"
                | "Suspend"
                | "Resume"
                | "Trigger"
                | "Delete"
                | "Update"
                | "ListJobs"
                | "WaitMany"
        ) | ("SelectionService", "SelectJobs" | "ActOnJobs")
            | ("ScheduleService", "PruneJobs" | "DeleteSchedule" | "RollbackJob")
            | ("TaskTrackerService", "Complete")
            | ("JobClientService", "RetryFeedback" | "DropFeedback")
    )
}

/// Whether the handler checks the node group itself. This applies to streams, to calls that may name runs of
/// any group, and to listings that omit the groups outside the scope.
pub(crate) fn checks_group_in_handler(service: &str, method: &str) -> bool {
    matches!(
        (service, method),
        ("TaskTrackerService", "Session")
            | ("JobClientService", "Listen" | "Hear")
            | ("ScheduleService", "DeclareSchedules" | "ListJobSet" | "ListSchedules" | "ListProblems")
            | ("ScheduleService", "ListUpcomingRuns" | "GetTimeline")
            | ("GateService", "ListGates")
            | ("NodeService", "ListPauses")
            | ("AlarmService", "ListAlarms" | "SilenceAlarm" | "UnsilenceAlarm")
            | ("CalendarService", "GetCalendarMonth")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_call_has_a_listed_requirement() {
        for service in PROTOCOL.services().filter(|service| service.full_name().starts_with("raftsman.v1.")) {
            for call in service.methods() {
                let (service, method) = (service.name(), call.name());
                assert!(
                    listed_requirement(service, method).is_some(),
                    "{service}.{method} is missing from the table of rights"
                );
            }
        }
    }
}
