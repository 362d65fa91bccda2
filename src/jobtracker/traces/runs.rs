//! Converts a finished run to spans: one from its due time to its end, with a child span for each execution.
//!
//! The run of a one-off job is part of its submitter's trace. The runs of a periodic job would extend that
//! trace for years, so each is a separate trace with a link to the submission. The span of a child is below
//! that of its workflow's run, in the trace of the root.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::trace::{Link, SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};

use raftsman_domain::{Action, JobSpec, RunId, Schedule, Timestamp};
use raftsman_state_machine::schema::row::{Attempt, AttemptEnd, FinalState, HistoryRow};
use raftsman_state_machine::{BaseError, ReadRows, Rows, RunState};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// A parsed W3C `traceparent` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    pub trace: [u8; 16],
    pub span: [u8; 8],
    pub sampled: bool,
}

impl TraceParent {
    /// Parses a `traceparent` of the current or a later version. Returns `None` if it is invalid.
    pub fn parse(text: &str) -> Option<TraceParent> {
        let mut parts = text.split('-');
        let [version, trace, span, flags] = std::array::from_fn(|_| parts.next().unwrap_or_default());
        let later = parts.next().is_some();
        let [version, flags] = [bytes::<1>(version)?[0], bytes::<1>(flags)?[0]];
        let parent = TraceParent { trace: bytes(trace)?, span: bytes(span)?, sampled: flags & 1 == 1 };
        let is_valid =
            version != 0xff && (version > 0 || !later) && parent.trace != [0; 16] && parent.span != [0; 8];
        is_valid.then_some(parent)
    }
}

/// Parses exactly `N` bytes from lower-case hexadecimal digits.
fn bytes<const N: usize>(text: &str) -> Option<[u8; N]> {
    let is_hex = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if text.len() != 2 * N || !text.bytes().all(is_hex) {
        return None;
    }
    let mut read = [0; N];
    for (byte, digits) in read.iter_mut().zip(text.as_bytes().chunks(2)) {
        *byte = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    }
    Some(read)
}

/// Returns the spans of a run. The list is empty unless the run has ended and its submitter's trace is
/// sampled.
pub(super) fn spans(rows: &Rows<'_>, run: RunId) -> Result<Vec<SpanData>, BaseError> {
    let Some(job) = rows.job(run.job)? else { return Ok(Vec::new()) };
    let parent = job.spec.trace.as_ref().and_then(|trace| TraceParent::parse(&trace.traceparent));
    let Some(parent) = parent.filter(|parent| parent.sampled) else { return Ok(Vec::new()) };
    let Some(row) = ended_row(rows, run)? else { return Ok(Vec::new()) };
    let root = job.spec.extension.parent.as_ref().map_or(run, |parent| parent.root);
    let root_job = if root == run { Some(Arc::clone(&job)) } else { rows.job(root.job)? };
    let trace = if root_job.is_some_and(|job| is_periodic(&job.spec)) {
        xxh3_128(&[&parent.trace[..], root.to_string().as_bytes()].concat()).to_be_bytes()
    } else {
        parent.trace
    };
    Ok(of_run(run, &job.spec, &row, (parent, trace)))
}

/// Returns these runs and the workflows that ended together with one of them, each once.
pub(super) fn with_ended_ancestors(rows: &Rows<'_>, runs: &[RunId]) -> Result<Vec<RunId>, BaseError> {
    let mut all: BTreeSet<RunId> = runs.iter().copied().collect();
    let mut unvisited = runs.to_vec();
    while let Some(run) = unvisited.pop() {
        let job = rows.job(run.job)?;
        let Some(parent) = job.and_then(|job| job.spec.extension.parent.as_ref().map(|parent| parent.run))
        else {
            continue;
        };
        if let Some((child, workflow)) = ended_row(rows, run)?.zip(ended_row(rows, parent)?)
            && child.ended == workflow.ended
            && all.insert(parent)
        {
            unvisited.push(parent);
        }
    }
    Ok(all.into_iter().collect())
}

fn ended_row(rows: &Rows<'_>, run: RunId) -> Result<Option<Arc<HistoryRow>>, BaseError> {
    Ok(match rows.run(run)?.map(|run| run.state) {
        Some(RunState::Ended(row)) => Some(row),
        Some(RunState::Active(_)) | None => None,
    })
}

fn is_periodic(spec: &JobSpec) -> bool {
    matches!(spec.schedule, Schedule::Cron(_) | Schedule::Repeat(_))
}

fn of_run(
    run: RunId,
    spec: &JobSpec,
    row: &HistoryRow,
    (submit, trace): (TraceParent, [u8; 16]),
) -> Vec<SpanData> {
    let mut links = SpanLinks::default();
    let parent_span_id = match &spec.extension.parent {
        Some(parent) => span_id(&parent.run.to_string()),
        None if is_periodic(spec) => {
            links.links.push(Link::with_context(context(submit.trace, SpanId::from_bytes(submit.span))));
            SpanId::INVALID
        }
        None => SpanId::from_bytes(submit.span),
    };
    let common = [
        KeyValue::new("messaging.system", "raftsman"),
        KeyValue::new("messaging.destination.name", spec.node_group.to_string()),
        KeyValue::new("messaging.message.id", run.to_string()),
        KeyValue::new("raftsman.job_id", run.job.to_string()),
        KeyValue::new("raftsman.task_id", spec.task_id.to_string()),
        KeyValue::new("raftsman.kind", spec.kind.to_string()),
    ];
    let id = span_id(&run.to_string());
    let run_span = SpanData {
        span_context: context(trace, id),
        parent_span_id,
        parent_span_is_remote: spec.extension.parent.is_none() && !is_periodic(spec),
        span_kind: SpanKind::Consumer,
        name: format!("run {}", spec.kind).into(),
        start_time: system_time(row.due),
        end_time: system_time(row.ended.max(row.due)),
        attributes: [&common[..], &[KeyValue::new("raftsman.executions", i64::from(row.executions))]]
            .concat(),
        dropped_attributes_count: 0,
        events: SpanEvents::default(),
        links,
        status: if row.final_state == FinalState::Succeeded {
            Status::Unset
        } else {
            Status::error(row.error.clone())
        },
        instrumentation_scope: InstrumentationScope::builder("raftsman").build(),
    };
    let execution = |attempt: &Attempt| SpanData {
        span_context: context(trace, span_id(&format!("execution {}", attempt.execution))),
        parent_span_id: id,
        parent_span_is_remote: false,
        span_kind: SpanKind::Internal,
        name: format!("execute {}", spec.kind).into(),
        start_time: system_time(attempt.started),
        end_time: system_time(attempt.ended.max(attempt.started)),
        attributes: [&common[..], &[KeyValue::new("raftsman.tasktracker", attempt.tracker.to_string())]]
            .concat(),
        links: SpanLinks::default(),
        status: match attempt.end {
            AttemptEnd::Completed(Action::ExecuteSuccess) => Status::Unset,
            _ => Status::error(attempt.error.clone()),
        },
        ..run_span.clone()
    };
    std::iter::once(run_span.clone()).chain(row.attempts.iter().map(execution)).collect()
}

/// Derives a span id deterministically, so that every node computes the same one.
fn span_id(of: &str) -> SpanId {
    SpanId::from_bytes(xxh3_64(of.as_bytes()).max(1).to_be_bytes())
}

fn context(trace: [u8; 16], span: SpanId) -> SpanContext {
    SpanContext::new(TraceId::from_bytes(trace), span, TraceFlags::SAMPLED, false, TraceState::NONE)
}

fn system_time(at: Timestamp) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(at.as_millis())
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{
        Kind, Millis, NodeGroup, RepeatSchedule, Step, StepName, TaskId, TraceContext, Workflow,
    };
    use raftsman_state_machine::fixture::Fixture;
    use raftsman_state_machine::schema::command::{RequestKey, Submit};
    use raftsman_state_machine::{Command, Effect, LogEntry};

    use super::*;

    /// Runs a traced workflow whose only step waits for a second. Returns the runs that ended: the child and the root.
    fn run_workflow(schedule: Schedule) -> (Fixture, [RunId; 2]) {
        let (group, task) = (NodeGroup::new("trade").unwrap(), TaskId::new("flow").unwrap());
        let mut spec = JobSpec { schedule, ..JobSpec::new(group, task, Kind::new("workflow").unwrap()) };
        let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01".into();
        spec.trace = Some(TraceContext { traceparent, tracestate: String::new() });
        let wait = Step { delay: Some(Millis::from_secs(1)), ..Step::new(StepName::new("wait").unwrap()) };
        spec.extension.workflow = Some(Arc::new(Workflow { steps: vec![wait], ..Workflow::default() }));
        let submit = Submit::new(RequestKey::None, vec![Arc::new(spec)]);
        let mut fixture = Fixture::new();
        let mut ended = Vec::new();
        for (second, command) in
            (2..).zip([Command::Submit(submit)].into_iter().chain(vec![Command::Tick; 4]))
        {
            let entry = LogEntry::new(Timestamp::from_millis(second * 1000), [command]);
            for effect in fixture.apply(entry).effects {
                if let Effect::Finished(run) = effect
                    && !run.is_whole()
                {
                    ended.push(run);
                }
            }
        }
        (fixture, ended.try_into().unwrap())
    }

    #[test]
    fn span_of_a_child_is_below_that_of_its_workflow() {
        let first = Some(Timestamp::from_millis(3000));
        let hourly =
            Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(3600), count: None, first });
        for (schedule, joins_submit) in [(Schedule::RealTime, true), (hourly, false)] {
            let (fixture, runs) = run_workflow(schedule);
            let [child, root] = runs.map(|run| spans(fixture.machine.tables(), run).unwrap().remove(0));
            let trace = root.span_context.trace_id();
            assert_eq!(
                (child.span_context.trace_id(), child.parent_span_id),
                (trace, root.span_context.span_id())
            );
            assert_eq!(trace.to_bytes().starts_with(&[0x4b, 0xf9, 0x2f]), joins_submit);
            assert_eq!(root.links.is_empty(), joins_submit);
        }
    }

    #[test]
    fn end_of_a_workflow_is_found_from_its_last_child() {
        let (fixture, [child, root]) = run_workflow(Schedule::RealTime);
        assert_eq!(with_ended_ancestors(fixture.machine.tables(), &[child]).unwrap(), [root, child]);
    }

    #[test]
    fn traceparent_is_parsed_per_w3c_spec() {
        let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
        let read = |rest: &str| TraceParent::parse(&format!("{}-{trace}-{}", &rest[..2], &rest[3..]));
        let parent = read("00-00f067aa0ba902b7-01").expect("the example from the specification is valid");
        assert_eq!((parent.trace[0], parent.span[7], parent.sampled), (0x4b, 0xb7, true));
        assert!(!read("00-00f067aa0ba902b7-00").expect("the header is valid").sampled);
        assert!(read("cc-00f067aa0ba902b7-01-what-the-future-brings").is_some());
        for wrong in [
            "ff-00f067aa0ba902b7-01",
            "00-0000000000000000-01",
            "00-00F067AA0BA902B7-01",
            "00-00f067aa0ba902b7-01-x",
            "00-f0-01",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
        assert_eq!(TraceParent::parse(""), None);
    }
}
