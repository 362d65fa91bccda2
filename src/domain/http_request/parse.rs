//! Reads and validates the payload of a request. Null is the same as a missing field, except as the value of `json`.
//!
//! An unknown field is an error, so that a TaskTracker never makes a call that differs from what a later release asks for.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use serde_json::value::RawValue;

use super::{Body, Credentials, HttpRequest, StatusPattern, TextSource, canonical, request_fields, url};
use crate::{FieldError, nearest_name};

/// The most headers of a request. Many servers accept 100, and the TaskTracker adds its own.
const HEADERS_MAX: usize = 64;
/// The longest header value or credential in bytes. Common servers reject longer lines.
const VALUE_BYTES_MAX: usize = 8 << 10;
/// The longest `expect_body` in bytes. It bounds the cost of searching a response.
const EXPECTED_BYTES_MAX: usize = 1 << 10;
/// The longest method or header name in bytes.
const NAME_BYTES_MAX: usize = 128;
/// The headers that address, frame or sign a request, which only the TaskTracker sets.
const RESERVED_HEADERS: [&str; 12] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];
const RESERVED_HEADER_PREFIXES: [&str; 2] = ["proxy-", "x-raftsman-"];

pub(super) fn request(payload: &[u8]) -> Result<HttpRequest, FieldError> {
    let fields = Fields::read(payload)?;
    let body = body(&fields)?;
    let missing = || FieldError::new("url", "is missing; write the URL to call");
    let url = fields.text("url")?.ok_or_else(missing)?.trim().to_owned();
    url::check(&url).map_err(|problem| FieldError::new("url", problem))?;
    let headers = headers(&fields)?;
    let request = HttpRequest {
        method: method(&fields, body.as_ref())?,
        url,
        credentials: credentials(&fields, &headers)?,
        headers,
        body,
        success: success(&fields)?,
        follow_redirects: fields.flag("follow_redirects")?,
        send_metadata: fields.flag("send_metadata")?,
        retry_statuses: retry_statuses(&fields)?,
        expect_body: fields.text("expect_body")?,
        log_response: fields.flag("log_response")?,
    };
    check_expectations(&request)?;
    Ok(request)
}

struct Fields<'a>(BTreeMap<String, &'a RawValue>);

impl<'a> Fields<'a> {
    fn read(payload: &'a [u8]) -> Result<Fields<'a>, FieldError> {
        let payload = payload.strip_prefix("\u{feff}".as_bytes()).unwrap_or(payload);
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(payload).map_err(|_| {
            FieldError::new("", r#"is not a JSON object such as {"url": "https://shop.example/refresh"}"#)
        })?;
        if let Some(unknown) = fields.keys().find(|name| !request_fields().any(|field| field == *name)) {
            let problem = match nearest_name(unknown, request_fields()) {
                _ if unknown == "timeout" => {
                    "is not a field of a request; set the timeout of the job".to_owned()
                }
                Some(name) => format!("is not a field of a request; did you mean {name}?"),
                None => format!(
                    "is not a field of a request; the fields are {}",
                    Vec::from_iter(request_fields()).join(", ")
                ),
            };
            return Err(FieldError::new(shown(unknown), problem));
        }
        Ok(Fields(fields))
    }

    fn value(&self, name: &'static str) -> Result<Option<Value>, FieldError> {
        let Some(raw) = self.0.get(name) else { return Ok(None) };
        serde_json::from_str(raw.get())
            .map_err(|error| FieldError::new(name, format!("is not JSON: {error}")))
    }

    fn text(&self, name: &'static str) -> Result<Option<String>, FieldError> {
        match self.value(name)? {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(FieldError::new(name, "must be text")),
        }
    }

    fn flag(&self, name: &'static str) -> Result<bool, FieldError> {
        let value = self.value(name)?.unwrap_or(Value::Bool(false));
        value.as_bool().ok_or_else(|| FieldError::new(name, "must be true or false"))
    }
}

fn body(fields: &Fields<'_>) -> Result<Option<Body>, FieldError> {
    let text = fields
        .text("body")
        .map_err(|_| FieldError::new("body", "must be text; use `json` for a JSON value"))?;
    match (text, fields.0.get("json")) {
        (Some(_), Some(_)) => Err(FieldError::new("json", "cannot be combined with body; remove one")),
        (None, Some(json)) => Ok(Some(Body::Json(canonical::json(json.get())?))),
        (text, None) => Ok(text.map(Body::Text)),
    }
}

fn method(fields: &Fields<'_>, body: Option<&Body>) -> Result<String, FieldError> {
    let method = fields.text("method")?.unwrap_or_default().trim().to_ascii_uppercase();
    let is_word =
        method.len() <= NAME_BYTES_MAX && method.chars().all(|c| c.is_ascii_uppercase() || c == '-');
    match method.as_str() {
        "" if body.is_some() => Ok("POST".into()),
        "" => Ok("GET".into()),
        "HEAD" if body.is_some() => {
            Err(FieldError::new("method", "is HEAD, which has no body; remove the body"))
        }
        // CONNECT opens a tunnel to another host, and TRACE returns the credentials that the TaskTracker adds.
        name if !is_word || ["CONNECT", "TRACE", "TRACK"].contains(&name) => Err(FieldError::new(
            "method",
            "is not supported; use a method such as GET, POST, PUT, PATCH or DELETE",
        )),
        _ => Ok(method),
    }
}

fn headers(fields: &Fields<'_>) -> Result<BTreeMap<String, TextSource>, FieldError> {
    let written = match fields.value("headers")? {
        None => return Ok(BTreeMap::new()),
        Some(Value::Object(written)) => written,
        Some(_) => return Err(FieldError::new("headers", "must be a mapping of names to values")),
    };
    if written.len() > HEADERS_MAX {
        let problem = format!("has {} entries, and the limit is {HEADERS_MAX}", written.len());
        return Err(FieldError::new("headers", problem));
    }
    let mut headers = BTreeMap::new();
    for (name, value) in &written {
        let is_token = name.chars().all(|c| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c));
        // The name is not repeated, because it may be a whole header with its value.
        if !is_token || name.is_empty() || name.len() > NAME_BYTES_MAX {
            let problem = "has an invalid name; use letters, digits and -, without a colon or space";
            return Err(FieldError::new("headers", problem));
        }
        let (field, name) = (format!("headers.{name}"), name.to_ascii_lowercase());
        let has_reserved_prefix = RESERVED_HEADER_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        if has_reserved_prefix || RESERVED_HEADERS.contains(&name.as_str()) {
            return Err(FieldError::new(field, "can be set only by the worker; remove it"));
        }
        let value = match source(&field, value)? {
            TextSource::Text(text) => TextSource::Text(text.trim_matches([' ', '\t']).to_owned()),
            reference @ (TextSource::Secret(_) | TextSource::Param(_)) => reference,
        };
        if headers.insert(name, value).is_some() {
            return Err(FieldError::new(field, "is given twice; join the values with a comma"));
        }
    }
    Ok(headers)
}

fn credentials(
    fields: &Fields<'_>,
    headers: &BTreeMap<String, TextSource>,
) -> Result<Option<Credentials>, FieldError> {
    let (field, credentials) = match (fields.value("bearer_token")?, fields.value("basic_auth")?) {
        (None, None) => return Ok(None),
        (Some(token), None) => ("bearer_token", Credentials::Bearer(source("bearer_token", &token)?)),
        (None, Some(pair)) => ("basic_auth", basic_auth(&pair)?),
        (Some(_), Some(_)) => {
            return Err(FieldError::new("basic_auth", "cannot be combined with bearer_token; remove one"));
        }
    };
    if credentials == Credentials::Bearer(TextSource::Text(String::new())) {
        return Err(FieldError::new(field, "is empty; write {secret: NAME}, or remove the field"));
    }
    if headers.contains_key("authorization") {
        return Err(FieldError::new(field, "cannot be combined with an Authorization header; remove one"));
    }
    Ok(Some(credentials))
}

fn basic_auth(pair: &Value) -> Result<Credentials, FieldError> {
    let size = pair.as_object().map(serde_json::Map::len);
    let (Some(user), Some(password), Some(2)) = (pair.get("user"), pair.get("password"), size) else {
        return Err(FieldError::new("basic_auth", "must be a mapping with `user` and `password`"));
    };
    if user.as_str().is_some_and(|user| user.contains(':')) {
        return Err(FieldError::new(
            "basic_auth.user",
            "has a colon, which basic authentication does not allow",
        ));
    }
    Ok(Credentials::Basic {
        user: source("basic_auth.user", user)?,
        password: source("basic_auth.password", password)?,
    })
}

fn source(field: &str, value: &Value) -> Result<TextSource, FieldError> {
    let reject = |problem: &str| Err(FieldError::new(field.to_owned(), problem));
    let has_one_member = value.as_object().is_some_and(|members| members.len() == 1);
    let name = |key: &str| value.get(key)?.as_str().filter(|name| has_one_member && !name.is_empty());
    match (value.as_str(), name("secret"), name("param")) {
        (Some(text), ..) if text.contains(|c: char| c.is_control() && c != '\t') => {
            reject("has a line break or another control character; remove it")
        }
        (Some(text), ..) if text.len() > VALUE_BYTES_MAX => {
            reject(&format!("has {} bytes, and the limit is {VALUE_BYTES_MAX}", text.len()))
        }
        (Some(text), ..) => Ok(TextSource::Text(text.to_owned())),
        (None, Some(secret), _) => Ok(TextSource::Secret(secret.to_owned())),
        (None, None, Some(param)) => Ok(TextSource::Param(param.to_owned())),
        (None, None, None) => {
            reject("must be text, {secret: NAME} for one of the job's secret_params, or {param: NAME}")
        }
    }
}

fn success(fields: &Fields<'_>) -> Result<BTreeSet<StatusPattern>, FieldError> {
    let Some(value) = fields.value("success")? else { return Ok(BTreeSet::new()) };
    statuses(value).filter(|patterns| !patterns.is_empty()).ok_or_else(|| {
        FieldError::new("success", "must list statuses from 200 to 599 or classes, such as [2xx, 404]")
    })
}

fn retry_statuses(fields: &Fields<'_>) -> Result<BTreeSet<StatusPattern>, FieldError> {
    let Some(value) = fields.value("retry_statuses")? else { return Ok(BTreeSet::new()) };
    statuses(value).ok_or_else(|| {
        FieldError::new("retry_statuses", "must list statuses from 200 to 599 or classes, such as [404, 5xx]")
    })
}

/// Rejects the expectations that can never apply.
fn check_expectations(request: &HttpRequest) -> Result<(), FieldError> {
    for pattern in &request.retry_statuses {
        let mut statuses = match *pattern {
            StatusPattern::Class(class) => class * 100..=class * 100 + 99,
            StatusPattern::Exact(status) => status..=status,
        };
        if statuses.all(|status| request.is_success(status)) {
            let problem =
                "lists a status that means success; remove it, or set `success` to the other statuses";
            return Err(FieldError::new("retry_statuses", problem));
        }
    }
    let problem = match request.expect_body.as_ref().map(String::len) {
        Some(0) => "is empty; write the text that a successful response contains".to_owned(),
        Some(bytes) if bytes > EXPECTED_BYTES_MAX => {
            format!("has {bytes} bytes, and the limit is {EXPECTED_BYTES_MAX}")
        }
        Some(_) if request.method == "HEAD" => {
            "cannot be met, because a response to HEAD has no body; use GET".into()
        }
        Some(_) | None => return Ok(()),
    };
    Err(FieldError::new("expect_body", problem))
}

/// Reads one status or class, or a list of them, and drops the statuses that a listed class includes.
fn statuses(value: Value) -> Option<BTreeSet<StatusPattern>> {
    let items = match value {
        Value::Array(items) => items,
        one => vec![one],
    };
    let pattern = |item: &Value| match item {
        Value::String(text) => StatusPattern::parse(text),
        other => StatusPattern::parse(&other.to_string()),
    };
    let patterns: BTreeSet<StatusPattern> = items.iter().map(pattern).collect::<Option<_>>()?;
    let is_needed = |pattern: &StatusPattern| match *pattern {
        StatusPattern::Class(_) => true,
        StatusPattern::Exact(status) => !patterns.contains(&StatusPattern::Class(status / 100)),
    };
    Some(patterns.iter().copied().filter(is_needed).collect())
}

/// Shortens and escapes the name of an unknown field.
fn shown(name: &str) -> String {
    name.chars().take(NAME_BYTES_MAX).flat_map(char::escape_debug).collect()
}
