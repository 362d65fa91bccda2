//! The headers that an operator binds to a prefix. Every value is a secret, so no error quotes a line.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raftsman_domain::http_request::{HttpRequest, TextSource};
use reqwest::header::{COOKIE, HeaderMap, HeaderName, HeaderValue};

use super::secret_file::Lines;

pub(super) struct CredentialHeaders {
    pub(super) headers: HeaderMap,
    /// The texts to mask in responses.
    pub(super) secrets: Vec<String>,
}

impl CredentialHeaders {
    pub(super) fn parse(lines: &Lines<'_>) -> Result<CredentialHeaders, String> {
        if lines.is_empty() {
            return Err("has no header; write a line such as `Authorization: Bearer TOKEN`".into());
        }
        let mut credentials = CredentialHeaders { headers: HeaderMap::new(), secrets: Vec::new() };
        for (number, line) in lines {
            let malformed = || format!("line {number} is not a header such as `Authorization: Bearer TOKEN`");
            let (name, text) = line.split_once(':').ok_or_else(malformed)?;
            let text = text.trim();
            let name = HeaderName::from_bytes(name.trim().as_bytes()).map_err(|_| malformed())?;
            let value = HeaderValue::from_bytes(text.as_bytes()).ok().filter(|value| !value.is_empty());
            let value = value.ok_or_else(malformed)?;
            if !may_be_set(&name) {
                return Err(format!(
                    "line {number} has a header that only the TaskTracker may set, such as Host"
                ));
            }
            credentials.secrets.extend(secret_parts(&name, text));
            if credentials.headers.insert(name, value).is_some() {
                return Err(format!("line {number} repeats the name of an earlier header"));
            }
        }
        Ok(credentials)
    }
}

impl fmt::Debug for CredentialHeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.headers.keys()).finish()
    }
}

/// Returns a secret header value and the parts of it that a server may echo alone: a token without its scheme, a decoded
/// password, and the value of each cookie.
pub(super) fn secret_parts(name: &HeaderName, value: &str) -> Vec<String> {
    let mut parts = vec![value.to_owned()];
    if *name == COOKIE {
        let cookies = value.split(';').filter_map(|cookie| cookie.split_once('='));
        parts.extend(cookies.map(|(_, value)| value.to_owned()));
    } else if let Some((scheme, token)) = value.split_once(' ') {
        parts.push(token.to_owned());
        if scheme.eq_ignore_ascii_case("basic")
            && let Ok(pair) = STANDARD.decode(token.trim())
            && let Some((user, password)) = String::from_utf8_lossy(&pair).split_once(':')
        {
            // Some services take their key as the user, with an empty password.
            parts.push(if password.is_empty() { user } else { password }.to_owned());
        }
    }
    parts
}

/// Applies the rule for the headers of jobs.
fn may_be_set(name: &HeaderName) -> bool {
    let headers = [(name.to_string(), TextSource::Text("value".into()))].into();
    let request = HttpRequest {
        method: "GET".into(),
        url: "http://localhost/".into(),
        headers,
        ..HttpRequest::default()
    };
    request.compile().is_ok()
}
