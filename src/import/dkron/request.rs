//! Translates the settings of Dkron's `http` executor into a job that calls the URL.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::Millis;
use raftsman_domain::http_request::{Body, HttpRequest, StatusPattern, TextSource};

use super::script::{Config, is_true};

/// The settings that a request cannot express.
const SCRIPT_SETTINGS: [&str; 4] =
    ["expectBody", "tlsCertificateFile", "tlsCertificateKeyFile", "tlsRootCAsFile"];
/// Dkron's default timeout.
const TIMEOUT_DEFAULT: Millis = Millis::from_secs(30);

/// Returns the payload and the timeout of the job.
///
/// # Errors
/// Names the setting that a request cannot reproduce, without its value.
pub(super) fn request(config: &Config) -> Result<(String, Millis), String> {
    let get = |name: &str| config.get(name).map(String::as_str).filter(|text| !text.is_empty());
    if let Some(name) = SCRIPT_SETTINGS.into_iter().find(|name| get(name).is_some()) {
        return Err(format!("a request has no {name}"));
    }
    if get("tlsNoVerifyPeer").is_some_and(is_true) {
        return Err("a request has no tlsNoVerifyPeer".into());
    }
    // Dkron ignores a timeout that is not a number.
    let timeout = match get("timeout").and_then(|text| text.parse::<u32>().ok()) {
        None => TIMEOUT_DEFAULT,
        Some(0) => return Err("a request always has a timeout".into()),
        Some(seconds) => Millis::from_secs(seconds.into()),
    };
    let request = HttpRequest {
        method: get("method").ok_or("method is missing")?.to_owned(),
        url: get("url").unwrap_or_default().to_owned(),
        headers: headers(get("headers").unwrap_or("[]"))?,
        body: get("body").map(|text| Body::Text(text.to_owned())),
        success: success(get("expectCode"))?,
        follow_redirects: true,
        ..HttpRequest::default()
    };
    Ok((request.compile().map_err(|error| error.to_string())?, timeout))
}

fn headers(json: &str) -> Result<BTreeMap<String, TextSource>, String> {
    let lines: Vec<String> =
        serde_json::from_str(json).map_err(|_| "headers is not a JSON array of strings")?;
    let mut headers = BTreeMap::new();
    for line in lines.iter().filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').ok_or("a header has no colon")?;
        if headers.insert(name.trim().to_ascii_lowercase(), TextSource::Text(value.to_owned())).is_some() {
            return Err("a header is given twice".into());
        }
    }
    Ok(headers)
}

/// Without `expectCode`, Dkron accepts every response.
fn success(codes: Option<&str>) -> Result<BTreeSet<StatusPattern>, String> {
    let codes = codes.unwrap_or("2xx,3xx,4xx,5xx").split(',').filter(|code| !code.trim().is_empty());
    let patterns: Option<BTreeSet<StatusPattern>> = codes.map(StatusPattern::parse).collect();
    patterns.ok_or_else(|| "expectCode is not a list of statuses from 200 to 599".to_owned())
}
