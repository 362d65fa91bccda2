//! Turns a job's request into the message that is sent, and remembers each secret that has gone into it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use raftsman_domain::http_request::{Credentials, HttpRequest, TextSource};
use raftsman_domain::{SecretMask, SecretParams, Timestamp};
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, Request, StatusCode, Url};

use super::credentials::secret_parts;
use super::policy::Policy;
use crate::JobContext;
use crate::http::request::metadata_headers;

const ID: HeaderName = HeaderName::from_static("webhook-id");
const TIMESTAMP: HeaderName = HeaderName::from_static("webhook-timestamp");
const SIGNATURE: HeaderName = HeaderName::from_static("webhook-signature");

pub(super) struct Message {
    pub(super) method: Method,
    pub(super) url: Url,
    /// The job's headers. Those of the operator are added for each URL.
    headers: HeaderMap,
    body: Bytes,
    /// Whether a redirect has led to another origin, which could then direct the rest of the call.
    has_left_origin: bool,
    secrets: Vec<String>,
}

impl Message {
    /// # Errors
    /// Why the request can never be sent. The message contains no secret.
    pub(super) fn of(request: &HttpRequest, context: &JobContext) -> Result<Message, String> {
        let mut message = Message {
            method: Method::from_bytes(request.method.as_bytes())
                .map_err(|_| "the request's method is invalid")?,
            url: Url::parse(&request.url)
                .map_err(|error| format!("the request's URL is invalid: {error}"))?,
            headers: if request.send_metadata { metadata_headers(context) } else { HeaderMap::new() },
            body: Bytes::new(),
            has_left_origin: false,
            secrets: Vec::new(),
        };
        if let Some(body) = &request.body {
            message.body = Bytes::copy_from_slice(body.text().as_bytes());
            message.headers.insert(CONTENT_TYPE, HeaderValue::from_static(body.content_type()));
        }
        for (name, source) in &request.headers {
            let name = HeaderName::from_bytes(name.as_bytes())
                .map_err(|_| format!("{name:?} is not a header name"))?;
            message.set_header(name, resolve(source, context)?.trim(), &[source])?;
        }
        match &request.credentials {
            None => {}
            Some(Credentials::Bearer(token)) => {
                let value = format!("Bearer {}", resolve(token, context)?.trim());
                message.set_header(AUTHORIZATION, &value, &[token])?;
            }
            Some(Credentials::Basic { user, password }) => {
                let pair = format!("{}:{}", resolve(user, context)?, resolve(password, context)?);
                message.set_header(
                    AUTHORIZATION,
                    &format!("Basic {}", STANDARD.encode(pair)),
                    &[user, password],
                )?;
            }
        }
        message.secrets.extend(request.secret_names().filter_map(|name| context.params().get(name).cloned()));
        Ok(message)
    }

    /// Adds the call id, and the credentials and signatures that the operator has bound to the current URL.
    pub(super) fn build_request(&mut self, policy: &Policy, id: &str, now: Timestamp) -> Request {
        let ascii = |text: &str| HeaderValue::from_str(text).expect("the value is hexadecimal or Base64");
        let seconds = now.as_millis() / 1000;
        let mut headers = self.headers.clone();
        headers.insert(ID, ascii(id));
        headers.insert(TIMESTAMP, seconds.into());
        if !self.has_left_origin {
            if let Some(credentials) = policy.credentials(&self.url) {
                // This replaces the job's headers of the same names.
                headers.extend(credentials.headers.clone());
                self.secrets.extend_from_slice(&credentials.secrets);
            }
            if let Some(keys) = policy.signing_keys(&self.url) {
                headers.insert(SIGNATURE, ascii(&keys.sign(id, seconds, &self.body)));
            }
        }
        // Without this header, some servers respond with 411 Length Required.
        if self.body.is_empty() && [Method::POST, Method::PUT, Method::PATCH].contains(&self.method) {
            headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        let mut request = Request::new(self.method.clone(), self.url.clone());
        *request.headers_mut() = headers;
        *request.body_mut() = Some(self.body.clone().into());
        request
    }

    /// Changes the message as a browser does. Any header may be a credential, so another origin gets only the content type.
    pub(super) fn redirect(&mut self, status: StatusCode, target: Url) {
        if status == StatusCode::SEE_OTHER && self.method != Method::HEAD {
            (self.method, self.body) = (Method::GET, Bytes::new());
            self.headers.remove(CONTENT_TYPE);
        }
        if target.origin() != self.url.origin() {
            self.has_left_origin = true;
            let content_type = self.headers.remove(CONTENT_TYPE);
            self.headers = content_type.map(|value| (CONTENT_TYPE, value)).into_iter().collect();
        }
        self.url = target;
    }

    /// Whether a redirect leaves open if the server did the work. A GET of its target could succeed although nothing was
    /// done, and repeating the request could do the work twice.
    pub(super) fn is_ambiguous_redirect(&self, status: StatusCode) -> bool {
        matches!(status, StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND)
            && self.method != Method::GET
            && self.method != Method::HEAD
    }

    /// Masks the secrets in a result, without changing its length.
    pub(super) fn result_mask(&self) -> Option<SecretMask> {
        (!self.secrets.is_empty()).then(|| mask_of(self.secrets.iter().map(String::as_str)))
    }

    /// Masks the secrets in an error, and also the query, because error pages often repeat the URL.
    pub(super) fn masked(&self, mut text: String) -> String {
        mask_of(self.secrets.iter().map(String::as_str).chain(self.url.query())).apply(&mut text);
        text
    }

    fn set_header(&mut self, name: HeaderName, value: &str, sources: &[&TextSource]) -> Result<(), String> {
        let header = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| {
            format!("the value of the header {name} has a line break or another control character")
        })?;
        if sources.iter().any(|source| matches!(source, TextSource::Secret(_))) {
            self.secrets.extend(secret_parts(&name, value));
        }
        self.headers.insert(name, header);
        Ok(())
    }
}

fn resolve<'a>(source: &'a TextSource, context: &'a JobContext) -> Result<&'a str, String> {
    source.resolve(context.params()).ok_or_else(|| match source {
        TextSource::Secret(name) => {
            format!("the request uses the secret param {name:?}, which the job does not have")
        }
        TextSource::Param(name) | TextSource::Text(name) => {
            format!("the request uses the param {name:?}, which the job does not have or which is secret")
        }
    })
}

fn mask_of<'a>(secrets: impl Iterator<Item = &'a str>) -> SecretMask {
    let numbered = secrets.enumerate().map(|(index, secret)| (index.to_string(), secret.to_owned()));
    SecretMask::of(&SecretParams::new(numbered.collect()))
}
