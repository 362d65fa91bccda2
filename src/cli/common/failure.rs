//! Command failures: the message on stderr and the exit code for scripts.

use std::fmt::Write as _;
use std::io;

use raftsman_client::ClientError;
use raftsman_domain::FieldError;
use raftsman_protocol::{Reason, limit_display_name};

/// The conventional shell exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;
/// Identifies the refusal of a caller who is not a named approver, which has no reason code of its own.
const APPROVER_REFUSAL: &str = "but only the approvers of step ";

/// The reason why a command failed. Each variant's comment starts with its exit code.
#[derive(Debug)]
pub(crate) enum Failure {
    /// 1: the operation failed.
    Failed(anyhow::Error),
    /// 2: an argument or field is invalid.
    Usage(Vec<FieldError>),
    /// The cluster rejected the request or was unreachable. The error reason determines the exit code.
    Cluster(ClientError),
    /// 3: the object does not exist.
    NotFound(String),
    /// 4: the command stopped waiting, but the operation continues. The text explains how to resume waiting.
    StillPending(String),
    /// 6: the object is not in the required state.
    Conflict(String),
    /// 7: the job did not succeed. Its result has already been printed.
    Unsuccessful,
    /// 8: the cluster is unhealthy. The details have already been printed.
    #[cfg(feature = "server")]
    Unhealthy,
    /// 9: no JobTracker responded, so the job was saved in the FailStore. This has already been printed.
    SavedLocally,
    /// 130: Ctrl-C.
    Interrupted,
}

/// The result of running a command.
pub(crate) type CommandResult = Result<(), Failure>;

impl Failure {
    pub(crate) fn usage(field: &'static str, problem: impl Into<String>) -> Failure {
        Failure::Usage(vec![FieldError::new(field, problem)])
    }

    /// Returns whether the reader of stdout closed the pipe, which does not count as a failure.
    pub(crate) fn is_broken_pipe(&self) -> bool {
        let Failure::Failed(error) = self else { return false };
        let broken = |error: &io::Error| error.kind() == io::ErrorKind::BrokenPipe;
        error.chain().filter_map(|cause| cause.downcast_ref()).any(broken)
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Failure::Failed(_) => 1,
            Failure::Usage(_) => 2,
            Failure::Cluster(ClientError::Unsuccessful { .. }) | Failure::Unsuccessful => 7,
            Failure::Cluster(error) => error.reason().map_or(1, Reason::exit_code),
            Failure::NotFound(_) => 3,
            Failure::StillPending(_) => 4,
            Failure::Conflict(_) => 6,
            #[cfg(feature = "server")]
            Failure::Unhealthy => 8,
            Failure::SavedLocally => 9,
            Failure::Interrupted => INTERRUPTED,
        }
    }

    /// Returns the text for stderr: the error, its reason, the invalid fields and the fix. It is empty if the
    /// failure has already been reported.
    pub(crate) fn message(&self) -> String {
        match self {
            Failure::Failed(error) => format!("error: {}\n", with_causes(error)),
            Failure::Usage(invalid) => format_field_errors("error: invalid arguments", invalid),
            Failure::Cluster(error) => format_client_error(error),
            Failure::NotFound(text) | Failure::StillPending(text) | Failure::Conflict(text) => {
                format!("error: {text}\n")
            }
            #[cfg(feature = "server")]
            Failure::Unhealthy => String::new(),
            Failure::Unsuccessful | Failure::SavedLocally | Failure::Interrupted => String::new(),
        }
    }
}

fn format_field_errors(title: &str, invalid: &[FieldError]) -> String {
    let mut text = format!("{title}\n");
    for violation in invalid {
        // The field may be a cluster limit, which has another name in text for people.
        let field = limit_display_name(&violation.field);
        writeln!(text, "  {field}: {}", violation.problem).expect("writing to a String cannot fail");
    }
    text
}

fn format_client_error(error: &ClientError) -> String {
    let (title, rpc_error) = match error {
        ClientError::Refused(rpc_error) => ("request rejected", rpc_error),
        ClientError::NotDone(rpc_error) => ("request not applied", rpc_error),
        ClientError::Unknown(rpc_error) => ("request outcome unknown", rpc_error),
        ClientError::Wrong(invalid) => {
            return format_field_errors("error: invalid arguments", std::slice::from_ref(invalid));
        }
        ClientError::FailStore(_) | ClientError::Unsuccessful { .. } | ClientError::Undecodable { .. } => {
            return format!("error: {error}\n");
        }
    };
    let mut text = match rpc_error.invalid().is_empty() {
        true => format!("error: {title}: {} [{}]\n", rpc_error.message, rpc_error.reason),
        false => {
            format_field_errors(&format!("error: {title} [{}]", rpc_error.reason), &rpc_error.violations)
        }
    };
    // The general fix is a token with more rights, which does not make its holder an approver.
    let needs_approver =
        matches!(rpc_error.reason, Reason::PermissionDenied) && rpc_error.message.contains(APPROVER_REFUSAL);
    if !needs_approver {
        writeln!(text, "  {}", rpc_error.reason.fix()).expect("writing to a String cannot fail");
    }
    text
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Cluster(error)
    }
}

/// Formats an error chain without repeating a cause that the previous error already includes in its message.
fn with_causes(error: &anyhow::Error) -> String {
    let causes = error.chain().map(ToString::to_string);
    let text =
        causes.reduce(|text, cause| if text.ends_with(&cause) { text } else { format!("{text}: {cause}") });
    text.unwrap_or_default()
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Failure {
        Failure::Failed(error)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Failed(error.into())
    }
}

impl From<FieldError> for Failure {
    fn from(invalid: FieldError) -> Failure {
        Failure::Usage(vec![invalid])
    }
}

#[cfg(test)]
mod tests {
    use raftsman_protocol::RpcError;

    use super::*;

    fn rejection(reason: Reason) -> Failure {
        ClientError::Refused(RpcError::not_applied(reason, "no")).into()
    }

    #[test]
    fn cause_included_in_a_message_is_not_repeated() {
        #[derive(Debug, thiserror::Error)]
        #[error("it cannot be read: {0}")]
        struct Unread(#[from] io::Error);
        let error = anyhow::Error::from(Unread(io::Error::other("no such file"))).context("x cannot be used");
        assert_eq!(with_causes(&error), "x cannot be used: it cannot be read: no such file");
        let error = anyhow::Error::from(io::Error::other("no such file")).context("x");
        assert_eq!(with_causes(&error), "x: no such file");
    }

    #[test]
    fn each_kind_of_failure_has_its_exit_code() {
        let io = io::Error::other("disk on fire");
        let codes = [
            (Failure::from(io), 1),
            (Failure::usage("--every", "is 0"), 2),
            (rejection(Reason::InvalidArgument), 2),
            (rejection(Reason::JobNotFound), 3),
            (Failure::NotFound("no such run".into()), 3),
            (rejection(Reason::NoJobTracker), 4),
            (rejection(Reason::NoLeader), 4),
            (rejection(Reason::DeadlineExceeded), 4),
            (Failure::StillPending("job 42.0 is still running".into()), 4),
            (rejection(Reason::JobExists), 6),
            (Failure::Conflict("it has ended".into()), 6),
            (Failure::Unsuccessful, 7),
            (Failure::SavedLocally, 9),
            (Failure::Interrupted, 130),
        ];
        for (failure, code) in codes {
            assert_eq!(failure.exit_code(), code, "{failure:?}");
        }
    }

    #[test]
    fn every_reason_has_a_documented_exit_code() {
        for reason in Reason::ALL {
            assert!((1..=8).contains(&reason.exit_code()), "{reason}");
        }
    }

    #[test]
    fn message_includes_reason_fields_and_fix() {
        let invalid = vec![
            FieldError::new("cron.expression", "has 3 fields; give 5 to 7"),
            FieldError::new("cron.time_zone", "is \"Mars\"; give an IANA zone"),
        ];
        let rejected = Failure::from(ClientError::Refused(RpcError::invalid_fields(invalid)));
        let unknown = RpcError::unknown(Reason::OutcomeUnknown, "the leader changed");
        let text = rejected.message()
            + &Failure::from(ClientError::Unknown(unknown)).message()
            + &Failure::usage("--count", "is given without --every").message();
        expect_test::expect![[r#"
            error: request rejected [INVALID_ARGUMENT]
              cron.expression: has 3 fields; give 5 to 7
              cron.time_zone: is "Mars"; give an IANA zone
              Correct the listed fields and send the request again.
            error: request outcome unknown: the leader changed [OUTCOME_UNKNOWN]
              Retry with the same request id or sequence number. The command is then applied only once.
            error: invalid arguments
              --count: is given without --every
        "#]]
        .assert_eq(&text);
    }

    #[test]
    fn approver_refusal_does_not_suggest_another_token() {
        let fix = Reason::PermissionDenied.fix();
        let problem = "the caller is bob, but only the approvers of step review (ann) may change it";
        let error = RpcError::not_applied(Reason::PermissionDenied, problem);
        let text = Failure::from(ClientError::Refused(error)).message();
        assert!(text.contains(problem) && !text.contains(fix), "{text}");
        assert!(rejection(Reason::PermissionDenied).message().contains(fix));
    }

    #[test]
    fn broken_pipe_is_recognized() {
        let broken: Failure = io::Error::from(io::ErrorKind::BrokenPipe).into();
        let other: Failure = io::Error::from(io::ErrorKind::NotFound).into();
        assert!(broken.is_broken_pipe() && !other.is_broken_pipe());
    }
}
