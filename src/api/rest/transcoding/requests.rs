//! Builds a call's request message from the HTTP body, the query, the headers and the path, in that order.

use axum::body::{Body, Bytes};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Method};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, ReflectMessage as _, Value};
use prost_types::FieldMask;
use raftsman_domain::FieldError;
use raftsman_protocol::json::direct::put_delimited;
use raftsman_protocol::json::{
    Members, PROTOCOL, present_field_paths, read_request, read_text_at, request_members,
};
use raftsman_protocol::limits::{CallLimits, bytes_max, too_many_bytes};
use raftsman_protocol::{FRAME_HEADER_BYTES, Reason, RpcError, pb};
use serde_json::value::RawValue;
use tokio::sync::Semaphore;

use super::preconditions;
use super::routes::{DirectBody, PathValues, RULES, RouteMatch, Rule};
use super::sse::RESUME_FIELDS;

/// Enough for the JSON form of a 4 MiB request, which is the limit of a call.
pub const BODY_BYTES_MAX: usize = 12 << 20;
/// A larger body is parsed on a blocking thread, so that it cannot delay Raft's heartbeats.
const INLINE_BYTES_MAX: usize = 64 << 10;
/// Limits how many large bodies are parsed at once, which bounds their CPU use and working memory.
static PARSERS: Semaphore = Semaphore::const_new(4);
/// The maximum number of invalid query parameters that one error lists.
const VIOLATIONS_MAX: usize = 100;

/// The header that identifies retries of a request.
const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// The header in which a browser sends the id of the last event of a broken stream.
const LAST_EVENT_ID: &str = "last-event-id";

/// Reads the body of `POST /v1/jobs` that did not arrive over HTTP, with the limits of that call.
pub(crate) fn read_job(body: Vec<u8>) -> Result<pb::Job, RpcError> {
    let RouteMatch::Rule(rule, values) = RULES.find(&Method::POST, "/v1/jobs") else {
        unreachable!("the protos have this route")
    };
    let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
    let frame = PendingRequest { rule, values, query: String::new(), headers }.encode(body)?;
    let message = frame.slice(FRAME_HEADER_BYTES..);
    CallLimits::of(rule.grpc_path.path()).check(&message)?;
    let request = pb::SubmitJobRequest::decode(message)
        .map_err(|error| RpcError::not_applied(Reason::InvalidArgument, error.to_string()))?;
    Ok(request.job.unwrap_or_default())
}

/// A request whose body has not been read yet.
pub(super) struct PendingRequest {
    pub(super) rule: &'static Rule,
    /// The fields that the path holds.
    pub(super) values: PathValues,
    pub(super) query: String,
    pub(super) headers: HeaderMap,
}

impl PendingRequest {
    /// Reads the body and returns the request as one gRPC frame.
    pub(super) async fn into_frame(self, body: Body) -> Result<Bytes, RpcError> {
        let body = if self.rule.body.is_some() { read_body(&self.headers, body).await? } else { Vec::new() };
        if body.len() <= INLINE_BYTES_MAX {
            return self.encode(body);
        }
        let permit = PARSERS.acquire().await.expect("the semaphore is never closed");
        let parsing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            self.encode(body)
        });
        parsing.await.map_err(|error| RpcError::not_applied(Reason::Internal, error.to_string()))?
    }

    fn encode(self, body: Vec<u8>) -> Result<Bytes, RpcError> {
        let mut frame = match self.encode_directly(&body) {
            Some(frame) => frame,
            None => self.encode_by_reflection(body)?,
        };
        let length = u32::try_from(frame.len() - FRAME_HEADER_BYTES).expect("the limit is smaller");
        // The header's first byte stays 0, which means that the message is not compressed.
        frame[1..FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        Ok(frame.into())
    }

    /// Returns `None` if the request is invalid or unusual, or if a parameter may conflict with the body.
    fn encode_directly(&self, body: &[u8]) -> Option<Vec<u8>> {
        let DirectBody { layout, field } = self.rule.direct_body.as_ref()?;
        require_json(&self.headers).ok()?;
        let mut frame = Vec::with_capacity(body.len() + 128);
        frame.resize(FRAME_HEADER_BYTES, 0);
        let in_body = match *field {
            Some(number) => {
                put_delimited(number, &mut frame, |out| layout.encode(body, out)).map(|_| vec![number])
            }
            None => layout.encode(body, &mut frame),
        }?;
        let mut parameters = DynamicMessage::new(self.rule.call.input());
        for (path, text) in self.parameters().ok()? {
            let field = self.rule.call.input().get_field_by_name(path.split('.').next()?)?;
            let is_in_body = |field: FieldDescriptor| in_body.contains(&field.number());
            if field.containing_oneof().is_some_and(|oneof| oneof.fields().any(is_in_body))
                || is_in_body(field)
            {
                return None;
            }
            read_text_at(&mut parameters, &path, &text).ok()?;
        }
        parameters.encode_raw(&mut frame);
        (frame.len() - FRAME_HEADER_BYTES <= bytes_max(&self.rule.call)).then_some(frame)
    }

    fn encode_by_reflection(&self, body: Vec<u8>) -> Result<Vec<u8>, RpcError> {
        let mut message = DynamicMessage::new(self.rule.call.input());
        let bytes_max = bytes_max(&self.rule.call);
        let mut lists = Vec::new();
        if let Some(field) = self.rule.body.as_deref().filter(|_| !body.is_empty()) {
            require_json(&self.headers)?;
            lists = apply_body(&mut message, field, &body, bytes_max)?;
        }
        drop(body);
        let invalid =
            self.parameters()?.filter_map(|(path, text)| read_text_at(&mut message, &path, &text).err());
        let invalid: Vec<FieldError> = invalid.take(VIOLATIONS_MAX).collect();
        if !invalid.is_empty() {
            return Err(RpcError::invalid_fields(invalid));
        }
        let length = lists.len() + message.encoded_len();
        if length > bytes_max {
            return Err(too_many_bytes(bytes_max));
        }
        let mut frame = vec![0_u8; FRAME_HEADER_BYTES];
        frame.reserve_exact(length);
        frame.extend(lists);
        message.encode_raw(&mut frame);
        Ok(frame)
    }

    /// Returns the field paths and values that the query, the headers and the path hold.
    fn parameters(&self) -> Result<impl Iterator<Item = (String, String)>, RpcError> {
        let query = form_urlencoded::parse(self.query.as_bytes());
        let query = query.map(|(name, value)| (name.into_owned(), value.into_owned()));
        let header = |name: &str, field: &str| {
            let text = self.headers.get(name)?.to_str().unwrap_or("?");
            self.rule.call.input().get_field_by_name(field.split('.').next()?)?;
            Some((field.to_owned(), text.to_owned()))
        };
        let resume = RESUME_FIELDS.map(|fields| header(LAST_EVENT_ID, fields.request_field));
        let revision = preconditions::expected_revision(self.rule, &self.headers)?;
        let headers = [header(IDEMPOTENCY_KEY, "idempotency.request_id"), revision].into_iter().chain(resume);
        Ok(query.chain(headers.flatten()).chain(self.values.iter().cloned()))
    }
}

/// Returns the encoded lists, as [`read_request`] does.
fn apply_body(
    message: &mut DynamicMessage,
    field: &str,
    body: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, RpcError> {
    let json: &RawValue = serde_json::from_slice(body).map_err(|invalid| {
        RpcError::invalid_fields(vec![FieldError::new("body", format!("is not valid JSON: {invalid}"))])
    })?;
    let mut members = request_members("body", json)?;
    if field != "*" {
        let inner = message.get_field_by_name_mut(field).and_then(Value::as_message_mut);
        let inner = inner.expect("the rule's body names a message field");
        let lists = read_request(inner, &members, bytes_max)?;
        inner.merge(lists.as_slice()).expect("the lists were encoded with this descriptor");
        return Ok(Vec::new());
    }
    if message.descriptor().name() == "UpdateRequest" {
        unwrap_stored_job(&mut members)?;
    }
    let lists = read_request(message, &members, bytes_max)?;
    reset_null_payload(message, &members);
    imply_mask(message, &members);
    Ok(lists)
}

/// Lets an update send back the whole response of a GET. `job.spec` is the job; output-only fields are ignored (AIP-203).
fn unwrap_stored_job(request: &mut Members<'_>) -> Result<(), RpcError> {
    let Some(Ok(job)) = request.get("job").copied().map(|job| request_members("job", job)) else {
        return Ok(());
    };
    let Some(spec) = job.get("spec").copied() else { return Ok(()) };
    let stored = PROTOCOL.get_message_by_name("raftsman.v1.StoredJob").expect("StoredJob is in the protos");
    if let Some(name) = job.keys().find(|name| stored.get_field_by_name(name).is_none()) {
        let problem = format!("has {name:.64} beside spec; put the fields to change into job.spec");
        return Err(RpcError::invalid_fields(vec![FieldError::new("job", problem)]));
    }
    request.insert("job".into(), spec);
    let response = PROTOCOL.get_message_by_name("raftsman.v1.GetJobResponse").expect("it is in the protos");
    request.retain(|name, _| name == "job" || response.get_field_by_name(name).is_none());
    Ok(())
}

/// In an update, `null` resets the payload like any other field. Everywhere else, it is the JSON text of the payload.
fn reset_null_payload(message: &mut DynamicMessage, given: &Members<'_>) {
    if message.descriptor().name() == "UpdateRequest"
        && let Some(Ok(job)) = given.get("job").map(|job| request_members("job", job))
        && job.get("payload").is_some_and(|payload| payload.get() == "null")
        && !job.contains_key("payload_base64")
        && let Some(job) = message.get_field_by_name_mut("job").and_then(Value::as_message_mut)
    {
        job.clear_field_by_name("payload");
    }
}

/// Derives a missing update mask from the fields that are present, including those that are null (AIP-134).
fn imply_mask(message: &mut DynamicMessage, given: &Members<'_>) {
    let field = |name| message.descriptor().get_field_by_name(name);
    let (Some(mask), Some(of)) = (field("update_mask"), field("job")) else { return };
    let Kind::Message(of) = of.kind() else { return };
    if let Some(job) = given.get("job").filter(|_| !message.has_field(&mask)) {
        let paths = present_field_paths(&of, job).into_iter().collect();
        let mask = message.get_field_mut(&mask).as_message_mut().expect("update_mask is a message");
        mask.transcode_from(&FieldMask { paths }).expect("the descriptor matches the type");
    }
}

/// Requires a JSON content type. Any web page can send other content types to any host without a CORS
/// preflight.
fn require_json(headers: &HeaderMap) -> Result<(), RpcError> {
    let given = headers.get(CONTENT_TYPE).map(|value| value.to_str().unwrap_or("?"));
    let media_type = given.and_then(|given| given.split(';').next()).unwrap_or_default();
    if media_type.trim().eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let text = format!(
        "the body has content type {:?}; send it with content-type: application/json",
        given.unwrap_or_default()
    );
    Err(RpcError::not_applied(Reason::MediaTypeUnsupported, text))
}

async fn read_body(headers: &HeaderMap, body: Body) -> Result<Vec<u8>, RpcError> {
    let too_large = || {
        let text = format!("the body is larger than {BODY_BYTES_MAX} bytes; send several smaller requests");
        RpcError::not_applied(Reason::RequestTooLarge, text)
    };
    let announced = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let announced: usize = announced.unwrap_or(0);
    if announced > BODY_BYTES_MAX {
        return Err(too_large());
    }
    match Limited::new(body, BODY_BYTES_MAX).collect().await {
        Ok(read) => Ok(read.to_bytes().into()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large()),
        Err(error) => Err(RpcError::not_applied(
            Reason::InvalidArgument,
            format!("the body ended early ({error}); send the request again"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the request is converted directly. If so, it checks that reflection produces the same message.
    fn is_direct(target: &str, key: Option<&'static str>, body: &str) -> bool {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let RouteMatch::Rule(rule, values) = RULES.find(&Method::POST, path) else {
            panic!("no route for {path}")
        };
        let mut headers =
            HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        key.map(|key| headers.insert(IDEMPOTENCY_KEY, HeaderValue::from_static(key)));
        let request = PendingRequest { rule, values, query: query.into(), headers };
        let Some(direct) = request.encode_directly(body.as_bytes()) else { return false };
        let reflected = request.encode_by_reflection(body.into()).expect("the request is valid");
        let decode = |frame: &[u8]| DynamicMessage::decode(rule.call.input(), &frame[FRAME_HEADER_BYTES..]);
        assert_eq!(decode(&direct), decode(&reflected), "{target} {body}");
        true
    }

    #[test]
    fn the_calls_of_a_typical_job_are_converted_directly() {
        let job = r#"{"task_id":"a","node_group":"g","kind":"k","payload":{"order":1},"params":{"a":"b"}}"#;
        assert!(is_direct("/v1/jobs", Some("key"), job));
        assert!(is_direct("/v1/jobs/batch", Some("key"), &format!(r#"{{"jobs":[{job},{job}]}}"#)));
        assert!(is_direct("/v1/poll", None, r#"{"node_group":"g","capacity":8,"running":["4194305"]}"#));
        let line = r#"{"number":1,"time":"2031-04-05T06:07:08.000Z","level":"INFO","text":"a\n"}"#;
        assert!(is_direct(
            "/v1/report",
            None,
            &format!(r#"{{"logs":[{{"execution":"7","lines":[{line}]}}]}}"#)
        ));
        let results = r#"{"results":[{"execution":"7","action":"EXECUTE_SUCCESS","result":"done"}]}"#;
        assert!(is_direct("/v1/complete", None, results));
        assert!(is_direct("/v1/jobs/42.0/cancel", None, r#"{"reason":"a"}"#));
    }

    #[test]
    fn a_parameter_that_overrides_or_contradicts_the_body_needs_reflection() {
        assert!(!is_direct("/v1/jobs?job.priority=0", None, r#"{"priority":5}"#));
        assert!(!is_direct("/v1/jobs/batch", Some("key"), r#"{"idempotency":{"request_id":"other"}}"#));
        assert!(!is_direct("/v1/jobs/42.0/cancel", None, r#"{"task":{"node_group":"g","task_id":"a"}}"#));
        assert!(!is_direct("/v1/jobs?nothing=1", None, "{}"));
    }
}
