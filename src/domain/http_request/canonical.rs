//! Writes the compiled form of a request: fields in a fixed order, sorted keys, no whitespace and no default values
//! apart from the method.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use serde_json::value::RawValue;

use super::{Body, Credentials, HttpRequest, StatusPattern, TextSource};
use crate::FieldError;

/// The deepest nesting of a JSON body. Each level is parsed again, so this also bounds the work.
const JSON_DEPTH_MAX: usize = 32;

pub(super) fn payload(request: &HttpRequest) -> Result<String, FieldError> {
    let mut fields = vec![("method", string(&request.method)), ("url", string(&request.url))];
    if !request.headers.is_empty() {
        let headers = request.headers.iter().map(|(name, value)| (name.as_str(), source(value)));
        fields.push(("headers", object(headers)));
    }
    match &request.credentials {
        None => {}
        Some(Credentials::Bearer(token)) => fields.push(("bearer_token", source(token))),
        Some(Credentials::Basic { user, password }) => {
            fields.push(("basic_auth", object([("user", source(user)), ("password", source(password))])));
        }
    }
    match &request.body {
        None => {}
        Some(Body::Text(text)) => fields.push(("body", string(text))),
        Some(Body::Json(text)) => fields.push(("json", json(text)?)),
    }
    if request.success.iter().any(|pattern| *pattern != StatusPattern::Class(2)) {
        fields.push(("success", statuses(&request.success)));
    }
    let options = [("follow_redirects", request.follow_redirects), ("send_metadata", request.send_metadata)];
    fields.extend(options.into_iter().filter(|(_, is_on)| *is_on).map(|(name, _)| (name, "true".to_owned())));
    if !request.retry_statuses.is_empty() {
        fields.push(("retry_statuses", statuses(&request.retry_statuses)));
    }
    fields.extend(request.expect_body.as_deref().map(|text| ("expect_body", string(text))));
    if request.log_response {
        fields.push(("log_response", "true".to_owned()));
    }
    Ok(object(fields))
}

fn statuses(patterns: &BTreeSet<StatusPattern>) -> String {
    let patterns = patterns.iter().map(|pattern| match pattern {
        StatusPattern::Class(class) => format!("\"{class}xx\""),
        StatusPattern::Exact(status) => status.to_string(),
    });
    format!("[{}]", patterns.collect::<Vec<_>>().join(","))
}

/// Rewrites a JSON body. Numbers keep their spelling, so that none loses digits.
pub(super) fn json(text: &str) -> Result<String, FieldError> {
    let value = serde_json::from_str::<&RawValue>(text).map_err(not_json)?;
    rewritten(value, 0)
}

fn rewritten(value: &RawValue, depth: usize) -> Result<String, FieldError> {
    if depth > JSON_DEPTH_MAX {
        let problem = format!("is nested more than {JSON_DEPTH_MAX} levels deep; send it as `body`");
        return Err(FieldError::new("json", problem));
    }
    let text = value.get();
    match text.as_bytes().first() {
        Some(b'{') => {
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(text).map_err(not_json)?;
            let mut written = Vec::new();
            for (key, member) in &members {
                written.push((key.as_str(), rewritten(member, depth + 1)?));
            }
            Ok(object(written))
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
            let written: Result<Vec<_>, _> = items.iter().map(|item| rewritten(item, depth + 1)).collect();
            Ok(format!("[{}]", written?.join(",")))
        }
        Some(b'"') => Ok(string(&serde_json::from_str::<String>(text).map_err(not_json)?)),
        _ => Ok(text.to_owned()),
    }
}

fn not_json(error: serde_json::Error) -> FieldError {
    FieldError::new("json", format!("is not JSON: {error}"))
}

fn source(source: &TextSource) -> String {
    match source {
        TextSource::Text(text) => string(text),
        TextSource::Secret(name) => object([("secret", string(name))]),
        TextSource::Param(name) => object([("param", string(name))]),
    }
}

/// Joins keys and values that are already JSON.
fn object<'a>(members: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let members: Vec<String> =
        members.into_iter().map(|(key, value)| format!("{}:{value}", string(key))).collect();
    format!("{{{}}}", members.join(","))
}

fn string(text: &str) -> String {
    Value::from(text).to_string()
}
