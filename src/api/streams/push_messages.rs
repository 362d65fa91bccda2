//! Converts dispatched executions into `Push` messages that stay within the default size limit of gRPC
//! clients.

use std::collections::BTreeMap;

use prost::encoding::message::encoded_len;
use raftsman_domain::JobSpec;
use raftsman_domain::http_request::{HTTP_KIND, request_of};
use raftsman_protocol::{duration, pb, timestamp};
use raftsman_state_machine::schema::reply::Push;

/// The maximum size of the jobs in one `Push`: half of the default limit of gRPC clients. One job always
/// fits, because its payload is at most 1 MiB.
const PUSH_BYTES_MAX: usize = 2 << 20;

/// Packs the executions, in order, into as few messages as possible.
pub(crate) fn pack_messages(pushes: Vec<Push>, term: u64) -> Vec<pb::Push> {
    let mut messages = vec![pb::Push { jobs: Vec::with_capacity(pushes.len()) }];
    let mut bytes = 0;
    for job in pushes.into_iter().map(|push| job_push(push, term)) {
        let size = encoded_len(1, &job);
        if bytes > 0 && bytes + size > PUSH_BYTES_MAX {
            messages.push(pb::Push::default());
            bytes = 0;
        }
        bytes += size;
        messages.last_mut().expect("the list starts with one message").jobs.push(job);
    }
    messages
}

fn job_push(push: Push, term: u64) -> pb::JobPush {
    let spec = &push.spec;
    // This is the only place where secret params are sent out.
    let mut params = spec.params.clone();
    params.extend(secrets_to_send(spec));
    let retries_max = if spec.extension.at_most_once { 0 } else { spec.retry.retries_max };
    pb::JobPush {
        execution: push.execution.as_u64(),
        execution_id: push.execution.to_string(),
        run_id: push.run.to_string(),
        job_id: push.run.job.to_string(),
        task_id: spec.task_id.to_string(),
        node_group: spec.node_group.to_string(),
        kind: spec.kind.to_string(),
        content_type: spec.content_type.to_string(),
        payload: spec.payload.clone(),
        params,
        attempt: push.attempt,
        retries: push.retries,
        reclaims: push.reclaims,
        planned_time: Some(timestamp(push.planned)),
        due_time: Some(timestamp(push.due)),
        start_at: None,
        run_timeout: spec.run_timeout.map(duration),
        deadline: push.start_by.map(timestamp),
        term,
        trace: spec.trace.clone().map(Into::into),
        parent: spec.extension.parent.as_deref().map(pb::Parent::from),
        has_checkpoints: push.has_checkpoints.then_some(true),
        checkpoint_scope: push.checkpoint_scope,
        repeated_count: push.repeated_count,
        at_most_once: Some(spec.extension.at_most_once),
        secret_payload: spec.extension.secret_payload.then_some(true),
        retry_backoff: (spec.kind.as_str() == HTTP_KIND)
            .then(|| duration(spec.retry.delay(push.run, push.retries + 1))),
        retries_left: Some(retries_max.saturating_sub(push.retries)),
        failure: spec.extension.failure.as_deref().map(pb::RunFailure::from),
    }
}

/// A request gets only the secrets that it names as such. Its TaskTracker cannot tell secret params from others, so it
/// would not mask one that a header names as a plain param.
fn secrets_to_send(spec: &JobSpec) -> BTreeMap<String, String> {
    let mut secrets = spec.secret_params.reveal().clone();
    if !secrets.is_empty()
        && let Some(request) = request_of(spec.kind.as_str(), &spec.payload)
    {
        secrets.retain(|name, _| request.secret_names().any(|named| named == name));
    }
    secrets
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use prost::Message as _;
    use raftsman_domain::limits::PAYLOAD_BYTES_MAX;
    use raftsman_domain::{ExecutionId, JobSpec, Kind, NodeGroup, RunId, TaskId, Timestamp};

    use super::*;

    fn push(number: u64, payload_bytes: usize) -> Push {
        let names = (NodeGroup::new("trade").unwrap(), TaskId::new("t1").unwrap(), Kind::new("k").unwrap());
        let payload = Bytes::from(vec![7; payload_bytes]);
        Push {
            execution: ExecutionId::from_u64(number),
            run: RunId::default(),
            spec: Arc::new(JobSpec { payload, ..JobSpec::new(names.0, names.1, names.2) }),
            planned: Timestamp::from_millis(1_000),
            due: Timestamp::from_millis(1_000),
            start_by: Some(Timestamp::from_millis(61_000)),
            attempt: 1,
            retries: 0,
            reclaims: 0,
            has_checkpoints: false,
            checkpoint_scope: None,
            repeated_count: None,
        }
    }

    /// Returns the number of jobs in each message, and asserts that every message is within the size limit.
    fn split(pushes: Vec<Push>) -> Vec<usize> {
        let count = pushes.len() as u64;
        let messages = pack_messages(pushes, 3);
        assert!(messages.iter().all(|message| message.encoded_len() <= PUSH_BYTES_MAX));
        let pushed = messages.iter().flat_map(|message| &message.jobs).map(|job| job.execution);
        assert!(pushed.eq(1..=count), "every job is pushed once, in order");
        messages.iter().map(|message| message.jobs.len()).collect()
    }

    #[test]
    fn request_gets_only_the_secrets_that_it_names() {
        let sent = |kind: &str| {
            let secrets = ["token", "other"].map(|name| (name.to_owned(), "value".to_owned()));
            let spec = JobSpec {
                kind: Kind::new(kind).unwrap(),
                payload: r#"{"url":"http://localhost/","bearer_token":{"secret":"token"}}"#.into(),
                secret_params: raftsman_domain::SecretParams::new(secrets.into()),
                ..JobSpec::clone(&push(1, 0).spec)
            };
            secrets_to_send(&spec).into_keys().collect::<Vec<_>>()
        };
        assert_eq!(sent("raftsman.http"), ["token"]);
        assert_eq!(sent("k"), ["other", "token"]);
    }

    #[test]
    fn request_gets_the_backoff_of_its_next_retry() {
        let backoff = |payload: &'static str| {
            let mut push = Push { retries: 2, ..push(1, 0) };
            let spec = Arc::make_mut(&mut push.spec);
            (spec.kind, spec.payload) = (Kind::new("raftsman.http").unwrap(), payload.into());
            spec.retry.backoff = raftsman_domain::Backoff::Fixed(raftsman_domain::Millis::from_secs(7));
            job_push(push, 3).retry_backoff.map(|backoff| backoff.seconds)
        };
        assert_eq!(backoff(r#"{"url":"http://localhost/","retry_statuses":[404]}"#), Some(7));
        assert_eq!(backoff(r#"{"url":"http://localhost/"}"#), Some(7));
        assert_eq!(job_push(push(1, 0), 3).retry_backoff, None);
    }

    #[test]
    fn push_counts_the_retries_that_remain() {
        let left = |retries, at_most_once| {
            let mut push = Push { retries, reclaims: 1, ..push(1, 0) };
            let spec = Arc::make_mut(&mut push.spec);
            (spec.retry.retries_max, spec.extension.at_most_once) = (2, at_most_once);
            job_push(push, 3).retries_left
        };
        assert_eq!([0, 1, 2, 3].map(|retries| left(retries, false)), [2, 1, 0, 0].map(Some));
        assert_eq!(left(0, true), Some(0));
    }

    #[test]
    fn push_carries_the_start_deadline() {
        assert_eq!(job_push(push(1, 0), 3).deadline, Some(timestamp(Timestamp::from_millis(61_000))));
    }

    #[test]
    fn push_carries_the_at_most_once_option_even_if_it_is_off() {
        for option in [false, true] {
            let mut push = push(1, 0);
            Arc::make_mut(&mut push.spec).extension.at_most_once = option;
            assert_eq!(job_push(push, 3).at_most_once, Some(option));
        }
    }

    #[test]
    fn large_jobs_are_split_and_small_jobs_share_a_message() {
        assert_eq!(split((1..=8).map(|n| push(n, PAYLOAD_BYTES_MAX)).collect()), [1; 8]);
        assert_eq!(split((1..=9).map(|n| push(n, 500_000)).collect()), [4, 4, 1]);
        assert_eq!(split((1..=1000).map(|n| push(n, 100)).collect()), [1000]);
        assert_eq!(split(vec![]), [0]);
    }
}
