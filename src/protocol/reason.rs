//! The error reasons. One table defines each reason's name, gRPC code, HTTP status, exit code, meaning and
//! fix.
//!
//! A reason is sent as `google.rpc.ErrorInfo` with domain `raftsman`. Names never change and are never
//! reused. A test in this file generates `docs/reference/errors.md`.

use std::fmt;

use tonic::Code;

macro_rules! reasons {
    ($($name:ident $text:literal $code:ident $http:literal $retry:ident exit $exit:literal: $means:literal fix $fix:literal)*) => {
        /// The reason why a call was rejected or failed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $(#[doc = $means] $name,)*
        }

        impl Reason {
            /// All reasons, in the order of `docs/reference/errors.md`.
            pub const ALL: &'static [Reason] = &[$(Reason::$name),*];

            /// The name on the wire, such as `NO_LEADER`.
            pub const fn as_str(self) -> &'static str {
                match self { $(Reason::$name => $text),* }
            }

            /// The gRPC status code.
            pub const fn code(self) -> Code {
                match self { $(Reason::$name => Code::$code),* }
            }

            /// The HTTP status.
            pub const fn http_status(self) -> u16 {
                match self { $(Reason::$name => $http),* }
            }

            /// Whether the call may be retried unchanged, with the same idempotency key.
            pub const fn is_retryable(self) -> bool {
                matches!(match self { $(Reason::$name => Repeat::$retry),* }, Repeat::Again)
            }

            /// The exit code for a command line tool.
            pub const fn exit_code(self) -> u8 {
                match self { $(Reason::$name => $exit),* }
            }

            /// A human-readable description of the cause.
            pub const fn meaning(self) -> &'static str {
                match self { $(Reason::$name => $means),* }
            }

            /// Human-readable advice on how to fix the error.
            pub const fn fix(self) -> &'static str {
                match self { $(Reason::$name => $fix),* }
            }
        }
    };
}

enum Repeat {
    Again,
    Never,
}

reasons! {
    InvalidArgument "INVALID_ARGUMENT" InvalidArgument 400 Never exit 2:
        "One or more fields of the request are invalid. The error lists each field and its problem."
        fix "Correct the listed fields and send the request again."
    PageTokenInvalid "PAGE_TOKEN_INVALID" InvalidArgument 400 Never exit 2:
        "The page token was not issued by this listing, or the filters changed between pages."
        fix "Start again from the first page, and use the same filters for every page."
    RequestTooLarge "REQUEST_TOO_LARGE" OutOfRange 413 Never exit 2:
        "The request exceeds a size limit, such as 4 MiB per request or 10,000 jobs per submit."
        fix "Split it into several smaller requests."
    PathUnknown "PATH_UNKNOWN" Unimplemented 404 Never exit 1:
        "The HTTP API has no route with this path."
        fix "Check the path against `/docs`, which lists all routes of this version."
    MethodNotAllowed "METHOD_NOT_ALLOWED" Unimplemented 405 Never exit 1:
        "The HTTP route exists but does not support this method."
        fix "Use one of the methods that the error lists."
    MediaTypeUnsupported "MEDIA_TYPE_UNSUPPORTED" InvalidArgument 415 Never exit 1:
        "The request does not declare its body as JSON, which is the only format that the HTTP \
         API accepts."
        fix "Send the header `content-type: application/json`."
    Unsupported "UNSUPPORTED" Unimplemented 501 Never exit 1:
        "This JobTracker does not support the call or one of its options."
        fix "Compare the versions of the client and the JobTracker, and upgrade the older one."
    Unauthenticated "UNAUTHENTICATED" Unauthenticated 401 Never exit 5:
        "The cluster requires authentication, and the token is missing, unknown, expired or \
         revoked."
        fix "Pass a file with a valid token in `RAFTSMAN_TOKEN_FILE` or `--token-file`."
    PermissionDenied "PERMISSION_DENIED" PermissionDenied 403 Never exit 5:
        "The token is valid, but its role or scope does not allow this call."
        fix "Ask an admin for a token with the role, node group or kind that the error names."
    JobNotFound "JOB_NOT_FOUND" NotFound 404 Never exit 3:
        "The job does not exist, is outside the token's scope, or was purged with its last \
         run. Retention is bounded by age, count and size: a finished run is purged after \
         `finished_retention` (default: 7 days), or earlier once its node group has more than \
         `finished_runs_max` finished runs (default: 1,000,000, which is about 17 minutes at \
         1,000 runs per second) or all finished runs exceed `finished_bytes_max` (default: 4 GiB)."
        fix "Search for the job with `raftsman job list`. To retain history for longer, raise these \
         limits with `raftsman cluster limits`."
    RunNotFound "RUN_NOT_FOUND" NotFound 404 Never exit 3:
        "The run does not exist, is not in the state that the call requires, or was purged. A \
         finished run is purged after `finished_retention` (default: 7 days), or earlier once \
         its node group has more than `finished_runs_max` finished runs (default: 1,000,000) or all \
         finished runs exceed `finished_bytes_max` (default: 4 GiB)."
        fix "List the job's runs with `raftsman job runs`. To retain history for longer, raise \
         these limits with `raftsman cluster limits`."
    NodeNotFound "NODE_NOT_FOUND" NotFound 404 Never exit 3:
        "The JobTracker is not a member of the cluster, or is unreachable."
        fix "Check its name, address and health with `raftsman cluster status`."
    GroupNotFound "GROUP_NOT_FOUND" NotFound 404 Never exit 3:
        "The node group does not exist. A node group is created by its first job or its first \
         TaskTracker."
        fix "Check the name with `raftsman group list`."
    GroupInUse "GROUP_IN_USE" FailedPrecondition 412 Never exit 6:
        "The node group cannot be deleted because it has active jobs, retained finished runs \
         or online TaskTrackers."
        fix "Cancel its jobs, stop its TaskTrackers, and wait until its finished runs are purged."
    JobExists "JOB_EXISTS" AlreadyExists 409 Never exit 6:
        "An active job in this node group has the same task id, and the conflict policy is \
         `REJECT`."
        fix "Cancel the active job, use another task id, or submit with the policy `IGNORE` or \
         `REPLACE`."
    RevisionConflict "REVISION_CONFLICT" Aborted 409 Never exit 6:
        "The job's revision differs from the expected revision. The error contains the current \
         revision."
        fix "Read the job again, and retry with its current revision if the change still applies."
    TooManyRuns "TOO_MANY_RUNS" FailedPrecondition 409 Never exit 6:
        "The job has reached its limit of active runs, so no further run can be started manually."
        fix "Wait until some of its runs have finished, or cancel the job."
    WorkflowRejected "WORKFLOW_REJECTED" FailedPrecondition 409 Never exit 6:
        "The operation does not fit the workflow. For example, it retries a child on its own, names \
         an unknown step, or returns steps that the job may not spawn. Triggering a cancelled or pruned \
         on-demand job also has this reason."
        fix "Follow the advice in the error message. `raftsman job steps` shows the workflow's steps."
    ExecutionUnknown "EXECUTION_UNKNOWN" FailedPrecondition 412 Never exit 6:
        "The execution has ended, was reclaimed, or belongs to another TaskTracker."
        fix "Stop working on the execution. If the run is still active, the cluster starts another one."
    IdempotencyMismatch "IDEMPOTENCY_MISMATCH" AlreadyExists 409 Never exit 6:
        "The request id or sequence number was already used for a different request."
        fix "Use a new id or sequence number for each new request, and reuse one only for a retry."
    SequenceForgotten "SEQUENCE_FORGOTTEN" FailedPrecondition 412 Never exit 6:
        "The response for this sequence number is no longer retained, so the outcome of the \
         original request is unknown. The retry was not applied."
        fix "Look up the job by its task id to check whether the original request was applied."
    ClientUnknown "CLIENT_UNKNOWN" FailedPrecondition 412 Never exit 6:
        "The client session is unknown or has expired."
        fix "Open a new client session. Before you repeat a request, check whether it was already \
         applied."
    SessionUnknown "SESSION_UNKNOWN" FailedPrecondition 412 Never exit 6:
        "The TaskTracker's session is unknown."
        fix "Attach again without a session id."
    StreamReplaced "STREAM_REPLACED" Aborted 409 Again exit 6:
        "Another stream from the same TaskTracker process has taken over the session."
        fix "Continue with the newest stream. If this was the newest one, attach again."
    TaskTrackerUnknown "TASKTRACKER_UNKNOWN" NotFound 404 Never exit 3:
        "The node group has no TaskTracker with this identity."
        fix "Check the identity and the node group with `raftsman tasktracker list`."
    TaskTrackerOffline "TASKTRACKER_OFFLINE" FailedPrecondition 412 Never exit 6:
        "The TaskTracker is offline, so it cannot be asked to shut down."
        fix "Drain it without `--exit`. It then receives no runs when it starts again."
    IdentityInUse "IDENTITY_IN_USE" AlreadyExists 409 Never exit 6:
        "Another running TaskTracker process uses this identity."
        fix "Give each TaskTracker its own identity, or wait until the other process is offline."
    NotLeader "NOT_LEADER" Unavailable 503 Again exit 4:
        "The JobTracker is not the leader and could not forward the call to the leader."
        fix "Retry. The SDKs and the command line find the leader automatically."
    NoLeader "NO_LEADER" Unavailable 503 Again exit 4:
        "The cluster currently has no leader."
        fix "Retry. If the error persists, check `raftsman cluster status`: a majority of the \
         voters must be running and connected."
    NotInitialized "NOT_INITIALIZED" Unavailable 503 Again exit 4:
        "The JobTracker is not part of a cluster yet."
        fix "Run `raftsman cluster init` once to create a cluster, or add the JobTracker to an \
         existing one."
    NoJobTracker "NO_JOBTRACKER" Unavailable 503 Again exit 4:
        "No JobTracker could be reached, or the connection was lost before the response arrived."
        fix "Check the addresses (`RAFTSMAN_ADDR`) and that the JobTrackers are running."
    ShuttingDown "SHUTTING_DOWN" Unavailable 503 Again exit 4:
        "The JobTracker is shutting down."
        fix "Retry on another JobTracker."
    DeadlineExceeded "DEADLINE_EXCEEDED" DeadlineExceeded 504 Again exit 4:
        "The request timed out. A mutating call may still have been applied."
        fix "Retry with the same request id or sequence number, or increase the request timeout."
    OutcomeUnknown "OUTCOME_UNKNOWN" Unavailable 503 Again exit 4:
        "The command was in flight when the leader changed or the wait for its commit ended, \
         so it may have been applied."
        fix "Retry with the same request id or sequence number. The command is then applied only once."
    Busy "BUSY" ResourceExhausted 429 Again exit 4:
        "The cluster is overloaded and applies backpressure, or the node group or token \
         exceeded its submit rate limit."
        fix "Retry after the delay that the error specifies. `raftsman cluster limits` shows the \
         rate limits."
    DiskLow "DISK_LOW" ResourceExhausted 429 Again exit 4:
        "Less than 10% of the disk is free on the leader, or no majority of the JobTrackers \
         has at least that much. Results and cancellations are still accepted."
        fix "Free up disk space on the JobTrackers."
    SubmitLimited "SUBMIT_LIMITED" ResourceExhausted 429 Again exit 4:
        "The JobClient exceeded its own rate limit in jobs per second. The request was not \
         sent to the cluster."
        fix "Submit more slowly, or raise the limit in the JobClient's configuration."
    FailStoreFull "FAIL_STORE_FULL" ResourceExhausted 507 Never exit 4:
        "No JobTracker is reachable, and the JobClient's FailStore is full."
        fix "Restore the connection to the cluster, or raise the FailStore's size limit. `raftsman \
         fail-store status` shows its contents."
    MembershipBusy "MEMBERSHIP_BUSY" Aborted 409 Again exit 6:
        "Another membership change is in progress."
        fix "Retry when `raftsman cluster status` shows that the other change is complete."
    NodeBehind "NODE_BEHIND" FailedPrecondition 412 Never exit 6:
        "A JobTracker lags behind the log, or the change needs a feature level that the \
         cluster has not reached."
        fix "Check in `raftsman cluster status -o wide` that every JobTracker is up, has caught up and \
         runs the newest release. Then retry."
    MajorityAtRisk "MAJORITY_AT_RISK" FailedPrecondition 412 Never exit 6:
        "The change would leave the cluster without a majority of reachable voters."
        fix "First restore the unreachable JobTrackers or add new ones."
    Internal "INTERNAL" Internal 500 Never exit 1:
        "An unexpected error occurred inside Raftsman."
        fix "Report it as a bug, and include the JobTrackers' logs."
    GateNotFound "GATE_NOT_FOUND" NotFound 404 Never exit 3:
        "The node group has no gate with this name, and the job does not declare the gate's limits."
        fix "Check the name with `raftsman gate list`. Create the gate with `raftsman gate set`, or \
         declare its limits in the job."
    GateConflict "GATE_CONFLICT" FailedPrecondition 409 Never exit 6:
        "The operation contradicts a gate's limits, revision or current use. For example, it deletes \
         a gate that has active runs, or declares a different hold mode."
        fix "Follow the advice in the error message. `raftsman gate show` shows the gate's limits and use."
    CalendarNotFound "CALENDAR_NOT_FOUND" NotFound 404 Never exit 3:
        "The cluster has no calendar with this name."
        fix "Check the name with `raftsman calendar list`, or create the calendar with `raftsman \
         calendar set`."
    CalendarConflict "CALENDAR_CONFLICT" FailedPrecondition 409 Never exit 6:
        "The calendar has a different revision, is still used by active jobs, or would exceed the \
         maximum number of calendars."
        fix "Follow the advice in the error message. `raftsman calendar list` shows the calendars and \
         how many jobs use them."
    CheckpointRejected "CHECKPOINT_REJECTED" FailedPrecondition 409 Never exit 6:
        "The operation does not fit the run's checkpoints. For example, it exceeds one of their limits, \
         reuses a name for another kind of checkpoint, or waits in an at-most-once run."
        fix "Follow the advice in the error message. `raftsman job checkpoints` shows the run's checkpoints."
    SignalRejected "SIGNAL_REJECTED" FailedPrecondition 409 Never exit 6:
        "No run can take the signal. The run has ended or has too many unread signals, or the job has no \
         active run or several."
        fix "Name an active run. `raftsman job checkpoints` shows its unread signals."
    CheckpointNotFound "CHECKPOINT_NOT_FOUND" NotFound 404 Never exit 3:
        "The run has no checkpoint with this name."
        fix "Check the name with `raftsman job checkpoints`."
    PreconditionFailed "PRECONDITION_FAILED" FailedPrecondition 409 Never exit 6:
        "A condition of the request, such as `if_safe`, does not hold, so nothing changed. The work may have \
         been done since the request was planned or advised."
        fix "Follow the current advice of `raftsman job problems`, or check the plan with `--dry-run`."
}

impl Reason {
    /// Returns the reason with this wire name.
    pub fn from_wire(text: &str) -> Option<Reason> {
        Reason::ALL.iter().copied().find(|reason| reason.as_str() == text)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page() -> String {
        let mut page = String::from(
            "# Errors\n\n\
             Every error carries one of the reasons below, as `google.rpc.ErrorInfo` with domain `raftsman` (gRPC) or in\n\
             `error.details` (HTTP). The ErrorInfo's metadata key `retryable` is `true` if the call may be retried unchanged.\n\
             If the token lacks a role, the key `required_roles` lists the sufficient ones, such as `operator,admin`.\n\n\
             The trailer `x-raftsman-outcome: not-applied` guarantees that the call was not and will not be applied. Without it,\n\
             the outcome of a failed mutating call is unknown. Retry with the same request id or sequence number, so that the\n\
             call is applied only once.\n\n\
             <!-- generated from src/protocol/reason.rs: UPDATE_EXPECT=1 cargo test --lib reason -->\n",
        );
        for reason in Reason::ALL {
            let retry_advice = if reason.is_retryable() { "retryable" } else { "not retryable" };
            page += &format!(
                "\n## {reason}\n\n{}\n\n**Fix:** {}\n\ngRPC `{:?}`, HTTP {}, exit code {}; \
                 {retry_advice}.\n",
                reason.meaning(),
                reason.fix(),
                reason.code(),
                reason.http_status(),
                reason.exit_code(),
            );
        }
        page += "\n## Warnings\n\nAn accepted request can carry these codes in `plan.warnings`.\n\n| Code | Meaning |\n|---|---|\n";
        for (code, meaning) in raftsman_domain::WarningCode::ALL {
            page += &format!("| `{code}` | {meaning} |\n");
        }
        page
    }

    #[test]
    fn the_errors_page_lists_every_reason() {
        expect_test::expect_file!["../../docs/reference/errors.md"].assert_eq(&page());
    }

    #[test]
    fn reason_names_round_trip_and_fit_error_info() {
        for reason in Reason::ALL {
            assert_eq!(Reason::from_wire(reason.as_str()), Some(*reason));
            let legal = |c: char| c.is_ascii_uppercase() || c == '_';
            assert!(reason.as_str().len() <= 63 && reason.as_str().chars().all(legal), "{reason}");
        }
        assert_eq!(Reason::from_wire("NO_SUCH_REASON"), None);
    }
}
