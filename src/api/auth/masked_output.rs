//! Masks secret params and API tokens in the log lines, errors and results that TaskTrackers report, before they enter the Raft log.
//!
//! The errors and warnings of a job with a secret payload keep only the origin of each URL, because HTTP clients quote it.
//! The result of a success is data for its consumers. If it is masked, it gets a marker, by which they reject it.

use std::sync::Arc;

use raftsman_domain::{
    Action, BizLogLevel, ErrorOrigin, ExecutionId, JobSpec, Outcome, RunId, SecretMask,
    redact_tokens_in_output,
};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::progress::MESSAGE_BYTES_MAX;
use raftsman_jobtracker::session_messages::{ExecutionResult, LogLines};
use raftsman_protocol::truncate_utf8;
use raftsman_state_machine::{BaseError, ReadRows, Tables};

const WITHHELD: &str = "[withheld, because the JobTracker could not read the job's secret params]";

type SpecLookup = Result<Option<Arc<JobSpec>>, BaseError>;
type MaskLookup = Result<Option<SecretMask>, BaseError>;

pub(crate) fn mask_lines(tracker: &JobTracker, batches: &mut [LogLines]) {
    let specs = specs_of(tracker, batches.iter().map(|batch| (batch.execution, None)));
    for (batch, spec) in batches.iter_mut().zip(specs) {
        let (has_secret_payload, mask) = (has_secret_payload(&spec), mask_of(spec));
        for line in &mut batch.lines {
            apply(&mask, &mut line.text);
            if has_secret_payload && matches!(line.level, BizLogLevel::Warn | BizLogLevel::Error) {
                line.text = with_origins_only(&line.text);
            }
        }
    }
}

/// Returns a progress message as readers may see it. It is masked before it is cut, so that no part of a secret remains.
pub(crate) fn masked_progress(tracker: &JobTracker, execution: ExecutionId, mut message: String) -> String {
    if !message.is_empty() {
        apply(&mask_of(tracker.read(|machine| spec_of(machine.tables(), execution, None))), &mut message);
    }
    truncate_utf8(message, MESSAGE_BYTES_MAX as usize)
}

/// A plain success reads no row if `may_have_secrets` is false for its execution.
pub(crate) fn mask_results(
    tracker: &JobTracker,
    results: &mut [ExecutionResult],
    may_have_secrets: impl Fn(ExecutionId) -> bool,
) {
    let has_failed = |outcome: &Outcome| outcome.action != Action::ExecuteSuccess;
    let needs_mask = |ExecutionResult { execution, outcome, .. }: &ExecutionResult| {
        has_failed(outcome)
            || !outcome.error.is_empty()
            || !outcome.result.is_empty() && may_have_secrets(*execution)
    };
    let results: Vec<_> = results.iter_mut().filter(|result| needs_mask(result)).collect();
    if results.is_empty() {
        return;
    }
    let specs = specs_of(tracker, results.iter().map(|result| (result.execution, result.run)));
    for (result, spec) in results.into_iter().zip(specs) {
        let ExecutionResult { outcome, error_origin, .. } = result;
        let (has_secret_payload, mask) = (has_secret_payload(&spec), mask_of(spec));
        apply(&mask, &mut outcome.error);
        if has_secret_payload {
            outcome.error = with_origins_only(&outcome.error);
        }
        if let Some(ErrorOrigin { type_name, file, function, .. }) = error_origin.as_deref_mut() {
            for text in [type_name, file, function] {
                apply(&mask, text);
                *text = truncate_utf8(std::mem::take(text), ErrorOrigin::BYTES_MAX);
            }
        }
        let Some(mask) = mask.transpose() else { continue };
        let masked = mask.map_or(WITHHELD.into(), |mask| mask.overwritten(&outcome.result));
        if has_failed(outcome) {
            outcome.result = masked.into();
        } else if masked != outcome.result {
            outcome.result = Outcome::mark_as_masked(masked);
        }
    }
}

fn apply(mask: &MaskLookup, text: &mut String) {
    match mask {
        Ok(None) => {}
        Ok(Some(mask)) => mask.apply(text),
        Err(_) => WITHHELD.clone_into(text),
    }
    // Jobs inherit their TaskTracker's token, and any viewer can read their logs.
    redact_tokens_in_output(text);
}

/// Removes the user, the path and the query of each URL that has a host. The `file:///` of a stack frame has none.
fn with_origins_only(text: &str) -> String {
    let mut parts = text.split("://");
    let mut shown = parts.next().unwrap_or_default().to_owned();
    // A URL may contain another one, as in a redirect.
    let mut is_in_url = false;
    for part in parts {
        let end = part.find(|c: char| c.is_whitespace() || "\"'`<>".contains(c));
        let url = end.map_or(part, |end| &part[..end]).trim_end_matches(['.', ',', ';', ':', ')']);
        let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
        if !is_in_url {
            shown += "://";
            if authority.is_empty() {
                shown += part;
                continue;
            }
            shown += authority.rsplit('@').next().unwrap_or_default();
        }
        shown += &part[url.len()..];
        is_in_url = end.is_none();
    }
    shown
}

fn has_secret_payload(spec: &SpecLookup) -> bool {
    matches!(spec, Ok(Some(spec)) if spec.extension.secret_payload)
}

fn mask_of(spec: SpecLookup) -> MaskLookup {
    Ok(spec?.filter(|spec| !spec.secret_params.is_empty()).map(|spec| SecretMask::of(&spec.secret_params)))
}

fn specs_of(
    tracker: &JobTracker,
    executions: impl Iterator<Item = (ExecutionId, Option<RunId>)>,
) -> Vec<SpecLookup> {
    tracker.read(|machine| {
        executions.map(|(execution, run)| spec_of(machine.tables(), execution, run)).collect()
    })
}

/// Returns the revision that the execution received, so a secret that was rotated since is still masked. A stale result
/// reaches only the Raft log, and is masked with the newest revision of the job that it names.
fn spec_of(tables: &Tables, execution: ExecutionId, named: Option<RunId>) -> SpecLookup {
    match (tables.indexes().execution(execution), named) {
        (Some((run, _)), _) => {
            tables.active_run(run)?.map_or(Ok(None), |active| tables.spec_of(run, &active))
        }
        (None, Some(run)) => Ok(tables.job(run.job)?.map(|row| Arc::clone(&row.spec))),
        (None, None) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_reduced_to_its_origin() {
        for (error, expected) in [
            ("503 for url: https://chat.example/hooks/k7Q?x=1", "503 for url: https://chat.example"),
            ("'http://ann:pw@[::1]:80/a' and (ws://b?key=k).\nnext", "'http://[::1]:80' and (ws://b).\nnext"),
            ("https://a.example/k7Q?to=https://b.example/k8Q failed", "https://a.example failed"),
            ("at send (file:///app/mail.js:3:7), 订 ://", "at send (file:///app/mail.js:3:7), 订 ://"),
        ] {
            assert_eq!(with_origins_only(error), expected);
        }
    }

    #[test]
    fn token_is_masked_in_a_job_without_secret_params() {
        let mut line = "RAFTSMAN_TOKEN=rft_k3x9q2ab_0123456789abcdef".to_owned();
        apply(&Ok(None), &mut line);
        assert_eq!(line, "RAFTSMAN_TOKEN=rft_k3x9q2ab_***");
    }
}
