//! Converts a TaskTracker's session messages between their wire form and the leader's types.

use std::collections::BTreeSet;

use raftsman_domain::{
    Action, BizLogLevel, BizLogLine, ErrorOrigin, ExecutionId, FieldError, Identity, Kind, Millis, NodeGroup,
    Route, RunId, Timestamp, TrackerTraits, limits,
};
use raftsman_jobtracker::SessionTimes;
use raftsman_jobtracker::progress::MESSAGE_BYTES_MAX;
use raftsman_jobtracker::session_messages::{
    ExecutionResult, FromTracker, Hello, LogLines, Sample, SessionRejection, ToTracker,
};
use raftsman_protocol::pb::session_request::Message as Request;
use raftsman_protocol::pb::session_response::Message as Response;
use raftsman_protocol::{
    Reason, duration, parse_error_origin, parse_result, pb, read_duration, read_timestamp, truncate_utf8,
};
use raftsman_state_machine::schema::limits::{CAPACITY_MAX, Limits};
use raftsman_state_machine::schema::reply::CompleteReply;
use raftsman_state_machine::schema::stats::{ProcessStats, TrackerStats};

use super::push_messages;

/// The maximum length of a job log line in bytes. A longer line is truncated.
const LINE_BYTES_MAX: usize = 8 << 10;
/// The size up to which a TaskTracker sends log lines in a result. More would delay the result on a slow link. A result with
/// more lines is accepted all the same, because it must not fail on account of them.
const RESULT_LINES_BYTES_MAX: u32 = 16 << 10;

pub(crate) fn hello(hello: pb::Hello) -> Result<Hello, Vec<FieldError>> {
    let mut violations = Vec::new();
    let (group, identity) = (NodeGroup::new(hello.node_group), Identity::new(hello.identity));
    // Without a start number, two processes would look like one and would share executions and fencing
    // tokens.
    violations.extend(missing_start_number(hello.start_number));
    if !(1..=CAPACITY_MAX).contains(&hello.capacity) {
        violations.push(FieldError::new(
            "capacity",
            format!("is {}; must be between 1 and {CAPACITY_MAX}", hello.capacity),
        ));
    }
    violations.extend(Route::check_labels(&hello.labels, Route::OFFERED_LABELS_MAX).err());
    // A token's scope limits `kinds`, so a TaskTracker cannot hide the payloads of others.
    let is_accepted = |kind: &String| hello.kinds.is_empty() || hello.kinds.contains(kind);
    let [secret_kinds, handler_kinds] = [hello.secret_kinds, hello.failure_handler_kinds].map(|declared| {
        let accepted = declared.into_iter().filter(is_accepted).map(Kind::new);
        accepted.filter_map(|kind| kind.map_err(|violation| violations.push(violation)).ok()).collect()
    });
    let kinds: Result<BTreeSet<Kind>, FieldError> = hello.kinds.into_iter().map(Kind::new).collect();
    match (group, identity, kinds) {
        (Ok(node_group), Ok(identity), Ok(kinds)) if violations.is_empty() => Ok(Hello {
            node_group,
            identity,
            start: hello.start_number,
            process: hello.process_number,
            traits: TrackerTraits {
                excludes_commands: hello.excludes_commands,
                fixed_identity: hello.fixed_identity,
                continues_at_most_once: hello.continues_at_most_once,
            },
            capacity: hello.capacity,
            kinds,
            secret_kinds,
            handler_kinds,
            labels: hello.labels,
            running: ids(hello.running),
            unacknowledged: ids(hello.owed),
            draining: hello.draining,
            stream_number: hello.stream_number,
        }),
        (group, identity, kinds) => {
            violations.extend(group.err().into_iter().chain(identity.err()).chain(kinds.err()));
            Err(violations)
        }
    }
}

/// Returns a violation if the start number, the random id of a process incarnation, is missing.
pub(crate) fn missing_start_number(start_number: u64) -> Option<FieldError> {
    let problem = "is 0; generate a random non-zero number when the process starts, and use it until the \
     process exits";
    (start_number == 0).then(|| FieldError::new("start_number", problem))
}

fn ids(ids: Vec<u64>) -> BTreeSet<ExecutionId> {
    ids.into_iter().map(ExecutionId::from_u64).collect()
}

/// Parses a message. Returns `None` for progress, which the leader's loop does not need.
pub(crate) fn from_tracker(message: Request) -> Result<Option<FromTracker>, Vec<FieldError>> {
    Ok(Some(match message {
        Request::Hello(_) => {
            return Err(vec![FieldError::new("hello", "was sent twice; send only one per stream")]);
        }
        Request::Pull(pull) => FromTracker::Accepting(pull.free_slots > 0),
        Request::Completed(mut completed) => FromTracker::Completed {
            lines: completed.results.iter_mut().filter_map(take_lines).collect(),
            results: (0..).zip(completed.results).map(result).collect::<Result<_, _>>()?,
            has_room: completed.free_slots > 0,
        },
        Request::BizLogs(logs) => {
            FromTracker::BizLogs(logs.executions.into_iter().filter_map(lines).collect())
        }
        Request::Heartbeat(heartbeat) => {
            FromTracker::Heartbeat { sequence: heartbeat.sequence, running: ids(heartbeat.running) }
        }
        Request::Returned(returned) => {
            let began = returned.reason() == pb::ReturnReason::Interrupted;
            FromTracker::Returned { executions: ids(returned.executions).into_iter().collect(), began }
        }
        Request::AskAnswer(reply) => {
            let unknown = |standing: &pb::ExecutionStanding| standing.standing() == pb::Standing::Unknown;
            let unknown = reply.executions.into_iter().filter(unknown);
            FromTracker::Unknown(unknown.map(|standing| ExecutionId::from_u64(standing.execution)).collect())
        }
        Request::Leave(leave) if leave.done => {
            FromTracker::Left { highest_started: leave.highest_started.map(ExecutionId::from_u64) }
        }
        Request::Leave(_) => FromTracker::Stopping,
        Request::Resize(pb::Resize { slots }) if (1..=CAPACITY_MAX).contains(&slots) => {
            FromTracker::Resize(slots)
        }
        Request::Resize(pb::Resize { slots }) => {
            let problem = format!("is {slots}; must be between 1 and {CAPACITY_MAX}");
            return Err(vec![FieldError::new("resize.slots", problem)]);
        }
        Request::Samples(reported) => {
            FromTracker::Samples(reported.samples.into_iter().map(sample).collect::<Result<_, _>>()?)
        }
        Request::Progress(_) => return Ok(None),
    }))
}

/// The maximum number of samples in one poll.
pub(crate) const SAMPLES_PER_POLL_MAX: u32 = 100;

fn sample(reported: pb::Sample) -> Result<Sample, Vec<FieldError>> {
    let minute = reported
        .minute
        .ok_or("is missing; give the minute that the sample covers".to_owned())
        .and_then(read_timestamp);
    let minute = minute.map_err(|problem| vec![FieldError::new("samples.minute", problem)])?;
    let to_millis = |to_millis: Option<prost_types::Duration>| {
        to_millis.and_then(|to_millis| read_duration(to_millis).ok()).unwrap_or(Millis::ZERO)
    };
    let stats = TrackerStats {
        exe_success: reported.exe_success,
        exe_failed: reported.exe_failed,
        exe_later: reported.exe_later,
        exe_exception: reported.exe_exception,
        running_time: to_millis(reported.running_time),
        fail_store_bytes: reported.fail_store_bytes,
        running: reported.running,
        slots: reported.slots,
        process: ProcessStats {
            memory_bytes: reported.memory_bytes,
            cpu: to_millis(reported.cpu),
            threads: reported.threads,
            tasks: reported.tasks,
            open_files: reported.open_files,
        },
    };
    Ok(Sample { number: reported.number, minute, stats })
}

fn result((index, mut result): (usize, pb::ExecutionResult)) -> Result<ExecutionResult, Vec<FieldError>> {
    // The run id is used only for the job log, so a result without it is still valid.
    let run: Option<RunId> = result.run_id.parse().ok();
    let read = |at: Option<prost_types::Timestamp>| at.and_then(|at| read_timestamp(at).ok());
    let took = read(result.end_time).zip(read(result.start_time)).map(|(end, start)| end.since(start));
    let (resent, dismissed, origin) = (result.resent, result.dismissed, result.error_origin.take());
    let (execution, outcome) = parse_result(result).map_err(|violations| -> Vec<FieldError> {
        violations
            .into_iter()
            .map(|violations| violations.under(&format!("completed.results[{index}]")))
            .collect()
    })?;
    // Celery reports the exception of a task that must not run again as EXECUTE_LATER.
    let has_failed = outcome.action != Action::ExecuteSuccess;
    let error_origin = if has_failed { origin.and_then(parse_error_origin).map(Box::new) } else { None };
    let dismissed = dismissed && outcome.action == Action::ExecuteFailed;
    Ok(ExecutionResult { execution, run, outcome, error_origin, dismissed, resent, took })
}

fn take_lines(result: &mut pb::ExecutionResult) -> Option<LogLines> {
    lines(pb::ExecutionLines { execution: result.execution, lines: std::mem::take(&mut result.lines) })
}

/// Parses the lines of one execution. Their numbers have no gaps, because a lost line is resent.
fn lines(batch: pb::ExecutionLines) -> Option<LogLines> {
    let first = batch.lines.first()?.number;
    let line = |line: pb::BizLogLine| {
        let level = line.level().to_domain().unwrap_or(BizLogLevel::Info);
        let at = line.time.and_then(|at| read_timestamp(at).ok()).unwrap_or(Timestamp::ZERO);
        BizLogLine { at, level, text: truncate_utf8(line.text, LINE_BYTES_MAX) }
    };
    let lines = batch.lines.into_iter().map(line).collect();
    Some(LogLines { execution: ExecutionId::from_u64(batch.execution), first, lines })
}

/// The parameters that the leader sends to a session.
pub(crate) struct SessionParams {
    pub(crate) times: SessionTimes,
    pub(crate) limits: Limits,
    pub(crate) leader: String,
    pub(crate) cluster_id: String,
}

/// Converts a message to its wire form. The result is a single message, except for a push of large jobs.
pub(crate) fn to_tracker(message: ToTracker, params: &SessionParams) -> Vec<pb::SessionResponse> {
    let message = match message {
        ToTracker::Push { term, pushes } => {
            let messages = push_messages::pack_messages(pushes, term).into_iter().map(Response::Push);
            return messages.map(|message| pb::SessionResponse { message: Some(message) }).collect();
        }
        ToTracker::Welcome { session, term } => Response::Welcome(pb::Welcome {
            session_id: session.to_string(),
            term,
            heartbeat_interval: Some(duration(params.times.heartbeat.into())),
            stop_working_after: Some(duration(params.times.stop_working_after.into())),
            limits: Some(pb::SessionLimits {
                result_bytes_max: u32::try_from(limits::RESULT_BYTES_MAX).expect("64 KiB"),
                error_bytes_max: u32::try_from(limits::ERROR_BYTES_MAX).expect("8 KiB"),
                biz_log_bytes_max: params.limits.biz_log_bytes_max,
                terminate_grace: Some(duration(params.times.terminate_grace.into())),
                error_origin_bytes_max: u32::try_from(ErrorOrigin::BYTES_MAX).expect("256 bytes"),
                samples_per_poll_max: SAMPLES_PER_POLL_MAX,
                result_lines_bytes_max: RESULT_LINES_BYTES_MAX,
                progress_message_bytes_max: MESSAGE_BYTES_MAX,
                leader_level: raftsman_domain::level::NEWEST,
            }),
            leader: params.leader.clone(),
            cluster_id: params.cluster_id.clone(),
        }),
        ToTracker::Rejected(rejected) => Response::Refused(rejection(rejected)),
        ToTracker::HeartbeatAck(sequence) => Response::HeartbeatAck(pb::HeartbeatAck { sequence }),
        ToTracker::CompletedAck(replies) => Response::CompletedAck(pb::CompletedAck {
            answers: replies.into_iter().map(result_ack).collect(),
        }),
        ToTracker::BizLogsAck(acks) => {
            let ack = |(execution, up_to): (ExecutionId, u64)| pb::ExecutionLinesAck {
                execution: execution.as_u64(),
                up_to,
            };
            Response::BizLogsAck(pb::BizLogsAck { executions: acks.into_iter().map(ack).collect() })
        }
        ToTracker::SamplesAck(up_to) => Response::SamplesAck(pb::SamplesAck { up_to }),
        ToTracker::Terminate { execution, why } => Response::Terminate(pb::Terminate {
            execution: execution.as_u64(),
            reason: why,
            grace: Some(duration(params.times.terminate_grace.into())),
        }),
        ToTracker::Ask(executions) => {
            Response::Ask(pb::Ask { executions: executions.into_iter().map(ExecutionId::as_u64).collect() })
        }
        ToTracker::Drain { draining, leave, reason } => {
            Response::Drain(pb::Drain { draining, leave, reason })
        }
        ToTracker::Resize(slots) => Response::Resize(pb::Resize { slots }),
    };
    vec![pb::SessionResponse { message: Some(message) }]
}

fn rejection(rejected: SessionRejection) -> pb::Refused {
    let (reason, message) = match rejected {
        SessionRejection::IdentityInUse => (
            Reason::IdentityInUse,
            "another running TaskTracker has this identity; give each TaskTracker its own identity",
        ),
        SessionRejection::Replaced => (
            Reason::StreamReplaced,
            "another stream of this TaskTracker has taken over the session; continue with the \
         newest stream",
        ),
        SessionRejection::SessionEnded => (Reason::SessionUnknown, "the session has ended; send a new hello"),
        SessionRejection::NotLeader => {
            (Reason::NotLeader, "this JobTracker is no longer the leader; reconnect")
        }
    };
    pb::Refused {
        reason: reason.as_str().to_owned(),
        message: message.to_owned(),
        retry_after: None,
        retryable: reason.is_retryable(),
    }
}

pub(crate) fn result_ack((execution, reply): (ExecutionId, CompleteReply)) -> pb::CompletedAnswer {
    let outcome = match reply {
        CompleteReply::Accepted => pb::CompletedOutcome::Accepted,
        CompleteReply::Stale => pb::CompletedOutcome::Stale,
    };
    pb::CompletedAnswer { execution: execution.as_u64(), outcome: outcome.into() }
}
