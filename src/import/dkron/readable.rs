//! Finds the credentials that an import leaves in a job's payload or params, where everyone who may read the job can see them.

use raftsman_domain::http_request::HTTP_KIND;
use serde_json::Value;

use super::job::Job;
use super::request::is_credential_header;
use crate::credentials::{has_credential, is_credential};

/// Returns the paths of the settings that seem to contain a credential, for a job that is imported with this kind.
pub(super) fn readable_credentials(job: &Job, kind: &str) -> Vec<String> {
    // The credentials in the headers of a request have become secret params.
    let config = job.executor_config.iter().filter(|(name, _)| *name != "headers" || kind != HTTP_KIND);
    let config = config.filter(|(name, text)| contains_credential(name, text));
    let metadata = job.metadata.iter().filter(|(name, text)| is_credential(name, text));
    config
        .map(|(name, _)| format!("executor_config.{name}"))
        .chain(metadata.map(|(name, _)| format!("metadata.{name}")))
        .collect()
}

fn contains_credential(setting: &str, text: &str) -> bool {
    let has_pair = |separators: &[char]| {
        text.split(separators)
            .filter_map(|pair| pair.split_once('='))
            .any(|(name, value)| is_credential(name, value))
    };
    match setting {
        "command" => has_credential(text),
        "env" => has_pair(&[',']),
        "headers" => serde_json::from_str::<Vec<String>>(text).unwrap_or_default().iter().any(|line| {
            line.split_once(':')
                .is_some_and(|(name, value)| is_credential_header(name) && !value.trim().is_empty())
        }),
        _ => {
            is_credential(setting, text)
                || has_pair(&['?', '&'])
                || serde_json::from_str(text).is_ok_and(|json| has_member("", &json))
        }
    }
}

fn has_member(name: &str, json: &Value) -> bool {
    match json {
        Value::Object(members) => members.iter().any(|(name, member)| has_member(name, member)),
        Value::Array(items) => items.iter().any(|item| has_member(name, item)),
        Value::String(text) => is_credential(name, text),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
