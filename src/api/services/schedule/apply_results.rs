//! Converts the results of an apply to their wire form, and keeps the response within the message size limit.

use prost::Message as _;
use raftsman_domain::FieldError;
use raftsman_protocol::{Reason, RpcError, pb, truncate_utf8};
use raftsman_state_machine::schema::job_set::{AppliedJob, ApplyOutcome, ApplyRefusal};

/// The maximum size of all results. By default, gRPC clients accept responses of up to 4 MiB.
const RESULTS_BYTES_MAX: usize = 3 << 20;
/// The length to which values are shortened in a result that is too large.
const SHORT_VALUE_BYTES: usize = 64;
/// The length to which the message of a refusal is shortened in a result that is too large.
const SHORT_MESSAGE_BYTES: usize = 512;

pub(super) fn result(task: Option<pb::TaskKey>, applied: &AppliedJob) -> pb::ApplyResult {
    let outcome = match &applied.outcome {
        ApplyOutcome::Created => pb::ApplyOutcome::Created,
        ApplyOutcome::Updated => pb::ApplyOutcome::Updated,
        ApplyOutcome::Unchanged => pb::ApplyOutcome::Unchanged,
        ApplyOutcome::Ended => pb::ApplyOutcome::Ended,
        ApplyOutcome::Refused(refusal) => return refused(task, refusal_error(refusal)),
    };
    pb::ApplyResult {
        task,
        outcome: outcome.into(),
        job_id: applied.job.map(|job| job.to_string()).unwrap_or_default(),
        revision: applied.revision.into(),
        suspended: applied.suspended,
        joined: applied.joined,
        ..pb::ApplyResult::default()
    }
}

pub(super) fn refused(task: Option<pb::TaskKey>, error: RpcError) -> pb::ApplyResult {
    let (outcome, refusal) = (pb::ApplyOutcome::Refused.into(), Some(error.into_refusal()));
    pb::ApplyResult { task, outcome, refusal, ..pb::ApplyResult::default() }
}

fn refusal_error(refusal: &ApplyRefusal) -> RpcError {
    let conflict = |text: &str| RpcError::not_applied(Reason::JobExists, text);
    let invalid = |field: &'static str, problem: String| {
        RpcError::invalid_fields(vec![FieldError::new(field, problem)])
    };
    match refusal {
        ApplyRefusal::OtherSet(set) => conflict(&format!(
            "the job belongs to job set {set}; apply with take_over (`--take-over`) to move it with its history, or prune it from that set"
        )),
        ApplyRefusal::MissingSecret(name) => {
            invalid("secret_params", format!("{name:.64} has no stored value to keep; give it a value"))
        }
        ApplyRefusal::TypeChangeWhileBusy => conflict(
            "the job's type cannot change while a run is due, executing or waiting for a retry; apply again \
             when the run has finished",
        ),
        ApplyRefusal::BeingCancelled => {
            conflict("the job is being cancelled; apply again when its last run has finished")
        }
        ApplyRefusal::Invalid(problem) => invalid("job", problem.clone()),
    }
}

/// Shortens one of `count` results to its share of the response. The least important details go first.
pub(super) fn fit(result: &mut pb::ApplyResult, count: usize) {
    let is_too_large = |result: &pb::ApplyResult| result.encoded_len() > RESULTS_BYTES_MAX / count;
    if !is_too_large(result) {
        return;
    }
    result.manual_revisions.iter_mut().for_each(|revision| revision.changes.clear());
    if is_too_large(result) {
        result.manual_revisions.truncate(1);
        for value in result.changes.iter_mut().flat_map(|change| [&mut change.before, &mut change.after]) {
            *value = truncate_utf8(std::mem::take(value), SHORT_VALUE_BYTES);
        }
        if let Some(refusal) = &mut result.refusal {
            refusal.message = truncate_utf8(std::mem::take(&mut refusal.message), SHORT_MESSAGE_BYTES);
        }
    }
    while is_too_large(result) {
        let was_shortened = result.changes.pop().is_some()
            || result.refusal.as_mut().is_some_and(|refusal| refusal.violations.pop().is_some())
            || result.warnings.pop().is_some();
        if !was_shortened {
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_shortened_only_if_it_exceeds_its_share() {
        let change =
            pb::FieldChange { field: "payload".into(), before: "a".repeat(1024), after: "b".repeat(1024) };
        let revision = pb::Revision { changes: vec![change.clone(); 4], ..pb::Revision::default() };
        let full = pb::ApplyResult {
            changes: vec![change; 64],
            manual_revisions: vec![revision; 20],
            ..pb::ApplyResult::default()
        };
        let mut result = full.clone();
        fit(&mut result, 1);
        assert_eq!(result, full);
        fit(&mut result, 1000);
        assert!(result.encoded_len() * 1000 <= RESULTS_BYTES_MAX);
        assert!(!result.changes.is_empty() && !result.manual_revisions.is_empty());
    }
}
