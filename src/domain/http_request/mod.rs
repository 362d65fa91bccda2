//! The request of a job that calls a URL. It is the JSON payload of a job of the kind [`HTTP_KIND`].
//!
//! A changed payload is new work, which runs an ended job again, so the compiled form of a request must never change.
//! `vectors.json` pins it. No error contains a value of the request, because a URL
//! or a header may hold a credential.

mod canonical;
mod jobs;
mod parse;
#[cfg(test)]
mod tests;
mod url;
mod version;

use std::collections::{BTreeMap, BTreeSet};

use crate::{FieldError, limits};

pub use version::{V2_FIELD_NAMES, V2_LABEL, needs_v2};

/// The kind of the jobs whose payload is a request. Only TaskTrackers that name it receive such jobs.
pub const HTTP_KIND: &str = "raftsman.http";

/// The fields of the first version of the payload. [`request_fields`] has all.
pub const REQUEST_FIELDS: [&str; 10] = [
    "method",
    "url",
    "headers",
    "bearer_token",
    "basic_auth",
    "body",
    "json",
    "success",
    "follow_redirects",
    "send_metadata",
];

/// Returns the fields of the payload, in the order of the compiled form.
pub fn request_fields() -> impl Iterator<Item = &'static str> {
    REQUEST_FIELDS.into_iter().chain(version::V2_FIELDS)
}

/// An HTTP request, and the responses that count as its success. Its time limit is the timeout of its job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpRequest {
    /// In upper case. Parsing replaces an empty method with GET, or with POST if there is a body.
    pub method: String,
    /// An `http://` or `https://` URL without a user or password.
    pub url: String,
    /// The names are in lower case.
    pub headers: BTreeMap<String, TextSource>,
    pub credentials: Option<Credentials>,
    pub body: Option<Body>,
    /// The statuses that mean success. An empty set means 2xx.
    pub success: BTreeSet<StatusPattern>,
    pub follow_redirects: bool,
    /// Whether the job's ids, attempt and times are sent in headers.
    pub send_metadata: bool,
    /// The statuses to retry in addition to the usual ones. A status that means success is never retried.
    pub retry_statuses: BTreeSet<StatusPattern>,
    /// Text that the body of a successful response must contain.
    pub expect_body: Option<String>,
    /// Whether the body of the response is written to the job's log.
    pub log_response: bool,
}

/// The value of a header or credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TextSource {
    Text(String),
    /// The name of the secret param that has the value.
    Secret(String),
    /// The name of the param that has the value. Params are sent in no other way.
    Param(String),
}

/// The contents of the `Authorization` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    Bearer(TextSource),
    Basic { user: TextSource, password: TextSource },
}

/// The body of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    Text(String),
    /// A JSON text. Parsing sorts its keys and removes its whitespace, and keeps the digits of its numbers.
    Json(String),
}

/// One status, or a class of statuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StatusPattern {
    /// The first digit, such as 2 for `2xx`.
    Class(u16),
    Exact(u16),
}

impl HttpRequest {
    /// Reads and validates a payload.
    ///
    /// # Errors
    /// The first problem, for a field such as `url` or `headers.accept`. The field is empty if the payload is not a JSON
    /// object.
    pub fn parse(payload: &[u8]) -> Result<HttpRequest, FieldError> {
        parse::request(payload)
    }

    /// Validates the request and returns its payload. Equivalent requests have the same payload.
    ///
    /// # Errors
    /// The first problem, as for [`HttpRequest::parse`].
    pub fn compile(&self) -> Result<String, FieldError> {
        let normalized = HttpRequest::parse(canonical::payload(self)?.as_bytes())?;
        let payload = canonical::payload(&normalized)?;
        if payload.len() > limits::PAYLOAD_BYTES_MAX {
            let (size, limit) = (payload.len(), limits::PAYLOAD_BYTES_MAX);
            let problem = format!("makes a payload of {size} bytes, and the limit is {limit}; send less");
            let field = if matches!(self.body, Some(Body::Json(_))) { "json" } else { "body" };
            return Err(FieldError::new(field, problem));
        }
        Ok(payload)
    }

    /// Whether a response with this status means that the job succeeded.
    pub fn is_success(&self, status: u16) -> bool {
        if self.success.is_empty() { status / 100 == 2 } else { has_status(&self.success, status) }
    }

    /// Whether `retry_statuses` asks for a retry after a response with this status.
    pub fn lists_for_retry(&self, status: u16) -> bool {
        has_status(&self.retry_statuses, status) && !self.is_success(status)
    }

    /// Returns the method and the URL without its query and fragment, such as `POST https://billing.example/run`.
    pub fn summary(&self) -> String {
        format!("{} {}", self.method, url::without_query(&self.url))
    }

    /// Returns the scheme, host and port of the URL, such as `https://billing.example:8443`.
    pub fn origin(&self) -> &str {
        url::origin(&self.url)
    }

    /// Returns the names of the secret params that the request refers to.
    pub fn secret_names(&self) -> impl Iterator<Item = &str> {
        let credentials = match &self.credentials {
            None => Vec::new(),
            Some(Credentials::Bearer(token)) => vec![token],
            Some(Credentials::Basic { user, password }) => vec![user, password],
        };
        self.headers.values().chain(credentials).filter_map(|source| match source {
            TextSource::Text(_) | TextSource::Param(_) => None,
            TextSource::Secret(name) => Some(name.as_str()),
        })
    }
}

impl TextSource {
    /// Returns the value, or `None` if it is missing from `params`, which include the secret ones. The value of a param
    /// has not been validated.
    pub fn resolve<'a>(&'a self, params: &'a BTreeMap<String, String>) -> Option<&'a str> {
        match self {
            TextSource::Text(text) => Some(text),
            TextSource::Secret(name) | TextSource::Param(name) => params.get(name).map(String::as_str),
        }
    }
}

impl Body {
    pub fn text(&self) -> &str {
        let (Body::Text(text) | Body::Json(text)) = self;
        text
    }

    /// Returns the content type for a request whose headers have none.
    pub fn content_type(&self) -> &'static str {
        match self {
            Body::Text(_) => "text/plain; charset=utf-8",
            Body::Json(_) => "application/json",
        }
    }
}

impl StatusPattern {
    /// Reads a status from 200 to 599, or a class such as `2xx`.
    pub fn parse(text: &str) -> Option<StatusPattern> {
        match text.trim().as_bytes() {
            [class @ b'2'..=b'5', b'x' | b'X', b'x' | b'X'] => {
                Some(StatusPattern::Class(u16::from(*class - b'0')))
            }
            [b'2'..=b'5', _, _] => text.trim().parse().ok().map(StatusPattern::Exact),
            _ => None,
        }
    }
}

/// Returns the method and the origin of a payload at a cost that does not grow with its body. It omits the path, which is the
/// credential of a webhook. It is `None` if the payload is invalid, or if it is long and not in the compiled form.
pub fn preview_of(payload: &[u8]) -> Option<String> {
    const READ_BYTES_MAX: usize = 16 << 10;
    let preview = |request: HttpRequest| format!("{} {}", request.method, request.origin());
    if payload.len() <= READ_BYTES_MAX {
        return HttpRequest::parse(payload).ok().map(preview);
    }
    // The compiled form starts with the method and the URL.
    let start = String::from_utf8_lossy(&payload[..READ_BYTES_MAX]);
    let end = start.match_indices("\",\"").nth(1).filter(|_| start.starts_with("{\"method\":"))?.0;
    HttpRequest::parse(format!("{}\"}}", &start[..end]).as_bytes()).ok().map(preview)
}

/// Returns the request of a job with this kind and payload, if it has a valid one.
pub fn request_of(kind: &str, payload: &[u8]) -> Option<HttpRequest> {
    if kind == HTTP_KIND { HttpRequest::parse(payload).ok() } else { None }
}

fn has_status(patterns: &BTreeSet<StatusPattern>, status: u16) -> bool {
    patterns.contains(&StatusPattern::Class(status / 100)) || patterns.contains(&StatusPattern::Exact(status))
}
