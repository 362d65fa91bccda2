//! Size and count limits of requests, checked on the encoded bytes before anything is decoded.
//!
//! An empty list item takes two bytes on the wire and up to several hundred in memory, so a byte limit alone
//! does not bound memory. The limits are derived from the descriptors, so a new call or list needs no code
//! here. They are upper bounds: handlers have lower limits for most lists, and report those with the other
//! invalid fields.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use raftsman_domain::{FieldError, Workflow};

use super::json::PROTOCOL;
use super::{Reason, RpcError};

/// The largest request message.
#[doc(hidden)]
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The largest message of a TaskTracker, which may report the results of all its slots at once.
#[doc(hidden)]
pub const SESSION_BYTES_MAX: usize = 64 << 20;
/// Health checks and reflection requests hold only a name, and health checks need no token.
const OTHER_BYTES_MAX: usize = 4 << 10;

/// The maximum number of jobs in one submit request.
#[doc(hidden)]
pub const JOBS_MAX: usize = 10_000;
/// The maximum number of log lines in one message, across all executions. It is several times the largest
/// batch of any SDK.
const LINES_MAX: usize = 65_536;
/// The maximum length of any other list of messages, and of a map: four times the highest concurrency of a
/// TaskTracker.
pub(super) const ENTRIES_MAX: usize = 16_384;
/// The maximum length of a list of numbers or strings. A TaskTracker may list 10,000 unacknowledged results.
const SCALARS_MAX: usize = 65_536;
/// The maximum number of top-level steps in one request, of nested steps, and of the `may_spawn` entries of its jobs.
const STEPS_MAX: usize = 65_536;
/// The deepest message that may contain its own type, which only `Step` does. It leaves room for more levels than a
/// workflow may have, and bounds the depth of every reader.
const RECURSION_DEPTH_MAX: usize = 12;
/// The depth that no other nesting of request types reaches.
pub(super) const DEPTH_MAX: usize = RECURSION_DEPTH_MAX + 5;

/// The limits of one call's request messages.
#[derive(Debug)]
#[doc(hidden)]
pub struct CallLimits {
    #[doc(hidden)]
    pub bytes_max: usize,
    /// Whether the request is a stream, whose body stays open between messages.
    #[doc(hidden)]
    pub is_stream: bool,
    fields: Vec<Field>,
    counters: usize,
}

/// A field that is a list or a map, or a message that contains one. All others are skipped.
#[derive(Debug)]
struct Field {
    descriptor: FieldDescriptor,
    number: u32,
    /// None for a singular message.
    count: Option<Count>,
    fields: Vec<Field>,
}

/// Lists are counted across the whole request, because protobuf merges repeated occurrences of a singular message. Maps are
/// counted for each list item, such as each job.
#[derive(Debug)]
struct Count {
    counter: usize,
    max: usize,
    is_map: bool,
    /// Whether the list is at a level at which it must be empty.
    is_too_deep: bool,
}

static CALLS: LazyLock<BTreeMap<String, CallLimits>> = LazyLock::new(|| {
    let calls = PROTOCOL.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let limits = |call: MethodDescriptor| {
        let mut counters = Vec::new();
        let fields = counted_fields(&call.input(), &mut counters, 0);
        let (bytes_max, is_stream) = (bytes_max(&call), call.is_client_streaming());
        let path = format!("/{}/{}", call.parent_service().full_name(), call.name());
        (path, CallLimits { bytes_max, is_stream, fields, counters: counters.len() })
    };
    calls.map(limits).collect()
});

static OTHER: CallLimits =
    CallLimits { bytes_max: OTHER_BYTES_MAX, is_stream: false, fields: Vec::new(), counters: 0 };
static REFLECTION: CallLimits =
    CallLimits { bytes_max: OTHER_BYTES_MAX, is_stream: true, fields: Vec::new(), counters: 0 };

impl CallLimits {
    /// The limits of the gRPC call at this path.
    #[doc(hidden)]
    pub fn of(path: &str) -> &'static CallLimits {
        let other = || if path.starts_with("/grpc.reflection.") { &REFLECTION } else { &OTHER };
        CALLS.get(path).unwrap_or_else(other)
    }

    /// Counts the items of an encoded message without decoding them.
    ///
    /// # Errors
    /// If a list or map is too long, or the bytes are not protobuf.
    #[doc(hidden)]
    pub fn check(&self, message: &[u8]) -> Result<(), RpcError> {
        scan(&self.fields, message, &mut vec![0; self.counters])
    }
}

#[doc(hidden)]
pub fn bytes_max(call: &MethodDescriptor) -> usize {
    if call.parent_service().name() == "TaskTrackerService" { SESSION_BYTES_MAX } else { REQUEST_BYTES_MAX }
}

/// The most items that a list or map may have.
pub(super) fn items_max(field: &FieldDescriptor) -> usize {
    match (field.full_name(), field.kind()) {
        ("raftsman.v1.SubmitRequest.jobs", _) => JOBS_MAX,
        (_, Kind::Message(item)) if item.name() == "BizLogLine" => LINES_MAX,
        ("raftsman.v1.Job.steps" | "raftsman.v1.Step.steps" | "raftsman.v1.Job.may_spawn", _) => STEPS_MAX,
        (_, Kind::Message(_)) => ENTRIES_MAX,
        _ => SCALARS_MAX,
    }
}

#[doc(hidden)]
pub fn too_many_bytes(max: usize) -> RpcError {
    let text = format!("the request is larger than {max} bytes; send several smaller requests");
    RpcError::not_applied(Reason::RequestTooLarge, text)
}

pub(super) fn too_many_items(field: &str, max: usize) -> RpcError {
    let text = format!("{field} has more than {max} items; send fewer in one request");
    RpcError::not_applied(Reason::RequestTooLarge, text)
}

fn too_deep(field: &str) -> RpcError {
    RpcError::invalid_fields(vec![FieldError::new(field.to_owned(), Workflow::too_deep())])
}

/// `counters` holds the field of each counter. All levels of a recursive list share one counter.
fn counted_fields(
    message: &MessageDescriptor,
    counters: &mut Vec<FieldDescriptor>,
    depth: usize,
) -> Vec<Field> {
    assert!(depth < DEPTH_MAX, "{} is nested too deeply for a request", message.full_name());
    let counted = |descriptor: FieldDescriptor| {
        let is_recursive = descriptor.kind().as_message() == Some(message);
        let is_too_deep = is_recursive && depth >= RECURSION_DEPTH_MAX;
        let fields = match descriptor.kind() {
            Kind::Message(inner) if !is_too_deep => counted_fields(&inner, counters, depth + 1),
            _ => Vec::new(),
        };
        let count = (descriptor.is_list() || descriptor.is_map()).then(|| {
            let shared = counters.iter().position(|other| is_recursive && *other == descriptor);
            let counter = shared.unwrap_or_else(|| {
                counters.push(descriptor.clone());
                counters.len() - 1
            });
            Count { counter, max: items_max(&descriptor), is_map: descriptor.is_map(), is_too_deep }
        });
        let number = descriptor.number();
        (count.is_some() || !fields.is_empty()).then_some(Field { descriptor, number, count, fields })
    };
    message.fields().filter_map(counted).collect()
}

fn scan(fields: &[Field], mut bytes: &[u8], counters: &mut [usize]) -> Result<(), RpcError> {
    while !fields.is_empty() && !bytes.is_empty() {
        let (number, content) = next_field(&mut bytes).map_err(|error| {
            RpcError::not_applied(
                Reason::InvalidArgument,
                format!("the request is not valid protobuf: {error}"),
            )
        })?;
        let Some(field) = fields.iter().find(|field| field.number == number) else { continue };
        if let Some(count) = &field.count {
            if count.is_too_deep {
                return Err(too_deep(field.descriptor.name()));
            }
            counters[count.counter] += content.map_or(1, |content| items(&field.descriptor, content));
            if counters[count.counter] > count.max {
                return Err(too_many_items(field.descriptor.name(), count.max));
            }
            let inner = field.fields.iter().filter_map(|inner| inner.count.as_ref());
            inner.filter(|inner| inner.is_map).for_each(|map| counters[map.counter] = 0);
        }
        scan(&field.fields, content.unwrap_or_default(), counters)?;
    }
    Ok(())
}

/// Skips one field. Returns its number, and its content if it is length-delimited.
fn next_field<'a>(bytes: &mut &'a [u8]) -> Result<(u32, Option<&'a [u8]>), DecodeError> {
    let (number, wire_type) = decode_key(bytes)?;
    let before = *bytes;
    skip_field(wire_type, number, bytes, DecodeContext::default())?;
    if wire_type != WireType::LengthDelimited {
        return Ok((number, None));
    }
    let mut content = &before[..before.len() - bytes.len()];
    decode_varint(&mut content)?;
    Ok((number, Some(content)))
}

/// How many items one length-delimited occurrence of a list holds: several if it is a packed list of numbers.
fn items(field: &FieldDescriptor, content: &[u8]) -> usize {
    match field.kind() {
        Kind::Message(_) | Kind::String | Kind::Bytes => 1,
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => content.len() / 4,
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => content.len() / 8,
        // Counts the last byte of each varint.
        _ => content.iter().filter(|byte| **byte < 0x80).count(),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::pb;

    fn check(steps: Vec<pb::Step>) -> Result<(), Reason> {
        let job = Some(pb::Job { steps, ..Default::default() });
        let jobs = vec![pb::JobDefinition { job, ..Default::default() }];
        let request = pb::ApplyJobsRequest { jobs, ..Default::default() }.encode_to_vec();
        CallLimits::of("/raftsman.v1.ScheduleService/ApplyJobs").check(&request).map_err(|error| error.reason)
    }

    fn nested(steps: Vec<pb::Step>) -> pb::Step {
        pb::Step { steps, ..Default::default() }
    }

    #[test]
    fn lines_in_results_have_the_limit_of_log_lines() {
        let check_results = |lines_each: usize| {
            let lines = vec![pb::BizLogLine::default(); lines_each];
            let results = vec![pb::ExecutionResult { lines, ..Default::default() }; 512];
            let completed = pb::session_request::Message::Completed(pb::Completed { results, free_slots: 0 });
            let request = pb::SessionRequest { message: Some(completed) }.encode_to_vec();
            CallLimits::of("/raftsman.v1.TaskTrackerService/Session").check(&request).map_err(|it| it.reason)
        };
        assert_eq!(check_results(LINES_MAX / 512), Ok(()));
        assert_eq!(check_results(LINES_MAX / 512 + 1), Err(Reason::RequestTooLarge));
    }

    #[test]
    fn nesting_of_steps_is_bounded() {
        let deep = |levels: u32| (0..levels).fold(Vec::new(), |steps, _| vec![nested(steps)]);
        assert_eq!(check(deep(raftsman_domain::workflow::limits::DEPTH_MAX)), Ok(()));
        assert_eq!(check(deep(50)), Err(Reason::InvalidArgument));
    }

    #[test]
    fn nested_steps_are_counted_across_levels() {
        let half = || nested(vec![pb::Step::default(); STEPS_MAX / 2]);
        assert_eq!(check(vec![half(), nested(vec![half()])]), Err(Reason::RequestTooLarge));
    }
}
